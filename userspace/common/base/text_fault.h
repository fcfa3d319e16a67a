/*
 * text_fault.h - what is wrong with a text that somebody has written, and where.
 */
#ifndef SLUICE_BASE_TEXT_FAULT_H
#define SLUICE_BASE_TEXT_FAULT_H

#include <errno.h>
#include <stddef.h>
#include <stdint.h>

#define TEXT_FAULT_BYTES 512u

struct text_fault {
    uint32_t line, column; /* from 1; a column is a character */
    char sentence[TEXT_FAULT_BYTES];
};

/* The place `at` bytes into the text. Returns -EINVAL. */
int text_fault(struct text_fault *ret, const char *text, size_t at, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* For errors without a place: writes the sentence, and returns the code. */
int text_fail(char *error, size_t error_bytes, int code, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
#define text_refuse(error, error_bytes, ...) text_fail(error, error_bytes, -EINVAL, __VA_ARGS__)

#endif
