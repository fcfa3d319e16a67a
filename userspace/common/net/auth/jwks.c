/*
 * jwks.c - see jwks.h.
 */
#include "net/auth/jwks.h"

#include <assert.h>
#include <errno.h>
#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/auth/base64url.h"
#include "net/auth/strict_json.h"

#define RSA_BYTES_MAX  (JWK_RSA_BITS_MAX / 8)
#define COORDINATE     32u /* bytes, of P-256 and Ed25519 */
#define EXPONENT_MIN   3u
#define EXPONENT_BYTES 4u
#define UNCOMPRESSED   4u /* SEC 1, section 2.3.3 */

static const char *const algorithm_name[JWT_ALGORITHMS] = {
    [JWT_RS256] = "RS256",
    [JWT_PS256] = "PS256",
    [JWT_ES256] = "ES256",
    [JWT_EDDSA] = "EdDSA",
};

int jwt_algorithm_of(const char *name)
{
    for (int i = 0; i < JWT_ALGORITHMS; i++) {
        if (strcmp(name, algorithm_name[i]) == 0)
            return i;
    }
    return -1;
}

static const char *text_of(const json_t *o, const char *name)
{
    const char *s = json_string_value(json_object_get(o, name));

    return s != NULL ? s : "";
}

static ssize_t bytes_of(const json_t *o, const char *name, uint8_t *ret, size_t max)
{
    const json_t *v = json_object_get(o, name);

    if (!json_is_string(v))
        return -EBADMSG;
    return base64url_decode(json_string_value(v), json_string_length(v), ret, max);
}

/* --- one key --------------------------------------------------------------------------------
 */

static EVP_PKEY *key_make(const char *type, OSSL_PARAM *params)
{
    EVP_PKEY_CTX *x = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    EVP_PKEY *key = NULL;

    if (x != NULL && EVP_PKEY_fromdata_init(x) == 1 &&
        EVP_PKEY_fromdata(x, &key, EVP_PKEY_PUBLIC_KEY, params) != 1)
        key = NULL;
    EVP_PKEY_CTX_free(x);
    return key;
}

static EVP_PKEY *rsa_make(const uint8_t *modulus, size_t bytes, unsigned exponent)
{
    BIGNUM *n = BN_bin2bn(modulus, (int)bytes, NULL);
    OSSL_PARAM_BLD *b = OSSL_PARAM_BLD_new();
    OSSL_PARAM *params = NULL;
    EVP_PKEY *key = NULL;

    if (n != NULL && b != NULL && OSSL_PARAM_BLD_push_BN(b, OSSL_PKEY_PARAM_RSA_N, n) == 1 &&
        OSSL_PARAM_BLD_push_uint(b, OSSL_PKEY_PARAM_RSA_E, exponent) == 1)
        params = OSSL_PARAM_BLD_to_param(b);
    if (params != NULL)
        key = key_make("RSA", params);
    OSSL_PARAM_free(params);
    OSSL_PARAM_BLD_free(b);
    BN_free(n);
    return key;
}

static const char *rsa_read(const json_t *o, EVP_PKEY **ret)
{
    uint8_t modulus[RSA_BYTES_MAX + 1], e[EXPONENT_BYTES];
    ssize_t n = bytes_of(o, "n", modulus, sizeof modulus), bytes = bytes_of(o, "e", e, sizeof e);
    unsigned exponent = 0;

    if (n <= 0 || bytes <= 0)
        return "its n or e is not a number in base64url that an RSA key can have";
    for (ssize_t i = 0; i < bytes; i++)
        exponent = exponent << 8 | e[i];
    if (exponent < EXPONENT_MIN || exponent % 2 == 0 || modulus[n - 1] % 2 == 0)
        return "its n or e is even, or e is 1";
    *ret = rsa_make(modulus, (size_t)n, exponent);
    if (*ret == NULL)
        return "OpenSSL does not accept it";
    if (EVP_PKEY_get_bits(*ret) < JWK_RSA_BITS_MIN || EVP_PKEY_get_bits(*ret) > JWK_RSA_BITS_MAX)
        return "an RSA key must have 2048 to 8192 bits";
    return NULL;
}

/* OpenSSL refuses points that are not on the curve. */
static const char *ec_read(const json_t *o, EVP_PKEY **ret)
{
    uint8_t point[1 + 2 * COORDINATE] = { UNCOMPRESSED };
    char curve[] = "P-256";
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, curve, 0),
        OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point, sizeof point),
        OSSL_PARAM_construct_end(),
    };

    if (strcmp(text_of(o, "crv"), curve) != 0)
        return "of the elliptic curves, only P-256 and Ed25519 are supported";
    if (bytes_of(o, "x", point + 1, COORDINATE) != COORDINATE ||
        bytes_of(o, "y", point + 1 + COORDINATE, COORDINATE) != COORDINATE)
        return "its x and y must have 32 bytes each, in base64url";
    *ret = key_make("EC", params);
    return *ret != NULL ? NULL : "its x and y are no point of P-256";
}

static const char *okp_read(const json_t *o, EVP_PKEY **ret)
{
    uint8_t x[COORDINATE];

    if (strcmp(text_of(o, "crv"), "Ed25519") != 0)
        return "of the elliptic curves, only P-256 and Ed25519 are supported";
    if (bytes_of(o, "x", x, sizeof x) != COORDINATE)
        return "its x must have 32 bytes, in base64url";
    *ret = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, x, sizeof x);
    return *ret != NULL ? NULL : "OpenSSL does not accept it";
}

