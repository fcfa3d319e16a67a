/*
 * feed.c - see feed.h: gathers the reader's events and ranges, and appends them to the spool.
 */
#include "collect/feed_run.h"

#include <sys/param.h>

#include "base/file.h"
#include "base/format_rest.h"
#include "base/text_fault.h"
#include "base/utf8.h"
#include "client/format.h"
#include "import/mapping/mapping_set.h"

#define BATCH_BYTES     (32u << 10)
#define PIECE_BYTES_MAX (SPOOL_RECORD_BYTES_MAX / 4) /* of an event, or of a run of ranges */
#define DESCRIPTORS_MAX 512u
#define BACK_OFF_MS_MIN 125u /* it doubles eight times */
#define ROOM_WAIT_MS    10
#define STALL_NS        (3 * NS_PER_S)    /* longer than the default of region.wait_ms */
#define STAMP_STEP_NS   (100 * NS_PER_MS) /* arrivals within one step share a stamp */
#define NAMES_AGE_NS    NS_PER_S

const char *feed_source(const struct feed *f) { return f->source; }
const char *feed_name(const struct feed *f) { return f->state.name; }
int feed_folder_fd(const struct feed *f) { return f->spool.dir; }
uint64_t feed_silence_ms(const struct feed *f) { return f->state.silent_ms_max; }
uint64_t feed_added(const struct feed *f) { return f->added + f->ranges; }
uint64_t feed_settled(struct feed *f) { return f->settled; }
bool feed_is_behind(struct feed *f) { return spool_bytes(&f->spool) > f->spool.bytes_max / 2; }

const struct mapping *feed_mapping(struct feed *f, const char *name, char error[YAML_ERROR_BYTES])
{
    const char *ready = mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, name);
    char text[MAPPING_TEXT_BYTES_MAX + 1];
    const ssize_t n = ready ? (ssize_t)strlen(ready) : file_load(AT_FDCWD, name, text, sizeof text);
    struct mapping *m = NULL;

    if (n < 0)
        text_refuse(error, YAML_ERROR_BYTES, "%s is no ready format, and no mapping's file: %s",
                    name, strerror((int)-n));
    if (n < 0 || mapping_compile(&m, name, ready ?: text, (size_t)n, error) < 0)
        return NULL;
    buffer_put(&f->mappings, &m, sizeof(struct mapping *));
    return m;
}

/* Returns false if the reader cannot wait for the cluster. If it stops meanwhile, no further event
 * ever settles, so the other side keeps them. */
static bool cluster_await(struct feed *f)
{
    if (!f->kind->can_wait)
        return false;
    f->is_abandoned = f->is_stopping;
    (void)poll(&(struct pollfd){ f->stop_fd, POLLIN, 0 }, 1, ROOM_WAIT_MS);
    if (f->kind->watch != NULL)
        f->kind->watch(f->reader);
    return !f->is_abandoned;
}

/* Waits a moment for room in the spool, which has been full since full_ns. Returns false if the
 * batch has to be dropped. A burst only slows a connection down while the cluster takes events. In
 * an outage the reader goes on, because an exchange would close the connection. */
static bool room_await(struct feed *f, uint64_t full_ns)
{
    const uint64_t taken_ns = f->taken_ns;

    if (f->kind->can_wait)
        return cluster_await(f);
    if (!f->kind->can_slow_down || f->batch.failed || f->misses_cluster || f->is_stopping ||
        clock_monotonic_ns() >= MAX(full_ns, taken_ns) + STALL_NS)
        return false;
    (void)poll(&(struct pollfd){ f->stop_fd, POLLIN, 0 }, 1, ROOM_WAIT_MS);
    return true;
}

/* The names of types come only with a new connection. Returns true if it has begun one. */
static bool names_renew(struct feed *f)
{
    struct sluice_options o = f->options;

    if (!f->kind->can_wait || clock_monotonic_ns() < f->names_ns + NAMES_AGE_NS)
        return false;
    o.on_state = NULL;
    sluice_close(f->names);
    f->names = NULL;
    f->names_ns = clock_monotonic_ns();
    return sluice_open_for_format(&f->names, &o, NULL) == 0;
}

static int type_of(void *feed, const char *name)
{
    struct feed *f = feed;
    bool may_ask = true;
    int type;

    if (f->options.arg == NULL) /* the keys are being checked */
        return -ENOENT;
    do {
        pthread_mutex_lock(&f->client_lock);
        type = sluice_type(f->names ?: f->client, name);
        const bool is_unsure =
            type == -ENOENT && f->kind->can_wait && client_types_may_be_old(f->names ?: f->client);

        pthread_mutex_unlock(&f->client_lock);
        const bool is_refused = type == -ENOTCONN && f->names && sluice_failed(f->names) < 0;
        const bool has_asked =
            (is_refused || is_unsure || (type == -ENOENT && may_ask)) && names_renew(f);

        if (has_asked || is_unsure)
            type = -ENOTCONN;
        may_ask = false;
    } while (type == -ENOTCONN && cluster_await(f));
    f->added += f->is_abandoned; /* or the message would pass for an unreadable one */
    return type;
}

