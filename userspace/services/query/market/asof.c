/*
 * asof.c - sorts a batch's keys, scans the quotes of their time, and chooses a quote for each key.
 * Where the choice depends on earlier quotes, it scans backwards until those are known.
 */
#include "query/market/asof.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "query/engine/scans.h"
#include "query/market/market_private.h"

#define QUOTE(field) sluice_v1_Quote_##field##_tag
#define GROUP_MAX    64u /* stripes that are listed for one visit */

#define KEYS_MAX        65536u
#define KEYS_MAX_NARROW 16384u /* with whole events, or with less free memory than this: */
#define PLENTY_BYTES    (128u << 20)

/* The source, and the fields that decide which quote is in force. */
#define CHOICE_FIELDS                                                                              \
    (EVENT_TOP_BIT(sluice_v1_Event_source_tag) |                                                   \
     (EVENT_DETAIL_BIT(QUOTE(size_scale) + 1) - EVENT_DETAIL_BIT(QUOTE(bid_price))) |              \
     EVENT_DETAIL_BIT(QUOTE(sequence)) | EVENT_DETAIL_BIT(QUOTE(currency)))
#define OWN_FIELDS EVENT_TOP_BIT(sluice_v1_Event_id_tag) /* only for the quotes of records */

enum asof_source { SOURCE_IS_UNKNOWN, SOURCE_HAS_NO_QUOTES, SOURCE_HAS_QUOTES };

/* One call of asof_join(). */
struct joining {
    struct asof *asof;
    struct market *market;
    struct query quotes; /* of any time */
    struct run run;
    struct query query;     /* the run's: parts without its events are skipped */
    struct part_list ahead; /* the parts that are left, sorted by their last times */
    size_t ahead_room;
    bool is_complete; /* no part was skipped that has any of `quotes` */
    struct watch_list watch;
};

/* --- memory ----------------------------------------------------------------------------------- */

static int init_quotes(struct asof_quotes *q, bool keeps_events)
{
    q->n = q->room = q->events_room = 1;
    q->at = calloc(1, sizeof *q->at);
    q->event = keeps_events ? calloc(1, sizeof *q->event) : NULL;
    return q->at == NULL || (keeps_events && q->event == NULL) ? -ENOMEM : 0;
}

static void clear_quotes(struct asof_quotes *q)
{
    for (; q->event != NULL && q->n > 1; q->n--)
        event_copy_fini(&q->event[q->n - 1]);
    q->n = MIN(q->n, 1);
}

void asof_forget(struct asof *a)
{
    clear_quotes(&a->carried);
    names_fini(&a->carried_symbols);
    names_fini(&a->searched);
    a->from_ns = a->to_ns = 0;
}

uint32_t asof_keys_max(bool keeps_events)
{
    return budget_is_tight()                               ? ASOF_KEYS_MIN
           : keeps_events || budget_is_spent(PLENTY_BYTES) ? KEYS_MAX_NARROW
                                                           : KEYS_MAX;
}

int asof_init(struct asof *a, const sluice_v1_QueryRequest *request, uint32_t fields,
              bool keeps_events)
{
    const uint64_t age_ms = request->quote_age_ms_max;
    const uint32_t details = EVENT_DETAIL_BIT(ASOF_FIELDS) - EVENT_DETAIL_BIT(1);

    a->fields = (keeps_events ? fields : fields & details) | CHOICE_FIELDS;
    a->keeps_events = keeps_events;
    a->age_ns_min = request->quote_ties != sluice_v1_QueryRequest_QuoteTies_ALL_TIES;
    a->age_ns_max = age_ms > 0 && age_ms < UINT64_MAX / NS_PER_MS ? age_ms * NS_PER_MS : UINT64_MAX;
    return init_quotes(&a->batch, keeps_events) ?: init_quotes(&a->carried, keeps_events)
               ?: (int)names_get(&a->texts, 0, "", 0);
}

void asof_clear(struct asof *a)
{
    names_fini(&a->symbols);
    a->keys = a->records = 0;
}

void asof_fini(struct asof *a)
{
    asof_forget(a);
    clear_quotes(&a->batch);
    names_fini(&a->symbols);
    names_fini(&a->texts);
    scans_close(a->scans);
    buffer_fini(&a->symbol_texts);
    void *const array[] = { a->key,         a->symbol,        a->sorted.time_ns,   a->sorted.key,
                            a->sorted.list, a->batch.at,      a->batch.event,      a->carried.at,
                            a->series,      a->carried.event, a->searched_from_ns, a->record };

    for (size_t i = 0; i < sizeof array / sizeof *array; i++)
        free(array[i]);
}

