/*
 * choice.h - the conditions of a Choice state.
 *
 * Thread:  any; a condition does not change once it is read. Errors: see reader.h and eval.h.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_CHOICE_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_CHOICE_H

#include "deliver/flow/language/expression.h"

struct asl_condition;

/* Only a rule at the top may have Next, which is the caller's to read. */
struct asl_condition *asl_condition_read(struct asl_reader *r, const struct json_node *rule,
                                         bool at_top);
/* A value of another type than the operator's does not match. A missing one is a failure, except
 * for IsPresent. */
bool asl_condition_holds(struct asl_eval *e, const struct asl_condition *c, struct asl_text input);

#endif
