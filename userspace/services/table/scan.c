/*
 * scan.c - takes records from the follower into a sorter, and the sorter's files to the bucket.
 *
 * History that comes symbol by symbol has a few rows for each of thousands of days in every
 * sorter, and a file costs far more than reading a record again. So such a stretch is read PASSES
 * times, each time for another share of the days. That makes the files PASSES times as large.
 */
#include "table/scan.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "base/job/job.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "cluster/cluster.h"
#include "table/groups.h"

#define STEP_RECORDS    1024u
#define STEP_BYTES      (4u << 20)
#define SKIP_RECORDS    16u   /* fewer are read, because a jump has to find the risk scores again */
#define PASSES          31u   /* no multiple of 7, so that weekends are shared out, too */
#define SCATTERED_FILES 128u  /* from one sorter */
#define SCATTERED_ROWS  1024u /* in each of them, on average */

#define FAIL(c, e, ...) text_fail((c)->call->why, sizeof(c)->call->why, e, __VA_ARGS__)

struct record_range {
    uint64_t first, last;
};

static int by_first(const void *x, const void *y)
{
    const struct record_range *a = x, *b = y;

    return (a->first > b->first) - (a->first < b->first);
}

void scan_fini(struct scan *s)
{
    follower_fini(&s->follower);
    split_fini(&s->split);
    sorter_clear(&s->sorter);
    data_files_fini(&s->selection);
    free(s->range);
    free(s->written);
    memset(s, 0, sizeof *s);
}

int scan_begin(struct scan *s, const struct record_source *log, uint64_t first, uint64_t last,
               size_t memory_bytes, struct data_files *selection)
{
    struct sorter sorter = { .bytes_max = memory_bytes };

    if (s->sorter.bytes_max == memory_bytes) {
        sorter_empty(&s->sorter);
        sorter = s->sorter;
        s->sorter = (struct sorter){ 0 };
    }
    scan_fini(s);
    s->sorter = sorter;
    s->follower.last = last;
    follower_seek(&s->follower, log, first);
    if (selection == NULL)
        return 0;
    s->selection = *selection;
    *selection = (struct data_files){ 0 };
    s->range = calloc(s->selection.n + 1, sizeof *s->range);
    if (s->range == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < s->selection.n; i++)
        s->range[i] = (struct record_range){ s->selection.at[i].first, s->selection.at[i].last };
    qsort(s->range, s->selection.n, sizeof *s->range, by_first);
    s->range[s->selection.n] = (struct record_range){ last + 1, UINT64_MAX };
    follower_seek(&s->follower, log, s->range[0].first);
    return 0;
}

/* In this pass. */
static bool has_read_all(const struct scan *s)
{
    return s->follower.next > (s->round.last ?: s->follower.last);
}

bool scan_is_done(const struct scan *s)
{
    return has_read_all(s) && s->sorter.rows == 0 && s->round.passes_left == 0;
}

/* Moves past the records that no chosen file has, and those that retention has removed. */
static void skip(struct scan *s, const struct scan_context *c)
{
    struct follower *f = &s->follower;
    const struct expiry *x = &c->expiry;

    while (s->range != NULL && s->range[s->next_range].last < f->next)
        s->next_range++;
    if (s->range != NULL && s->range[s->next_range].first > f->next + SKIP_RECORDS)
        follower_seek(f, c->log, s->range[s->next_range].first);
    if (f->next >= x->first || has_read_all(s))
        return;
    if (!expiry_has_pruned_none(x, f->next, 0)) {
        s->overtaken += s->round.last == 0 ? x->first - f->next : 0;
        s->removed.pruned = x->first;
    }
    follower_seek(f, c->log, x->first);
}

static bool selects(const struct scan *s, const struct block_desc *d)
{
    const int32_t day = data_day(d->timestamp_ns);

    if (s->range != NULL)
        return data_files_find(&s->selection, day, d->type, s->follower.next) != NULL;
    return s->round.passes_left == 0 || (unsigned)day % PASSES == s->round.passes_left - 1;
}

static uint32_t file_of(const struct scan *s, const struct block_desc *d)
{
    const struct data_files *all = &s->selection;

    if (!s->keeps_apart)
        return 0;
    return (uint32_t)(data_files_find(all, data_day(d->timestamp_ns), d->type, s->follower.next) -
                      all->at);
}

