/*
 * archiver.c - the archiver's job: it looks at the log, lists the bucket, and takes the steps that
 * the plan gives.
 *
 * Nodes learn of each other's work only from the bucket. A node lists it when its log has changed,
 * and then less and less often.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/statvfs.h>

#include "archiver/archiver_private.h"
#include "base/report.h"
#include "cluster/node/followed.h"
#include "cluster/wire/peer_frame.h"

#define LOOK_NS        (100 * NS_PER_MS) /* between two looks at a log that changes */
#define POLL_NS_MIN    (250 * NS_PER_MS) /* between two lists */
#define POLL_NS_MAX    (60 * NS_PER_S)
#define BACKOFF_NS_MAX (10 * NS_PER_S) /* the same, after failures */
#define TURN_NS        (5 * NS_PER_S)  /* of steps with one list */
#define RETRY_NS       (2 * NS_PER_S)  /* for one pack */
#define LATER_S        3600
#define OWNER_NS       (5 * NS_PER_S) /* for so long, cluster.json is not read again */
#define HEAL_RETRY_NS  (60 * NS_PER_S)
#define PASS_NS        (600 * NS_PER_S) /* between two rounds that pass unreadable packs */
#define HELPER_NS      (15 * NS_PER_S)  /* that a node has to fill a gap alone */
#define PAGE_OBJECTS   1000u            /* so many are listed with one request */
#define SAMPLE_BYTES   (4u << 20)

static uint64_t min(uint64_t a, uint64_t b) { return a < b ? a : b; }

void archiver_limit(struct archiver *a, uint64_t bytes, uint64_t disk_percent)
{
    if (a->limit_bytes == bytes && a->limit_percent == disk_percent)
        return;
    a->limit_bytes = bytes;
    a->limit_percent = disk_percent;
    job_wake(&a->job);
}

static bool is_short_of_room(struct archiver *a, uint64_t log_bytes)
{
    const uint64_t bytes = a->limit_bytes, percent = a->limit_percent;
    struct statvfs disk;

    if (bytes > 0 && log_bytes > bytes)
        return true;
    return statvfs(a->log_dir, &disk) == 0 &&
           (disk.f_bavail * disk.f_frsize < archiver_room_wanted(a, log_bytes) ||
            (percent > 0 && disk.f_bavail < disk.f_blocks / 100 * (100 - percent)));
}

/* Returns 1 if the log has changed for the archive, 0, or an error if it is not open. */
static int look_at_log(struct archiver *a)
{
    struct archive_facts *f = &a->facts;
    struct cluster_tiers t;
    bool has_changed, runs_short;
    const uint64_t history = cluster_history(a->cluster);
    const uint64_t awaited = cluster_hurried(a->cluster, CLUSTER_HURRY_ARCHIVE);
    const int e = cluster_tiers(a->cluster, &t);

    if (e < 0 || !t.open || cluster_commit_index(a->cluster) == 0)
        return -EAGAIN;
    runs_short = is_short_of_room(a, t.segment_bytes + t.pack_bytes);
    has_changed = runs_short > f->runs_short || t.first != f->first ||
                  t.first_kept != f->first_kept || t.base != f->base || t.settled != f->settled ||
                  t.archived != f->archived || t.leads != f->leads || awaited != f->awaited ||
                  t.lacks_room > f->lacks_room || t.losses != a->loop.losses;
    if (t.losses != a->loop.losses) /* a short list would not show that pack */
        atomic_store(&a->is_stale, true);
    a->loop.losses = t.losses;
    pthread_mutex_lock(&a->job.thread.lock);
    f->freed = a->history == history ? f->freed : 0;
    f->kept = a->history == history ? f->kept : 0;
    a->history = history;
    f->first = t.first;
    f->first_kept = t.first_kept;
    f->base = t.base;
    f->settled = t.settled;
    f->archived = t.archived;
    f->awaited = awaited;
    f->lost = t.lost;
    f->local_bytes = t.segment_bytes + t.pack_bytes;
    f->leads = t.leads;
    f->runs_short = runs_short;
    f->lacks_room = t.lacks_room;
    f->now_s = job_unix_ns(&a->job) / NS_PER_S;
    f->now_ns = job_now_ns(&a->job);
    pthread_mutex_unlock(&a->job.thread.lock);
    return has_changed;
}

