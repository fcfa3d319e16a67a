/*
 * latest_own.c - the last event of each symbol that matches a pattern, for one of the users' own
 * types. A pattern on a body often leaves most symbols without an event, so that the whole log is
 * read. This search scans stripes, and is then about ten times as quick as that of latest.c.
 *
 * The indexes tell which symbols the type has. The search then reads from the newest event on, in
 * rounds. Each round asks only for the symbols that are still missing, so a quiet symbol does not
 * cost all events of the busy ones.
 */
#include <errno.h>
#include <stdlib.h>

#include "query/engine/symbols.h"
#include "query/market/market_private.h"

#define ROUND_EVENTS_MIN 1024u

struct search {
    struct query_count *symbol; /* sorted by name */
    struct event_copy *last;    /* of each symbol */
    size_t symbols, found;
    uint64_t events, time_ns; /* of the round, and of its last event */
};

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct query_count *)a)->name.text,
                  ((const struct query_count *)b)->name.text);
}

static int on_event(void *search, const struct event_out *event)
{
    struct search *s = search;
    struct query_count wanted = { 0 };
    struct index_fields f;

    index_fields_read(&f, event->event, event->event_bytes);
    memcpy(wanted.name.text, f.symbol, f.symbol_bytes);
    const struct query_count *symbol =
        bsearch(&wanted, s->symbol, s->symbols, sizeof wanted, by_name);

    s->events++;
    s->time_ns = event->time_ns;
    if (symbol == NULL || s->last[symbol - s->symbol].out.index != 0)
        return 0;
    return event_copy_set(&s->last[symbol - s->symbol], event) ?: ++s->found == s->symbols;
}

static int read_rounds(struct market *m, struct search *s, struct watch_list *missing)
{
    struct query q = *m->query;
    uint64_t limit = 0;
    int e = 0;

    while (e == 0 && s->found < s->symbols && s->events == limit) {
        missing->n = 0;
        for (size_t i = 0; i < s->symbols; i++)
            if (s->last[i].out.index == 0)
                missing->at[missing->n++] = s->symbol[i].name;
        query_watch(&q, missing);
        limit = ROUND_EVENTS_MIN + 2 * missing->n;
        s->events = 0;
        e = market_read(m, &q, true, limit, (struct query_place){ 0 }, on_event, s);
        q.to_ns = s->time_ns + 1;
    }
    return e;
}

int latest_own_prepare(struct market *m)
{
    struct query all = *m->query;
    struct watch_list missing = { 0 };
    struct query_result counted = { 0 };
    struct search s = { 0 };

    all.match = NULL;
    int e = query_counts(m->parts, &all, GROUP_SYMBOL, &s.symbol, &s.symbols, &counted);

    e = market_account(m, &counted, e);
    if (e == 0) {
        qsort(s.symbol, s.symbols, sizeof *s.symbol, by_name);
        s.last = calloc(s.symbols + 1, sizeof *s.last);
        missing.at = calloc(s.symbols + 1, sizeof *missing.at);
        e = s.last != NULL && missing.at != NULL ? read_rounds(m, &s, &missing) : -ENOMEM;
    }
    for (size_t i = 0; s.last != NULL && i < s.symbols; i++) {
        const struct event_out *last = &s.last[i].out;

        if (e == 0 && all.known_last != 0 && last->index > all.known_last)
            e = -ENOTUNIQ;
        if (e == 0 && last->index != 0)
            e = event_list_add(&m->events, last);
        event_copy_fini(&s.last[i]);
    }
    watch_list_fini(&missing);
    free(s.last);
    free(s.symbol);
    return e;
}
