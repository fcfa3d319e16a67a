/*
 * backlog.c - adds up the parts after a place. It never reads a frame of a pack, which may be a
 * download, so bytes and times inside a packed segment are estimates.
 */
#include "query/engine/backlog.h"

#include <errno.h>
#include <stdlib.h>

#include "query/engine/packs.h"
#include "query/index/summary.h"

/* A part whose index is open. */
struct looked {
    const struct part *part;
    struct index *index;
    struct index_record last; /* its last record */
};

static int look(struct looked *l, const struct backlog *b, size_t i)
{
    int e = 0;

    l->part = b->list.at[i];
    l->index = l->part->memory;
    if (part_is_packed(l->part))
        return -ENODATA;
    if (l->index == NULL)
        e = index_open(&l->index, parts_dir(b->parts), l->part->segment.epoch,
                       l->part->segment.first);
    if (e < 0)
        l->index = NULL;
    if (e == -ENOENT)
        parts_look_again(b->parts);
    return e < 0 ? e
                 : index_get_record(l->index, (uint32_t)(l->part->next - 1 - l->part->first),
                                    &l->last);
}

static void looked_close(struct looked *l)
{
    if (l->part->memory == NULL)
        index_close(l->index);
}

/* Where the record ends in its segment. */
static uint64_t end_of(const struct index_record *row)
{
    uint64_t bytes = LOG_HEADER_BYTES + (uint64_t)row->payload_bytes;

    return row->page * (uint64_t)LOG_ALIGN + (bytes + LOG_ALIGN - 1) / LOG_ALIGN * LOG_ALIGN;
}

static int open_sums(struct backlog *b)
{
    b->from = b->list.n;
    b->sum = calloc(b->list.n + 1, sizeof *b->sum);
    return b->sum != NULL ? 0 : -ENOMEM;
}

int backlog_open(struct backlog *b, struct parts *parts, uint64_t last)
{
    int e;

    *b = (struct backlog){ .parts = parts };
    e = parts_get(parts, last, &b->list);
    return e < 0 ? e : open_sums(b);
}

void backlog_close(struct backlog *b)
{
    if (b->list.at != NULL)
        parts_put(&b->list);
    free(b->sum);
}

/* Adds up the events and bytes of the parts from i on. */
static int add_up(struct backlog *b, size_t i)
{
    while (b->from > i) {
        struct index_record first;
        struct looked l;
        int e = look(&l, b, b->from - 1);
        uint64_t bytes = l.part->log_bytes;

        if (e == 0 && (e = index_get_record(l.index, 0, &first)) == 0)
            bytes = end_of(&l.last) - first.page * (uint64_t)LOG_ALIGN;
        if (e == -ENODATA)
            e = l.part->form != PART_UNKNOWN ? 0 : -EREMOTEIO;
        if (e == 0) {
            b->sum[b->from - 1] = b->sum[b->from];
            b->from--;
            b->sum[b->from].events += l.part->events;
            b->sum[b->from].bytes += bytes;
        }
        looked_close(&l);
        if (e < 0)
            return e;
    }
    return 0;
}

/* The backlog within the segments of one pack, which are part i. */
static int behind_in_pack(const struct backlog *b, size_t i, const struct ingestion_id *at,
                          struct behind *ret)
{
    struct backlog pack = { .parts = b->parts };
    int e = packs_list(parts_dir(b->parts), b->list.at[i], at->index, UINT64_MAX, &pack.list, NULL);

    *ret = (struct behind){ 0 };
    if (e == 0)
        e = open_sums(&pack);
    if (e == 0)
        e = backlog_behind(&pack, at, ret);
    if (e == -ENOENT)
        parts_look_again(b->parts);
    backlog_close(&pack);
    return e;
}

