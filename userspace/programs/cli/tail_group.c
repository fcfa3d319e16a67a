/*
 * tail_group.c - see tail_group.h.
 */
#include "cli/tail_group.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "cli/common/profile.h"
#include "cli/common/reach.h"
#include "cli/common/type_names.h"
#include "cli/common/where.h"
#include "cli/print/event_line.h"
#include "client/sluice.h"
#include "query/follow/position.h"

#define LEAVE_S_MAX      10u
#define FAILURE_PAUSE_NS (10 * NS_PER_S) /* between two messages about failed connections */

struct group_tail {
    const struct cli_options *options;
    sluice_v1_StatusResponse status; /* of the node that the options name */
    char address[PROFILE_ADDRESS_MAX + 1];
    bool json, has_joined;
    uint64_t events_left;
    int code;
    char failure[CLI_ERROR_BYTES]; /* of the last connection; not printed yet */
    uint64_t quiet_until_ns;
};

int tail_group_check(const struct tail_group_options *g, const struct cli_options *o)
{
    static const char *const filters[] = { "type", "source", "symbol" };
    static const char *const others[] = { "after", "to", "no-follow", "barrier", "max-lag-s" };

    if (g->name == NULL && (g->shares != 0 || g->stall_s != 0 || g->token_file != NULL))
        return cli_usage("--shares, --stall-s and --token-file are for --group");
    if (g->name == NULL && g->member_name != NULL)
        return cli_usage("--member-name is for --group");
    if (g->name == NULL)
        return CLI_OK;
    if (g->name[0] == '\0' || strlen(g->name) >= sizeof((sluice_v1_Subscribe *)0)->name)
        return cli_usage("--group takes a name of 1 to 64 bytes");
    for (size_t i = 0; i < sizeof filters / sizeof *filters; i++) {
        if (command_line_given(&o->words, filters[i]) > 0)
            return cli_usage("all members of a group need the same pattern: instead of --%s, write "
                             "--where '{\"%s\": [\"...\"]}'",
                             filters[i], filters[i]);
    }
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        if (command_line_given(&o->words, others[i]) > 0)
            return cli_usage("--%s does not go with --group", others[i]);
    }
    return CLI_OK;
}

/* --- the callbacks ---------------------------------------------------------------------------- */

/* Prints a failure only when the library has tried again, because on_error prints a final one. */
static void on_state(void *arg, int connected, const char *sentence)
{
    struct group_tail *t = arg;

    if (t->failure[0] != '\0' && clock_monotonic_ns() >= t->quiet_until_ns) {
        cli_error(CLI_OK, "%s; the tail keeps trying", t->failure);
        t->quiet_until_ns = clock_monotonic_ns() + FAILURE_PAUSE_NS;
    }
    snprintf(t->failure, sizeof t->failure, "%s", connected ? "" : sentence);
    if (connected)
        cli_error(CLI_OK, "%s", sentence);
}

static int on_assign(void *arg, const struct sluice_assignment *a)
{
    struct group_tail *t = arg;
    uint8_t cluster[sizeof t->status.cluster_id.bytes];

    /* Outside a node's container, its port number can belong to another node. Only the first
     * assignment is checked, because a restore gives the cluster a new id. */
    if (!t->has_joined && t->address[0] != '\0' && sluice_cluster_id(a->client, cluster) == 0 &&
        memcmp(cluster, t->status.cluster_id.bytes, t->status.cluster_id.size) != 0) {
        t->code = cli_error(CLI_REFUSED, "another cluster has %s: use a profile", t->address);
        return 1;
    }
    t->has_joined = true;
    type_names_from(t->options); /* this thread prints, and a failover may have changed the names */
    cli_error(CLI_OK, "this member reads %zu of %u shares", a->n, a->shares);
    for (const struct sluice_share *s = a->granted; s < a->granted + a->n; s++) {
        if (s->rollback && a->warning[0] != '\0')
            t->code = cli_error(CLI_NEGATIVE,
                                "warning: after a failover or restore, share %u starts again after "
                                "%s; later events that were printed before may be lost",
                                s->share, s->after);
    }
    return 0;
}

static void commit_event(const struct sluice_assignment *a, const struct sluice_event *e)
{
    struct wire id = wire_find(wire_init(e->data, e->bytes), sluice_v1_Event_enrichment_tag);
    char position[POSITION_TEXT_BYTES] = "";

    id = wire_find(id, sluice_v1_Enrichment_ingestion_id_tag);
    memcpy(position, id.at, MIN(wire_left(&id), sizeof position - 1));
    (void)sluice_commit(a->client, a->generation, position);
}

static int on_batch(void *arg, const struct sluice_batch *b)
{
    struct group_tail *t = arg;
    const size_t n = MIN(b->n, t->events_left);
    int e = 0, code;

    for (size_t i = 0; i < n && e == 0; i++)
        e = event_line_put(b->event[i].data, b->event[i].bytes, t->json);
    code = cli_finish(CLI_OK);
    if (code == CLI_OK && e != 0)
        code = cli_error(CLI_REFUSED, "an event cannot be printed: %s", strerror(-e));
    if (code != CLI_OK) {
        t->code = code;
        return 1;
    }
    commit_event(b->assignment, &b->event[n - 1]);
    t->events_left -= n;
    return t->events_left == 0;
}

