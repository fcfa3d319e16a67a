/*
 * parts_tail.c - indexes the log's open end. Each record is read and decoded once, into one build.
 * The runs that queries need are slices of that build, and at the end of the segment the build
 * becomes the segment's index.
 */
#include <assert.h>
#include <errno.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "query/engine/parts_private.h"
#include "query/index/make.h"

#define RUNS_MERGE     8u     /* so many runs of about the same length become one */
#define RUN_EVENTS_MAX 65536u /* limits the time and the memory for a slice or a merge */

void parts_tail_close(struct parts *p)
{
    sealed_walk_close(&p->tail);
    p->gathered.first = 0;
}

void parts_tail_free(struct parts *p)
{
    struct gathered *g = &p->gathered;

    assert(g->first == 0 || g->unlisted == p->tail.index);
    index_build_close(g->build);
    index_build_close(g->run);
    free(g->digest);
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

static int begin_build(const struct parts *p, struct index_build **b, uint64_t first)
{
    if (*b == NULL)
        return index_build_open(b, p->tail.segment.epoch, first);
    index_build_again(*b, p->tail.segment.epoch, first);
    return 0;
}

static int end_build(struct index_build *b, const uint8_t *digest, struct index **ret)
{
    size_t bytes;
    void *image;

    return index_build_end(b, digest, &image, &bytes) ?: index_take(ret, image, bytes);
}

/* --- runs ------------------------------------------------------------------------------------- */

static int end_run(struct parts *p, const uint8_t *digest)
{
    struct index *x;

    return end_build(p->gathered.run, digest, &x) ?: parts_push_index(p, &p->tail.segment, x, true);
}

static unsigned length_class(const struct part *part)
{
    uint64_t records = part->next - part->first;

    return (63u - (unsigned)__builtin_clzll(records)) / 3u; /* log8 */
}

static int add_run(struct index_build *b, const struct sealed_file *file, const struct part *part,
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

/* Reads the records of the runs from `from` on again, since they are no longer gathered. */
static int add_runs(struct parts *p, size_t from)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    struct sealed_file file;
    int e = sealed_open(&file, p->dir, &p->tail.segment);

    if (e == 0 && buf == NULL)
        e = -ENOMEM;
    for (size_t i = from; e == 0 && i < p->n; i++)
        e = add_run(p->gathered.run, &file, p->at[i], buf);
    sealed_close(&file);
    free(buf);
    return e;
}

/* Joins the runs from `from` on. */
static int merge_runs(struct parts *p, size_t from)
{
    struct gathered *g = &p->gathered;
    const size_t n = p->n;
    const uint64_t first = p->at[from]->first;
    int e = begin_build(p, &g->run, first);

    if (e == 0)
        e = first >= g->first ? index_build_slice(g->run, g->build, p->at[n - 1]->next)
                              : add_runs(p, from);
    e = e ?: end_run(p, p->at[n - 1]->digest);
    if (e < 0)
        return e;
    for (size_t i = from; i < n; i++)
        parts_put_one(p->at[i]);
    p->at[from] = p->at[n];
    p->n = from + 1;
    return 0;
}

static int merge_tail(struct parts *p)
{
    for (;;) {
        size_t from = p->n;
        uint64_t events = 0;
        int e;

        while (from > 0 && p->at[from - 1]->memory != NULL &&
               part_is_of(p->at[from - 1], &p->tail.segment) &&
               length_class(p->at[from - 1]) <= length_class(p->at[p->n - 1]) &&
               events + p->at[from - 1]->events <= RUN_EVENTS_MAX)
            events += p->at[--from]->events;
        if (p->n - from < RUNS_MERGE)
            return 0;
        e = merge_runs(p, from);
        if (e < 0)
            return e;
    }
}

/* Makes one run of the oldest records that are in none. */
static int make_run(struct parts *p)
{
    struct gathered *g = &p->gathered;
    const uint32_t before = index_build_events_before(g->build, g->unlisted);
    uint64_t next = g->unlisted + 1;
    int e = begin_build(p, &g->run, g->unlisted);

    while (next < p->tail.index &&
           index_build_events_before(g->build, next + 1) - before <= RUN_EVENTS_MAX)
        next++;
    g->unlisted = next;
    e = e ?: index_build_slice(g->run, g->build, next);
    return e ?: end_run(p, g->digest[next - 1 - g->first]);
}

int parts_tail_make_runs(struct parts *p)
{
    int e = 0;

    while (e == 0 && p->gathered.first != 0 && p->gathered.unlisted < p->tail.index)
        e = make_run(p) ?: merge_tail(p);
    return close_on_failure(p, e);
}

/* --- records ---------------------------------------------------------------------------------- */

static bool is_gathered_from_start(const struct parts *p)
{
    return p->gathered.first != 0 && p->gathered.first == p->tail.segment.first;
}

static int gather(struct parts *p, const struct log_record *record, const void *payload,
                  uint64_t offset)
{
    struct gathered *g = &p->gathered;

    if (g->first == 0) {
        if (begin_build(p, &g->build, record->index) < 0)
            return -ENOMEM;
        if (p->watched_ns != 0 && !budget_is_tight())
            index_build_expect(g->build, p->tail.segment_bytes);
        g->first = g->unlisted = record->index;
    }
    if (!ALLOC_GROW(g->digest, g->digest_room, record->index - g->first + 1))
        return -ENOMEM;
    memcpy(g->digest[record->index - g->first], p->tail.digest, SHA256_BYTES);
    return index_build_add_scoring(g->build, record, payload, offset, p->risk);
}

/* A node with little memory does not gather a whole segment. It turns the events into a run as soon
 * as there are enough, and reuses their memory. */
static int limit_gathered(struct parts *p)
{
    int e;

    if (!budget_is_tight() ||
        index_build_events_before(p->gathered.build, p->tail.index) < RUN_EVENTS_MAX / 2)
        return 0;
    e = parts_tail_make_runs(p);
    p->gathered.first = 0;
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
    while (e == 0 && (e = sealed_walk_next(&p->tail, &record, &payload, &offset)) == 1)
        e = gather(p, &record, payload, offset) ?: limit_gathered(p);
    if (p->risk == NULL) /* a failed run has closed the open end */
        return e;
    risk_set_place(p->risk, p->tail.digest);
    /* Without a bound, the log ends at its last whole record. */
    p->torn = e == -EILSEQ && last == UINT64_MAX;
    if (e < 0 && !p->torn)
        return close_on_failure(p, e);
    if (!p->tail.ended || is_gathered_from_start(p))
        return 0;
    /* A segment that cannot be completed here is served by its runs until it has an index file.
     * The job `index` needs the memory to build that file. */
    e = parts_tail_make_runs(p);
    parts_tail_free(p);
    return e;
}

struct index *parts_tail_complete(struct parts *p, const struct sealed_list *list)
{
    const struct index_maker maker = { .risk = p->risk };
    const struct sealed_segment *s = NULL;
    struct index *x = NULL;
    int e;

    for (size_t i = list->n; i > 0 && list->at[i - 1].first >= p->tail.segment.first; i--)
        s = &list->at[i - 1];
    if (!is_gathered_from_start(p) || s == NULL || s->first != p->tail.segment.first ||
        s->epoch != p->tail.segment.epoch || s->tier != SEALED_PLAIN || s->has_index ||
        p->risk == NULL || !risk_is_at(p->risk, p->tail.index, p->tail.digest))
        return NULL;
    e = index_gather_rest(p->dir, s, &p->tail, &maker, p->gathered.build);
    e = e ?: end_build(p->gathered.build, p->tail.digest, &x);
    if (close_on_failure(p, e) == 0)
        parts_tail_close(p);
    return x;
}
