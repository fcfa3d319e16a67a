/*
 * exchange_depth.c - the levels of a book: for its checksum, to compare it with a new snapshot, and
 * to drop those that fall below the subscribed depth.
 */
#include "collect/exchange/exchange.h"

#include <zlib.h>

#include "base/decimal.h"
#include "base/protobuf/event_bounds.h"
#include "base/text.h"
#include "query/market/levels.h"

#define DIGITS_LEVELS 10u
#define PAIRS_LEVELS  25u

/* Most changes are near the best level of a long side, so the levels before them make way. The
 * memory grows only when there is no room at either end. */
static bool level_set(struct depth_side *s, bool is_ask, struct depth_level l)
{
    size_t at = 0;

    if (s->levels > LEVELS_MAX || (s->front == 0 && !ALLOC_GROW(s->level, s->room, s->levels + 1)))
        return false;
    for (size_t end = s->levels; at < end;) {
        const size_t middle = (at + end) / 2;

        if (is_ask ? s->level[middle].price < l.price : s->level[middle].price > l.price)
            at = middle + 1;
        else
            end = middle;
    }
    const size_t was = at < s->levels && s->level[at].price == l.price, is = l.size != 0;

    if (was != is && s->front + was >= is && (at < s->levels / 2 || s->levels == s->room)) {
        s->level = memmove(s->level + was - is, s->level, at * sizeof l);
        s->front = s->front + was - is;
        s->room = s->room + is - was;
    } else if (was != is) {
        memmove(&s->level[at + is], &s->level[at + was], (s->levels - at - was) * sizeof l);
    }
    s->levels = s->levels + is - was;
    if (is)
        s->level[at] = l;
    return true;
}

static bool part_apply(struct depth *d, const struct book_event *e)
{
    struct wire rest = e->detail;
    enum book_side side;
    struct level l;

    d->price_scale = MAX(d->price_scale, e->price_scale);
    d->size_scale = MAX(d->size_scale, e->size_scale);
    while (book_event_next_level(e, &rest, &side, &l)) {
        const struct depth_level level = { l.price, levels_size_of(&l), l.orders };

        if (!level_set(&d->side[side], side == BOOK_ASKS, level))
            return false;
    }
    return true;
}

bool depth_apply_update(struct depth *d, const struct book_update *u)
{
    struct wire parts = wire_init(u->parts.at, u->parts.bytes);
    struct event_out part = { 0 };
    struct book_event e;
    uint32_t field;

    while (wire_next_bytes(&parts, &field, &part.event, &part.event_bytes))
        if (!book_event_read(&e, &part) || !part_apply(d, &e))
            return false;
    return true;
}

void depth_clear(struct depth *d)
{
    d->side[BOOK_BIDS].levels = d->side[BOOK_ASKS].levels = 0;
    d->price_scale = d->size_scale = 0;
}

static int64_t digits_of(__int128 value, unsigned scale)
{
    return (int64_t)(value / decimal_power(DECIMAL_SCALE_MAX - scale));
}

static uint32_t scale_for(__int128 value, uint32_t scale)
{
    while (value % decimal_power(DECIMAL_SCALE_MAX - scale) != 0)
        scale++;
    return scale;
}

/* Gives at most `most` levels of each side, or with 0 one level. Returns false if a number does
 * not fit. The scales are the smallest, so that they do not depend on when the book has begun. */
