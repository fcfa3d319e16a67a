/*
 * fuzz_trail.c - any bytes as a LOG_TRAIL, and as the file of a day: the lines that a record gives
 * are never damaged, and all entries can be printed.
 */
#include <assert.h>
#include <stdlib.h>

#include "archive/trail/list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    const struct log_record r = { .index = 7, .type = LOG_TRAIL, .payload_bytes = (uint32_t)bytes };
    char *text = NULL;
    size_t n = 0, damaged;
    FILE *out = open_memstream(&text, &n);
    json_t *all;

    lines_print(out, &r, data);
    fflush(out);
    json_decref(lines_settle(text, n, &damaged));
    assert(damaged == 0);
    all = lines_settle((const char *)data, bytes, &damaged);
    trail_print_csv(out, all, true);
    json_decref(all);
    fclose(out);
    free(text);
    return 0;
}
