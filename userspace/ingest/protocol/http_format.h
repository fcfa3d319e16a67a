/*
 * http_format.h - finds the mapping for an HTTP request, the source of its events, and the trades
 * among them that the log has under other ids.
 *
 * Thread:  the worker's. The mappings come with the settings, so they need no lock.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_FORMAT_H
#define SLUICE_INGEST_PROTOCOL_HTTP_FORMAT_H

#include "ingest/protocol/http_exchange.h"

#define HTTP_SOURCE_BYTES 65u /* with its NUL */

/* Decides whether the request is read by a mapping, after its parameters were taken. Returns 0, or
 * the status of an error. */
unsigned http_format_choose(const struct worker *w, struct http_form *form,
                            const struct http_request *r, const char **ret_error);

/* Returns the mapping with this name, which is valid in this turn. Without one, it returns NULL and
 * fills in the status and the sentence of `ret`. */
const struct mapping *http_format_find(const struct worker *w, const char *name,
                                       struct http_events *ret);

/* The source for events that name none: the sender's name, or one that it may write. */
void http_format_source(const struct worker *w, const struct connection *c,
                        char ret[HTTP_SOURCE_BYTES]);

/* Returns the fence (net/trade_lease.h) for the events that this form has just read, or 0. If their
 * trades need a question first, the request is in HTTP_ASK afterwards, or is refused. */
uint64_t http_format_fence(struct worker *w, struct connection *c, const struct http_form *form,
                           bool names_source);
/* Can a request in HTTP_ASK go on? */
bool http_format_is_answered(const struct worker *w, const struct http_exchange *x);
/* The verdicts for the events of a request whose question is answered, or NULL without one. */
const struct trade_verdict *http_format_known(const struct http_exchange *x);
/* Gives the lease of a question back. */
void http_format_question_end(struct http_question *q);

/* A node with http.format stands in for a gateway, so it takes the URLs and headers of that one's
 * producers. */
bool http_format_is_default(const struct worker *w);

#endif
