/*
 * catalog_answer.h - the read-only Iceberg REST catalog, whose URI is /iceberg on the HTTP port.
 *
 * Thread:  the server's; a task asks the bucket.
 * Errors:  in Iceberg's form, {"error": {"message", "type", "code"}}, which its clients require.
 */
#ifndef SLUICE_SERVE_HTTP_CATALOG_ANSWER_H
#define SLUICE_SERVE_HTTP_CATALOG_ANSWER_H

#include "serve/http/route.h"

#define HTTP_CATALOG_PATH "/iceberg"

/* For any method, and also if c->access refuses the client. */
void http_answer_catalog(struct http_answerer *a, struct http_connection *c);

#endif
