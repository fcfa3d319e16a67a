/*
 * verify.c - the checks of `sluice table verify`, and the sentences for what differs.
 */
#include "table/verify.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/format_rest.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "query/follow/follower.h"
#include "table/amend.h"
#include "table/plan.h"
#include "table/progress.h"

#define PIECE_BYTES (4u << 20)
#define HOLES_MAX   100u

#define FAIL(v, e, ...) text_fail((v)->call.why, sizeof(v)->call.why, e, __VA_ARGS__)

struct verification {
    const struct site *site;
    pthread_mutex_t *lock;
    sluice_v1_TableVerification *report;
    struct bucket_call call;
    struct iceberg *table;
    struct progress progress;
    struct data_files files;
    uint64_t *events;                 /* of the log, for each file */
    struct data_file hole[HOLES_MAX]; /* events that no file has, by day and type */
    size_t holes;
    struct follower follower;
    uint8_t piece[PIECE_BYTES];
};

/* about: its day and type begin the sentence; may be NULL. */
__attribute__((format(printf, 3, 4))) static void
differs(struct verification *v, const struct data_file *about, const char *format, ...)
{
    sluice_v1_TableVerification *r = v->report;
    char text[sizeof r->difference[0]], day[TEXT_TIME_BYTES_MAX], type[ICEBERG_TYPE_BYTES];
    int at = 0;

    if (about != NULL) {
        text_time_put(day, (uint64_t)about->day * EXPIRY_DAY_NS);
        data_type_name(type, about->type, v->site->log->type_names(v->site->log->arg));
        at = snprintf(text, sizeof text, "%.10s %s: ", day, type);
    }
    FORMAT_REST(text + at, sizeof text - (size_t)at, format);
    pthread_mutex_lock(v->lock);
    r->differences++;
    if (r->difference_count < sizeof r->difference / sizeof *r->difference)
        strcpy(r->difference[r->difference_count++], text);
    pthread_mutex_unlock(v->lock);
}

static void show(struct verification *v, uint64_t *figure, uint64_t value)
{
    pthread_mutex_lock(v->lock);
    *figure = value;
    pthread_mutex_unlock(v->lock);
}

/* --- files ------------------------------------------------------------------------------------ */

/* The writer may have replaced and removed a file since the verification began. Returns 1 or 0. */
static int is_live(struct verification *v, struct iceberg **newest, const char *name)
{
    struct iceberg_state s;
    int e = *newest != NULL ? 0 : site_open_table(newest, v->site, v->call.why);

    e = e ?: iceberg_load(*newest, &v->call);
    if (e < 0)
        return e;
    s = iceberg_state(*newest);
    for (size_t i = 0; i < s.files; i++) {
        if (strcmp(s.file[i].name, name) == 0)
            return 1;
    }
    return 0;
}

/* -ENOENT: it is missing. */
static int check_piece(struct verification *v, const struct data_file *f, enum data_piece piece)
{
    const struct iceberg_file *stored = f->piece[piece].stored;
    struct bucket_object o = { 0 };
    uint32_t checksum = 0;
    int e;

    strcpy(o.name, stored->name);
    e = bucket_stat(v->site->bucket, &v->call, &o);
    if (e == 0 && o.bytes != stored->bytes) {
        differs(v, f, "%s has %" PRIu64 " bytes in place of %" PRIu64, o.name, o.bytes,
                stored->bytes);
        return 0;
    }
    for (uint64_t at = 0; e == 0 && at < o.bytes; at += PIECE_BYTES) {
        const size_t bytes = o.bytes - at < PIECE_BYTES ? o.bytes - at : PIECE_BYTES;

        e = bucket_read(v->site->bucket, &v->call, &o, v->piece, bytes, at);
        checksum = crc32c(checksum, v->piece, bytes);
    }
    if (e == 0 && checksum != f->piece[piece].checksum)
        differs(v, f, "%s is damaged: its checksum is wrong", o.name);
    return e;
}

static bool stops(const struct verification *v) { return v->call.stop != NULL && *v->call.stop; }

