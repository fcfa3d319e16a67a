/*
 * reach.h - chooses among the nodes of a profile.
 *
 * All nodes are probed at once, so a silent region delays a command only briefly. A probe changes
 * nothing. The command's own requests then go to the chosen node, until the command asks for
 * another one.
 *
 * Thread:  one caller. Each probe has a thread, which may wait until the process ends.
 * Errors:  CLI_OK, or an exit code after an error message. Without a profile, nothing is done.
 */
#ifndef SLUICE_CLI_COMMON_REACH_H
#define SLUICE_CLI_COMMON_REACH_H

#include "cli/common/options.h"
#include "proto/wire.pb.h"

/* Limits the choice to one region. Call it before the first request. */
void reach_only_region(uint32_t region);
/* Fills in the files that no option has given. */
int reach_tls(const struct cli_options *o, struct tls_files *tls);
/* Replaces the profile in o by a node's address and the files for TLS, or by its socket. */
int reach_admin(struct cli_options *o);
/* After reach_admin(): was there more than one node to choose from? */
bool reach_has_others(void);
/* Probes the nodes again, and chooses the best one for later requests. */
int reach_again(const struct cli_options *o);
/* Chooses a node that a recent probe has shown to be better for a reader than its own. If there is
 * none, it starts probes for the next call, and returns false. It never waits. */
bool reach_better(const sluice_v1_Freshness *own);
/* For producers: lists the nodes in *addresses, those that answer first, and fills in tls. If the
 * command's option of this name was given, *addresses stays, and $SLUICE_PROFILE is ignored. */
int reach_ingest(const struct cli_options *o, const char *option, const char **addresses,
                 struct tls_files *tls);

#endif
