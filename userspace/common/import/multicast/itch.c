/*
 * itch.c - follows the orders of Nasdaq TotalView-ITCH 5.0 (its specification, 1.3 to 1.5).
 *
 * The key of a level is its locate code, its side and its price.
 */
#include "import/multicast/decoder.h"

#include "base/clock.h"
#include "base/date.h"
#include "base/time/zone.h"
#include "proto/event.pb.h"

#define KEY_ASK       ((uint64_t)1 << 32)
#define KEY_LOCATE_AT 33
#define CLOCK_SKEW_S  3600 /* by which a message may seem to arrive before it was sent */

static const struct {
    uint8_t bytes, symbol_at;
    bool is_read;
} types[256] = {
    ['A'] = { 36, 24, true }, ['F'] = { 40, 24, true }, ['E'] = { 31, 0, true },
    ['C'] = { 36, 0, true },  ['X'] = { 23, 0, true },  ['D'] = { 19, 0, true },
    ['U'] = { 35, 0, true },  ['P'] = { 44, 24, true }, ['Q'] = { 40, 19, true },
    ['B'] = { 19, 0, true },  ['R'] = { 39, 11, true }, ['S'].bytes = 12,
    ['H'].bytes = 25,         ['Y'].bytes = 20,         ['L'].bytes = 26,
    ['V'].bytes = 35,         ['W'].bytes = 12,         ['K'].bytes = 28,
    ['J'].bytes = 35,         ['h'].bytes = 21,         ['I'].bytes = 50,
    ['N'].bytes = 20,
};

size_t itch_bytes(uint8_t type) { return types[type].bytes; }

static uint64_t time_of_day_ns(const uint8_t *m) { return decoder_big(m + 3, 8) << 16 >> 16; }

void itch_day_set(struct decoder *d, int32_t day, const uint8_t *m, uint64_t arrival_ns)
{
    const int64_t s = (int64_t)(arrival_ns / NS_PER_S) + CLOCK_SKEW_S;
    char error[ZONE_ERROR_BYTES];
    struct zone *z;

    if (zone_open(&z, "America/New_York", error) < 0) {
        if (m != NULL && !d->has_missed)
            decoder_fault(d, "%s", error);
        return;
    }
    if (day == 0)
        day =
            (int32_t)((s + zone_offset_s(z, s) - (int64_t)(time_of_day_ns(m) / NS_PER_S)) / DAY_S);
    if (day >= 365)
        d->midnight_ns = (uint64_t)zone_reached_s(z, (int64_t)day * DAY_S) * NS_PER_S;
    else if (!d->has_missed)
        decoder_fault(d, "the day of its messages is not known: --date YYYY-MM-DD says it");
    zone_close(z);
}

static uint64_t key_added(const uint8_t *m)
{
    return decoder_big(m + 1, 2) << KEY_LOCATE_AT | (m[19] == 'S' ? KEY_ASK : 0) |
           decoder_big(m + 32, 4);
}

static uint64_t key_replaced(uint64_t key, const uint8_t *m)
{
    return key >> 32 << 32 | decoder_big(m + 31, 4);
}

void itch_prefetch(const struct decoder *d, const uint8_t *blocks, size_t bytes)
{
    for (unsigned pass = 0; pass < 2; pass++) { /* the orders, and then their levels */
        for (size_t at = 0, n; at < bytes; at += 2 + n) {
            const uint8_t *m = blocks + at + 2;

            if ((n = decoder_big(m - 2, 2)) < 19 || n != types[*m].bytes || !types[*m].is_read)
                continue;
            uint64_t key = decoder_big(m + 11, 8);

            if (pass == 1)
                key = *m == 'A' || *m == 'F' ? key_added(m)
                                             : slots_find(&d->orders.by_id, key)->value;
            __builtin_prefetch(&d->book[decoder_big(m + 1, 2)]);
            slots_prefetch(pass ? &d->orders.levels : &d->orders.by_id, key);
            if (*m == 'U')
                slots_prefetch(pass ? &d->orders.levels : &d->orders.by_id,
                               pass ? key_replaced(key, m) : decoder_big(m + 19, 8));
        }
    }
}

/* Returns false. */
static bool order_refuse(struct decoder *d, struct decoder_book *b, uint64_t id, const char *why)
{
    if (!b->is_interrupted)
        decoder_fault(d, "message %ju: order %ju %s, so the book of %.*s ends here",
                      (uintmax_t)d->number, (uintmax_t)id, why, b->symbol_bytes,
                      (const char *)&b->symbol);
    decoder_interrupt(d, b);
    return false;
}

static struct decoder_level level_of(struct orders_level l)
{
    return (struct decoder_level){ (uint32_t)l.key, l.size, l.orders };
}

/* An interrupted book keeps its orders, because their executions need their prices. */
__attribute__((always_inline)) static inline bool order_add(struct decoder *d,
                                                            struct decoder_book *b, uint64_t id,
                                                            uint64_t key, uint32_t shares,
                                                            struct decoder_level *ret)
{
    struct orders_level level;
    const char *why = orders_add(&d->orders, id, key, shares, &level);

