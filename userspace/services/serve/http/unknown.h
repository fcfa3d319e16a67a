/*
 * unknown.h - puts a query's unknown symbols (query/answer/unknown_symbols.h) into its response.
 * Both functions add nothing if there are none.
 *
 * Thread:  the server's.
 */
#ifndef SLUICE_SERVE_HTTP_UNKNOWN_H
#define SLUICE_SERVE_HTTP_UNKNOWN_H

#include "proto/admin.pb.h"
#include "serve/http/http_connection.h"

/* Names as many symbols as fit, so these headers have to be the last ones. */
void unknown_add_headers(const sluice_v1_QueryEnd *end, struct http_connection *c);
/* Writes the members `unknownCount` and `unknownSymbols` of a JSON body. */
void unknown_put_members(const sluice_v1_QueryEnd *end, struct http_connection *c);

#endif
