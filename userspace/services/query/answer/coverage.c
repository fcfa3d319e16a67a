/*
 * coverage.c - see coverage.h.
 */
#include "query/answer/coverage.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/distance.h"
#include "base/text_fault.h"
#include "query/engine/symbols.h"

/* A range without an end stops so long before now. A quiet producer is heard once a minute. */
#define PRESENT_NS (90 * NS_PER_S)

enum { NAME_SOURCE = 1, NAME_JUDGED = 2 }; /* in a name's `uses` */

struct listing {
    struct coverage *c;
    const sluice_v1_QueryRequest *request;
    struct query_result *result;
    char *error;
    struct zone *zone;
    struct calendar_set built_in, cme;
    struct judge *judge;
    struct series_table wanted; /* the days that a check needs of the named types and symbols */
    int32_t first_date, last_date;
    struct names earlier;    /* the symbols that `asked` had before the range */
    struct series_key asked; /* a source and a type */
};

static int take_calendar(struct listing *l, const struct answer_from *from)
{
    const sluice_v1_QueryRequest *r = l->request;
    struct choices choices = { .setting = from->bars_setting, .error = l->error };
    int e = r->bar_calendar[0] == '\0' ? choices_read(&choices) : 0;
    const char *name = r->bar_calendar[0] != '\0' ? r->bar_calendar : choices.chosen.calendar;

    if (e == 0 && name[0] == '\0')
        return text_refuse(l->error, ANSWER_ERROR_BYTES,
                           "a session needs a calendar, such as us_equities or cme");
    if (e == 0 && from->calendars == NULL && calendar_set_init(&l->built_in) < 0)
        return text_refuse(l->error, ANSWER_ERROR_BYTES, CALENDAR_NO_ZONE);
    l->c->periods.sessions = periods_sessions(r->bar_session) ?: PERIODS_EXTENDED;
    return e
               ?: periods_find_calendar(from->calendars ?: &l->built_in, &l->cme, name,
                                        &l->c->calendar, l->error);
}

/* With a calendar, a date is its trade date, as for bars. */
static int take_range(struct listing *l, const struct answer_from *from)
{
    const sluice_v1_QueryRequest *r = l->request;
    struct coverage *c = l->c;
    struct query *q = &c->query;
    int e = r->bar_zone[0] != '\0' ? zone_open(&l->zone, r->bar_zone, l->error) : 0;

    c->periods = (struct periods){ .length_s = PERIODS_DAY_S, .zone = l->zone };
    if (e == 0 && (r->bar_session != 0 || r->bar_calendar[0] != '\0'))
        e = take_calendar(l, from);
    if (e == 0 && c->calendar != NULL) {
        q->from_ns =
            r->from_date != 0 ? coverage_day(c, (int32_t)r->from_date)->from_ns : q->from_ns;
        q->to_ns = r->to_date != 0 ? coverage_day(c, (int32_t)r->to_date)->from_ns : q->to_ns;
    }
    c->end_ns = r->to_ns != 0 ? q->to_ns : MAX(clock_unix_ns() - PRESENT_NS, q->from_ns + 1);
    return e
               ?: q->from_ns < q->to_ns ? 0
                                        : text_refuse(l->error, ANSWER_ERROR_BYTES,
                                                      "the range has no time in this calendar");
}

/* --- sources ---------------------------------------------------------------------------------- */

static int know_source(void *coverage, const char *name)
{
    struct coverage *c = coverage;
    uint32_t number;
    const int e = coverage_name(c, name, strlen(name), &number);

    if (e == 0)
        c->names.at[number].uses |= NAME_SOURCE;
    return e;
}

static bool is_source(const struct coverage *c, const char *name)
{
    const int64_t number = names_find(&c->names, 0, name, strlen(name));

    return number >= 0 && (c->names.at[number].uses & NAME_SOURCE) != 0;
}

