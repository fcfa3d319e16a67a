/*
 * subscribe.h - answers /subscribe: events as they are committed, as server-sent events or NDJSON.
 *
 * Thread:  the server's.
 * Memory:  a frame of events for each client, which is filled again when the client has read it. So
 *          a slow client costs nothing else, and misses nothing.
 */
#ifndef SLUICE_SERVE_HTTP_SUBSCRIBE_H
#define SLUICE_SERVE_HTTP_SUBSCRIBE_H

#include "serve/http/route.h"

void http_answer_subscribe(struct http_answerer *a, struct http_connection *c);

#endif
