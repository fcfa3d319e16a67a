/*
 * copy.c - reads the trail's lines from the log: the new ones, those after what a crash or a
 * failover has cut, and those of days that are in doubt.
 */
#include "daemon/state/trail/copy.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/file.h"
#include "store/follow/marks.h"

#define SLICE_NS (200 * NS_PER_MS)
#define SAVE_NS  (60 * NS_PER_S) /* how often a position without new lines is saved */

/* Moves the position before the first record of that day that the log has. */
static int rewind_to(struct trail_copy *c, uint64_t day, uint64_t commit)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    const uint64_t first = cluster_first_index(c->cluster);
    uint64_t index = first;
    int e = buf != NULL ? 0 : -ENOMEM;

    if (e == 0 && day > 0)
        e = log_reader_since(c->reader, day * TRAIL_DAY_NS, commit, buf, LOG_RECORD_BYTES_MAX,
                             &index);
    c->at = (struct days_position){ .index = (index > first ? index : first) - 1 };
    free(buf);
    return e;
}

/* A new copy begins with the day of the first local record. It would take long to fetch the older
 * ones, and the bucket has their days. Returns -EAGAIN until the position can be checked. */
static int find_position(struct trail_copy *c, uint64_t commit)
{
    struct cluster_status status;
    struct cluster_tiers tiers;
    struct log_record r = { 0 };
    const void *payload;
    int e = cluster_tiers(c->cluster, &tiers);

    c->at = days_position_read(c->files.days.dir);
    if (e < 0 || !tiers.open)
        return -EAGAIN;
    if (c->at.index == 0) {
        if (tiers.base >= tiers.first)
            e = log_reader_get(c->reader, tiers.base + 1, NULL, LOG_RECORD_BYTES_MAX, &r, &payload);
        return e ?: rewind_to(c, r.time_ns / TRAIL_DAY_NS, commit);
    }
    if (c->at.index < tiers.first || c->at.index <= tiers.base)
        return 0;
    cluster_status(c->cluster, &status);
    if (c->at.index > commit && c->at.index <= status.last_index)
        return -EAGAIN;
    if (c->at.index <= commit)
        e = log_reader_get(c->reader, c->at.index, NULL, LOG_RECORD_BYTES_MAX, &r, &payload);
    if (e < 0 || r.term == c->at.term)
        return e;
    /* A failover has cut the log, perhaps by days. */
    return rewind_to(c, tiers.base >= tiers.first ? c->at.day - 1 : 0, commit);
}

/* A new copy of a log that has lost its beginning may lack a part of its first day, which may go to
 * the bucket. It starts at the lost records, so that its first line tells of them. */
static int begin(struct trail_copy *c, uint64_t commit)
{
    const bool is_new = days_position_read(c->files.days.dir).index == 0;
    int e = log_reader_open(&c->reader, c->log_dir) ?: find_position(c, commit);

    e = e ?: trail_files_cut(&c->files, c->at.index);
    if (e == 0 && is_new && c->at.index < cluster_first_index(c->cluster)) {
        c->at.index = 0;
        e = trail_files_save(&c->files, 0); /* or the digests would deny that loss */
    }
    return e;
}

/* Reads records of one day, for a limited time. */
static int read_slice(struct trail_copy *c, uint64_t commit, FILE *out)
{
    const uint64_t until_ns = clock_monotonic_ns() + SLICE_NS;
    const uint64_t first = cluster_first_index(c->cluster);
    struct log_record r;
    const void *payload;

    log_reader_begin(c->reader, first);
    log_reader_bound(c->reader, commit);
    while (c->at.index < commit && clock_monotonic_ns() < until_ns) {
        const uint64_t next = marks_next(c->at.index, commit);
        const int e = log_reader_get(c->reader, next > first ? next : first, NULL,
                                     LOG_RECORD_BYTES_MAX, &r, &payload);

        if (e < 0)
            return e;
        if (r.time_ns / TRAIL_DAY_NS != c->at.day && ftell(out) > 0)
            break;
        if (next < first)
            lines_print_loss(out, &r, next);
        lines_print(out, &r, payload);
        c->at = (struct days_position){ r.index, r.term, r.time_ns / TRAIL_DAY_NS };
    }
    return 0;
}

