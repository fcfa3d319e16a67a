/*
 * http_reply.c - see http_reply.h.
 *
 * The body is written first, behind room for the head, which needs its length.
 */
#include "ingest/protocol/http_reply.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "import/csv/csv_notice.h"
#include "net/frame.h"
#include "net/http/http_response.h"
#include "telemetry/ledger.h"

#define HEAD_BYTES    768u
#define RECEIPT_BYTES 864u /* of a receipt's JSON, without its events and notes */
#define ENTRY_BYTES   168u /* of an entry in `events`, without the event's own id */
/* These two include the entries' details, which together are shorter than their receipt. */

#define REPEATS_WARNING ",\"warnings\":[\"rows-repeated\"]"

/* --- text ----------------------------------------------------------------------------------- */

/* Of a literal, whose length the compiler knows. */
#define PUT(at, text) mempcpy((at), (text), sizeof(text) - 1)

#define PUT_MEMBER(at, name, value) text_uint64_put(PUT(at, name), (value))

/* As in docs/reference/events.md: text, or hex: and its bytes. */
static char *put_id(char *at, const uint8_t *id, size_t bytes)
{
    if (text_id_is_readable((const char *)id, bytes))
        return at + text_json_put(at, (const char *)id, bytes);
    at = PUT(at, "\"hex:");
    at += text_hex_put(at, id, bytes);
    return PUT(at, "\"");
}

/* --- an answer ------------------------------------------------------------------------------ */

/* Writes the head before the body. Returns the bytes of both. */
static size_t finish(char *body, char *end, unsigned status, const struct http_reply_head *more,
                     const char **ret_reply)
{
    char head[HEAD_BYTES];
    struct http_head h = http_head_begin(head, sizeof head, status, more->keep_alive);
    size_t n;

    http_head_put(&h, "Content-Type", "application/json");
    if (status == 401)
        http_head_put(&h, "WWW-Authenticate", "Bearer");
    if (status == 405)
        http_head_put(&h, "Allow", "POST");
    if (status == 429 || status == 503)
        http_head_put_number(&h, "Retry-After", HTTP_RETRY_AFTER_S);
    http_head_put_lines(&h, more->lines);
    http_head_length(&h, (uint64_t)(end - body));
    n = http_head_end(&h);
    assert(n > 0);
    memcpy(body - n, head, n);
    *ret_reply = body - n;
    return n + (size_t)(end - body);
}

static char *put_begin(char *at, const struct http_reply_head *head, bool success)
{
    if (!head->is_mapped)
        return PUT(at, "{");
    return success ? PUT(at, "{\"success\":true,") : PUT(at, "{\"success\":false,");
}

static char *put_error(char *at, const struct http_events *e)
{
    at = PUT(at, "\"error\":");
    at += text_json_put(at, e->error, strlen(e->error));
    if (e->event > 0) {
        at = PUT_MEMBER(at, ",\"event\":", e->event);
        at = PUT_MEMBER(at, ",\"line\":", e->line);
    }
    if (e->event > 0 && e->kind == FORM_FAULT_VALUE) {
        at = PUT(at, ",\"field\":");
        at += text_json_put(at, e->member, strlen(e->member));
    }
    return at;
}

size_t http_reply_error(char *to, size_t cap, const struct http_events *e,
                        const struct http_reply_head *head, const char **ret_reply)
{
    char *at = to + HEAD_BYTES;

    assert(cap >= HTTP_ERROR_BYTES_MAX);
    static_assert(HEAD_BYTES + 6 * sizeof e->error + 2 * sizeof e->member + 128 <=
                      HTTP_ERROR_BYTES_MAX,
                  "it fits: a member has no control characters");
    at = put_error(put_begin(at, head, false), e);
    at = PUT(at, "}\n");
    return finish(to + HEAD_BYTES, at, e->status, head, ret_reply);
}

/* --- receipts ------------------------------------------------------------------------------- */

/* Returns the source's number in the notes, or HTTP_SOURCES_MAX if they have no room for it. */
static uint8_t source_note(struct http_notes *notes, struct slice name)
{
    uint8_t i = 0;

    if (name.bytes == 0 || name.bytes > sizeof notes->source[0].name)
        return HTTP_SOURCES_MAX; /* the event will be refused */
    for (; i < notes->sources; i++) {
        if (notes->source[i].bytes == name.bytes &&
            memcmp(notes->source[i].name, name.data, name.bytes) == 0)
            return i;
    }
    if (i < HTTP_SOURCES_MAX) {
        notes->source[i].bytes = (uint8_t)name.bytes;
        memcpy(notes->source[i].name, name.data, name.bytes);
        notes->sources++;
    }
    return i;
}

