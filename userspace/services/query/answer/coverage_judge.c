/*
 * coverage_judge.c - finds the state of a cell. The spans, gaps and removals of its source become
 * *facts*, of which each series and then each day takes those that concern it.
 */
#include <errno.h>

#include "base/alloc.h"
#include "cluster/disk/tiers.h"
#include "query/answer/coverage.h"
#include "query/engine/run.h"
#include "store/gaps/gaps.h"
#include "store/gaps/list.h"
#include "store/gaps/loaded.h"
#include "store/gaps/missing.h"
#include "store/gaps/sources.h"
#include "store/gaps/spans.h"
#include "store/gaps/stream_name.h"

#define REASON(name) sluice_v1_QueryCount_Reason_##name
#define FRESH_NS     (2 * INDEX_MINUTE_NS)

struct fact {
    uint64_t from_ns, to_ns; /* to_ns is not included */
    sluice_v1_QueryCount_Reason reason;
    uint32_t symbol, type;
    uint64_t last; /* of a removal: only a load after this record or time mends it */
    const sluice_v1_LoadSpan *load; /* or NULL */
    bool is_withdrawn;              /* of a load: at least in part */
    bool is_absence;                /* of one producer, while others have watched the source */
};

struct facts {
    struct fact *at;
    size_t n, room;
    bool has_failed;
};

struct judge {
    struct coverage *c;
    struct cluster_gaps *gaps;
    uint64_t pruned_ns;               /* the log lacks the records before this time */
    uint64_t expired[SETTINGS_TYPES]; /* the last record of which retention has taken the type */
    struct facts of_all, of_source, of_series, of_day;
    sluice_v1_QueryRequest source; /* has only the source */
};

static void note(struct facts *to, struct fact f)
{
    to->has_failed |= !ALLOC_GROW(to->at, to->room, to->n + 1);
    if (!to->has_failed)
        to->at[to->n++] = f;
}

static bool meets(const struct fact *f, uint64_t from_ns, uint64_t to_ns)
{
    return f->from_ns < to_ns && f->to_ns > from_ns;
}

static int by_time(const void *a, const void *b)
{
    return COMPARE(((const struct fact *)a)->from_ns, ((const struct fact *)b)->from_ns);
}

/* --- the facts of the log --------------------------------------------------------------------- */

static int find_beginning(struct judge *j, struct run *r, struct part *part, uint64_t first)
{
    struct index_record record = { .record_time_ns = part->first == first ? part->first_record_ns
                                                                          : part->record_time_ns };
    struct part_index x = { 0 };
    const int e = part->form != PART_INDEXED
                      ? 0
                      : run_open_index(r, part, &x)
                            ?: index_get_record(x.index, (uint32_t)(first - part->first), &record);

    part_index_close(&x);
    j->pruned_ns = record.record_time_ns;
    return e;
}

static int find_removals(void *judge, struct run *r)
{
    struct judge *j = judge;
    int e = 0;

    j->of_all.n = j->pruned_ns = 0;
    for (size_t i = 0; e == 0 && i < r->list.n; i++) {
        struct part *part = r->list.at[i];
        const uint64_t first = MAX(r->query->expiry->first, part->first);

        if (i == 0 && first > 1 && first < part->next)
            e = find_beginning(j, r, part, first);
        if (part_hole(part) != NULL && part->events > 0)
            note(&j->of_all, (struct fact){ part->time_min, part->time_max + 1, REASON(LOST),
                                            .last = part_hole(part)->last });
    }
    return e ?: j->of_all.has_failed ? -ENOMEM : 0;
}

int judge_open(struct judge **ret, struct coverage *c)
{
    const struct query *q = &c->query;
    struct judge *j = *ret = calloc(1, sizeof *j);

    if (j == NULL || (j->gaps = alloc_sparse(sizeof *j->gaps)) == NULL)
        return -ENOMEM;
    j->c = c;
    int e = q->gaps.copy != NULL ? q->gaps.copy(q->gaps.arg, j->gaps) : 0;

    for (unsigned type = 1; e == 0 && type < SETTINGS_TYPES; type++) {
        const uint64_t *since_ns = &q->expiry->since_ns[type];

        if (type > 1 && *since_ns == since_ns[-1])
            j->expired[type] = j->expired[type - 1];
        else if (*since_ns > 0)
            e = parts_find_time(c->parts, q->last, *since_ns - 1, &j->expired[type]);
        j->expired[type] = MAX(j->expired[type], MAX(q->expiry->first, 1) - 1);
        j->expired[COVERAGE_ANY] = MAX(j->expired[COVERAGE_ANY], j->expired[type]);
    }
    return e ?: run_query(c->parts, q, &(struct query_result){ 0 }, find_removals, j);
}

