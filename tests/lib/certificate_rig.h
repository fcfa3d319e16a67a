/*
 * certificate_rig.h - makes certificates of any kind, also invalid ones.
 *
 * Key, serial and dates are fixed and the signature is Ed25519's, so the same description gives the
 * same bytes. The functions fail the test if OpenSSL fails. One thread.
 */
#ifndef SLUICE_TESTS_CERTIFICATE_RIG_H
#define SLUICE_TESTS_CERTIFICATE_RIG_H

#include <openssl/x509v3.h>

#define RIG_NAMES_MAX 20

struct rig_name {
    int type; /* GEN_URI, GEN_DNS, GEN_IPADD, GEN_EMAIL */
    const char *data;
    size_t bytes;
};

#define RIG_NAME(type, literal)                                                                    \
    {                                                                                              \
        type, literal, sizeof(literal) - 1                                                         \
    }

struct rig_certificate {
    struct rig_name name[RIG_NAMES_MAX]; /* up to the first entry without data */
    const char *basic;                   /* basicConstraints as in openssl.cnf; NULL: CA:FALSE */
    const char *usage;                   /* extendedKeyUsage; NULL: none */
    const char *key_usage;               /* NULL: none */
    unsigned more_names;                 /* DNS names after those above */
    bool names_twice, usage_twice;       /* the certificate has the extension twice */
    bool version_1;                      /* without any extension */
    int64_t from_s, until_s;             /* 0: RIG_FROM_S, RIG_UNTIL_S */
    const char *subject;                 /* its common name; NULL: "anybody" */
    EVP_PKEY *key;                       /* NULL: rig_key() */
    X509 *ca;                            /* NULL: the certificate signs itself */
    EVP_PKEY *ca_key;
};

#define RIG_FROM_S  1772548200 /* 2026-03-03T14:30:00Z */
#define RIG_UNTIL_S 4102444800 /* 2100-01-01T00:00:00Z */

/* The key for certificates without a key of their own; to be freed. */
EVP_PKEY *rig_key(void);

/* Reads the certificate back from its DER form. */
X509 *rig_certificate(const struct rig_certificate *c);

/* Writes it as PEM, and returns the bytes. */
size_t rig_pem(X509 *x, char *ret, size_t bytes_max);

#endif
