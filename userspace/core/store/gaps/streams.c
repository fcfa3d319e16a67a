/*
 * streams.c - keeps the coverage of streams, and the last state of each collector's feeds.
 */
#include "store/gaps/streams.h"

#include <pb_decode.h>
#include <pb_encode.h>
#include <stdio.h>
#include <sys/param.h>

#include "store/gaps/missing.h"
#include "store/gaps/runs.h"
#include "store/gaps/stream_name.h"
#include "store/gaps/untracked.h"

#define REFRESH_NS     (10 * NS_PER_S) /* of a state in which only figures change */
#define BEAT_NS        NS_PER_S        /* of a book, and of a feed that repeats ranges */
#define CONNECTING_NS  (10 * NS_PER_S)
#define MARKER_STEP_MS 60000u /* a marker grows in such steps, so that it needs few entries */
#define GLOBAL_MARKERS 2u     /* stand for every source, and always have room */

static void note_untracked(struct cluster_gaps *g, const char *name, uint64_t now_ns)
{
    g->counts.streams_untracked++;
    g->counts.untracked_ns = now_ns;
    strcpy(g->counts.untracked_name, name);
}

/* --- streams ---------------------------------------------------------------------------------- */

static sluice_v1_GapUnit unit_of(const sluice_v1_FeedRange *r)
{
    return r->is_time ? sluice_v1_GapUnit_MILLISECONDS : sluice_v1_GapUnit_NUMBERS;
}

/* A book's gaps are compared with its events, for which milliseconds are too coarse. */
static bool has_event_times(const sluice_v1_FeedRange *r)
{
    return !r->is_time || (r->to_ns != 0 && runs_is_channel(r->stream, "/books"));
}

static struct block_range range_of(const sluice_v1_FeedRange *r, uint64_t now_ns)
{
    const uint64_t from_ns = has_event_times(r) ? r->from_ns : r->first * NS_PER_MS;
    const uint64_t to_ns = has_event_times(r) ? r->to_ns : (r->last + 1) * NS_PER_MS;

    return (struct block_range){ r->first, r->last, MIN(from_ns ?: to_ns, to_ns ?: from_ns),
                                 MAX(from_ns, to_ns), .received_ns = now_ns };
}

/* Makes the stream reach over a range that was lost. */
static void stretch(struct cluster_gaps *g, sluice_v1_ProducerRun *run, const struct block_range *r,
                    uint64_t now_ns)
{
    if (r->last > run->highest) {
        runs_add_gap(g, run, run->highest, r->last + 1, run->latest_ns ?: run->began_ns,
                     r->latest_ns ?: now_ns, now_ns);
        run->highest = r->last;
        run->latest_ns = MAX(run->latest_ns, r->latest_ns);
    }
    if (r->first < run->lowest) {
        runs_add_gap(g, run, r->first - 1, run->lowest, r->earliest_ns ?: now_ns,
                     run->earliest_ns ?: run->began_ns, now_ns);
        run->lowest = r->first;
        run->earliest_ns = r->earliest_ns ?: run->earliest_ns;
    }
    run->heard_ns = now_ns;
}

/* Corrects the time of a stream's lowest number before a lower range opens a gap up to that time. A
 * stream that began with a missing range has only a lower bound there, which is 1 if unknown. The
 * gap would then end before its own events, and those would look like a broker's rollback. */
static void correct_earliest(const struct cluster_gaps *g, sluice_v1_ProducerRun *run,
                             const struct block_range *r)
{
    const uint32_t at = missing_find(g, run->id, run->lowest);

    if (missing_is_at(g, at, run->id, run->lowest))
        run->earliest_ns = g->gap[at].to_ns;
    else if (run->earliest_ns == 1 || run->earliest_ns < r->earliest_ns)
        run->earliest_ns = run->latest_ns;
}

