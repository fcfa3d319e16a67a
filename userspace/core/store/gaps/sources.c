/*
 * sources.c - see sources.h.
 */
#include "store/gaps/sources.h"

#include <string.h>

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

uint32_t sources_of(const struct cluster_gaps *g, uint64_t run_id, const sluice_v1_Gap *gap,
                    const char *ret[SOURCES_NAMED_MAX])
{
    uint32_t n = 0;

    for (uint32_t at = find(g, run_id); at < g->sources && g->source[at].run_id == run_id; at++) {
        if (n == SOURCES_NAMED_MAX ||
            g->source[at].listed_ns >= (gap != NULL ? gap->found_ns : UINT64_MAX))
            return 0;
        ret[n++] = g->source[at].source;
    }
    return n;
}
