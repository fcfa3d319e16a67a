/*
 * fuzz_csv.c - a table: every row is an event or an error that names its line, no line of the table
 * is read twice, and the reader gets to the end. A first byte below 16 chooses the options.
 */
#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "cli/print/print_event.h"
#include "import/csv/read_csv.h"

/* The quick ways must make the event that the general reader and nanopb make. */
static void general_compare(struct read_csv *general, const struct form *quick, int result,
                            const char *error)
{
    static struct form f;
    static uint8_t event[65536], expected[65536];
    ssize_t bytes;

    f.time_unit = quick->time_unit;
    f.numbers = quick->numbers;
    f.round = quick->round;
    assert(read_csv_next(general, &f) == result);
    assert(result >= 0 || strcmp(general->error, error) == 0);
    if (result != 1)
        return;
    bytes = form_encode(quick, event, sizeof event);
    assert(bytes > 0 && form_encode(&f, expected, sizeof expected) == bytes);
    /* With little room nanopb writes it, and that puts a bar after the attributes. */
    if (bytes < 4096 && f.event.which_detail != sluice_v1_Event_bar_tag)
        assert(form_encode(&f, expected, 4096) == bytes);
    assert(memcmp(event, expected, (size_t)bytes) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct table_options options_of(uint8_t choice)
{
    struct table_options o = { .type = "trade", .symbol = "S", .rest = TABLE_REST_SKIP };

    assert(table_option_set(&o, "map", "px=price") == NULL);
    o.rest = choice & 1 ? TABLE_REST_KEEP : TABLE_REST_SKIP;
    o.maps = choice & 2 ? 1 : 0;
    o.decimal_comma = choice & 2;
    o.numbers = (struct number_style){ .on = choice & 1, .mark = choice & 2 ? ',' : '\0' };
    o.price_decimals = choice & 4 ? 9 : 0;
    o.time_zone = choice & 4 ? "America/New_York" : NULL;
    o.has_time_unit = (choice & 9) == 8;
    o.date = choice & 8 ? "2026-12-21" : NULL;
    o.time_zone = choice & 8 ? "UTC" : o.time_zone;
    return o;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct form f;
    struct table_options options = { 0 };
    struct read_csv r, general;
    size_t rows = 0;
    uint64_t line = 0;
    int rc;

    f.time_unit = FORM_TIME_NS;
    f.numbers = FORM_NUMBERS_UNSAID;
    f.round = (struct form_round){ 0 };
    if (bytes > 1 && data[0] < 16 && data[0] != '\n' && data[0] != '\r' && data[0] != '\t') {
        options = options_of(data[0]);
        f.time_unit = options.has_time_unit ? FORM_TIME_MS : FORM_TIME_NS;
        f.numbers = (data[0] & 6) == 6 ? FORM_NUMBERS_SCALED : FORM_NUMBERS_UNSAID;
        f.round = (struct form_round){ .on = data[0] & 1, .decimals = data[0] };
        data++;
        bytes--;
    }
    if (bytes == 0)
        return 0;
    FILE *in = fmemopen((void *)(uintptr_t)data, bytes, "r");
    FILE *again = fmemopen((void *)(uintptr_t)data, bytes, "r");

    assert(in && again);
    read_csv_init(&general, &(struct input){ .file = again }, &options);
    general.is_quick = false;
    rc = read_csv_init(&r, &(struct input){ .file = in }, &options);
    assert(rc == 0 || (rc == -EINVAL && strncmp(r.error, "line ", 5) == 0) ||
           (rc == -EILSEQ && r.error[0]));
    while (rc == 0) {
        int next = read_csv_next(&r, &f);

        general_compare(&general, &f, next, r.error);
        rows++;
        assert(rows <= bytes + 2);
        if (next == 0)
            break;
        assert(r.row_line_number > line);
        line = r.row_line_number;
        if (next == -EILSEQ) { /* another table begins, or UTF-16 is cut off */
            assert(strstr(r.error, "another header") || r.row.lines.refused);
            break;
        }
        assert(next == 1 || (next == -EINVAL && strncmp(r.error, "line ", 5) == 0));
    }
    read_csv_fini(&r);
    read_csv_fini(&general);
    fclose(in);
    fclose(again);
    return 0;
}
