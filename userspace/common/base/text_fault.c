/*
 * text_fault.c - see text_fault.h.
 */
#include "base/text_fault.h"

#include <errno.h>
#include <stdio.h>

#include "base/format_rest.h"
#include "base/utf8.h"

int text_fault(struct text_fault *ret, const char *text, size_t at, const char *format, ...)
{
    ret->line = ret->column = 1;
    for (size_t i = 0; i < at; i++) {
        if (text[i] == '\n') {
            ret->line++;
            ret->column = 1;
        } else if (((unsigned char)text[i] & 0xc0) != 0x80) {
            ret->column++;
        }
    }
    FORMAT_REST(ret->sentence, sizeof ret->sentence, format);
    utf8_make_plain(ret->sentence); /* it quotes the text */
    return -EINVAL;
}

int text_fail(char *error, size_t error_bytes, int code, const char *format, ...)
{
    FORMAT_REST(error, error_bytes, format);
    return code;
}
