/*
 * refusal_table.h - a node's latest refusals as a table, for `sluice ledger` and `sluice top`.
 */
#ifndef SLUICE_CLI_PRINT_REFUSAL_TABLE_H
#define SLUICE_CLI_PRINT_REFUSAL_TABLE_H

#include "cli/print/columns.h"
#include "proto/admin.pb.h"

/* Begins the table, and fills in its heading and the newest rows. */
void refusal_table(struct columns *t, const sluice_v1_LedgerResponse *l, unsigned rows_max);

#endif
