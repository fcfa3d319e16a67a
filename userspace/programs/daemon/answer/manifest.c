/*
 * manifest.c - the loss manifest: the losses of a failover, as JSON that this node has signed
 * (net/tls/signed.h).
 *
 * There are two, by "kind":
 *
 *   estimate  of a failover that is done: where the kept log ends and since when nobody leads it.
 *             No node here can know how many events behind that had a receipt. "dead": who was
 *             declared lost for good; then receipts for `region` may be among them. It is kept in
 *             <data.dir>/failovers/epoch-<epoch>.pem.
 *   losses    by what the members have set aside (orphan.h): for each end of a log that was
 *             cut, how many events of it were committed, as without that there is no receipt.
 *             "events": those in as many logs as are most of the voters, which is what committed
 *             means; exact if "complete": every member was asked, and is of the last epoch.
 *             Else they are at least those that one of its nodes knew to be committed, at most
 *             those in the longest file.
 *
 * Thread: of the operation. Memory: the caller's. Errors: a negative errno.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/hex.h"
#include "daemon/state/operate.h"
#include "net/tls/signed.h"

#define VERSION    1
#define LOSSES_MAX 24u /* ends of logs in one manifest: at most one for each failover */
#define KEPT       "failovers"

struct text {
    char at[SIGNED_TEXT_BYTES_MAX];
    size_t n; /* sizeof at: the text was too long */
};

__attribute__((format(printf, 2, 3))) static void add(struct text *t, const char *format, ...)
{
    va_list a;
    int n;

    va_start(a, format);
    n = vsnprintf(t->at + t->n, sizeof t->at - t->n, format, a);
    va_end(a);
    t->n = n < 0 || (size_t)n >= sizeof t->at - t->n ? sizeof t->at : t->n + (size_t)n;
}

static void begin(struct text *t, const struct pipeline *p, const char *kind)
{
    char id[33];

    add(t,
        "{\"kind\": \"%s\", \"version\": %d, \"clusterId\": \"%s\", \"node\": %u, "
        "\"timeNs\": %" PRIu64,
        kind, VERSION, hex_put(id, cluster_id(p->cluster), 16), p->config->node.id,
        clock_unix_ns());
}

static int sign(const struct pipeline *p, struct text *t, sluice_v1_ClusterDone *done)
{
    char *pem;
    int n;

    add(t, "}\n");
    n = t->n < sizeof t->at ? signed_make(&pem, p->tls, t->at, t->n) : -EFBIG;
    if (n < 0)
        return n;
    if ((size_t)n >= sizeof done->manifest) {
        free(pem);
        return -EFBIG;
    }
    memcpy(done->manifest, pem, (size_t)n + 1);
    free(pem);
    return 0;
}

/* --- an estimate --------------------------------------------------------------------------------
 */

