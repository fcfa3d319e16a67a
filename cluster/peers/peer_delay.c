/*
 * peer_delay.c - see peer_delay.h.
 */
#include "cluster/peers/peer_delay.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/param.h>

#include "cluster/peers/peer_internal.h"

#define SLOW_NS           (500 * NS_PER_MS)
#define LOSSY_PERCENT     10u
#define DECAY             0.8            /* of the recent counts, with each sample */
#define WIDE_BYTES_PER_MS 4000u          /* a link that carries more is loaded, not sick */
#define WEIGHT_NS_MAX     (4 * NS_PER_S) /* so one pause of either node is not enough */
#define WELL_NS           (5 * NS_PER_S) /* these three are scores */
#define SICK_NS           (10 * NS_PER_S)
#define SCORE_NS_MAX      (15 * NS_PER_S)

struct peer_delay *peer_delay_of(struct peers *p, uint16_t node)
{
    struct peer_out *o = peers_out(p, node);

    if (o == NULL)
        return NULL;
    o->delay.c = p->c;
    return &o->delay;
}

static bool is_lossy(double lost, double packets)
{
    return lost > 0 && 100 * lost >= LOSSY_PERCENT * packets;
}

void peer_delay_add(struct peer_delay *d, const struct peer_sample *s)
{
    const struct tcp_totals *before = s->connection == d->last.connection ? &d->last.tcp : &s->tcp;
    const uint64_t passed_ns = s->at_ns - d->last.at_ns, weight_ns = MIN(passed_ns, WEIGHT_NS_MAX);
    const uint32_t packets = s->tcp.packets - before->packets;
    const uint32_t lost = MIN((uint32_t)MAX((int32_t)(s->tcp.lost - before->lost), 0), packets);
    const bool is_wide = s->tcp.bytes - before->bytes > WIDE_BYTES_PER_MS * (passed_ns / NS_PER_MS);

    assert(s->at_ns >= d->last.at_ns);
    d->packets = DECAY * d->packets + packets;
    d->lost = DECAY * d->lost + lost;
    if (s->is_busy || is_wide) {
        d->score_ns = 0;
    } else if (s->round_trip_ns >= SLOW_NS || is_lossy(lost, packets)) {
        d->score_ns = MIN(d->score_ns + weight_ns, SCORE_NS_MAX);
        d->round_trip_ns = s->round_trip_ns;
    } else if (!is_lossy(d->lost, d->packets)) { /* a few packets may all arrive by chance */
        d->score_ns -= MIN(d->score_ns, passed_ns);
    }
    d->is_sick = d->score_ns >= (d->is_sick ? WELL_NS : SICK_NS);
    d->last = *s;
    assert(d->lost <= d->packets);
}

void peer_delay_measure(struct peer_delay *d, bool is_busy)
{
    const struct peer_out *o = (void *)((char *)d - offsetof(struct peer_out, delay));
    const uint64_t now_ns = node_now_ns(d->c);

    assert(o->state == OUT_UP && d->called_ns != 0);
    peer_delay_add(d, &(struct peer_sample){ .at_ns = now_ns,
                                             .round_trip_ns = now_ns - d->called_ns,
                                             .is_busy = is_busy,
                                             .connection = o->up_ns,
                                             .tcp = tcp_totals_read(o->link->fd) });
}

static bool is_reported(const struct peer_delay *d, bool lacks_leader)
{
    if (d->score_ns < WELL_NS || node_now_ns(d->c) > d->last.at_ns + PEER_DELAY_NS_MAX)
        return false;
    return d->is_sick || lacks_leader;
}

bool peer_delay_describe(const struct peers *p, bool lacks_leader, char ret[CLUSTER_DELAY_BYTES])
{
    const struct peer_out *worst = NULL;
    char loss[48] = "";

    for (unsigned i = 0; p != NULL && i < PEER_OUT_MAX; i++) {
        const struct peer_out *o = p->out[i];

        if (o != NULL && o->member && is_reported(&o->delay, lacks_leader) &&
            (worst == NULL || o->delay.round_trip_ns > worst->delay.round_trip_ns))
            worst = o;
    }
    if (worst == NULL)
        return false;
    if (100 * worst->delay.lost > worst->delay.packets)
        snprintf(loss, sizeof loss, ", and loses %u %% of its packets",
                 (unsigned)(100 * worst->delay.lost / worst->delay.packets));
    snprintf(ret, CLUSTER_DELAY_BYTES,
             "%sthe link from node %u to node %u takes %llu ms for a round trip%s",
             lacks_leader ? "no leader is heard; " : "", p->c->config.node, worst->known.node,
             worst->delay.round_trip_ns / NS_PER_MS, loss);
    return true;
}
