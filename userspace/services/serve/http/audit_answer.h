/*
 * audit_answer.h - GET /audit, and the notes of HTTP requests for the audit trail.
 *
 * Thread:  the server's; the trail is read by a task.
 */
#ifndef SLUICE_SERVE_HTTP_AUDIT_ANSWER_H
#define SLUICE_SERVE_HTTP_AUDIT_ANSWER_H

#include "serve/http/route.h"

void http_answer_audit(struct http_answerer *a, struct http_connection *c);
/* Fills in zeroed results. Returns NULL, or a sentence that says what is wrong. */
const char *http_audit_query_read(sluice_v1_AuditRequest *ret, bool *ret_is_csv,
                                  struct http_text query);

/* If the row does not allow the client's role, this turns its access into a 403, notes that, and
 * returns false. */
bool http_role_check(struct http_connection *c, const struct admin_row *row);
/* Notes a request that was authorized, if it was refused or its row reads events. */
void http_audit_request(const struct http_connection *c, const struct admin_row *row);

#endif
