/*
 * refused.c - finds the sender of what was refused and the member at fault, and tells the operator.
 */
#include "ingest/transport/refused.h"

#include <stdio.h>

#include "base/text.h"
#include "ingest/stages/admission.h"
#include "ingest/transport/connection.h"

/* The words around a text that may be empty. */
#define AROUND(before, text, after)                                                                \
    (text)[0] != '\0' ? (before) : "", (text), (text)[0] != '\0' ? (after) : ""

void refused_note(struct worker *w, const struct refusal *r)
{
    const sluice_v1_Refusal *row = refusals_add(w->refusals, r, w->now_ns, w->now_unix_ns);

    if (row != NULL)
        report_warn("request_refused", "%s%s%s%s over %s%s%s%s: %s%s%s%s%s%s%s (%ju so far)",
                    row->address, AROUND(" (", row->identity, ")"), row->transport,
                    AROUND(", source '", row->source, "'"), row->reason,
                    AROUND(", member '", row->member, "'"), AROUND(": ", row->message, ""),
                    (uintmax_t)row->count);
}

void refused_on(struct worker *w, const struct connection *c, struct refusal r)
{
    r.transport = c->http ? "http" : "tcp";
    r.identity = c->who.name;
    r.ip = c->ip;
    if (c->tls != NULL && tls_inner_from(c->tls) != NULL)
        r.ip = *tls_inner_from(c->tls);
    else if (IN6_IS_ADDR_UNSPECIFIED(&r.ip))
        (void)endpoint_peer(c->fd, &r.ip);
    refused_note(w, &r);
}

void refused_from(struct worker *w, const struct origin *from, struct refusal r)
{
    if (from->connection != NULL) {
        refused_on(w, from->connection, r);
        return;
    }
    r.transport = "udp";
    r.ip = from->ip;
    refused_note(w, &r);
}

static const char *detail_name(const struct event *ev)
{
    return ev->detail == sluice_v1_Event_trade_tag       ? "trade"
           : ev->detail == sluice_v1_Event_quote_tag     ? "quote"
           : ev->detail == sluice_v1_Event_orderbook_tag ? "orderbook"
           : ev->detail == sluice_v1_Event_bar_tag       ? "bar"
                                                         : NULL;
}

static const char *member_of(const struct event *ev)
{
    switch (ev->reason) {
    case REASON(TYPE_UNKNOWN):
    case REASON(TYPE_NOT_ADMITTED):
    case REASON(TYPE_DETAIL_MISMATCH):
        return "type";
    case REASON(SOURCE_MISSING):
    case REASON(SOURCE_NOT_PERMITTED):
        return "source";
    case REASON(TIMESTAMP_MISSING):
    case REASON(TIMESTAMP_PAST):
    case REASON(TIMESTAMP_FUTURE):
        return "timestamp";
    case REASON(ENRICHMENT_PRESENT):
        return "enrichment";
    case REASON(EXTRA_INVALID):
        return "extra";
    case REASON(BODY_INVALID):
        return "body";
    case REASON(VALUE_OUT_OF_RANGE):
        return ev->traceparent.bytes % TEXT_TRACEPARENT_BYTES != 0 ? "traceparent"
                                                                   : detail_name(ev);
    default:
        return NULL;
    }
}

uint32_t refused_bytes_max(const struct worker *w)
{
    const uint32_t setting = w->stages.admission->settings.event_bytes_max;

    return setting < EVENT_BYTES_MAX ? setting : EVENT_BYTES_MAX;
}

void refused_event(struct worker *w, const struct origin *from, const struct event *ev)
{
    const uint32_t bytes_max = event_bytes_allowed(&w->stages.admission->settings, ev);
    char message[BODY_SENTENCE_BYTES] = "";

    if (ev->reason == REASON(DECODE_BOUNDS) && event_has_long_body(ev))
        snprintf(message, sizeof message, EVENT_LONG_BODY, BODY_BYTES_LIMIT);
    else if (ev->reason == REASON(DECODE_BOUNDS) && ev->raw.bytes > bytes_max)
        snprintf(message, sizeof message, "the event " REFUSED_TOO_LONG, ev->raw.bytes, bytes_max);
    if (ev->reason == REASON(BODY_INVALID))
        body_sentence(message, ev->custom.check.fault, ev->custom.check.field);
    if (ev->reason == REASON(NOT_LEADER))
        snprintf(message, sizeof message, REFUSED_TYPES_OLD);
    if (ev->reason == REASON(TYPE_UNKNOWN) && ev->type >= SETTINGS_CUSTOM_MIN)
        snprintf(message, sizeof message,
                 "type %u has no name: `sluice schema set` or `sluice config set` gives it one",
                 ev->type);
    if (ev->reason == REASON(SAMPLED_OUT)) /* the operator wants that, and no sender is at fault */
        return;
    refused_from(w, from,
                 (struct refusal){ .reason = reason_name(ev->reason),
                                   .member = member_of(ev),
                                   .message = message,
                                   .source = ev->source.data,
                                   .source_bytes = ev->source.bytes,
                                   .id = ev->id.data,
                                   .id_bytes = ev->id.bytes,
                                   .data = ev->raw.data,
                                   .bytes = ev->raw.bytes });
}
