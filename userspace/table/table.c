/*
 * table.c - runs the writer while the node leads, publishes its figures, and answers requests.
 */
#include "table/table.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "archive/claims.h"
#include "archive/home.h"
#include "base/job/job.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "cluster/read/sealed.h"
#include "cluster/wire/peer_frame.h"
#include "table/verify.h"

#define NICENESS 10                /* of the verifier */
#define LOOK_NS  (100 * NS_PER_MS) /* at the cluster, and at a log that grows */
#define HINT_NS  (3 * NS_PER_S)
#define PEEK_S   10u /* at most between two looks for a table that the node has not seen yet */
#define HOLES_NS (600 * NS_PER_S) /* at most between two looks for lost packs */
#define LATE_NS  (30 * NS_PER_S)  /* beyond table.delay_s_max: the lag is a problem */

/* One thread's access to the log and the table. */
struct access {
    struct committed *committed;
    struct record_source log;
    struct site site;
    struct last_event last_event;
};

struct table {
    struct table_config config;
    struct bucket *bucket;
    struct job job;
    struct thread verifier;
    _Atomic bool is_asked, had_table;
    const char *_Atomic hidden_note;  /* the last result of look_for_hidden(), or NULL */
    _Atomic uint64_t hidden_until_ns; /* until then, a request takes that result as it is */
    uint64_t watch_ns;                /* when the job looks again */

    /* The job's. */
    struct access access;
    struct writer *writer; /* NULL: the node has not led yet */
    struct claims claims;
    struct log_hold *hold;
    uint64_t needs, needs_history; /* the first record that the table may lack; 0: not known */
    uint64_t peek_ns;
    bool is_remembered;
    struct holes holes;
    uint64_t losses, losses_ns, holes_ns; /* the log's count, since when it is so, the next look */

    /* With job.thread.lock. */
    char owner[33]; /* "": the node belongs to no cluster yet */
    uint16_t leader;
    struct writer_figures figures;
    uint64_t behind_entries, behind_since_ns;
    sluice_v1_TableVerification verification;
};

static int access_open(struct access *a, struct table *t, char why[BUCKET_WHY_BYTES])
{
    const struct table_config *c = &t->config;
    int e;

    *a = (struct access){ .site = { &c->config->table, t->bucket, t->owner, &a->log,
                                    &t->job.thread.stop, &t->claims, c->config->node.id } };
    e = committed_open(&a->committed, c->cluster, c->store, c->log_dir);
    if (e < 0)
        return text_fail(why, BUCKET_WHY_BYTES, e, "the log cannot be read: %s", strerror(-e));
    a->log = committed_source(a->committed, c->type_names, c->type_names_arg);
    return 0;
}

/* Of a table that is made now. While a node may go back to release 0.3, that must know it. */
static struct table_shape wanted_shape(const struct table *t)
{
    return cluster_writes(t->config.cluster, PEER_VERSION_FINISH)
               ? (struct table_shape){ t->config.config->table.decimals, true }
               : TABLE_SHAPE_FIRST;
}

/* Opens all stubs, but only while the log has a lost pack. */
static int find_holes(const struct table *t, const struct cluster_tiers *tiers, struct holes *ret)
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

static bool note_cluster(struct table *t, const struct cluster_status *status)
{
    bool has_owner;

    pthread_mutex_lock(&t->job.thread.lock);
    t->leader = status->leader;
    if (t->owner[0] == '\0' && status->commit_index > 0)
        text_hex_put(t->owner, status->cluster_id, sizeof status->cluster_id);
    has_owner = t->owner[0] != '\0';
    pthread_mutex_unlock(&t->job.thread.lock);
    return has_owner;
}

/* Returns whether the node leads, and has applied all that earlier leaders committed. */
static bool look_at_cluster(struct table *t, struct writer_moment *moment,
                            struct cluster_tiers *tiers)
{
    struct cluster *cluster = t->config.cluster;
    struct cluster_status status;

    moment->history = cluster_history(cluster);
    cluster_status(cluster, &status);
    moment->epoch = status.epoch;
    if (status.state == CLUSTER_LEADER)
        (void)cluster_tiers(cluster, tiers);
    return note_cluster(t, &status) && tiers->open && tiers->leads;
}

/* A stub gets its mark a little after the log has recorded the loss, so the leader looks again,
 * after pauses that double. */
