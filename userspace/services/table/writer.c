/*
 * writer.c - the writer's steps: load, look at the bucket, follow retention, append, and the job.
 */
#include "table/writer_private.h"

#include <errno.h>
#include <inttypes.h>

#include "base/report.h"
#include "table/claim.h"
#include "table/iceberg/warehouse.h"
#include "table/plan.h"

#define COMMIT_MARGIN_NS (30 * NS_PER_S) /* of table.delay_s_max, for writing and committing */
#define LOOK_NS_MAX      (10 * NS_PER_S) /* between two looks for requests and other writers */
#define PLAN_NS          (NS_PER_S / 2)
#define RETRY_NS_MIN     (NS_PER_S / 4)
#define TRIAL_NS         (60 * NS_PER_S)

static uint64_t interval_ns(const struct writer *w)
{
    const uint64_t delay_ns = w->site.table->delay_s_max * NS_PER_S;

    return delay_ns - min(delay_ns / 2, COMMIT_MARGIN_NS);
}

/* --- loading ---------------------------------------------------------------------------------- */

static int find_request(struct writer *w)
{
    const int e = (w->has_answered ? site_remove_request : site_has_request)(&w->site, &w->call);

    w->has_answered &= e < 0;
    return e;
}

/* Decides how a table of this cluster goes on. */
static int resume(struct writer *w, bool is_requested)
{
    struct follow_fault fault = { 0 };
    struct progress p = w->progress;
    int e = 0;

    if (p.writer_epoch > w->epoch)
        return site_fail_superseded(&w->call, p.writer_epoch);
    /* The lost region may still be writing. This commit stops it, before any long work. */
    p.writer_epoch = w->epoch;
    if (w->progress.writer_epoch < w->epoch && (e = writer_commit(w, NULL, &p, NULL)) < 0)
        return e;
    p = w->progress; /* the commit may have changed its revisions */
    /* Iceberg cannot change a scale, and files of two shapes must never be in one snapshot. */
    if (is_requested && !table_shape_is_same(w->figures.state.shape, w->moment.shape))
        return writer_begin_replacing(w);
    switch (progress_check(&p, w->site.log, &fault)) {
    case FOLLOW_OK:
    case FOLLOW_PRUNED:                       /* the scan counts what it misses */
        progress_move(&p, w->site.log, p.at); /* a table of an earlier release gets its term */
        e = claim_check(&w->site, &w->call, w->figures.state.uuid, w->files.n == 0, &w->progress,
                        &p);
        if (e < 0)
            return is_requested ? writer_begin_replacing(w) : e;
        if (p.record_ns != 0)
            w->progress = p;
        writer_begin_append(w);
        return is_requested ? writer_begin_job(w, JOB_REBUILD, p.at, NULL) : 0;
    case FOLLOW_TAKEN_BACK:
        return is_requested ? writer_begin_replacing(w)
                            : writer_begin_taking_back(w, &fault.resume);
    case FOLLOW_INVALID:
        report_warn("table_rebuilds", "the table is made again: %s", fault.message);
        return writer_begin_replacing(w);
    case FOLLOW_AHEAD:
        return is_requested ? writer_begin_replacing(w)
                            : FAIL(w, -EAGAIN,
                                   "the table is ahead of this node's log; if the data directory "
                                   "was put back from a copy, run `sluice table rebuild`");
    default:
        return FAIL(w, -EAGAIN, "%s", fault.message);
    }
}

static int keep_listed(void *arg, const struct bucket_object *o)
{
    struct writer *w = arg;

    return site_keep_file(&w->site, &w->call, o->name);
}

/* Of a table that cannot be loaded, any file may have rows of a lost pack. */
static int keep_all_files(struct writer *w)
{
    if (w->context.holes.n == 0)
        return 0;
    return warehouse_list(w->site.bucket, &w->call, w->site.table->name, "data/", keep_listed, w);
}

