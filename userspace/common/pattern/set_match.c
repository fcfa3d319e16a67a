/*
 * set_match.c - leads an event through the network: see set_private.h.
 *
 * A member is read when a branch or a test first needs it. Each match has a number, its round, and
 * values and answers carry the round that they belong to, so nothing is cleared between events.
 */
#include <assert.h>
#include <errno.h>

#include "pattern/match.h"
#include "pattern/set_private.h"

/* --- the event's values ----------------------------------------------------------------------- */

static void number_read(struct pattern_set *s, struct set_key *key)
{
    static const uint64_t units[EVENT_SCALE_MAX + 1] = {
        1e18, 1e17, 1e16, 1e15, 1e14, 1e13, 1e12, 1e11, 1e10, 1e9,
        1e8,  1e7,  1e6,  1e5,  1e4,  1e3,  1e2,  1e1,  1,
    };
    struct event_number n;

    key->round = s->round;
    key->number = SET_NUMBER_ABSENT;
    if (!event_number(s->view, key->id, &n))
        return;
    if (n.scale > EVENT_SCALE_MAX) {
        s->view->is_bad = true;
        return;
    }
    key->number = (__int128)((unsigned __int128)n.digits * units[n.scale]);
    key->number = n.negative ? -key->number : key->number;
}

/* Finds all attributes that some pattern asks for. Of two with one name the last counts. */
static void attributes_read(struct pattern_set *s)
{
    struct event_walk w;

    s->attributes_round = s->round;
    s->present = NULL;
    if (event_value(s->view, s->attributes_member).kind == VALUE_NONE)
        return;
    event_walk_init(&w, s->view, s->attributes_member);
    while (event_walk_next(&w, s->view)) {
        struct value name, value = event_attribute(&w, &name);
        struct text_key wanted = text_key(name.text, name.bytes);
        struct set_key *key = text_table_get(&s->table, SET_OWNER_ATTRIBUTES, &wanted);

        if (key == NULL)
            continue;
        if (key->round != s->round) {
            key->round = s->round;
            key->next_present = s->present;
            s->present = key;
        }
        key->text = text_key(value.text, value.bytes);
    }
}

static void text_read(struct pattern_set *s, struct set_key *key)
{
    struct value value = { .kind = VALUE_NONE };

    if (key->kind == KEY_TEXT)
        value = event_value(s->view, key->id);
    else if (s->attributes_round != s->round)
        attributes_read(s);
    if (key->round == s->round)
        return;
    key->round = s->round;
    if ((uintptr_t)value.text - (uintptr_t)s->view->made < sizeof s->view->made) {
        assert(value.bytes <= SET_MADE_BYTES_MAX);
        value.text = memcpy(key->made, value.text, value.bytes);
    }
    key->text = text_key(value.text, value.bytes);
}

static inline __int128 number_of(struct pattern_set *s, struct set_key *key)
{
    if (key->round != s->round)
        number_read(s, key);
    return key->number;
}

static inline const struct text_key *text_of(struct pattern_set *s, struct set_key *key)
{
    if (key->round != s->round)
        text_read(s, key);
    return &key->text;
}

/* --- tests ------------------------------------------------------------------------------------ */

static bool number_holds(const struct set_test *t, __int128 number)
{
    const struct set_range *r = t->range;
    uint32_t n = t->ranges;

    for (; n > 1; n -= n / 2)
        r += r[n / 2].low <= number ? n / 2 : 0;
    return n > 0 && r->low <= number && number <= r->high;
}

static inline bool is_among(const struct pattern_set *s, const struct set_texts *t,
                            const struct text_key *text)
{
    if (t->owner != 0)
        return text_table_get(&s->table, t->owner, text) != NULL;
    for (uint32_t i = 0; i < t->n; i++)
        if (text_key_is(text, t->text[i].word, t->text[i].text, t->text[i].bytes))
            return true;
    return false;
}

static bool text_holds(const struct pattern_set *s, const struct set_test *t,
                       const struct text_key *text)
{
    if (text->text == NULL)
        return t->may_be_absent;
    if (is_among(s, &t->texts, text))
        return true;
    for (uint32_t i = 0; i < t->others; i++) {
        const struct set_other *o = &t->other[i];
        const struct value value = { VALUE_TEXT, text->bytes, text->text };

        if (o->but.n > 0 ? !is_among(s, &o->but, text) : condition_holds(o->condition, &value))
            return true;
    }
    return false;
}