static void look_at_members(struct archiver *a)
{
    sluice_v1_NodeStatus *s = calloc(1, sizeof *s);
    const pb_size_t n = s != NULL && cluster_self(a->cluster, s, NULL) == 0 ? s->members_count : 0;
    uint64_t kept = n > 0 ? s->applied_index : 0;

    for (pb_size_t i = 0; i < n; i++) {
        struct member m;

        a->member[i] = (uint16_t)s->members[i].node;
        if (member_parse(s->members[i].address, &m) == NULL && m.region != 0 &&
            m.region != s->region)
            kept = min(kept, s->region_index);
    }
    pthread_mutex_lock(&a->job.thread.lock);
    a->facts.members = n;
    a->facts.kept = kept;
    pthread_mutex_unlock(&a->job.thread.lock);
    free(s);
}

/* --- the bucket ------------------------------------------------------------------------------- */

static int probe(struct archiver *a)
{
    struct bucket_features features;
    const int e = bucket_probe(a->bucket, &a->call, &features);

    if (e < 0)
        return e;
    pthread_mutex_lock(&a->job.thread.lock);
    features.versions |= a->features.versions; /* those of a suspended bucket stay */
    a->features = features;
    pthread_mutex_unlock(&a->job.thread.lock);
    return 0;
}

/* A directory that is not mounted looks like an empty bucket, and must not be filled. */
static int check_owner(struct archiver_loop *l)
{
    struct archiver *a = l->a;
    int e = catalog_check_owner(a->bucket, &a->call, cluster_id(a->cluster));

    if (e == -ENOENT) {
        e = archiver_recognise_bucket(a);
        if (e == 0 && (l->was_ours || archiver_had_head(a) || archiver_match_stubs(a, true) != 0))
            return FAIL(&a->call, -ENODEV,
                        "%s had this cluster's archive, and has none now: mount it or put it back, "
                        "or begin a new one with another archive.url",
                        bucket_url(a->bucket));
        if (e == 0)
            bucket_set_gate(a->bucket, BUCKET_OPEN);
        e = e > 0 ? archiver_check_head(a) : e;
        if (e >= 0)
            e = probe(a) ?: catalog_claim(a->bucket, &a->call, cluster_id(a->cluster));
        l->is_probed |= e == 0;
        l->is_prepared = false;
    }
    l->was_ours |= e == 0;
    l->owner_ns = e == 0 ? a->facts.now_ns + OWNER_NS : 0;
    return e;
}

/* The first writes, for which the bucket must have no other history. */
static int prepare(struct archiver_loop *l)
{
    struct archiver *a = l->a;
    int e = l->is_probed ? 0 : probe(a);

    l->is_probed |= e == 0;
    if (e == 0)
        e = (a->access->ring != NULL ? catalog_require_keys : catalog_check_keyless)(a->bucket,
                                                                                     &a->call);
    l->is_prepared = e == 0;
    return e;
}

/* Older objects only change by damage and by retention, so a long list is seldom read whole. */
static uint64_t list_from(struct archiver_loop *l, bool is_stale)
{
    const struct archiver *a = l->a;
    const struct archive_facts *f = &a->facts;
    uint64_t from = f->archived + 1;

    if (is_stale || l->gap != 0 || a->catalog.n < PAGE_OBJECTS || f->now_ns >= l->whole_ns) {
        l->whole_ns = f->now_ns + a->config->log.scrub_pause_s * NS_PER_S;
        return 0;
    }
    CATALOG_EACH (o, &a->catalog) {
        if (((o->is_recent || !catalog_is_good(o)) && !o->has[CATALOG_CUT] &&
             !o->has[CATALOG_GONE]) ||
            o == &a->catalog.at[a->catalog.n - 1])
            from = min(from, o->first);
    }
    return from;
}

