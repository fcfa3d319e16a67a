/*
 * log_time.h - the cluster's time, by which a leader dates the log's records.
 *
 * The times of records never go back, and retention counts ages by them. So one wrong clock must
 * not move them. Each node keeps a steady time, which runs with its monotonic clock, and uses its
 * own clock only as long as that is near the steady time.
 *
 * With other members, the steady time follows the median of their clocks and this node's:
 *
 *   - Of an even number of clocks, any time between the two in the middle will do. So of two clocks
 *     that differ, the one that has jumped is overruled.
 *   - Before these two have agreed once, nobody knows which has jumped, and the earlier one counts:
 *     a time that is too early can be made up for, one that is too late cannot.
 *   - A step forward is taken only when the clocks have asked for it for some seconds.
 *
 * A node that is alone believes the clock that it starts with, and one that is set back. After a
 * jump ahead it goes on with the steady time, until the clock is set back or an operator confirms
 * it. It believes by itself a small jump that lasts, and one that catches up with the log.
 *
 * Thread: the node's. Memory: struct cluster.
 */
#ifndef SLUICE_CLUSTER_LOG_TIME_H
#define SLUICE_CLUSTER_LOG_TIME_H

#include "base/clock.h"
#include "cluster/core.h"

#define LOG_TIME_NEAR_NS (2 * NS_PER_S) /* clocks that are no further apart agree */
#define LOG_TIME_ASK_NS  (1 * NS_PER_S) /* so often the other members are asked for theirs */

/* The cluster's time, as Unix time. The log's last record may be later. */
uint64_t log_time_now(struct cluster *c);
/* The time of a record that is appended now. */
uint64_t log_time_next(struct cluster *c);
/* The highest clock among this node's and those of the members that answer. */
uint64_t log_time_latest(const struct cluster *c);

/* Another member has just said what its clock shows. */
void log_time_heard(struct cluster *c, uint16_t node, uint64_t unix_ns);
/* An operator says that this node's clock is right. That counts only if the node is alone. */
void log_time_believe(struct cluster *c);

/* Returns 0. */
int log_time_turn(struct cluster *c, uint64_t now_ns);

#endif
