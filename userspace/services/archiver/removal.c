/*
 * removal.c - the only place that removes packs from the bucket.
 *
 * A needless pack first gets a mark, from which on readers ignore it and its files. They are
 * removed archive.remove_after_s later, and the mark is the last of them. So a crash leaves nothing
 * half removed in sight.
 *
 * In a bucket with versions, a file may be hidden behind a delete marker and keep its bytes: if it
 * was locked, or if its remover did not know of the versions. The sweep removes these files.
 *
 * A mark is dated by the clock that is furthest ahead. Against a wrong clock, a node also deletes
 * nothing for an hour after its start, or for archive.remove_after_s if that is shorter.
 */
#include <string.h>
#include <sys/param.h>

#include "archiver/archiver_private.h"
#include "base/report.h"

#define LOCKED_RETRY_S 3600u
#define DISPUTE_NS     (60 * NS_PER_S) /* two clocks may differ a little for ever */
#define START_S        3600u /* a machine may start with a wrong clock, which is set later */
#define SWEEP_FILES    64u   /* of a folder in one turn, so that uploads go on */
#define SWEEP_FAILURES 5u    /* in a row are a problem */

static void note_file(struct archiver *a, struct catalog_object *o, enum catalog_file file,
                      bool has)
{
    pthread_mutex_lock(&a->job.thread.lock);
    o->has[file] = has;
    o->bytes = o->has[CATALOG_PACK] ? o->bytes : 0;
    pthread_mutex_unlock(&a->job.thread.lock);
}

/* Returns the seconds for which a node that has just started still removes nothing. */
static int64_t start_wait_s(struct archiver *a)
{
    const uint64_t up_s = (job_now_ns(&a->job) - a->started_ns) / NS_PER_S;

    return MAX((int64_t)MIN(a->config->archive.remove_after_s, START_S) - (int64_t)up_s, 0);
}

/* Returns the seconds that the pack still has, or an error. The cluster's time does not follow a
 * clock that leaps, so the pack stays until both say that it may go. */
static int64_t mark(struct archiver *a, struct catalog_object *o)
{
    const uint64_t delay_s = a->config->archive.remove_after_s;
    const uint64_t own_s = job_unix_ns(&a->job) / NS_PER_S;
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
    if (since_s + delay_s > now_s)
        return (int64_t)MIN(since_s + delay_s - now_s, delay_s);
    return start_wait_s(a);
}

/* Versions may have been turned on since the probe. The newest head then has one, because a head
 * is written before each upload and after each prune. The next turn probes for Object Lock. */
static void notice_versions(struct archiver *a)
{
    struct bucket_call call = { .stop = a->call.stop, .attempts = 1 };
    struct bucket_object head = { 0 };

    catalog_head_name(a->fence.head.number, head.name);
    if (a->features.versions || bucket_stat(a->bucket, &call, &head) < 0 || head.version[0] == '\0')
        return;
    pthread_mutex_lock(&a->job.thread.lock);
    a->features.versions = true;
    pthread_mutex_unlock(&a->job.thread.lock);
    a->loop.is_probed = a->loop.is_prepared = false;
}

