/*
 * send_run.c - the loop of `sluice send`: reads events, paces them, and sends them in batches.
 *
 * Thread:  the main one; over TCP the client has its own.
 * Memory:  one batch.
 * Errors:  messages on stderr; exit codes as in --help.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "base/clock.h"
#include "cli/send/send_load.h"

#define ROWS_PAUSE_NS   (50 * NS_PER_MS)
#define ROW_STALL_NS    (30 * NS_PER_S)
#define ROWS_BYTES_FULL (SEND_BATCH_BYTES_MAX - 512) /* one more row fits into a frame */
#define FEED_PAUSE_NS   NS_PER_S /* a program that unpacks a file does not pause so long */

void send_run_totals(const struct send_run *r, struct send_totals *ret)
{
    memset(ret, 0, sizeof(*ret));
    if (r->tcp)
        send_tcp_totals(r->tcp, ret);
    if (r->udp)
        send_udp_totals(r->udp, ret);
    ret->lines_bad = r->lines_bad;
    ret->unsent += r->unsent;
}

void send_run_note(struct send_run *r)
{
    if (r->tcp == NULL)
        return;
    const uint64_t stored = send_tcp_stored(r->tcp);

    /* The load's record comes first, so that it covers all events that a second start skips. */
    if (send_load_note(r->load) || r->end_ns != 0)
        send_resume_save(&r->resume, stored, false);
}

/* Prints how much of the input is read, and how long the rest takes at the rate so far. */
static void rest_print(const struct send_run *r, uint64_t now_ns)
{
    const struct send_events *e = &r->events;
    const uint64_t all = e->generate ? r->options->count : e->bytes_all;
    const uint64_t done = e->generate ? r->made : send_files_bytes_read(e);

    if (all == 0 || done <= r->from_bytes || done > all)
        return;
    const unsigned left_s = (unsigned)((double)(all - done) / (double)(done - r->from_bytes) *
                                       (double)(now_ns - r->from_ns) / NS_PER_S) +
                            1;

    fprintf(stderr, ", %.0f%%, %u:%02u:%02u left", 100 * (double)done / (double)all, left_s / 3600,
            left_s / 60 % 60, left_s % 60);
}

static void each_second(struct send_run *r)
{
    static struct send_totals t; /* too large for the stack, and there is one run */
    uint64_t now_ns = clock_monotonic_ns();

    if (now_ns - r->progress_ns < NS_PER_S)
        return;
    r->progress_ns = now_ns;
    send_run_note(r);
    if (!r->progress)
        return;
    send_run_totals(r, &t);
    if (r->ordinal < r->resume.events) {
        fprintf(stderr, "\r%" PRIu64 " of the %" PRIu64 " events that were sent before are passed",
                r->ordinal, r->resume.events);
    } else {
        fprintf(stderr, "\r%" PRIu64 " sent, %" PRIu64 " answered, %" PRIu64 " refused, %.0f/s",
                t.events, t.answered, t.refused,
                (double)t.events / ((double)(now_ns - r->start_ns) / NS_PER_S));
        rest_print(r, now_ns);
    }
    fputs(" \033[K\r", stderr);
}

/* Resends and follows names while the input pauses. The next flush meets any error again. */
static void udp_tend(struct send_run *r)
{
    int rc = 0;

    while (rc == 0 && send_udp_needs_tending(r->udp) && !send_is_interrupted() &&
           !send_events_ready(&r->events))
        rc = send_udp_tend(r->udp, r->events.fd, UINT64_MAX);
}

