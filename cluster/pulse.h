/*
 * pulse.h - lets other threads see that the cluster thread is blocked, without waiting for it.
 * docs/design/liveness.md has the rules.
 *
 * Thread: the cluster thread writes struct pulse. Each observer has its own struct pulse_watch.
 */
#ifndef SLUICE_CLUSTER_PULSE_H
#define SLUICE_CLUSTER_PULSE_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/clock.h"

#define PULSE_HUNG_NS     (3 * NS_PER_S)    /* a write hangs, given that other disks work */
#define PULSE_STALLED_NS  (10 * NS_PER_S)   /* the same without any evidence about other nodes */
#define PULSE_LOOK_NS_MAX (200 * NS_PER_MS) /* counted between two looks of an observer */

enum pulse_role {
    PULSE_KEEPS_PRODUCERS, /* for example, because there is no other node */
    PULSE_MEMBER,
    PULSE_DEPOSED, /* a later term has begun, and the node's writes up to then are unfinished */
};

struct pulse {
    _Atomic uint64_t turn_ns;   /* monotonic: the node's last turn */
    _Atomic uint64_t waited_ns; /* for how long no write had finished at that turn */
    _Atomic enum pulse_role role;
};

struct pulse_watch {
    uint64_t turn_ns, looked_ns, blocked_ns;
};

/* Returns for how long the observer has seen the same turn. Time in which the observer did not run
 * either is left out, so a paused or starved process does not look blocked. */
static inline uint64_t pulse_blocked_ns(struct pulse_watch *w, uint64_t turn_ns, uint64_t now_ns)
{
    const uint64_t passed_ns = now_ns - w->looked_ns;

    if (turn_ns != w->turn_ns)
        *w = (struct pulse_watch){ .turn_ns = turn_ns };
    else
        w->blocked_ns += passed_ns < PULSE_LOOK_NS_MAX ? passed_ns : PULSE_LOOK_NS_MAX;
    w->looked_ns = now_ns;
    return w->blocked_ns;
}

/* Looks at the pulse, and returns true if producers should be sent to other nodes. */
static inline bool pulse_dismisses(const struct pulse *p, struct pulse_watch *w, uint64_t now_ns)
{
    const uint64_t blocked_ns = pulse_blocked_ns(w, p->turn_ns, now_ns);
    const enum pulse_role role = p->role;

    if (role == PULSE_DEPOSED)
        return p->waited_ns + blocked_ns >= PULSE_HUNG_NS;
    return role == PULSE_MEMBER && blocked_ns >= PULSE_STALLED_NS;
}

#endif
