/*
 * forward_leader.c - blocks of other nodes, at the leader, which decides about them (forward.c).
 *
 * The leader has a pool for them, of as many for each node as one may have on the way. From there
 * they go the way of all blocks (propose.c). A node that has no room, or does not lead, says so at
 * once: a post that waited would hold up the engine's messages behind it.
 *
 * Thread:  the cluster thread's.
 * Memory:  the pool, block by block when it is first needed; then nothing more.
 * Limits:  CLUSTER_FORWARD_WINDOW blocks of a node, and CLUSTER_LATE_WINDOW late ones, of
 *          CLUSTER_MEMBERS_MAX nodes.
 */
#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"
#include "cluster/wire/peer_forward.h"
#include "proto/wire.pb.h"

#define RETRY_NS (20 * NS_PER_MS) /* of answers that could not be posted */
#define LIMIT_NS (CLUSTER_FORWARD_MS * NS_PER_MS)
#define ROOMS    (CLUSTER_FORWARD_WINDOW + CLUSTER_LATE_WINDOW)

/* A block of another node. */
struct room {
    struct block block;
    enum { ROOM_FREE, ROOM_TAKEN, ROOM_ANSWERED } state;
    uint16_t node;
    bool follows_refusal; /* forward_refused() */
    uint64_t process, id;
    uint64_t give_up_ns; /* ROOM_ANSWERED: the other has given up by then */
};
static_assert(offsetof(struct room, block) == 0, "a room is found by its block");
static_assert(ROOMS * PEER_FORWARD_MAX < 4u << 20, "what a node has on the way");

struct forward_peer {
    uint16_t node; /* 0: none */
    uint64_t process;
    uint64_t term;            /* in which it may send the block of this place next, */
    uint32_t next;            /* 0: none but the oldest that waits there */
    bool has_refusal;         /* since it last sent its oldest block */
    struct room *room[ROOMS]; /* NULL: not needed yet; late blocks have the last ones */
};

struct forward_pool {
    struct forward_peer peer[CLUSTER_MEMBERS_MAX];
    uint64_t retry_ns; /* of answers that could not be posted */
    struct peer_exception exception[BLOCK_EVENTS_MAX];
};

void forward_fini(struct cluster *c)
{
    struct forward_pool *p = c->engine->forward.pool;

    for (unsigned i = 0; p != NULL && i < CLUSTER_MEMBERS_MAX; i++) {
        for (unsigned r = 0; r < ROOMS; r++) {
            if (p->peer[i].room[r] != NULL)
                block_fini(&p->peer[i].room[r]->block);
            free(p->peer[i].room[r]);
        }
    }
    free(p);
    c->engine->forward.pool = NULL;
}

static void room_free(struct cluster *c, struct room *room)
{
    assert(room->state == ROOM_ANSWERED && c->engine->forward.unsent > 0);
    room->state = ROOM_FREE;
    c->engine->forward.unsent--;
}

static int post_answer(struct cluster *c, uint16_t to, const struct peer_forwarded *h)
{
    const struct iovec iov[2] = {
        { (void *)(uintptr_t)h, sizeof *h },
        { c->engine->forward.pool != NULL ? c->engine->forward.pool->exception : NULL,
          h->exceptions * sizeof(struct peer_exception) },
    };
    const struct node_post post = {
        .to = to, .type = PEER_FORWARDED, .iov = iov, .iovs = h->exceptions > 0 ? 2 : 1
    };
    int e;

    assert(to != c->config.node && h->id > 0);
    e = c->environment.post(c->environment.arg, &post);
    if (e < 0 && e != -EAGAIN)
        return cluster_fail(c, e, "an answer to node %u: %s", to, strerror(-e));
    return e;
}

/* Not taken. When that cannot be said, the other will ask again. */
static int post_again(struct cluster *c, uint16_t to, const struct peer_forward *f)
{
    const struct peer_forwarded h = {
        .process = f->process, .id = f->id, .events = f->events, .outcome = PEER_AGAIN
    };
    int e = post_answer(c, to, &h);

    return e == -EAGAIN ? 0 : e;
}

static enum peer_outcome outcome_of_refusal(uint32_t reason)
{
    if (reason == sluice_v1_Reason_OVERLOADED)
        return PEER_OVERLOADED;
    if (reason == sluice_v1_Reason_TRADES_UNCHECKED)
        return PEER_UNCHECKED;
    return reason == sluice_v1_Reason_DISK_FULL ? PEER_DISK_FULL : PEER_AGAIN;
}

