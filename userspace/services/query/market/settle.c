/*
 * settle.c - finds the earlier events that --latest needs if a symbol's last event is a cancel, a
 * correction or a quote with one side.
 *
 * Each step reads backwards for many symbols at once, and drops a symbol when it has passed that
 * symbol's floor. So the stripes are scanned a few times in all, and not for each symbol.
 */
#include "query/market/market_private.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "proto/event.pb.h"
#include "query/bars/amendments.h"
#include "query/engine/symbols.h"

#define ROUND_EVENTS_MIN 1024u
#define SYMBOL_DOWNLOADS 4u /* that each symbol adds to market.downloads */

struct unsettled {
    const struct name *name;
    struct last_symbol *symbol;
    uint32_t rank;     /* by name */
    uint8_t group;     /* the symbols of a group are read together; 0: it skips this step */
    uint64_t first;    /* the step needs no earlier record, */
    uint64_t floor_ns; /* and no earlier event */
    bool has_news;     /* its records have changed since it was settled */
    struct settled *made;
    struct newest found; /* the trade that stands, or the quote with other sides */

    /* Only for trades. */
    int64_t surplus;  /* matching trades, less the amendments that may take one away */
    uint64_t from_ns; /* of the last trade that was counted */
};

struct settling {
    struct market *market;
    struct query asked; /* for the events of one kind */
    enum last_kind kind;
    struct last_events *table;
    struct unsettled *all;
    uint32_t *position; /* in `all`, by the number of the symbol */
    size_t n, room;
    struct watch_list watch;
    struct changes changes;
};

typedef int settle_step(struct settling *s, struct unsettled *u, const struct event_out *event,
                        const struct index_fields *f);

/* --- reading backwards ------------------------------------------------------------------------ */

struct reading {
    struct settling *settling;
    settle_step *each;
    struct unsettled *group;
    size_t n, passed;        /* the reading is below the floors of the first `passed` symbols */
    uint64_t events;         /* of the round */
    uint64_t time_ns, place; /* of the last event */
};

static int on_event(void *reading, const struct event_out *event)
{
    struct reading *r = reading;
    struct settling *s = r->settling;
    struct index_fields f;
    int e;

    r->events++;
    if (event->time_ns == r->time_ns && event_place(event) >= r->place)
        return 0; /* the round before has had it */
    r->time_ns = event->time_ns;
    r->place = event_place(event);
    index_fields_of(&f, event);
    const int64_t number = names_find(&s->table->names, 0, f.symbol, f.symbol_bytes);
    struct unsettled *u = &s->all[number >= 0 ? s->position[number] : 0];
    const bool is_asked =
        u >= r->group && u < r->group + r->n && u->name - s->table->names.at == number;

    e = is_asked && event->time_ns >= u->floor_ns ? r->each(s, u, event, &f) : 0;
    while (r->passed < r->n && r->group[r->passed].floor_ns > event->time_ns)
        r->passed++;
    return e ?: r->passed == r->n;
}

/* Narrows the query to the symbols whose floors are before its end. False: there are none. */
static bool narrow(struct settling *s, struct query *q, const struct unsettled *group, size_t n)
{
    s->watch.n = 0;
    q->from_ns = q->first = UINT64_MAX;
    for (const struct unsettled *u = group; u < group + n; u++) {
        if (u->floor_ns >= q->to_ns)
            continue;
        memcpy(s->watch.at[s->watch.n++].text, u->name->text, sizeof s->watch.at->text);
        q->from_ns = MIN(q->from_ns, u->floor_ns);
        q->first = MIN(q->first, u->first);
    }
    if (s->watch.n > 0)
        query_watch(q, &s->watch);
    return s->watch.n > 0;
}

/* The end of the time in which the symbols have events. */
static uint64_t end_of(const struct settling *s, const struct unsettled *group, size_t n)
{
    uint64_t last_ns = 0;

    for (const struct unsettled *u = group; u < group + n; u++)
        last_ns = MAX(last_ns, u->symbol->last[s->kind].copy.out.time_ns);
    return last_ns + 1;
}

