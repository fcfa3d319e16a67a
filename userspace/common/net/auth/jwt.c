/*
 * jwt.c - see jwt.h.
 */
#include "net/auth/jwt.h"

#include <assert.h>
#include <math.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>
#include <string.h>

#include "net/auth/base64url.h"
#include "net/auth/strict_json.h"

#define SIGNATURE_BYTES_MAX (JWK_RSA_BITS_MAX / 8)
#define ES256_BYTES         64u /* r and s: RFC 7518, section 3.4 */
#define ES256_DER_BYTES_MAX 72u
#define TIME_S_MAX          (INT64_C(1) << 53) /* what every JSON library can write */

static_assert(JWT_BYTES_MAX < INT32_MAX, "OpenSSL counts with int");

struct part {
    const char *text;
    size_t bytes;
};

struct parts {
    struct part header, claims, signature;
    size_t signed_bytes; /* from the token's beginning */
};

static bool split(const char *token, size_t bytes, struct parts *ret)
{
    const char *end = token + bytes, *first = memchr(token, '.', bytes), *second;

    second = first != NULL ? memchr(first + 1, '.', (size_t)(end - first - 1)) : NULL;
    if (second == NULL || memchr(second + 1, '.', (size_t)(end - second - 1)) != NULL)
        return false;
    ret->header = (struct part){ token, (size_t)(first - token) };
    ret->claims = (struct part){ first + 1, (size_t)(second - first - 1) };
    ret->signature = (struct part){ second + 1, (size_t)(end - second - 1) };
    ret->signed_bytes = (size_t)(second - token);
    return ret->header.bytes > 0 && ret->claims.bytes > 0;
}

bool jwt_looks_like_one(const char *token, size_t bytes)
{
    struct parts p;

    return split(token, bytes, &p);
}

static json_t *object_of(const struct part *p)
{
    uint8_t text[BASE64URL_BYTES(JWT_BYTES_MAX)];
    ssize_t n = base64url_decode(p->text, p->bytes, text, sizeof text);

    return n < 0 ? NULL : strict_json_object((const char *)text, (size_t)n);
}

/* --- the header -----------------------------------------------------------------------------
 */

/* "JWT" is the common one and "at+jwt" that of OAuth's access tokens (RFC 9068). Others, such as
 * "logout+jwt", are signed by the same issuer for another purpose. */
static bool type_is_ours(const json_t *type)
{
    const char *s = json_string_value(type);

    if (type == NULL)
        return true;
    if (s != NULL && strncasecmp(s, "application/", 12) == 0)
        s += 12;
    return s != NULL && (strcasecmp(s, "JWT") == 0 || strcasecmp(s, "at+jwt") == 0);
}

static enum token_fault find_key(const json_t *header, const struct jwks *keys,
                                 const struct jwk **ret)
{
    const json_t *id = json_object_get(header, "kid");
    const char *name = json_string_value(json_object_get(header, "alg"));
    const int algorithm = name != NULL ? jwt_algorithm_of(name) : -1;

    if (id != NULL && !json_is_string(id))
        return TOKEN_MALFORMED;
    if (json_object_get(header, "crit") != NULL || !type_is_ours(json_object_get(header, "typ")))
        return TOKEN_OTHER_TYPE;
    if (algorithm < 0)
        return TOKEN_BAD_ALGORITHM;
    *ret = jwks_find(keys, json_string_value(id), (enum jwt_algorithm)algorithm);
    if (*ret == NULL)
        return TOKEN_UNKNOWN_KEY;
    return (*ret)->algorithm == (enum jwt_algorithm)algorithm ? TOKEN_GOOD : TOKEN_BAD_ALGORITHM;
}

/* --- the signature --------------------------------------------------------------------------
 */

/* OpenSSL wants ECDSA signatures in DER. Returns the bytes, or 0. */
static size_t es256_der(const uint8_t *raw, uint8_t ret[ES256_DER_BYTES_MAX])
{
    ECDSA_SIG *sig = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(raw, ES256_BYTES / 2, NULL);
    BIGNUM *s = BN_bin2bn(raw + ES256_BYTES / 2, ES256_BYTES / 2, NULL);
    unsigned char *at = ret;
    int n = 0;

    if (sig != NULL && r != NULL && s != NULL && ECDSA_SIG_set0(sig, r, s) == 1) {
        r = s = NULL; /* sig has them now */
        n = i2d_ECDSA_SIG(sig, NULL);
        assert(n <= (int)ES256_DER_BYTES_MAX);
        n = i2d_ECDSA_SIG(sig, &at);
    }
    BN_free(r);
    BN_free(s);
    ECDSA_SIG_free(sig);
    return n > 0 ? (size_t)n : 0;
}

