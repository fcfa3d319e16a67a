/*
 * match.c - see match.h.
 */
#include "pattern/match.h"

#include <assert.h>
#include <errno.h>

/* --- a field with conditions ------------------------------------------------------------------ */

/* Do the conditions take a value that is there, or one of a list? */
static enum answer value_match(struct match *m, const struct pattern_field *f,
                               const struct spot *spot)
{
    enum answer all = ANSWER_ABSENT;
    struct subject_walk w;
    struct spot next;

    switch (spot->value.kind) {
    case VALUE_NONE:
    case VALUE_OBJECT: /* no value, though it may have some */
        return ANSWER_ABSENT;
    case VALUE_LIST:
        subject_walk_init(&m->subject, spot, &w);
        while ((next = subject_next(&m->subject, spot, &w)).value.kind != VALUE_NONE) {
            enum answer a = value_match(m, f, &next);

            if (a == ANSWER_YES)
                return a;
            all = a == ANSWER_NO ? a : all;
        }
        return all;
    default:
        for (const struct condition *c = f->conditions; c != NULL; c = c->next)
            if (c->kind != CONDITION_ABSENT && condition_holds(c, &spot->value))
                return ANSWER_YES;
        return ANSWER_NO;
    }
}

static enum answer leaf_match(struct match *m, const struct pattern_field *f, const struct place *p)
{
    enum answer all = ANSWER_ABSENT;
    bool leads;

    for (uint32_t i = 0; i < p->n; i++) {
        struct spot spot = subject_member(&m->subject, &p->at[i].object, f, p->at[i].from, &leads);
        enum answer a = value_match(m, f, &spot);

        if (a == ANSWER_YES)
            return a;
        all = a == ANSWER_NO ? a : all;
    }
    return all == ANSWER_ABSENT && f->may_be_absent ? ANSWER_ABSENT : ANSWER_NO;
}

/* --- a field with fields ---------------------------------------------------------------------- */

static void place_add(struct match *m, const struct pattern_field *f, struct place *p,
                      const struct spot *object, uint32_t from)
{
    if (p->n == PLACE_OBJECTS_MAX) {
        m->unclear = f;
        return;
    }
    p->at[p->n].object = *object;
    p->at[p->n++].from = from;
}

bool match_enter(struct match *m, const struct pattern_field *f, const struct place *p,
                 struct place *ret, struct spot *ret_list)
{
    bool is_list = false;

    ret->n = 0;
    for (uint32_t i = 0; i < p->n; i++) {
        bool leads;
        struct spot spot = subject_member(&m->subject, &p->at[i].object, f, p->at[i].from, &leads);

        if (spot.value.kind == VALUE_OBJECT) {
            place_add(m, f, ret, &spot, f->path_bytes + 1);
        } else if (spot.value.kind == VALUE_LIST) {
            m->unclear = is_list ? f : m->unclear;
            is_list = true;
            *ret_list = spot;
        }
        if (leads)
            place_add(m, f, ret, &p->at[i].object, p->at[i].from);
    }
    if (is_list && ret->n > 0)
        m->unclear = f;
    return is_list;
}

void match_place_in_list(const struct pattern_field *f, const struct spot *object,
                         struct place *ret)
{
    ret->n = 1;
    ret->at[0].object = *object;
    ret->at[0].from = f->path_bytes + 1;
}

/* Does all of the object allow that nothing is there, and is nothing there in the whole list? The
 * objects of a list may lack different fields, and with an $or each might satisfy another
 * alternative by that. */
static bool is_all_absent(const struct match *m, const struct pattern_object *o,
                          const struct spot *list, uint32_t from)
{
    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next) {
        if (f->object != NULL
                ? !is_all_absent(m, f->object, list, from)
                : !f->may_be_absent ||
                      subject_has_value(&m->subject, list, f->path + from, f->path_bytes - from))
            return false;
    }
    for (const struct pattern_either *e = o->eithers; e != NULL; e = e->next) {
        const struct pattern_alternative *a = e->alternatives;

        while (a != NULL && !is_all_absent(m, &a->object, list, from))
            a = a->next;
        if (a == NULL)
            return false;
    }
    return true;
}

