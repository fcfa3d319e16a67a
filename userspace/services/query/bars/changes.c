/*
 * changes.c - see changes.h.
 */
#include "query/bars/changes.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/protobuf/wire_copy.h"
#include "proto/event.pb.h"
#include "query/engine/scan.h"
#include "query/index/format/fields.h"

#define BITS_PER_TIME 16u /* at least */

void amendments_fini(struct changes *c)
{
    free(c->at);
    free(c->voids);
    free(c->values);
    free(c->corrected);
    free(c->times);
    names_fini(&c->sources);
    names_fini(&c->symbols);
    *c = (struct changes){ 0 };
}

int changes_drop(struct changes *c, const struct void_row *row)
{
    if (c->dropped++ == CHANGES_DROPPED_MAX)
        return -EMLINK;
    if (!ALLOC_GROW(c->voids, c->voids_room, c->voids_n + 1))
        return -ENOMEM;
    c->voids[c->voids_n++] = *row;
    return 0;
}

static int compare_voids(const void *a, const void *b)
{
    const struct void_row *x = a, *y = b;

    return COMPARE(x->index, y->index) ?: COMPARE(x->slot, y->slot);
}

static int compare_to_change(const void *key, const void *element)
{
    const struct void_row *x = key;
    const struct change *y = element;

    return COMPARE(x->index, y->index) ?: COMPARE(x->slot, y->slot);
}

int changes_sort(struct changes *c)
{
    const uint64_t all = (uint64_t)c->n + c->voids_n;
    uint32_t kept = 0;

    if (all == 0)
        return 0;
    free(c->times);
    c->times_shift = (unsigned)__builtin_clzll(BITS_PER_TIME * all);
    c->times = calloc((UINT64_MAX >> c->times_shift) / 8 + 1, 1);
    if (c->times == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < all; i++) {
        const uint64_t bit =
            changes_time_bit(c, i < c->n ? c->at[i].time_ns : c->voids[i - c->n].time_ns);

        c->times[bit / 8] |= 1u << bit % 8;
    }
    if (c->voids_n > 1)
        qsort(c->voids, c->voids_n, sizeof *c->voids, compare_voids);
    for (uint32_t i = 0; i < c->voids_n; i++) /* two rules may have dropped the same event */
        if (kept == 0 || compare_voids(&c->voids[kept - 1], &c->voids[i]) != 0)
            c->voids[kept++] = c->voids[i];
    c->voids_n = kept;
    return 0;
}

static const struct change *change_at(const struct changes *c, uint64_t index, uint32_t slot)
{
    static const struct change of_void_row = { .is_cancelled = true };
    const struct void_row key = { .index = index, .slot = (uint16_t)slot };

    if (c->voids_n > 0 && bsearch(&key, c->voids, c->voids_n, sizeof key, compare_voids) != NULL)
        return &of_void_row;
    return c->n > 0 ? bsearch(&key, c->at, c->n, sizeof *c->at, compare_to_change) : NULL;
}

const struct change *amendments_change(const struct changes *c, const struct event_out *event)
{
    return change_at(c, event->index, event->slot);
}

const struct change *changes_of_row(const struct changes *c, const struct scan *scan,
                                    const struct scan_row *row)
{
    if (!changes_may_have(c, row->time_ns))
        return NULL;
    const struct query_place at = scan_place(scan, row);

    return change_at(c, at.index, at.slot);
}

int amendments_correct(struct changes *c, const struct change *change,
                       const struct event_out *trade, struct event_out *ret)
{
    const uint32_t values = 1u << sluice_v1_Trade_price_tag |
                            1u << sluice_v1_Trade_price_scale_tag | 1u << sluice_v1_Trade_size_tag |
                            1u << sluice_v1_Trade_size_scale_tag |
                            1u << sluice_v1_Trade_conditions_tag;
    const struct wire event = wire_init(trade->event, trade->event_bytes);
    const struct wire extra = wire_find(event, sluice_v1_Event_extra_tag);
    const size_t room = trade->event_bytes + change->values_bytes + change->extra_bytes + 16;
    uint64_t of_extra[FIELDS_NUMBERS];
    uint8_t *detail, *to;

    assert(!change->is_cancelled);
    if (!ALLOC_GROW(c->corrected, c->corrected_room, 2 * room))
        return -ENOMEM;
    detail = c->corrected + room;
    to = mempcpy(detail, c->values + change->values_at, change->values_bytes);
    to = wire_copy_fields(to, wire_find(event, sluice_v1_Event_trade_tag), ~values);
    const size_t detail_bytes = (size_t)(to - detail);

    /* The producer's whole object has the old values, so the correction's takes its place. */
    (void)index_fields_numbers(of_extra, extra.at, (uint32_t)wire_left(&extra));
    const bool is_whole = of_extra[sluice_v1_Extra_is_whole_tag] != 0;
    const uint32_t replaced = is_whole ? 1u << sluice_v1_Event_extra_tag : 0;

    to = wire_copy_fields(c->corrected, event, ~(1u << sluice_v1_Event_trade_tag | replaced));
    *to++ = sluice_v1_Event_trade_tag << 3 | WIRE_LENGTH; /* also if its reader needs no field */
    to = mempcpy(wire_put_varint(to, detail_bytes), detail, detail_bytes);
    to = wire_copy_bytes(to, sluice_v1_Event_extra_tag,
                         c->values + change->values_at + change->values_bytes,
                         is_whole ? change->extra_bytes : 0);
    if (to - c->corrected > UINT16_MAX)
        return -EMSGSIZE;
    *ret = *trade;
    ret->event = c->corrected;
    ret->event_bytes = (uint32_t)(to - c->corrected);
    return 0;
}

int amendments_match(struct changes *c, const struct change *change, const struct event_out *trade,
                     const struct query *q)
{
    struct event_out corrected;

    if (change->is_cancelled || q->match == NULL)
        return !change->is_cancelled;
    return amendments_correct(c, change, trade, &corrected) ?: q->match(q->match_arg, &corrected);
}
