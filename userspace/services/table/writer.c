/*
 * writer.c - the writer's steps: load, look at the bucket, follow retention, append, and the job.
 */
#include "table/writer.h"

#include <errno.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "table/claim.h"
#include "table/iceberg/warehouse.h"
#include "table/plan.h"
#include "table/scan.h"

#define COMMIT_MARGIN_NS (30 * NS_PER_S) /* of table.delay_s_max, for writing and committing */
#define LOOK_NS_MAX      (10 * NS_PER_S) /* between two looks for requests and other writers */
#define PLAN_NS          (NS_PER_S / 2)
#define RETRY_NS_MIN     (NS_PER_S / 4)
#define RETRY_NS_MAX     (10 * NS_PER_S)
#define TRIAL_NS         (60 * NS_PER_S)
#define UNREADABLE_NS    (3600 * NS_PER_S) /* at most until such a file is tried again */

#define FAIL(w, e, ...) text_fail((w)->call.why, sizeof(w)->call.why, e, __VA_ARGS__)

enum job {
    JOB_NONE,
    JOB_REWRITE,   /* replaces the files of its selection */
    JOB_WITHDRAW,  /* the same, for all files that new withdrawals meet */
    JOB_REBUILD,   /* replaces the files up to job_at */
    JOB_TAKE_BACK, /* moves the position to job_at; like the next one, it stops appends */
    JOB_REPLACE,   /* begins the table anew */
};

/* Each part fails and waits by itself, so that a job that is stuck does not stop the appends. */
enum part { PART_LOAD, PART_LOOK, PART_CLEAN, PART_PLAN, PART_APPEND, PART_JOB, PARTS };

struct writer {
    struct site site;
    struct iceberg *table;
    struct bucket_call call;
    struct scan_context context;
    struct writer_moment moment;
    struct writer_figures figures;
    struct part_state {
        uint64_t due_ns, retry_ns;
        char problem[SITE_PROBLEM_BYTES];
    } part[PARTS];

    bool is_probed, had_table;
    bool is_loaded;    /* the rest is valid */
    bool has_answered; /* the request for a rebuild, which is still to be removed */
    uint64_t history, epoch;
    uint64_t withdrawn; /* the digest of the list that all scans since the load have used */
    struct progress progress;
    struct data_files files;

    struct scan append;
    /* When it ends if it has caught up, and if not; 0: not set. */
    uint64_t commit_ns, commit_ns_max;
    /* While it has work, the cleaning and the job rest for as long as their last step took. */
    bool is_appending, has_to_rest;
    uint64_t rest_until_ns;
    bool owes_plan; /* the last step had none, so the plan has not seen what it saw */

    enum job job;
    struct scan rewrite;
    struct ingestion_id job_at;
    bool is_requested;
    uint64_t job_begun_ns, job_due_ns, trim_ns;
    uint64_t unreadable, unreadable_ns, unreadable_until_ns;
    size_t holes_seen;
};

static uint64_t min(uint64_t a, uint64_t b) { return a < b ? a : b; }

static uint64_t interval_ns(const struct writer *w)
{
    const uint64_t delay_ns = w->site.table->delay_s_max * NS_PER_S;

    return delay_ns - min(delay_ns / 2, COMMIT_MARGIN_NS);
}

static uint64_t keep_ms(const struct writer *w)
{
    return w->site.table->snapshot_age_s_max * 1000ull;
}

/* The rest of the memory is for the file that is being made. */
static size_t append_bytes(const struct writer *w)
{
    return w->site.table->memory_bytes_max / 16 * 3;
}

static size_t job_bytes(const struct writer *w)
{
    return w->site.table->memory_bytes_max / 16 * 10;
}

/* --- commits ---------------------------------------------------------------------------------- */

static void end_job(struct writer *w)
{
    const uint64_t pause_ns = w->site.table->compact_after_s * NS_PER_S;

    w->job_due_ns = w->moment.now_ns + min(w->moment.now_ns - w->job_begun_ns, pause_ns);
    w->job = JOB_NONE;
    w->is_requested = false;
    scan_fini(&w->rewrite);
}

static void unload(struct writer *w)
{
    end_job(w);
    scan_fini(&w->append);
    w->job_due_ns = 0;
    w->is_loaded = w->is_appending = w->has_to_rest = false;
}

