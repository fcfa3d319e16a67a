/*
 * operate_retention.c - plans what the log forgets (store/retention/plan.h), says what comes next,
 * and removes what an operator asks for. daemon/jobs/pipeline_retention.c carries out the plans.
 *
 * Thread:  any that may wait.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "archiver/archiver.h"
#include "base/audit/notes.h"
#include "base/clock.h"
#include "base/job/pause.h"
#include "base/report.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "cluster/node/packer_limits.h"
#include "config/settings/settings_spelling.h"
#include "daemon/state/operate.h"
#include "query/engine/backlog.h"
#include "query/engine/loss.h"
#include "query/follow/position.h"
#include "query/index/segments.h"

#define COUNT_TRIES  4u
#define REGION_LOOKS 20u /* whether the other region has a prune */
#define HOLD_LOOKS   60u /* whether the consumers have what a prune removes */
#define LOOK_MS      50
#define COUNT_NS_MAX (20 * NS_PER_S)  /* for the events that a change would remove */
#define APART_NS_MAX (600 * NS_PER_S) /* an operator's clock and the cluster's time */
#define IDLE_NS      (5 * NS_PER_S)
#define FOR_EVER_NS  (40000 * EXPIRY_DAY_NS)
#define REPORT_NS    (3600 * NS_PER_S)

static_assert(sizeof((sluice_v1_RetentionStatus *)0)->waits_for == RETENTION_NAMES_BYTES, "copied");
static_assert(CLUSTER_MEMBERS_MAX <= PLAN_DISKS_MAX, "a plan has room for each member's disk");

/* --- the plan --------------------------------------------------------------------------------- */

struct settings_copy {
    const struct store *store;
    struct settings *ret;
    uint64_t letters;  /* as in struct plan_facts */
    uint64_t begun_ns; /* the same */
    bool is_lifted;    /* as in NodeFacts */
};

static bool has_limit(const struct settings *s)
{
    for (uint32_t t = 0; t < SETTINGS_TYPES; t++) {
        if (settings_days(s, t) > 0)
            return true;
    }
    return s->retention_bytes > 0 || s->retention_disk_percent > 0;
}

/* Is history[at] a limit of retention that no later change has replaced? */
static bool is_last_limit(const sluice_v1_Setting *history, size_t n, size_t at)
{
    for (size_t later = at + 1; later < n; later++) {
        if (strcmp(history[later].key, history[at].key) == 0)
            return false;
    }
    return strncmp(history[at].key, "retention.", strlen("retention.")) == 0 &&
           strtoull(history[at].value, NULL, 10) != 0;
}

/* Only a restore removes a limit without a change in the history of settings. */
static bool is_lifted(const struct store *store)
{
    size_t n;
    const sluice_v1_Setting *history = store_history(store, &n);
    bool had_limit = false;

    for (size_t i = 0; i < n; i++)
        had_limit |= is_last_limit(history, n, i);
    return had_limit && !has_limit(store_settings(store));
}

static void copy_settings(void *arg)
{
    struct settings_copy *c = arg;
    struct expiry expiry;

    store_expiry(c->store, &expiry);
    c->begun_ns = expiry.begun_ns;
    *c->ret = *store_settings(c->store);
    c->is_lifted = is_lifted(c->store);
    c->letters = rules_oldest_letter(store_rules(c->store));
}

/* Members that do not answer have disks of unknown size. */
bool retention_ask_disks(struct pipeline *p, struct plan_facts *f)
{
    sluice_v1_Member *member = calloc(CLUSTER_MEMBERS_MAX, sizeof *member);
    sluice_v1_NodeReply *reply = calloc(CLUSTER_MEMBERS_MAX, sizeof *reply);
    int n = member != NULL && reply != NULL
                ? cluster_members(p->cluster, RETENTION_MEMBERS_NS, member, reply)
                : 0;
    bool is_full = false;

    for (int i = 0; i < n; i++) {
        const sluice_v1_NodeStatus *s = &reply[i].status;

        is_full |= reply[i].has_status && s->disk_full;
        if (reply[i].has_status && s->disk_bytes > 0)
            f->disk[f->disks++] =
                (struct plan_disk){ s->disk_bytes, s->disk_free_bytes, s->log_bytes };
    }
    free(member);
    free(reply);
    return is_full;
}