/* Finds the first record from this one on that has events, and returns when the log took it. */
static int find_since(const struct backlog *b, size_t i, uint64_t index, uint64_t *ret_ns)
{
    struct index_record row = { .events = 0 };
    struct sealed_file file;
    struct log_record record;
    struct looked l;
    int e;

    while (i < b->list.n && (b->list.at[i]->events == 0 || b->list.at[i]->next <= index))
        i++;
    if (i == b->list.n)
        return 0;
    if (b->list.at[i]->form == PART_SEGMENTS) { /* its first segments may have no events */
        struct behind in_pack;

        e = behind_in_pack(b, i, &(struct ingestion_id){ 0 }, &in_pack);
        *ret_ns = in_pack.since_ns;
        return e;
    }
    *ret_ns = b->list.at[i]->first_record_ns;
    if (part_is_packed(b->list.at[i]))
        return 0;
    e = look(&l, b, i);
    if (index < l.part->first)
        index = l.part->first;
    while (e == 0 && index < l.part->next &&
           (e = index_get_record(l.index, (uint32_t)(index - l.part->first), &row)) == 0 &&
           row.events == 0)
        index++;
    looked_close(&l);
    if (e < 0)
        return e;
    if (row.events == 0) /* they are in the next part */
        return find_since(b, i + 1, index, ret_ns);
    e = sealed_open(&file, parts_dir(b->parts), &l.part->segment);
    if (e < 0)
        return e;
    e = sealed_read_header(&file, row.page * (uint64_t)LOG_ALIGN, index, &record, NULL, 0);
    sealed_close(&file);
    *ret_ns = e == 0 ? record.time_ns : 0;
    return e;
}

/* Adds the rest of a packed segment, and tells whether that has events. */
static int add_packed(const struct backlog *b, const struct part *part,
                      const struct ingestion_id *at, struct behind *to, bool *ret_rest)
{
    uint64_t events = part->events;
    struct unpacked *c;
    int e = summary_open_scores(&c, parts_dir(b->parts), &part->segment, part->digest);

    if (e == 0) {
        const uint32_t *first =
            &((const struct summary_scores *)c->data)->first_event[at->index - part->first];

        events -= at->slot < first[1] - first[0] ? first[0] + at->slot + 1 : first[1];
        unpacked_put(c);
    }
    to->events += events;
    to->bytes += part->log_bytes / (part->next - part->first) * (part->next - 1 - at->index);
    *ret_rest = events > 0;
    return e == -ENODATA ? 0 : e;
}

int backlog_rest(const struct backlog *b, const struct part *part, const struct ingestion_id *at,
                 uint64_t *ret_events)
{
    struct behind rest = { 0 };
    bool has_rest;
    const int e = add_packed(b, part, at, &rest, &has_rest);

    if (e == 0)
        *ret_events = rest.events;
    return e;
}

int backlog_behind(struct backlog *b, const struct ingestion_id *at, struct behind *ret)
{
    size_t i = parts_search(&b->list, at->index);
    bool inside = i < b->list.n && b->list.at[i]->first <= at->index;
    size_t whole = inside ? i + 1 : i; /* the parts from there on are wholly behind it */
    bool rest = false;                 /* the record has events behind this one */
    struct index_record row;
    struct looked l;
    int e = add_up(b, whole);

    if (e < 0)
        return e;
    *ret = (struct behind){ .events = b->sum[whole].events, .bytes = b->sum[whole].bytes };
    if (inside && b->list.at[i]->form == PART_SEGMENTS) {
        e = behind_in_pack(b, i++, at, ret);
        ret->events += b->sum[whole].events;
        ret->bytes += b->sum[whole].bytes;
    } else if (inside && part_is_packed(b->list.at[i])) {
        e = add_packed(b, b->list.at[i], at, ret, &rest);
        i += !rest;
    } else if (inside) {
        e = look(&l, b, i);
        if (e == 0)
            e = index_get_record(l.index, (uint32_t)(at->index - l.part->first), &row);
        if (e == 0) {
            rest = at->slot + 1 < row.events;
            ret->events += l.last.first_event + l.last.events - row.first_event -
                           (rest ? at->slot + 1 : row.events);
            ret->bytes += end_of(&l.last) - (rest ? row.page * (uint64_t)LOG_ALIGN : end_of(&row));
        }
        looked_close(&l);
    }
    if (e == 0 && ret->events > 0 && ret->since_ns == 0)
        e = find_since(b, i, at->index + (rest ? 0 : 1), &ret->since_ns);
    return e;
}
