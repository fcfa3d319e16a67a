/*
 * http_chunks.h - reads a body that is sent in chunks (RFC 9112, section 7.1), as its bytes arrive.
 *
 * Thread:  any; the struct is the caller's.
 * Memory:  none; data is given in pieces of the caller's buffer.
 * Limits:  CHUNKS_OVERHEAD_BYTES_MAX for extensions and trailers, which are skipped. The caller
 *          limits the sum of the data.
 */
#ifndef SLUICE_NET_HTTP_HTTP_CHUNKS_H
#define SLUICE_NET_HTTP_HTTP_CHUNKS_H

#include <llhttp.h>
#include <stddef.h>
#include <stdint.h>

#define CHUNKS_OVERHEAD_BYTES_MAX 4096u

enum chunks_read {
    CHUNKS_DATA,  /* the next piece of the body */
    CHUNKS_MORE,  /* all bytes are read, and the body goes on */
    CHUNKS_DONE,  /* the body has ended */
    CHUNKS_WRONG, /* these are no chunks: the connection cannot continue */
};

/* A new body's is zeroed. */
struct http_chunks {
    llhttp_t parser;
    size_t overhead; /* bytes that were no data, less an allowance for each chunk */
    char last_byte;  /* that was read */
    bool is_begun, is_last, is_done, is_wrong;
};

/* Reads from *data, and moves it forward. With CHUNKS_DATA, the piece is in *ret and *ret_bytes.
 * To be called until it returns something else. */
enum chunks_read http_chunks_read(struct http_chunks *c, const uint8_t **data, size_t *bytes,
                                  const uint8_t **ret, size_t *ret_bytes);

#endif
