/*
 * table_answers.c - the table's status, and the answers to an operator's requests.
 */
#include "table/table_private.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "base/text_fault.h"
#include "table/crash_mark.h"
#include "table/verify.h"

#define NICENESS 10 /* of the verifier */
#define HINT_NS  (3 * NS_PER_S)
#define LATE_NS  (30 * NS_PER_S)  /* beyond table.delay_s_max: the lag is a problem */
#define POLL_NS  (25 * NS_PER_MS) /* for the hint */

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
    const char *remedy = "`sluice table rebuild`";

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
    else if (s->version > 0 && !shape.has_log_position)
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
                 "the table lacks events from %llu s ago, and table.delay_s_max is %u: its writer "
                 "is catching up or fails, or the leader has no table.url",
                 s->behind_ns / NS_PER_S, delay_s);
}

/* With the lock. */
void table_put_writer(const struct table *t, sluice_v1_TableStatus *s)
{
    const struct writer_figures *f = &t->figures;
    const char *url = bucket_url(t->bucket);

    *s = (sluice_v1_TableStatus){ .writer = t->leader,
                                  .rebuilds = f->rebuild_index > 0 || f->follows_withdrawals ||
                                              (f->is_loaded && f->follows_schemas),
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

/* With the lock. Says why no node writes the table, if that is so. */
static void put_standstill(const struct table *t, const struct lease_view *lease,
                           sluice_v1_TableStatus *s)
{
    const struct settings_crash *crash = t->crashes.at;
    const bool is_stopped = t->crashes.n == SETTINGS_CRASHES_MAX;
    const bool lacks_voter = t->crashes.n > 0 && lease->is_withheld;

    static_assert(SETTINGS_CRASHES_MAX == 2, "the sentence names both");
    if (is_stopped || lacks_voter)
        s->writer = 0;
    if (is_stopped)
        snprintf(s->problem, sizeof s->problem,
                 "the table is stopped until `sluice table resume`, because its writer has crashed "
                 "on node %" PRIu64 ", and again on node %" PRIu64,
                 crash[0].node, crash[1].node);
    else if (t->has_mark && t->leads)
        strcpy(s->problem, "the table's writer has crashed on this node, so no node writes it "
                           "until the cluster has recorded the file " CRASH_MARK_NAME);
    else if (lacks_voter && s->problem[0] == '\0')
        snprintf(s->problem, sizeof s->problem,
                 "no node writes the table: after its writer's crash on node %" PRIu64
                 ", all voters must be reachable, or another crash could cost the quorum",
                 crash[0].node);
    else if (lease->lacks_writer && s->problem[0] == '\0')
        strcpy(s->problem, "no node writes the table: the leader lacks the history for risk "
                           "scores, and no follower that has it can write");
}

/* With the lock. The leader has the figures and the problem of a follower that writes. The counters
 * are always this node's own. ret->behind_ns is the time since when the table is behind. A writer's
 * last report may be old, so the node also compares its position with its own log. */
static void put_known(struct table *t, const struct cluster_status *node,
                      sluice_v1_TableStatus *ret)
{
    struct lease_view lease;

    lease_view(&t->lease, &lease);
    table_put_writer(t, ret);
    ret->behind_entries = t->behind_entries;
    ret->behind_ns = t->behind_since_ns;
    if (lease.has_status && t->leads) {
        lease.status.commits = ret->commits;
        lease.status.written_bytes = ret->written_bytes;
        lease.status.failures = ret->failures;
        lease.status.overtaken_entries = ret->overtaken_entries;
        *ret = lease.status;
    }
    ret->writer = t->leader != 0 ? lease.writer ?: t->leader : 0;
    if (ret->is_loaded && lease_is_behind(&t->lease, node, ret->index)) {
        ret->behind_entries = MAX(ret->behind_entries, node->events_index - ret->index);
        ret->behind_ns = ret->behind_ns ?: lease.behind_since_ns;
    }
    put_standstill(t, &lease, ret);
}

/* Only the leader shows the figures, so that a sum over all nodes has them once. */
void table_status(struct table *t, sluice_v1_TableStatus *ret)
{
    struct cluster_status node;

    cluster_status(t->config.cluster, &node);
    (void)table_note_cluster(t, &node); /* the job may hang */
    pthread_mutex_lock(&t->job.thread.lock);
    put_known(t, &node, ret);
    if (!t->leads) {
        ret->is_loaded = ret->rebuilds = false;
        ret->version = ret->rows = ret->files = ret->bytes = ret->snapshots = ret->committed_ns = 0;
        ret->epoch = ret->index = ret->behind_entries = ret->behind_ns = ret->decimals = 0;
        ret->rounding[0] = ret->outdated[0] = '\0';
    }
    put_lag(t, ret, ret->behind_entries, ret->behind_ns);
    if (t->leads)
        snprintf(ret->old_versions, sizeof ret->old_versions, "%s",
                 atomic_load(&t->hidden_note) ?: "");
    pthread_mutex_unlock(&t->job.thread.lock);
}

bool table_is_stopped(struct table *t)
{
    bool is_stopped;

    pthread_mutex_lock(&t->job.thread.lock);
    is_stopped = t->crashes.n == SETTINGS_CRASHES_MAX;
    pthread_mutex_unlock(&t->job.thread.lock);
    return is_stopped;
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
            !thread_sleep_until(&t->job.thread, clock_monotonic_ns() + POLL_NS))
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
        (void)table_find_holes(t, &tiers, &holes);
    for (size_t i = 0; i < files->n && s->problem[0] == '\0'; i++) {
        if (holes_meet(&holes, files->at[i].first, files->at[i].last))
            strcpy(s->problem, "the table still has rows of a lost pack, which its writer removes");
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
        t->hidden_note = table_look_for_hidden(t);
        t->hidden_until_ns = job_now_ns(&t->job) + 5 * NS_PER_S;
    }
    snprintf(s->old_versions, sizeof s->old_versions, "%s", atomic_load(&t->hidden_note));
}

static void put_uncounted(sluice_v1_TableStatus *s, const struct iceberg_state *state)
{
    size_t files = 0;

    for (size_t i = 0; i < state->files; i++)
        files += !iceberg_has_all_counts(&state->file[i]);
    if (files > 0 && s->outdated[0] == '\0')
        snprintf(s->outdated, sizeof s->outdated,
                 "the writer is adding null counts to %zu older files, which DuckDB 1.4 needs",
                 files);
}

static void put_withdrawals(sluice_v1_TableStatus *s, const struct progress *p,
                            const struct record_source *log)
{
    struct expiry x;

    log->expiry(log->arg, &x);
    if (p->withdrawn != withdrawn_digest(x.withdrawn) && s->problem[0] == '\0')
        strcpy(s->problem, PROGRESS_OTHER_WITHDRAWALS);
}

/* Returns the record up to which all rows have the values of this node's schemas. */
static uint64_t put_stale(sluice_v1_TableStatus *s, const struct progress *p,
                          const struct data_files *files)
{
    const size_t stale = data_files_stale(files);
    uint64_t typed = UINT64_MAX;

    if (!revisions_are_of(&p->revisions, schemas_now())) {
        strcpy(s->outdated, PROGRESS_OTHER_SCHEMAS);
        return 0;
    }
    if (stale > 0)
        snprintf(
            s->outdated, sizeof s->outdated,
            "a schema has changed, so its column may lack values in %zu file%s that the writer "
            "is replacing",
            stale, stale == 1 ? "" : "s");
    for (size_t i = 0; i < files->n; i++)
        typed = files->at[i].is_stale ? MIN(typed, files->at[i].first - 1) : typed;
    return typed;
}

/* Those who wait for the table must also wait until its cancels, corrections and schemas are
 * applied. So the position in the status is the one up to which they are. */
static void put_settled(const struct table *t, sluice_v1_TableStatus *s, const struct progress *p,
                        const struct data_files *files)
{
    const uint64_t typed = put_stale(s, p, files);
    uint64_t settled = p->unsettled.n > 0 ? MIN(p->settled, typed) : typed;
    size_t old = 0;

    for (size_t i = 0; i < files->n; i++) {
        old += data_file_needs_split(&files->at[i]);
        if (data_file_needs_split(&files->at[i]))
            settled = MIN(settled, files->at[i].first - 1);
    }
    if (old > 0 && s->outdated[0] == '\0')
        snprintf(
            s->outdated, sizeof s->outdated,
            "%zu file%s of trades may count cancelled ones, until the writer has replaced them",
            old, old == 1 ? "" : "s");
    if (settled > s->index)
        return;
    s->behind_entries = MAX(s->behind_entries + s->index - settled, 1);
    s->index = settled;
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
        put_uncounted(s, &state);
        put_lost_rows(t, s, &files);
        put_withdrawals(s, &p, &a->log);
        put_hidden(t, s);
        put_differences(s, &ret->verification, &state);
        put_lag(t, s, entries, since_ns);
        put_settled(t, s, &p, &files);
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
    if (table_access_open(&a, t, why) == 0) {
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
    if (!table_note_cluster(t, &node))
        return text_fail(why, BUCKET_WHY_BYTES, -EAGAIN, "this node has no log yet: ask again");
    pthread_mutex_lock(&t->job.thread.lock);
    if (request->kind == sluice_v1_TableRequest_Kind_VERIFY)
        e = begin_verification(t, why);
    *ret = (sluice_v1_TableResponse){ .has_status = true, .has_verification = true };
    ret->verification = t->verification;
    ret->crashes = (uint32_t)t->crashes.n;
    put_known(t, &node, &ret->status);
    ret->status.behind_entries = ret->status.behind_ns = 0;
    pthread_mutex_unlock(&t->job.thread.lock);
    if (e < 0 || request->kind >= sluice_v1_TableRequest_Kind_VERIFY)
        return e;
    if (request->kind == sluice_v1_TableRequest_Kind_REBUILD &&
        ret->crashes == SETTINGS_CRASHES_MAX)
        return text_fail(why, BUCKET_WHY_BYTES, -EPERM, "%.400s", ret->status.problem);
    if (request->kind == sluice_v1_TableRequest_Kind_REBUILD && (e = table_check_fence(t, why)) < 0)
        return e;
    e = table_access_open(&a, t, why);
    if (e == 0 && request->kind == sluice_v1_TableRequest_Kind_REBUILD) {
        e = site_request_rebuild(&a.site, &c);
        strcpy(why, c.why);
        ret->status.rebuilds = true;
        t->lease.rebuild_requests++;
        job_wake(&t->lease.job);
    } else if (e == 0) {
        const int looked = look_at_table(t, &a, &c, node.epoch, ret);

        if (looked < 0 && ret->crashes < SETTINGS_CRASHES_MAX)
            site_explain(ret->status.problem, looked, c.why);
    }
    committed_close(a.committed);
    return e;
}
