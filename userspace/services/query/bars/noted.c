/*
 * noted.c - see noted.h.
 */
#include "query/bars/noted.h"

#include <errno.h>
#include <xxhash.h>

#include "base/protobuf/wire_copy.h"
#include "proto/event.pb.h"
#include "query/bars/amendments.h"
#include "query/bars/daily_numbers.h"

#define VALUES_BYTES (4 * 11 + 2 + NAMES_BYTES_MAX) /* four numbers and a text */

static struct wire trade_text(const struct index_fields *f, uint32_t field, size_t bytes_max)
{
    return at_most(wire_find(wire_init(f->detail, f->detail_bytes), field), bytes_max);
}

struct key noted_key(const struct index_fields *f)
{
    return (struct key){ .symbol = wire_init(f->symbol, f->symbol_bytes),
                         .id =
                             trade_text(f, sluice_v1_Trade_trade_id_tag, EVENT_TRADE_ID_BYTES_MAX),
                         .source = wire_init(f->source, f->source_bytes),
                         .venue = trade_text(f, sluice_v1_Trade_venue_tag, NAMES_BYTES_MAX) };
}

struct moment noted_moment(const struct event_out *event, const struct index_fields *f,
                           enum rank rank)
{
    return (struct moment){ .ns = event->time_ns,
                            .sequence = f->number[sluice_v1_Trade_sequence_tag],
                            .index = event->index,
                            .slot = (uint16_t)event->slot,
                            .rank = (uint16_t)rank };
}

/* Writes the fields that a correction gives its trade. The table's digests depend on the bytes. */
static struct wire put_values(uint8_t ret[VALUES_BYTES], const struct index_fields *f)
{
    const struct wire conditions = trade_text(f, sluice_v1_Trade_conditions_tag, NAMES_BYTES_MAX);
    uint8_t *to = ret;

    for (unsigned field = sluice_v1_Trade_price_tag; field <= sluice_v1_Trade_size_scale_tag;
         field++)
        to = wire_put_number(to, field, f->number[field]);
    to = wire_copy_bytes(to, sluice_v1_Trade_conditions_tag, conditions.at, wire_left(&conditions));
    return (struct wire){ ret, to };
}

static int note_event(struct buffer *note, const struct event_out *event)
{
    struct noted *a = buffer_room(note, sizeof *a + VALUES_BYTES + event->event_bytes + 8);
    uint8_t values[VALUES_BYTES];
    struct index_fields f;

    if (a == NULL)
        return -ENOMEM;
    index_fields_of(&f, event);
    assert(f.amends);
    const struct key own = noted_key(&f);
    const bool cancels = (f.texts & 1u << sluice_v1_Trade_cancels_tag) != 0;
    const uint32_t naming = cancels ? sluice_v1_Trade_cancels_tag : sluice_v1_Trade_corrects_tag;
    struct wire text[TEXTS] = { [SYMBOL] = own.symbol,
                                [NAMED_ID] = trade_text(&f, naming, EVENT_TRADE_ID_BYTES_MAX),
                                [SOURCE] = own.source,
                                [VENUE] = own.venue };

    if (!cancels) {
        text[OWN_ID] = own.id;
        text[VALUES] = put_values(values, &f);
        text[EXTRA] =
            wire_find(wire_init(event->event, event->event_bytes), sluice_v1_Event_extra_tag);
    }
    a->at = noted_moment(event, &f, cancels ? RANK_CANCEL : RANK_CORRECTION);
    a->trade_ns_min = MAX(daily_numbers_begin_ns(event, DAILY_CANCEL),
                          event->time_ns - MIN(event->time_ns, AMENDMENTS_WINDOW_NS));
    for (size_t i = 0, end = 0; i < TEXTS; i++) {
        if (wire_left(&text[i]) > 0)
            memcpy(a->text + end, text[i].at, wire_left(&text[i]));
        end += wire_left(&text[i]);
        if (end > UINT16_MAX)
            return -EMSGSIZE;
        a->end[i] = (uint16_t)end;
    }
    note->bytes += noted_bytes(a);
    return 0;
}

static int note_scan(void *note, struct scan *s)
{
    struct event_out event;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < s->rows; i++)
        e = scan_event(s, &s->row[i], &event) ?: note_event(note, &event);
    return e;
}

static int make_note(struct run *r, struct part *segment, struct buffer *ret)
{
    const struct query *asked = r->query;
    struct query always = *asked;
    const struct scan_wish wish = { .query = &always,
                                    .to_ns = UINT64_MAX,
                                    .fields = EVENT_ALL_FIELDS,
                                    .order = SCAN_OLDEST_FIRST, /* as the search visits them */
                                    .needs_places = true };

    always.from_ns = wish.from_ns;
    always.to_ns = wish.to_ns;
    always.hole = NULL; /* a note must be complete */
    r->query = &always;
    const int e = scans_visit_part(r, segment, &wish, note_scan, ret);

    r->query = asked;
    return e;
}

struct counted {
    struct opened segment;
    const struct query *query;
};

/* Do the counts by minute show an amendment in the query's range? Returns 1, 0 or an error. */
static int row_has_any(void *arg, uint32_t row, const struct index_symbol *symbol)
{
    const struct counted *c = arg;
    struct opened_counts counts;

    opened_counts_open(&counts, &c->segment, row, c->query->from_ns, c->query->to_ns);
    return opened_counts_next(&counts) ? 1 : counts.error;
}

int noted_get(struct run *r, struct part *segment, bool may_read, bool *may_hide_trades,
              struct unpacked **ret)
{
    const struct query *q = r->query;
    const struct expiry *x = q->expiry;
    struct counted c = { .query = q };
    int e = opened_init(&c.segment, r, segment);
    const bool has_expired = x != NULL && (e != 0 || c.segment.has_expired);
    const uint64_t inputs[] = { MAX(q->first, segment->first), MIN(q->last, segment->next),
                                has_expired ? x->first : 0,
                                has_expired ? x->since_ns[sluice_v1_EventType_TRADE] : 0,
                                withdrawn_digest(query_withdrawn(q)) };

    if (e == 0 && opened_wants_any(&c.segment))
        e = opened_error(&c.segment, r, query_rows(q, c.segment.index, row_has_any, &c));
    *may_hide_trades |= e == 1 && !index_has_traits(c.segment.index);
    opened_fini(&c.segment);
    *ret = NULL;
    if (e != 1 && e != -ENODATA)
        return e;
    if (!may_read)
        return 1;
    return search_note(r, segment, UNPACKED_AMENDMENTS, XXH3_64bits(inputs, sizeof inputs),
                       make_note, ret);
}
