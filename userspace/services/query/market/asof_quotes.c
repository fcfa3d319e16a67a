/*
 * asof_quotes.c - gets the quotes that a batch needs out of a scan.
 *
 * The scan's task walks each symbol's rows beside that symbol's keys. Between two keys, it picks
 * only the last row of each series. The query's thread then copies the picked rows into lists,
 * which again keep the last of each series. So the order of rows and of stripes does not matter.
 */
#include "query/market/asof.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "event/event_private.h"
#include "query/engine/scan.h"

#define QUOTE(field) sluice_v1_Quote_##field##_tag
#define RIVALS_MAX   32u        /* a row is compared with so many picks at most */
#define NO_POSITION  UINT32_MAX /* the batch lacks the symbol */
#define TEXT_HINTS   64u

struct pick {
    uint32_t position; /* of the symbol's first key that is not before the quote, or NO_POSITION */
    uint16_t row,
        last_row; /* of the scan; the latter is the series' last in the log at that time */
    enum quote_side side;
    bool is_tie; /* it has the very time of that key, so it is only for the records */
};

/* The columns of a chunk, by field. The source has the place of the time. */
struct columns {
    uint32_t chunk;
    struct stripe_vector layout, of[ASOF_FIELDS];
};
#define SOURCE ASOF_TIME

static void use_chunk(struct columns *c, const struct scan *s, uint32_t chunk)
{
    c->chunk = chunk;
    c->layout = s->vector[chunk][STRIPE_LAYOUT];
    c->of[SOURCE] = *scan_column(s, chunk, SCAN_EVENT, sluice_v1_Event_source_tag);
    for (unsigned field = 1; field < ASOF_FIELDS; field++)
        c->of[field] = *scan_column(s, chunk, SCAN_QUOTE, field);
}

static bool has_columns(const struct columns *c, const struct scan *s, const struct scan_row *row)
{
    return (row->flags & ROW_IS_PLAIN) != 0 ||
           s->stripe->layout[stripe_value(&c->layout, row->row)].detail ==
               sluice_v1_Event_quote_tag;
}

/* --- in the scan's task ----------------------------------------------------------------------- */

/* The first position in [low, end] whose time is not before this one. It is usually near `low`. */
static inline uint32_t find_position(const uint64_t *time, uint32_t low, uint32_t end,
                                     uint64_t time_ns)
{
    low += time[low] < time_ns;
    low += time[low] < time_ns;
    if (time[low] >= time_ns)
        return low;
    for (uint32_t n = end - low; n > 1; n -= n / 2)
        low += time[low + n / 2] < time_ns ? n / 2 : 0;
    return low + 1;
}

/* Moves *at on to the batch's first symbol that is not below this name. True: it has that name. */
static bool find_symbol(const struct asof *a, uint32_t *at, const struct stripe_symbol *name)
{
    for (uint32_t step = 1, high = a->symbols.n; *at < high;) {
        const uint32_t probe = MIN(*at + step, high) - 1;
        const int order = stripe_compare_symbol(&a->symbol[probe].name, name->text, name->bytes);

        if (order <= 0)
            *at = probe + (order < 0);
        else
            high = probe;
        if (order == 0)
            return true;
        step = order < 0 ? 2 * step : (high - *at + 1) / 2;
    }
    return false;
}

static enum quote_side side_of(const struct columns *c, uint32_t row)
{
    if (stripe_value(&c->of[QUOTE(bid_price)], row) != 0 &&
        stripe_value(&c->of[QUOTE(ask_price)], row) != 0)
        return QUOTE_WHOLE;
    return quote_sides_with(
        stripe_value(&c->of[QUOTE(bid_price)], row) | stripe_value(&c->of[QUOTE(bid_size)], row),
        stripe_value(&c->of[QUOTE(ask_price)], row) | stripe_value(&c->of[QUOTE(ask_size)], row));
}

static bool is_same(const struct stripe_vector *v, uint32_t a, uint32_t b)
{
    return v->mask == 0 || v->value[a] == v->value[b];
}

/* Lets the row replace the pick of its series among [rivals, end). False: there is none. */
static bool compete(const struct columns *c, const struct scan *s, struct pick *rivals,
                    struct pick *end, uint16_t number, enum quote_side side)
{
    const struct scan_row *row = &s->row[number];