/* Adds the range to its stream. If that is new, the caller has made room. */
static void add_range(struct cluster_gaps *g, const sluice_v1_FeedRange *r, uint64_t now_ns)
{
    const struct block_range range = range_of(r, now_ns);
    const uint32_t at = runs_find(g, r->stream);
    sluice_v1_ProducerRun run = { .unit = unit_of(r),
                                  .lowest = r->first,
                                  .highest = r->last,
                                  .received = r->is_missing ? 0 : r->last - r->first + 1,
                                  .earliest_ns = range.earliest_ns,
                                  .latest_ns = range.latest_ns,
                                  .began_ns = now_ns,
                                  .heard_ns = now_ns };

    if (runs_is_stream(g, at, r->stream) && !r->is_time && !r->only_closes &&
        r->first < g->run[at].lowest)
        correct_earliest(g, &g->run[at], &range);
    if (!runs_is_stream(g, at, r->stream)) {
        strcpy(run.producer, r->stream);
        run.id = ++g->counts.runs;
        runs_insert(g, at, &run);
        if (r->is_missing)
            runs_add_gap(g, &run, r->first - 1, r->last + 1, range.earliest_ns ?: now_ns,
                         range.latest_ns ?: now_ns, now_ns);
    } else if (r->is_missing) {
        stretch(g, &g->run[at], &range, now_ns);
    } else if (r->only_closes) {
        g->run[at].received += missing_fill(g, &g->run[at], &range, now_ns);
    } else {
        (void)runs_extend(g, &g->run[at], &range, now_ns);
    }
}

static const sluice_v1_ProducerRun *find_stream(const struct cluster_gaps *g, const char *name)
{
    const uint32_t at = runs_find(g, name);

    return runs_is_stream(g, at, name) ? &g->run[at] : NULL;
}

/* --- a full table ----------------------------------------------------------------------------- */

/* A range for the marker of a stream or a source. It is for the marker of all sources if the name
 * is empty, or if the source's own marker has no room. */
static sluice_v1_FeedRange marker_range(const struct cluster_gaps *g, const char *name,
                                        const char *ending, uint64_t from_ns, uint64_t to_ns)
{
    sluice_v1_FeedRange r = {
        .is_time = true,
        .first = MIN(from_ns, to_ns) / NS_PER_MS / MARKER_STEP_MS * MARKER_STEP_MS,
        .last = (to_ns / NS_PER_MS / MARKER_STEP_MS + 1) * MARKER_STEP_MS - 1,
    };
    const int bytes =
        snprintf(r.stream, sizeof r.stream, "%.*s/%s", (int)strcspn(name, "/"), name, ending);

    assert(g->is_wide);
    if (name[0] == '\0' || bytes >= (int)sizeof r.stream ||
        (find_stream(g, r.stream) == NULL &&
         g->counts.streams >= CLUSTER_STREAMS_MAX + CLUSTER_MARKERS_MAX - GLOBAL_MARKERS))
        strcpy(r.stream, ending);
    return r;
}

/* Records a gap for a time in which reports have found no room. The gap continues the marker's
 * previous one, unless a day has passed since. */
static void mark_refused(struct cluster_gaps *g, const char *name, uint64_t from_ns, uint64_t to_ns,
                         uint64_t now_ns)
{
    sluice_v1_FeedRange r = marker_range(g, name, MARKER_REFUSED, from_ns, to_ns);
    const sluice_v1_ProducerRun *marker = find_stream(g, r.stream);

    if (marker != NULL && marker->heard_ns + STREAMS_IDLE_NS < now_ns &&
        marker->highest + 1 < r.first) {
        sluice_v1_FeedRange pause = r;

        pause.first = marker->highest + 1;
        pause.last = r.first - 1;
        add_range(g, &pause, now_ns);
    }
    r.is_missing = true;
    add_range(g, &r, now_ns);
}

/* Keeps the books of a displaced stream doubtful from the time at which the stream has stopped. */
static void mark_displaced(struct cluster_gaps *g, const sluice_v1_ProducerRun *stream,
                           uint64_t now_ns)
{
    sluice_v1_FeedRange r =
        marker_range(g, stream->producer, MARKER_DISPLACED, stream->latest_ns, stream->heard_ns);
    const sluice_v1_ProducerRun *marker = find_stream(g, r.stream);

    if (marker != NULL) {
        r.first = MIN(r.first, marker->lowest);
        r.last = MAX(r.last, marker->highest);
    }
    add_range(g, &r, now_ns);
}

bool streams_is_spare(const struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                      uint64_t now_ns)
{
    const bool is_removed = run->heard_ns < g->removed_ns;
    const bool is_idle = run->heard_ns + STREAMS_IDLE_NS < now_ns &&
                         !(g->is_wide && untracked_is_marker(run->producer));

    return run->unit != GAPS_BATCHES && (is_removed || is_idle) &&
           !missing_has(g, run->id, 0, UINT64_MAX);
}

