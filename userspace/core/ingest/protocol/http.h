/*
 * http.h - HTTP on a worker's connections: POST /ingest. Other requests are handed over.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_H
#define SLUICE_INGEST_PROTOCOL_HTTP_H

#include "ingest/protocol/http_exchange.h"

extern const struct connection_frames http_frames;

int http_open(struct worker *w, char error[256]);
/* Continues the requests whose question about trades is answered. */
void http_turn(struct worker *w);
bool http_is_due(const struct worker *w);
uint64_t http_deadline_ns(const struct worker *w);
void http_close(struct worker *w);
/* The bytes that a connection needs for its input. */
size_t http_region_bytes(const struct config *config);

#endif