static int look_for_holes(struct table *t, const struct cluster_tiers *tiers)
{
    const uint64_t now_ns = job_now_ns(&t->job);
    int e = 0;

    if (tiers->losses != t->losses || t->holes_ns == 0)
        t->losses_ns = t->holes_ns = now_ns;
    t->losses = tiers->losses;
    if (now_ns >= t->holes_ns && (e = find_holes(t, tiers, &t->holes)) == 0)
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

/* A follower holds, too: as a new leader, its retention may come before this job's next step.
 * Records without events are not held. */
static void move_hold(struct table *t, const struct writer_moment *moment)
{
    const struct last_event *last = &t->access.last_event;
    const uint64_t at = t->figures.at.index;

    if (moment->history != t->needs_history)
        t->needs = 0;
    t->needs_history = moment->history;
    if (t->figures.is_loaded && t->needs <= at)
        t->needs = at + 1;
    if (t->figures.is_loaded && last->history == moment->history && last->at.index <= at &&
        t->needs <= last->searched)
        t->needs = last->searched + 1;
    log_hold_move(t->hold, t->needs);
    if (t->needs > 0)
        job_reach(&t->job, moment->history, t->needs - 1);
}

/* Followers remember the table too, since any of them may lead after a restart. */
static void remember_table(struct table *t, bool leads)
{
    const struct config *config = t->config.config;
    const struct site site = { .table = &config->table, .bucket = t->bucket };
    const uint32_t pause_s =
        config->table.delay_s_max < PEEK_S ? config->table.delay_s_max : PEEK_S;
    const bool is_seen = t->figures.is_loaded && t->figures.state.version > 0;
    struct bucket_call c = { .stop = &t->job.thread.stop, .attempts = 1 };

    if (t->is_remembered || (leads && !is_seen) ||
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
        moment->is_asked = atomic_exchange(&t->is_asked, false);
        moment->awaited = cluster_hurried(t->config.cluster, CLUSTER_HURRY_TABLE);
        moment->had_table = t->had_table;
        moment->shape = wanted_shape(t);
        is_busy = writer_step(w, moment);
    } while (is_busy && job_now_ns(&t->job) < end_ns && !job_stops(&t->job));
    return is_busy;
}

static int open_writer(struct table *t)
{
    char why[BUCKET_WHY_BYTES];
    const int e = access_open(&t->access, t, why) ?: writer_open(&t->writer, &t->access.site, why);

    if (e == 0)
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
static int check_fence(const struct table *t, char why[BUCKET_WHY_BYTES])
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
static const char *look_for_hidden(struct table *t)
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
            t->hidden_note = look_for_hidden(t);
        t->watch_ns = now_ns + 3600 * NS_PER_S;
    }
    job_due(&t->job, t->watch_ns);
}