/* Returns the place of the spare stream that was heard longest ago, or g->runs. A narrow table
 * takes the first spare stream. The markers of all sources stay. */
static uint32_t find_spare(const struct cluster_gaps *g, uint64_t now_ns)
{
    uint32_t found = g->runs;

    for (uint32_t at = 0; at < g->runs && (g->is_wide || found == g->runs); at++) {
        if ((found == g->runs || g->run[at].heard_ns < g->run[found].heard_ns) &&
            streams_is_spare(g, &g->run[at], now_ns) &&
            !(g->is_wide && g->run[at].producer[0] == '*'))
            found = at;
    }
    return found;
}

/* Tracks a new stream in the place of a spare one. Returns false if there is none. */
static bool displace(struct cluster_gaps *g, const sluice_v1_FeedRange *r, uint64_t now_ns)
{
    const uint32_t at = find_spare(g, now_ns);

    if (at == g->runs)
        return false;
    const sluice_v1_ProducerRun old = g->run[at];
    const bool has_books =
        runs_is_channel(old.producer, "/books") || runs_is_channel(old.producer, "/sessions");

    runs_remove(g, at);
    add_range(g, r, now_ns);
    if (old.heard_ns >= g->removed_ns)
        note_untracked(g, old.producer, now_ns);
    if (g->is_wide && has_books)
        mark_displaced(g, &old, now_ns);
    return true;
}

/* A narrow table has not recorded which streams found no room, nor since when. */
void streams_widen(struct cluster_gaps *g, uint64_t now_ns)
{
    const bool was_unmarked = untracked_is_unmarked(g);
    uint64_t from_ns = now_ns;

    g->is_wide = true;
    if (!was_unmarked)
        return;
    for (uint32_t at = 0; at < g->runs; at++)
        from_ns = MIN(from_ns, g->run[at].began_ns);
    for (uint32_t i = 0; i < g->feeds; i++)
        mark_refused(g, g->feeds < CLUSTER_FEEDS_MAX ? g->feed[i].source : "", from_ns,
                     g->counts.untracked_ns, now_ns);
}

/* --- ranges ----------------------------------------------------------------------------------- */

/* Returns false if the range cannot be tracked. *is_full saves a second search for room. */
static bool cover(struct cluster_gaps *g, const sluice_v1_FeedRange *r, uint64_t now_ns,
                  bool *is_full)
{
    const sluice_v1_ProducerRun *run = find_stream(g, r->stream);

    if (r->stream[0] == '\0' || r->first > r->last || r->last == UINT64_MAX ||
        (r->is_time && r->last >= INT64_MAX / NS_PER_MS) ||
        (run != NULL && run->unit != unit_of(r)) || (g->is_wide && untracked_is_marker(r->stream)))
        return false;
    if (run == NULL && r->only_closes && !r->is_missing)
        return true;
    if (run != NULL || g->counts.streams < cluster_streams_limit(g)) {
        add_range(g, r, now_ns);
        return true;
    }
    *is_full = *is_full || !displace(g, r, now_ns);
    if (*is_full && g->is_wide)
        mark_refused(g, stream_name_has_any_source(r->stream) ? "" : r->stream,
                     range_of(r, now_ns).earliest_ns ?: now_ns, now_ns, now_ns);
    return !*is_full;
}

/* Marks all gaps of a stream of numbers as ones that its collector cannot fetch. */
static void mark_final(struct cluster_gaps *g, const char *stream)
{
    const uint32_t at = runs_find(g, stream);

    if (!runs_is_stream(g, at, stream) || g->run[at].unit != sluice_v1_GapUnit_NUMBERS)
        return;
    const uint64_t id = g->run[at].id;

    for (uint32_t i = missing_find(g, id, 0); missing_is_at(g, i, id, UINT64_MAX); i++)
        g->gap[i].is_final = true;
}

/* follows_news: an earlier range of the report may open the gap that this one closes. */
static bool is_news(const struct cluster_gaps *g, const sluice_v1_FeedRange *r, bool follows_news,
                    uint64_t now_ns)
{
    const uint32_t at = runs_find(g, r->stream);
    const sluice_v1_ProducerRun *run = &g->run[at];
    const bool counts_outside = !r->only_closes || r->is_missing || follows_news;

    if (!runs_is_stream(g, at, r->stream) || run->unit != unit_of(r) || r->first > r->last)
        return counts_outside;
    return missing_has(g, run->id, r->first, r->last) ||
           (!r->only_closes && runs_is_channel(r->stream, "/books") &&
            run->heard_ns + BEAT_NS <= now_ns) ||
           (counts_outside && (r->first < run->lowest || r->last > run->highest));
}

