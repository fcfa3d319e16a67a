/*
 * caps_count.c - counts how much of the replicated tables is used.
 */
#include <sys/param.h>

#include "config/settings/settings.h"
#include "import/mapping/mapping_set.h"
#include "serve/health/caps.h"
#include "store/gaps/missing.h"
#include "store/gaps/streams.h"
#include "store/rules/formats.h"
#include "store/rules/rules.h"

/* A run without gaps gives way in a full table. If it was still active, its next gap is missed. */
#define ACTIVE_RUN_NS (600 * NS_PER_S)

void caps_count_gaps(struct caps *caps, const struct cluster_gaps *g, bool may_widen,
                     uint64_t now_ns)
{
    const uint32_t streams_limit = may_widen ? CLUSTER_STREAMS_MAX : cluster_streams_limit(g);
    uint32_t runs = 0, streams = 0, feeds = 0;

    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        if (run->unit == GAPS_BATCHES)
            runs +=
                run->heard_ns + ACTIVE_RUN_NS > now_ns || missing_has(g, run->id, 0, UINT64_MAX);
        else
            streams += !streams_is_spare(g, run, now_ns);
    }
    for (uint32_t i = 0; i < g->feeds; i++)
        feeds += !streams_feed_is_spare(&g->feed[i], now_ns);
    caps->of[CAP_PRODUCER_RUNS] = (struct cap_use){ runs, CLUSTER_RUNS_MAX };
    /* Markers may have places beyond the limit. */
    caps->of[CAP_STREAMS] = (struct cap_use){ MIN(streams, streams_limit), streams_limit };
    caps->of[CAP_GAPS] = (struct cap_use){ g->n, cluster_gaps_limit(g) };
    caps->of[CAP_FEEDS] = (struct cap_use){ feeds, CLUSTER_FEEDS_MAX };
}

void caps_count_rules(struct caps *caps, const struct cluster_rules *rules)
{
    uint32_t mappings = 0, most_rows = 0;

    for (const char *at = rules->formats; at < rules->formats + rules->formats_bytes;
         at = mapping_list_next(at))
        mappings++;
    for (const sluice_v1_RuleState *r = rules->rule; r < rules->rule + rules->n; r++) {
        const uint32_t rows = rules_row_from(rules, r->id + 1, 0) - rules_row_from(rules, r->id, 0);

        most_rows = MAX(most_rows, rows);
    }
    caps->of[CAP_RULES] = (struct cap_use){ rules->n, CLUSTER_RULES_MAX };
    caps->of[CAP_RULE_BYTES] = (struct cap_use){ rules->text_bytes, CLUSTER_RULES_TEXT_BYTES };
    caps->of[CAP_LETTER_GROUPS] = (struct cap_use){ rules->rows, CLUSTER_LETTER_ROWS_MAX };
    caps->of[CAP_RULE_LETTER_GROUPS] = (struct cap_use){ most_rows, CLUSTER_LETTER_ROWS_MAX / 2 };
    caps->of[CAP_MAPPINGS] = (struct cap_use){ mappings, FORMATS_MAX };
    caps->of[CAP_MAPPING_BYTES] = (struct cap_use){ rules->formats_bytes, CLUSTER_FORMATS_BYTES };
}

void caps_count_settings(struct caps *caps, const struct settings *s)
{
    uint32_t types = 0;

    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++)
        types += s->known[type];
    caps->of[CAP_TYPES] = (struct cap_use){ types, SETTINGS_TYPES - SETTINGS_CUSTOM_MIN };
    caps->of[CAP_NETWORKS] = (struct cap_use){ s->policy.sources, SETTINGS_SOURCES_MAX };
}