/* --- the keys --------------------------------------------------------------------------------- */

static int by_name(const void *a, const void *b)
{
    const struct stripe_symbol *name = &((const struct asof_symbol *)b)->name;

    return stripe_compare_symbol(&((const struct asof_symbol *)a)->name, name->text, name->bytes);
}

static int sort_symbols(struct asof *a)
{
    const struct names *names = &a->symbols;
    uint8_t *text = buffer_room(&a->symbol_texts, (names->n + 1ull) * NAMES_BYTES_MAX);

    if (text == NULL || !ALLOC_GROW(a->symbol, a->symbols_room, names->n + 1))
        return -ENOMEM;
    for (uint32_t i = 0; i < names->n; i++) {
        a->symbol[i] = (struct asof_symbol){ .name = { text, names->at[i].bytes }, .number = i };
        text = mempcpy(text, names->at[i].text, names->at[i].bytes);
    }
    qsort(a->symbol, names->n, sizeof *a->symbol, by_name);
    return 0;
}

/* The time of the latest quotes that a key sees, apart from its own. */
static uint64_t seen_ns(const struct asof *a, const struct asof_key *key)
{
    return key->time_ns - MIN(key->time_ns, a->age_ns_min);
}

/* A counting sort. next: zeros, one for each symbol. */
static int sort_keys(struct asof *a, bool are_falling, uint32_t *next)
{
    const uint32_t room = a->keys + a->symbols.n + ASOF_PREFETCHED;
    struct asof_sorted *s = &a->sorted;

    if (s->room < room) {
        free(s->time_ns);
        free(s->key);
        free(s->list);
        *s = (struct asof_sorted){ .time_ns = malloc(2 * room * sizeof *s->time_ns),
                                   .key = calloc(2 * room, sizeof *s->key),
                                   .list = calloc(2 * room, sizeof *s->list) };
        if (s->time_ns == NULL || s->key == NULL || s->list == NULL)
            return -ENOMEM;
        s->room = 2 * room;
    }
    for (uint32_t i = 0; i < a->keys; i++)
        if (a->key[i].symbol != ASOF_NO_SYMBOL)
            next[a->key[i].symbol]++;
    for (uint32_t i = 0, first = 0; i < a->symbols.n; first = a->symbol[i++].end + 1) {
        struct asof_symbol *symbol = &a->symbol[i];

        symbol->end = first + next[symbol->number];
        symbol->first = next[symbol->number] = first;
        s->time_ns[symbol->end] = UINT64_MAX;
    }
    for (uint32_t i = 0; i < a->keys; i++) {
        const uint32_t number = are_falling ? a->keys - 1 - i : i;
        const struct asof_key *key = &a->key[number];

        if (key->symbol == ASOF_NO_SYMBOL)
            continue;
        s->time_ns[next[key->symbol]] = seen_ns(a, key);
        s->key[next[key->symbol]++] = number;
    }
    return 0;
}

/* Gives each symbol's first key the quotes that earlier batches have left. */
static int begin_lists(struct asof *a)
{
    int e = 0;

    clear_quotes(&a->batch);
    memset(a->sorted.list, 0, (a->keys + a->symbols.n + ASOF_PREFETCHED) * sizeof *a->sorted.list);
    for (uint32_t i = 0; e == 0 && i < a->symbols.n; i++) {
        const struct stripe_symbol *name = &a->symbol[i].name;
        const int64_t carried = names_get(&a->carried_symbols, 0, name->text, name->bytes);

        if (carried < 0)
            return (int)carried;
        assert(a->symbol[i].first < a->symbol[i].end);
        a->symbol[i].carried = (uint32_t)carried;
        for (uint32_t q = a->carried_symbols.at[carried].uses; e == 0 && q != 0;
             q = a->carried.at[q].next)
            e = asof_offer(&a->batch, &a->sorted.list[a->symbol[i].first], &a->carried.at[q],
                           asof_event(&a->carried, q));
    }
    return e;
}

/* --- choosing: docs/reference/market-data.md has the rules ------------------------------------ */

/* The last quote of each series, up to a key. */
struct in_force {
    const struct asof_quote *quote; /* the batch's */
    const uint32_t *series;
    uint32_t n;
};

