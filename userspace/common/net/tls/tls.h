/*
 * tls.h - mutual TLS 1.3: who speaks, and bytes that nobody else reads.
 *
 * Both sides always show a certificate that one of our CAs has signed, itself or by intermediate
 * ones that are shown too, that is in its time, may be used for its side, and has one role of
 * Sluice (certificate.h). A server is always a node. Host names are not looked at: who the peer is
 * stands in its certificate, and whether that one may do what it wants is for the caller to say,
 * after the handshake. A client that the server refuses learns that with its first read: in TLS 1.3
 * its own handshake is over by then.
 *
 * There is no resumption, so every connection checks the certificates anew; no early data and no
 * renegotiation. Nothing is asked of a list of revoked certificates.
 *
 * A connection is of one of two kinds. On a descriptor it reads and writes itself, never blocks and
 * never raises SIGPIPE. In memory the caller moves the bytes: tls_feed() takes what came,
 * tls_drain() gives what has to go, after every call of any other function.
 *
 * The files of a context can be read again while it is in use: connections that begin then have
 * what is new, the others keep what they began with, and files that are broken change nothing.
 *
 * Thread:  a context any, at once; a connection belongs to one thread at a time.
 * Memory:  a context may be freed before its connections. A quiet connection has no buffers; a busy
 *          one has two of TLS_HELD_BYTES and OpenSSL's own two of a record. See tls_collect().
 * Limits:  below. What a peer sends before its handshake is done is bounded by
 *          TLS_HANDSHAKE_BYTES_MAX; how long it takes is for the caller to bound.
 * Errors:  -EAGAIN; -ECONNRESET when the bytes end without a close_notify, so that nobody takes a
 *          cut for an end; -EACCES when one side does not take the other's certificate; -EPROTO for
 *          what is no TLS 1.3; or the system's. All but -EAGAIN are for good, and tls_error() is
 *          one sentence without a full stop.
 */
#ifndef SLUICE_NET_TLS_TLS_H
#define SLUICE_NET_TLS_TLS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "base/watch.h"
#include "net/tls/certificate.h"

#define TLS_ERROR_BYTES         512u
#define TLS_RECORD_BYTES        16384u      /* RFC 8446, section 5.1: of plaintext */
#define TLS_HELD_BYTES          (32u << 10) /* encrypted, of one direction */
#define TLS_COLLECTED_BYTES     (288u << 10)
#define TLS_HANDSHAKE_BYTES_MAX (32u << 10) /* from a peer that nobody knows yet */

/* PEM. ca: the CAs that are trusted. cert: our certificate, and behind it the intermediate CAs that
 * lead to one of the peer's. key: without a password, and not readable by every user. */
struct tls_files {
    const char *ca, *cert, *key;
};

#define TLS_INTERMEDIATES_MAX 4 /* between a certificate and the CA that is trusted */

/* The first of some certificates to end. */
struct tls_end {
    int64_t until_s;                 /* Unix time; 0: there is none */
    char ca[CERTIFICATE_NAME_BYTES]; /* its subject, in ASCII; "": it is no CA */
};

struct tls_identity {
    struct certificate certificate;
    struct tls_end end;       /* of that certificate and the CAs of its chain */
    struct tls_end other_end; /* of the other CAs in the files */
    /* Hashes of the keys of the trusted CAs, and of the chain's. A peer has to trust one of the
     * latter. chain_cas is 0 if a CA that is unknown here may do, too. */
    uint64_t trusted[CERTIFICATE_LIST_MAX], chain[TLS_INTERMEDIATES_MAX + 1];
    unsigned cas, chain_cas;
};

struct tls_context;

/* Reads the files, whose names are copied. They must belong together and be good now. error is one
 * sentence without a full stop. */
[[nodiscard]] int tls_context_new(struct tls_context **ret, const struct tls_files *files,
                                  char error[TLS_ERROR_BYTES]);
void tls_context_free(struct tls_context *x);
/* The identity in our own certificate. */
void tls_context_identity(struct tls_context *x, struct tls_identity *ret);

/* Reads the files again. Returns 1 when they are in use now, 0 when nothing has changed, or an
 * error: then what was in use stays. A node stays the node that it is. Not on a thread that may not
 * wait for a disk. */
