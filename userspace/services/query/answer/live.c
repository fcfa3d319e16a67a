/*
 * live.c - keeps a query within the committed log while that changes, and carries its place and its
 * limits from one slice to the next; see live.h.
 */
#include "query/answer/live.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#include "base/clock.h"
#include "cluster/cluster.h"
#include "net/heartbeat.h"
#include "query/answer/coverage.h"
#include "query/bars/overlaps.h"
#include "query/follow/position.h"
#include "query/market/market.h"
#include "store/dedupe/archived.h"
#include "store/gaps/list.h"

#define QUERY_WAIT_MS_MAX 1000u
#define LAG_LOOK_NS       (20 * NS_PER_MS)
#define SHORT_EVENTS_MAX  10000u /* an answer that may have more is a download */
#define SMALL_EVENTS_MAX  1000u  /* fit into about one slice */
#define SMALL_QUERY_BYTES (2u << 20)
#define QUERY_BYTES       (6u << 20)
#define SCANS_AHEAD_BYTES (12u << 20)  /* a tight node scans no stripe ahead */
#define NARROW_FIELDS     8            /* the figures above include the vectors of so many */
#define FIELD_BYTES       (256u << 10) /* of each further one in a scan, measured on average */

static void refuse(struct live_query *q, int e, const char *sentence)
{
    q->result = e;
    snprintf(q->error, sizeof q->error, "%s", sentence);
}

bool live_lacks_inherited(const struct record_source *log, uint64_t last)
{
    return log->inherited != NULL && log->inherited(log->arg) > last;
}

static uint64_t lag_ms_of(const struct record_source *log)
{
    return record_source_freshness(log, clock_monotonic_ns()).lag_ms;
}

static bool is_stale(uint64_t lag_ms) { return lag_ms >= HEARTBEAT_STALE_MS; }

/* The time up to which a node has to know the log for this query. The last seconds do not count. */
static uint64_t needed_ns(const sluice_v1_QueryRequest *r, uint64_t now_ns)
{
    return MIN(MIN(r->to_ns ?: UINT64_MAX, r->as_of_ns ?: UINT64_MAX),
               now_ns - HEARTBEAT_STALE_MS * NS_PER_MS);
}

/* Does the query end within the log up to `last`, or before the node fell behind? */
static bool is_within_lag(const struct live_query *q, uint64_t last)
{
    const sluice_v1_QueryRequest *r = &q->request;
    const uint64_t now_ns = clock_unix_ns();

    return (r->as_of_index != 0 && r->as_of_index <= last) ||
           q->lag_ms < (now_ns - needed_ns(r, now_ns)) / NS_PER_MS;
}

/* A later record shows that, too, also if the lag is unknown after a restart. */
static bool knows_range(const struct live_query *q, struct parts *parts)
{
    const uint64_t last = q->end.last_index;
    uint64_t index;

    return is_within_lag(q, last) ||
           (parts_find_time(parts, last, needed_ns(&q->request, clock_unix_ns()), &index) == 0 &&
            index < last);
}

/* Refuses a query that reaches beyond what the node knows, or marks it if it allows that. */
static void check_stale(struct live_query *q, struct parts *parts)
{
    char state[64] = "has not caught up with a leader since its start";

    if (q->request.allows_stale && q->is_unconfirmed) {
        q->is_unconfirmed = false;
        q->end.is_stale = true;
    }
    if (q->has_begun || q->is_unconfirmed || knows_range(q, parts))
        return;
    q->end.is_stale = true;
    if (q->request.allows_stale)
        return;
    if (q->lag_ms != UINT64_MAX)
        snprintf(state, sizeof state, "may be %" PRIu64 " s behind its cluster", q->lag_ms / 1000);
    snprintf(q->error, sizeof q->error,
             "this node %s, so the answer may lack events: ask another node, end the range "
             "earlier, or accept stale data with the option allow-stale",
             state);
    q->result = -EAGAIN;
    q->is_behind = true;
}

