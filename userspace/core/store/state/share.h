/*
 * share.h - limits work that nobody waits for to a share of the time of one processor and of the
 * disk: after each step, it rests long enough to stay within that share.
 */
#ifndef SLUICE_STORE_STATE_SHARE_H
#define SLUICE_STORE_STATE_SHARE_H

#include <stdint.h>

#define STORE_SHARE_PERCENT 25u

struct share {
    uint64_t rests_until_ns; /* monotonic */
};

static inline bool share_rests(const struct share *s, uint64_t now_ns)
{
    return now_ns < s->rests_until_ns;
}

static inline void share_took(struct share *s, uint64_t begun_ns, uint64_t now_ns)
{
    s->rests_until_ns = begun_ns + (now_ns - begun_ns) * 100 / STORE_SHARE_PERCENT;
}

#endif
