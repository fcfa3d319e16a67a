/*
 * cluster.c - `sluice cluster`: a cluster and its members. See cluster.h for its parts.
 */
#include "cli/cluster/cluster.h"

#include <limits.h>
#include <stdio.h>

#include "cli/common/subcommand.h"

static const struct cluster_command {
    struct subcommand is;
    int (*run)(const struct cluster_options *o);
} commands[] = {
    { { .name = "init",
        .usage = "[--from DIR] NODE=HOST:PORT NODE=HOST:PORT ...",
        .args = { 3, 6, "three to six nodes, each as NODE=HOST:PORT; this one is among them" },
        .summary = "creates a cluster from new nodes",
        .about = "Creates a cluster from three to six nodes that are running and waiting. Run it\n"
                 "on one of these nodes. NODE is a node's node.id, and HOST:PORT is its\n"
                 "peer.advertise, or else its peer.listen.\n"
                 "\n"
                 "With two regions, this node's region becomes active, and its nodes vote. The\n"
                 "other nodes are standbys, which have the log but no vote.\n",
        .options = "from",
        .ignores = "yes",
        .examples = "  sluice cluster init 1=node1:7401 2=node2:7401 3=node3:7401\n" },
      cluster_init },
    { { .name = "status",
        .args = { 0, 0, "no argument" },
        .summary = "shows each member's state and the cluster's problems",
        .about = "Shows the state of each member, and the cluster's problems. Run it on any\n"
                 "member. With two regions, it also shows what a failover would lose.\n"
                 "\n"
                 "A member's lag is given in entries (committed, but not yet applied there), in\n"
                 "bytes (estimated from the leader's average entry), and in seconds (between the\n"
                 "last records that the member and the leader applied).\n"
                 "\n"
                 "The cluster is unhealthy if, for example, it has no leader, a member is\n"
                 "unreachable or behind, a disk is full, a certificate has expired, the logs\n"
                 "differ, or a job such as the archive fails.\n",
        .examples = "  sluice cluster status\n"
                    "  sluice cluster status --json | jq '.members[] | {node, role, lagEntries}'\n",
        .exits = SUBCOMMAND_EXITS("the cluster is unhealthy, or this node is not a member") },
      cluster_show_status },
    { { .name = "ok-to-stop",
        .usage = "[NODE]",
        .args = { 0, 1, "at most one node" },
        .summary = "checks whether a node can be stopped safely",
        .about = "Checks whether the cluster can do without NODE now, and prints the reasons to\n"
                 "wait. The other members of NODE's region must have caught up. Run it on any\n"
                 "member; NODE defaults to that member. The check reserves nothing, so stop only\n"
                 "one node at a time.\n",
        .options = "force",
        .option_help = { { "force", "accept that the region is too small to lose a node, so\n"
                                    "receipts wait while NODE is down" } },
        .examples = "  sluice cluster ok-to-stop 3\n",
        .exits = SUBCOMMAND_EXITS("it is not safe to stop the node") },
      cluster_ok_to_stop },
    { { .name = "members",
        .args = { 0, 0, "no argument" },
        .summary = "lists the voters and standbys",
        .about = "Lists the voters and standbys that this node knows, with their addresses, and\n"
                 "marks the leader. For their health, use `sluice cluster status`.\n",
        .examples = "  sluice cluster members\n",
        .exits = SUBCOMMAND_EXITS("this node is not a member yet") },
      cluster_show_members },
    { { .name = "add",
        .usage = "NODE=HOST:PORT ...",
        .args = { 1, 7, "one to seven nodes, each as NODE=HOST:PORT" },
        .summary = "adds nodes, or changes a member's address",
        .about = "Adds nodes that are running and waiting. Each gets the log and, in the active\n"
                 "region, a vote. Run it on any member. To turn a single node into a cluster,\n"
                 "add at least two nodes at once. If NODE is already a member, its address\n"
                 "changes to HOST:PORT.\n",
        .options = "standby",
        .ignores = "yes",
        .examples = "  sluice cluster add 2=node2:7401 3=node3:7401\n" },
      cluster_add },
    { { .name = "remove",
        .usage = "NODE",
        .args = { 1, 1, "one node" },
        .summary = "removes a member",
        .about = "Removes NODE from the cluster. Run it on any member. Without --dead and\n"
                 "--force, the removal is refused if it would lose events. If most of a region\n"
                 "is lost, remove each of its nodes with --dead before you add new nodes.\n"
                 "\n"
                 "Stop the removed node afterwards: it keeps its data directory, still serves\n"
                 "its events, and does not learn of revoked tokens.\n",
        .options = "yes|dry-run|dead|force",
        .examples = "  sluice cluster remove 3 --dry-run\n" },
      cluster_remove },
    { { .name = "replace",
        .usage = "OLD NEW=HOST:PORT",
        .args = { 2, 2, "a node and NEW=HOST:PORT" },
        .summary = "replaces a member with a new node",
        .about = "Adds the waiting node NEW, and then removes the member OLD, which may be down.\n"
                 "NEW needs a different node.id. Run it on any member. Without --dead and\n"
                 "--force, the removal is refused if it would lose events.\n"
                 "\n"
                 "Stop the old node afterwards: it keeps its data directory, still serves its\n"
                 "events, and does not learn of revoked tokens.\n",
        .options = "yes|dry-run|dead|force",
        .examples = "  sluice cluster replace 3 4=node4:7401 --yes\n" },
      cluster_replace },
    { { .name = "transfer",
        .usage = "[NODE]",
        .args = { 0, 1, "at most one node" },
        .summary = "transfers the leadership to another voter",
        .about = "Makes NODE the leader, by default the voter with the most complete log. No\n"
                 "committed event is lost. Run it on any member. To move the leader to the other\n"
                 "region, use `sluice cluster switchover`.\n",
        .ignores = "yes",
        .examples = "  sluice cluster transfer\n" },
      cluster_transfer },
    { { .name = "switchover",
        .usage = "--to REGION",
        .args = { 0, 0, "no node" },
        .summary = "activates the other region without losing events",
        .about = "Makes REGION active while both regions work. Its standbys become voters, and\n"
                 "the former voters become standbys. No committed event is lost. Run it on any\n"
                 "member. If the active region is lost, use `sluice cluster failover`.\n",
        .options = "to",
        .examples = "  sluice cluster switchover --to 2\n" },
      cluster_switchover },
    { { .name = "failover",
        .usage = "--to REGION\n"
                 "--to REGION --dead OLD ... NEW=HOST:PORT ...",
        .args = { 0, 6, "at most six nodes" },
        .summary = "activates the surviving region; can lose events",
        .about = "Makes REGION active in a new epoch after the other region is lost. Run it on a\n"
                 "node of REGION. Events with only a `quorum` receipt may be missing afterwards,\n"
                 "as may recent withdrawals, so try --dry-run first. If both regions work, use\n"
                 "`sluice cluster switchover`.\n"
                 "\n"
                 "When the lost region returns, `sluice cluster reconcile` recovers the missing\n"
                 "events from its disks.\n",
        .options = "to|yes|dry-run|manifest|dead|force",
        .option_help = { { "dead", "the nodes OLD of REGION are permanently lost, and the\n"
                                   "waiting nodes NEW replace them. Events that only OLD have\n"
                                   "are lost, even with a `region` receipt" },
                         { "manifest",
                           "write a signed statement of where the surviving log ends to\n"
                           "this new file; the node needs TLS" },
                         { "force", "proceed even if the other region has a reachable leader, or\n"
                                    "if unreachable voters may have committed events that no\n"
                                    "other node has" } },
        .examples = "  sluice cluster failover --to 2 --dry-run\n" },
      cluster_failover },
    { { .name = "rejoin",
        .args = { 0, 0, "no argument" },
        .summary = "waits until all members have caught up after a failover",
        .about = "Waits up to ten minutes until all members are in the leader's epoch and have\n"
                 "its log. The command changes nothing, because a region that returns after a\n"
                 "failover rejoins automatically.\n",
        .examples = "  sluice cluster rejoin\n",
        .exits = SUBCOMMAND_EXITS("the members did not catch up in time") },
      cluster_rejoin },
    { { .name = "orphans",
        .args = { 0, 0, "no argument" },
        .summary = "lists the events that a failover removed",
        .about = "Lists the orphan files of all members. When a node rejoins after a failover,\n"
                 "it moves the records that the new log lacks into such a file. These events may\n"
                 "have receipts, so keep the files until you have run\n"
                 "`sluice cluster reconcile`.\n"
                 "\n"
                 "The list is incomplete while a member is unreachable or has not rejoined.\n",
        .options = "manifest",
        .option_help = { { "manifest",
                           "write a signed statement that counts the lost events to this\n"
                           "new file; the node needs TLS" } },
        .examples = "  sluice cluster orphans\n",
        .exits = SUBCOMMAND_EXITS("the list is incomplete, or the manifest cannot be signed") },
      cluster_orphans },
    { { .name = "reconcile",
        .args = { 0, 0, "no argument" },
        .summary = "resubmits the events that a failover removed",
        .about = "Resubmits the events in all members' orphan files, except for the outputs of\n"
                 "flows. Duplicates are recognised, so you can repeat the command. Run it after\n"
                 "`sluice cluster rejoin`.\n"
                 "\n"
                 "Withdrawals that the failover lost are not repeated, so withdrawn events can\n"
                 "reappear. `sluice cluster orphans` lists these withdrawals. Lost settings and\n"
                 "schemas are not repeated either. The command stops before an event that the\n"
                 "cluster's schema would misread.\n",
        .options = "divert",
        .examples = "  sluice cluster reconcile\n",
        .exits = SUBCOMMAND_EXITS("a member is unreachable, or events remain to be resubmitted") },
      cluster_reconcile },
    { { .name = "manifest",
        .usage = "FILE",
        .args = { 1, 1, "one file" },
        .summary = "verifies and prints a signed statement of losses",
        .about = "Verifies the signature of a manifest that `sluice cluster failover` or\n"
                 "`sluice cluster orphans` wrote, and prints the manifest. Needs no node.\n",
        .shared = "json|ca|profile",
        .option_help = { { "ca", "the CA's certificate (default: the profile's, or $SLUICE_CA)" } },
        .examples = "  sluice cluster manifest lost.pem --ca sluice-certs/ca.crt\n",
        .exits = "0 valid, 1 invalid, 2 usage, or a file cannot be read" },
      cluster_manifest },
    { { .name = "pause",
        .args = { 0, 0, "no argument" },
        .summary = "stops accepting events on all nodes",
        .about = "Makes all nodes refuse events as PAUSED until `sluice cluster resume`, also\n"
                 "across restarts. Run it on any member. Reads continue. Events are lost if\n"
                 "their producer does not retry, for example UDP without receipts.\n",
        .examples = "  sluice cluster pause\n" },
      cluster_pause },
    { { .name = "resume",
        .args = { 0, 0, "no argument" },
        .summary = "accepts events again after a pause",
        .about = "Makes all nodes accept events again after `sluice cluster pause`. Run it on\n"
                 "any member.\n",
        .examples = "  sluice cluster resume\n" },
      cluster_resume },
    { { .name = "upgrade",
        .usage = "[--back]",
        .args = { 0, 0, "no argument, or the word finish" },
        .summary = "shows the next step of a rolling upgrade",
        .about = "Shows each member's release, and which node to upgrade next. Changes nothing.\n"
                 "Run it on any member before each step. The last step is\n"
                 "`sluice cluster upgrade finish`.\n",
        .options = "back",
        .examples = "  sluice cluster upgrade --json | jq '{step, next}'\n",
        .exits = SUBCOMMAND_EXITS("it is not safe to stop a node now") },
      cluster_guide_upgrade },
    { { .name = "upgrade finish",
        .args = { 0, 0, "no argument" },
        .summary = "enables the new release's formats; prevents a rollback",
        .about = "Lets the cluster write the formats of the new release, which all members must\n"
                 "already run. Afterwards, no node can go back to the earlier release. The\n"
                 "command does not ask for confirmation.\n",
        .examples = "  sluice cluster upgrade finish\n" },
      cluster_upgrade_finish },
};

