/*
 * set_test.c - from a field of a pattern to a test, and to the edges that can stand for it: see
 * set_private.h.
 */
#include <assert.h>
#include <stdlib.h>

#include "pattern/set_private.h"

static uint32_t count(const struct condition *c)
{
    uint32_t n = 0;

    for (; c != NULL; c = c->next)
        n++;
    return n;
}

static bool value_count(struct text_table *seen, struct set_key *key, struct text_key value)
{
    void **to;

    value.text = NULL; /* a guess needs no more than the word */
    to = text_table_put(seen, key->id + 1, &value);
    if (to == NULL)
        return false;
    key->distinct += *to == NULL;
    *to = key;
    return true;
}

/* --- numbers and flags: all their conditions are ranges --------------------------------------- */

static int range_compare(const void *a, const void *b)
{
    const struct set_range *x = a, *y = b;

    return (x->low > y->low) - (x->low < y->low);
}

/* Sorts them, joins those that overlap, and leaves out the empty ones. Returns how many remain. */
static uint32_t ranges_tidy(struct set_range *r, uint32_t n)
{
    uint32_t kept = 0;

    qsort(r, n, sizeof *r, range_compare);
    for (uint32_t i = 0; i < n; i++) {
        if (r[i].low > r[i].high)
            continue;
        if (kept == 0 || r[i].low > r[kept - 1].high)
            r[kept++] = r[i];
        else if (r[i].high > r[kept - 1].high)
            r[kept - 1].high = r[i].high;
    }
    return kept;
}

/* A bound may lie between two units, where no event has a number. */
static __int128 lowest_above(const struct decimal *d, bool or_equal)
{
    bool is_exact;
    __int128 units = decimal_units(d, EVENT_SCALE_MAX, &is_exact);

    return units + !(is_exact && or_equal);
}

static __int128 highest_below(const struct decimal *d, bool or_equal)
{
    return lowest_above(d, !or_equal) - 1;
}

static struct set_range range_of(const struct condition *c)
{
    struct set_range r = { -DECIMAL_UNITS_MAX, DECIMAL_UNITS_MAX };

    switch (c->kind) {
    case CONDITION_NUMBER:
        return (struct set_range){ lowest_above(&c->range.low, true),
                                   highest_below(&c->range.low, true) };
    case CONDITION_RANGE:
        if (c->range.has_low)
            r.low = lowest_above(&c->range.low, c->range.with_low);
        if (c->range.has_high)
            r.high = highest_below(&c->range.high, c->range.with_high);
        return r;
    case CONDITION_WORD:
        return c->value.kind == VALUE_TRUE ? (struct set_range){ 1, r.high }
                                           : (struct set_range){ 0, 0 };
    case CONDITION_ABSENT:
        return (struct set_range){ SET_NUMBER_ABSENT, SET_NUMBER_ABSENT };
    default:
        assert(c->kind == CONDITION_EXISTS);
        return r;
    }
}

/* The ranges between the numbers of anything-but: at most one more than these. */
static uint32_t gaps_of(const struct condition *but, struct set_range *ret)
{
    __int128 low = -DECIMAL_UNITS_MAX;
    uint32_t n = 0;

    for (; but != NULL; but = but->next)
        ret[n++] = range_of(but);
    n = ranges_tidy(ret, n);
    for (uint32_t i = 0; i < n; i++) {
        struct set_range gap = { low, ret[i].low - 1 };

        low = ret[i].high + 1;
        ret[i] = gap;
    }
    ret[n] = (struct set_range){ low, DECIMAL_UNITS_MAX };
    return n + 1;
}

static bool number_test_make(struct pattern_set *s, struct set_test *t, struct text_table *seen)
{
    uint32_t n = 0;

    for (const struct condition *c = t->field->conditions; c != NULL; c = c->next)
        n += c->kind == CONDITION_BUT ? count(c->but) + 1 : 1;
    t->kind = TEST_NUMBER;
    t->range = set_memory(s, n, sizeof *t->range);
    if (t->range == NULL)
        return false;
    n = 0;
    for (const struct condition *c = t->field->conditions; c != NULL; c = c->next) {
        if (c->kind == CONDITION_BUT)
            n += gaps_of(c->but, t->range + n);
        else
            t->range[n++] = range_of(c);
    }
    t->edges = t->ranges = ranges_tidy(t->range, n);
    t->is_sure = true;
    for (uint32_t i = 0; i < t->ranges; i++)
        if (t->range[i].low == t->range[i].high &&
            !value_count(seen, t->key, text_key((const char *)&t->range[i].low, sizeof(__int128))))
            return false;
    return true;
}

