/*
 * generate.c - see generate.h.
 *
 * Every random value is a hash of (seed, n, purpose). A price at n is the sum of smooth noises of
 * doubling period and growing height. It wanders like a random walk, but can be computed at any n
 * without the prices before it.
 *
 * Events are serialized here, because nanopb takes longer to encode an event than a node takes to
 * store it. Fields are in the order of their numbers. The bytes must not change between releases,
 * or a node would see a repeated run as other events under the same ids.
 */
#include "cli/generate/generate.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "proto/event.pb.h"

#define NOISE_OCTAVE_FIRST 6u  /* periods of 64 ... */
#define NOISE_OCTAVE_LAST  18u /* ... to 262,144 events */
#define PRICE_SCALE        4u
#define TICK               100 /* a cent, at that scale */
#define BOOK_LEVELS_MAX    10u
#define ROOM_FOR_BOOK      400u /* an exact size below this has one level a side */
#define ATTRIBUTE_MAX      168u /* 32 bytes of key, 128 of value, and their lengths */
#define ATTRIBUTE_MIN      12u
#define ATTRIBUTES_MAX     16u
#define LETTERS            26u
#define BODY_BYTES_MAX     pb_membersize(sluice_v1_Custom, body.bytes)

#define TAG(message, field) sluice_v1_##message##_##field##_tag

/* The purposes of hashes, so that no two random values of one event are the same. */
enum draw {
    DRAW_TYPE = 1,
    DRAW_SYMBOL,
    DRAW_BASE,
    DRAW_NOISE,
    DRAW_SPREAD,
    DRAW_SIZE,
    DRAW_VENUE,
    DRAW_CONDITION,
    DRAW_ATTRIBUTE,
    DRAW_LEVEL,
    DRAW_BODY,
};

struct generate {
    struct generate_options options;
    char source[65];
    uint32_t shares;
    char id_prefix[18];                       /* "<run in hex>-" */
    uint8_t detail[GENERATE_EVENT_BYTES_MAX]; /* of the current event, serialized */
};

static const char *const venues[] = {
    "XNAS", "XNYS", "ARCX", "BATS", "IEXG", "EDGX", "MEMX", "XBOS"
};
/* Only those of regular sales, so that bars need no table of conditions. */
static const char *const conditions[] = { "@", "@", "@", "@F", "@X", "@F X", "@F ", "@K" };

/* Mixes the inputs, and ends as splitmix64 does. */
static uint64_t draw(const struct generate *g, enum draw what, uint64_t a, uint64_t b)
{
    uint64_t x = g->options.seed * 0x9E3779B97F4A7C15ull + (uint64_t)what * 0xD1B54A32D192ED03ull;

    x ^= a * 0x8CB92BA72F3D8DD7ull + b * 0xABC98388FB8FAC03ull;
    for (int i = 0; i < 2; i++) {
        x = (x ^ x >> 30) * 0xBF58476D1CE4E5B9ull;
        x = (x ^ x >> 27) * 0x94D049BB133111EBull;
        x ^= x >> 31;
    }
    return x;
}

void generate_options_init(struct generate_options *o)
{
    *o = (struct generate_options){ .source = "generate",
                                    .seed = 1,
                                    .run = 1,
                                    .symbols = 100,
                                    .trades = 30,
                                    .quotes = 60,
                                    .books = 10,
                                    .custom_type = 64 };
}

int generate_parse_mix(struct generate_options *o, const char *text)
{
    static const char *const names[] = { "trade", "quote", "book", "custom", "bar" };
    uint32_t share[5] = { 0 };

    while (*text) {
        size_t bytes = strcspn(text, ","), name = strcspn(text, ":,");
        uint64_t value = 1;
        unsigned i = 0;

        while (i < 5 && (strlen(names[i]) != name || memcmp(names[i], text, name) != 0))
            i++;
        if (i == 5 ||
            (name < bytes && text_uint64(text + name + 1, bytes - name - 1, &value) < 0) ||
            value > 1000000)
            return -EINVAL;
        share[i] = (uint32_t)value;
        text += bytes + (text[bytes] == ',');
    }
    if (share[0] + share[1] + share[2] + share[3] + share[4] == 0)
        return -EINVAL;
    o->trades = share[0];
    o->quotes = share[1];
    o->books = share[2];
    o->customs = share[3];
    o->bars = share[4];
    return 0;
}