struct mapping_context feed_mapping_context(struct feed *f)
{
    return (struct mapping_context){
        .source = f->source, .now_ns = clock_unix_ns(), .type_of = type_of, .type_arg = f
    };
}

/* Spools the ranges that were dropped, so that a stream's beginning and end get their gaps, too. */
static bool drops_note(struct feed *f)
{
    const struct buffer *ranges = &f->dropped.ranges;
    struct buffer b = { 0 };
    bool is_noted;

    item_put(&b, ITEM_LOSS, NULL, 0);
    for (size_t at = 0; at < ranges->bytes && b.bytes < 3 * PIECE_BYTES_MAX;
         at += sizeof(struct feed_range))
        item_put_range(&b, (const void *)(ranges->at + at));
    is_noted = !b.failed && spool_append(&f->spool, b.at, b.bytes, true) == 0;
    f->dropped_noted = ranges->bytes;
    buffer_fini(&b);
    feed_wake(&f->sending, NULL);
    return is_noted;
}

static void batch_drop(struct feed *f)
{
    struct wire in = wire_init(f->batch.at, f->batch.bytes);

    assert(!f->kind->can_wait); /* a broker keeps its messages, so its feed waits */
    if (!f->is_dropping)
        feed_error(f, "the spool is full, so new events are dropped and become a gap");
    f->is_dropping = true;
    f->lost += f->added - f->flushed;
    coverage_lose(&f->dropped, 0);
    for (struct item i; item_next(&in, &i);)
        if (i.kind == ITEM_RANGE)
            coverage_add(&f->dropped, &i);
    if (f->dropped.ranges.bytes > f->dropped_noted * 3 / 2) /* in case this process is killed */
        (void)drops_note(f);
}

static void batch_flush(struct feed *f)
{
    int rc = -ENOSPC;

    assert(f->flushed <= f->added && f->batch.bytes <= SPOOL_RECORD_BYTES_MAX);
    assert(f->is_dropping || f->dropped.ranges.bytes == 0);
    /* If each free byte were used at once, one gap would become thousands. */
    if (f->is_dropping && spool_bytes(&f->spool) <= f->spool.bytes_max / 4 * 3 && drops_note(f)) {
        coverage_fini(&f->dropped);
        f->dropped_noted = 0;
        f->is_dropping = false;
        feed_loss_note(f, NULL, UINT64_MAX);
    }
    if (f->batch.bytes == 0 && !f->batch.failed)
        return;
    if (f->added > f->flushed)
        f->heard_ns = clock_monotonic_ns();
    for (uint64_t full_ns = 0; !f->is_dropping && !f->is_abandoned;) {
        rc = f->batch.failed ? rc : spool_append(&f->spool, f->batch.at, f->batch.bytes, false);
        if (rc == 0)
            break;
        full_ns = full_ns ?: clock_monotonic_ns();
        if (!room_await(f, full_ns))
            break;
    }
    if (rc == 0)
        feed_wake(&f->sending, NULL);
    else if (!f->is_abandoned)
        batch_drop(f);
    f->flushed = f->added;
    buffer_reset(&f->batch);
}

static void stamp_put(struct feed *f)
{
    f->stamp_ns = f->arrival_ns ?: clock_unix_ns();
    item_put(&f->batch, ITEM_STAMP, &f->stamp_ns, sizeof f->stamp_ns);
}

static struct buffer *batch_with_room(struct feed *f, size_t bytes_max)
{
    if (f->batch.bytes >= bytes_max)
        batch_flush(f);
    if (f->batch.bytes == 0) {
        stamp_put(f);
        if (!f->is_in_message)
            item_put(&f->batch, ITEM_BEGIN, NULL, 0);
    }
    return &f->batch;
}

void feed_arrival(struct feed *f, uint64_t unix_ns)
{
    assert(f->kind->can_wait);
    f->arrival_ns = unix_ns;
}

void feed_event(struct feed *f, const uint8_t *event, size_t bytes)
{
    /* A start within a message leaves a gap, so only a huge one is cut into records. */
    struct buffer *batch = batch_with_room(f, f->is_in_message ? PIECE_BYTES_MAX : BATCH_BYTES);

    if (f->arrival_ns != 0 && f->arrival_ns / STAMP_STEP_NS != f->stamp_ns / STAMP_STEP_NS)
        stamp_put(f);
    /* No node takes a piece of that length, so the cut one is refused like the whole. */
    item_put(batch, ITEM_EVENT, event, MIN(bytes, PIECE_BYTES_MAX));
    f->is_in_message = true;
    f->added++;
}

