/*
 * send_rollback.c - notices a new epoch during one run.
 */
#include "cli/send/send_rollback.h"

#include <inttypes.h>

#include "cli/send/send_tcp.h"
#include "client/sluice.h"
#include "cluster/log/epoch.h"

static void epoch_enter(struct send_rollback *b, uint64_t epoch)
{
    if (b->epoch == 0) /* the Welcome of an early release names none */
        b->epoch = epoch;
    if (epoch == 0 || epoch == b->epoch)
        return;
    const bool is_restored = epoch_restore_between(epoch, b->epoch);
    const uint64_t events = b->in_one_region + (is_restored ? b->in_both_regions : 0);

    b->epoch = epoch;
    b->at_risk += events;
    b->in_one_region = 0;
    b->in_both_regions = is_restored ? 0 : b->in_both_regions;
    if (events > 0)
        send_error(0,
                   "warning: %s, and may lack up to %" PRIu64 " events that had a receipt: send "
                   "all of the input again. %s",
                   is_restored ? "the cluster was restored from a backup"
                               : "the other region has taken over",
                   events,
                   b->may_lack_ids ? "Events without ids of their own would be stored twice, so "
                                     "first withdraw this load if it has any"
                                   : "Those that are still stored count as duplicates");
}

/* A connection to a standby outlives a failover, so its Welcome may be out of date. */
void send_rollback_welcome(struct send_rollback *b, uint64_t epoch)
{
    if (epoch > b->epoch || epoch_restore_between(epoch, b->epoch))
        epoch_enter(b, epoch);
}

void send_rollback_receipt(struct send_rollback *b, const struct sluice_receipt *r, uint64_t stored)
{
    if (stored == 0)
        return;
    epoch_enter(b, r->epoch);
    *(r->durability == SLUICE_REGION ? &b->in_both_regions : &b->in_one_region) += stored;
}

void send_tcp_skipped_add(struct send_tcp *t, uint64_t events)
{
    const struct sluice_receipt earlier = { .durability = SLUICE_QUORUM };
    const uint64_t welcome_epoch = send_tcp_epoch(t); /* progress of another epoch is ignored */

    pthread_mutex_lock(&t->mutex);
    send_rollback_welcome(&t->rollback, welcome_epoch);
    send_rollback_receipt(&t->rollback, &earlier, events);
    pthread_mutex_unlock(&t->mutex);
}
