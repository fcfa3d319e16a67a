/*
 * book_write.c - chooses the smallest scales that hold all levels, and encodes the event by hand.
 *
 * With --as-of, complete_until is at most the time of the book's last update.
 */
#include "query/market/book_write.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "base/format_rest.h"
#include "base/protobuf/event_bounds.h"
#include "base/protobuf/wire_copy.h"
#include "base/text.h"
#include "proto/event.pb.h"

#define LEVEL_BYTES_MAX 30u
#define VALUE_BYTES     sizeof((sluice_v1_Event_AttributesEntry *)0)->value

static_assert(2 * EVENT_LEVELS_MAX * LEVEL_BYTES_MAX + 2048 <= UINT16_MAX, "a book is one event");

struct writing {
    struct level *level[BOOK_SIDES];
    size_t levels[BOOK_SIDES], written[BOOK_SIDES];
    size_t known[BOOK_SIDES]; /* levels within the range */
    unsigned short_side;      /* as of book_state_short_side() */
    unsigned price_scale, size_scale;
    uint64_t complete_ns;
    bool is_rounded;
    uint8_t detail[UINT16_MAX], event[UINT16_MAX];
};

static unsigned __int128 size_of(const struct level *l)
{
    return (unsigned __int128)levels_size_of(l);
}

/* Rounded up, because the size 0 would remove the level. */
static unsigned __int128 size_digits(unsigned __int128 size, unsigned scale)
{
    return howmany(size, decimal_power(DECIMAL_SCALE_MAX - scale));
}

static void choose_scales(struct writing *w)
{
    unsigned __int128 largest = 0;

    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        for (size_t i = 0; i < w->written[side]; i++) {
            const struct level *l = &w->level[side][i];

            while (l->price % decimal_power(DECIMAL_SCALE_MAX - w->price_scale) != 0)
                w->price_scale++;
            while (size_of(l) % decimal_power(DECIMAL_SCALE_MAX - w->size_scale) != 0)
                w->size_scale++;
            largest = MAX(largest, size_of(l));
        }
    }
    for (; w->size_scale > 0 && size_digits(largest, w->size_scale) > INT64_MAX; w->size_scale--)
        w->is_rounded = true;
}

static uint8_t *put_text(uint8_t *to, unsigned field, struct wire text)
{
    return wire_copy_bytes(to, field, text.at, wire_left(&text));
}

/* NULL: the level does not fit. */
static uint8_t *put_level(uint8_t *to, unsigned field, const struct level *l,
                          const struct writing *w)
{
    const __int128 price = l->price / decimal_power(DECIMAL_SCALE_MAX - w->price_scale);
    const unsigned __int128 size = size_digits(size_of(l), w->size_scale);
    uint8_t level[LEVEL_BYTES_MAX], *end;

    if (price > INT64_MAX || price < -INT64_MAX || size > INT64_MAX)
        return NULL;
    end = wire_put_number(level, sluice_v1_Level_price_tag,
                          price < 0 ? 2 * (uint64_t)-price - 1 : 2 * (uint64_t)price);
    end = wire_put_number(end, sluice_v1_Level_size_tag, (uint64_t)size);
    end = wire_put_number(end, sluice_v1_Level_orders_tag, l->orders);
    return wire_copy_bytes(to, field, level, (size_t)(end - level));
}

static uint8_t *put_detail(struct writing *w, const struct book_facts *f,
                           const struct book_event *newest)
{
    static const unsigned tag[] = { sluice_v1_OrderBook_bids_tag, sluice_v1_OrderBook_asks_tag };
    uint8_t *to = w->detail;

    for (unsigned side = 0; side < BOOK_SIDES; side++)
        for (size_t i = 0; to != NULL && i < w->written[side]; i++)
            to = put_level(to, tag[side], &w->level[side][i], w);
    if (to == NULL)
        return NULL;
    to = wire_put_number(to, sluice_v1_OrderBook_price_scale_tag, w->price_scale);
    to = wire_put_number(to, sluice_v1_OrderBook_size_scale_tag, w->size_scale);
    to = put_text(to, sluice_v1_OrderBook_venue_tag, newest->venue);
    to = wire_put_number(to, sluice_v1_OrderBook_sequence_tag, f->sequence);
    to = wire_put_number(to, sluice_v1_OrderBook_is_snapshot_tag, 1);
    return put_text(to, sluice_v1_OrderBook_currency_tag, newest->currency);
}

