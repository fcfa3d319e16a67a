/*
 * bytes_text.c - see bytes_text.h.
 */
#include "base/output/bytes_text.h"

#include <stdio.h>

const char *bytes_text(char ret[BYTES_TEXT_BYTES], uint64_t n)
{
    static const char *const unit[] = { "B", "KiB", "MiB", "GiB", "TiB", "PiB" };
    double value = (double)n;
    unsigned i;

    for (i = 0; value >= 1024 && i + 1 < sizeof unit / sizeof *unit; i++)
        value /= 1024;
    snprintf(ret, BYTES_TEXT_BYTES, i ? "%.1f %s" : "%.0f %s", value, unit[i]);
    return ret;
}
