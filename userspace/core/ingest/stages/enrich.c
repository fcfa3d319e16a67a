/*
 * enrich.c - third stage: finds the session, assigns a missing id, and hashes the identity and the
 * content.
 *
 * Receive time, node and region are the block's, and become Event.enrichment when it is read.
 *
 * Thread:  the worker of the struct stages.
 * Memory:  none.
 * Counts:  only events that it refuses when its time is up.
 */
#include "ingest/stages/enrich.h"

#include <assert.h>
#include <string.h>

#include "base/crypto/event_keys.h"
#include "base/protobuf/call_rows.h"
#include "ingest/stages/stages.h"

/* The session at the event's own time, by the calendar of its venue. Custom events have no known
 * venue, and a bar may span several sessions, so they have none. */
static uint8_t session_of(struct calendars *c, const struct event *ev)
{
    const char *venue;
    uint32_t i;

    switch (ev->detail) {
    case sluice_v1_Event_trade_tag:
        venue = ev->trade.venue;
        break;
    case sluice_v1_Event_quote_tag:
        venue = ev->quote.bid_venue[0] != 0 ? ev->quote.bid_venue : ev->quote.ask_venue;
        break;
    case sluice_v1_Event_orderbook_tag:
        venue = ev->orderbook.venue;
        break;
    default:
        return SESSION_NONE;
    }
    /* decode has put zeros after a short venue, and they do not change the answer. */
    i = calendar_of_venue(c->set, venue, venue[8] == 0 ? 8 : strlen(venue));
    assert(i < c->set->n);
    return (uint8_t)calendar_session_at(c->set->calendar[i], &c->cursor[i], ev->timestamp_ns);
}

/* An id is a random prefix and a counter that never goes back. The counter makes a worker's ids
 * different, and the prefix distinguishes workers and runs. Every copy of a feed's datagram or of
 * a tracked batch must get the same ids, so its hash and the event's position take their places. */
static void id_assign(struct stages *s, struct event *ev)
{
    const struct key128 *feed = s->feed_hash;
    uint64_t counter = __builtin_bswap64(feed != NULL ? feed->hi + ev->position : s->id_counter++);

    memcpy(ev->assigned_id, feed != NULL ? (const void *)&feed->lo : s->id_prefix,
           sizeof s->id_prefix);
    memcpy(ev->assigned_id + sizeof s->id_prefix, &counter, sizeof counter);
    static_assert(sizeof s->id_prefix + sizeof counter == ASSIGNED_ID_BYTES, "prefix, counter");
    static_assert(CALL_ID_BYTES == ASSIGNED_ID_BYTES);
    if (feed == NULL && s->call != NULL && s->call[ev->position].is_named)
        memcpy(ev->assigned_id, s->call[ev->position].id, CALL_ID_BYTES);
    ev->id = (struct slice){ ev->assigned_id, ASSIGNED_ID_BYTES };
    ev->id_assigned = true;
}

static void event_enrich(struct stages *s, struct event *ev)
{
    if (ev->id.bytes == 0)
        id_assign(s, ev);
    ev->session = session_of(s->calendars, ev);
    ev->content = hash_content(s->hash_key, ev->raw.data, ev->raw.bytes);
}

size_t enrich_run(struct stages *s, struct event *ev, size_t n)
{
    struct event_identity identity[EVENTS_RUN_MAX];
    bool late = false;
    size_t left = 0;

    assert(n <= EVENTS_RUN_MAX);
    for (size_t i = 0; i < n; i++) {
        if (ev[i].reason != REASON(REASON_NONE))
            continue;
        if (stage_is_late(s, STAGE_ENRICH, &late, i)) {
            event_refuse(s, &ev[i], REASON(STAGE_TIMEOUT));
            continue;
        }
        event_enrich(s, &ev[i]);
        identity[left++] =
            (struct event_identity){ ev[i].source.data, ev[i].id.data, ev[i].source.bytes,
                                     ev[i].id.bytes, &ev[i].key };
    }
    if (left > 0)
        event_keys(event_keys_best(), s->hash_key, identity, left);
    return left;
}
