/*
 * path_read.c - reads a path and its filters.
 */
#include <ctype.h>
#include <stdlib.h>

#include "deliver/flow/language/path.h"

/* --- filters ---------------------------------------------------------------------------------- */

static bool operand_read(struct asl_reader *r, struct asl_operand *ret)
{
    struct buffer list = { 0 };

    if (!asl_take(r, "[")) {
        if (*r->at == '@' || *r->at == '$')
            ret->path = asl_path_read(r, true);
        else
            ret->literal = asl_literal_read(r, ASL_IN_PATH);
        return r->rc == 0;
    }
    buffer_put(&list, "[", 1);
    while (r->rc == 0 && !asl_take(r, "]")) {
        if (list.bytes > 1 && !asl_take(r, ","))
            asl_refuse_here(r, "a comma or ] is missing");
        asl_comma_put(&list);
        asl_put(&list, asl_literal_read(r, ASL_IN_PATH));
    }
    buffer_put(&list, "]", 1);
    ret->literal = asl_keep_buffer(r, &list);
    return r->rc == 0;
}

static bool comparison_read(struct asl_reader *r, struct asl_filter *f)
{
    static const char *const sign[FILTER_EXISTS] = {
        "==", "!=", "<=", ">=", "<", ">", "in", "nin"
    };

    if (!operand_read(r, &f->left))
        return false;
    for (f->kind = 0; f->kind < FILTER_EXISTS; f->kind++) {
        if (asl_take(r, sign[f->kind]))
            return operand_read(r, &f->right);
    }
    if (f->left.path == NULL || strchr(")&|", *r->at) == NULL)
        return asl_refuse_here(r, "a filter supports only ==, !=, <, <=, >, >=, in and nin");
    return true;
}

static struct asl_filter *group_read(struct asl_reader *r);

static struct asl_filter *term_read(struct asl_reader *r)
{
    bool negated = asl_take(r, "!");
    struct asl_filter *f, *outer;

    if (asl_take(r, "("))
        f = group_read(r);
    else if ((f = asl_alloc(r, sizeof *f)) != NULL && !comparison_read(r, f))
        return NULL;
    if (!negated)
        return f;
    outer = asl_alloc(r, sizeof *outer);
    if (outer != NULL)
        *outer = (struct asl_filter){ .kind = FILTER_NOT, .first = f };
    return outer;
}

/* FILTER_ANY is made of FILTER_ALL, and that of terms. */
static struct asl_filter *chain_read(struct asl_reader *r, enum asl_filter_kind kind)
{
    struct asl_filter *chain = asl_alloc(r, sizeof *chain), *part;
    const struct asl_filter **link;

    if (chain == NULL)
        return NULL;
    chain->kind = kind;
    link = &chain->first;
    do {
        *link = part = kind == FILTER_ANY ? chain_read(r, FILTER_ALL) : term_read(r);
        if (part == NULL)
            return NULL;
        link = &part->next;
    } while (asl_take(r, kind == FILTER_ANY ? "||" : "&&"));
    return chain;
}

/* The cursor is after an opening parenthesis. */
static struct asl_filter *group_read(struct asl_reader *r)
{
    struct asl_filter *f;

    if (++r->nesting > ASL_NESTING_MAX)
        asl_refuse_here(r, "this is nested too deeply");
    f = chain_read(r, FILTER_ANY);
    r->nesting--;
    return f != NULL && (asl_take(r, ")") || asl_refuse_here(r, ") is missing")) ? f : NULL;
}

/* --- steps ------------------------------------------------------------------------------------ */

static bool index_take(struct asl_reader *r, int64_t *ret)
{
    char *end;

    asl_take(r, "");
    if (!isdigit((unsigned char)r->at[*r->at == '-']))
        return false;
    *ret = strtoll(r->at, &end, 10);
    r->at = end;
    return true;
}

/* A name or an index, or the first one's slice. */
static bool choice_read(struct asl_reader *r, struct asl_selector *s)
{
    bool has_index = index_take(r, &s->from);

    if (asl_take(r, ":")) {
        s->kind = SELECT_SLICE;
        if (!index_take(r, &s->to))
            s->to = INT64_MAX;
        return !asl_take(r, ":") || asl_refuse_here(r, "a slice with a step is not supported");
    }
    s->kind = has_index ? SELECT_INDEX : SELECT_NAME;
    if (!has_index && *r->at != '\'' && *r->at != '"')
        return asl_refuse_here(r, "an index, a slice, a quoted name, * or ?(...) must follow [");
    if (!has_index)
        s->name = asl_literal_read(r, ASL_IN_PATH);
    return r->rc == 0;
}

