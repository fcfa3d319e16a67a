/*
 * moderation.c - see moderation.h.
 *
 * A queue is busy after 10 ms with at least 10,000 datagrams a second. Without moderation, a busy
 * ring is read every 50 us. A block collects events within pipeline.block_age_us_max. A request on
 * a connection suspends moderation for 0.1 s. Rings below 4,096 frames, socket buffers below about
 * 4.4 MiB, and sockets with fewer than 512 buffers are not moderated.
 */
#include "ingest/udp/moderation.h"

#include <assert.h>
#include <sys/param.h>

#include "bpf/policy.h"

#define WINDOW_NS       (10 * NS_PER_MS)
#define BUSY_APART_NS   (100 * NS_PER_US) /* between the datagrams of a busy queue, on average */
#define BURST_APART_NS  250u              /* the same for the fastest burst that a rest expects */
#define REST_NS_MIN     (100 * NS_PER_US) /* a shorter rest saves no CPU time */
#define RESTS_PER_BLOCK 4u
/* A rest may use up one such part of a queue's room, or of a rate limit's burst. */
#define ROOM_PARTS 8u

/* The worker applies rate limits when it reads, so a rest's datagrams look like a burst to them. */
void moderation_configure(struct moderation *m, uint32_t moderation_us, const struct policy *p)
{
    uint64_t ns = moderation_us * NS_PER_US;

    if (p->source_interval_ns != 0)
        ns = MIN(ns, p->source_burst_ns / ROOM_PARTS);
    for (unsigned t = 0; t < POLICY_TYPES; t++) {
        if (p->type[t].interval_ns != 0)
            ns = MIN(ns, p->type[t].burst_ns / ROOM_PARTS);
    }
    m->rest_ns_max = ns;
}

void moderation_suspend(struct moderation *m, uint64_t until_ns)
{
    m->suspended_until_ns = MAX(m->suspended_until_ns, until_ns);
    m->active_until_ns = 0;
}

/* A window that includes a long silence is not busy, however large the burst before it was. */
void moderation_count(struct queue_pace *q, uint32_t taken, uint64_t now_ns)
{
    const uint64_t window_ns = now_ns - q->window_began_ns;

    assert(now_ns >= q->window_began_ns);
    q->taken += taken;
    if (window_ns < WINDOW_NS)
        return;
    *q = (struct queue_pace){
        .window_began_ns = now_ns,
        .is_busy = window_ns < 2 * WINDOW_NS && window_ns <= q->taken * BUSY_APART_NS,
    };
}

bool moderation_allows(const struct moderation *m, const struct queue_pace *q, uint64_t now_ns)
{
    return q->is_busy && now_ns >= m->suspended_until_ns;
}

uint64_t moderation_rest_ns(const struct moderation *m, uint64_t capacity)
{
    const uint64_t ns = MIN(m->rest_ns_max, capacity / ROOM_PARTS * BURST_APART_NS);

    return ns >= REST_NS_MIN ? ns : 0;
}

uint64_t moderation_begin_rest(struct moderation *m, const struct queue_pace *q, uint64_t capacity,
                               uint64_t now_ns)
{
    const uint64_t ns = moderation_rest_ns(m, capacity);

    if (ns == 0 || !moderation_allows(m, q, now_ns))
        return 0;
    m->rests++;
    m->active_until_ns = now_ns + RESTS_PER_BLOCK * m->rest_ns_max;
    return now_ns + ns;
}

uint64_t moderation_blocks_apart_ns(const struct moderation *m, uint64_t now_ns)
{
    return now_ns < m->active_until_ns ? RESTS_PER_BLOCK * m->rest_ns_max : 0;
}