/* Returns 1 if the catalog has changed. ret_fence: as archiver_check_head(). A fenced node still
 * lists the bucket, because its readers need it. */
static int refresh(struct archiver_loop *l, int *ret_fence)
{
    struct archiver *a = l->a;
    const bool is_stale = atomic_exchange(&a->is_stale, false);
    const uint64_t from = list_from(l, is_stale), archived = a->facts.archived;
    const bool knows_owner = a->facts.now_ns < l->owner_ns;
    struct catalog list = { 0 };
    int changes = 0, e = knows_owner ? 0 : check_owner(l);

    e = e ?: catalog_list_all(&list, a->bucket, &a->call, from);
    if (e == 0 && knows_owner && list.n == 0 && (a->catalog.n > 0 || a->facts.leads))
        e = check_owner(l);
    *ret_fence = e ?: archiver_check_head(a);
    if (e == 0 && *ret_fence < 0 && *ret_fence != -EXDEV)
        e = *ret_fence;
    if (*ret_fence == 0 && !l->is_prepared && !bucket_is_fenced(a->bucket))
        e = prepare(l);
    if (e == 0) {
        pthread_mutex_lock(&a->job.thread.lock);
        changes = catalog_update(&a->catalog, &list, from, job_now_ns(&a->job));
        a->listed_archived = archived;
        a->listed_own_head = a->fence.is_ours;
        /* The head was read after the list, so it covers each removal that the list shows. */
        a->facts.head_first = a->fence.head.first;
        pthread_mutex_unlock(&a->job.thread.lock);
        e = changes < 0 ? FAIL(&a->call, changes, "there is no memory for the catalog")
                        : archiver_match_stubs(a, is_stale);
    }
    pthread_mutex_lock(&a->job.thread.lock);
    a->is_listed |= e >= 0;
    pthread_mutex_unlock(&a->job.thread.lock);
    catalog_fini(&list);
    if (e < 0) {
        l->is_prepared = false;
        l->owner_ns = 0;
    }
    if (e < 0 && is_stale)
        atomic_store(&a->is_stale, true);
    return e < 0 ? e : changes;
}

/* --- steps ------------------------------------------------------------------------------------ */

static int record(struct archiver *a, const struct catalog_object *o)
{
    sluice_v1_Begins b = { .archived = o->last, .reason = "archived" };
    char sentence[LOG_ERROR_BYTES] = "";
    const uint64_t epoch = cluster_epoch(a->cluster, 0);
    int64_t index;

    if (cluster_history(a->cluster) != a->history)
        return FAIL(&a->call, -EAGAIN, "a failover has cut the log since the pack was chosen");
    snprintf(b.actor, sizeof b.actor, "node %u", a->facts.node);
    index = cluster_begins(a->cluster, epoch, &b, sentence);
    if (index < 0)
        return FAIL(&a->call, (int)index, "the log cannot record that a pack is archived: %s",
                    sentence[0] != '\0' ? sentence : strerror((int)-index));
    (void)cluster_wait(a->cluster, (uint64_t)index, TURN_NS);
    return 0;
}

/* A step may have moved the bucket's beginning before all regions knew the log's. */
static bool begins_after_note(const struct archiver_loop *l)
{
    CATALOG_EACH (o, &l->a->catalog) {
        if (!o->has[CATALOG_GONE] && !o->has[CATALOG_CUT])
            return l->a->facts.leads && o->first > 1 && o->first > l->noted_first;
    }
    return false;
}

/* Tells readers of the bucket that its beginning is the log's, before a step that moves it. Without
 * the note, they wait for the log's own entry, so a store that refuses it stops nothing. */
