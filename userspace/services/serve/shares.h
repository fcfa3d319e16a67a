/*
 * shares.h - the shares of one named subscription in a listing, and the members that hold them.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_SERVE_SHARES_H
#define SLUICE_SERVE_SHARES_H

#include "proto/admin.pb.h"

#define SHARES_TEXT_BYTES 200u

/* Borrows the entries. A name that is not divided has one share. */
struct shares {
    const sluice_v1_SubscriptionEntry *at;
    uint32_t n;
};

/* Moves *s, which begins as zeros, to the listing's next name. Returns false at the end. */
bool shares_next(struct shares *s, const sluice_v1_SubscriptionEntry *listing, size_t entries);

/* Is the name a consumer group? Fixed consumers may still hold some of its shares. */
bool shares_are_group(struct shares s);
/* Numbers the members from 1, in the order of their lowest shares. Returns the number of the member
 * that holds this share, or 0 if no member does. */
uint32_t shares_member(struct shares s, uint32_t share);
uint32_t shares_count_members(struct shares s);

/* Returns the stuck shares that have the position of this one, if it is the lowest of them, or 0.
 * *ret_failures is the most that one of them has. */
uint64_t shares_stuck_with(struct shares s, uint32_t share, uint32_t *ret_failures);

/* Writes a set that has a bit for each share as "share 3" or "shares 0-3,8". Returns ret. */
const char *shares_text(char ret[SHARES_TEXT_BYTES], uint64_t set);

/* Lets the request for a page ask for lags only if there is time until this monotonic one. */
void shares_ask_lags_until(sluice_v1_SubscriptionsRequest *request, uint64_t until_ns);

#endif