/* Not inlined, as its place would enlarge the stack of every node. Clauses may share the test. */
__attribute__((noinline)) static bool match_holds(struct pattern_set *s, struct set_test *t)
{
    struct match m = { .subject.event = s->view };
    struct place top;

    if (t->round != s->round) {
        match_begin(&m, &top);
        t->round = s->round;
        t->holds = (t->kind == TEST_FIELD ? match_field(&m, t->field, &top)
                                          : match_either(&m, t->either, &top)) != ANSWER_NO;
    }
    return t->holds;
}

static bool all_hold(struct pattern_set *s, const struct set_candidate *c)
{
    for (uint32_t i = 0; i < c->tests; i++) {
        struct set_test *t = c->test[i];

        if (!(t->kind == TEST_TEXT     ? text_holds(s, t, text_of(s, t->key))
              : t->kind == TEST_NUMBER ? number_holds(t, number_of(s, t->key))
                                       : match_holds(s, t)))
            return false;
    }
    return true;
}

/* --- the network ------------------------------------------------------------------------------ */

static void branches_take(struct pattern_set *s, const struct set_node *node);

static inline void node_enter(struct pattern_set *s, const struct set_node *node)
{
    for (uint32_t i = 0; i < node->candidates; i++) {
        const struct set_candidate *c = &node->candidate[i];

        if (s->found[c->pattern] != s->round && (c->tests == 0 || all_hold(s, c))) {
            s->found[c->pattern] = s->round;
            s->matched[s->matches++] = c->pattern;
        }
    }
    if (node->member_branches + node->attribute_branches > 0)
        branches_take(s, node);
}

static void ranges_take(struct pattern_set *s, const struct set_range_edge *e, uint32_t n,
                        __int128 number)
{
    while (n > 0 && e->range.low <= number && e[n / 2].highest >= number) {
        const struct set_range_edge *middle = &e[n / 2];

        if (middle->range.low > number) {
            n /= 2;
            continue;
        }
        if (n > 1)
            ranges_take(s, e, n / 2, number);
        if (middle->range.high >= number)
            node_enter(s, middle->to);
        e = middle + 1;
        n -= n / 2 + 1;
    }
}

static void ways_take(struct pattern_set *s, const struct set_branch *b,
                      const struct text_key *text)
{
    for (uint32_t i = 0; text->text != NULL && i < b->n && b->way[i].bytes <= text->bytes; i++) {
        const struct set_way *w = &b->way[i];
        struct text_key part = *text;
        const struct set_node *node;

        if (w->kind != WAY_WHOLE || w->is_folded) {
            uint32_t bytes = w->kind == WAY_WHOLE ? text->bytes : w->bytes;
            const char *from = text->text + (w->kind == WAY_SUFFIX ? text->bytes - bytes : 0);

            part = w->is_folded ? text_key_folded(from, bytes) : text_key(from, bytes);
        }
        node = text_table_get(&s->table, w->owner, &part);
        if (node != NULL)
            node_enter(s, node);
    }
}

/* Patterns may ask for many more attributes than an event has. */
static void attributes_take(struct pattern_set *s, const struct set_branch *first, uint32_t all)
{
    if (s->attributes_round != s->round)
        attributes_read(s);
    for (const struct set_key *key = s->present; key != NULL; key = key->next_present) {
        const struct set_branch *b = first;

        for (uint32_t n = all; n > 1; n -= n / 2)
            b += b[n / 2].key->id <= key->id ? n / 2 : 0;
        if (b->key == key)
            ways_take(s, b, &key->text);
    }
}

static void branches_take(struct pattern_set *s, const struct set_node *node)
{
    for (uint32_t i = 0; i < node->member_branches; i++) {
        const struct set_branch *b = &node->branch[i];

        if (b->key->kind == KEY_NUMBER)
            ranges_take(s, b->edge, b->n, number_of(s, b->key));
        else
            ways_take(s, b, text_of(s, b->key));
    }
    if (node->attribute_branches > 0)
        attributes_take(s, node->branch + node->member_branches, node->attribute_branches);
}

int pattern_set_match(struct pattern_set *s, struct event_view *v, uint32_t *ret)
{
    s->round++;
    s->view = v;
    s->matched = ret;
    s->matches = 0;
    node_enter(s, s->root);
    return v->is_bad ? -EBADMSG : (int)s->matches;
}
