/*
 * validate.c - second stage: checks whether the decoded event is valid and wanted.
 *
 * Rules, and why:
 *   type         built in or named by the settings, and admitted by them.
 *   detail       The built-in types carry theirs; a user's type carries Custom or nothing.
 *   extra        as event.proto says, and only when all members of the cluster know it. With the
 *                producer's whole object, the detail may be missing, and the type may be OTHER.
 *                Data that was not meant as an Extra is the producer's own, and is ignored.
 *   source       1..64 bytes: with the id it is the event's identity.
 *   strings      UTF-8, or libraries refuse the whole event when it is read back; without NUL, or
 *                two sources would look like one to programs in C.
 *   timestamp    there, and within skew.past_ms and skew.future_ms of its arrival: a clock that is
 *                wrong by a day must be noticed at once, and not in later queries.
 *   traceparent  25 bytes or absent.
 *   scales       0..18: 10^18 is the largest power of ten in 64 bits.
 *   prices       any but INT64_MIN, which cannot be negated. Negative ones are real (oil futures in
 *                April 2020, spreads), and so is zero.
 *   sizes        at most INT64_MAX, so that readers may compute with signed numbers. Zero is real:
 *                an empty side of a quote, a level to be removed, an index print.
 *   aggressor    one that we know.
 *   order book a snapshot's levels are strictly ordered, best first, and each has a size. Other
 *                books are sets of changes, in any order. Crossed books are real.
 *   trade        cancels another one, or corrects one, or neither. With a price or a size, texts in
 *                both fields are the producer's own.
 *   bar          has a length, and its high is not below its low. Open and close may lie outside:
 *                vendors take them from auctions and settlements.
 *   custom       its body fits the schema of its type, if there is one (schema/body.h).
 *                A node that may lack a change of it refuses nothing for good.
 *                An operator's replay is exempt, because a stored event must not be dropped.
 *   enrichment   absent, because only Sluice sets it.
 *   bytes        at most event.bytes_max; a deep order book may have more.
 *   upgrade      nothing in it that a member of the cluster may not know.
 *   sender       one that may write this source, within its rate: auth.identities_file.
 *
 * Thread:  the worker of the struct stages.
 * Memory:  none.
 * Counts:  refused events, by event_refuse().
 */
#include <assert.h>

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/protobuf/event_bounds.h"
#include "base/protobuf/event_extra.h"
#include "base/protobuf/short_text.h"
#include "base/utf8.h"
#include "ingest/stages/admission.h"
#include "ingest/stages/limits.h"
#include "ingest/stages/stages.h"
#include "net/auth/identities.h"
#include "schema/schemas.h"

#define SCALE_MAX   18u
#define TRACE_BYTES 25u

static bool price_valid(int64_t price) { return price != INT64_MIN; }
static bool size_valid(uint64_t size) { return size <= INT64_MAX; }

static bool trade_valid(const sluice_v1_Trade *t)
{
    return t->price_scale <= SCALE_MAX && t->size_scale <= SCALE_MAX && price_valid(t->price) &&
           size_valid(t->size) && t->aggressor <= sluice_v1_Side_SELL &&
           (t->cancels[0] == 0 || t->corrects[0] == 0 || t->price != 0 || t->size != 0);
}

static bool quote_valid(const sluice_v1_Quote *q)
{
    return q->price_scale <= SCALE_MAX && q->size_scale <= SCALE_MAX && price_valid(q->bid_price) &&
           price_valid(q->ask_price) && size_valid(q->bid_size) && size_valid(q->ask_size);
}

/* falling: the best price is the highest one, as on the bid side. */
static bool levels_valid(const sluice_v1_Level *level, size_t n, bool snapshot, bool falling)
{
    for (size_t i = 0; i < n; i++) {
        if (!price_valid(level[i].price) || !size_valid(level[i].size))
            return false;
        if (!snapshot)
            continue;
        if (level[i].size == 0)
            return false;
        if (i > 0 &&
            (falling ? level[i].price >= level[i - 1].price : level[i].price <= level[i - 1].price))
            return false;
    }
    return true;
}

static bool orderbook_valid(const sluice_v1_OrderBook *b)
{
    return b->price_scale <= SCALE_MAX && b->size_scale <= SCALE_MAX &&
           levels_valid(b->bids, b->bids_count, b->is_snapshot, true) &&
           levels_valid(b->asks, b->asks_count, b->is_snapshot, false);
}