/* One object of the list has to satisfy all. */
static enum answer list_match(struct match *m, const struct pattern_field *f,
                              const struct spot *list)
{
    enum answer all = ANSWER_ABSENT;
    struct subject_walk w;
    struct place place;
    struct spot next;

    subject_walk_init(&m->subject, list, &w);
    while ((next = subject_next(&m->subject, list, &w)).value.kind != VALUE_NONE) {
        enum answer a;

        if (next.value.kind == VALUE_LIST) {
            a = list_match(m, f, &next);
        } else if (next.value.kind == VALUE_OBJECT) {
            match_place_in_list(f, &next, &place);
            a = match_object(m, f->object, &place);
        } else {
            continue;
        }
        if (a == ANSWER_YES)
            return a;
        all = a == ANSWER_NO ? a : all;
    }
    return all == ANSWER_ABSENT && is_all_absent(m, f->object, list, f->path_bytes + 1)
               ? ANSWER_ABSENT
               : ANSWER_NO;
}

enum answer match_field(struct match *m, const struct pattern_field *f, const struct place *p)
{
    struct place inner;
    struct spot list;

    if (f->object == NULL)
        return leaf_match(m, f, p);
    if (match_enter(m, f, p, &inner, &list))
        return list_match(m, f, &list);
    return match_object(m, f->object, &inner);
}

/* --- an object -------------------------------------------------------------------------------- */

enum answer match_either(struct match *m, const struct pattern_either *e, const struct place *p)
{
    enum answer best = ANSWER_NO;

    for (const struct pattern_alternative *a = e->alternatives; a != NULL; a = a->next) {
        enum answer one = match_object(m, &a->object, p);

        if (one == ANSWER_YES)
            return one;
        best = one > best ? one : best;
    }
    return best;
}

enum answer match_object(struct match *m, const struct pattern_object *o, const struct place *p)
{
    enum answer all = ANSWER_ABSENT;

    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next) {
        enum answer a = match_field(m, f, p);

        if (a == ANSWER_NO)
            return a;
        all = a > all ? a : all;
    }
    for (const struct pattern_either *e = o->eithers; e != NULL; e = e->next) {
        enum answer a = match_either(m, e, p);

        if (a == ANSWER_NO)
            return a;
        all = a > all ? a : all;
    }
    return all;
}

/* --- the whole -------------------------------------------------------------------------------- */

void match_begin(const struct match *m, struct place *ret)
{
    ret->n = 1;
    ret->at[0].object = subject_top(&m->subject);
    ret->at[0].from = 0;
}

int match_json_read(struct json_tree *ret, const char *json, size_t bytes, struct text_fault *fault)
{
    int rc = json_tree_read(ret, json, bytes, fault);

    if (rc == 0 && ret->node[1].value.kind != VALUE_OBJECT)
        rc = text_fault(fault, json, ret->node[1].at, "an event is a JSON object");
    return rc;
}

int match_json(struct match *m, const struct pattern *p, struct text_fault *fault)
{
    struct place top;
    enum answer a;

    match_begin(m, &top);
    a = match_object(m, &p->top, &top);
    if (m->unclear != NULL)
        return text_fault(fault, "", 0,
                          "%.*s is there in several ways, as a name with points in it and as "
                          "objects or lists in one another",
                          (int)m->unclear->path_bytes, m->unclear->path);
    return a != ANSWER_NO;
}

int pattern_match_json(const struct pattern *p, const char *json, size_t bytes,
                       struct text_fault *fault)
{
    struct json_tree tree;
    int rc = match_json_read(&tree, json, bytes, fault);

    if (rc == 0) {
        struct match m = { .subject.node = tree.node };

        rc = match_json(&m, p, fault);
    }
    json_tree_fini(&tree);
    return rc;
}

int pattern_match_event(const struct pattern *p, struct event_view *v)
{
    struct match m = { .subject.event = v };
    struct place top;
    enum answer a;

    assert(p->of == PATTERN_OF_EVENTS);
    match_begin(&m, &top);
    a = match_object(&m, &p->top, &top);
    /* m.unclear is ignored: one odd event may not stop a query or a rule. */
    return v->is_bad ? -EBADMSG : a != ANSWER_NO;
}