static int load(struct writer *w)
{
    struct bucket_features features;
    int is_requested, e;

    w->history = w->moment.history;
    w->epoch = w->moment.epoch;
    e = w->is_probed ? 0 : bucket_probe(w->site.bucket, &w->call, &features);
    w->is_probed = e == 0;
    is_requested = e ?: find_request(w);
    if (is_requested < 0)
        return is_requested;
    e = progress_load(w->table, &w->call, &w->progress, &w->files);
    /* A directory that is not mounted looks empty, and must not be filled. */
    if (e == 0 && iceberg_state(w->table).version == 0 && w->had_table && !is_requested)
        e = site_fail_vanished(&w->call, iceberg_state(w->table).location);
    if (e == 0 && iceberg_state(w->table).version == 0)
        e = iceberg_reshape(w->table, &w->call, w->moment.shape);
    if (e == -EUCLEAN || e == -EPERM || e == -ENODEV)
        w->figures.is_loaded = false;
    if ((e == -EUCLEAN || e == -EPERM) && is_requested)
        e = keep_all_files(w) ?: writer_begin_replacing(w);
    else if (e == 0 && is_requested && iceberg_state(w->table).version == 0)
        e = writer_take_state(w) ?: keep_all_files(w) ?: writer_begin_replacing(w);
    else if (e == 0)
        e = writer_take_state(w) ?: resume(w, is_requested);
    if (e < 0) {
        writer_unload(w);
        return e;
    }
    writer_unsettle_bars(w);
    w->is_loaded = true;
    w->is_requested = is_requested;
    w->part[PART_PLAN].due_ns = 0;
    if (w->part[PART_CLEAN].retry_ns == 0) /* it also mends the hint after an unfinished commit */
        w->part[PART_CLEAN].due_ns = 0;
    return 1;
}

/* New schemas are committed before any file is written with them (revisions.h). A table that begins
 * anew takes no such commit, so it keeps its schemas until it is made. */
static int get_ready(struct writer *w)
{
    const struct schemas *schemas = schemas_now();
    int e;

    if (w->is_loaded && w->moment.splits_bars && !w->context.amend.splits_bars)
        writer_unload(w); /* the upgrade has just been finished */
    if (w->is_loaded && (schemas == w->context.schemas || w->job == JOB_REPLACE))
        return 0;
    w->context.schemas = schemas;
    e = w->is_loaded ? 1 : load(w);
    if (e < 0 || w->job == JOB_REPLACE || revisions_are_of(&w->progress.revisions, schemas))
        return e;
    w->part[PART_PLAN].due_ns = 0;
    return writer_commit(w, NULL, &w->progress, NULL) ?: 1;
}

/* A request, and any change by somebody else, lead to a new load. */
static int look(struct writer *w)
{
    int e = w->is_requested ? 0 : find_request(w);

    w->part[PART_LOOK].due_ns = w->moment.now_ns + min(interval_ns(w), LOOK_NS_MAX);
    if (e == 0 && w->job != JOB_REPLACE)
        e = site_has_changed(&w->site, &w->call, w->figures.state.version);
    if (e > 0)
        writer_unload(w);
    return e;
}

/* --- retention and compaction ----------------------------------------------------------------- */

static int clean(struct writer *w)
{
    const int e = iceberg_clean(w->table, &w->call, writer_keep_ms(w));
    int taken;

    w->part[PART_CLEAN].due_ns = w->moment.now_ns + (e > 0 ? 0 : writer_keep_ms(w) * NS_PER_MS / 4);
    /* A listing or a removal that fails changes nothing, so the other parts keep their work. */
    if (e == -EUCLEAN || iceberg_state(w->table).is_in_doubt) {
        writer_unload(w);
        return e;
    }
    taken = writer_take_state(w);
    if (taken < 0)
        writer_unload(w);
    return taken ?: e;
}

static bool is_gone(const struct writer *w, const struct data_file *f)
{
    return table_plan_is_gone(f, &w->context.expiry);
}

/* A rebuild that is under way has to remember the rows, too. */
static void note_removed(struct writer *w, struct progress *p, const struct removed *more)
{
    removed_add(&p->removed, more);
    if (w->job == JOB_REBUILD)
        removed_add(&w->rewrite.removed, more);
}

static int drop_files(struct writer *w)
{
    struct removed removed = { 0 };
    struct progress p = w->progress;
    bool has_any = false;

    for (size_t i = 0; i < w->files.n; i++) {
        const struct data_file *f = &w->files.at[i];

        if (is_gone(w, f)) {
            removed_note(&removed, &w->context.expiry, f->type, f->last, f->last_ns);
            has_any = true;
        }
    }
    note_removed(w, &p, &removed);
    return has_any ? writer_commit(w, NULL, &p, is_gone) : 0;
}

