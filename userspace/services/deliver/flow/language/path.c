/*
 * path.c - finds what a path selects, and puts a value where a reference path points.
 */
#include "deliver/flow/language/path.h"

#include <assert.h>

struct search {
    struct asl_eval *e;
    struct asl_text input; /* what $ means in a filter */
    struct buffer *out;
    unsigned depth;
};

static bool is_container(struct asl_text v)
{
    return asl_kind(v) == VALUE_LIST || asl_kind(v) == VALUE_OBJECT;
}

/* The value that one name or index selects. */
static struct asl_text child(struct asl_eval *e, const struct asl_selector *s, struct asl_text v)
{
    struct asl_text found = s->kind == SELECT_NAME ? asl_member(v, s->name) : asl_item(v, s->from);
    size_t read = found.at != NULL ? (size_t)(found.at - v.at) + found.bytes : v.bytes;

    return asl_spend(e, read + (s->from < 0 ? v.bytes : 0)) ? found : ASL_NONE;
}

/* --- filters ---------------------------------------------------------------------------------- */

static struct asl_text path_get(struct search q, const struct asl_path *p, struct asl_text root);

static struct asl_text operand_get(const struct search *q, const struct asl_operand *o,
                                   struct asl_text current, struct buffer *own)
{
    if (o->path == NULL)
        return o->literal;
    return path_get((struct search){ q->e, q->input, own, q->depth }, o->path,
                    o->path->root == ROOT_CURRENT ? current : q->input);
}

static const char *digits_skip(const char *at)
{
    while (*at >= '0' && *at <= '9')
        at++;
    return at;
}

/* The number in a string, in any spelling that Java's BigDecimal reads; or ASL_NONE. */
static struct asl_text number_in(struct asl_text string)
{
    const char *const from = string.at + 1 + (string.at[1] == '+');
    const char *const digits = from + (string.at[1] == '-');
    const char *at = digits_skip(digits);
    const bool has_point = *at == '.';

    at = has_point ? digits_skip(at + 1) : at;
    if (at - digits == has_point)
        return ASL_NONE;
    if (*at == 'e' || *at == 'E') {
        const char *const exponent = at + 1 + (at[1] == '+' || at[1] == '-');

        if ((at = digits_skip(exponent)) == exponent)
            return ASL_NONE;
    }
    return *at == '"' ? (struct asl_text){ from, (size_t)(at - from) } : ASL_NONE;
}

/* As in the JsonPath library of Step Functions, the right side is converted to the kind of the left
 * one, if these are a number and a string. */
static bool is_alike(struct asl_eval *e, struct asl_text a, struct asl_text b)
{
    if (asl_kind(a) == VALUE_TEXT && asl_kind(b) == VALUE_NUMBER)
        return asl_same((struct asl_text){ a.at + 1, a.bytes - 2 }, b);
    if (asl_kind(a) == VALUE_NUMBER && asl_kind(b) == VALUE_TEXT)
        b = number_in(b);
    return a.at != NULL && asl_equal(e, a, b);
}

static bool is_among(struct asl_eval *e, struct asl_text v, struct asl_text list)
{
    for (struct asl_entry entry = { .whole = list };
         asl_kind(list) == VALUE_LIST && asl_spend(e, 0) && asl_entry_next(&entry);) {
        if (is_alike(e, v, entry.value))
            return true;
    }
    return false;
}

static bool compares(struct asl_eval *e, enum asl_filter_kind kind, struct asl_text a,
                     struct asl_text b)
{
    int order;

    if (kind == FILTER_EQUAL || kind == FILTER_UNEQUAL)
        return is_alike(e, a, b) == (kind == FILTER_EQUAL);
    if (kind == FILTER_IN || kind == FILTER_NOT_IN)
        return is_among(e, a, b) == (kind == FILTER_IN);
    if (asl_kind(a) != asl_kind(b) || (asl_kind(a) != VALUE_NUMBER && asl_kind(a) != VALUE_TEXT))
        return false;
    order = asl_order(a, b);
    if (order == 0)
        return kind == FILTER_AT_MOST || kind == FILTER_AT_LEAST;
    return (order < 0) == (kind == FILTER_AT_MOST || kind == FILTER_LESS);
}