static void begin_append(struct writer *w)
{
    (void)scan_begin(&w->append, w->site.log, w->progress.at.index + 1, UINT64_MAX, append_bytes(w),
                     NULL);
    w->commit_ns = 0;
}

/* The state has changed. */
static int take_state(struct writer *w)
{
    const int e = data_files_read(&w->files, w->table, &w->call);

    w->figures.state = iceberg_state(w->table);
    w->figures.decimals_needed = rounded_decimals(&w->progress.rounded, &w->files);
    w->figures.at = w->progress.at;
    w->figures.is_loaded = true;
    w->had_table |= w->figures.state.version > 0;
    return e;
}

/* Commits the scan's files, if there is one, in place of those for which goes() is true. */
static int commit(struct writer *w, const struct scan *s, const struct progress *p,
                  bool (*goes)(const struct writer *w, const struct data_file *f))
{
    const struct record_source *log = w->site.log;
    struct iceberg_change change = { .keep_ms = keep_ms(w) };
    struct iceberg_file *going = NULL;
    struct progress_text text;
    uint64_t rows = 0;
    size_t room = 0;
    int e = log->history(log->arg) == w->history ? 0 : FAIL(w, -ESTALE, "the log was cut");

    for (size_t i = 0; e == 0 && goes != NULL && i < w->files.n; i++) {
        if (!goes(w, &w->files.at[i]))
            continue;
        if (ALLOC_GROW(going, room, change.removes + 1))
            going[change.removes++] = *w->files.at[i].stored;
        else
            e = FAIL(w, -ENOMEM, "there is no memory for a commit");
        rows += w->files.at[i].rows;
    }
    if (s != NULL) {
        change.add = s->written;
        change.adds = s->written_n;
        change.is_compaction = s == &w->rewrite && w->job == JOB_REWRITE && rows == s->rows;
        change.is_fresh = s == &w->rewrite && w->job == JOB_REPLACE;
    }
    progress_write(p, &text);
    change.property = text.property;
    change.properties = text.properties;
    change.remove = going;
    e = e ?: iceberg_commit(w->table, &w->call, &change);
    free(going);
    if (e == 0) {
        w->figures.commits++;
        w->progress = *p;
        e = take_state(w);
    }
    if (e < 0)
        unload(w);
    return e;
}

/* --- jobs ------------------------------------------------------------------------------------- */

/* Does the job write all files again? */
static bool is_whole(const struct writer *w)
{
    return w->job != JOB_NONE && w->rewrite.range == NULL;
}

static bool is_replaced(const struct writer *w, const struct data_file *f)
{
    if (w->job == JOB_REWRITE || w->job == JOB_WITHDRAW)
        return data_files_find(&w->rewrite.selection, f->day, f->type, f->first) != NULL;
    if (w->job == JOB_TAKE_BACK)
        return is_whole(w) || f->last > w->job_at.index;
    return w->job == JOB_REBUILD && f->first <= w->job_at.index;
}

static int begin_job(struct writer *w, enum job job, struct ingestion_id at,
                     struct data_files *selection)
{
    w->job = job;
    w->job_at = (struct ingestion_id){ at.epoch, at.index, POSITION_RECORD_END };
    w->job_begun_ns = w->moment.now_ns;
    if (scan_begin(&w->rewrite, w->site.log, 1, at.index, job_bytes(w), selection) < 0)
        return FAIL(w, -ENOMEM, "there is no memory for the table's files");
    return 0;
}

/* The job writes the whole log. */
static int begin_anew(struct writer *w, enum job job)
{
    const struct record_source *log = w->site.log;
    const uint64_t last = log->last(log->arg);
    struct follow_fault fault;
    struct ingestion_id end;
    const int e = position_of_record(log, last, &end);

    if (e == 0)
        return begin_job(w, job, end, NULL);
    fault_unreadable(&fault, last, e);
    return FAIL(w, e, "%s", fault.message);
}

static int begin_replacing(struct writer *w)
{
    return iceberg_reshape(w->table, &w->call, w->moment.shape) ?: begin_anew(w, JOB_REPLACE);
}