static bool fits(const struct asof_quote *q, uint32_t source, uint32_t currency)
{
    return (source == ASOF_ANY || q->source == source) && asof_fits_currency(q, currency);
}

/* The source that has the last fitting quote. At one time, the log decides between sources. */
static uint32_t last_source(struct in_force f, uint32_t currency)
{
    const struct asof_quote *last = NULL;

    for (uint32_t i = 0; i < f.n; i++) {
        const struct asof_quote *q = &f.quote[f.series[i]];

        if (fits(q, ASOF_ANY, currency) &&
            (last == NULL || (q->value[ASOF_TIME] != last->value[ASOF_TIME]
                                  ? q->value[ASOF_TIME] > last->value[ASOF_TIME]
                                  : q->last_place > last->last_place)))
            last = q;
    }
    return last != NULL ? last->source : 0;
}

/* The source's last fitting quote, or 0. It leaves out those with the sides of `unlike`. */
static inline uint32_t last_of(struct in_force f, uint32_t source, uint32_t currency,
                               uint32_t unlike)
{
    uint32_t last = 0;

    for (uint32_t i = 0; i < f.n; i++) {
        const struct asof_quote *q = &f.quote[f.series[i]];

        if (fits(q, source, currency) &&
            (unlike == 0 || quote_sides_of(q->value) != quote_sides_of(f.quote[unlike].value)) &&
            (last == 0 || asof_is_later(q, &f.quote[last])))
            last = f.series[i];
    }
    return last;
}

/* Sets the key's results. Returns the time from which on they depend on the quotes of *ret_source,
 * which is the key's own once that has any quote. */
static uint64_t choose(const struct asof *a, struct in_force f, struct asof_key *key,
                       uint32_t *ret_source)
{
    const uint64_t oldest_ns = key->time_ns - MIN(key->time_ns, a->age_ns_max);
    uint32_t last = last_of(f, key->source, 0, 0), currency = 0;
    const bool is_own = last != 0;

    *ret_source = is_own ? key->source : ASOF_ANY;
    last = is_own ? last : last_of(f, last_source(f, 0), 0, 0);
    if (!fits(&f.quote[last], ASOF_ANY, key->currency)) {
        currency = key->currency;
        last = last_of(f, is_own ? key->source : last_source(f, currency), currency, 0);
    }
    const struct asof_quote *quote = &f.quote[last];
    const uint64_t time_ns = quote->value[ASOF_TIME];

    key->quote = time_ns >= oldest_ns ? last : 0;
    key->other = 0;
    if (key->quote == 0 || quote_sides_of(quote->value) == QUOTE_WHOLE)
        return MAX(time_ns, oldest_ns);
    const uint64_t floor_ns = MAX(oldest_ns, time_ns - MIN(time_ns, QUOTE_SIDES_APART_NS_MAX));
    const struct asof_quote *other = &f.quote[last = last_of(f, quote->source, currency, last)];

    if (other->value[ASOF_TIME] >= floor_ns &&
        other->value[QUOTE(currency)] == quote->value[QUOTE(currency)])
        key->other = last;
    return MAX(other->value[ASOF_TIME], floor_ns);
}

/* The time from which on the symbol's quotes of that source have all been read. */
static uint64_t known_from_ns(const struct asof *a, const struct asof_symbol *s, uint32_t source)
{
    const uint32_t pair[] = { s->carried, source };
    const int64_t number = names_find(&a->searched, 0, pair, sizeof pair);
    const uint64_t of_any = source != ASOF_ANY ? known_from_ns(a, s, ASOF_ANY) : a->from_ns;

    return number >= 0 ? MIN(a->searched_from_ns[number], of_any) : of_any;
}

static int note_known(struct asof *a, const struct asof_symbol *s, uint32_t source,
                      uint64_t from_ns)
{
    const uint32_t pair[] = { s->carried, source };

    from_ns = MIN(from_ns, known_from_ns(a, s, source));
    if (!ALLOC_GROW(a->searched_from_ns, a->searched_room, a->searched.n + 1))
        return -ENOMEM;
    const int64_t number = names_get(&a->searched, 0, pair, sizeof pair);

    if (number >= 0)
        a->searched_from_ns[number] = from_ns;
    return (int)MIN(number, 0);
}

