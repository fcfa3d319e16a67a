/*
 * redact.h - takes secrets out of text that is given to others.
 *
 * In their place stands "***". These count as secrets:
 *
 *   user and password in an address     https://joe:pw@host
 *   what follows Bearer or Basic        Authorization: Bearer eyJ...
 *   JSON Web Tokens                     eyJ... with two dots
 *   values of names like password       db_password=pw, "client_secret": "pw", ?token=pw
 *   private keys in PEM
 *   tokens in the node's files          wherever they occur
 *
 * Thread:  any; no state but struct redact.
 * Memory:  results are the caller's.
 * Limits:  REDACT_FILE_BYTES_MAX of a file with tokens, REDACT_KNOWN_MAX of all.
 * Errors:  NULL without memory.
 */
#ifndef SLUICE_CLI_REDACT_H
#define SLUICE_CLI_REDACT_H

#include <jansson.h>
#include <stddef.h>

#define REDACT_FILE_BYTES_MAX ((size_t)1 << 20)
#define REDACT_KNOWN_MAX      65536u

struct redact {
    char **known; /* secrets, sorted */
    size_t n;
    size_t first[257]; /* where those begin that begin with this byte */
};

/* Adds the secrets of a file: the values of "token:" and "secret_access_key:", and other lines
 * whole. Returns 0 or a negative errno. */
int redact_learn(struct redact *r, const char *path);
void redact_fini(struct redact *r);

/* Returns the text without secrets; to be freed. It ends with a NUL, which *ret_bytes does not
 * count. */
char *redact_text(const struct redact *r, const char *text, size_t bytes, size_t *ret_bytes);

/* Does the same to all strings in a document. */
void redact_json(const struct redact *r, json_t *document);

#endif
