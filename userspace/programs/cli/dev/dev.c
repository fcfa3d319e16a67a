/*
 * dev.c - `sluice dev`: its command line and its subcommands; see dev.h.
 */
#include "cli/dev/dev.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/common/reach.h"
#include "cli/common/subcommand.h"
#include "net/tls/certificate.h"

#define ELECTION_S_MAX   10
#define ELECTION_POLL_MS 1000

static const struct dev_command {
    struct subcommand is;
    enum dev_action action;
} commands[] = {
    { { .name = "",
        .is_default = true,
        .options = "nodes|port|dir|tls|config|name|outlive-parent" },
      DEV_START },
    { { .name = "status",
        .summary = "shows the addresses and processes of the nodes",
        .about = "Shows the address and process of each node of a local cluster.\n",
        .options = "profile",
        .examples = "  sluice dev status --json\n" },
      DEV_STATUS },
    { { .name = "kill",
        .usage = "NODE...\n--region REGION",
        .args = { 0, DEV_NODES_MAX, "at most six nodes" },
        .summary = "ends nodes as a crash would",
        .about = "Ends nodes of a local cluster with SIGKILL. The nodes keep their data.\n"
                 "NODE is a node's id, or `leader`. `sluice dev start` restarts the nodes.\n",
        .options = "profile|region",
        .examples = "  sluice dev kill --region 1\n" },
      DEV_KILL },
    { { .name = "stop",
        .usage = "NODE...\n--region REGION",
        .args = { 0, DEV_NODES_MAX, "at most six nodes" },
        .summary = "shuts nodes down",
        .about = "Shuts nodes of a local cluster down with SIGTERM. The nodes keep their data.\n"
                 "NODE is a node's id, or `leader`. `sluice dev start` restarts the nodes.\n",
        .options = "profile|region",
        .examples = "  sluice dev stop leader\n" },
      DEV_STOP },
    { { .name = "start",
        .usage = "[NODE...]",
        .args = { 0, DEV_NODES_MAX, "at most six nodes" },
        .summary = "restarts nodes with their data",
        .about = "Restarts nodes of a local cluster, and waits until they listen on their ports.\n"
                 "Without NODE or --region, restarts all nodes that are down.\n",
        .options = "profile|region",
        .examples = "  sluice dev start\n" },
      DEV_START },
};

static const char about[] =
    "sluice dev [options]\n"
    "sluice dev SUBCOMMAND [options]\n"
    "\n"
    "Runs a cluster for development and tests on 127.0.0.1, until you press Ctrl-C.\n"
    "Its data is then deleted, unless you give --dir. Other commands reach the\n"
    "cluster with --profile dev.\n";

static const char examples[] = "Examples:\n"
                               "  sluice dev --nodes 6\n"
                               "  sluice dev --nodes 3 --tls --port 0 --json\n"
                               "  sluice dev kill --region 1\n" CLI_EXIT_HELP;

static int take_nodes(void *member, const char *name, const char *value)
{
    if (command_line_choice("1|3|6", value) < 0)
        return -EINVAL;
    *(uint32_t *)member = (uint32_t)atoi(value);
    return 0;
}

#define FLAG_STRUCT struct dev_options
static const struct flag flags[] = {
    { "nodes", "N", FLAG_CALL(nodes, take_nodes, .takes = "1, 3 or 6"),
      "1 (default), 3, or 6 in two regions" },
    { "port", "PORT", FLAG_NUMBER(port, 0, DEV_PORT_MAX),
      "use ports from PORT to PORT+85 (default 7400);\n"
      "0: choose free ports" },
    { "dir", "DIR", FLAG_TEXT(dir), "keep the data in DIR, or resume the cluster that is there" },
    { "tls", NULL, FLAG_BOOL(tls), "require TLS and credentials, and turn UDP off" },
    { "config", "FILE", FLAG_TEXT(config), "additional configuration keys for all nodes" },
    { "name", "NAME", FLAG_TEXT(name), "the profile's name (default: dev, or none with --port)" },
    { "outlive-parent", NULL, FLAG_BOOL(outlives_parent),
      "keep running after the calling program or shell has exited" },
    { "region", "REGION", FLAG_CHOICE(region, "1|2", .min = 1, .takes = "a region, 1 or 2"),
      "all nodes of region 1 or 2" },
    { "profile", "NAME", FLAG_TEXT(common.profile),
      "the name or path of the cluster's profile\n"
      "(default: $SLUICE_PROFILE, or dev)" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "dev",
    .about = about,
    .flags = { flags, CLI_LOCAL_FLAGS },
    .more = examples,
    .arguments = true,
};

/* Waits for an election that is in progress. */
static int add_leader(const char *profile, uint32_t *set)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + ELECTION_S_MAX * NS_PER_S;
    const struct cli_options at = { .profile = profile };
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    json_auto_t *cluster = NULL;
    /* The first call refuses the profile of a remote cluster. */
    int rc = dev_control_call(profile, &(struct dev_request){ .action = DEV_STATUS }, &cluster)
                 ?: cli_status(&at, status);

    while (rc == CLI_OK && status->leader != status->node && clock_monotonic_ns() < deadline_ns) {
        (void)poll(NULL, 0, ELECTION_POLL_MS);
        rc = reach_again(&at) ?: cli_status(&at, status);
    }
    if (rc == CLI_OK && (status->leader != status->node || status->leader > DEV_NODES_MAX))
        rc = cli_error(CLI_NEGATIVE, "the cluster has no leader: name a node by its id");
    if (rc == CLI_OK)
        *set |= DEV_BIT(status->leader);
    free(status);
    return rc;
}

static int add_node(const char *profile, const char *word, uint32_t *set)
{
    uint64_t id;

    if (strcmp(word, "leader") == 0)
        return add_leader(profile, set);
    if (!cli_number(word, DEV_NODES_MAX, &id) || id == 0)
        return cli_usage("a node is an id from 1 to 6, or `leader`, not '%.40s'", word);
    *set |= DEV_BIT(id);
    return CLI_OK;
}

static int run_subcommand(const struct dev_options *o, const struct dev_command *c)
{
    const struct command_words *w = &o->common.words;
    const char *profile = o->common.profile ?: DEV_NAME_DEFAULT;
    struct dev_request request = { .action = c->action, .region = o->region };
    json_auto_t *status = NULL;
    int rc = CLI_OK;

    if (w->args == 0 && o->region == 0) {
        if (c->action == DEV_STOP || c->action == DEV_KILL)
            return cli_usage("%s takes nodes or --region; Ctrl-C in the terminal of `sluice dev` "
                             "ends the whole cluster",
                             c->is.name);
        request.nodes = DEV_ALL;
    }
    for (int i = 0; i < w->args && rc == CLI_OK; i++)
        rc = add_node(profile, w->arg[i], &request.nodes);
    if (rc == CLI_OK)
        rc = dev_control_call(profile, &request, &status);
    return rc ?: dev_status_print(status, o->common.json);
}

int dev_main(int argc, char **argv)
{
    struct dev_options o = { .port = DEV_PORT_DEFAULT };
    struct command_words *w = &o.common.words;
    int rc;
    const struct dev_command *c =
        cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);

    if (c == NULL)
        return rc;
    if (!c->is.is_default)
        return run_subcommand(&o, c);
    if (o.name != NULL && (o.name[0] == '.' || !certificate_name_valid(o.name, strlen(o.name))))
        return cli_usage("--name takes letters, digits, - and _");
    o.has_port = command_line_given(w, "port") > 0;
    if (o.name == NULL && !o.has_port)
        o.name = DEV_NAME_DEFAULT;
    return dev_run(&o);
}