uint64_t retention_ask_unpruned(struct pipeline *p, uint64_t epoch)
{
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply *reply = calloc(CLUSTER_MEMBERS_MAX, sizeof *reply);
    const int n =
        reply != NULL ? cluster_members(p->cluster, RETENTION_MEMBERS_NS, member, reply) : 0;
    uint64_t first = 0;

    for (int i = 0; i < n; i++) {
        if (reply[i].status.epoch == epoch && reply[i].unpruned > first)
            first = reply[i].unpruned;
    }
    free(reply);
    return first;
}

void retention_find_time(const struct pipeline *p, uint64_t index, uint64_t *ret_ns)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    struct log_reader *r = NULL;
    struct log_record record;
    const void *payload;
    char dir[PATH_MAX];

    if (buf != NULL && snprintf(dir, sizeof dir, "%s/log", p->config->data.dir) < (int)sizeof dir &&
        log_reader_open(&r, dir) == 0) {
        log_reader_do_not_wait(r);
        if (log_reader_get(r, index, buf, LOG_RECORD_BYTES_MAX, &record, &payload) == 0)
            *ret_ns = record.time_ns;
    }
    log_reader_close(r);
    free(buf);
}

/* The log has no gaps, so a limit for the disk would empty the bucket before it freed a byte. The
 * archiver keeps the limits instead. A node that has lost its archive.url can only warn. */
static void lift_size_limits(const struct pipeline *p, uint64_t archived, struct settings *s)
{
    static struct report_limit limit;

    if (p->archiver != NULL)
        archiver_limit(p->archiver, s->retention_bytes, s->retention_disk_percent);
    else if (s->retention_bytes > 0 || s->retention_disk_percent > 0)
        report_every(&limit, REPORT_NS, REPORT_WARN, "retention_archived",
                     "a limit of retention for the disk removes nothing while the log has archived "
                     "events: set archive.url, or give them up with `sluice log prune --before "
                     "%" PRIu64 "`",
                     archived + 1);
    s->retention_bytes = 0;
    s->retention_disk_percent = 0;
}

/* Returns whether this node packs. */
static bool tell_packer(struct pipeline *p, const struct settings *s, uint64_t *ret_begun_ns)
{
    uint64_t free_min = 0;
    struct statvfs disk;

    if (s->retention_disk_percent > 0 && statvfs(p->log_dir, &disk) == 0)
        free_min = disk.f_blocks * disk.f_frsize / 100 * (100 - s->retention_disk_percent);
    return packer_set_limits(p->cluster, s->retention_bytes, free_min, ret_begun_ns);
}

static bool packing_may_help(const struct plan *plan, const struct segments *s)
{
    if (plan->reason != PLAN_BYTES && plan->reason != PLAN_DISK)
        return false;
    for (size_t i = 0; i < s->list.n; i++)
        if (s->list.at[i].tier == SEALED_PLAIN && s->list.at[i].first >= s->first)
            return true;
    return false;
}

/* segments_close() must follow, also after an error. */
static int plan_segments(struct pipeline *p, const struct cluster_status *c, uint64_t clock_ns,
                         const struct settings_copy *copy, bool asks_disks,
                         struct segments *segments, struct plan *ret)
{
    struct plan_facts f = { .settings = copy->ret,
                            .first = cluster_first_index(p->cluster),
                            .clock_ns = clock_ns,
                            .begun_ns = copy->begun_ns,
                            .record_ns = c->last_time_ns,
                            .unix_ns = c->time_ns,
                            .letters = copy->letters,
                            .log_bytes = c->log_bytes,
                            .unused_bytes = c->log_bytes - c->content_bytes,
                            .segment = segments_get,
                            .arg = segments };
    char names[RETENTION_NAMES_BYTES];
    int e;

    f.hold = log_holds_allow(&p->consumers, UINT64_MAX, names, sizeof names) ?: 1;
    if (clock_ns == 0 && f.begun_ns == 0 && f.first > store_base_index(p->store))
        retention_find_time(p, f.first, &f.begun_ns);
    if (asks_disks && f.settings->retention_disk_percent > 0)
        (void)retention_ask_disks(p, &f);
    e = segments_open(segments, parts_dir(p->parts), f.first);
    if (e == 0 && clock_ns == 0 && f.begun_ns == 0) /* the first record is archived */
        e = segments_first_ns(segments, &f.begun_ns);
    if (e == 0 && plan_needs_index_bytes(&f))
        f.index_bytes = segments_index_bytes(segments);
    return e ?: plan_make(ret, &f);
}

