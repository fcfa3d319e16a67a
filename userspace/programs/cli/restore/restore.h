/*
 * restore.h - `sluice restore --verify` from a bucket, into a directory that goes with the process.
 */
#ifndef SLUICE_CLI_RESTORE_RESTORE_H
#define SLUICE_CLI_RESTORE_RESTORE_H

#include <jansson.h>

#include "cluster/copy/copy.h"

struct pack_visitor;

struct rehearsal {
    struct log_copied copied; /* its first record is the bucket's */
    json_t *counts;           /* by the names of holdings.h; may be NULL. The caller releases it */
    uint64_t frozen;          /* packs of which only the end was read */
    bool is_restorable;       /* the drill's verdict */
    uint64_t end;             /* the bucket's last record */
    json_t *holes;            /* of bucket_dir_holes(). The caller releases it */
};

/* config may be NULL. The visitor sees all records that are read, on several threads at once.
 * Returns CLI_OK, or an exit code after an error message. Sets *ret in every case. */
int restore_rehearse(const char *url, const char *config, const struct pack_visitor *visitor,
                     struct rehearsal *ret);

#endif
