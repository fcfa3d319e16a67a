/*
 * token_file.h - finds the tokens in a file as people save it, for nodes and for libsluice.
 *
 * A line has at most one token. These are not part of it: a byte order mark, blanks at both ends,
 * and a comment, which begins with a # at the start of the line or after a blank. A line is also
 * a comment if its first word has no letter or digit, as in "// old tokens" or "--------".
 *
 * Thread:  any.
 * Memory:  borrows the text.
 */
#ifndef SLUICE_NET_TOKEN_FILE_H
#define SLUICE_NET_TOKEN_FILE_H

#include <stddef.h>
#include <stdint.h>

struct token_file {
    const char *next, *end; /* the text that is left */
    uint32_t line;          /* of the last token, from 1 */
};

/* Returns the length of the next token, or 0 at the end of the file. */
size_t token_file_next(struct token_file *f, const char **ret_token);

#endif
