/*
 * known_trades.c - see known_trades.h. Nodes and clients of all releases make the same digests.
 */
#include "net/trades/known_trades.h"

#include <assert.h>
#include <stdio.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"

#define EVENT(name)     f->event[sluice_v1_Event_##name##_tag]
#define TRADE(name)     f->trade[sluice_v1_Trade_##name##_tag]
#define ROW_DIGITS_MAX  10u
#define LONG_DIGITS_MIN 16u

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
        bool is_good = true;

        if (type == WIRE_LENGTH && wire_bytes(&w, &f->at, &n))
            f->n = n;
        else if (type == WIRE_VARINT)
            is_good = wire_varint(&w, &f->n);
        else if (type == WIRE_FIXED64)
            is_good = wire_fixed64(&w, &f->n);
        else
            is_good = wire_skip(&w, type);
        if (!is_good)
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

/* Returns the symbol without the ending KNOWN_PERPETUAL. */
static struct trade_field stem_of(struct trade_field symbol)
{
    const size_t ending = strlen(KNOWN_PERPETUAL);

    if (symbol.n > ending && memcmp(symbol.at + symbol.n - ending, KNOWN_PERPETUAL, ending) == 0)
        symbol.n -= ending;
    return symbol;
}

void trade_question_source(sluice_v1_TradesQuestion *q, const char *source)
{
    assert(q->sources_count < KNOWN_SOURCES_MAX);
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

static enum trade_numbering numbering_of(struct trade_field id)
{
    for (size_t i = 0; i < id.n; i++)
        if (id.at[i] < '0' || id.at[i] > '9')
            return NUMBERING_OTHER;
    if (id.n <= ROW_DIGITS_MAX)
        return NUMBERING_ROW;
    return id.n >= LONG_DIGITS_MIN ? NUMBERING_LONG : NUMBERING_OTHER;
}

struct trade_digest trade_digest_make(const struct trade_fields *f)
{
    const __int128 value[] = {
        decimal_of(wire_unzigzag(TRADE(price).n), (unsigned)TRADE(price_scale).n),
        TRADE(size).n * decimal_of(1, (unsigned)TRADE(size_scale).n),
    };
    const struct trade_field symbol = stem_of(EVENT(symbol)), id = TRADE(trade_id);
    uint16_t zeros = 0;

    for (uint64_t ns = EVENT(timestamp_ns).n; zeros < 6 && ns % 10 == 0; ns /= 10)
        zeros++;
    return (struct trade_digest){
        .ms = EVENT(timestamp_ns).n / NS_PER_MS,
        .key = hash(id, hash(symbol, 0)),
        .value = (uint32_t)XXH3_64bits_withSeed(value, sizeof value, hash(symbol, 0)),
        .name = (uint32_t)hash(EVENT(id), hash(EVENT(source), 0)),
        .zeros = zeros,
        .numbering = (uint8_t)numbering_of(id),
        .side = (uint8_t)TRADE(aggressor).n,
    };
}