static void run(struct live_query *q, const struct record_source *log, struct parts *parts,
                const _Atomic bool *stop, const struct answer_sink *sink, struct query_result *ret)
{
    struct expiry expiry;
    struct answer_from from = { .parts = parts,
                                .expiry = &expiry,
                                .stop = stop,
                                .progress = &q->progress,
                                .history = q->history,
                                .market = &q->market,
                                .bars = &q->bars,
                                .calendars = q->calendars,
                                .gaps = q->gaps,
                                .counts_withdrawn = q->counts_withdrawn && !q->has_begun,
                                .periods = q->periods,
                                .changed = q->has_begun ? NULL : q->changed,
                                .watch = &q->watch,
                                .times = &q->times,
                                .bars_setting = q->bars_setting,
                                .dates = &q->dates,
                                .standing = &q->standing,
                                .overlaps = &q->overlaps,
                                .scans = &q->scans,
                                .coverage = &q->coverage,
                                .hole = &q->hole };

    if (q->end.last_index == 0)
        q->end.last_index = log->last(log->arg);
    from.last = q->end.last_index;
    if (from.last == 0) {
        refuse(q, -EAGAIN,
               "this node has no log open that is known as committed (see sluice status): "
               "ask another");
        return;
    }
    q->is_unconfirmed = live_lacks_inherited(log, from.last) &&
                        (q->request.as_of_index == 0 || q->request.as_of_index >= from.last);
    parts_follow(parts, log->history(log->arg));
    if (q->request.pattern[0] != '\0')
        from.type_name = log->type_names(log->arg);
    log->expiry(log->arg, &expiry);
    if (!q->has_begun)
        q->expiry = expiry;
    expiry.withdrawn = q->withdrawn != NULL ? *q->withdrawn : q->expiry.withdrawn;
    if (!q->request.log_order) { /* a replay is told what has expired in front of it */
        memcpy(expiry.since_ns, q->expiry.since_ns, sizeof expiry.since_ns);
        expiry.since_ns_max = q->expiry.since_ns_max;
    }
    parts_begin(parts, expiry.first);
    check_stale(q, parts);
    if (q->is_behind)
        return;
    q->result = query_answer(&from, &q->request, sink, ret, q->error);
    if (q->result == 0 && ret->bars_to_ns > q->request.to_ns) { /* a date has moved the end */
        query_take_range(&q->request, ret);
        check_stale(q, parts);
    }
    if (q->result < 0 && log->kept(log->arg) > (expiry.first > 0 ? expiry.first : 1))
        refuse(q, -ESTALE,
               "the oldest events of the log were removed while they were read: ask again");
}

/* The next slice only has the rest of the limits. */
static void account(struct live_query *q, const struct query_result *done, uint64_t took_ms)
{
    sluice_v1_QueryRequest *r = &q->request;

    if (!q->has_begun)
        q->cursor = query_cursor_of(r);
    q->has_begun = true;
    q->end.events += done->events;
    q->end.scanned += done->events_read;
    q->end.expired += done->expired;
    q->end.gaps = MAX(q->end.gaps, done->gaps);
    q->end.doubtful_books += done->doubtful_books;
    q->end.has_other_quotes |= done->has_other_quotes;
    q->end.uncovered += done->uncovered;
    q->end.withdrawn += done->withdrawn;
    q->end.has_misfits |= done->has_misfits;
    q->end.withdrawal = done->withdrawal ?: q->end.withdrawal;
    q->end.late = done->late;
    q->end.full = done->full;
    q->end.from_cuts_bar = done->from_cuts_bar;
    q->end.to_cuts_bar = done->to_cuts_bar;
    q->end.bar_warnings = done->bar_warnings;
    q->end.checks_bars = true;
    q->end.knows_as_sent = true;
    q->has_unread_dates = done->has_unread_dates;
    query_take_range(r, done);
    if (done->last.index != 0) {
        q->has_advanced = true;
        r->after_epoch = done->last.epoch;
        r->after_index = done->last.index;
        r->after_slot = done->last.slot;
    }
    if (r->limit > 0 && r->what == sluice_v1_QueryRequest_What_EVENTS) {
        r->limit -= done->events < r->limit ? done->events : r->limit;
        q->limited = r->limit == 0;
    }
    q->more = done->cut && q->result == 0 && !q->limited;
    if (!q->more)
        return;
    q->end.late |= took_ms >= r->timeout_ms;
    q->end.full |= r->scan_max > 0 && done->events_read >= r->scan_max;
    q->more = !q->end.late && !q->end.full;
    if (q->more) {
        r->timeout_ms -= (uint32_t)took_ms;
        r->scan_max -= r->scan_max > 0 ? done->events_read : 0;
    }
}

