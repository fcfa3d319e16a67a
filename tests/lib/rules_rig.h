/*
 * rules_rig.h - the state of rules at the end of a log that a test writes, entry by entry. Every
 * error fails the test (cmocka). One state at a time.
 */
#ifndef SLUICE_TESTS_RULES_RIG_H
#define SLUICE_TESTS_RULES_RIG_H

#include "store/rules/rules.h"

#define RULES_RIG_EPOCH 1u

extern struct rules_rig {
    struct cluster_rules t;
    uint64_t index, time_ns; /* of the last entry; of the next one */
    struct rule_entry entry; /* that is being written */
    /* Of a real log, which gets the entries then: it brings t up to date, and returns the index. */
    uint64_t (*commit)(const struct rule_entry *e);
} rules_rig;

int rules_rig_setup(void **state); /* no rules, behind entry 100 */

/* Begin an entry that follows the last change, or the last progress. */
void rules_rig_change(const sluice_v1_RuleChange *c);
void rules_rig_progress(void);
void rules_rig_add(enum rule_part_kind kind, const void *message);
/* Applies an entry as the next one. Returns its index. */
uint64_t rules_rig_apply(const struct rule_entry *e);

/* Sets an enabled rule. Returns the entry's index. */
uint64_t rules_rig_set(const char *name, const char *definition);
/* A step with n dead letters, whose events are in the slots of one record. */
sluice_v1_RuleStep rules_rig_dead(uint64_t rule, uint64_t number, uint64_t index, unsigned n);
/* Gives a rule so many more rows, with one letter each. */
void rules_rig_fill_rows(uint64_t rule, uint32_t rows);

void rules_rig_assert_same(const struct cluster_rules *a, const struct cluster_rules *b);

#endif