static void kinds_note(struct http_notes *notes, const struct slice *events, uint32_t n)
{
    uint64_t last_ns = 0, times = 0;

    for (uint32_t i = 0; i < n; i++) {
        const struct call_row row = call_row_read(events[i].data, events[i].bytes);

        times += row.ns != last_ns;
        last_ns = row.ns;
        notes->kind[i] =
            (struct http_row_kind){ (uint8_t)row.type, row.has_trade_id, 1 + times % UINT8_MAX };
    }
}

uint32_t http_reply_prepare(const struct http_events *e, const struct slice *events,
                            uint8_t *ret_ids, struct http_notes *ret_notes)
{
    uint32_t bytes = HEAD_BYTES + RECEIPT_BYTES + e->n * ENTRY_BYTES;
    char *end = ret_notes->unreadable;

    assert(e->n <= BATCH_EVENTS_MAX);
    ret_notes->sources = 0;
    ret_notes->lacks_ids = false;
    /* A feed's trades all have trade ids or none, so the first event saves reading the others. */
    ret_notes->has_content_ids =
        e->has_content_ids && !call_row_read(events->data, events->bytes).has_trade_id;
    if (ret_notes->has_content_ids) {
        kinds_note(ret_notes, events, e->n);
        bytes += sizeof REPEATS_WARNING + HTTP_MESSAGE_BYTES;
    }
    for (uint32_t i = 0; i < e->n; i++) {
        struct http_event_names names = http_event_names(events[i]);

        ret_notes->lacks_ids |= names.id.bytes == 0;
        if (names.id.bytes > sizeof((sluice_v1_Event *)0)->id.bytes)
            names.id.bytes = 0; /* the event will be refused */
        *ret_ids++ = (uint8_t)names.id.bytes;
        if (names.id.bytes > 0)
            ret_ids = mempcpy(ret_ids, names.id.data, names.id.bytes);
        bytes += 2 * names.id.bytes;
        ret_notes->source_of[i] = source_note(ret_notes, names.source);
    }
    for (unsigned i = 0; i < ret_notes->sources; i++)
        bytes += 6u * ret_notes->source[i].bytes + 3; /* escaped, in quotes, and with a comma */
    bytes +=
        (uint32_t)csv_notice_json_put(ret_notes->warnings, sizeof ret_notes->warnings, e->notices);
    if (e->unreadable != NULL)
        end = PUT(put_error(PUT(end, ",\"firstUnreadable\":{"), e->unreadable), "}");
    *end = '\0';
    return bytes + (uint32_t)(end - ret_notes->unreadable);
}

/* May the same request succeed later? */
static bool is_temporary(unsigned reason)
{
    return reason == REASON(OVERLOADED) || reason == REASON(DISK_FULL) ||
           reason == REASON(STOPPING) || reason == REASON(STAGE_TIMEOUT) ||
           reason == REASON(NOT_LEADER) || reason == REASON(PAUSED) ||
           reason == REASON(ARCHIVE_UNREADABLE) || reason == REASON(TRADES_UNCHECKED);
}

unsigned http_reply_status(unsigned reason)
{
    switch (reason) {
    case REASON(RATE_LIMITED):
    case REASON(SENDER_RATE_LIMITED):
        return 429;
    case REASON(BATCH_TOO_LARGE):
        return 413;
    case REASON(REGION_UNREACHABLE):
        return 504;
    case REASON(ID_CONFLICT):
    case REASON(WITHDRAWN):
        return 409;
    case REASON(TYPE_NOT_ADMITTED):
    case REASON(SAMPLED_OUT):
    case REASON(SOURCE_NOT_PERMITTED):
        return 403;
    default:
        return is_temporary(reason) ? 503 : 400;
    }
}

/* 200 if all events are stored, and 422 if some are: no client repeats that request by itself,
 * which would store events without ids twice. Else the reason of the first event says it, unless it
 * helps to send the request again. */