/* A symbol notes one need at a time. That for any source comes first, and may meet the others. */
static void need(const struct asof *a, struct asof_symbol *s, uint32_t source, uint64_t from_ns)
{
    const bool is_first =
        s->needed_ns == UINT64_MAX ||
        (source == s->needed_source ? from_ns < s->needed_ns : source == ASOF_ANY);

    if (is_first && from_ns < a->from_ns && from_ns < known_from_ns(a, s, source)) {
        s->needed_source = source;
        s->needed_ns = from_ns;
    }
}

/* Adds the list of a position, whose quotes are later than those in force. */
static inline bool move_on(struct asof *a, struct in_force *f, uint32_t position)
{
    for (uint32_t q = a->sorted.list[position], i; q != 0; q = f->quote[q].next) {
        for (i = 0; i < f->n && !asof_have_one_series(&f->quote[f->series[i]], &f->quote[q]);)
            i++;
        if (!ALLOC_GROW(a->series, a->series_room, i + 1))
            return false;
        a->series[i] = q;
        f->series = a->series;
        f->n += i == f->n;
    }
    return true;
}

/* Chooses for all keys of a symbol, notes which earlier quotes may change that, and leaves the
 * symbol's last quotes to the next batch. */
static int choose_all(struct asof *a, struct asof_symbol *s)
{
    struct in_force f = { .quote = a->batch.at, .series = a->series };
    int e;

    s->needed_ns = UINT64_MAX;
    for (uint32_t position = s->first; position < s->end; position++) {
        struct asof_key *key = &a->key[a->sorted.key[position]];
        const uint32_t ahead = position + ASOF_PREFETCHED;
        uint32_t source;

        __builtin_prefetch(&a->key[a->sorted.key[ahead]], 1);
        __builtin_prefetch(&f.quote[a->sorted.list[ahead]]);
        __builtin_prefetch(&f.quote[a->sorted.list[ahead]].next);
        if (!move_on(a, &f, position))
            return -ENOMEM;
        if (key->own != 0) {
            key->quote = key->own;
            key->other = 0;
            continue;
        }
        const uint64_t from_ns = choose(a, f, key, &source);

        need(a, s, source, from_ns);
        /* Any earlier quote of its own source would displace that of another. */
        if (source == ASOF_ANY && key->quote != 0 &&
            a->texts.at[key->source].uses != SOURCE_HAS_NO_QUOTES)
            need(a, s, key->source, 0);
    }
    e = move_on(a, &f, s->end) ? 0 : -ENOMEM;
    for (uint32_t i = 0; e == 0 && i < f.n; i++)
        e = asof_offer(&a->carried, &a->carried_symbols.at[s->carried].uses, &f.quote[f.series[i]],
                       asof_event(&a->batch, f.series[i]));
    return e;
}

/* --- scanning, from the latest stripe on ------------------------------------------------------ */

static int add_ahead(struct joining *j, const struct part_list *list)
{
    struct part_list *ahead = &j->ahead;

    if (!ALLOC_GROW(ahead->at, j->ahead_room, ahead->n + list->n))
        return -ENOMEM;
    for (size_t i = 0; i < list->n; i++) {
        struct part *part = list->at[i];
        size_t at = ahead->n;

        if (!run_wants(&j->run, part))
            continue;
        for (ahead->n++; at > 0 && ahead->at[at - 1]->time_max > part->time_max; at--)
            ahead->at[at] = ahead->at[at - 1];
        ahead->at[at] = part;
        atomic_fetch_add(&part->users, 1);
    }
    return 0;
}

static int begin_scans(struct joining *j, uint64_t from_ns, uint64_t to_ns)
{
    parts_put(&j->ahead);
    j->ahead_room = 0;
    j->query = j->quotes;
    j->query.from_ns = from_ns;
    j->query.to_ns = to_ns;
    return add_ahead(j, &j->run.list);
}

/* All parts with events from this time on have been scanned or skipped. */
static uint64_t frontier_ns(const struct joining *j)
{
    return j->ahead.n > 0 ? MIN(j->ahead.at[j->ahead.n - 1]->time_max, j->query.to_ns - 1) + 1 : 0;
}

/* Lets a pack give way to its segments, and a segment to its stripes. */
static int divide(struct joining *j, struct part *part)
{
    struct part_list smaller = { 0 };
    int e = 0;

    if (part->form == PART_SEGMENTS) {
        e = run_list_segments(&j->run, part, part->first, part->next, &smaller);
    } else if (!run_excludes(&j->run, part)) {
        e = stripes_list(&j->run, part, &smaller);
    } else if (j->is_complete) {
        j->run.query = &j->quotes;
        j->is_complete = run_excludes(&j->run, part);
        j->run.query = &j->query;
    }
    e = e ?: add_ahead(j, &smaller);
    parts_put(&smaller);
    return e;
}

