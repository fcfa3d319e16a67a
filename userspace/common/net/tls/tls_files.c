/*
 * tls_files.c - the files of one side: read, put together and checked, as OpenSSL's context; see
 * tls.h.
 *
 * Each error names the file that has to be corrected.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/file.h"
#include "base/format_rest.h"
#include "net/tls/tls_internal.h"

#define KEY_FILE_BYTES_MAX 16384u      /* RSA with 16,384 bits has 12.9 KB */
#define CHAIN_BYTES_MAX    (16l << 10) /* certificates that one side shows */

static const char suites[] =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";

int tls_refuse(char error[TLS_ERROR_BYTES], int rc, const char *format, ...)
{
    assert(rc < 0);
    FORMAT_REST(error, TLS_ERROR_BYTES, format);
    ERR_clear_error();
    return rc;
}

/* Does this X509_V_ERR_* mean that no trusted CA has signed the certificate? */
static bool is_of_other_ca(int code)
{
    switch (code) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
    case X509_V_ERR_CERT_CHAIN_TOO_LONG:
        return true;
    default:
        return false;
    }
}

const char *tls_verify_text(int code)
{
    if (is_of_other_ca(code))
        return "is not signed by our CA";
    switch (code) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return "has expired";
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return "is not valid yet";
    case X509_V_ERR_INVALID_PURPOSE:
        return "may not be used for its side of a connection";
    case X509_V_ERR_APPLICATION_VERIFICATION:
        return "has no role of Sluice";
    default:
        return X509_verify_cert_error_string(code);
    }
}

/* --- the key -------------------------------------------------------------------------------- */

/* OpenSSL would ask for a password on the terminal. */
static int no_password(char *ret, int bytes, int writing, void *arg) { return -1; }

/* Nobody can chmod a file on a read-only mount, such as a Secret in a pod. */
static const char *mode_advice(int fd)
{
    struct statvfs mount;

    return fstatvfs(fd, &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0
               ? "mount it with mode 0440 (in a pod: defaultMode: 0440, and an fsGroup)"
               : "chmod go-rwx it";
}

/* The bytes of a regular file that is not for everybody. */
static ssize_t key_bytes(const char *path, char data[KEY_FILE_BYTES_MAX],
                         char error[TLS_ERROR_BYTES])
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK); /* a pipe must not keep us waiting */
    struct stat st;
    ssize_t n = 0;

    if (fd < 0 || fstat(fd, &st) < 0)
        n = tls_refuse(error, -errno, "%s: %s", path, strerror(errno));
    else if (!S_ISREG(st.st_mode))
        n = tls_refuse(error, -EBADMSG, "%s is not a regular file", path);
    else if ((st.st_mode & (S_IRWXO | S_IWGRP)) != 0)
        n = tls_refuse(error, -EACCES, "others can read or change %s: %s", path, mode_advice(fd));
    else if (st.st_size > (off_t)KEY_FILE_BYTES_MAX)
        n = tls_refuse(error, -EFBIG, "%s is longer than 16 KiB: no private key is", path);
    if (n == 0)
        n = file_load_fd(fd, data, KEY_FILE_BYTES_MAX);
    if (n < 0 && fd >= 0 && error[0] == '\0')
        n = tls_refuse(error, (int)n, "%s: %s", path, strerror((int)-n));
    if (fd >= 0)
        close(fd);
    return n;
}

static int load_key(EVP_PKEY **ret, const char *path, char error[TLS_ERROR_BYTES])
{
    char data[KEY_FILE_BYTES_MAX];
    EVP_PKEY *key = NULL;
    ssize_t n = key_bytes(path, data, error);
    BIO *b;

    if (n < 0)
        return (int)n;
    b = BIO_new_mem_buf(data, (int)n);
    if (b != NULL)
        key = PEM_read_bio_PrivateKey(b, NULL, no_password, NULL);
    BIO_free(b);
    OPENSSL_cleanse(data, sizeof data);
    if (key == NULL)
        return tls_refuse(error, -EBADMSG, "%s is no private key in PEM without a password", path);
    ERR_clear_error();
    *ret = key;
    return 0;
}

