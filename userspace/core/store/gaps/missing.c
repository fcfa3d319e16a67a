/*
 * missing.c - adds, shrinks, splits, joins and closes gaps.
 */
#include "store/gaps/missing.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "store/gaps/runs.h"

#define WIDE_JOINS 128u /* at once, because each search for gaps to join reads the whole table */

static_assert(CLUSTER_GAPS_MAX > CLUSTER_ALL_RUNS_MAX &&
                  CLUSTER_NARROW_GAPS_MAX > CLUSTER_RUNS_MAX + CLUSTER_NARROW_STREAMS_MAX,
              "a full table has gaps to join");

uint32_t missing_find(const struct cluster_gaps *g, uint64_t run_id, uint64_t number)
{
    uint32_t low = 0, high = g->n;

    while (low < high) {
        const uint32_t at = (low + high) / 2;
        const sluice_v1_Gap *gap = &g->gap[at];

        if (gap->run_id < run_id || (gap->run_id == run_id && gap->last < number))
            low = at + 1;
        else
            high = at;
    }
    return low;
}

static void remove_gaps(struct cluster_gaps *g, uint32_t from, uint32_t end)
{
    if (from == end)
        return;
    memmove(&g->gap[from], &g->gap[end], (g->n - end) * sizeof g->gap[0]);
    g->n -= end - from;
}

static sluice_v1_Gap join(sluice_v1_Gap a, const sluice_v1_Gap *b)
{
    a.last = b->last;
    a.missing += b->missing;
    a.from_ns = MIN(a.from_ns, b->from_ns);
    a.to_ns = MAX(a.to_ns, b->to_ns);
    a.found_ns = MIN(a.found_ns, b->found_ns);
    a.is_open |= b->is_open;
    return a;
}

/* The number of gaps of the run whose first gap is at this place. */
static uint32_t count_of_run(const struct cluster_gaps *g, uint32_t at)
{
    uint32_t end = at;

    while (end < g->n && g->gap[end].run_id == g->gap[at].run_id)
        end++;
    return end - at;
}

/* Makes room in a full table: the run with the most gaps joins those of its lower half in pairs. So
 * no missing number is forgotten, and the producer that fills the table pays for it. In a wide
 * table, further runs with as many gaps do the same. */
static void make_room(struct cluster_gaps *g)
{
    const uint32_t wanted = g->is_wide ? WIDE_JOINS : 1;
    uint32_t most = 0, joined = 0, at = 0;

    if (g->n < cluster_gaps_limit(g))
        return;
    for (uint32_t i = 0, n; i < g->n; i += n) {
        n = count_of_run(g, i);
        most = MAX(most, n);
    }
    assert(most >= 2);
    while (at < g->n && joined < wanted) {
        const uint32_t n = count_of_run(g, at), pairs = n == most ? MAX(most / 4, 1) : 0;
        sluice_v1_Gap *from = &g->gap[at], *to = from - joined;

        for (uint32_t i = 0; i < pairs; i++)
            to[i] = join(from[2 * i], &from[2 * i + 1]);
        memmove(to + pairs, from + 2 * pairs, (n - 2 * pairs) * sizeof *to);
        joined += pairs;
        at += n;
    }
    remove_gaps(g, at - joined, at);
    g->counts.joined += joined;
}

static void insert(struct cluster_gaps *g, uint32_t at, const sluice_v1_Gap *gap)
{
    assert(g->n < cluster_gaps_limit(g) && at <= g->n);
    memmove(&g->gap[at + 1], &g->gap[at], (g->n++ - at) * sizeof *gap);
    g->gap[at] = *gap;
}

void missing_add(struct cluster_gaps *g, const sluice_v1_Gap *gap)
{
    make_room(g);
    insert(g, missing_find(g, gap->run_id, gap->first), gap);
}

/* The channel that both streams have, if it has no books; otherwise "". */
static const char *common_channel(const sluice_v1_GapEntry *a, const sluice_v1_GapEntry *b)
{
    return runs_has_no_books(a->producer) && runs_is_channel(b->producer, strrchr(a->producer, '/'))
               ? strrchr(b->producer, '/')
               : "";
}

/* The gap of several producers or streams is named SOURCE/ and a star, or only a star. If they
 * all have trades, or all have quotes, the name ends with that channel. */