__attribute__((format(printf, 3, 4))) static uint8_t *put_attribute(uint8_t *to, const char *key,
                                                                    const char *format, ...)
{
    uint8_t entry[2 * VALUE_BYTES], *end;
    char value[VALUE_BYTES];

    FORMAT_REST(value, sizeof value, format);
    end = wire_copy_bytes(entry, sluice_v1_Event_AttributesEntry_key_tag, key, strlen(key));
    end = wire_copy_bytes(end, sluice_v1_Event_AttributesEntry_value_tag, value, strlen(value));
    return wire_copy_bytes(to, sluice_v1_Event_attributes_tag, entry, (size_t)(end - entry));
}

static uint8_t *put_range_doubt(uint8_t *to, const struct writing *w, const struct book_bound *b)
{
    char price[DECIMAL_TEXT_BYTES];

    return put_attribute(to, "doubtful", "only %zu %s are certain: its snapshot %s %s",
                         w->known[w->short_side], w->short_side == BOOK_BIDS ? "bids" : "asks",
                         b->kind == BOUND_ODD ? "has an odd level after" : "ends at",
                         decimal_price_text(price, b->price));
}

static uint8_t *put_bound(uint8_t *to, const char *key, const struct book_bound *b)
{
    char price[DECIMAL_TEXT_BYTES];

    if (b->kind == BOUND_NONE)
        return to;
    return put_attribute(to, key, "%s", decimal_price_text(price, b->price));
}

static uint8_t *put_doubt(uint8_t *to, const struct writing *w, const struct book_facts *f)
{
    char time[TEXT_TIME_BYTES_MAX];

    if (f->snapshot.index == 0)
        return put_attribute(to, "doubtful", "no snapshot comes before its changes");
    if (f->gaps > 0) {
        text_time_put(time, f->gap_ns);
        return put_attribute(to, "doubtful",
                             "the sequence jumps from %" PRIu64 " to %" PRIu64 " at %s%s",
                             f->gap_after, f->gap_before, time, f->gaps > 1 ? ", and again" : "");
    }
    if (f->outdated == BOOK_INTERRUPTED)
        return put_attribute(to, "doubtful", "its feed was interrupted, so changes may be missing");
    if (f->outdated == BOOK_UNORDERED)
        return put_attribute(to, "doubtful", "the order of its snapshot and changes is uncertain");
    if (f->outdated == BOOK_IN_GAP)
        return put_attribute(to, "doubtful", "its feed has a gap after the snapshot");
    if (f->outdated == BOOK_UNHEARD)
        return put_attribute(to, "doubtful", "its feed is no longer heard");
    if (f->outdated == BOOK_UNTRACKED)
        return put_attribute(to, "doubtful", "the cluster had no room to track its stream");
    if (f->outdated != 0)
        return put_attribute(to, "doubtful",
                             "the last change was left out: its sequence %" PRIu64
                             " is below the snapshot's",
                             f->outdated);
    if (w->short_side != BOOK_SIDES)
        return put_range_doubt(to, w, &f->bound[w->short_side]);
    if (w->is_rounded)
        return put_attribute(to, "doubtful",
                             "its sizes are rounded up to %u decimals, to fit 18 digits",
                             w->size_scale);
    return to;
}