/* Looks through the whole log for a source that has neither a span nor events in the range. */
static int check_source(struct listing *l, const char *name)
{
    struct coverage *c = l->c;
    const struct query *q = &c->query;
    const struct query all = { .to_ns = UINT64_MAX,
                               .last = q->last,
                               .history = q->history,
                               .deadline_ns = q->deadline_ns,
                               .stop = q->stop,
                               .hole = q->hole };
    struct query_count *sources = NULL;
    const char *nearest = NULL;
    size_t n = 0;
    int e = is_source(c, name)
                ? 0
                : query_counts(c->parts, &all, GROUP_SOURCE, &sources, &n, l->result);

    for (size_t i = 0; e == 0 && i < n; i++)
        e = know_source(c, sources[i].name.text);
    free(sources);
    if (e != 0 || l->result->late || is_source(c, name))
        return e ?: l->result->late;
    for (const struct name *at = c->names.at; at < c->names.at + c->names.n; at++)
        if ((at->uses & NAME_SOURCE) != 0 &&
            (nearest == NULL || name_distance(name, at->text) < name_distance(name, nearest)))
            nearest = at->text;
    return text_refuse(l->error, ANSWER_ERROR_BYTES, "there is no source '%s'%s%s%s", name,
                       nearest != NULL ? "; did you mean '" : "", nearest ?: "",
                       nearest != NULL ? "'?" : "");
}

/* --- rows ------------------------------------------------------------------------------------- */

static int add_rows(struct listing *l, struct series *s)
{
    const uint32_t sums = l->request->coverage_sums;
    const struct series_key key = { sums & 1u << ROWS_COVERAGE_SOURCE ? 0 : s->key.source,
                                    sums & 1u << ROWS_COVERAGE_SYMBOL ? 0 : s->key.symbol,
                                    sums & 1u << ROWS_COVERAGE_TYPE ? 0 : s->key.type };
    struct series *rows;
    int e = judge_series(l->judge, s) ?: coverage_series(&l->c->rows, key, &rows);

    for (const struct cell *cell = s->cell; e == 0 && cell < s->cell + s->n; cell++) {
        const bool is_covered = cell->reason <= sluice_v1_QueryCount_Reason_FROM_FILES;
        struct cell *row;

        l->result->uncovered += !is_covered;
        if ((is_covered && l->request->only_incomplete) ||
            (e = coverage_cell(&l->c->rows, rows, sums & 1u << ROWS_COVERAGE_DAY ? 0 : cell->date,
                               &row)) != 0)
            continue;
        row->events += cell->events;
        row->first = cell->events > 0 ? MIN(row->first, cell->first) : row->first;
        row->last = cell->events > 0 ? MAX(row->last, cell->last) : row->last;
        if ((COMPARE(cell->reason, row->reason) ?: COMPARE(row->begins_ns, cell->begins_ns)) > 0) {
            row->reason = cell->reason;
            row->begins_ns = cell->begins_ns;
            row->ends_ns = cell->ends_ns;
        }
    }
    free(s->cell);
    *s = (struct series){ .key = s->key };
    return e;
}

/* Notes the days that a series has, for its source and for any. */
static int note_days(struct listing *l, const struct series *s)
{
    const struct query *q = &l->c->query;
    struct series_key key = { COVERAGE_ANY, q->symbols > 0 ? s->key.symbol : COVERAGE_ANY,
                              q->types > 0 ? s->key.type : COVERAGE_ANY };
    struct series *days;
    struct cell *cell;
    int e = coverage_series(&l->wanted, key, &days);

    key.source = s->key.source;
    e = e ?: coverage_series(&l->wanted, key, &days);
    for (uint32_t i = 0; e == 0 && i < s->n; i++)
        e = coverage_cell(&l->wanted, days, s->cell[i].date, &cell);
    return e;
}

static const struct series *find_wanted(const struct listing *l, struct series_key key)
{
    const int64_t number = names_find(&l->wanted.keys, 0, &key, sizeof key);

    return number >= 0 ? &l->wanted.at[number] : NULL;
}

/* Had the source events of this type and symbol before the range? Returns 1 if it is late. */
static int find_earlier(struct listing *l, struct series_key key, bool *ret)
{
    const struct name *symbol = &l->c->names.at[key.symbol];
    struct query_result result = { 0 };
    int e = 0;

    if (key.source != l->asked.source || key.type != l->asked.type) {
        struct query q = l->c->query;
        struct query_count *found = NULL;
        size_t n = 0;

        l->asked = key;
        names_fini(&l->earlier);
        q.to_ns = q.from_ns;
        q.from_ns = 0;
        q.sources = 1;
        strcpy(q.source[0].text, l->c->names.at[key.source].text);
        q.types = key.type != COVERAGE_ANY;
        q.type[0] = (uint8_t)key.type;
        if (q.to_ns > 0)
            e = query_counts(l->c->parts, &q, GROUP_SYMBOL, &found, &n, &result);
        for (const struct query_count *at = found; e == 0 && at < found + n; at++)
            e = (int)MIN(names_get(&l->earlier, 0, at->name.text, strlen(at->name.text)), 0);
        free(found);
    }
    *ret = key.symbol == COVERAGE_ANY
               ? l->earlier.n > 0
               : names_find(&l->earlier, 0, symbol->text, symbol->bytes) >= 0;
    return e ?: result.late;
}