/* Returns the number of pages. */
static uint32_t list_page(const struct cluster_gaps *g, const char *source, uint64_t page,
                          sluice_v1_FeedAnswer *ret)
{
    const uint32_t room = sizeof ret->gaps / sizeof ret->gaps[0];
    const size_t bytes = strlen(source);
    uint32_t n = 0;

    ret->gaps_count = 0;
    for (const sluice_v1_ProducerRun *run = g->run + runs_find(g, source);
         run < g->run + g->runs && strncmp(run->producer, source, bytes) == 0; run++) {
        if (run->unit != sluice_v1_GapUnit_NUMBERS || run->producer[bytes] != '/')
            continue;
        for (uint32_t at = missing_find(g, run->id, 0); missing_is_at(g, at, run->id, UINT64_MAX);
             at++) {
            const sluice_v1_Gap *gap = &g->gap[at];

            if (!gap->is_open || n++ / room != page)
                continue;
            ret->gaps[ret->gaps_count] = (sluice_v1_FeedRange){
                .first = gap->first, .last = gap->last, .from_ns = gap->from_ns, .to_ns = gap->to_ns
            };
            strcpy(ret->gaps[ret->gaps_count++].stream, run->producer);
        }
    }
    return howmany(n, room);
}

void streams_gaps(const struct cluster_gaps *g, const char *source, uint64_t turn,
                  sluice_v1_FeedAnswer *ret)
{
    const uint32_t pages = list_page(g, source, 0, ret);

    if (pages > 1)
        (void)list_page(g, source, turn % pages, ret);
}

/* --- feeds ------------------------------------------------------------------------------------ */

static uint32_t find_feed(const struct cluster_gaps *g, const sluice_v1_FeedReport *r)
{
    const sluice_v1_CollectedFeed *f = g->feed;

    while (f < g->feed + g->feeds &&
           (strcmp(f->source, r->source) != 0 || strcmp(f->state.name, r->state.name) != 0 ||
            strcmp(f->state.collector, r->state.collector) != 0))
        f++;
    return (uint32_t)(f - g->feed);
}

bool streams_feed_is_spare(const sluice_v1_CollectedFeed *f, uint64_t now_ns)
{
    return f->state.has_ended || f->heard_ns + STREAMS_IDLE_NS < now_ns;
}

/* In a full table. Returns CLUSTER_FEEDS_MAX if every row is needed. */
static uint32_t find_spare_feed(const struct cluster_gaps *g, uint64_t now_ns)
{
    uint32_t at = 0;

    while (at < CLUSTER_FEEDS_MAX && !streams_feed_is_spare(&g->feed[at], now_ns))
        at++;
    return at;
}

static void note_feed(struct cluster_gaps *g, const sluice_v1_FeedReport *r, uint64_t now_ns)
{
    sluice_v1_CollectedFeed *f = g->feed + find_feed(g, r), *end = g->feed + CLUSTER_FEEDS_MAX;
    uint64_t changed_ns = now_ns;

    if (f == end) {
        f = g->feed + find_spare_feed(g, now_ns);
        if (f == end || !f->state.has_ended)
            note_untracked(g, f == end ? r->state.name : f->state.name, now_ns);
        if (f == end)
            return;
    } else if (f == g->feed + g->feeds) {
        g->feeds++;
    } else if (f->state.is_connected == r->state.is_connected && !f->state.has_ended) {
        changed_ns = f->changed_ns;
    }
    *f = (sluice_v1_CollectedFeed){
        .has_state = true, .state = r->state, .heard_ns = now_ns, .changed_ns = changed_ns
    };
    strcpy(f->source, r->source);
}

static bool is_silent(const sluice_v1_FeedState *s)
{
    return s->silent_ms_max != 0 && s->silent_ms > s->silent_ms_max;
}

enum feed_condition streams_condition(const sluice_v1_CollectedFeed *f, uint64_t now_ns)
{
    if (f->state.has_ended)
        return FEED_ENDED;
    if (f->heard_ns + STREAMS_UNHEARD_NS < now_ns)
        return FEED_UNHEARD;
    if (f->state.is_connected)
        return is_silent(&f->state) ? FEED_SILENT : FEED_LIVE;
    return is_silent(&f->state) || f->changed_ns + CONNECTING_NS < now_ns ? FEED_DISCONNECTED
                                                                          : FEED_CONNECTING;
}