static bool is_visible(const struct expiry *x, const struct event_out *o)
{
    return expiry_sees_event(x, o->index, o->record_ns, o->event, o->event_bytes) &&
           !withdrawn_has(x->withdrawn, o->index, o->event, o->event_bytes);
}

struct getting {
    struct expiry expiry;
    const struct answer_sink *sink;
};

static int give_archived(void *arg, const struct event_out *event)
{
    const struct getting *g = arg;

    if (!is_visible(&g->expiry, event))
        return -ENOENT;
    return g->sink->event(g->sink->arg, event);
}

static void get_slowly(struct live_query *q, const struct record_source *log, struct parts *parts,
                       const struct answer_sink *sink)
{
    const struct query query = { .to_ns = UINT64_MAX, .last = log->last(log->arg) };
    struct getting g = { .sink = sink };
    struct live_get *get = &q->get;
    const struct tiers_hole *hole;
    struct query_place place;
    int e = 0;

    if (sink->on_cold != NULL)
        sink->on_cold(sink->arg);
    (void)archived_take_hole();
    if (get->at.index == 0)
        e = log->find_archived(log->arg, get->source, get->id, get->id_bytes, &get->at);
    hole = e == -ENOENT ? archived_take_hole() : NULL;
    place = (struct query_place){ get->at.index, get->at.slot,
                                  get->source[0] == '\0' ? get->at.epoch : 0 };
    if (get->source[0] == '\0' && place.epoch == 0) /* no event has that one */
        e = -ENOENT;
    parts_follow(parts, log->history(log->arg));
    log->expiry(log->arg, &g.expiry);
    parts_begin(parts, g.expiry.first);
    if (e == 0)
        e = query.last > 0 ? query_find_event(parts, &query, place, give_archived, &g) : -EAGAIN;
    if (e < 0)
        refuse(q, e, e == -ENOENT ? "there is no such event" : query_sentence(e));
    if (hole != NULL)
        snprintf(q->error, sizeof q->error,
                 "there is no such event, but it may have been in the records %" PRIu64
                 " to %" PRIu64 ", which are lost",
                 hole->first, hole->last);
    q->more = false;
}

uint64_t live_awaited(const struct record_source *log, uint64_t index)
{
    const uint64_t receipted = log->receipted != NULL ? log->receipted(log->arg) : 0;
    const uint64_t wanted = index == 0 ? receipted : index <= receipted ? index : 0;

    return wanted > log->last(log->arg) ? wanted : 0;
}

uint64_t live_awaited_by_get(const struct record_source *log, uint64_t index)
{
    const uint64_t awaited = live_awaited(log, index), last = log->last(log->arg);

    return awaited == 0 && last > 0 && (index == 0 || index > last) && is_stale(lag_ms_of(log))
               ? last + 1
               : awaited;
}

/* A node that has just started may have to wait for an election, and one whose process was paused
 * for the leader's next message. */
