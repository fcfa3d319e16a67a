/*
 * http2_stream.h - one request of an HTTP/2 connection, as an HTTP/1.1 request to a worker. For
 * serve/http2/ only.
 *
 * The head is written when it is complete. The body follows as it comes: with the length that the
 * client has given, else in chunks. The request ends with "Connection: close", so nothing that a
 * client sends can become a second request.
 *
 * Thread:  the server's.
 * Memory:  HTTP2_PIECE_BYTES of the answer, and what the worker has not taken of the request: the
 *          head and a window of HTTP/2.
 * Limits:  HTTP_HEAD_BYTES_MAX for the head; the worker has all others.
 * Errors:  an answer that is cut off, or is none, ends in HTTP2_BROKEN.
 */
#ifndef SLUICE_SERVE_HTTP2_HTTP2_STREAM_H
#define SLUICE_SERVE_HTTP2_HTTP2_STREAM_H

#include <nghttp2/nghttp2.h>
#include <stddef.h>
#include <stdint.h>

#include "base/output/buffer.h"
#include "net/http/http_chunks.h"

#define HTTP2_PIECE_BYTES        16384u
#define HTTP2_ANSWER_HEADERS_MAX 32u

struct http2_bytes {
    struct buffer all;
    size_t start; /* the bytes before it are sent */
};

enum http2_answer { HTTP2_WAITS, HTTP2_BODY, HTTP2_DONE, HTTP2_BROKEN };

struct http2_stream {
    struct http2_stream *next;
    int32_t id;
    int fd; /* to the worker; -1: not yet, or not any more */
    short revents;
    uint64_t begun_ns;

    /* The request. */
    char method[16];
    struct http2_bytes path, host, headers;
    bool has_length, is_head, too_long, wrong;
    bool begun;                 /* the head is complete */
    bool is_whole;              /* so is the body */
    bool in_chunks;             /* the body */
    bool is_deaf;               /* the worker reads no more of it */
    bool chunks_sent, end_sent; /* the first chunk, and the last */
    struct http2_bytes out;
    size_t piece; /* bytes of out that need no chunk of their own any more */
    size_t head;  /* bytes of the head that are still in out */
    size_t spent; /* bytes of the body that left out: the client may send as many more */
    char frame[24];
    size_t frame_at, frame_bytes;

    /* The answer. */
    enum http2_answer answer;
    bool answered; /* its head was passed on */
    bool deferred; /* nghttp2 waits for more of its body */
    enum { BODY_IS_EMPTY, BODY_HAS_LENGTH, BODY_IN_CHUNKS } framing;
    uint64_t left; /* BODY_HAS_LENGTH */
    struct http_chunks chunks;
    size_t in_at, in_bytes; /* of the body, without frames */
    char in[HTTP2_PIECE_BYTES];
};

/* The head of an answer, for nghttp2. Texts are in the stream until its next call. */
struct http2_head {
    char status[4];
    nghttp2_nv line[HTTP2_ANSWER_HEADERS_MAX];
    size_t lines;
};

void http2_stream_free(struct http2_stream *s);

/* A header of the request, or one of HTTP/2's own that begin with a colon. */
void http2_stream_header(struct http2_stream *s, const char *name, size_t name_bytes,
                         const char *value, size_t value_bytes);
/* The headers are complete. Returns 0 or the status of an error. */
unsigned http2_stream_begin(struct http2_stream *s, bool has_body);
/* A piece of the body. Returns false if nobody wants it any more. */
bool http2_stream_body(struct http2_stream *s, const void *data, size_t bytes);
/* Passes on what the worker takes. */
void http2_stream_send(struct http2_stream *s);
/* Ends the connection to the worker. */
void http2_stream_hang_up(struct http2_stream *s);

/* Reads from the worker, if nothing of the answer waits here. Returns true with the head of an
 * answer; one with a status below 200 is followed by another. */
bool http2_stream_receive(struct http2_stream *s, struct http2_head *ret);
/* Answers in place of the worker. */
void http2_stream_refuse(struct http2_stream *s, unsigned status, const char *sentence,
                         struct http2_head *ret);
/* POLLIN, POLLOUT, or 0. */
short http2_stream_events(const struct http2_stream *s);

#endif
