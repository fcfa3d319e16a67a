/*
 * verdicts.c - see verdicts.h. The values that a whole chunk shares are its context, and the others
 * are the key of a table. Another context empties the table.
 */
#include "query/engine/verdicts.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/columns/stripe_format.h"
#include "pattern/pattern.h"
#include "proto/event.pb.h"
#include "query/engine/bands.h"
#include "query/engine/filter.h"
#include "schema/schemas.h"
#include "schema/schema.h"

#define KEYS_MAX   3u
#define SLOT_BITS  13u
#define SMALL_KEYS 4096u

struct known_verdict {
    uint64_t key[KEYS_MAX];
    uint32_t generation;
    uint8_t flag;
};

struct verdicts {
    struct buffer context, next_context;
    uint32_t generation;
    struct known_verdict slot[1u << SLOT_BITS];
    uint32_t small_generation;
    uint8_t small[SMALL_KEYS];   /* by the only key, if that is below this limit; 0: not known */
    const struct schema *schema; /* of the type of `bands`, or NULL */
    struct bands bands;
    uint64_t band[STRIPE_CHUNK_ROWS];
    struct event_view view;
};

/* The values that differ among the rows of a chunk. */
struct keys {
    const uint64_t *value[KEYS_MAX]; /* the first ones */
    unsigned n;
    bool are_small;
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

static void add_key(struct keys *keys, const uint64_t *value, bool is_small)
{
    if (keys->n < KEYS_MAX)
        keys->value[keys->n] = value;
    keys->n++;
    keys->are_small &= is_small;
}

static void add_column(struct buffer *context, struct keys *keys, const struct stripe_column *c,
                       const struct stripe_vector *v)
{
    const uint64_t name[] = { c->field, c->detail, c->kind, v->mask, v->mask ? 0 : v->value[0] };

    buffer_put(context, name, sizeof name);
    if (v->mask != 0) {
        add_key(keys, v->value, !stripe_has_texts(c) && v->highest < SMALL_KEYS);
        keys->has_texts |= stripe_has_texts(c);
    } else if (stripe_has_texts(c)) {
        buffer_put(context, stripe_text(v, 0).at, (uint32_t)v->value[0]);
    }
}

/* Adds what the pattern reads in a schema's field. The bands tell which fields a row has. */
static void add_field(struct buffer *context, struct keys *keys, const struct pattern *p,
                      const struct schema_field *f, const struct stripe_column *c,
                      const struct stripe_vector *v, const struct bands *without)
{
    if (without != NULL && bands_stand_for(without, p, f))
        return;
    buffer_put(context, &f, sizeof f);
    if (v->parts == 0) {
        add_column(context, keys, c, v);
        return;
    }
    if (without == NULL)
        add_column(context, keys, &(struct stripe_column){ .kind = WIRE_VARINT }, v);
    for (const struct stripe_part *part = v->part; part < v->part + v->parts; part++) {
        const struct schema_field *in = schema_numbered(f, part->column.field);

        if (f->kind == SCHEMA_TIMESTAMP)
            add_column(context, keys, &part->column, &part->vector);
        else if (in != NULL && pattern_reads_field(p, in))
            add_field(context, keys, p, in, &part->column, &part->vector, without);
    }
}

/* A pattern cannot tell an absent field from one that is 0 or empty, unless the field has no vector
 * or a schema makes that difference. Only then do layouts matter, and their numbers hold only within a stripe. */
static void add_columns(struct buffer *context, struct keys *keys, const struct scan *s,
                        unsigned chunk, uint32_t fields, const struct bands *without)
{
    const struct pattern *p = ((const struct matcher *)s->wish.query->match_arg)->pattern;
    const struct schema *schema = s->verdicts->schema;
    const bool reads_all = schema != NULL && (fields & EVENT_BODY_FIELDS) == EVENT_BODY_FIELDS;
    bool needs_layout = reads_all;

    keys->n = 0;
    keys->are_small = true;
    keys->has_texts = false;
    context->bytes = 0;
    buffer_put(context, &s->stripe->chunk[chunk].type, 1);
    buffer_put(context, &fields, sizeof fields);
    buffer_put(context, &(bool){ without != NULL }, sizeof(bool));
    for (unsigned i = STRIPE_FIELDS; i < s->stripe->columns; i++) {
        const struct stripe_column *c = &s->stripe->column[i];

        if ((c->bit & fields) == 0)
            continue;
        needs_layout |= (c->bit & EVENT_REST_FIELDS) != 0;
        if (c->detail == STRIPE_IN_BODY && !reads_all) {
            const struct schema_field *f =
                schema != NULL ? schema_numbered(schema->field, c->field) : NULL;

            if (f == NULL || !pattern_reads_field(p, f))
                continue;
            needs_layout |= without != NULL ? schema_is_list(f) : f->label != SCHEMA_PLAIN;
            add_field(context, keys, p, f, c, &s->vector[chunk][i], without);
        } else if (without == NULL || (c->bit & without->fields) == 0) {
            add_column(context, keys, c, &s->vector[chunk][i]);
        }
    }
    if (needs_layout)
        add_column(context, keys, &s->stripe->column[STRIPE_LAYOUT],
                   &s->vector[chunk][STRIPE_LAYOUT]);
    keys->has_texts |= needs_layout;
    if ((fields & EVENT_TOP_BIT(sluice_v1_Event_timestamp_ns_tag)) != 0)
        add_column(context, keys, &s->stripe->column[STRIPE_TIME], &s->vector[chunk][STRIPE_TIME]);
}

/* Bands take the place of the numbers, unless those are as quick. */
static int find_keys(struct verdicts *v, const struct scan *s, unsigned chunk, uint32_t fields,
                     const struct schema *schema, struct keys *ret)
{
    const struct matcher *m = s->wish.query->match_arg;
    struct buffer context = v->next_context;

    const uint8_t type = s->stripe->chunk[chunk].type;

    if (v->bands.type != type || v->schema != schema) {
        bands_init(&v->bands, m->pattern, fields, type, schema);
        v->schema = schema;
        v->generation++;
    }
    add_columns(&context, ret, s, chunk, fields, NULL);
    if ((ret->n > 1 || !ret->are_small) && v->bands.n > 0) {
        add_columns(&context, ret, s, chunk, fields, &v->bands);
        bands_find(&v->bands, s, chunk, v->band);
        add_key(ret, v->band, v->bands.keys <= SMALL_KEYS);
    }
    v->next_context = v->context;
    v->context = context;
    if (context.failed)
        return -ENOMEM;
    if (ret->has_texts || context.bytes != v->next_context.bytes ||
        memcmp(context.data, v->next_context.data, context.bytes) != 0)
        v->generation++;
    return 0;
}

/* Some rows of a chunk. The symbol is theirs if the pattern reads it. */
struct judging {
    struct scan *scan;
    uint32_t fields;
    struct keys keys;
    uint8_t chunk;
    uint16_t symbol;
};

/* Returns the row's flag, or an error. A row that does not fit its schema, or whose schema has just
 * changed, gets no flag, so the query's matcher sees it, and reports it. */
static int ask(const struct judging *j, uint32_t row)
{
    const struct scan *s = j->scan;
    const struct matcher *m = s->wish.query->match_arg;
    struct event_view *view = &s->verdicts->view;
    int e = stripe_restore_event(s->reader, j->chunk, row, j->symbol, j->fields, s->event.data);

    if (e >= 0)
        e = event_view_init(view, s->event.data, (size_t)e, NULL, 0, NULL);
    e = e ?: pattern_match_event(m->pattern, view);
    const bool is_open =
        view->has_misfit || schemas_of_type(s->stripe->chunk[j->chunk].type) != s->verdicts->schema;

    return e < 0 ? e : is_open ? 0 : e == 1 ? ROW_MATCHES : ROW_MATCHES_NOT;
}

static int judge_small(const struct judging *j, uint32_t first, uint32_t end,
                       uint8_t *restrict flags)
{
    struct verdicts *v = j->scan->verdicts;
    const uint64_t *key = j->keys.value[0];

    if (v->small_generation != v->generation)
        memset(v->small, 0, sizeof v->small);
    v->small_generation = v->generation;
    for (uint32_t i = first; i < end; i++) {
        int flag = v->small[key[i]];

        if ((flags[i] & ROW_IS_PLAIN) == 0)
            continue;
        if (__builtin_expect(flag == 0, 0)) {
            if ((flag = ask(j, i)) < 0)
                return flag;
            v->small[key[i]] = (uint8_t)flag;
        }
        flags[i] |= (uint8_t)flag;
    }
    return 0;
}

/* With too many keys, it asks for each row. */
static int judge(const struct judging *j, uint32_t first, uint32_t end, uint8_t *flags)
{
    const struct keys *keys = &j->keys;
    struct verdicts *v = j->scan->verdicts;

    if (keys->n == 1 && keys->are_small)
        return judge_small(j, first, end, flags);
    for (uint32_t i = first; i < end; i++) {
        uint64_t key[KEYS_MAX] = { 0 }, hash = 0;

        if ((flags[i] & ROW_IS_PLAIN) == 0)
            continue;
        for (unsigned k = 0; k < MIN(keys->n, KEYS_MAX); k++)
            hash = (hash + (key[k] = keys->value[k][i])) * 0x9e3779b97f4a7c15ull;
        struct known_verdict *known = &v->slot[hash >> (64 - SLOT_BITS)];

        if (known->generation != v->generation || keys->n > KEYS_MAX ||
            memcmp(known->key, key, sizeof key) != 0) {
            const int flag = ask(j, i);

            if (flag < 0)
                return flag;
            *known =
                (struct known_verdict){ { key[0], key[1], key[2] }, v->generation, (uint8_t)flag };
        }
        flags[i] |= known->flag;
    }
    return 0;
}

int verdicts_judge(struct scan *s, uint8_t chunk, uint32_t fields, const uint8_t *is_watched,
                   uint8_t *flags)
{
    const struct stripe_chunk *c = &s->stripe->chunk[chunk];
    const struct schema *schema = s->schema;
    struct judging j = { s, fields, .chunk = chunk };
    const bool reads_symbol = (j.fields & EVENT_TOP_BIT(sluice_v1_Event_symbol_tag)) != 0;
    int e;

    assert(j.fields != 0);
    if (c->type != sluice_v1_EventType_TRADE && c->type != sluice_v1_EventType_QUOTE &&
        schema == NULL)
        return 0;
    if (s->verdicts != NULL && s->verdicts->generation > UINT32_MAX - 2 * STRIPE_CHUNK_ROWS) {
        verdicts_close(s->verdicts);
        s->verdicts = NULL;
    }
    if (s->verdicts == NULL && (s->verdicts = calloc(1, sizeof *s->verdicts)) == NULL)
        return -ENOMEM;
    e = find_keys(s->verdicts, s, chunk, j.fields, schema, &j.keys);
    if (!reads_symbol && is_watched == NULL)
        return e ?: judge(&j, 0, c->rows, flags);
    for (const struct stripe_run *run = c->run; e == 0 && run < c->run + c->runs; run++) {
        j.symbol = run->symbol;
        s->verdicts->generation += reads_symbol;
        if (is_watched == NULL || is_watched[run->symbol])
            e = judge(&j, run->first, run->first + run->rows, flags);
    }
    return e;
}