/* The files that have rows on both sides of the cut are written again. */
static int begin_taking_back(struct writer *w, const struct ingestion_id *kept)
{
    struct data_files selection = { 0 };

    if (kept->index == 0) {
        report_warn("table_rebuilds", "the table is made again, since it cannot tell which of its "
                                      "rows a failover has cut from the log");
        return begin_anew(w, JOB_TAKE_BACK);
    }
    for (size_t i = 0; i < w->files.n; i++) {
        const struct data_file *f = &w->files.at[i];

        if (f->first <= kept->index && f->last > kept->index && data_files_add(&selection, f) < 0) {
            data_files_fini(&selection);
            return FAIL(w, -ENOMEM, "there is no memory for the table's files");
        }
    }
    report_warn("table_taken_back",
                "a failover has cut the log, so the table gives up its rows after index %" PRIu64,
                kept->index);
    return begin_job(w, JOB_TAKE_BACK, *kept, &selection);
}

/* The rows of a lost pack leave the table, because producers may send those events again. */
static int keep_lost_rows(struct writer *w)
{
    for (size_t i = 0; i < w->files.n; i++) {
        const struct data_file *f = &w->files.at[i];
        int e;

        if (!holes_meet(&w->context.holes, f->first, f->last) ||
            (w->job != JOB_REPLACE && !is_replaced(w, f)))
            continue;
        if ((e = site_keep_file(&w->site, &w->call, f->stored->name)) < 0)
            return e;
        report_warn("table_keeps_lost_rows",
                    "%s may have rows of a lost pack, so a copy of it stays in %s/lost/",
                    f->stored->name, iceberg_state(w->table).location);
    }
    return 0;
}

static int finish_job(struct writer *w)
{
    const bool moves = w->job >= JOB_TAKE_BACK;
    struct progress p = w->progress;
    int e;

    if (is_whole(w))
        p.removed = (struct removed){ 0 };
    if (is_whole(w) && moves) {
        p.rounded = (struct rounded){ 0 };
        p.terms = 0;
    }
    if (is_whole(w) || w->job == JOB_WITHDRAW)
        p.withdrawn = w->withdrawn;
    else if (p.withdrawn != w->withdrawn)
        p.withdrawn = PROGRESS_MIXED;
    removed_add(&p.removed, &w->rewrite.removed);
    rounded_add(&p.rounded, &w->rewrite.rounded);
    if (moves) {
        progress_move(&p, w->site.log, w->job_at);
        claim_position(&w->site, &w->progress, &p);
    }
    p.writer_epoch = w->epoch;
    e = keep_lost_rows(w) ?: commit(w, &w->rewrite, &p, is_replaced);
    if (e < 0)
        return e;
    if (is_whole(w)) {
        report_info("table", "the table is rebuilt");
        w->part[PART_CLEAN].due_ns = 0;
    }
    if (moves)
        begin_append(w);
    w->has_answered = w->is_requested;
    w->part[PART_LOOK].due_ns = w->has_answered ? 0 : w->part[PART_LOOK].due_ns;
    end_job(w);
    return 1;
}