static int follow_withdrawals(struct writer *w, const struct table_facts *facts)
{
    const int followed = progress_withdrawals(&w->progress, facts->expiry->withdrawn);
    struct data_files selection = { 0 };

    if (followed < 0) {
        report_info("table_rebuilds", "the table is made again, since a withdrawal was undone");
        return writer_begin_job(w, JOB_REBUILD, w->progress.at, NULL);
    }
    if (table_plan_withdrawn(facts, (uint32_t)followed, &selection) < 0)
        return FAIL(w, -ENOMEM, "there is no memory for the table's files");
    return writer_begin_job(w, JOB_WITHDRAW, w->progress.at, &selection);
}

static bool must_amend(const struct writer *w)
{
    return w->progress.unsettled.n > 0 && w->moment.now_ns >= w->amend_due_ns;
}

static int plan(struct writer *w)
{
    const uint64_t now_ns = w->moment.now_ns;
    const struct table_facts facts = {
        &w->files,
        &w->context.expiry,
        w->moment.unix_ns,
        w->site.table->compact_after_s * NS_PER_S,
        writer_job_bytes(w) / 16 * 15,
        now_ns < w->unreadable_until_ns ? w->unreadable : 0,
        now_ns >= w->trim_ns,
        &w->context.holes,
    };
    struct data_files selection = { 0 };
    int e = w->job < JOB_TAKE_BACK ? drop_files(w) : 0;

    w->part[PART_PLAN].due_ns = now_ns + PLAN_NS;
    if (e < 0 || w->job != JOB_NONE || now_ns < w->job_due_ns)
        return e;
    if (w->progress.withdrawn != w->withdrawn)
        return follow_withdrawals(w, &facts);
    if (removed_is_back(&w->progress.removed, facts.expiry)) {
        report_info("table_rebuilds", "the table is made again, since the log has events that "
                                      "retention had removed from it");
        return writer_begin_job(w, JOB_REBUILD, w->progress.at, NULL);
    }
    data_files_check_names(&w->files, w->context.names);
    /* Cancels may come all the time, so they take turns with compactions. */
    if (must_amend(w) && !w->has_amended)
        return writer_begin_amending(w);
    w->has_amended = false;
    e = table_plan(&facts, &selection);
    for (size_t i = 0; e == 0 && facts.may_trim && i < selection.n; i++) {
        if (selection.at[i].first < facts.expiry->first)
            w->trim_ns = now_ns + facts.compact_after_ns;
    }
    if (e >= 0 && selection.n > 0)
        return writer_begin_job(w, JOB_REWRITE, w->progress.at, &selection);
    data_files_fini(&selection);
    if (e < 0)
        return FAIL(w, e, "there is no memory for the table's files");
    return must_amend(w) ? writer_begin_amending(w) : 0;
}

/* --- appending -------------------------------------------------------------------------------- */

static int finish_append(struct writer *w)
{
    struct progress p = w->progress;
    const uint64_t overtaken = p.at.index > 0 ? w->append.overtaken : 0;
    int e;

    if (progress_withdrawals(&p, w->context.expiry.withdrawn) < 0)
        p.withdrawn = PROGRESS_MIXED;
    note_removed(w, &p, &w->append.removed);
    rounded_add(&p.rounded, &w->append.rounded);
    progress_move(&p, w->site.log, w->append.at);
    claim_position(&w->site, &w->progress, &p);
    e = writer_commit(w, &w->append, &p, NULL);
    if (e < 0)
        return e;
    if (overtaken > 0)
        report_warn("table_overtaken",
                    "retention has removed %" PRIu64 " entries before the table had their events",
                    overtaken);
    w->figures.overtaken += overtaken;
    writer_begin_append(w);
    return 1;
}

/* Has the scan passed a record that somebody waits for, and that the table lacks? */
static bool has_awaited(const struct writer *w)
{
    return w->moment.awaited > w->progress.at.index && w->moment.awaited <= w->append.at.index;
}

/* The clock starts when the log takes the first event that the table lacks. A writer that is far
 * behind commits after each interval. */
