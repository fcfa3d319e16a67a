/*
 * doctor.c - `sluice doctor`: what on this host will hurt a node, and how to mend it.
 */
#include "doctor/doctor.h"

#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "cli/common/cli.h"

#define ANSWER_MS  10000
#define MEMBERS_MS 100 /* only the list of members matters, and not their answers */

static const char about[] =
    "sluice doctor [--config FILE] [--json]\n"
    "\n"
    "Checks whether this host suits a node with this configuration: clock, disk and its\n"
    "encryption, kernel, limits, memory, ports, network cards for XDP, and certificates. Each\n"
    "finding comes with its impact and a fix. Needs no running node, and changes nothing.\n"
    "Some checks need root. Exit code 1 if a finding endangers data or availability.\n";

static const char examples[] = "Examples:\n"
                               "  sudo sluice doctor --config /etc/sluice/sluiced.yaml\n"
                               "  sluice doctor --json | jq '.findings[] | "
                               "select(.level == \"danger\")'\n" CLI_EXIT_HELP;

struct doctor_options {
    struct cli_options common;
    const char *data_dir;
};

#define FLAG_STRUCT struct doctor_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "config", "FILE", FLAG_TEXT(common.config),
      "the configuration file of the node (default: the installed one,\n"
      "unless --data, ./sluice-data or the environment points elsewhere)" },
    { "data", "DIR", FLAG_TEXT(data_dir), "the data directory, as for `sluiced --data`" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "doctor",
    .about = about,
    .flags = { flags, CLI_LOCAL_FLAGS },
    .more = examples,
};

static const char *const level_names[] = {
    [DOCTOR_GOOD] = "good",
    [DOCTOR_NOTE] = "note",
    [DOCTOR_DANGER] = "danger",
};

static bool has_rings(const sluice_v1_XdpStatusResponse *s, const char *name)
{
    for (pb_size_t i = 0; i < s->interfaces_count; i++) {
        if (strcmp(s->interfaces[i].name, name) == 0)
            return s->interfaces[i].attached && !s->interfaces[i].by_sockets;
    }
    return false;
}

/* Returns whether the node has answered with this kind of body. */
static bool ask(struct admin_client *c, const struct admin_request *q, unsigned body,
                const pb_msgdesc_t *fields, void *ret)
{
    struct admin_response r;
    const int e = admin_client_send(c, q) ?: admin_client_next(c, ANSWER_MS, &r);

    if (e != 0 || r.which != body)
        return false;
    pb_istream_t in = pb_istream_from_buffer(r.body, r.body_bytes);

    return pb_decode(&in, fields, ret);
}

/* The members of a second region would not vote. */
static bool ask_for_one_region(struct admin_client *c)
{
    const struct admin_request q = { .which = ADMIN_CLUSTER_STATUS,
                                     .cluster_status.timeout_ms = MEMBERS_MS };
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    bool all_vote =
        ask(c, &q, ADMIN_BODY_CLUSTER_STATUS, sluice_v1_ClusterStatusResponse_fields, s) &&
        s->members_count > 0;

    for (pb_size_t i = 0; all_vote && i < s->members_count; i++)
        all_vote = s->members[i].member.voter;
    free(s);
    return all_vote;
}

static struct doctor_xdp ask_for_xdp(struct admin_client *c, const struct config_xdp *config)
{
    const struct admin_request q = { .which = ADMIN_XDP_STATUS };
    sluice_v1_XdpStatusResponse *s = cli_alloc(sizeof *s);
    struct doctor_xdp x = { 0 };

    x.is_known = ask(c, &q, ADMIN_BODY_XDP_STATUS, sluice_v1_XdpStatusResponse_fields, s);
    x.is_bypassed = x.is_known && s->bypassed;
    for (uint32_t i = 0; x.is_known && i < config->interfaces.n; i++)
        x.ports_with_rings |= (uint32_t)has_rings(s, config->interfaces.at[i]) << i;
    free(s);
    return x;
}

/* Finds the process at the other end of the admin socket, and asks it about XDP and regions. */
static void find_node(struct doctor *d)
{
    char path[CONFIG_PATH_BYTES];
    struct ucred node = { .pid = 0 };
    socklen_t bytes = sizeof node;
    struct admin_client c;

    config_admin_socket(d->config, path);
    if (admin_client_open(&c, path) < 0)
        return;
    if (getsockopt(c.fd, SOL_SOCKET, SO_PEERCRED, &node, &bytes) < 0)
        node.pid = 0;
    d->node = node.pid;
    if (d->config->ingest.xdp.interfaces.n > 0)
        d->xdp = ask_for_xdp(&c, &d->config->ingest.xdp);
    if (d->config->peer.listen.port != 0)
        d->has_one_region = ask_for_one_region(&c);
    admin_client_close(&c);
}

static json_t *findings_json(const struct doctor *d, bool good)
{
    json_t *list = json_array();

    for (unsigned i = 0; i < d->n; i++) {
        const struct doctor_finding *f = &d->at[i];

        json_array_append_new(list, json_pack("{s:s, s:s, s:s, s:s, s:s}", "subject", f->subject,
                                              "level", level_names[f->level], "what", f->what,
                                              "cost", f->cost, "remedy", f->remedy));
    }
    return json_pack("{s:b, s:s, s:i, s:o}", "good", good, "config", d->config->file, "nodeProcess",
                     (int)d->node, "findings", list);
}

static void print_level(const struct doctor *d, enum doctor_level level)
{
    for (unsigned i = 0; i < d->n; i++) {
        const struct doctor_finding *f = &d->at[i];

        if (f->level != level)
            continue;
        printf("%-7s %-13s %s\n", f->level == DOCTOR_DANGER ? "DANGER" : level_names[f->level],
               f->subject, f->what);
        if (f->cost[0] != '\0')
            printf("%21s costs: %s\n", "", f->cost);
        if (f->remedy[0] != '\0')
            printf("%21s mend:  %s\n", "", f->remedy);
    }
}

static int examine(struct doctor *d, bool json)
{
    bool good = true;

    if (d->config_error == NULL)
        find_node(d);
    doctor_examine(d);
    for (unsigned i = 0; i < d->n; i++)
        good = good && d->at[i].level != DOCTOR_DANGER;
    if (json)
        return cli_print_json(findings_json(d, good), good ? CLI_OK : CLI_NEGATIVE);
    print_level(d, DOCTOR_DANGER);
    print_level(d, DOCTOR_NOTE);
    print_level(d, DOCTOR_GOOD);
    return cli_finish(good ? CLI_OK : CLI_NEGATIVE);
}

static int run(const struct cli_options *o, const char *data_dir)
{
    struct doctor *d = cli_alloc(sizeof *d);
    char error[CONFIG_ERROR_BYTES];
    struct config *config;
    int rc;

    if (!cli_config_load(o->config, &config, error))
        d->config_error = error;
    if (data_dir != NULL)
        snprintf(config->data.dir, sizeof config->data.dir, "%s", data_dir);
    d->config = config;
    rc = examine(d, o->json);
    cli_config_free(config);
    free(d);
    return rc;
}

int doctor_main(int argc, char **argv)
{
    struct doctor_options o = { 0 };
    int rc = cli_parse(&command, argc, argv, &o, &o.common);

    if (rc >= 0)
        return rc;
    if (o.data_dir != NULL && strlen(o.data_dir) >= CONFIG_PATH_BYTES)
        return cli_usage("--data: name too long");
    if (o.data_dir == NULL)
        o.common.config = cli_config_file(&o.common);
    return run(&o.common, o.data_dir);
}