static int step(void *arg, struct job *j)
{
    struct table *t = arg;
    struct writer_moment moment = { .holes = &t->holes };
    struct cluster_tiers tiers = { 0 };
    const bool leads = look_at_cluster(t, &moment, &tiers);
    char why[BUCKET_WHY_BYTES];
    int e = 0;

    if (leads)
        e = check_fence(t, why);
    else if (t->owner[0] != '\0')
        e = check_home(t, why);
    t->hold->rests = t->leader != 0 && t->leader != t->config.config->node.id;
    if (e < 0)
        return job_fail(j, e, "%s", why);
    if (!leads || moment.history != t->needs_history)
        t->holes_ns = 0;
    if (leads && (e = look_for_holes(t, &tiers)) < 0)
        return job_fail(j, e, "the log's files cannot be listed: %s", strerror(-e));
    e = leads && t->writer == NULL ? open_writer(t) : 0;
    if (t->writer != NULL) {
        if (leads) {
            e = write_table(t, t->writer, &moment);
            job_due(j, writer_due_ns(t->writer));
            watch_hidden(t);
        } else {
            writer_resign(t->writer);
        }
        publish(t, t->writer, &t->access);
        committed_rest(t->access.committed);
        if (t->figures.problem[0] != '\0')
            job_fail_in_part(j, t->figures.problem);
    }
    move_hold(t, &moment);
    remember_table(t, leads);
    if (!t->is_remembered && (!leads || t->peek_ns > job_now_ns(j)))
        job_due(j, t->peek_ns);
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

/* --- the status ------------------------------------------------------------------------------- */

static void put_state(sluice_v1_TableStatus *s, const struct iceberg_state *state,
                      const struct ingestion_id *at)
{
    s->is_loaded = true;
    s->version = state->version;
    s->rows = state->rows;
    s->files = state->files;
    s->bytes = state->bytes;
    s->snapshots = state->snapshots;
    s->committed_ns = state->committed_ms * NS_PER_MS;
    s->epoch = at->epoch;
    s->index = at->index;
}

/* Neither is a `problem`, since the table still follows the log. */
static void put_shape(const struct table *t, sluice_v1_TableStatus *s, struct table_shape shape,
                      unsigned decimals_needed)
{
    const unsigned decimals = t->config.config->table.decimals;
    const bool is_finished = wanted_shape(t).has_log_position;
    const char *remedy = is_finished ? "`sluice table rebuild`"
                                     : "`sluice cluster upgrade finish` and `sluice table rebuild`";

    s->decimals = shape.decimals;
    s->rounding[0] = s->outdated[0] = '\0';
    if (decimals_needed > decimals)
        snprintf(s->rounding, sizeof s->rounding,
                 "the table has rounded prices or sizes to %u decimals: set table.decimals to %u "
                 "on all nodes, restart them, and run %s",
                 shape.decimals, decimals_needed, remedy);
    else if (decimals_needed > 0)
        snprintf(s->rounding, sizeof s->rounding,
                 "the table has rounded prices or sizes to %u decimals: run %s", shape.decimals,
                 remedy);
    if (s->version > 0 && shape.decimals != decimals)
        snprintf(s->outdated, sizeof s->outdated,
                 "the table has %u decimals, and gets the %u of table.decimals with %s",
                 shape.decimals, decimals, remedy);
    else if (s->version > 0 && is_finished && !shape.has_log_position)
        snprintf(s->outdated, sizeof s->outdated, "the table gets the column log_position with %s",
                 remedy);
}

static void put_lag(const struct table *t, sluice_v1_TableStatus *s, uint64_t entries,
                    uint64_t since_ns)
{
    const uint32_t delay_s = t->config.config->table.delay_s_max;
    const uint64_t now_ns = clock_unix_ns();

    s->behind_entries = entries;
    s->behind_ns = since_ns != 0 && now_ns > since_ns ? now_ns - since_ns : 0;
    if (s->problem[0] == '\0' && s->behind_ns > delay_s * NS_PER_S + LATE_NS)
        snprintf(s->problem, sizeof s->problem,
                 "the table lacks events from %llu s ago, and table.delay_s_max is %u: the leader "
                 "is catching up, cannot write it, or has no table.url",
                 s->behind_ns / NS_PER_S, delay_s);
}

/* With the lock. */
static void put_writer(const struct table *t, sluice_v1_TableStatus *s)
{
    const struct writer_figures *f = &t->figures;
    const char *url = bucket_url(t->bucket);

    *s = (sluice_v1_TableStatus){ .writer = t->leader,
                                  .rebuilds = f->rebuild_index > 0 || f->follows_withdrawals,
                                  .rebuild_index = f->rebuild_index,
                                  .commits = f->commits,
                                  .written_bytes = f->written_bytes,
                                  .failures = f->failures,
                                  .overtaken_entries = f->overtaken };
    snprintf(s->location, sizeof s->location, "%s/%s", url, t->config.config->table.name);
    strcpy(s->problem, f->problem);
    if (f->is_loaded) {
        put_state(s, &f->state, &f->at);
        put_shape(t, s, f->state.shape, f->decimals_needed);
    }
}

void table_status(struct table *t, sluice_v1_TableStatus *ret)
{
    pthread_mutex_lock(&t->job.thread.lock);
    put_writer(t, ret);
    put_lag(t, ret, t->behind_entries, t->behind_since_ns);
    if (t->leader == t->config.config->node.id)
        snprintf(ret->old_versions, sizeof ret->old_versions, "%s",
                 atomic_load(&t->hidden_note) ?: "");
    pthread_mutex_unlock(&t->job.thread.lock);
}

/* --- requests --------------------------------------------------------------------------------- */

/* The hint follows a commit, and only then do all readers have it. */
static int await_hint(struct table *t, const struct site *site, struct bucket_call *c,
                      uint64_t version)
{
    const uint64_t end_ns = clock_monotonic_ns() + HINT_NS;
    int e;

    while ((e = site_has_hint(site, c, version)) == 0) {
        if (clock_monotonic_ns() > end_ns ||
            !thread_sleep_until(&t->job.thread, clock_monotonic_ns() + LOOK_NS / 4))
            return text_fail(c->why, sizeof c->why, -EAGAIN,
                             "version-hint.text does not lead to the table's newest version yet");
    }
    return e < 0 ? e : 0;
}

/* A difference lasts for as long as the table has the file that it names. */
static void put_differences(sluice_v1_TableStatus *s, const sluice_v1_TableVerification *v,
                            const struct iceberg_state *state)
{
    for (pb_size_t d = 0; !s->rebuilds && d < v->difference_count; d++) {
        for (size_t i = 0; s->problem[0] == '\0' && i < state->files; i++) {
            if (strstr(v->difference[d], state->file[i].name) != NULL)
                site_explain(s->problem, -EUCLEAN, v->difference[d]);
        }
    }
}

static void put_lost_rows(const struct table *t, sluice_v1_TableStatus *s,
                          const struct data_files *files)
{
    struct cluster_tiers tiers = { 0 };
    struct holes holes = { 0 };

    if (cluster_tiers(t->config.cluster, &tiers) == 0 && tiers.open)
        (void)find_holes(t, &tiers, &holes);
    for (size_t i = 0; i < files->n && s->problem[0] == '\0'; i++) {
        if (holes_meet(&holes, files->at[i].first, files->at[i].last))
            strcpy(s->problem, "the table still has rows of a lost pack, which the leader removes");
    }
    free(holes.at);
}

/* The note is no `problem`, since the table still follows the log. It is kept for a few seconds,
 * because commands that wait ask many times a second. */
static void put_hidden(struct table *t, sluice_v1_TableStatus *s)
{
    if (strncmp(bucket_url(t->bucket), "s3://", 5) != 0)
        return;
    if (job_now_ns(&t->job) >= t->hidden_until_ns) {
        t->hidden_note = look_for_hidden(t);
        t->hidden_until_ns = job_now_ns(&t->job) + 5 * NS_PER_S;
    }
    snprintf(s->old_versions, sizeof s->old_versions, "%s", atomic_load(&t->hidden_note));
}

static void put_withdrawals(sluice_v1_TableStatus *s, const struct progress *p,
                            const struct record_source *log)
{
    struct expiry x;

    log->expiry(log->arg, &x);
    if (p->withdrawn != withdrawn_digest(x.withdrawn) && s->problem[0] == '\0')
        strcpy(s->problem, PROGRESS_OTHER_WITHDRAWALS);
}

/* Reads the figures from the bucket, so that all nodes give the same ones. */
static int look_at_table(struct table *t, struct access *a, struct bucket_call *c, uint64_t epoch,
                         sluice_v1_TableResponse *ret)
{
    sluice_v1_TableStatus *s = &ret->status;
    struct data_files files = { 0 };
    struct iceberg *table = NULL;
    struct follow_fault fault;
    struct progress p;
    uint64_t entries = 0, since_ns = 0;
    int e = site_has_request(&a->site, c);

    s->rebuilds |= e > 0;
    s->is_loaded = false;
    e = e < 0 ? e : site_open_table(&table, &a->site, c->why);
    e = e ?: progress_load(table, c, &p, &files);
    if (e == 0 && iceberg_state(table).version == 0 && t->had_table && !s->rebuilds)
        e = site_fail_vanished(c, s->location);
    if (e == 0 && p.writer_epoch > epoch)
        e = site_fail_superseded(c, p.writer_epoch);
    e = e ?: await_hint(t, &a->site, c, iceberg_state(table).version);
    if (e == 0) {
        const struct iceberg_state state = iceberg_state(table);
        const enum follow_code code = progress_check(&p, &a->log, &fault);

        put_state(s, &state, &p.at);
        put_shape(t, s, state.shape, rounded_decimals(&p.rounded, &files));
        e = progress_lag(&p.at, &a->log, &a->last_event, &entries, &since_ns);
        if (e < 0)
            text_fail(c->why, sizeof c->why, e, "this node cannot read its log now");
        if (e < 0 || state.version == 0 || (code != FOLLOW_OK && code != FOLLOW_AHEAD))
            entries = entries ?: 1;
        if ((code == FOLLOW_TAKEN_BACK || code == FOLLOW_INVALID) && s->problem[0] == '\0')
            strcpy(s->problem, "the table still has rows that a failover has cut from the log");
        /* The log shows the cut only when the new leader has added a record. */
        if (code == FOLLOW_AHEAD && (p.at.epoch < epoch || s->writer == 0) && s->problem[0] == '\0')
            strcpy(s->problem, "the table is ahead of this node, which waits for a leader: it may "
                               "still have rows that a failover has cut from the log");
        put_lost_rows(t, s, &files);
        put_withdrawals(s, &p, &a->log);
        put_hidden(t, s);
        put_differences(s, &ret->verification, &state);
        put_lag(t, s, entries, since_ns);
    }
    data_files_fini(&files);
    iceberg_close(table);
    return e;
}

static void run_verifier(void *arg)
{
    struct table *t = arg;
    char why[BUCKET_WHY_BYTES];
    struct access a;

    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), NICENESS);
    if (access_open(&a, t, why) == 0) {
        committed_bypass_cache(a.committed);
        table_verify(&a.site, &t->job.thread.lock, &t->verification);
    } else {
        pthread_mutex_lock(&t->job.thread.lock);
        strcpy(t->verification.error, why);
        t->verification.is_running = false;
        pthread_mutex_unlock(&t->job.thread.lock);
    }
    committed_close(a.committed);
}

