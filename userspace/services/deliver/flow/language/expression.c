/*
 * expression.c - reads and evaluates paths, calls of intrinsic functions and payload templates.
 */
#include "deliver/flow/language/expression.h"

#include <stdio.h>

static struct asl_expression *expression_new(struct asl_reader *r, const struct json_node *node)
{
    struct asl_expression *x = asl_alloc(r, sizeof *x);
    char field[81];

    snprintf(field, sizeof field, "%s", node->name != NULL ? node->name : "");
    if (x != NULL)
        x->field = asl_keep(r, asl_text_of(field)).at;
    return r->rc == 0 ? x : NULL;
}

/* --- calls ------------------------------------------------------------------------------------ */

static bool call_read(struct asl_reader *r, struct asl_expression *x);

static bool argument_read(struct asl_reader *r, struct asl_expression *x, bool is_format)
{
    asl_take(r, "");
    if (*r->at == 'S')
        return call_read(r, x);
    if (*r->at == '$')
        x->path = asl_path_read(r, true);
    else
        x->literal = asl_literal_read(r, is_format ? ASL_IN_FORMAT : ASL_IN_CALL);
    return r->rc == 0;
}

static bool call_read(struct asl_reader *r, struct asl_expression *x)
{
    struct asl_text name = { r->at, strcspn(r->at, "( ") };
    const struct asl_expression **link = &x->first;
    const struct asl_intrinsic *f = x->intrinsic = asl_intrinsic_find(name);
    size_t n = 0;

    if (f == NULL)
        return asl_refuse_here(r, "this is neither a path nor a known intrinsic function");
    if (++r->nesting > ASL_NESTING_MAX)
        return asl_refuse_here(r, "this is nested too deeply");
    r->at += name.bytes;
    if (!asl_take(r, "("))
        return asl_refuse_here(r, "( is missing");
    for (; !asl_take(r, ")"); n++) {
        struct asl_expression *argument = asl_alloc(r, sizeof *argument);

        if (n > 0 && !asl_take(r, ","))
            return asl_refuse_here(r, "a comma or ) is missing");
        if (argument == NULL)
            return false;
        argument->field = x->field;
        if (!argument_read(r, argument, n == 0 && asl_same(name, ASL_TEXT("States.Format"))))
            return false;
        *link = argument;
        link = &argument->next;
    }
    r->nesting--;
    if (n < f->required || (n > strlen(f->kinds) && strchr(f->kinds, '*') == NULL))
        return asl_refuse(r, r->node, "%s: %s takes %s", x->field, f->name, f->takes);
    return true;
}

struct asl_expression *asl_expression_read(struct asl_reader *r, const struct json_node *node,
                                           enum asl_syntax syntax)
{
    struct asl_expression *x = expression_new(r, node);

    if (x == NULL || !asl_cursor_set(r, node))
        return NULL;
    if (asl_take(r, "{%"))
        asl_refuse(r, node, "%s: JSONata is not supported", x->field);
    else if (syntax == ASL_PATH_OR_CALL && *r->at != '$')
        call_read(r, x);
    else
        x->path = asl_path_read(r, false);
    asl_take(r, "");
    if (*r->at != '\0')
        asl_refuse_here(r, "there is more text after the end");
    if (syntax == ASL_REFERENCE_PATH && x->path != NULL && !x->path->is_reference)
        asl_refuse(r, node, "%s must name one place, without *, .., a comma, a slice or a filter",
                   x->field);
    return r->rc == 0 ? x : NULL;
}

/* --- templates -------------------------------------------------------------------------------- */

struct asl_expression *asl_constant_read(struct asl_reader *r, const struct json_node *node)
{
    struct asl_expression *x = expression_new(r, node);
    struct buffer json = { 0 };

    if (x == NULL)
        return NULL;
    asl_node_put(&json, &r->tree, node);
    x->literal = asl_keep_buffer(r, &json);
    return r->rc == 0 ? x : NULL;
}

struct template
{
    struct asl_reader *r;
    struct buffer text; /* since the last computed part */
    const struct asl_expression **link;
};

static void part_add(struct template *t, struct asl_expression *part)
{
    if (part != NULL) {
        *t->link = part;
        t->link = &part->next;
    }
}