int generate_open(struct generate **ret, const struct generate_options *options)
{
    struct generate *g;

    if (!options->source[0] || strlen(options->source) > 64 || options->symbols == 0 ||
        options->symbols > GENERATE_SYMBOLS_MAX || options->custom_type < 64 ||
        options->custom_type > 127 || options->event_bytes > GENERATE_EVENT_BYTES_MAX)
        return -EINVAL;
    g = calloc(1, sizeof(*g));
    if (!g)
        return -ENOMEM;
    g->options = *options;
    g->shares =
        options->trades + options->quotes + options->books + options->customs + options->bars;
    if (g->shares == 0) {
        free(g);
        return -EINVAL;
    }
    strcpy(g->source, options->source);
    g->options.source = g->source;
    snprintf(g->id_prefix, sizeof g->id_prefix, "%llx-", (unsigned long long)options->run);
    *ret = g;
    return 0;
}

void generate_set_custom_type(struct generate *g, uint32_t type)
{
    assert(type >= 64 && type <= 127);
    g->options.custom_type = type;
}

void generate_close(struct generate *g) { free(g); }

size_t generate_id(const struct generate *g, uint64_t n, char ret[GENERATE_ID_BYTES_MAX])
{
    char *end = text_uint64_put(stpcpy(ret, g->id_prefix), n);

    *end = '\0';
    return (size_t)(end - ret);
}

/* --- prices --------------------------------------------------------------------------------- */

/* The middle of a symbol's market at n, in ticks. */
static int64_t price_ticks(const struct generate *g, uint64_t symbol, uint64_t n)
{
    int64_t base = 1000 + (int64_t)(draw(g, DRAW_BASE, symbol, 0) % 49000); /* 10 to 500 */
    int64_t walk = 0;

#pragma GCC unroll 7 /* makes the divisors constants, so no division instruction remains */
    for (unsigned octave = NOISE_OCTAVE_FIRST; octave <= NOISE_OCTAVE_LAST; octave += 2) {
        uint64_t cell = n >> octave, in_cell = n & ((1ull << octave) - 1);
        uint64_t key = symbol << 8 | octave;
        int64_t height = 1ll << (octave / 2), period = 1ll << octave;
        int64_t from = (int64_t)(draw(g, DRAW_NOISE, key, cell) >> 33) % (2 * height + 1) - height;
        int64_t to =
            (int64_t)(draw(g, DRAW_NOISE, key, cell + 1) >> 33) % (2 * height + 1) - height;

        walk += (from * (period - (int64_t)in_cell) + to * (int64_t)in_cell) / period;
    }
    /* The spread, in ten thousandths of the price, but at least one tick. */
    base += base * walk / 10000;
    return base > 2 * (int64_t)BOOK_LEVELS_MAX ? base : 2 * (int64_t)BOOK_LEVELS_MAX;
}

static uint64_t lots(const struct generate *g, uint64_t n, uint64_t what)
{
    uint64_t x = draw(g, DRAW_SIZE, n, what);

    /* Mostly one or a few round lots, and sometimes a large one. */
    return x % 50 == 0 ? 5000 + x / 50 % 95000 : 100 * (1 + x / 50 % 8);
}

static const char *venue(const struct generate *g, uint64_t n, uint64_t what)
{
    return venues[draw(g, DRAW_VENUE, n, what) % (sizeof(venues) / sizeof(venues[0]))];
}

/* --- fields --------------------------------------------------------------------------------- */

/* Each function named _put writes at `to`, and returns the end of what it has written. */

static uint8_t *length_put(uint8_t *to, unsigned field, size_t bytes)
{
    *to++ = (uint8_t)(field << 3 | WIRE_LENGTH);
    return wire_put_varint(to, bytes);
}

static uint8_t *bytes_put(uint8_t *to, unsigned field, const void *data, size_t bytes)
{
    return mempcpy(length_put(to, field, bytes), data, bytes);
}

static uint8_t *string_put(uint8_t *to, unsigned field, const char *text)
{
    return bytes_put(to, field, text, strlen(text));
}

static uint8_t *price_put(uint8_t *to, unsigned field, int64_t ticks)
{
    assert(ticks > 0); /* so the zigzag encoding only doubles it */
    return wire_put_number(to, field, 2 * (uint64_t)(TICK * ticks));
}

static uint8_t *filler_put(uint8_t *to, int filler, size_t bytes)
{
    memset(to, filler, bytes);
    return to + bytes;
}

/* The size of a field with so many bytes of contents, including its tag and length. */
static size_t field_bytes(size_t bytes) { return 1 + wire_varint_bytes(bytes) + bytes; }

/* --- details -------------------------------------------------------------------------------- */

struct market {
    int64_t bid, ask; /* ticks */
    uint64_t time_ns;
};

