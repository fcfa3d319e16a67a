/*
 * send_check.c - reads all files of a run once before anything is sent, so that a bad row or a
 * doubt stops the load while nothing is stored (docs/design/loads.md). A pipe can be read only
 * once, so it is left out here, and checked while it is sent.
 *
 * Memory:  that of one reader, and a few numbers for each file.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <inttypes.h>

#include "base/clock.h"
#include "cli/common/cli.h"

#define PROGRESS_EVENTS 65536u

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

    while (!has_enough(c)) {
        b->n = b->bytes = 0;
        const int rc = send_events_next(e, b);

        if (send_events_skips(e, rc))
            continue;
        if (rc <= 0)
            return rc;
        if (c->watcher != NULL)
            c->watcher->on_event(c->watcher->arg, e, b->event[0], b->event_bytes[0]);
        if (++c->events % PROGRESS_EVENTS == 0)
            progress_print(c);
    }
    return 0;
}

static int file_check(struct check *c)
{
    struct send_events *e = &c->run->events;
    int rc = e->is_open ? member_check(c) : 0;

    while (rc == 0 && !has_enough(c) && (rc = send_member_next(e)) > 0)
        rc = member_check(c);
    send_file_checked(e);
    if (rc == 0 && !has_enough(c) && c->watcher != NULL)
        c->watcher->on_file_end(c->watcher->arg, e);
    return rc;
}

int send_check(struct send_run *r, const struct send_watcher *watcher)
{
    struct check c = { .run = r, .watcher = watcher, .progress_ns = clock_monotonic_ns() };
    const struct send_options *o = r->options;
    struct send_events *e = &r->events;

    e->only_reads = true;
    int rc = e->fd >= 0 ? file_check(&c) : 0;

    while (rc == 0 && e->files < o->files_n && !has_enough(&c)) {
        if (send_file_is_pipe(o->files[e->files]))
            e->files++;
        else if ((rc = send_file_next(e)) > 0)
            rc = file_check(&c);
    }
    e->only_reads = false;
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
