/*
 * site.h - where a cluster's table is, and what any of its nodes may do there.
 *
 * A request for a rebuild is the object NAME/rebuild-CLUSTER, which the writer removes when it is
 * done. So any node can take the request, and it outlasts the writer.
 *
 * A data file with rows of a lost pack may be their last copy. So it is copied to NAME/lost/ before
 * it leaves the table, and nothing removes it from there.
 *
 * A directory that is not mounted looks empty. So each node notes where it has seen a table, in the
 * file `table-location` of its data directory. That is one line, which begins with its version:
 *
 *   1 URL/NAME
 *
 * Thread:  any that may wait.
 * Errors:  those of bucket.h. Questions are answered with 1 or 0.
 */
#ifndef SLUICE_TABLE_SITE_H
#define SLUICE_TABLE_SITE_H

#include "config/config.h"
#include "query/follow/source.h"
#include "table/iceberg/iceberg.h"

#define SITE_PROBLEM_BYTES 768u

struct site {
    const struct config_table *table;
    struct bucket *bucket;
    const char *owner; /* the cluster's id, as text */
    const struct record_source *log;
    const _Atomic bool *stop; /* ends the wait for the bucket; may be NULL */
    struct claims *claims;    /* only a writer needs these two */
    uint16_t node;
    struct parts *parts; /* of the log; only a table with cancels or corrections needs them */
};

int site_open_table(struct iceberg **ret, const struct site *site, char why[BUCKET_WHY_BYTES]);
/* Has this version gone, or is there a newer one? This costs less than a load. */
int site_has_changed(const struct site *site, struct bucket_call *c, uint64_t version);
/* Does version-hint.text, which some readers go by, name this version or a later one? */
int site_has_hint(const struct site *site, struct bucket_call *c, uint64_t version);

int site_request_rebuild(const struct site *site, struct bucket_call *c);
int site_has_request(const struct site *site, struct bucket_call *c);
[[nodiscard]] int site_remove_request(const struct site *site, struct bucket_call *c);

/* Copies a data file to NAME/lost/, unless it is there already, or is missing itself. */
int site_keep_file(const struct site *site, struct bucket_call *c, const char *name);

bool site_is_remembered(const struct site *site, const char *data_dir);
int site_remember(const struct site *site, const char *data_dir);

/* These return an error, and put its sentence into the call. */
int site_fail_vanished(struct bucket_call *c, const char *location);
int site_fail_superseded(struct bucket_call *c, uint64_t writer_epoch);

/* The sentence for an error of progress_load(), with the way out. */
void site_explain(char ret[SITE_PROBLEM_BYTES], int error, const char *why);

#endif