__attribute__((noinline)) static bool bar_valid(const sluice_v1_Bar *b)
{
    return b->price_scale <= SCALE_MAX && b->size_scale <= SCALE_MAX && price_valid(b->open) &&
           price_valid(b->low) && price_valid(b->close) && price_valid(b->vwap) &&
           b->high >= b->low && size_valid(b->volume) && size_valid(b->trades) &&
           b->length_ns > 0 && size_valid(b->length_ns);
}

#define SHALLOW_LEVELS_MAX 50u

static bool is_deep_book(const struct event *ev)
{
    return ev->detail == sluice_v1_Event_orderbook_tag &&
           (ev->orderbook.bids_count > SHALLOW_LEVELS_MAX ||
            ev->orderbook.asks_count > SHALLOW_LEVELS_MAX);
}

/* An operator who has lowered the limit wants no large events at all. */
uint32_t event_bytes_allowed(const struct settings *c, const struct event *ev)
{
    if (c->event_bytes_max > EVENT_BYTES_MAX ||
        (c->event_bytes_max >= SETTINGS_EVENT_BYTES_DEFAULT && is_deep_book(ev)))
        return EVENT_BYTES_MAX;
    return c->event_bytes_max;
}

__attribute__((always_inline)) static inline bool slice_utf8(const struct slice *s)
{
    return short_text_valid(s->data, s->bytes);
}

/* decode has already checked the strings of the built-in details. */
static bool strings_valid(const struct event *ev)
{
    if (!slice_utf8(&ev->source) || !slice_utf8(&ev->symbol))
        return false;
    for (uint32_t i = 0; i < ev->attributes; i++) {
        if (!slice_utf8(&ev->attribute_key[i]) || !slice_utf8(&ev->attribute_value[i]))
            return false;
    }
    return ev->detail != sluice_v1_Event_custom_tag || slice_utf8(&ev->custom.schema);
}

static inline bool detail_matches(const struct event *ev)
{
    switch (ev->type) {
    case sluice_v1_EventType_TRADE:
        return ev->detail == sluice_v1_Event_trade_tag;
    case sluice_v1_EventType_QUOTE:
        return ev->detail == sluice_v1_Event_quote_tag;
    case sluice_v1_EventType_ORDERBOOK:
        return ev->detail == sluice_v1_Event_orderbook_tag;
    case sluice_v1_EventType_BAR:
        return ev->detail == sluice_v1_Event_bar_tag;
    case sluice_v1_EventType_OTHER:
        return false;
    default:
        return ev->detail == 0 || ev->detail == sluice_v1_Event_custom_tag;
    }
}

static inline unsigned detail_check(const struct event *ev)
{
    if (detail_matches(ev))
        return REASON(REASON_NONE);
    return ev->type == sluice_v1_EventType_OTHER ? REASON(TYPE_UNKNOWN)
                                                 : REASON(TYPE_DETAIL_MISMATCH);
}

/* Rules trust the envelope's source, so the sender needs the right to it, too. As for PutEvents,
 * its first 64 bytes count. */
static bool envelope_is_permitted(const struct stages *s, const struct event *ev,
                                  struct json_slice envelope)
{
    const struct json_slice given = json_member(envelope, "source", strlen("source"));
    char room[EVENT_BYTES_MAX], source[sizeof((sluice_v1_Event *)0)->source];
    struct value v;

    if (s->identities == NULL || given.at == NULL || *given.at != '"')
        return true;
    v = json_value(given, room);
    snprintf(source, sizeof source, "%.*s", (int)v.bytes, v.text);
    utf8_end_whole(source);
    return identities_permit(s->identities, ev->sender, source, strlen(source));
}

/* Takes the place of detail_check() for an event that has `extra`. */
__attribute__((noinline)) static unsigned extra_check(const struct stages *s,
                                                      const struct event *ev)
{
    struct event_extra x;

    if (s->extra_is_checked)
        return REASON(REASON_NONE);
    if (event_extra_read(&x, ev->extra.data, ev->extra.bytes) != NULL)
        return event_extra_is_meant(ev->extra.data, ev->extra.bytes) ? REASON(EXTRA_INVALID)
                                                                     : detail_check(ev);
    if (x.json.at == NULL && !x.timestamp_assigned)
        return detail_check(ev);
    if (x.type != NULL && ev->type != sluice_v1_EventType_OTHER)
        return REASON(EXTRA_INVALID);
    if (!detail_matches(ev) && !(x.is_whole && ev->detail == 0))
        return REASON(TYPE_DETAIL_MISMATCH);
    if (!envelope_is_permitted(s, ev, x.envelope))
        return REASON(SOURCE_NOT_PERMITTED);
    return REASON(REASON_NONE);
}

