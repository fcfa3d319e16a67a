/*
 * from_bucket.h - the part of a restore that stays in the bucket: the stubs of the packs before the
 * restored directory's own records.
 */
#ifndef SLUICE_CLI_RESTORE_FROM_BUCKET_H
#define SLUICE_CLI_RESTORE_FROM_BUCKET_H

#include <jansson.h>

#include "archiver/holdings/holdings.h"
#include "cli/files/bucket_dir.h"
#include "cli/restore/copy_dir.h"

/* Removes what an interrupted restore from a bucket has left in the target, but for the stubs that
 * this one needs, and writes the others. b may have no chain, if the source is no bucket.
 *
 * The newest packs are read and checked whole, up to check_bytes; UINT64_MAX also insists on frozen
 * ones. *ret_unread is the last record of the newest pack that was not; 0: all were. Returns
 * CLI_OK, or an exit code after an error message. */
int from_bucket_stubs(struct bucket_dir *b, const struct copy_dir *target, uint64_t check_bytes,
                      uint64_t *ret_unread);

/* Notes in the target that the bucket has other objects, which the new cluster is to copy up to
 * this point. *ret_has: it has any. b may have no chain. Returns as above. */
int from_bucket_place(struct bucket_dir *b, const char *target, struct holding_point point,
                      bool *ret_has);
/* Reads and checks all of those, or those up to a point. `counts` gets the number of each kind that
 * the bucket holds. Returns as above, after a message for each bad object. */
int from_bucket_check(struct bucket_dir *b, const struct holding_point *point, json_t *counts);

#endif
