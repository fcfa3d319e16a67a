/*
 * caps_count.c - counts how much of the replicated tables is used.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "config/settings/settings.h"
#include "import/mapping/mapping_set.h"
#include "serve/health/caps.h"
#include "store/gaps/runs.h"
#include "store/gaps/streams.h"
#include "store/rules/formats.h"
#include "store/rules/rules.h"
#include "store/state/positions.h"

#define UNUSED_NAMES 3u

void caps_count_gaps(struct caps *caps, const struct cluster_gaps *g, uint64_t now_ns)
{
    uint32_t runs = 0, streams = 0, feeds = 0;

    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        if (run->unit == GAPS_BATCHES)
            runs += runs_is_in_use(g, run, now_ns);
        else
            streams += !streams_is_spare(g, run, now_ns);
    }
    for (uint32_t i = 0; i < g->feeds; i++)
        feeds += !streams_feed_is_spare(&g->feed[i], now_ns);
    caps->of[CAP_PRODUCER_RUNS] = (struct cap_use){ runs, CLUSTER_RUNS_MAX };
    /* Markers may have places beyond the limit. */
    caps->of[CAP_STREAMS] =
        (struct cap_use){ MIN(streams, CLUSTER_STREAMS_MAX), CLUSTER_STREAMS_MAX };
    caps->of[CAP_GAPS] = (struct cap_use){ g->n, cluster_gaps_limit(g) };
    caps->of[CAP_FEEDS] = (struct cap_use){ feeds, CLUSTER_FEEDS_MAX };
}

/* When a consumer last held or wanted a share of the name, or an operator moved it. */
static uint64_t last_used_ns(const sluice_v1_NamedPosition *first, uint64_t now_ns)
{
    uint64_t used_ns = 0;

    for (const sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (position_is_held(at, now_ns))
            return now_ns;
        used_ns = MAX(used_ns, MAX(at->moved_ns, MAX(at->renewed_ns, at->wanted_ns)));
    }
    return used_ns;
}

static void add_unused_name(struct caps *caps, const char *name, uint64_t for_ns)
{
    const uint64_t minutes = for_ns / NS_PER_S / 60, hours = minutes / 60;
    const size_t used = strlen(caps->unused_names);

    snprintf(caps->unused_names + used, sizeof caps->unused_names - used, "%s%s (%" PRIu64 " %s)",
             used > 0 ? ", " : "", name,
             hours >= 48  ? hours / 24
             : hours >= 2 ? hours
                          : minutes,
             hours >= 48  ? "days"
             : hours >= 2 ? "h"
                          : "min");
}

void caps_count_subscriptions(struct caps *caps, const struct positions *p, uint64_t now_ns)
{
    struct unused {
        const char *name;
        uint64_t for_ns;
    } longest[UNUSED_NAMES + 1] = { 0 }; /* the last one drops out */

    caps->of[CAP_SUBSCRIPTIONS] = (struct cap_use){ p->n, CLUSTER_POSITIONS_MAX };
    for (uint32_t i = 0; i < p->n; i += p->at[i].shares) {
        const uint64_t for_ns = now_ns - MIN(last_used_ns(&p->at[i], now_ns), now_ns);
        uint32_t k = UNUSED_NAMES;

        for (; k > 0 && longest[k - 1].for_ns < for_ns; k--)
            longest[k] = longest[k - 1];
        longest[k] = (struct unused){ p->at[i].name, for_ns };
    }
    caps->unused_names[0] = '\0';
    for (uint32_t k = 0; k < UNUSED_NAMES && longest[k].name != NULL; k++)
        add_unused_name(caps, longest[k].name, longest[k].for_ns);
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
    caps->of[CAP_SCHEMA_BYTES] = (struct cap_use){ rules->schemas_bytes, CLUSTER_SCHEMAS_BYTES };
}

void caps_count_settings(struct caps *caps, const struct settings *s)
{
    uint32_t types = 0;

    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++)
        types += s->known[type];
    caps->of[CAP_TYPES] = (struct cap_use){ types, SETTINGS_TYPES - SETTINGS_CUSTOM_MIN };
    caps->of[CAP_NETWORKS] = (struct cap_use){ s->policy.sources, SETTINGS_SOURCES_MAX };
}
