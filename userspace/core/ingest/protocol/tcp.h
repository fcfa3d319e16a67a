/*
 * tcp.h - the parts that all protocols over TCP share: bytes from and to the kernel, and requests
 * into blocks.
 */
#ifndef SLUICE_INGEST_PROTOCOL_TCP_H
#define SLUICE_INGEST_PROTOCOL_TCP_H

#include "ingest/blocks/sequence.h"
#include "ingest/transport/connection.h"

void tcp_on_receive(struct worker *w, uint32_t slot, const struct netio_completion *done);
void tcp_on_send(struct worker *w, uint32_t slot, const struct netio_completion *done);
/* Continues with connections that wait for a block. */
void tcp_resume(struct worker *w);
bool tcp_waiting(const struct worker *w);
/* Pauses the connection, and returns true, if it has to wait for the jobs (pacing.h). */
bool tcp_pace(struct worker *w, struct connection *c);

/* The events of one request. */
struct tcp_request {
    uint64_t request; /* repeated in the receipt */
    uint32_t events;  /* in blocks->slices, unless too_large */
    uint32_t event_bytes;
    uint32_t answer_bytes; /* the room that its answer needs in the output */
    uint8_t durability;    /* enum Durability */
    uint8_t arrival;       /* DESC_HTTP or DESC_MAPPED; 0: neither */
    bool extra_is_checked; /* as in struct stages */
    bool too_large;        /* there are more events than a request may have: it is refused */
    bool is_retry;         /* its events may be stored already, with other times of arrival */
    bool is_rated_whole;   /* the rates of types take all its events, or none */
    const uint8_t *parent; /* the span that it belongs to, of TRACE_PARENT_BYTES; NULL: none */
    uint64_t fence;        /* as in struct block */
    struct numbered batch;
    const struct call_row *call; /* as in struct stages */
};

/* Puts the request into a block. Returns false if it has to come again: there is no room, and the
 * connection is paused until there is. */
bool tcp_admit(struct worker *w, struct connection *c, const struct tcp_request *r);

#endif