static unsigned status_of(const struct receipt *r, uint32_t known_trades)
{
    struct receipt_exception e;
    unsigned status = 200;
    size_t at = 0;

    if (r->accepted + r->duplicates > 0)
        return r->refused > 0 ? 422 : 200;
    while (receipt_next_exception(r, &at, &e)) {
        if (is_temporary(e.reason))
            return 503;
        if (status == 200)
            status = http_reply_status(e.reason);
    }
    return known_trades > 0 && status != 200 && status <= 409 ? 422 : status;
}

/* A shipper reads only the status. It repeats a body after 429 and 5xx, so it gets one of those if
 * a repeat may store any event. 422 makes it report a body that had nothing but bad records. */
static unsigned shipper_status_of(const struct receipt *r, uint32_t known_trades)
{
    struct receipt_exception e;

    for (size_t at = 0; r->refused > 0 && receipt_next_exception(r, &at, &e);) {
        const unsigned status = http_reply_status(e.reason);

        if (status == 413 || status == 429 || status >= 500)
            return status;
    }
    return r->refused > 0 && r->accepted + r->duplicates + known_trades == 0 ? 422 : 200;
}

static char *put_durability(char *at, unsigned durability)
{
    switch (durability) {
    case sluice_v1_Durability_QUORUM:
        return PUT(at, ",\"durability\":\"quorum\"");
    case sluice_v1_Durability_REGION:
        return PUT(at, ",\"durability\":\"region\"");
    case sluice_v1_Durability_DEGRADED:
        return PUT(at, ",\"durability\":\"degraded\"");
    default:
        return at;
    }
}

static char *put_exception(char *at, const struct receipt_exception *e)
{
    if (e->reason == REASON(DUPLICATE)) {
        at = PUT(at, ",\"status\":\"duplicate\"");
    } else {
        at = PUT(at, ",\"status\":\"refused\",\"reason\":\"");
        at = PUT(stpcpy(at, reason_name(e->reason)), "\"");
    }
    if (e->detail_bytes > 0) {
        at = PUT(at, ",\"detail\":");
        at += text_json_put(at, e->detail, e->detail_bytes);
    }
    if (e->archived != 0)
        return PUT_MEMBER(at, ",\"archived\":", e->archived);
    if (e->first_index == 0)
        return at;
    at = PUT_MEMBER(at, ",\"firstIndex\":", e->first_index);
    return PUT_MEMBER(at, ",\"firstSlot\":", e->first_slot);
}

/* A request that is refused as a whole has one exception for all its events. */
static bool is_whole(const struct receipt *r)
{
    return r->exceptions == 1 && r->accepted == 0 && r->duplicates == 0;
}

/* A record of the log as EPOCH-INDEX. An answer repeats it, so it is written once and copied. */
struct record_name {
    char text[48];
    size_t bytes;
};

/* Copies all of the text, because a fixed size is faster. The answer's room allows for that. */
static char *put_record(char *at, const struct record_name *record)
{
    memcpy(at, record->text, sizeof record->text);
    return at + record->bytes;
}

static char *put_events(char *at, const struct http_ids *ids, const struct receipt *r,
                        const struct record_name *record)
{
    size_t at_exception = 0, at_assigned = 0;
    struct receipt_exception e = { .position = UINT32_MAX };
    struct receipt_assigned a = { .position = UINT32_MAX };
    uint32_t slot = r->first_slot;
    const uint8_t *id = ids->at;

    (void)receipt_next_exception(r, &at_exception, &e);
    (void)receipt_next_assigned(r, &at_assigned, &a);
    for (uint32_t n = 0, i = 0; n < ids->n; n++, id += 1 + id[0]) {
        const struct trade_verdict *v = ids->known != NULL ? &ids->known[n] : NULL;

        at = n == 0 ? PUT(at, "\n{\"id\":") : PUT(at, ",\n{\"id\":");
        if (id[0] > 0)
            at = put_id(at, id + 1, id[0]);
        else if (a.position == i)
            at = put_id(at, a.id, a.id_bytes);
        else
            at = PUT(at, "null");
        if (v != NULL && v->likeness == TRADE_SAME) {
            const struct receipt_exception same = { .first_index = v->index,
                                                    .first_slot = v->slot,
                                                    .reason = REASON(DUPLICATE) };

            at = PUT(put_exception(at, &same), "}");
            continue;
        }
        if (a.position == i && !receipt_next_assigned(r, &at_assigned, &a))
            a.position = UINT32_MAX;
        if (e.position == i || is_whole(r)) {
            at = put_exception(at, &e);
            if (!is_whole(r) && !receipt_next_exception(r, &at_exception, &e))
                e.position = UINT32_MAX;
        } else {
            at = put_record(PUT(at, ",\"status\":\"accepted\",\"ingestionId\":\""), record);
            at = PUT_MEMBER(at, "-", slot++);
            at = PUT(at, "\"");
        }
        at = PUT(at, "}");
        i++;
    }
    return at;
}

