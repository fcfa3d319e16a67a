/*
 * test_jwt.c - JSON Web Tokens: good ones of every algorithm, and every known way to forge one.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/auth/base64url.h"
#include "net/auth/jwt.h"
#include "tests/lib/token_rig.h"

/* One key of each algorithm, and a second RSA key that nobody knows. */
static struct token_key keys[5];
#define RS256 (&keys[JWT_RS256])
#define ES256 (&keys[JWT_ES256])
#define EDDSA (&keys[JWT_EDDSA])
#define ALIEN (&keys[4])

static struct jwks *set;
static struct config_jwt rules;
static char token[TOKEN_BYTES_MAX];

static int make_keys(void **state)
{
    static const char *const id[] = { "rsa", "pss", "ec", "ed" };
    char text[16384], error[JWKS_ERROR_BYTES];

    (void)state;
    for (unsigned i = 0; i < 4; i++)
        token_key_make(&keys[i], id[i], (enum jwt_algorithm)i);
    token_key_make(ALIEN, "rsa", JWT_RS256);
    token_jwks(keys, 4, text, sizeof text);
    token_rules(&rules);
    return jwks_parse(&set, text, strlen(text), error);
}

static int free_keys(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 5; i++)
        token_key_free(&keys[i]);
    jwks_free(set);
    return 0;
}

static enum token_fault verify_at(size_t n, int64_t now_s, struct identity *ret)
{
    /* An exact copy, so that a sanitizer sees every read behind the end. */
    char *exact = malloc(n > 0 ? n : 1);
    enum token_fault fault;

    assert_non_null(exact);
    memcpy(exact, token, n);
    fault = jwt_verify(&rules, set, NULL, exact, n, now_s, ret);
    free(exact);
    assert_int_equal(ERR_peek_error(), 0);
    return fault;
}

static enum token_fault verify(size_t n)
{
    struct identity who = { .name = "untouched" };
    enum token_fault fault = verify_at(n, TOKEN_NOW_S, &who);

    if (fault != TOKEN_GOOD)
        assert_string_equal(who.name, "untouched");
    return fault;
}

/* With this header, and the usual claims. */
static enum token_fault with_header(const struct token_key *k, const char *header)
{
    return verify(token_sign(k, header, TOKEN_CLAIMS, token, sizeof token));
}

/* The usual claims, but `from` is replaced by `to`. */
static enum token_fault with_claim(const char *from, const char *to)
{
    char claims[4096];
    const char *at = strstr(TOKEN_CLAIMS, from);

    assert_non_null(at);
    snprintf(claims, sizeof claims, "%.*s%s%s", (int)(at - TOKEN_CLAIMS), TOKEN_CLAIMS, to,
             at + strlen(from));
    return verify(token_make(ES256, claims, token, sizeof token));
}

/* --- good ones ------------------------------------------------------------------------------- */

static void each_algorithm_is_accepted_with_its_key(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        struct identity who;
        size_t n = token_make(&keys[i], TOKEN_CLAIMS, token, sizeof token);

        assert_int_equal(verify_at(n, TOKEN_NOW_S, &who), TOKEN_GOOD);
        assert_string_equal(who.name, "feed-a");
        assert_int_equal(who.roles, ROLE_PRODUCER);
        assert_int_equal(who.until_s, TOKEN_NOW_S + 300 + 60);
    }
}

/* RFC 7515, A.2 and A.3, and RFC 8037, A.4: signatures that nobody here has made. Their claims are
 * no identity, so the verdict is about them, and not about the signature. */
