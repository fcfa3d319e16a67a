/*
 * query_answer.h - answers /events and /bars: a query over this node's log, in slices.
 *
 * Thread:  the server's, and one for each slice (serve/task.h).
 * Memory:  for each query, a slice of at most 512 KiB beside the connection's output; for counts
 *          and bars as much as they need, which QUERY_GROUPS_MAX limits.
 */
#ifndef SLUICE_SERVE_HTTP_QUERY_ANSWER_H
#define SLUICE_SERVE_HTTP_QUERY_ANSWER_H

#include "serve/http/parameters.h"
#include "serve/http/route.h"

void http_answer_events(struct http_answerer *a, struct http_connection *c);
void http_answer_bars(struct http_answerer *a, struct http_connection *c);
void http_answer_latest(struct http_answerer *a, struct http_connection *c);
void http_answer_book(struct http_answerer *a, struct http_connection *c);
void http_answer_coverage(struct http_answerer *a, struct http_connection *c);
/* Answers with one event, which may have to be downloaded or waited for. */
void http_answer_slow_event(struct http_answerer *a, struct http_connection *c,
                            const struct live_get *get, const struct http_output *output);

#endif