static void note_first(struct archiver_loop *l, const struct archive_action *action)
{
    struct archiver *a = l->a;
    const struct archive_facts *f = &a->facts;
    struct bucket_call call = { .stop = a->call.stop };
    const bool moves = action->step == ARCHIVE_REST ? begins_after_note(l)
                       : action->step == ARCHIVE_REMOVE
                           ? action->object->last < f->first
                           : action->step == ARCHIVE_UPLOAD && action->first <= f->first;
    uint64_t noted = 0;

    if (!moves || f->first_kept <= 1 || f->first_kept <= l->noted_first)
        return;
    (void)catalog_read_first(a->bucket, &call, &noted); /* this node may be behind its writer */
    if (noted >= f->first_kept ||
        ((action->step != ARCHIVE_REST || archiver_advance_head(a) == 0) &&
         catalog_write_first(a->bucket, &call, f->first_kept) == 0))
        l->noted_first = f->first_kept;
}

/* A failover that gives up nodes may take back a prune. Its note would then hide lost packs. */
static void take_back_first(struct archiver_loop *l, uint64_t epoch)
{
    struct archiver *a = l->a;
    struct bucket_call call = { .stop = a->call.stop };
    uint64_t noted;

    if (!a->facts.leads || l->noted_epoch == epoch ||
        catalog_read_first(a->bucket, &call, &noted) < 0)
        return;
    l->noted_first = 0;
    if (noted <= a->facts.first ||
        (archiver_advance_head(a) ?: catalog_write_first(a->bucket, &call, a->facts.first)) == 0)
        l->noted_epoch = epoch;
}

/* A pack of cut records may appear only after archiver_compare_all() has left its range behind. */
static int verify(struct archiver *a, const struct catalog_object *o)
{
    int e = o->last <= a->facts.base ? archiver_compare(a, &a->call, o) : 0;

    if (e == -EAGAIN && o->last < a->facts.base)
        return LATER_S; /* that is for a node with a stub of these records */
    if (e == -EXDEV)
        e = archiver_mark_if_cut(a, o, a->fence.epoch);
    else if ((e = archiver_verify(a, &a->call, o)) == 0)
        archiver_note_followed(a, o);
    return e < 0 ? e : 0;
}

/* So may one that was verified before the cut. */
static int stub(struct archiver *a, const struct catalog_object *o)
{
    const int e = archiver_write_stub(a, a->bucket, &a->call, o, 0);

    if (e != -EXDEV)
        return e;
    atomic_store(&a->is_stale, true);
    return archiver_mark_if_cut(a, o, a->fence.epoch);
}

/* Returns the seconds after which a step that cannot be taken now is repeated, 0, or an error. */
static int64_t run_step(struct archiver *a, const struct archive_action *action)
{
    struct catalog_object *o = action->object;

    if (action->step == ARCHIVE_UPLOAD)
        return archiver_upload(a, action);
    if (action->step == ARCHIVE_VERIFY)
        return verify(a, o);
    if (action->step == ARCHIVE_CHECK)
        return archiver_check_before_free(a, o);
    if (action->step == ARCHIVE_RECORD)
        return record(a, o);
    if (action->step == ARCHIVE_STUB)
        return stub(a, o);
    if (action->step == ARCHIVE_REMOVE) /* a short list may not show that it is gone */
        return archiver_remove(a, o) ?: LATER_S;
    if (action->step == ARCHIVE_BRING_BACK)
        return archiver_bring_back(a, o);
    assert(action->step == ARCHIVE_FREE && action->last <= a->facts.archived);
    cluster_free_archived(a->cluster, a->history, action->last);
    return 0;
}

/* After a pack that cannot be read, one round tries all other records that the bucket lacks.
 * Returns whether the step was a part of it, and so is no new failure. */
static bool pass_unreadable(struct archiver_loop *l, const struct archive_action *action)
{
    struct archive_facts *f = &l->a->facts;
    const bool begins = !action->passes && l->unreadable != 0 && f->now_ns >= l->pass_ns;

    pthread_mutex_lock(&l->a->job.thread.lock);
    f->heal_from = action->passes && l->unreadable != 0 ? l->unreadable + 1 : begins;
    pthread_mutex_unlock(&l->a->job.thread.lock);
    if (begins || l->unreadable == 0)
        l->pass_ns = begins ? f->now_ns + PASS_NS : 0;
    return action->passes && l->unreadable != 0;
}