static bool passes(const struct search *q, const struct asl_filter *f, struct asl_text v)
{
    struct buffer left = { 0 }, right = { 0 };
    struct asl_text a, b;
    bool holds;

    if (f->kind == FILTER_NOT)
        return !passes(q, f->first, v);
    if (f->kind == FILTER_ALL || f->kind == FILTER_ANY) {
        for (const struct asl_filter *part = f->first; part && !q->e->failed; part = part->next) {
            if (passes(q, part, v) == (f->kind == FILTER_ANY))
                return f->kind == FILTER_ANY;
        }
        return f->kind == FILTER_ALL;
    }
    a = operand_get(q, &f->left, v, &left);
    b = operand_get(q, &f->right, v, &right);
    if (f->kind == FILTER_EXISTS)
        holds = a.at != NULL && !(f->left.path->gives_list && asl_same(a, ASL_TEXT("[]")));
    else
        holds = asl_spend(q->e, a.bytes + b.bytes) && compares(q->e, f->kind, a, b);
    buffer_fini(&left);
    buffer_fini(&right);
    return holds;
}

/* --- selecting -------------------------------------------------------------------------------- */

static void collect(struct search *q, const struct asl_selector *s, struct asl_text v);

/* Several names in the last step select one object with these members. */
static void members_put(struct search *q, const struct asl_selector *s, struct asl_text object)
{
    asl_comma_put(q->out);
    buffer_put(q->out, "{", 1);
    for (struct asl_entry entry = { .whole = object }; asl_entry_next(&entry);) {
        const struct asl_selector *named = s;

        while (named != NULL && asl_spend(q->e, 0) && !asl_same(named->name, entry.name))
            named = named->also;
        if (named == NULL)
            continue;
        asl_comma_put(q->out);
        buffer_put(q->out, entry.name.at, entry.name.bytes + 1 + entry.value.bytes);
    }
    buffer_put(q->out, "}", 1);
}

static void entries_select(struct search *q, const struct asl_selector *s, struct asl_text v)
{
    int64_t count = s->from < 0 || s->to < 0 ? (int64_t)asl_count(v) : 0, i = 0;
    int64_t from = s->from + (s->from < 0 ? count : 0), to = s->to + (s->to < 0 ? count : 0);

    for (struct asl_entry entry = { .whole = v }; !q->e->failed && asl_entry_next(&entry); i++) {
        if (s->kind == SELECT_SLICE    ? i >= from && i < to
            : s->kind == SELECT_FILTER ? passes(q, s->filter, entry.value)
                                       : true)
            collect(q, s->next, entry.value);
    }
}

static void step_select(struct search *q, const struct asl_selector *s, struct asl_text v)
{
    bool is_object = asl_kind(v) == VALUE_OBJECT;

    if (s->kind == SELECT_NAME && s->also != NULL && s->next == NULL) {
        if (is_object)
            members_put(q, s, v);
    } else if (s->kind == SELECT_NAME || s->kind == SELECT_INDEX) {
        for (const struct asl_selector *one = s; one != NULL && !q->e->failed; one = one->also)
            collect(q, s->next, child(q->e, one, v));
    } else if (s->kind == SELECT_FILTER && is_object) {
        if (passes(q, s->filter, v))
            collect(q, s->next, v);
    } else if (!is_object || s->kind == SELECT_ALL) {
        /* While it descends, a filter meets each object of a list anyway. */
        if (s->kind != SELECT_FILTER || !s->descends)
            entries_select(q, s, v);
    }
}