static int append(struct writer *w)
{
    struct scan *s = &w->append;
    const uint64_t now_ns = w->moment.now_ns, unix_ns = w->moment.unix_ns;
    int e;

    if (w->job >= JOB_TAKE_BACK ||
        table_plan_holds_appends(&w->progress, w->context.expiry.withdrawn))
        return 0;
    if (scan_is_done(s))
        return finish_append(w);
    e = scan_step(s, &w->context);
    if (e < 0 || s->at.index == 0 || (s->first_ns == 0 && s->overtaken == 0))
        return e;
    if (w->commit_ns == 0) {
        w->commit_ns_max = now_ns + interval_ns(w);
        w->commit_ns = w->commit_ns_max - min(unix_ns - min(s->first_ns, unix_ns), interval_ns(w));
    }
    if (now_ns < (e == 0 ? w->commit_ns : w->commit_ns_max) && !has_awaited(w))
        return e;
    s->follower.last = s->at.index;
    return 1;
}

/* --- steps ------------------------------------------------------------------------------------ */

/* A scan that begins again after a failure has not overcome it yet. */
static bool is_on_trial(const struct writer *w, enum writer_part part)
{
    return w->moment.now_ns < w->part[part].due_ns + TRIAL_NS &&
           (part == PART_APPEND ? w->append.first_ns != 0 : part == PART_JOB && w->job != JOB_NONE);
}

static void note_result(struct writer *w, enum writer_part part, int e)
{
    struct part_state *p = &w->part[part];
    const bool is_first = p->retry_ns == 0;
    /* A failed cleaning may cost the other parts their work, so it becomes rare. */
    const uint64_t retry_ns_max = part == PART_CLEAN ? writer_keep_ms(w) * NS_PER_MS : RETRY_NS_MAX;

    if (e >= 0) {
        if (is_first || is_on_trial(w, part))
            return;
        p->problem[0] = '\0';
        p->retry_ns = 0;
        return;
    }
    if (e == -ESTALE || e == -ENOMEM)
        writer_unload(w);
    p->retry_ns = is_first ? RETRY_NS_MIN : min(2 * p->retry_ns, retry_ns_max);
    p->due_ns = w->moment.now_ns + p->retry_ns;
    if (e == -ECANCELED || (is_first && (e == -ESTALE || e == -EAGAIN)))
        return; /* these are usual after a change of leader */
    w->figures.failures++;
    site_explain(p->problem, part == PART_LOAD || e == -EUCLEAN ? e : 0, w->call.why);
}

static bool yields(enum writer_part part) { return part == PART_CLEAN || part == PART_JOB; }

static bool is_due(const struct writer *w, enum writer_part part)
{
    if (yields(part) && w->is_appending && w->moment.now_ns < w->rest_until_ns)
        return false;
    /* A damaged table cannot be cleaned until it is rebuilt, and each attempt would end that. */
    if (part == PART_CLEAN &&
        (w->job == JOB_REPLACE || (w->job == JOB_REBUILD && w->part[part].retry_ns > 0)))
        return false;
    return w->moment.now_ns >= w->part[part].due_ns;
}

/* Files that have waited for a pack need not wait any more once it is given up. */
static int take_holes(struct writer *w, const struct holes *known)
{
    int e = 0;

    for (size_t i = 0; e == 0 && known != NULL && i < known->n; i++)
        e = holes_add(&w->context.holes, known->at[i]);
    if (w->context.holes.n > w->holes_seen) { /* a scan may have found one, too */
        w->unreadable_until_ns = w->job_due_ns = w->part[PART_PLAN].due_ns = 0;
        if (w->job == JOB_REPLACE) /* the next load keeps the files of a damaged table */
            writer_unload(w);
    }
    w->holes_seen = w->context.holes.n;
    return e;
}

