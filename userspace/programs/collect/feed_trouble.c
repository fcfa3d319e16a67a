/*
 * feed_trouble.c - keeps the troubles of a feed's single streams: the failures that last, and the
 * books that have lost an event and need a snapshot. It also keeps the other side's last notice.
 *
 * In 30 seconds, a feed logs at most 16 lines of stream_failing or stream_recovered, and 16
 * notices. The same notice is logged at most once an hour.
 *
 * Thread:  any of the feed's. The table is under reporting.lock.
 * Memory:  one row for each stream that fails now, or whose book has ever lost an event.
 */
#include "collect/feed_run.h"

#include <sys/param.h>

#include "base/format_rest.h"
#include "base/utf8.h"

#define NOTICE_REPEAT_NS (3600 * NS_PER_S) /* each connection may bring the same notice */

static struct feed_trouble *row_at(const struct feed *f, size_t at)
{
    return (struct feed_trouble *)f->troubles.at + at;
}

static size_t rows(const struct feed *f) { return f->troubles.bytes / sizeof(struct feed_trouble); }

static int row_compare(const struct feed *f, size_t at, const char *stream)
{
    return strncmp(row_at(f, at)->stream, stream, FEED_TROUBLE_NAME_BYTES - 1);
}

/* Returns the place of the stream's row, or the place for one. */
static size_t row_place(const struct feed *f, const char *stream)
{
    size_t low = 0, high = rows(f);

    while (low < high) {
        const size_t at = (low + high) / 2;

        if (row_compare(f, at, stream) < 0)
            low = at + 1;
        else
            high = at;
    }
    return low;
}

static struct feed_trouble *row_find(const struct feed *f, const char *stream)
{
    const size_t at = row_place(f, stream);

    return at < rows(f) && row_compare(f, at, stream) == 0 ? row_at(f, at) : NULL;
}

/* Finds the stream's row, or adds it. Returns NULL without memory. */
static struct feed_trouble *row_get(struct feed *f, const char *stream)
{
    const size_t at = row_place(f, stream);
    struct feed_trouble *t = row_find(f, stream);

    if (t != NULL)
        return t;
    if (buffer_room(&f->troubles, sizeof *t) == NULL)
        return NULL;
    t = row_at(f, at);
    memmove(t + 1, t, (rows(f) - at) * sizeof *t);
    f->troubles.bytes += sizeof *t;
    *t = (struct feed_trouble){ 0 };
    snprintf(t->stream, sizeof t->stream, "%s", stream);
    return t;
}

static void row_remove(struct feed *f, struct feed_trouble *t)
{
    assert(t->failure[0] == '\0' && t->loss == BOOK_NEVER_LOST);
    f->troubles.bytes -= sizeof *t;
    memmove(t, t + 1, (size_t)(row_at(f, rows(f)) - t) * sizeof *t);
}

/* Copies foreign text as valid UTF-8 without control characters, and cuts it to fit. */
static void sentence_copy(char to[FEED_ERROR_BYTES], char *text)
{
    utf8_make_plain(text);
    snprintf(to, FEED_ERROR_BYTES, "%.*s", (int)FEED_ERROR_BYTES - 1, text);
    utf8_end_whole(to);
}

struct report_limit *feed_log_turn(struct report_limit limit[FEED_LOG_LINES])
{
    const uint64_t now_ns = clock_monotonic_ns();
    unsigned at = 0;

    while (at < FEED_LOG_LINES - 1 && limit[at].next_ns > now_ns)
        at++;
    return &limit[at];
}

/* --- failures ------------------------------------------------------------------------------- */

void feed_stream_fail(struct feed *f, const char *stream, const char *format, ...)
{
    char why[YAML_ERROR_BYTES], text[FEED_TROUBLE_NAME_BYTES + 2 + YAML_ERROR_BYTES];

    FORMAT_REST(why, sizeof why, format);
    snprintf(text, sizeof text, "%.*s: %s", (int)FEED_TROUBLE_NAME_BYTES - 1, stream, why);
    pthread_mutex_lock(&f->reporting.lock);
    struct feed_trouble *t = row_get(f, stream);
    const bool is_new = t == NULL || t->failure[0] == '\0';

    if (t != NULL) {
        f->failing_streams += is_new;
        sentence_copy(t->failure, text);
    }
    pthread_mutex_unlock(&f->reporting.lock);
    if (is_new)
        report_every(feed_log_turn(f->failure_log_limit), FEED_LOG_NS, REPORT_WARN,
                     "stream_failing", "%s: %s", f->state.name, text);
}

