/*
 * sources.c - see sources.h.
 */
#include "store/gaps/sources.h"

#include <sys/param.h>

#include "store/gaps/runs.h"

#define PROMPT_NS   (2 * NS_PER_S) /* an event that is no older at its arrival is not late */
#define BEAT_NS_MIN (4 * NS_PER_S) /* less than the pause between a client's pings */
#define BEAT_NS_MAX (60 * NS_PER_S)
#define MANY_RUNS   64u
#define HANDOVER_NS (60 * NS_PER_S) /* a run may overlap so long with the one that replaces it */

/* The place of the run's first source, or for one. */
static uint32_t find(const struct cluster_gaps *g, uint64_t run_id)
{
    uint32_t from = 0, end = g->sources;

    while (from < end) {
        const uint32_t at = (from + end) / 2;

        if (g->source[at].run_id < run_id)
            from = at + 1;
        else
            end = at;
    }
    return from;
}

static bool is_of(const struct cluster_gaps *g, uint32_t at, uint64_t run_id)
{
    return at < g->sources && g->source[at].run_id == run_id;
}

/* The place of this source of the run, or for it. */
static uint32_t find_name(const struct cluster_gaps *g, uint64_t run_id, const char *source)
{
    uint32_t at = find(g, run_id);

    while (is_of(g, at, run_id) && strcmp(g->source[at].source, source) != 0)
        at++;
    return at;
}

bool sources_has(const struct cluster_gaps *g, uint64_t run_id, const char *source)
{
    return is_of(g, find_name(g, run_id, source), run_id);
}

uint32_t sources_of(const struct cluster_gaps *g, uint64_t run_id, const sluice_v1_Gap *gap,
                    const char *ret[SOURCES_NAMED_MAX])
{
    uint32_t n = 0;

    for (uint32_t at = find(g, run_id); is_of(g, at, run_id); at++) {
        if (n == SOURCES_NAMED_MAX ||
            g->source[at].listed_ns >= (gap != NULL ? gap->found_ns : UINT64_MAX))
            return 0;
        ret[n++] = g->source[at].source;
    }
    return n;
}

/* Drops the sources of forgotten runs, unless an accepted gap needs them. */
static void make_room(struct cluster_gaps *g)
{
    bool is_needed[CLUSTER_SOURCES_MAX] = { false };
    uint32_t kept = 0;

    for (uint32_t i = 0; i < g->runs + g->closed_n; i++) {
        if (i < g->runs ? g->run[i].unit != GAPS_BATCHES
                        : !gaps_is_accepted(&g->closed[i - g->runs]))
            continue;
        const uint64_t id = i < g->runs ? g->run[i].id : g->closed[i - g->runs].gap.run_id;

        for (uint32_t at = find(g, id); is_of(g, at, id); at++)
            is_needed[at] = true;
    }
    for (uint32_t at = 0; at < g->sources; at++)
        if (is_needed[at])
            g->source[kept++] = g->source[at];
    g->sources = kept;
}

static sluice_v1_Span span_of(const char *source, uint64_t from_ns, uint64_t to_ns)
{
    sluice_v1_Span s = { .from_ns = from_ns, .to_ns = to_ns };

    strcpy(s.source, source);
    return s;
}

struct watch {
    uint64_t from_ns, to_ns;
};

static uint32_t find_watches(const struct cluster_gaps *g, const char *source,
                             struct watch ret[CLUSTER_RUNS_MAX])
{
    uint32_t n = 0;

    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        const uint32_t at = find_name(g, run->id, source);

        if (!is_of(g, at, run->id) || runs_is_brief(run, run->heard_ns) || n == CLUSTER_RUNS_MAX)
            continue;
        ret[n] = (struct watch){ MIN(g->source[at].from_ns, run->began_ns), g->source[at].to_ns };
        n += ret[n].from_ns < ret[n].to_ns;
    }
    return n;
}

/* Names do not tell producers apart, because most clients keep the default one. */
void sources_visit_absences(const struct cluster_gaps *g, const char *source, spans_fn visit,
                            void *arg)
{
    struct watch all[CLUSTER_RUNS_MAX];
    const uint32_t n = find_watches(g, source, all);

    for (const struct watch *w = all; w < all + n; w++) {
        const uint64_t overlap_ns = MIN(MAX((w->to_ns - w->from_ns) / 2, PROMPT_NS), HANDOVER_NS);
        struct watch others = *w, relief = { 0, UINT64_MAX };

        for (const struct watch *x = all; x < all + n; x++) {
            if (x->from_ns < w->from_ns && x->to_ns <= w->from_ns + overlap_ns)
                relief.from_ns = MAX(relief.from_ns, x->to_ns);
            else
                others.from_ns = MIN(others.from_ns, x->from_ns);
            if (x->to_ns > w->to_ns && x->from_ns + overlap_ns >= w->to_ns)
                relief.to_ns = MIN(relief.to_ns, x->from_ns);
            else
                others.to_ns = MAX(others.to_ns, x->to_ns);
        }
        const sluice_v1_Span absent[] = {
            span_of(source, MAX(others.from_ns, relief.from_ns), w->from_ns),
            span_of(source, w->to_ns, MIN(others.to_ns, relief.to_ns)),
        };

        for (unsigned i = 0; i < 2; i++)
            if (absent[i].from_ns < absent[i].to_ns)
                visit(arg, &absent[i]);
    }
}