const char *streams_condition_name(enum feed_condition c)
{
    static const char *const name[] = { "live",   "connecting", "disconnected",
                                        "silent", "unheard",    "ended" };

    return name[c];
}

uint32_t streams_failing(const sluice_v1_CollectedFeed *f)
{
    return f->state.has_ended ? 0 : f->state.failing_streams;
}

/* --- reports ---------------------------------------------------------------------------------- */

bool streams_keep_news(const struct cluster_gaps *g, sluice_v1_FeedReport *report, uint64_t now_ns)
{
    const sluice_v1_CollectedFeed *f = g->feed + find_feed(g, report);
    const sluice_v1_FeedState *s = &report->state;
    const uint64_t refresh_ns = report->ranges_count > 0 ? BEAT_NS : REFRESH_NS;
    pb_size_t kept = 0;

    for (pb_size_t i = 0; i < report->ranges_count; i++) {
        sluice_v1_FeedRange *r = &report->ranges[i];

        if (!has_event_times(r))
            r->from_ns = r->to_ns = 0;
        if (is_news(g, r, kept > 0, now_ns))
            report->ranges[kept++] = *r;
    }
    report->ranges_count = kept;
    if (kept > 0 || s->name[0] == '\0')
        return kept > 0;
    if (f == g->feed + CLUSTER_FEEDS_MAX && find_spare_feed(g, now_ns) == CLUSTER_FEEDS_MAX)
        return now_ns - g->counts.untracked_ns >= REFRESH_NS;
    return f == g->feed + g->feeds || now_ns - f->heard_ns >= refresh_ns || s->has_ended ||
           f->state.has_ended || s->is_connected != f->state.is_connected ||
           s->reconnects != f->state.reconnects || s->error_ns != f->state.error_ns ||
           is_silent(s) != is_silent(&f->state) || s->notice_ns != f->state.notice_ns ||
           s->failing_streams != f->state.failing_streams ||
           strcmp(s->failure, f->state.failure) != 0;
}

size_t streams_entry(const sluice_v1_FeedReport *report, size_t bytes, struct gaps_entry *entry)
{
    const size_t at = bytes ?: sizeof entry->head;
    pb_ostream_t out = pb_ostream_from_buffer((uint8_t *)entry + at, sizeof *entry - at);

    static_assert(sluice_v1_FeedReport_size + 2 <= sizeof entry->range, "wire.options");
    entry->head = (struct gaps_head){ .version = GAPS_VERSION, .kind = GAPS_REPORT };
    if (!pb_encode_ex(&out, sluice_v1_FeedReport_fields, report, PB_ENCODE_DELIMITED))
        return 0;
    return at + out.bytes_written;
}

void streams_apply(struct cluster_gaps *g, const struct gaps_head *head, size_t bytes,
                   uint64_t now_ns)
{
    pb_istream_t in = pb_istream_from_buffer((const uint8_t *)(head + 1), bytes - sizeof *head);
    sluice_v1_FeedReport report;
    bool is_full = false;

    while (pb_decode_ex(&in, sluice_v1_FeedReport_fields, &report, PB_DECODE_DELIMITED)) {
        for (pb_size_t i = 0; i < report.ranges_count; i++) {
            if (!cover(g, &report.ranges[i], now_ns, &is_full))
                note_untracked(g, report.ranges[i].stream, now_ns);
            else if (report.has_final_gaps && !report.ranges[i].is_time)
                mark_final(g, report.ranges[i].stream);
        }
        if (head->kind == GAPS_REPORT && report.state.name[0] != '\0')
            note_feed(g, &report, now_ns);
    }
}

void streams_forget(struct cluster_gaps *g, const char *name)
{
    const uint32_t at = runs_find(g, name);
    uint32_t kept = 0;

    if (runs_is_stream(g, at, name) && !missing_has(g, g->run[at].id, 0, UINT64_MAX))
        runs_remove(g, at);
    for (uint32_t i = 0; i < g->feeds; i++) {
        if (strcmp(g->feed[i].state.collector, name) != 0)
            g->feed[kept++] = g->feed[i];
    }
    g->feeds = kept;
}
