/*
 * operate_caps.c - gathers the use of all caps (serve/health/caps.h), for problems and metrics.
 *
 * Thread:  any but workers and the cluster thread.
 * Errors:  none. A cap whose use cannot be read stays unknown.
 */
#include <stdlib.h>

#include "archiver/holdings/places.h"
#include "audit/tree/signed_list.h"
#include "cluster/failover/orphan.h"
#include "cluster/wire/peer_frame.h"
#include "daemon/state/operate.h"
#include "serve/health/caps.h"
#include "store/dedupe/manifest.h"

struct counting {
    const struct pipeline *p;
    struct caps *caps;
};

/* Runs on the cluster thread. */
static void count_replicated(void *arg)
{
    const struct counting *c = arg;
    const struct store *store = c->p->store;
    struct expiry expiry;

    caps_count_gaps(c->caps, store_gaps(store), clock_unix_ns());
    caps_count_rules(c->caps, store_rules(store));
    caps_count_settings(c->caps, store_settings(store));
    store_expiry(store, &expiry);
    c->caps->of[CAP_WITHDRAWALS] =
        (struct cap_use){ withdrawn_count(expiry.withdrawn), WITHDRAWN_MAX };
    caps_count_subscriptions(c->caps, store_positions(store), clock_unix_ns());
}

/* count: a number of rows, or a negative errno. */
static struct cap_use use_of(ssize_t count, uint32_t limit)
{
    return count >= 0 ? (struct cap_use){ (uint32_t)count, limit } : (struct cap_use){ 0 };
}

static void count_files(const char *dir, struct caps *caps)
{
    union {
        struct signed_key keys[NOTE_KEYS_MAX];
        struct orphan_file orphans[ORPHANS_MAX];
        struct places places;
    } *list = malloc(sizeof *list);
    int e;

    if (list == NULL)
        return;
    caps->of[CAP_SIGNING_KEYS] = use_of(signed_keys(dir, list->keys, NOTE_KEYS_MAX), NOTE_KEYS_MAX);
    caps->of[CAP_ORPHAN_FILES] = use_of(orphan_list(dir, list->orphans, ORPHANS_MAX), ORPHANS_MAX);
    e = places_load(&list->places, dir);
    caps->of[CAP_BUCKETS] =
        use_of(e == 0 || e == -ENOENT ? (ssize_t)list->places.n : e, PLACES_MAX);
    free(list);
}

void pipeline_caps(void *arg, struct caps *ret)
{
    struct pipeline *p = arg;
    sluice_v1_Member members[CLUSTER_MEMBERS_MAX];
    struct dedupe_stats dedupe;

    /* A blocked cluster thread may wait for the disk, which would then block this thread, too. */
    if (cluster_call(p->cluster, count_replicated, &(struct counting){ p, ret }) < 0)
        return;
    count_files(p->config->data.dir, ret);
    store_stats(p->store, &dedupe);
    ret->of[CAP_DEDUPE_FILES] = use_of((ssize_t)dedupe.runs, MANIFEST_RUNS_MAX);
    ret->of[CAP_MEMBERS] = use_of(cluster_known_members(p->cluster, members), CLUSTER_MEMBERS_MAX);
}