static int check_files(struct verification *v)
{
    struct iceberg *newest = NULL;
    uint64_t done = 0;
    int e = 0;

    for (size_t i = 0; e >= 0 && i < v->files.n; i++) {
        const struct data_file *f = &v->files.at[i];

        if (i > 0 && data_same_partition(f, f - 1) && f->first <= f[-1].last)
            differs(v, f, "%s repeats the events of another file", data_file_name(f));
        for (enum data_piece piece = 0; e >= 0 && piece < DATA_PIECES; piece++) {
            const struct iceberg_file *stored = f->piece[piece].stored;

            if (stored == NULL)
                continue;
            e = stops(v) ? FAIL(v, -ECANCELED, "the node stops") : check_piece(v, f, piece);
            if (e == -ENOENT && (e = is_live(v, &newest, stored->name)) > 0)
                differs(v, f, "%s is missing", stored->name);
            show(v, &v->report->files_done, ++done);
        }
    }
    iceberg_close(newest);
    return e < 0 ? e : 0;
}

/* --- counts ----------------------------------------------------------------------------------- */

static void count_event(struct verification *v, const struct block_desc *d, uint64_t index)
{
    const struct data_file event = { data_day(d->timestamp_ns), d->type, .first = index };
    const struct data_file *f = data_files_find(&v->files, event.day, event.type, index);
    size_t i = 0;

    if (f != NULL) {
        v->events[f - v->files.at]++;
        return;
    }
    while (i < v->holes && !data_same_partition(&v->hole[i], &event))
        i++;
    if (i == v->holes && i < HOLES_MAX)
        v->hole[v->holes++] = event;
    if (i < HOLES_MAX)
        v->hole[i].rows++;
}

static int count_events(struct verification *v)
{
    const struct record_source *log = v->site->log;
    struct follower *f = &v->follower;
    const struct withdrawn *withdrawn = f->expiry.withdrawn;
    struct follow_fault fault;

    if (v->progress.withdrawn != withdrawn_digest(withdrawn))
        return FAIL(v, -EAGAIN, PROGRESS_OTHER_WITHDRAWALS ": try again");
    if (!revisions_are_of(&v->progress.revisions, schemas_now()) || data_files_stale(&v->files) > 0)
        return FAIL(v, -EAGAIN, PROGRESS_OTHER_SCHEMAS ": try again");
    for (; f->next <= v->progress.at.index; follower_pass(f)) {
        const int e = stops(v) ? -ECANCELED : follower_read(f, log) ?: -EAGAIN;

        log->expiry(log->arg, &f->expiry);
        if (f->next < f->expiry.first) {
            follower_seek(f, log, f->expiry.first - 1);
            continue;
        }
        if (e == -EREMOTEIO && tiers_hole_at(f->next) != NULL) {
            follower_seek(f, log, tiers_hole_at(f->next)->last);
            continue;
        }
        if (e < 0) {
            fault_unreadable(&fault, f->next, e);
            return FAIL(v, e, "%s", fault.message);
        }
        for (uint32_t i = 0; f->record.type == LOG_EVENTS && i < f->view.header->events; i++) {
            if (!follower_has_expired(f, i) && !follower_is_withdrawn(f, withdrawn, i))
                count_event(v, &f->view.desc[i], f->next);
        }
        show(v, &v->report->index_done, f->next);
    }
    return 0;
}

static void compare_counts(struct verification *v)
{
    for (size_t i = 0; i < v->files.n; i++) {
        const struct data_file *f = &v->files.at[i];

        if (v->events[i] > f->rows ||
            (v->events[i] < f->rows && table_plan_is_whole(f, &v->follower.expiry)))
            differs(v, f, "%s has %" PRIu64 " rows, but the log has %" PRIu64 " events for it",
                    data_file_name(f), f->rows, v->events[i]);
    }
    for (size_t i = 0; i < v->holes; i++)
        differs(v, &v->hole[i], "%" PRIu64 " events from index %" PRIu64 " on are in no file",
                v->hole[i].rows, v->hole[i].first);
}

