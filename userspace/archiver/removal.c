/*
 * removal.c - the only place that removes packs from the bucket.
 *
 * A needless pack first gets a mark, from which on readers ignore it and its files. They are
 * removed archive.remove_after_s later, and the mark is the last of them. So a crash leaves nothing
 * half removed in sight.
 */
#include <sys/param.h>

#include "archiver/archiver_private.h"
#include "base/report.h"

#define LOCKED_RETRY_S 3600u
#define DISPUTE_NS     (60 * NS_PER_S) /* two clocks may differ a little for ever */
#define START_S        3600u /* a machine may start with a wrong clock, which is set later */

static void note_file(struct archiver *a, struct catalog_object *o, enum catalog_file file,
                      bool has)
{
    pthread_mutex_lock(&a->job.thread.lock);
    o->has[file] = has;
    o->bytes = o->has[CATALOG_PACK] ? o->bytes : 0;
    pthread_mutex_unlock(&a->job.thread.lock);
}

/* Returns the seconds that the pack still has, or an error. The cluster's time does not follow a
 * clock that leaps, so the pack stays until both say that it may go. */
static int64_t mark(struct archiver *a, struct catalog_object *o)
{
    const uint64_t delay_s = a->config->archive.remove_after_s;
    const uint64_t own_s = job_unix_ns(&a->job) / NS_PER_S;
    const uint64_t up_s = (job_now_ns(&a->job) - a->started_ns) / NS_PER_S;
    struct cluster_status status;
    uint64_t cluster_s, now_s, since_s = 0;
    int e = 0;

    cluster_status(a->cluster, &status);
    cluster_s = status.time_ns / NS_PER_S ?: own_s;
    now_s = MIN(own_s, cluster_s);
    a->disputed_ns = status.is_time_disputed ? a->disputed_ns ?: a->facts.now_ns : 0;
    /* One garbled read must not shorten the delay. */
    for (int i = 0; e == 0 && i < 2 && o->has[CATALOG_GONE] && since_s + delay_s <= now_s; i++) {
        uint64_t read_s = 0;

        e = catalog_read_gone(a->bucket, &a->call, o, &read_s);
        since_s = MAX(since_s, read_s);
    }
    if (e == 0 && since_s == 0) {
        /* A slow clock would shorten the delay. */
        if (a->disputed_ns != 0 && a->facts.now_ns < a->disputed_ns + DISPUTE_NS && delay_s > 0)
            return 1;
        since_s = MAX(own_s, a->disputed_ns != 0 ? status.latest_ns / NS_PER_S : 0);
        since_s = MAX(since_s, MAX(cluster_s, status.last_time_ns / NS_PER_S));
        e = catalog_write_gone(a->bucket, &a->call, o, since_s);
    }
    if (e < 0)
        return e;
    note_file(a, o, CATALOG_GONE, true);
#ifdef PLANT_REMOVED_AT_ONCE
    return 0;
#endif
    if (since_s + delay_s > now_s)
        return (int64_t)MIN(since_s + delay_s - now_s, delay_s);
    return MAX((int64_t)MIN(delay_s, START_S) - (int64_t)up_s, 0);
}

/* The pack goes first: a lock may refuse that, and then its entry is still needed. */
int64_t archiver_remove(struct archiver *a, struct catalog_object *o)
{
    int64_t e;

    assert(a->facts.leads && archiver_head_covers(a) && !bucket_is_fenced(a->bucket));
    assert(archive_plan_is_needless(&a->facts, o));
    assert(o->last <= a->facts.archived || o->last < a->fence.head.first);
    e = mark(a, o);
    if (e != 0)
        return e;
    _Static_assert(CATALOG_PACK == 0 && CATALOG_GONE == CATALOG_FILES - 1, "the order of removal");
    for (enum catalog_file file = 0; e == 0 && file < CATALOG_FILES; file++) {
        assert(o->has[CATALOG_GONE]);
        /* Another node may have written its entry since the list. */
        if (o->has[file] || file == CATALOG_ENTRY)
            e = catalog_remove(a->bucket, &a->call, o, file, a->features.versions);
        if (e == 0 && file != CATALOG_GONE)
            note_file(a, o, file, false);
    }
    if (e != -EACCES || !a->features.lock)
        return e;
    report_info("archive_locked", "%s; a lock may protect it, so it stays for now", a->call.why);
    return LOCKED_RETRY_S;
}

int archiver_bring_back(struct archiver *a, struct catalog_object *o)
{
    const int e = catalog_remove(a->bucket, &a->call, o, CATALOG_GONE, a->features.versions);
    char name[BUCKET_NAME_BYTES];

    assert(o->has[CATALOG_GONE] && !archive_plan_is_needless(&a->facts, o));
    if (e < 0)
        return e;
    note_file(a, o, CATALOG_GONE, false);
    catalog_name(o, CATALOG_PACK, name);
    report_info("archive_brought_back", "%s was to be removed, but the log needs it", name);
    return 0;
}