static int keep(const struct pipeline *p, uint64_t epoch, const char *pem)
{
    int data = open(p->config->data.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), dir = -1, e = 0;
    char name[48];

    snprintf(name, sizeof name, "epoch-%" PRIu64 ".pem", epoch);
    if (data < 0 || (mkdirat(data, KEPT, 0700) < 0 && errno != EEXIST) ||
        (dir = openat(data, KEPT, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
        e = -errno;
    if (e == 0)
        e = file_sync_dir(data);
    if (e == 0)
        e = file_replace(dir, "new", name, pem, strlen(pem), true);
    if (data >= 0)
        close(data);
    if (dir >= 0)
        close(dir);
    return e;
}

int manifest_of_failover(struct pipeline *p, const sluice_v1_RecoveryRequest *asked,
                         sluice_v1_ClusterDone *done)
{
    const sluice_v1_FailoverReport *r = &done->failover;
    struct text *t = calloc(1, sizeof *t);
    int e;

    if (t == NULL)
        return -ENOMEM;
    begin(t, p, "estimate");
    add(t,
        ", \"region\": %" PRIu32 ", \"epoch\": %" PRIu64 ", \"index\": %" PRIu64
        ", \"term\": %" PRIu64 ", \"logOf\": %" PRIu32 ", \"lastTimeNs\": %" PRIu64
        ", \"knownCommitted\": %" PRIu64,
        asked->region, (uint64_t)r->epoch, (uint64_t)r->index, (uint64_t)r->term, r->node,
        (uint64_t)r->last_time_ns, (uint64_t)r->committed);
    if (r->silent_ms != UINT64_MAX)
        add(t, ", \"silentMs\": %" PRIu64, (uint64_t)r->silent_ms);
    for (pb_size_t i = 0; i < asked->dead_count; i++)
        add(t, "%s%" PRIu32 "%s", i == 0 ? ", \"dead\": [" : ", ", asked->dead[i],
            i + 1 == asked->dead_count ? "]" : "");
    e = sign(p, t, done);
    free(t);
    return e == 0 ? keep(p, r->epoch, done->manifest) : e;
}

/* --- losses -------------------------------------------------------------------------------------
 */

/* An end of a log that was cut. The files of several nodes may begin at the same entry. */
struct loss {
    uint64_t into, epoch, first;
    uint64_t committed, last; /* indexes; committed: below first if none is known to be committed */
    uint64_t least, most;     /* events */
    uint64_t first_time_ns, last_time_ns;
    unsigned files, reconciled;
    uint64_t on[CLUSTER_MEMBERS_MAX];   /* events in the files of the voters, most first */
    uint64_t ends[CLUSTER_MEMBERS_MAX]; /* the last indexes of those files, highest first */
    unsigned votes, voters;             /* number of these voters, and of all there were */
};

/* The highest value that a majority of the voters has reached, or 0. */
static uint64_t of_majority(const struct loss *l, const uint64_t *descending)
{
    const unsigned needed = l->voters / 2 + 1;

    return l->votes >= needed ? descending[needed - 1] : 0;
}

static uint64_t committed_events(const struct loss *l)
{
    return MAX(of_majority(l, l->on), l->least);
}

static uint64_t committed_index(const struct loss *l)
{
    return MAX(of_majority(l, l->ends), l->committed);
}

static void insert(uint64_t *descending, unsigned n, uint64_t value)
{
    for (; n > 0 && descending[n - 1] < value; n--)
        descending[n] = descending[n - 1];
    descending[n] = value;
}

static struct loss *loss_of(struct loss *l, unsigned *n, const sluice_v1_Orphan *o)
{
    for (unsigned i = 0; i < *n; i++) {
        if (l[i].into == o->into && l[i].epoch == o->epoch && l[i].first == o->first)
            return &l[i];
    }
    if (*n == LOSSES_MAX)
        return NULL;
    l[*n] = (struct loss){ .into = o->into,
                           .epoch = o->epoch,
                           .first = o->first,
                           .committed = o->first - 1,
                           .first_time_ns = o->first_time_ns };
    return &l[(*n)++];
}

static void add_file(struct loss *l, const sluice_v1_Orphan *o)
{
    const uint64_t known = o->committed < o->last ? o->committed : o->last;

    if (known > l->committed)
        l->committed = known;
    if (o->events_committed > l->least)
        l->least = o->events_committed;
    if (o->events > l->most)
        l->most = o->events;
    if (o->last > l->last) {
        l->last = o->last;
        l->last_time_ns = o->last_time_ns;
    }
    l->files++;
    if (o->voters > 0 && l->votes < CLUSTER_MEMBERS_MAX) {
        insert(l->on, l->votes, o->events);
        insert(l->ends, l->votes, o->last);
        l->votes++;
    }
    l->reconciled += o->reconciled;
    if (o->voters > l->voters)
        l->voters = o->voters;
}

/* Returns false if it had to leave out a file. */
static bool add_files(struct loss loss[LOSSES_MAX], unsigned *n, const sluice_v1_ClusterDone *done)
{
    bool has_all = true;

    for (pb_size_t i = 0; i < done->orphans_count; i++) {
        const sluice_v1_Orphan *o = &done->orphans[i];
        struct loss *l = o->error[0] == '\0' ? loss_of(loss, n, o) : NULL;

        if (l != NULL)
            add_file(l, o);
        else
            has_all = false;
    }
    return has_all;
}

void manifest_count_committed(sluice_v1_ClusterDone *done)
{
    struct loss loss[LOSSES_MAX];
    unsigned n = 0;

    (void)add_files(loss, &n, done);
    for (sluice_v1_Orphan *o = done->orphans; o < done->orphans + done->orphans_count; o++) {
        const struct loss *l = o->error[0] == '\0' ? loss_of(loss, &n, o) : NULL;

        if (l == NULL || committed_index(l) < o->first)
            continue;
        o->events_committed = MIN(committed_events(l), o->events);
        o->committed = MAX(o->committed, MIN(committed_index(l), o->last));
    }
}

int manifest_of_losses(struct pipeline *p, bool complete, sluice_v1_ClusterDone *done)
{
    struct loss loss[LOSSES_MAX];
    struct text *t = calloc(1, sizeof *t);
    unsigned n = 0;
    int e;

    if (t == NULL)
        return -ENOMEM;
    complete &= add_files(loss, &n, done);
    begin(t, p, "losses");
    add(t, ", \"complete\": %s, \"losses\": [", complete ? "true" : "false");
    for (unsigned i = 0; i < n; i++) {
        const struct loss *l = &loss[i];

        add(t,
            "%s\n  {\"epoch\": %" PRIu64 ", \"into\": %" PRIu64 ", \"first\": %" PRIu64
            ", \"committed\": %" PRIu64 ", \"last\": %" PRIu64 ", \"events\": %" PRIu64
            ", \"eventsAtLeast\": %" PRIu64 ", \"eventsAtMost\": %" PRIu64
            ", \"firstTimeNs\": %" PRIu64 ", \"lastTimeNs\": %" PRIu64
            ", \"files\": %u, \"reconciled\": %u}",
            i > 0 ? "," : "", l->epoch, l->into, l->first, l->committed, l->last,
            committed_events(l), l->least, l->most, l->first_time_ns, l->last_time_ns, l->files,
            l->reconciled);
    }
    add(t, "]");
    e = sign(p, t, done);
    free(t);
    return e;
}
