/*
 * memory_lines.h - the node's memory budget in `sluice status`, as text and as JSON.
 */
#ifndef SLUICE_CLI_PRINT_MEMORY_LINES_H
#define SLUICE_CLI_PRINT_MEMORY_LINES_H

#include <jansson.h>

#include "cli/print/columns.h"
#include "proto/admin.pb.h"

/* Adds nothing if the node has not sent its budget. */
void memory_lines_add(struct columns *t, const sluice_v1_MemoryStatus *m);
json_t *memory_lines_json(const sluice_v1_MemoryStatus *m);

#endif
