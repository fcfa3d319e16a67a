/*
 * exchange_suffix.h - says which of an exchange's symbols get its suffix, such as _PERP. The
 * collector and `sluice send` both ask here, so a stream and its daily files have the same symbols.
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_SUFFIX_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_SUFFIX_H

#include <fnmatch.h>

#define EXCHANGE_SUFFIX_FOR_BYTES 64u

/* suffix_for is that key of a description: a shell pattern, or ! and one for the other symbols. */
static inline bool exchange_suffix_applies(const char *suffix_for, const char *symbol)
{
    const bool is_negated = *suffix_for == '!';

    return (fnmatch(suffix_for + is_negated, symbol, 0) == 0) != is_negated;
}

/* exchange_file.c: copies that key from a ready description that has it. Returns 0 or -ENOMEM. */
int exchange_ready_suffix_for(const char *exchange, char ret[EXCHANGE_SUFFIX_FOR_BYTES]);

#endif
