/*
 * archive_status.h - the tiers and the bucket, for `sluice status` and `sluice archive status`.
 */
#ifndef SLUICE_CLI_ARCHIVE_ARCHIVE_STATUS_H
#define SLUICE_CLI_ARCHIVE_ARCHIVE_STATUS_H

#include "cli/common/cli.h"
#include "cli/print/columns.h"
#include "serve/health/state_json.h"

/* Adds rows of two cells. */
void archive_status_rows(struct columns *t, const sluice_v1_ArchiveStatus *s, bool details);

#endif
