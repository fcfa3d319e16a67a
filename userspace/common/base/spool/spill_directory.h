/*
 * spill_directory.h - finds a node's spill (ingest/spill/spill.h), which exists only while
 * datagrams wait for a leader.
 */
#ifndef SLUICE_BASE_SPOOL_SPILL_DIRECTORY_H
#define SLUICE_BASE_SPOOL_SPILL_DIRECTORY_H

#include <limits.h>
#include <stdio.h>

#include "base/file.h"

#define SPILL_DIRECTORY "spill" /* in the data directory */

static inline bool spill_directory_exists(const char *data_dir)
{
    char path[PATH_MAX];

    return (size_t)snprintf(path, sizeof path, "%s/" SPILL_DIRECTORY, data_dir) < sizeof path &&
           file_exists(AT_FDCWD, path);
}

#endif