static bool part_fill(const struct depth *d, const size_t first[BOOK_SIDES], size_t most,
                      sluice_v1_OrderBook *ret)
{
    pb_size_t *count[] = { &ret->bids_count, &ret->asks_count };
    sluice_v1_Level *level[] = { ret->bids, ret->asks };
    bool fits = true;

    ret->price_scale = ret->size_scale = 0;
    for (unsigned side = 0; side < 2; side++) {
        const struct depth_side *s = &d->side[side];
        const size_t room = most ?: side == BOOK_BIDS || ret->bids_count == 0;

        *count[side] = (pb_size_t)MIN(s->levels - first[side], room);
        for (size_t i = first[side]; i < first[side] + *count[side]; i++) {
            ret->price_scale = scale_for(s->level[i].price, ret->price_scale);
            ret->size_scale = scale_for(s->level[i].size, ret->size_scale);
        }
    }
    for (unsigned side = 0; side < 2; side++) {
        for (size_t i = 0; i < *count[side]; i++) {
            const struct depth_level *l = &d->side[side].level[first[side] + i];
            const int64_t price = digits_of(l->price, ret->price_scale);
            const int64_t size = digits_of(l->size, ret->size_scale);

            level[side][i] =
                (sluice_v1_Level){ .price = price, .size = (uint64_t)size, .orders = l->orders };
            fits &= decimal_of(price, ret->price_scale) == l->price &&
                    decimal_of(size, ret->size_scale) == l->size;
        }
    }
    return fits;
}

/* A huge number may not fit beside one with many decimals. A single level has been in an event. */
void depth_part(const struct depth *d, size_t done[BOOK_SIDES], sluice_v1_OrderBook *ret)
{
    bool fits = part_fill(d, done, EVENT_LEVELS_MAX, ret);

    for (size_t most = EVENT_LEVELS_MAX; !fits && most > 0; most /= 2)
        fits = part_fill(d, done, most / 2, ret);
    done[BOOK_BIDS] += ret->bids_count;
    done[BOOK_ASKS] += ret->asks_count;
}

bool depth_trim(struct depth *d, size_t most, sluice_v1_OrderBook *ret_change)
{
    struct depth cut = { 0 };
    size_t done[BOOK_SIDES] = { 0 };

    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        struct depth_side *s = &d->side[side], *c = &cut.side[side];

        for (; s->levels > most && c->levels < EVENT_LEVELS_MAX; c->levels++) {
            c->level = &s->level[--s->levels];
            c->level->size = c->level->orders = 0;
        }
    }
    depth_part(&cut, done, ret_change);
    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        const struct depth_side *c = &cut.side[side];
        const size_t left = c->levels - done[side]; /* they stay for the next call */

        if (left > 0)
            memmove(c->level, c->level + done[side], left * sizeof *c->level);
        d->side[side].levels += left;
    }
    return ret_change->bids_count + ret_change->asks_count > 0;
}

bool depth_is_equal(const struct depth *a, const struct depth *b)
{
    bool is_equal = true;

    for (const struct depth_side *s = a->side, *t = b->side; s < a->side + 2; s++, t++) {
        is_equal &= s->levels == t->levels;
        for (size_t i = 0; is_equal && i < s->levels; i++)
            is_equal =
                s->level[i].price == t->level[i].price && s->level[i].size == t->level[i].size;
    }
    return is_equal;
}

void depth_fini(struct depth *d)
{
    for (const struct depth_side *s = d->side; s < d->side + 2; s++)
        if (s->level != NULL)
            free(s->level - s->front);
}

uint32_t depth_checksum(const struct depth *d, bool of_digits)
{
    char text[4 * PAIRS_LEVELS * DECIMAL_TEXT_BYTES], *at = text;
    char price[DECIMAL_TEXT_BYTES], size[DECIMAL_TEXT_BYTES];

    *text = '\0';
    for (unsigned i = 0; i < 2 * (of_digits ? DIGITS_LEVELS : PAIRS_LEVELS); i++) {
        const bool is_ask = of_digits ? i < DIGITS_LEVELS : i % 2 == 1;
        const struct depth_side *s = &d->side[is_ask];
        const unsigned n = of_digits ? i % DIGITS_LEVELS : i / 2;

        if (n < s->levels && of_digits) {
            at = text_uint64_put(at, (uint64_t)digits_of(s->level[n].price, d->price_scale));
            at = text_uint64_put(at, (uint64_t)digits_of(s->level[n].size, d->size_scale));
        } else if (n < s->levels) {
            at += snprintf(at, (size_t)(text + sizeof text - at), "%s%s:%s", at > text ? ":" : "",
                           decimal_price_text(price, s->level[n].price),
                           decimal_price_text(size, s->level[n].size));
        }
    }
    return (uint32_t)crc32(0, (const Bytef *)text, (uInt)(at - text));
}
