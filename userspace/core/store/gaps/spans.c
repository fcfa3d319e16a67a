/*
 * spans.c - see spans.h.
 */
#include "store/gaps/spans.h"

#include <sys/param.h>

#include "store/gaps/runs.h"
#include "store/gaps/stream_name.h"
#include "store/gaps/untracked.h"

/* Compares all but the times. */
static int compare(const sluice_v1_Span *a, const sluice_v1_Span *b)
{
    return strcmp(a->source, b->source)
               ?: (a->type > b->type) - (a->type < b->type) ?: strcmp(a->symbol, b->symbol);
}

/* The place of the first span like s that does not end before s begins, or for one. */
static uint32_t find(const struct cluster_gaps *g, const sluice_v1_Span *s)
{
    uint32_t from = 0, end = g->spans;

    while (from < end) {
        const uint32_t at = (from + end) / 2;

        if ((compare(&g->span[at], s) ?: -(g->span[at].to_ns < s->from_ns)) < 0)
            from = at + 1;
        else
            end = at;
    }
    return from;
}

/* Takes out the spans that s touches, except for the places of `kept` of them. Returns their place.
 * *ret is s, extended over them. */
static uint32_t take_out(struct cluster_gaps *g, const sluice_v1_Span *s, uint32_t kept,
                         sluice_v1_Span *ret)
{
    const uint32_t from = find(g, s);
    uint32_t end = from;

    *ret = *s;
    for (; end < g->spans && compare(&g->span[end], s) == 0 && g->span[end].from_ns <= s->to_ns;
         end++) {
        ret->from_ns = MIN(ret->from_ns, g->span[end].from_ns);
        ret->to_ns = MAX(ret->to_ns, g->span[end].to_ns);
    }
    if (end != from + kept)
        memmove(&g->span[from + kept], &g->span[end], (g->spans - end) * sizeof *s);
    g->spans = g->spans + from + kept - end;
    return from;
}

static uint64_t length_ns(const sluice_v1_Span *s) { return s->to_ns - s->from_ns; }

/* The last place stays free for take_out(). */
void spans_add(struct cluster_gaps *g, const sluice_v1_Span *span)
{
    sluice_v1_Span joined;

    if (span->from_ns > span->to_ns || g->spans == CLUSTER_SPANS_MAX)
        return;
    uint32_t at = take_out(g, span, 1, &joined);

    g->span[at] = joined;
    if (g->spans < CLUSTER_SPANS_MAX)
        return;
    for (uint32_t i = 0; i < g->spans; i++)
        at = length_ns(&g->span[i]) < length_ns(&g->span[at]) ? i : at;
    memmove(&g->span[at], &g->span[at + 1], (--g->spans - at) * sizeof joined);
}

void spans_cut(struct cluster_gaps *g, const sluice_v1_Span *hole)
{
    sluice_v1_Span before, after;

    if (hole->from_ns >= hole->to_ns)
        return;
    (void)take_out(g, hole, 0, &before);
    after = before;
    before.to_ns = hole->from_ns;
    after.from_ns = hole->to_ns;
    if (length_ns(&before) > 0)
        spans_add(g, &before);
    if (length_ns(&after) > 0)
        spans_add(g, &after);
}

/* A stream is one run, with gaps wherever it lacks something, so it needs no place in the table. */
void spans_visit(const struct cluster_gaps *g, const char *source, spans_fn visit, void *arg)
{
    const size_t n = strlen(source);
    sluice_v1_Span s = { .type = 0 };

    if (n >= sizeof s.source)
        return;
    strcpy(s.source, source);
    for (uint32_t at = find(g, &s); at < g->spans && strcmp(g->span[at].source, source) == 0; at++)
        visit(arg, &g->span[at]);
    for (const sluice_v1_ProducerRun *run = g->run + runs_find(g, source);
         run < g->run + g->runs && strncmp(run->producer, source, n) == 0; run++) {
        const bool is_time = run->unit == sluice_v1_GapUnit_MILLISECONDS;

        if (run->unit == GAPS_BATCHES || untracked_is_marker(run->producer) ||
            !stream_name_read(run->producer, source, &s))
            continue;
        s.from_ns = is_time                ? run->lowest * NS_PER_MS
                    : run->earliest_ns > 1 ? run->earliest_ns
                                           : run->began_ns;
        s.to_ns = is_time ? (run->highest + 1) * NS_PER_MS - 1 : run->latest_ns;
        if (s.from_ns <= s.to_ns)
            visit(arg, &s);
    }
}
