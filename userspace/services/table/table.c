/*
 * table.c - the job `table`, which runs the writer while the node has the lease.
 */
#include "table/table_private.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "archive/claims.h"
#include "archive/home.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "cluster/read/sealed.h"
#include "cluster/wire/peer_frame.h"
#include "table/crash_mark.h"

#define LOOK_NS  (100 * NS_PER_MS) /* at the cluster, and at a log that grows */
#define PEEK_S   10u /* at most between two looks for a table that the node has not seen yet */
#define HOLES_NS (600 * NS_PER_S) /* at most between two looks for lost packs */
#define FAILS_NS (5 * NS_PER_S)   /* a follower with a problem for so long gives up the table */

int table_access_open(struct access *a, struct table *t, char why[BUCKET_WHY_BYTES])
{
    const struct table_config *c = &t->config;
    int e;

    *a = (struct access){ .site = { &c->config->table, t->bucket, t->owner, &a->log,
                                    &t->job.thread.stop, &t->claims, c->config->node.id,
                                    c->parts } };
    e = committed_open(&a->committed, c->cluster, c->store, c->log_dir);
    if (e < 0)
        return text_fail(why, BUCKET_WHY_BYTES, e, "the log cannot be read: %s", strerror(-e));
    a->log = committed_source(a->committed, c->type_names, c->type_names_arg);
    return 0;
}

/* Of a table that is made now. */
struct table_shape table_wanted_shape(const struct table *t)
{
    return (struct table_shape){ t->config.config->table.decimals, true };
}