static uint8_t *trade_put(uint8_t *to, const struct generate *g, uint64_t n, const struct market *m)
{
    const bool buy = draw(g, DRAW_TYPE, n, 1) & 1;
    char id[20];
    const char *id_end = text_uint64_put(id, n + 1);

    to = price_put(to, TAG(Trade, price), buy ? m->ask : m->bid);
    to = wire_put_number(to, TAG(Trade, price_scale), PRICE_SCALE);
    to = wire_put_number(to, TAG(Trade, size), lots(g, n, 0));
    to = string_put(to, TAG(Trade, venue), venue(g, n, 0));
    to = string_put(to, TAG(Trade, conditions), conditions[draw(g, DRAW_CONDITION, n, 0) % 8]);
    to = wire_put_number(to, TAG(Trade, sequence), n + 1);
    to = bytes_put(to, TAG(Trade, trade_id), id, (size_t)(id_end - id));
    to = wire_put_number(to, TAG(Trade, aggressor), buy ? sluice_v1_Side_BUY : sluice_v1_Side_SELL);
    to = string_put(to, TAG(Trade, currency), "USD");
    return wire_put_fixed64(to, TAG(Trade, venue_timestamp_ns), m->time_ns);
}

static uint8_t *quote_put(uint8_t *to, const struct generate *g, uint64_t n, const struct market *m)
{
    to = price_put(to, TAG(Quote, bid_price), m->bid);
    to = wire_put_number(to, TAG(Quote, bid_size), lots(g, n, 0));
    to = price_put(to, TAG(Quote, ask_price), m->ask);
    to = wire_put_number(to, TAG(Quote, ask_size), lots(g, n, 1));
    to = wire_put_number(to, TAG(Quote, price_scale), PRICE_SCALE);
    to = string_put(to, TAG(Quote, bid_venue), venue(g, n, 0));
    to = string_put(to, TAG(Quote, ask_venue), venue(g, n, 1));
    to = string_put(to, TAG(Quote, conditions), "R");
    to = wire_put_number(to, TAG(Quote, sequence), n + 1);
    to = string_put(to, TAG(Quote, currency), "USD");
    return wire_put_fixed64(to, TAG(Quote, venue_timestamp_ns), m->time_ns);
}

static uint8_t *level_put(uint8_t *to, unsigned side, int64_t ticks, uint64_t size, uint64_t orders)
{
    uint8_t level[3 * 11], *end = level; /* three tags with their varints */

    end = price_put(end, TAG(Level, price), ticks);
    end = wire_put_number(end, TAG(Level, size), size);
    end = wire_put_number(end, TAG(Level, orders), orders);
    return bytes_put(to, side, level, (size_t)(end - level));
}

static uint64_t orders_at(const struct generate *g, uint64_t n, unsigned level)
{
    return 1 + draw(g, DRAW_LEVEL, n, 1 + level) % 20;
}

static uint8_t *book_put(uint8_t *to, const struct generate *g, uint64_t n, const struct market *m)
{
    uint32_t exact = g->options.event_bytes;
    unsigned levels = exact && exact < ROOM_FOR_BOOK
                          ? 1
                          : 1 + (unsigned)(draw(g, DRAW_LEVEL, n, 0) % BOOK_LEVELS_MAX);

    for (unsigned i = 0; i < levels; i++)
        to = level_put(to, TAG(OrderBook, bids), m->bid - i, lots(g, n, 2 * i), orders_at(g, n, i));
    for (unsigned i = 0; i < levels; i++)
        to = level_put(to, TAG(OrderBook, asks), m->ask + i, lots(g, n, 2 * i + 1),
                       orders_at(g, n, i));
    to = wire_put_number(to, TAG(OrderBook, price_scale), PRICE_SCALE);
    to = string_put(to, TAG(OrderBook, venue), venue(g, n, 0));
    to = wire_put_number(to, TAG(OrderBook, sequence), n + 1);
    to = wire_put_number(to, TAG(OrderBook, is_snapshot), levels > 1);
    to = string_put(to, TAG(OrderBook, currency), "USD");
    return wire_put_fixed64(to, TAG(OrderBook, venue_timestamp_ns), m->time_ns);
}

