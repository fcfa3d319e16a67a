/*
 * coverage_count.c - the cells of coverage.h, and their counts. Like query_counts(), it scans only
 * what the totals of an index cannot tell.
 */
#include <errno.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "proto/event.pb.h"
#include "query/answer/coverage.h"
#include "query/answer/unreplaced.h"
#include "query/bars/standing.h"
#include "query/engine/scans.h"
#include "query/index/format/fields.h"

#define DATES_AHEAD_MAX 5 /* of a moment's date in UTC: its zone, and holidays with trading */

int coverage_name(struct coverage *c, const void *text, size_t bytes, uint32_t *ret)
{
    const int64_t number = names_get(&c->names, 0, text, bytes);

    *ret = (uint32_t)number;
    return (int)MIN(number, 0);
}

int coverage_series(struct series_table *t, struct series_key key, struct series **ret)
{
    const uint32_t known = t->keys.n;
    const int64_t number =
        ALLOC_GROW(t->at, t->room, known + 1) ? names_get(&t->keys, 0, &key, sizeof key) : -ENOMEM;

    if (number < 0)
        return -ENOMEM;
    *ret = &t->at[number];
    if (number == known)
        **ret = (struct series){ .key = key };
    return number < QUERY_GROUPS_MAX ? 0 : -E2BIG;
}

int coverage_cell(struct series_table *t, struct series *s, int32_t date, struct cell **ret)
{
    uint32_t at = s->n;

    while (at > 0 && s->cell[at - 1].date >= date)
        at--;
    if (at == s->n || s->cell[at].date != date) {
        if (t->cells++ >= COVERAGE_CELLS_MAX)
            return -E2BIG;
        if (budget_check(0) < 0)
            return BUDGET_SHORT;
        if (!ALLOC_GROW(s->cell, s->room, s->n + 1))
            return -ENOMEM;
        memmove(s->cell + at + 1, s->cell + at, (s->n++ - at) * sizeof *s->cell);
        s->cell[at] =
            (struct cell){ .date = date, .first = UINT32_MAX, .hidden_first = UINT32_MAX };
    }
    *ret = &s->cell[at];
    return 0;
}

void coverage_table_fini(struct series_table *t)
{
    for (uint32_t i = 0; i < t->keys.n; i++)
        free(t->at[i].cell);
    names_fini(&t->keys);
    free(t->at);
    *t = (struct series_table){ 0 };
}

const struct day *coverage_day(struct coverage *c, int32_t date)
{
    struct day *d = &c->day[(uint32_t)date % COVERAGE_DAYS_KEPT];

    if (d->date == date && d->to_ns != 0)
        return d;
    *d = (struct day){ date, 0, date > 0 ? periods_date_ns(&c->periods, c->calendar, date) : 0,
                       .to_ns = periods_date_ns(&c->periods, c->calendar, date + 1) };
    for (uint64_t ns = d->from_ns; ns < d->to_ns && d->hours < 2 * CALENDAR_HOURS_MAX;) {
        const struct period p = periods_find(&c->periods, c->calendar, ns);

        d->open[d->hours] = p;
        d->hours += p.is_open;
        ns = p.until_ns;
    }
    return d;
}

const struct day *coverage_day_at(struct coverage *c, uint64_t ns)
{
    const struct day *d = coverage_day(c, (int32_t)(ns / NS_PER_S / PERIODS_DAY_S));

    while (d->from_ns > ns)
        d = coverage_day(c, d->date - 1);
    for (unsigned i = 0; i < DATES_AHEAD_MAX && d->to_ns <= ns; i++)
        d = coverage_day(c, d->date + 1);
    return d;
}

/* --- counting --------------------------------------------------------------------------------- */

struct tally {
    struct coverage *c;
    struct query_result *result;
    uint64_t withdrawn_ns; /* as in a cell, while the hidden events are counted */
    int error;             /* of that */
    struct run *run;
    const struct opened *part;
    struct whole_minutes minutes;

    struct series_key key; /* of `cell` */
    struct cell *cell;
    uint64_t first_minute, next_minute; /* of its day */
    uint32_t source_hint;
};

static int seek(struct tally *t, struct series_key key, uint64_t minute)
{
    const struct day *d = coverage_day_at(t->c, minute * INDEX_MINUTE_NS);
    struct series *s;

    t->key = key;
    t->first_minute = (d->from_ns + INDEX_MINUTE_NS - 1) / INDEX_MINUTE_NS;
    t->next_minute = d->to_ns / INDEX_MINUTE_NS;
    return coverage_series(&t->c->counted, key, &s)
               ?: coverage_cell(&t->c->counted, s, d->date, &t->cell);
}

/* The count may be negative, modulo 2^64. */
static inline int add(struct tally *t, struct series_key key, uint64_t minute, uint64_t events)
{
    const bool is_found = memcmp(&key, &t->key, sizeof key) == 0 && minute >= t->first_minute &&
                          minute < t->next_minute;
    const int e = is_found ? 0 : seek(t, key, minute);
    struct cell *cell = t->cell;

    if (e == 0 && t->withdrawn_ns == 0) {
        cell->events += events;
        cell->first = MIN(cell->first, (uint32_t)minute);
        cell->last = MAX(cell->last, (uint32_t)minute);
    } else if (e == 0) {
        cell->withdrawn_ns = MAX(cell->withdrawn_ns, t->withdrawn_ns);
        cell->hidden_first = MIN(cell->hidden_first, (uint32_t)minute);
        cell->hidden_last = MAX(cell->hidden_last, (uint32_t)minute);
    }
    return e;
}

