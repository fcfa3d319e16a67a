/*
 * log_owner.h - reads to which node a log belongs. It changes nothing, so that node may be running.
 */
#ifndef SLUICE_CLUSTER_COPY_LOG_OWNER_H
#define SLUICE_CLUSTER_COPY_LOG_OWNER_H

#include "cluster/log/state.h"

/* Reads the file `state` in the log's directory. Returns 0 or a negative errno. */
int log_owner_read(const char *log_dir, struct node_state *ret);

#endif