static void signatures_of_the_standards_are_good(void **state)
{
    static const char *const example[][2] = {
        { "{\"keys\":[{\"kty\":\"RSA\",\"n\":\"ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_"
          "wWJcyQoTbji9k0l8W26mPddxH"
          "mfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT-SFd2lZS-pCgNMsD1W_"
          "YpRPEwOWvG6b32690r2jZ47soMZo9wGz"
          "jb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-"
          "UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3"
          "qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_"
          "h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXp"
          "oQ\",\"e\":\"AQAB\"}]}",
          "eyJhbGciOiJSUzI1NiJ9."
          "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvb"
          "S9pc19yb290Ijp0cnVlfQ.cC4hiUPoj9Eetdgtv3hF80EGrhuB__"
          "dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4B"
          "h-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_"
          "nZLgrnbyTyWzO75vRK5h6xBA"
          "rLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-"
          "eOkHWEsqtFZESc6BfI7noOPqvhJ1p"
          "hCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw" },
        { "{\"keys\":[{\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":"
          "\"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU\","
          "\"y\":\"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0\"}]}",
          "eyJhbGciOiJFUzI1NiJ9."
          "eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvb"
          "S9pc19yb290Ijp0cnVlfQ.DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-"
          "F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKT"
          "UJqPP3-Kg6NU1Q" },
        { "{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"11qYAYKxCrfVS_"
          "7TyWQHOg7hcvPapiMlrwIaaPcHUR"
          "o\"}]}",
          "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc.hgyY0il_MGCjP0JzlnLWG1PPOt7-"
          "09PGcvMg3"
          "AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg" },
    };
    static const enum token_fault verdict[] = { TOKEN_BAD_CLAIMS, TOKEN_BAD_CLAIMS,
                                                TOKEN_MALFORMED };

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        char error[JWKS_ERROR_BYTES], changed[1024];
        const char *text = example[i][1];
        struct identity who;
        struct jwks *s;

        assert_int_equal(jwks_parse(&s, example[i][0], strlen(example[i][0]), error), 0);
        assert_int_equal(jwt_verify(&rules, s, NULL, text, strlen(text), 1300819379, &who),
                         verdict[i]);
        snprintf(changed, sizeof changed, "%s", text);
        changed[strlen(text) - 20] ^= 1;
        assert_int_equal(jwt_verify(&rules, s, NULL, changed, strlen(text), 1300819379, &who),
                         TOKEN_BAD_SIGNATURE);
        jwks_free(s);
    }
}

static void roles_come_from_a_text_or_a_list(void **state)
{
    static const struct {
        const char *claim;
        unsigned roles;
    } good[] = {
        { "\"scope\":\"sluice.reader\"", ROLE_READER },
        { "\"scope\":\"  sluice.reader  sluice.producer \"", ROLE_READER | ROLE_PRODUCER },
        { "\"scope\":[\"email\",\"sluice.admin\",7]", ROLE_ALL },
    };
    static const char *const none[] = {
        "\"scope\":\"producer\"",         "\"scope\":\"sluice.producers\"",
        "\"scope\":\"sluice.\"",          "\"scope\":\"xsluice.producer\"",
        "\"scope\":\"Sluice:producer\"",  "\"scope\":[[\"sluice.producer\"]]",
        "\"scope\":{\"sluice.admin\":1}", "\"roles\":\"sluice.producer\"",
        "\"scope\":\"sluice.produce\"",
    };
    char claims[1024];
    struct identity who;

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        snprintf(claims, sizeof claims, "%.*s%s}",
                 (int)(strstr(TOKEN_CLAIMS, "\"scope\"") - TOKEN_CLAIMS), TOKEN_CLAIMS,
                 good[i].claim);
        assert_int_equal(
            verify_at(token_make(EDDSA, claims, token, sizeof token), TOKEN_NOW_S, &who),
            TOKEN_GOOD);
        assert_int_equal(who.roles, good[i].roles);
    }
    for (unsigned i = 0; i < sizeof none / sizeof *none; i++)
        assert_int_equal(with_claim("\"scope\":\"openid sluice.producer\"", none[i]),
                         TOKEN_NO_ROLE);
    rules.role_prefix[0] = '\0';
    assert_int_equal(with_claim("openid sluice.producer", "producer"), TOKEN_GOOD);
    token_rules(&rules);
}

