/*
 * route.h - the paths, and who answers them.
 *
 * Thread:  the server's.
 */
#ifndef SLUICE_SERVE_HTTP_ROUTE_H
#define SLUICE_SERVE_HTTP_ROUTE_H

#include "serve/http/http_connection.h"
#include "serve/health/metrics.h"
#include "serve/task.h"
#include "query/follow/position.h"

#define HTTP_READERS_REACHED "http.readers_max is reached: try again later, or another node"

/* What all answers may use. */
struct http_answerer {
    const struct http_serve_config *config;
    const _Atomic unsigned *connections;
    unsigned readers; /* connections with a stream, except scrapes */
    struct tasks tasks;
    struct tasks scrapes; /* of /metrics, which long queries must not hold up */
    struct fetch_buffer fetched;
    struct http_answers answers;
    struct last_event last_event; /* for the lag of subscriptions */
    uint64_t now_ns;              /* monotonic */
};

/* Answers c->request, or begins to. */
void http_route(struct http_answerer *a, struct http_connection *c);

#endif
