/*
 * token_file.c - see token_file.h.
 */
#include "net/token_file.h"

#include <assert.h>
#include <string.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static bool is_blank(char c) { return c == ' ' || c == '\t' || c == '\r'; }

static bool is_letter_or_digit(char c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static bool begins_with_word(const char *at, const char *end)
{
    while (at < end && !is_blank(*at) && !is_letter_or_digit(*at))
        at++;
    return at < end && is_letter_or_digit(*at);
}

/* Any line may have a byte order mark, because people concatenate files. */
static size_t token_of_line(const char *at, const char *end, const char **ret_token)
{
    const size_t mark = strlen(BYTE_ORDER_MARK);
    const char *last;

    if ((size_t)(end - at) >= mark && memcmp(at, BYTE_ORDER_MARK, mark) == 0)
        at += mark;
    while (at < end && is_blank(*at))
        at++;
    last = at;
    while (last < end && !(*last == '#' && (last == at || is_blank(last[-1]))))
        last++;
    while (last > at && is_blank(last[-1]))
        last--;
    *ret_token = at;
    return begins_with_word(at, last) ? (size_t)(last - at) : 0;
}

size_t token_file_next(struct token_file *f, const char **ret_token)
{
    size_t bytes = 0;

    assert(f->next <= f->end);
    while (bytes == 0 && f->next < f->end) {
        const char *newline = memchr(f->next, '\n', (size_t)(f->end - f->next));

        bytes = token_of_line(f->next, newline ?: f->end, ret_token);
        f->next = newline != NULL ? newline + 1 : f->end;
        f->line++;
    }
    return bytes;
}