/* Reads one event, and waits for the input as long as necessary. */
static int event_read(struct send_run *r)
{
    bool there = r->batch->n > 0 || send_events_ready(&r->events);
    uint64_t begun_ns = there ? 0 : clock_monotonic_ns();

    if (!there && r->tcp)
        send_tcp_tend(r->tcp, &r->events);
    if (!there && r->udp)
        udp_tend(r);
    int rc = send_events_next(&r->events, r->batch);

    while (rc > 0 && send_fill_drops(r))
        rc = send_is_interrupted() ? -ECANCELED : send_events_next(&r->events, r->batch);
    const uint64_t waited_ns = there ? 0 : clock_monotonic_ns() - begun_ns;

    r->idle_ns += waited_ns;
    if (r->tcp && r->batch->n == 1 &&
        (waited_ns >= FEED_PAUSE_NS ||
         (r->events.mapped && r->events.is_json && !r->events.is_planned)))
        send_tcp_feed(r->tcp, &r->events.fd);
    if (rc > 0 && r->batch->n == 1) {
        r->batch->place = r->events.place;
        r->batch->ordinal = r->ordinal;
    }
    return rc;
}

static bool is_skipped(const struct send_run *r, uint64_t ordinal)
{
    return ordinal + r->events.overlap < r->resume.events;
}

/* Events that an earlier run has stored are read all the same: ids, joined rows and the rejects
 * depend on them. */
static void event_count(struct send_run *r)
{
    r->next_place = send_events_behind(&r->events);
    send_compare_cover(r);
    if (!is_skipped(r, r->ordinal++)) {
        r->made++;
        if (r->rejects)
            send_rows_add(r->batch, &r->events);
        return;
    }
    r->batch->n = r->batch->bytes = 0;
    r->sent_before++;
    if (r->ordinal % 4096 == 0 || r->ordinal == r->resume.events) {
        r->from_ns = clock_monotonic_ns();
        r->from_bytes = send_files_bytes_read(&r->events);
        each_second(r);
    }
}

/* Returns 0 if the run goes on, or its exit code. */
static int error_take(struct send_run *r, int rc)
{
    const struct send_options *o = r->options;
    struct send_events *e = &r->events;
    const bool goes_on = send_events_skips(e, rc);

    r->failed = !goes_on && o->recognises;
    if (!r->failed && (!goes_on || !r->rejects))
        fprintf(stderr, "sluice send: %s%s%s\n", e->name, e->generate ? "" : ": ", e->error);
    if (r->rejects && rc == -EINVAL)
        send_reject(r->rejects, e->name, e->place, e->error, NULL, send_events_lines(e)->record,
                    send_events_lines(e)->record_bytes);
    r->lines_bad += rc == -EINVAL || !o->recognises;
    r->file_bad++;
    if (r->tcp)
        send_tcp_bad_line(r->tcp, r->ordinal);
    r->next_place = goes_on ? send_events_behind(e) : e->place;
    if (e->form.ambiguous) {
        r->unsent += send_batch_cut(r->batch);
        r->next_place = r->batch->place;
    }
    if (e->doubts_batch && r->batch->n > 0) {
        r->unsent += r->batch->n;
        r->next_place = r->batch->place;
        r->batch->n = r->batch->bytes = 0;
    }
    return goes_on ? 0 : e->generate ? SEND_USAGE : SEND_BAD_INPUT;
}

/* Empties the batch, except for the event that was held back. */
static void batch_begin(struct send_run *r)
{
    struct send_batch *b = r->batch;
    const size_t i = r->held;

    b->n = b->bytes = r->held = 0;
    if (i == 0)
        return;
    b->event[0] = memmove(b->data, b->event[i], b->event_bytes[i]);
    b->bytes = b->event_bytes[0] = b->event_bytes[i];
    b->scaled[0] = b->scaled[i];
    b->place = r->events.place;
    b->ordinal = r->ordinal;
    b->n = 1;
    event_count(r);
}

/* Waits for the next row of a pipe: for a moment, or longer if it has begun. */
static bool row_follows(struct send_events *e)
{
    const struct lines *l = send_events_lines(e);
    const uint64_t begun_ns = clock_monotonic_ns();

    do {
        const bool has_begun = l->end > l->begin && l->text[l->end - 1] != '\n';

        if (send_is_interrupted() ||
            clock_monotonic_ns() - begun_ns >= (has_begun ? ROW_STALL_NS : ROWS_PAUSE_NS))
            return false;
        (void)send_wait(e->fd, POLLIN, clock_monotonic_ns() + ROWS_PAUSE_NS);
    } while (!send_events_ready(e));
    return true;
}

