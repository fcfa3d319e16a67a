/*
 * copy.c - appends the trail's lines to the file of their day, and cuts off what a crash or a
 * failover has left there.
 */
#include "daemon/state/trail/copy.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/file.h"
#include "store/follow/marks.h"

#define SLICE_NS (200 * NS_PER_MS)
#define SAVE_NS  (60 * NS_PER_S) /* how often a position without new lines is saved */

/* Returns the bytes of the whole lines before that index. */
static size_t bytes_before(const struct byte_buffer *text, uint64_t index)
{
    const uint8_t *end;
    size_t at = 0;

    while (at < text->bytes && (end = memchr(text->data + at, '\n', text->bytes - at)) != NULL) {
        json_t *line = json_loadb((char *)text->data + at, (size_t)(end - text->data) - at, 0, 0);
        struct trail_id id;
        const bool is_later = lines_id(line, &id) && id.index >= index;

        json_decref(line);
        if (is_later)
            break;
        at = (size_t)(end - text->data) + 1;
    }
    return at;
}

static int open_day(const struct trail_copy *c, uint64_t day)
{
    char name[DAYS_NAME_BYTES];
    int fd;

    days_name(day, name);
    fd = openat(c->days.dir, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    return fd >= 0 ? fd : -errno;
}

/* Removes the lines after the position. */
static int cut(struct trail_copy *c)
{
    struct days_set *set = calloc(1, sizeof *set);
    struct byte_buffer text = { 0 };
    size_t kept = 0;
    int fd, e = set != NULL ? days_list_local(&c->days, set) : -ENOMEM;

    for (uint64_t left = DAYS_MAX; e == 0 && kept == 0 && left > 0; left--) {
        const uint64_t day = left - 1;

        text.bytes = 0;
        if (!set->has[day] || (e = days_read_local(&c->days, day, &text)) < 0)
            continue;
        kept = bytes_before(&text, c->at.index + 1);
        if (kept == text.bytes || (e = fd = open_day(c, day)) < 0)
            continue;
        e = file_truncate(fd, kept) ?: file_sync(fd);
        close(fd);
    }
    free(text.data);
    free(set);
    return e;
}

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

    c->at = days_position_read(c->days.dir);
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
    const bool is_new = days_position_read(c->days.dir).index == 0;
    const int e = log_reader_open(&c->reader, c->log_dir) ?: find_position(c, commit) ?: cut(c);

    if (e == 0 && is_new && c->at.index < cluster_first_index(c->cluster))
        c->at.index = 0;
    return e;
}

static int append(struct trail_copy *c, uint64_t day, const char *text, size_t bytes)
{
    const int fd = open_day(c, day);
    struct stat st;
    int e;

    if (fd < 0)
        return fd;
    e = fstat(fd, &st) < 0 ? -errno : file_write(fd, text, bytes, (uint64_t)st.st_size);
    e = e ?: file_sync(fd) ?: st.st_size == 0 ? file_sync_dir(c->days.dir) : 0;
    close(fd);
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
        e = append(c, c->at.day, text, bytes);
    if (e == 0 && (bytes > 0 || day != c->at.day || now_ns > c->saved_ns + SAVE_NS)) {
        e = days_position_write(c->days.dir, &c->at);
        c->saved_ns = now_ns;
    }
    free(text);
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
    log_reader_rest(c->reader);
    if (e < 0)
        trail_copy_fini(c);
    return e < 0 ? e : c->at.index < commit;
}

void trail_copy_fini(struct trail_copy *c)
{
    log_reader_close(c->reader);
    c->reader = NULL;
}
