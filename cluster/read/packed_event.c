/*
 * packed_event.c - see packed_event.h. A stripe is sorted by symbol, and has no way from a place to
 * its row. But the places of a run ascend, and a type, a symbol and a time usually leave only one
 * run.
 */
#include "cluster/read/packed_event.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/columns/stripe.h"
#include "cluster/read/sealed.h"
#include "proto/event.pb.h"

#define KEEP_NS NS_PER_S /* the list of segments, and an unused stripe */

struct packed_events {
    int dir;
    struct sealed_list list;
    uint64_t relist_ns, used_ns;
    struct sealed_pack pack;
    struct sealed_kept kept;
    uint8_t event[STRIPE_EVENT_BYTES];
};

/* The search for the row of a place. */
struct finding {
    const struct byte_source *from;
    uint32_t place;
    bool is_guided; /* it looks only at this type, symbol and time */
    uint32_t symbol;
    uint64_t type, time_ns;
};

int packed_events_open(struct packed_events **ret, const char *dir)
{
    struct packed_events *r = calloc(1, sizeof *r);

    if (r == NULL)
        return -ENOMEM;
    r->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (r->dir < 0) {
        const int e = -errno;

        free(r);
        return e;
    }
    *ret = r;
    return 0;
}

void packed_events_close(struct packed_events *r)
{
    if (r == NULL)
        return;
    sealed_kept_fini(&r->kept);
    sealed_pack_close(&r->pack);
    sealed_list_fini(&r->list);
    close(r->dir);
    free(r);
}

void packed_events_rest(struct packed_events *r)
{
    if (r == NULL)
        return;
    sealed_pack_close(&r->pack);
    if (clock_monotonic_ns() >= r->used_ns + KEEP_NS)
        sealed_kept_fini(&r->kept);
}

/* --- the stripe ------------------------------------------------------------------------------- */

/* Returns the packed segment that has the record, or NULL. */
static const struct sealed_segment *find_segment(struct packed_events *r, uint64_t index)
{
    size_t low = 0;

    if (r->used_ns >= r->relist_ns) {
        struct sealed_list list;

        sealed_list_fini(&r->list);
        r->list = sealed_list_read_local(&list, r->dir) == 0 ? list : (struct sealed_list){ 0 };
        r->relist_ns = r->used_ns + KEEP_NS;
    }
    for (size_t high = r->list.n; low < high;) {
        const size_t middle = low + (high - low) / 2;

        if (r->list.at[middle].next <= index)
            low = middle + 1;
        else
            high = middle;
    }
    const struct sealed_segment *s = low < r->list.n ? &r->list.at[low] : NULL;

    return s != NULL && s->first <= index && s->tier == SEALED_PACKED ? s : NULL;
}

static int open_pack(struct packed_events *r, uint64_t index, struct sealed_stripe *ret)
{
    const struct sealed_segment *s = find_segment(r, index);
    const struct pack_stripe *g;
    int e = 0;

    if (s == NULL)
        return -ENODATA;
    if (r->pack.disk == NULL || r->pack.segment->range.first != s->first) {
        sealed_pack_close(&r->pack);
        e = sealed_pack_open(r->dir, s, false, &r->pack);
    }
    if (e < 0)
        return e;
    g = pack_stripe_of(r->pack.pack, index);
    assert(g == NULL || (g->range.first <= index && index <= g->range.last));
    return g == NULL || sealed_pack_is_cold(&r->pack) ? -ENODATA
                                                      : sealed_stripe_init(ret, &r->pack, g);
}

/* --- the row ---------------------------------------------------------------------------------- */

/* Returns the run's row with this place, or STRIPE_CHUNK_ROWS. */
static uint32_t find_row(const struct stripe_vector *places, const struct stripe_run *run,
                         uint32_t place)
{
    const uint32_t end = run->first + run->rows;
    uint32_t low = run->first;

    assert(end <= STRIPE_CHUNK_ROWS);
    for (uint32_t high = end; low < high;) {
        const uint32_t middle = low + (high - low) / 2;

        if (stripe_value(places, middle) < place)
            low = middle + 1;
        else
            high = middle;
    }
    return low < end && stripe_value(places, low) == place ? low : STRIPE_CHUNK_ROWS;
}