/* Fills the batch. Returns 0, or the exit code for the reason that ended the input early. The
 * events in the batch are sent in any case.
 *
 * Equal spot trades of Bybit can only be counted (trade_pairs.h). That is exact if the log has
 * all rows of a millisecond or none, so a batch ends between two milliseconds if it can. */
static int batch_fill(struct send_run *r)
{
    const struct send_options *o = r->options;
    struct send_batch *b = r->batch;
    bool is_last = false; /* the batch ends with this millisecond */

    batch_begin(r);
    while (b->n < SEND_BATCH_EVENTS_MAX && b->bytes < ROWS_BYTES_FULL) {
        const uint64_t ms = r->events.overlap > 0 ? r->events.row_ms : 0;
        const bool is_first = b->n == 0, is_ready = is_first || send_events_ready(&r->events);

        is_last |= b->n >= o->batch || b->bytes >= SEND_BATCH_BYTES_FULL / (ms ? 2 : 1) ||
                   send_is_interrupted() || !is_ready;
        r->ended = o->count && r->made == o->count;
        if (r->ended || (is_last && (ms == 0 || is_first)) ||
            (!is_ready && !row_follows(&r->events)))
            break;
        int rc = event_read(r);

        if (rc == -ECANCELED)
            break;
        if (rc < 0 ||
            (rc > 0 && is_first && r->events.row_ms == ms && r->ordinal > r->resume.events))
            send_trades_doubt(&r->events, ms);
        r->member_ended = rc == 0;
        if (rc == 0)
            break;
        if (rc > 0 && is_last && r->events.row_ms != ms) {
            r->held = --b->n;
            b->bytes -= b->event_bytes[b->n];
            break;
        }
        if (rc > 0)
            event_count(r);
        else if ((rc = error_take(r, rc)) != 0)
            return rc;
    }
    return 0;
}

/* Waits for the file's receipts, so that each belongs to the open file. */
static int file_end(struct send_run *r)
{
    const int rc = r->tcp ? send_tcp_settle(r->tcp) : 0;
    const uint64_t stored = r->tcp ? send_tcp_stored(r->tcp) : 0;

    if (rc == 0 && !send_is_interrupted())
        send_load_file_end(r->load, true);
    send_compare_file_end(r);
    if (rc == 0 && !send_is_interrupted() && r->file_bad == 0)
        send_load_file_vouch(r->load);
    send_resume_save(&r->resume, stored, stored == r->ordinal && r->file_bad == 0);
    return rc;
}

/* Returns false if an earlier run has done all of the file, or if this run has to stop. */
static bool file_begin(struct send_run *r)
{
    struct send_events *e = &r->events;
    const struct send_resume *s = &r->resume;
    const bool may_be_withdrawn = send_load_may_be_withdrawn(r->load, e->files - 1);

    r->ordinal = r->file_bad = 0;
    r->noted_files = e->files;
    send_resume_load(&r->resume, e, may_be_withdrawn && !r->options->allow_missing_ids);
    send_load_file_begin(r->load, e->files - 1, s->events > 0 || r->options->from_line > 1);
    if (r->tcp && s->name[0])
        send_tcp_stored_set(r->tcp, s->events);
    if (s->events > 0 && may_be_withdrawn) {
        send_load_refuse_resume(r->load);
        return false;
    }
    if (s->events > 0)
        send_tcp_skipped_add(r->tcp, s->events);
    if (s->events > 0 && !r->options->quiet)
        fprintf(stderr, "sluice send: %s: %s %" PRIu64 " events were stored by an earlier run%s\n",
                e->path, s->is_whole ? "all its" : "its first", s->events,
                r->sent_before == 0 ? "; --restart sends them again" : "");
    if (!s->is_whole)
        return true;
    send_load_file_skip(r->load);
    r->sent_before += r->ordinal = s->events;
    r->from_bytes += e->unpack.packed_bytes_max;
    return false;
}