static bool is_for_verifying(const json_t *o)
{
    const json_t *use = json_object_get(o, "use"), *ops = json_object_get(o, "key_ops"), *op;
    size_t i;

    if (use != NULL && strcmp(text_of(o, "use"), "sig") != 0)
        return false;
    json_array_foreach(ops, i, op)
    {
        if (json_is_string(op) && strcmp(json_string_value(op), "verify") == 0)
            return true;
    }
    return ops == NULL;
}

/* The algorithm of a key of this type, which may name it. -1: it names another one. */
static int algorithm_of(const json_t *o, enum jwt_algorithm plain, enum jwt_algorithm other)
{
    const int named =
        json_object_get(o, "alg") == NULL ? (int)plain : jwt_algorithm_of(text_of(o, "alg"));

    return named == (int)plain || named == (int)other ? named : -1;
}

/* Returns NULL, or why the key is left out. ret->key may be there all the same. */
static const char *key_read(const json_t *o, struct jwk *ret)
{
    const char *type = text_of(o, "kty"), *id = text_of(o, "kid");
    int algorithm;

    if (strlen(id) >= sizeof ret->id)
        return "its kid is longer than 255 bytes";
    snprintf(ret->id, sizeof ret->id, "%s", id);
    if (!is_for_verifying(o))
        return "it is not for verifying signatures (use, key_ops)";
    if (strcmp(type, "RSA") == 0)
        algorithm = algorithm_of(o, JWT_RS256, JWT_PS256);
    else if (strcmp(type, "EC") == 0)
        algorithm = algorithm_of(o, JWT_ES256, JWT_ES256);
    else if (strcmp(type, "OKP") == 0)
        algorithm = algorithm_of(o, JWT_EDDSA, JWT_EDDSA);
    else
        return "its kty is not RSA, EC or OKP";
    if (algorithm < 0)
        return "its alg is not RS256, PS256, ES256 or EdDSA, or does not fit its kty";
    ret->algorithm = (enum jwt_algorithm)algorithm;
    return type[0] == 'R'   ? rsa_read(o, &ret->key)
           : type[0] == 'E' ? ec_read(o, &ret->key)
                            : okp_read(o, &ret->key);
}

/* --- the set --------------------------------------------------------------------------------
 */

static bool has_id(const struct jwks *s, const char *id)
{
    for (unsigned i = 0; id[0] != '\0' && i < s->n; i++) {
        if (strcmp(s->at[i].id, id) == 0)
            return true;
    }
    return false;
}

static bool take_digest(struct jwk *k)
{
    uint8_t *der = NULL;
    const int n = i2d_PUBKEY(k->key, &der);
    const bool ok = n > 0 && EVP_Digest(der, (size_t)n, k->digest, NULL, EVP_sha256(), NULL) == 1;

    OPENSSL_free(der);
    return ok;
}

static void add(struct jwks *s, const json_t *o)
{
    struct jwk k = { .key = NULL };
    const char *why = json_is_object(o) ? key_read(o, &k) : "it is not an object";

    assert(s->n < JWKS_KEYS_MAX);
    if (why == NULL && has_id(s, k.id))
        why = "an earlier key has the same kid";
    if (why == NULL && !take_digest(&k))
        why = "there is no memory for it";
    ERR_clear_error();
    if (why == NULL) {
        assert(k.key != NULL);
        s->at[s->n++] = k;
        return;
    }
    EVP_PKEY_free(k.key);
    s->left_out++;
    s->left_out_why = why;
}

int jwks_parse(struct jwks **ret, const char *text, size_t bytes, char error[JWKS_ERROR_BYTES])
{
    json_t *o = bytes <= JWKS_BYTES_MAX ? strict_json_object(text, bytes) : NULL;
    const json_t *keys = json_object_get(o, "keys"), *key;
    struct jwks *s = NULL;
    int rc = -EINVAL;
    size_t i;

    if (o == NULL) {
        snprintf(error, JWKS_ERROR_BYTES, "is not a JSON object of at most %u KiB",
                 JWKS_BYTES_MAX >> 10);
    } else if (!json_is_array(keys) || json_array_size(keys) > JWKS_KEYS_MAX) {
        snprintf(error, JWKS_ERROR_BYTES, "has no list `keys` of at most %u keys", JWKS_KEYS_MAX);
    } else if ((s = calloc(1, sizeof *s)) == NULL) {
        snprintf(error, JWKS_ERROR_BYTES, "needs more memory than there is");
        rc = -ENOMEM;
    } else {
        json_array_foreach(keys, i, key) { add(s, key); }
        rc = s->n > 0 ? 0 : -EINVAL;
        if (rc < 0)
            snprintf(error, JWKS_ERROR_BYTES, "has no key that can be used%s%s",
                     s->left_out > 0 ? "; of the last one: " : "",
                     s->left_out > 0 ? s->left_out_why : "");
    }
    json_decref(o);
    if (rc < 0)
        jwks_free(s);
    else
        *ret = s;
    return rc;
}

void jwks_free(struct jwks *s)
{
    for (unsigned i = 0; s != NULL && i < s->n; i++)
        EVP_PKEY_free(s->at[i].key);
    free(s);
}

const struct jwk *jwks_find(const struct jwks *s, const char *id, enum jwt_algorithm algorithm)
{
    const struct jwk *found = NULL;

    assert(s->n <= JWKS_KEYS_MAX && algorithm < JWT_ALGORITHMS);
    for (unsigned i = 0; i < s->n; i++) {
        if (id != NULL ? strcmp(s->at[i].id, id) != 0 : s->at[i].algorithm != algorithm)
            continue;
        if (found != NULL)
            return NULL; /* the token does not say which one */
        found = &s->at[i];
    }
    return found;
}
