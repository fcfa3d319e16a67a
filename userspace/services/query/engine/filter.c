/*
 * filter.c - compares single events with the names and the pattern of a request; see filter.h.
 */
#include "query/engine/filter.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/protobuf/event_vectors.h"
#include "pattern/pattern.h"
#include "proto/event.pb.h"
#include "query/engine/symbols.h"
#include "query/engine/visibility.h"
#include "query/index/format/fields.h"
#include "schema/schemas.h"

void filter_init(struct filter *f, const struct query *q)
{
    f->query = q;
    f->hashes = query_has_watch_list(q) ? 0 : q->symbols;
    for (unsigned i = 0; i < f->hashes; i++)
        f->symbol_hash[i] = hash_symbol(q->symbol[i].text, strlen(q->symbol[i].text));
}

/* The descriptor alone excludes most events. Expiry and withdrawals are the follower's, which has
 * to tell its reader about them. */
bool filter_wants(const struct filter *f, const struct block_view *view, uint32_t slot)
{
    const struct block_desc *d = &view->desc[slot];
    struct event_group g = { .time_min = d->timestamp_ns,
                             .time_max = d->timestamp_ns,
                             .type = d->type };
    bool may_be = f->hashes == 0;
    struct event_names n;

    for (unsigned i = 0; i < f->hashes; i++)
        may_be |= d->symbol_hash == f->symbol_hash[i];
    const unsigned verdict = may_be ? query_names(f->query, &g) : SEES_NONE;

    if (verdict == SEES_ALL || verdict == SEES_NONE)
        return verdict == SEES_ALL;
    if (event_names_find(&n, view->payload + d->offset, d->bytes) < 0)
        return false;
    g.source = wire_init(n.source_bytes > 0 ? n.source : view->payload, n.source_bytes);
    g.symbol = wire_init(n.symbol_bytes > 0 ? n.symbol : view->payload, n.symbol_bytes);
    return query_names(f->query, &g) == SEES_ALL;
}

int matcher_init(struct matcher *m, const char *text, char error[MATCHER_ERROR_BYTES])
{
    struct text_fault fault = { 0 };
    int e = 0;

    if (text[0] == '\0' && m->other_types == 0)
        return 0;
    if (text[0] != '\0')
        e = pattern_compile(&m->pattern, text, strlen(text), PATTERN_OF_EVENTS, &fault);
    if (e == -EINVAL)
        snprintf(error, MATCHER_ERROR_BYTES, "the pattern, line %u, column %u: %.400s", fault.line,
                 fault.column, fault.sentence);
    if (e < 0)
        return e;
    m->reads_bodies = m->pattern != NULL && (pattern_fields(m->pattern) & EVENT_BODY_FIELDS) != 0;
    m->view = malloc(sizeof *m->view);
    return m->view != NULL ? 0 : -ENOMEM;
}

void matcher_add_other_type(struct matcher *m, const char *name)
{
    assert(m->other_types < QUERY_NAMES_MAX && m->view == NULL);
    snprintf(m->other_type[m->other_types++], sizeof m->other_type[0], "%s", name);
}

void matcher_fini(struct matcher *m)
{
    pattern_free(m->pattern);
    free(m->view);
}

bool matcher_asks_for_risk(const struct matcher *m)
{
    return m->pattern != NULL && pattern_asks_for(m->pattern, "risk");
}

int matcher_check(struct matcher *m)
{
    const struct schemas *now = m->reads_bodies ? schemas_now() : NULL;

    if (now == m->schemas)
        return 0;
    const int e = pattern_check_again(m->pattern, now, &(struct text_fault){ 0 });

    if (e == 0)
        m->schemas = now;
    return e == -EINVAL ? PATTERN_OUTDATED : e;
}

static bool wants_type(const struct matcher *m)
{
    const struct event_extra *x;

    if (m->other_types == 0 ||
        m->view->top[sluice_v1_Event_type_tag].number != sluice_v1_EventType_OTHER)
        return true;
    x = event_view_extra(m->view);
    for (unsigned i = 0; i < m->other_types; i++) {
        if (fields_text_is(wire_init(x->type, x->type_bytes), m->other_type[i]))
            return true;
    }
    return false;
}

int matcher_matches(void *matcher, const struct event_out *event)
{
    struct matcher *m = matcher;
    int e;

    if (m->view == NULL)
        return 1;
    e = event_view_init(m->view, event->event, event->event_bytes, event->enrichment,
                        event->enrichment_bytes, m->type_name);
    if (e < 0 || !wants_type(m))
        return e;
    e = m->pattern != NULL ? pattern_match_event(m->pattern, m->view) : 1;
    m->has_misfits |= m->view->has_misfit;
    return matcher_check(m) ?: e;
}
