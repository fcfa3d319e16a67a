/*
 * send_rollback.h - counts the events whose receipts a forced failover or a restore may have
 * undone, and warns of them on stderr.
 *
 * Both begin a new epoch. A failover keeps what both regions had, and a restore may not.
 *
 * Thread:  the caller's. Nothing is allocated.
 */
#ifndef SLUICE_CLI_SEND_ROLLBACK_H
#define SLUICE_CLI_SEND_ROLLBACK_H

#include <stdint.h>

struct sluice_receipt;

/* Begins with zeros, except for the first member. */
struct send_rollback {
    bool may_lack_ids; /* so a second run may double events */
    uint64_t epoch;
    uint64_t in_one_region;   /* events with a receipt of this epoch */
    uint64_t in_both_regions; /* events with a receipt since the last restore */
    uint64_t at_risk;
};

/* Notes the epoch of the connection's Welcome: for a receipt that has none because it has only
 * duplicates, and at the end of a run that may have been idle since its last receipt. */
void send_rollback_welcome(struct send_rollback *b, uint64_t epoch);
/* Notes a receipt for `stored` events, new ones or duplicates. */
void send_rollback_receipt(struct send_rollback *b, const struct sluice_receipt *r,
                           uint64_t stored);

#endif