/* Returns 1 when the room is free again, 0: later, or a negative errno. */
static int room_answer(struct cluster *c, struct room *room)
{
    const struct block *b = &room->block;
    struct peer_forwarded h = {
        .process = room->process, .id = room->id, .events = b->events, .outcome = PEER_DECIDED
    };
    int e;

    assert(room->state == ROOM_ANSWERED && b->events > 0);
    if (b->refuse_reason != 0) {
        h.outcome = outcome_of_refusal(b->refuse_reason);
    } else {
        assert(b->exceptions == b->events - b->accepted);
        h.index = b->index;
        h.term = b->term;
        h.accepted = b->accepted;
        h.exceptions = b->exceptions;
    }
    for (uint32_t i = 0; i < h.exceptions; i++)
        c->engine->forward.pool->exception[i] = (struct peer_exception){
            .first_index = b->exception[i].first_index,
            .position = b->exception[i].position,
            .first_slot = b->exception[i].first_slot,
            .reason = b->exception[i].reason,
        };
    e = post_answer(c, room->node, &h);
    if (e == -EAGAIN && h.outcome != PEER_AGAIN)
        return 0;
    if (e < 0 && e != -EAGAIN)
        return e;
    room_free(c, room);
    return 1;
}

int forward_answer(struct cluster *c, struct block *b)
{
    struct room *room = (struct room *)b;
    int e;

    assert(b->worker == FORWARDED_WORKER && room->state == ROOM_TAKEN);
    room->state = ROOM_ANSWERED;
    room->give_up_ns = node_now_ns(c) + LIMIT_NS;
    c->engine->forward.unsent++;
    e = room_answer(c, room);
    return e < 0 ? e : 0;
}

/* Answers that could not be posted, or are for a process that is no more. */
int forward_answer_again(struct cluster *c, uint64_t now_ns)
{
    struct forward_pool *p = c->engine->forward.pool;
    int done = 0;

    if (c->engine->forward.unsent == 0 || now_ns < p->retry_ns)
        return 0;
    p->retry_ns = now_ns + RETRY_NS;
    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        for (unsigned r = 0; r < ROOMS; r++) {
            struct room *room = p->peer[i].room[r];
            int e = 1;

            if (room == NULL || room->state != ROOM_ANSWERED)
                continue;
            if (room->process != p->peer[i].process || now_ns >= room->give_up_ns)
                room_free(c, room);
            else
                e = room_answer(c, room);
            if (e < 0)
                return e;
            done += e;
        }
    }
    return done;
}

static bool is_idle(const struct forward_peer *p)
{
    for (unsigned r = 0; r < ROOMS; r++) {
        if (p->room[r] != NULL && p->room[r]->state != ROOM_FREE)
            return false;
    }
    return true;
}

/* The place of this node in the pool, or that of another that has nothing in it. */
static struct forward_peer *find_peer(struct cluster *c, uint16_t node)
{
    struct forward_peer *idle = NULL;

    if (c->engine->forward.pool == NULL)
        c->engine->forward.pool = calloc(1, sizeof *c->engine->forward.pool);
    if (c->engine->forward.pool == NULL)
        return NULL;
    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        struct forward_peer *p = &c->engine->forward.pool->peer[i];

        if (p->node == node)
            return p;
        if (is_idle(p) && (idle == NULL || idle->node != 0))
            idle = p;
    }
    if (idle != NULL)
        idle->node = node;
    return idle;
}

/* The node may not hear of the refusal, and send the block again. So its later blocks must stay out
 * of the log until it has begun again with its oldest one. */
void forward_refused(struct cluster *c, const struct block *b)
{
    struct forward_peer *p;

    if (b->worker != FORWARDED_WORKER || b->late)
        return;
    p = find_peer(c, ((const struct room *)b)->node);
    assert(p != NULL && b->refuse_reason != 0);
    p->has_refusal = true;
    for (unsigned r = 0; r < CLUSTER_FORWARD_WINDOW && p->room[r] != NULL; r++)
        p->room[r]->follows_refusal = true;
}

bool forward_would_overtake(const struct block *b)
{
    return b->worker == FORWARDED_WORKER && ((const struct room *)b)->follows_refusal;
}

static struct room *room_new(void)
{
    struct room *room = calloc(1, sizeof *room);

    if (room != NULL && block_init(&room->block, FORWARDED_WORKER) < 0) {
        free(room);
        return NULL;
    }
    return room;
}

