/*
 * http_reply.h - the answers of POST /ingest, as JSON.
 *
 * docs/send/http-send.md describes them.
 *
 * Thread:  any.
 * Memory:  none; an answer is written in one piece, with its head, to the caller's buffer.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_REPLY_H
#define SLUICE_INGEST_PROTOCOL_HTTP_REPLY_H

#include <stddef.h>
#include <stdint.h>

#include "base/protobuf/call_rows.h"
#include "ingest/core/core.h"
#include "ingest/protocol/http_events.h"
#include "net/trades/known_trades.h"

#define HTTP_ERROR_BYTES_MAX 4096u /* of an answer with an error */
#define HTTP_MESSAGE_BYTES   96u

struct http_reply_head {
    bool keep_alive;
    const char *lines; /* more headers, each with its CR LF */
    bool is_mapped;    /* the body was read by a mapping: the answer has success and eventId */
};

#define HTTP_SOURCES_MAX 8u /* that an answer names */

/* The sources of a request's events, its warnings and first unreadable record, kept for the answer.
 * All members are bytes, so the struct needs no alignment. */
struct http_notes {
    uint8_t sources;
    struct http_source {
        uint8_t bytes;
        char name[sizeof((sluice_v1_Event *)0)->source];
    } source[HTTP_SOURCES_MAX];
    uint8_t source_of[BATCH_EVENTS_MAX];   /* by event; HTTP_SOURCES_MAX: none of those */
    char unreadable[HTTP_ERROR_BYTES_MAX]; /* the member firstUnreadable as JSON, or "" */
    char warnings[192];                    /* the same for the member warnings */
    bool lacks_ids;                        /* some events have none */
    bool has_content_ids;                  /* and may lack trade ids; then `kind` is set */
    struct http_row_kind {
        uint8_t type, has_trade_id;
        uint8_t time; /* never 0; it differs from the last event's if their times differ */
    } kind[BATCH_EVENTS_MAX];
};

/* The events of a request, as its answer names them: for each a byte with the length of its id, and
 * the id. */
struct http_ids {
    const uint8_t *at;
    uint32_t n;
    const char *message; /* explains a refusal, in characters that need no escape; may be NULL */
    const struct trade_verdict *known; /* n, or NULL. The receipt lacks those with TRADE_SAME */
    bool wants_region;                 /* as those have, unless they are degraded */
    bool is_shipper;                   /* as in struct http_form */
    const struct http_notes *notes;
};

/* Keeps what the answer needs of a body's events: the ids as in struct http_ids, and the notes.
 * Returns the most bytes that the answer can have. */
uint32_t http_reply_prepare(const struct http_events *e, const struct slice *events,
                            uint8_t *ret_ids, struct http_notes *ret_notes);

/* The status for an event that is refused for this enum Reason. */
unsigned http_reply_status(unsigned reason);

/* Writes the answer for a receipt, which is a frame. `to` has the prepared size. Returns its
 * bytes, and *ret_reply, where it begins. */
size_t http_reply_receipt(char *to, size_t cap, const struct http_ids *ids, const uint8_t *receipt,
                          size_t receipt_bytes, const struct http_reply_head *head,
                          const char **ret_reply);

/* Writes an error. Those of events name the event. `to` has HTTP_ERROR_BYTES_MAX. */
size_t http_reply_error(char *to, size_t cap, const struct http_events *e,
                        const struct http_reply_head *head, const char **ret_reply);

#endif