static int copy_slice(struct trail_copy *c, uint64_t commit)
{
    const uint64_t now_ns = clock_monotonic_ns(), day = c->at.day;
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    int e = out != NULL ? read_slice(c, commit, out) : -ENOMEM;

    if (out != NULL && fclose(out) != 0)
        e = -ENOMEM;
    if (e == 0 && bytes > 0)
        e = trail_files_append(&c->files, c->at.day, text, bytes);
    if (e == 0 && (bytes > 0 || day != c->at.day || now_ns > c->saved_ns + SAVE_NS)) {
        e = trail_files_save(&c->files, c->at.index)
                ?: days_position_write(c->files.days.dir, &c->at);
        c->saved_ns = now_ns;
    }
    free(text);
    return e;
}

/* Begins with the last record before the first day in doubt. Archived records are only fetched for
 * a file that is known to be changed. */
static int begin_pass(struct trail_copy *c)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    struct cluster_tiers tiers;
    struct log_record r;
    const void *payload;
    uint64_t low, since = 0;
    int e = buf == NULL                                            ? -ENOMEM
            : cluster_tiers(c->cluster, &tiers) < 0 || !tiers.open ? -EAGAIN
                                                                   : 0;

    c->pass_day = c->files.doubt;
    if (e == 0 && c->pass_day > 0)
        e = log_reader_since(c->reader, c->pass_day * TRAIL_DAY_NS, c->at.index, buf,
                             LOG_RECORD_BYTES_MAX, &since);
    free(buf);
    if (e < 0)
        return e;
    low = c->files.is_changed ? tiers.first : MAX(tiers.first, tiers.base + 1);
    return log_reader_get(c->reader, since > low ? since - 1 : low, NULL, LOG_RECORD_BYTES_MAX, &r,
                          &payload)
               ?: trail_pass_add(&c->pass, &r, payload);
}

static void end_pass(struct trail_copy *c)
{
    json_decref(c->pass.lines);
    c->pass = (struct trail_pass){ 0 };
}

/* Makes the lines of the days in doubt again, for a limited time. */
static int check_slice(struct trail_copy *c)
{
    const uint64_t until_ns = clock_monotonic_ns() + SLICE_NS;
    struct log_record r;
    const void *payload;
    int e = c->pass.first.index == 0 ? begin_pass(c) : 0;

    while (e == 0 && c->pass.last < c->at.index) {
        if (clock_monotonic_ns() >= until_ns)
            return 0;
        e = log_reader_get(c->reader, marks_next(c->pass.last, c->at.index), NULL,
                           LOG_RECORD_BYTES_MAX, &r, &payload)
                ?: trail_pass_add(&c->pass, &r, payload);
    }
    if (e == 0 && c->pass.last == c->at.index)
        e = trail_files_settle(&c->files, &c->pass, c->pass_day,
                               c->has_bucket && c->at.day > DAYS_LOCAL ? c->at.day - DAYS_LOCAL
                                                                       : 0);
    else if (e == 0) /* the log begins after the position, until the next record is copied */
        e = -EAGAIN;
    end_pass(c);
    return e;
}

int trail_copy_turn(struct trail_copy *c)
{
    const uint64_t history = cluster_history(c->cluster);
    const uint64_t commit = cluster_commit_index(c->cluster);
    int e = 0;

    if (history != c->history)
        trail_copy_fini(c);
    c->history = history;
    if (commit == 0)
        return -EAGAIN;
    if (c->reader == NULL)
        e = begin(c, commit);
    if (e == 0 && c->at.index < commit)
        e = copy_slice(c, commit);
    if (e == 0 && c->at.index >= commit && c->files.doubt != TRAIL_NO_DOUBT)
        e = check_slice(c);
    log_reader_rest(c->reader);
    if (e < 0)
        trail_copy_fini(c);
    return e < 0 ? e : c->at.index < commit || c->files.doubt != TRAIL_NO_DOUBT;
}

void trail_copy_fini(struct trail_copy *c)
{
    log_reader_close(c->reader);
    c->reader = NULL;
    end_pass(c);
}
