/*
 * format_rest.h - writes a sentence in a function that takes a format like printf().
 *
 * A function that only sets an error's text and returns a code needs no wrapper: see text_fail().
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_BASE_FORMAT_REST_H
#define SLUICE_BASE_FORMAT_REST_H

#include <stdarg.h>
#include <stdio.h>

/* `format` is the last parameter before the three dots. A text that does not fit is cut. */
#define FORMAT_REST(to, bytes, format)                                                             \
    do {                                                                                           \
        va_list format_rest;                                                                       \
                                                                                                   \
        va_start(format_rest, format);                                                             \
        vsnprintf(to, bytes, format, format_rest);                                                 \
        va_end(format_rest);                                                                       \
    } while (0)

#endif
