/*
 * distance.c - see distance.h.
 */
#include "base/distance.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

uint32_t name_distance(const char *a, const char *b)
{
    uint32_t row[3][129];
    size_t a_bytes = strnlen(a, 128), b_bytes = strnlen(b, 128);

    static_assert(sizeof row[0] / sizeof row[0][0] > 128, "a row holds the longest text");
    for (size_t j = 0; j <= b_bytes; j++)
        row[0][j] = (uint32_t)j;
    for (size_t i = 1; i <= a_bytes; i++) {
        uint32_t *now = row[i % 3], *before = row[(i + 2) % 3], *older = row[(i + 1) % 3];

        now[0] = (uint32_t)i;
        for (size_t j = 1; j <= b_bytes; j++) {
            uint32_t d = before[j - 1] + (a[i - 1] != b[j - 1]);

            d = before[j] + 1 < d ? before[j] + 1 : d;
            d = now[j - 1] + 1 < d ? now[j - 1] + 1 : d;
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] &&
                older[j - 2] + 1 < d)
                d = older[j - 2] + 1;
            now[j] = d;
        }
    }
    assert(row[a_bytes % 3][b_bytes] <= (a_bytes > b_bytes ? a_bytes : b_bytes));
    return row[a_bytes % 3][b_bytes];
}