static uint8_t *bar_put(uint8_t *to, const struct generate *g, uint64_t n, const struct market *m)
{
    const bool rises = draw(g, DRAW_TYPE, n, 1) & 1;

    to = price_put(to, TAG(Bar, open), rises ? m->bid : m->ask);
    to = price_put(to, TAG(Bar, high), m->ask + (int64_t)(draw(g, DRAW_LEVEL, n, 0) % 5));
    to = price_put(to, TAG(Bar, low), m->bid - (int64_t)(draw(g, DRAW_LEVEL, n, 1) % 5));
    to = price_put(to, TAG(Bar, close), rises ? m->ask : m->bid);
    to = wire_put_number(to, TAG(Bar, price_scale), PRICE_SCALE);
    to = wire_put_number(to, TAG(Bar, volume), lots(g, n, 0));
    to = wire_put_number(to, TAG(Bar, length_ns), NS_PER_S);
    return string_put(to, TAG(Bar, currency), "USD");
}

/* The body ends with as much of the padding as fits into it. */
static uint8_t *custom_put(uint8_t *to, const struct generate *g, uint64_t n, size_t padding)
{
    const size_t bytes = 16 + draw(g, DRAW_BODY, n, 0) % 48;

    padding = MIN(padding, BODY_BYTES_MAX - bytes);
    to = string_put(to, TAG(Custom, schema), "generate/1");
    to = length_put(to, TAG(Custom, body), bytes + padding);
    for (size_t i = 0; i < bytes; i++)
        *to++ = (uint8_t)(draw(g, DRAW_BODY, n, i / 8) >> 8 * (i % 8));
    return filler_put(to, 0x5a, padding);
}

/* Describes the contents of generate.detail. */
struct detail {
    uint32_t type; /* of the event */
    unsigned tag;
    const uint8_t *end;
};

static struct detail detail_make(struct generate *g, uint64_t n, const struct market *m)
{
    const struct generate_options *o = &g->options;
    uint64_t pick = draw(g, DRAW_TYPE, n, 0) % g->shares;
    uint8_t *to = g->detail;

    if (pick < o->trades)
        return (struct detail){ sluice_v1_EventType_TRADE, TAG(Event, trade),
                                trade_put(to, g, n, m) };
    if (pick < o->trades + o->quotes)
        return (struct detail){ sluice_v1_EventType_QUOTE, TAG(Event, quote),
                                quote_put(to, g, n, m) };
    if (pick < o->trades + o->quotes + o->books)
        return (struct detail){ sluice_v1_EventType_ORDERBOOK, TAG(Event, orderbook),
                                book_put(to, g, n, m) };
    if (pick >= g->shares - o->bars)
        return (struct detail){ sluice_v1_EventType_BAR, TAG(Event, bar), bar_put(to, g, n, m) };
    return (struct detail){ o->custom_type, TAG(Event, custom), custom_put(to, g, n, 0) };
}

/* --- exact sizes ---------------------------------------------------------------------------- */

/* Writes the attribute "pada", "padb" ... with exactly this size, or returns NULL. Where a length
 * gets a second byte, the size jumps by two. Another length of the key avoids that gap. */
static uint8_t *pad_attribute_put(uint8_t *to, unsigned number, size_t bytes)
{
    const char name[4] = { 'p', 'a', 'd', (char)('a' + number) };

    for (size_t key = sizeof name; key <= 32; key++)
        for (size_t over = 6; over <= 8 && key + over < bytes; over++) {
            const size_t value = bytes - key - over, inner = field_bytes(key) + field_bytes(value);

            if (value > 128 || field_bytes(inner) != bytes)
                continue;
            to = length_put(to, TAG(Event, attributes), inner);
            to = length_put(to, TAG(Event_AttributesEntry, key), key);
            to = filler_put(mempcpy(to, name, sizeof name), 'x', key - sizeof name);
            to = length_put(to, TAG(Event_AttributesEntry, value), value);
            return filler_put(to, '.', value);
        }
    return NULL;
}

/* Fills the missing bytes with attributes, or returns NULL. */
static uint8_t *padding_put(uint8_t *to, size_t missing)
{
    for (unsigned number = 0; missing > 0; number++) {
        size_t bytes = MIN(missing, ATTRIBUTE_MAX);
        uint8_t *end;

        /* Does not leave a rest that is too small for another attribute. */
        if (missing > bytes && missing - bytes < ATTRIBUTE_MIN)
            bytes -= ATTRIBUTE_MIN;
        if (number == ATTRIBUTES_MAX || bytes < ATTRIBUTE_MIN)
            return NULL;
        /* 130 bytes cannot be reached with one attribute, because a length of 128 takes two
         * bytes. */
        end = pad_attribute_put(to, number, bytes)
                  ?: pad_attribute_put(to, number, bytes - ATTRIBUTE_MIN);
        if (end == NULL)
            return NULL;
        missing -= (size_t)(end - to);
        to = end;
    }
    return to;
}

