/*
 * path.h - JSONPath as Step Functions has it.
 *
 *   $.a.b  $['a b']  $[0]  $[-1]  $$.State.Name      one value, which must be there
 *   $['a','b']                                        at the end: an object of those members
 *   $[*]  $.*  $[1:3]  $[0,2]  $..a  $[?(@.a > 1)]    a list of all that match, which may be empty
 *
 * Thread:  any; a path does not change once it is read. Errors: see reader.h and eval.h.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_PATH_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_PATH_H

#include "deliver/flow/language/eval.h"
#include "deliver/flow/language/reader.h"

#define ASL_PATH_STEPS_MAX 64u

enum asl_filter_kind {
    FILTER_EQUAL,
    FILTER_UNEQUAL,
    FILTER_AT_MOST,
    FILTER_AT_LEAST,
    FILTER_LESS,
    FILTER_GREATER,
    FILTER_IN,
    FILTER_NOT_IN,
    FILTER_EXISTS,
    FILTER_NOT,
    FILTER_ALL,
    FILTER_ANY,
};

struct asl_filter {
    enum asl_filter_kind kind;
    struct asl_operand {
        const struct asl_path *path; /* or else the literal */
        struct asl_text literal;
    } left, right;
    const struct asl_filter *first, *next; /* what NOT, ALL and ANY are made of */
};

enum asl_selector_kind { SELECT_NAME, SELECT_INDEX, SELECT_SLICE, SELECT_ALL, SELECT_FILTER };

struct asl_selector {
    enum asl_selector_kind kind;
    bool descends;        /* it follows two dots */
    struct asl_text name; /* with quotes */
    int64_t from, to;     /* an index is `from` */
    const struct asl_filter *filter;
    const struct asl_selector *also, *next; /* after a comma; the next step */
};

struct asl_path {
    enum { ROOT_INPUT, ROOT_CONTEXT, ROOT_CURRENT } root; /* $, $$ and @ */
    bool is_reference;                                    /* it can only name one place */
    bool gives_list;
    const struct asl_selector *first;
    struct asl_text written;
};

/* Reads at the cursor. An `embedded` path, in a function or a filter, ends before a blank, a comma,
 * an operator or a parenthesis. */
const struct asl_path *asl_path_read(struct asl_reader *r, bool embedded);

/* The result is a part of the input, or of `own`, which it empties first. ASL_NONE without a
 * failure means that the path matches nothing. */
struct asl_text asl_path_get(struct asl_eval *e, const struct asl_path *p, struct asl_text input,
                             struct buffer *own);
/* Gives the input with the value at this reference path, as ResultPath does. */
struct asl_text asl_path_set(struct asl_eval *e, const struct asl_path *p, struct asl_text input,
                             struct asl_text value, struct buffer *own);

#endif