static const char about[] =
    "sluice cluster SUBCOMMAND [options]\n"
    "\n"
    "Creates a cluster, changes its members, and moves it between regions.\n"
    "\n"
    "NODE is a node's node.id. HOST:PORT is its peer.advertise, or else its\n"
    "peer.listen. Ctrl-C stops only the waiting. The cluster finishes add and\n"
    "replace by itself; to continue another change, repeat the command.\n";

static const char examples[] = "Examples:\n"
                               "  sluice cluster status\n"
                               "  sluice cluster failover --to 2 --dry-run\n" CLI_EXIT_HELP;

#define FLAG_STRUCT struct cluster_options
static const struct flag flags[] = {
    { "standby", NULL, FLAG_BOOL(standby),
      "replicate the log to the nodes, but give them no vote" },
    { "dead", NULL, FLAG_BOOL(dead),
      "the old node is permanently lost: do not wait for events that\n"
      "only this node may have" },
    { "from", "DIR", FLAG_TEXT(from),
      "this node's data directory, made by `sluice restore`; also\n"
      "selects the node, unless another option does" },
    { "to", "REGION", FLAG_CHOICE(to, "1|2", .min = 1, .takes = "a region, 1 or 2"),
      "the region to activate: 1 or 2" },
    { "manifest", "FILE", FLAG_TEXT(manifest), "" },
    { "divert", "TYPE=NEW", FLAG_TEXT(divert),
      "store the events that TYPE's schema would misread as the type NEW;\n"
      "several pairs have commas between them" },
    { "dry-run", NULL, FLAG_BOOL(dry_run), "show what might be lost, and change nothing" },
    { "force", NULL, FLAG_BOOL(force),
      "proceed even if the old node has orphaned events that\n"
      "`sluice cluster reconcile` has not resubmitted, or a spill" },
    { "back", NULL, FLAG_BOOL(back), "show the steps of a rollback to the earlier release" },
    { "yes", NULL, FLAG_BOOL(yes), "do not ask for confirmation; required without a terminal" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "cluster",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

int cluster_main(int argc, char **argv)
{
    struct cluster_options o = { 0 };
    const struct cluster_command *c;
    char socket[PATH_MAX];
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c == NULL)
        return rc;
    if (o.from != NULL && cli_names_no_node(&o.common)) { /* then it is the one on this directory */
        snprintf(socket, sizeof socket, "%s/admin.sock", o.from);
        o.common.socket = socket;
    }
    return c->run(&o);
}