/* The leader cannot fill this gap, but a member whose segments end elsewhere may have its records.
 * That member uploads only whole segments, and its pack is recorded only when the leader has
 * settled all of it. In a quiet log, these segments stay open for archive.delay_s_max or longer. */
static void seal_for_helpers(struct archiver_loop *l, uint64_t gap_last)
{
    const struct archive_facts *f = &l->a->facts;

    if (f->leads && f->members > 1 && gap_last > l->sealed && cluster_settle(l->a->cluster) == 0)
        l->sealed = f->archived;
}

static int take_step(struct archiver_loop *l, const struct archive_action *action)
{
    struct archiver *a = l->a;
    struct catalog_object *o = action->object;
    uint64_t retry_ns;
    int64_t e;

    l->unreadable = 0;
    e = run_step(a, action);
    retry_ns = job_now_ns(&a->job);
    if (action->heals && e < 0)
        seal_for_helpers(l, action->last);
    if (action->heals && e < 0 && pass_unreadable(l, action))
        return 0;
    if ((action->step == ARCHIVE_STUB && e == -EILSEQ && !o->has[CATALOG_BAD]) ||
        (o != NULL && e == -ENOKEY && archiver_may_replace_key(a, o)))
        atomic_store(&a->access->suspect, o->first);
    if (e > 0 && action->step == ARCHIVE_CHECK)
        retry_ns += POLL_NS_MIN / 2; /* with the next list */
    else if (e > 0)
        retry_ns += (uint64_t)e * NS_PER_S;
    else
        retry_ns += e == -ENOMEDIUM || action->heals ? HEAL_RETRY_NS : RETRY_NS;
    l->is_partial = e < 0 && (o != NULL || action->heals);
    if (l->is_partial)
        l->retry_ns = retry_ns;
    pthread_mutex_lock(&a->job.thread.lock);
    if (action->step == ARCHIVE_VERIFY || action->step == ARCHIVE_BRING_BACK)
        o->notes.verify_ns = e != 0 ? retry_ns : 0;
    if (o != NULL && action->step != ARCHIVE_VERIFY)
        o->notes.retry_ns = e != 0 ? retry_ns : 0;
    if (action->step == ARCHIVE_STUB)
        o->notes.stub_lacks_room = e == -ENOSPC || e == -EDQUOT;
    if (action->step == ARCHIVE_STUB && e == 0) {
        o->notes.has_stub = true;
        o->notes.fetched_until_s = 0;
        o->notes.good_bytes = o->bytes;
    }
    if ((action->step == ARCHIVE_VERIFY || action->step == ARCHIVE_CHECK) && e == 0) {
        o->notes.checked_ns = job_now_ns(&a->job);
        o->notes.good_bytes = o->bytes;
    }
    if (action->step == ARCHIVE_FREE)
        a->facts.freed = action->last;
    if (action->heals && e < 0)
        a->facts.heal_ns = retry_ns;
    pthread_mutex_unlock(&a->job.thread.lock);
    l->has_healed |= action->heals && e == 0;
    l->has_written = e == 0 && (action->step == ARCHIVE_UPLOAD || action->step == ARCHIVE_VERIFY);
    if (e == 0 && action->step == ARCHIVE_STUB && o->has[CATALOG_LOST])
        (void)archiver_match_stubs(a, false); /* a part of a pack replaces the stub of the whole */
    return e < 0 ? (int)e : 0;
}

/* Checks a pack that a reader suspects. After each pause of the scrub, it checks one more, and the
 * lost ones. If the suspect is good, its stub may describe an earlier object of that name. */
