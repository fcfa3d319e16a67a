/*
 * run.c - see run.h.
 */
#include "query/engine/run.h"

#include <errno.h>

#include "base/clock.h"
#include "base/job/budget.h"
#include "base/job/job.h"
#include "base/job/pause.h"
#include "query/engine/opened.h"

#define LOOK_EVERY 1024u /* events between two looks at the clock */

static uint64_t sum_stubs(const struct part_list *list)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < list->n; i++) {
        if (list->at[i]->segment.tier == SEALED_COLD)
            sum += list->at[i]->segment.pack.id + list->at[i]->next;
    }
    return sum;
}

int run_begin(struct run *r, struct parts *p, const struct query *q, struct query_result *result)
{
    *r = (struct run){ .parts = p, .query = q, .result = result };
    const int e = parts_get(p, q->last, &r->list);

    r->first = r->list.n > 0 ? r->list.at[0]->first : 0;
    r->stubs = sum_stubs(&r->list);
    return e;
}

void run_end(struct run *r)
{
    scans_close(r->scans);
    if (r->rotten == NULL)
        parts_put(&r->list);
}

/* Are the same records in other stubs now? If retention has removed some, a second try would leave
 * them out silently. */
static bool has_other_stubs(const struct run *r)
{
    struct part_list now;
    const bool has = parts_get(r->parts, r->query->last, &now) == 0 && now.n > 0 &&
                     now.at[0]->first <= r->first && sum_stubs(&now) != r->stubs;

    parts_put(&now);
    return has;
}

bool run_again(struct run *r, int *e)
{
    bool again = false;

    if (*e == -ENOENT) { /* a pack may have been replaced by one with other segments */
        parts_look_again(r->parts);
        again = r->has_moved || has_other_stubs(r);
    }
    if (r->rotten != NULL) {
        const int repaired = *e == -EILSEQ ? parts_mend(r->parts, r->rotten) : -EILSEQ;

        again = repaired == 0;
        if (budget_is_shortage(repaired))
            *e = BUDGET_SHORT;
        parts_put(&r->list);
        r->rotten = NULL;
    }
    return again;
}

int run_query(struct parts *p, const struct query *q, struct query_result *result,
              int (*work)(void *arg, struct run *r), void *arg)
{
    const struct query_result before = *result;
    struct run r;
    int e;

    do {
        *result = before;
        e = run_begin(&r, p, q, result) ?: work(arg, &r);
        run_end(&r);
    } while (run_again(&r, &e));
    return e == -ETIME && result->late ? 1 : e;
}

int run_result(const struct run *r, int e)
{
    return e > 0 || (e == -ETIME && r->result->late) ? 0 : e;
}

/* The node's own searches have no reservation and go on, since receipts may depend on them. */
static int check_memory(void) { return budget_entered() != NULL ? budget_check(0) : 0; }

static bool is_stopped(const struct run *r) { return r->query->stop != NULL && *r->query->stop; }

int run_look_at_clock(struct run *r)
{
    job_pause_point(); /* for the job `latest` */
    if (is_stopped(r))
        return -ECANCELED;
    if (r->query->deadline_ns > 0 && clock_monotonic_ns() > r->query->deadline_ns)
        r->result->late = true;
    return r->result->late ? -ETIME : check_memory();
}

static int look_around(struct run *r, uint64_t events)
{
    job_beat();
    if (r->query->progress != NULL)
        r->query->progress->events += events;
    const int e = run_look_at_clock(r);

    return e == -ETIME ? 0 : e;
}

int run_count_many(struct run *r, uint32_t events)
{
    const uint64_t before = r->result->events_read, now = before + events;
    struct query_result *result = r->result;
    int e = 0;

    if (r->query->events_read_max > 0 && now > r->query->events_read_max) {
        result->full = true;
        return 1;
    }
    result->events_read = now;
    if (now / LOOK_EVERY > before / LOOK_EVERY)
        e = look_around(r, (now / LOOK_EVERY - before / LOOK_EVERY) * LOOK_EVERY);
    return e ?: result->full || result->late;
}

