/*
 * undefined.h - texts that stand for "there is none" where a number belongs.
 *
 * Feeds and programs write a missing price as a word (NaN, null), or as the largest or smallest
 * value of its integer type. The latter may have gone through a scale or a double before it became
 * text, so that 9223372036854775807 comes as 9223372036.854775807, 9223372036.85 or 9.22337E+18.
 *
 * Any thread; nothing is allocated.
 */
#ifndef SLUICE_IMPORT_UNDEFINED_H
#define SLUICE_IMPORT_UNDEFINED_H

#include <stddef.h>
#include <stdint.h>

/* An empty text is one of them. text is not terminated. */
bool is_undefined(const char *text, size_t bytes);
/* Of a time, whose digits may well begin like a limit's: a word, or a limit itself. */
bool is_undefined_time(const char *text, size_t bytes);

/* A quick first look: do a number's digits begin like a limit of an integer or a double? */
static inline bool undefined_may_be(uint64_t digits)
{
    if (digits <= 99999)
        return false;
    while (digits > 999999999)
        digits /= 100000;
    while (digits > 99999)
        digits /= 10;
    return digits == 92233 || digits == 18446 || digits == 17976 || digits == 17977 ||
           digits == 34028 || digits == 21474 || digits == 42949;
}

#endif
