/*
 * signed_answer.h - answers `/checkpoint`, `/checkpoints` and `/keys`.
 */
#ifndef SLUICE_SERVE_HTTP_SIGNED_ANSWER_H
#define SLUICE_SERVE_HTTP_SIGNED_ANSWER_H

#include "serve/http/route.h"

void http_answer_checkpoint(struct http_answerer *a, struct http_connection *c);
void http_answer_checkpoints(struct http_answerer *a, struct http_connection *c);
void http_answer_keys(struct http_answerer *a, struct http_connection *c);

#endif