static void a_claim_is_found_by_its_name_or_its_path(void **state)
{
    static const struct {
        const char *path, *claim;
        enum token_fault fault;
    } all[] = {
        { "https://a.test/roles", "\"https://a.test/roles\":[\"sluice.reader\"]", TOKEN_GOOD },
        { "a.b.c", "\"a\":{\"b\":{\"c\":\"sluice.reader\"}}", TOKEN_GOOD },
        { "a.my.app.c", "\"a\":{\"my\":{},\"my.app\":{\"c\":[\"sluice.reader\"]}}", TOKEN_GOOD },
        { "a.b", "\"a.b\":[],\"a\":{\"b\":\"sluice.reader\"}", TOKEN_NO_ROLE },
        { "a.b", "\"a\":[{\"b\":\"sluice.reader\"}]", TOKEN_NO_ROLE },
        { "a.b", "\"a\":\"sluice.reader\",\"b\":\"sluice.reader\"", TOKEN_NO_ROLE },
        { "a.", "\"a\":\"sluice.reader\"", TOKEN_NO_ROLE },
    };

    (void)state;
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        snprintf(rules.role_claims.at[0], CONFIG_TEXT_BYTES, "%s", all[i].path);
        assert_int_equal(with_claim("\"scope\":\"openid sluice.producer\"", all[i].claim),
                         all[i].fault);
    }
    token_rules(&rules);
}

static void types_of_access_tokens_are_accepted(void **state)
{
    (void)state;
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"kid\":\"ec\"}"), TOKEN_GOOD);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\"}"), TOKEN_GOOD);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"typ\":\"at+jwt\"}"), TOKEN_GOOD);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"typ\":\"application/AT+JWT\"}"),
                     TOKEN_GOOD);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"typ\":\"logout+jwt\"}"),
                     TOKEN_OTHER_TYPE);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"typ\":7}"), TOKEN_OTHER_TYPE);
}

/* --- forged ones ----------------------------------------------------------------------------- */

static void a_token_without_signature_is_refused(void **state)
{
    static const char *const none[] = { "none", "None", "NONE", "nOnE", "", "HS256", "RS1" };
    char header[128];

    (void)state;
    for (unsigned i = 0; i < sizeof none / sizeof *none; i++) {
        snprintf(header, sizeof header, "{\"alg\":\"%s\",\"kid\":\"rsa\"}", none[i]);
        assert_int_equal(with_header(NULL, header), TOKEN_BAD_ALGORITHM);
    }
    assert_int_equal(with_header(NULL, "{\"alg\":null}"), TOKEN_BAD_ALGORITHM);
    assert_int_equal(with_header(NULL, "{\"kid\":\"rsa\"}"), TOKEN_BAD_ALGORITHM);
    for (unsigned i = 0; i < 4; i++) {
        static const char *const name[] = { "RS256", "PS256", "ES256", "EdDSA" };

        snprintf(header, sizeof header, "{\"alg\":\"%s\",\"kid\":\"%s\"}", name[i], keys[i].id);
        assert_int_equal(with_header(NULL, header), TOKEN_BAD_SIGNATURE);
    }
}

/* If the token chose the algorithm, the public key, which everybody has, would be the secret. */
static void an_hmac_with_the_public_key_is_refused(void **state)
{
    size_t n =
        token_sign(NULL, "{\"alg\":\"HS256\",\"kid\":\"rsa\"}", TOKEN_CLAIMS, token, sizeof token);
    BIO *pem = BIO_new(BIO_s_mem());
    uint8_t mac[32];
    char *secret;
    long bytes;

    (void)state;
    assert_int_equal(PEM_write_bio_PUBKEY(pem, RS256->key), 1);
    bytes = BIO_get_mem_data(pem, &secret);
    assert_non_null(
        HMAC(EVP_sha256(), secret, (int)bytes, (const uint8_t *)token, n - 1, mac, NULL));
    n += token_base64url(mac, sizeof mac, token + n, sizeof token - n);
    BIO_free(pem);
    assert_int_equal(verify(n), TOKEN_BAD_ALGORITHM);
}

