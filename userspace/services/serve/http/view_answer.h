/*
 * view_answer.h - answers the routes that show problems, rules, subscriptions and the archive. The
 * daemon writes their JSON: see view() in http_serve.h.
 */
#ifndef SLUICE_SERVE_HTTP_VIEW_ANSWER_H
#define SLUICE_SERVE_HTTP_VIEW_ANSWER_H

#include "serve/http/route.h"

void http_answer_view(struct http_answerer *a, struct http_connection *c);

#endif
