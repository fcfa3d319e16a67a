/*
 * writer_job.c - the writer's commits, and the job that replaces files beside the appends.
 */
#include "table/writer_private.h"

#include <errno.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/report.h"
#include "table/claim.h"

#define UNREADABLE_NS (3600 * NS_PER_S) /* at most until such a file is tried again */

uint64_t writer_keep_ms(const struct writer *w)
{
    return w->site.table->snapshot_age_s_max * 1000ull;
}

/* The rest of the memory is for the file that is being made. */
static size_t append_bytes(const struct writer *w)
{
    return w->site.table->memory_bytes_max / 16 * 3;
}

size_t writer_job_bytes(const struct writer *w)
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
    amend_check_fini(&w->check);
}

void writer_unload(struct writer *w)
{
    end_job(w);
    scan_fini(&w->append);
    w->job_due_ns = 0;
    w->is_loaded = w->is_appending = w->has_to_rest = false;
}

void writer_begin_append(struct writer *w)
{
    (void)scan_begin(&w->append, w->site.log, w->progress.at.index + 1, UINT64_MAX, append_bytes(w),
                     NULL);
    w->append.may_defer = true; /* its commit unsettles those days */
    w->commit_ns = 0;
}

int writer_take_state(struct writer *w)
{
    const int e = data_files_read(&w->files, w->table, &w->call);

    revisions_mark(&w->progress.revisions, &w->files);
    w->figures.follows_schemas = data_files_stale(&w->files) > 0;
    w->figures.state = iceberg_state(w->table);
    w->figures.decimals_needed = rounded_decimals(&w->progress.rounded, &w->files);
    w->figures.at = w->progress.at;
    w->figures.is_loaded = true;
    w->had_table |= w->figures.state.version > 0;
    return e;
}

/* What the files that enter the table, or those that leave it, have together. */
struct turnover {
    uint64_t events, rows, amendments, digest;
    bool has_stale;
    struct day_ranges days; /* whose events they may change */
};

static void count_file(struct turnover *t, const struct data_files *all, const struct data_file *f)
{
    t->events += f->rows;
    t->rows += f->rows + f->corrected;
    t->amendments += f->amendments;
    t->digest = (t->digest + f->digest) % DATA_DIGEST_END;
    t->has_stale |= f->is_stale;
    if (f->is_split || f->type == sluice_v1_EventType_BAR)
        amend_note_days(&t->days, all, f);
}

static int count_coming(struct writer *w, const struct scan *s, struct turnover *ret)
{
    struct data_files coming = { 0 };
    const int e = s != NULL ? data_files_list(&coming, s->written, s->written_n, &w->call) : 0;

    for (size_t i = 0; i < coming.n; i++) {
        count_file(ret, &w->files, &coming.at[i]);
        if (coming.at[i].type == sluice_v1_EventType_BAR) /* it may revise another new file */
            amend_note_days(&ret->days, &coming, &coming.at[i]);
    }
    data_files_fini(&coming);
    return e;
}

/* The caller frees change->remove. */
static int list_going(struct writer *w, struct iceberg_change *change, struct turnover *ret,
                      bool (*goes)(const struct writer *w, const struct data_file *f))
{
    struct iceberg_file *going = NULL;
    size_t room = 0;

    for (size_t i = 0; goes != NULL && i < w->files.n; i++) {
        const struct data_file *f = &w->files.at[i];

        if (!goes(w, f))
            continue;
        if (!ALLOC_GROW(going, room, change->removes + DATA_PIECES))
            return FAIL(w, -ENOMEM, "there is no memory for a commit");
        change->remove = going;
        for (enum data_piece piece = 0; piece < DATA_PIECES; piece++) {
            if (f->piece[piece].stored != NULL)
                going[change->removes++] = *f->piece[piece].stored;
        }
        count_file(ret, &w->files, f);
    }
    return 0;
}

static void unsettle(struct writer *w, struct progress *p, const struct day_ranges *days)
{
    if (p->unsettled.n == 0)
        p->settled = w->progress.at.index;
    p->settled = min(p->settled, p->at.index);
    day_ranges_join(&p->unsettled, days);
    day_ranges_join(&w->unsettled, days);
}

void writer_unsettle_bars(struct writer *w)
{
    struct progress *p = &w->progress;
    struct day_ranges days = { 0 };
    uint64_t first = UINT64_MAX;

    w->context.amend.splits_bars = w->moment.splits_bars || p->splits_bars;
    if (p->splits_bars || !w->moment.splits_bars)
        return;
    for (const struct data_file *f = w->files.at; f < w->files.at + w->files.n; f++) {
        if (f->type == sluice_v1_EventType_BAR) {
            day_ranges_add(&days, f->day, f->day);
            first = min(first, f->first);
        }
    }
    p->splits_bars = days.n == 0;
    unsettle(w, p, &days);
    p->settled = min(p->settled, first - 1);
}

