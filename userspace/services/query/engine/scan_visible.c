/*
 * scan_visible.c - divides a stripe's events by type, source, symbol and row, until visibility.h
 * has a verdict for each.
 */
#include "query/engine/scan_visible.h"

#include <sys/param.h>

#include "proto/event.pb.h"
#include "query/index/format/fields.h"

static const struct withdrawals no_withdrawals;

void sight_begin(struct sight *v, struct scan *s)
{
    v->scan = s;
    v->query = *s->wish.query;
    v->query.from_ns = s->wish.from_ns;
    v->query.to_ns = s->wish.to_ns;
    v->query.last = MIN(v->query.last, s->part->next - 1);
    v->query.symbols = 0;
    v->group.type = BLOCK_TYPES;
}

static void narrow_to_records(struct event_group *g, const struct stripe *t, uint32_t first,
                              uint32_t last)
{
    g->first = t->first + first;
    g->last = t->first + last;
    g->first_ns = t->record[first].time_ns;
    g->last_ns = t->record[last].time_ns;
}

/* The first place of the first record up to which the query sees anything of the group. */
static uint32_t find_first_place(const struct sight *v)
{
    const struct stripe *t = v->scan->stripe;
    struct event_group g = v->group;
    uint32_t low = 0, high = t->records - 1;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;

        narrow_to_records(&g, t, 0, middle);
        if (query_sees(&v->query, &g, &no_withdrawals, NULL) == SEES_NONE)
            low = middle + 1;
        else
            high = middle;
    }
    return t->record[low].first_place;
}

bool sight_use_type(struct sight *v, uint8_t type)
{
    const struct stripe *t = v->scan->stripe;

    if (v->group.type == type)
        return v->verdict != SEES_NONE;
    v->group = (struct event_group){ .time_min = v->scan->part->time_min,
                                     .time_max = v->scan->part->time_max,
                                     .type = type,
                                     .amends = type == sluice_v1_EventType_TRADE ? AMENDS_SOMETIMES
                                                                                 : AMENDS_NEVER };
    narrow_to_records(&v->group, t, 0, t->records - 1);
    if ((v->verdict = query_sees(&v->query, &v->group, NULL, &v->of_type)) == SEES_NONE)
        return false;
    const uint64_t end = v->query.last - t->first + 1;

    v->first_place = (v->verdict & SEES_BY_RECORD) != 0 ? find_first_place(v) : 0;
    v->end_place = end < t->records ? t->record[end].first_place : t->events;
    return true;
}

uint64_t sight_fields(const struct sight *v)
{
    const bool has_withdrawals = (v->verdict & SEES_BY_WITHDRAWAL) != 0;

    return (has_withdrawals || v->query.sources > 0 ? EVENT_TOP_BIT(sluice_v1_Event_source_tag)
                                                    : 0) |
           (has_withdrawals ? STRIPE_WITH_PLACES : 0);
}

/* Gives the group the source of a row, and says whether that amends. */
static int take_kind(const struct sight *v, const struct scan_row *row, struct event_group *g)
{
    struct scan *s = v->scan;
    struct index_fields f;

    g->amends = AMENDS_NEVER;
    if ((row->flags & ROW_IS_PLAIN) != 0) {
        const struct wire text = stripe_text(
            scan_column(s, row->chunk, SCAN_EVENT, sluice_v1_Event_source_tag), row->row);

        g->source = wire_left(&text) > 0 ? text : wire_init((const uint8_t *)"", 0);
        return 0;
    }
    const int bytes = stripe_restore_event(s->reader, row->chunk, row->row, row->symbol,
                                           EVENT_ALL_FIELDS, s->event.data);

    if (bytes < 0)
        return bytes;
    index_fields_read(&f, s->event.data, (size_t)bytes);
    index_fields_decide(
        &f, (stripe_value(&s->vector[row->chunk][STRIPE_FLAGS], row->row) & DESC_ARRIVAL) == 0);
    g->source = wire_init(f.source, f.source_bytes);
    if (f.amends && g->type == sluice_v1_EventType_TRADE)
        g->amends = AMENDS_ALWAYS;
    return 0;
}

static bool sees_row(const struct sight *v, struct event_group g, const struct scan_row *row)
{
    const struct stripe *t = v->scan->stripe;
    const uint32_t record = (uint32_t)(stripe_record_at(t, row->place) - t->record);

    narrow_to_records(&g, t, record, record);
    g.time_min = g.time_max = row->time_ns;
    return query_sees(&v->query, &g, &v->of_run, NULL) == SEES_ALL;
}

int sight_keep(struct sight *v, struct scan_row *row, uint32_t n, bool are_plain)
{
    const struct scan *s = v->scan;
    const bool has_withdrawals = (v->verdict & SEES_BY_WITHDRAWAL) != 0;
    struct event_group g = v->group;
    struct scan_row before = { 0 };
    unsigned verdict = v->verdict;
    int kept = 0, e;

    if (are_plain && (verdict & SEES_BY_KIND) != 0) {
        g.amends = AMENDS_NEVER;
        verdict = query_sees(&v->query, &g, &v->of_type, NULL);
    }
    if ((verdict & (SEES_BY_KIND | SEES_BY_WITHDRAWAL)) == 0)
        return verdict == SEES_NONE ? 0 : (int)n;
    const struct stripe_vector *source =
        sight_fields(v) != 0 ? scan_column(s, row->chunk, SCAN_EVENT, sluice_v1_Event_source_tag)
                             : &s->vector[row->chunk][STRIPE_ABSENT];

    for (uint32_t i = 0; i < n; i++) {
        const struct scan_row at = row[i];

        if ((before.flags & at.flags & ROW_IS_PLAIN) == 0 ||
            stripe_value(source, at.row) != stripe_value(source, before.row) ||
            (has_withdrawals && at.symbol != before.symbol)) {
            const struct stripe_symbol *symbol = &s->stripe->symbol[at.symbol];

            if ((e = take_kind(v, &at, &g)) < 0)
                return e;
            g.symbol = wire_init(symbol->text, symbol->bytes);
            verdict = query_sees(&v->query, &g, &v->of_type, &v->of_run);
        }
        row[kept] = before = at;
        kept += (verdict & SEES_BY_WITHDRAWAL) != 0 ? sees_row(v, g, &at) : verdict != SEES_NONE;
    }
    return kept;
}