void judge_close(struct judge *j)
{
    if (j == NULL)
        return;
    alloc_sparse_free(j->gaps, sizeof *j->gaps);
    free(j->of_all.at);
    free(j->of_source.at);
    free(j->of_series.at);
    free(j->of_day.at);
    free(j);
}

int judge_sources(struct judge *j, int (*each)(void *arg, const char *source), void *arg)
{
    const struct cluster_gaps *g = j->gaps;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < g->spans; i++)
        e = each(arg, g->span[i].source);
    for (uint32_t i = 0; e == 0 && i < g->loads; i++)
        e = each(arg, g->load[i].source);
    for (uint32_t i = 0; e == 0 && i < g->feeds; i++)
        e = each(arg, g->feed[i].source);
    return e;
}

/* --- of a source ------------------------------------------------------------------------------ */

static void note_span(struct judge *j, const sluice_v1_Span *s, sluice_v1_QueryCount_Reason reason)
{
    struct fact f = { s->from_ns, s->to_ns + (s->to_ns < UINT64_MAX), reason, .type = s->type };

    if (s->symbol[0] != '\0' && !query_wants_symbol(&j->c->query, s->symbol, strlen(s->symbol)))
        return;
    if (s->symbol[0] != '\0')
        j->of_source.has_failed |= coverage_name(j->c, s->symbol, strlen(s->symbol), &f.symbol) < 0;
    note(&j->of_source, f);
}

static void note_watched(void *judge, const sluice_v1_Span *s)
{
    note_span(judge, s, REASON(WATCHED));
}

static void note_absence(void *judge, const sluice_v1_Span *s)
{
    note(&((struct judge *)judge)->of_source,
         (struct fact){ s->from_ns, s->to_ns, REASON(UNWATCHED), .is_absence = true });
}

static void note_load(struct judge *j, const sluice_v1_LoadSpan *s)
{
    const struct withdrawn *list = j->c->query.expiry->withdrawn;
    struct fact f = { s->from_ns, s->to_ns,
                      s->is_finished ? REASON(FROM_FILES) : REASON(UNFINISHED), .load = s };

    for (uint32_t i = 0; i < withdrawn_count(list); i++)
        f.is_withdrawn |= list->at[i].first <= s->last && list->at[i].last >= s->first &&
                          strcmp(list->at[i].source, s->source) == 0;
    note(&j->of_source, f);
}

static void note_gap(struct judge *j, const sluice_v1_GapEntry *e)
{
    sluice_v1_Span s = { .from_ns = e->gap.from_ns, .to_ns = e->gap.to_ns };
    const char *named[SOURCES_NAMED_MAX];
    const uint32_t n = sources_of(j->gaps, e->gap.run_id, &e->gap, named);
    bool is_named = n == 0;

    for (uint32_t i = 0; i < n; i++)
        is_named |= strcmp(named[i], j->source.sources[0]) == 0;
    if (!is_named || (e->gap.unit != GAPS_BATCHES && !gaps_entry_concerns(e, &j->source, NULL)))
        return;
    if (e->gap.unit != GAPS_BATCHES && strchr(e->producer, '*') == NULL)
        (void)stream_name_read(e->producer, j->source.sources[0], &s);
    note_span(j, &s, e->closed_ns == 0 ? REASON(OPEN_GAP) : REASON(ACCEPTED_GAP));
}

/* A gap that is not open yet counts, too, because its events have not come. */
static void note_gaps(struct judge *j)
{
    const struct cluster_gaps *g = j->gaps;

    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        for (uint32_t i = missing_find(g, run->id, 0); missing_is_at(g, i, run->id, UINT64_MAX);
             i++) {
            sluice_v1_GapEntry e = { .gap = g->gap[i] };

            strcpy(e.producer, run->producer);
            note_gap(j, &e);
        }
    }
    for (const sluice_v1_GapEntry *e = g->closed; e < g->closed + g->closed_n; e++)
        if (gaps_is_accepted(e))
            note_gap(j, e);
}

static int add_days(struct coverage *c, uint32_t source, const struct fact *f)
{
    const struct query *q = &c->query;
    const int32_t last = coverage_day_at(c, MIN(f->to_ns, c->end_ns) - 1)->date;
    int32_t date = coverage_day_at(c, MAX(f->from_ns, q->from_ns))->date;
    struct series *s;

    if (q->types > 0 && memchr(q->type, (int)f->type, q->types) == NULL)
        return 0;
    int e = coverage_series(&c->counted, (struct series_key){ source, f->symbol, f->type }, &s);

    for (struct cell *cell; e == 0 && date <= last; date++)
        e = coverage_cell(&c->counted, s, date, &cell);
    return e;
}

