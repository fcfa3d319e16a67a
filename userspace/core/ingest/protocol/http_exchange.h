/*
 * http_exchange.h - the state of a worker's HTTP requests, for the files that work on them.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_EXCHANGE_H
#define SLUICE_INGEST_PROTOCOL_HTTP_EXCHANGE_H

#include "ingest/protocol/http_askers.h"
#include "ingest/protocol/http_events.h"
#include "ingest/protocol/http_reply.h"
#include "ingest/stages/stages.h"
#include "ingest/transport/connection.h"
#include "net/http/http_chunks.h"
#include "telemetry/trace/trace.h"

#define HTTP_IDS_BYTES (BATCH_EVENTS_MAX * (1u + sizeof((sluice_v1_Event *)0)->id.bytes))

enum http_state {
    HTTP_READ_HEAD,
    HTTP_READ_BODY,
    HTTP_ADMIT, /* the body is complete, and waits for a block */
    HTTP_ASK,   /* it waits for the answer about its trades, or for a place to ask */
    HTTP_WAIT,  /* the events are in a block */
};

/* The request of one connection. Offsets are in its region. */
struct http_exchange {
    uint32_t generation; /* of the connection */
    uint8_t state;       /* enum http_state */
    bool begun;          /* a byte of it has come */
    bool chunked, keep_alive, is_http10;
    bool is_noted;       /* its refusal is in the table of refusals */
    bool is_put_events;  /* it has X-Amz-Target, so its answer has EventBridge's form */
    bool has_digest_ids; /* as in struct http_events */
    bool has_parent;     /* of a trace */
    uint8_t parent[TRACE_PARENT_BYTES]; /* Traceparent */
    uint8_t durability;                 /* enum Durability */
    struct http_form form;
    struct http_chunks chunks;
    uint32_t seen, lines;             /* of the head: struct http_request */
    uint32_t key_at, key_bytes;       /* Idempotency-Key */
    uint32_t query_at, query_bytes;   /* no bytes unless it has a parameter for a mapping */
    uint32_t origin_at, origin_bytes; /* Origin */
    uint32_t body_at, body_end;       /* so far, without the frames of chunks */
    uint32_t raw;                     /* the first byte that was not looked at yet */
    uint32_t body_bytes;              /* without chunks: how many there will be */
    uint32_t pieces;                  /* of chunks, so far */
    uint32_t events;                  /* HTTP_WAIT */
    uint32_t long_event, long_bytes;  /* the first one above event.bytes_max, from 1; 0: none */
    const char *error_code;           /* is_put_events: the name of its refusal, or NULL */
    uint64_t spent_ns;                /* of the worker's time, to read its events */
    struct http_question *question;   /* the question about the body's trades, or NULL */
    uint32_t first, trades_end; /* in the question: its first event, and the end of its trades */
    uint32_t event_bytes;       /* the size of its events when it joined the question */
    uint64_t asked_ns;          /* when the request first needed a question */
    uint8_t fenced;             /* how often its events were sent with a fence */
};

struct http {
    struct http_exchange *exchange; /* by connection; NULL: HTTP is off */
    struct http_reader *reader;
    uint8_t *put_events_room;
    char *reply;
    size_t reply_bytes;
    uint64_t paid_ns;          /* then the time for refused bodies is within its share again */
    struct http_events events; /* of the body that was read last */
    bool lacks_type;           /* that body names a type that this node does not know */
    struct call_row *call;     /* its rows, if some have no id */
    struct http_askers askers;
    bool has_asked;       /* a body has needed a question, so each turn looks at them */
    uint64_t together_ns; /* until this time, bodies of all sources share questions */
    uint64_t apart_ns;    /* until this time, each source has its own questions */
    uint32_t next_asker;  /* the connection that is first in line for a free place */
};

static inline struct http_exchange *http_exchange_of(const struct worker *w,
                                                     const struct connection *c)
{
    struct http_exchange *x = &w->http->exchange[connection_slot(w, c)];

    if (x->generation != c->generation)
        *x = (struct http_exchange){ .generation = c->generation };
    return x;
}

static inline uint8_t *http_ids_of(const struct worker *w, const struct connection *c)
{
    return connection_in(w, c) + w->tcp->in_bytes - HTTP_IDS_BYTES;
}

static inline struct http_notes *http_notes_of(const struct worker *w, const struct connection *c)
{
    return (struct http_notes *)http_ids_of(w, c) - 1;
}

static inline bool http_is_version_2(const struct connection *c)
{
    return c->tls != NULL && tls_speaks_http2(c->tls);
}

#endif
