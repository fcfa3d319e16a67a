/*
 * verdicts.c - see verdicts.h. The values that a whole chunk shares are its context, and the others
 * are the key of a table. Another context empties the table.
 */
#include "query/engine/verdicts.h"

#include <errno.h>
#include <stdlib.h>

#include "pattern/pattern.h"
#include "proto/event.pb.h"
#include "query/engine/filter.h"

#define KEYS_MAX  3u
#define SLOT_BITS 13u

struct known_verdict {
    uint64_t key[KEYS_MAX];
    uint32_t generation;
    uint8_t flag;
};

struct verdicts {
    struct buffer context, next_context;
    uint32_t generation;
    struct known_verdict slot[1u << SLOT_BITS];
    struct event_view view;
};

/* The values that differ among the rows of a chunk. */
struct keys {
    const uint64_t *value[STRIPE_COLUMNS_MAX + 1];
    unsigned n;
    bool has_texts; /* whose values mean something else in the next chunk */
};

uint32_t verdicts_fields(const struct query *q)
{
    const struct matcher *m = q->match == matcher_matches ? q->match_arg : NULL;
    const uint32_t fields = m != NULL && m->pattern != NULL ? pattern_fields(m->pattern) : 0;

    return (fields & EVENT_ENRICHMENT) == 0 ? fields : 0;
}

void verdicts_close(struct verdicts *v)
{
    if (v == NULL)
        return;
    buffer_fini(&v->context);
    buffer_fini(&v->next_context);
    free(v);
}

static void add_column(struct buffer *context, struct keys *keys, const struct stripe_column *c,
                       const struct stripe_vector *v)
{
    const uint64_t name[] = { c->field, c->detail, c->kind, v->mask, v->mask ? 0 : v->value[0] };

    buffer_put(context, name, sizeof name);
    if (v->mask != 0) {
        keys->value[keys->n++] = v->value;
        keys->has_texts |= c->kind == WIRE_LENGTH;
    } else if (c->kind == WIRE_LENGTH) {
        buffer_put(context, stripe_text(v, 0).at, (uint32_t)v->value[0]);
    }
}

/* A pattern cannot tell an absent field from one that is 0 or empty, so layouts do not matter. */
static int find_keys(struct verdicts *v, const struct scan *s, unsigned chunk, uint32_t fields,
                     struct keys *ret)
{
    struct buffer context = v->next_context;

    context.bytes = 0;
    buffer_put(&context, &s->stripe->chunk[chunk].type, 1);
    for (unsigned c = STRIPE_FIELDS; c < s->stripe->columns; c++)
        if ((s->stripe->column[c].bit & fields) != 0)
            add_column(&context, ret, &s->stripe->column[c], &s->vector[chunk][c]);
    if ((fields & EVENT_TOP_BIT(sluice_v1_Event_timestamp_ns_tag)) != 0)
        add_column(&context, ret, &s->stripe->column[STRIPE_TIME], &s->vector[chunk][STRIPE_TIME]);
    v->next_context = v->context;
    v->context = context;
    if (context.failed)
        return -ENOMEM;
    if (ret->has_texts || context.bytes != v->next_context.bytes ||
        memcmp(context.data, v->next_context.data, context.bytes) != 0)
        v->generation++;
    return 0;
}

/* Returns the row's flag, or an error. */
static int ask(struct scan *s, const struct scan_row *row, uint32_t fields)
{
    const struct matcher *m = s->wish.query->match_arg;
    struct event_view *view = &s->verdicts->view;
    int e =
        stripe_restore_event(s->reader, row->chunk, row->row, row->symbol, fields, s->event.data);

    if (e >= 0)
        e = event_view_init(view, s->event.data, (size_t)e, NULL, 0, NULL);
    e = e ?: pattern_match_event(m->pattern, view);
    return e < 0 ? e : e == 1 ? ROW_MATCHES : ROW_MATCHES_NOT;
}

__attribute__((always_inline)) static inline int judge_by_keys(struct scan *s, struct scan_row *row,
                                                               uint32_t n, uint32_t fields,
                                                               const struct keys *keys,
                                                               unsigned keys_n)
{
    const bool reads_symbol = (fields & EVENT_TOP_BIT(sluice_v1_Event_symbol_tag)) != 0;
    struct verdicts *v = s->verdicts;

    for (uint32_t i = 0; i < n; i++) {
        uint64_t key[KEYS_MAX] = { 0 }, hash = 0;

        if ((row[i].flags & ROW_IS_PLAIN) == 0)
            continue;
        if (reads_symbol && (i == 0 || row[i].symbol != row[i - 1].symbol ||
                             (row[i - 1].flags & ROW_IS_PLAIN) == 0))
            v->generation++;
        for (unsigned k = 0; k < keys_n; k++)
            hash = (hash + (key[k] = keys->value[k][row[i].row])) * 0x9e3779b97f4a7c15ull;
        struct known_verdict *known = &v->slot[hash >> (64 - SLOT_BITS)];

        if (known->generation != v->generation ||
            memcmp(known->key, key, keys_n * sizeof *key) != 0) {
            const int flag = ask(s, &row[i], fields);

            if (flag < 0)
                return flag;
            *known =
                (struct known_verdict){ { key[0], key[1], key[2] }, v->generation, (uint8_t)flag };
        }
        row[i].flags |= known->flag;
    }
    return 0;
}

int verdicts_judge(struct scan *s, struct scan_row *row, uint32_t n)
{
    const uint32_t fields = verdicts_fields(s->wish.query);
    struct keys keys;
    int e;

    assert(n > 0 && fields != 0);
    keys.n = 0;
    keys.has_texts = false;
    if (s->verdicts != NULL && s->verdicts->generation > UINT32_MAX - 2 * STRIPE_CHUNK_ROWS) {
        verdicts_close(s->verdicts);
        s->verdicts = NULL;
    }
    if (s->verdicts == NULL && (s->verdicts = calloc(1, sizeof *s->verdicts)) == NULL)
        return -ENOMEM;
    if ((e = find_keys(s->verdicts, s, row->chunk, fields, &keys)) < 0)
        return e;
    if (keys.n == 1)
        return judge_by_keys(s, row, n, fields, &keys, 1);
    if (keys.n <= KEYS_MAX)
        return judge_by_keys(s, row, n, fields, &keys, keys.n);
    for (uint32_t i = 0; e >= 0 && i < n; i++) {
        if ((row[i].flags & ROW_IS_PLAIN) != 0 && (e = ask(s, &row[i], fields)) > 0)
            row[i].flags |= (uint8_t)e;
    }
    return e < 0 ? e : 0;
}