/* --- certificates --------------------------------------------------------------------------- */

/* What was read, until it is in a context. */
struct read {
    const char *const *path; /* by TLS_FILE_* */
    struct certificate_list ca, cert;
    EVP_PKEY *key;
    struct tls_identity who;
};

static int load_list(struct certificate_list *ret, const char *path, char error[TLS_ERROR_BYTES])
{
    const char *why;
    int rc = certificate_load_list(path, ret, &why);

    return rc < 0 ? tls_refuse(error, rc, "%s %s", path, why) : 0;
}

/* CAs as they are: it takes no role of Sluice to be one. */
static int load_cas(struct read *r, char error[TLS_ERROR_BYTES])
{
    int rc = load_list(&r->ca, r->path[TLS_FILE_CA], error);

    for (unsigned i = 0; rc == 0 && i < r->ca.n; i++) {
        if (X509_check_ca(r->ca.at[i]) != 1)
            rc = tls_refuse(error, -EINVAL, "%s is not a CA's certificate%s", r->path[TLS_FILE_CA],
                            r->ca.n > 1 ? ", or one in it is not" : "");
    }
    return rc;
}

/* Our own certificate is the first one. */
static int load_own(struct read *r, char error[TLS_ERROR_BYTES])
{
    const char *path = r->path[TLS_FILE_CERT], *why;
    int rc = load_list(&r->cert, path, error);

    if (rc < 0)
        return rc;
    if (X509_check_ca(r->cert.at[0]) != 0)
        return tls_refuse(error, -EINVAL,
                          r->cert.n > 1 ? "%s begins with the certificate of a CA: a connection "
                                          "needs its own, which comes first"
                                        : "%s is the certificate of a CA: a connection needs its "
                                          "own",
                          path);
    rc = certificate_read(r->cert.at[0], &r->who.certificate, &why);
    return rc < 0 ? tls_refuse(error, rc, "%s %s", path, why) : 0;
}

static const char *date(char ret[32], const ASN1_TIME *at)
{
    struct tm tm;

    if (ASN1_TIME_to_tm(at, &tm) != 1 || strftime(ret, 32, "%Y-%m-%dT%H:%M:%SZ", &tm) == 0)
        snprintf(ret, 32, "a day that is none");
    return ret;
}

static bool is_in(const struct certificate_list *l, const X509 *x)
{
    for (unsigned i = 0; i < l->n; i++) {
        if (X509_cmp(l->at[i], x) == 0)
            return true;
    }
    return false;
}

/* Says of which file it is that the chain does not hold. */
static int refuse_chain(const struct read *r, const X509_STORE_CTX *c, char error[TLS_ERROR_BYTES])
{
    const int code = X509_STORE_CTX_get_error(c);
    const X509 *x = X509_STORE_CTX_get_current_cert(c);
    const char *own = r->path[TLS_FILE_CERT], *ca = r->path[TLS_FILE_CA];
    const char *path = x != NULL && is_in(&r->ca, x) ? ca : own;
    char day[32];

    if (code == X509_V_ERR_CERT_HAS_EXPIRED && x != NULL)
        return tls_refuse(error, -EACCES, "%s has expired: it was good until %s", path,
                          date(day, X509_get0_notAfter(x)));
    if (code == X509_V_ERR_CERT_NOT_YET_VALID && x != NULL)
        return tls_refuse(error, -EACCES, "%s is not valid yet: it will be from %s", path,
                          date(day, X509_get0_notBefore(x)));
    if (is_of_other_ca(code))
        return tls_refuse(error, -EACCES,
                          "%s is not signed by %s, and has no intermediate CA behind it that is",
                          own, ca);
    return tls_refuse(error, -EACCES, "%s %s", path, tls_verify_text(code));
}

