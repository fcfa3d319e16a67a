/*
 * expression.h - all that a field of a state can compute: a literal, a path, a call of an intrinsic
 * function, or a payload template such as Parameters.
 *
 * Thread:  any; an expression does not change once it is read. Errors: see reader.h and eval.h.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_EXPRESSION_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_EXPRESSION_H

#include "deliver/flow/language/intrinsic.h"
#include "deliver/flow/language/path.h"

struct asl_expression {
    const char *field; /* for errors */
    /* One of these three. With none it is a template, whose parts are joined as they are. */
    struct asl_text literal;
    const struct asl_path *path;
    const struct asl_intrinsic *intrinsic;
    const struct asl_expression *first, *next; /* arguments, or parts */
};

/* The contents that the string of a field may have. */
enum asl_syntax { ASL_ANY_PATH, ASL_REFERENCE_PATH, ASL_PATH_OR_CALL };

struct asl_expression *asl_expression_read(struct asl_reader *r, const struct json_node *node,
                                           enum asl_syntax syntax);
/* Any JSON value, as it is. */
struct asl_expression *asl_constant_read(struct asl_reader *r, const struct json_node *node);
/* Any JSON value, in which the members whose names end with .$ are computed. */
struct asl_expression *asl_template_read(struct asl_reader *r, const struct json_node *node);

/* The result is a part of the input, of the machine or of `own`, which it empties first. NULL gives
 * the input. A path that matches nothing is a failure. */
struct asl_text asl_evaluate(struct asl_eval *e, const struct asl_expression *x,
                             struct asl_text input, struct buffer *own);

#endif
