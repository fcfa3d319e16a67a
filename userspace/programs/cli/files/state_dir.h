/*
 * state_dir.h - the state that stands on a log, for commands that read one without a daemon.
 */
#ifndef SLUICE_CLI_FILES_STATE_DIR_H
#define SLUICE_CLI_FILES_STATE_DIR_H

#include "cluster/cluster.h"
#include "config/settings/settings_zone.h"
#include "store/withdrawn.h"

/* This member of backup.json is true if no withdrawal is in force at the backup's last record. */
#define STATE_DIR_NONE_WITHDRAWN "noneWithdrawn"

/* Reads the newest checkpoint beside the log's directory whose index is in this range. The caller
 * frees it. Returns NULL if there is none. */
struct cluster_checkpoint *state_dir_checkpoint(int dir, uint64_t first, uint64_t last);

/* Finds the withdrawals that are in force at the record `last`. Returns 0, or a negative errno of
 * the log's reader; *list then has those up to that record. The caller frees it in both cases. */
int state_dir_withdrawn(const char *log, uint64_t last, struct withdrawn **list);
/* Finds the cluster's time zone at that record. Returns 0 or a negative errno. In a backup, this
 * reads all records, because its note says nothing about settings. */
int state_dir_zone(const char *log, uint64_t last, struct cluster_zone *ret);
/* Is it certain that no withdrawal is in force at that record? */
bool state_dir_has_none_withdrawn(const char *log, uint64_t last);

/* Writes restored.json, which says that no withdrawal is in force at a restored log's last record.
 * Without the file, queries only take longer, so errors are ignored. */
void state_dir_note_restored(int data_dir, uint64_t last, const uint8_t digest[SHA256_BYTES]);

#endif