/* Goes on to the next member that has to be read, or sets r->ended. Returns 0 or an exit code. */
static int input_next(struct send_run *r)
{
    struct send_events *e = &r->events;
    const uint64_t begun_ns = clock_monotonic_ns();
    int rc = 1;

    while (rc > 0 && !send_is_interrupted()) {
        if (e->fd >= 0 && (r->noted_files == e->files || file_begin(r))) {
            rc = e->is_open && !r->member_ended ? 1 : send_member_next(e);
            if (rc != 0)
                break;
            if ((rc = file_end(r)) != 0 || send_is_interrupted())
                return rc;
        }
        if (send_load_is_refused(r->load))
            return SEND_SOME_REFUSED;
        rc = send_file_next(e);
        r->ended = rc == 0;
    }
    r->member_ended = false;
    r->idle_ns += clock_monotonic_ns() - begun_ns;
    return rc < 0 && !send_is_interrupted() ? error_take(r, -EILSEQ) : 0;
}

/* Waits until the next batch is due. Sends held datagrams before that. */
static int pace(struct send_run *r, uint64_t sent)
{
    double rate = r->options->rate;
    int rc = 0;

    if (rate <= 0)
        return 0;
    r->batch->due_ns =
        r->start_ns + r->idle_ns + (uint64_t)((double)sent / rate * (double)NS_PER_S);
    if (clock_monotonic_ns() >= r->batch->due_ns)
        return 0;
    if (r->udp && (rc = send_udp_flush(r->udp)) != 0)
        return rc;
    while (rc == 0 && !send_is_interrupted() && clock_monotonic_ns() < r->batch->due_ns) {
        if (r->udp && send_udp_needs_tending(r->udp))
            rc = send_udp_tend(r->udp, -1, r->batch->due_ns);
        else
            send_wait(-1, 0, r->batch->due_ns);
    }
    return rc;
}

static int batch_send(struct send_run *r)
{
    send_compare_early(r);
    r->load->repeats.has_mapping = r->events.mapping != NULL;
    const int rc = send_guard_pipe(r) ?: send_compare_batch(r);

    if (rc == 0)
        return send_tcp_batch(r->tcp, r->batch);
    r->unsent += r->batch->n;
    r->next_place = r->batch->place;
    r->ended = false;
    return rc;
}

int send_run_all(struct send_run *r)
{
    uint64_t sent = 0;
    int rc = r->events.generate ? 0 : input_next(r);

    while (rc == 0 && !r->ended && !send_is_interrupted()) {
        rc = pace(r, sent); /* before the events are made, because they get the time of sending */
        if (rc)
            return rc;
        uint64_t idle_ns = r->idle_ns;
        int input_rc = batch_fill(r);

        /* Latency counts from the time when there was something to send, and the batch was due. */
        if (r->options->rate > 0)
            r->batch->due_ns += r->idle_ns - idle_ns;
        else
            r->batch->due_ns = clock_monotonic_ns();
        if (r->batch->n)
            rc = r->tcp ? batch_send(r) : send_udp_batch(r->udp, r->batch);
        if (rc == 0 && r->udp && !send_events_ready(&r->events))
            rc = send_udp_flush(r->udp);
        sent += r->batch->n;
        each_second(r);
        rc = rc ? rc : input_rc;
        if (rc == 0 && send_load_is_refused(r->load))
            return SEND_SOME_REFUSED;
        if (rc == 0 && r->member_ended && r->tcp)
            rc = send_tcp_check_end(r->tcp, &r->events);
        if (rc == 0 && r->member_ended)
            rc = input_next(r);
    }
    if (r->events.overlap > 0 && r->held == 0)
        send_trades_doubt(&r->events, r->events.row_ms);
    return rc;
}