int tls_context_refresh(struct tls_context *x, enum watch_when when, char error[TLS_ERROR_BYTES]);
/* Why the files that are there are not those in use; "" when they are. */
void tls_context_problem(struct tls_context *x, char ret[TLS_ERROR_BYTES]);

/* A client whose certificate, or a CA of its chain, ends within 30 days or has ended. */
struct tls_client_end {
    char name[CERTIFICATE_NAME_BYTES];
    int64_t until_s; /* Unix time */
    bool is_urgent;  /* less than 14 days are left, and less than a quarter of its life */
};

/* Lists such clients that are connected, or were within a day, each by its most urgent
 * certificate in use. The most urgent one comes first. Returns their number, at most max. */
unsigned tls_context_client_ends(struct tls_context *x, struct tls_client_end *ret, unsigned max);

struct tls;
struct in6_addr;

/* Borrows fd, which need not be non-blocking; closing it is the caller's. 0 or -ENOMEM. */
[[nodiscard]] int tls_new_fd(struct tls **ret, struct tls_context *x, bool server, int fd);
[[nodiscard]] int tls_new_memory(struct tls **ret, struct tls_context *x, bool server);
/* Of the kind on a descriptor: the records of a long write go out together, in one system call.
 * From the first such write on, the connection keeps a buffer of TLS_COLLECTED_BYTES. */
void tls_collect(struct tls *t);
/* Of a server, before the handshake: clients may also come without a certificate. */
void tls_take_strangers(struct tls *t);
/* The same: a client may speak HTTP/2, if it asks for that by ALPN. */
void tls_offer_http2(struct tls *t);
/* Was that agreed on? */
bool tls_speaks_http2(const struct tls *t);
/* One of the streams that `outer` carries, as a connection inside this process. It has the same
 * peer and is ready, and its bytes pass as they are, because nobody else can read them. `from` is
 * the peer's address. In memory; 0 or -ENOMEM. */
[[nodiscard]] int tls_new_inner(struct tls **ret, const struct tls *outer,
                                const struct in6_addr *from);
/* That address; NULL: this is no such connection, so the socket knows the address. */
const struct in6_addr *tls_inner_from(const struct tls *t);
/* Tells the peer nothing. */
void tls_free(struct tls *t);

/* 0: done, and tls_peer() is known. */
int tls_handshake(struct tls *t);
bool tls_is_ready(const struct tls *t); /* has it been done? */
/* A stranger has the role CERTIFICATE_ROLES, and no name. */
const struct certificate *tls_peer(const struct tls *t);
/* Has the context stopped trusting the CA of the peer's certificate? */
bool tls_peer_withdrawn(const struct tls *t);
/* That, or has a certificate of the peer's chain run out? A connection outlives both otherwise. */
bool tls_peer_expired(const struct tls *t, uint64_t now_unix_ns);

/* After -EAGAIN: POLLIN or POLLOUT. */
short tls_wants(const struct tls *t);
const char *tls_error(const struct tls *t);
/* After -EPROTO: did the peer send bytes that are no record of TLS? */
bool tls_peer_is_plain(const struct tls *t);

/* These two handshake first where that has not been done.
 *
 * As many bytes as are there; 0 is the peer's close_notify. */
ssize_t tls_read(struct tls *t, void *buf, size_t n);
/* Returns the bytes taken, which may be fewer than all; of small ones together one record is made.
 * After -EAGAIN the next call must begin with the same bytes, wherever they are then: some of them
 * may be in an encrypted record already. */
[[nodiscard]] ssize_t tls_writev(struct tls *t, const struct iovec *iov, int n);
/* How many come again. */
size_t tls_writing(const struct tls *t);

/* Would tls_read() find something that poll() does not know of? */
bool tls_pending(const struct tls *t);

/* Says that no more will be written. -EAGAIN as above; -EBUSY when a write is half done, which must
 * be ended first. 0 also where there is nobody to tell. */
int tls_close_notify(struct tls *t);

/* Of the kind in memory. tls_feed() returns how many bytes it has taken: fewer than all when
 * TLS_HELD_BYTES are held, and then tls_read() or tls_handshake() comes first. */
size_t tls_feed(struct tls *t, const void *bytes, size_t n);
/* No more will come. */
void tls_feed_end(struct tls *t);
size_t tls_drain(struct tls *t, void *buf, size_t n);
size_t tls_feedable(const struct tls *t);
size_t tls_drainable(const struct tls *t);

#endif
