/*
 * flow_spec.h - the target `flow` of a rule, as an operator has written it (docs/rules/flows.md).
 *
 * The key `flow` has the state machine: as a group, as its JSON in a text, or as "zstd:" and that
 * JSON compressed, in base64. `sluice rule set` puts one of the last two in place of a file's name.
 *
 * Thread:  any; a spec never changes, so threads may share it.
 * Errors:  -EINVAL with a struct text_fault, or -ENOMEM.
 */
#ifndef SLUICE_DELIVER_FLOW_FLOW_SPEC_H
#define SLUICE_DELIVER_FLOW_FLOW_SPEC_H

#include "deliver/flow/language/asl.h"
#include "config/spec.h"

#define FLOW_DEFINITION_BYTES_MAX (1u << 20)
#define FLOW_TIMEOUT_S            300u

struct flow_spec {
    struct asl_machine *machine; /* NULL: the rule's target is no flow */
    bool ordered;                /* a symbol has one execution at a time */
    uint32_t executions;         /* under way at most */
};

/* Overlooks the keys `tasks` and `breaker`. ret needs flow_spec_fini() in every case. */
int flow_spec_read(struct flow_spec *ret, const struct yaml_node *group, struct text_fault *f);
void flow_spec_fini(struct flow_spec *s); /* accepts a zeroed one */

/* Can a task of the machine call something by this name? */
bool flow_spec_may_call(const struct flow_spec *s, const char *name);

/* Is this value of the key `flow` the name of a file? */
bool flow_spec_names_file(const struct yaml_node *flow);
/* The state machine that any other value stands for, to be freed; NULL without memory. */
char *flow_spec_json(const struct yaml_node *flow, size_t *ret_bytes);
/* Checks a definition, and makes the text for the key `flow` of it, which the caller frees. The
 * fault's place is in the definition. */
int flow_spec_embed(char **ret, const char *definition, size_t bytes, struct text_fault *f);

#endif