static void on_error(void *arg, int status, const char *message, uint64_t shares)
{
    struct group_tail *t = arg;

    if (status == -ENOENT) {
        t->code = cli_error(CLI_NEGATIVE, "warning: %s", message);
        return;
    }
    if (status == -EIDRM) {
        cli_error(CLI_OK, "warning: %s", message);
        return;
    }
    if (status != -ECANCELED)
        t->code = cli_error(CLI_REFUSED, "%s", message);
    kill(getpid(), SIGTERM); /* ends the wait in read_until_signal() */
}

/* --- joining ---------------------------------------------------------------------------------- */

/* Finds the ingest port in the node's status, and its host in --address if that is given. */
static int address_of_node(struct group_tail *t, const struct cli_options *o, struct tls_files *tls)
{
    for (pb_size_t i = 0; i < t->status.endpoints_count; i++) {
        const sluice_v1_Endpoint *e = &t->status.endpoints[i];
        const char *host = o->address ?: e->address, *port = strrchr(e->address, ':');
        const char *host_end = strrchr(host, ':');
        const bool has_tls = strcmp(e->protocol, "tls") == 0;

        if (strcmp(e->service, "ingest") != 0 || (!has_tls && strcmp(e->protocol, "tcp") != 0) ||
            port == NULL || host_end == NULL)
            continue;
        /* Linux connects a wildcard address to loopback. */
        snprintf(t->address, sizeof t->address, "%.*s%s", (int)(host_end - host), host, port);
        if (!has_tls)
            *tls = (struct tls_files){ 0 };
        else if (cli_tls_files(tls) != 3)
            return cli_usage("--group reads from %s, which needs --ca, --cert and --key",
                             t->address);
        return CLI_OK;
    }
    return cli_error(CLI_REFUSED, "--group needs a node with a TCP port for ingest");
}

static int find_nodes(struct group_tail *t, struct cli_options *o, struct sluice_options *to)
{
    struct tls_files tls = o->tls;
    int rc;

    if (o->profile == NULL && o->address == NULL) /* the admin socket refuses files for TLS */
        o->tls = (struct tls_files){ 0 };
    rc = cli_status(o, &t->status);
    to->addresses = t->address;
    if (rc == CLI_OK && o->profile != NULL && o->address == NULL)
        rc = reach_ingest(o, "address", &to->addresses, &tls);
    else if (rc == CLI_OK)
        rc = reach_tls(o, &tls) ?: address_of_node(t, o, &tls);
    to->ca = tls.ca;
    to->cert = tls.cert;
    to->key = tls.key;
    return rc;
}

/* Ends the process if stdout blocks the member while it leaves. */
static void on_alarm(int signal) { _exit(CLI_REFUSED); }

static int read_until_signal(struct group_tail *t, const struct sluice_options *o,
                             const struct sluice_member *m)
{
    struct sluice_client *client;
    sigset_t stop;
    int e, received;

    sigemptyset(&stop);
    sigaddset(&stop, SIGINT);
    sigaddset(&stop, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &stop, NULL);
    e = sluice_join(&client, o, m);
    if (e < 0)
        return cli_error(CLI_USAGE, "%s", t->failure[0] != '\0' ? t->failure : strerror(-e));
    sigwait(&stop, &received);
    signal(SIGALRM, on_alarm);
    alarm(LEAVE_S_MAX);
    sluice_close(client);
    return t->code;
}

int tail_group_run(const struct tail_group_options *g, struct query_options *q, const char *from)
{
    static struct group_tail t;
    const struct sluice_member member = {
        .name = g->name,
        .pattern = q->request.pattern,
        .from_first = from != NULL,
        .shares = g->shares,
        .stall_s = g->stall_s,
        .member_name = g->member_name,
        .commit_by_hand = true,
        .on_batch = on_batch,
        .on_error = on_error,
        .on_assign = on_assign,
    };
    struct sluice_options o;
    int rc;

    if (from != NULL && strcmp(from, "first") != 0)
        return cli_usage("with --group, --from takes only `first`; see `sluice subscription seek`");
    t.options = &q->common;
    t.json = q->common.json;
    t.events_left = q->request.limit ?: UINT64_MAX;
    sluice_options_init(&o);
    o.producer = "sluice-tail";
    o.token_file = g->token_file;
    o.insecure = g->insecure_token;
    o.retry_credentials = true;
    o.on_state = on_state;
    o.arg = &t;
    type_names_from(&q->common);
    rc = where_read(q->where, q->request.pattern, sizeof q->request.pattern);
    rc = rc ?: find_nodes(&t, &q->common, &o);
    return rc ?: read_until_signal(&t, &o, &member);
}