static int take_events(struct scan *s, const struct scan_context *c)
{
    const struct follower *f = &s->follower;
    struct event_out event;

    s->first_ns = s->first_ns ?: f->record.time_ns;
    for (uint32_t slot = 0; slot < f->view.header->events; slot++) {
        const struct block_desc *d = &f->view.desc[slot];

        if (!selects(s, d) || follower_is_withdrawn(f, c->expiry.withdrawn, slot))
            continue;
        if (!expiry_sees(&c->expiry, f->next, f->record.time_ns, d->type)) {
            removed_note(&s->removed, &c->expiry, d->type, f->next, f->record.time_ns);
            continue;
        }
        event_out_init(&event, &f->record, &f->view, slot);
        follower_add_risk(f, &event);
        if (sorter_add(&s->sorter, &event, d->type, file_of(s, d)) < 0)
            return FAIL(c, -ENOMEM, "there is no memory to sort the events");
    }
    return 0;
}

/* Retention may have removed the record since this step began. The next step skips it then. */
static int fail_to_read(const struct scan *s, const struct scan_context *c, int e,
                        const struct follow_fault *fault)
{
    struct expiry now;

    c->log->expiry(c->log->arg, &now);
    if (e != -ESTALE &&
        (now.first > c->expiry.first || c->log->first(c->log->arg) > s->follower.next))
        return FAIL(c, -EAGAIN, "retention has just moved the beginning of the log");
    return FAIL(c, e, "%s", fault->message);
}

/* The files end in front of it, so that their ranges show that they have none of its rows. */
static int pass_hole(struct scan *s, struct scan_context *c, const struct tiers_hole *hole)
{
    if (holes_add(&c->holes, hole) < 0 || sorter_seal(&s->sorter) < 0)
        return FAIL(c, -ENOMEM, "there is no memory to sort the events");
    report_warn("table_skips", "the table goes on without some events: %s",
                tiers_strerror(tiers_refuse_hole(hole)));
    if (hole->last > s->at.index)
        s->at = (struct ingestion_id){ hole->epoch, hole->last, POSITION_RECORD_END };
    follower_seek(&s->follower, c->log, hole->last + 1);
    return 1;
}

/* Returns 1 if it has got further. */
static int read_record(struct scan *s, struct scan_context *c)
{
    struct follower *f = &s->follower;
    struct follow_fault fault;
    int e;

    skip(s, c);
    if (has_read_all(s) || f->next > c->log->last(c->log->arg))
        return 0;
    e = follower_open_risk(f, c->log);
    if (e == -EREMOTEIO && tiers_hole_at(f->next) != NULL)
        return pass_hole(s, c, tiers_hole_at(f->next));
    if (e < 0) {
        fault_no_risk(&fault, e);
        return fail_to_read(s, c, e, &fault);
    }
    e = follower_read(f, c->log);
    if (e == -EREMOTEIO && tiers_hole_at(f->next) != NULL)
        return pass_hole(s, c, tiers_hole_at(f->next));
    if (position_may_pass(c->log, f->next, e)) {
        follower_pass(f);
        return 1;
    }
    if (e < 0) {
        fault_unreadable(&fault, f->next, e);
        return fail_to_read(s, c, e, &fault);
    }
    if (e != FOLLOWER_READ)
        return 0;
    e = f->record.type == LOG_EVENTS ? take_events(s, c) : 0;
    if (e < 0)
        return e;
    if (f->next > s->at.index)
        s->at = (struct ingestion_id){ f->record.term >> CLUSTER_EPOCH_SHIFT, f->next,
                                       POSITION_RECORD_END };
    follower_pass(f);
    return 1;
}

/* Writes the next file of `from` with the facts of s->whole. */
static int upload(struct scan *s, struct scan_context *c, struct sorter *from)
{
    const struct file_style style = { iceberg_state(c->table).shape, c->names, c->schemas };
    struct data_file *facts = &s->whole.facts;
    const struct data_file *chosen =
        data_files_find(&s->selection, facts->day, facts->type, facts->first);
    struct sorter_file file;
    int e = ALLOC_GROW(s->written, s->written_room, s->written_n + 1) ? 0 : -ENOMEM;

    e = e ?: sorter_make_file(from, &style, &file);
    if (e < 0)
        return FAIL(c, e, "a Parquet file cannot be made: %s", strerror(-e));
    file.described.level = chosen != NULL ? chosen->level : DATA_APPENDED;
    facts->has_unread = file.facts.has_unread;
    data_file_note(facts, file.checksum, file.described.note);
    e = iceberg_write(c->table, c->call, &file.described, file.data);
    free(file.data);
    if (e < 0)
        return e;
    s->written[s->written_n++] = file.described;
    c->written_bytes += file.described.bytes;
    rounded_note(&s->rounded, facts, file.decimals_needed);
    sorter_pass(from, &file);
    return 1;
}