void feed_stream_recover(struct feed *f, const char *stream)
{
    if (f->failing_streams == 0)
        return;
    pthread_mutex_lock(&f->reporting.lock);
    struct feed_trouble *t = row_find(f, stream);
    const bool has_failed = t != NULL && t->failure[0] != '\0';

    if (has_failed) {
        assert(f->failing_streams > 0);
        f->failing_streams--;
        t->failure[0] = '\0';
        if (t->loss == BOOK_NEVER_LOST)
            row_remove(f, t);
    }
    pthread_mutex_unlock(&f->reporting.lock);
    if (has_failed)
        report_every(feed_log_turn(f->recovery_log_limit), FEED_LOG_NS, REPORT_INFO,
                     "stream_recovered", "%s: %s: the failure is over", f->state.name, stream);
}

void feed_failures_visit(struct feed *f, feed_failure_fn visit, void *arg)
{
    uint32_t visited = 0;

    pthread_mutex_lock(&f->reporting.lock);
    for (size_t at = 0; at < rows(f); at++) {
        if (row_at(f, at)->failure[0] == '\0')
            continue;
        visit(arg, row_at(f, at));
        visited++;
    }
    assert(visited == f->failing_streams);
    pthread_mutex_unlock(&f->reporting.lock);
}

void feed_notice(struct feed *f, const char *format, ...)
{
    const uint64_t now_ns = clock_unix_ns();
    char text[YAML_ERROR_BYTES], notice[FEED_ERROR_BYTES];

    FORMAT_REST(text, sizeof text, format);
    sentence_copy(notice, text);
    f->notices++;
    pthread_mutex_lock(&f->reporting.lock);
    const bool is_new =
        strcmp(f->state.notice, notice) != 0 || f->state.notice_ns + NOTICE_REPEAT_NS < now_ns;

    if (is_new) {
        strcpy(f->state.notice, notice);
        f->state.notice_ns = now_ns;
    }
    pthread_mutex_unlock(&f->reporting.lock);
    if (is_new)
        report_every(feed_log_turn(f->notice_log_limit), FEED_LOG_NS, REPORT_WARN, "feed_notice",
                     "%s: %s", f->state.name, text);
}

/* --- books that have lost an event ---------------------------------------------------------- */

void feed_loss_note(struct feed *f, const char *stream, uint64_t position)
{
    pthread_mutex_lock(&f->reporting.lock);
    struct feed_trouble *t = stream != NULL ? row_get(f, stream) : NULL;
    const uint64_t renewed_end = MAX(f->renewed_end, t != NULL ? t->renewed_end : 0);

    if (position <= renewed_end) { /* a snapshot follows the loss in the spool, or is on its way */
        f->doubt_end = MAX(f->doubt_end, renewed_end);
    } else {
        if (t != NULL)
            t->loss = BOOK_LOST;
        else
            f->has_lost_all = true;
        f->has_loss = true;
    }
    pthread_mutex_unlock(&f->reporting.lock);
}

bool feed_loss_take(struct feed *f)
{
    f->take++;
    if (!f->has_loss)
        return false;
    const uint64_t end = f->spool.end + f->batch.bytes;

    pthread_mutex_lock(&f->reporting.lock);
    for (size_t at = 0; at < rows(f); at++) {
        struct feed_trouble *t = row_at(f, at);

        if (t->loss != BOOK_LOST)
            continue;
        t->loss = BOOK_RENEWED;
        t->renewed_end = end;
        t->take = f->take;
    }
    if (f->has_lost_all) {
        f->renewed_end = end;
        f->take_of_all = f->take;
    }
    f->doubt_end = end;
    f->has_lost_all = false;
    f->has_loss = false;
    pthread_mutex_unlock(&f->reporting.lock);
    return true;
}

bool feed_stream_has_loss(struct feed *f, const char *stream)
{
    assert(f->take > 0);
    pthread_mutex_lock(&f->reporting.lock);
    const struct feed_trouble *t = row_find(f, stream);
    const bool has_loss = f->take_of_all == f->take || (t != NULL && t->take == f->take);

    pthread_mutex_unlock(&f->reporting.lock);
    return has_loss;
}