static void closed_join(sluice_v1_GapEntry *to, const sluice_v1_GapEntry *e)
{
    const bool are_streams = to->gap.unit != GAPS_BATCHES && e->gap.unit != GAPS_BATCHES;
    const char *channel = are_streams ? common_channel(to, e) : "";
    const size_t n = strcspn(to->producer, "/") + 1;
    const bool has_source = are_streams && n + 1 + strlen(channel) < sizeof e->producer &&
                            to->producer[n - 1] == '/' &&
                            strncmp(to->producer, e->producer, n) == 0;

    assert(gaps_is_accepted(to) && gaps_is_accepted(e));
    to->gap.from_ns = MIN(to->gap.from_ns, e->gap.from_ns);
    to->gap.to_ns = MAX(to->gap.to_ns, e->gap.to_ns);
    to->closed_ns = MAX(to->closed_ns, e->closed_ns);
    const bool are_several = strcmp(to->producer, e->producer) != 0 || to->gap.unit != e->gap.unit;

    if (are_several) {
        stpcpy(stpcpy(to->producer + (has_source ? n : 0), "*"), channel);
        to->gap.run_id = 0;
    }
    if (are_several && (to->gap.unit != GAPS_BATCHES || e->gap.unit != GAPS_BATCHES)) {
        to->gap.unit = sluice_v1_GapUnit_MILLISECONDS;
        to->gap.first = to->gap.from_ns / NS_PER_MS;
        to->gap.last = to->gap.to_ns / NS_PER_MS;
    } else {
        to->gap.first = MIN(to->gap.first, e->gap.first);
        to->gap.last = MAX(to->gap.last, e->gap.last);
    }
    to->gap.missing = to->gap.unit == GAPS_BATCHES ? to->gap.missing + e->gap.missing
                                                   : to->gap.last - to->gap.first + 1;
}

static uint64_t time_between(const sluice_v1_GapEntry *e)
{
    return MAX(e[1].gap.from_ns, e[0].gap.to_ns) - e[0].gap.to_ns;
}

/* Frees an eighth of the closed gaps' places. Accepted ones are never dropped:
 * among the oldest quarter, the nearest in time are joined. */
static void forget_closed(struct cluster_gaps *g)
{
    uint32_t due = CLUSTER_CLOSED_GAPS_MAX / 8, old = 2 * due, kept = 0;
    sluice_v1_GapEntry *e = g->closed;

    for (uint32_t i = 0; i < g->closed_n; i++) {
        if (due > 0 && !gaps_is_accepted(&e[i]))
            due--;
        else
            e[kept++] = e[i];
    }
    for (uint32_t i = 1; due > 0 && i < old; i++) { /* qsort() may differ between nodes */
        const sluice_v1_GapEntry one = e[i];
        uint32_t at = i;

        for (; at > 0 && e[at - 1].gap.from_ns > one.gap.from_ns; at--)
            e[at] = e[at - 1];
        e[at] = one;
    }
    for (; due > 0; due--, old--) {
        uint32_t at = 0;

        for (uint32_t i = 1; i + 1 < old; i++)
            at = time_between(&e[i]) < time_between(&e[at]) ? i : at;
        if (g->sources > 0 && e[at].gap.unit == GAPS_BATCHES) /* it may be of any source */
            e[at].gap.found_ns = e[at].gap.run_id != e[at + 1].gap.run_id
                                     ? 0
                                     : MIN(e[at].gap.found_ns, e[at + 1].gap.found_ns);
        closed_join(&e[at], &e[at + 1]);
        memmove(&e[at + 1], &e[at + 2], (--kept - at - 1) * sizeof *e);
    }
    g->closed_n = kept;
}

/* A gap that is sent again batch by batch gets one entry. */
static void note_closed(struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                        const sluice_v1_Gap *gap, const char *actor, uint64_t now_ns)
{
    sluice_v1_GapEntry *e = &g->closed[MAX(g->closed_n, 1) - 1];

    if (g->closed_n > 0 && e->gap.run_id == gap->run_id && e->gap.last + 1 == gap->first &&
        e->gap.found_ns == gap->found_ns && e->accepted_by[0] == '\0' && actor[0] == '\0') {
        e->gap.last = gap->last;
        e->gap.missing += gap->missing;
        e->closed_ns = now_ns;
        return;
    }
    if (g->closed_n == CLUSTER_CLOSED_GAPS_MAX)
        forget_closed(g);
    e = &g->closed[g->closed_n++];
    *e = (sluice_v1_GapEntry){
        .run = run->number, .has_gap = true, .gap = *gap, .closed_ns = now_ns
    };
    e->gap.is_open = false;
    memcpy(e->producer, run->producer, sizeof e->producer);
    snprintf(e->accepted_by, sizeof e->accepted_by, "%s", actor);
    g->counts.closed++;
}

/* The remains of a gap below the range, and above it. The range's times narrow those of the gap
 * only if they lie between them. */