static bool bracket_read(struct asl_reader *r, struct asl_selector *s)
{
    if (asl_take(r, "*")) {
        s->kind = SELECT_ALL;
    } else if (asl_take(r, "?")) {
        s->kind = SELECT_FILTER;
        if (!asl_take(r, "("))
            return asl_refuse_here(r, "( is missing");
        s->filter = group_read(r);
    } else if (choice_read(r, s)) {
        for (struct asl_selector *last = s, *more; asl_take(r, ","); last = more) {
            last->also = more = asl_alloc(r, sizeof *more);
            if (more == NULL || !choice_read(r, more))
                return false;
            if (more->kind != s->kind || s->kind == SELECT_SLICE)
                return asl_refuse_here(r, "commas may only join names, or only indexes");
        }
    }
    return r->rc == 0 && (asl_take(r, "]") || asl_refuse_here(r, "] is missing"));
}

static bool dotted_read(struct asl_reader *r, struct asl_selector *s, bool embedded)
{
    const char *stops = embedded ? ".[( \t\r\n,)]=!<>&|" : ".[( ";
    struct buffer plain = { 0 }, quoted = { 0 };

    if (*r->at == '*') {
        r->at++;
        s->kind = SELECT_ALL;
        return true;
    }
    for (; strchr(stops, *r->at) == NULL; r->at++) {
        r->at += r->at[0] == '\\' && r->at[1] != '\0';
        buffer_put(&plain, r->at, 1);
    }
    if (*r->at == '(')
        asl_refuse_here(r, "functions in paths, such as length(), are not supported");
    if (plain.bytes == 0)
        asl_refuse_here(r, "a name is missing");
    asl_string_put(&quoted, asl_text_in(&plain));
    quoted.failed |= plain.failed;
    buffer_fini(&plain);
    s->name = asl_keep_buffer(r, &quoted);
    return r->rc == 0;
}

static bool step_read(struct asl_reader *r, struct asl_selector *s, bool embedded)
{
    s->descends = r->at[0] == '.' && r->at[1] == '.';
    r->at += (r->at[0] == '.') + s->descends;
    if (*r->at != '[')
        return dotted_read(r, s, embedded);
    r->at++;
    return bracket_read(r, s);
}

static bool root_read(struct asl_reader *r, struct asl_path *p, bool embedded)
{
    if (*r->at != '$' && (*r->at != '@' || !embedded))
        return asl_refuse_here(r, "a path must begin with $");
    p->root = *r->at == '@' ? ROOT_CURRENT : r->at[1] == '$' ? ROOT_CONTEXT : ROOT_INPUT;
    r->at += 1 + (p->root == ROOT_CONTEXT);
    r->reads_context |= p->root == ROOT_CONTEXT;
    if (p->root == ROOT_INPUT && (isalpha((unsigned char)*r->at) || *r->at == '_'))
        return asl_refuse_here(r, "variables are not supported; a path begins with $. or $[");
    return true;
}

const struct asl_path *asl_path_read(struct asl_reader *r, bool embedded)
{
    struct asl_path *p = asl_alloc(r, sizeof *p);
    const char *begin = r->at;
    const struct asl_selector **link;
    struct asl_selector *s = NULL;

    if (p == NULL || !root_read(r, p, embedded))
        return NULL;
    link = &p->first;
    for (unsigned steps = 0; *r->at == '.' || *r->at == '['; steps++) {
        if (steps == ASL_PATH_STEPS_MAX)
            asl_refuse_here(r, "the path has too many steps");
        p->gives_list |= s != NULL && s->also != NULL;
        *link = s = asl_alloc(r, sizeof *s);
        if (s == NULL || !step_read(r, s, embedded))
            return NULL;
        p->gives_list |=
            s->descends || s->kind > SELECT_INDEX || (s->kind == SELECT_INDEX && s->also != NULL);
        link = &s->next;
    }
    p->is_reference = !p->gives_list && (s == NULL || s->also == NULL);
    p->written = asl_keep(r, (struct asl_text){ begin, (size_t)(r->at - begin) });
    if (p->root == ROOT_CONTEXT && p->first != NULL &&
        asl_same(p->first->name, ASL_TEXT("\"Task\"")))
        asl_refuse_here(r, "$$.Task is not supported: it belongs to task tokens");
    return r->rc == 0 ? p : NULL;
}