/* --- texts ------------------------------------------------------------------------------------ */

/* An address has other spellings, too. */
static bool is_plain(const struct condition *c)
{
    return c->kind == CONDITION_TEXT && c->net.bytes == 0;
}

/* Takes the plain texts of a list. */
static bool texts_make(struct pattern_set *s, struct set_texts *ret, const struct condition *first)
{
    uint32_t n = 0;

    for (const struct condition *c = first; c != NULL; c = c->next)
        ret->n += is_plain(c);
    if (ret->n > SET_FEW)
        ret->owner = ++s->owners;
    else if ((ret->text = set_memory(s, ret->n, sizeof *ret->text)) == NULL)
        return false;
    for (const struct condition *c = first; c != NULL; c = c->next) {
        struct text_key text;
        void **to;

        if (!is_plain(c))
            continue;
        text = text_key(c->value.text, c->value.bytes);
        if (ret->owner == 0)
            ret->text[n++] = text;
        else if ((to = text_table_put(&s->table, ret->owner, &text)) != NULL)
            *to = ret;
        else
            return false;
    }
    return true;
}

static struct set_edge edge(enum way_kind kind, const char *text, uint32_t bytes)
{
    return (struct set_edge){ .way = { .kind = kind, .bytes = kind == WAY_WHOLE ? 0 : bytes },
                              .text = text_key(text, bytes) };
}

/* Every text takes it. */
static struct set_edge any_edge(void) { return edge(WAY_PREFIX, "", 0); }

static struct set_edge folded_edge(enum way_kind kind, const struct folded *f)
{
    struct set_edge e = edge(kind, f->small, f->small_bytes);

    if (f->small_bytes != f->characters || f->capital_bytes != f->characters)
        return any_edge(); /* not ASCII */
    e.way.is_folded = true;
    e.text = text_key_folded(f->small, f->small_bytes);
    return e;
}

/* By the longer one of its ends. */
static struct set_edge wildcard_edge(const struct wildcard *w, bool *ret_is_sure)
{
    const struct wildcard_part *first = &w->part[0], *last = &w->part[w->stars];

    *ret_is_sure = w->stars == 0 || (w->stars == 1 && (first->bytes == 0 || last->bytes == 0));
    if (last->bytes > first->bytes)
        return edge(WAY_SUFFIX, last->text, last->bytes);
    return edge(w->stars == 0 ? WAY_WHOLE : WAY_PREFIX, first->text, first->bytes);
}

/* An edge that all texts take for which the condition holds. *ret_is_sure: and no others. */
static struct set_edge edge_of(const struct condition *c, bool *ret_is_sure)
{
    *ret_is_sure = is_plain(c) || c->kind == CONDITION_PREFIX || c->kind == CONDITION_SUFFIX ||
                   c->kind == CONDITION_EXISTS;
    switch (c->kind) {
    case CONDITION_TEXT:
        return is_plain(c) ? edge(WAY_WHOLE, c->value.text, c->value.bytes) : any_edge();
    case CONDITION_PREFIX:
        return edge(WAY_PREFIX, c->value.text, c->value.bytes);
    case CONDITION_SUFFIX:
        return edge(WAY_SUFFIX, c->value.text, c->value.bytes);
    case CONDITION_FOLDED:
        return folded_edge(WAY_WHOLE, &c->folded);
    case CONDITION_FOLDED_PREFIX:
        return folded_edge(WAY_PREFIX, &c->folded);
    case CONDITION_FOLDED_SUFFIX:
        return folded_edge(WAY_SUFFIX, &c->folded);
    case CONDITION_WILDCARD:
        return wildcard_edge(c->wildcard, ret_is_sure);
    default:
        return any_edge();
    }
}

