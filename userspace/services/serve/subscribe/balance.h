/*
 * balance.h - decides which member of a consumer group should read each share.
 *
 * The log knows only the members that hold or want a share, and each node adds its own members. So
 * all nodes make the same plan once every member has asked for its part. The plan moves as few
 * shares as possible, and the members' parts differ by at most one share.
 *
 * Thread:  any.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_BALANCE_H
#define SLUICE_SERVE_SUBSCRIBE_BALANCE_H

#include "store/state/groups.h"

struct balance {
    const sluice_v1_NamedPosition *first; /* borrowed */
    uint64_t owner[POSITIONS_SHARES_MAX]; /* a session; 0: none, or the share is fixed */
    struct balance_part {
        uint64_t session;
        uint32_t shares;
    } part[POSITIONS_SHARES_MAX];
    uint32_t parts;
};

/* Begins with the present owners. A share's owner is the member that wants it, or else holds it. */
void balance_init(struct balance *b, const sluice_v1_NamedPosition *first);
/* Adds a member of this node, which may already be an owner. */
void balance_add(struct balance *b, uint64_t session);
/* Completes b->owner. */
void balance_divide(struct balance *b);

#endif