/* Returns a bit for the source of each accepted event, by its number in the notes. */
static unsigned accepted_sources(const struct http_ids *ids, const struct receipt *r)
{
    if (ids->notes->sources == 1)
        return 1;
    bool is_exception[BATCH_EVENTS_MAX] = { false };
    struct receipt_exception e;
    unsigned sources = 0;

    for (size_t at = 0; receipt_next_exception(r, &at, &e);) {
        assert(e.position < ids->n);
        is_exception[e.position] = true;
    }
    for (uint32_t n = 0, position = 0; n < ids->n; n++) {
        if (ids->known != NULL && ids->known[n].likeness == TRADE_SAME)
            continue;
        if (!is_exception[position])
            sources |= 1u << ids->notes->source_of[n];
        position++;
    }
    return sources;
}

/* Writes the arguments of `sluice withdraw add` for the accepted events, which are in one record.
 * A list of sources that would lack some is left out. */
static char *put_withdraw(char *at, const struct http_notes *notes,
                          const struct record_name *record, unsigned sources)
{
    assert(sources != 0);
    at = put_record(PUT(at, ",\"withdraw\":{\"first\":\""), record);
    at = put_record(PUT(at, "\",\"last\":\""), record);
    if (sources >> HTTP_SOURCES_MAX != 0)
        return PUT(at, "\"}");
    at = PUT(at, "\",\"sources\":[");
    for (const struct http_source *s = notes->source; sources != 0; s++, sources >>= 1) {
        if (sources & 1)
            at = PUT(at + text_json_put(at, s->name, s->bytes), ",");
    }
    return PUT(at - 1, "]}");
}

/* The id of the first event, if it has one. */
static char *put_event_id(char *at, const struct http_ids *ids, const struct receipt *r)
{
    struct receipt_assigned a;
    size_t at_assigned = 0;

    if (ids->n == 0)
        return at;
    if (ids->at[0] > 0)
        return PUT(put_id(PUT(at, "\"eventId\":"), ids->at + 1, ids->at[0]), ",");
    if (receipt_next_assigned(r, &at_assigned, &a) && a.position == 0)
        return PUT(put_id(PUT(at, "\"eventId\":"), a.id, a.id_bytes), ",");
    return at;
}

#define ARCHIVE_MESSAGE                                                                            \
    "the pack with the record in `archived` is frozen or lost: run sluice archive fetch"
#define WITHDRAWN_MESSAGE                                                                          \
    "events with these ids were withdrawn: a corrected body needs a new ?generation=N"
#define REPEATS_MESSAGE                                                                            \
    "the duplicates have no id: if they are new, post them alone with an unused ?generation=N"
static_assert(sizeof WITHDRAWN_MESSAGE <= HTTP_MESSAGE_BYTES &&
                  sizeof REPEATS_MESSAGE <= HTTP_MESSAGE_BYTES &&
                  sizeof ARCHIVE_MESSAGE <= HTTP_MESSAGE_BYTES,
              "a reply has room for it");

static const char *message_of(const struct http_ids *ids, const struct receipt *r)
{
    struct receipt_exception e;

    for (size_t at = 0;
         r->refused > 0 && ids->message == NULL && receipt_next_exception(r, &at, &e);) {
        if (e.archived != 0)
            return ARCHIVE_MESSAGE;
        if (e.reason == REASON(WITHDRAWN))
            return WITHDRAWN_MESSAGE;
    }
    return ids->message;
}

/* Counts the body's trades that were left out because the log has their twins. The receipt does not
 * include them. With is_degraded, it counts only those whose twin has the durability DEGRADED. */
static uint32_t known_count(const struct http_ids *ids, bool is_degraded)
{
    uint32_t n = 0;

    for (uint32_t i = 0; ids->known != NULL && i < ids->n; i++)
        n += ids->known[i].likeness == TRADE_SAME && ids->known[i].is_degraded >= is_degraded;
    return n;
}

