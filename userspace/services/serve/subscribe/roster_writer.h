/*
 * roster_writer.h - the thread that writes the entries of a node's roster (roster.h) to the log.
 *
 * Thread:  its own, which sleeps while the node has no members of consumer groups.
 * Memory:  a copy of the named positions.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_ROSTER_WRITER_H
#define SLUICE_SERVE_SUBSCRIBE_ROSTER_WRITER_H

#include "serve/subscribe/holds.h"
#include "serve/subscribe/roster.h"

struct roster_writer;

/* Starts the thread, and lends its roster until the stop. 0 or a negative errno. */
int roster_writer_start(struct roster_writer **ret, struct roster **ret_roster,
                        const struct holds_config *config);
/* Writes the last commits, if the leader answers within two seconds, and ends the thread. The
 * caller has removed all members. Safe on NULL. */
void roster_writer_stop(struct roster_writer *w);

#endif
