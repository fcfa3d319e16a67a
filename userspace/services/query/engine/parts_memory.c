/*
 * parts_memory.c - keeps the indexes that queries build within the memory budget
 * (docs/design/memory.md).
 */
#include "base/job/budget.h"
#include "base/job/job.h"
#include "query/engine/keep_up.h"
#include "query/engine/parts_private.h"
#include "query/index/handover.h"
#include "query/index/make.h"

#define RETRY_NS (100 * NS_PER_MS)

int parts_make_index(struct parts *p, const struct sealed_segment *s, struct index_maker *m,
                     struct index **ret)
{
    struct reservation memory = { .user = BUDGET_INDEX, .bytes = budget_index_bytes() };
    const int e = budget_try(&memory) ? index_make(p->dir, s, m, ret) : BUDGET_SHORT;

    budget_release(&memory);
    return e;
}

static bool holds_sealed_index(const struct parts *p)
{
    for (size_t i = 0; i < p->n; i++) {
        if (p->at[i]->memory != NULL && !part_is_of(p->at[i], &p->tail.segment))
            return true;
    }
    return false;
}

/* Gives the job `index` some time. The lock is released meanwhile. */
static void await_job(struct parts *p)
{
    const struct timespec pause = clock_timespec(RETRY_NS);

    parts_tail_free(p);
    if (p->owner)
        handover_claim(0);
    pthread_mutex_unlock(&p->lock);
    jobs_hurry("index");
    nanosleep(&pause, NULL);
    pthread_mutex_lock(&p->lock);
}

int parts_within_budget(struct parts *p, uint64_t last, int (*bring_up)(struct parts *, uint64_t))
{
    const struct reservation *r = budget_entered();
    const uint64_t until_ns =
        r != NULL ? r->until_ns : clock_monotonic_ns() + BUDGET_READER_WAIT_NS;

    if (budget_is_tight() && holds_sealed_index(p))
        p->stale = true; /* an index file may replace it by now */
    for (;;) {
        const int e = bring_up(p, last);

        if (!budget_is_shortage(e))
            return e;
        if (p->tail.file >= 0)
            return BUDGET_SHORT;
        /* The failure has closed the open end, and has left the parts before it without a hole. */
        if (p->n > 0 && p->at[p->n - 1]->next > last)
            return 0;
        if (clock_monotonic_ns() >= until_ns || (r != NULL && r->stop != NULL && *r->stop))
            return BUDGET_SHORT;
        await_job(p);
    }
}

static void shed_memo(struct parts_memo *memo)
{
    if (pthread_mutex_trylock(&memo->lock) != 0)
        return;
    if (memo->data != NULL)
        memo->free(memo->data);
    memo->data = NULL;
    pthread_mutex_unlock(&memo->lock);
}

bool parts_shed(struct parts *p)
{
    size_t kept = 0;

    for (unsigned i = 0; i < PARTS_MEMOS; i++)
        shed_memo(&p->memo[i]);
    if (pthread_mutex_trylock(&p->lock) != 0)
        return false;
    for (size_t i = 0; i < p->n; i++) {
        if (p->at[i]->memory != NULL)
            parts_put_one(p->at[i]);
        else
            p->at[kept++] = p->at[i];
    }
    p->n = kept;
    p->stale = true;
    parts_tail_close(p);
    parts_tail_free(p);
    risk_close(p->risk);
    p->risk = NULL;
    if (p->owner)
        handover_claim(0);
    pthread_mutex_unlock(&p->lock);
    return true;
}