/* Opens all stubs, but only while the log has a lost pack. */
int table_find_holes(const struct table *t, const struct cluster_tiers *tiers, struct holes *ret)
{
    struct sealed_list list;
    int dir, e;

    ret->n = 0;
    if (tiers->lost == 0 || tiers->lost < tiers->first)
        return 0;
    if ((dir = open(t->config.log_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
        return -errno;
    e = sealed_list_read(&list, dir);
    close(dir);
    if (e < 0)
        return e;
    for (size_t i = 0; e == 0 && i < list.n; i++) {
        const struct tiers_hole *hole = tiers_hole_at(list.at[i].first);

        e = hole != NULL && list.at[i].tier == SEALED_COLD ? holes_add(ret, hole) : 0;
    }
    sealed_list_fini(&list);
    return e;
}

/* --- the job ---------------------------------------------------------------------------------- */

bool table_note_cluster(struct table *t, const struct cluster_status *status)
{
    pthread_mutex_lock(&t->job.thread.lock);
    t->leader = status->leader;
    t->leads = status->leader == status->node;
    if (!t->has_owner && status->commit_index > 0) {
        text_hex_put(t->owner, status->cluster_id, sizeof status->cluster_id);
        t->has_owner = true;
    }
    pthread_mutex_unlock(&t->job.thread.lock);
    return t->has_owner;
}

/* Returns whether the node may write now. A node that has got another lease, or lost one, forgets
 * its work. lease_end_step() must follow. */
static bool look_at_cluster(struct table *t, struct writer_moment *moment,
                            struct cluster_tiers *tiers)
{
    const struct lease_answer before = t->answer;
    const struct lease_answer *now = &t->answer;
    struct cluster *cluster = t->config.cluster;
    struct cluster_status status;
    bool writes;

    moment->history = cluster_history(cluster);
    cluster_status(cluster, &status);
    moment->epoch = status.epoch;
    moment->splits_bars = cluster_writes(cluster, PEER_VERSION_CRASHES);
    writes = lease_begin_step(&t->lease, &t->answer);
    if (now->term != status.term || now->history != moment->history)
        t->answer = (struct lease_answer){ .term = status.term };
    if (t->writer != NULL &&
        (now->writer != status.node || now->term != before.term || now->number != before.number)) {
        writer_resign(t->writer);
        t->problem_ns = 0;
    }
    if (now->has_seen && !before.has_seen)
        t->peek_ns = 0;
    writes &= now->writer == status.node;
    writes &= status.applied_index >= now->commit_index; /* T2 of the design */
    if (writes)
        (void)cluster_tiers(cluster, tiers);
    return table_note_cluster(t, &status) && writes && tiers->open;
}

struct crashes_call {
    struct store *store;
    struct settings_crashes crashes;
};

static void read_crashes(void *arg)
{
    struct crashes_call *call = arg;

    call->crashes = store_settings(call->store)->table_crashes;
}

/* T6 of the design. A mark goes only when the settings have its crash, so it is looked at first. */
static bool look_at_crashes(struct table *t)
{
    const bool has_mark = crash_mark_ns() != 0;
    struct crashes_call call = { .store = t->config.store };

    if (cluster_call(t->config.cluster, read_crashes, &call) < 0)
        return false;
    pthread_mutex_lock(&t->job.thread.lock);
    t->crashes = call.crashes;
    t->has_mark = has_mark;
    pthread_mutex_unlock(&t->job.thread.lock);
    return !has_mark && call.crashes.n < SETTINGS_CRASHES_MAX;
}

/* A stub gets its mark a little after the log has recorded the loss, so the writer looks again,
 * after pauses that double. */
static int look_for_holes(struct table *t, const struct cluster_tiers *tiers)
{
    const uint64_t now_ns = job_now_ns(&t->job);
    int e = 0;

    if (tiers->losses != t->losses || t->holes_ns == 0)
        t->losses_ns = t->holes_ns = now_ns;
    t->losses = tiers->losses;
    if (now_ns >= t->holes_ns && (e = table_find_holes(t, tiers, &t->holes)) == 0)
        t->holes_ns = now_ns + MIN(now_ns - t->losses_ns + LOOK_NS, HOLES_NS);
    if (tiers->lost >= tiers->first)
        job_due(&t->job, t->holes_ns);
    return e;
}

static void publish(struct table *t, struct writer *w, struct access *a)
{
    const struct writer_figures *f = writer_figures(w);
    uint64_t entries = t->behind_entries, since_ns = t->behind_since_ns;

    /* While it is behind, the log is read for that only after a commit. */
    if (f->is_loaded && (entries == 0 || !position_is_same(&f->at, &t->figures.at)))
        (void)progress_lag(&f->at, &a->log, &a->last_event, &entries, &since_ns);
    else if (f->is_loaded)
        entries = a->log.last(a->log.arg) - f->at.index;
    pthread_mutex_lock(&t->job.thread.lock);
    t->figures = *f;
    t->behind_entries = f->is_loaded ? entries : 0;
    t->behind_since_ns = f->is_loaded ? since_ns : 0;
    pthread_mutex_unlock(&t->job.thread.lock);
}

/* T3 of the design. A follower holds, too: as a new leader, its retention may come before this
 * job's next step. Records without events are not held. The position goes back after a failover. */
static void move_hold(struct table *t, const struct writer_moment *moment)
{
    const struct last_event *last = &t->access.last_event;
    const uint64_t at = t->figures.at.index;

    if (moment->history != t->needs_history)
        t->needs = 0;
    t->needs_history = moment->history;
    if (!t->figures.is_loaded && t->answer.needs != 0)
        t->needs = t->answer.needs;
    if (t->figures.is_loaded && (t->needs <= at || at < t->needs_at))
        t->needs = at + 1;
    t->needs_at = t->figures.is_loaded ? at : UINT64_MAX;
    if (t->figures.is_loaded && last->history == moment->history && last->at.index <= at &&
        t->needs <= last->searched)
        t->needs = last->searched + 1;
    log_hold_move(t->hold, t->needs);
    if (t->needs > 0)
        job_reach(&t->job, moment->history, t->needs - 1);
}

/* All nodes remember the table, since any of them may write it after a restart. */
static void remember_table(struct table *t, bool writes)
{
    const struct config *config = t->config.config;
    const struct site site = { .table = &config->table, .bucket = t->bucket };
    const uint32_t pause_s =
        config->table.delay_s_max < PEEK_S ? config->table.delay_s_max : PEEK_S;
    const bool is_seen = t->figures.is_loaded && t->figures.state.version > 0;
    struct bucket_call c = { .stop = &t->job.thread.stop, .attempts = 1 };

    if (t->is_remembered || (writes && !is_seen) ||
        (job_now_ns(&t->job) < t->peek_ns && (t->had_table || !is_seen)))
        return;
    if (is_seen || site_has_hint(&site, &c, 1) > 0)
        t->had_table = true;
    t->is_remembered = t->had_table && site_remember(&site, config->data.dir) == 0;
    t->peek_ns = job_now_ns(&t->job) + pause_s * NS_PER_S;
}

/* Takes steps until the next look at the cluster. Returns whether there is more to do. */
static bool write_table(struct table *t, struct writer *w, struct writer_moment *moment)
{
    const uint64_t end_ns = job_now_ns(&t->job) + LOOK_NS;
    bool is_busy;

    do {
        moment->now_ns = job_now_ns(&t->job);
        moment->unix_ns = job_unix_ns(&t->job);
        moment->is_asked = t->rebuild_requests != t->answer.rebuild_requests;
        t->rebuild_requests = t->answer.rebuild_requests;
        moment->awaited = t->answer.awaited;
        moment->had_table = t->had_table;
        moment->shape = table_wanted_shape(t);
        is_busy = writer_step(w, moment);
    } while (is_busy && job_now_ns(&t->job) < end_ns && !t->lease.is_over && !job_stops(&t->job));
    return is_busy;
}

static int open_writer(struct table *t)
{
    char why[BUCKET_WHY_BYTES];
    int e = table_access_open(&t->access, t, why);

    t->access.site.stop = &t->lease.is_over;
    if ((e = e ?: writer_open(&t->writer, &t->access.site, why)) == 0)
        return 0;
    committed_close(t->access.committed);
    t->access.committed = NULL;
    pthread_mutex_lock(&t->job.thread.lock);
    strcpy(t->figures.problem, why);
    pthread_mutex_unlock(&t->job.thread.lock);
    return job_fail(&t->job, e, "%s", why);
}

uint64_t table_place(const struct table *t)
{
    const char *url = bucket_url(t->bucket), *name = t->config.config->table.name;

    return claims_hash(url, strlen(url)) ^ claims_hash(name, strlen(name)) ^
           claims_hash(cluster_id(t->config.cluster), 16);
}

struct bucket *table_warehouse(const struct table *t) { return t->bucket; }

void table_wake(struct table *t) { job_wake(&t->job); }

/* Followers check this, too, because a copy of their directory may come to lead. */
static int check_home(const struct table *t, char why[BUCKET_WHY_BYTES])
{
    return home_check(t->config.config->data.dir, HOME_TABLE, table_place(t), why);
}

/* A table in another place does not wait for an archive that cannot be reached. */
int table_check_fence(const struct table *t, char why[BUCKET_WHY_BYTES])
{
    const struct bucket *archive = t->config.archive;
    const enum bucket_gate gate = archive != NULL ? bucket_gate(archive) : BUCKET_OPEN;
    const int e = check_home(t, why);

    if (e < 0)
        return e;
    if (gate == BUCKET_FENCED)
        return text_fail(why, BUCKET_WHY_BYTES, -EROFS,
                         "the table is not written, since the archive has another history of this "
                         "cluster, or belongs to the original of this copy");
    if (gate == BUCKET_UNDECIDED && strcmp(bucket_url(archive), bucket_url(t->bucket)) == 0)
        return text_fail(why, BUCKET_WHY_BYTES, -EAGAIN,
                         "this node has not compared the archive with its log yet");
    return 0;
}

struct listed_file {
    char name[BUCKET_NAME_BYTES];
    bool has_marker, has_bytes;
};

/* Ends a list of versions at the first file that has both a delete marker and its bytes. */
static int find_hidden(void *arg, const struct bucket_object *o)
{
    struct listed_file *f = arg;

    if (strcmp(f->name, o->name) != 0)
        f->has_marker = f->has_bytes = false;
    strcpy(f->name, o->name);
    f->has_marker |= o->is_delete_marker;
    f->has_bytes |= !o->is_delete_marker;
    return f->has_marker && f->has_bytes;
}

/* Returns a note about the data files that warehouse_remove() could only hide, or "". */
const char *table_look_for_hidden(struct table *t)
{
    const char *name = t->config.config->table.name;
    struct bucket_call c = { .stop = &t->job.thread.stop, .attempts = 1 };
    struct bucket_object hint = { 0 };
    char folder[BUCKET_NAME_BYTES];
    struct listed_file file = { 0 };
    int e;

    snprintf(folder, sizeof folder, "%s/data/", name);
    snprintf(hint.name, sizeof hint.name, "%s/metadata/version-hint.text", name);
    e = bucket_list(t->bucket, &c,
                    &(struct bucket_listing){ folder, NULL, true, find_hidden, &file });
    if (e > 0)
        return "removed files remain as old versions and may hold pruned events: expire them with "
               "a lifecycle rule";
    if (e == 0 || e == -ENOTSUP || bucket_stat(t->bucket, &c, &hint) < 0 || hint.version[0] == '\0')
        return "";
    return "removed files may remain as old versions, which this node cannot list";
}

/* Lets the leader look for hidden files once an hour, for its list of problems. */
static void watch_hidden(struct table *t)
{
    const uint64_t now_ns = job_now_ns(&t->job);

    if (strncmp(bucket_url(t->bucket), "s3://", 5) != 0)
        return;
    if (now_ns >= t->watch_ns) {
        if (t->watch_ns != 0)
            t->hidden_note = table_look_for_hidden(t);
        t->watch_ns = now_ns + 3600 * NS_PER_S;
    }
    job_due(&t->job, t->watch_ns);
}

static void note_index(void *arg, const struct job_status *s)
{
    uint64_t *ret_indexed = arg;

    if (strcmp(s->kind->name, "index") == 0)
        *ret_indexed = s->position.is_known ? s->position.index : 0;
}

/* A new node cannot give its rows risk scores before it has indexed the log. */
static bool has_indexed_once(struct table *t)
{
    struct cluster_tiers tiers = { 0 };
    struct cluster_status status;
    uint64_t indexed = UINT64_MAX;

    if (t->has_indexed)
        return true;
    cluster_status(t->config.cluster, &status);
    jobs_each(note_index, &indexed);
    t->has_indexed = status.lag_ns < NS_PER_S && cluster_tiers(t->config.cluster, &tiers) == 0 &&
                     tiers.open && (indexed >= tiers.settled || tiers.settled <= tiers.base);
    if (!t->has_indexed)
        job_due(&t->job, job_now_ns(&t->job) + NS_PER_S / 2);
    return t->has_indexed;
}

/* A node without the mount may have a table of its own at the same path, which no engine reads.
 * Returns the inode that tells the two apart, or 0 for a table in S3 or one not seen yet. */
static uint64_t folder_inode(struct table *t)
{
    const char *url = bucket_url(t->bucket);
    char path[PATH_MAX];
    struct stat st;

    if (t->inode != 0 || !t->had_table || url[0] != '/')
        return t->inode;
    snprintf(path, sizeof path, "%s/%s/metadata", url, t->config.config->table.name);
    t->inode = stat(path, &st) == 0 ? st.st_ino : 0;
    return t->inode;
}

/* Reports to the leader. */
static void end_step(struct table *t, const struct writer_moment *moment, bool may_write,
                     bool fails)
{
    const uint64_t now_ns = job_now_ns(&t->job);
    struct lease_report r = { .term = t->answer.term,
                              .history = moment->history,
                              .needs = t->figures.is_loaded ? t->needs : 0,
                              .has_seen = t->had_table,
                              .has_crashed = t->crashes.n > 0,
                              .has_written = t->answer.writer == t->config.config->node.id };

    if (may_write && (has_indexed_once(t) || t->leads))
        r.place = (table_place(t) ^ t->config.config->table.decimals ^ folder_inode(t) << 8) ?: 1;
    t->problem_ns = r.has_written && fails ? t->problem_ns ?: now_ns : 0;
    r.fails = t->problem_ns != 0 && now_ns >= t->problem_ns + FAILS_NS;
    if (t->problem_ns != 0 && !r.fails)
        job_due(&t->job, t->problem_ns + FAILS_NS);
    pthread_mutex_lock(&t->job.thread.lock);
    table_put_writer(t, &r.status);
    r.status.behind_entries = t->behind_entries;
    r.status.behind_ns = t->behind_since_ns;
    pthread_mutex_unlock(&t->job.thread.lock);
    lease_end_step(&t->lease, &r);
}

static int step_as_writer(struct table *t, struct writer_moment *moment,
                          const struct cluster_tiers *tiers)
{
    int e = look_for_holes(t, tiers);

    if (e < 0)
        return job_fail(&t->job, e, "the log's files cannot be listed: %s", strerror(-e));
    if (t->writer == NULL && (e = open_writer(t)) < 0)
        return e;
    e = write_table(t, t->writer, moment);
    job_due(&t->job, writer_due_ns(t->writer));
    return e;
}

/* At a follower, the archive's fence is no problem of the table: the leader reports the same one,
 * or writes the table itself. */
static int step(void *arg, struct job *j)
{
    struct table *t = arg;
    struct writer_moment moment = { .holes = &t->holes };
    struct cluster_tiers tiers = { 0 };
    const bool has_lease = look_at_cluster(t, &moment, &tiers);
    const bool is_trusted = look_at_crashes(t);
    char why[BUCKET_WHY_BYTES];
    const int fence = t->has_owner ? table_check_fence(t, why) : 1;
    const bool may_write = is_trusted && fence == 0, writes = has_lease && may_write;
    int e = fence >= 0 ? 0 : t->leads ? fence : check_home(t, why);

    t->hold->rests = t->leader != 0 && t->leader != t->config.config->node.id;
    if (e < 0)
        (void)job_fail(j, e, "%s", why);
    else if (fence < 0) /* no event tells of the archive's verdict */
        job_due(j, job_now_ns(j) + NS_PER_S);
    if (!writes || moment.history != t->needs_history)
        t->holes_ns = 0;
    crash_mark_set_working(writes);
    if (writes)
        e = step_as_writer(t, &moment, &tiers);
    crash_mark_set_working(writes && e > 0); /* its tasks may go on in the pool */
    if (t->writer != NULL) {
        publish(t, t->writer, &t->access);
        committed_rest(t->access.committed);
        if (t->figures.problem[0] != '\0' && e >= 0)
            job_fail_in_part(j, t->figures.problem);
    }
    if (fence == 0 && t->leads)
        watch_hidden(t);
    if (e >= 0) {
        move_hold(t, &moment);
        remember_table(t, writes);
    }
    if (e >= 0 && !t->is_remembered && (!writes || t->peek_ns > job_now_ns(j)))
        job_due(j, t->peek_ns);
    end_step(t, &moment, may_write, e < 0 || t->figures.problem[0] != '\0');
    return e;
}

static const struct job_kind table_job = {
    "table",
    "table_failed",
    .problem = "table_failing",
    JOB_LOW,
    .events = JOB_ON_LOG | JOB_ON_SETTINGS,
    .pace_ns = LOOK_NS,
    .retry_ns_min = LOOK_NS,
    .retry_ns_max = 10 * NS_PER_S,
    .step = step,
};

/* --- start and stop --------------------------------------------------------------------------- */

int table_start(struct table **ret, const struct table_config *config, char why[BUCKET_WHY_BYTES])
{
    struct table *t = calloc(1, sizeof *t);
    struct config_bucket bucket;
    int e;

    if (t == NULL)
        return -ENOMEM;
    t->config = *config;
    *ret = t;
    config_table_bucket(config->config, &bucket);
    e = bucket_open(&t->bucket, &bucket, why);
    if (e < 0)
        return e;
    t->is_remembered =
        site_is_remembered(&(struct site){ .table = &config->config->table, .bucket = t->bucket },
                           config->config->data.dir);
    t->had_table = t->is_remembered;
    claims_open(&t->claims, CLUSTER_CLAIM_TABLE, config->config->data.dir, config->cluster);
    t->lease.is_over = true;
    t->lease.log_dir = config->log_dir;
    t->hold = log_hold_get(config->consumers, "table");
    return job_start(&t->job, &table_job, t) ?: lease_start(&t->lease, config->cluster, &t->job);
}

void table_stop(struct table *t)
{
    if (t == NULL)
        return;
    lease_stop(&t->lease);
    job_stop(&t->job);
    thread_join(&t->verifier);
}

void table_close(struct table *t)
{
    if (t == NULL)
        return;
    table_stop(t);
    writer_close(t->writer);
    committed_close(t->access.committed);
    bucket_close(t->bucket);
    free(t->holes.at);
    free(t);
}
