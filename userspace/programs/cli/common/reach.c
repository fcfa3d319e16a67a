/*
 * reach.c - see reach.h.
 */
#include "cli/common/reach.h"

#include <openssl/ssl.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/thread/thread.h"
#include "cli/common/cli.h"
#include "cli/common/profile.h"
#include "net/heartbeat.h"

#define ADMIN_MS_MAX  10000
#define INGEST_MS_MAX 2000 /* after that, the producer tries the nodes in turn */
#define OTHERS_MS_MAX 500  /* after the first answer of a member */

/* The higher, the better. A member's rank rises with its epoch, because a region that was cut off
 * during a failover may still have a leader. */
enum { SILENT, REFUSES, NO_MEMBER, MEMBER, LED, LEADS, PER_EPOCH };

static struct probe {
    const struct profile_node *node;
    const char *address;
    struct tls_files tls;
    bool of_admin;
    uint64_t rank; /* from here on, and `pending`: under the lock */
    char error[ADMIN_CLIENT_ERROR_BYTES];
    sluice_v1_Freshness freshness; /* of a member */
    uint64_t ended_ns;
    unsigned threads; /* that probe this node now */
} ingest_probe[PROFILE_NODES_MAX], admin_probe[PROFILE_NODES_MAX];
/* A command may probe both kinds of addresses, while probes of the first kind still run. */
static struct probe *probe = admin_probe;
static unsigned probes, pending;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ended = PTHREAD_COND_INITIALIZER;
static const struct profile *profile;
static uint32_t only_region;
static const char *chosen; /* the address for the command's requests */

void reach_only_region(uint32_t region) { only_region = region; }

static uint64_t rank_of(struct admin_client *c, sluice_v1_Freshness *ret_freshness)
{
    const struct admin_request q = { .which = ADMIN_STATUS };
    struct admin_response r = { 0 };
    const int rc = admin_client_send(c, &q) ?: admin_client_next(c, ADMIN_MS_MAX, &r);
    pb_istream_t in = pb_istream_from_buffer(r.body, r.body_bytes);
    sluice_v1_StatusResponse *s = cli_alloc(sizeof *s);
    uint64_t rank = NO_MEMBER;

    if (rc < 0 || r.which != ADMIN_BODY_STATUS ||
        !pb_decode(&in, sluice_v1_StatusResponse_fields, s))
        rank = rc == -ETIMEDOUT ? SILENT : REFUSES;
    else if (command_line_choice("waiting|starting|repairing|failed", s->role) < 0)
        rank = s->epoch * PER_EPOCH + (s->leader == s->node ? LEADS : s->leader ? LED : MEMBER);
    *ret_freshness = (sluice_v1_Freshness){ .lag_ms = s->lag_ns / NS_PER_MS, .epoch = s->epoch };
    free(s);
    return rank;
}

/* A profile without TLS names the nodes' admin sockets in place of addresses. */
static bool is_plain(void) { return profile->tls.ca == NULL; }

static int probe_open(struct admin_client *c, const struct probe *p,
                      char error[ADMIN_CLIENT_ERROR_BYTES])
{
    if (!is_plain())
        return admin_client_open_tls(c, p->address, &p->tls, error);
    const int rc = admin_client_open(c, p->address);

    snprintf(error, ADMIN_CLIENT_ERROR_BYTES, "no daemon answers at %.200s: %s", p->address,
             strerror(-rc));
    return rc;
}

static void probe_run(void *arg)
{
    char error[ADMIN_CLIENT_ERROR_BYTES];
    struct probe *p = arg;
    sluice_v1_Freshness freshness = { 0 };
    struct admin_client c;
    const int rc = probe_open(&c, p, error);
    uint64_t rank = rc == -EINVAL || rc == -EACCES || rc == -EPROTO ? REFUSES : SILENT;

    if (rc == 0)
        rank = p->of_admin ? rank_of(&c, &freshness) : MEMBER;
    admin_client_close(&c);
    pthread_mutex_lock(&lock);
    p->rank = rank;
    strcpy(p->error, rc < 0 ? error : "");
    p->freshness = freshness;
    p->ended_ns = clock_monotonic_ns();
    p->threads--;
    pending--;
    pthread_cond_signal(&ended);
    pthread_mutex_unlock(&lock);
}

/* The caller has the lock. */
static void probe_start(struct probe *p)
{
    const bool runs = thread_start_detached("sluice-probe", 0, probe_run, p) == 0;

    p->rank = SILENT;
    p->threads += runs;
    pending += runs;
}

/* Returns the best probe, and of equal ones the first. The caller has the lock. */
static const struct probe *probe_all(uint64_t ms)
{
    uint64_t until_ns = clock_monotonic_ns() + ms * NS_PER_MS;
    const struct probe *best = probe;
    bool had_member = false;

    (void)OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL); /* probes may run during exit() */
    for (unsigned i = 0; i < probes && probes > 1; i++)
        probe_start(&probe[i]);
    for (bool in_time = true; pending > 0 && in_time;) {
        in_time = thread_wait(&ended, &lock, until_ns);
        for (unsigned i = probes; i-- > 0;)
            best = probe[i].rank >= best->rank ? &probe[i] : best;
        if (!had_member && best->rank >= MEMBER)
            until_ns = clock_monotonic_ns() + OTHERS_MS_MAX * NS_PER_MS;
        had_member = best->rank >= MEMBER;
    }
    return best;
}

