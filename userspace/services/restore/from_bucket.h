/*
 * from_bucket.h - the part of a restore that stays in the bucket: the stubs of the packs before the
 * restored directory's own records, and the bucket's other holdings.
 *
 * The functions follow bucket_log_write(). Except for from_bucket_check(), they also accept a
 * struct bucket_log of zeros, for a source that is not a bucket.
 *
 * Thread:  one, which may wait.
 * Errors:  a negative errno. Reading the bucket also leaves a sentence in chain.call.
 */
#ifndef SLUICE_RESTORE_FROM_BUCKET_H
#define SLUICE_RESTORE_FROM_BUCKET_H

#include <jansson.h>

#include "archiver/holdings/holdings.h"
#include "restore/bucket_log.h"

struct from_bucket_result {
    bool is_cleared; /* false: the error is the target's, and has no sentence */
    uint64_t unread; /* the last record of the newest pack that was not read whole, or 0 */
};

/* Removes what an interrupted restore from a bucket has left in the target, except the stubs that
 * this one needs, and writes the other stubs. -EEXIST: a node has been started on the target.
 *
 * The newest packs are read and checked whole, up to check_bytes; UINT64_MAX also insists on frozen
 * ones. Sets *result in every case. */
int from_bucket_stubs(struct bucket_log *b, struct disk *target, uint64_t check_bytes,
                      struct from_bucket_result *result);

/* Notes in the target that the bucket has other objects, which the new cluster is to copy up to
 * this point. *ret_has: it has any. An error is that of writing PLACES_FILE. */
int from_bucket_place(struct bucket_log *b, const char *target, struct holding_point point,
                      bool *ret_has);

typedef void (*from_bucket_fault_fn)(void *arg, int error, const char *why);
/* Reads and checks all of those objects, or those up to a point. `counts` gets the number of each
 * kind that the bucket holds. A bad object goes to on_fault(), and is not an error. */
int from_bucket_check(struct bucket_log *b, const struct holding_point *point, json_t *counts,
                      from_bucket_fault_fn on_fault, void *arg);

#endif
