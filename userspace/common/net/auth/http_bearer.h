/*
 * http_bearer.h - tokens of HTTP requests (RFC 6750), and what a client hears about its own.
 *
 * Thread:  any.
 */
#ifndef SLUICE_NET_AUTH_HTTP_BEARER_H
#define SLUICE_NET_AUTH_HTTP_BEARER_H

#include "net/auth/auth.h"
#include "net/http/http_request.h"

/* The token in `Authorization: Bearer TOKEN`; without bytes if there is none. */
struct http_text http_bearer_token(const struct http_request *r);

/* 0, or the status of the answer with a sentence: why the client has to do something. The node's
 * log has the exact reason, which would help to forge a token. */
unsigned http_bearer_status(enum auth_verdict verdict, struct http_text token,
                            const char **ret_error);

#endif