/* A mapping puts the members of a JSON message into `extra`, where no query for the schema's fields
 * would find them. So an event without Custom does not fit, either. */
__attribute__((noinline)) static bool body_valid(struct event *ev)
{
    const struct schema *schema = schemas_of_type(ev->type);

    if (schema == NULL)
        return true;
    if (ev->detail == 0) {
        ev->custom.check = (struct body_check){ .fault = BODY_MISSING, .field = schema->field };
        return false;
    }
    ev->custom.check = (struct body_check){ 0 };
    return body_check(&ev->custom.check, schema->field,
                      (struct body_cell){ ev->custom.body.bytes, ev->custom.body.data });
}

static bool detail_valid(struct event *ev)
{
    switch (ev->detail) {
    case sluice_v1_Event_trade_tag:
        return trade_valid(&ev->trade);
    case sluice_v1_Event_quote_tag:
        return quote_valid(&ev->quote);
    case sluice_v1_Event_orderbook_tag:
        return orderbook_valid(&ev->orderbook);
    case sluice_v1_Event_bar_tag:
        return bar_valid(&ev->bar);
    default:
        return body_valid(ev);
    }
}

static unsigned timestamp_check(const struct settings *c, const struct event *ev, uint64_t now_ns,
                                bool history)
{
    if (ev->timestamp_ns == 0)
        return REASON(TIMESTAMP_MISSING);
    /* Compares differences, which cannot overflow with any timestamp. */
    if (ev->timestamp_ns > now_ns)
        return ev->timestamp_ns - now_ns > c->skew_future_ms * NS_PER_MS ? REASON(TIMESTAMP_FUTURE)
                                                                         : REASON(REASON_NONE);
    if (history && ev->timestamp_ns >= HISTORY_BEGINS_NS)
        return REASON(REASON_NONE);
    return now_ns - ev->timestamp_ns > c->skew_past_ms * NS_PER_MS ? REASON(TIMESTAMP_PAST)
                                                                   : REASON(REASON_NONE);
}

/* The body does not fit this node's schema, but may fit a later one. The sender of a plain datagram
 * cannot be asked to retry, so its event is kept, and readers check the body. */
__attribute__((noinline)) static unsigned misfit_check(const struct stages *s,
                                                       const struct event *ev)
{
    if (event_types_are_current(s))
        return REASON(BODY_INVALID);
    if (ev->request != REQUEST_NONE)
        return REASON(NOT_LEADER);
    return timestamp_check(&s->admission->settings, ev, ev->receive_time_ns, s->history);
}

static unsigned event_check(const struct stages *s, struct event *ev)
{
    const struct settings *c = &s->admission->settings;

    if (ev->type == 0 || !c->known[ev->type])
        return REASON(TYPE_UNKNOWN);
    if (ev->raw.bytes > c->event_bytes_max && ev->raw.bytes > event_bytes_allowed(c, ev))
        return REASON(DECODE_BOUNDS);
    if (ev->enriched)
        return REASON(ENRICHMENT_PRESENT);
    if (ev->extra.bytes > 0) {
        unsigned reason = extra_check(s, ev);

        if (reason != REASON(REASON_NONE))
            return reason;
    } else if (!detail_matches(ev)) {
        return detail_check(ev);
    }
    if (ev->source.bytes == 0)
        return REASON(SOURCE_MISSING);
    if (!strings_valid(ev))
        return REASON(UTF8_INVALID);
    if (ev->traceparent.bytes != 0 && ev->traceparent.bytes != TRACE_BYTES)
        return REASON(VALUE_OUT_OF_RANGE);
    if (!detail_valid(ev) && !(s->copies && ev->type >= SETTINGS_CUSTOM_MIN))
        return ev->type >= SETTINGS_CUSTOM_MIN ? misfit_check(s, ev) : REASON(VALUE_OUT_OF_RANGE);
    return timestamp_check(c, ev, ev->receive_time_ns, s->history);
}

/* May whoever sends this event write its source, and so fast? */
static unsigned sender_check(const struct stages *s, const struct event *ev)
{
    if (s->identities == NULL)
        return REASON(REASON_NONE);
    if (!identities_permit(s->identities, ev->sender, ev->source.data, ev->source.bytes))
        return REASON(SOURCE_NOT_PERMITTED);
    return ev->too_fast ? REASON(SENDER_RATE_LIMITED) : REASON(REASON_NONE);
}

