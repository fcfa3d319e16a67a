/*
 * operate_blocked.h - responses of a node whose cluster thread is blocked.
 *
 * Thread:  any but the cluster thread.
 */
#ifndef SLUICE_DAEMON_ANSWER_OPERATE_BLOCKED_H
#define SLUICE_DAEMON_ANSWER_OPERATE_BLOCKED_H

#include "daemon/state/operate.h"

/* As cluster_status(), but gives the last known status instead of waiting for a blocked thread. */
void pipeline_recent_status(struct pipeline *p, struct cluster_status *ret);
/* Returns 0 when the cluster thread responds, or -EAGAIN and the reason after PULSE_STALLED_NS.
 * Without this limit, abandoned requests would occupy all threads while a disk hangs. A thread that
 * serves probes is impatient already, and gets the refusal without that wait. */
int pipeline_await_unblocked(struct pipeline *p, char error[ADMIN_ERROR_BYTES]);
/* If the cluster thread is blocked, replaces ret by a response that says so, and returns true.
 * Call cluster_set_impatient() first. */
bool pipeline_answer_blocked(struct pipeline *p, sluice_v1_ClusterStatusResponse *ret);

#endif
