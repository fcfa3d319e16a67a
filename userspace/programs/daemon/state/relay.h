/*
 * relay.h - a process of its own that writes the node's lines to stderr, so that the node never
 * waits for whoever reads them.
 *
 * stderr may be a pipe that nobody empties, a terminal that is stopped, or a file on a file system
 * that hangs. O_NONBLOCK would not do: it belongs to the open file, which others share, and files
 * ignore it. So stderr and stdout become a pipe of the node's own, into which nothing ever blocks,
 * the lines of libraries and of assert() included. Its other end is read by this process, which may
 * hang: the node then goes on, and can end, restart, and open its files again.
 *
 *   report.h, libraries -> pipe (RELAY_BYTES) -> the relay -> stderr as it was at the start
 *
 * What finds the pipe full is lost and counted. The relay says how much that was where it is
 * missing, once it can write again; `sluice status` says so, too.
 *
 * Thread:  main, before any other is started (fork()); relay_flush() and relay_lost() any.
 * Memory:  a page that both share, and a copy of the daemon's as it is at the start.
 * Errors:  without a relay (fork() may be refused) lines are written as they are: with waiting.
 */
#ifndef SLUICE_DAEMON_STATE_RELAY_H
#define SLUICE_DAEMON_STATE_RELAY_H

#include <stdint.h>

#define RELAY_BYTES (256u << 10)

/* After report_init(). Returns 0 or a negative errno: then all is as it was. */
int relay_start(void);

/* Waits until all that was said so far has been written, or nothing has been for a second. For the
 * last words before an exit. A signal handler may call it. */
void relay_flush(void);

/* relay_flush(), then the process ends; what is said from then on is lost. */
void relay_stop(void);

/* Lines that could not be written since the start. */
uint64_t relay_lost(void);

#endif
