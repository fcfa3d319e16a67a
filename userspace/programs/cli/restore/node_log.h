/*
 * node_log.h - finds the log of the node that a command has asked, and proves that it is that log.
 *
 * A path proves nothing: the node may have another working directory, or run in a container or on
 * another machine. A directory is accepted if its state file names the node and its cluster, and
 * its hash chain has the digest that the node reports for its newest record. The digest tells the
 * node's directory from an old copy of it, and from a copy on which another node runs.
 */
#ifndef SLUICE_CLI_RESTORE_NODE_LOG_H
#define SLUICE_CLI_RESTORE_NODE_LOG_H

#include <limits.h>

#include "cli/common/cli.h"
#include "cluster/copy/copy.h"
#include "proto/admin.pb.h"

struct node_log {
    sluice_v1_StatusResponse status;
    uint64_t asked_ns; /* Unix time, before the status */
    uint64_t last;     /* the last record that was committed and stored then */
    char path[PATH_MAX];
    struct disk *disk; /* NULL: closed */
};

/* Returns CLI_OK, or an exit code after an error message. */
int node_log_open(struct node_log *n, const struct cli_options *o);
void node_log_close(struct node_log *n);

#endif
