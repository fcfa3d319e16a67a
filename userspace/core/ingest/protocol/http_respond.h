/*
 * http_respond.h - the answers that a worker sends on an HTTP connection. http_reply.h and
 * put_events.h write their bodies.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_RESPOND_H
#define SLUICE_INGEST_PROTOCOL_HTTP_RESPOND_H

#include "ingest/protocol/http_exchange.h"

void http_respond_receipt(struct worker *w, struct connection *c, const uint8_t *receipt,
                          size_t bytes);

/* Refuses the request with the error in http->events. If that answer is held back, the connection
 * pauses with PAUSE_TIME, and http_respond_held() is due when it resumes. */
void http_respond_refusal(struct worker *w, struct connection *c, struct http_exchange *x);
/* The same, with this error. */
void http_respond_error(struct worker *w, struct connection *c, struct http_exchange *x,
                        unsigned status, const char *error);
/* Answers as http_respond_error(), and tells the operator which parameter of the URL is wrong. */
void http_respond_error_about(struct worker *w, struct connection *c, struct http_exchange *x,
                              unsigned status, const char *parameter, const char *error);
void http_respond_held(struct worker *w, struct connection *c);

/* Tells a browser whether a web page may send a request, whatever its path. */
void http_respond_preflight(struct worker *w, struct connection *c, struct http_exchange *x,
                            const struct http_request *r);

/* Writes the answer for a connection that ends in the middle of a request, or could not begin (c is
 * NULL). Returns its bytes, or 0 if none is due. */
size_t http_respond_last(const struct worker *w, const struct connection *c, unsigned code,
                         uint8_t ret[ERROR_BYTES_MAX]);

#endif
