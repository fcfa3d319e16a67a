/*
 * tls_internal.h - what tls.c (connections), tls_context.c and tls_files.c share.
 */
#ifndef SLUICE_NET_TLS_TLS_INTERNAL_H
#define SLUICE_NET_TLS_TLS_INTERNAL_H

#include <openssl/ssl.h>
#include <pthread.h>

#include "base/watch.h"
#include "net/tls/tls.h"

enum { TLS_FILE_CA, TLS_FILE_CERT, TLS_FILE_KEY, TLS_FILES };

#define TLS_CLIENTS_MAX 256u

/* A certificate that a client of this server has shown, known by its role, name and end. */
struct tls_client {
    struct certificate certificate; /* until_s is that of its chain; 0: the place is free */
    unsigned connections;
    int64_t left_s;  /* Unix time when the last connection ended */
    bool is_renewed; /* its name has shown one that ends later, since this one last connected */
};

struct tls_context {
    pthread_mutex_t refreshing; /* one at a time, and while files are read */
    struct watch files;         /* with that */
    pthread_mutex_t lock;       /* what follows; held for no longer than it takes to copy */
    SSL_CTX *ctx;               /* has a count of its users: connections keep theirs */
    struct tls_identity who;
    char problem[TLS_ERROR_BYTES];
    struct tls_client client[TLS_CLIENTS_MAX];
    _Atomic unsigned users; /* its owner and its connections */
    /* certificate_key_mark() of the CAs in use; 0: free. One that stays keeps its place, so
     * connections look for theirs without the lock. */
    _Atomic uint64_t trusted[CERTIFICATE_LIST_MAX];
};

/* Counts a connection of a client, until tls_context_client_leaves(). Returns NULL if the table is
 * full of clients that are connected or more urgent. */
struct tls_client *tls_context_client_comes(struct tls_context *x, const struct certificate *peer,
                                            int64_t until_s);
void tls_context_client_leaves(struct tls_context *x, struct tls_client *c);

/* What is in use now; to be freed. */
SSL_CTX *tls_context_take(struct tls_context *x);

/* tls.c. For SSL_CTX_set_alpn_select_cb(). */
int tls_choose_protocol(SSL *ssl, const unsigned char **ret, unsigned char *ret_bytes,
                        const unsigned char *offers, unsigned bytes, void *arg);

/* tls_files.c. Reads and checks them, and puts them together. */
int tls_files_read(SSL_CTX **ret, struct tls_identity *ret_who, const char *const path[TLS_FILES],
                   char error[TLS_ERROR_BYTES]);
/* Writes the sentence, and forgets what OpenSSL has noted. Returns rc. */
int tls_refuse(char error[TLS_ERROR_BYTES], int rc, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The end of a sentence that begins with whose certificate it is. code: X509_V_ERR_*. */
const char *tls_verify_text(int code);

#endif