void live_query_take_lag(struct live_query *q, const struct record_source *log,
                         const struct answer_sink *sink)
{
    const sluice_v1_QueryRequest *r = &q->request;
    const uint64_t last = log->last(log->arg);

    q->lag_ms = lag_ms_of(log);
    if (is_within_lag(q, last) || r->allows_stale || last == 0 || live_lacks_inherited(log, last))
        return;
    const uint64_t wait_ms_max =
        q->lag_ms == UINT64_MAX ? CLUSTER_RECEIPTED_NS / NS_PER_MS : QUERY_WAIT_MS_MAX;
    const uint64_t until_ns =
        clock_monotonic_ns() + MIN(r->timeout_ms / 2, wait_ms_max) * NS_PER_MS;

    if (sink->on_cold != NULL)
        sink->on_cold(sink->arg);
    while (is_stale(q->lag_ms) && clock_monotonic_ns() < until_ns) {
        nanosleep(&(struct timespec){ .tv_nsec = LAG_LOOK_NS }, NULL);
        q->lag_ms = lag_ms_of(log);
    }
}

/* Returns whether the node has applied that record, which may be 0. */
static bool await_record(const struct record_source *log, uint64_t index, uint64_t timeout_ns,
                         const struct answer_sink *sink)
{
    if (index == 0)
        return true;
    if (sink->on_cold != NULL)
        sink->on_cold(sink->arg);
    return log->wait_receipted(log->arg, index, timeout_ns) == 0;
}

void live_query_check_after(struct live_query *q, const struct record_source *log)
{
    struct follow_fault warning;

    q->cursor.log_epoch = q->log_epoch;
    if (query_cursor_is_in_doubt(log, &q->cursor, &warning)) {
        snprintf(q->end.warning, sizeof q->end.warning, "%s", warning.message);
        q->resume = warning.resume;
    }
    q->cursor = (struct query_cursor){ 0 };
}

uint64_t live_query_next_epoch(const struct live_query *q, const struct record_source *log)
{
    const struct query_cursor next = query_cursor_of(&q->request);
    struct ingestion_id last = { 0 };
    struct follow_fault warning;

    if (query_cursor_is_in_doubt(log, &next, &warning))
        (void)position_of_record(log, q->end.last_index, &last);
    return log->history(log->arg) == q->history ? last.epoch : 0;
}

void live_query_slice(struct live_query *q, const struct record_source *log, struct parts *parts,
                      const _Atomic bool *stop, const struct answer_sink *sink)
{
    struct query_result done = { 0 };
    uint64_t start_ns;

    if (q->is_get) {
        const bool has_receipted = await_record(log, q->get.awaited, CLUSTER_RECEIPTED_NS, sink);

        get_slowly(q, log, parts, sink);
        if (q->result == -ENOENT && !has_receipted)
            refuse(q, -EAGAIN,
                   live_awaited(log, q->get.at.index) != 0
                       ? LIVE_BEHIND
                       : "this node is behind its cluster, and does not have the event: ask "
                         "another node");
        return;
    }
    if (q->end.last_index == 0) {
        /* A query waits only briefly. A node that stays a little behind answers with what it has,
         * and the answer tells its lag. One that has just started may wait for an election. */
        const uint64_t wait_ms_max = live_lacks_inherited(log, log->last(log->arg))
                                         ? CLUSTER_RECEIPTED_NS / NS_PER_MS
                                         : QUERY_WAIT_MS_MAX;
        const uint64_t wait_ms = MIN(q->request.timeout_ms / 2, wait_ms_max);

        (void)await_record(log, live_awaited(log, 0), wait_ms * NS_PER_MS, sink);
        live_query_take_lag(q, log, sink);
        q->history = log->history(log->arg);
    }
    start_ns = clock_monotonic_ns();
    if (log->history(log->arg) == q->history)
        run(q, log, parts, stop, sink, &done);
    if (log->history(log->arg) != q->history)
        refuse(q, -ESTALE,
               "a failover or a prune has changed this node's log while it was read: ask again");
    account(q, &done, (clock_monotonic_ns() - start_ns) / NS_PER_MS);
    q->lacks_only_hole = q->result == 0 && !q->more && q->hole != NULL;
    if (q->lacks_only_hole)
        q->result = query_refuse_hole(q->hole, q->error);
}

static bool has_at_most(const struct live_query *q, uint64_t rows)
{
    return q->is_get || q->request.what == sluice_v1_QueryRequest_What_COUNT ||
           (q->request.limit > 0 && q->request.limit <= rows);
}

