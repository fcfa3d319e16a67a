/*
 * operate_blocked.h - the cluster's status at a node whose cluster thread is blocked.
 *
 * Thread:  an operation's or a task's, after cluster_set_impatient().
 */
#ifndef SLUICE_DAEMON_ANSWER_OPERATE_BLOCKED_H
#define SLUICE_DAEMON_ANSWER_OPERATE_BLOCKED_H

#include "daemon/state/operate.h"

/* If the cluster thread is blocked, replaces ret by a response that says so, and returns true. */
bool pipeline_answer_blocked(struct pipeline *p, sluice_v1_ClusterStatusResponse *ret);

#endif
