/*
 * scan.c - chooses a stripe's chunks and runs by its directory, loads their columns, narrows their
 * rows step by step, and sorts the rest by time.
 */
#include "query/engine/scan.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "proto/event.pb.h"
#include "query/engine/scan_body.h"
#include "query/engine/scan_visible.h"
#include "query/engine/verdicts.h"
#include "schema/schemas.h"

#define SCALE_BITS(Message)                                                                        \
    (EVENT_DETAIL_BIT(sluice_v1_##Message##_price_scale_tag) |                                     \
     EVENT_DETAIL_BIT(sluice_v1_##Message##_size_scale_tag))

#define SYMBOL_STRIDE 8u /* a stripe often has many symbols between two watched ones */

/* The state of scan_run(). */
struct scanning {
    struct scan *scan;
    const struct query *query;
    uint32_t pattern_fields;
    struct sight sight;
    uint8_t *is_watched;                  /* by symbol; NULL: all are */
    uint32_t watched_first, watched_last; /* no symbol outside of these is watched */
    unsigned type;                        /* of the current chunk */
    uint8_t layout_flags[STRIPE_LAYOUTS_MAX];
    struct scan_selection rows;
};

/* --- the directory ---------------------------------------------------------------------------- */

static enum scan_message message_of(unsigned detail)
{
    return detail == sluice_v1_Event_trade_tag    ? SCAN_TRADE
           : detail == sluice_v1_Event_quote_tag  ? SCAN_QUOTE
           : detail == sluice_v1_Event_custom_tag ? SCAN_CUSTOM
           : detail == 0                          ? SCAN_EVENT
                                                  : SCAN_MESSAGES;
}

static bool is_known(const struct stripe_column *c)
{
    const enum scan_message message = message_of(c->detail);

    return message != SCAN_MESSAGES && c->field < EVENT_NUMBERS &&
           scan_kind(message, c->field) == c->kind && c->kind != SCAN_NO_KIND;
}

/* A stored event with the number of the enrichment has the bit of the producer's fields. */
static bool is_rest(const struct stripe_column *c)
{
    return (c->bit & EVENT_REST_FIELDS) != 0 && c->field != sluice_v1_Event_enrichment_tag;
}

static void find_columns(struct scan *s)
{
    const struct stripe *t = s->stripe;

    memset(s->column, STRIPE_ABSENT, sizeof s->column);
    for (unsigned c = STRIPE_FIELDS; c < t->columns; c++)
        if (is_known(&t->column[c]))
            s->column[message_of(t->column[c].detail)][t->column[c].field] = (uint8_t)c;
}

/* The first 8 bytes of a text as a number that sorts like them. All 8 are readable. */
static inline uint64_t prefix_of(const void *text, size_t bytes)
{
    uint64_t word;

    memcpy(&word, text, sizeof word);
    return __builtin_bswap64(word) & ~(bytes < sizeof word ? UINT64_MAX >> 8 * bytes : 0);
}

/* As stripe_compare_symbol(), for a name that is filled up with zeros. */
static inline int compare_name(const struct stripe_symbol *symbol, const struct query_name *name)
{
    const uint64_t a = prefix_of(symbol->text, symbol->bytes), b = prefix_of(name->text, 8);

    return a != b ? (a < b ? -1 : 1)
                  : stripe_compare_symbol(symbol, name->text, strlen(name->text));
}

static void watch(struct scanning *g, uint32_t symbol)
{
    g->is_watched[symbol] = true;
    g->watched_first = MIN(g->watched_first, symbol);
    g->watched_last = MAX(g->watched_last, symbol);
}

/* A watch list is sorted like the stripe's symbols, so one pass over both finds those in common. */
static int find_watched(struct scanning *g)
{
    const struct stripe *t = g->scan->stripe;
    const struct query_name *name = query_symbols(g->query), *end = name + g->query->symbols;

    g->watched_first = name == end ? 0 : UINT32_MAX;
    g->watched_last = name == end ? UINT32_MAX : 0;
    if (name == end)
        return 0;
    if ((g->is_watched = calloc(t->symbols + 1, 1)) == NULL)
        return -ENOMEM;
    if (query_has_watch_list(g->query) && g->scan->wish.takes_range) {
        const uint32_t first = stripe_find_symbol(t, name->text, strlen(name->text));
        const uint32_t behind = stripe_find_symbol(t, end[-1].text, strlen(end[-1].text) + 1);

        memset(g->is_watched + first, true, behind - first);
        g->watched_first = first;
        g->watched_last = MAX(behind, 1) - 1;
        return 0;
    }
    for (; !query_has_watch_list(g->query) && name < end; name++) {
        const size_t bytes = strlen(name->text);
        const uint32_t i = stripe_find_symbol(t, name->text, bytes);

        if (i < t->symbols && stripe_compare_symbol(&t->symbol[i], name->text, bytes) == 0)
            watch(g, i);
    }
    for (uint32_t i = 0; name < end && i < t->symbols; name++) {
        int order = 1;

        while (i + SYMBOL_STRIDE < t->symbols &&
               compare_name(&t->symbol[i + SYMBOL_STRIDE], name) < 0)
            i += SYMBOL_STRIDE;
        while (i < t->symbols && (order = compare_name(&t->symbol[i], name)) < 0)
            i++;
        if (order == 0)
            watch(g, i++);
    }
    return 0;
}

static bool wants_chunk(struct scanning *g, const struct stripe_chunk *c)
{
    const struct scan_wish *w = &g->scan->wish;
    bool is_watched = g->is_watched == NULL;

    if (c->time_max < w->from_ns || c->time_min >= w->to_ns || c->run[0].symbol > g->watched_last ||
        c->run[c->runs - 1].symbol < g->watched_first || !sight_use_type(&g->sight, c->type))
        return false;
    for (const struct stripe_run *run = c->run; !is_watched && run < c->run + c->runs; run++)
        is_watched = g->is_watched[run->symbol];
    return is_watched && g->sight.first_place < g->sight.end_place;
}

static int begin(struct scanning *g, struct scan *s)
{
    const struct query *q = s->wish.query;
    const int e = s->directory == NULL ? stripe_input_directory(&s->input, &s->directory) : 0;

    g->scan = s;
    g->query = q;
    g->type = BLOCK_TYPES;
    g->is_watched = NULL;
    if (e < 0)
        return e;
    s->stripe = s->directory->data;
    sight_begin(&g->sight, s);
    g->pattern_fields = verdicts_fields(q);
    s->fields = q->match != NULL && g->pattern_fields == 0 ? UINT32_MAX
                                                           : s->wish.fields | g->pattern_fields;
    return find_watched(g);
}

static void end(struct scanning *g) { free(g->is_watched); }

/* --- the rows of a chunk ---------------------------------------------------------------------- */

/* Fills g->layout_flags for the chunks of a type. */
static void use_type(struct scanning *g, uint8_t type)
{
    const struct stripe *t = g->scan->stripe;
    const struct schema *schema = schemas_of_type(type);
    const unsigned detail = type == sluice_v1_EventType_TRADE   ? sluice_v1_Event_trade_tag
                            : type == sluice_v1_EventType_QUOTE ? sluice_v1_Event_quote_tag
                            : schema != NULL                    ? sluice_v1_Event_custom_tag
                                                                : EVENT_NUMBERS;

    g->type = type;
    g->scan->schema = schema;
    for (uint32_t i = 0; i < t->layouts; i++) {
        const struct stripe_layout *l = &t->layout[i];
        bool is_plain =
            l->detail == detail && (l->fields & EVENT_TOP_BIT(sluice_v1_Event_type_tag)) != 0;
        const bool has_id = l->detail == sluice_v1_Event_trade_tag &&
                            (l->fields & EVENT_DETAIL_BIT(sluice_v1_Trade_trade_id_tag)) != 0;

        for (unsigned k = 0; is_plain && k < l->steps; k++)
            is_plain = l->step[k] < STRIPE_FIELDS || is_known(&t->column[l->step[k]]) ||
                       is_rest(&t->column[l->step[k]]) ||
                       (schema != NULL && t->column[l->step[k]].detail == STRIPE_IN_BODY);
        is_plain = is_plain && (schema == NULL || scan_body_fits(t, l, schema));
        g->layout_flags[i] =
            (is_plain ? ROW_IS_PLAIN : 0) |
            ((l->fields & g->scan->wish.fields & SCAN_ATTRIBUTES) != 0 ? ROW_HAS_ATTRIBUTES : 0) |
            (has_id || i == STRIPE_KEPT_WHOLE ? ROW_HAS_TRADE_ID : 0) |
            (g->query->match == NULL ? ROW_MATCHES : 0);
    }
}

static uint32_t scale_bits(unsigned type)
{
    return type == sluice_v1_EventType_TRADE   ? SCALE_BITS(Trade)
           : type == sluice_v1_EventType_QUOTE ? SCALE_BITS(Quote)
                                               : 0;
}

/* Selects the rows of the watched symbols, and notes their symbols. Most runs are short, so each
 * gets 16 rows at once, of which the next run overwrites the surplus. */
static void select_runs(struct scanning *g, uint8_t chunk)
{
    typedef uint16_t rows8 __attribute__((vector_size(16), aligned(2), may_alias));
    const struct stripe_chunk *c = &g->scan->stripe->chunk[chunk];
    const struct stripe_run *at = c->run, *end = at + c->runs;
    const uint8_t *const is_watched = g->is_watched;
    struct scan_selection *to = &g->rows;
    uint32_t n = 0;

    while (at < end && at->symbol < g->watched_first)
        at++;
    for (; at < end && at->symbol <= g->watched_last; at++) {
        const struct stripe_run run = *at;
        const size_t rows = is_watched != NULL ? is_watched[run.symbol] * run.rows : run.rows;
        size_t i = 0;

        do {
            rows8 *symbol = (rows8 *)&to->symbol[run.first + i], *row = (rows8 *)&to->room[n + i];

            symbol[0] = symbol[1] = (rows8){ 0 } + run.symbol;
            if (is_watched != NULL) {
                row[0] = (rows8){ 0, 1, 2, 3, 4, 5, 6, 7 } + (uint16_t)(run.first + i);
                row[1] = row[0] + 8;
            }
        } while ((i += 16) < rows);
        n += rows;
    }
    to->chunk = chunk;
    to->selected =
        is_watched != NULL ? (struct stripe_selection){ to->room, n } : stripe_all_rows(n);
}

static int load(struct scanning *g, uint64_t fields)
{
    struct scan *s = g->scan;
    const uint8_t chunk = g->rows.chunk;
    const int e = stripe_load_rows(s->reader, s->input.source, chunk, fields, g->rows.selected);

    s->vector[chunk] = e == 0 ? stripe_vectors(s->reader, chunk) : NULL;
    return e;
}

/* Zeros if they are not loaded. */
static struct stripe_vector places_of(const struct stripe_vector *column)
{
    return column[column[STRIPE_PLACE].value != NULL ? STRIPE_PLACE : STRIPE_ABSENT];
}

/* Keeps the rows whose value in a column lies from `from` to before `to`. */
static int select_range(struct scanning *g, unsigned column, uint64_t from, uint64_t to)
{
    struct scan_selection *rows = &g->rows;
    const int e = load(g, column == STRIPE_TIME ? STRIPE_WITH_TIMES : STRIPE_WITH_PLACES);
    uint32_t n = 0;

    if (e < 0)
        return e;
    const struct stripe_vector v = g->scan->vector[rows->chunk][column];

    for (uint32_t i = 0, all = rows->selected.n; i < all; i++) {
        rows->room[n] = rows->selected.row[i];
        n += stripe_value(&v, rows->room[n]) - from < to - from;
    }
    rows->selected = (struct stripe_selection){ rows->room, n };
    return 0;
}

static int select_times(struct scanning *g, const struct stripe_chunk *c)
{
    const struct scan_wish *w = &g->scan->wish;

    return c->time_min < w->from_ns || c->time_max >= w->to_ns
               ? select_range(g, STRIPE_TIME, w->from_ns, w->to_ns)
               : 0;
}

static int select_places(struct scanning *g, const struct stripe_chunk *c)
{
    const struct sight *v = &g->sight;

    return v->first_place > 0 || v->end_place < g->scan->stripe->events
               ? select_range(g, STRIPE_PLACE, v->first_place, v->end_place)
               : 0;
}

/* Gives the selected rows their flags, from the layouts and the scales. */
static int mark_rows(struct scanning *g, const struct stripe_chunk *c)
{
    struct scan_selection *rows = &g->rows;
    const uint16_t *const first = rows->selected.row, *const end = first + rows->selected.n;
    const int e = load(g, scale_bits(c->type) | g->pattern_fields);

    if (e < 0)
        return e;
    if (c->type != g->type)
        use_type(g, c->type);
    const struct stripe_vector *column = g->scan->vector[rows->chunk];
    const struct stripe_vector layout = column[STRIPE_LAYOUT];
    uint8_t all = g->layout_flags[stripe_value(&layout, *first)], any = all;

    memset(rows->flags, all, c->rows);
    for (const uint16_t *row = first; layout.mask != 0 && row < end; row++) {
        const uint8_t flags = rows->flags[*row] = g->layout_flags[layout.value[*row]];

        all &= flags;
        any |= flags;
    }
    for (uint32_t bits = scale_bits(c->type) >> EVENT_NUMBERS; bits != 0; bits &= bits - 1) {
        const struct stripe_vector *scale = scan_column(
            g->scan, rows->chunk, c->type == sluice_v1_EventType_TRADE ? SCAN_TRADE : SCAN_QUOTE,
            (unsigned)__builtin_ctz(bits));

        for (const uint16_t *row = first; scale->highest > DECIMAL_SCALE_MAX && row < end; row++)
            if (stripe_value(scale, *row) > DECIMAL_SCALE_MAX)
                all &= rows->flags[*row] &= (uint8_t)~ROW_IS_PLAIN;
    }
    rows->flags_of_all = all;
    rows->flags_of_any = any;
    return 0;
}

static int select_matches(struct scanning *g, const struct stripe_chunk *c)
{
    const uint32_t before = g->rows.selected.n;
    const int e = g->pattern_fields == 0
                      ? 0
                      : scan_body_check(g->scan, g->rows.chunk, g->pattern_fields)
                            ?: verdicts_judge(g->scan, &g->rows, g->pattern_fields);

    g->scan->unmatched += before - g->rows.selected.n;
    return e;
}

static void list_rows(const struct scanning *g, struct scan_row *restrict ret)
{
    const struct scan_selection *rows = &g->rows;
    const struct stripe_vector time = g->scan->vector[rows->chunk][STRIPE_TIME];
    const struct stripe_vector place = places_of(g->scan->vector[rows->chunk]);

    for (uint32_t i = 0; i < rows->selected.n; i++) {
        const uint16_t row = rows->selected.row[i];

        ret[i] = (struct scan_row){ stripe_value(&time, row),
                                    (uint16_t)stripe_value(&place, row),
                                    rows->symbol[row],
                                    row,
                                    rows->chunk,
                                    rows->flags[row] };
    }
}

/* Adds the selected rows to the result, if they are visible, and loads the reader's columns. */
static int add_rows(struct scanning *g, const struct stripe_chunk *c)
{
    struct scan *s = g->scan;
    struct scan_selection *rows = &g->rows;
    const bool are_plain = (rows->flags_of_all & ROW_IS_PLAIN) != 0;
    struct scan_row *row = s->spare + s->rows;
    int n = load(g, !are_plain ? UINT32_MAX
                               : STRIPE_WITH_TIMES | (s->fields & EVENT_ENRICHMENT) |
                                     sight_fields(&g->sight) |
                                     (s->wish.needs_places ? STRIPE_WITH_PLACES : 0));

    if (n < 0)
        return n;
    list_rows(g, row);
    if ((n = sight_keep(&g->sight, row, rows->selected.n, are_plain)) < 0)
        return n;
    if ((uint32_t)n < rows->selected.n) {
        for (int i = 0; i < n; i++)
            rows->room[i] = row[i].row;
        rows->selected = (struct stripe_selection){ rows->room, (uint32_t)n };
    }
    s->rows += (uint32_t)n;
    return 0;
}

static int load_wanted(struct scanning *g, const struct stripe_chunk *c)
{
    struct scan *s = g->scan;
    const int e = load(g, s->fields);

    if (e < 0 || (s->wish.fields & EVENT_DETAIL_BIT(sluice_v1_Custom_body_tag)) != 0)
        return e; /* scan_gather() checks the bodies for such a reader */
    return scan_body_check(s, g->rows.chunk, s->wish.fields & ~g->pattern_fields);
}

/* Each step decodes its columns only for the rows that the steps before it have left. */
static int scan_chunk(struct scanning *g, uint8_t chunk)
{
    static int (*const step[])(struct scanning *, const struct stripe_chunk *) = {
        select_times, select_places, mark_rows, select_matches, add_rows, load_wanted
    };
    int e = 0;

    select_runs(g, chunk);
    for (size_t i = 0; e == 0 && g->rows.selected.n > 0 && i < sizeof step / sizeof *step; i++)
        e = step[i](g, &g->scan->stripe->chunk[chunk]);
    if (g->rows.selected.n == 0)
        g->scan->vector[chunk] = NULL;
    return e;
}

/* --- sorting ---------------------------------------------------------------------------------- */

static inline bool is_before(const struct scan_row *a, const struct scan_row *b)
{
    return a->time_ns != b->time_ns ? a->time_ns < b->time_ns : a->place < b->place;
}

static void swap_rows(struct scan *s)
{
    struct scan_row *row = s->row;

    s->row = s->spare;
    s->spare = row;
}

/* Puts the rows into the order of the log, which is nearly that of time. A bitmap of their places
 * tells how many come before each. */
static int sort_by_place(struct scan *s)
{
    const struct scan_row *const from = s->row, *const end = from + s->rows;
    const uint32_t words = howmany(s->stripe->events, 64);
    struct scan_row *restrict to = s->spare;
    uint64_t has[howmany(STRIPE_EVENTS_MAX, 64)];
    uint16_t before[howmany(STRIPE_EVENTS_MAX, 64)] = { 0 };
    uint32_t n = 0;

    memset(has, 0, words * sizeof *has);
    for (const struct scan_row *row = from; row < end; row++)
        has[row->place / 64] |= UINT64_C(1) << row->place % 64;
    for (uint32_t i = 0; i < words; n += (uint32_t)__builtin_popcountll(has[i++]))
        before[i] = (uint16_t)n;
    for (const struct scan_row *row = from; row < end; row++)
        to[before[row->place / 64] - 1 +
           __builtin_popcountll(has[row->place / 64] << (63 - row->place % 64))] = *row;
    swap_rows(s);
    return n == s->rows ? 0 : -EILSEQ;
}

static uint32_t end_of_rise(const struct scan_row *row, uint32_t at, uint32_t n)
{
    while (at + 1 < n && !is_before(&row[at + 1], &row[at]))
        at++;
    return MIN(at + 1, n);
}

/* A merge sort of the stretches that are in order already. */
static void sort_by_time(struct scan *s)
{
    for (uint32_t middle; (middle = end_of_rise(s->row, 0, s->rows)) < s->rows; swap_rows(s)) {
        const struct scan_row *from = s->row;

        for (uint32_t a = 0, to = 0; a < s->rows; middle = end_of_rise(from, a = to, s->rows)) {
            const uint32_t end = end_of_rise(from, middle, s->rows);

            for (uint32_t b = middle; to < end; to++)
                s->spare[to] =
                    from[b == end || (a < middle && !is_before(&from[b], &from[a])) ? a++ : b++];
        }
    }
}

static int sort_rows(struct scan *s)
{
    assert(s->wish.needs_places);
    if (end_of_rise(s->row, 0, s->rows) < s->rows) {
        if (sort_by_place(s) < 0)
            return -EILSEQ;
        sort_by_time(s);
    }
    if (s->wish.order == SCAN_NEWEST_FIRST) {
        for (uint32_t i = 0; i < s->rows; i++)
            s->spare[i] = s->row[s->rows - 1 - i];
        swap_rows(s);
    }
    return 0;
}

/* --- the scan --------------------------------------------------------------------------------- */

static void free_rows(struct scan *s)
{
    free(s->row);
    free(s->spare);
    free(s->score);
    s->row = s->spare = NULL;
    s->score = NULL;
    s->room = 0;
}

/* Memory that is not touched costs nothing, so most stripes fit into that of the first one. */
static int make_room(struct scan *s)
{
    const uint32_t room = s->stripe->events + s->stripe->events / 4 + 1;

    if (s->stripe->events >= s->room) {
        free_rows(s);
        s->row = malloc(room * sizeof *s->row);
        s->spare = malloc(room * sizeof *s->spare);
        s->score = malloc(room);
        if (s->row == NULL || s->spare == NULL || s->score == NULL)
            return -ENOMEM;
        s->room = room;
    }
    if (buffer_room(&s->event, STRIPE_EVENT_BYTES) == NULL)
        return -ENOMEM;
    return (s->reader == NULL ? stripe_reader_open(&s->reader) : 0)
               ?: stripe_reader_begin(s->reader, s->stripe);
}

void scan_run(struct scan *s)
{
    struct scanning g;
    int e = begin(&g, s) ?: make_room(s);

    s->rows = s->unmatched = 0;
    memset(s->vector, 0, sizeof s->vector);
    if (e == 0)
        find_columns(s);
    for (uint32_t chunk = 0; e == 0 && chunk < s->stripe->chunks; chunk++)
        if (wants_chunk(&g, &s->stripe->chunk[chunk]))
            e = scan_chunk(&g, (uint8_t)chunk);
    swap_rows(s);
    if (e == 0 && s->wish.order != SCAN_BY_SYMBOL)
        e = sort_rows(s);
    if (e == 0 && s->wish.vector_fields != 0)
        e = scan_gather(s);
    s->made.bytes = 0;
    s->error = e == 0 && s->wish.then != NULL ? s->wish.then(s->wish.then_arg, s) : e;
    end(&g);
}

void scan_announce(struct scan *s)
{
    struct pack_span span[2 * STRIPE_CHUNKS_MAX + 1];
    struct scanning g;
    size_t n = 0;

    if (s->part->is_transcoded)
        return;
    if (begin(&g, s) == 0) {
        const bool wants_heavy = (s->fields & EVENT_TOP_BIT(sluice_v1_Event_id_tag)) != 0;
        const struct stripe *t = s->stripe;

        for (const struct stripe_chunk *c = t->chunk; c < t->chunk + t->chunks; c++)
            if (wants_chunk(&g, c))
                span[n++] =
                    (struct pack_span){ c->light.offset,
                                        c->light.bytes + (wants_heavy ? c->heavy.bytes : 0) };
        if (n > 0 && (s->fields & EVENT_ENRICHMENT) != 0)
            span[n++] = (struct pack_span){ t->arrivals.offset, t->arrivals.bytes };
    }
    if (n > 0)
        sealed_stripe_announce(&s->input.of_pack, span, n);
    end(&g);
}

void scan_clear(struct scan *s, bool all)
{
    stripe_input_close(&s->input);
    unpacked_put(s->directory);
    if (s->part != NULL)
        parts_put_one(s->part);
    s->directory = NULL;
    s->part = NULL;
    if (all || s->is_short) {
        scan_free_columns(s);
        free_rows(s);
        buffer_fini(&s->kept);
        buffer_fini(&s->made);
    }
    s->is_short = s->is_cut = false;
}

void scan_forget_query(struct scan *s)
{
    verdicts_forget(s->verdicts);
    buffer_fini(&s->event);
    buffer_fini(&s->made);
    free(s->enrichment);
    if (s->schema != NULL) {
        scan_gathered_free(s->gathered);
        s->gathered = NULL;
    }
    s->enrichment = NULL;
    s->schema = NULL;
}

void scan_free_columns(struct scan *s)
{
    stripe_reader_close(s->reader);
    verdicts_close(s->verdicts);
    buffer_fini(&s->event);
    scan_gathered_free(s->gathered);
    s->gathered = NULL;
    free(s->enrichment);
    s->enrichment = NULL;
    free(s->spare);
    free(s->score);
    s->reader = NULL;
    s->verdicts = NULL;
    s->spare = NULL;
    s->score = NULL;
    s->room = 0;
}