static bool has_archive(const struct pipeline *p, const sluice_v1_Begins *now)
{
    return p->archiver != NULL || now->archived >= cluster_first_index(p->cluster);
}

static int make_plan(struct pipeline *p, const sluice_v1_Begins *now, struct retention_turn *t)
{
    const struct cluster_status *c = &t->cluster;
    struct settings *settings = malloc(sizeof *settings);
    struct settings_copy copy = { .store = p->store, .ret = settings };
    struct segments segments = { 0 };
    struct plan *plan = &t->plan;
    bool packs;
    int e = settings != NULL ? cluster_call(p->cluster, copy_settings, &copy) : -ENOMEM;

    if (e == 0)
        atomic_store(&p->retention_is_lifted, copy.is_lifted);
    if (e == 0 && has_archive(p, now))
        lift_size_limits(p, now->archived, settings);
    packs = e == 0 && tell_packer(p, settings, &t->packing.begun_ns) && !c->disk_full;
    if (e == 0)
        e = plan_segments(p, c, now->clock_ns, &copy, c->state == CLUSTER_LEADER, &segments, plan);
    if (e == 0 && packs && packing_may_help(plan, &segments))
        t->packing.unpacked_bytes = c->log_bytes - c->pack_bytes;
    /* The plan knows only segments with an index, and the log may begin in the middle of one. */
    if (e == 0 && (plan->held_ns == 0 || plan->next.first != plan->first))
        retention_find_time(p, plan->first, &plan->held_ns);
    if (e == 0)
        pipeline_note_disk(p, t, settings, &segments, packs);
    segments_close(&segments);
    free(settings);
    return e;
}

int retention_plan(struct pipeline *p, struct retention_turn *t)
{
    const struct cluster_status *c = &t->cluster;
    struct cluster_status after;
    sluice_v1_Begins now;
    struct plan shown;
    int e;

    *t = (struct retention_turn){ .first = cluster_first_index(p->cluster) };
    cluster_status(p->cluster, &t->cluster);
    if (c->first_index == 0 || cluster_commit_index(p->cluster) == 0 ||
        cluster_beginning(p->cluster, &now) < 0)
        return -EAGAIN;
    e = make_plan(p, &now, t);
    /* A segment that went or was packed meanwhile is in c->log_bytes, but may be missing from
     * the plan's list. Then the plan would remove as much again. */
    cluster_status(p->cluster, &after);
    if (after.first_index != c->first_index || cluster_first_index(p->cluster) != t->first ||
        (t->plan.room_first > t->first && after.pack_bytes != c->pack_bytes))
        return -EAGAIN;
    shown = t->plan;
    if (e == 0 && (shown.unheld_first < shown.first || t->packing.unpacked_bytes > 0))
        retention_find_time(p, t->first, &shown.held_ns);
    pthread_mutex_lock(&p->retention_lock);
    p->retention_known = e == 0;
    p->retention = shown;
    pthread_mutex_unlock(&p->retention_lock);
    return e;
}

int64_t retention_propose(struct pipeline *p, uint64_t epoch, sluice_v1_Begins *b, bool wants_room,
                          char sentence[LOG_ERROR_BYTES])
{
    struct committed *committed;
    bool ends_tree = false;

    if (b->index != 0 && committed_open_shared(&committed, p->cluster, p->store, p->log_dir) == 0) {
        const struct record_source log = committed_source(committed, pipeline_type_names, p);

        position_note_last_event(&log, b);
        ends_tree = !pipeline_note_frontier(p, &log, b);
        committed_close(committed);
    }
    if (ends_tree && !wants_room && !retention_ask_disks(p, &(struct plan_facts){ 0 }))
        return text_fail(
            sentence, LOG_ERROR_BYTES, -EPERM,
            "this would end signing, because the job `tree` has not read these events: "
            "let it catch up (see `sluice status`), or first set audit.tree to off");
    if (ends_tree)
        report_error("tree_overtaken", "for want of room, events are removed that the tree has not "
                                       "read, so signing may end: see docs/operate/proofs.md");
    return cluster_begins(p->cluster, epoch, b, sentence);
}

