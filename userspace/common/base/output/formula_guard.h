/*
 * formula_guard.h - the apostrophe that keeps a spreadsheet from computing a text in a CSV cell.
 *
 * A text gets one if it begins like a formula. So does a text that already looks guarded, like
 * '=1, so that a reader can take the guard off again without doubt.
 *
 * Any thread; nothing is allocated.
 */
#ifndef SLUICE_BASE_FORMULA_GUARD_H
#define SLUICE_BASE_FORMULA_GUARD_H

#include <stddef.h>
#include <string.h>

static inline bool formula_needs_guard(const char *text, size_t bytes)
{
    size_t i = 0;

    while (i < bytes && text[i] == '\'')
        i++;
    return i < bytes && memchr("=+-@\t\r", text[i], 6) != NULL;
}

static inline bool formula_has_guard(const char *text, size_t bytes)
{
    return bytes > 0 && text[0] == '\'' && formula_needs_guard(text, bytes);
}

#endif