static int sample(struct archiver_loop *l)
{
    struct archiver *a = l->a;
    const uint64_t suspect = atomic_exchange(&a->access->suspect, 0);
    const bool is_due = a->facts.now_ns >= l->sample_ns && a->config->log.scrub_bytes_per_s > 0;
    int e = 0;

    if (is_due) {
        l->sample_ns = a->facts.now_ns + a->config->log.scrub_pause_s * NS_PER_S;
        l->sample++;
    }
    for (size_t i = 0; e == 0 && i < a->catalog.n; i++) {
        const struct catalog_object *o = &a->catalog.at[i];

        if (catalog_is_good(o) &&
            (o->first == suspect ||
             (is_due && (i == l->sample % a->catalog.n || o->has[CATALOG_LOST]))))
            e = archiver_check(a, &a->call, o, o->first == suspect ? UINT64_MAX : SAMPLE_BYTES);
        if (e == -ENOKEY && archiver_may_replace_key(a, o))
            e = archiver_mark_bad(a, &a->call, o);
        if (e == 0 && o->first == suspect && catalog_is_good(o) && o->notes.has_stub &&
            o->notes.fetched_until_s == 0)
            e = archiver_write_stub(a, a->bucket, &a->call, o, 0);
        if (e == -EILSEQ || e == -ENOENT)
            atomic_store(&a->is_stale, true);
        e = e == -ENOMEDIUM || e == -ENOENT ? 0 : e;
    }
    return e;
}

/* A wrong key would otherwise be noticed only by the first reader of old events. */
static int check_keys(struct archiver_loop *l)
{
    const int e = l->has_right_keys ? 0 : archiver_check_keys(l->a);

    l->has_right_keys = e == 0;
    return e;
}

/* Other nodes help one after the other, and only while the gap does not shrink. */
static void note_gap(struct archiver_loop *l)
{
    struct archiver *a = l->a;
    const struct archive_facts *f = &a->facts;
    const struct archive_coverage coverage = archive_plan_coverage(f);
    const uint64_t gap = coverage.gap_first;
    uint64_t turns = 0;

    pthread_mutex_lock(&a->job.thread.lock);
    a->facts.heal_from = f->heal_from <= coverage.gap_last ? f->heal_from : 0;
    pthread_mutex_unlock(&a->job.thread.lock);
    if (gap == l->gap && f->leads == l->leads)
        return;
    /* A short list does not show the marks that the last leader has set. */
    if (f->leads && !l->leads && a->catalog.n >= PAGE_OBJECTS)
        atomic_store(&a->is_stale, true);
    for (unsigned i = 0; i < f->members; i++)
        turns += f->member[i] <= f->node;
    pthread_mutex_lock(&a->job.thread.lock);
    l->has_healed &= gap != 0;
    a->facts.heal_ns = f->leads || l->has_healed ? 0 : f->now_ns + turns * HELPER_NS;
    pthread_mutex_unlock(&a->job.thread.lock);
    l->retry_ns = 0;
    l->sealed = f->leads ? l->sealed : 0; /* its seal may have been lost with the lead */
    l->gap = gap;
    l->leads = f->leads;
}

/* The job's position is the end of the verified packs, while none before them is missing. */
static void show_position(struct archiver *a)
{
    sluice_v1_ArchiveStatus status = sluice_v1_ArchiveStatus_init_zero;

    archiver_status(a, 0, &status);
    job_reach(&a->job, a->history, status.missing_index == 0 ? status.safe_index : 0);
}

