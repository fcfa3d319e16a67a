/*
 * explain.c - what each condition of a pattern makes of an event, in a sentence and a line each.
 *
 * Of a list of objects the one is explained that satisfies most; of an $or that holds, the
 * alternative that does.
 */
#include "base/text.h"
#include "pattern/match.h"

#define WANTED_MAX 8u /* conditions of a list that are named */
#define LISTED_MAX 4u /* values of a list in the event */

struct explainer {
    struct match match;
    FILE *out;
    unsigned depth; /* alternatives stand below their $or */
    /* Which entry of a list a path leads through: behind its first `at` bytes comes [index]. */
    struct {
        uint32_t at, index;
    } entry[JSON_TREE_DEPTH_MAX];
    unsigned entries;
};

static void object_explain(struct explainer *x, const struct pattern_object *o,
                           const struct place *p);

static void line_begin(struct explainer *x, bool holds)
{
    fprintf(x->out, "%s%*s", holds ? "yes  " : "no   ", (int)(2 * x->depth), "");
}

/* Without quotes where it is a plain name. */
static void path_print(struct explainer *x, const struct pattern_field *f)
{
    char text[6 * 128 + 2];
    uint32_t from = 0;

    for (unsigned i = 0; i <= x->entries; i++) {
        uint32_t to = i < x->entries ? x->entry[i].at : f->path_bytes;
        uint32_t shown = to - from < 128 ? to - from : 128;
        size_t n = text_json_put(text, f->path + from, shown);

        fwrite(text + 1, 1, n - 2, x->out);
        if (i < x->entries)
            fprintf(x->out, "[%u]", x->entry[i].index);
        from = to;
    }
}

static void wanted_print(struct explainer *x, const struct pattern_field *f)
{
    unsigned n = 0;

    fputs("; wanted is ", x->out);
    for (const struct condition *c = f->conditions; c != NULL; c = c->next, n++) {
        if (n == WANTED_MAX) {
            fputs(", or one of more", x->out);
            break;
        }
        fputs(n == 0 ? "" : c->next == NULL ? " or " : ", ", x->out);
        condition_describe(c, x->out);
    }
}

/* --- a field with conditions ------------------------------------------------------------------ */

static void value_print(struct explainer *x, const struct spot *spot)
{
    struct subject_walk w;
    struct spot next;
    unsigned n = 0;

    if (spot->value.kind == VALUE_OBJECT) {
        fputs("an object", x->out);
        return;
    }
    if (spot->value.kind != VALUE_LIST) {
        condition_value_print(&spot->value, x->out);
        return;
    }
    putc('[', x->out);
    subject_walk_init(&x->match.subject, spot, &w);
    while ((next = subject_next(&x->match.subject, spot, &w)).value.kind != VALUE_NONE) {
        fputs(n == 0 ? "" : ", ", x->out);
        if (n++ == LISTED_MAX) {
            fputs("...", x->out);
            break;
        }
        value_print(x, &next);
    }
    putc(']', x->out);
}

static void leaf_explain(struct explainer *x, const struct pattern_field *f, const struct place *p)
{
    bool holds = match_field(&x->match, f, p) != ANSWER_NO, any = false, leads;

    line_begin(x, holds);
    path_print(x, f);
    for (uint32_t i = 0; i < p->n; i++) {
        struct spot spot =
            subject_member(&x->match.subject, &p->at[i].object, f, p->at[i].from, &leads);

        if (spot.value.kind == VALUE_NONE)
            continue;
        fputs(any ? " and " : " is ", x->out);
        value_print(x, &spot);
        any = true;
    }
    if (!any)
        fputs(" is absent", x->out);
    if (!holds)
        wanted_print(x, f);
    fputs(".\n", x->out);
}

/* --- a field with fields ---------------------------------------------------------------------- */

/* How many fields and $or of the object hold. */
static unsigned object_count(struct match *m, const struct pattern_object *o, const struct place *p)
{
    unsigned n = 0;

    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next)
        n += match_field(m, f, p) != ANSWER_NO;
    for (const struct pattern_either *e = o->eithers; e != NULL; e = e->next) {
        const struct pattern_object one = { .eithers = (struct pattern_either[]){ *e } };

        one.eithers->next = NULL;
        n += match_object(m, &one, p) != ANSWER_NO;
    }
    return n;
}