/* The plan may be a minute old, but expiry stops, and goes on, at once. */
static bool clock_leaps_now(struct pipeline *p, const struct cluster_status *c,
                            const struct plan *plan)
{
    sluice_v1_Begins now;

    return plan->trusted_ns != 0 && cluster_beginning(p->cluster, &now) == 0 &&
           (c->last_time_ns < c->time_ns ? c->last_time_ns : c->time_ns) >
               (now.clock_ns != 0 ? now.clock_ns : plan->trusted_ns) + EXPIRY_DAY_NS;
}

static bool has_jumped(const struct cluster_status *c)
{
    return c->alone && c->unix_ns > c->time_ns + NS_PER_S;
}

/* Says the gravest thing that is wrong with the time. */
static void judge_time(struct pipeline *p, const struct plan *plan, char *ret, size_t bytes)
{
    char time[TEXT_TIME_BYTES_MAX];
    struct cluster_status c;
    int64_t ahead_s;

    cluster_status(p->cluster, &c);
    ahead_s = (int64_t)(c.unix_ns - c.time_ns) / (int64_t)NS_PER_S;
    text_time_put(time, c.last_time_ns);
    if (c.time_ns != 0 && c.last_time_ns > c.time_ns + EXPIRY_AHEAD_NS)
        snprintf(
            ret, bytes,
            "the log's time is %" PRIu64 " s ahead, and stands still until %s. If the clocks "
            "are right, wait until then, or go on with a copy: `sluice backup BACKUP`, `sluice "
            "restore --from BACKUP --to NEW_DIR --set-time-back`",
            (uint64_t)((c.last_time_ns - c.time_ns) / NS_PER_S), time);
    else if (has_jumped(&c))
        snprintf(ret, bytes,
                 "this node's clock has jumped %" PRId64
                 " s ahead, and the log does not follow it: "
                 "set the clock, or if it is right, run `sluice log prune --confirm-clock`",
                 ahead_s);
    else if (clock_leaps_now(p, &c, plan))
        snprintf(
            ret, bytes,
            "the time of the log has leapt by more than a day, to %s, so events do not expire: "
            "if that time is right, run `sluice log prune --confirm-clock`",
            time);
    else if (llabs(ahead_s) >= (int64_t)(EXPIRY_AHEAD_NS / NS_PER_S))
        snprintf(ret, bytes,
                 "this node's clock is %lld s %s the cluster's time, by which the log goes on: set "
                 "the clock that is wrong",
                 llabs(ahead_s), ahead_s > 0 ? "ahead of" : "behind");
}

void retention_status(struct pipeline *p, sluice_v1_StatusResponse *r)
{
    struct plan plan;
    bool known;

    r->has_retention = true;
    r->retention = (sluice_v1_RetentionStatus){ .first_index = r->first_index };
    pthread_mutex_lock(&p->retention_lock);
    strcpy(r->retention.waits_for, p->retention_waits_for);
    r->retention.waits_since_ns = p->retention_waits_for[0] != '\0' ? p->retention_waits_ns : 0;
    known = p->retention_known;
    plan = p->retention;
    pthread_mutex_unlock(&p->retention_lock);
    plan.trusted_ns = known && plan.expires ? plan.trusted_ns : 0;
    judge_time(p, &plan, r->retention.clock, sizeof r->retention.clock);
    if (!known)
        return;
    r->retention.held_ns = plan.held_ns;
    if (plan.has_next) {
        r->retention.next_ns = plan.next_ns;
        r->retention.next_events = plan.next.events;
        r->retention.next_bytes = plan.next.bytes;
        r->retention.next_until_ns = plan.next.last_ns;
    }
}

/* --- by an operator --------------------------------------------------------------------------- */

/* Adds up what lies between the two beginnings. */
static int count(struct pipeline *p, uint64_t first, uint64_t before, sluice_v1_PruneResponse *ret)
{
    const struct ingestion_id from = { 0, first - 1, BLOCK_EVENTS_MAX };
    const struct ingestion_id to = { 0, before - 1, BLOCK_EVENTS_MAX };
    struct behind all, rest;
    struct backlog b;
    int e = -ENOENT;

    parts_begin(p->parts, first);
    /* If a pack has just replaced a file, the next attempt lists the log again. */
    for (unsigned tries = 0; e == -ENOENT && tries < COUNT_TRIES; tries++) {
        e = backlog_open(&b, p->parts, cluster_commit_index(p->cluster))
                ?: backlog_behind(&b, &from, &all) ?: backlog_behind(&b, &to, &rest);
        backlog_close(&b);
    }
    if (e < 0)
        return e;
    ret->first_index = before;
    ret->events = all.events - rest.events;
    ret->bytes = all.bytes - rest.bytes;
    ret->from_ns = ret->events > 0 ? all.since_ns : 0;
    ret->to_ns = rest.since_ns;
    return 0;
}

