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
    struct known_verdict *slot; /* NULL until keys are not small */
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
    bool has_bands; /* as the last key, whose values bands_find() has yet to fill in */
    bool has_texts; /* whose values mean something else in the next chunk */
};

static bool is_small(const struct keys *keys) { return keys->n == 1 && keys->are_small; }

uint32_t verdicts_fields(const struct query *q)
{
    const struct matcher *m = q->match == matcher_matches ? q->match_arg : NULL;
    const uint32_t fields = m != NULL && m->pattern != NULL ? pattern_fields(m->pattern) : 0;

    return (fields & EVENT_ENRICHMENT) == 0 ? fields : 0;
}

/* No plain row has this type, so find_keys() begins anew. */
void verdicts_forget(struct verdicts *v)
{
    if (v != NULL)
        v->bands.type = 0;
}

void verdicts_close(struct verdicts *v)
{
    if (v == NULL)
        return;
    buffer_fini(&v->context);
    buffer_fini(&v->next_context);
    free(v->slot);
    free(v);
}

static void add_key(struct keys *keys, const uint64_t *value, bool are_small)
{
    if (keys->n < KEYS_MAX)
        keys->value[keys->n] = value;
    keys->n++;
    keys->are_small &= are_small;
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
 * or a schema makes that difference. Only then do layouts matter, and their numbers hold only
 * within a stripe. */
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

/* Bands take the place of the numbers. */
static int find_keys(struct verdicts *v, const struct scan *s, unsigned chunk, uint32_t fields,
                     struct keys *ret)
{
    const struct schema *schema = s->schema;
    const struct matcher *m = s->wish.query->match_arg;
    struct buffer context = v->next_context;
    const uint8_t type = s->stripe->chunk[chunk].type;

    if (v->bands.type != type || v->schema != schema) {
        bands_init(&v->bands, m->pattern, fields, type, schema);
        v->schema = schema;
        v->generation++;
    }
    add_columns(&context, ret, s, chunk, fields, v->bands.n > 0 ? &v->bands : NULL);
    ret->has_bands = v->bands.n > 0;
    if (ret->has_bands)
        add_key(ret, v->band, v->bands.keys <= SMALL_KEYS);
    v->next_context = v->context;
    v->context = context;
    if (v->slot == NULL && !is_small(ret))
        v->slot = calloc(1u << SLOT_BITS, sizeof *v->slot);
    if (context.failed || (v->slot == NULL && !is_small(ret)))
        return -ENOMEM;
    if (ret->has_texts || context.bytes != v->next_context.bytes ||
        memcmp(context.data, v->next_context.data, context.bytes) != 0)
        v->generation++;
    return 0;
}

struct judging {
    struct scan *scan;
    struct scan_selection *rows;
    uint32_t fields;
    struct keys keys;
};

/* Returns the row's flag, or an error. A row that does not fit its schema, or whose schema has just
 * changed, gets no flag, so the query's matcher sees it, and reports it. */
static int ask(const struct judging *j, uint32_t row)
{
    const struct scan *s = j->scan;
    const struct matcher *m = s->wish.query->match_arg;
    struct event_view *view = &s->verdicts->view;
    const unsigned chunk = j->rows->chunk;
    int e =
        stripe_restore_event(s->reader, chunk, row, j->rows->symbol[row], j->fields, s->event.data);

    if (e >= 0)
        e = event_view_init(view, s->event.data, (size_t)e, NULL, 0, NULL);
    e = e ?: pattern_match_event(m->pattern, view);
    const bool is_open =
        view->has_misfit || schemas_of_type(s->stripe->chunk[chunk].type) != s->verdicts->schema;

    return e < 0 ? e : is_open ? 0 : e == 1 ? ROW_MATCHES : ROW_MATCHES_NOT;
}

/* As ask(), unless the verdict of the row's key is known. With too many keys, it always asks. */
static inline int judge(const struct judging *j, uint32_t row)
{
    const struct keys *keys = &j->keys;
    struct verdicts *v = j->scan->verdicts;
    uint64_t key[KEYS_MAX] = { 0 }, hash = 0;
    int flag;

    if (is_small(keys)) {
        uint8_t *known = &v->small[keys->value[0][row]];

        if (*known == 0 && (flag = ask(j, row)) != 0)
            return flag < 0 ? flag : (*known = (uint8_t)flag);
        return *known;
    }
    for (unsigned k = 0; k < MIN(keys->n, KEYS_MAX); k++)
        hash = (hash + (key[k] = keys->value[k][row])) * 0x9e3779b97f4a7c15ull;
    struct known_verdict *known = &v->slot[hash >> (64 - SLOT_BITS)];

    if (known->generation != v->generation || keys->n > KEYS_MAX ||
        memcmp(known->key, key, sizeof key) != 0) {
        if ((flag = ask(j, row)) < 0)
            return flag;
        *known = (struct known_verdict){ { key[0], key[1], key[2] }, v->generation, (uint8_t)flag };
    }
    return known->flag;
}

/* Deselects the rows whose small key is known to fail. */
static struct stripe_selection skip_failed(const uint8_t *verdict, const uint64_t *key,
                                           struct stripe_selection from, uint16_t *room)
{
    uint32_t n = 0;

#pragma GCC unroll 8
    for (uint32_t i = 0; i < from.n; i++)
        if (__builtin_expect(verdict[key[from.row[i]]] != ROW_MATCHES_NOT, 0))
            room[n++] = from.row[i];
    return (struct stripe_selection){ room, n };
}

/* Judges rows that share a generation, and copies those that stay. Returns their number, or an
 * error. `to` may be in front of from.row in the same array.
 *
 * If the first row fails, the pattern is probably selective, and most rows are like that one. */
static int judge_rows(const struct judging *j, struct stripe_selection from, uint16_t *to)
{
    const struct scan *s = j->scan;
    const uint8_t keeps = s->wish.keeps_unmatched, chunk = j->rows->chunk;
    struct verdicts *v = s->verdicts;
    uint8_t *flags = j->rows->flags;
    int n = 0, first = 0;

    if (is_small(&j->keys) && v->small_generation != v->generation) {
        memset(v->small, 0, sizeof v->small);
        v->small_generation = v->generation;
    }
    if (is_small(&j->keys) && (j->rows->flags_of_all & ROW_IS_PLAIN) != 0 &&
        (j->rows->flags_of_any & keeps) == 0) {
        if (j->keys.has_bands)
            bands_find(&v->bands, s, chunk, (struct stripe_selection){ from.row, 1 }, v->band);
        if ((first = judge(j, *from.row)) < 0)
            return first;
    }
    if (j->keys.has_bands && first == ROW_MATCHES_NOT)
        from = bands_skip_alike(&v->bands, s, chunk, from, to);
    if (j->keys.has_bands)
        bands_find(&v->bands, s, chunk, from, v->band);
    if (first == ROW_MATCHES_NOT)
        from = skip_failed(v->small, j->keys.value[0], from, to);
    for (uint32_t i = 0; i < from.n; i++) {
        const uint16_t row = from.row[i];
        const int flag = (flags[row] & ROW_IS_PLAIN) != 0 ? judge(j, row) : 0;

        if (flag < 0)
            return flag;
        flags[row] |= (uint8_t)flag;
        to[n] = row;
        n += (flags[row] & (ROW_MATCHES_NOT | keeps)) != ROW_MATCHES_NOT;
    }
    return n;
}

int verdicts_judge(struct scan *s, struct scan_selection *rows, uint32_t fields)
{
    const bool reads_symbol = (fields & EVENT_TOP_BIT(sluice_v1_Event_symbol_tag)) != 0;
    const struct stripe_selection all = rows->selected;
    struct judging j = { s, rows, .fields = fields };
    int e;

    assert(fields != 0);
    if ((rows->flags_of_any & ROW_IS_PLAIN) == 0)
        return 0;
    if (s->verdicts != NULL && s->verdicts->generation > UINT32_MAX - 2 * STRIPE_CHUNK_ROWS) {
        verdicts_close(s->verdicts);
        s->verdicts = NULL;
    }
    if (s->verdicts == NULL && (s->verdicts = calloc(1, sizeof *s->verdicts)) == NULL)
        return -ENOMEM;
    if ((e = find_keys(s->verdicts, s, rows->chunk, fields, &j.keys)) < 0)
        return e;
    rows->selected = (struct stripe_selection){ rows->room, 0 };
    for (uint32_t first = 0, end; first < all.n; first = end) {
        end = reads_symbol ? first : all.n;
        while (end < all.n && rows->symbol[all.row[end]] == rows->symbol[all.row[first]])
            end++;
        s->verdicts->generation += reads_symbol;
        e = judge_rows(&j, (struct stripe_selection){ all.row + first, end - first },
                       rows->room + rows->selected.n);
        if (e < 0)
            return e;
        rows->selected.n += (uint32_t)e;
    }
    return 0;
}
