/*
 * http_connection.h - one connection of http_serve.c: a request in, an answer out. For
 * serve/http/ only.
 *
 * An answer is either whole (http_answer()), or a stream: a head, and pieces of the body that are
 * made one after the other, when the client has read the last ones.
 *
 * Thread:  the server's.
 * Memory:  allocated with the connection, except for the request's body and the output.
 */
#ifndef SLUICE_SERVE_HTTP_HTTP_CONNECTION_H
#define SLUICE_SERVE_HTTP_HTTP_CONNECTION_H

#include <stdio.h>

#include "base/output/buffer.h"
#include "net/http/http_chunks.h"
#include "net/http/http_request.h"
#include "net/tls/tls.h"
#include "serve/http/http_serve.h"
#include "serve/output.h"

/* No piece is made for a connection with so much output waiting ... */
#define HTTP_OUT_HIGH_BYTES (256u << 10)
/* ... so that no piece, which is smaller than 1 MiB, exceeds this. */
#define HTTP_OUT_BYTES_MAX (2u << 20)

#define HTTP_REQUEST_MS_MAX 10000u /* the request is complete by then */
#define HTTP_OUTPUT_MS_MAX  30000u /* nothing was read for so long: closed, except subscriptions */
#define HTTP_LINGER_MS_MAX  2000u  /* the client closes in that time */

struct http_connection;
struct http_stream;

struct http_stream_kind {
    /* Makes the next piece, when there is room for it. */
    void (*work)(struct http_stream *s, struct http_connection *c, uint64_t now_ns);
    /* Would work() do anything now? */
    bool (*is_due)(const struct http_stream *s, uint64_t now_ns);
    /* Ends the answer, and says why. NULL: it is cut off. */
    void (*end)(struct http_stream *s, struct http_connection *c, const char *why);
    void (*close)(struct http_stream *s);
    bool is_endless; /* the client may read as slowly as it likes */
};

/* The first member of each stream. */
struct http_stream {
    const struct http_stream_kind *kind;
    uint64_t due_ns; /* monotonic: is_due() may become true then, without any wake; 0: never */
};

enum http_state {
    HTTP_READING,
    HTTP_ANSWERING,
    HTTP_ANSWERED,  /* the answer is complete, and the connection goes back to its worker */
    HTTP_LINGERING, /* the answer is complete, and the client has to close */
    HTTP_RESETTING, /* the answer is cut, and the kernel sends the last of it */
};

/* The body of a request. It is received only if the route asks for it. */
struct http_upload {
    size_t bytes_max; /* 0: the route has not asked */
    struct buffer body;
    struct http_chunks chunks;
    bool is_whole;
};

struct http_connection {
    int fd;
    struct tls *tls;       /* NULL: none */
    struct worker *origin; /* takes the connection back; NULL: nobody does */
    enum http_state state;
    bool stays_open;          /* after the answer, if that is complete */
    uint64_t since_ns;        /* when the state began, or output was last taken; monotonic */
    bool eof;                 /* the client sends no more */
    bool broken;              /* to be closed now */
    bool is_chunked, is_head; /* the answer: in chunks; without a body, since HEAD asked for it */
    bool is_ended;            /* nothing is added to the answer any more */
    bool is_cut;              /* although it is not complete */
    unsigned status;          /* of the answer; 0: there is none yet */
    bool is_scrape;           /* its stream takes the place of no reader */
    bool tells_lag;
    uint64_t lag_ns;
    struct http_access access;
    struct http_stream *stream; /* NULL: the answer is whole, or there is none yet */
    struct http_request request;
    struct http_upload upload;
    size_t in_bytes;
    struct buffer unread; /* input beyond `in`; once the head is read, all input behind the head */
    struct buffer out;    /* it is sent from out_at on */
    size_t out_at;
    const char *lent; /* of http_lend(): these bytes follow `out` */
    size_t lent_at, lent_bytes;
    char in[HTTP_HEAD_BYTES_MAX + 1];
    struct output output;
};

/* As http_serve_take(). */
int http_connection_open(struct http_connection **ret, int fd, struct tls *tls, const void *bytes,
                         size_t n, uint64_t now_ns);
void http_connection_close(struct http_connection *c);
/* The same, but the caller owns fd and tls again. */
void http_connection_give_back(struct http_connection *c);

/* Reads what has arrived. Returns true once the request's head is complete; it is in c->request
 * then. A request that is wrong is answered here. */
bool http_connection_read(struct http_connection *c, uint64_t now_ns);
/* After the head: asks for the body. Returns true if it is whole, and http_body() has it. Otherwise
 * http_connection_read() returns true again when it is, or the request is refused here. */
bool http_receive_body(struct http_connection *c, size_t bytes_max, uint64_t now_ns);
/* Its `at` is NULL if no body was received. */
struct http_text http_body(const struct http_connection *c);
/* Makes the next piece of a stream, and sends as much as the socket takes. Returns false when the
 * connection is to be closed, or in the state HTTP_ANSWERED. */
bool http_connection_work(struct http_connection *c, uint64_t now_ns);
/* Would http_connection_work() make a piece now? */
bool http_connection_is_due(const struct http_connection *c, uint64_t now_ns);
/* The events to wait for at its socket: POLLIN, POLLOUT. */
short http_connection_events(const struct http_connection *c);

/* --- answers ---------------------------------------------------------------------------------- */

/* The answer will say that it may lack the events of so long; UINT64_MAX: of an unknown time. */
void http_tell_lag(struct http_connection *c, uint64_t lag_ns);
/* A whole answer. body may be NULL with bytes 0. */
void http_answer(struct http_connection *c, unsigned status, const char *type, const void *body,
                 size_t bytes);
/* An error, as JSON with the sentence. */
void http_refuse(struct http_connection *c, unsigned status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Adds a header to the answer, before its head is sent. An empty value adds none. */
void http_add_header(struct http_connection *c, const char *name, const char *value);
/* Adds the headers for a warning of position_is_in_doubt(), which has this `resume`. */
void http_warn_of_doubt(struct http_connection *c, const struct ingestion_id *resume);

/* Begins a stream, which is the connection's from then on. http_put_head() comes before its first
 * piece. */
void http_begin(struct http_connection *c, struct http_stream *s);
/* gaps: the open ones in the time that the answer is about. */
void http_put_head(struct http_connection *c, const char *type, uint32_t gaps);
/* A piece of the body; nothing if it is empty. */
void http_put(struct http_connection *c, const void *data, size_t bytes);
/* The same without a copy. The stream keeps the piece until its work() is called again. */
void http_lend(struct http_connection *c, const void *data, size_t bytes);
/* The body is complete. */
void http_end(struct http_connection *c);
/* The body cannot be completed. The connection is reset once all of it so far was sent. */
void http_abort(struct http_connection *c);

/* Does the client prefer this media type, by Accept? */
bool http_accepts(const struct http_connection *c, const char *type);

#endif