/* Gives each() the group's events, the newest first, in rounds that grow. Trades come whether or
 * not they match the pattern. */
static int read_back(struct settling *s, struct unsettled *group, size_t n, settle_step *each)
{
    struct reading r = { .settling = s, .each = each, .group = group, .n = n };
    struct query q = s->asked;
    int e = 0;

    q.match = s->kind == LAST_TRADE ? NULL : q.match;
    r.time_ns = q.to_ns = end_of(s, group, n);
    for (uint64_t limit = ROUND_EVENTS_MIN + 4 * n; e == 0 && narrow(s, &q, group, n); limit *= 2) {
        r.events = 0;
        e = market_read(s->market, &q, true, limit, on_event, &r);
        q.to_ns = r.events == limit ? r.time_ns + 1 : 0;
    }
    return e;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct unsettled *)a)->name->text,
                  ((const struct unsettled *)b)->name->text);
}

static int by_group(const void *a, const void *b)
{
    const struct unsettled *x = a, *y = b;

    return x->group - y->group ?: (int)x->rank - (int)y->rank;
}

static int for_each_group(struct settling *s,
                          int (*each)(struct settling *s, struct unsettled *group, size_t n))
{
    int e = 0;

    qsort(s->all, s->n, sizeof *s->all, by_group);
    for (uint32_t i = 0; i < s->n; i++)
        s->position[s->all[i].name - s->table->names.at] = i;
    for (size_t first = 0, end = 0; e == 0 && first < s->n; first = end) {
        while (end < s->n && s->all[end].group == s->all[first].group)
            end++;
        e = s->all[first].group != 0 ? each(s, s->all + first, end - first) : 0;
    }
    return e;
}

/* --- trades: go back until one must still stand, and apply the amendments since then ---------- */

static int matches(const struct settling *s, const struct event_out *event)
{
    return s->asked.match != NULL ? s->asked.match(s->asked.match_arg, event) : 1;
}

static int count_back(struct settling *s, struct unsettled *u, const struct event_out *event,
                      const struct index_fields *f)
{
    const int e = matches(s, event);

    if (e < 0)
        return e;
    settled_depends(u->made, event);
    if (f->has_trade)
        u->surplus += e;
    else if (f->amends)
        u->surplus -= s->asked.match != NULL || (f->texts & 1u << sluice_v1_Trade_cancels_tag) != 0;
    u->from_ns = event->time_ns;
    u->floor_ns = u->surplus > 0 ? event->time_ns : s->asked.from_ns;
    return 0;
}

static int count_group(struct settling *s, struct unsettled *group, size_t n)
{
    return read_back(s, group, n, count_back);
}

static int offer_standing(struct settling *s, struct unsettled *u, const struct event_out *event,
                          const struct index_fields *f)
{
    const struct change *change = amendments_change(&s->changes, event);
    const int e = !f->has_trade    ? 0
                  : change != NULL ? amendments_match(&s->changes, change, event, &s->asked)
                                   : matches(s, event);

    if (e <= 0)
        return e;
    u->floor_ns = event->time_ns;
    return newest_offer(&u->found, event);
}

static int take_correction(struct settling *s, struct unsettled *u, const struct event_out *event,
                           const struct index_fields *f)
{
    const struct change *change = amendments_change(&s->changes, &u->found.copy.out);

    if (event->index != change->by.index || event->slot != change->by.slot)
        return 0;
    u->floor_ns = UINT64_MAX;
    return event_copy_set(&u->made->event[0], event);
}

static void keep(struct settling *s, struct unsettled *u)
{
    settled_free(&u->symbol->settled[s->kind]);
    u->symbol->settled[s->kind] = u->made;
    u->made = NULL;
    u->has_news = false;
}