enum budget_user live_query_user(const struct live_query *q)
{
    return market_can_continue(&q->request) && !has_at_most(q, SHORT_EVENTS_MAX) ? BUDGET_DOWNLOADS
                                                                                 : BUDGET_QUERIES;
}

uint64_t live_query_bytes(const struct live_query *q, uint32_t vector_fields)
{
    const bool scans_ahead = !has_at_most(q, SHORT_EVENTS_MAX) && !budget_is_tight();
    const uint64_t fields = (uint64_t)MAX(__builtin_popcount(vector_fields) - NARROW_FIELDS, 0);
    const unsigned types = q->request.market == sluice_v1_QueryRequest_Market_WITH_QUOTE ? 2 : 1;
    const uint64_t vector_bytes = fields * FIELD_BYTES * types * (scans_ahead ? 4 : 1);

    return (has_at_most(q, SMALL_EVENTS_MAX) ? SMALL_QUERY_BYTES : QUERY_BYTES + vector_bytes) +
           (scans_ahead ? SCANS_AHEAD_BYTES : 0) + q->watch.room * sizeof *q->watch.at +
           q->times.room;
}

void live_query_refuse_memory(struct live_query *q)
{
    refuse(q, BUDGET_SHORT, BUDGET_REFUSAL);
    q->more = false;
}

uint32_t live_query_gaps(const struct live_query *q)
{
    const struct gaps_question question = gaps_question_of(&q->request, &q->watch);

    if (q->is_get || q->gaps.count == NULL || rows_are_coverage(&q->request) ||
        q->request.market == sluice_v1_QueryRequest_Market_BOOK)
        return q->end.gaps;
    const uint32_t gaps = q->gaps.count(q->gaps.arg, &question);

    return MAX(gaps, q->end.gaps); /* books also need the time since their snapshots */
}

void live_query_rest(struct live_query *q)
{
    market_free(q->market);
    bars_free(q->bars);
    standing_fini(&q->standing);
    overlaps_free(q->overlaps);
    scans_close(q->scans);
    coverage_free(q->coverage);
    q->coverage = NULL;
    q->market = NULL;
    q->bars = NULL;
    q->overlaps = NULL;
    q->scans = NULL;
}

void live_query_fini(struct live_query *q)
{
    live_query_rest(q);
    watch_list_fini(&q->watch);
    buffer_fini(&q->times);
}

/* Finds the record by its segment's index, if a query has opened that. Otherwise the source walks
 * there. */
static int read_stored(const struct record_source *log, struct parts *parts,
                       struct fetch_buffer *buffer, const struct ingestion_id *at,
                       struct event_out *ret, uint64_t *ret_epoch)
{
    const uint64_t history = log->history(log->arg);
    struct log_record record;
    const void *payload;
    int e;

    if (at->index <= log->last(log->arg) && parts_history(parts) == history &&
        fetch_one(buffer, parts, at->index, at->slot, ret, ret_epoch) == 0 &&
        log->history(log->arg) == history)
        return 0;
    e = log->get(log->arg, at->index, &record, &payload);
    if (e < 0)
        return e == -EAGAIN ? -ENOENT : e;
    *ret_epoch = record.term >> CLUSTER_EPOCH_SHIFT;
    return event_out_find(ret, &record, payload, at->slot);
}

int live_event(const struct record_source *log, struct parts *parts, struct fetch_buffer *buffer,
               const struct ingestion_id *at, struct event_out *ret, uint64_t *ret_epoch)
{
    struct expiry expiry;
    int e = -ENOENT;

    log->expiry(log->arg, &expiry);
    if (at->index >= expiry.first && at->index > 0 && log->archived != NULL &&
        at->index <= log->archived(log->arg))
        return -EINPROGRESS;
    if (at->index >= expiry.first)
        e = read_stored(log, parts, buffer, at, ret, ret_epoch);
    if (e == 0 && !is_visible(&expiry, ret))
        e = -ENOENT;
    return e;
}