/* The writer has yet to look at unsettled days, and at those whose trades retention is removing. */
static int compare_changes(struct verification *v)
{
    const struct record_source *log = v->site->log;
    const struct amend_context c = { v->site,
                                     &v->call,
                                     &v->files,
                                     &v->follower.expiry,
                                     log->history(log->arg),
                                     v->progress.at.index,
                                     .splits_bars = true };
    struct day_ranges open = v->progress.unsettled;
    int e = 0;

    for (const struct data_file *f = v->files.at; f < v->files.at + v->files.n; f++) {
        if (!table_plan_is_whole(f, c.expiry))
            amend_note_days(&open, &v->files, f);
    }
    for (const struct data_file *f = v->files.at; e >= 0 && f < v->files.at + v->files.n; f++) {
        const bool has_bars = f->type == sluice_v1_EventType_BAR;
        const bool has_changes = has_bars ? v->progress.splits_bars : f->is_split;

        e = has_changes && !day_ranges_have(&open, f->day) ? amend_is_due(&c, f) : 0;
        if (e > 0)
            differs(v, f, "%s has other %s than the log", data_file_name(f),
                    has_bars ? "revisions" : "cancels and corrections");
    }
    return e < 0 ? e : 0;
}

/* Returns 1 if the counts can be compared. */
static int check_position(struct verification *v)
{
    const struct record_source *log = v->site->log;
    struct follow_fault fault;
    enum follow_code code;

    follower_seek(&v->follower, log, log->first(log->arg) ?: 1);
    code = progress_check(&v->progress, log, &fault);
    if (code == FOLLOW_TAKEN_BACK || code == FOLLOW_INVALID) {
        differs(v, NULL, "the table has rows that a failover has cut from the log");
        return 0;
    }
    if (code == FOLLOW_AHEAD)
        return FAIL(v, -EAGAIN,
                    "the table goes up to record %" PRIu64 " of epoch %" PRIu64
                    ", which this node does not have yet: try again, or ask the leader",
                    v->progress.at.index, v->progress.at.epoch);
    return code == FOLLOW_OK || code == FOLLOW_PRUNED ? 1 : FAIL(v, -EAGAIN, "%s", fault.message);
}

/* The counts of two copies may be equal. */
static void check_copy(struct verification *v)
{
    struct progress moved = v->progress;
    const enum follow_code code = progress_check(&moved, v->site->log, &(struct follow_fault){ 0 });

    if (code == FOLLOW_OK || code == FOLLOW_PRUNED)
        progress_move(&moved, v->site->log, moved.at);
    if (progress_is_of_copy(&v->progress, &moved, v->site->log))
        differs(v, NULL, "the table was made from another copy of this log");
}

static int verify(struct verification *v)
{
    int e = site_open_table(&v->table, v->site, v->call.why)
                ?: progress_load(v->table, &v->call, &v->progress, &v->files);
    struct iceberg_state s;

    if (e == -EUCLEAN || e == -EPERM) {
        char problem[SITE_PROBLEM_BYTES];

        site_explain(problem, e, v->call.why);
        differs(v, NULL, "%s", problem);
        return 0;
    }
    if (e < 0)
        return e;
    s = iceberg_state(v->table);
    if (s.version == 0)
        differs(v, NULL, "there is no table in %s", s.location);
    show(v, &v->report->version, s.version);
    show(v, &v->report->index, v->progress.at.index);
    show(v, &v->report->files, s.files);
    show(v, &v->report->rows, s.rows);
    v->events = calloc(s.files + 1, sizeof *v->events);
    if (v->events == NULL)
        return FAIL(v, -ENOMEM, "there is no memory for the table's files");
    e = check_files(v) ?: check_position(v);
    if (e > 0 && (e = count_events(v)) == 0) {
        compare_counts(v);
        check_copy(v);
        e = v->report->differences == 0 ? compare_changes(v) : 0;
    }
    return e;
}

void table_verify(const struct site *site, pthread_mutex_t *lock,
                  sluice_v1_TableVerification *report)
{
    struct verification *v = calloc(1, sizeof *v);
    int e = -ENOMEM;

    if (v != NULL) {
        v->site = site;
        v->lock = lock;
        v->report = report;
        v->call.stop = site->stop;
        e = verify(v);
    }
    pthread_mutex_lock(lock);
    if (e < 0)
        snprintf(report->error, sizeof report->error, "%s", v ? v->call.why : strerror(-e));
    report->is_running = false;
    pthread_mutex_unlock(lock);
    if (v == NULL)
        return;
    follower_fini(&v->follower);
    data_files_fini(&v->files);
    iceberg_close(v->table);
    free(v->events);
    free(v);
}