int judge_source(struct judge *j, uint32_t source)
{
    struct coverage *c = j->c;
    struct facts *all = &j->of_source;
    const char *name = c->names.at[source].text;
    int e = 0, is_in_range = 0;

    all->n = 0;
    if (source == COVERAGE_ANY)
        return 0;
    j->source.sources_count = 1;
    name = strcpy(j->source.sources[0], name);
    spans_visit(j->gaps, name, note_watched, j);
    sources_visit_absences(j->gaps, name, note_absence, j);
    note_gaps(j);
    for (const sluice_v1_LoadSpan *s = j->gaps->load; s < j->gaps->load + j->gaps->loads; s++)
        if (strcmp(s->source, name) == 0 && s->last <= c->query.last)
            note_load(j, s);
    for (const struct fact *f = all->at; e == 0 && f < all->at + all->n; f++) {
        if (!meets(f, c->query.from_ns, c->end_ns))
            continue;
        is_in_range = 1;
        if (f->symbol != COVERAGE_ANY && f->reason != REASON(WATCHED))
            e = add_days(c, source, f);
    }
    for (size_t i = 0; i < j->of_all.n; i++)
        note(all, j->of_all.at[i]);
    if (all->n > 0)
        qsort(all->at, all->n, sizeof *all->at, by_time);
    return e ?: all->has_failed ? -ENOMEM : is_in_range;
}

/* --- of a series ------------------------------------------------------------------------------ */

static bool fits(uint32_t a, uint32_t b)
{
    return a == b || a == COVERAGE_ANY || b == COVERAGE_ANY;
}

/* Retention takes events by their records. Those of a watched time were stored at that time. */
static void take_facts(struct judge *j, const struct series *s)
{
    const struct series_key key = s->key;
    const struct expiry *x = j->c->query.expiry;
    const struct name *symbol = &j->c->names.at[key.symbol];
    const struct loaded_key asked = loaded_key_of(key.type, symbol->text, symbol->bytes);
    const uint64_t expired = j->expired[key.type];
    const uint64_t kept_ns =
        MAX(j->pruned_ns, key.type != COVERAGE_ANY ? x->since_ns[key.type] : x->since_ns_max);

    j->of_series.n = 0;
    for (const struct fact *f = j->of_source.at; f < j->of_source.at + j->of_source.n; f++) {
        if (f->load == NULL ? !fits(f->symbol, key.symbol) || !fits(f->type, key.type)
                            : key.symbol != COVERAGE_ANY && key.type != COVERAGE_ANY &&
                                  !loaded_may_have(f->load, &asked))
            continue;
        const bool is_load = f->reason == REASON(FROM_FILES);
        struct fact lost = { f->from_ns, f->to_ns, REASON(RETENTION), .last = expired };

        if (!is_load || f->load->first > expired) {
            lost.to_ns = f->reason == REASON(WATCHED) || (is_load && f->load->needs_feed)
                             ? MIN(f->to_ns, kept_ns)
                             : 0;
            if (!s->is_foreign || f->reason != REASON(WATCHED) || f->symbol != COVERAGE_ANY)
                note(&j->of_series, *f);
        }
        if (lost.from_ns < lost.to_ns && expired > 0)
            note(&j->of_series, lost);
    }
}

/* --- of a day --------------------------------------------------------------------------------- */

static bool has_minute(const struct fact *f, uint64_t ns)
{
    return f->from_ns < ns && ns + INDEX_MINUTE_NS < f->to_ns;
}

/* No load vouches for a day without events, and a withdrawn one counts only where the day has some.
 * A producer's absence does not concern a series that has an event during it. */
static bool concerns(const struct fact *f, const struct cell *cell)
{
    const uint64_t first_ns = cell->first * INDEX_MINUTE_NS, last_ns = cell->last * INDEX_MINUTE_NS;

    if (f->reason == REASON(FROM_FILES))
        return cell->events > 0 &&
               (!f->is_withdrawn || meets(f, first_ns, last_ns + INDEX_MINUTE_NS));
    return !f->is_absence || cell->events == 0 ||
           !(has_minute(f, first_ns) || has_minute(f, last_ns));
}

/* Then the clock has made this edge of the load, and not the vendor's day. */
static bool was_present(const struct fact *f, uint64_t edge_ns)
{
    return f->load->stored_ns < edge_ns + FRESH_NS && edge_ns < f->load->stored_ns + FRESH_NS;
}

/* A file's rows seldom reach midnight. So the loads with a day's first and last event stand for the
 * rest of that day, unless anything else is known of it. */
