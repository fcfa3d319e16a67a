/*
 * send_check.c - reads all files of a run once before anything is sent, so that a bad row or a
 * doubt stops the load while nothing is stored (docs/design/loads.md). A pipe can be read only
 * once, so it is left out here, and checked while it is sent.
 *
 * The events of long members are kept in a temporary file, from which later passes take them:
 * each struct kept_record is followed by an event, or by struct kept_counts.
 *
 * The check also finds the members that list their newest row first. Later passes put all events of
 * such a member on a stack, each as a struct stacked_row with its bytes and its text.
 *
 * Memory:  that of one reader and one stack, and a few numbers for each file and each long member.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cli/common/cli.h"
#include "cli/load/kept_events.h"

#define PROGRESS_EVENTS 65536u
/* Each pass parses so many events of a member. So short files need no disk, and the reader knows
 * the columns, which sending asks it about. */
#define PARSED_EVENTS 1024u
#define COUNTS_EVENTS 4096u /* the counts are kept at least so often, for the progress */

/* --- kept events ------------------------------------------------------------------------------ */

enum kept_kind { KEPT_EVENT, KEPT_COUNTS, KEPT_END };

struct kept_record {
    uint32_t line_step;     /* from the place of the last event or counts */
    uint32_t bytes : 16;    /* of the event or counts */
    uint32_t kind : 2;      /* enum kept_kind */
    uint32_t is_scaled : 1; /* send_batch.scaled */
    uint32_t ends_line : 1; /* no other event follows on its line */
};

static_assert(sizeof(struct kept_record) == 8 && SEND_EVENT_BYTES_MAX <= UINT16_MAX, "");

/* What parsing would have changed in struct send_events. */
struct kept_counts {
    uint64_t place, next, bytes_read;
    uint64_t filtered, footers; /* since the last counts */
};

struct send_kept {
    struct kept_events *file;           /* NULL before the first long member */
    bool is_writing;                    /* the check is under way, and may keep events */
    const struct send_watcher *watcher; /* sees the kept events in the writer's thread, or NULL */
    struct kept_member {
        uint64_t key, position;
    } * member; /* those that are kept to their end, in the order of their keys */
    size_t members, room;
    uint64_t position;                 /* where the open member's records begin */
    uint64_t place, filtered, footers; /* of struct send_events, at the last record */
};

static uint64_t member_key(const struct send_events *e)
{
    return (uint64_t)e->files << 32 | e->unpack.members;
}

static int member_compare(const void *left, const void *right)
{
    const struct kept_member *a = left, *b = right;

    return (a->key > b->key) - (a->key < b->key);
}

/* Is nothing needed of the member but its events? Sending looks for a future's trades under the
 * vendor's own symbol, which the events have lost. */
static bool can_keep(const struct send_events *e)
{
    return e->capture == NULL && *send_market_suffix(e->market) == '\0';
}

static void on_pieces(void *events, const uint8_t *at, size_t bytes)
{
    const struct send_events *e = events;
    const struct send_watcher *watcher = e->kept->watcher;
    struct kept_record record;

    for (const uint8_t *end = at + bytes; watcher != NULL && at < end; at += record.bytes) {
        memcpy(&record, at, sizeof record);
        at += sizeof record;
        if (record.kind == KEPT_EVENT)
            watcher->on_event(watcher->arg, e, at, record.bytes);
    }
}

static void record_write(struct send_kept *k, struct kept_record record, const void *data)
{
    uint8_t *to = kept_events_append(k->file, sizeof record + record.bytes);

    memcpy(mempcpy(to, &record, sizeof record), data, record.bytes);
}

static void writing_begin(struct send_events *e)
{
    struct send_kept *k = e->kept;

    if (!can_keep(e))
        return;
    k->file = k->file ?: kept_events_open(on_pieces, e);
    k->is_writing = k->file != NULL;
    k->position = k->file != NULL ? kept_events_flush(k->file) : 0;
    k->place = e->place;
    k->filtered = e->filtered;
    k->footers = e->footers;
    e->kept_use = k->is_writing ? SEND_KEPT_WRITES : SEND_KEPT_UNUSED;
}