/* All files of a fresh table were written with the same schemas, so none is stale. */
static void follow_schemas(const struct writer *w, struct progress *p, bool is_fresh)
{
    if (is_fresh)
        p->revisions = (struct revisions){ 0 };
    revisions_follow(&p->revisions, w->context.schemas,
                     is_fresh ? 0 : iceberg_state(w->table).version + 1,
                     w->progress.writer_epoch < w->epoch);
}

int writer_commit(struct writer *w, const struct scan *s, const struct progress *p,
                  bool (*goes)(const struct writer *w, const struct data_file *f))
{
    const struct record_source *log = w->site.log;
    const enum job job = s == &w->rewrite ? w->job : JOB_NONE;
    struct iceberg_change change = { .keep_ms = writer_keep_ms(w),
                                     .is_fresh = job == JOB_REPLACE,
                                     .schemas = w->context.schemas };
    struct turnover coming = { 0 }, going = { 0 };
    struct progress next = *p;
    struct progress_text text;
    int e = log->history(log->arg) == w->history ? 0 : FAIL(w, -ESTALE, "the log was cut");
    bool keeps_events;

    e = e ?: count_coming(w, s, &coming) ?: list_going(w, &change, &going, goes);
    keeps_events = (job == JOB_REWRITE || job == JOB_AMEND) && coming.events == going.events &&
                   coming.amendments == going.amendments;
    if (!keeps_events) {
        day_ranges_join(&coming.days, &going.days);
        unsettle(w, &next, &coming.days);
    }
    if (s != NULL) {
        change.add = s->written;
        change.adds = s->written_n;
    }
    change.is_compaction = job == JOB_REWRITE && keeps_events && coming.rows == going.rows &&
                           coming.digest == going.digest && !going.has_stale;
    follow_schemas(w, &next, change.is_fresh);
    progress_write(&next, &text);
    change.property = text.property;
    change.properties = text.properties;
    e = e ?: iceberg_commit(w->table, &w->call, &change);
    free((void *)change.remove);
    if (e == 0) {
        w->figures.commits++;
        w->progress = next;
        e = writer_take_state(w);
    }
    if (e < 0)
        writer_unload(w);
    return e;
}

/* --- jobs ------------------------------------------------------------------------------------- */

bool writer_is_whole(const struct writer *w)
{
    return w->job >= JOB_REBUILD && w->rewrite.range == NULL;
}

static bool is_replaced(const struct writer *w, const struct data_file *f)
{
    if (w->job < JOB_REBUILD)
        return data_files_find(&w->rewrite.selection, f->day, f->type, f->first) != NULL;
    if (w->job == JOB_TAKE_BACK)
        return writer_is_whole(w) || f->last > w->job_at.index;
    return w->job == JOB_REBUILD && f->first <= w->job_at.index;
}

int writer_begin_job(struct writer *w, enum job job, struct ingestion_id at,
                     struct data_files *selection)
{
    w->job = job;
    w->job_at = (struct ingestion_id){ at.epoch, at.index, POSITION_RECORD_END };
    w->job_begun_ns = w->moment.now_ns;
    if (scan_begin(&w->rewrite, w->site.log, 1, at.index, writer_job_bytes(w), selection) < 0)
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
        return writer_begin_job(w, job, end, NULL);
    fault_unreadable(&fault, last, e);
    return FAIL(w, e, "%s", fault.message);
}

int writer_begin_replacing(struct writer *w)
{
    return iceberg_reshape(w->table, &w->call, w->moment.shape) ?: begin_anew(w, JOB_REPLACE);
}

/* The files that have rows on both sides of the cut are written again. */
int writer_begin_taking_back(struct writer *w, const struct ingestion_id *kept)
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
    return writer_begin_job(w, JOB_TAKE_BACK, *kept, &selection);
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
        for (enum data_piece piece = 0; piece < DATA_PIECES; piece++) {
            const struct iceberg_file *stored = f->piece[piece].stored;

            if (stored != NULL && (e = site_keep_file(&w->site, &w->call, stored->name)) < 0)
                return e;
        }
        report_warn("table_keeps_lost_rows",
                    "%s may have rows of a lost pack, so a copy of it stays in %s/lost/",
                    data_file_name(f), iceberg_state(w->table).location);
    }
    return 0;
}