/* A trusted CA that was renewed with its name and key takes over when x ends. */
static void note_end(struct tls_end *first, const struct certificate_list *ca, X509 *x)
{
    char subject[512] = "";
    int64_t until_s = 0, s;

    (void)certificate_time(X509_get0_notAfter(x), &until_s);
    for (unsigned i = 0; i < ca->n; i++) {
        if (certificate_key_mark(ca->at[i]) == certificate_key_mark(x) &&
            X509_subject_name_cmp(ca->at[i], x) == 0 &&
            certificate_time(X509_get0_notAfter(ca->at[i]), &s) == 0 && s > until_s)
            until_s = s;
    }
    /* If a CA ends together with what it has signed, renewing that does not help. */
    if (first->until_s != 0 && first->until_s < until_s)
        return;
    first->until_s = until_s;
    X509_NAME_oneline(X509_get_subject_name(x), subject, sizeof subject);
    snprintf(first->ca, sizeof first->ca, "%.64s",
             strstr(subject, "CN=")
                 ?: subject[0] != '\0' ? subject
                                       : "?");
}

static void note_cas(struct read *r, const STACK_OF(X509) * chain)
{
    struct tls_identity *who = &r->who;
    struct certificate_list used = { .n = 0 };

    assert(sk_X509_num(chain) <= TLS_INTERMEDIATES_MAX + 2);
    who->end.until_s = who->certificate.until_s;
    for (int i = 1; i < sk_X509_num(chain); i++) {
        X509 *x = used.at[used.n++] = sk_X509_value(chain, i);

        who->chain[i - 1] = certificate_key_mark(x);
        who->chain_cas = X509_self_signed(x, 0) == 1 ? used.n : 0;
        note_end(&who->end, &r->ca, x);
    }
    for (unsigned i = 1; i < r->cert.n; i++) {
        if (!is_in(&used, r->cert.at[i])) { /* a peer may need it to reach another root */
            who->chain_cas = 0;
            note_end(&who->other_end, &r->ca, r->cert.at[i]);
        }
    }
    for (unsigned i = 0; i < r->ca.n; i++) {
        who->trusted[who->cas++] = certificate_key_mark(r->ca.at[i]);
        if (!is_in(&used, r->ca.at[i]))
            note_end(&who->other_end, &r->ca, r->ca.at[i]);
    }
}

/* Does it lead to one of the CAs, and are all on the way in their time? */
static int check_chain(SSL_CTX *ctx, struct read *r, char error[TLS_ERROR_BYTES])
{
    X509_STORE_CTX *c = X509_STORE_CTX_new();
    STACK_OF(X509) *between = sk_X509_new_null();
    int rc = 0;

    for (unsigned i = 1; between != NULL && i < r->cert.n; i++)
        rc |= sk_X509_push(between, r->cert.at[i]) <= 0;
    if (rc != 0 || c == NULL || between == NULL ||
        X509_STORE_CTX_init(c, SSL_CTX_get_cert_store(ctx), r->cert.at[0], between) != 1) {
        rc = tls_refuse(error, -ENOMEM, "no memory for TLS");
    } else {
        X509_STORE_CTX_set_depth(c, TLS_INTERMEDIATES_MAX);
        if (X509_verify_cert(c) != 1)
            rc = refuse_chain(r, c, error);
        else
            note_cas(r, X509_STORE_CTX_get0_chain(c));
    }
    X509_STORE_CTX_free(c);
    sk_X509_free(between);
    return rc;
}

/* --- OpenSSL's context ---------------------------------------------------------------------- */

/* A CA that is no root is trusted as it is, too: perhaps only those that it has signed may come. */
static bool trust(SSL_CTX *c, const struct certificate_list *ca)
{
    X509_STORE *store = SSL_CTX_get_cert_store(c);
    bool ok = X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN) == 1;

    for (unsigned i = 0; ok && i < ca->n; i++)
        ok = SSL_CTX_add_client_CA(c, ca->at[i]) == 1 && X509_STORE_add_cert(store, ca->at[i]) == 1;
    return ok;
}