/* With the lock, which a verifier that has finished does not take again. */
static int begin_verification(struct table *t, char why[BUCKET_WHY_BYTES])
{
    int e;

    if (t->verification.is_running || job_stops(&t->job))
        return 0;
    thread_join(&t->verifier);
    t->verification = (sluice_v1_TableVerification){ 0 };
    e = thread_start(&t->verifier, "sluice-verify", run_verifier, t);
    t->verification.is_running = e == 0;
    return e < 0 ? text_fail(why, BUCKET_WHY_BYTES, e, "cannot verify: %s", strerror(-e)) : 0;
}

int table_answer(struct table *t, const sluice_v1_TableRequest *request,
                 sluice_v1_TableResponse *ret, char why[BUCKET_WHY_BYTES])
{
    struct bucket_call c = { .stop = &t->job.thread.stop, .attempts = 1 };
    struct access a = { 0 };
    struct cluster_status node;
    int e = 0;

    cluster_status(t->config.cluster, &node);
    if (node.state == CLUSTER_FENCED)
        return text_fail(why, BUCKET_WHY_BYTES, -EPERM,
                         "this node is fenced, so ask another: %.300s", node.note);
    if (!note_cluster(t, &node))
        return text_fail(why, BUCKET_WHY_BYTES, -EAGAIN, "this node has no log yet: ask again");
    pthread_mutex_lock(&t->job.thread.lock);
    if (request->kind == sluice_v1_TableRequest_Kind_VERIFY)
        e = begin_verification(t, why);
    *ret = (sluice_v1_TableResponse){ .has_status = true, .has_verification = true };
    ret->verification = t->verification;
    put_writer(t, &ret->status);
    pthread_mutex_unlock(&t->job.thread.lock);
    if (e < 0 || request->kind >= sluice_v1_TableRequest_Kind_VERIFY)
        return e;
    if (request->kind == sluice_v1_TableRequest_Kind_REBUILD && (e = check_fence(t, why)) < 0)
        return e;
    e = access_open(&a, t, why);
    if (e == 0 && request->kind == sluice_v1_TableRequest_Kind_REBUILD) {
        e = site_request_rebuild(&a.site, &c);
        strcpy(why, c.why);
        ret->status.rebuilds = true;
        atomic_store(&t->is_asked, true);
        job_wake(&t->job);
    } else if (e == 0) {
        const int looked = look_at_table(t, &a, &c, node.epoch, ret);

        if (looked < 0)
            site_explain(ret->status.problem, looked, c.why);
    }
    committed_close(a.committed);
    return e;
}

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
    t->hold = log_hold_get(config->consumers, "table");
    return job_start(&t->job, &table_job, t);
}

void table_stop(struct table *t)
{
    if (t == NULL)
        return;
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
