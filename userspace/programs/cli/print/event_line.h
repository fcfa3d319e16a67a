/*
 * event_line.h - prints one event of the daemon's answer in the format that the options ask for.
 */
#ifndef SLUICE_CLI_PRINT_EVENT_LINE_H
#define SLUICE_CLI_PRINT_EVENT_LINE_H

#include "net/admin_frame.h"

/* Returns CLI_OK, or an exit code after an error message on stderr. */
int event_line_print(const struct admin_response *response, bool json);
/* The same for an event with its enrichment. Returns 0 or a negative errno. */
int event_line_put(const uint8_t *event, size_t bytes, bool json);

#endif