static void text_flush(struct template *t)
{
    struct asl_text text = asl_keep_buffer(t->r, &t->text);
    struct asl_expression *part = asl_alloc(t->r, sizeof *part);

    if (part != NULL)
        part->literal = text;
    part_add(t, part);
}

static bool is_computed(const struct json_node *member)
{
    return member->name_bytes >= 2 && strcmp(member->name + member->name_bytes - 2, ".$") == 0;
}

/* "a" beside "a.$" would give an object with one name twice. The names of the object are read as
 * they will be written, and the JSON reader finds that. */
static void names_check(struct asl_reader *r, const struct json_node *object)
{
    struct buffer names = { 0 };
    struct json_tree tree;
    struct text_fault fault;

    buffer_put(&names, "{", 1);
    JSON_EACH (member, &r->tree, object) {
        asl_comma_put(&names);
        asl_string_put(&names, (struct asl_text){ member->name,
                                                  member->name_bytes - 2 * is_computed(member) });
        buffer_put(&names, ":0", 2);
    }
    buffer_put(&names, "}", 1);
    if (json_tree_read(&tree, names.at, names.bytes, &fault) == -EINVAL)
        asl_refuse(r, object, "with and without .$, %s", fault.sentence);
    json_tree_fini(&tree);
    buffer_fini(&names);
}

static void template_read(struct template *t, const struct json_node *node)
{
    bool is_object = node->value.kind == VALUE_OBJECT;

    if (node->first == 0) {
        asl_node_put(&t->text, &t->r->tree, node);
        return;
    }
    if (is_object)
        names_check(t->r, node);
    buffer_put(&t->text, is_object ? "{" : "[", 1);
    JSON_EACH (entry, &t->r->tree, node) {
        bool computed = is_computed(entry);

        if (is_object) {
            asl_string_put(&t->text,
                           (struct asl_text){ entry->name, entry->name_bytes - 2 * computed });
            buffer_put(&t->text, ":", 1);
        }
        if (computed) {
            text_flush(t);
            part_add(t, asl_expression_read(t->r, entry, ASL_PATH_OR_CALL));
        } else {
            template_read(t, entry);
        }
        buffer_put(&t->text, entry->next != 0 ? "," : is_object ? "}" : "]", 1);
    }
}

struct asl_expression *asl_template_read(struct asl_reader *r, const struct json_node *node)
{
    struct asl_expression *x = expression_new(r, node);
    struct template t = { .r = r };

    if (x == NULL)
        return NULL;
    t.link = &x->first;
    template_read(&t, node);
    text_flush(&t);
    return r->rc == 0 ? x : NULL;
}

/* --- evaluating ------------------------------------------------------------------------------- */

static void parts_put(struct asl_eval *e, const struct asl_expression *x, struct asl_text input,
                      struct buffer *out)
{
    struct buffer own = { 0 };

    for (const struct asl_expression *part = x->first; part && asl_fits(e, out);
         part = part->next) {
        struct asl_text value = asl_evaluate(e, part, input, &own);

        if (x->intrinsic != NULL)
            asl_comma_put(out);
        if (asl_spend(e, value.bytes))
            asl_put(out, value);
    }
    buffer_fini(&own);
}

struct asl_text asl_evaluate(struct asl_eval *e, const struct asl_expression *x,
                             struct asl_text input, struct buffer *own)
{
    struct buffer arguments = { 0 };

    if (e->failed)
        return ASL_NONE;
    if (x == NULL || x->literal.at != NULL)
        return x == NULL ? input : x->literal;
    if (x->path != NULL) {
        struct asl_text found = asl_path_get(e, x->path, input, own);

        /* The specification has States.ParameterPathFailure for templates, but AWS gives this. */
        if (found.at == NULL)
            asl_fail(e, ASL_RUNTIME, "the path %.*s of the field \"%s\" matches nothing",
                     ASL_SHOWN(x->path->written), x->field);
        return found;
    }
    own->bytes = 0;
    if (x->intrinsic == NULL) {
        parts_put(e, x, input, own);
    } else {
        buffer_put(&arguments, "[", 1);
        parts_put(e, x, input, &arguments);
        buffer_put(&arguments, "]", 1);
        if (asl_fits(e, &arguments))
            asl_intrinsic_call(e, x->intrinsic, x->field, asl_text_in(&arguments), own);
        buffer_fini(&arguments);
    }
    return asl_fits(e, own) ? asl_text_in(own) : ASL_NONE;
}
