/*
 * http_query.h - the parameters behind the '?' of a request's target, and escapes such as %2F.
 *
 * Thread:  any.
 * Memory:  none; texts point into the request.
 */
#ifndef SLUICE_NET_HTTP_HTTP_QUERY_H
#define SLUICE_NET_HTTP_HTTP_QUERY_H

#include <sys/types.h>

#include "net/http/http_request.h"

/* Takes the next parameter from `rest`; name and value still have their escapes. A parameter
 * without '=' has an empty value. Returns false at the end. */
bool http_query_next(struct http_text *rest, struct http_text *name, struct http_text *value);

/* Has the query a parameter of this name, written without escapes? */
bool http_query_has(struct http_text query, const char *name);

/* Replaces escapes. A '+' becomes a space in a query, and stays one in a path. Writes a string of
 * at most cap bytes with its NUL, and returns its length. -EINVAL: an escape is wrong, or the text
 * would not be UTF-8 or have a NUL; -ENOBUFS: it is too long. */
ssize_t http_unescape(struct http_text text, bool query, char *to, size_t cap);

#endif
