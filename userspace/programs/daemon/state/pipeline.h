/*
 * pipeline.h - the whole node: builds the threads and rings of pipeline.c's map, starts and stops
 * them.
 */
#ifndef SLUICE_DAEMON_STATE_PIPELINE_H
#define SLUICE_DAEMON_STATE_PIPELINE_H

#include "config/config.h"

struct pipeline;

#define PIPELINE_ERROR_BYTES 1536u

/* Recovers the log, opens the sockets, starts the threads. On error everything is undone and a
 * sentence says what went wrong. io_reason says for the status why the process has its io_engine.
 * Borrows both until pipeline_stop(). */
int pipeline_start(struct pipeline **ret, const struct config *config, const char *io_reason,
                   char error[PIPELINE_ERROR_BYTES]);

/* Reads certificates, keys and tokens again; what is refused is said in the log and in status. */
void pipeline_reload(struct pipeline *p);

/* Stops taking, answers what was taken, and refuses what cannot be committed now; writes ledger and
 * mark, ends the threads. Blocks for as long as the disk needs, and for clients at most
 * ingest.tcp.output_s_max. */
void pipeline_stop(struct pipeline *p);
/* The same, but leaves the UDP sockets and XDP links to the next process if it can. */
void pipeline_stop_for_restart(struct pipeline *p);

#endif
