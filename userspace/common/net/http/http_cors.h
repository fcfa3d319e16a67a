/*
 * http_cors.h - lets web pages of the origins in http.cors.origins read our answers (the Fetch
 * standard, section 3.2). Browsers keep all other pages from that.
 *
 * Before it sends a token or JSON for a page, a browser asks with a request of its own whether that
 * is allowed (a preflight). That one has no token, so it is answered to everybody.
 *
 * Thread:  any.
 */
#ifndef SLUICE_NET_HTTP_HTTP_CORS_H
#define SLUICE_NET_HTTP_HTTP_CORS_H

#include "config/config.h"
#include "net/http/http_request.h"

#define HTTP_CORS_BYTES 512u /* of header lines */

/* Writes the header lines for an answer to a page of this origin, each with its CR LF; "" if there
 * are none. Returns ret. */
const char *http_cors_lines(const struct config_cors *c, struct http_text origin,
                            char ret[HTTP_CORS_BYTES]);

bool http_cors_allows(const struct config_cors *c, struct http_text origin);

bool http_cors_is_preflight(const struct http_request *r);
/* The same lines for the answer to a preflight. */
const char *http_cors_preflight(const struct config_cors *c, struct http_text origin,
                                char ret[HTTP_CORS_BYTES]);

#endif
