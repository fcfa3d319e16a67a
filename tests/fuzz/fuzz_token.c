/*
 * fuzz_token.c - any bytes where strangers or issuers have a say about who somebody is.
 *
 * First byte: t, a token; h and c, the header and the claims of a token that is signed here, so
 * that they are looked at; k, a key set; i, an identities file; l, a tokens file.
 */
#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "net/auth/identities.h"
#include "net/auth/jwt.h"
#include "net/token_file.h"
#include "tests/lib/token_rig.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct token_key key;
static struct jwks *keys;
static struct identities *known;
static struct config_jwt rules;

static void begin(void)
{
    static const char file[] = "listed: {role: reader}";
    char text[4096], error[IDENTITIES_ERROR_BYTES];

    token_key_make(&key, "k", JWT_EDDSA);
    token_jwks(&key, 1, text, sizeof text);
    if (jwks_parse(&keys, text, strlen(text), error) < 0 ||
        identities_parse(&known, "f", file, strlen(file), error) < 0)
        abort();
    token_rules(&rules);
    rules.role_claims = (struct config_texts){ .n = 2, .at = { "scope", "a.b.roles" } };
}

static enum token_fault verify(const char *token, size_t bytes)
{
    struct identity who = { .roles = 0 };
    enum token_fault fault = jwt_verify(&rules, keys, known, token, bytes, TOKEN_NOW_S, &who);

    assert(ERR_peek_error() == 0 && token_fault_text(fault)[0] != '\0');
    assert((fault == TOKEN_GOOD) == (who.roles != 0));
    if (fault == TOKEN_GOOD) {
        assert(who.until_s > TOKEN_NOW_S && who.name[0] != '\0');
        assert(memchr(who.name, '\0', sizeof who.name) != NULL);
    }
    return fault;
}

static void signed_here(const char *header, const char *claims)
{
    static char token[TOKEN_BYTES_MAX];

    verify(token, token_sign(&key, header, claims, token, sizeof token));
}

static void key_set(const char *text, size_t bytes)
{
    char error[JWKS_ERROR_BYTES] = "";
    struct jwks *s = NULL;
    int rc = jwks_parse(&s, text, bytes, error);

    assert(ERR_peek_error() == 0 && (rc == 0) == (error[0] == '\0'));
    if (rc < 0)
        return;
    assert(s->n > 0 && s->n + s->left_out <= JWKS_KEYS_MAX);
    for (unsigned i = 0; i < s->n; i++)
        assert(s->at[i].key != NULL && s->at[i].algorithm < JWT_ALGORITHMS);
    jwks_free(s);
}

static void identities(const char *text, size_t bytes)
{
    char error[IDENTITIES_ERROR_BYTES] = "";
    struct identities *i = NULL;
    int rc = identities_parse(&i, "f", text, bytes, error);

    assert((rc == 0) == (error[0] == '\0') && (rc == 0) == (i != NULL));
    for (uint32_t e = 0; i != NULL && e < i->n; e++) {
        assert(i->at[e].is_network || identities_find(i, i->at[e].name) == e);
        (void)identities_permit(i, e, text, bytes < 64 ? bytes : 64);
    }
    identities_free(i);
}

static void token_lines(const char *text, size_t bytes)
{
    struct token_file file = { .next = text, .end = text + bytes };
    struct token_list *list = NULL;
    const char *token;
    uint32_t tokens = 0;

    for (size_t n = token_file_next(&file, &token); n > 0; n = token_file_next(&file, &token)) {
        assert(token >= text && token + n <= text + bytes && memchr(token, '\n', n) == NULL);
        assert(token[0] != '#' && token[0] != ' ' && token[n - 1] != ' ' && token[n - 1] != '\r');
        tokens++;
    }
    if (token_list_parse(&list, text, bytes) == 0)
        assert(list->n + list->ignored.n == tokens);
    free(list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *text = (const char *)data + 1;
    char *copy;

    if (keys == NULL)
        begin();
    if (size < 1 || size > 16384)
        return 0;
    copy = strndup(text, size - 1);
    if (copy == NULL)
        return 0;
    if (data[0] == 't')
        verify(text, size - 1);
    else if (data[0] == 'h')
        signed_here(copy, TOKEN_CLAIMS);
    else if (data[0] == 'c')
        signed_here("{\"alg\":\"EdDSA\"}", copy);
    else if (data[0] == 'k')
        key_set(text, size - 1);
    else if (data[0] == 'i')
        identities(text, size - 1);
    else if (data[0] == 'l')
        token_lines(text, size - 1);
    free(copy);
    return 0;
}
