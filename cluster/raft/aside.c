/*
 * aside.c - blocks whose events the app looks up on the disk, and those that must not overtake
 * them.
 *
 * Such a block leaves the row of those that have arrived, so nothing else waits for it. When the
 * app gives it back, it returns to the front of the row and is decided like any other: admitted
 * here, or sent to a new leader if this node has lost its place meanwhile.
 *
 * A worker keeps late events in blocks of their own (block.late), which have no order among other
 * blocks. A block without that mark needs a look-up seldom: when the app has forgotten its time
 * since, or when an older build has made it. Then the next blocks of the same worker or node wait
 * here behind it, since they may have events of the same connections.
 *
 * Thread:  the cluster thread's.
 * Memory:  none; blocks are linked by their field `aside`.
 * Limits:  CLUSTER_LOOKUPS_MAX blocks are with the app. Late ones get half of these places.
 */
#include <assert.h>

#include "cluster/raft/consensus.h"

#define LATE_LOOKUPS_MAX (CLUSTER_LOOKUPS_MAX / 2)

static void aside_append(struct cluster *c, struct block *b)
{
    b->aside = NULL;
    if (c->engine->aside.first == NULL)
        c->engine->aside.first = b;
    else
        c->engine->aside.last->aside = b;
    c->engine->aside.last = b;
}

/* Which node has made it, and which worker there. A joined block may be of any worker. */
static bool is_of_one_maker(const struct block *a, const struct block *b)
{
    const struct block_header *of_a = (const struct block_header *)block_payload(a);
    const struct block_header *of_b = (const struct block_header *)block_payload(b);

    return (a->worker == b->worker || a->parts != NULL || b->parts != NULL) &&
           of_a->node == of_b->node;
}

static bool has_to_wait(const struct cluster *c, const struct block *b)
{
    if (c->engine->aside.first == NULL)
        return false;
    if (b->late)
        return c->engine->aside.lookups >= LATE_LOOKUPS_MAX;
    for (const struct block *a = c->engine->aside.first; a != NULL; a = a->aside) {
        if (!a->late && is_of_one_maker(a, b))
            return true;
    }
    return false;
}

bool aside_takes(struct cluster *c, struct block *b)
{
    assert(!b->at_app);
    if (!has_to_wait(c, b))
        return false;
    aside_append(c, b);
    return true;
}

void aside_look_up(struct cluster *c, struct block *b)
{
    assert(c->engine->aside.lookups < CLUSTER_LOOKUPS_MAX && !b->at_app);
    b->at_app = true;
    c->engine->aside.lookups++;
    aside_append(c, b);
}

/* Those that have to wait no more go to the front of what has arrived, in their order. */
static int aside_release(struct cluster *c)
{
    struct block *all = c->engine->aside.first, *first = NULL, **last = &first;
    int released = 0;

    c->engine->aside.first = c->engine->aside.last = NULL;
    while (all != NULL) {
        struct block *b = all;

        all = b->aside;
        if (b->at_app) {
            aside_append(c, b);
        } else if (!aside_takes(c, b)) {
            *last = b;
            last = &b->next;
            released++;
        }
    }
    *last = c->engine->arrived;
    if (released > 0 && c->engine->arrived == NULL)
        c->engine->arrived_tail = last;
    if (released > 0)
        c->engine->arrived = first;
    return released;
}

static void aside_returned(struct cluster *c, struct block *b)
{
    assert(c->engine->aside.lookups > 0 && b->at_app);
    b->at_app = false;
    c->engine->aside.lookups--;
}

int aside_turn(struct cluster *c)
{
    unsigned before = c->engine->aside.lookups;
    struct block *b;

    while (c->engine->aside.lookups > 0 && (b = c->app.looked_up(c->app.arg)) != NULL)
        aside_returned(c, b);
    return c->engine->aside.lookups < before ? aside_release(c) : 0;
}

void aside_recall(struct cluster *c)
{
    for (struct block *b = c->engine->aside.first; b != NULL; b = b->aside) {
        if (b->at_app)
            aside_returned(c, b);
    }
    assert(c->engine->aside.lookups == 0);
    (void)aside_release(c);
}
