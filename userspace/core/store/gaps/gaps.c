/*
 * gaps.c - finds the run that a range of numbers belongs to, and begins a new run after a restart,
 * a wrap or a jump.
 *
 * At the limit of runs, the least recently active run without gaps is evicted. Each batch earns its
 * run one second of credit, up to an hour, so a flood of new names evicts only other new names.
 * Once producers have 64 gaps, another producer's run with credit is never evicted.
 *
 * Within 10 s of a restart, a heartbeat goes to the previous run if it is 8 or more numbers ahead
 * of the new run, and nearer to the end of the previous one. That allows for a slow multicast line.
 */
#include "store/gaps/gaps.h"

#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "store/gaps/expire.h"
#include "store/gaps/loaded.h"
#include "store/gaps/missing.h"
#include "store/gaps/reopen.h"
#include "store/gaps/runs.h"
#include "store/gaps/sources.h"
#include "store/gaps/streams.h"

#define PRODUCER_RUNS_MAX 8u              /* without gaps */
#define BEGINNING_NS      (10 * NS_PER_S) /* so long, a new run also takes lower numbers */
#define EARNED_S_MAX      3600u
#define CROWDED_GAPS      (CLUSTER_RUNS_MAX / 16)
#define STRAY_PARTS       16u
#define DISORDER_NS       (100 * NS_PER_MS)
#define PASSING_RUNS_MAX  (CLUSTER_RUNS_MAX / 4)
#define FAR_AHEAD         8u /* batches */

/* The record that is being applied. */
struct applying {
    uint64_t time_ns;
    bool is_full; /* a search for a run to evict has failed, and takes too long to be repeated */
};

static struct runs runs_of(const struct cluster_gaps *g, const char *producer)
{
    const uint32_t at = runs_find(g, producer);
    struct runs r = { at + runs_is_stream(g, at, producer), at };

    while (r.end < g->runs && strcmp(g->run[r.end].producer, producer) == 0)
        r.end++;
    return r;
}

/* --- the run of a range ----------------------------------------------------------------------- */

static bool is_near(const sluice_v1_ProducerRun *run, const struct block_range *r)
{
    return (r->first <= run->highest || r->first - run->highest <= GAPS_JUMP) &&
           (r->last >= run->lowest || run->lowest - r->last <= GAPS_JUMP);
}

/* Was the range sent before the restart with which this run began? Between the last known event
 * before the restart and the first one after it, a higher number can only be of the earlier run. */
static bool is_before(const sluice_v1_ProducerRun *run, const struct block_range *r)
{
    if (run->previous_ns == 0)
        return false;
    if (r->latest_ns == 0)
        return r->received_ns < run->began_ns;
    return r->latest_ns <= run->previous_ns ||
           (r->earliest_ns < run->earliest_ns && r->first > run->lowest &&
            r->first > run->previous_highest);
}

/* A slow line brings the last heartbeats of a run after the next one has begun. They have no time,
 * but they are far ahead of the new run, and nearer to the end of the previous one. */
static bool is_late_heartbeat(const sluice_v1_ProducerRun *previous,
                              const sluice_v1_ProducerRun *run, const struct block_range *r)
{
    const uint64_t end = previous->highest;
    const uint64_t from_end = r->first > end ? r->first - end : end - MIN(r->last, end);

    return r->latest_ns == 0 && run->previous_ns != 0 &&
           r->received_ns <= run->began_ns + BEGINNING_NS && r->first > run->highest &&
           r->first - run->highest >= FAR_AHEAD && from_end < r->first - run->highest;
}

static uint64_t latest_ns(const sluice_v1_ProducerRun *run)
{
    return run->latest_ns != 0 ? run->latest_ns : run->began_ns;
}

/* Are the events too late to be those that the gap lacks? Timestamps may be out of order, and a
 * heartbeat's time is from another clock. Until a gap is open, its batches are likely to come. */
