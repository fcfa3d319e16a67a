/*
 * transfer.h - the client for HTTP and SMTP, with libcurl: one server, and a deadline for each
 * request. The connection is kept between requests. In a pool, one thread makes many requests at a
 * time.
 *
 * The server's certificate and name are checked. Redirects are not followed, because another
 * address is not the one that the operator trusts.
 *
 * Thread:  one at a time, which may wait.
 * Memory:  a transfer copies its options and lines, so it may outlive them.
 * Errors:  a negative errno, and a sentence without a full stop in `why`.
 */
#ifndef SLUICE_NET_TRANSFER_H
#define SLUICE_NET_TRANSFER_H

#include <curl/curl.h>
#include <stdint.h>
#include <sys/types.h>

#include "net/library.h"

#define TRANSFER_WHY_BYTES CURL_ERROR_SIZE

extern struct library transfer_library;

struct transfer_options {
    const char *url;
    const char *scheme; /* the only one that is allowed */
    bool proxy;         /* use the one that the environment names, if any */
    long connect_ms;    /* 0: libcurl's five minutes, or the request's deadline */
    const char *ca;     /* a PEM file; NULL or "": the CAs that this machine trusts */
    const char *cert, *key;
    bool in_pool; /* it is for transfer_start() */
};

/* Zeroed, it is closed. It must not move while it is open. */
struct transfer {
    CURLM *multi; /* keeps the connection, unless a pool does */
    CURL *easy;
    CURLU *url;
    struct curl_slist *lines;         /* headers of HTTP, or recipients of a mail */
    bool lines_failed;                /* for want of memory */
    struct transfer_request *request; /* under way in a pool */
    char why[TRANSFER_WHY_BYTES];
};

struct transfer_wait {
    uint64_t deadline_ns;     /* monotonic */
    const _Atomic bool *stop; /* true: nobody waits any more; may be NULL */
    uint64_t grace_ns;        /* the request may go on so long after that */
    void (*on_bytes)(void);   /* is called when more of a body has been sent or received; or NULL */
};

struct transfer_request {
    struct transfer_wait wait;
    const char *method;
    const void *body; /* NULL: none */
    size_t body_bytes;
    void *answer; /* gets the beginning of the answer's body */
    size_t answer_room;
    size_t answer_bytes_max; /* a longer body ends the transfer */
    bool counts_head;        /* the answer's headers count for that limit, too */

    /* The results, also after an error. */
    long status;         /* 0: there is no answer */
    size_t answer_bytes; /* in `answer` */
    size_t counted;      /* for answer_bytes_max */
    bool answered;
    unsigned sent; /* libcurl repeats a request if a used connection is cut */
};

/* Loads libcurl, but connects to nothing yet. Does nothing if x is open. Returns 0; or -ELIBACC,
 * -EINVAL or -ENOMEM, and x stays closed. */
int transfer_open(struct transfer *x, const struct transfer_options *o);
void transfer_close(struct transfer *x);

/* Writes "host:port" as libcurl has read it from the URL: that is where it connects to. */
bool transfer_server(const struct transfer *x, char *ret, size_t bytes);
/* Writes a part of the URL as it goes to the server. Returns false if it has no room. */
bool transfer_url_part(const struct transfer *x, CURLUPart part, char *ret, size_t bytes);
/* Changes the path or the query for the next requests, and encodes it. */
bool transfer_set_url(struct transfer *x, CURLUPart part, const char *text);
void transfer_clear_lines(struct transfer *x);
void transfer_add_line(struct transfer *x, const char *line);
/* Sets any other option of libcurl. A number must be a long or a curl_off_t, as its manual says. */
#define TRANSFER_SET(x, option, value)                                                             \
    (transfer_setopt()((x)->easy, CURLOPT_##option, value) == CURLE_OK)
typeof(curl_easy_setopt) *transfer_setopt(void);

/* Both return 0; -ETIMEDOUT if it is too late or stopped; -ENOMEM; or -EIO. */

/* Makes the transfer that the options describe. */
int transfer_run(struct transfer *x, const struct transfer_wait *wait);
/* Makes an HTTP request with the lines as its headers, and clears them. Any status is a success,
 * but an answer that is too long is -EFBIG. */
int transfer_http(struct transfer *x, struct transfer_request *r);

/* A header of the last answer, or NULL; and the seconds of its Retry-After, or 0. */
const char *transfer_header(const struct transfer *x, const char *name);
int64_t transfer_retry_after_s(const struct transfer *x);

/* --- many requests at a time ------------------------------------------------------------------ */

/* Keeps the connections of its transfers, which speak HTTP/1.1. It must not move while it is open.
 */
struct transfer_pool {
    CURLM *multi; /* NULL: no transfer has begun yet */
    int epoll_fd, wake_fd;
    uint64_t timer_ns;    /* monotonic: libcurl wants a turn then; 0: it does not */
    long connections_max; /* that stay open; the owner sets it */
};

/* A wait also ends when wake_fd is readable, unless it is -1. Loads no library. Returns 0 or a
 * negative errno; the pool needs transfer_pool_close() in every case, after its transfers. */
int transfer_pool_open(struct transfer_pool *p, int wake_fd);
void transfer_pool_close(struct transfer_pool *p);
/* Begins a request as transfer_http() makes it, but overlooks r->wait.stop. Borrows r until the
 * transfer has ended or is abandoned. Returns 0 or -ENOMEM. */
int transfer_start(struct transfer_pool *p, struct transfer *x, struct transfer_request *r);
void transfer_abandon(struct transfer_pool *p, struct transfer *x);
/* Waits for the network, at most until that monotonic time, and lets the transfers go on. */
void transfer_pool_wait(struct transfer_pool *p, uint64_t until_ns);
/* Returns a transfer that has ended, with the result of transfer_http(); or NULL. */
struct transfer *transfer_pool_take(struct transfer_pool *p, int *ret_result);

/* --- a connection for another protocol -------------------------------------------------------- */

/* Connects, through the proxy and with TLS, in a pool of its own. Call it again after -EAGAIN, when
 * the pool's descriptor or timer is due. Returns the socket, or as transfer_run(). The connection
 * lasts until transfer_abandon(). */
int transfer_connect(struct transfer_pool *p, struct transfer *x, struct transfer_request *r);
/* Both return the bytes, -EAGAIN or -EIO. Wait for the socket only after -EAGAIN. */
ssize_t transfer_read(struct transfer *x, void *ret, size_t bytes);
[[nodiscard]] ssize_t transfer_write(struct transfer *x, const void *data, size_t bytes);
void transfer_read_ahead(struct transfer *x); /* has an effect only after the first read */

#endif