void feed_cover(struct feed *f, const struct feed_range *range)
{
    if (f->batch.bytes > 0 && !f->is_in_message && coverage_join(&f->range, range)) {
        assert(f->batch.failed || f->range_at < f->batch.bytes);
        f->batch.bytes = f->range_at;
    } else {
        f->is_in_message |= f->batch.bytes > 0;
        f->range_at = batch_with_room(f, PIECE_BYTES_MAX)->bytes;
        f->range = *range;
        f->ranges++;
    }
    if (range->only_closes)
        f->late_end = f->spool.end + 1;
    item_put_range(&f->batch, &f->range);
    f->is_in_message = false;
}

void feed_hurry(struct feed *f)
{
    pthread_mutex_lock(&f->sending.lock);
    const uint64_t stored = f->progress.items;

    pthread_mutex_unlock(&f->sending.lock);
    if (stored != f->hurried)
        feed_wake(&f->reporting, &f->is_report_due);
    f->hurried = stored;
}

bool feed_gaps_take(struct feed *f, struct feed_gaps *ret)
{
    pthread_mutex_lock(&f->reporting.lock);
    const bool has_gaps = f->has_gaps;

    if (has_gaps)
        *ret = f->gaps;
    f->has_gaps = false;
    pthread_mutex_unlock(&f->reporting.lock);
    return has_gaps;
}

int feed_wait(struct feed *f, struct pollfd *fd, unsigned n, uint64_t until_ns)
{
    struct pollfd all[DESCRIPTORS_MAX + 1];
    int ready;

    assert(n <= DESCRIPTORS_MAX);
    all[0] = (struct pollfd){ f->stop_fd, POLLIN, 0 };
    for (unsigned i = 0; i < n; i++)
        all[i + 1] = (struct pollfd){ fd[i].fd, fd[i].events, 0 };
    do {
        batch_flush(f);
        const uint64_t now_ns = clock_monotonic_ns(), left_ns = MAX(until_ns, now_ns) - now_ns;
        const struct timespec wait = clock_timespec(MIN(left_ns, NS_PER_S));

        ready = ppoll(all, n + 1, &wait, NULL);
    } while (ready <= 0 && clock_monotonic_ns() < until_ns);
    for (unsigned i = 0; i < n; i++)
        fd[i].revents = all[i + 1].revents;
    return f->is_stopping ? -ECANCELED : MAX(ready, 0);
}

int feed_back_off(struct feed *f, unsigned failures, uint64_t ms_min)
{
    const uint32_t half_ms = (BACK_OFF_MS_MIN << MIN(failures, 8)) / 2;
    const uint64_t ms = half_ms + arc4random_uniform(half_ms);

    return feed_wait(f, NULL, 0, clock_monotonic_ns() + MAX(ms, ms_min) * NS_PER_MS);
}

void feed_connected(struct feed *f, bool is_connected)
{
    const bool is_new = is_connected && !f->state.is_connected;

    pthread_mutex_lock(&f->reporting.lock);
    f->state.reconnects += is_new && f->was_connected;
    f->state.is_connected = is_connected;
    pthread_mutex_unlock(&f->reporting.lock);
    f->was_connected |= is_connected;
    if (is_new)
        report_info("feed_connected", "%s: the feed is connected", f->state.name);
}

/* The other threads of the feed call it, too. */
void feed_error(struct feed *f, const char *format, ...)
{
    char text[YAML_ERROR_BYTES];

    FORMAT_REST(text, sizeof text, format);
    utf8_make_plain(text);
    pthread_mutex_lock(&f->reporting.lock);
    const bool is_repeated = strncmp(f->state.error, text, FEED_ERROR_BYTES - 1) == 0;

    if (!f->has_failed) { /* the reason for that stays */
        snprintf(f->state.error, FEED_ERROR_BYTES, "%.*s", (int)FEED_ERROR_BYTES - 1, text);
        utf8_end_whole(f->state.error);
        f->state.error_ns = clock_unix_ns();
    }
    pthread_mutex_unlock(&f->reporting.lock);
    report_every(is_repeated ? f->log_limit : feed_log_turn(f->log_limit), FEED_LOG_NS, REPORT_WARN,
                 "feed_error", "%s: %s", f->state.name, text);
}

void feed_lose(struct feed *f, const char *format, ...)
{
    char text[YAML_ERROR_BYTES];

    FORMAT_REST(text, sizeof text, format);
    f->lost++;
    feed_error(f, "%s", text);
}

void feed_read(void *feed)
{
    struct feed *f = feed;

    f->has_failed = f->kind->run(f->reader) < 0 && !f->is_stopping;
    if (f->has_failed)
        report_error("feed_failed", "%s has failed: %s", f->state.name, feed_state_now(f).error);
    batch_flush(f);
    if (f->is_dropping)
        (void)drops_note(f);
    feed_connected(f, false);
    f->has_read_all = true;
    feed_wake(&f->reporting, &f->is_report_due);
    (void)eventfd_write(f->ended_fd, 1);
}