static bool text_test_make(struct pattern_set *s, struct set_test *t, struct text_table *seen)
{
    const struct condition *first = t->field->conditions;

    t->kind = TEST_TEXT;
    t->edges = t->may_be_absent ? 0 : count(first);
    t->is_sure = true;
    if (!texts_make(s, &t->texts, first) ||
        (t->other = set_memory(s, count(first) - t->texts.n, sizeof *t->other)) == NULL)
        return false;
    for (const struct condition *c = first; c != NULL; c = c->next) {
        bool is_sure;

        if (!value_count(seen, t->key, edge_of(c, &is_sure).text))
            return false;
        t->is_sure &= is_sure;
        if (is_plain(c) || c->kind == CONDITION_ABSENT)
            continue;
        t->other[t->others].condition = c;
        if (c->kind == CONDITION_BUT && !texts_make(s, &t->other[t->others].but, c->but))
            return false;
        assert(t->other[t->others].but.n == 0 || t->other[t->others].but.n == count(c->but));
        t->others++;
    }
    return true;
}

/* --- all -------------------------------------------------------------------------------------- */

/* The points in its name have become a path, and all of that is the name. */
static struct set_key *attribute_key(struct pattern_set *s, const struct pattern_field *f)
{
    uint32_t from = (uint32_t)strlen(event_member_name(s->attributes_member)) + 1;
    struct text_key name = text_key(f->path + from, f->path_bytes - from);
    void **to = text_table_put(&s->table, SET_OWNER_ATTRIBUTES, &name);
    struct set_key *key;

    if (to == NULL || *to != NULL)
        return to != NULL ? *to : NULL;
    *to = key = set_memory(s, 1, sizeof *key);
    if (key != NULL)
        *key = (struct set_key){ .kind = KEY_ATTRIBUTE, .id = s->keys++ };
    return key;
}

struct set_test *set_test_make(struct pattern_set *s, const struct pattern_field *f,
                               struct text_table *seen)
{
    struct set_test *t = set_memory(s, 1, sizeof *t);

    if (t == NULL)
        return NULL;
    t->field = f;
    t->may_be_absent = f->may_be_absent;
    /* A body or an event in base64 is too long for a key to keep it, and so may be a sentence. */
    if (f->object != NULL || f->envelope >= 0 ||
        strcmp(event_member_name((unsigned)f->member), "schemaError") == 0 ||
        strcmp(event_member_name((unsigned)f->member), "bodyBase64") == 0 ||
        strcmp(event_member_name((unsigned)f->member), "rawBase64") == 0) {
        t->kind = TEST_FIELD;
        return t;
    }
    t->key = f->depth > 1 ? attribute_key(s, f) : &s->member[f->member];
    if (t->key == NULL)
        return NULL;
    return (t->key->kind == KEY_NUMBER ? number_test_make : text_test_make)(s, t, seen) ? t : NULL;
}

void set_test_edges(const struct set_test *t, struct set_edge *ret)
{
    bool is_sure;

    assert(t->edges > 0);
    if (t->kind == TEST_NUMBER)
        for (uint32_t i = 0; i < t->ranges; i++)
            ret[i] = (struct set_edge){ .range = t->range[i] };
    else
        for (const struct condition *c = t->field->conditions; c != NULL; c = c->next)
            *ret++ = edge_of(c, &is_sure);
}

/* The patterns are all that is known of the events: where they name many values, each is taken for
 * rare. Figures above 1 only give an order. Ranges come behind values, as an event takes many of
 * their edges at once, and the tests behind them are then made for each. */
void set_test_guess(struct set_test *t)
{
    const float between = 2, beyond = 3, any_text = 4, without_edges = 5, by_match = 6;
    float named = 0, worst = 0;
    bool is_sure;

    if (t->edges == 0) {
        t->share = t->key != NULL ? without_edges : by_match;
        return;
    }
    for (uint32_t i = 0; t->kind == TEST_NUMBER && i < t->ranges; i++) {
        const struct set_range *r = &t->range[i];

        if (r->low == r->high)
            named++;
        else if (r->low <= -DECIMAL_UNITS_MAX || r->high >= DECIMAL_UNITS_MAX)
            worst = beyond;
        else if (worst < between)
            worst = between;
    }
    for (const struct condition *c = t->field->conditions; t->kind == TEST_TEXT && c != NULL;
         c = c->next) {
        struct set_edge e = edge_of(c, &is_sure);

        named++;
        if (e.way.kind != WAY_WHOLE && e.way.bytes == 0)
            worst = any_text;
    }
    t->share = worst > 0                         ? worst
               : named < (float)t->key->distinct ? named / (float)t->key->distinct
                                                 : 1;
}
