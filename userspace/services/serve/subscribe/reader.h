/*
 * reader.h - one connection of readers.c: frames out, and its end.
 *
 * Thread:  that of readers.c that serves it.
 * Memory:  a frame, and over TLS what is encrypted of it.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_READER_H
#define SLUICE_SERVE_SUBSCRIBE_READER_H

#include "net/auth/auth.h"
#include "net/tls/tls.h"
#include "serve/subscribe/holds.h"
#include "serve/subscribe/readers.h"
#include "serve/subscribe/roster.h"
#include "serve/subscribe/subscription.h"
#include "serve/task.h"

struct reader;

/* Owns fd and tls, which may be NULL. Copies who.
 * body: of the Subscribe frame. Borrows holds and roster. Returns 0 or
 * -ENOMEM, and then fd and tls stay the caller's. */
int reader_open(struct reader **ret, int fd, struct tls *tls, const struct identity *who,
                const uint8_t *body, uint32_t body_bytes, struct holds *holds,
                struct roster *roster);
void reader_close(struct reader *r);
/* The same, but the caller owns fd and tls again. */
void reader_give_back(struct reader *r);
/* Tells the client that the server is stopping, if that can be sent at once. */
void reader_stop(struct reader *r);

/* Does a bounded piece of work: takes the client's input, makes the next frame when the last one
 * was sent, and sends as much as the socket takes. Returns false when it has ended. */
bool reader_work(struct reader *r, const struct record_source *log, struct auth_view *auth,
                 uint64_t now_ns);

/* Would reader_work() do something without new input? */
bool reader_is_due(const struct reader *r, const struct record_source *log, uint64_t now_ns);

/* Lends it what a question about trades needs, before its first work. */
void reader_search_in(struct reader *r, struct tasks *tasks, const struct readers_config *c);
int reader_fd(const struct reader *r);
/* The events to wait for at its socket: POLLIN, POLLOUT. */
short reader_events(const struct reader *r);

#endif
