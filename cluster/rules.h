/*
 * rules.h - rules, their open dead letters, mappings and schemas, as every node has them at the
 * same entry.
 *
 * The cluster only keeps this in checkpoints. store/rules/rules.h gives it its meaning.
 */
#ifndef SLUICE_CLUSTER_RULES_H
#define SLUICE_CLUSTER_RULES_H

#include <stdint.h>

#include "proto/rule.pb.h"

/* Of the event that a rule makes of the output of a flow. */
#define CLUSTER_FLOW_SCHEMA "sluice.flow.output"

#define CLUSTER_RULES_MAX        1000u
#define CLUSTER_RULES_TEXT_BYTES (512u * 1024u) /* of all definitions */
#define CLUSTER_FORMATS_BYTES    (256u * 1024u) /* of all mappings, with their names */
#define CLUSTER_SCHEMAS_BYTES    (256u * 1024u)
#define CLUSTER_LETTER_ROWS_MAX  16384u
/* RuleState.unfinished: of one rule, and of all together. */
#define CLUSTER_UNFINISHED_BYTES     sizeof((sluice_v1_RuleState *)0)->unfinished.bytes
#define CLUSTER_UNFINISHED_ALL_BYTES (128u * 1024u)

/* 5 MiB, of which only the used parts are ever touched. */
struct cluster_rules {
    sluice_v1_RuleTable table;
    uint32_t n, rows, text_bytes, formats_bytes, schemas_bytes;
    sluice_v1_RuleState rule[CLUSTER_RULES_MAX];          /* by id */
    sluice_v1_RuleLetterRow row[CLUSTER_LETTER_ROWS_MAX]; /* by rule, then by number */
    char text[CLUSTER_RULES_TEXT_BYTES];                  /* the definitions, in the rules' order */
    char formats[CLUSTER_FORMATS_BYTES];                  /* pairs of texts, each with its NUL */
    char schemas[CLUSTER_SCHEMAS_BYTES];                  /* the same */
};

static inline void cluster_rules_clear(struct cluster_rules *r)
{
    r->table = (sluice_v1_RuleTable)sluice_v1_RuleTable_init_zero;
    r->n = r->rows = r->text_bytes = r->formats_bytes = r->schemas_bytes = 0;
}

struct cluster;

#endif
