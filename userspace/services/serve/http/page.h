/*
 * page.h - answers `/` and `/page/`: the console, in page/. It has no build step, and uses nothing
 * but the other paths of this server.
 */
#ifndef SLUICE_SERVE_HTTP_PAGE_H
#define SLUICE_SERVE_HTTP_PAGE_H

#include "serve/http/route.h"

void http_answer_page(struct http_answerer *a, struct http_connection *c);

#endif