static void a_key_verifies_one_algorithm_only(void **state)
{
    struct token_key pss = *RS256;

    (void)state;
    pss.algorithm = JWT_PS256; /* a good signature by the right key, but not its algorithm */
    assert_int_equal(with_header(&pss, "{\"alg\":\"PS256\",\"kid\":\"rsa\"}"), TOKEN_BAD_ALGORITHM);
    assert_int_equal(with_header(&pss, "{\"alg\":\"RS256\",\"kid\":\"rsa\"}"), TOKEN_BAD_SIGNATURE);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"kid\":\"ed\"}"), TOKEN_BAD_ALGORITHM);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES384\",\"kid\":\"ec\"}"), TOKEN_BAD_ALGORITHM);
    assert_int_equal(with_header(ES256, "{\"alg\":\"es256\",\"kid\":\"ec\"}"), TOKEN_BAD_ALGORITHM);
}

static void a_kid_is_a_name_and_nothing_else(void **state)
{
    static const char *const kid[] = {
        "../../../../dev/null",
        "/dev/null",
        "ec' OR '1'='1",
        "https://attacker.test/keys.json",
        "ec ",
        "EC",
        "",
    };
    char header[256];

    (void)state;
    for (unsigned i = 0; i < sizeof kid / sizeof *kid; i++) {
        snprintf(header, sizeof header, "{\"alg\":\"ES256\",\"kid\":\"%s\"}", kid[i]);
        assert_int_equal(with_header(ES256, header), TOKEN_UNKNOWN_KEY);
    }
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"kid\":[\"ec\"]}"), TOKEN_MALFORMED);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"kid\":\"ec\\u0000\"}"),
                     TOKEN_MALFORMED);
}

/* The token brings its own key, or says where one is. */
static void keys_in_the_token_do_not_count(void **state)
{
    char jwk[2048], header[4096];

    (void)state;
    token_jwk(ALIEN, "", jwk, sizeof jwk);
    snprintf(header, sizeof header, "{\"alg\":\"RS256\",\"kid\":\"rsa\",\"jwk\":%s}", jwk);
    assert_int_equal(with_header(ALIEN, header), TOKEN_BAD_SIGNATURE);
    assert_int_equal(
        with_header(ALIEN, "{\"alg\":\"RS256\",\"kid\":\"rsa\",\"jku\":\"https://a.test/\"}"),
        TOKEN_BAD_SIGNATURE);
    assert_int_equal(
        with_header(ALIEN, "{\"alg\":\"RS256\",\"kid\":\"new\",\"x5u\":\"https://a.test/\"}"),
        TOKEN_UNKNOWN_KEY);
    assert_int_equal(with_header(ALIEN, "{\"alg\":\"RS256\",\"x5c\":[\"MIIB\"]}"),
                     TOKEN_BAD_SIGNATURE);
}

static void critical_extensions_are_refused(void **state)
{
    (void)state;
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"crit\":[\"b64\"],\"b64\":false}"),
                     TOKEN_OTHER_TYPE);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"crit\":[]}"), TOKEN_OTHER_TYPE);
    assert_int_equal(with_header(ES256, "{\"alg\":\"ES256\",\"crit\":null}"), TOKEN_OTHER_TYPE);
}

/* In 2022, Java accepted a signature of zeros for every text (CVE-2022-21449). */
static void an_ecdsa_signature_must_be_raw_and_not_zero(void **state)
{
    size_t n = token_make(ES256, TOKEN_CLAIMS, token, sizeof token), start;
    uint8_t raw[128] = { 0 }, good[64];

    (void)state;
    assert_int_equal(verify(n), TOKEN_GOOD);
    start = (size_t)(strrchr(token, '.') + 1 - token);
    assert_int_equal(base64url_decode(token + start, n - start, good, sizeof good), 64);
    for (size_t bytes = 0; bytes <= 128; bytes++)
        assert_int_equal(verify(start + token_base64url(raw, bytes, token + start, 1024)),
                         TOKEN_BAD_SIGNATURE);
    for (unsigned half = 0; half < 2; half++) { /* r = 0, s = 0 */
        memcpy(raw, good, sizeof good);
        memset(raw + half * 32, 0, 32);
        assert_int_equal(verify(start + token_base64url(raw, 64, token + start, 1024)),
                         TOKEN_BAD_SIGNATURE);
    }
    raw[0] = 0x30; /* a signature in DER, as other programs want it */
    raw[1] = 0x44;
    assert_int_equal(verify(start + token_base64url(raw, 70, token + start, 1024)),
                     TOKEN_BAD_SIGNATURE);
    assert_int_equal(verify(start + token_base64url(good, 64, token + start, 1024)), TOKEN_GOOD);
}