    for (struct pick *p = rivals; p < end; p++) {
        const struct scan_row *kept = &s->row[p->row];

        if (p->side != side || !is_same(&c->of[SOURCE], row->row, kept->row) ||
            !is_same(&c->of[QUOTE(currency)], row->row, kept->row))
            continue;
        if (row->time_ns >= kept->time_ns)
            p->last_row = number;
        if (row->time_ns > kept->time_ns ||
            (row->time_ns == kept->time_ns && stripe_value(&c->of[QUOTE(sequence)], row->row) >=
                                                  stripe_value(&c->of[QUOTE(sequence)], kept->row)))
            p->row = number;
        return true;
    }
    return false;
}

/* Picks among the rows of one symbol in one chunk, from *number on. keys: NULL if it has none.
 * Returns the picks' new end. */
static struct pick *pick_run(const struct asof *a, const struct asof_symbol *keys,
                             const struct scan *s, const struct columns *c, uint32_t *number,
                             struct pick *end)
{
    const uint16_t own = s->row[*number].symbol;
    const uint64_t *time = a->sorted.time_ns;
    uint64_t from_ns = 0, until_ns = keys != NULL ? time[keys->first] : UINT64_MAX;
    uint32_t i = *number, at = keys != NULL ? keys->first : NO_POSITION;
    struct pick *rivals = end;

    for (; i < s->rows && s->row[i].symbol == own && s->row[i].chunk == c->chunk; i++) {
        const struct scan_row *row = &s->row[i];
        const bool is_judged = has_columns(c, s, row);
        const enum quote_side side = side_of(c, row->row);

        if (row->time_ns >= a->to_ns)
            continue;
        if (keys != NULL && (row->time_ns < from_ns || row->time_ns > until_ns)) {
            at = find_position(time, row->time_ns > until_ns ? at + 1 : keys->first, keys->end,
                               row->time_ns);
            from_ns = at > keys->first ? time[at - 1] + 1 : 0;
            until_ns = time[at];
            rivals = end;
        }
        if (is_judged && compete(c, s, rivals, end, (uint16_t)i, side))
            continue;
        *end++ = (struct pick){
            .position = at, .row = (uint16_t)i, .last_row = (uint16_t)i, .side = side
        };
        rivals = is_judged ? rivals + (end - rivals > RIVALS_MAX) : end;
    }
    *number = i;
    return end;
}

/* Picks those of a symbol's rows [first, last) that may be the own quote of one of its keys. */
static struct pick *pick_ties(const struct asof *a, const struct asof_symbol *keys,
                              const struct scan *s, uint32_t first, uint32_t last, struct pick *end)
{
    const struct stripe_vector *id =
        scan_column(s, s->row[first].chunk, SCAN_EVENT, sluice_v1_Event_id_tag);
    const uint64_t *time = a->sorted.time_ns;

    for (uint32_t i = first, at = keys->first; i < last; i++) {
        const uint64_t seen_ns = s->row[i].time_ns - a->age_ns_min;
        const bool is_onward = i > first && s->row[i].time_ns >= s->row[i - 1].time_ns;
        const struct wire text = stripe_text(id, s->row[i].row);

        at = find_position(time, is_onward ? at : keys->first, keys->end, seen_ns);
        if (at < keys->end && time[at] == seen_ns && wire_left(&text) == ASOF_OWN_ID_BYTES)
            *end++ = (struct pick){ at, (uint16_t)i, (uint16_t)i, .is_tie = true };
    }
    return end;
}

int asof_pick(void *asof, struct scan *s)
{
    struct pick *end = buffer_room(&s->made, (2 * s->rows + 1) * sizeof *end);
    const struct asof *a = asof;
    struct columns c = { .chunk = UINT32_MAX };

    if (end == NULL)
        return -ENOMEM;
    for (uint32_t i = 0, symbol = 0; i < s->rows;) {
        const bool has_keys = find_symbol(a, &symbol, &s->stripe->symbol[s->row[i].symbol]);
        const uint32_t first = i;

        if (s->row[i].chunk != c.chunk)
            use_chunk(&c, s, s->row[i].chunk);
        end = pick_run(a, has_keys ? &a->symbol[symbol] : NULL, s, &c, &i, end);
        if (has_keys && s->wish.to_ns > a->to_ns)
            end = pick_ties(a, &a->symbol[symbol], s, first, i, end);
    }
    buffer_end_at(&s->made, (uint8_t *)end);
    return 0;
}

