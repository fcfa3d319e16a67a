/*
 * tail_group.h - `sluice tail --group`: prints events as a member of a consumer group.
 *
 * Only the ingest port serves groups, so this tail reads through libsluice. It commits a batch
 * after stdout has taken all of its lines.
 *
 * Thread:  the library's thread prints, while the caller waits for a signal.
 */
#ifndef SLUICE_CLI_TAIL_GROUP_H
#define SLUICE_CLI_TAIL_GROUP_H

#include "cli/query/query.h"

struct tail_group_options {
    const char *name; /* NULL: the tail is no member */
    const char *token_file, *member_name;
    uint32_t shares, stall_s;
    bool insecure_token;
};

/* Refuses options that do not go with --group, or that need it. Returns an exit code. */
int tail_group_check(const struct tail_group_options *g, const struct cli_options *o);
/* from: the value of --from, or NULL. Returns an exit code. */
int tail_group_run(const struct tail_group_options *g, struct query_options *q, const char *from);

#endif