static sluice_v1_Gap part_of(sluice_v1_Gap gap, const struct block_range *range, bool above)
{
    const bool narrows = gap.unit == sluice_v1_GapUnit_MILLISECONDS ||
                         (range->earliest_ns >= gap.from_ns && range->latest_ns <= gap.to_ns);

    if (above) {
        gap.first = range->last + 1;
        gap.from_ns = narrows ? range->latest_ns : gap.from_ns;
    } else {
        gap.last = range->first - 1;
        gap.to_ns = narrows ? range->earliest_ns : gap.to_ns;
    }
    gap.missing = MIN(gap.missing, gap.last - gap.first + 1);
    return gap;
}

/* In a joined gap it is not known which numbers are missing. So it only shrinks from its ends, and
 * its count is an upper bound. */
static bool is_joined(const sluice_v1_Gap *gap) { return gap->missing <= gap->last - gap->first; }

uint64_t missing_fill(struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                      const struct block_range *range, uint64_t now_ns)
{
    uint32_t from = missing_find(g, run->id, range->first), end, parts = 0;
    uint64_t filled = 0;
    sluice_v1_Gap part[2];

    if (missing_is_at(g, from, run->id, range->last) && g->gap[from].first < range->first &&
        g->gap[from].last > range->last) {
        if (!is_joined(&g->gap[from]))
            make_room(g);
        from = missing_find(g, run->id, range->first);
        if (!missing_is_at(g, from, run->id, range->last) || is_joined(&g->gap[from]))
            return 0;
    }
    for (end = from; missing_is_at(g, end, run->id, range->last); end++) {
        sluice_v1_Gap come = g->gap[end];

        if (come.first < range->first && parts < 2) {
            part[parts] = part_of(g->gap[end], range, false);
            come.missing -= part[parts++].missing;
            come.first = range->first;
        }
        if (come.last > range->last && parts < 2) {
            part[parts] = part_of(g->gap[end], range, true);
            come.missing -= part[parts++].missing;
            come.last = range->last;
        }
        filled += come.missing;
        if (come.is_open && come.missing > 0) {
            g->counts.recovered += come.unit == GAPS_BATCHES ? come.missing : 0;
            note_closed(g, run, &come, "", now_ns);
        }
    }
    for (uint32_t i = 0; i < parts; i++) {
        if (from == end)
            insert(g, end++, &part[i]);
        g->gap[from++] = part[i];
    }
    remove_gaps(g, from, end);
    return filled;
}

void missing_open(struct cluster_gaps *g, uint64_t run_id, const struct block_range *range)
{
    for (uint32_t at = missing_find(g, run_id, range->first);
         missing_is_at(g, at, run_id, range->last); at++) {
        /* A loss that a collector reports bit by bit is one gap. Gaps of batches never adjoin. */
        if (at > 0 && g->gap[at - 1].run_id == run_id && g->gap[at - 1].is_open &&
            g->gap[at - 1].last + 1 == g->gap[at].first) {
            at--;
            g->gap[at] = join(g->gap[at], &g->gap[at + 1]);
            remove_gaps(g, at + 1, at + 2);
        }
        g->counts.opened += !g->gap[at].is_open;
        g->gap[at].is_open = true;
    }
}

void missing_accept(struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                    const struct block_range *range, const char *actor, uint64_t now_ns)
{
    const bool dismisses = (range->flags & RANGE_DISMISS) != 0;
    uint32_t kept = missing_find(g, run->id, range->first), at;

    for (at = kept; missing_is_at(g, at, run->id, range->last); at++) {
        if (g->gap[at].is_open) {
            note_closed(g, run, &g->gap[at], actor, now_ns);
            g->closed[g->closed_n - 1].is_dismissed = dismisses;
            if (dismisses)
                g->counts.dismissed++;
            else if (run->unit == GAPS_BATCHES)
                g->counts.accepted += g->gap[at].missing;
            else
                g->counts.stream_gaps_accepted++;
        } else {
            g->gap[kept++] = g->gap[at];
        }
    }
    remove_gaps(g, kept, at);
}

void missing_dismiss(struct cluster_gaps *g, const struct block_range *range, const char *actor,
                     uint64_t now_ns)
{
    for (sluice_v1_GapEntry *e = g->closed; e < g->closed + g->closed_n; e++) {
        if (!gaps_is_accepted(e) || e->gap.first > range->last || e->gap.last < range->first ||
            strcmp(e->producer, range->producer) != 0 || (range->run != 0 && range->run != e->run))
            continue;
        e->is_dismissed = true;
        e->closed_ns = now_ns;
        snprintf(e->accepted_by, sizeof e->accepted_by, "%s", actor);
        g->counts.dismissed++;
    }
}