/* Appends all that the steps from s on select in v. */
static void collect(struct search *q, const struct asl_selector *s, struct asl_text v)
{
    if (v.at == NULL || !asl_spend(q->e, v.bytes) || !asl_fits(q->e, q->out))
        return;
    if (s == NULL) {
        asl_comma_put(q->out);
        asl_put(q->out, v);
        return;
    }
    if (!is_container(v))
        return;
    if (++q->depth > ASL_DEPTH_MAX)
        asl_fail(q->e, ASL_RUNTIME, "a path goes more than %u levels deep", ASL_DEPTH_MAX);
    step_select(q, s, v);
    if (s->descends) {
        for (struct asl_entry entry = { .whole = v }; asl_entry_next(&entry);)
            collect(q, s, entry.value);
    }
    q->depth--;
}

static struct asl_text path_get_from(struct search *q, const struct asl_path *p, struct asl_text v)
{
    const struct asl_selector *s = p->first;

    for (; s != NULL && s->kind <= SELECT_INDEX && !s->descends && s->also == NULL; s = s->next)
        v = child(q->e, s, v);
    if (s == NULL)
        return v;
    if (p->gives_list) /* as on AWS, also if an earlier step has found nothing */
        buffer_put(q->out, "[", 1);
    collect(q, s, v);
    if (p->gives_list)
        buffer_put(q->out, "]", 1);
    return asl_fits(q->e, q->out) && q->out->bytes > 0 ? asl_text_in(q->out) : ASL_NONE;
}

static struct asl_text path_get(struct search q, const struct asl_path *p, struct asl_text root)
{
    const struct asl_selector *s = p->first;
    struct buffer context = { 0 };
    struct asl_text found = ASL_NONE;

    q.out->bytes = 0;
    if (p->root != ROOT_CONTEXT)
        return path_get_from(&q, p, root);
    q.e->context_put(q.e, s != NULL && !s->descends && !s->also ? s->name : ASL_NONE, &context);
    if (asl_fits(q.e, &context) && asl_spend(q.e, context.bytes))
        found = path_get_from(&q, p, asl_text_in(&context));
    if (found.at != NULL && p->is_reference) {
        asl_put(q.out, found);
        found = asl_fits(q.e, q.out) ? asl_text_in(q.out) : ASL_NONE;
    }
    buffer_fini(&context);
    return found;
}

struct asl_text asl_path_get(struct asl_eval *e, const struct asl_path *p, struct asl_text input,
                             struct buffer *own)
{
    return path_get((struct search){ e, input, own, 0 }, p, input);
}

/* --- setting ---------------------------------------------------------------------------------- */

/* Appends the member that s names, with an object for each further step and the value in the last
 * one. False if a step is an index. */
static bool member_put(struct buffer *out, const struct asl_selector *s, struct asl_text value)
{
    bool named = s->kind == SELECT_NAME;

    asl_put(out, s->name);
    buffer_put(out, ":", 1);
    if (s->next == NULL) {
        asl_put(out, value);
        return named;
    }
    buffer_put(out, "{", 1);
    named &= member_put(out, s->next, value);
    buffer_put(out, "}", 1);
    return named;
}

struct asl_text asl_path_set(struct asl_eval *e, const struct asl_path *p, struct asl_text input,
                             struct asl_text value, struct buffer *own)
{
    const struct asl_selector *s = p->first;
    struct asl_text place = input, inner;
    const char *rest;

    assert(p->is_reference && p->root == ROOT_INPUT);
    if (s == NULL)
        return value;
    for (; s != NULL && (inner = child(e, s, place)).at != NULL; s = s->next)
        place = inner;
    rest = place.at + place.bytes - (s != NULL);
    own->bytes = 0;
    buffer_put(own, input.at, (size_t)((s != NULL ? rest : place.at) - input.at));
    if (s == NULL) {
        asl_put(own, value);
    } else {
        asl_comma_put(own);
        if (asl_kind(place) != VALUE_OBJECT || !member_put(own, s, value))
            asl_fail(e, "States.ResultPathMatchFailure",
                     "the ResultPath %.*s does not fit the input, which has %.*s on its way",
                     ASL_SHOWN(p->written), ASL_SHOWN(place));
    }
    buffer_put(own, rest, (size_t)(input.at + input.bytes - rest));
    return asl_fits(e, own) ? asl_text_in(own) : ASL_NONE;
}