static int add_days_without(struct listing *l, struct series_key key, const struct series *has)
{
    struct series empty = { .key = key };
    bool is_carried = has != NULL || key.source == COVERAGE_ANY ||
                      (key.symbol == COVERAGE_ANY && key.type == COVERAGE_ANY);
    uint32_t at = 0;
    int e = is_carried ? 0 : find_earlier(l, key, &is_carried);

    empty.is_foreign = !is_carried;
    for (int32_t date = l->first_date; e == 0 && date <= l->last_date; date++) {
        struct cell *cell;

        while (has != NULL && at < has->n && has->cell[at].date < date)
            at++;
        if (has == NULL || at == has->n || has->cell[at].date != date)
            e = coverage_cell(&l->c->counted, &empty, date, &cell);
    }
    e = e ?: add_rows(l, &empty);
    free(empty.cell);
    return e;
}

/* A range needs each of its days, of each named type and symbol. Without is_needed, a source needs
 * only those types and symbols that it has at all. COVERAGE_ANY gets those that no source has. */
static int add_empty_days(struct listing *l, uint32_t source, bool is_needed)
{
    struct coverage *c = l->c;
    const struct query *q = &c->query;
    int e = 0;

    for (unsigned t = 0; e == 0 && rows_have_range(l->request) && t < MAX(q->types, 1); t++) {
        struct series_key key = { source, .type = q->types > 0 ? q->type[t] : COVERAGE_ANY };

        for (unsigned s = 0; e == 0 && s < MAX(q->symbols, 1); s++) {
            if (q->symbols > 0)
                e = coverage_name(c, query_symbols(q)[s].text, strlen(query_symbols(q)[s].text),
                                  &key.symbol);
            const struct series *has = find_wanted(l, key);
            const bool is_repeated = memchr(q->type, (int)key.type, t) != NULL;
            /* `--type bar` also names the unknown type "bar", which needs no days of its own. */
            const bool is_alias = key.type == sluice_v1_EventType_OTHER && has == NULL &&
                                  memchr(q->type, sluice_v1_EventType_BAR, q->types) != NULL;

            if (e == 0 && !is_repeated && !is_alias &&
                (source == COVERAGE_ANY ? has == NULL : has != NULL || is_needed))
                e = add_days_without(l, key, has);
        }
    }
    return e;
}

static int add_source(struct listing *l, uint32_t source)
{
    struct coverage *c = l->c;
    const struct query *q = &c->query;
    const int is_in_range = judge_source(l->judge, source);
    const bool is_needed = q->sources > 0 || (is_in_range > 0 && q->symbols == 0 && q->types == 0);
    int e = MIN(is_in_range, 0);

    c->names.at[source].uses |= NAME_JUDGED;
    for (uint32_t i = 0; e == 0 && i < c->counted.keys.n; i++)
        if (c->counted.at[i].key.source == source)
            e = note_days(l, &c->counted.at[i]) ?: add_rows(l, &c->counted.at[i]);
    if (e == 0 && is_needed) /* so the range needs no rows without a source */
        e = coverage_series(&l->wanted, (struct series_key){ 0 }, &(struct series *){ NULL });
    return e ?: add_empty_days(l, source, is_needed);
}

static int by_names(const void *left, const void *right, void *coverage)
{
    const struct series_key *a = left, *b = right;
    const struct name *name = ((const struct coverage *)coverage)->names.at;

    return strcmp(name[a->source].text, name[b->source].text) ?: COMPARE(a->type, b->type)
        ?: strcmp(name[a->symbol].text, name[b->symbol].text);
}