/* Finds the first record that stays. */
static int find_beginning(struct pipeline *p, const sluice_v1_PruneRequest *request, uint64_t first,
                          uint64_t *ret, char error[ADMIN_ERROR_BYTES])
{
    uint64_t last = cluster_commit_index(p->cluster);
    struct cluster_status c;
    int e;

    cluster_status(p->cluster, &c);
    *ret = request->before_index;
    if (last == 0)
        return refuse(error, -EAGAIN,
                      "this node has no log open that is known as committed (see sluice status): "
                      "ask another");
    if (*ret == 0) {
        if (request->before_ns == 0)
            return refuse(error, -EINVAL, "it is not said what to remove");
        /* A mistyped year must not empty the log. The operator's clock may be a little ahead. */
        if (request->before_ns > c.time_ns + 60 * NS_PER_S)
            return refuse(error, -EINVAL, "that time is in the future: %s",
                          c.unix_ns > c.time_ns + 60 * NS_PER_S
                              ? "this node's clock is ahead, see sluice status"
                              : "--before now removes all but the last record");
        if (request->now_ns > c.time_ns + APART_NS_MAX)
            return refuse(error, -EINVAL,
                          "your clock is %" PRIu64
                          " s ahead of the cluster's time, so younger events "
                          "would go than you mean: set the clock that is wrong, or give a date",
                          (uint64_t)((request->now_ns - c.time_ns) / NS_PER_S));
        parts_begin(p->parts, first);
        e = parts_find_time(p->parts, last, request->before_ns - 1, ret);
        if (e < 0)
            return refuse(error, e, "the log cannot be read now: %s", strerror(-e));
        *ret = *ret < last ? *ret + 1 : last; /* a later time means all that can go */
    }
    if (*ret > last)
        return refuse(error, -EINVAL,
                      "the log ends at index %" PRIu64 ", and its last record always stays", last);
    if (*ret <= first)
        return refuse(error, -ENOENT,
                      "there is nothing to remove: the log begins at index %" PRIu64, first);
    return 0;
}

static int begin(struct pipeline *p, uint64_t epoch, sluice_v1_Begins *b,
                 const struct admin_asker *asker, char error[ADMIN_ERROR_BYTES])
{
    char sentence[LOG_ERROR_BYTES] = "";
    struct retention_turn turn;
    int64_t index;

    pipeline_actor(p, asker, b->actor, sizeof b->actor);
    index = retention_propose(p, epoch, b, false, sentence);
    if (index < 0)
        return refuse(error, (int)index, "%.*s", (int)ADMIN_ERROR_BYTES - 1,
                      sentence[0] != '\0' ? sentence : strerror((int)-index));
    (void)retention_plan(p, &turn); /* so that the status is right at once */
    p->retain_ns = 0;
    job_wake(&p->retain);
    return 0;
}

/* Where the log would begin under the limits for size and disk. */
static int foresee_room(struct pipeline *p, const struct cluster_status *c, uint64_t clock_ns,
                        const struct settings_copy *copy, struct expiry *after, bool *ret_at_most)
{
    struct segments segments = { 0 };
    struct plan plan;
    int e = plan_segments(p, c, clock_ns, copy, true, &segments, &plan);

    if (e == 0 && (plan.reason == PLAN_BYTES || plan.reason == PLAN_DISK)) {
        after->first = plan.first;
        *ret_at_most =
            copy->ret->log_packs != SETTINGS_PACKS_OFF && packing_may_help(&plan, &segments);
    }
    segments_close(&segments);
    return e;
}

