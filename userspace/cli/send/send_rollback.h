/*
 * send_rollback.h - counts the events whose receipts a forced failover or a restore may have undone.
 *
 * Both begin a new epoch. A failover keeps what both regions had, and a restore may not.
 *
 * Thread:  the caller's. Nothing is allocated.
 */
#ifndef SLUICE_CLI_SEND_ROLLBACK_H
#define SLUICE_CLI_SEND_ROLLBACK_H

#include <stdint.h>

struct sluice_receipt;

/* Begins with zeros. */
struct send_rollback {
    uint64_t epoch;
    uint64_t in_one_region;   /* events with a receipt of this epoch */
    uint64_t in_both_regions; /* events with a receipt since the last restore */
};

/* Notes a receipt for `stored` events, new ones or duplicates. A receipt for nothing but duplicates
 * has no epoch, so that of the connection's Welcome is used. Returns how many earlier events are
 * now at risk, and warns of them on stderr. */
uint64_t send_rollback_note(struct send_rollback *b, const struct sluice_receipt *r,
                            uint64_t welcome_epoch, uint64_t stored);

#endif
