/*
 * http_refused.h - notes a refused HTTP request for the operator.
 *
 * Thread:  the worker's.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_REFUSED_H
#define SLUICE_INGEST_PROTOCOL_HTTP_REFUSED_H

#include "ingest/core/core.h"

struct http_events;
struct http_exchange;

/* Notes a request that was refused as a whole. `error` is the sentence that the client gets. */
void http_refused(struct worker *w, const struct connection *c, unsigned status, const char *error);
/* The same for the error in e. If the whole body has come, the sample gets it from
 * the wrong event on. */
void http_refused_events(struct worker *w, const struct connection *c,
                         const struct http_exchange *x, const struct http_events *e);
/* Warns the operator if the receipt, a frame, has duplicates. It is for a body whose ids are
 * digests, because those cannot tell a repeat from new records that look the same. */
void http_refused_repeat(struct worker *w, const struct connection *c, const uint8_t *receipt,
                         size_t bytes);

#endif