/* The pack goes first: a lock may refuse that, and then its entry is still needed. */
int64_t archiver_remove(struct archiver *a, struct catalog_object *o)
{
    int64_t e;

    assert(a->facts.leads && archiver_head_covers(a) && !bucket_is_fenced(a->bucket)); /* A5 */
    assert(archive_plan_is_needless(&a->facts, o));                                    /* A4 */
    assert(o->last <= a->facts.archived || o->last < a->fence.head.first);
    e = mark(a, o);
    if (e != 0)
        return e;
    notice_versions(a);
    static_assert(CATALOG_PACK == 0 && CATALOG_GONE == CATALOG_FILES - 1, "the order of removal");
    for (enum catalog_file file = 0; e == 0 && file < CATALOG_FILES; file++) {
        assert(o->has[CATALOG_GONE]); /* A5 */
        /* Another node may have written its entry since the list. */
        if (o->has[file] || file == CATALOG_ENTRY)
            e = catalog_remove(a->bucket, &a->call, o, file, a->features.versions);
        if (e == 0 && file != CATALOG_GONE)
            note_file(a, o, file, false);
    }
    if (e != -EACCES || !a->features.lock)
        return e;
    pthread_mutex_lock(&a->job.thread.lock);
    o->notes.is_locked = true;
    pthread_mutex_unlock(&a->job.thread.lock);
    report_info("archive_locked", "%s; a lock may protect it, so it stays for now", a->call.why);
    return MIN(LOCKED_RETRY_S, a->config->log.scrub_pause_s);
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

/* --- the sweep -------------------------------------------------------------------------------- */

/* The oldest files of a folder that lie behind a delete marker, and that the log does not need. */
struct hidden {
    const struct archiver *a;
    bool awaits_delay; /* a pruned pack is left out for now */
    unsigned n;
    struct hidden_file {
        char name[BUCKET_NAME_BYTES];
        bool has_pruned_events;
    } file[SWEEP_FILES];
};

/* A pack that the catalog lists is left to archiver_remove(), with its delay. A full pack that
 * somebody else has hidden may be wanted back, so it stays until it has been pruned for that
 * delay. The newest head must cover the reason, as for any removal. */
static int note_hidden(void *arg, const struct bucket_object *listed)
{
    struct hidden *h = arg;
    const struct archiver *a = h->a;
    struct catalog_object o;
    const int file = listed->is_delete_marker ? catalog_name_read(listed->name, &o) : -EINVAL;
    bool is_pruned;

    if (file < 0 || catalog_find(&a->catalog, &o) != NULL ||
        (h->n > 0 && strcmp(h->file[h->n - 1].name, listed->name) == 0))
        return 0;
    is_pruned = o.last < a->facts.first;
    if (is_pruned ? o.last >= a->fence.head.first : !o.is_recent || o.last > a->fence.head.index)
        return 0;
    if (!archive_plan_is_needless(&a->facts, &o))
        return 0;
    if (!o.is_recent && o.last >= a->sweep.aged_first) {
        h->awaits_delay |= file == CATALOG_PACK;
        return 0;
    }
    assert(h->n < SWEEP_FILES);
    strcpy(h->file[h->n].name, listed->name);
    h->file[h->n].has_pruned_events = is_pruned && file == CATALOG_PACK;
    h->n++;
    return h->n == SWEEP_FILES;
}

struct swept {
    struct bucket_call call;
    char text[BUCKET_WHY_BYTES]; /* these two are for struct archiver_sweep */
    bool is_locked;
    bool awaits_delay; /* as in struct hidden */
    bool has_more;     /* the sweep should go on at once */
};

/* Returns 0, or an error that may pass. Locks end in the order of the files' age, so it does not
 * look beyond a batch that is refused as a whole. */
static int sweep_folder(struct archiver *a, const char *folder, struct swept *result)
{
    struct bucket_call *call = &result->call;
    struct hidden h = { .a = a };
    const struct bucket_listing l = { folder, NULL, true, note_hidden, &h };
    int e = bucket_list(a->bucket, call, &l);
    bool has_removed = false;

    assert(a->facts.leads && a->fence.is_ours && !bucket_is_fenced(a->bucket)); /* A5 */
    if (e == -EACCES && a->features.versions && a->facts.first > 1)
        snprintf(result->text, sizeof result->text,
                 "pruned events may remain as old versions, so allow s3:ListBucketVersions: %.400s",
                 call->why);
    for (unsigned i = 0; i < h.n && (e >= 0 || e == -EACCES); i++) {
        e = catalog_remove_versions(a->bucket, call, h.file[i].name);
        has_removed |= e == 0;
        job_progress(&a->job);
        if (e != -EACCES || !h.file[i].has_pruned_events || result->text[0] != '\0')
            continue;
        result->is_locked = a->features.lock;
        snprintf(result->text, sizeof result->text,
                 "pruned events remain as old versions%s: %.400s",
                 result->is_locked ? " until their lock ends" : ", so allow s3:DeleteObjectVersion",
                 call->why);
    }
    result->awaits_delay |= h.awaits_delay;
    result->has_more |= has_removed && h.n == SWEEP_FILES;
    return e >= 0 || e == -EACCES || e == -ENOTSUP ? 0 : e;
}

/* A hidden pack has no mark that dates its prune, so the leader counts the delay itself, on the
 * monotonic clock. A failover may take a prune back. */
static void age_prunes(struct archiver *a)
{
    struct archiver_sweep *s = &a->sweep;
    const uint64_t first = MIN(MIN(a->facts.first, a->facts.first_kept), a->fence.head.first);
    const uint64_t now_ns = job_now_ns(&a->job);

    s->seen_first = MIN(s->seen_first, first);
    s->aged_first = MIN(s->aged_first, first);
    if (s->seen_first == s->aged_first) {
        s->seen_first = first;
        s->seen_ns = now_ns;
    }
    if ((now_ns - s->seen_ns) / NS_PER_S >= a->config->archive.remove_after_s)
        s->aged_first = s->seen_first;
    assert(s->aged_first <= s->seen_first && s->seen_first <= first);
}

/* A sweep that has failed keeps the earlier text, and is repeated after pauses that double. */
static void note_sweep(struct archiver *a, const struct swept *result, int e)
{
    struct archiver_sweep *s = &a->sweep;
    uint64_t pause_s = a->config->log.scrub_pause_s;

    if (e < 0)
        pause_s = MIN(pause_s, UINT64_C(1) << MIN(s->failures, 32u));
    s->failures = e < 0 ? s->failures + 1 : 0;
    s->due_ns = result->has_more ? 0 : job_now_ns(&a->job) + pause_s * NS_PER_S;
    pthread_mutex_lock(&a->job.thread.lock);
    if (e == 0 || result->text[0] != '\0') {
        strcpy(s->text, result->text);
        s->is_locked = result->is_locked;
    } else if (s->failures >= SWEEP_FAILURES && a->features.versions && a->facts.first > 1) {
        snprintf(s->text, sizeof s->text,
                 "pruned events may remain as old versions, since the store keeps failing: %.400s",
                 result->call.why);
        s->is_locked = false;
    }
    pthread_mutex_unlock(&a->job.thread.lock);
}

/* A store that seems to keep no versions is swept, too, because they may only be suspended. */
bool archiver_sweep(struct archiver *a)
{
    struct swept result = { .call = { .stop = a->call.stop, .attempts = 1 } };
    int e;

    if (!a->facts.leads || !a->fence.is_ours || bucket_is_fenced(a->bucket) ||
        strncmp(bucket_url(a->bucket), "s3://", 5) != 0) {
        pthread_mutex_lock(&a->job.thread.lock);
        a->sweep = (struct archiver_sweep){ 0 };
        pthread_mutex_unlock(&a->job.thread.lock);
        return false;
    }
    age_prunes(a);
    if (a->facts.now_ns < a->sweep.due_ns || start_wait_s(a) > 0)
        return false;
    notice_versions(a);
    if (!a->loop.is_probed)
        return true;
    e = sweep_folder(a, CATALOG_PACKS, &result) ?: sweep_folder(a, CATALOG_FOLDER, &result);
    if (e == 0 && result.awaits_delay && result.text[0] == '\0') {
        result.is_locked = true;
        strcpy(result.text, "pruned events remain as old versions until this node has led for "
                            "archive.remove_after_s since their prune");
    }
    note_sweep(a, &result, e);
    return result.has_more;
}
