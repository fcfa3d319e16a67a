/*
 * scans.c - see scans.h. A scan that was begun ahead is in the pool's queue, and then moves to
 * `ready`. One of a stripe in the bucket is first in the list `announced`, while its bytes are
 * downloaded. No task may wait for them, so it returns to that list if they are not cached yet, and
 * the query's thread runs it.
 */
#include "query/engine/scans.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/job/budget.h"

/* A new scan has a page fault for every few hundred values, so a few stay for the next query. */
#define IDLE_MAX        (SCANS_AHEAD_RESERVED + 2)
#define IDLE_FREE_BYTES (1u << 30) /* that the node has beside them */

static struct scan *_Atomic idle[IDLE_MAX];

static struct scan *new_scan(void)
{
    struct scan *s = NULL;

    for (unsigned i = 0; s == NULL && i < IDLE_MAX; i++)
        s = atomic_exchange(&idle[i], NULL);
    return s ?: calloc(1, sizeof *s);
}

static void retire(struct scan *s)
{
    if (!budget_is_tight() && !budget_is_spent(IDLE_FREE_BYTES) && s->reader != NULL &&
        stripe_reader_bytes(s->reader) <= SCAN_BYTES) {
        scan_forget_query(s);
        for (unsigned i = 0; s != NULL && i < IDLE_MAX; i++)
            s = atomic_exchange(&idle[i], s);
    }
    if (s != NULL)
        scan_clear(s, true);
    free(s);
}

static bool is_of(const struct scan *s, const struct part *stripe)
{
    return s->part->first == stripe->first && s->part->next == stripe->next &&
           memcmp(s->part->digest, stripe->digest, sizeof stripe->digest) == 0;
}

static void push(struct scan **list, struct scan *s)
{
    s->next = *list;
    *list = s;
}

static struct scan **find(struct scan **list, const struct part *stripe)
{
    while (*list != NULL && !is_of(*list, stripe))
        list = &(*list)->next;
    return list;
}

static struct scan *unlink_scan(struct scan **at)
{
    struct scan *s = *at;

    if (s != NULL)
        *at = s->next;
    return s;
}

void scans_put(struct scans *c, struct scan *s)
{
    const bool is_spare = !s->is_short && s->error == 0;

    scan_clear(s, !is_spare);
    if (is_spare)
        push(&c->spare, s);
    else
        free(s);
}

void scans_keep(struct scans *c, struct scan *s) { push(&c->ready, s); }

static void run_task(void *scans, unsigned slot)
{
    scan_run(((struct scans *)scans)->running[slot]);
}

/* Gets a scan with its input. Its error is in the scan. */
static struct scan *begin(struct scans *c, struct run *r, struct part *stripe,
                          const struct scan_wish *w)
{
    struct scan *s = unlink_scan(&c->spare) ?: new_scan();

    if (s == NULL)
        return NULL;
    atomic_fetch_add(&stripe->users, 1);
    s->part = stripe;
    s->wish = *w;
    s->is_ahead = s->has_failed_ahead = false;
    s->error = stripe_input_open(&s->input, r, stripe, &c->file);
    return s;
}

/* What only the query's thread can do, after scan_run(). */
static int complete(struct scan *s, struct run *r)
{
    int e = s->error;

    while (e < 0 && (e = stripe_input_failed(&s->input, r, e)) == 0) {
        scan_run(s);
        e = s->error;
    }
    if (e == 0 && s->rows > 0 && (s->fields & EVENT_ENRICHMENT) != 0)
        e = stripe_input_scores(&s->input, r, s->score);
    stripe_input_close(&s->input);
    return e;
}

/* A scan that has failed ahead is dropped. The query meets the error itself if it gets there. */
static void take_task(struct scans *c, struct run *r)
{
    struct scan *s = c->running[pool_take(&c->queue)];
    struct part *rotten = r->rotten;
    const bool reads_cache = s->input.source == &s->input.of_cache;

    if (reads_cache)
        s->input.source = &s->input.of_pack.source;
    if (reads_cache && s->error < 0) {
        s->error = 0;
        s->has_failed_ahead = true;
        push(&c->announced, s);
    } else if (s->error == 0 && complete(s, r) == 0) {
        push(&c->ready, s);
    } else {
        c->ahead--;
        scans_put(c, s);
    }
    r->rotten = rotten;
}

static bool is_running(const struct scans *c, const struct part *stripe)
{
    for (unsigned i = 0; i < c->queue.tasks; i++)
        if (is_of(c->running[(c->queue.oldest + i) % c->queue.slots], stripe))
            return true;
    return false;
}

static void give_task(struct scans *c, struct scan *s)
{
    c->running[pool_slot(&c->queue)] = s;
    pool_give(&c->queue);
}

/* Lets the pool try the scans that were announced first. */
static void try_announced(struct scans *c)
{
    while (c->queue.slots > 1 && !pool_is_full(&c->queue)) {
        struct scan **oldest = NULL;

        for (struct scan **at = &c->announced; *at != NULL; at = &(*at)->next)
            if (!(*at)->has_failed_ahead && !(*at)->part->is_transcoded)
                oldest = at;
        if (oldest == NULL)
            return;
        (*oldest)->input.source = &(*oldest)->input.of_cache;
        give_task(c, unlink_scan(oldest));
    }
}