static uint8_t *put_attributes(uint8_t *to, const struct writing *w, const struct book_facts *f)
{
    char time[TEXT_TIME_BYTES_MAX];

    if (f->snapshot.index != 0)
        to = put_attribute(to, "snapshot", "%" PRIu64 "-%" PRIu64 "-%" PRIu32, f->snapshot.epoch,
                           f->snapshot.index, f->snapshot.slot);
    to = put_attribute(to, "changes", "%" PRIu64, f->changes);
    to = put_attribute(to, "bid_levels", "%zu", w->levels[BOOK_BIDS]);
    to = put_attribute(to, "ask_levels", "%zu", w->levels[BOOK_ASKS]);
    to = put_bound(to, BOOK_LOWEST_BID, &f->bound[BOOK_BIDS]);
    to = put_bound(to, BOOK_HIGHEST_ASK, &f->bound[BOOK_ASKS]);
    text_time_put(time, w->complete_ns);
    if (w->complete_ns != 0)
        to = put_attribute(to, "complete_until", "%s", time);
    if (f->has_others)
        to = put_attribute(to, "note", "other sources or venues have books of this symbol, too");
    return put_doubt(to, w, f);
}

static int write_event(struct event_list *list, struct writing *w, const struct book_facts *f,
                       const struct event_out *newest)
{
    struct event_out out = *newest;
    struct book_event names;
    uint8_t *to, *detail_end;

    (void)book_event_read(&names, newest);
    choose_scales(w);
    detail_end = put_detail(w, f, &names);
    if (detail_end == NULL)
        return -ERANGE;
    to = wire_put_number(w->event, sluice_v1_Event_type_tag, sluice_v1_EventType_ORDERBOOK);
    to = put_text(to, sluice_v1_Event_source_tag, names.source);
    to = wire_put_fixed64(to, sluice_v1_Event_timestamp_ns_tag, newest->time_ns);
    to = put_text(to, sluice_v1_Event_symbol_tag, names.symbol);
    to = wire_copy_bytes(to, sluice_v1_Event_orderbook_tag, w->detail,
                         (size_t)(detail_end - w->detail));
    out.event = w->event;
    out.event_bytes = (uint32_t)(put_attributes(to, w, f) - w->event);
    return event_list_add(list, &out);
}

void book_read_doubt(const struct event_out *book, char *ret, size_t room)
{
    const struct wire doubt = book_attribute(wire_init(book->event, book->event_bytes), "doubtful");

    snprintf(ret, room, "%.*s", (int)wire_left(&doubt), (const char *)doubt.at);
}

bool book_read_has_others(const struct event_out *book)
{
    const struct wire note = book_attribute(wire_init(book->event, book->event_bytes), "note");

    return wire_left(&note) > 0;
}

int book_write(struct event_list *to, const struct book_state *state,
               const struct event_out *newest, uint32_t depth, uint64_t complete_ns)
{
    struct writing *w = calloc(1, sizeof *w);
    int e = 0;

    if (w == NULL)
        return -ENOMEM;
    w->short_side = book_state_short_side(state, MIN(depth, EVENT_LEVELS_MAX));
    w->complete_ns = w->short_side == BOOK_SIDES ? complete_ns : 0;
    if (depth == 0 || depth > EVENT_LEVELS_MAX)
        depth = EVENT_LEVELS_MAX;
    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        e = levels_list(&state->side[side], &w->level[side], &w->levels[side]);
        if (e < 0)
            break;
        levels_sort(w->level[side], w->levels[side], side == BOOK_BIDS);
        w->known[side] = book_state_known_levels(state, side);
        w->written[side] =
            MIN(depth, w->short_side == BOOK_SIDES ? w->known[side] : w->levels[side]);
        assert(w->short_side != BOOK_SIDES || w->written[side] == 0 || /* invariant 6 */
               book_bound_has(&state->facts.bound[side], side,
                              w->level[side][w->written[side] - 1].price));
    }
    if (e == 0)
        e = write_event(to, w, &state->facts, newest);
    for (unsigned side = 0; side < BOOK_SIDES; side++)
        free(w->level[side]);
    free(w);
    return e;
}
