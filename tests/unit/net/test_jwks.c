/*
 * test_jwks.c - key sets: which keys count, and why others are left out.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/auth/jwks.h"
#include "tests/lib/token_rig.h"

static char error[JWKS_ERROR_BYTES];

static int parse(struct jwks **ret, const char *text)
{
    /* An exact copy, so that a sanitizer sees every read behind the end. */
    const size_t n = strlen(text);
    char *exact = malloc(n > 0 ? n : 1);
    int rc;

    assert_non_null(exact);
    memcpy(exact, text, n);
    error[0] = '\0';
    rc = jwks_parse(ret, exact, n, error);
    free(exact);
    assert_int_equal(ERR_peek_error(), 0);
    assert_int_equal(rc < 0, error[0] != '\0');
    return rc;
}

/* A set of this one key, which is left out for that reason. */
static void is_left_out(const char *key, const char *why)
{
    char text[8192];
    struct jwks *s;

    snprintf(text, sizeof text, "{\"keys\":[%s]}", key);
    assert_int_equal(parse(&s, text), -22);
    if (strstr(error, why) == NULL)
        fail_msg("%s: %s", key, error);
}

static void keys_for_other_purposes_are_left_out(void **state)
{
    static const char *const more[][2] = {
        { ",\"use\":\"enc\"", "not for verifying" },
        { ",\"use\":7", "not for verifying" },
        { ",\"key_ops\":[\"encrypt\"]", "not for verifying" },
        { ",\"key_ops\":[]", "not for verifying" },
        { ",\"key_ops\":\"verify\"", "not for verifying" },
        { ",\"alg\":\"ES384\"", "its alg" },
        { ",\"alg\":\"RS256\"", "its alg" },
        { ",\"alg\":\"none\"", "its alg" },
        { ",\"alg\":\"HS256\"", "its alg" },
        { ",\"alg\":null", "its alg" },
    };
    static const char *const good[] = { ",\"use\":\"sig\"", ",\"key_ops\":[\"sign\",\"verify\"]",
                                        ",\"alg\":\"ES256\",\"x5c\":[\"?\"],\"new\":{}" };
    struct token_key k;
    char key[2048], text[4096];
    struct jwks *s;

    (void)state;
    token_key_make(&k, "k", JWT_ES256);
    for (unsigned i = 0; i < sizeof more / sizeof *more; i++) {
        token_jwk(&k, more[i][0], key, sizeof key);
        is_left_out(key, more[i][1]);
    }
    for (unsigned i = 0; i < 3; i++) {
        token_jwk(&k, good[i], key, sizeof key);
        snprintf(text, sizeof text, "{\"keys\":[%s,7,{\"kty\":\"oct\",\"k\":\"AAAA\"}]}", key);
        assert_int_equal(parse(&s, text), 0);
        assert_int_equal(s->n, 1);
        assert_int_equal(s->left_out, 2);
        assert_string_equal(s->left_out_why, "its kty is not RSA, EC or OKP");
        jwks_free(s);
    }
    token_key_free(&k);
}

