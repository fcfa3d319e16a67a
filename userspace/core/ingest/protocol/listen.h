/*
 * listen.h - accepts TCP connections, and checks the deadlines of all.
 */
#ifndef SLUICE_INGEST_PROTOCOL_LISTEN_H
#define SLUICE_INGEST_PROTOCOL_LISTEN_H

#include <stdint.h>

struct netio_completion;
struct worker;

int listen_open(struct worker *w, char error[256]);
/* Lends the buffers for receives to the worker's netio. */
void listen_provide(struct worker *w);
void listen_close(struct worker *w);
void listen_on_accept(struct worker *w, uint32_t at, const struct netio_completion *done);
/* Begins the connections that inner.c holds. */
void listen_take_inner(struct worker *w);
void listen_drain(struct worker *w);
void listen_turn_end(struct worker *w);
/* The time when a deadline has to be checked, or UINT64_MAX. */
uint64_t listen_due_ns(const struct worker *w);

#endif
