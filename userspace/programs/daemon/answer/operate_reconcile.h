/*
 * operate_reconcile.h - lets the members reconcile their orphan files, one after the other.
 *
 * The nodes of a lost region have set aside nearly the same records. So the node with the longest
 * file begins, and reports which other files it has covered. Their owners need not send them.
 *
 * Thread: one of the admin server, which may wait.
 */
#ifndef SLUICE_DAEMON_ANSWER_OPERATE_RECONCILE_H
#define SLUICE_DAEMON_ANSWER_OPERATE_RECONCILE_H

#include "daemon/state/operate.h"

/* Adds the members' reports to ret, and lists the unreachable members there. If a member fails, the
 * operation ends, and the finished members stay finished. Returns 0 or a negative errno. */
int operate_reconcile(struct cluster *c, const char *divert, sluice_v1_ClusterDone *ret,
                      char error[ADMIN_ERROR_BYTES]);

#endif
