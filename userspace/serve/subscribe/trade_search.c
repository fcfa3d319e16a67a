/*
 * trade_search.c - goes through the stored trades and those of the question in the order of time.
 */
#include "serve/subscribe/trade_search.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"

#define PASSED_MAX 2000u /* then a new query is faster than reading on */
#define AHEAD_MS   3600000u
#define TIMEOUT_MS 60000u

static enum trade_likeness compare(struct trade_digest *asked, const struct trade_digest *stored)
{
    if (asked->key == stored->key)
        return asked->name == stored->name     ? TRADE_IDENTICAL
               : asked->value == stored->value ? TRADE_SAME
                                               : TRADE_DIFFERS;
    return asked->numbering + stored->numbering == NUMBERING_ROW + NUMBERING_LONG &&
                   asked->ms == stored->ms && asked->value == stored->value &&
                   asked->side == stored->side && asked->rank-- == 0
               ? TRADE_SAME
               : TRADE_NEW;
}

static int on_event(void *search, const struct event_out *event)
{
    struct trade_search *s = search;
    const uint64_t ms = event->time_ns / NS_PER_MS;
    struct trade_fields f;

    while (s->at < s->n && s->trade[s->at].ms + 1 < ms)
        s->at++;
    if (s->at == s->n) {
        s->known.next_ms = ms - ms % 1000;
        return 1;
    }
    s->passed = ms + 1 < s->trade[s->at].ms ? s->passed + 1 : 0;
    if (s->passed > 0 || !trade_fields_read(&f, event->event, event->event_bytes))
        return s->passed > PASSED_MAX;
    const struct trade_digest stored = trade_digest_make(&f);

    for (size_t i = s->at; i < s->n && s->trade[i].ms <= ms + 1; i++) {
        const enum trade_likeness likeness = compare(&s->trade[i], &stored);

        if (likeness > s->known.verdict[i].likeness)
            s->known.verdict[i] = (struct trade_verdict){ event->index, event->slot, likeness };
    }
    return 0;
}

static void run(struct task *t)
{
    struct trade_search *s = (struct trade_search *)t;
    const struct answer_sink sink = { .arg = s, .event = on_event, .on_cold = task_goes_cold };
    struct live_query *q = &s->query;
    char lost[ANSWER_ERROR_BYTES];

    s->known.next_ms = s->trade[s->n - 1].ms + AHEAD_MS;
    q->request.to_ns = s->known.next_ms * NS_PER_MS;
    do {
        q->request.from_ns = (s->trade[s->at].ms - (s->trade[s->at].ms > 0)) * NS_PER_MS;
        q->request.after_index = q->request.after_epoch = s->passed = 0;
        live_query_slice(q, s->log, s->parts, &t->stop, &sink);
    } while (q->more && s->at < s->n);
    if (q->hole != NULL && query_refuse_hole(q->hole, lost) == q->result &&
        strcmp(lost, q->error) == 0)
        q->result = 0; /* a file may bring back the trades of a lost pack */
    if (q->result == 0 && q->end.late)
        q->result = -ETIMEDOUT;
}

static void search_free(struct task *t) { free(t); }

struct trade_search *trade_search_make(const sluice_v1_TradesQuestion *q)
{
    struct trade_search *s = calloc(1, sizeof *s);
    bool is_good = q->sources_count > 0 && q->trades.size >= sizeof *s->trade;

    if (s == NULL)
        return NULL;
    sluice_v1_QueryRequest *r = &s->query.request;

    _Static_assert(sizeof s->trade == sizeof q->trades.bytes, "a question fits");
    s->task = (struct task){ .run = run, .free = search_free };
    s->n = q->trades.size / sizeof *s->trade;
    memcpy(s->trade, q->trades.bytes, q->trades.size);
    for (size_t i = 0; i < s->n; i++)
        is_good &= s->trade[i].ms <= (i + 1 < s->n ? s->trade[i + 1].ms : INT64_MAX / NS_PER_MS);
    for (; r->sources_count < q->sources_count; r->sources_count++)
        strcpy(r->sources[r->sources_count], q->sources[r->sources_count]);
    for (; r->symbols_count < q->symbols_count; r->symbols_count++)
        memcpy(r->symbols[r->symbols_count], q->symbols[r->symbols_count], sizeof *r->symbols - 1);
    r->types[r->types_count++] = sluice_v1_EventType_TRADE;
    r->timeout_ms = TIMEOUT_MS;
    if (is_good)
        return s;
    free(s);
    return NULL;
}