static void counts_write(struct send_events *e, enum kept_kind kind)
{
    struct send_kept *k = e->kept;
    const struct kept_counts counts = { e->place, e->next, send_files_bytes_read(e),
                                        e->filtered - k->filtered, e->footers - k->footers };

    record_write(k, (struct kept_record){ .bytes = sizeof counts, .kind = kind }, &counts);
    k->place = e->place;
    k->filtered = e->filtered;
    k->footers = e->footers;
}

static void event_write(struct send_events *e, const struct send_batch *b)
{
    struct send_kept *k = e->kept;
    const size_t i = b->n - 1;

    if (e->filtered != k->filtered || e->place - k->place > UINT32_MAX ||
        e->member_events % COUNTS_EVENTS == 0)
        counts_write(e, KEPT_COUNTS);
    const struct kept_record record = { .line_step = (uint32_t)(e->place - k->place),
                                        .bytes = (uint16_t)b->event_bytes[i],
                                        .kind = KEPT_EVENT,
                                        .is_scaled = b->scaled[i],
                                        .ends_line = send_events_behind(e) > e->place };

    record_write(k, record, b->event[i]);
    k->place = e->place;
}

/* A member with a bad row is not kept, so that a later pass meets the row again and reports it. */
static void writing_end(struct send_events *e, bool is_whole)
{
    struct send_kept *k = e->kept;

    counts_write(e, KEPT_END);
    e->kept_use = SEND_KEPT_UNUSED;
    k->is_writing = kept_events_flush(k->file) > 0;
    if (is_whole && k->is_writing && ALLOC_GROW(k->member, k->room, k->members + 1))
        k->member[k->members++] = (struct kept_member){ member_key(e), k->position };
}

static void reading_begin(struct send_events *e)
{
    const struct send_kept *k = e->kept;
    const struct kept_member *m = bsearch(&(struct kept_member){ .key = member_key(e) }, k->member,
                                          k->members, sizeof *m, member_compare);

    if (m == NULL)
        return;
    kept_events_seek(k->file, m->position);
    e->kept_bytes_read = send_files_bytes_read(e);
    e->kept_ends_line = send_events_behind(e) > e->place;
    e->kept_use = SEND_KEPT_READS;
}

void send_kept_follow(struct send_events *e, const struct send_batch *batch, int rc)
{
    if (e->kept_use == SEND_KEPT_WRITES && rc <= 0)
        writing_end(e, rc == 0);
    if (rc <= 0)
        return;
    e->member_events++;
    if (e->kept_use == SEND_KEPT_WRITES)
        event_write(e, batch);
    else if (e->member_events == PARSED_EVENTS && e->kept->is_writing)
        writing_begin(e);
    else if (e->member_events == PARSED_EVENTS && e->is_checked && e->kept->members > 0)
        reading_begin(e);
}

int send_kept_next(struct send_events *e, uint8_t *to, bool *ret_is_scaled)
{
    struct kept_events *file = e->kept->file;
    struct kept_record record;
    struct kept_counts counts;

    while (kept_events_read(file, &record, sizeof record)) {
        if (record.kind == KEPT_EVENT) {
            e->place += record.line_step;
            e->kept_ends_line = record.ends_line;
            *ret_is_scaled = record.is_scaled;
            if (kept_events_read(file, to, record.bytes))
                return record.bytes;
            break;
        }
        if (!kept_events_read(file, &counts, sizeof counts))
            break;
        e->place = counts.place;
        e->next = counts.next;
        e->kept_bytes_read = counts.bytes_read;
        e->filtered += counts.filtered;
        e->footers += counts.footers;
        if (record.kind == KEPT_END)
            return 0;
    }
    return text_fail(e->error, sizeof e->error, -EIO,
                     "the temporary file with its events cannot be read");
}

