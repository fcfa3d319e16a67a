/*
 * state_answer.h - answers `/cluster`, `/settings` and `/refusals`: what operators see by `sluice
 * cluster status`, `sluice config` and `sluice ledger`.
 */
#ifndef SLUICE_SERVE_HTTP_STATE_ANSWER_H
#define SLUICE_SERVE_HTTP_STATE_ANSWER_H

#include "serve/http/route.h"

/* Asks all members, on a thread of its own. */
void http_answer_cluster(struct http_answerer *a, struct http_connection *c);
void http_answer_settings(struct http_answerer *a, struct http_connection *c);
void http_answer_refusals(struct http_answerer *a, struct http_connection *c);
void http_answer_feeds(struct http_answerer *a, struct http_connection *c);
void http_answer_gaps(struct http_answerer *a, struct http_connection *c);

/* `/why/...` and `/refused` ask all members, too. */
void http_answer_why(struct http_answerer *a, struct http_connection *c);
void http_answer_refused(struct http_answerer *a, struct http_connection *c);
/* Fills in a zeroed struct. Returns false if a parameter is unknown or wrong. */
bool http_refused_query_read(sluice_v1_WhyRequest *ret, struct http_text query);

/* A gaps_ask_fn (store/gaps/gaps_json.h) for a struct admin_source. */
int http_ask_gaps(const void *source, const sluice_v1_GapsRequest *request,
                  sluice_v1_GapsResponse *ret);

#endif