/* Other producers of the source do not make up for one that has crashed. If that run is only quiet,
 * it restores its span with its next range. */
static void cut_crash(struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                      const sluice_v1_RunSource *now)
{
    const sluice_v1_RunSource *last = NULL;
    bool has_crashed = false;

    for (const sluice_v1_ProducerRun *x = g->run + runs_find(g, run->producer);
         x < g->run + g->runs && strcmp(x->producer, run->producer) == 0; x++) {
        const uint32_t at = find_name(g, x->id, now->source);

        if (!is_of(g, at, x->id) || (last != NULL && last->to_ns > g->source[at].to_ns))
            continue;
        last = &g->source[at];
        has_crashed = !x->has_ended && !runs_is_brief(x, x->heard_ns) && last->to_ns > x->began_ns;
    }
    if (!has_crashed || last->to_ns >= now->from_ns)
        return;
    const sluice_v1_Span hole = span_of(now->source, last->to_ns, now->from_ns);

    spans_cut(g, &hole);
    for (sluice_v1_RunSource *s = g->source; s < g->source + g->sources; s++)
        if (s != last && strcmp(s->source, now->source) == 0)
            s->from_ns = MAX(s->from_ns, now->from_ns);
}

/* Returns false if there is no room. A run from before the upgrade has had unknown sources. */
static bool add(struct cluster_gaps *g, const sluice_v1_ProducerRun *run, const char *source,
                bool had_events)
{
    if (sources_has(g, run->id, source))
        return true;
    if (g->sources == CLUSTER_SOURCES_MAX)
        make_room(g);
    if (g->sources == CLUSTER_SOURCES_MAX)
        return false;
    const uint32_t first = find(g, run->id), at = find_name(g, run->id, source);
    const uint64_t ahead_ns = run->began_ns - MIN(run->earliest_ns ?: UINT64_MAX, run->began_ns);
    sluice_v1_RunSource s = { .run_id = run->id,
                              .listed_ns = first < at   ? g->source[first].listed_ns
                                           : had_events ? run->heard_ns
                                                        : 0 };

    s.from_ns =
        had_events && s.listed_ns != 0 ? run->heard_ns : run->began_ns - MIN(ahead_ns, PROMPT_NS);
    strcpy(s.source, source);
    cut_crash(g, run, &s);
    memmove(&g->source[at + 1], &g->source[at], (g->sources++ - at) * sizeof s);
    g->source[at] = s;
    return true;
}

/* A copy of an earlier batch, or a heartbeat of a new process that counts from 1 again, does not
 * show that the run is alive. */
static bool is_alive(const sluice_v1_ProducerRun *run, const struct block_range *r)
{
    return run->is_client || r->last >= run->highest;
}

void sources_note(struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                  const struct block_range *r, bool had_events)
{
    bool is_whole = !(r->flags & RANGE_MORE_SOURCES);

    for (const char *name = r->producer; (name = gaps_next_source(r, name)) != NULL;)
        is_whole &= add(g, run, name, had_events);
    const uint32_t first = find(g, run->id);

    if (!is_of(g, first, run->id))
        return;
    sluice_v1_RunSource *own = &g->source[first];

    if (!is_whole)
        own->listed_ns = UINT64_MAX;
    if (r->latest_ns != 0 && r->latest_ns >= run->latest_ns)
        own->lag_ns = r->received_ns - MIN(r->latest_ns, r->received_ns);
    const uint64_t lag_ns = own->lag_ns > PROMPT_NS ? MIN(own->lag_ns, r->received_ns) : 0;
    const uint64_t to_ns = MAX(r->received_ns - lag_ns, MIN(r->latest_ns, run->heard_ns));

    for (uint32_t at = first; is_alive(run, r) && is_of(g, at, run->id); at++) {
        sluice_v1_RunSource *s = &g->source[at];
        const sluice_v1_Span span = span_of(s->source, s->from_ns, MAX(s->to_ns, to_ns));

        s->to_ns = span.to_ns;
        spans_add(g, &span);
    }
}

/* The longer a run is quiet, the fewer entries it gets. The end of a brief run only matters when
 * runs compete for room. */
bool sources_need(const struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                  const struct block_range *r)
{
    const uint64_t quiet_ns =
        run->heard_ns - MIN(MAX(run->latest_ns, run->began_ns), run->heard_ns);

    if (r->latest_ns != 0 || !is_alive(run, r) || !is_of(g, find(g, run->id), run->id))
        return false;
    if (run->is_client && (r->flags & RANGE_ENDS))
        return !run->has_ended &&
               (!runs_is_brief(run, r->received_ns) || g->runs - g->counts.streams >= MANY_RUNS);
    return r->received_ns >= run->heard_ns + MIN(MAX(quiet_ns / 4, BEAT_NS_MIN), BEAT_NS_MAX);
}
