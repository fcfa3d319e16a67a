/*
 * parts_tail.c - indexes the log's open end. Each record is read and decoded once, into one build.
 * The runs that queries need are written from that build, and so is the index of the whole segment.
 *
 * A run lies within one of the stripes that the segment's index file will have. The runs of a
 * stripe become one when it is full, and that run never changes again.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/job/budget.h"
#include "query/engine/parts_private.h"
#include "query/index/handover.h"
#include "query/index/make.h"

#define RUNS_MERGE 8u /* so many runs of about the same length become one */

void parts_tail_close(struct parts *p)
{
    sealed_walk_close(&p->tail);
    p->filling = (struct index_filling){ 0 };
    p->gathered.first = 0;
}

void parts_tail_free(struct parts *p)
{
    struct gathered *g = &p->gathered;

    assert(g->first == 0 || g->unlisted == p->tail.index);
    index_build_close(g->build);
    *g = (struct gathered){ 0 };
}

/* After a failure, the walk and the scores may have passed records that are in no run. */
static int close_on_failure(struct parts *p, int e)
{
    if (e < 0) {
        parts_tail_close(p);
        risk_close(p->risk);
        p->risk = NULL;
    }
    return e;
}

/* --- runs ------------------------------------------------------------------------------------- */

/* The number of the first part that begins at this record of the open end, or later. */
static size_t first_run_from(const struct parts *p, uint64_t first)
{
    size_t i = p->n;

    while (i > 0 && p->at[i - 1]->first >= first)
        i--;
    return i;
}

/* Makes one run of the build's records from `first` on, in place of the runs that have them. */
static int write_run(struct parts *p, const struct index_build *b, uint64_t first)
{
    const size_t from = first_run_from(p, first), n = p->n;
    struct index *x;
    const int e = index_build_write(b, first, p->tail.digest, &x)
                      ?: parts_push_index(p, &p->tail.segment, x, true);

    if (e < 0)
        return e;
    assert(p->at[from]->first == first && p->at[n]->next == p->tail.index);
    for (size_t i = from; i < n; i++)
        parts_put_one(p->at[i]);
    p->at[from] = p->at[n];
    p->n = from + 1;
    p->gathered.unlisted = p->tail.index;
    return 0;
}

static int read_run(struct index_build *b, const struct sealed_file *file, const struct part *part,
                    void *buf)
{
    uint8_t scores[BLOCK_EVENTS_MAX];
    struct index_cache cache; /* not used for one in memory */
    int e = 0;

    cache.number = 0;
    for (uint64_t i = part->first; e == 0 && i < part->next; i++) {
        struct index_record row;
        struct log_record record;
        const void *payload;
        uint64_t offset;

        e = index_get_record(part->memory, (uint32_t)(i - part->first), &row);
        offset = row.page * (uint64_t)LOG_ALIGN;
        if (e == 0)
            e = sealed_read_record(file, offset, i, buf, &record, &payload);
        if (e == 0)
            e = index_get_scores(part->memory, &cache, row.first_event, row.events, scores);
        if (e == 0)
            e = index_build_add(b, &record, payload, offset, scores);
    }
    return e;
}

/* Joins the runs from that record on, whose records are read again. */
static int join_from_log(struct parts *p, uint64_t first)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    struct index_build *b = NULL;
    struct sealed_file file;
    int e = sealed_open(&file, p->dir, &p->tail.segment);

    e = e ?: buf != NULL ? index_build_begin(&b, p->tail.segment.epoch, first) : -ENOMEM;
    for (size_t i = first_run_from(p, first); e == 0 && i < p->n; i++)
        e = read_run(b, &file, p->at[i], buf);
    e = e ?: write_run(p, b, first);
    index_build_close(b);
    sealed_close(&file);
    free(buf);
    return e;
}

/* Makes one run of all records from `first` on. It begins a run, or is the first one in none. */
static int make_run(struct parts *p, uint64_t first)
{
    const struct gathered *g = &p->gathered;
    int e = 0;

    if (first >= g->first)
        return write_run(p, g->build, first);
    if (g->unlisted < p->tail.index)
        e = write_run(p, g->build, g->unlisted);
    return e ?: join_from_log(p, first);
}

static unsigned length_class(const struct part *part)
{
    uint64_t records = part->next - part->first;

    return (63u - (unsigned)__builtin_clzll(records)) / 3u; /* log8 */
}

