/*
 * http_put_events.h - takes a complete request with the header X-Amz-Target.
 *
 * Thread:  the worker's.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_PUT_EVENTS_H
#define SLUICE_INGEST_PROTOCOL_HTTP_PUT_EVENTS_H

#include "ingest/protocol/http_exchange.h"
#include "ingest/protocol/put_events.h"

/* Checks the sender and the operation, and reads the entries into blocks->slices. The result is in
 * http->events, and the name of a refusal in x->error_code. */
void http_put_events_read(struct worker *w, struct connection *c, struct http_exchange *x,
                          struct put_events_call *ret);
/* Notes for the operator the entries that have not become events. */
void http_put_events_note(struct worker *w, const struct connection *c,
                          const struct put_events_call *call);

#endif