void send_kept_close(struct send_kept *k)
{
    if (k == NULL)
        return;
    kept_events_close(k->file);
    free(k->member);
    free(k);
}

/* With --rejects, sending needs the text of each row. With --now or --rate, it decides the times of
 * rows that have none. And a pipe would take the numbers that kept events have in their ids. */
static struct send_kept *kept_open(const struct send_options *o, const struct send_watcher *watcher)
{
    for (unsigned i = 0; i < o->files_n; i++) {
        if (send_file_is_pipe(o->files[i]))
            return NULL;
    }
    if (o->rejects != NULL || o->now || o->rate > 0)
        return NULL;
    struct send_kept *k = cli_alloc(sizeof *k);

    k->is_writing = true;
    /* With these options, an event may still be changed or skipped after it was kept. */
    k->watcher = o->generation == 0 && !o->skip_bad ? watcher : NULL;
    return k;
}

/* --- rows that are newest first --------------------------------------------------------------- */

struct stacked_row {
    uint64_t place, row_ms; /* as in struct send_events */
    uint32_t bytes, row_bytes;
    bool is_scaled;
};

void send_order_begin(struct send_events *e)
{
    const uint64_t *events_max = digest_map_find(&e->reversed, member_key(e));
    const bool is_reversed_pipe = !e->unpack.is_file && !e->options->dry_run &&
                                  e->options->row_order == SEND_ORDER_NEWEST && e->capture == NULL;

    e->reversal =
        (struct send_reversal){ .is_on = is_reversed_pipe || (e->is_checked && events_max != NULL),
                                .events_left = events_max != NULL ? *events_max : UINT64_MAX };
}

static int pipe_refuse(struct send_events *e)
{
    e->doubts_batch = true;
    return send_doubt(e,
                      "the rows seem to be newest first, and some share a time, so a bar would "
                      "get the wrong open and close: --row-order newest sends a pipe's rows "
                      "from the last one, once it has ended, and --row-order oldest as they come");
}

/* A stream of an exchange's messages may begin with its latest trades, newest first, and may list
 * the trades of each message so. */
static bool is_stream(const struct send_events *e)
{
    return e->mapped != NULL && e->is_json && !e->is_planned && !e->layout.is_list &&
           e->input.list_depth == 0;
}

int send_order_add(struct send_events *e, const struct row_fields *f, uint64_t series)
{
    if (e->options->row_order != SEND_ORDER_UNSAID)
        return 0;
    row_order_add(&e->order, f, series);
    if (e->unpack.is_file || !row_order_is_plainly_reversed(&e->order))
        return 0;
    return is_stream(e) ? 0 : pipe_refuse(e);
}

int send_order_end(struct send_events *e, uint64_t events_max)
{
    if (e->is_checked || e->capture != NULL)
        return 0;
    const enum row_order_verdict verdict = e->options->row_order == SEND_ORDER_NEWEST
                                               ? ROW_ORDER_REVERSED
                                               : row_order_judge(&e->order);

    if (verdict == ROW_ORDER_AS_LISTED || (verdict == ROW_ORDER_AGAINST_IDS && is_stream(e)))
        return 0;
    /* A mapping may make several events of one book, or build it from the rows before. */
    if (verdict != ROW_ORDER_REVERSED ||
        (e->order.has_loose_books && e->mapped && !e->is_planned)) {
        e->doubts_batch = true;
        return send_doubt(
            e,
            "%s, so the order of rows with one time is unknown: sort the rows, or "
            "send each part as a file of its own. --row-order newest says that such "
            "rows are listed newest first, and --row-order oldest that they are not",
            verdict == ROW_ORDER_MIXED ? "some rows are newest first, and others oldest first"
            : verdict == ROW_ORDER_AGAINST_IDS ? "the times ascend, but the ids of one time descend"
                                               : "order books are listed newest first");
    }
    if (!e->unpack.is_file)
        return e->order.has_loose_ties ? pipe_refuse(e) : 0;
    if (!e->options->quiet && !e->options->dry_run &&
        digest_map_find(&e->reversed, member_key(e)) == NULL)
        fprintf(stderr, "sluice send: %s: is newest first, and is sent from its end\n", e->name);
    *digest_map_add(&e->reversed, member_key(e)) = events_max;
    return 0;
}