static size_t symbol_letters(uint64_t symbol) { return symbol < LETTERS * LETTERS ? 2 : 3; }

/* Returns how many bytes an event lacks for its exact size, or a negative number if it is too
 * large. head_bytes end with its symbol. A custom event first grows in its body. */
static ssize_t exact_size_fit(struct generate *g, uint64_t n, struct detail *d, size_t head_bytes)
{
    const ssize_t room = g->options.event_bytes - (ssize_t)head_bytes;
    /* The lengths of body and detail grow by at most four bytes. Attributes fill the rest. */
    const ssize_t growth =
        room - (ssize_t)field_bytes((size_t)(d->end - g->detail)) - ATTRIBUTE_MIN - 4;

    if (d->tag == TAG(Event, custom) && growth > 0)
        d->end = custom_put(g->detail, g, n, (size_t)growth);
    return room - (ssize_t)field_bytes((size_t)(d->end - g->detail));
}

/* --- events --------------------------------------------------------------------------------- */

static_assert(GENERATE_SYMBOLS_MAX <= LETTERS * LETTERS * LETTERS, "three letters are enough");

/* Writes AA~, AB~, ..., ZZ~, and then BAA~, BAB~, ... */
static uint8_t *symbol_put(uint8_t *to, uint64_t symbol, size_t dots)
{
    const size_t letters = symbol_letters(symbol);

    to = length_put(to, TAG(Event, symbol), letters + 1 + dots);
    if (letters == 3)
        *to++ = (uint8_t)('A' + symbol / LETTERS / LETTERS);
    *to++ = (uint8_t)('A' + symbol / LETTERS % LETTERS);
    *to++ = (uint8_t)('A' + symbol % LETTERS);
    *to++ = GENERATE_SYMBOL_END;
    return filler_put(to, '.', dots);
}

/* One event in 16 names its feed in an attribute. */
static uint8_t *feed_put(uint8_t *to, const struct generate *g, uint64_t n)
{
    uint8_t entry[16], *end = entry;

    if (draw(g, DRAW_ATTRIBUTE, n, 0) % 16 != 0)
        return to;
    end = string_put(end, TAG(Event_AttributesEntry, key), "feed");
    end = string_put(end, TAG(Event_AttributesEntry, value),
                     draw(g, DRAW_ATTRIBUTE, n, 1) & 1 ? "cqs" : "uqdf");
    return bytes_put(to, TAG(Event, attributes), entry, (size_t)(end - entry));
}

ssize_t generate_event(struct generate *g, uint64_t n, uint8_t *buf)
{
    const struct generate_options *o = &g->options;
    uint64_t symbol = draw(g, DRAW_SYMBOL, n, 0) % o->symbols;
    uint64_t time_ns = o->time_from_ns ? o->time_from_ns + n * NS_PER_US : clock_unix_ns();
    int64_t mid = price_ticks(g, symbol, n);
    int64_t half = 1 + (int64_t)(draw(g, DRAW_SPREAD, n, 0) % 3);
    struct market market = { mid - half, mid + half, time_ns };
    struct detail d = detail_make(g, n, &market);
    char id[GENERATE_ID_BYTES_MAX];
    uint8_t *to = buf;
    ssize_t missing;
    size_t dots;

    to = wire_put_number(to, TAG(Event, type), d.type);
    to = string_put(to, TAG(Event, source), g->source);
    if (!o->without_ids)
        to = bytes_put(to, TAG(Event, id), id, generate_id(g, n, id));
    to = wire_put_fixed64(to, TAG(Event, timestamp_ns), time_ns);
    const size_t head_bytes = (size_t)(to - buf) + field_bytes(symbol_letters(symbol) + 1);

    missing = o->event_bytes ? exact_size_fit(g, n, &d, head_bytes) : 0;
    if (missing < 0)
        return -EMSGSIZE;
    /* If there is too little room for an attribute, the symbol grows instead. */
    dots = missing < ATTRIBUTE_MIN ? (size_t)missing : 0;
    to = symbol_put(to, symbol, dots);
    if (d.tag < TAG(Event, attributes))
        to = bytes_put(to, d.tag, g->detail, (size_t)(d.end - g->detail));
    to = o->event_bytes ? padding_put(to, (size_t)missing - dots) : feed_put(to, g, n);
    if (to == NULL)
        return -EMSGSIZE;
    if (d.tag > TAG(Event, attributes))
        to = bytes_put(to, d.tag, g->detail, (size_t)(d.end - g->detail));
    assert(o->event_bytes == 0 || to - buf == o->event_bytes);
    return to - buf;
}
