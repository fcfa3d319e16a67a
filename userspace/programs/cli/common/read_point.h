/*
 * read_point.h - --barrier and --max-lag-s, for commands that read what was committed. See
 * read_point.c.
 */
#ifndef SLUICE_CLI_COMMON_READ_POINT_H
#define SLUICE_CLI_COMMON_READ_POINT_H

#include "cli/common/cli.h"

extern const struct flag read_point_flags[];

/* To be called before any read. Returns CLI_OK, or an exit code after an error message on
 * stderr. */
int read_point(const struct cli_options *o);

/* As cli_status(), but it gives a restarted member some seconds to have its log confirmed by a
 * leader. The caller has to look at ret->unconfirmed. */
int read_point_status(const struct cli_options *o, sluice_v1_StatusResponse *ret);

/* Is the node so far behind that it refuses queries of the present? */
bool read_point_is_stale(const sluice_v1_StatusResponse *s);

/* Says on stderr if the node's replicated state may be old. */
void read_point_note(const sluice_v1_StatusResponse *s);
/* The same, but it asks for the status, and returns an exit code. Call it before the read. */
int read_point_ask_and_note(const struct cli_options *o);

#endif