static int finish_job(struct writer *w)
{
    const bool moves = w->job >= JOB_TAKE_BACK;
    struct progress p = w->progress;
    int e;

    if (writer_is_whole(w))
        p.removed = (struct removed){ 0 };
    if (writer_is_whole(w) && moves) {
        p.rounded = (struct rounded){ 0 };
        p.terms = 0;
    }
    if (writer_is_whole(w) || w->job == JOB_WITHDRAW)
        p.withdrawn = w->withdrawn;
    else if (p.withdrawn != w->withdrawn)
        p.withdrawn = PROGRESS_MIXED;
    removed_add(&p.removed, &w->rewrite.removed);
    rounded_add(&p.rounded, &w->rewrite.rounded);
    if (moves) {
        progress_move(&p, w->site.log, w->job_at);
        claim_position(&w->site, &w->progress, &p);
    }
    if (w->job == JOB_AMEND) {
        p.unsettled = w->unsettled;
        p.settled = w->amend_has_failed ? p.settled : w->job_at.index;
        p.splits_bars |= w->context.amend.splits_bars && !w->amend_has_failed;
    }
    p.writer_epoch = w->epoch;
    e = keep_lost_rows(w) ?: writer_commit(w, &w->rewrite, &p, is_replaced);
    if (e < 0)
        return e;
    if (writer_is_whole(w)) {
        report_info("table", "the table is rebuilt");
        w->part[PART_CLEAN].due_ns = 0;
    }
    if (moves)
        writer_begin_append(w);
    w->has_answered = w->is_requested;
    w->part[PART_LOOK].due_ns = w->has_answered ? 0 : w->part[PART_LOOK].due_ns;
    end_job(w);
    return 1;
}

int writer_begin_amending(struct writer *w)
{
    w->job = JOB_AMEND;
    w->job_at = w->progress.at;
    w->job_begun_ns = w->moment.now_ns;
    w->unsettled.n = 0;
    w->has_amended = true;
    w->amend_has_failed = false;
    if (amend_check_begin(&w->check, &w->files, &w->progress) < 0)
        return FAIL(w, -ENOMEM, "there is no memory for the table's files");
    return 1;
}

/* Errors after which the writer loads the table again, or simply repeats the step. */
static bool is_passing(int e)
{
    return e == -EAGAIN || e == -ESTALE || e == -ENOMEM || e == -ECANCELED;
}

static void note_amend_failure(struct writer *w)
{
    site_explain(w->amend_problem, 0, w->call.why);
    w->figures.failures++;
    w->amend_has_failed = true;
    w->amend_due_ns = w->moment.now_ns + RETRY_NS_MAX;
}

/* A day whose changes cannot be found stays unsettled, and holds up no other day. */
static int step_check(struct writer *w)
{
    int e;

    if (!amend_check_is_done(&w->check)) {
        w->context.amend.last = w->job_at.index;
        e = amend_check_step(&w->check, &w->context.amend, &w->unsettled);
        if (is_passing(e))
            end_job(w);
        else if (e < 0)
            note_amend_failure(w);
        return is_passing(e) ? e : 1;
    }
    if (!w->amend_has_failed)
        w->amend_problem[0] = '\0';
    if (w->amend_has_failed && w->check.due.n == 0 && w->unsettled.n == w->progress.unsettled.n &&
        memcmp(w->unsettled.at, w->progress.unsettled.at,
               w->unsettled.n * sizeof *w->unsettled.at) == 0) {
        end_job(w); /* a commit would change nothing */
        return 0;
    }
    e = scan_begin(&w->rewrite, w->site.log, 1, w->job_at.index, writer_job_bytes(w),
                   &w->check.due);
    w->rewrite.keeps_apart = true;
    return e < 0 ? FAIL(w, e, "there is no memory for the table's files") : 1;
}

int writer_step_job(struct writer *w)
{
    const struct scan *s = &w->rewrite;
    int e;

    if (w->job == JOB_NONE)
        return 0;
    if (w->job == JOB_AMEND && s->range == NULL)
        return step_check(w);
    if (scan_is_done(s))
        return finish_job(w);
    e = scan_step(&w->rewrite, &w->context);
    if (e < 0 && !is_passing(e) && w->job == JOB_AMEND &&
        (!sorter_is_sealed(&s->sorter) || s->lacks_changes)) {
        note_amend_failure(w);
        end_job(w);
        return 0;
    }
    /* A pack may be frozen or damaged, and that must not hold up the files of other days. */
    if (e < 0 && e != -EAGAIN && e != -ESTALE && w->job == JOB_REWRITE &&
        (!sorter_is_sealed(&s->sorter) || s->lacks_changes)) {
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