    if (why != NULL)
        return order_refuse(d, b, id, why);
    *ret = level_of(level);
    return true;
}

static bool order_modify(struct decoder *d, struct decoder_book *b, const uint8_t *m)
{
    const uint64_t id = decoder_big(m + 11, 8);
    struct slot *order = slots_find(&d->orders.by_id, id);
    const uint64_t key = order->value;
    const bool is_ask = (key & KEY_ASK) != 0;
    uint32_t shares = *m == 'D' || *m == 'U' ? order->count : (uint32_t)decoder_big(m + 19, 4);
    struct decoder_level level[2];

    if (order->count == 0 || d->book + (key >> KEY_LOCATE_AT) != b)
        return order_refuse(d, b, id, "was never added");
    /* The shares of an execution that is not printable come again in a cross. */
    if (*m == 'E' || (*m == 'C' && m[31] != 'N')) {
        const struct decoder_trade t = {
            .id = decoder_big(m + 23, 8),
            .order = id,
            .price = *m == 'C' ? decoder_big(m + 32, 4) : (uint32_t)key,
            .size = shares,
            .aggressor = is_ask ? sluice_v1_Side_BUY : sluice_v1_Side_SELL,
        };

        decoder_trade(d, b, &t);
    }
    if (shares > order->count) {
        order_refuse(d, b, id, "loses more shares than it has");
        shares = order->count;
    }
    level[0] = level_of(orders_reduce(&d->orders, order, shares));
    if (*m != 'U')
        return decoder_change(d, b, is_ask, level, 1);
    const uint64_t new_key = key_replaced(key, m);
    const bool moves = new_key != key;

    return order_add(d, b, decoder_big(m + 19, 8), new_key, (uint32_t)decoder_big(m + 27, 4),
                     level + moves) &&
           decoder_change(d, b, is_ask, level, 1u + moves);
}

static bool message_take(struct decoder *d, struct decoder_book *b, const uint8_t *m)
{
    struct decoder_trade t = { 0 };
    struct decoder_level level;

    switch (*m) {
    case 'R':
        return b->sequence != 0 || decoder_change(d, b, false, NULL, 0);
    case 'A':
    case 'F':
        if (m[19] != 'B' && m[19] != 'S')
            return decoder_refuse(d);
        return order_add(d, b, decoder_big(m + 11, 8), key_added(m),
                         (uint32_t)decoder_big(m + 20, 4), &level) &&
               decoder_change(d, b, m[19] == 'S', &level, 1);
    case 'P': /* its side has meant nothing since 2014 */
        t.size = decoder_big(m + 20, 4);
        t.price = decoder_big(m + 32, 4);
        t.id = decoder_big(m + 36, 8);
        break;
    case 'Q':
        t.size = decoder_big(m + 11, 8);
        t.price = decoder_big(m + 27, 4);
        t.id = decoder_big(m + 31, 8);
        strcpy(t.conditions, m[39] == 'O' ? "OX" : m[39] == 'C' ? "6X" : m[39] == 'H' ? "5X" : "X");
        break;
    case 'B':
        t.id = decoder_big(m + 11, 8);
        t.is_cancel = true;
        break;
    default:
        return order_modify(d, b, m);
    }
    if (t.size > 0 || t.is_cancel)
        decoder_trade(d, b, &t);
    return true;
}

/* Follows the directory, which ends with the first order or trade, or when the market opens. */
static void directory_follow(struct decoder *d, const uint8_t *m)
{
    if (*m == 'R')
        d->directory = DIRECTORY_BEGUN;
    else if (types[*m].is_read || (*m == 'S' && m[11] == 'Q'))
        decoder_directory_end(d);
}

bool itch_decode(struct decoder *d, const uint8_t *m, size_t bytes)
{
    struct decoder_book *b;

    d->number++;
    if (bytes < 11 || (types[*m].bytes != 0 && types[*m].bytes != bytes) ||
        time_of_day_ns(m) > (DAY_S + 3600) * NS_PER_S || d->midnight_ns == 0)
        return decoder_refuse(d);
    if (d->directory != DIRECTORY_WHOLE && !d->has_missed)
        directory_follow(d, m);
    if (!types[*m].is_read && (*m != 'S' || m[11] != 'C'))
        return true;
    d->time_ns = d->midnight_ns + time_of_day_ns(m);
    if (*m == 'S')
        return decoder_end_books(d);
    b = &d->book[decoder_big(m + 1, 2)];
    if (types[*m].symbol_at != 0) {
        if (!decoder_name(d, b, m + types[*m].symbol_at))
            return decoder_refuse(d);
        decoder_keep(d, b);
    } else if (b->symbol_bytes == 0) {
        return !d->has_missed && decoder_refuse(d);
    }
    return !b->is_wanted || message_take(d, b, m);
}
