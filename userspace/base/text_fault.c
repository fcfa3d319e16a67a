/*
 * text_fault.c - see text_fault.h.
 */
#include "base/text_fault.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/utf8.h"

/* The sentence quotes the text, and ends up on a terminal. */
static void plain_make(char *sentence)
{
    size_t left = strlen(sentence), n;

    for (; left > 0; sentence += n, left -= n) {
        n = utf8_bytes(sentence, left);
        if (n == 0 || utf8_is_control(sentence, n)) {
            n += n == 0;
            memset(sentence, '?', n);
        }
    }
}

int text_fault(struct text_fault *ret, const char *text, size_t at, const char *format, ...)
{
    va_list args;

    ret->line = ret->column = 1;
    for (size_t i = 0; i < at; i++) {
        if (text[i] == '\n') {
            ret->line++;
            ret->column = 1;
        } else if (((unsigned char)text[i] & 0xc0) != 0x80) {
            ret->column++;
        }
    }
    va_start(args, format);
    vsnprintf(ret->sentence, sizeof ret->sentence, format, args);
    va_end(args);
    plain_make(ret->sentence);
    return -EINVAL;
}
