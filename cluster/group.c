/*
 * group.c - see group.h.
 */
#include "cluster/group.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cluster/log/block_join.h"

#define LONE_GROUPS        2u /* in a row prove that a client is alone */
#define SHARER_RECORDS_MAX 3u /* bridge the jitter between two nodes with the same rate */
#define RESPONSE_NS_MAX    (600 * NS_PER_MS)

struct group_pool {
    alignas(LOG_ALIGN) uint8_t buffer[GROUP_JOINED_MAX][BLOCK_BUFFER_BYTES];
    struct block block[GROUP_JOINED_MAX]; /* a block without parts is free */
};

int group_init(struct group *g, struct cluster_group_config config,
               struct cluster_schedule *schedule)
{
    *g = (struct group){ .config = config, .schedule = schedule };
    if (config.interval_ns == 0)
        return 0;
    assert(schedule != NULL && config.bytes_max <= BLOCK_BYTES_MAX);
    atomic_store(&schedule->due_ns, 0);
    atomic_store(&schedule->is_far, false);
    g->pool = alloc_map(sizeof *g->pool, 0);
    return g->pool != NULL ? 0 : -ENOMEM;
}

void group_fini(struct group *g)
{
    alloc_unmap(g->pool, sizeof *g->pool);
    g->pool = NULL;
}

/* --- the schedule ----------------------------------------------------------------------------- */

/* The distance between the groups of a far node, or 0 if this node is not far. */
static uint64_t spread_ns(const struct group *g)
{
    const uint64_t ns = g->response_ns / GROUP_PER_ROUND_TRIP;

    return ns > g->config.interval_ns ? ns : 0;
}

void group_note_response(struct group *g, uint64_t ns)
{
    if (g->pool == NULL || ns == g->response_ns)
        return;
    if (g->response_ns != 0)
        ns = MIN(ns, g->response_ns + g->response_ns / 8);
    g->response_ns = MIN(ns, RESPONSE_NS_MAX);
    atomic_store(&g->schedule->is_far, spread_ns(g) != 0);
}

void group_note_foreign(struct group *g, const struct block_header *h)
{
    struct group_sharer *unused = NULL;

    if (g->pool == NULL || h->node == 0 || !group_is_small(h->events, h->desc_offset))
        return;
    for (struct group_sharer *s = g->sharer; s < g->sharer + CLUSTER_MEMBERS_MAX; s++) {
        if (s->node == h->node) {
            s->records += s->records < SHARER_RECORDS_MAX;
            return;
        }
        if (s->records == 0)
            unused = s;
    }
    if (unused != NULL)
        *unused = (struct group_sharer){ .node = h->node, .records = 1 };
}

/* Takes one record from each other node that has any, and returns the number of these nodes. One
 * record each gives every node an equal share, however many records the others write. */
static unsigned take_sharers(struct group *g)
{
    unsigned nodes = 0;

    for (struct group_sharer *s = g->sharer; s < g->sharer + CLUSTER_MEMBERS_MAX; s++) {
        if (s->records > 0) {
            s->records--;
            nodes++;
        }
    }
    return nodes;
}

/* Is the held group one request, which has arrived after all earlier ones were answered? */
static bool is_lone(const struct group *g)
{
    const struct block *b = g->held.first;

    return g->in_progress == 1 && b->opened_ns >= g->answered_ns && b->requests == 1 &&
           b->request[0].events == b->events;
}

/* Pays for the held group, and publishes when the next one is due. */
static void schedule_next(struct group *g, uint64_t now_ns)
{
    const uint64_t saved_ns = MIN(now_ns, GROUP_SAVED_INTERVALS * g->config.interval_ns);
    const unsigned sharers = take_sharers(g);
    uint64_t due_ns;

    /* A group that leaves early runs up no debt, which would delay later groups without a bound. */
    g->paid_ns = MIN(MAX(g->paid_ns, now_ns - saved_ns), now_ns);
    g->paid_ns += (1 + sharers) * g->config.interval_ns;
    g->lone_groups = is_lone(g) && sharers == 0 ? MIN(g->lone_groups + 1, LONE_GROUPS) : 0;
    due_ns = MAX(g->paid_ns, now_ns + spread_ns(g));
    atomic_store(&g->schedule->expected, 0);
    atomic_store(&g->schedule->due_ns, g->lone_groups == LONE_GROUPS ? 0 : due_ns);
}

uint64_t group_due_ns(const struct group *g)
{
    uint64_t due_ns;

    if (g->held.first == NULL)
        return UINT64_MAX;
    due_ns = atomic_load(&g->schedule->due_ns);
    if (atomic_load(&g->schedule->expected) == 0)
        return due_ns;
    return MAX(due_ns, g->held_ns) + g->config.interval_ns;
}

/* --- blocks ----------------------------------------------------------------------------------- */

static void list_append(struct group_list *list, struct block *b)
{
    b->next = NULL;
    if (list->first == NULL)
        list->first = b;
    else
        list->last->next = b;
    list->last = b;
}

/* Returns the first free block, so that the later ones stay untouched, or NULL. */
static struct block *pool_find_free(struct group_pool *pool)
{
    for (unsigned i = 0; i < GROUP_JOINED_MAX; i++) {
        if (pool->block[i].buf == NULL)
            block_init_in(&pool->block[i], 0, pool->buffer[i]);
        if (pool->block[i].parts == NULL)
            return &pool->block[i];
    }
    return NULL;
}

void group_release(struct group *g, uint64_t now_ns)
{
    if (g->held.first != NULL)
        schedule_next(g, now_ns);
    while (g->held.first != NULL) {
        struct block *first = g->held.first, *last = block_join_last(first, g->config.bytes_max);
        struct block *joined = last != first ? pool_find_free(g->pool) : NULL;

        if (joined == NULL) {
            g->held.first = first->next;
            list_append(&g->released, first);
        } else {
            g->held.first = last->next;
            last->next = NULL;
            block_join(joined, first);
            list_append(&g->released, joined);
        }
    }
}

void group_add(struct group *g, struct block *b, uint64_t now_ns)
{
    assert(b->parts == NULL && b->first_slot == 0);
    if (g->pool == NULL || b->late || b->of_rules) {
        b->is_grouped = false;
        list_append(&g->released, b);
        return;
    }
    atomic_fetch_and(&g->schedule->expected, ~cluster_link_bit(b->worker));
    if (b->is_grouped) {
        if (g->held.first == NULL)
            g->held_ns = now_ns;
        g->in_progress++;
        list_append(&g->held, b);
        return;
    }
    group_release(g, now_ns); /* G1 */
    list_append(&g->released, b);
    /* This block takes a place in the forwarding window, as a group does. */
    if (spread_ns(g) != 0)
        atomic_store(&g->schedule->due_ns, now_ns + spread_ns(g));
}

struct block *group_next(struct group *g)
{
    struct block *b = g->released.first;

    if (b != NULL) {
        g->released.first = b->next;
        b->next = NULL;
    }
    return b;
}

struct block *group_answer(struct group *g, struct block *b, void *scratch, uint64_t now_ns)
{
    struct block *parts = b->parts != NULL ? block_split(b, scratch) : b;

    assert(b->next == NULL);
    for (const struct block *part = parts; part != NULL && part->is_grouped; part = part->next) {
        assert(g->in_progress > 0);
        g->in_progress--;
        g->answered_ns = now_ns;
    }
    return parts;
}