static bool may_run_ahead(const struct scans *c)
{
    return c->queue.slots > 1 && c->ahead < c->queue.slots &&
           (c->ahead < SCANS_AHEAD_RESERVED || !budget_is_spent(SCANS_AHEAD_MAX * SCAN_BYTES));
}

bool scans_prepare(struct scans *c, struct run *r, struct part *stripe, const struct scan_wish *w)
{
    const bool is_cold = stripe->segment.tier == SEALED_COLD;
    struct part *rotten = r->rotten;
    struct scan *s;

    if (is_running(c, stripe) || *find(&c->ready, stripe) != NULL ||
        *find(&c->announced, stripe) != NULL)
        return true;
    if (c->queue.tasks == 0)
        pool_queue_init(&c->queue, budget_is_tight() ? 1 : SCANS_AHEAD_MAX, run_task, c);
    if (is_cold ? c->ahead >= SCANS_COLD_MAX : !may_run_ahead(c))
        return false;
    if ((s = begin(c, r, stripe, w)) == NULL)
        return false;
    r->rotten = rotten;
    if (s->error < 0 || (!s->input.is_cold && (is_cold || pool_is_full(&c->queue)))) {
        scans_put(c, s);
        return false;
    }
    s->is_ahead = true;
    c->ahead++;
    if (s->input.is_cold) {
        scan_announce(s);
        push(&c->announced, s);
    } else {
        give_task(c, s);
    }
    return true;
}

int scans_take(struct scans *c, struct run *r, struct part *stripe, const struct scan_wish *w,
               struct scan **ret)
{
    struct scan *s;
    int e = run_look_at_clock(r);

    if (e < 0)
        return e;
    try_announced(c);
    while (is_running(c, stripe))
        take_task(c, r);
    if ((s = unlink_scan(find(&c->ready, stripe))) == NULL) {
        s = unlink_scan(find(&c->announced, stripe)) ?: begin(c, r, stripe, w);
        if (s == NULL)
            return -ENOMEM;
        if ((e = s->error) == 0) {
            if (s->input.is_cold && !s->is_ahead)
                scan_announce(s);
            scan_run(s);
            e = complete(s, r);
        }
    }
    c->ahead -= s->is_ahead;
    s->is_ahead = false;
    s->wish.query = w->query; /* that of an earlier slice is gone */
    if (e < 0)
        scans_put(c, s);
    else
        *ret = s;
    return e;
}

static void drop_all(struct scans *c, struct scan **list)
{
    for (struct scan *s; (s = unlink_scan(list)) != NULL; scans_put(c, s))
        c->ahead -= s->is_ahead;
}

static void free_spares(struct scans *c, unsigned kept)
{
    struct scan **rest = &c->spare;

    for (; *rest != NULL && kept > 0; kept--)
        rest = &(*rest)->next;
    while (*rest != NULL)
        retire(unlink_scan(rest));
}

void scans_rest(struct scans *c, struct run *r, bool keeps)
{
    for (unsigned i = 0; !keeps && i < c->queue.tasks; i++)
        push(&c->announced, c->running[(c->queue.oldest + i) % c->queue.slots]);
    if (!keeps)
        pool_cancel(&c->queue);
    while (c->queue.tasks > 0)
        take_task(c, r);
    drop_all(c, &c->announced);
    if (!keeps)
        drop_all(c, &c->ready);
    free_spares(c, budget_is_tight() ? 0 : SCANS_AHEAD_RESERVED + 2);
    stripe_file_put(c->file);
    c->file = NULL;
}

void scans_fini(struct scans *c)
{
    assert(c->queue.tasks == 0 && c->announced == NULL && c->file == NULL);
    drop_all(c, &c->ready);
    free_spares(c, 0);
    assert(c->ahead == 0);
    *c = (struct scans){ 0 };
}

void scans_close(struct scans *c)
{
    if (c != NULL)
        scans_fini(c);
    free(c);
}

static bool wants(const struct run *r, const struct part *stripe, const struct scan_wish *w)
{
    return run_wants(r, stripe) && part_overlaps(stripe, w->from_ns, w->to_ns);
}

int scans_visit(struct run *r, const struct part_list *stripes, const struct scan_wish *w,
                int (*each)(void *arg, struct scan *s), void *arg)
{
    struct scans *c = r->scans = r->scans ?: calloc(1, sizeof *c);
    int e = c != NULL ? 0 : -ENOMEM;

    for (size_t i = 0, next = 0; e == 0 && i < stripes->n; i++) {
        struct scan *s;

        if (!wants(r, stripes->at[i], w))
            continue;
        next = MAX(next, i + (c->ahead == 0));
        while (next < stripes->n &&
               (!wants(r, stripes->at[next], w) || scans_prepare(c, r, stripes->at[next], w)))
            next++;
        if ((e = scans_take(c, r, stripes->at[i], w, &s)) < 0)
            break;
        e = run_count_many(r, s->rows + s->unmatched) ?: each(arg, s);
        scans_put(c, s);
    }
    if (c != NULL)
        scans_rest(c, r, false);
    return e;
}

int scans_visit_part(struct run *r, struct part *part, const struct scan_wish *w,
                     int (*each)(void *arg, struct scan *s), void *arg)
{
    struct part_list stripes;

    if (!part_overlaps(part, w->from_ns, w->to_ns) || run_excludes(r, part))
        return 0;
    const int e = stripes_list(r, part, &stripes) ?: scans_visit(r, &stripes, w, each, arg);

    parts_put(&stripes);
    return e;
}