static bool is_after_gap(const sluice_v1_ProducerRun *run, const sluice_v1_Gap *gap,
                         const struct block_range *r)
{
    const uint64_t known_ns = MAX(latest_ns(run), gap->to_ns);

    return r->earliest_ns > known_ns &&
           r->earliest_ns - known_ns > (gap->is_open ? DISORDER_NS : NS_PER_S);
}

/* A copy of a batch has the times that the run knows already. So a number that was used before,
 * with later events, means a restart. */
static bool is_restart(const struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                       const struct block_range *r)
{
    uint32_t at;

    if (r->first > run->highest || r->earliest_ns <= latest_ns(run))
        return false;
    if (r->last < run->lowest)
        return r->last + 1 < run->lowest;
    at = missing_find(g, run->id, r->first);
    return !missing_is_at(g, at, run->id, r->first) || g->gap[at].last < r->last ||
           is_after_gap(run, &g->gap[at], r);
}

enum place { IN_RUN, AFTER_RUN, FAR_AWAY, NOWHERE };

/* *ret: the run that the range is in, or after which its producer has restarted. */
static enum place find_place(const struct cluster_gaps *g, struct runs runs,
                             const struct block_range *r, uint32_t *ret)
{
    enum place place = FAR_AWAY;

    if ((r->flags & RANGE_IF_FEED) && (runs.from == runs.end || !g->run[runs.end - 1].is_feed))
        return NOWHERE;
    for (uint32_t at = runs.end; at-- > runs.from;) {
        const sluice_v1_ProducerRun *run = &g->run[at];

        if (!is_near(run, r) || run->is_client != ((r->flags & RANGE_CLIENT) != 0))
            continue;
        if (run->is_client) { /* a new process has other numbers */
            *ret = at;
            return IN_RUN;
        }
        if (is_before(run, r) || (at > runs.from && is_late_heartbeat(run - 1, run, r))) {
            place = NOWHERE;
            continue;
        }
        *ret = at;
        if (place == FAR_AWAY && is_restart(g, run, r))
            return AFTER_RUN;
        /* The numbers from before the tracking began are not missing. */
        return r->last < run->lowest && r->received_ns > run->began_ns + BEGINNING_NS ? NOWHERE
                                                                                      : IN_RUN;
    }
    return place;
}

/* --- new runs --------------------------------------------------------------------------------- */

/* Removes the run without gaps that is idle for the longest time. Each batch counts for a second
 * against that, so that a flood of names displaces only itself. A run stays if it counts as heard
 * at least_ns or later. */
static bool evict(struct cluster_gaps *g, struct runs among, uint64_t least_ns)
{
    uint32_t found = among.end;

    for (uint32_t at = among.from; at < among.end; at++) {
        const sluice_v1_ProducerRun *run = &g->run[at];
        const uint64_t ns = run->heard_ns + MIN(run->received, EARNED_S_MAX) * NS_PER_S;

        if (ns < least_ns && run->unit == GAPS_BATCHES && !missing_has(g, run->id, 0, UINT64_MAX)) {
            least_ns = ns;
            found = at;
        }
    }
    if (found < among.end)
        runs_remove(g, found);
    return found < among.end;
}

static bool is_crowded(const struct cluster_gaps *g)
{
    uint32_t n = 0;

    for (uint32_t at = 0; at < g->n && n < CROWDED_GAPS; at++)
        n += g->gap[at].unit == GAPS_BATCHES;
    return n == CROWDED_GAPS;
}

/* Runs with gaps stay, so a flood of them would push out all others. If there are many gaps, a new
 * run therefore displaces only one that has used up its credit, or one of its own producer. */
static bool make_room(struct cluster_gaps *g, struct runs own, struct applying *a)
{
    a->is_full = a->is_full || !evict(g, (struct runs){ 0, g->runs },
                                      is_crowded(g) ? a->time_ns + NS_PER_S + 1 : UINT64_MAX);
    return !a->is_full || evict(g, own, UINT64_MAX);
}

/* Short-lived producers share a quarter of the table, and displace only each other: first those
 * that have ended, then idle ones, and else the newest, because an older one may go on. */
