/*
 * table_status.h - the table's figures, for `sluice status` and `sluice table status`.
 */
#ifndef SLUICE_CLI_TABLE_TABLE_STATUS_H
#define SLUICE_CLI_TABLE_TABLE_STATUS_H

#include "cli/common/cli.h"
#include "cli/print/columns.h"
#include "serve/health/state_json.h"

/* Adds rows of two cells. */
void table_status_rows(struct columns *t, const sluice_v1_TableStatus *s, bool details);

#endif