static int list_probes(const struct cli_options *o, bool of_admin, const struct tls_files *tls)
{
    uint64_t id = 0;

    probe = of_admin ? admin_probe : ingest_probe;
    probes = 0;
    if (o->node != NULL)
        (void)cli_number(o->node, UINT32_MAX, &id);
    for (unsigned i = 0; i < profile->nodes; i++) {
        const struct profile_node *n = &profile->node[i];
        const char *address = !of_admin ? n->ingest : is_plain() ? n->socket : n->admin;
        const bool suits = id != 0           ? n->id == id
                           : o->node != NULL ? strcmp(n->name, o->node) == 0
                                             : only_region == 0 || n->region == only_region;

        if (suits && address[0] != '\0')
            probe[probes++] =
                (struct probe){ .node = n, .address = address, .tls = *tls, .of_admin = of_admin };
    }
    if (probes > 0)
        return CLI_OK;
    return cli_error(CLI_USAGE, "the profile %s has no node %s%swith an `%s` address", o->profile,
                     o->node ?: "",
                     o->node       ? " "
                     : only_region ? "in that region "
                                   : "",
                     of_admin ? "admin" : "ingest");
}

int reach_tls(const struct cli_options *o, struct tls_files *tls)
{
    const char *local = getenv("SLUICE_SOCKET") ?: "";

    if (o->profile == NULL)
        return CLI_OK;
    if (local[0] == '\0' && access(ASK_DATA_HERE, F_OK) == 0)
        local = ASK_DATA_HERE;
    if (o->profile_is_inherited && local[0] != '\0')
        return cli_error(CLI_USAGE,
                         "both the profile %s and the node at %s may be meant: give "
                         "--profile, or unset $SLUICE_PROFILE",
                         o->profile, local);
    if (profile == NULL && (profile = profile_load(o->profile)) == NULL)
        return CLI_USAGE;
    tls->ca = tls->ca ?: profile->tls.ca;
    tls->cert = tls->cert ?: profile->tls.cert;
    tls->key = tls->key ?: profile->tls.key;
    return CLI_OK;
}

/* If the best node refuses, it is chosen too: the command's own request then reports the reason. */
static int choose(const struct cli_options *o, const char **ret)
{
    const struct probe *best;
    int rc = CLI_OK;

    pthread_mutex_lock(&lock);
    best = probe_all(ADMIN_MS_MAX);
    if (probes > 1 && best->rank == SILENT)
        rc = cli_error(CLI_UNREACHABLE, "no node of the profile %s answers%s", o->profile,
                       only_region ? " in that region" : "");
    else if (probes > 1 && isatty(STDERR_FILENO))
        fprintf(stderr, "sluice: asking %s of the profile %s\n", best->node->name, o->profile);
    for (unsigned i = 0; i < probes && rc != CLI_OK && cli_kept_error == NULL; i++)
        fprintf(stderr, "  %s: %s\n", probe[i].node->name,
                probe[i].error[0] ? probe[i].error : "no answer in time");
    pthread_mutex_unlock(&lock);
    *ret = best->address;
    return rc;
}

int reach_admin(struct cli_options *o)
{
    static int rc = -1; /* of the first call, which decides for the process */

    if (o->profile == NULL || o->socket != NULL)
        return CLI_OK;
    if (rc <= 0 && reach_tls(o, &o->tls) != CLI_OK)
        rc = CLI_USAGE;
    if (rc == CLI_UNREACHABLE && cli_kept_error != NULL) /* the command tries again */
        rc = choose(o, &chosen);
    if (rc < 0)
        rc = o->address != NULL ? CLI_OK : list_probes(o, true, &o->tls) ?: choose(o, &chosen);
    if (o->address == NULL && chosen != NULL && is_plain())
        o->socket = chosen;
    else
        o->address = o->address ?: chosen;
    o->profile = o->config = NULL; /* beside a profile, --config only gives keys and buckets */
    return rc;
}

bool reach_has_others(void) { return probes > 1; }
int reach_again(const struct cli_options *o) { return choose(o, &chosen); }

bool reach_better(const sluice_v1_Freshness *own)
{
    const uint64_t now_ns = clock_monotonic_ns();
    bool found = false;

    pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < probes && !found; i++) {
        struct probe *p = &probe[i];

        if (p->address == chosen || p->threads > 0)
            continue;
        found = p->rank >= MEMBER && p->ended_ns + HEARTBEAT_CURRENT_MS * NS_PER_MS > now_ns &&
                heartbeat_is_better(&p->freshness, own);
        if (found)
            chosen = p->address;
        else
            probe_start(p);
    }
    pthread_mutex_unlock(&lock);
    return found;
}

/* The environment never overrides a profile, so it must not turn TLS on for a plain one. */
static void ignore_tls_variables(void)
{
    unsetenv("SLUICE_CA");
    unsetenv("SLUICE_CERT");
    unsetenv("SLUICE_KEY");
}

int reach_ingest(const struct cli_options *o, const char *option, const char **addresses,
                 struct tls_files *tls)
{
    static char list[PROFILE_NODES_MAX * (PROFILE_ADDRESS_MAX + 1) + 1];
    const bool is_given = command_line_given(&o->words, option) > 0;
    char *end = list;

    if (is_given && o->node != NULL)
        return cli_usage("--node is instead of --%s", option);
    if (is_given || o->profile == NULL)
        return o->profile_is_inherited ? CLI_OK : reach_tls(o, tls);
    if (reach_tls(o, tls) != CLI_OK || list_probes(o, false, tls) != CLI_OK)
        return CLI_USAGE;
    pthread_mutex_lock(&lock);
    if (is_plain())
        ignore_tls_variables();
    else
        (void)probe_all(INGEST_MS_MAX);
    for (int rank = MEMBER; rank >= SILENT; rank--) {
        for (unsigned i = 0; i < probes; i++) {
            if (probe[i].rank == (uint64_t)rank)
                end = stpcpy(stpcpy(end, ","), probe[i].address);
        }
    }
    pthread_mutex_unlock(&lock);
    *addresses = list + 1;
    return CLI_OK;
}
