/*
 * log_time.c - see log_time.h.
 */
#include "cluster/raft/log_time.h"

#include <assert.h>
#include <stdlib.h>

#include "cluster/raft/consensus.h"

#define TURN_NS         (100 * NS_PER_MS)
#define FRESH_NS        (3 * NS_PER_S)   /* so long a member's word counts */
#define LASTED_NS       (4 * NS_PER_S)   /* until the members' clocks move the time ahead */
#define ALONE_LASTED_NS (60 * NS_PER_S)  /* until the only clock does */
#define ALONE_JUMP_NS   (600 * NS_PER_S) /* by so much at most */
#define CATCH_UP_NS     (86400 * NS_PER_S)
#define NEAR_NS         ((int64_t)LOG_TIME_NEAR_NS)

static_assert(LASTED_NS > FRESH_NS, "the word of a clock that was set right since moves nothing");
static_assert(FRESH_NS > 2 * LOG_TIME_ASK_NS, "one answer may be lost");

static uint64_t up_ns(const struct cluster *c) { return node_now_ns(c) + c->time.slept_ns; }

/* If the process is held up between the two readings, this is too high, and never too low. */
static int64_t own_offset_ns(const struct cluster *c)
{
    const uint64_t up = up_ns(c);

    return (int64_t)(node_unix_ns(c) - up);
}

static void begin(struct cluster *c)
{
    if (c->time.begun)
        return;
    c->time.begun = true;
    c->time.offset_ns = own_offset_ns(c);
}

uint64_t log_time_now(struct cluster *c)
{
    uint64_t own_ns, steady_ns;

    begin(c);
    own_ns = node_unix_ns(c);
    steady_ns = up_ns(c) + (uint64_t)c->time.offset_ns;
    if (own_ns > steady_ns + LOG_TIME_NEAR_NS)
        return steady_ns;
    return c->time.alone || own_ns + LOG_TIME_NEAR_NS >= steady_ns ? own_ns : steady_ns;
}

uint64_t log_time_next(struct cluster *c)
{
    const uint64_t now_ns = log_time_now(c), last_ns = log_last_time_ns(c->log);

    return now_ns > last_ns ? now_ns : last_ns;
}

uint64_t log_time_latest(const struct cluster *c)
{
    int64_t offset_ns = own_offset_ns(c);

    for (const struct log_time_peer *p = c->time.peer; p < c->time.peer + CLUSTER_MEMBERS_MAX;
         p++) {
        if (p->node != 0 && node_now_ns(c) < p->heard_ns + FRESH_NS && p->offset_ns > offset_ns)
            offset_ns = p->offset_ns;
    }
    return up_ns(c) + (uint64_t)offset_ns;
}

static void publish(struct cluster *c)
{
    if (c->app.time_ns != NULL)
        atomic_store_explicit(c->app.time_ns, log_time_now(c), memory_order_relaxed);
}

/* Are the clocks ahead, and have they been so for that long? */
static bool has_lasted(struct log_time *t, bool is_ahead, uint64_t now_ns, uint64_t for_ns)
{
    t->ahead_ns = !is_ahead ? 0 : t->ahead_ns != 0 ? t->ahead_ns : now_ns;
    return is_ahead && now_ns >= t->ahead_ns + for_ns;
}

static int compare_offsets(const void *a, const void *b)
{
    return (*(const int64_t *)a > *(const int64_t *)b) -
           (*(const int64_t *)a < *(const int64_t *)b);
}

static void follow_members(struct cluster *c, uint64_t now_ns)
{
    struct log_time *t = &c->time;
    int64_t offset[CLUSTER_MEMBERS_MAX + 1] = { own_offset_ns(c) }, low, high;
    unsigned n = 1;
    bool is_ahead;

    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (t->peer[i].node != 0 && now_ns < t->peer[i].heard_ns + FRESH_NS)
            offset[n++] = t->peer[i].offset_ns;
    }
    if (n == 1) {
        t->ahead_ns = 0;
        return;
    }
    qsort(offset, n, sizeof *offset, compare_offsets);
    low = offset[(n - 1) / 2];
    high = offset[n / 2];
    assert(low <= high);
    is_ahead = low > t->offset_ns + NEAR_NS;
    if (has_lasted(t, is_ahead, now_ns, LASTED_NS) || !t->settled ||
        (!is_ahead && low > t->offset_ns))
        t->offset_ns = low;
    else if (high < t->offset_ns)
        t->offset_ns = high;
    t->settled |= high <= low + NEAR_NS;
}

/* A machine may start with a clock far in the past, and have it set only later. */
static bool catches_up(const struct cluster *c, int64_t own_ns)
{
    const int64_t log_ns = (int64_t)(log_last_time_ns(c->log) - up_ns(c));

    return own_ns - log_ns < log_ns - c->time.offset_ns && own_ns - log_ns < (int64_t)CATCH_UP_NS;
}

static void follow_own(struct cluster *c, uint64_t now_ns)
{
    struct log_time *t = &c->time;
    const int64_t own_ns = own_offset_ns(c), jump_ns = own_ns - t->offset_ns;
    const bool is_small = jump_ns > NEAR_NS && jump_ns <= (int64_t)ALONE_JUMP_NS;

    assert(t->alone && c->log != NULL);
    t->settled = false;
    if (has_lasted(t, is_small, now_ns, ALONE_LASTED_NS) ||
        (jump_ns > NEAR_NS && catches_up(c, own_ns)))
        t->offset_ns = own_ns;
}

void log_time_heard(struct cluster *c, uint16_t node, uint64_t unix_ns)
{
    struct log_time_peer *p = c->time.peer;

    assert(node != 0 && node != c->config.node);
    if (unix_ns == 0 || unix_ns > INT64_MAX / 2) /* it does not say, or no time */
        return;
    begin(c);
    for (unsigned i = 1; i < CLUSTER_MEMBERS_MAX && p->node != node; i++) {
        if (c->time.peer[i].node == node || c->time.peer[i].heard_ns < p->heard_ns)
            p = &c->time.peer[i];
    }
    *p = (struct log_time_peer){ node, (int64_t)(unix_ns - up_ns(c)), node_now_ns(c) };
    if (!c->time.alone)
        follow_members(c, p->heard_ns);
}

void log_time_believe(struct cluster *c)
{
    begin(c);
    if (c->time.alone)
        c->time.offset_ns = own_offset_ns(c);
    publish(c);
}

int log_time_turn(struct cluster *c, uint64_t now_ns)
{
    struct log_time *t = &c->time;

    if (now_ns < t->turn_ns)
        return 0;
    t->turn_ns = now_ns + TURN_NS;
    begin(c);
    t->alone = c->raft_open && c->raft.configuration.n == 1 &&
               c->raft.configuration.servers[0].id == c->config.node;
    if (t->alone)
        follow_own(c, now_ns);
    else
        follow_members(c, now_ns);
    publish(c);
    return 0;
}
