/*
 * set_clause.c - from patterns to clauses: see set_private.h.
 *
 * A pattern without $or is one clause. With it, each alternative makes a clause of its own fields
 * and of those around it, and the clauses share the tests for these.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "pattern/set_private.h"

struct maker {
    struct pattern_set *set;
    struct text_table seen;
    struct set_clause *first;
    uint32_t clauses;
    /* Of the pattern in work: */
    uint32_t pattern;
    bool splits;   /* its $or becomes clauses */
    double growth; /* edges that a clause may have for each of its values */
};

/* --- sizes ------------------------------------------------------------------------------------ */

static uint64_t object_values(const struct pattern_object *o);

/* How many values and operators the fields have. */
static uint64_t fields_values(const struct pattern_object *o)
{
    uint64_t n = 0;

    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next) {
        n += f->object != NULL ? object_values(f->object) : 0;
        for (const struct condition *c = f->conditions; c != NULL; c = c->next) {
            n++;
            for (const struct condition *b = c->kind == CONDITION_BUT ? c->but : NULL; b != NULL;
                 b = b->next)
                n++;
        }
    }
    return n;
}

static uint64_t object_values(const struct pattern_object *o)
{
    uint64_t n = fields_values(o);

    for (const struct pattern_either *e = o->eithers; e != NULL; e = e->next)
        for (const struct pattern_alternative *a = e->alternatives; a != NULL; a = a->next)
            n += object_values(&a->object);
    return n;
}

/* The same in all clauses together, if the object's $or is split. */
static uint64_t split_values(const struct pattern_object *o, uint64_t around)
{
    uint64_t n = 0;

    around += fields_values(o);
    if (o->eithers == NULL)
        return around;
    for (const struct pattern_alternative *a = o->eithers->alternatives; a != NULL; a = a->next)
        n += split_values(&a->object, around);
    return n;
}

/* --- clauses ---------------------------------------------------------------------------------- */

static bool has_either(const struct pattern_object *o)
{
    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next)
        if (f->object != NULL && has_either(f->object))
            return true;
    return o->eithers != NULL;
}

/* Appends their tests to the chain that ends with *last. */
static bool fields_add(struct maker *m, const struct pattern_object *o, struct set_test **last)
{
    for (const struct pattern_field *f = o->fields; f != NULL; f = f->next) {
        struct set_test *t;

        if (f->object != NULL && (unsigned)f->member == m->set->attributes_member &&
            !has_either(f->object)) {
            if (!fields_add(m, f->object, last))
                return false;
            continue;
        }
        t = set_test_make(m->set, f, &m->seen);
        if (t == NULL)
            return false;
        t->before = *last;
        *last = t;
    }
    return true;
}

static bool clause_add(struct maker *m, struct set_test *last, uint64_t values)
{
    struct set_clause *c = set_memory(m->set, 1, sizeof *c);

    if (c == NULL)
        return false;
    for (const struct set_test *t = last; t != NULL; t = t->before)
        c->tests++;
    c->test = set_memory(m->set, c->tests, sizeof *c->test);
    if (c->test == NULL)
        return false;
    for (uint32_t i = 0; last != NULL; last = last->before)
        c->test[i++] = last;
    c->pattern = m->pattern;
    c->edges_max = (uint32_t)(m->growth * (double)values);
    c->next = m->first;
    m->first = c;
    m->clauses++;
    return true;
}

static bool object_add(struct maker *m, const struct pattern_object *o, struct set_test *last,
                       uint64_t values)
{
    struct set_test *t;

    assert(o->eithers == NULL || o->eithers->next == NULL); /* JSON has a name once */
    if (!fields_add(m, o, &last))
        return false;
    values += fields_values(o);
    if (o->eithers == NULL)
        return clause_add(m, last, values);
    if (m->splits) {
        for (const struct pattern_alternative *a = o->eithers->alternatives; a != NULL; a = a->next)
            if (!object_add(m, &a->object, last, values))
                return false;
        return true;
    }
    t = set_memory(m->set, 1, sizeof *t);
    if (t == NULL)
        return false;
    *t = (struct set_test){ .kind = TEST_EITHER, .either = o->eithers, .before = last };
    return clause_add(m, t, values);
}

static bool pattern_add(struct maker *m, const struct pattern *p)
{
    uint64_t values, most, split;

    if (p == NULL)
        return clause_add(m, NULL, 0);
    values = object_values(&p->top);
    most = SET_GROWTH * values + SET_GROWTH_FREE;
    split = split_values(&p->top, 0);
    m->splits = split <= most;
    m->growth = (double)most / (double)(m->splits ? split : values);
    return object_add(m, &p->top, NULL, 0);
}

/* --- the order of a clause's tests ------------------------------------------------------------ */

/* Among equals, the members at the beginning of an event are the cheapest to read. */
static int test_compare(const void *a, const void *b)
{
    const struct set_test *x = *(struct set_test *const *)a, *y = *(struct set_test *const *)b;

    if (x->share != y->share)
        return x->share < y->share ? -1 : 1;
    if (x->key == NULL || y->key == NULL)
        return 0;
    return (x->key->id > y->key->id) - (x->key->id < y->key->id);
}

/* The tests that the fewest events pass come first. The clause is behind each edge of a test, so
 * the next test's edges are needed that many times. */
static void clause_order(struct set_clause *c)
{
    uint64_t copies = 1, edges = 0;

    for (uint32_t i = 0; i < c->tests; i++)
        if (c->test[i]->share == 0)
            set_test_guess(c->test[i]);
    qsort(c->test, c->tests, sizeof *c->test, test_compare);
    for (uint32_t i = 0; i < c->tests && c->path < SET_DEPTH_MAX; i++) {
        struct set_test *t = c->test[i];

        if (t->edges == 0 || edges + copies * t->edges > c->edges_max)
            continue;
        copies *= t->edges;
        edges += copies;
        memmove(&c->test[c->path + 1], &c->test[c->path], (i - c->path) * sizeof *c->test);
        c->test[c->path] = t;
        c->sure += c->sure == c->path && t->is_sure;
        c->path++;
    }
}

int set_clauses_make(struct pattern_set *s, const struct pattern *const *pattern, uint32_t n,
                     struct set_clause **ret)
{
    struct maker m = { .set = s };

    while (m.pattern < n && pattern_add(&m, pattern[m.pattern]))
        m.pattern++;
    text_table_fini(&m.seen);
    if (m.pattern < n)
        return -ENOMEM;
    for (struct set_clause *c = m.first; c != NULL; c = c->next)
        clause_order(c);
    *ret = m.first;
    return (int)m.clauses;
}
