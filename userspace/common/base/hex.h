/* hex.h - bytes as hex digits. Thread:  any. */
#ifndef SLUICE_BASE_HEX_H
#define SLUICE_BASE_HEX_H

#include <sodium/utils.h>
#include <stddef.h>
#include <stdint.h>

/* Two lower-case digits for each of n bytes, and a NUL behind them: 2 * n + 1 characters. Returns
 * ret. */
static inline char *hex_put(char *ret, const void *data, size_t n)
{
    return sodium_bin2hex(ret, 2 * n + 1, data, n);
}

/* Of either case; -1: it is none. */
static inline int hex_digit(char c)
{
    return c >= '0' && c <= '9'   ? c - '0'
           : c >= 'a' && c <= 'f' ? c - 'a' + 10
           : c >= 'A' && c <= 'F' ? c - 'A' + 10
                                  : -1;
}

#endif
