/*
 * xdp.h - shared by the parts of `sluice xdp`.
 *
 * xdp.c         the options, and the choice of the command
 * xdp_status.c  `status`
 * xdp_top.c     `top`
 * xdp_policy.c  `policy get|set|promote|discard`
 * xdp_test.c    `policy test`
 * suggest.h     `policy suggest`
 */
#ifndef SLUICE_CLI_XDP_H
#define SLUICE_CLI_XDP_H

#include "cli/common/cli.h"
#include "cli/print/columns.h"
#include "config/settings/settings.h"

struct xdp_options {
    struct cli_options common;
    bool shadow;
    uint64_t interval_ms, count;                  /* of top; count 0: for ever */
    const char *hex, *file, *event, *from, *zone; /* of policy test and suggest; NULL: not given */
};

int xdp_status(const struct xdp_options *o);
int xdp_top(const struct xdp_options *o);
int xdp_policy_get(const struct xdp_options *o);
int xdp_policy_set(const struct xdp_options *o);
int xdp_policy_promote(const struct xdp_options *o);
int xdp_policy_discard(const struct xdp_options *o);
int xdp_policy_test(const struct xdp_options *o);
int xdp_policy_suggest(const struct xdp_options *o);

/* Asks whether there are feeds or tracked producers, whose dropped batches become gaps. */
int xdp_drops_make_gaps(const struct cli_options *node, bool *ret);

#endif
