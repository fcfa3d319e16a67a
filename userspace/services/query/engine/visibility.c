/*
 * visibility.c - see visibility.h.
 */
#include "query/engine/visibility.h"

#include <string.h>
#include <sys/param.h>

#include "query/engine/symbols.h"
#include "query/index/format/fields.h"

static unsigned sees_kind(const struct query *q, const struct event_group *g)
{
    bool has_source = q->sources == 0 || g->source.at == NULL;

    for (unsigned i = 0; !has_source && i < q->sources; i++)
        has_source = fields_text_is(g->source, q->source[i].text);
    if (!has_source || (q->types > 0 && memchr(q->type, g->type, q->types) == NULL) ||
        (q->amendments == AMENDMENTS_NONE && g->amends == AMENDS_ALWAYS) ||
        (q->amendments == AMENDMENTS_ONLY && g->amends == AMENDS_NEVER))
        return SEES_NONE;
    return (q->sources > 0 && g->source.at == NULL) ||
                   (q->amendments != AMENDMENTS_TOO && g->amends == AMENDS_SOMETIMES)
               ? SEES_BY_KIND
               : SEES_ALL;
}

static unsigned sees_symbol(const struct query *q, const struct event_group *g)
{
    if (g->symbol.at == NULL)
        return q->symbols > 0 ? SEES_BY_SYMBOL : SEES_ALL;
    return query_wants_symbol(q, g->symbol.at, wire_left(&g->symbol)) ? SEES_ALL : SEES_NONE;
}

static unsigned sees_times(const struct query *q, const struct event_group *g)
{
    if (g->time_max < q->from_ns || g->time_min >= q->to_ns)
        return SEES_NONE;
    return g->time_min < q->from_ns || g->time_max >= q->to_ns ? SEES_BY_TIME : SEES_ALL;
}

static bool has_begun(const struct query *q, uint64_t index, uint64_t record_ns, uint8_t type)
{
    return index >= q->first &&
           (q->expiry == NULL || expiry_sees(q->expiry, index, record_ns, type));
}

/* The log's time never runs backwards. */
static unsigned sees_records(const struct query *q, const struct event_group *g)
{
    if (g->first > q->last || !has_begun(q, g->last, g->last_ns, g->type))
        return SEES_NONE;
    return g->last > q->last || !has_begun(q, g->first, g->first_ns, g->type) ? SEES_BY_RECORD
                                                                              : SEES_ALL;
}

static unsigned sees_beside(const struct query *q, const struct event_group *g,
                            const struct withdrawal *w)
{
    const struct withdrawal_scope *s = &w->scope;

    if (!withdrawal_meets(w, MAX(g->first, q->first), MIN(g->last, q->last)) ||
        s->from_ns > g->time_max || withdrawal_last_ns(w) < g->time_min ||
        !withdrawal_has_type(w, g->type) ||
        (g->source.at != NULL && !withdrawal_has_source(w, g->source.at, wire_left(&g->source))) ||
        (s->by_symbol &&
         !(g->symbol.at != NULL ? fields_text_is(g->symbol, s->symbol)
                                : query_wants_symbol(q, s->symbol, strlen(s->symbol)))))
        return SEES_ALL;
    return w->first <= g->first && w->last >= g->last && s->from_ns <= g->time_min &&
                   withdrawal_last_ns(w) >= g->time_max && g->source.at != NULL &&
                   (!s->by_symbol || g->symbol.at != NULL)
               ? SEES_NONE
               : SEES_BY_WITHDRAWAL;
}

unsigned query_names(const struct query *q, const struct event_group *g)
{
    unsigned verdict = sees_times(q, g) | sees_kind(q, g);

    verdict |= verdict < SEES_NONE ? sees_symbol(q, g) : 0;
    return MIN(verdict, SEES_NONE);
}

unsigned query_sees(const struct query *q, const struct event_group *g,
                    const struct withdrawals *among, struct withdrawals *ret_open)
{
    const struct withdrawn *list = query_withdrawn(q);
    const uint32_t n = among != NULL ? among->n : withdrawn_count(list);
    unsigned verdict = query_names(q, g) | sees_records(q, g);

    assert(g->first <= g->last && (among == NULL || among != ret_open));
    if (ret_open != NULL)
        ret_open->n = 0;
    for (uint32_t i = 0; verdict < SEES_NONE && i < n; i++) {
        const uint16_t place = among != NULL ? among->at[i] : (uint16_t)i;
        const unsigned beside = sees_beside(q, g, &list->at[place]);

        verdict |= beside;
        if (beside == SEES_BY_WITHDRAWAL && ret_open != NULL)
            ret_open->at[ret_open->n++] = place;
    }
    return MIN(verdict, SEES_NONE);
}
