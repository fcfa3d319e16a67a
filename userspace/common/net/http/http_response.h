/*
 * http_response.h - writes the head of an HTTP/1.1 response, and the frames of a body in chunks.
 *
 *     struct http_head h = http_head_begin(buffer, sizeof buffer, 200, r.keep_alive);
 *
 *     http_head_put(&h, "Content-Type", "application/json");
 *     http_head_length(&h, body_bytes);     or http_head_chunked(&h);
 *     n = http_head_end(&h);                0: the buffer is too small
 *
 * Thread:  any; the struct is the caller's.
 * Memory:  writes to the caller's buffer.
 * Limits:  HTTP_RESPONSE_HEAD_BYTES is enough for a few short headers.
 */
#ifndef SLUICE_NET_HTTP_HTTP_RESPONSE_H
#define SLUICE_NET_HTTP_HTTP_RESPONSE_H

#include <stddef.h>
#include <stdint.h>

#define HTTP_RETRY_AFTER_S 1u /* with status 429 and 503 */

#define HTTP_RESPONSE_HEAD_BYTES 1024u
#define HTTP_DATE_BYTES          29u
#define HTTP_CHUNK_HEAD_BYTES    10u /* of http_chunk_head() at most */
#define HTTP_CHUNK_END           "\r\n"
#define HTTP_CHUNKS_END          "0\r\n\r\n"
#define HTTP_CONTINUE            "HTTP/1.1 100 Continue\r\n\r\n"

struct http_head {
    char *to;
    size_t cap, bytes;
    bool full;
};

/* The value of Date: "Mon, 21 Dec 2026 14:30:00 GMT". The text is this thread's until its next
 * call, and is made once for each second. */
const char *http_date(int64_t unix_s);

/* The phrase of a status; "" if we never send it. */
const char *http_status_phrase(unsigned status);

/* Writes the status line, Date, and "Connection: close" unless keep_alive. */
struct http_head http_head_begin(void *to, size_t cap, unsigned status, bool keep_alive);
/* Control characters in a value, which could begin another header, become spaces. */
void http_head_put(struct http_head *h, const char *name, const char *value);
/* Whole lines, each with its CR LF. */
void http_head_put_lines(struct http_head *h, const char *lines);
void http_head_put_number(struct http_head *h, const char *name, uint64_t value);
void http_head_length(struct http_head *h, uint64_t body_bytes);
void http_head_chunked(struct http_head *h);
/* Writes the empty line. Returns the length of the head; 0: it does not fit. */
size_t http_head_end(struct http_head *h);

/* Writes what precedes a chunk of so many bytes (> 0). HTTP_CHUNK_END follows it, and
 * HTTP_CHUNKS_END ends the body. Returns the number of bytes. */
size_t http_chunk_head(char to[HTTP_CHUNK_HEAD_BYTES + 1], uint32_t bytes);

#endif