__attribute__((always_inline)) static inline unsigned
policy_reason(const struct stages *s, unsigned which, const struct event *ev)
{
    const struct policy_type *t = &s->admission->policy[which].type[ev->type];

    if (t->action == POLICY_RATE && backlog_has(s, ev->receive_time_ns))
        return backlog_type_takes(s, which, ev->type, true, ev->receive_time_ns)
                   ? REASON(REASON_NONE)
                   : REASON(RATE_LIMITED);
    switch (policy_event(t, &s->limits->cells->at[which][ev->type])) {
    case REASON_TYPE_DROPPED:
    case REASON_TYPE_UNKNOWN:
        return REASON(TYPE_NOT_ADMITTED);
    case REASON_SAMPLED_OUT:
        return REASON(SAMPLED_OUT);
    case REASON_TYPE_RATE:
        return REASON(RATE_LIMITED);
    default:
        return REASON(REASON_NONE);
    }
}

/* Takes the place of policy_reason() if the rates have decided about the request as a whole. */
__attribute__((noinline)) static unsigned whole_request_reason(const struct stages *s,
                                                               const struct event *ev)
{
    const struct policy_type *t = &s->admission->policy[POLICY_ACTIVE].type[ev->type];

    if (s->rates == RATES_REFUSE_ALL)
        return REASON(RATE_LIMITED);
    if (t->action != POLICY_RATE)
        return policy_reason(s, POLICY_ACTIVE, ev);
    limits_type_charge(t, &s->limits->cells->at[POLICY_ACTIVE][ev->type], policy_now_ns());
    return REASON(REASON_NONE);
}

/* The sender of a plain datagram hears of no refusal. So `region.unreachable fail`, which only
 * replaces a wait for a receipt, spares its events, and a node that is cut off keeps them. */
unsigned event_check_cluster(struct stages *s, const struct event *ev)
{
    const struct settings *c = &s->admission->settings;

    if (s->is_cut_off && ev->request == REQUEST_NONE) {
        s->is_held |= c->ingest_paused;
        return REASON(REASON_NONE);
    }
    if (c->ingest_paused)
        return REASON(PAUSED);
    if (s->region_stops || (s->region_fails && ev->request != REQUEST_NONE &&
                            (s->region_wanted || c->durability[ev->type] == SETTINGS_REGION)))
        return REASON(REGION_UNREACHABLE);
    return REASON(REASON_NONE);
}

/* Comes last, so that `refused` counts only events that would have been taken otherwise. For events
 * that came alone in a datagram, the policy was already applied to that. */
static unsigned policy_check(struct stages *s, const struct event *ev)
{
    unsigned reason, shadow;

    if (ev->decided)
        return REASON(REASON_NONE);
    if (s->book_refusal != REASON(REASON_NONE) && ev->type == sluice_v1_EventType_ORDERBOOK)
        return s->book_refusal;
    reason = s->rates == RATES_DECIDE_EACH ? policy_reason(s, POLICY_ACTIVE, ev)
                                           : whole_request_reason(s, ev);
    if (reason == REASON(RATE_LIMITED))
        event_hold_books(s, ev, reason);
    if (s->admission->shadow) {
        shadow = policy_reason(s, POLICY_SHADOW, ev);
        if (reason == REASON(REASON_NONE))
            s->ledger->shadow_refused[shadow]++;
        else if (shadow == REASON(REASON_NONE))
            s->ledger->shadow_admitted++;
    }
    return reason;
}

size_t validate_run(struct stages *s, struct event *ev, size_t n)
{
    const bool may_refuse =
        s->admission->settings.ingest_paused || s->region_stops || s->region_fails;
    bool late = false;
    unsigned reason;
    size_t left = 0;

    assert(n <= EVENTS_RUN_MAX);
    for (size_t i = 0; i < n; i++) {
        if (ev[i].reason != REASON(REASON_NONE))
            continue;
        reason = stage_is_late(s, STAGE_VALIDATE, &late, i) ? REASON(STAGE_TIMEOUT)
                                                            : event_check(s, &ev[i]);
        if (reason == REASON(REASON_NONE))
            reason = sender_check(s, &ev[i]);
        if (reason == REASON(REASON_NONE))
            reason = policy_check(s, &ev[i]);
        if (reason == REASON(REASON_NONE) && may_refuse)
            reason = event_check_cluster(s, &ev[i]);
        if (reason != REASON(REASON_NONE))
            event_refuse(s, &ev[i], reason);
        else
            left++;
    }
    return left;
}