static int settle_trades(struct settling *s, struct unsettled *group, size_t n)
{
    struct query q = s->asked;
    int e;

    for (struct unsettled *u = group; u < group + n; u++)
        u->floor_ns = u->from_ns;
    q.to_ns = end_of(s, group, n);
    amendments_fini(&s->changes);
    e = narrow(s, &q, group, n)
            ? amendments_within(s->market->parts, &q, s->market->result, &s->changes)
            : 0;
    if (e == -EMLINK && n > 1)
        return settle_trades(s, group, n / 2) ?: settle_trades(s, group + n / 2, n - n / 2);
    e = e ?: read_back(s, group, n, offer_standing);
    for (struct unsettled *u = group; e == 0 && u < group + n; u++) {
        const struct event_out *trade = &u->found.copy.out;
        const struct change *change = amendments_change(&s->changes, trade);

        u->floor_ns = change != NULL ? change->by_ns : UINT64_MAX;
        if (change == NULL && trade->index != 0)
            e = event_copy_set(&u->made->event[0], trade);
    }
    e = e ?: read_back(s, group, n, take_correction);
    for (size_t i = 0; e == 0 && i < n; i++)
        keep(s, &group[i]);
    return e;
}

/* Symbols are grouped by the age of their trades, so that one which was last traded a year ago does
 * not cost a year of the others' amendments. */
static int find_standing_trades(struct settling *s)
{
    const uint64_t end_ns = end_of(s, s->all, s->n);
    int e;

    for (struct unsettled *u = s->all; u < s->all + s->n; u++)
        u->group = u->has_news;
    e = for_each_group(s, count_group);
    for (struct unsettled *u = s->all; u < s->all + s->n; u++)
        for (uint64_t age_ns = end_ns - u->from_ns; u->has_news && age_ns > 600 * NS_PER_S;
             age_ns /= 4)
            u->group++;
    return e ?: for_each_group(s, settle_trades);
}

/* --- quotes: find the source's last one with other sides -------------------------------------- */

static int offer_side(struct settling *s, struct unsettled *u, const struct event_out *event,
                      const struct index_fields *f)
{
    struct index_fields last;

    index_fields_of(&last, &u->made->event[0].out);
    if (f->which != sluice_v1_Event_quote_tag || !index_fields_share_source(f, &last) ||
        quote_sides_of(f->number) == quote_sides_of(last.number))
        return 0;
    u->floor_ns = MAX(u->floor_ns, event->time_ns);
    return newest_offer(&u->found, event);
}

/* If the symbol was settled for the same source before, only later records have to be read. */
static int begin_side(struct settling *s, struct unsettled *u)
{
    const struct event_out *quote = &u->symbol->last[LAST_QUOTE].copy.out;
    const struct settled *old = u->symbol->settled[LAST_QUOTE];
    struct index_fields last, f;
    int e = event_copy_set(&u->made->event[0], quote);

    index_fields_of(&last, quote);
    u->floor_ns = MAX(u->floor_ns, quote->time_ns - MIN(quote->time_ns, QUOTE_SIDES_APART_NS_MAX));
    for (unsigned i = 0; e == 0 && old != NULL && i < 2 && old->event[i].out.index != 0; i++) {
        index_fields_of(&f, &old->event[i].out);
        u->first = index_fields_share_source(&f, &last) ? old->mark.last + 1 : 0;
        e = offer_side(s, u, &old->event[i].out, &f);
    }
    u->group = u->first > 0 ? 1 : 2;
    return e;
}

static int settle_quotes(struct settling *s, struct unsettled *group, size_t n)
{
    int e = read_back(s, group, n, offer_side);

    for (struct unsettled *u = group; e == 0 && u < group + n; u++) {
        if (u->found.copy.out.index != 0)
            e = event_copy_set(&u->made->event[1], &u->found.copy.out);
        settled_depends(u->made, &u->found.copy.out);
        if (e == 0)
            keep(s, u);
    }
    return e;
}

static int find_other_sides(struct settling *s)
{
    int e = 0;

    for (struct unsettled *u = s->all; e == 0 && u < s->all + s->n; u++)
        e = u->has_news ? begin_side(s, u) : 0;
    return e ?: for_each_group(s, settle_quotes);
}

/* --- both ------------------------------------------------------------------------------------- */