static void limit_passing(struct cluster_gaps *g, uint64_t now_ns)
{
    uint32_t n = 0, found = 0;
    uint64_t least = UINT64_MAX;

    for (uint32_t at = 0; at < g->runs; at++) {
        const sluice_v1_ProducerRun *run = &g->run[at];

        if (run->unit != GAPS_BATCHES || !(run->has_ended || runs_is_brief(run, run->heard_ns)) ||
            missing_has(g, run->id, 0, UINT64_MAX))
            continue;
        const uint64_t rank = run->has_ended                             ? run->id
                              : run->heard_ns + RUNS_ACTIVE_NS <= now_ns ? run->id + INT64_MAX / 2
                                                                         : UINT64_MAX - run->id;

        found = rank < least ? at : found;
        least = MIN(least, rank);
        n++;
    }
    if (n >= PASSING_RUNS_MAX)
        runs_remove(g, found);
}

/* restarted: the run whose numbers are used again, or NULL. Returns the new run, or NULL. */
static sluice_v1_ProducerRun *begin_run(struct cluster_gaps *g, struct runs runs,
                                        const sluice_v1_ProducerRun *restarted,
                                        const struct block_range *r, struct applying *a)
{
    const bool is_client = (r->flags & RANGE_CLIENT) != 0;
    const sluice_v1_ProducerRun *newest = runs.from < runs.end ? &g->run[runs.end - 1] : NULL;
    sluice_v1_ProducerRun run = {
        .number = newest != NULL ? newest->number + 1 : 1,
        .lowest = r->first,
        .highest = r->last,
        .received = r->last - r->first + 1,
        .earliest_ns = r->earliest_ns,
        .latest_ns = r->latest_ns,
        .began_ns = r->received_ns - (is_client ? MIN(r->run * NS_PER_MS, r->received_ns) : 0),
        .heard_ns = a->time_ns,
        .previous_ns = restarted != NULL ? latest_ns(restarted) : 0,
        .previous_highest = restarted != NULL ? restarted->highest : 0,
        .is_feed = (r->flags & RANGE_FEED) || (newest != NULL && newest->is_feed),
        .is_jump = restarted == NULL && newest != NULL && r->first > newest->highest && !is_client,
        .is_client = is_client,
    };

    if (runs.end - runs.from >= PRODUCER_RUNS_MAX && !is_client) /* clients may share a name */
        (void)evict(g, runs, UINT64_MAX);
    if (sources_are_listed(r) && g->runs - g->counts.streams >= PASSING_RUNS_MAX)
        limit_passing(g, a->time_ns);
    if (g->runs - g->counts.streams == CLUSTER_RUNS_MAX) {
        if (!make_room(g, runs, a)) {
            g->counts.untracked += run.received;
            return NULL;
        }
        g->counts.evicted++;
    }
    strcpy(run.producer, r->producer);
    run.id = ++g->counts.runs;
    g->counts.received += run.received;
    g->counts.jumps += run.is_jump;
    g->counts.restarts += run.number > 1 && !run.is_jump && !is_client;
    const uint32_t at = runs_of(g, r->producer).end;

    runs_insert(g, at, &run);
    return &g->run[at];
}

/* One batch with an old number has looked like a restart, but the producer goes on where it was, or
 * much nearer to that than to the old number. */
static bool ends_false_restart(const struct cluster_gaps *g, struct runs runs,
                               const struct block_range *r)
{
    const sluice_v1_ProducerRun *newest = runs.end - runs.from >= 2 ? &g->run[runs.end - 1] : NULL;

    return newest != NULL && !newest->is_client && !(r->flags & RANGE_CLIENT) &&
           newest->lowest == newest->highest && r->first > newest->highest &&
           r->first - 1 > newest->highest && r->first > newest[-1].highest &&
           r->first - 1 - newest[-1].highest <= (r->first - newest->highest) / STRAY_PARTS &&
           (r->latest_ns != 0 ? r->earliest_ns >= newest->latest_ns
                              : r->received_ns >= newest->began_ns);
}

/* --- numbers that come ------------------------------------------------------------------------ */

