/*
 * amenders.c - see amenders.h: looks for a trade with an id, a day at a time, and notes the result.
 */
#include "query/bars/amenders.h"

#include "base/clock.h"
#include "base/protobuf/event_known.h"

#define DAY_NS (86400ull * NS_PER_S)

enum note { NOTE_SOURCE, NOTE_DAY, NOTE_AROUND };  /* the tag of a name */
enum finding { NOT_KNOWN, WITHOUT_IDS, WITH_IDS }; /* and its `uses` */

void amenders_fini(struct amenders *a) { names_fini(&a->notes); }

static int on_trade(void *arg, const struct event_out *event)
{
    const uint32_t id = 1u << sluice_v1_Trade_trade_id_tag;
    struct event_out *found = arg;
    struct index_fields f;

    index_fields_read(&f, event->event, event->event_bytes);
    if (f.has_trade && (f.texts & (id | EVENT_AMENDMENT_BITS)) == id)
        *found = *event;
    return found->index != 0;
}

static int read_day(struct amenders *a, const struct index_fields *f, uint64_t day)
{
    struct query q = *a->query;
    struct query_result result;
    struct event_out found = { 0 };
    int e;

    q.symbols = q.sources = q.types = 1;
    *(char *)mempcpy(q.symbol[0].text, f->symbol, f->symbol_bytes) = '\0';
    *(char *)mempcpy(q.source[0].text, f->source, f->source_bytes) = '\0';
    q.type[0] = sluice_v1_EventType_TRADE;
    q.from_ns = day * DAY_NS;
    q.to_ns = q.from_ns + DAY_NS;
    q.first = q.events_read_max = 0;
    q.match = NULL;
    q.needed_at = NULL;
    q.amendments = AMENDMENTS_NONE;
    e = query_events(a->parts, &q, false, 0, (struct query_place){ 0 }, on_trade, &found, &result);
    a->is_late |= result.late;
    if (found.index != 0 && found.index < (a->index_min ?: UINT64_MAX)) {
        a->index_min = found.index;
        a->record_ns_min = found.record_ns;
    }
    return e < 0 ? e : found.index != 0;
}

/* Finds the note about the event's source and symbol on that day. */
static int64_t note_of(struct amenders *a, const struct index_fields *f, enum note note,
                       uint64_t day)
{
    const int64_t source = names_get(&a->notes, NOTE_SOURCE, f->source, f->source_bytes);
    uint8_t key[NAMES_BYTES_MAX];

    _Static_assert(sizeof source + sizeof day + INDEX_SYMBOL_BYTES <= sizeof key, "it fits");
    memcpy(mempcpy(mempcpy(key, &source, sizeof source), &day, sizeof day), f->symbol,
           f->symbol_bytes);
    return source < 0
               ? source
               : names_get(&a->notes, note, key, sizeof source + sizeof day + f->symbol_bytes);
}

/* Has that day, or the time around it, a trade with an id? Returns 1, 0 or an error. */
static int has_ids(struct amenders *a, const struct index_fields *f, enum note note, uint64_t day)
{
    const int64_t number = note_of(a, f, note, day);
    int e = 0;

    if (number < 0)
        return (int)number;
    if (a->notes.at[number].uses != NOT_KNOWN)
        return a->notes.at[number].uses == WITH_IDS;
    if (note == NOTE_DAY && day < UINT64_MAX / DAY_NS)
        e = read_day(a, f, day);
    for (uint64_t apart = 0; note == NOTE_AROUND && e == 0 && apart <= AMENDERS_DAYS; apart++)
        e = has_ids(a, f, NOTE_DAY, day - apart) ?: has_ids(a, f, NOTE_DAY, day + apart);
    if (e >= 0)
        a->notes.at[number].uses = e == 1 ? WITH_IDS : WITHOUT_IDS;
    return e;
}

int amenders_read(struct amenders *a, const struct event_out *event, struct index_fields *ret)
{
    int e;

    index_fields_of(ret, event);
    if (!ret->amends || !ret->may_be_trade || event->arrival == DESC_MAPPED)
        return 0;
    e = has_ids(a, ret, NOTE_AROUND, event->time_ns / DAY_NS);
    index_fields_decide(ret, e == 0);
    return e < 0 ? e : 0;
}