static int count_loss(struct pipeline *p, const struct expiry *before, const struct expiry *after,
                      sluice_v1_PruneResponse *ret)
{
    const struct query all = { .to_ns = UINT64_MAX,
                               .last = cluster_commit_index(p->cluster),
                               .history = cluster_history(p->cluster),
                               .expiry = before,
                               .deadline_ns = clock_monotonic_ns() + COUNT_NS_MAX };
    struct loss loss;
    int e;

    parts_follow(p->parts, all.history);
    parts_begin(p->parts, before->first);
    e = loss_count(&loss, p->parts, &all, after);
    if (e < 0)
        return e;
    ret->events = loss.events;
    ret->from_ns = loss.from_ns;
    ret->to_ns = loss.to_ns;
    if (loss.young > 0)
        snprintf(ret->doubt, sizeof ret->doubt,
                 "by their own timestamps, %" PRIu64 " of them are too young to go", loss.young);
    return 0;
}

/* Ages go by the log's last record. An idle log gets one when events or their segment have
 * expired since. While any event still will, or may under a later limit, it also gets one after
 * half a day, because a longer pause would pass for a leap. It gets none that would be a leap, as
 * the clocks may be wrong. */
bool retention_wants_record(struct pipeline *p, const struct retention_turn *t)
{
    const struct cluster_status *c = &t->cluster;
    const uint64_t last = cluster_commit_index(p->cluster);
    const bool is_long = c->time_ns > c->last_time_ns + EXPIRY_DAY_NS / 2;
    struct settings_copy copy = { .store = p->store };
    sluice_v1_PruneResponse loss = { 0 };
    struct expiry before, after;
    int e;

    if (c->time_ns < c->last_time_ns + IDLE_NS || t->plan.trusted_ns == 0 ||
        c->time_ns > t->plan.trusted_ns + EXPIRY_DAY_NS || c->disk_full)
        return false;
    if (t->plan.has_next && t->plan.next.events > 0 && t->plan.next_ns >= c->last_time_ns &&
        t->plan.next_ns < c->time_ns)
        return true;
    if (!t->plan.expires)
        return is_long;
    if (last == p->waits.settled_index)
        return false;
    copy.ret = malloc(sizeof *copy.ret);
    e = copy.ret != NULL ? cluster_call(p->cluster, copy_settings, &copy) : -ENOMEM;
    if (e == 0) {
        store_expiry(p->store, &before);
        expiry_add(&before, copy.ret, c->last_time_ns);
        after = before;
        expiry_add(&after, copy.ret, c->time_ns + (is_long ? FOR_EVER_NS : 0));
        e = after.since_ns_max > t->plan.held_ns ? count_loss(p, &before, &after, &loss) : 0;
    }
    free(copy.ret);
    if (is_long && e == 0 && loss.events == 0)
        p->waits.settled_index = last;
    return e == 0 ? loss.events > 0 : is_long;
}

/* Finds the events that go with that setting or, without one, if the time is confirmed. */
static int foresee_with(struct pipeline *p, const sluice_v1_SettingSetRequest *set,
                        struct settings_copy *copy, sluice_v1_PruneResponse *ret,
                        char error[ADMIN_ERROR_BYTES])
{
    char sentence[SETTINGS_ERROR_BYTES];
    struct expiry before, after;
    struct cluster_status c;
    sluice_v1_Begins now;
    int e = 0;

    cluster_status(p->cluster, &c);
    if (cluster_commit_index(p->cluster) == 0 || cluster_beginning(p->cluster, &now) < 0 ||
        cluster_call(p->cluster, copy_settings, copy) < 0)
        return refuse(error, -EAGAIN, "this node has read no record yet: ask again, or another");
    store_expiry(p->store, &before);
    ret->clock_ns = set == NULL && c.alone ? c.unix_ns : c.time_ns;
    if (set != NULL) {
        sluice_v1_SettingSetRequest stored = *set;

        settings_respell(copy->ret, stored.key, stored.value);
        if (settings_check(copy->ret, stored.key, stored.value, sentence) < 0)
            return refuse(error, -EINVAL, "%.*s", (int)ADMIN_ERROR_BYTES - 1, sentence);
        ret->clock_ns = expiry_time_ns(c.time_ns, now.clock_ns ?: c.time_ns);
        expiry_add(&before, copy->ret, ret->clock_ns); /* these go anyway */
        (void)settings_apply(copy->ret, stored.key, stored.value);
    }
    after = before;
    expiry_add(&after, copy->ret, ret->clock_ns);
    if (set != NULL && !has_archive(p, &now) &&
        (strcmp(set->key, "retention.bytes") == 0 ||
         strcmp(set->key, "retention.disk_percent") == 0))
        e = foresee_room(p, &c, now.clock_ns, copy, &after, &ret->at_most);
    if (e == 0 && memcmp(&before, &after, sizeof after) != 0)
        e = count_loss(p, &before, &after, ret);
    if (set == NULL && has_jumped(&c))
        snprintf(ret->doubt, sizeof ret->doubt, "the node's clock has jumped while it was running");
    return e < 0 ? refuse(error, -EAGAIN, "the events cannot be counted now: %s", strerror(-e)) : 0;
}

