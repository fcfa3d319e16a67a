/*
 * of_type.c - can an event of a type match a pattern? It cannot if the conditions on `type` refuse
 * its name, or if the pattern wants a member that only other types have: quotes have no `price`.
 */
#include <assert.h>
#include <string.h>

#include "pattern/pattern_private.h"
#include "pattern/pattern_set.h"

static bool object_may_match(const struct pattern_object *o, const char *type);

static bool is_built_in(const char *type)
{
    return strcmp(type, "trade") == 0 || strcmp(type, "quote") == 0 ||
           strcmp(type, "orderbook") == 0 || strcmp(type, EXTRA_BAR_NAME) == 0;
}

static bool field_may_match(const struct pattern_field *f, const char *type)
{
    const char *shown = strcmp(type, EXTRA_BAR_NAME) == 0 ? "bar" : type;
    const struct value name = { VALUE_TEXT, (uint32_t)strlen(shown), shown };
    const bool is_other = strcmp(type, EXTRA_OTHER_NAME) == 0; /* it stands for any other name */

    if (f->object != NULL)
        return object_may_match(f->object, type);
    if (f->of_schema != NULL)
        return f->may_be_absent || strcmp(type, schema_name(f->of_schema->schema)) == 0;
    if (f->member < 0)
        return true;
    if (strcmp(event_member_name((unsigned)f->member), "type") != 0)
        return f->may_be_absent || event_member_is_of_type((unsigned)f->member, type);
    for (const struct condition *c = f->conditions; c != NULL; c = c->next)
        if (c->kind != CONDITION_ABSENT &&
            (is_other ? c->kind != CONDITION_TEXT || !is_built_in(c->value.text)
                      : condition_holds(c, &name)))
            return true;
    return false;
}

static bool object_may_match(const struct pattern_object *o, const char *type)
{
    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next)
        if (!field_may_match(f, type))
            return false;
    for (const struct pattern_either *e = o->eithers; e != NULL; e = e->next) {
        const struct pattern_alternative *a = e->alternatives;

        while (a != NULL && !object_may_match(&a->object, type))
            a = a->next;
        if (a == NULL)
            return false;
    }
    return true;
}

bool pattern_may_match_type(const struct pattern *p, const char *type)
{
    assert(p == NULL || p->of == PATTERN_OF_EVENTS);
    /* A producer's own object may have any member, and may call its type what it likes. The users'
     * own types are taken to have none, so that a pattern can keep a rule from feeding itself. */
    if (p != NULL && p->is_of_envelope &&
        (is_built_in(type) || strcmp(type, EXTRA_OTHER_NAME) == 0))
        return true;
    return p == NULL || object_may_match(&p->top, type);
}
