/*
 * untracked.c - see untracked.h.
 */
#include "store/gaps/untracked.h"

#include "store/gaps/runs.h"
#include "store/gaps/streams.h"

#define SNAPSHOT_LEAD_NS NS_PER_S /* a book's first snapshot may be so much older than its stream */

static const char *ending_of(const char *stream)
{
    const char *slash = strchr(stream, '/');

    return slash != NULL ? slash + 1 : stream;
}

bool untracked_is_marker(const char *stream)
{
    const char *ending = ending_of(stream);

    return ending[0] == '*' &&
           (strcmp(ending, MARKER_REFUSED) == 0 || strcmp(ending, MARKER_DISPLACED) == 0);
}

bool untracked_marks(const char *marker, const char *source)
{
    const size_t n = strcspn(source, "/");

    return ending_of(marker) == marker || (strncmp(marker, source, n) == 0 && marker[n] == '/');
}

bool untracked_concerns(const char *marker, const sluice_v1_QueryRequest *query)
{
    for (pb_size_t i = 0; i < query->sources_count; i++)
        if (untracked_marks(marker, query->sources[i]))
            return true;
    return query->sources_count == 0;
}

/* Each stream that was ever tracked has counted as a run. */
bool untracked_is_unmarked(const struct cluster_gaps *g)
{
    return streams_need_widening(g) && g->counts.runs >= CLUSTER_NARROW_STREAMS_MAX &&
           g->counts.streams_untracked > 0;
}

/* A narrow table knows only when the last stream was untracked, so every collected source counts.
 * source NULL: any. */
static bool is_unmarked_since(const struct cluster_gaps *g, const char *source, uint64_t from_ns)
{
    if (!untracked_is_unmarked(g) || from_ns > g->counts.untracked_ns + STREAMS_UNHEARD_NS)
        return false;
    if (source == NULL || g->feeds == CLUSTER_FEEDS_MAX)
        return true;
    for (uint32_t i = 0; i < g->feeds; i++)
        if (strcmp(g->feed[i].source, source) == 0)
            return true;
    return false;
}

bool untracked_may_hide_gap(const struct cluster_gaps *g, const struct gaps_question *q)
{
    if (q->query == NULL || q->query->sources_count == 0)
        return is_unmarked_since(g, NULL, q->from_ns);
    for (pb_size_t i = 0; i < q->query->sources_count; i++)
        if (is_unmarked_since(g, q->query->sources[i], q->from_ns))
            return true;
    return false;
}

/* A collector may have stored a snapshot after its last report, so a marker counts for longer. */
bool untracked_has_book(const struct cluster_gaps *g, const struct gaps_question *q,
                        const sluice_v1_ProducerRun *own)
{
    assert(q->source != NULL);
    if (own != NULL && (own->earliest_ns ?: own->began_ns) <= q->from_ns + SNAPSHOT_LEAD_NS)
        return false;
    if (!g->is_wide)
        return is_unmarked_since(g, q->source, q->from_ns);
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        if (run->unit != GAPS_BATCHES && untracked_is_marker(run->producer) &&
            untracked_marks(run->producer, q->source) && q->to_ns > run->earliest_ns &&
            q->from_ns <= run->latest_ns + STREAMS_UNHEARD_NS)
            return true;
    }
    return false;
}
