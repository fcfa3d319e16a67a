/*
 * backlog.c - adds up the parts after a place. It never reads a frame of a pack, which may be a
 * download, so bytes and times inside a packed segment are estimates.
 */
#include "query/engine/backlog.h"

#include <errno.h>
#include <sys/param.h>

#include "query/engine/packs.h"
#include "query/index/summary.h"

int backlog_open(struct backlog *b, struct parts *parts, uint64_t last)
{
    b->parts = parts;
    return parts_get(parts, last, &b->list);
}

void backlog_close(struct backlog *b) { parts_put(&b->list); }

static uint64_t start_of(const struct index_record *row) { return row->page * (uint64_t)LOG_ALIGN; }

static uint64_t end_of(const struct index_record *row)
{
    return start_of(row) + roundup(LOG_HEADER_BYTES + (uint64_t)row->payload_bytes, LOG_ALIGN);
}

static int add_indexed(struct part *part, const struct index *x, const struct ingestion_id *at,
                       struct behind *to)
{
    const bool is_inside = at->index >= part->first;
    const uint32_t last_number = (uint32_t)(part->next - 1 - part->first);
    uint32_t number = is_inside ? (uint32_t)(at->index - part->first) : 0;
    struct index_record row, last;
    int e = index_get_record(x, number, &row) ?: index_get_record(x, last_number, &last);

    if (e < 0)
        return e;
    uint64_t seen = is_inside ? MIN(at->slot + 1ull, row.events) : 0;

    to->events += part->events - row.first_event - seen;
    to->bytes += end_of(&last) - (is_inside && seen == row.events ? end_of(&row) : start_of(&row));
    if (!is_inside)
        part->log_bytes = end_of(&last) - start_of(&row);
    for (; e == 0 && to->since_ns == 0 && seen == row.events && number < last_number; seen = 0)
        e = index_get_record(x, ++number, &row);
    if (e == 0 && to->since_ns == 0 && seen < row.events)
        to->since_ns = row.record_time_ns;
    return e;
}

static int add_packed(int dir, const struct part *part, const struct ingestion_id *at,
                      struct behind *to)
{
    const bool is_inside = at->index >= part->first;
    struct unpacked *scores = NULL;
    uint64_t events = part->events;
    const int e = is_inside ? summary_open_scores(&scores, dir, &part->segment, part->digest) : 0;

    if (scores != NULL) {
        const uint32_t *first =
            &((const struct summary_scores *)scores->data)->first_event[at->index - part->first];

        events -= MIN(first[0] + at->slot + 1ull, first[1]);
    }
    unpacked_put(scores);
    to->events += events;
    to->bytes += is_inside
                     ? part->log_bytes / (part->next - part->first) * (part->next - 1 - at->index)
                     : part->log_bytes;
    if (to->since_ns == 0 && events > 0)
        to->since_ns = part->first_record_ns;
    return e == -ENODATA ? 0 : e;
}

static int add_list(const struct backlog *b, const struct part_list *list,
                    const struct ingestion_id *at, struct behind *to)
{
    int e = 0;

    for (size_t i = parts_search(list, at->index); e == 0 && i < list->n; i++)
        e = backlog_add_part(b, list->at[i], at, to);
    return e;
}

int backlog_add_part(const struct backlog *b, struct part *part, const struct ingestion_id *at,
                     struct behind *to)
{
    const int dir = parts_dir(b->parts);
    struct part_list segments = { 0 };
    struct part_index x = { 0 };
    int e = 0;

    if (at->index < part->first && part->log_bytes != 0 &&
        (to->since_ns != 0 || part->events == 0)) {
        to->events += part->events;
        to->bytes += part->log_bytes;
    } else if (part->form == PART_INDEXED) {
        e = part_index_open(&x, dir, part) ?: add_indexed(part, x.index, at, to);
    } else if (part->form == PART_SEGMENTS) {
        e = packs_list(dir, part, at->index, UINT64_MAX, &segments, NULL)
                ?: add_list(b, &segments, at, to);
    } else {
        e = part->form == PART_UNKNOWN ? -EREMOTEIO : add_packed(dir, part, at, to);
    }
    part_index_close(&x);
    parts_put(&segments);
    if (e == -ENOENT)
        parts_look_again(b->parts);
    return e;
}

int backlog_behind(const struct backlog *b, const struct ingestion_id *at, struct behind *ret)
{
    *ret = (struct behind){ 0 };
    return add_list(b, &b->list, at, ret);
}