/* --- in the query's thread -------------------------------------------------------------------- */

/* The quotes are read at random, so they get large pages. */
static inline struct asof_quote *next_quote(struct asof_quotes *q)
{
    if (q->n == q->room) {
        const uint32_t room = q->room * (q->room * sizeof *q->at < ALLOC_LARGE_BYTES ? 8 : 2);
        struct asof_quote *at = alloc_larger(q->at, q->n * sizeof *at, room * sizeof *at);

        if (at == NULL)
            return NULL;
        q->at = at;
        q->room = room;
    }
    return &q->at[q->n];
}

/* Offers the list the quote that was written at next_quote(). */
static inline int offer_next(struct asof_quotes *to, uint32_t *list, const struct event_out *event)
{
    struct asof_quote *quote = &to->at[to->n];
    uint32_t number = *list;

    while (number != 0 && !asof_have_one_series(&to->at[number], quote))
        number = to->at[number].next;
    if (number != 0) {
        struct asof_quote *kept = &to->at[number];

        if (kept->value[ASOF_TIME] == quote->value[ASOF_TIME])
            kept->last_place = quote->last_place = MAX(kept->last_place, quote->last_place);
        if (!asof_is_later(quote, kept))
            return 0;
        quote->next = kept->next;
        *kept = *quote;
    } else {
        if (event != NULL && !ALLOC_GROW(to->event, to->events_room, to->n + 1))
            return -ENOMEM;
        quote->next = *list;
        *list = number = to->n++;
        if (event != NULL)
            to->event[number] = (struct event_copy){ 0 };
    }
    return event != NULL ? event_copy_set(&to->event[number], event) : 0;
}

int asof_offer(struct asof_quotes *to, uint32_t *list, const struct asof_quote *quote,
               const struct event_out *event)
{
    struct asof_quote *next = next_quote(to);

    if (next == NULL)
        return -ENOMEM;
    *next = *quote;
    return offer_next(to, list, event);
}

struct taking {
    struct asof *asof;
    struct scan *scan;
    struct columns columns;
    struct asof_quote same;                 /* the values that all rows of the chunk have */
    uint32_t varying;                       /* a bit for each of its other fields */
    bool has_failed;                        /* for lack of memory */
    uint32_t hint[ASOF_FIELDS][TEXT_HINTS]; /* chosen by the address of a text */
};

static inline uint64_t number_text(struct taking *t, unsigned field, struct wire text)
{
    const int64_t number =
        text.at == text.end
            ? 0
            : names_get_hinted(&t->asof->texts, &t->hint[field][(uintptr_t)text.at % TEXT_HINTS], 0,
                               text.at, MIN(wire_left(&text), NAMES_BYTES_MAX));

    t->has_failed |= number < 0;
    return (uint64_t)MAX(number, 0);
}

/* These two give the source in the place of the time. */
static inline void read_columns(struct taking *t, uint32_t row, uint32_t fields,
                                uint64_t ret[ASOF_FIELDS])
{
    for (; fields != 0; fields &= fields - 1) {
        const unsigned field = (unsigned)__builtin_ctz(fields);
        const struct stripe_vector *v = &t->columns.of[field];

        ret[field] = field == SOURCE || asof_is_text(field)
                         ? number_text(t, field, stripe_text(v, row))
                         : stripe_value(v, row);
    }
}

/* False: the event has no prices. */
static bool read_event(struct taking *t, const struct event_out *event, uint64_t ret[ASOF_FIELDS])
{
    struct event_field top[EVENT_NUMBERS], of[EVENT_NUMBERS];
    const struct event_field *quote = &top[sluice_v1_Event_quote_tag];

    if (!event_fields_read(top, EVENT_NUMBERS, event->event, event->event_bytes) ||
        quote->data == NULL || !event_fields_read(of, EVENT_NUMBERS, quote->data, quote->number))
        return false;
    of[SOURCE] = top[sluice_v1_Event_source_tag];
    for (unsigned field = 0; field < ASOF_FIELDS; field++)
        ret[field] = field != SOURCE && !asof_is_text(field) ? of[field].number
                     : of[field].data != NULL
                         ? number_text(t, field, wire_init(of[field].data, of[field].number))
                         : 0;
    return true;
}