static int take_source(struct tally *t, const void *text, size_t bytes, struct series_key *key)
{
    const int64_t number = names_get_hinted(&t->c->names, &t->source_hint, 0, text, bytes);

    key->source = (uint32_t)number;
    return (int)MIN(number, 0);
}

static int add_row(void *tally, uint32_t row, const struct index_symbol *symbol)
{
    struct tally *t = tally;
    struct opened_counts counts;
    struct series_key key = { 0 };
    int e = coverage_name(t->c, symbol->name, symbol->name_bytes, &key.symbol);

    opened_counts_open(&counts, t->part, row, t->minutes.from_ns, t->minutes.to_ns);
    for (const struct index_kind *kind = NULL; e == 0 && opened_counts_next(&counts);) {
        if (kind != &t->part->kind[counts.at.kind]) {
            kind = &t->part->kind[counts.at.kind];
            key.type = kind->type;
            e = take_source(t, kind->source, kind->source_bytes, &key);
        }
        e = e ?: add(t, key, counts.at.minute, counts.at.events);
    }
    return e ?: counts.error;
}

static int add_part(void *tally, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct tally *t = tally;

    t->part = o;
    t->minutes = whole_minutes_in(o->part, from_ns, to_ns);
    return opened_wants_any(o) ? query_symbol_rows(t->run->query, o->index, add_row, t) : 0;
}

static int totals_suffice(void *tally, const struct opened *o, bool *ret)
{
    *ret = o->dividing_n == 0;
    return 0;
}

static int add_scan(void *tally, struct scan *s)
{
    struct tally *t = tally;
    int e = 0;

    for (const struct scan_row *row = s->row; e == 0 && row < s->row + s->rows; row++) {
        struct series_key key = { .type = s->stripe->chunk[row->chunk].type };
        const struct stripe_symbol *symbol = &s->stripe->symbol[row->symbol];
        struct event_out event;
        struct index_fields f;

        e = (row->flags & ROW_MATCHES) != 0 ? scan_event(s, row, &event) ?: 1
                                            : scan_event_matches(s, row, &event);
        if (e != 1)
            continue;
        index_fields_read(&f, event.event, event.event_bytes);
        e = take_source(t, f.source, f.source_bytes, &key)
                ?: coverage_name(t->c, symbol->text, symbol->bytes, &key.symbol)
                ?: add(t, key, row->time_ns / INDEX_MINUTE_NS, 1);
    }
    return e;
}

static int add_stripes(void *tally, const struct part_list *stripes, uint64_t from_ns,
                       uint64_t to_ns)
{
    struct tally *t = tally;
    const struct scan_wish wish = { t->run->query, from_ns, to_ns,
                                    EVENT_TOP_BIT(sluice_v1_Event_source_tag),
                                    .order = SCAN_BY_SYMBOL };

    return scans_visit(t->run, stripes, &wish, add_scan, t);
}

/* A run may begin again. Noting a hidden event twice does no harm. */
static int add_all(void *tally, struct run *r)
{
    struct tally *t = tally;

    if (t->withdrawn_ns == 0)
        coverage_table_fini(&t->c->counted);
    t->next_minute = 0;
    t->run = r;
    return run_aggregate(r, &(struct aggregate){ add_part, totals_suffice, t, add_stripes });
}

static int subtract_voids(void *tally, struct changes *changes)
{
    struct tally *t = tally;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < changes->voids_n; i++) {
        const struct void_row *row = &changes->voids[i];
        const struct name *source = &changes->sources.at[row->source];
        const struct name *symbol = &changes->symbols.at[row->symbol];
        struct series_key key = { .type = row->type };

        e = take_source(t, source->text, source->bytes, &key)
                ?: coverage_name(t->c, symbol->text, symbol->bytes, &key.symbol)
                ?: add(t, key, row->time_ns / INDEX_MINUTE_NS, UINT64_MAX);
    }
    return e;
}

static void add_hidden(void *tally, const struct query *hidden, const struct withdrawal *w)
{
    struct tally *t = tally;
    struct query q = *hidden;

    q.deadline_ns = t->c->query.deadline_ns;
    t->withdrawn_ns = w->time_ns ?: UINT64_MAX;
    t->error = t->error ?: run_query(t->c->parts, &q, t->result, add_all, t);
}

/* A pattern only names unknown types here, of which all events stand. */
int coverage_count(struct coverage *c, const sluice_v1_QueryRequest *request,
                   struct query_result *result)
{
    struct tally t = { .c = c, .result = result };
    struct query plain = c->query;
    uint64_t before, after;

    plain.match = NULL;
    int e = parts_first(c->parts, plain.last, &before)
                ?: run_query(c->parts, &c->query, result, add_all, &t);

    if (e == 0 && !request->as_sent)
        e = standing_changes(c->parts, &plain, result, subtract_voids, &t);
    if (e == 0)
        unreplaced_count(c->parts, &plain, request, &(struct query_result){ 0 },
                         &(struct unreplaced_periods){ .visit = add_hidden, .arg = &t });
    e = e ?: t.error ?: parts_first(c->parts, plain.last, &after);
    return e ?: after > before ? -ESTALE : 0;
}