static int make_rows(struct listing *l)
{
    struct coverage *c = l->c;
    const struct query *q = &c->query;
    int e = names_get(&c->names, 1, "", 0) == COVERAGE_ANY ? 0 : -ENOMEM;

    e = e ?: coverage_count(c, l->request, l->result) ?: judge_open(&l->judge, c)
          ?: judge_sources(l->judge, know_source, c);
    l->last_date = coverage_day_at(c, c->end_ns - 1)->date;
    l->first_date = q->from_ns != 0 ? coverage_day_at(c, q->from_ns)->date : l->last_date;
    for (const struct series *s = c->counted.at; e == 0 && s < c->counted.at + c->counted.keys.n;
         s++) {
        c->names.at[s->key.source].uses |= NAME_SOURCE;
        l->first_date = MIN(l->first_date, s->cell->date);
    }
    for (unsigned i = 0; e == 0 && i < q->sources; i++) {
        const char *name = q->source[i].text;
        uint32_t source;

        e = check_source(l, name) ?: coverage_name(c, name, strlen(name), &source);
        if (e == 0 && (c->names.at[source].uses & NAME_JUDGED) == 0)
            e = add_source(l, source);
    }
    for (uint32_t i = 0; e == 0 && q->sources == 0 && i < c->names.n; i++)
        e = (c->names.at[i].uses & NAME_SOURCE) != 0 ? add_source(l, i) : 0;
    if (e == 0 && q->sources == 0)
        e = judge_source(l->judge, COVERAGE_ANY) ?: add_empty_days(l, COVERAGE_ANY, true);
    if (e == 0 && c->rows.keys.n > 0)
        qsort_r(c->rows.at, c->rows.keys.n, sizeof *c->rows.at, by_names, c);
    return e;
}

/* A lost pack is no error here, but a state. */
static int make(struct listing *l, const struct answer_from *from)
{
    const struct tiers_hole *hole = NULL;

    l->c->query.hole = &hole;
    l->c->query.expiry = from->expiry ?: &(struct expiry){ 0 };
    const int e = take_range(l, from) ?: make_rows(l);

    judge_close(l->judge);
    coverage_table_fini(&l->wanted);
    names_fini(&l->earlier);
    coverage_table_fini(&l->c->counted);
    calendar_set_fini(&l->built_in);
    calendar_set_fini(&l->cme);
    zone_close(l->zone);
    l->result->late |= e > 0;
    return e != -E2BIG ? e
                       : text_refuse(l->error, ANSWER_ERROR_BYTES,
                                     "there are more than %u days of all symbols together; ask for "
                                     "a shorter time, or fewer symbols",
                                     COVERAGE_CELLS_MAX);
}

static int give(struct coverage *c, const struct answer_sink *sink, struct query_result *result)
{
    int e = 0;

    for (; c->next_series < c->rows.keys.n; c->next_series++, c->next_cell = 0) {
        const struct series *s = &c->rows.at[c->next_series];
        sluice_v1_QueryCount m = { .type = s->key.type };

        strcpy(m.name, c->names.at[s->key.symbol].text);
        strcpy(m.source, c->names.at[s->key.source].text);
        while (c->next_cell < s->n) {
            const struct cell *row = &s->cell[c->next_cell++];

            m.date = (uint32_t)row->date;
            m.events = row->events;
            m.minute = row->first;
            m.last_minute = row->last;
            m.reason = row->reason;
            m.begins_ns = row->begins_ns;
            m.ends_ns = row->ends_ns;
            result->events++;
            if ((e = sink->count(sink->arg, &m)) != 0) {
                result->cut = e > 0;
                return e;
            }
        }
    }
    return 0;
}

int coverage_answer(const struct answer_from *from, const struct query *q,
                    const sluice_v1_QueryRequest *request, const struct answer_sink *sink,
                    struct query_result *result, char error[ANSWER_ERROR_BYTES])
{
    struct coverage *own = NULL, **kept = from->coverage ?: &own;
    int e = 0;

    if (request->pattern[0] != '\0' ||
        (unsigned)request->bar_session > _sluice_v1_QueryRequest_Hours_MAX)
        return text_refuse(error, ANSWER_ERROR_BYTES, "coverage takes no such pattern or session");
    if (*kept == NULL) {
        struct listing l = { *kept = calloc(1, sizeof **kept), request, result, .error = error };

        if (l.c == NULL)
            return -ENOMEM;
        l.c->parts = from->parts;
        l.c->query = *q;
        e = make(&l, from);
        result->events = 0;
    }
    e = e ?: give(*kept, sink, result);
    coverage_free(own);
    return e;
}

void coverage_free(struct coverage *c)
{
    if (c == NULL)
        return;
    coverage_table_fini(&c->rows);
    names_fini(&c->names);
    free(c);
}
