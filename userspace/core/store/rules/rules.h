/*
 * rules.h - the replicated state of rules: their definitions, their places in the log, their
 * counts, and which of their dead letters are open. deliver/ runs them.
 *
 * The effect of an entry depends only on the entries before it, so all nodes agree. An entry that
 * does not fit has no effect, so its writer looks at the state afterwards:
 *
 * - A change names the change before it. So what an operator's node has checked, for example that
 *   the rules make no loop, still holds when the change takes effect.
 * - Progress names the progress before it. So an entry that is sent twice counts once, and a former
 *   leader cannot write between the entries of the present one.
 *
 * A rule's place only moves forward, unless an operator moves it.
 *
 * Thread:  one at a time.
 * Limits:  those of cluster/rules.h.
 */
#ifndef SLUICE_STORE_RULES_H
#define SLUICE_STORE_RULES_H

#include "cluster/cluster.h"
#include "store/rules/rule_entry.h"

#define RULE_NAME_MAX         (sizeof((sluice_v1_RuleState *)0)->name - 1)
#define RULE_DEFINITION_BYTES sizeof((sluice_v1_RuleChange *)0)->definition /* with its NUL */
#define RULES_DAY_NS          86400000000000ull
#define RULES_LETTER_DAYS     14u /* by RuleTable.clock_ns, while that runs */
#define RULES_ROW_LETTERS     64u
#define RULES_GROUP_ENTRIES   256u /* see RuleLink */

/* Is it 1 to 48 letters, digits, '.', '_' and '-', without '-' at its beginning? */
bool rules_name_is_good(const char *name);

/* For operators: "ok", "failing", "breaker open"; and "set", "delete". */
const char *rule_health_name(const sluice_v1_RuleHealth *h);
const char *rule_change_name(sluice_v1_RuleChange_Kind kind);

/* Applies a committed LOG_RULES. Returns true if it has changed a mapping or a schema. */
bool rules_apply(struct cluster_rules *t, const struct log_record *r, const void *payload);

/* Disables the rules that are enabled, for a copied log that begins a cluster. */
void rules_pause_restored(struct cluster_rules *t);

void rules_copy(struct cluster_rules *to, const struct cluster_rules *from);

/* NULL: there is none. */
const sluice_v1_RuleState *rules_find(const struct cluster_rules *t, const char *name);
const sluice_v1_RuleState *rules_find_id(const struct cluster_rules *t, uint64_t id);
/* Its definition_bytes of JSON, without a NUL behind them. */
const char *rules_definition(const struct cluster_rules *t, const sluice_v1_RuleState *rule);

/* The first row at or behind the one for this letter. */
uint32_t rules_row_from(const struct cluster_rules *t, uint64_t rule, uint64_t number);
/* The number of a rule's open dead letters; ret_redriving may be NULL. */
uint64_t rules_letters(const struct cluster_rules *t, uint64_t rule, uint64_t *ret_redriving);
/* The number for a rule's next letter. Each day of the table's clock begins a new row, because a
 * row stays as long as its last letter. */
uint64_t rules_letter_number(const struct cluster_rules *t, const sluice_v1_RuleState *rule);
/* The lowest index that open dead letters need; 0: there are none. */
uint64_t rules_oldest_letter(const struct cluster_rules *t);

/* Has the rule listed this place as done, although it is not before the rule's own? */
bool rule_has_finished(const sluice_v1_RuleState *rule, uint64_t place);

/* The bounds of RuleCounts.execution_durations. */
#define RULE_DURATIONS 10u
extern const uint32_t rule_duration_ms[RULE_DURATIONS];
unsigned rule_duration_bucket(uint64_t ns);

void rule_counts_add(sluice_v1_RuleCounts *to, const sluice_v1_RuleCounts *from);
/* Counts an execution that has ended. */
void rule_counts_add_execution(sluice_v1_RuleCounts *to, bool succeeded, uint64_t ns);

/* Of all rules and alarms together. */
struct rules_sums {
    sluice_v1_RuleCounts counts;
    uint64_t letters;
    uint64_t waiting_ns; /* the earliest of those that are enabled; 0: none waits */
};
void rules_add_up(const struct cluster_rules *t, struct rules_sums *ret);

/* The link for the next entry with steps, whose places are from low to high. */
sluice_v1_RuleLink rules_link(const struct cluster_rules *t, uint64_t low, uint64_t high);

#endif
