/*
 * tokens.h - ingest.tcp.tokens_file: one token on each line. Blanks at the end of a line, and empty
 * lines, do not count.
 *
 * Only the tokens' SHA-256 is kept. So the time of a comparison says nothing of a token.
 *
 * Thread:  any; a list does not change once it is made.
 * Memory:  token_list_parse() allocates; free() frees.
 * Limits:  TOKENS_BYTES_MAX.
 */
#ifndef SLUICE_NET_AUTH_TOKENS_H
#define SLUICE_NET_AUTH_TOKENS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TOKENS_BYTES_MAX   (1u << 20)
#define TOKEN_DIGEST_BYTES 32u

struct token_list {
    uint32_t n;
    uint8_t digest[][TOKEN_DIGEST_BYTES]; /* ascending */
};

/* 0 or -ENOMEM. */
int token_list_parse(struct token_list **ret, const char *text, size_t bytes);
bool token_list_has(const struct token_list *l, const uint8_t digest[TOKEN_DIGEST_BYTES]);

/* The digest of a token, which may be any bytes. Returns false without memory. */
bool token_digest(const void *token, size_t bytes, uint8_t ret[TOKEN_DIGEST_BYTES]);

#endif