static int stack_fail(struct send_events *e, int error)
{
    return text_fail(e->error, sizeof e->error, -ENOSPC,
                     "is newest first, and reversing it needs temporary space in %s: %s. Name "
                     "another directory in $TMPDIR",
                     getenv("TMPDIR") ?: "/var/tmp", strerror(-error));
}

/* Moves the batch's last event to the stack. */
static int event_stack(struct send_events *e, struct send_batch *b)
{
    const struct lines *l = send_events_lines(e);
    const size_t i = --b->n;
    const bool has_row = e->options->rejects != NULL && l->record_bytes <= CSV_ROW_BYTES_MAX;
    const struct stacked_row row = { .place = e->place,
                                     .row_ms = e->row_ms,
                                     .bytes = (uint32_t)b->event_bytes[i],
                                     .row_bytes = has_row ? (uint32_t)l->record_bytes : 0,
                                     .is_scaled = b->scaled[i] };
    uint8_t *to;
    const int rc = row_stack_push(&e->reversal.stack, sizeof row + row.bytes + row.row_bytes, &to);

    b->bytes -= row.bytes;
    if (rc < 0)
        return stack_fail(e, rc);
    to = mempcpy(mempcpy(to, &row, sizeof row), b->event[i], row.bytes);
    if (row.row_bytes > 0)
        memcpy(to, l->record, row.row_bytes);
    return 0;
}

/* Reads the rest of the member. After a bad row that the run skips, the next call goes on. */
static int stack_fill(struct send_events *e, struct send_batch *batch)
{
    struct send_reversal *r = &e->reversal;

    while (r->events_left > 0) {
        int rc = send_is_interrupted() ? -ECANCELED : send_events_next_listed(e, batch);

        if (rc == 0 || (rc == -EIO && e->options->skip_bad)) {
            r->events_left = 0;
            r->end = rc;
            break;
        }
        rc = rc < 0 ? rc : event_stack(e, batch);
        if (rc < 0)
            return rc;
        r->events_left--;
    }
    return 0;
}

int send_reversed_next(struct send_events *e, struct send_batch *batch)
{
    struct send_reversal *r = &e->reversal;
    struct stacked_row row;
    const uint8_t *piece;
    int rc = stack_fill(e, batch);

    if (rc < 0)
        return rc;
    rc = row_stack_pop(&r->stack, &piece);
    if (rc <= 0)
        return rc < 0 ? stack_fail(e, rc) : r->end;
    memcpy(&row, piece, sizeof row);
    memcpy(batch->data + batch->bytes, piece + sizeof row, row.bytes);
    batch->scaled[batch->n] = row.is_scaled;
    batch->keeps_old_ids = e->keeps_old_ids && e->options->generation == 0;
    e->place = row.place;
    e->row_ms = row.row_ms;
    r->row = wire_init(piece + sizeof row + row.bytes, row.row_bytes);
    return (int)row.bytes;
}

/* --- the check -------------------------------------------------------------------------------- */

struct check {
    struct send_run *run;
    const struct send_watcher *watcher;
    uint64_t events;
    uint64_t progress_ns; /* when the progress was printed last, or the check began */
    bool has_progress;    /* a line of progress is on the terminal */
};