void runs_add_gap(struct cluster_gaps *g, const sluice_v1_ProducerRun *run, uint64_t below,
                  uint64_t above, uint64_t before_ns, uint64_t after_ns, uint64_t now_ns)
{
    const sluice_v1_Gap gap = { .run_id = run->id,
                                .unit = run->unit,
                                .first = below + 1,
                                .last = above - 1,
                                .missing = above - below - 1,
                                .from_ns = MIN(before_ns, after_ns),
                                .to_ns = MAX(before_ns, after_ns),
                                .found_ns = now_ns };

    if (gap.missing > 0)
        missing_add(g, &gap);
}

/* Where a side of a gap has no event, the time of arrival stands in. */
uint64_t runs_extend(struct cluster_gaps *g, sluice_v1_ProducerRun *run,
                     const struct block_range *r, uint64_t now_ns)
{
    uint64_t batches = missing_fill(g, run, r, now_ns);

    if (r->first > run->highest)
        runs_add_gap(g, run, run->highest, r->first, latest_ns(run),
                     r->earliest_ns ?: r->received_ns, now_ns);
    else if (r->last < run->lowest)
        runs_add_gap(g, run, r->last, run->lowest, r->latest_ns ?: r->received_ns,
                     run->earliest_ns ?: run->began_ns, now_ns);
    if (r->last > run->highest)
        batches += r->last - MAX(r->first, run->highest + 1) + 1;
    if (r->first < run->lowest)
        batches += MIN(r->last, run->lowest - 1) - r->first + 1;
    run->lowest = MIN(run->lowest, r->first);
    run->highest = MAX(run->highest, r->last);
    if (r->earliest_ns != 0 && (run->earliest_ns == 0 || r->earliest_ns < run->earliest_ns))
        run->earliest_ns = r->earliest_ns;
    run->latest_ns = MAX(run->latest_ns, r->latest_ns);
    run->heard_ns = now_ns;
    run->received += batches;
    return batches;
}

static bool is_client_heartbeat(const struct block_range *r)
{
    return (r->flags & RANGE_CLIENT) && (r->flags & RANGE_HEARTBEAT);
}

static void extend(struct cluster_gaps *g, sluice_v1_ProducerRun *run, const struct block_range *r,
                   uint64_t now_ns)
{
    run->has_ended = run->is_client && (r->flags & RANGE_ENDS);
    if (run->is_client) /* a retry from before its tracking began reveals no loss */
        run->lowest = MIN(run->lowest, r->first);
    if (!is_client_heartbeat(r)) {
        g->counts.received += runs_extend(g, run, r, now_ns);
        return;
    }
    if (r->last > run->highest)
        runs_add_gap(g, run, run->highest, r->last + 1, latest_ns(run), r->received_ns, now_ns);
    run->highest = MAX(run->highest, r->last);
    run->heard_ns = now_ns;
}

static void receive(struct cluster_gaps *g, const struct block_range *r, struct applying *a)
{
    struct runs runs = runs_of(g, r->producer);
    sluice_v1_ProducerRun *run = NULL;
    bool had_events = false;
    uint32_t at = 0;

    if (r->producer[0] == '\0' || r->last - r->first >= GAPS_JUMP)
        return;
    if (ends_false_restart(g, runs, r))
        runs_remove(g, --runs.end);
    if ((r->flags & RANGE_FEED) && runs.from < runs.end)
        g->run[runs.end - 1].is_feed = true;
    switch (find_place(g, runs, r, &at)) {
    case IN_RUN:
        run = &g->run[at];
        had_events = run->latest_ns != 0;
        extend(g, run, r, a->time_ns);
        break;
    case AFTER_RUN:
        run = begin_run(g, runs, &g->run[at], r, a);
        break;
    case FAR_AWAY:
        run = is_client_heartbeat(r) ? NULL : begin_run(g, runs, NULL, r, a);
        break;
    case NOWHERE:
        break;
    }
    if (run != NULL)
        sources_note(g, run, r, had_events);
}