static void every_changed_character_is_noticed(void **state)
{
    size_t n = token_make(ES256, TOKEN_CLAIMS, token, sizeof token);

    (void)state;
    for (size_t i = 0; i < n; i++) {
        char was = token[i];

        token[i] = was == 'A' ? 'B' : 'A';
        assert_int_not_equal(verify(n), TOKEN_GOOD);
        token[i] = was;
    }
    for (size_t short_n = 0; short_n < n; short_n++)
        assert_int_not_equal(verify(short_n), TOKEN_GOOD);
    assert_int_equal(verify(n), TOKEN_GOOD);
}

/* Otherwise one token would have many forms, and who keeps a list of some would miss the others. */
static void a_token_has_one_form(void **state)
{
    static const char *const behind[] = {
        "=", "==", " ", "\n", "\r\n", "A", "AA", ".", "+", "%3D"
    };
    size_t n = token_make(ES256, TOKEN_CLAIMS, token, sizeof token);
    char last = token[n - 1];

    (void)state;
    for (unsigned i = 0; i < sizeof behind / sizeof *behind; i++) {
        memcpy(token + n, behind[i], strlen(behind[i]));
        assert_int_not_equal(verify(n + strlen(behind[i])), TOKEN_GOOD);
    }
    /* The last of 86 characters has four bits that belong to no byte. */
    for (const char *c = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_+/"; *c;
         c++) {
        token[n - 1] = *c;
        assert_int_equal(verify(n), *c == last ? TOKEN_GOOD : TOKEN_BAD_SIGNATURE);
    }
    memmove(token + 1, token, n);
    token[0] = ' ';
    assert_int_equal(verify(n + 1), TOKEN_MALFORMED);
}

static void what_is_no_token_is_malformed(void **state)
{
    static const char *const bad[] = {
        "",    ".",          "..", "...", "a.b", "a..c", "e30..", ".e30.", "e30.e30.e30.e30.e30",
        "e30", "W10.e30.AA",
    };

    (void)state;
    for (unsigned i = 0; i < sizeof bad / sizeof *bad; i++) {
        memcpy(token, bad[i], strlen(bad[i]));
        assert_int_equal(verify(strlen(bad[i])), TOKEN_MALFORMED);
    }
    memset(token, 'A', sizeof token);
    assert_int_equal(verify(sizeof token), TOKEN_TOO_LONG);
    assert_int_equal(verify(JWT_BYTES_MAX + 1), TOKEN_TOO_LONG);
    assert_int_equal(verify(JWT_BYTES_MAX), TOKEN_MALFORMED);
}

/* --- claims ---------------------------------------------------------------------------------- */

static void names_that_are_there_twice_are_refused(void **state)
{
    (void)state;
    assert_int_equal(with_claim("\"sub\":", "\"sub\":\"x\",\"sub\":"), TOKEN_MALFORMED);
    assert_int_equal(with_claim("\"sub\":", "\"s\\u0075b\":\"x\",\"sub\":"), TOKEN_MALFORMED);
    assert_int_equal(with_claim("\"exp\":", "\"exp\":9999999999,\"exp\":"), TOKEN_MALFORMED);
    assert_int_equal(with_header(ES256, "{\"alg\":\"none\",\"alg\":\"ES256\"}"), TOKEN_MALFORMED);
}

static void the_issuer_must_be_ours(void **state)
{
    (void)state;
    assert_int_equal(with_claim("https://issuer.test", "https://issuer.test/"), TOKEN_OTHER_ISSUER);
    assert_int_equal(with_claim("https://issuer.test", "https://issuer.tes"), TOKEN_OTHER_ISSUER);
    assert_int_equal(with_claim("https://issuer.test", ""), TOKEN_OTHER_ISSUER);
    assert_int_equal(with_claim("\"https://issuer.test\"", "[\"https://issuer.test\"]"),
                     TOKEN_BAD_CLAIMS);
    assert_int_equal(with_claim("\"iss\":", "\"is\":"), TOKEN_BAD_CLAIMS);
}

