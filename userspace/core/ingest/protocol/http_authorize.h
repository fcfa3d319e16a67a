/*
 * http_authorize.h - may the client of an HTTP request send events?
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_AUTHORIZE_H
#define SLUICE_INGEST_PROTOCOL_HTTP_AUTHORIZE_H

#include "ingest/transport/connection.h"
#include "net/http/http_request.h"

/* Returns 0, or the status of the answer, 401 or 403, with a sentence for the client. A refusal is
 * noted for the operator. */
unsigned http_authorize(struct worker *w, struct connection *c, const struct http_request *r,
                        const char **ret_error);

#endif