static int foresee(struct pipeline *p, const sluice_v1_SettingSetRequest *set,
                   sluice_v1_PruneResponse *ret, char error[ADMIN_ERROR_BYTES])
{
    struct settings_copy copy = { .store = p->store, .ret = malloc(sizeof(struct settings)) };
    const int e = copy.ret != NULL ? foresee_with(p, set, &copy, ret, error)
                                   : refuse(error, -ENOMEM, "out of memory");

    free(copy.ret);
    return e;
}

/* Confirms the cluster's time, and never that of a log that is ahead of it. */
static int confirm_clock(struct pipeline *p, bool despite_doubt, const struct admin_asker *asker,
                         sluice_v1_PruneResponse *ret, char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_Begins b = { .reason = "the clock is right" }, now;
    struct cluster_status c;
    const int e = despite_doubt ? 0 : foresee(p, NULL, ret, error);

    if (e < 0)
        return e;
    if (ret->events > 0 && ret->doubt[0] != '\0')
        return refuse(error, -EPERM,
                      "this would remove %" PRIu64
                      " events, but %s: `sluice` of this release shows "
                      "them with --dry-run, and takes --yes",
                      (uint64_t)ret->events, ret->doubt);
    cluster_believe_clock(p->cluster);
    cluster_status(p->cluster, &c);
    if (c.last_time_ns == 0 || cluster_beginning(p->cluster, &now) < 0)
        return refuse(error, -EAGAIN, "this node has read no record yet: ask again, or another");
    ret->clock_ns = b.clock_ns = c.time_ns;
    return b.clock_ns > now.clock_ns ? begin(p, c.epoch, &b, asker, error) : 0;
}

/* A region that is well gets the entry within a round trip. */
static bool waits_for_region(struct pipeline *p)
{
    struct cluster_status c;

    cluster_status(p->cluster, &c);
    for (unsigned i = 0; c.waits_for_region && i < REGION_LOOKS; i++) {
        (void)poll(NULL, 0, LOOK_MS);
        cluster_status(p->cluster, &c);
    }
    return c.waits_for_region;
}

/* An operator may have to free the disk, so those that are behind get only a moment. */
static void find_overtaken(struct pipeline *p, uint64_t before, sluice_v1_PruneResponse *ret)
{
    char *names = ret->overtakes;

    jobs_demand();
    if (log_holds_are_behind(&p->consumers, before, names, sizeof ret->overtakes))
        audit_turn_wait();
    for (unsigned i = 0;
         log_holds_are_behind(&p->consumers, before, names, sizeof ret->overtakes) &&
         i < HOLD_LOOKS;
         i++)
        (void)poll(NULL, 0, LOOK_MS);
}

int pipeline_prune(struct pipeline *p, const sluice_v1_PruneRequest *request,
                   const struct admin_asker *asker, sluice_v1_PruneResponse *ret,
                   char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_Begins b = { .reason = "prune" };
    const uint64_t epoch = cluster_epoch(p->cluster, request->dry_run ? 0 : UINT64_MAX);
    uint64_t first = cluster_first_index(p->cluster), before;
    int e;

    if (request->dry_run &&
        (request->confirm_clock || request->if_confirmed || request->has_if_set))
        return foresee(p, request->has_if_set ? &request->if_set : NULL, ret, error);
    if (request->confirm_clock)
        return confirm_clock(p, request->despite_doubt, asker, ret, error);
    parts_follow(p->parts, cluster_history(p->cluster));
    e = find_beginning(p, request, first, &before, error);
    if (e < 0)
        return e;
    e = count(p, first, before, ret);
    if (e < 0)
        return refuse(error, e, "the log cannot be read now: %s", strerror(-e));
    find_overtaken(p, before, ret);
    if (request->dry_run)
        return 0;
    b.index = before;
    e = begin(p, epoch, &b, asker, error);
    ret->waits_for_region = e == 0 && waits_for_region(p);
    return e;
}