/* Is the last event not the answer by itself? */
static bool needs_earlier(const struct last_symbol *s, enum last_kind kind)
{
    const struct event_out *last = &s->last[kind].copy.out;
    struct index_fields f;

    if (last->index == 0 || kind == LAST_TRADE)
        return last->index != 0 && s->amended_ns >= last->time_ns;
    index_fields_of(&f, last);
    return f.which == sluice_v1_Event_quote_tag && quote_sides_of(f.number) != QUOTE_WHOLE;
}

static int list_unsettled(struct settling *s, struct last_events *t)
{
    for (uint32_t i = 0; i < t->names.n; i++) {
        struct last_symbol *symbol = &t->symbol[i];
        const struct settled *old = symbol->settled[s->kind];

        if (!needs_earlier(symbol, s->kind)) {
            settled_free(&symbol->settled[s->kind]);
            continue;
        }
        if (!ALLOC_GROW(s->all, s->room, s->n + 1))
            return -ENOMEM;
        struct unsettled *u = &s->all[s->n++];

        *u = (struct unsettled){ .name = &t->names.at[i],
                                 .symbol = symbol,
                                 .first = old != NULL ? old->mark.last + 1 : 0 };
        u->has_news = symbol->last[s->kind].copy.out.index >= u->first;
        u->group = !u->has_news && u->first <= s->asked.last;
    }
    return 0;
}

static int note_news(struct settling *s, struct unsettled *u, const struct event_out *event,
                     const struct index_fields *f)
{
    u->has_news = event->index >= u->first;
    u->floor_ns = u->has_news ? UINT64_MAX : u->floor_ns;
    return 0;
}

static int find_news(struct settling *s, struct unsettled *group, size_t n)
{
    return read_back(s, group, n, note_news);
}

static int settle(struct settling *s, struct last_events *t)
{
    size_t news = 0;
    int e;

    qsort(s->all, s->n, sizeof *s->all, by_name);
    for (uint32_t i = 0; i < s->n; i++)
        s->all[i].rank = i;
    s->watch.at = malloc(s->n * sizeof *s->watch.at);
    s->position = calloc(t->names.n, sizeof *s->position);
    e = s->watch.at != NULL && s->position != NULL ? for_each_group(s, find_news) : -ENOMEM;
    if (e != 0)
        return e;
    for (struct unsettled *u = s->all; e == 0 && u < s->all + s->n; u++) {
        u->group = 0;
        u->first = 0;
        u->floor_ns = u->from_ns = s->asked.from_ns;
        news += u->has_news;
        if (u->has_news && (u->made = calloc(1, sizeof *u->made)) == NULL)
            e = -ENOMEM;
        if (u->made != NULL) {
            u->made->mark.index = UINT64_MAX;
            settled_depends(u->made, &u->symbol->last[s->kind].copy.out);
        }
    }
    if (s->market->downloads != NULL && *s->market->downloads > 0)
        *s->market->downloads += (unsigned)news * SYMBOL_DOWNLOADS;
    if (e == 0)
        e = s->kind == LAST_TRADE ? find_standing_trades(s) : find_other_sides(s);
    for (struct unsettled *u = s->all; u < s->all + s->n; u++) {
        struct settled *known = u->symbol->settled[s->kind];

        news -= u->has_news;
        if (!u->has_news) {
            known->mark.first = s->asked.expiry != NULL ? s->asked.expiry->first : 0;
            known->mark.last = s->asked.last;
        }
    }
    t->settlings += news;
    return e;
}

int latest_settle(struct market *m, const struct query *q, struct last_events *t,
                  enum last_kind kind)
{
    struct settling s = { .market = m, .asked = *q, .kind = kind, .table = t };
    int e;

    s.asked.types = 1;
    s.asked.type[0] = kind == LAST_TRADE ? sluice_v1_EventType_TRADE : sluice_v1_EventType_QUOTE;
    e = list_unsettled(&s, t);
    if (e == 0 && s.n > 0)
        e = settle(&s, t);
    for (size_t i = 0; i < s.n; i++) {
        settled_free(&s.all[i].made);
        newest_fini(&s.all[i].found);
    }
    amendments_fini(&s.changes);
    watch_list_fini(&s.watch);
    free(s.position);
    free(s.all);
    return e;
}
