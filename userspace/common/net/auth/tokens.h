/*
 * tokens.h - the tokens of ingest.tcp.tokens_file, whose syntax is in net/token_file.h.
 *
 * Only the tokens' SHA-256 is kept. So the time of a comparison says nothing of a token.
 *
 * Thread:  any; a list does not change once it is made.
 * Memory:  token_list_parse() allocates; free() frees.
 * Limits:  TOKENS_BYTES_MAX.
 */
#ifndef SLUICE_NET_AUTH_TOKENS_H
#define SLUICE_NET_AUTH_TOKENS_H

#include <stddef.h>
#include <stdint.h>

#define TOKENS_BYTES_MAX   (1u << 20)
#define TOKEN_BYTES_MIN    16u
#define TOKEN_DIGEST_BYTES 32u

/* The tokens of a file that are ignored, because they are short enough to be guessed. */
struct short_tokens {
    uint32_t n, first_line;
};

static inline void short_tokens_add(struct short_tokens *s, uint32_t line)
{
    if (s->n == 0 || line < s->first_line)
        s->first_line = line;
    s->n++;
}

struct token_list {
    struct short_tokens ignored;
    uint32_t n;
    uint8_t digest[][TOKEN_DIGEST_BYTES]; /* ascending */
};

/* 0 or -ENOMEM. */
int token_list_parse(struct token_list **ret, const char *text, size_t bytes);
bool token_list_has(const struct token_list *l, const uint8_t digest[TOKEN_DIGEST_BYTES]);

/* The digest of a token, which may be any bytes. Returns false without memory. */
bool token_digest(const void *token, size_t bytes, uint8_t ret[TOKEN_DIGEST_BYTES]);

#endif