static int begin_split(struct scan *s, struct scan_context *c)
{
    struct data_file *facts = &s->whole.facts;
    struct changes changes = { 0 };
    int e;

    c->amend.last = s->follower.last != UINT64_MAX ? s->follower.last : s->at.index;
    e = amend_find(&c->amend, facts, &changes, &facts->digest);
    facts->is_split |= e < 0 || facts->digest != 0;
    if (e == 0 && facts->is_split &&
        (e = split_begin(&s->split, &s->sorter, &changes, &c->expiry)) < 0)
        (void)FAIL(c, e, "a correction cannot be applied to the table: %s", strerror(-e));
    amendments_fini(&changes);
    if (e < 0 && s->may_defer) {
        facts->digest = 0;
        e = split_begin(&s->split, &s->sorter, &(struct changes){ 0 }, &c->expiry);
    }
    s->lacks_changes = e < 0;
    facts->corrected = s->split.corrected_n;
    removed_add(&s->removed, &s->split.removed);
    return e;
}

static int make_and_upload(struct scan *s, struct scan_context *c)
{
    struct sorter *pieces = &s->split.pieces;
    struct data_file *facts = &s->whole.facts;
    int e;

    if (sorter_seal(&s->sorter) < 0)
        return FAIL(c, -ENOMEM, "there is no memory to sort the events");
    if (pieces->rows == 0) {
        sorter_describe(&s->sorter, &s->whole);
        facts->is_split = facts->type == sluice_v1_EventType_TRADE;
        const bool may_change = amend_may_change(c->amend.files, facts);

        if (may_change && (e = begin_split(s, c)) < 0)
            return e;
        if (!may_change || !facts->is_split)
            return upload(s, c, &s->sorter);
    }
    e = pieces->rows > 0 ? upload(s, c, pieces) : 1;
    if (e > 0 && pieces->rows == 0) {
        split_fini(&s->split);
        sorter_pass(&s->sorter, &s->whole);
    }
    return e;
}

/* The sorter's own memory is a fixed part of the node. A row group takes about three times as much
 * as its events, and the whole file less than half as much. */
static int write_file(struct scan *s, struct scan_context *c)
{
    const uint64_t bytes = s->sorter.arena_bytes;
    struct reservation memory;
    int e;

    budget_take(&memory, BUDGET_TABLE, MIN(3 * bytes, PARQUET_GROUP_BYTES) + bytes / 2,
                c->call->stop);
    e = make_and_upload(s, c);
    if (budget_is_tight()) {
        groups_close(s->sorter.groups);
        s->sorter.groups = NULL;
    }
    budget_release(&memory);
    return e;
}

static bool is_scattered(struct sorter *s)
{
    size_t files;

    if (sorter_is_sealed(s) || !sorter_is_full(s) || sorter_seal(s) < 0)
        return false;
    files = sorter_files(s);
    return files >= SCATTERED_FILES && s->rows / files < SCATTERED_ROWS;
}

/* Begins a round, finds its end, and goes on to its next pass. */
static void turn_round(struct scan *s, const struct record_source *log)
{
    struct follower *f = &s->follower;

    if (s->round.passes_left == 0) {
        s->round.first = s->sorter.rows == 0 ? f->next : s->round.first;
        if (s->range != NULL || !is_scattered(&s->sorter))
            return;
        sorter_empty(&s->sorter);
        s->round.passes_left = PASSES;
        follower_seek(f, log, s->round.first);
    }
    if (s->round.last == 0 &&
        (sorter_is_full(&s->sorter) || has_read_all(s) || f->next > log->last(log->arg)))
        s->round.last = f->next - 1;
    if (!has_read_all(s) || s->sorter.rows > 0)
        return;
    if (--s->round.passes_left > 0) {
        follower_seek(f, log, s->round.first);
    } else {
        s->round.first = f->next;
        s->round.last = 0;
    }
}

static bool takes_more(const struct sorter *s)
{
    return !sorter_is_sealed(s) && !sorter_is_full(s);
}

int scan_step(struct scan *s, struct scan_context *c)
{
    size_t bytes = 0;

    turn_round(s, c->log);
    if (s->sorter.rows > 0 && (!takes_more(&s->sorter) || has_read_all(s)))
        return write_file(s, c);
    for (unsigned n = 0; n < STEP_RECORDS && bytes < STEP_BYTES && takes_more(&s->sorter); n++) {
        const int e = read_record(s, c);

        if (e == 0 && s->sorter.rows == 0 && s->round.passes_left == 0)
            sorter_clear(&s->sorter); /* no more events are coming for now */
        if (e <= 0)
            return e < 0 ? e : has_read_all(s) || s->round.passes_left > 0;
        job_beat();
        bytes += s->follower.record.payload_bytes;
    }
    return 1;
}
