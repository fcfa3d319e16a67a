/*
 * changed.c - see changed.h.
 */
#include "query/answer/changed.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "event/event_json.h"
#include "proto/event.pb.h"
#include "query/bars/amendments.h"

#define MEMBER_BYTES_MAX 1024u

struct listing {
    struct parts *parts;
    const struct query *query;
    struct changes changes;
    const struct change *change; /* whose events are being read */
    uint32_t cancelled, corrected;
    struct buffer *json;
    struct event_view view;
};

static int newest_first(const void *a, const void *b)
{
    const struct change *x = a, *y = b;

    return COMPARE(y->time_ns, x->time_ns) ?: COMPARE(y->index, x->index)
                                           ?: COMPARE(y->slot, x->slot);
}

/* A pattern sees a corrected trade with its new values, as it does in the answer. */
static int matches(void *listing, const struct event_out *trade)
{
    struct listing *l = listing;

    return l->change->is_cancelled ? l->query->match(l->query->match_arg, trade)
                                   : amendments_match(&l->changes, l->change, trade, l->query);
}

static int put_event(void *listing, const struct event_out *event)
{
    static const char *const names[] = { "ingestionId", "type",   "timestamp", "source",
                                         "id",          "symbol", "price",     "size" };
    struct listing *l = listing;
    char text[MEMBER_BYTES_MAX];
    ssize_t n = event_view_init(&l->view, event->event, event->event_bytes, event->enrichment,
                                event->enrichment_bytes, NULL);

    for (size_t i = 0; n >= 0 && i < sizeof names / sizeof names[0]; i++) {
        n = event_member_put(text, sizeof text, &l->view,
                             (unsigned)event_member_find(names[i], strlen(names[i])));
        if (n > 0)
            buffer_print(l->json, "%c\"%s\":%.*s", i == 0 ? '{' : ',', names[i], (int)n, text);
    }
    buffer_put_text(l->json, "}");
    return n < 0 ? (int)n : 0;
}

/* Counts l->change if it matches, and lists it if there is room. */
static int take(struct listing *l, uint32_t limit)
{
    const struct change *c = l->change;
    const struct query_place trade = { .index = c->index, .slot = c->slot };
    const uint32_t before = l->cancelled + l->corrected;
    int e = l->query->match != NULL ? query_find_event(l->parts, l->query, trade, matches, l) : 1;

    if (e <= 0)
        return e;
    ++*(c->is_cancelled ? &l->cancelled : &l->corrected);
    if (before >= limit)
        return 0;
    buffer_print(l->json, "%s{\"kind\":\"%s\",\"sent\":", before > 0 ? "," : "",
                 c->is_cancelled ? "cancelled" : "corrected");
    e = query_find_event(l->parts, l->query, trade, put_event, l);
    buffer_put_text(l->json, ",\"by\":");
    e = e ?: query_find_event(l->parts, l->query, c->by, put_event, l);
    buffer_put_text(l->json, "}");
    return e;
}

int changed_list(struct parts *p, const struct query *q, struct query_result *result,
                 struct changed_trades *ret)
{
    struct listing *l = calloc(1, sizeof *l);
    int e = 0;

    if (l == NULL)
        return -ENOMEM;
    l->parts = p;
    l->query = q;
    l->json = &ret->json;
    if (q->types == 0 || memchr(q->type, sluice_v1_EventType_TRADE, q->types) != NULL)
        e = amendments_of(p, q, result, &l->changes);
    if (l->changes.n > 1)
        qsort(l->changes.at, l->changes.n, sizeof *l->changes.at, newest_first);
    buffer_put_text(l->json, "{\"trades\":[");
    for (uint32_t i = 0; e == 0 && i < l->changes.n; i++) {
        l->change = &l->changes.at[i];
        result->late |= q->deadline_ns != 0 && clock_monotonic_ns() > q->deadline_ns;
        e = result->late ? 1 : take(l, ret->limit);
    }
    buffer_print(l->json, "],\"cancelled\":%u,\"corrected\":%u}", l->cancelled, l->corrected);
    e = e ?: l->json->failed ? -ENOMEM : 0;
    if (e != 0)
        buffer_reset(l->json);
    amendments_fini(&l->changes);
    free(l);
    return e < 0 ? e : 0;
}
