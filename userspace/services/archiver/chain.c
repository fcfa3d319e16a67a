/*
 * chain.c - reads a pack once more before it is freed, and leaves its hash chain to one follower
 * (docs/design/shared-work.md#who-follows-the-hash-chain).
 */
#include <string.h>

#include "archiver/archiver_private.h"
#include "cluster/node/followed.h"

#define WAIT_NS      (10 * NS_PER_S) /* for the checker */
#define WAIT_BYTE_NS 200u            /* and for each byte */
#define PASSED_NS    (60 * NS_PER_S) /* for so long, a checker that was late is not waited for */

enum chain_plan { CHAIN_FOLLOW, CHAIN_IS_FOLLOWED, CHAIN_AWAIT };

static uint64_t hash_of(const struct archiver *a, const struct catalog_object *o)
{
    char name[BUCKET_NAME_BYTES];

    catalog_name(o, CATALOG_PACK, name);
    return (archiver_place(a) ^ claims_hash(name, strlen(name)) ^ o->bytes) ?: 1;
}

void archiver_note_followed(struct archiver *a, const struct catalog_object *o)
{
    a->chain.checker = a->facts.node;
    followed_note(a->cluster, hash_of(a, o));
}

/* C1 of the design: only the checker's answer spares this node the chain. */
static enum chain_plan ask_checker(struct archiver *a, const struct catalog_object *o,
                                   uint16_t checker)
{
    struct archiver_chain *c = &a->chain;
    const uint64_t now_ns = job_now_ns(&a->job), pack = hash_of(a, o);
    const int e = followed_ask(a->cluster, checker, pack);

    if (e != 0)
        return e > 0 ? CHAIN_IS_FOLLOWED : CHAIN_FOLLOW;
    if (a->facts.runs_short || a->facts.lacks_room || now_ns < c->passed_ns)
        return CHAIN_FOLLOW;
    if (pack != c->awaited) {
        c->awaited = pack;
        c->awaited_ns = now_ns + WAIT_NS + o->bytes * WAIT_BYTE_NS;
    }
    if (now_ns < c->awaited_ns)
        return CHAIN_AWAIT;
    c->passed_ns = now_ns + PASSED_NS;
    return CHAIN_FOLLOW;
}

static int read_pack(struct archiver *a, const struct catalog_object *o, uint64_t bytes_max)
{
    const int e = archiver_check(a, &a->call, o, bytes_max);

    if (e == -EILSEQ || e == -ENOENT)
        atomic_store(&a->is_stale, true);
    return e;
}

/* Of a frozen pack, only the directory and the size can be checked. */
static bool is_frozen_and_whole(const struct catalog_object *o, int e)
{
    return e == -ENOMEDIUM && (o->notes.good_bytes ?: o->bytes) == o->bytes;
}

int archiver_check_before_free(struct archiver *a, const struct catalog_object *o)
{
    uint16_t self;
    const uint16_t checker = cluster_first_follower(a->cluster, &self);
    const enum chain_plan plan =
        checker != self && o->notes.good_bytes == o->bytes && !o->has[CATALOG_LOST]
            ? ask_checker(a, o, checker)
            : CHAIN_FOLLOW;
    int e;

    if (plan == CHAIN_AWAIT)
        return 1;
    a->chain.awaited = a->chain.awaited_ns = 0;
    a->chain.checker = plan == CHAIN_FOLLOW ? self : checker;
    e = read_pack(a, o, plan == CHAIN_FOLLOW ? UINT64_MAX : OBJECT_ALL_SUMS);
    if (e == 0 && plan == CHAIN_FOLLOW)
        archiver_note_followed(a, o);
    return is_frozen_and_whole(o, e) ? 0 : e;
}

/* A failure is not this node's problem: the member that waits will meet it, too. The search begins
 * with the newest pack, so it passes only those that the member still has on its disk. */
bool archiver_follow_wanted(struct archiver *a)
{
    const uint64_t wanted = followed_wanted(a->cluster, true);

    for (size_t i = a->catalog.n; wanted != 0 && i > 0; i--) {
        struct catalog_object *o = &a->catalog.at[i - 1];

        if (!catalog_is_good(o) || o->has[CATALOG_LOST] || hash_of(a, o) != wanted)
            continue;
        if (read_pack(a, o, UINT64_MAX) < 0)
            return true;
        archiver_note_followed(a, o);
        pthread_mutex_lock(&a->job.thread.lock);
        o->notes.checked_ns = job_now_ns(&a->job);
        o->notes.good_bytes = o->bytes;
        pthread_mutex_unlock(&a->job.thread.lock);
        return true;
    }
    return false;
}
