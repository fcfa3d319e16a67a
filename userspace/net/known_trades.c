/*
 * known_trades.c - see known_trades.h. Nodes and clients of all releases make the same digests.
 */
#include "net/known_trades.h"

#include <stdio.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"

#define EVENT(name)     f->event[sluice_v1_Event_##name##_tag]
#define TRADE(name)     f->trade[sluice_v1_Trade_##name##_tag]
#define ROW_DIGITS_MAX  10u
#define LONG_DIGITS_MIN 16u

const struct trade_kin trade_kins[] = {
    { "binance-trades", { "binance", "binance-stream", "binance-rest" }, 7, true, true },
    { "binance-aggtrades",
      { "binance", "binance-stream", "binance-aggtrades-json" },
      8,
      false,
      true },
    { "binance-stream", { "binance-trades", "binance-aggtrades" }, .is_file = false },
    { "binance-rest", { "binance-trades" }, .is_file = false },
    { "binance-aggtrades-json", { "binance-aggtrades" }, .is_file = false },
    { "bybit-trades", { "bybit", "bybit-spot", "bybit-trades" }, 0, false, true },
    { "bybit", { "bybit-trades", "bybit" }, .is_file = false },
    { "okx-trades", { "okx" }, 0, true, true },
    { "okx", { "okx-trades" }, .is_file = false },
    { "kraken", { "kraken" }, .is_file = false },
    { 0 },
};

const struct trade_kin *trade_kin_find(const char *format)
{
    for (const struct trade_kin *k = trade_kins; format != NULL && k->format != NULL; k++)
        if (strcmp(k->format, format) == 0)
            return k;
    return NULL;
}

const char *trade_files_source(const char *source)
{
    static const char *const files[] = { "binance-trades", "bybit-trades", "okx-trades" };

    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        if (strncmp(source, files[i], strcspn(files[i], "-")) == 0)
            return files[i];
    return NULL;
}

int trade_digest_compare(const void *a, const void *b)
{
    const struct trade_digest *x = a, *y = b;

    return (x->ms > y->ms) - (x->ms < y->ms) ?: x->place - y->place;
}

static void fields_read(struct trade_field ret[16], const void *message, size_t bytes)
{
    struct wire w = wire_init(message, bytes);
    uint32_t number, n;
    unsigned type;

    memset(ret, 0, 16 * sizeof *ret);
    while (wire_left(&w) > 0 && wire_tag(&w, &number, &type)) {
        struct trade_field *f = &ret[number < 16 ? number : 0];

        if (type == WIRE_LENGTH && wire_bytes(&w, &f->at, &n))
            f->n = n;
        else if (!(type == WIRE_VARINT    ? wire_varint(&w, &f->n)
                   : type == WIRE_FIXED64 ? wire_fixed64(&w, &f->n)
                                          : wire_skip(&w, type)))
            return;
    }
}

bool trade_fields_read(struct trade_fields *f, const void *event, size_t bytes)
{
    fields_read(f->event, event, bytes);
    if (EVENT(trade).at == NULL || EVENT(symbol).n == 0)
        return false;
    fields_read(f->trade, EVENT(trade).at, EVENT(trade).n);
    return TRADE(trade_id).n > 0 && (TRADE(trade_id).n > 1 || *TRADE(trade_id).at != '0') &&
           TRADE(cancels).n + TRADE(corrects).n == 0 && TRADE(price_scale).n <= DECIMAL_SCALE_MAX &&
           TRADE(size_scale).n <= DECIMAL_SCALE_MAX;
}

static uint64_t hash(struct trade_field f, uint64_t seed)
{
    return XXH3_64bits_withSeed(f.at, f.n, seed);
}

static struct trade_field stem_of(struct trade_field symbol)
{
    const size_t ending = strlen(KNOWN_PERPETUAL);

    if (symbol.n > ending && memcmp(symbol.at + symbol.n - ending, KNOWN_PERPETUAL, ending) == 0)
        symbol.n -= ending;
    return symbol;
}

void trade_question_source(sluice_v1_TradesQuestion *q, const char *source)
{
    snprintf(q->sources[q->sources_count++], sizeof *q->sources, "%s", source);
}

uint32_t trade_question_symbol(sluice_v1_TradesQuestion *q, struct trade_field symbol)
{
    const struct trade_field stem = stem_of(symbol);

    snprintf(q->symbols[0], sizeof *q->symbols, "%.*s", (int)symbol.n, symbol.at);
    snprintf(q->symbols[1], sizeof *q->symbols, "%.*s%s", (int)stem.n, stem.at,
             stem.n < symbol.n ? "" : KNOWN_PERPETUAL);
    q->symbols_count = 2;
    return (uint32_t)hash(stem, 0);
}

bool trade_pair_take(struct trade_pairs *all, const struct trade_digest *d, unsigned alike)
{
    unsigned taken = 0;

    for (size_t i = all->n - MIN(all->n, TRADE_PAIRS_MAX); alike > 0 && i < all->n; i++) {
        const struct trade_digest *p = &all->paired[i % TRADE_PAIRS_MAX];

        if (p->ms != d->ms || p->value != d->value || p->side != d->side)
            continue;
        if (p->key == d->key)
            return taken < alike; /* a failover may have removed some */
        taken++;
    }
    if (taken < alike)
        all->paired[all->n++ % TRADE_PAIRS_MAX] = *d;
    return taken < alike;
}

struct trade_digest trade_digest_make(const struct trade_fields *f)
{
    const __int128 value[] = {
        decimal_of(wire_unzigzag(TRADE(price).n), (unsigned)TRADE(price_scale).n),
        TRADE(size).n * decimal_of(1, (unsigned)TRADE(size_scale).n),
    };
    const struct trade_field symbol = stem_of(EVENT(symbol)), id = TRADE(trade_id);
    size_t digits = 0;
    uint16_t zeros = 0;

    for (uint64_t ns = EVENT(timestamp_ns).n; zeros < 6 && ns % 10 == 0; ns /= 10)
        zeros++;
    while (digits < id.n && id.at[digits] >= '0' && id.at[digits] <= '9')
        digits++;
    return (struct trade_digest){
        .ms = EVENT(timestamp_ns).n / NS_PER_MS,
        .key = hash(id, hash(symbol, 0)),
        .value = (uint32_t)XXH3_64bits_withSeed(value, sizeof value, hash(symbol, 0)),
        .name = (uint32_t)hash(EVENT(id), hash(EVENT(source), 0)),
        .zeros = zeros,
        .numbering = digits < id.n               ? NUMBERING_OTHER
                     : digits <= ROW_DIGITS_MAX  ? NUMBERING_ROW
                     : digits >= LONG_DIGITS_MIN ? NUMBERING_LONG
                                                 : NUMBERING_OTHER,
        .side = (uint8_t)TRADE(aggressor).n,
    };
}