/* Scans the next stripes for the symbols and sources of q, if they have events from floor_ns on. */
static int scan_group(struct joining *j, const struct query *q, uint64_t floor_ns, size_t stripes)
{
    struct asof *a = j->asof;
    struct part *stripe[GROUP_MAX];
    struct part_list group = { .at = stripe };
    const bool has_own = j->query.to_ns > a->to_ns; /* see scan_forward() */
    const struct scan_wish wish = { .query = q,
                                    .from_ns = j->query.from_ns,
                                    .to_ns = j->query.to_ns,
                                    .fields = a->fields | (has_own ? OWN_FIELDS : 0),
                                    .order = SCAN_BY_SYMBOL,
                                    .needs_places =
                                        has_own || a->keeps_events || j->query.from_ns == 0,
                                    .then = asof_pick,
                                    .then_arg = a };
    int e = 0;

    assert(stripes <= GROUP_MAX);
    while (e == 0 && group.n < stripes && frontier_ns(j) > floor_ns) {
        struct part *part = j->ahead.at[--j->ahead.n];

        if (part->form == PART_STRIPE) {
            stripe[group.n++] = part;
        } else {
            e = divide(j, part);
            parts_put_one(part);
        }
    }
    e = e ?: scans_visit(&j->run, &group, &wish, asof_take, a);
    while (group.n > 0)
        parts_put_one(stripe[--group.n]);
    return e;
}

/* Scans the time of the batch. The first batch also takes the earlier rows of those stripes, which
 * have most of the quotes that its first keys need. The own quotes of the last keys lie one
 * nanosecond beyond that time. */
static int scan_forward(struct joining *j, uint64_t first_ns, uint64_t last_ns)
{
    struct asof *a = j->asof;
    const bool is_first = a->to_ns == 0;
    const uint64_t floor_ns = is_first ? first_ns : a->to_ns;
    int e = begin_scans(j, a->to_ns, last_ns + 1 + (a->records > 0));

    a->to_ns = last_ns + 1;
    j->is_complete = false;
    asof_own_begin(a);
    while (e == 0 && frontier_ns(j) > floor_ns)
        e = scan_group(j, &j->quotes, floor_ns, GROUP_MAX);
    asof_own_end(a);
    if (is_first)
        a->from_ns = frontier_ns(j);
    return e;
}

static bool needs(const struct asof_symbol *s, uint32_t source)
{
    return s->needed_ns != UINT64_MAX && s->needed_source == source;
}

/* Narrows the run's query to these symbols. Returns the earliest time that they need. */
static uint64_t narrow(struct joining *j, const uint32_t *symbol, uint32_t n)
{
    const struct asof *a = j->asof;
    uint64_t floor_ns = UINT64_MAX;

    for (j->watch.n = 0; j->watch.n < n; j->watch.n++) {
        memcpy(j->watch.at[j->watch.n].text,
               a->symbols.at[a->symbol[symbol[j->watch.n]].number].text, sizeof j->watch.at->text);
        floor_ns = MIN(floor_ns, a->symbol[symbol[j->watch.n]].needed_ns);
    }
    query_watch(&j->query, &j->watch);
    return floor_ns;
}

void asof_ask_source(const struct asof *a, uint32_t source, struct query *q)
{
    const struct name *name = &a->texts.at[source];

    q->sources = 1;
    *(char *)mempcpy(q->source[0].text, name->text, MIN(name->bytes, INDEX_SOURCE_BYTES)) = '\0';
}

/* Scans backwards for the symbols that need this source. Many symbols are in nearly every chunk, so
 * those scans take all symbols, and later batches do not have to repeat them. */