static void take_day(struct judge *j, const struct cell *cell, const struct day *d)
{
    struct facts *day = &j->of_day;
    uint64_t from_ns = UINT64_MAX, to_ns = 0;

    day->n = 0;
    for (const struct fact *f = j->of_series.at;
         f < j->of_series.at + j->of_series.n && f->from_ns < d->to_ns; f++) {
        if (f->to_ns <= d->from_ns || !concerns(f, cell))
            continue;
        note(day, *f);
        from_ns = MIN(from_ns, f->from_ns);
        to_ns = MAX(to_ns, f->to_ns);
    }
    for (struct fact *f = day->at; f < day->at + day->n; f++) {
        if (f->reason != REASON(FROM_FILES) || was_present(f, f->load->from_ns))
            continue;
        if (f->from_ns == from_ns && from_ns <= cell->first * INDEX_MINUTE_NS)
            f->from_ns = 0;
        if (f->to_ns == to_ns && to_ns > cell->last * INDEX_MINUTE_NS && !was_present(f, to_ns))
            f->to_ns = UINT64_MAX;
    }
    if (cell->withdrawn_ns != 0)
        note(day, (struct fact){ cell->hidden_first * INDEX_MINUTE_NS,
                                 (cell->hidden_last + 1ull) * INDEX_MINUTE_NS, REASON(WITHDRAWN),
                                 .last = cell->withdrawn_ns });
    if (day->n > 1)
        qsort(day->at, day->n, sizeof *day->at, by_time);
}

/* Does this span make up for what `lack` has taken? */
static bool mends(const struct fact *f, const struct fact *lack)
{
    switch (lack->reason) {
    case REASON(FROM_FILES):
    case REASON(UNFINISHED):
        return f->reason == REASON(WATCHED);
    case REASON(UNWATCHED):
        if (lack->is_absence) /* a fill has taken that time for watched */
            return f->reason == REASON(FROM_FILES) && !f->load->needs_feed;
        return f->reason == REASON(WATCHED) || f->reason == REASON(FROM_FILES);
    case REASON(OPEN_GAP):
    case REASON(ACCEPTED_GAP):
        return false;
    default:
        return f->reason == REASON(FROM_FILES) && !f->load->needs_feed &&
               (lack->reason == REASON(WITHDRAWN) ? f->load->stored_ns : f->load->first) >
                   lack->last;
    }
}

/* Gives the cell that reason if it is worse, and some of its time in the hours is not mended. */
static void charge(const struct facts *day, const struct fact *lack, const struct period *hours,
                   struct cell *cell)
{
    uint64_t from_ns = MAX(lack->from_ns, hours->from_ns),
             to_ns = MIN(lack->to_ns, hours->until_ns);

    if (lack->reason <= cell->reason)
        return;
    for (const struct fact *f = day->at; f < day->at + day->n && from_ns < to_ns; f++) {
        if (!mends(f, lack))
            continue;
        if (f->from_ns <= from_ns)
            from_ns = MAX(from_ns, f->to_ns);
        else
            to_ns = MIN(to_ns, f->from_ns);
    }
    if (from_ns < to_ns) {
        cell->reason = lack->reason;
        cell->begins_ns = from_ns;
        cell->ends_ns = to_ns;
    }
}

static void judge_cell(struct judge *j, struct cell *cell)
{
    const struct coverage *c = j->c;
    const struct day *d = coverage_day(j->c, cell->date);
    const struct facts *day = &j->of_day;
    const uint64_t end_ns = MAX(c->end_ns, MIN(cell->last * INDEX_MINUTE_NS + 1, c->query.to_ns));

    take_day(j, cell, d);
    for (const struct period *open = d->open; open < d->open + d->hours; open++) {
        const struct period hours = { MAX(open->from_ns, c->query.from_ns),
                                      .until_ns = MIN(open->until_ns, end_ns) };

        if (hours.from_ns >= hours.until_ns)
            continue;
        cell->reason = MAX(cell->reason, REASON(WATCHED));
        charge(day, &(struct fact){ 0, UINT64_MAX, .reason = REASON(FROM_FILES) }, &hours, cell);
        charge(day, &(struct fact){ 0, UINT64_MAX, .reason = REASON(UNWATCHED) }, &hours, cell);
        for (const struct fact *f = day->at; f < day->at + day->n; f++)
            if (f->reason > REASON(UNWATCHED) || f->is_absence)
                charge(day, f, &hours, cell);
    }
}

int judge_series(struct judge *j, struct series *s)
{
    take_facts(j, s);
    for (struct cell *cell = s->cell; cell < s->cell + s->n; cell++)
        judge_cell(j, cell);
    return j->of_series.has_failed || j->of_day.has_failed ? -ENOMEM : 0;
}