/* Restores the event if the chunk has it. Returns its length, 0, or a negative errno. */
static int restore_from_chunk(struct packed_events *r, const struct finding *f, uint32_t chunk)
{
    const struct stripe_chunk *c = &r->kept.stripe->chunk[chunk];

    assert(c->runs > 0);
    if (f->is_guided &&
        (f->type != c->type || f->time_ns < c->time_min || f->time_ns > c->time_max ||
         f->symbol < c->run[0].symbol || f->symbol > c->run[c->runs - 1].symbol))
        return 0;
    for (const struct stripe_run *run = c->run; run < c->run + c->runs; run++) {
        if (f->is_guided && run->symbol != f->symbol)
            continue;
        const int e = run == c->run || f->is_guided
                          ? stripe_load(r->kept.reader, f->from, chunk, STRIPE_WITH_PLACES)
                          : 0;

        if (e < 0)
            return e;
        const uint32_t row =
            find_row(&stripe_vectors(r->kept.reader, chunk)[STRIPE_PLACE], run, f->place);

        if (row < STRIPE_CHUNK_ROWS)
            return stripe_load(r->kept.reader, f->from, chunk, EVENT_ALL_FIELDS)
                       ?: stripe_restore_event(r->kept.reader, chunk, row, run->symbol,
                                               EVENT_ALL_FIELDS, r->event);
    }
    return 0;
}

static int restore_from_stripe(struct packed_events *r, const struct finding *f)
{
    int bytes = 0;

    assert(f->place < r->kept.stripe->events);
    for (uint32_t chunk = 0; bytes == 0 && chunk < r->kept.stripe->chunks; chunk++)
        bytes = restore_from_chunk(r, f, chunk);
    return bytes;
}

/* Takes the guide from an event. Any bytes will do, because a wrong guide only finds nothing. */
static void read_guide(struct finding *f, const struct stripe *s, struct wire like)
{
    const struct wire symbol = wire_find(like, sluice_v1_Event_symbol_tag);
    bool goes_on = true;
    uint32_t field;
    unsigned type;

    f->is_guided = true;
    if (wire_left(&symbol) > 0)
        f->symbol = stripe_find_symbol(s, symbol.at, wire_left(&symbol));
    while (goes_on && wire_left(&like) > 0 && wire_tag(&like, &field, &type)) {
        if (field == sluice_v1_Event_timestamp_ns_tag && type == WIRE_FIXED64)
            goes_on = wire_fixed64(&like, &f->time_ns);
        else if (field == sluice_v1_Event_type_tag && type == WIRE_VARINT)
            goes_on = wire_varint(&like, &f->type);
        else
            goes_on = wire_skip(&like, type);
    }
}

/* Returns the event's length, or a negative errno. */
static int restore(struct packed_events *r, const struct byte_source *from, uint64_t index,
                   uint32_t slot, struct wire like)
{
    assert(index >= r->kept.stripe->first &&
           index - r->kept.stripe->first < r->kept.stripe->records);
    const struct stripe_record *record = &r->kept.stripe->record[index - r->kept.stripe->first];
    struct finding f = { .from = from, .place = record->first_place + slot };

    if (slot >= record->events)
        return -ENOENT;
    read_guide(&f, r->kept.stripe, like);
    const int bytes = restore_from_stripe(r, &f);

    f.is_guided = false;
    return bytes ?: restore_from_stripe(r, &f) ?: -EILSEQ;
}

int packed_events_get(struct packed_events *r, uint64_t index, uint32_t slot, struct wire like,
                      struct wire *ret)
{
    struct sealed_stripe from;
    int e;

    r->used_ns = clock_monotonic_ns();
    if ((e = open_pack(r, index, &from)) < 0)
        return e;
    e = sealed_kept_open(&r->kept, &from) ?: restore(r, &from.source, index, slot, like);
    if (e < 0) {
        sealed_kept_fini(&r->kept);
        return tiers_note_result(e, index);
    }
    assert(e > 0 && (size_t)e <= sizeof r->event);
    *ret = wire_init(r->event, (size_t)e);
    return 0;
}