bool writer_step(struct writer *w, const struct writer_moment *moment)
{
    static int (*const run[PARTS])(struct writer * w) = { get_ready, look,   clean,
                                                          plan,      append, writer_step_job };
    const struct record_source *log = w->site.log;
    bool is_busy = false;

    if (w->has_to_rest)
        w->rest_until_ns = moment->now_ns + (moment->now_ns - w->moment.now_ns);
    w->has_to_rest = false;
    if (moment->history != w->moment.history)
        w->context.holes.n = w->holes_seen = 0;
    w->moment = *moment;
    w->had_table |= moment->had_table;
    if (moment->history != w->history || moment->epoch != w->epoch)
        writer_unload(w);
    if (moment->is_asked)
        w->part[PART_LOAD].due_ns = w->part[PART_LOOK].due_ns = 0;
    if (take_holes(w, moment->holes) < 0)
        return false;
    log->expiry(log->arg, &w->context.expiry);
    if (withdrawn_digest(w->context.expiry.withdrawn) != w->withdrawn)
        writer_unload(w);
    w->withdrawn = withdrawn_digest(w->context.expiry.withdrawn);
    w->context.names = log->type_names(log->arg);
    w->context.amend.history = moment->history;
    w->owes_plan = !is_due(w, PART_PLAN);
    for (enum writer_part part = 0; part < PARTS && (part == PART_LOAD || w->is_loaded); part++) {
        int e;

        if (!is_due(w, part))
            continue;
        e = run[part](w);
        note_result(w, part, e);
        is_busy |= e > 0;
        w->has_to_rest |= e > 0 && yields(part);
        w->is_appending = part == PART_APPEND ? e > 0 : w->is_appending;
    }
    return is_busy;
}

static uint64_t sooner(const struct writer *w, uint64_t at_ns, uint64_t other_ns)
{
    return other_ns > w->moment.now_ns ? min(at_ns, other_ns) : at_ns;
}

/* The regular look at the bucket also lets the plan see what has merely become old. */
uint64_t writer_due_ns(const struct writer *w)
{
    uint64_t at_ns = w->moment.now_ns + (w->is_loaded ? LOOK_NS_MAX : RETRY_NS_MIN);

    for (enum writer_part part = 0; part < PARTS; part++) {
        if (part != PART_PLAN || w->owes_plan || w->part[part].retry_ns > 0)
            at_ns = sooner(w, at_ns, w->part[part].due_ns);
    }
    at_ns = sooner(w, sooner(w, at_ns, w->commit_ns), w->rest_until_ns);
    at_ns = sooner(w, at_ns, w->amend_due_ns);
    return sooner(w, sooner(w, at_ns, w->job_due_ns), w->trim_ns);
}

void writer_resign(struct writer *w)
{
    writer_unload(w);
    memset(w->part, 0, sizeof w->part);
    w->figures.is_loaded = w->has_answered = false;
    w->amend_problem[0] = '\0';
}

static bool has_unreadable_stale(const struct writer *w)
{
    for (size_t i = 0; w->moment.now_ns < w->unreadable_until_ns && i < w->files.n; i++) {
        if (w->files.at[i].is_stale && w->files.at[i].first <= w->unreadable)
            return true;
    }
    return false;
}

const struct writer_figures *writer_figures(struct writer *w)
{
    struct writer_figures *f = &w->figures;

    f->problem[0] = '\0';
    for (unsigned part = 0; part < PARTS && f->problem[0] == '\0'; part++)
        strcpy(f->problem, w->part[part].problem);
    if (f->problem[0] == '\0' && w->progress.unsettled.n > 0)
        strcpy(f->problem, w->amend_problem);
    if (f->problem[0] == '\0' && f->is_loaded && has_unreadable_stale(w))
        snprintf(f->problem, sizeof f->problem,
                 "some rows lack the values of their schema, because record %" PRIu64
                 " cannot be read: its pack may be frozen or damaged",
                 w->unreadable);
    f->rebuild_index = writer_is_whole(w) ? w->rewrite.follower.next : 0;
    f->follows_withdrawals = f->is_loaded && w->progress.withdrawn != w->withdrawn;
    f->written_bytes = w->context.written_bytes;
    return f;
}

int writer_open(struct writer **ret, const struct site *site, char why[BUCKET_WHY_BYTES])
{
    struct writer *w = calloc(1, sizeof *w);
    int e;

    if (w == NULL)
        return text_fail(why, BUCKET_WHY_BYTES, -ENOMEM, "there is no memory for the table");
    e = site_open_table(&w->table, site, why);
    if (e < 0) {
        free(w);
        return e;
    }
    w->site = *site;
    w->call.stop = site->stop;
    w->context = (struct scan_context){ site->log, w->table, .call = &w->call };
    w->context.amend = (struct amend_context){
        .site = &w->site, .call = &w->call, .files = &w->files, .expiry = &w->context.expiry
    };
    *ret = w;
    return 0;
}

void writer_close(struct writer *w)
{
    if (w == NULL)
        return;
    writer_unload(w);
    data_files_fini(&w->files);
    free(w->context.holes.at);
    iceberg_close(w->table);
    free(w);
}
