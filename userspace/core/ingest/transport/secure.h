/*
 * secure.h - TLS on a worker's connections.
 */
#ifndef SLUICE_INGEST_TRANSPORT_SECURE_H
#define SLUICE_INGEST_TRANSPORT_SECURE_H

#include <stddef.h>
#include <stdint.h>

struct connection;
struct worker;

void secure_received(struct worker *w, struct connection *c, const uint8_t *data, size_t bytes);

#endif