/* Which entry of the list satisfies most, of the objects with this answer? False: there is none. */
static bool best_find(struct explainer *x, const struct pattern_field *f, const struct spot *list,
                      bool holds, uint32_t *ret)
{
    unsigned best_count = 0;
    struct subject_walk w;
    uint32_t index = 0;
    bool any = false;
    struct spot next;

    subject_walk_init(&x->match.subject, list, &w);
    for (; (next = subject_next(&x->match.subject, list, &w)).value.kind != VALUE_NONE; index++) {
        struct place place;
        unsigned count;

        if (next.value.kind != VALUE_OBJECT)
            continue;
        match_place_in_list(f, &next, &place);
        if ((match_object(&x->match, f->object, &place) != ANSWER_NO) != holds)
            continue;
        count = object_count(&x->match, f->object, &place);
        if (!any || count > best_count) {
            *ret = index;
            best_count = count;
        }
        any = true;
    }
    return any;
}

/* Lists in the list are left alone. */
static void list_explain(struct explainer *x, const struct pattern_field *f,
                         const struct spot *list, bool holds)
{
    struct subject_walk w;
    struct place place;
    struct spot next;
    uint32_t best;

    if (!best_find(x, f, list, holds, &best)) {
        line_begin(x, holds);
        path_print(x, f);
        fputs(holds ? " is a list that satisfies all conditions.\n"
                    : " is a list in which no object satisfies all conditions.\n",
              x->out);
        return;
    }
    subject_walk_init(&x->match.subject, list, &w);
    for (uint32_t index = 0; index <= best; index++)
        next = subject_next(&x->match.subject, list, &w);
    match_place_in_list(f, &next, &place);
    x->entry[x->entries].at = f->path_bytes;
    x->entry[x->entries++].index = best;
    object_explain(x, f->object, &place);
    x->entries--;
}

static void field_explain(struct explainer *x, const struct pattern_field *f, const struct place *p)
{
    struct place inner;
    struct spot list;

    if (f->object == NULL)
        leaf_explain(x, f, p);
    else if (match_enter(&x->match, f, p, &inner, &list))
        list_explain(x, f, &list, match_field(&x->match, f, p) != ANSWER_NO);
    else
        object_explain(x, f->object, &inner);
}

/* --- $or -------------------------------------------------------------------------------------- */

static void either_explain(struct explainer *x, const struct pattern_either *e,
                           const struct place *p)
{
    unsigned number = 1, n = 0;
    const struct pattern_alternative *a = e->alternatives;

    while (a != NULL && match_object(&x->match, &a->object, p) == ANSWER_NO) {
        a = a->next;
        number++;
    }
    line_begin(x, a != NULL);
    if (a != NULL)
        fprintf(x->out, "$or: alternative %u holds:\n", number);
    else
        fputs("$or: no alternative holds:\n", x->out);
    x->depth++;
    if (a != NULL)
        object_explain(x, &a->object, p);
    for (a = a != NULL ? NULL : e->alternatives; a != NULL; a = a->next) {
        if (n++ > 0)
            fprintf(x->out, "     %*sor\n", (int)(2 * x->depth), "");
        object_explain(x, &a->object, p);
    }
    x->depth--;
}

static void object_explain(struct explainer *x, const struct pattern_object *o,
                           const struct place *p)
{
    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next)
        field_explain(x, f, p);
    for (const struct pattern_either *e = o->eithers; e != NULL; e = e->next)
        either_explain(x, e, p);
}

/* --- the whole -------------------------------------------------------------------------------- */

int pattern_explain_json(const struct pattern *p, const char *json, size_t bytes, FILE *out,
                         struct text_fault *fault)
{
    struct json_tree tree;
    int rc = match_json_read(&tree, json, bytes, fault);

    if (rc == 0) {
        struct explainer x = { .match.subject.node = tree.node, .out = out };
        struct place top;

        match_begin(&x.match, &top);
        rc = match_json(&x.match, p, fault);
        if (rc >= 0)
            object_explain(&x, &p->top, &top);
    }
    json_tree_fini(&tree);
    return rc;
}