void gaps_receive(struct cluster_gaps *g, const struct block_range *r)
{
    if (gaps_range_is_good(r))
        receive(g, r, &(struct applying){ .time_ns = r->received_ns });
}

bool gaps_shows_restart(const struct cluster_gaps *g, const struct block_range *r)
{
    uint32_t at = 0;
    const enum place place = find_place(g, runs_of(g, r->producer), r, &at);

    if (place != IN_RUN)
        return place == AFTER_RUN;
    for (uint32_t i = missing_find(g, g->run[at].id, r->first);
         missing_is_at(g, i, g->run[at].id, UINT64_MAX); i++) {
        if (g->gap[i].first > r->first && g->gap[i].from_ns < r->earliest_ns)
            return true;
    }
    return false;
}

bool gaps_has(const struct cluster_gaps *g, const struct block_range *r)
{
    uint32_t at = 0;
    enum place place;

    if (reopen_is_range(r))
        return reopen_is_listed(g, r);
    place = find_place(g, runs_of(g, r->producer), r, &at);
    if (is_client_heartbeat(r))
        return place != IN_RUN ||
               (r->last <= g->run[at].highest && !sources_need(g, &g->run[at], r));
    if (place != IN_RUN)
        return place == NOWHERE && !(r->flags & RANGE_IF_FEED);
    return r->first >= g->run[at].lowest && r->last <= g->run[at].highest &&
           !missing_has(g, g->run[at].id, r->first, r->last) && !sources_need(g, &g->run[at], r);
}

/* --- records ---------------------------------------------------------------------------------- */

uint32_t gaps_ranges_of(const struct log_record *r, const void *payload, enum gaps_kind *ret_kind,
                        const struct block_range **ret)
{
    const struct gaps_head *head = payload;

    if (r->type == LOG_EVENTS) {
        *ret_kind = GAPS_RECEIVED;
        *ret = block_ranges(payload);
        return ((const struct block_header *)payload)->ranges;
    }
    if (!gaps_has_head(r, head) || head->kind < GAPS_RECEIVED ||
        (head->kind > GAPS_FORGET && head->kind != GAPS_EXPIRE))
        return 0;
    *ret_kind = head->kind;
    *ret = (const struct block_range *)(head + 1);
    return (uint32_t)((r->payload_bytes - sizeof *head) / sizeof **ret);
}

uint32_t gaps_keep_clients(struct block_range *range, uint32_t n)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < n; i++)
        if (range[i].flags & RANGE_CLIENT)
            range[kept++] = range[i];
    return kept;
}

static void decide(struct cluster_gaps *g, const struct gaps_head *head,
                   const struct block_range *r, uint64_t now_ns)
{
    const uint32_t end = r->producer[0] != '\0' ? runs_of(g, r->producer).end : g->runs;
    const char *actor = head->actor[0] != '\0' ? head->actor : "?";

    for (uint32_t at = runs_find(g, r->producer); at < end; at++) {
        if ((r->run != 0 || (r->flags & RANGE_STREAM) != 0) && r->run != g->run[at].number)
            continue;
        if (head->kind == GAPS_OPEN)
            missing_open(g, g->run[at].id, r);
        else
            missing_accept(g, &g->run[at], r, actor, now_ns);
    }
    if (head->kind == GAPS_ACCEPT && (r->flags & RANGE_DISMISS) != 0)
        missing_dismiss(g, r, actor, now_ns);
}

/* Writes only if that changes the flag, because the workers keep it in their caches. */
static void raise_flag(_Atomic bool *flag)
{
    if (!atomic_load_explicit(flag, memory_order_relaxed))
        atomic_store_explicit(flag, true, memory_order_relaxed);
}

static void tell_feeds(struct feed_producers *feeds, const char *producer, bool is_feed)
{
    if (feeds == NULL)
        return;
    raise_flag(&feeds->log_has_ranges);
    if (is_feed) {
        raise_flag(feed_producers_flag(feeds, producer, strlen(producer)));
        raise_flag(&feeds->has_any);
    }
}

