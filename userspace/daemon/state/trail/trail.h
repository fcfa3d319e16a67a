/*
 * trail.h - a node's audit trail: writes its notes (base/audit/notes.h) to the log, copies the
 * trail from the log to files, and uploads the finished days.
 *
 * Lines that the log cannot take now are kept in DATA/trail/pending, which has the form of a
 * LOG_TRAIL, and are sent again.
 *
 * Thread:  `sluice-audit`, and `sluice-audit-up` with a bucket. The functions on any but workers
 *          and the cluster thread.
 */
#ifndef SLUICE_DAEMON_STATE_TRAIL_TRAIL_H
#define SLUICE_DAEMON_STATE_TRAIL_TRAIL_H

#include "archive/access.h"
#include "cluster/cluster.h"
#include "serve/admin/admin.h"

struct trail;

/* Borrows its arguments. trail_close() follows in every case. */
int trail_start(struct trail **ret, struct cluster *cluster, struct archive_access *access,
                const char *log_dir);
/* Ends the threads. To be called before cluster_interrupt(). Safe on NULL, like the next one. */
void trail_stop(struct trail *t);
/* Saves the notes that are left, for the next start. */
void trail_close(struct trail *t);

/* May the log lose the records before this index? It waits up to a few seconds for their lines to
 * be copied, and for the finished days to be uploaded. */
bool trail_releases(struct trail *t, uint64_t index);
/* A page as JSON. */
int trail_answer(struct trail *t, const sluice_v1_AuditRequest *request,
                 struct admin_rule_answer *ret, char error[ADMIN_ERROR_BYTES]);

#endif
