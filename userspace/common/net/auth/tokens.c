/*
 * tokens.c - see tokens.h.
 */
#include "net/auth/tokens.h"

#include <assert.h>
#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

bool token_digest(const void *token, size_t bytes, uint8_t ret[TOKEN_DIGEST_BYTES])
{
    return EVP_Digest(token, bytes, ret, NULL, EVP_sha256(), NULL) == 1;
}

/* Finds the token at the beginning of a line; *ret_next: the next line. */
static size_t token_at(const char *line, const char *end, const char **ret_next)
{
    const char *eol = memchr(line, '\n', (size_t)(end - line));
    size_t n = (size_t)((eol ? eol : end) - line);

    while (n > 0 && (line[n - 1] == '\r' || line[n - 1] == ' '))
        n--;
    *ret_next = eol ? eol + 1 : end;
    return n;
}

static uint32_t count(const char *text, size_t bytes)
{
    uint32_t n = 0;

    for (const char *line = text, *end = text + bytes; line < end;)
        n += token_at(line, end, &line) > 0;
    return n;
}

static int by_digest(const void *a, const void *b) { return memcmp(a, b, TOKEN_DIGEST_BYTES); }

int token_list_parse(struct token_list **ret, const char *text, size_t bytes)
{
    const uint32_t n = count(text, bytes);
    struct token_list *l = malloc(sizeof *l + (size_t)n * TOKEN_DIGEST_BYTES);

    assert(bytes <= TOKENS_BYTES_MAX);
    if (l == NULL)
        return -ENOMEM;
    l->n = 0;
    for (const char *line = text, *next, *end = text + bytes; line < end; line = next) {
        const size_t token = token_at(line, end, &next);

        if (token > 0 && !token_digest(line, token, l->digest[l->n++])) {
            free(l);
            return -ENOMEM;
        }
    }
    assert(l->n == n);
    qsort(l->digest, n, TOKEN_DIGEST_BYTES, by_digest);
    *ret = l;
    return 0;
}

bool token_list_has(const struct token_list *l, const uint8_t digest[TOKEN_DIGEST_BYTES])
{
    for (uint32_t i = 0; i < l->n; i++) {
        if (memcmp(l->digest[i], digest, TOKEN_DIGEST_BYTES) == 0)
            return true;
    }
    return false;
}