static void progress_print(struct check *c)
{
    const struct send_events *e = &c->run->events;
    const uint64_t now_ns = clock_monotonic_ns();

    if (!c->run->progress || now_ns - c->progress_ns < NS_PER_S)
        return;
    c->progress_ns = now_ns;
    c->has_progress = true;
    fprintf(stderr, "\r%" PRIu64 " checked", c->events);
    if (e->bytes_all > 0)
        fprintf(stderr, ", %.0f%%", 100 * (double)send_files_bytes_read(e) / (double)e->bytes_all);
    fputs(" \033[K\r", stderr);
}

static bool has_enough(const struct check *c)
{
    return send_is_interrupted() ||
           (c->run->options->count > 0 && c->events == c->run->options->count);
}

/* These two return 0, or an error as send_events_next() does. */
static int member_check(struct check *c)
{
    struct send_events *e = &c->run->events;
    struct send_batch *b = c->run->batch;
    const uint64_t events_before = c->events;

    while (!has_enough(c)) {
        const bool is_watched_later = e->kept_use == SEND_KEPT_WRITES && e->kept->watcher != NULL;

        b->n = b->bytes = 0;
        const int rc = send_events_next(e, b);

        /* A capture's holes are no bad rows: its events mark the books as doubtful. */
        if (send_events_skips(e, rc) || (rc == -EINVAL && e->capture != NULL))
            continue;
        if (rc <= 0)
            return rc;
        if (c->watcher != NULL && !is_watched_later)
            c->watcher->on_event(c->watcher->arg, e, b->event[0], b->event_bytes[0]);
        if (++c->events % PROGRESS_EVENTS == 0)
            progress_print(c);
    }
    return send_order_end(e, c->events - events_before);
}

static int file_check(struct check *c)
{
    struct send_events *e = &c->run->events;
    int rc = e->is_open ? member_check(c) : 0;

    while (rc == 0 && !has_enough(c) && (rc = send_member_next(e)) > 0)
        rc = member_check(c);
    if (e->kept_use == SEND_KEPT_WRITES) /* the check ends within this member */
        writing_end(e, false);
    if (rc == 0 && has_enough(c) && !send_is_interrupted() && unpack_ends_with_deleted(&e->unpack))
        rc = text_fail(e->error, sizeof e->error, -EILSEQ, "%s", e->unpack.error);
    send_file_checked(e);
    if (rc == 0 && !has_enough(c) && c->watcher != NULL && c->watcher->on_file_end != NULL)
        c->watcher->on_file_end(c->watcher->arg, e);
    return rc;
}

int send_check(struct send_run *r, const struct send_watcher *watcher)
{
    struct check c = { .run = r, .watcher = watcher, .progress_ns = clock_monotonic_ns() };
    const struct send_options *o = r->options;
    struct send_events *e = &r->events;

    e->kept = kept_open(o, watcher);
    e->only_reads = true;
    int rc = e->fd >= 0 ? file_check(&c) : 0;

    while (rc == 0 && e->files < o->files_n && !has_enough(&c)) {
        if (send_file_is_pipe(o->files[e->files]))
            e->files++;
        else if ((rc = send_file_next(e)) > 0)
            rc = file_check(&c);
    }
    e->only_reads = false;
    if (e->kept != NULL)
        e->kept->is_writing = false;
    r->batch->n = r->batch->bytes = 0;
    if (c.has_progress)
        fputs("\r\033[K", stderr);
    if (send_is_interrupted())
        return send_error(SEND_INTERRUPTED, "interrupted before any event was sent");
    /* --skip-bad also takes the rows before the place where a compressed file breaks off. */
    if (rc < 0 && !(o->skip_bad && rc == -EIO)) {
        const bool is_row = rc == -EINVAL && e->is_open;
        const bool can_skip = is_row && !e->form.ambiguous && !o->replaces;

        r->check_failed = true;
        r->lines_bad = is_row;
        return send_error(SEND_BAD_INPUT, "%s: %s; nothing was %s%s", e->name, e->error,
                          o->replaces ? "changed" : "sent",
                          can_skip ? ". Correct the row, or skip bad rows with --skip-bad" : "");
    }
    send_files_rewind(e);
    return 0;
}
