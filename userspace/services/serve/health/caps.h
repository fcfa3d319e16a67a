/*
 * caps.h - the tables of a fixed size that fill up over time: how full each one is, its metrics,
 * and the problem cap_near (docs/reference/limits.md).
 *
 * In a table that evicts by itself, only the rows that cannot give way count as used. To add a cap,
 * give it a row in caps.c and on that page, and count it in caps_count.c or operate_caps.c.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_SERVE_HEALTH_CAPS_H
#define SLUICE_SERVE_HEALTH_CAPS_H

#include <stdint.h>

enum cap {
    CAP_PRODUCER_RUNS,
    CAP_STREAMS,
    CAP_GAPS,
    CAP_FEEDS,
    CAP_SUBSCRIPTIONS,
    CAP_WITHDRAWALS,
    CAP_RULES,
    CAP_RULE_BYTES,
    CAP_LETTER_GROUPS,
    CAP_RULE_LETTER_GROUPS,
    CAP_MAPPINGS,
    CAP_MAPPING_BYTES,
    CAP_SCHEMA_BYTES,
    CAP_TYPES,
    CAP_NETWORKS,
    CAP_MEMBERS,
    CAP_SIGNING_KEYS,
    CAP_ORPHAN_FILES,
    CAP_BUCKETS,
    CAP_DEDUPE_FILES,
    CAPS,
};

struct caps {
    struct cap_use {
        uint32_t used;
        uint32_t limit; /* 0: the use is not known */
    } of[CAPS];
    char unused_names[280]; /* the named subscriptions that have been unused the longest */
};

struct problem_sink;
struct writer;
void caps_check(const struct problem_sink *to, const struct caps *caps);
void caps_put_metrics(struct writer *w, const struct caps *caps);

/* caps_count.c. may_widen: the cluster raises the limit of streams when it needs to. */
struct cluster_gaps;
struct cluster_rules;
struct positions;
struct settings;
void caps_count_gaps(struct caps *caps, const struct cluster_gaps *g, uint64_t now_ns);
void caps_count_subscriptions(struct caps *caps, const struct positions *p, uint64_t now_ns);
void caps_count_rules(struct caps *caps, const struct cluster_rules *rules);
void caps_count_settings(struct caps *caps, const struct settings *s);

#endif
