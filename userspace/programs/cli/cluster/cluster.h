/*
 * cluster.h - shared by the parts of `sluice cluster`.
 *
 * cluster.c         the options, and the choice of the command
 * cluster_status.c  the output of `status` and `members`
 * cluster_region.c  the regions in `status`, and `switchover`
 * cluster_change.c  `init`, `add`, `remove`, `replace`, `transfer`, `upgrade finish`
 * cluster_stop.c    `ok-to-stop`: may a node be stopped now?
 * cluster_upgrade.c `upgrade`: the next step
 * cluster_recovery.c  `failover`, `rejoin`, `orphans`, `reconcile`, `pause`, `resume`
 * cluster_manifest.c  `manifest`: the losses of a failover, signed
 */
#ifndef SLUICE_CLI_CLUSTER_H
#define SLUICE_CLI_CLUSTER_H

#include "cli/common/cli.h"
#include "serve/cluster/state.h"

struct cluster_options {
    struct cli_options common;
    bool standby, yes, dead, dry_run, force, back;
    uint32_t to;          /* a region, 0: not given */
    const char *manifest; /* a file to create; NULL: none */
    const char *from;     /* a data directory with a copied log; NULL: none */
    const char *divert;   /* as in schema/misread.h; NULL: none */
};

int cluster_show_status(const struct cluster_options *o);
int cluster_show_members(const struct cluster_options *o);
int cluster_init(const struct cluster_options *o);
int cluster_add(const struct cluster_options *o);
[[nodiscard]] int cluster_remove(const struct cluster_options *o);
[[nodiscard]] int cluster_replace(const struct cluster_options *o);
int cluster_transfer(const struct cluster_options *o);
int cluster_switchover(const struct cluster_options *o);
int cluster_failover(const struct cluster_options *o);
int cluster_rejoin(const struct cluster_options *o);
int cluster_orphans(const struct cluster_options *o);
int cluster_reconcile(const struct cluster_options *o);
int cluster_manifest(const struct cluster_options *o);
int cluster_pause(const struct cluster_options *o);
int cluster_resume(const struct cluster_options *o);
int cluster_guide_upgrade(const struct cluster_options *o);
[[nodiscard]] int cluster_upgrade_finish(const struct cluster_options *o);
int cluster_ok_to_stop(const struct cluster_options *o);

/* Fetches the status, and adds a sentence to `waits` for each reason not to stop that member now;
 * with node 0, not to stop any. Returns an exit code. */
int cluster_find_waits(const struct cluster_options *o, sluice_v1_ClusterStatusResponse *s,
                       uint32_t node, json_t *waits);

/* Read arguments: a node's number; NODE=HOST:PORT. Return CLI_OK, or an exit code after an error
 * message. */
int cluster_parse_node(const char *text, uint32_t *ret);
int cluster_parse_member(const char *text, uint32_t *ret_node, char *ret_address, size_t bytes);

/* Asks for the status of all members, without the list of problems. */
int cluster_fetch_status(const struct cluster_options *o, sluice_v1_ClusterStatusResponse *ret);

/* Waits for as long as it takes, and prints what it waits for. */
int cluster_ask_long(const struct cluster_options *o, const struct admin_request *r,
                     sluice_v1_ClusterDone *ret);
/* Makes a change through the daemon or the leader. Prints what it waits for, and then the
 * result. */
int cluster_carry_out(const struct cluster_options *o, const struct admin_request *r);

/* cluster_manifest_create() creates the file of --manifest before any request. It returns an exit
 * code, and a descriptor or -1. The other function writes the manifest, or nothing if rc is not
 * CLI_OK, and closes the file. It returns rc, or its own error. */
[[nodiscard]] int cluster_manifest_create(const struct cluster_options *o, int *ret);
[[nodiscard]] int cluster_manifest_save(const struct cluster_options *o, int fd, int rc,
                                        const char *pem);
/* The same for a failover. If the node has no key, that is reported before the failover begins. If
 * the manifest cannot be signed or written afterwards, the failover still counts as done. */
int cluster_manifest_foretell(const struct cluster_options *o);
int cluster_manifest_of_failover(const struct cluster_options *o, int fd, int rc, const char *pem);

/* Prints a line for each of two regions. */
void cluster_print_regions(const sluice_v1_ClusterStatusResponse *s);

#endif