static SSL_CTX *make(const struct certificate_list *ca)
{
    SSL_CTX *c = SSL_CTX_new(TLS_method());

    if (c == NULL)
        return NULL;
    SSL_CTX_set_options(c, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
    SSL_CTX_clear_mode(c, SSL_MODE_AUTO_RETRY); /* tls_read() counts what is no data */
    SSL_CTX_set_mode(c, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                            SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_max_cert_list(c, CHAIN_BYTES_MAX);
    SSL_CTX_set_verify_depth(c, TLS_INTERMEDIATES_MAX);
    SSL_CTX_set_security_level(c, 2);
    SSL_CTX_set_read_ahead(c, 0);
    SSL_CTX_set_alpn_select_cb(c, tls_choose_protocol, NULL);
    if (SSL_CTX_set_min_proto_version(c, TLS1_3_VERSION) == 1 &&
        SSL_CTX_set_max_proto_version(c, TLS1_3_VERSION) == 1 &&
        SSL_CTX_set_ciphersuites(c, suites) == 1 && SSL_CTX_set_num_tickets(c, 0) == 1 &&
        SSL_CTX_set_max_early_data(c, 0) == 1 && trust(c, ca))
        return c;
    SSL_CTX_free(c);
    return NULL;
}

/* Sets the certificates that we show: our own one and the intermediate CAs. Roots are left out,
 * because the peer has them or does not trust them. */
static int show(SSL_CTX *c, const struct read *r, char error[TLS_ERROR_BYTES])
{
    bool ok =
        SSL_CTX_use_certificate(c, r->cert.at[0]) == 1 && SSL_CTX_use_PrivateKey(c, r->key) == 1;
    long bytes = i2d_X509(r->cert.at[0], NULL);

    for (unsigned i = 1; ok && i < r->cert.n; i++) {
        if (X509_self_signed(r->cert.at[i], 0) == 1)
            continue;
        ok = SSL_CTX_add1_chain_cert(c, r->cert.at[i]) == 1;
        bytes += i2d_X509(r->cert.at[i], NULL);
    }
    if (!ok)
        return tls_refuse(error, -EINVAL, "OpenSSL does not accept %s: %s", r->path[TLS_FILE_CERT],
                          ERR_reason_error_string(ERR_peek_error()));
    if (bytes > CHAIN_BYTES_MAX - 1024) /* the handshake wraps them */
        return tls_refuse(error, -EFBIG, "the certificates in %s are longer than 15 KiB together",
                          r->path[TLS_FILE_CERT]);
    return 0;
}

static int build(SSL_CTX **ret, struct read *r, char error[TLS_ERROR_BYTES])
{
    SSL_CTX *c;
    int rc;

    if (X509_check_private_key(r->cert.at[0], r->key) != 1)
        return tls_refuse(error, -EINVAL, "%s is not the key of %s", r->path[TLS_FILE_KEY],
                          r->path[TLS_FILE_CERT]);
    c = make(&r->ca);
    if (c == NULL)
        return tls_refuse(error, -ENOMEM, "OpenSSL offers no TLS 1.3 here");
    rc = check_chain(c, r, error);
    if (rc == 0)
        rc = show(c, r, error);
    if (rc < 0)
        SSL_CTX_free(c);
    else
        *ret = c;
    return rc;
}

int tls_files_read(SSL_CTX **ret, struct tls_identity *ret_who, const char *const path[TLS_FILES],
                   char error[TLS_ERROR_BYTES])
{
    struct read r = { .path = path };
    int rc;

    error[0] = '\0';
    rc = load_cas(&r, error);
    if (rc == 0)
        rc = load_own(&r, error);
    if (rc == 0)
        rc = load_key(&r.key, path[TLS_FILE_KEY], error);
    if (rc == 0)
        rc = build(ret, &r, error);
    if (rc == 0)
        *ret_who = r.who;
    certificate_list_free(&r.ca);
    certificate_list_free(&r.cert);
    EVP_PKEY_free(r.key);
    ERR_clear_error();
    assert((rc < 0) == (error[0] != '\0'));
    return rc;
}
