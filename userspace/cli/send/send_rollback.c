/*
 * send_rollback.c - notices a new epoch in the receipts of one run.
 */
#include "cli/send/send_rollback.h"

#include <inttypes.h>

#include "cli/send/send.h"
#include "client/sluice.h"
#include "cluster/log/epoch.h"

/* A connection to a standby outlives a failover, so its Welcome may be out of date. */
static uint64_t epoch_of(const struct send_rollback *b, const struct sluice_receipt *r,
                         uint64_t welcome_epoch)
{
    if (r->epoch != 0)
        return r->epoch;
    const bool is_news = welcome_epoch > b->epoch ||
                         (welcome_epoch != 0 && epoch_restore_between(welcome_epoch, b->epoch));

    return is_news ? welcome_epoch : b->epoch;
}

uint64_t send_rollback_note(struct send_rollback *b, const struct sluice_receipt *r,
                            uint64_t welcome_epoch, uint64_t stored)
{
    if (stored == 0)
        return 0;
    const uint64_t epoch = epoch_of(b, r, welcome_epoch);
    const bool is_restored = epoch_restore_between(epoch, b->epoch);
    uint64_t at_risk = 0;

    if (b->epoch != 0 && epoch != b->epoch) {
        at_risk = b->in_one_region + (is_restored ? b->in_both_regions : 0);
        b->in_one_region = 0;
        b->in_both_regions = is_restored ? 0 : b->in_both_regions;
    }
    b->epoch = epoch;
    *(r->durability == SLUICE_REGION ? &b->in_both_regions : &b->in_one_region) += stored;
    if (at_risk > 0)
        send_error(0,
                   "warning: %s, and may lack up to %" PRIu64 " events that had a receipt: send "
                   "the input again, and those that are still stored count as duplicates",
                   is_restored ? "the cluster was restored from a backup"
                               : "the other region has taken over",
                   at_risk);
    return at_risk;
}