/* Returns 1 if it has done or seen something new. */
static int turn(struct archiver_loop *l)
{
    struct archiver *a = l->a;
    const bool has_written = l->has_written;
    int work, e;
    uint64_t end_ns;

    look_at_members(a);
    if (a->chain.checker == 0)
        a->chain.named = cluster_first_follower(a->cluster, &(uint16_t){ 0 });
    work = refresh(l, &e);
    end_ns = job_now_ns(&a->job) + TURN_NS;
    l->has_written = l->is_partial = false;
    if (work < 0 || e != 0)
        return work < 0 ? work : e;
    if (has_written && work == 0)
        return FAIL(&a->call, -EIO, "%s has confirmed a write, but does not list the object",
                    bucket_url(a->bucket));
    if (l->is_prepared && !bucket_is_fenced(a->bucket)) {
        work |= archiver_prepare_cold(a);
        if (!atomic_exchange(&a->may_move, true))
            job_wake(&a->move_job);
    }
    while (e == 0 && !l->has_written && look_at_log(a) >= 0 && a->facts.now_ns < end_ns &&
           !job_stops(&a->job)) {
        struct archive_action action;
        struct cluster_status status;

        cluster_status(a->cluster, &status);
        if (status.epoch != a->fence.epoch)
            return 1;
        e = archiver_compare_all(a, status.epoch);
        l->has_written = e == 1;
        if (e != 0 || !l->is_prepared)
            return e ?: 1;
        show_position(a);
        take_back_first(l, status.epoch);
        note_gap(l);
        work |= archiver_follow_wanted(a);
        action = archive_plan(&a->facts);
        if (action.step == ARCHIVE_REST) {
            note_first(l, &action);
            work |= archiver_borrow_stub(a);
            e = archiver_repeat_loss(a) ?: sample(l) ?: check_keys(l);
            l->is_partial = e < 0;
            archiver_rehearse(a);
            work |= archiver_sweep(a);
            break;
        }
        if (action.step == ARCHIVE_UPLOAD || action.step == ARCHIVE_REMOVE ||
            action.step == ARCHIVE_BRING_BACK)
            e = archiver_advance_head(a);
        if (e < 0)
            break;
        note_first(l, &action);
        e = take_step(l, &action);
        job_progress(&a->job);
        work = 1;
    }
    return e ?: work;
}

/* Does this node wait for another one, or for the time to try again? */
static bool waits(const struct archiver_loop *l)
{
    const struct archive_facts *f = &l->a->facts;
    const struct catalog_object *newest = archive_plan_coverage(f).newest;
    const bool awaits_checker =
        l->a->chain.awaited != 0 && f->now_ns < l->a->chain.awaited_ns + BACKOFF_NS_MAX;
    bool has_work = l->gap != 0 || awaits_checker ||
                    (newest != NULL ? newest->last : f->first - 1) < f->settled;

    CATALOG_EACH (o, f->catalog) {
        has_work |= !o->has[CATALOG_CUT] && !o->has[CATALOG_GONE] &&
                    (!catalog_is_good(o) || (o->is_recent && o->last <= f->archived) ||
                     (o->is_recent && archive_plan_is_due(f, o->bytes, o->events, o->time_s)) ||
                     (f->leads && o->last > f->settled && o->last > f->archived));
    }
    return has_work;
}

/* A failure stays in the status while its pack waits for the next attempt. */
static void note_result(struct archiver_loop *l, int e)
{
    struct archiver *a = l->a;
    const bool is_over = e >= 0 && a->problem[0] != '\0' && (a->facts.now_ns > l->retry_ns);
    sluice_v1_ArchiveStatus status = sluice_v1_ArchiveStatus_init_zero;

    a->failures += e < 0;
    if (is_over)
        report_info("archive", "%s works again", bucket_url(a->bucket));
    pthread_mutex_lock(&a->job.thread.lock);
    if (e < 0 || is_over)
        snprintf(a->problem, sizeof a->problem, "%s", e < 0 ? a->call.why : "");
    pthread_mutex_unlock(&a->job.thread.lock);
    archiver_status(a, 0, &status);
    cluster_note_archive(a->cluster, status.problem[0] != '\0');
}

static uint64_t pause_after(const struct archiver_loop *l, int e)
{
    const uint64_t pause_ns = l->a->config->log.scrub_pause_s * NS_PER_S;

    if (e != 0 && !l->is_partial)
        return POLL_NS_MIN;
    if (waits(l) || l->a->problem[0] != '\0' || l->a->rehearsal.problem[0] != '\0' ||
        l->a->sweep.failures > 0)
        return min(l->poll_ns * 3 / 2, min(pause_ns, BACKOFF_NS_MAX));
    return min(pause_ns, POLL_NS_MAX);
}

/* A node with a problem does not hurry for the members that wait for it. */
static bool has_news(const struct archiver *a)
{
    return a->is_stale || a->access->suspect != 0 ||
           (a->loop.is_prepared && a->problem[0] == '\0' &&
            followed_wanted(a->cluster, false) != 0);
}