/* NULL: there is none, or no memory for one. */
static struct room *find_room(struct forward_peer *p, bool late)
{
    unsigned end = late ? ROOMS : CLUSTER_FORWARD_WINDOW;

    for (unsigned r = late ? CLUSTER_FORWARD_WINDOW : 0; r < end; r++) {
        if (p->room[r] == NULL)
            p->room[r] = room_new();
        if (p->room[r] == NULL || p->room[r]->state == ROOM_FREE)
            return p->room[r];
    }
    return NULL;
}

static void fill_block(struct block *b, const struct peer_forward_view *v)
{
    assert(b->worker == FORWARDED_WORKER && v->block.header->events == v->head->events);
    block_fill(b, &v->block, v->content);
    b->fence = v->fence;
    b->write.record.payload_bytes = v->head->payload_bytes;
    b->write.payload_crc = v->head->payload_crc;
    memcpy(b->write.record.payload_sha256, v->head->payload_sha256, SHA256_BYTES);
}

/* 1: this block is here already, and will be answered, or is now. */
static int receive_resent(struct cluster *c, struct forward_peer *p, const struct peer_forward *h)
{
    if (p->process != h->process) {
        p->process = h->process; /* answers for the one before have nobody to go to */
        return 0;
    }
    for (unsigned r = 0; r < ROOMS; r++) {
        struct room *room = p->room[r];
        int e;

        if (room == NULL || room->state == ROOM_FREE || room->process != h->process ||
            room->id != h->id)
            continue;
        /* It was refused when this node lost its place, and will come again: the blocks behind it
         * must not overtake it. */
        if (room->block.refuse_reason != 0 && h->place != PEER_PLACE_LATE)
            p->next = 0;
        e = room->state == ROOM_ANSWERED ? room_answer(c, room) : 0;
        return e < 0 ? e : 1;
    }
    return 0;
}

/* Does this block follow the one before, or is it the oldest that waits there? */
static bool is_in_place(const struct cluster *c, struct forward_peer *p,
                        const struct peer_forward *h)
{
    const bool follows =
        p->process == h->process && p->term == c->state.term && p->next != 0 && p->next == h->place;

    if (h->place == PEER_PLACE_LATE) {
        p->next = p->process == h->process ? p->next : 0;
        return true;
    }
    if (h->place == 0 || (h->place & PEER_PLACE_FIRST) != 0)
        p->has_refusal = false;
    if (h->place == 0) /* a build that does not say it */
        return true;
    if (!follows && (h->place & PEER_PLACE_FIRST) == 0)
        return false;
    p->term = c->state.term;
    p->next = peer_place_next(h->place);
    return true;
}

/* One that ends takes no more: what it has in hand would never be all answered. */
static bool takes_blocks(const struct cluster *c)
{
    return c->lead == LEAD_READY && !atomic_load(&c->drain_wanted) && !atomic_load(&c->stop_wanted);
}

int forward_receive(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    struct peer_forward_view v;
    struct forward_peer *p;
    struct room *room;
    bool late;
    int e;

    if (peer_forward_get(&v, from, body, bytes) < 0)
        return -EBADMSG;
    late = v.head->place == PEER_PLACE_LATE;
    p = takes_blocks(c) ? find_peer(c, from) : NULL;
    if (p != NULL && !is_in_place(c, p, v.head))
        return post_again(c, from, v.head);
    e = p != NULL ? receive_resent(c, p, v.head) : 0;
    if (e != 0)
        return e < 0 ? e : 0;
    room = p != NULL ? find_room(p, late) : NULL;
    if (room == NULL && p != NULL && !late)
        p->next = 0;
    if (room == NULL)
        return post_again(c, from, v.head);
    assert(room->state == ROOM_FREE && from != c->config.node);
    fill_block(&room->block, &v);
    assert(room->block.exceptions == 0);
    room->block.exceptions_before = 0;
    room->block.late = late;
    room->block.forward = (struct block_forward){ .arrived_ns = node_now_ns(c) };
    room->state = ROOM_TAKEN;
    room->node = from;
    room->follows_refusal = p->has_refusal && !late;
    room->process = v.head->process;
    room->id = v.head->id;
    *c->engine->arrived_tail = &room->block;
    c->engine->arrived_tail = &room->block.next;
    return 0;
}

uint64_t forward_answer_due_ns(const struct cluster *c)
{
    return c->engine->forward.unsent > 0 ? c->engine->forward.pool->retry_ns : UINT64_MAX;
}