static int scan_back(struct joining *j, uint32_t source, uint32_t *symbol)
{
    struct asof *a = j->asof;
    int e = begin_scans(j, 0, a->from_ns);
    uint32_t n = 0;

    for (uint32_t i = 0; i < a->symbols.n; i++)
        if (needs(&a->symbol[i], source))
            symbol[n++] = i;
    if (source != ASOF_ANY)
        asof_ask_source(a, source, &j->query);
    j->is_complete = source == ASOF_ANY;
    for (size_t stripes = 1; e == 0 && n > 0; stripes = MIN(2 * stripes, GROUP_MAX)) {
        const uint64_t floor_ns = narrow(j, symbol, n);
        const uint32_t searched = n;

        j->is_complete &= query_has_watch_list(&j->query);
        e = scan_group(j, j->is_complete ? &j->quotes : &j->query, floor_ns, stripes);
        a->from_ns = j->is_complete ? frontier_ns(j) : a->from_ns;
        n = 0;
        for (uint32_t i = 0; e == 0 && i < searched; i++) {
            struct asof_symbol *s = &a->symbol[symbol[i]];

            e = (j->is_complete ? 0 : note_known(a, s, source, frontier_ns(j))) ?: choose_all(a, s);
            if (needs(s, source))
                symbol[n++] = symbol[i];
        }
    }
    return e;
}

static int note_found(void *source, const struct event_out *event)
{
    ((struct name *)source)->uses = SOURCE_HAS_QUOTES;
    return 1;
}

/* Many feeds have only trades. Finding that out once saves a search for each of their symbols. */
static int look_at_source(struct joining *j, uint32_t source)
{
    struct name *name = &j->asof->texts.at[source];
    struct query q = j->quotes;

    asof_ask_source(j->asof, source, &q);
    name->uses = SOURCE_HAS_NO_QUOTES;
    return name->bytes > 0 ? market_read(j->market, &q, true, 1, note_found, name) : 0;
}

static int find_earlier(struct joining *j)
{
    struct asof *a = j->asof;
    uint32_t *symbol = malloc((a->symbols.n + 1) * sizeof *symbol);
    int e = symbol != NULL && ALLOC_GROW(j->watch.at, j->watch.room, a->symbols.n) ? 0 : -ENOMEM;

    for (struct asof_symbol *s = a->symbol; e == 0 && s < a->symbol + a->symbols.n; s++) {
        while (e == 0 && s->needed_ns != UINT64_MAX) {
            const uint32_t source = s->needed_source;

            if (source != ASOF_ANY && s->needed_ns == 0 &&
                a->texts.at[source].uses == SOURCE_IS_UNKNOWN)
                e = look_at_source(j, source);
            else if (source != ASOF_ANY && a->texts.at[source].uses == SOURCE_HAS_NO_QUOTES)
                e = note_known(a, s, source, 0) ?: choose_all(a, s);
            else
                e = scan_back(j, source, symbol);
        }
    }
    free(symbol);
    return e;
}

static int join(struct joining *j, uint64_t first_ns, uint64_t last_ns)
{
    struct asof *a = j->asof;
    int e;

    if (first_ns + 1 < a->to_ns)
        asof_forget(a);
    e = begin_lists(a) ?: scan_forward(j, first_ns, last_ns);
    for (uint32_t i = 0; e == 0 && i < a->symbols.n; i++)
        e = choose_all(a, &a->symbol[i]);
    e = e ?: find_earlier(j);
    if (e != 0)
        asof_forget(a);
    return e;
}

int asof_join(struct asof *a, struct market *m)
{
    assert(a->keys > 0);
    if (m->request->book_quotes) {
        clear_quotes(&a->batch);
        return asof_books_join(a, m);
    }
    const uint64_t one_ns = seen_ns(a, a->key), other_ns = seen_ns(a, &a->key[a->keys - 1]);
    struct query_result part = { 0 };
    uint32_t *next = calloc(a->symbols.n + 1, sizeof *next);
    int e = next != NULL ? sort_symbols(a) ?: sort_keys(a, one_ns > other_ns, next) : -ENOMEM;
    struct joining *j = e == 0 ? calloc(1, sizeof *j) : NULL;

    free(next);
    if (j == NULL)
        return -ENOMEM;
    j->asof = a;
    j->market = m;
    j->quotes = market_query(m, sluice_v1_EventType_QUOTE);
    j->quotes.from_ns = 0;
    j->quotes.match = NULL; /* a pattern chooses the left side */
    do {
        j->query = j->quotes;
        e = run_begin(&j->run, m->parts, &j->query, &part);
        j->run.scans = a->scans;
        e = e ?: join(j, MIN(one_ns, other_ns), MAX(one_ns, other_ns));
        a->scans = j->run.scans;
        j->run.scans = NULL;
        parts_put(&j->ahead);
        run_end(&j->run);
    } while (run_again(&j->run, &e));
    e = market_account(m, &part, run_result(&j->run, e));
    watch_list_fini(&j->watch);
    free(j);
    return e;
}