/* Most changes of the log mean nothing to the archive, and cost no request. */
static int step(void *arg, struct job *j)
{
    struct archiver *a = arg;
    struct archiver_loop *l = &a->loop;
    const int changed = look_at_log(a);

    if (l->sample_ns == 0) {
        l->sample_ns = job_now_ns(j) + a->config->log.scrub_pause_s * NS_PER_S;
        l->sample = job_random(j);
    }
    if (changed < 0) { /* a node may wait for its cluster for any time, and says so itself */
        struct cluster_status status;

        job_due(j, job_now_ns(j) + BACKOFF_NS_MAX);
        cluster_status(a->cluster, &status);
        if (status.state == CLUSTER_FENCED)
            archiver_renew_stubs(a, atomic_exchange(&a->access->suspect, 0));
        return 0;
    }
    if (changed > 0 || (job_is_hurried(j) && a->problem[0] == '\0'))
        l->poll_ns = POLL_NS_MIN;
    if (l->has_written || l->turn_ns == 0 || a->facts.now_ns >= l->turn_ns + l->poll_ns ||
        (has_news(a) && a->facts.now_ns >= l->turn_ns + POLL_NS_MIN)) {
        const bool had_problem = a->problem[0] != '\0';
        const int e = turn(l);

        if (job_stops(j))
            return 0;
        note_result(l, e);
        l->poll_ns = pause_after(l, e);
        l->turn_ns = job_now_ns(j);
        /* The backoff of a failure would make all packs wait for one. */
        if (e < 0 && !(l->is_partial && had_problem))
            return job_fail(j, e == -EAGAIN ? -EBUSY : e, "%s", a->call.why);
    }
    job_due(j, l->turn_ns + (l->has_written ? 0 : has_news(a) ? POLL_NS_MIN : l->poll_ns));
    return a->problem[0] != '\0' ? job_fail(j, -EAGAIN, "%s", a->problem) : 0;
}

static const struct job_kind archive_job = {
    .name = "archive",
    .report = "archive_failed",
    .problem = "archive_failing",
    .priority = JOB_LOW,
    .events = JOB_ON_LOG,
    .pace_ns = LOOK_NS,
    .retry_ns_min = POLL_NS_MIN,
    .retry_ns_max = BACKOFF_NS_MAX,
    .step = step,
};

static void tell_access(struct archiver *a, struct job *j)
{
    pthread_mutex_lock(&a->access->lock);
    a->access->archiver = j;
    pthread_mutex_unlock(&a->access->lock);
}

int archiver_start(struct archiver **ret, struct archive_access *access, struct cluster *cluster,
                   const struct cluster_app *app, const char *log_dir)
{
    const struct config_archive *config = &access->config->archive;
    struct archiver *a = malloc(sizeof *a);

    assert(access->bucket != NULL);
    if (a == NULL)
        return -ENOMEM;
    *a = (struct archiver){
        access,
        access->bucket,
        access->config,
        cluster,
        *app,
        log_dir,
        .facts = { &a->catalog, .node = (uint16_t)access->config->node.id, .member = a->member,
                   .pack_bytes = config->pack_bytes, .local_bytes_max = config->local_bytes_max,
                   .local_days = config->local_days, .delay_s_max = config->delay_s_max },
        .loop = { a, .poll_ns = POLL_NS_MIN },
        .call = { .stop = &a->job.thread.stop },
        .started_ns = clock_monotonic_ns(),
    };
    cluster_seal_by(cluster, config->delay_s_max * NS_PER_S);
    *ret = a;
    claims_open(&a->fence.claims, CLUSTER_CLAIM_ARCHIVE, a->config->data.dir, cluster);
    bucket_set_gate(a->bucket, BUCKET_UNDECIDED);
    tell_access(a, &a->job);
    return job_start(&a->job, &archive_job, a);
}

void archiver_stop(struct archiver *a)
{
    if (a == NULL)
        return;
    job_stop(&a->move_job);
    job_stop(&a->job);
}

void archiver_close(struct archiver *a)
{
    if (a == NULL)
        return;
    archiver_stop(a);
    tell_access(a, NULL);
    catalog_fini(&a->catalog);
    free(a->mover);
    free(a->state);
    free(a);
}
