/*
 * audited.c - see audited.h.
 */
#include "cli/audit/audited.h"

#include <errno.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/log/block_lean.h"
#include "cluster/log/disk.h"
#include "cluster/log/segment.h"
#include "cluster/disk/tiers.h"
#include "proto/entry.pb.h"

int audited_open(struct audited *a)
{
    a->buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    if (a->buf == NULL)
        return -ENOMEM;
    return log_reader_open(&a->reader, a->path) ?: log_reader_first(a->reader, &a->first);
}

void audited_close(struct audited *a)
{
    if (a->reader != NULL)
        log_reader_close(a->reader);
    free(a->buf);
}

bool audited_follow_prune(struct audited *a)
{
    uint64_t first;

    if (log_reader_first(a->reader, &first) < 0 || first <= a->first)
        return false;
    a->first = first;
    a->first_events = a->unchecked = 0;
    return true;
}

static int get(struct audited *a, uint64_t index)
{
    return log_reader_get(a->reader, index, a->buf, LOG_RECORD_BYTES_MAX, &a->record, &a->payload);
}

int audited_beginning(struct audited *a, struct frontier *ret)
{
    int e = 0;

    frontier_init(ret, 1);
    for (uint64_t i = a->first; a->first > 1 && (e = get(a, i)) == 0; i++) {
        if (!signed_entry_frontier(&a->record, a->payload, ret) || ret->index + 1 < a->first)
            continue;
        if (ret->first >= a->first)
            frontier_init(ret, ret->first);
        break;
    }
    return e;
}

/* Returns 1 if a segment begins after this record, or 0. */
static int goes_on(const struct audited *a, uint64_t index)
{
    struct segment_list list = { 0 };
    struct disk *d;
    int e = disk_real_open_beside(&d, a->path);

    if (e < 0)
        return e;
    tiers_set_reach(d, TIERS_ALL);
    e = segment_list_read(&list, d) ?: list.n > 0 && list.at[list.n - 1].first > index;
    segment_list_fini(&list);
    d->ops->fini(d);
    return e;
}

static void take_begins(struct audited *a, struct frontier *beginning)
{
    pb_istream_t in = pb_istream_from_buffer(a->payload, a->record.payload_bytes);
    struct frontier f;
    sluice_v1_Begins b;

    if (!pb_decode_ex(&in, sluice_v1_Begins_fields, &b, PB_DECODE_NULLTERMINATED))
        return;
    a->begins = MAX(a->begins, b.index);
    if (b.index >= a->first && frontier_decode(&f, b.frontier.bytes, b.frontier.size) == 0 &&
        f.index + 1 == b.index && f.first == beginning->first && f.index < beginning->index)
        *beginning = f;
}

int audited_survey(struct audited *a, struct frontier *beginning)
{
    int e;

    a->begins = 1;
    for (a->end = a->first; (e = get(a, a->end)) == 0; a->end++) {
        if (a->record.type == LOG_BEGINS)
            take_begins(a, beginning);
    }
    if (e == -ENOENT || e == -EILSEQ) /* the last write may be unfinished */
        e = goes_on(a, a->end) != 0 ? e : 0;
    for (uint64_t i = MAX(a->first, a->begins); beginning->size > 0 && i <= beginning->index; i++) {
        if (get(a, i) == 0 && a->record.type == LOG_EVENTS)
            a->unchecked = i;
    }
    return e;
}

/* Queries select events by their descriptors, which no leaf covers. */
static int check_descriptors(const struct audited *a)
{
    struct block_view v;

    if (a->record.type != LOG_EVENTS || block_view(&v, a->payload, a->record.payload_bytes) < 0)
        return 0;
    for (uint32_t i = 0; i < v.header->events; i++) {
        const struct block_desc *d = &v.desc[i];
        struct block_desc own;

        if (block_describe(NULL, v.payload + d->offset, d->bytes, &own) &&
            (d->timestamp_ns != own.timestamp_ns || d->type != own.type ||
             d->symbol_hash != own.symbol_hash))
            return -EUCLEAN;
    }
    return 0;
}

int audited_advance(struct audited *a, struct frontier *f, uint64_t index)
{
    const uint64_t size = f->size;
    int e = 0;

    while (e == 0 && f->index < index) {
        e = get(a, f->index + 1) ?: check_descriptors(a);
        e = e ?: frontier_advance(f, &a->record, a->payload);
        if (a->first_events == 0 && f->size > size)
            a->first_events = f->index;
    }
    return e;
}

/* A record that is missing or damaged has no events. */
static uint32_t get_events(struct audited *a, uint64_t index, struct block_view *ret)
{
    return get(a, index) == 0 && a->record.type == LOG_EVENTS &&
                   block_view(ret, a->payload, a->record.payload_bytes) == 0
               ? ret->header->events
               : 0;
}

/* Is the event in `slot` of one block among these slots of the other? */
static bool is_among(const struct block_view *v, uint32_t slot, const struct block_view *other,
                     uint32_t from, uint32_t end)
{
    const struct block_desc *d = &v->desc[slot];

    for (uint32_t i = from; i < end; i++) {
        if (other->desc[i].bytes == d->bytes &&
            memcmp(other->payload + other->desc[i].offset, v->payload + d->offset, d->bytes) == 0)
            return true;
    }
    return false;
}

const char *audited_difference(struct audited *a, struct audited *good, uint64_t index,
                               struct ingestion_id *ret)
{
    struct block_view is, was;
    const uint32_t is_n = get_events(a, index, &is), was_n = get_events(good, index, &was);
    uint32_t slot = 0;
    bool stays, is_known;

    *ret = (struct ingestion_id){ good->record.term >> CLUSTER_EPOCH_SHIFT, index, 0 };
    if (is_n > 0 && was_n > 0 && a->record.term >> CLUSTER_EPOCH_SHIFT != ret->epoch)
        return "altered";
    while (slot < is_n && slot < was_n && is_among(&is, slot, &was, slot, slot + 1))
        slot++;
    ret->slot = slot;
    if (slot == is_n || slot == was_n)
        return is_n == was_n ? NULL : slot == is_n ? "removed" : "inserted";
    stays = is_among(&was, slot, &is, slot, is_n);
    is_known = is_among(&is, slot, &was, slot, was_n);
    return stays ? (is_known ? "reordered" : "inserted") : is_known ? "removed" : "altered";
}
