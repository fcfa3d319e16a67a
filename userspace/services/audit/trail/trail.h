/*
 * trail.h - a node's audit trail: writes its notes (base/audit/notes.h) to the log, copies the
 * trail from the log to files, and uploads the finished days.
 *
 * Lines that the log cannot take now are kept in DATA/trail/pending, which has the form of a
 * LOG_TRAIL, and are sent again.
 *
 * Thread:  the job `audit`, and `audit-up` with a bucket. The functions on any but workers
 *          and the cluster thread.
 */
#ifndef SLUICE_AUDIT_TRAIL_TRAIL_H
#define SLUICE_AUDIT_TRAIL_TRAIL_H

#include "archive/access.h"
#include "audit/trail/share.h"
#include "proto/admin.pb.h"
#include "query/follow/committed.h"
#include "query/follow/consumer.h"

struct trail;

struct trail_config {
    struct cluster *cluster;
    struct store *store;
    struct archive_access *access;
    struct consumers *consumers;
    struct trail_share *share; /* from which the cluster answers */
    const char *log_dir;
};

/* Borrows what the configuration points to. trail_close() follows in every case. */
int trail_start(struct trail **ret, const struct trail_config *config);
/* Ends the jobs. To be called before cluster_interrupt(). Safe on NULL, like the next one. */
void trail_stop(struct trail *t);
/* Saves the notes that are left, for the next start. */
void trail_close(struct trail *t);

/* Makes a page, which the caller releases. */
int trail_answer(struct trail *t, const sluice_v1_AuditRequest *request, json_t **ret,
                 char why[BUCKET_WHY_BYTES]);

#endif