/* Keeps the runs of the stripe that is being filled few. */
static int merge_runs(struct parts *p)
{
    const size_t oldest = first_run_from(p, p->tail.index - p->filling.records);
    int e = 0;

    while (e == 0) {
        size_t from = p->n;

        while (from > oldest && length_class(p->at[from - 1]) <= length_class(p->at[p->n - 1]))
            from--;
        if (p->n - from < RUNS_MERGE)
            break;
        e = make_run(p, p->at[from]->first);
    }
    return e;
}

int parts_tail_make_runs(struct parts *p)
{
    const struct gathered *g = &p->gathered;

    if (g->first == 0 || g->unlisted == p->tail.index)
        return 0;
    return close_on_failure(p, make_run(p, g->unlisted) ?: merge_runs(p));
}

/* --- records ---------------------------------------------------------------------------------- */

static bool is_gathered_from_start(const struct parts *p)
{
    return p->gathered.first != 0 && p->gathered.first == p->tail.segment.first;
}

static int gather(struct parts *p, const struct log_record *record, const void *payload,
                  uint64_t offset)
{
    const uint64_t stripe_first = record->index - p->filling.records;
    const struct block_header *block = payload;
    struct gathered *g = &p->gathered;
    int e = 0;

    if (g->first == 0) {
        e = index_build_begin(&g->build, p->tail.segment.epoch, record->index);
        g->first = g->unlisted = record->index;
    }
    e = e ?: index_build_add_scoring(g->build, record, payload, offset, p->risk);
    if (e < 0 || !index_fill(&p->filling, record->type == LOG_EVENTS ? block->events : 0,
                             record->payload_bytes))
        return e;
    e = make_run(p, stripe_first);
    if (budget_is_tight()) /* such a node gathers only one stripe */
        g->first = 0;
    return e;
}

int parts_tail_read(struct parts *p, uint64_t last, const _Atomic bool *stop)
{
    struct log_record record;
    const void *payload;
    uint64_t offset;
    int e = index_gather_begin(p->dir, &p->tail, &p->risk, stop);

    if (e < 0)
        return close_on_failure(p, e);
    parts_note_origin(p, risk_origin(p->risk));
    p->tail.segment.next = last == UINT64_MAX ? UINT64_MAX : last + 1;
    while ((e = sealed_walk_next(&p->tail, &record, &payload, &offset)) == 1) {
        if ((e = gather(p, &record, payload, offset)) < 0)
            return close_on_failure(p, e);
    }
    risk_set_place(p->risk, p->tail.digest);
    /* Without a bound, the log ends at its last whole record. */
    p->torn = e == -EILSEQ && last == UINT64_MAX;
    if (e < 0 && !p->torn)
        return close_on_failure(p, e);
    if (!p->tail.ended || is_gathered_from_start(p))
        return 0;
    /* The job `index` has to build this segment's index, and needs the memory. */
    e = parts_tail_make_runs(p);
    parts_tail_free(p);
    return e;
}

/* The segment's last run keeps the offered index. */
static int offer_index(struct parts *p, const struct sealed_segment *s)
{
    struct part *last = p->at[p->n - 1];

    assert(last->next == p->tail.index && last->offer == NULL);
    const int e = index_gather_end(p->dir, s, &p->tail, p->risk, p->gathered.build, &last->offer);

    if (e == 0)
        handover_offer(last->offer);
    return e;
}

void parts_tail_complete(struct parts *p, const struct sealed_list *list)
{
    const struct sealed_segment *s = NULL;
    int e;

    for (size_t i = list->n; i > 0 && list->at[i - 1].first >= p->tail.segment.first; i--)
        s = &list->at[i - 1];
    if (!is_gathered_from_start(p) || s == NULL || s->first != p->tail.segment.first ||
        s->epoch != p->tail.segment.epoch || s->tier != SEALED_PLAIN || s->has_index ||
        p->risk == NULL || !risk_is_at(p->risk, p->tail.index, p->tail.digest))
        return;
    e = parts_tail_read(p, s->next - 1, NULL) ?: parts_tail_make_runs(p);
    if (e == 0 && p->owner && is_gathered_from_start(p))
        e = offer_index(p, s);
    if (close_on_failure(p, e) == 0)
        parts_tail_close(p);
}