static void weak_and_broken_keys_are_left_out(void **state)
{
    struct token_key k = { .id = "weak", .algorithm = JWT_RS256 };
    char key[4096];

    (void)state;
    k.key = EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)1024);
    assert_non_null(k.key);
    token_jwk(&k, "", key, sizeof key);
    is_left_out(key, "2048 to 8192 bits");
    token_key_free(&k);
    is_left_out("{\"kty\":\"RSA\",\"n\":\"\",\"e\":\"AQAB\"}", "its n or e");
    is_left_out("{\"kty\":\"RSA\",\"n\":\"AQ==\",\"e\":\"AQAB\"}", "its n or e");
    is_left_out("{\"kty\":\"RSA\",\"n\":\"Aw\",\"e\":\"AQ\"}", "even, or e is 1");
    is_left_out("{\"kty\":\"RSA\",\"n\":\"Ag\",\"e\":\"AQAB\"}", "even, or e is 1");
    is_left_out("{\"kty\":\"RSA\",\"n\":\"Aw\",\"e\":\"AQAAAAE\"}", "its n or e");
    is_left_out("{\"kty\":\"RSA\"}", "its n or e");
    is_left_out("{\"kty\":\"EC\",\"crv\":\"P-384\",\"x\":\"AA\",\"y\":\"AA\"}", "only P-256");
    is_left_out("{\"kty\":\"EC\",\"crv\":\"secp256k1\"}", "only P-256");
    is_left_out("{\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"AA\",\"y\":\"AA\"}", "32 bytes each");
    /* The point of RFC 7515, A.3, with another last digit. */
    is_left_out(
        "{\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":\"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU\","
        "\"y\":\"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a4\"}",
        "no point of P-256");
    is_left_out("{\"kty\":\"OKP\",\"crv\":\"X25519\",\"x\":\"AA\"}", "only P-256 and Ed25519");
    is_left_out("{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"AA\"}", "32 bytes");
    is_left_out("{\"kty\":\"oct\",\"k\":\"c2VjcmV0\",\"alg\":\"HS256\"}", "its kty");
    is_left_out("{}", "its kty");
    is_left_out("7", "not an object");
}

static void an_id_belongs_to_one_key(void **state)
{
    struct token_key k[3];
    char text[8192];
    struct jwks *s;

    (void)state;
    token_key_make(&k[0], "a", JWT_ES256);
    token_key_make(&k[1], "a", JWT_EDDSA);
    token_key_make(&k[2], "b", JWT_ES256);
    token_jwks(k, 3, text, sizeof text);
    assert_int_equal(parse(&s, text), 0);
    assert_int_equal(s->n, 2);
    assert_string_equal(s->left_out_why, "an earlier key has the same kid");
    assert_ptr_equal(jwks_find(s, "a", JWT_EDDSA), &s->at[0]); /* its algorithm is the caller's */
    assert_ptr_equal(jwks_find(s, "b", JWT_ES256), &s->at[1]);
    assert_null(jwks_find(s, "c", JWT_ES256));
    assert_null(jwks_find(s, NULL, JWT_ES256)); /* there are two */
    assert_null(jwks_find(s, NULL, JWT_RS256));
    jwks_free(s);
    for (unsigned i = 0; i < 3; i++)
        token_key_free(&k[i]);
}

static void what_is_no_key_set_is_refused(void **state)
{
    static const char *const bad[] = {
        "",
        "null",
        "[]",
        "{}",
        "{\"keys\":{}}",
        "{\"keys\":[]}",
        "{\"keys\":[",
        "{\"keys\":[]}x",
        "{\"keys\":[],\"keys\":[]}",
        "<html>",
        "{\"keys\":[[[[[[[[[]]]]]]]]]}",
    };
    char *text = calloc(1, JWKS_BYTES_MAX + 2);
    struct jwks *s;
    size_t n;

    (void)state;
    for (unsigned i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(parse(&s, bad[i]), -22);
    assert_non_null(text);
    n = (size_t)sprintf(text, "{\"keys\":[7");
    for (unsigned i = 0; i < JWKS_KEYS_MAX; i++)
        n += (size_t)sprintf(text + n, ",7");
    sprintf(text + n, "]}");
    assert_int_equal(parse(&s, text), -22);
    assert_non_null(strstr(error, "at most 64 keys"));
    memset(text, ' ', JWKS_BYTES_MAX + 1);
    assert_int_equal(parse(&s, text), -22);
    assert_non_null(strstr(error, "at most 256 KiB"));
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_for_other_purposes_are_left_out),
        cmocka_unit_test(weak_and_broken_keys_are_left_out),
        cmocka_unit_test(an_id_belongs_to_one_key),
        cmocka_unit_test(what_is_no_key_set_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