/* A symbol's rows are in the order of the log. Their numbers serve as places if each time is read
 * only once, so that no place is compared with one from a second scan of its stripe. */
static uint64_t place_of(const struct scan *s, uint16_t number)
{
    if (!s->wish.needs_places)
        return s->stripe->first << 16 | number;
    const struct query_place at = scan_place(s, &s->row[number]);

    return at.index << 16 | at.slot;
}

static int carry(struct taking *t, const struct pick *p, const struct asof_quote *quote,
                 const struct event_out *event)
{
    struct asof *a = t->asof;
    const struct stripe_symbol *name = &t->scan->stripe->symbol[t->scan->row[p->row].symbol];
    const int64_t number =
        names_get(&a->carried_symbols, 0, name->text, MIN(name->bytes, NAMES_BYTES_MAX));

    return number < 0 ? (int)number
                      : asof_offer(&a->carried, &a->carried_symbols.at[number].uses, quote, event);
}

static void begin_chunk(struct taking *t, const struct scan_row *row)
{
    const uint32_t fields = (t->asof->fields >> EVENT_NUMBERS | 1u << SOURCE) % (1u << ASOF_FIELDS);

    use_chunk(&t->columns, t->scan, row->chunk);
    t->varying = 0;
    for (unsigned field = 0; field < ASOF_FIELDS; field++)
        t->varying |= fields & (uint32_t)(t->columns.of[field].mask != 0) << field;
    read_columns(t, row->row, fields & ~t->varying, t->same.value);
}

static int take_pick(struct taking *t, const struct pick *p)
{
    struct asof *a = t->asof;
    const struct scan_row *row = &t->scan->row[p->row];
    struct event_out restored;
    /* cppcheck-suppress uninitvar ; it is only pointed at here */
    const struct event_out *event = a->keeps_events ? &restored : NULL;
    struct asof_quote *quote = next_quote(&a->batch);
    int e;

    if (quote == NULL)
        return -ENOMEM;
    if (row->chunk != t->columns.chunk)
        begin_chunk(t, row);
    const bool is_in_columns = has_columns(&t->columns, t->scan, row);

    if ((event != NULL || !is_in_columns) && (e = scan_event(t->scan, row, &restored)) < 0)
        return e;
    *quote = t->same;
    if (is_in_columns)
        read_columns(t, row->row, t->varying, quote->value);
    else if (!read_event(t, &restored, quote->value))
        return 0;
    quote->source = (uint32_t)quote->value[SOURCE];
    quote->value[ASOF_TIME] = row->time_ns;
    quote->place = place_of(t->scan, p->row);
    quote->last_place = p->last_row == p->row ? quote->place : place_of(t->scan, p->last_row);
    if (p->is_tie)
        return asof_own_offer(a, a->key[a->sorted.key[p->position]].symbol, *quote, event);
    const bool has_key = p->position != NO_POSITION;

    e = has_key ? offer_next(&a->batch, &a->sorted.list[p->position], event) : 0;
    /* A search for earlier quotes may add to a first key after its symbol's keys are chosen. */
    return e == 0 && (!has_key || row->time_ns < a->from_ns) ? carry(t, p, quote, event) : e;
}

int asof_take(void *asof, struct scan *s)
{
    const struct pick *pick = (const struct pick *)(const void *)s->made.data;
    struct taking t = { .asof = asof, .scan = s, .columns.chunk = UINT32_MAX };
    int e = 0;

    for (size_t i = 0; e == 0 && i < s->made.bytes / sizeof *pick; i++)
        e = take_pick(&t, &pick[i]);
    if (t.has_failed)
        return -ENOMEM;
    return e ?: MAX(t.asof->texts.n, t.asof->carried_symbols.n) > QUERY_GROUPS_MAX ? -E2BIG : 0;
}
