/*
 * definition.h - a rule or an alarm as an operator has written it (docs/rules/rules.md).
 *
 * The log keeps a definition as JSON, which is YAML, too. So the command line, the node that stores
 * it and the node that runs it all read it with this code.
 *
 * Thread:  any; a definition never changes, so threads may share it.
 * Errors:  -EINVAL: struct text_fault says what is wrong, and where. -ENOMEM.
 */
#ifndef SLUICE_DELIVER_DEFINITION_H
#define SLUICE_DELIVER_DEFINITION_H

#include "deliver/alarm.h"
#include "deliver/flow/flow_spec.h"
#include "deliver/target/retry.h"
#include "deliver/target/target.h"
#include "pattern/pattern.h"

#define RULE_CONCURRENCY_MAX 64u
#define RULE_TASKS_MAX       16u
#define RULE_TARGETS_MAX     (TARGET_ROLES + RULE_TASKS_MAX)

struct rule_target {
    bool is_there;    /* false for a flow, which has only a breaker, and a spec to show */
    const char *name; /* of its role, or of the task that calls it */
    struct target_spec spec;
    struct retry retry;
    struct breaker_config breaker;
};

struct rule_definition {
    struct yaml_doc doc;          /* empty if the definition borrows another one's node */
    const struct yaml_node *node; /* the group that it was read from */
    const char *name;             /* NULL: it names none */
    enum { RULE_AS_IT_IS, RULE_ENABLED, RULE_DISABLED } enabled;
    struct pattern *pattern; /* NULL: every event, or an alarm */
    enum event_shape shape;  /* of the events that it delivers as JSON */
    bool is_alarm;
    struct alarm alarm;
    struct flow_spec flow;
    struct rule_target target[RULE_TARGETS_MAX]; /* by role, and then those of a flow's tasks */
    uint32_t concurrency;
    uint32_t rate;  /* events a second; 0: no limit */
    uint32_t trace; /* one of so many successes is recorded; 0: none */
    bool dead_letters;
    bool history; /* it also delivers backfills */
};

extern const char *const rule_role_names[TARGET_ROLES]; /* the keys: "target", ... */

/* Reads a group, and borrows its document. ret needs rule_definition_fini() in every case. */
int rule_definition_read(struct rule_definition *ret, const struct yaml_node *n,
                         struct text_fault *f);
/* The same from a text, which it copies. */
int rule_definition_parse(struct rule_definition *ret, const char *text, size_t bytes,
                          struct text_fault *f);
void rule_definition_fini(struct rule_definition *d); /* accepts a zeroed one */

/* Returns it as JSON, to be freed, or NULL without memory. For the log, the keys name and enabled
 * are left out. */
char *rule_definition_json(const struct rule_definition *d, bool for_log);

/* Would these schemas accept its pattern and its templates, too, and give their names the same
 * fields? Returns 0, -ENOMEM, or -EINVAL and a fault without a place. */
int rule_definition_check_again(const struct rule_definition *d, const struct schemas *all,
                                struct text_fault *f);

/* The target that stands for this function or resource of its flow, or NULL. */
const struct rule_target *rule_task(const struct rule_definition *d, const char *name);

/* Checks the functions of its flow as calls_check() does, and names the state that has one at
 * fault. A missing one comes first. A name that is computed can only be looked up when it is
 * called. */
int rule_functions_check(const struct rule_definition *d, const struct config_rules *config,
                         const char **ret_state, char error[TARGET_ERROR_BYTES]);

/* Do its events get their risk scores? */
bool rule_wants_risk(const struct rule_definition *d);

/* Does one of its targets add events to the log? */
bool rule_makes_events(const struct rule_definition *d);

/* Can the events that d[start] makes lead to that rule again? All n definitions have names. Returns
 * 0, or -ELOOP with a sentence that names the rules and the types on the way, or -ENOMEM. */
int rule_loop_find(const struct rule_definition *const *d, size_t n, size_t start, char *ret,
                   size_t bytes);

#endif
