/*
 * proof_answer.h - GET /proof/... and GET /consistency/OLD/NEW.
 *
 * Thread:  the server's.
 */
#ifndef SLUICE_SERVE_HTTP_PROOF_ANSWER_H
#define SLUICE_SERVE_HTTP_PROOF_ANSWER_H

#include "serve/http/route.h"

void http_answer_proof(struct http_answerer *a, struct http_connection *c);
void http_answer_consistency(struct http_answerer *a, struct http_connection *c);

#endif
