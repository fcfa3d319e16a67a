/*
 * audit_answer.h - GET /audit, and the notes of HTTP requests for the audit trail.
 *
 * Thread:  the server's; the trail is read by a task.
 */
#ifndef SLUICE_SERVE_HTTP_AUDIT_ANSWER_H
#define SLUICE_SERVE_HTTP_AUDIT_ANSWER_H

#include "serve/http/route.h"

void http_answer_audit(struct http_answerer *a, struct http_connection *c);
/* Notes a request that was authorized, if it was refused or reads events. */
void http_audit_request(const struct http_connection *c);

#endif
