/*
 * jwks.h - the keys that sign JSON Web Tokens: a JSON Web Key Set (RFC 7517).
 *
 * A key fixes the one algorithm that it verifies, and a token has no say in that:
 *
 *   kty  crv      alg               algorithm
 *   RSA           RS256, or none    RS256
 *   RSA           PS256             PS256
 *   EC   P-256    ES256, or none    ES256
 *   OKP  Ed25519  EdDSA, or none    EdDSA
 *
 * Issuers list keys for other purposes, too. So a key is left out, and counted, if it is of another
 * kind, if `use` or `key_ops` do not let it verify, if it is an RSA key below 2,048 bits, or if an
 * earlier one has the same `kid`. Certificates (x5c, x5u) are not looked at.
 *
 * Thread:  any; a set does not change once it is made.
 * Memory:  jwks_parse() allocates; jwks_free() frees.
 * Limits:  below.
 * Errors:  a sentence without a full stop.
 */
#ifndef SLUICE_NET_AUTH_JWKS_H
#define SLUICE_NET_AUTH_JWKS_H

#include <openssl/types.h>
#include <stddef.h>

#define JWKS_BYTES_MAX   (256u << 10)
#define JWKS_KEYS_MAX    64u
#define JWKS_ERROR_BYTES 256u
#define JWK_ID_BYTES     256u /* with the terminator */
#define JWK_RSA_BITS_MIN 2048
#define JWK_RSA_BITS_MAX 8192

enum jwt_algorithm { JWT_RS256, JWT_PS256, JWT_ES256, JWT_EDDSA, JWT_ALGORITHMS };

/* "RS256" ...; -1: it is none of them. Letters count as they are: "rs256" is none. */
int jwt_algorithm_of(const char *name);

struct jwk {
    char id[JWK_ID_BYTES]; /* "": it has none */
    enum jwt_algorithm algorithm;
    EVP_PKEY *key;
    uint8_t digest[32]; /* SHA-256 of the key */
};

struct jwks {
    unsigned n, left_out;
    const char *left_out_why; /* of the last one */
    struct jwk at[JWKS_KEYS_MAX];
};

/* -EINVAL also if no key is left. */
int jwks_parse(struct jwks **ret, const char *text, size_t bytes, char error[JWKS_ERROR_BYTES]);
void jwks_free(struct jwks *s);

/* The key with this id, whatever its algorithm. id NULL: the key with this algorithm, if there is
 * just one. NULL: there is none. */
const struct jwk *jwks_find(const struct jwks *s, const char *id, enum jwt_algorithm algorithm);

#endif