static bool begin(EVP_MD_CTX *x, const struct jwk *k)
{
    const EVP_MD *digest = k->algorithm == JWT_EDDSA ? NULL : EVP_sha256();
    EVP_PKEY_CTX *key;

    if (EVP_DigestVerifyInit(x, &key, digest, NULL, k->key) != 1)
        return false;
    /* The salt is as long as the digest: RFC 7518, section 3.5. */
    return k->algorithm != JWT_PS256 ||
           (EVP_PKEY_CTX_set_rsa_padding(key, RSA_PKCS1_PSS_PADDING) == 1 &&
            EVP_PKEY_CTX_set_rsa_pss_saltlen(key, RSA_PSS_SALTLEN_DIGEST) == 1);
}

static bool is_signed(const struct jwk *k, const char *token, const struct parts *p)
{
    uint8_t raw[SIGNATURE_BYTES_MAX], der[ES256_DER_BYTES_MAX];
    ssize_t n = base64url_decode(p->signature.text, p->signature.bytes, raw, sizeof raw);
    const uint8_t *signature = raw;
    size_t bytes = n > 0 ? (size_t)n : 0;
    EVP_MD_CTX *x;
    bool good;

    if (k->algorithm == JWT_ES256) {
        bytes = bytes == ES256_BYTES ? es256_der(raw, der) : 0;
        signature = der;
    }
    if (bytes == 0)
        return false;
    x = EVP_MD_CTX_new();
    good = x != NULL && begin(x, k) &&
           EVP_DigestVerify(x, signature, bytes, (const uint8_t *)token, p->signed_bytes) == 1;
    EVP_MD_CTX_free(x);
    ERR_clear_error();
    return good;
}

/* --- the claims -----------------------------------------------------------------------------
 */

/* A NumericDate, which may have a fraction. */
static bool time_of(const json_t *v, int64_t *ret)
{
    if (json_is_integer(v)) {
        *ret = json_integer_value(v);
        return *ret >= 0 && *ret <= TIME_S_MAX;
    }
    if (!json_is_real(v) || !(json_real_value(v) >= 0) || json_real_value(v) > (double)TIME_S_MAX)
        return false;
    *ret = (int64_t)floor(json_real_value(v));
    return true;
}

static enum token_fault check_times(const json_t *claims, int64_t leeway_s, int64_t now_s,
                                    int64_t *ret_until_s)
{
    static const char *const begin_claim[] = { "nbf", "iat" };
    int64_t s;

    if (!time_of(json_object_get(claims, "exp"), &s))
        return TOKEN_BAD_CLAIMS;
    *ret_until_s = s + leeway_s;
    if (now_s >= *ret_until_s)
        return TOKEN_EXPIRED;
    for (unsigned i = 0; i < 2; i++) {
        const json_t *v = json_object_get(claims, begin_claim[i]);

        if (v != NULL && !time_of(v, &s))
            return TOKEN_BAD_CLAIMS;
        if (v != NULL && s > now_s + leeway_s)
            return TOKEN_TOO_EARLY;
    }
    return TOKEN_GOOD;
}

static bool is_audience(const struct config_texts *wanted, const json_t *v)
{
    for (uint32_t i = 0; json_is_string(v) && i < wanted->n; i++) {
        if (strcmp(json_string_value(v), wanted->at[i]) == 0)
            return true;
    }
    return false;
}

static enum token_fault check_audience(const struct config_texts *wanted, const json_t *aud)
{
    const json_t *one;
    size_t i;

    if (!json_is_string(aud) && !json_is_array(aud))
        return TOKEN_BAD_CLAIMS;
    json_array_foreach(aud, i, one)
    {
        if (!json_is_string(one))
            return TOKEN_BAD_CLAIMS;
    }
    json_array_foreach(aud, i, one)
    {
        if (is_audience(wanted, one))
            return TOKEN_GOOD;
    }
    return is_audience(wanted, aud) ? TOKEN_GOOD : TOKEN_OTHER_AUDIENCE;
}

static unsigned role_of(const char *prefix, const char *word, size_t bytes)
{
    static const struct {
        const char *name;
        unsigned role;
    } known[] = { { "producer", ROLE_PRODUCER }, { "reader", ROLE_READER }, { "admin", ROLE_ALL } };
    const size_t skip = strlen(prefix);

    if (bytes < skip || memcmp(word, prefix, skip) != 0)
        return 0;
    for (unsigned i = 0; i < 3; i++) {
        if (strlen(known[i].name) == bytes - skip &&
            memcmp(known[i].name, word + skip, bytes - skip) == 0)
            return known[i].role;
    }
    return 0;
}

static unsigned roles_of(const char *prefix, const json_t *claim)
{
    const char *s = json_string_value(claim);
    unsigned roles = 0;
    const json_t *one;
    size_t i;

    while (s != NULL && *s != '\0') {
        const size_t n = strcspn(s, " ");

        roles |= role_of(prefix, s, n);
        s += n + (s[n] == ' ');
    }
    json_array_foreach(claim, i, one)
    {
        if (json_is_string(one))
            roles |= role_of(prefix, json_string_value(one), json_string_length(one));
    }
    return roles;
}

/* A claim by its name, or by a path like realm_access.roles. Names may have dots themselves, as
 * https://example.org/roles has. strict_json.h limits the depth. */