static void the_audience_must_be_ours(void **state)
{
    (void)state;
    assert_int_equal(with_claim("\"sluice.test\"", "[\"x\",\"sluice.test\"]"), TOKEN_GOOD);
    assert_int_equal(with_claim("\"sluice.test\"", "\"other.test\""), TOKEN_GOOD);
    assert_int_equal(with_claim("\"sluice.test\"", "\"sluice\""), TOKEN_OTHER_AUDIENCE);
    assert_int_equal(with_claim("\"sluice.test\"", "\"x sluice.test\""), TOKEN_OTHER_AUDIENCE);
    assert_int_equal(with_claim("\"sluice.test\"", "[]"), TOKEN_OTHER_AUDIENCE);
    assert_int_equal(with_claim("\"sluice.test\"", "[[\"sluice.test\"]]"), TOKEN_BAD_CLAIMS);
    assert_int_equal(with_claim("\"sluice.test\"", "[\"sluice.test\",1]"), TOKEN_BAD_CLAIMS);
    assert_int_equal(with_claim("\"sluice.test\"", "{\"sluice.test\":true}"), TOKEN_BAD_CLAIMS);
    assert_int_equal(with_claim("\"sluice.test\"", "true"), TOKEN_BAD_CLAIMS);
    assert_int_equal(with_claim("\"aud\":", "\"au\":"), TOKEN_BAD_CLAIMS);
}

static void a_token_counts_from_nbf_to_exp(void **state)
{
    size_t n = token_make(ES256, TOKEN_CLAIMS, token, sizeof token);
    const int64_t exp = TOKEN_NOW_S + 300, leeway = rules.leeway_s;
    struct identity who;

    (void)state;
    assert_int_equal(verify_at(n, exp + leeway - 1, &who), TOKEN_GOOD);
    assert_int_equal(verify_at(n, exp + leeway, &who), TOKEN_EXPIRED);
    assert_int_equal(verify_at(n, exp + leeway + 1, &who), TOKEN_EXPIRED);
    assert_int_equal(verify_at(n, TOKEN_NOW_S - leeway, &who), TOKEN_GOOD);
    assert_int_equal(verify_at(n, TOKEN_NOW_S - leeway - 1, &who), TOKEN_TOO_EARLY);
    rules.leeway_s = 0;
    assert_int_equal(verify_at(n, exp - 1, &who), TOKEN_GOOD);
    assert_int_equal(verify_at(n, exp, &who), TOKEN_EXPIRED);
    token_rules(&rules);
    /* Either of the two is enough. */
    assert_int_equal(with_claim("\"nbf\":1797863400", "\"nbf\":1797863461"), TOKEN_TOO_EARLY);
    assert_int_equal(with_claim("\"iat\":1797863400", "\"iat\":1797863461"), TOKEN_TOO_EARLY);
    assert_int_equal(with_claim("\"iat\":1797863400,\"nbf\":1797863400,", ""), TOKEN_GOOD);
}

static void times_are_numbers(void **state)
{
    static const char *const bad[] = {
        "\"1797863700\"", "-1",           "-0.5", "9007199254740993", "1e300", "null",
        "true",           "[1797863700]", "1e16",
    };
    char to[64];

    (void)state;
    for (unsigned i = 0; i < sizeof bad / sizeof *bad; i++) {
        snprintf(to, sizeof to, "\"exp\":%s", bad[i]);
        assert_int_equal(with_claim("\"exp\":1797863700", to), TOKEN_BAD_CLAIMS);
        snprintf(to, sizeof to, "\"nbf\":%s", bad[i]);
        assert_int_equal(with_claim("\"nbf\":1797863400", to), TOKEN_BAD_CLAIMS);
    }
    assert_int_equal(with_claim("\"exp\":1797863700", "\"exp\":9223372036854775808"),
                     TOKEN_MALFORMED);
    assert_int_equal(with_claim("\"exp\":1797863700", "\"exp\":1e999"), TOKEN_MALFORMED);
    assert_int_equal(with_claim("\"exp\":1797863700", "\"exp\":1797863700.75"), TOKEN_GOOD);
    assert_int_equal(with_claim("\"exp\":1797863700", "\"exp\":1797863340.9"), TOKEN_EXPIRED);
    assert_int_equal(with_claim("\"exp\":1797863700,", ""), TOKEN_BAD_CLAIMS);
}

