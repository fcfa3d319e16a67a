/*
 * operate_joining.h - lets `sluice cluster add` and `replace` wait for as long as the copy takes.
 * It only watches the members' status, so the leader is free for other changes meanwhile.
 *
 * Thread:  one of the admin server, which may wait.
 */
#ifndef SLUICE_DAEMON_ANSWER_OPERATE_JOINING_H
#define SLUICE_DAEMON_ANSWER_OPERATE_JOINING_H

#include "base/clock.h"
#include "cluster/cluster.h"

#define JOINING_PATIENCE_NS (900 * NS_PER_S) /* a command waits so long without progress */

struct joining_watch {
    struct cluster *cluster;
    const _Atomic bool *wanted; /* false: the operator has gone */
    uint64_t until_ns;          /* the copy's progress postpones it */
    uint64_t records;           /* that the new nodes had at the last look */
};

/* Waits while the leader lists a new node of m as joining. Returns -EAGAIN if the request should be
 * sent again. Any other result is final, and sets ret->sentence. was_listed: the leader has said
 * that it lists them. */
int joining_await(struct joining_watch *w, const sluice_v1_MembershipRequest *m, bool was_listed,
                  sluice_v1_NodeReply *ret);

#endif
