/*
 * why_answer.h - answers `/why/...` and `/refused` with the JSON of `sluice why` and `sluice
 * refused`. They ask all members, on a thread of their own.
 */
#ifndef SLUICE_SERVE_HTTP_WHY_ANSWER_H
#define SLUICE_SERVE_HTTP_WHY_ANSWER_H

#include "serve/http/route.h"

void http_answer_why(struct http_answerer *a, struct http_connection *c);
void http_answer_refused(struct http_answerer *a, struct http_connection *c);

#endif
