/*
 * tokens.c - see tokens.h.
 */
#include "net/auth/tokens.h"

#include <assert.h>
#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "net/token_file.h"

bool token_digest(const void *token, size_t bytes, uint8_t ret[TOKEN_DIGEST_BYTES])
{
    return EVP_Digest(token, bytes, ret, NULL, EVP_sha256(), NULL) == 1;
}

static int by_digest(const void *a, const void *b) { return memcmp(a, b, TOKEN_DIGEST_BYTES); }

/* A heading without a #, or a line that is disabled as in an INI file, is no secret. */
static bool may_be_comment(const char *token, size_t bytes)
{
    return token[0] == ';' || memchr(token, ' ', bytes) != NULL ||
           memchr(token, '\t', bytes) != NULL;
}

int token_list_parse(struct token_list **ret, const char *text, size_t bytes)
{
    const size_t n_max = bytes / TOKEN_BYTES_MIN;
    struct token_list *l = calloc(1, sizeof *l + n_max * TOKEN_DIGEST_BYTES);
    struct token_file file = { .next = text, .end = text + bytes };
    const char *token;

    assert(bytes <= TOKENS_BYTES_MAX);
    if (l == NULL)
        return -ENOMEM;
    for (size_t n = token_file_next(&file, &token); n > 0; n = token_file_next(&file, &token)) {
        if (n < TOKEN_BYTES_MIN || may_be_comment(token, n)) {
            short_tokens_add(&l->ignored, file.line);
            continue;
        }
        assert(l->n < n_max);
        if (!token_digest(token, n, l->digest[l->n++])) {
            free(l);
            return -ENOMEM;
        }
    }
    qsort(l->digest, l->n, TOKEN_DIGEST_BYTES, by_digest);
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