static void a_subject_is_a_name(void **state)
{
    char to[512];

    (void)state;
    assert_int_equal(with_claim("\"sub\":\"feed-a\"", "\"sub\":\"\""), TOKEN_BAD_CLAIMS);
    assert_int_equal(with_claim("\"sub\":\"feed-a\"", "\"sub\":7"), TOKEN_BAD_CLAIMS);
    assert_int_equal(with_claim("\"sub\":\"feed-a\",", ""), TOKEN_BAD_CLAIMS);
    assert_int_equal(with_claim("feed-a", "feed\\u0000-a"), TOKEN_MALFORMED);
    assert_int_equal(with_claim("feed-a", "feed\xff-a"), TOKEN_MALFORMED);
    snprintf(to, sizeof to, "%0255d", 0);
    assert_int_equal(with_claim("feed-a", to), TOKEN_GOOD);
    snprintf(to, sizeof to, "%0256d", 0);
    assert_int_equal(with_claim("feed-a", to), TOKEN_BAD_CLAIMS);
}

static void deeply_nested_claims_are_refused(void **state)
{
    char to[4096] = "", deep[2048];

    (void)state;
    assert_int_equal(with_claim("\"sub\":", "\"x\":[[[[[[[\"]]]]]]]]]\"]]]]]]],\"sub\":"),
                     TOKEN_GOOD);
    assert_int_equal(with_claim("\"sub\":", "\"x\":[[[[[[[[]]]]]]]],\"sub\":"), TOKEN_MALFORMED);
    memset(deep, '[', 1500);
    deep[1500] = '\0';
    snprintf(to, sizeof to, "\"x\":%s,\"sub\":", deep);
    assert_int_equal(with_claim("\"sub\":", to), TOKEN_MALFORMED);
}

static void every_fault_has_a_sentence(void **state)
{
    (void)state;
    for (unsigned i = 0; i < TOKEN_FAULTS; i++) {
        for (unsigned j = 0; j < i; j++)
            assert_string_not_equal(token_fault_text(i), token_fault_text(j));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_algorithm_is_accepted_with_its_key),
        cmocka_unit_test(signatures_of_the_standards_are_good),
        cmocka_unit_test(roles_come_from_a_text_or_a_list),
        cmocka_unit_test(a_claim_is_found_by_its_name_or_its_path),
        cmocka_unit_test(types_of_access_tokens_are_accepted),
        cmocka_unit_test(a_token_without_signature_is_refused),
        cmocka_unit_test(an_hmac_with_the_public_key_is_refused),
        cmocka_unit_test(a_key_verifies_one_algorithm_only),
        cmocka_unit_test(a_kid_is_a_name_and_nothing_else),
        cmocka_unit_test(keys_in_the_token_do_not_count),
        cmocka_unit_test(critical_extensions_are_refused),
        cmocka_unit_test(an_ecdsa_signature_must_be_raw_and_not_zero),
        cmocka_unit_test(every_changed_character_is_noticed),
        cmocka_unit_test(a_token_has_one_form),
        cmocka_unit_test(what_is_no_token_is_malformed),
        cmocka_unit_test(names_that_are_there_twice_are_refused),
        cmocka_unit_test(the_issuer_must_be_ours),
        cmocka_unit_test(the_audience_must_be_ours),
        cmocka_unit_test(a_token_counts_from_nbf_to_exp),
        cmocka_unit_test(times_are_numbers),
        cmocka_unit_test(a_subject_is_a_name),
        cmocka_unit_test(deeply_nested_claims_are_refused),
        cmocka_unit_test(every_fault_has_a_sentence),
    };

    return cmocka_run_group_tests(tests, make_keys, free_keys);
}