static unsigned durability_of(const struct http_ids *ids, const struct receipt *r)
{
    if (known_count(ids, true) > 0)
        return sluice_v1_Durability_DEGRADED;
    if (r->accepted + r->duplicates > 0 || known_count(ids, false) == 0)
        return r->durability;
    return ids->wants_region ? sluice_v1_Durability_REGION : sluice_v1_Durability_QUORUM;
}

/* May the duplicates be new events that a mapping has given the ids of equal ones? Matched trades
 * are known for certain, and are missing from the receipt's positions. */
static bool has_doubtful_repeats(const struct http_ids *ids, const struct receipt *r)
{
    struct call_repeats repeats = { 0 };
    struct receipt_exception e;
    uint32_t next = 0;

    if (!ids->notes->has_content_ids || r->duplicates == 0 || known_count(ids, false) > 0)
        return false;
    for (size_t at = 0; receipt_next_exception(r, &at, &e);) {
        if (e.reason != REASON(DUPLICATE))
            continue;
        const struct http_row_kind k = ids->notes->kind[e.position];

        for (; next < e.position; next++)
            call_repeats_add_new(&repeats, ids->notes->kind[next].type);
        call_repeats_add(
            &repeats,
            &(struct call_row){ .ns = k.time, .type = k.type, .has_trade_id = k.has_trade_id });
        next = e.position + 1;
    }
    return call_repeats_are_doubtful(&repeats);
}

/* Writes what follows the opening brace. */
static char *put_receipt(char *at, const struct http_ids *ids, const struct receipt *r)
{
    const bool is_doubtful = has_doubtful_repeats(ids, r);
    const char *message = message_of(ids, r) ?: is_doubtful ? REPEATS_MESSAGE : NULL;
    struct record_name record = { 0 };
    const char *end = PUT_MEMBER(text_uint64_put(record.text, r->epoch), "-", r->index);

    record.bytes = (size_t)(end - record.text);
    at = PUT_MEMBER(at, "\"accepted\":", r->accepted);
    at = PUT_MEMBER(at, ",\"duplicates\":", r->duplicates + known_count(ids, false));
    at = PUT_MEMBER(at, ",\"refused\":", r->refused);
    if (message != NULL)
        at = PUT(stpcpy(PUT(at, ",\"message\":\""), message), "\"");
    at = put_durability(at, durability_of(ids, r));
    if (r->accepted + r->duplicates > 0)
        at = stpcpy(at, ids->notes->warnings);
    if (is_doubtful)
        at = ids->notes->warnings[0] != '\0' ? PUT(at - 1, ",\"rows-repeated\"]")
                                             : PUT(at, REPEATS_WARNING);
    if (ids->is_shipper)
        at = stpcpy(at, ids->notes->unreadable);
    if (r->accepted > 0)
        at = put_withdraw(at, ids->notes, &record, accepted_sources(ids, r));
    at = put_events(PUT(at, ",\"events\":["), ids, r, &record);
    return PUT(at, "]}\n");
}

size_t http_reply_receipt(char *to, size_t cap, const struct http_ids *ids, const uint8_t *receipt,
                          size_t receipt_bytes, const struct http_reply_head *head,
                          const char **ret_reply)
{
    struct receipt r, stored;
    struct frame f;
    unsigned status;
    char *at = to + HEAD_BYTES;
    int rc = frame_parse_server(&f, receipt, receipt_bytes, (uint32_t)receipt_bytes);

    assert(rc == 0 && f.kind == SERVER_RECEIPT);
    rc = frame_get_receipt(&r, f.body, f.body_bytes);
    assert(rc == 0 && cap >= HEAD_BYTES + RECEIPT_BYTES + ids->n * ENTRY_BYTES);
    status = ids->is_shipper ? shipper_status_of(&r, known_count(ids, false))
                             : status_of(&r, known_count(ids, false));
    /* The events are in the log, but the other region has not confirmed them. */
    if (r.stored != NULL && frame_get_receipt(&stored, r.stored, r.stored_bytes) == 0) {
        at = PUT(put_begin(at, head, false),
                 "\"error\":\"the other region has not confirmed these events in time: send "
                 "the request again, unless the cluster has only one region\",\"stored\":{");
        at = PUT(put_receipt(at, ids, &stored) - 1, "}\n");
    } else {
        at = put_begin(at, head, status == 200 && r.refused == 0);
        at = put_receipt(head->is_mapped ? put_event_id(at, ids, &r) : at, ids, &r);
    }
    assert(at <= to + cap);
    return finish(to + HEAD_BYTES, at, status, head, ret_reply);
}