static const json_t *claim_at(const json_t *object, const char *path)
{
    const json_t *found = json_object_get(object, path);

    for (const char *dot = strchr(path, '.'); found == NULL && dot != NULL;
         dot = strchr(dot + 1, '.')) {
        const json_t *inner = json_object_getn(object, path, (size_t)(dot - path));

        if (json_is_object(inner))
            found = claim_at(inner, dot + 1);
    }
    return found;
}

static bool has_text(const json_t *claims, const char *name, const char *text)
{
    const char *s = json_string_value(json_object_get(claims, name));

    return s != NULL && strcmp(s, text) == 0;
}

static bool is_issuer(const char *wanted, const char *issuer)
{
    return strcmp(issuer, wanted) == 0 || (strcmp(wanted, "https://accounts.google.com") == 0 &&
                                           strcmp(issuer, "accounts.google.com") == 0);
}

static const json_t *audience_of(const json_t *claims)
{
    const json_t *aud = json_object_get(claims, "aud");
    const json_t *client = json_object_get(claims, "client_id");

    return aud == NULL && has_text(claims, "token_use", "access") && json_is_string(client) ? client
                                                                                            : aud;
}

/* NULL: it has none that counts. Anybody can enter another person's email address at an issuer. */
static const char *name_of(const struct config_jwt *rules, const json_t *claims)
{
    const json_t *name = claim_at(claims, rules->name_claim);

    if (json_string_length(json_object_get(claims, "sub")) == 0 || json_string_length(name) == 0 ||
        json_string_length(name) >= IDENTITY_NAME_BYTES)
        return NULL;
    if (strcmp(rules->name_claim, "email") == 0 &&
        !json_is_true(json_object_get(claims, "email_verified")))
        return NULL;
    return json_string_value(name);
}

unsigned jwt_roles(const struct config_jwt *rules, const struct identities *identities,
                   const struct identity *who)
{
    const unsigned listed = identities_jwt_role(identities, who->name);

    if (who->proof.claimed != 0)
        return listed != 0 ? who->proof.claimed & listed : who->proof.claimed;
    if (who->proof.is_notice || (listed != 0 && identities->is_emptied))
        return 0;
    static_assert(ROLE_PRODUCER == 1 && ROLE_READER == 2, "the choices of auth.jwt.default_role");
    return listed != 0 ? listed : rules->default_role;
}

static enum token_fault check_claims(const struct config_jwt *rules,
                                     const struct identities *identities, const json_t *claims,
                                     int64_t now_s, struct identity *ret)
{
    const char *issuer = json_string_value(json_object_get(claims, "iss"));
    const char *name = name_of(rules, claims);
    enum token_fault fault;

    if (issuer == NULL || name == NULL)
        return TOKEN_BAD_CLAIMS;
    if (!is_issuer(rules->issuer, issuer))
        return TOKEN_OTHER_ISSUER;
    fault = check_audience(&rules->audiences, audience_of(claims));
    if (fault == TOKEN_GOOD)
        fault = check_times(claims, rules->leeway_s, now_s, &ret->until_s);
    if (fault != TOKEN_GOOD)
        return fault;
    memcpy(ret->name, name, strlen(name) + 1);
    for (uint32_t i = 0; i < rules->role_claims.n; i++)
        ret->proof.claimed |=
            roles_of(rules->role_prefix, claim_at(claims, rules->role_claims.at[i]));
    /* A notice about somebody, such as a logout token, has that name too (RFC 8417), and not every
     * issuer says so in the header. */
    ret->proof.is_notice = json_object_get(claims, "events") != NULL;
    ret->roles = jwt_roles(rules, identities, ret);
    return ret->roles != 0 ? TOKEN_GOOD : TOKEN_NO_ROLE;
}

/* --- all of it ------------------------------------------------------------------------------
 */

enum token_fault jwt_verify(const struct config_jwt *rules, const struct jwks *keys,
                            const struct identities *identities, const char *token, size_t bytes,
                            int64_t now_s, struct identity *ret)
{
    struct identity who = { .proof.kind = SHOWN_JWT };
    const struct jwk *key = NULL;
    enum token_fault fault;
    struct parts p;
    json_t *o;

    assert(rules->issuer[0] != '\0' && rules->audiences.n > 0);
    if (bytes > JWT_BYTES_MAX)
        return TOKEN_TOO_LONG;
    if (!split(token, bytes, &p) || (o = object_of(&p.header)) == NULL)
        return TOKEN_MALFORMED;
    fault = find_key(o, keys, &key);
    json_decref(o);
    if (fault != TOKEN_GOOD)
        return fault;
    if (!is_signed(key, token, &p))
        return TOKEN_BAD_SIGNATURE;
    o = object_of(&p.claims);
    if (o == NULL)
        return TOKEN_MALFORMED;
    memcpy(who.proof.digest, key->digest, sizeof key->digest);
    fault = check_claims(rules, identities, o, now_s, &who);
    json_decref(o);
    if (fault == TOKEN_GOOD)
        *ret = who;
    return fault;
}