void gaps_tell_feeds(const struct cluster_gaps *g, struct feed_producers *feeds)
{
    if (g->feeds > 0 || g->counts.streams_untracked > 0)
        tell_feeds(feeds, "", false);
    for (uint32_t i = 0; i < g->runs; i++)
        tell_feeds(feeds, g->run[i].producer, g->run[i].is_feed);
}

void gaps_apply(struct cluster_gaps *g, struct feed_producers *feeds, const struct log_record *r,
                const void *payload)
{
    const struct block_range *range = NULL;
    enum gaps_kind kind = GAPS_RECEIVED;
    const uint32_t n = gaps_ranges_of(r, payload, &kind, &range);
    struct applying applying = { .time_ns = r->time_ns };

    if (r->type == LOG_POSITIONS)
        loaded_apply(g, r, payload);
    if (gaps_has_head(r, payload) && ((const struct gaps_head *)payload)->kind == GAPS_WIDEN)
        streams_widen(g, r->time_ns);
    if (gaps_has_reports(r, payload)) {
        tell_feeds(feeds, "", false);
        streams_apply(g, payload, r->payload_bytes, r->time_ns);
    }
    for (uint32_t i = 0; i < n; i++) {
        if (kind == GAPS_RECEIVED && reopen_is_range(&range[i]))
            reopen_apply(g, &range[i], r->time_ns);
        if (!gaps_range_is_good(&range[i]))
            continue;
        tell_feeds(feeds, range[i].producer, range[i].flags & RANGE_FEED);
        if (kind == GAPS_RECEIVED)
            receive(g, &range[i], &applying);
        else if (kind == GAPS_FORGET)
            streams_forget(g, range[i].producer);
        else if (kind == GAPS_EXPIRE)
            gaps_expire(g, MIN(range[i].latest_ns, r->time_ns));
        else
            decide(g, payload, &range[i], r->time_ns);
    }
}

uint32_t gaps_due(const struct cluster_gaps *g, uint64_t found_ns,
                  struct block_range ret[GAPS_ENTRY_RANGES])
{
    uint32_t n = 0, open = 0;

    while (open < g->n && g->gap[open].is_open)
        open++;
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs && open < g->n; run++) {
        const uint8_t flags = (run->unit != GAPS_BATCHES ? RANGE_STREAM : 0) |
                              (run->unit == sluice_v1_GapUnit_MILLISECONDS ? RANGE_TIME : 0);

        for (uint32_t at = missing_find(g, run->id, 0);
             missing_is_at(g, at, run->id, UINT64_MAX) && n < GAPS_ENTRY_RANGES; at++) {
            const sluice_v1_Gap *gap = &g->gap[at];

            if (gap->is_open || gap->found_ns + (flags != 0 ? STREAMS_WAIT_NS : 0) > found_ns)
                continue;
            ret[n] = (struct block_range){ .first = gap->first,
                                           .last = gap->last,
                                           .earliest_ns = gap->from_ns,
                                           .latest_ns = gap->to_ns,
                                           .run = run->number,
                                           .flags = flags };
            strcpy(ret[n++].producer, run->producer);
        }
    }
    return n;
}

void gaps_copy(struct cluster_gaps *to, const struct cluster_gaps *from)
{
    to->counts = from->counts;
    to->runs = from->runs;
    to->n = from->n;
    to->closed_n = from->closed_n;
    to->feeds = from->feeds;
    to->sources = from->sources;
    to->spans = from->spans;
    to->loads = from->loads;
    to->is_wide = from->is_wide;
    to->removed_ns = from->removed_ns;
    memcpy(to->feed, from->feed, from->feeds * sizeof from->feed[0]);
    memcpy(to->source, from->source, from->sources * sizeof from->source[0]);
    memcpy(to->span, from->span, from->spans * sizeof from->span[0]);
    memcpy(to->load, from->load, from->loads * sizeof from->load[0]);
    memcpy(to->run, from->run, from->runs * sizeof from->run[0]);
    memcpy(to->gap, from->gap, from->n * sizeof from->gap[0]);
    memcpy(to->closed, from->closed, from->closed_n * sizeof from->closed[0]);
}
