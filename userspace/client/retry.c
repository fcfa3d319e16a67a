/*
 * retry.c - requests that the server cannot take now, to be sent again later.
 *
 * A batch is sent again whole, with the same bytes, and the server answers events that it already
 * has as duplicates. For those the first answer counts, which is kept beside the request. Events
 * without an id could not be recognised, so a batch with such events is not sent again if any of
 * them may have been stored.
 *
 * Thread:  the client's.
 * Memory:  40 bytes for each event of a batch that was decided in part, until it is answered.
 * Limits:  options.retry_ms_max, from when the batch was first sent.
 */
#include "client/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "proto/wire.pb.h"

#define PAUSE_MS_MIN 10u
/* A server that takes nothing for so long is left: one without a leader, since an election takes
 * less; and one that does not reach the other region, which may have taken over meanwhile. */
#define STRAY_MS_MAX 1000u
#define ALONE_MS_MAX 5000u

static_assert(sizeof(struct sluice_outcome) == 40 || sizeof(void *) != 8, "as said above");

static bool comes_again(const struct sluice_client *c, uint32_t reason)
{
    if (c->options.retry_transient && sluice_reason_is_transient(reason))
        return true;
    return reason == sluice_v1_Reason_NOT_LEADER || reason == sluice_v1_Reason_OVERLOADED ||
           reason == sluice_v1_Reason_STOPPING || reason == sluice_v1_Reason_REGION_UNREACHABLE ||
           reason == sluice_v1_Reason_PAUSED || reason == sluice_v1_Reason_SENDER_RATE_LIMITED;
}

/* After these reasons, the event may be in the log all the same: it was not durable enough in time,
 * or the next leader has committed it. */
static bool may_be_taken(uint32_t reason)
{
    return reason == sluice_v1_Reason_NOT_LEADER || reason == sluice_v1_Reason_REGION_UNREACHABLE;
}

/* Earlier decisions stay. But the last answer gives the event's place, because a failover may have
 * changed it, and a refused event may have been stored since. */
static void recall(const struct sluice_client *c, struct sluice_outcome *now,
                   const struct sluice_outcome *before)
{
    if (comes_again(c, before->reason))
        return;
    if (now->index == 0)
        *now = *before;
    else if (before->index > 0)
        now->reason = before->reason;
}

/* Returns how many events have to be sent again. *ret_may: is that allowed? */
static uint32_t merge(struct sluice_client *c, const struct request *r, bool *ret_may)
{
    uint32_t n = 0;

    *ret_may = true;
    for (uint32_t i = 0; i < r->events; i++) {
        if (r->kept)
            recall(c, &c->outcome[i], &r->kept[i]);
        n += comes_again(c, c->outcome[i].reason);
        *ret_may &=
            c->outcome[i].id == NULL && !(r->nameless && may_be_taken(c->outcome[i].reason));
    }
    return n;
}

/* Some events of a batch may have been decided before. The lowest durability counts for all. */
uint32_t retry_durability(const struct request *r, uint32_t durability)
{
    uint32_t before = r->durability;

    if (before == 0 || durability == 0)
        return before | durability;
    if (before == sluice_v1_Durability_DEGRADED || durability == sluice_v1_Durability_DEGRADED)
        return sluice_v1_Durability_DEGRADED;
    return before < durability ? before : durability;
}

bool retry_later(struct sluice_client *c, struct request *r, uint32_t durability)
{
    uint64_t now_ns = clock_monotonic_ns(),
             again_ns = now_ns + client_pause_ns(c, PAUSE_MS_MIN, r->retries);
    bool may;
    uint32_t n = merge(c, r, &may);

    assert(r->attempts > 0);
    pthread_mutex_lock(&c->mutex);
    uint64_t end_ns = c->options.retry_ms_max == SLUICE_RETRY_FOREVER
                          ? UINT64_MAX
                          : r->first_sent_ns + c->options.retry_ms_max * NS_PER_MS;
    bool late = c->no_retries || now_ns >= end_ns;

    pthread_mutex_unlock(&c->mutex);
    if (n == 0 || !may || late)
        return false;
    if (n < r->events && !r->kept) {
        r->kept = malloc(r->events * sizeof(*r->kept));
        if (!r->kept)
            return false; /* it is reported as it is */
    }
    if (r->kept)
        memcpy(r->kept, c->outcome, r->events * sizeof(*r->kept));
    r->durability = retry_durability(r, durability);
    r->retries++;
    client_put_off(c, r, again_ns < end_ns ? again_ns : end_ns); /* the last time at the end */
    return true;
}

void retry_stray(struct sluice_client *c, const struct request *r)
{
    struct connection *conn = &c->connection;
    uint64_t now_ns = clock_monotonic_ns();
    uint64_t borne_ns = ALONE_MS_MAX * NS_PER_MS;
    uint32_t without_leader = 0, alone = 0;

    for (uint32_t i = 0; i < r->events; i++) {
        without_leader += c->outcome[i].reason == sluice_v1_Reason_NOT_LEADER;
        alone += c->outcome[i].reason == sluice_v1_Reason_REGION_UNREACHABLE;
    }
    if (without_leader + alone < r->events) {
        c->stray_ns = 0;
        return;
    }
    if (c->stray_ns == 0)
        c->stray_ns = r->sent_ns;
    if (without_leader)
        borne_ns = STRAY_MS_MAX * NS_PER_MS;
    if (!address_has_others(c) || conn->leave_ns != 0 || now_ns - c->stray_ns < borne_ns)
        return;
    conn->leave_ns = now_ns + borne_ns;
    client_say(c, 0,
               without_leader ? "%s: commits nothing: it has no leader, or a stalled disk or link "
                                "(`sluice status` there says which)"
                              : "%s: does not reach the other region",
               conn->peer);
}

void sluice_recall_if(struct sluice_client *c, bool (*is_stale)(void *arg, void *user))
{
    c->is_stale = is_stale;
}

void sluice_retry_on(struct sluice_client *c)
{
    pthread_mutex_lock(&c->mutex);
    c->options.retry_ms_max = SLUICE_RETRY_FOREVER;
    pthread_mutex_unlock(&c->mutex);
}
