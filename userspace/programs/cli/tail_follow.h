/*
 * tail_follow.h - prints the responses to a tail, and watches the node by its heartbeats.
 *
 * The request always names the position after the last printed event. So if the node is lost or
 * stale, the same request continues the tail at another node of the profile.
 */
#ifndef SLUICE_CLI_TAIL_FOLLOW_H
#define SLUICE_CLI_TAIL_FOLLOW_H

#include "cli/common/cli.h"

/* Prints events until the node ends the tail. Changes r.
 * *ret_in_doubt: a node has warned that a failover may have replaced events.
 * Returns an exit code. */
int tail_follow(const struct cli_options *o, struct admin_request *r, bool *ret_in_doubt);

#endif
