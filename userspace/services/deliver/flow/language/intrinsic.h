/*
 * intrinsic.h - the intrinsic functions, from States.Array to States.UUID.
 *
 * Thread:  the execution's. Errors: States.IntrinsicFailure, and those of eval.h.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_INTRINSIC_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_INTRINSIC_H

#include "deliver/flow/language/eval.h"

struct asl_invocation;

struct asl_intrinsic {
    const char *name;
    /* A letter for each argument: list, object, string, number, boolean, or ? for anything. A *
     * stands for any number of further ones. */
    const char *kinds;
    size_t required;
    const char *takes; /* the same in words */
    /* Returns NULL, or what is wrong with the arguments. */
    const char *(*run)(struct asl_invocation *call);
};

/* NULL if there is none of this name. */
const struct asl_intrinsic *asl_intrinsic_find(struct asl_text name);
/* The arguments are a JSON list. It appends the result to `out`, which is empty. */
void asl_intrinsic_call(struct asl_eval *e, const struct asl_intrinsic *f, const char *field,
                        struct asl_text arguments, struct buffer *out);

#endif
