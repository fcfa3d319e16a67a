/*
 * executions.c - the executions of a rule whose target is a flow, as the runner's other threads see
 * them: those that wait for executor.c, and those that hold the rule's place back.
 *
 *   scanner --> inbox --> executor --> done
 *   redrive --> redriven --^      '--> a lane: its step, on_success, on_failure, dead letter
 *
 * Thread:  any, with the runner's lock, unless a function says otherwise.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "deliver/lane.h"
#include "store/rules/unfinished.h"

#define LOOK_NS (50 * NS_PER_MS) /* whether the executor of a stopped runner has ended */

int executions_open(struct runner *r)
{
    struct executions *all = ALLOC_ALIGNED(struct executions);
    const int e = all != NULL ? wake_open(&all->wake) : -ENOMEM;

    if (e < 0) {
        free(all);
        return e;
    }
    TAILQ_INIT(&all->unfinished);
    STAILQ_INIT(&all->inbox);
    STAILQ_INIT(&all->redriven);
    r->executions = all;
    return 0;
}

static struct execution *execution_make(struct item *it)
{
    it->execution = calloc(1, sizeof *it->execution);
    if (it->execution != NULL)
        it->execution->item = it;
    return it->execution;
}

void execution_free(struct execution *x)
{
    if (x == NULL)
        return;
    assert(x->asl == NULL);
    history_fini(&x->history);
    steps_free(x->step);
    free(x->output);
    free(x);
}

void executions_close(struct executions *all)
{
    if (all == NULL)
        return;
    for (struct execution *x = TAILQ_FIRST(&all->unfinished), *next; x != NULL; x = next) {
        next = TAILQ_NEXT(x, unfinished);
        item_free(x->item);
    }
    wake_close(&all->wake);
    free(all);
}

void executions_tend(struct runner *r)
{
    if (STAILQ_EMPTY(&r->executions->inbox) && STAILQ_EMPTY(&r->executions->redriven))
        return;
    lane_start(&r->executor, executor_main);
    wake_up(&r->executions->wake);
}

bool executions_give(struct runner *r, struct item *it)
{
    struct execution *x = execution_make(it);

    if (x == NULL)
        return false;
    TAILQ_INSERT_TAIL(&r->executions->unfinished, x, unfinished);
    LIST_INSERT_HEAD(&r->executions->by_symbol[it->symbol_hash % EXECUTIONS_CHAINS], x, by_symbol);
    STAILQ_INSERT_TAIL(&r->executions->inbox, x, link);
    return true;
}

void executions_finish(struct runner *r, struct execution *x)
{
    struct executions *all = r->executions;
    struct execution *earlier = LIST_NEXT(x, by_symbol);

    while (earlier != NULL && earlier->item->symbol_hash != x->item->symbol_hash)
        earlier = LIST_NEXT(earlier, by_symbol);
    if (earlier != NULL)
        earlier->is_overtaken = true;
    LIST_REMOVE(x, by_symbol);
    TAILQ_REMOVE(&all->unfinished, x, unfinished);
    all->finished_place = MAX(all->finished_place, x->item->place);
    all->admitted--;
    all->admitted_bytes -= x->weight;
    item_free(x->item);
}

/* Writes the long list of the unfinished executions, if it goes further than known_end. */
static void tell_unfinished(const struct runner *r, uint64_t scanned, uint64_t known_end,
                            sluice_v1_RuleProgress *ret)
{
    /* No event after this place has finished, so a backlog there needs no marks. */
    const uint64_t finished = MAX(r->executions->finished_place, r->listed_end);
    struct unfinished_writer w = { .to = ret->unfinished.bytes };
    const uint64_t end = MIN(scanned, finished + 1);
    const struct execution *x = TAILQ_FIRST(&r->executions->unfinished);

    if (finished <= known_end)
        return;
    for (; x != NULL && x->item->place < end && !w.has_ended; x = TAILQ_NEXT(x, unfinished)) {
        unfinished_add(&w, x->item->place, x->item->symbol_hash);
        w.is_inexact |= w.symbols > 0 && x->is_overtaken;
    }
    unfinished_close(&w, end, &r->rule);
    ret->unfinished.size = w.bytes;
}

/* Has an earlier target, which was no flow, delivered events after this place? */
static bool has_lanes_ahead(const sluice_v1_RuleState *was, uint64_t place)
{
    for (pb_size_t i = 0; i < was->lanes_count && !was->lists_unfinished; i++) {
        if (was->lanes[i] > place)
            return true;
    }
    return false;
}

/* Executions end in any order, and one may take minutes. The list of the unfinished ones keeps the
 * next runner from repeating all that has ended since. */
void executions_tell_place(const struct runner *r, uint64_t scanned, sluice_v1_RuleProgress *ret)
{
    const pb_size_t max = sizeof ret->lanes / sizeof *ret->lanes;
    const struct execution *x = TAILQ_FIRST(&r->executions->unfinished);
    const sluice_v1_RuleState *was = &r->rule;
    pb_size_t n = 0;

    if (x != NULL)
        ret->health.waiting_ns = x->item->record_ns;
    for (; x != NULL && x->item->place < scanned && n < max; x = TAILQ_NEXT(x, unfinished))
        ret->lanes[n++] = x->item->place;
    /* The scanner may not have come to all that the last runner has listed. */
    if (was->lists_unfinished && was->lanes_count > 0 &&
        was->lanes[was->lanes_count - 1] > scanned) {
        for (pb_size_t i = 0; i < was->lanes_count && n < max; i++) {
            if (was->lanes[i] >= scanned)
                ret->lanes[n++] = was->lanes[i];
        }
    } else if (n < max) {
        ret->lanes[n++] = scanned;
    }
    ret->place = ret->lanes[0];
    ret->lanes_count = n > 1 ? n : 0;
    ret->lists_unfinished = n > 1;
    if (has_lanes_ahead(was, ret->place)) {
        memcpy(ret->lanes, was->lanes, sizeof ret->lanes);
        ret->lanes_count = was->lanes_count;
        ret->lists_unfinished = false;
    }
    tell_unfinished(r, scanned, ret->lists_unfinished ? ret->lanes[n - 1] : ret->place, ret);
}

int executions_redrive(struct runner *r, struct item **item, size_t n)
{
    size_t ended = 0;

    for (size_t i = 0; i < n; i++) {
        if (execution_make(item[i]) == NULL)
            return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        item[i]->execution->is_redriven = true;
        STAILQ_INSERT_TAIL(&r->executions->redriven, item[i]->execution, link);
    }
    executions_tend(r);
    while (ended < n) {
        if (item[ended]->execution->is_back)
            ended++;
        else if (atomic_load(&r->stop) && r->executor.state != LANE_RUNS)
            return -ECANCELED;
        else
            (void)thread_wait(&r->changed, &r->lock, clock_monotonic_ns() + LOOK_NS);
    }
    return 0;
}
