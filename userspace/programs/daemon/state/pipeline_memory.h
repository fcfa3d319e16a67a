/*
 * pipeline_memory.h - starts the node's memory budget, and reports it (docs/design/memory.md).
 *
 * Thread:  the main one starts it, before any other thread exists. Any thread may then ask.
 */
#ifndef SLUICE_DAEMON_STATE_PIPELINE_MEMORY_H
#define SLUICE_DAEMON_STATE_PIPELINE_MEMORY_H

#include "config/config.h"
#include "net/status_list.h"

struct pipeline;

/* Lowers the keys of the configuration that do not fit into the node's memory. */
void pipeline_memory_start(struct config *c);
/* Reads the limits again, and passes a change on to the budget. The main thread calls this once a
 * second, with the configuration that pipeline_memory_start() has lowered. */
void pipeline_memory_follow(const struct config *c);
/* Adds the budget to the status, and a note for each problem with memory. */
void pipeline_memory_status(const struct pipeline *p, struct status_list *list);

#endif
