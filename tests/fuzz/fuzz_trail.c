/*
 * fuzz_trail.c - any bytes as a LOG_TRAIL, and as the file of a day: the lines that a record gives
 * are never damaged, and all entries can be printed. Also as the file of the digests.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "audit/trail/check.h"
#include "audit/trail/list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void check_day(const struct log_record *r, const uint8_t *data, size_t bytes)
{
    const struct buffer file = { .at = strndup((const char *)data, bytes),
                                 .bytes = strnlen((const char *)data, bytes) };
    struct day_digests digests = { 0 };
    struct buffer right = { 0 };
    struct trail_pass pass = { 0 };

    if (!digests_parse(&digests, (const char *)file.data))
        assert(digests.n == 0);
    if (trail_pass_add(&pass, r, data) == 0)
        (void)trail_pass_day(&pass, 0, &file, digests_find(&digests, 0), &right);
    json_decref(pass.lines);
    free(right.data);
    free(digests.at);
    free(file.data);
}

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
    assert(damaged == 0 || !lines_are_whole((const char *)data, bytes, 1, 9));
    trail_print_csv(out, all, true);
    json_decref(all);
    lines_carry_over(out, (const char *)data, bytes, 2);
    check_day(&r, data, bytes);
    fclose(out);
    free(text);
    return 0;
}