static int step_job(struct writer *w)
{
    const struct scan *s = &w->rewrite;
    int e;

    if (w->job == JOB_NONE)
        return 0;
    if (scan_is_done(s))
        return finish_job(w);
    e = scan_step(&w->rewrite, &w->context);
    /* A pack may be frozen or damaged, and that must not hold up the files of other days. */
    if (e < 0 && e != -EAGAIN && e != -ESTALE && w->job == JOB_REWRITE &&
        !sorter_is_sealed(&s->sorter)) {
        report_warn("table_not_compacted", "some files stay as they are for now: %s", w->call.why);
        w->unreadable = s->follower.next;
        if (w->moment.now_ns > w->unreadable_until_ns + UNREADABLE_NS)
            w->unreadable_ns = 0;
        w->unreadable_ns = min(4 * w->unreadable_ns ?: RETRY_NS_MAX, UNREADABLE_NS);
        w->unreadable_until_ns = w->moment.now_ns + w->unreadable_ns;
        end_job(w);
        return 0;
    }
    return e;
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
    if (w->progress.writer_epoch < w->epoch && (e = commit(w, NULL, &p, NULL)) < 0)
        return e;
    /* Iceberg cannot change a scale, and files of two shapes must never be in one snapshot. */
    if (is_requested && !table_shape_is_same(w->figures.state.shape, w->moment.shape))
        return begin_replacing(w);
    switch (progress_check(&p, w->site.log, &fault)) {
    case FOLLOW_OK:
    case FOLLOW_PRUNED:                       /* the scan counts what it misses */
        progress_move(&p, w->site.log, p.at); /* a table of an earlier release gets its term */
        e = claim_check(&w->site, &w->call, w->figures.state.uuid, w->files.n == 0, &w->progress,
                        &p);
        if (e < 0)
            return is_requested ? begin_replacing(w) : e;
        if (p.record_ns != 0)
            w->progress = p;
        begin_append(w);
        return is_requested ? begin_job(w, JOB_REBUILD, p.at, NULL) : 0;
    case FOLLOW_TAKEN_BACK:
#ifdef PLANT_TABLE_KEEPS_LOST_ROWS
        begin_append(w);
        return 0;
#endif
        return is_requested ? begin_replacing(w) : begin_taking_back(w, &fault.resume);
    case FOLLOW_INVALID:
        report_warn("table_rebuilds", "the table is made again: %s", fault.message);
        return begin_replacing(w);
    case FOLLOW_AHEAD:
        return is_requested ? begin_replacing(w)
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

    if (w->is_loaded)
        return 0;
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
        e = keep_all_files(w) ?: begin_replacing(w);
    else if (e == 0 && is_requested && iceberg_state(w->table).version == 0)
        e = take_state(w) ?: keep_all_files(w) ?: begin_replacing(w);
    else if (e == 0)
        e = take_state(w) ?: resume(w, is_requested);
    if (e < 0) {
        unload(w);
        return e;
    }
    w->is_loaded = true;
    w->is_requested = is_requested;
    w->part[PART_PLAN].due_ns = 0;
    if (w->part[PART_CLEAN].retry_ns == 0) /* it also mends the hint after an unfinished commit */
        w->part[PART_CLEAN].due_ns = 0;
    return 1;
}

/* A request, and any change by somebody else, lead to a new load. */
static int look(struct writer *w)
{
    int e = w->is_requested ? 0 : find_request(w);

    w->part[PART_LOOK].due_ns = w->moment.now_ns + min(interval_ns(w), LOOK_NS_MAX);
    if (e == 0 && w->job != JOB_REPLACE)
        e = site_has_changed(&w->site, &w->call, w->figures.state.version);
    if (e > 0)
        unload(w);
    return e;
}

/* --- retention and compaction ----------------------------------------------------------------- */

static int clean(struct writer *w)
{
    const int e = iceberg_clean(w->table, &w->call, keep_ms(w));
    int taken;

    w->part[PART_CLEAN].due_ns = w->moment.now_ns + (e > 0 ? 0 : keep_ms(w) * NS_PER_MS / 4);
    /* A listing or a removal that fails changes nothing, so the other parts keep their work. */
    if (e == -EUCLEAN || iceberg_state(w->table).is_in_doubt) {
        unload(w);
        return e;
    }
    taken = take_state(w);
    if (taken < 0)
        unload(w);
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
    return has_any ? commit(w, NULL, &p, is_gone) : 0;
}

static int follow_withdrawals(struct writer *w, const struct table_facts *facts)
{
    const int followed = progress_withdrawals(&w->progress, facts->expiry->withdrawn);
    struct data_files selection = { 0 };

    if (followed < 0) {
        report_info("table_rebuilds", "the table is made again, since a withdrawal was undone");
        return begin_job(w, JOB_REBUILD, w->progress.at, NULL);
    }
    if (table_plan_withdrawn(facts, (uint32_t)followed, &selection) < 0)
        return FAIL(w, -ENOMEM, "there is no memory for the table's files");
    return begin_job(w, JOB_WITHDRAW, w->progress.at, &selection);
}

static int plan(struct writer *w)
{
    const uint64_t now_ns = w->moment.now_ns;
    const struct table_facts facts = {
        &w->files,
        &w->context.expiry,
        w->moment.unix_ns,
        w->site.table->compact_after_s * NS_PER_S,
        job_bytes(w) / 16 * 15,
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
        return begin_job(w, JOB_REBUILD, w->progress.at, NULL);
    }
    data_files_check_names(&w->files, w->context.names);
    e = table_plan(&facts, &selection);
    for (size_t i = 0; e == 0 && facts.may_trim && i < selection.n; i++) {
        if (selection.at[i].first < facts.expiry->first)
            w->trim_ns = now_ns + facts.compact_after_ns;
    }
    if (e >= 0 && selection.n > 0)
        return begin_job(w, JOB_REWRITE, w->progress.at, &selection);
    data_files_fini(&selection);
    return e < 0 ? FAIL(w, e, "there is no memory for the table's files") : 0;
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
    e = commit(w, &w->append, &p, NULL);
    if (e < 0)
        return e;
    if (overtaken > 0)
        report_warn("table_overtaken",
                    "retention has removed %" PRIu64 " entries before the table had their events",
                    overtaken);
    w->figures.overtaken += overtaken;
    begin_append(w);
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
static bool is_on_trial(const struct writer *w, enum part part)
{
    return w->moment.now_ns < w->part[part].due_ns + TRIAL_NS &&
           (part == PART_APPEND ? w->append.first_ns != 0 : part == PART_JOB && w->job != JOB_NONE);
}

static void note_result(struct writer *w, enum part part, int e)
{
    struct part_state *p = &w->part[part];
    const bool is_first = p->retry_ns == 0;
    /* A failed cleaning may cost the other parts their work, so it becomes rare. */
    const uint64_t retry_ns_max = part == PART_CLEAN ? keep_ms(w) * NS_PER_MS : RETRY_NS_MAX;

    if (e >= 0) {
        if (is_first || is_on_trial(w, part))
            return;
        p->problem[0] = '\0';
        p->retry_ns = 0;
        return;
    }
    if (e == -ESTALE || e == -ENOMEM)
        unload(w);
    p->retry_ns = is_first ? RETRY_NS_MIN : min(2 * p->retry_ns, retry_ns_max);
    p->due_ns = w->moment.now_ns + p->retry_ns;
    if (e == -ECANCELED || (is_first && (e == -ESTALE || e == -EAGAIN)))
        return; /* these are usual after a change of leader */
    w->figures.failures++;
    site_explain(p->problem, part == PART_LOAD || e == -EUCLEAN ? e : 0, w->call.why);
}

static bool yields(enum part part) { return part == PART_CLEAN || part == PART_JOB; }

static bool is_due(const struct writer *w, enum part part)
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
            unload(w);
    }
    w->holes_seen = w->context.holes.n;
    return e;
}

