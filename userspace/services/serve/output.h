/*
 * output.h - sends a connection's bytes without waiting, through its TLS in memory if it has one.
 *
 * Thread:  the connection's.
 * Memory:  the encrypted bytes that the socket has not taken yet.
 */
#ifndef SLUICE_SERVE_OUTPUT_H
#define SLUICE_SERVE_OUTPUT_H

#include "net/tls/tls.h"

struct output {
    size_t at, bytes;
    uint8_t cipher[TLS_HELD_BYTES];
};

/* Do encrypted bytes wait for the socket, perhaps those of a handshake? tls may be NULL. */
static inline bool output_waits(const struct output *o, const struct tls *tls)
{
    return o->at < o->bytes || (tls != NULL && tls_drainable(tls) > 0);
}

/* Sends the bytes that wait, and then data from *at to end, as far as the socket takes them, and
 * moves *at. Returns the bytes that the socket took, or a negative errno if the connection is
 * broken. */
ssize_t output_send(struct output *o, int fd, struct tls *tls, const void *data, size_t *at,
                    size_t end);
/* Sends only the bytes that wait. Returns the same. */
[[nodiscard]] ssize_t output_flush(struct output *o, int fd, struct tls *tls);

#endif