bool run_wants(const struct run *r, const struct part *part)
{
    const struct query *q = r->query;

    return part->first <= q->last && part->next > q->first &&
           part_overlaps(part, q->from_ns, q->to_ns);
}

/* --- parts ------------------------------------------------------------------------------------ */

int run_index_error(struct run *r, struct part *part, int e)
{
    if ((e == -EILSEQ || e == -ENOENT) && part_has_file(part)) {
        r->rotten = part;
        return -EILSEQ;
    }
    return e;
}

int run_open_index(struct run *r, struct part *part, struct part_index *ret)
{
    int e = part->form != PART_INDEXED || is_stopped(r) ? run_look_at_clock(r) : check_memory();

    *ret = (struct part_index){ 0 };
    e = e ?: part_index_open(ret, parts_dir(r->parts), part);
    job_beat();
    if (e == 0 && memcmp(ret->index->header.digest, part->digest, sizeof part->digest) != 0)
        e = -EILSEQ;
    return run_index_error(r, part, e);
}

int run_open_pack(struct run *r, const struct part *part, struct sealed_pack *ret)
{
    const int e = sealed_pack_open(parts_dir(r->parts), &part->segment, true, ret);

    r->has_moved |= e == -ENODATA;
    return e == -ENODATA ? -ENOENT : e;
}

void run_tell_of_download(const struct run *r)
{
    if (r->query->on_cold != NULL)
        r->query->on_cold(r->query->on_cold_arg);
}

int run_list_segments(struct run *r, const struct part *part, uint64_t first, uint64_t last,
                      struct part_list *ret)
{
    return packs_list(parts_dir(r->parts), part, first, last, ret, &r->has_moved);
}

static int segment_at(struct run *r, const struct part_list *list, uint64_t index,
                      struct part **ret)
{
    const size_t i = parts_search(list, index);
    struct part_list segments;

    if (i == list->n || index < list->at[i]->first)
        return -ENOENT;
    if (part_is_segment(list->at[i])) {
        *ret = list->at[i];
        atomic_fetch_add(&(*ret)->users, 1);
        return 0;
    }
    const int e = run_list_segments(r, list->at[i], index, index, &segments)
                      ?: segment_at(r, &segments, index, ret);

    parts_put(&segments);
    return e;
}

int run_segment_at(struct run *r, uint64_t index, struct part **ret)
{
    return segment_at(r, &r->list, index, ret);
}

/* An error is met again by whoever reads the part. */
bool run_excludes(struct run *r, struct part *part)
{
    struct opened o;

    if (r->query->symbols == 0 && !query_may_hide_kinds(r->query))
        return false;
    const bool excludes = opened_init(&o, r, part) == 0 &&
                          (!opened_wants_any(&o) || query_has_row(r->query, o.index) == 0);

    opened_fini(&o);
    return excludes;
}

bool run_leaves_out(struct run *r, struct part *part)
{
    const struct tiers_hole **noted = r->query->hole, *hole = part_hole(part);
    struct part_list segments = { 0 };

    if (r->query->skips != NULL && (part->form == PART_PACKED || part->form == PART_UNKNOWN) &&
        r->query->skips(r->query->skips_arg, r, part))
        return true;
    if (noted == NULL || hole == NULL)
        return false;
    if (part->form == PART_SEGMENTS && *noted == NULL &&
        run_list_segments(r, part, part->first, part->next, &segments) == 0) {
        for (size_t i = 0; i < segments.n; i++) /* only these have summaries */
            (void)(run_wants(r, segments.at[i]) && run_leaves_out(r, segments.at[i]));
    } else if (*noted == NULL && !run_excludes(r, part)) {
        *noted = hole;
    }
    parts_put(&segments);
    return true;
}
