/*
 * cold.c - gives the store its rule for storage classes, and keeps frozen packs restorable.
 *
 * A restore and a new node need the end of each pack, so the catalog has a copy of it if packs may
 * freeze. A rule also applies to the packs that are there already. So the leader first makes the
 * copies that are missing, and a rule that freezes waits for them.
 */
#include <inttypes.h>
#include <string.h>

#include "archiver/archiver_private.h"
#include "base/report.h"

#define WORK_NS  NS_PER_S /* in one turn, so that uploads go on */
#define RETRY_NS (60 * NS_PER_S)

static bool is_offline(const char *class)
{
    return strcmp(class, "GLACIER") == 0 || strcmp(class, "DEEP_ARCHIVE") == 0;
}

static bool rule_freezes(const struct config_bucket *c)
{
    return (c->cool.days > 0 && is_offline(c->cool.name)) ||
           (c->cold.days > 0 && is_offline(c->cold.name));
}

/* The bucket's owner may have a rule of their own. */
bool archiver_may_freeze(const struct archiver *a)
{
    CATALOG_EACH (o, &a->catalog) {
        if (is_offline(o->storage_class))
            return true;
    }
    return rule_freezes(bucket_config(a->bucket));
}

/* Of a pack that is frozen already, this node's stub has the same bytes. */
static int keep_tail(struct archiver *a, struct bucket_call *call, const struct catalog_object *o)
{
    struct catalog_object named, bare = *o;
    struct object_reader r;
    struct locator place;
    int e;

    bare.has[CATALOG_TAIL] = false;
    e = object_open(&r, a->bucket, call, a->access->ring, &bare);
    if (e == -ENOMEDIUM) {
        object_close(&r);
        if (archiver_open_stub(a, &(struct bucket_call){ 0 }, o->first, &r, &named, &place) == 0 &&
            r.object.bytes == o->bytes)
            e = 0;
        r.call = call;
    }
    e = e ?: object_keep_tail(&r, a->access->ring, o, o->has[CATALOG_TAIL]);
    object_close(&r);
    return e;
}

/* One garbled read proves nothing. */
int archiver_mend_tail(struct archiver *a, struct bucket_call *call, const struct catalog_object *o)
{
    struct bucket_call mending = { .stop = call->stop };
    const bool is_lost = o->has[CATALOG_LOST];
    char name[BUCKET_NAME_BYTES];
    int e = object_check_tail(a->bucket, call, a->access->ring, o);

    e = e == 0 ? 0 : object_check_tail(a->bucket, call, a->access->ring, o);
    if (e != -EILSEQ && e != -ENOKEY && e != -EPROTONOSUPPORT && (e != -ENOENT || !is_lost))
        return e;
    catalog_name(o, CATALOG_TAIL, name);
    if ((is_lost ? archiver_write_hole(a, &mending, o->first, o->last)
                 : keep_tail(a, &mending, o)) < 0)
        return FAIL(call, e, "%s cannot be used, and cannot be written again: %.300s", name,
                    mending.why);
    report_warn("archive_damaged", "%s%s was damaged, and is written again", name,
                is_lost ? ", or the .lost file beside it," : "");
    return object_check_tail(a->bucket, call, a->access->ring, o);
}

static bool lacks_tail(const struct catalog_object *o)
{
    return catalog_is_good(o) && !o->is_recent && !o->has[CATALOG_TAIL];
}

/* A pack that fails delays only the next round. Returns 1 if this round goes on. */
static int keep_tails(struct archiver *a)
{
    struct archiver_cold *c = &a->cold;
    const uint64_t end_ns = job_now_ns(&a->job) + WORK_NS;

    CATALOG_EACH (o, &a->catalog) {
        struct bucket_call call = { .stop = a->call.stop };
        int e;

        if (o->first <= c->done || !lacks_tail(o))
            continue;
        if (job_now_ns(&a->job) >= end_ns || job_stops(&a->job))
            return 1;
        e = keep_tail(a, &call, o);
        c->done = o->first;
        c->retry_ns = e < 0 ? job_now_ns(&a->job) + RETRY_NS : c->retry_ns;
        if (e == -EILSEQ)
            atomic_store(&a->access->suspect, o->first);
        pthread_mutex_lock(&a->job.thread.lock);
        o->has[CATALOG_TAIL] = e == 0;
        if (e < 0)
            snprintf(c->problem, sizeof c->problem,
                     "no restore works while the pack that begins with record %" PRIu64
                     " is frozen, because its end cannot be copied into the catalog: %.340s",
                     o->first, call.why);
        pthread_mutex_unlock(&a->job.thread.lock);
    }
    c->done = 0;
    return 0;
}

static void set_rule(struct archiver *a)
{
    struct bucket_call call = { .stop = a->call.stop };
    const int e = bucket_set_lifecycle(a->bucket, &call, CATALOG_PACKS);

    a->cold.has_tried_rule = true;
    pthread_mutex_lock(&a->job.thread.lock);
    a->has_classes = e == 0;
    if (e < 0)
        snprintf(a->note, sizeof a->note,
                 "packs stay in their first storage class (to accept that, set archive.cool.days "
                 "and archive.cold.days to 0): %.380s",
                 call.why);
    pthread_mutex_unlock(&a->job.thread.lock);
}

int archiver_prepare_cold(struct archiver *a)
{
    const struct config_bucket *config = bucket_config(a->bucket);
    struct archiver_cold *c = &a->cold;
    const bool may_freeze = archiver_may_freeze(a);
    bool lacks = false;
    int work = 0;

    assert(a->is_listed);
    if (may_freeze && a->facts.leads && (c->done != 0 || job_now_ns(&a->job) >= c->retry_ns))
        work = keep_tails(a);
    CATALOG_EACH (o, &a->catalog) {
        lacks |= may_freeze && lacks_tail(o);
    }
    pthread_mutex_lock(&a->job.thread.lock);
    if (!lacks)
        c->problem[0] = '\0';
    if (atomic_exchange(&c->has_thawed, false))
        a->facts.heal_ns = a->loop.retry_ns = a->loop.pass_ns = 0;
    pthread_mutex_unlock(&a->job.thread.lock);
    if (!c->has_tried_rule && config->cool.days + config->cold.days > 0 &&
        strncmp(config->url, "s3://", 5) == 0 && !(lacks && rule_freezes(config)))
        set_rule(a);
    return work;
}
