/*
 * http_format.h - finds the mapping for an HTTP request, and the source of its events.
 *
 * Thread:  the worker's. The mappings come with the settings, so they need no lock.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_FORMAT_H
#define SLUICE_INGEST_PROTOCOL_HTTP_FORMAT_H

#include "ingest/protocol/http_exchange.h"

#define HTTP_SOURCE_BYTES 65u /* with its NUL */

/* Decides whether the request is read by a mapping, after its parameters were taken. Returns 0, or
 * the status of an error. */
unsigned http_format_choose(const struct worker *w, struct http_form *form, const char **ret_error);

/* Returns the mapping with this name, which is valid in this turn. Without one, it returns NULL and
 * fills in the status and the sentence of `ret`. */
const struct mapping *http_format_find(const struct worker *w, const char *name,
                                       struct http_events *ret);

/* The source for events that name none: the sender's name, or one that it may write. */
void http_format_source(const struct worker *w, const struct connection *c,
                        char ret[HTTP_SOURCE_BYTES]);

/* A node with http.format stands in for a gateway, so it takes the URLs and headers of that one's
 * producers. */
bool http_format_is_default(const struct worker *w);

#endif