bool writer_step(struct writer *w, const struct writer_moment *moment)
{
    static int (*const run[PARTS])(struct writer *
                                   w) = { load, look, clean, plan, append, step_job };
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
        unload(w);
    if (moment->is_asked)
        w->part[PART_LOAD].due_ns = w->part[PART_LOOK].due_ns = 0;
    if (take_holes(w, moment->holes) < 0)
        return false;
    log->expiry(log->arg, &w->context.expiry);
    if (withdrawn_digest(w->context.expiry.withdrawn) != w->withdrawn)
        unload(w);
    w->withdrawn = withdrawn_digest(w->context.expiry.withdrawn);
    w->context.names = log->type_names(log->arg);
    w->owes_plan = !is_due(w, PART_PLAN);
    for (enum part part = 0; part < PARTS && (part == PART_LOAD || w->is_loaded); part++) {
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

    for (enum part part = 0; part < PARTS; part++) {
        if (part != PART_PLAN || w->owes_plan || w->part[part].retry_ns > 0)
            at_ns = sooner(w, at_ns, w->part[part].due_ns);
    }
    at_ns = sooner(w, sooner(w, at_ns, w->commit_ns), w->rest_until_ns);
    return sooner(w, sooner(w, at_ns, w->job_due_ns), w->trim_ns);
}

void writer_resign(struct writer *w)
{
    unload(w);
    memset(w->part, 0, sizeof w->part);
    w->figures.is_loaded = w->has_answered = false;
}

const struct writer_figures *writer_figures(struct writer *w)
{
    struct writer_figures *f = &w->figures;

    f->problem[0] = '\0';
    for (unsigned part = 0; part < PARTS && f->problem[0] == '\0'; part++)
        strcpy(f->problem, w->part[part].problem);
    f->rebuild_index = is_whole(w) ? w->rewrite.follower.next : 0;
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
    *ret = w;
    return 0;
}

void writer_close(struct writer *w)
{
    if (w == NULL)
        return;
    unload(w);
    data_files_fini(&w->files);
    free(w->context.holes.at);
    iceberg_close(w->table);
    free(w);
}
