/*
 * backup_aside.h - keeps events in a backup that the cluster's log does not have after a failover.
 *
 *   DIR/cut-EPOCH-INDEX/  the whole backup as it was before a run replaced its last records, up to
 *                         that one, with the cluster's. It shares the full segments and the packs
 *                         with DIR/log by hard links, and is a backup of its own.
 *   DIR/orphans/          the node's orphan files (cluster/failover/orphan.h)
 *
 * Each gets its name only when it is complete and durable. No command removes one.
 *
 * Errors:  CLI_OK, or an exit code after an error message.
 */
#ifndef SLUICE_CLI_RESTORE_BACKUP_ASIDE_H
#define SLUICE_CLI_RESTORE_BACKUP_ASIDE_H

#include "cli/restore/copy_dir.h"

#define BACKUP_ASIDE_NAME_BYTES 48u

/* Makes DIR/cut-EPOCH-INDEX, unless an earlier run has made it, and returns that name. */
int backup_aside_keep(const struct copy_dir *d, uint64_t epoch, uint64_t index,
                      char ret_name[BACKUP_ASIDE_NAME_BYTES]);
/* Copies the orphan files of the node's data directory that are not reconciled yet. */
int backup_aside_orphans(const struct copy_dir *d, const char *data_dir, bool is_encrypted);

#endif
