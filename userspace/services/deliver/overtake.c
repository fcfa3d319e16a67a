/*
 * overtake.c - lets later events of a lane pass a batch that its target does not take.
 *
 * An answer like HTTP's 500 does not say whether the target is broken or the event is bad. Other
 * events tell: each gets one early attempt, which costs it nothing. If that fails, the event waits
 * for its turn, and holds up its own group of symbols. The order is kept by groups, and not by
 * symbols, because the log has a place for each group: a restart repeats none that has passed.
 *
 * A place cannot say that an event is finished behind one of its group that is not. So only a
 * target that takes or fails a batch as a whole may call a failure selective.
 *
 * Thread:  the lane's.
 */
#include "base/clock.h"
#include "deliver/lane.h"

#define MISSES_MAX   16u               /* more than the halvings of the largest batch */
#define PAUSE_NS_MIN (500 * NS_PER_MS) /* a shorter one is not worth a change of the order */

bool overtake_is_worth_trying(const struct runner *r, enum target_role role)
{
    return !r->evidence[role].is_down && r->evidence[role].misses < MISSES_MAX;
}

bool overtake_blames(const struct runner *r, const struct item *it)
{
    return it->is_suspect && it->successes != r->evidence[ROLE_TARGET].successes;
}

/* Returns the number of events in the next batch that may pass. */
static size_t pick(const struct lane *l, struct item **ret)
{
    const uint32_t groups = l->runner->groups;
    const size_t batch = lane_batch(l);
    uint64_t held = 0;
    size_t n = 0;

    for (struct item *it = l->first; it != NULL && n < batch; it = it->next) {
        const uint64_t group = 1ull << it->symbol_hash % groups;

        held |= it->is_taken ? group : 0;
        if ((held & group) == 0)
            ret[n++] = it;
    }
    return n;
}

/* The lock is free meanwhile. */
static int pass(struct lane *l, struct item **item, size_t n)
{
    struct runner *r = l->runner;
    int e;

    if (item[n - 1]->place > r->passed)
        r->passed = item[n - 1]->place;
    for (size_t i = 0; i < n; i++)
        item[i]->is_taken = true;
    pthread_mutex_unlock(&r->lock);
    e = lane_deliver_early(l, item, n);
    pthread_mutex_lock(&r->lock);
    if (e < 0)
        return e;
    l->waiting -= (uint32_t)l->finished;
    lane_remove_finished(l);
    return 0;
}

/* Would another failure of this event open the breaker, or keep it open? */
static bool endangers_breaker(const struct runner *r, const struct item *it)
{
    const uint32_t failures = r->definition.target[ROLE_TARGET].breaker.failures;

    return failures > 0 && r->breaker[ROLE_TARGET].in_row + !overtake_blames(r, it) >= failures;
}

int overtake(struct lane *l, const struct item *suspect, uint64_t until_ns)
{
    struct runner *r = l->runner;
    const uint64_t wait_ns = r->definition.target[ROLE_TARGET].spec.wait_ms * NS_PER_MS;
    struct item *item[TARGET_BATCH_MAX];
    int e = 0;

    until_ns = until_ns >= clock_monotonic_ns() + PAUSE_NS_MIN ? until_ns : 0;
    pthread_mutex_lock(&r->lock);
    lane_remove_finished(l);
    while (e == 0 && lane_rest_until(l, r->breaker[ROLE_TARGET].until_ns) &&
           overtake_is_worth_trying(r, ROLE_TARGET)) {
        const bool has_room = r->steps_n < RUNNER_STEPS_MAX;
        const size_t n = has_room ? pick(l, item) : 0;
        const uint64_t now_ns = clock_monotonic_ns();
        const uint64_t due_ns = n == 0              ? until_ns
                                : n < lane_batch(l) ? item[0]->queued_ns + wait_ns
                                                    : 0;

        if (n > 0 && ((due_ns <= now_ns && now_ns < until_ns) || endangers_breaker(r, suspect)))
            e = pass(l, item, n);
        else if (now_ns >= until_ns)
            break;
        else
            (void)thread_wait(has_room ? &l->work : &r->changed, &r->lock,
                              due_ns < until_ns ? due_ns : until_ns);
    }
    pthread_mutex_unlock(&r->lock);
    return e;
}
