/*
 * zone_dir.h - the cluster's time zone, for commands that read a data directory, a backup or a
 * bucket without a node. Both functions are a read_dir() of cli/common/times.h.
 */
#ifndef SLUICE_CLI_FILES_ZONE_DIR_H
#define SLUICE_CLI_FILES_ZONE_DIR_H

#include "cli/common/times.h"

/* Finds the setting that is in force at the log's end. */
int zone_dir_read(const struct times_source *source, struct cluster_zone *ret);
/* The same in a child process, for a command that opens a bucket in its own way afterwards: a
 * process can open only one (bucket_dir.h). The caller has no threads yet. */
int zone_dir_read_apart(const struct times_source *source, struct cluster_zone *ret);

#endif
