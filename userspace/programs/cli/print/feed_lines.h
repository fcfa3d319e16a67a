/*
 * feed_lines.h - the lines of a node's multicast feeds, for `sluice status` and `sluice top`.
 */
#ifndef SLUICE_CLI_PRINT_FEED_LINES_H
#define SLUICE_CLI_PRINT_FEED_LINES_H

#include <jansson.h>
#include <stdio.h>

#include "proto/admin.pb.h"

/* Prints an empty line and a table, or nothing if the node has no feeds. */
void feed_lines_print(const sluice_v1_StatusResponse *s, FILE *out);
json_t *feed_lines_json(const sluice_v1_StatusResponse *s);

#endif
