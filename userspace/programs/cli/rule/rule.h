/*
 * rule.h - shared by the files of `sluice rule` and `sluice deadletter`. The functions return exit
 * codes, after an error message on stderr.
 */
#ifndef SLUICE_CLI_RULE_H
#define SLUICE_CLI_RULE_H

#include "cli/rule/rule_ask.h"
#include "deliver/definition.h"
#include "store/rules/rules.h"

/* The options that stand for keys of a definition. */
enum rule_key {
    KEY_PATTERN,
    KEY_ALARM,
    KEY_TARGET,
    KEY_ON_SUCCESS,
    KEY_ON_FAILURE,
    KEY_RETRY,
    KEY_BREAKER,
    KEY_CONCURRENCY,
    KEY_RATE,
    KEY_TRACE,
    KEY_ENABLED,
    RULE_KEYS,
};

struct rule_options {
    struct cli_options common;
    const char *name; /* or the id of an event; NULL: not given, as the other texts */
    const char *key[RULE_KEYS];
    const char *file, *from, *to, *zone;
    uint32_t samples;
    bool dry_run, force, yes, restored;
    bool only_tries; /* so the rule needs no target */
};

/* rule_source.c: the definitions that the options or a file have, with their names. */
struct rule_source {
    struct yaml_doc doc[RULE_KEYS];
    struct yaml_node group;
    struct yaml_doc before; /* the definition that the options change */
    struct rule_definition *rule;
    size_t n;
    char *flow[CLUSTER_RULES_MAX]; /* the texts that stand for files of state machines */
    size_t flows;
};
/* ret needs rule_source_fini() in every case. */
int rule_source_read(struct rule_source *ret, const struct rule_options *o);
void rule_source_fini(struct rule_source *s);

/* rule_set.c */
int rule_set(const struct rule_options *o);
int rule_enable(const struct rule_options *o);
int rule_disable(const struct rule_options *o);
int rule_delete(const struct rule_options *o);
/* Has the daemon check the rules, with each other and with its own. *ret_place: the log's end. */
int rule_check(const struct rule_options *o, const struct rule_source *s, uint64_t *ret_place);

/* deadletter.c: says which letters `chosen` means, if any, and asks whether they may be dropped. */
int rule_confirm_drop(const struct cli_options *o, const sluice_v1_RuleRequest *chosen,
                      bool dry_run, bool yes);

/* rule_show.c */
int rule_print_list(const struct rule_options *o);
int rule_print_one(const struct rule_options *o);
int rule_print_history(const struct rule_options *o);

/* rule_test.c */
int rule_test(const struct rule_options *o);

/* rule_states.c: the steps of an execution. */
int rule_states_print(const sluice_v1_RuleHistory *h, int indent);

/* rule_steps.c */
int rule_print_trace(const struct rule_options *o);
/* Prints an event as a line for people; event may be NULL. */
int rule_event_print(const uint8_t *event, size_t bytes);
/* Returns an event as JSON, valid until the next call; "null" if event is NULL. */
const char *rule_event_json(const uint8_t *event, size_t bytes, enum event_shape shape);
/* As rule_json_write(), on one line of stdout. */
int rule_json_print(json_t *object, const char *key, const char *value);

#endif
