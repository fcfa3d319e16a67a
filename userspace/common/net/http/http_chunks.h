/*
 * http_chunks.h - reads a body that is sent in chunks (RFC 9112, section 7.1), as its bytes arrive.
 *
 * Thread:  any; the struct is the caller's.
 * Memory:  none; data is given in pieces of the caller's buffer.
 * Limits:  a chunk of 2^32 - 1 bytes; CHUNKS_OVERHEAD_BYTES_MAX for extensions and trailers, which
 *          are skipped. The caller limits the sum of the data.
 */
#ifndef SLUICE_NET_HTTP_HTTP_CHUNKS_H
#define SLUICE_NET_HTTP_HTTP_CHUNKS_H

#include <stddef.h>
#include <stdint.h>

#define CHUNKS_OVERHEAD_BYTES_MAX 4096u

enum chunks_read {
    CHUNKS_DATA,  /* the next piece of the body */
    CHUNKS_MORE,  /* all bytes are read, and the body goes on */
    CHUNKS_DONE,  /* the body has ended */
    CHUNKS_WRONG, /* these are no chunks: the connection cannot continue */
};

struct http_chunks {
    uint32_t left;     /* of the current chunk */
    uint16_t overhead; /* bytes of extensions and trailers so far */
    uint8_t state;     /* 0: a new body */
    uint8_t digits;
};

/* Reads from *data, and moves it forward. With CHUNKS_DATA, the piece is in *ret and *ret_bytes.
 * To be called until it returns something else. */
enum chunks_read http_chunks_read(struct http_chunks *c, const uint8_t **data, size_t *bytes,
                                  const uint8_t **ret, size_t *ret_bytes);

#endif
