/*
 * fuzz_conditions.c - any text as a table of sale conditions.
 *
 * A table has only known restrictions, and none for a space. A refusal names a line and a column.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "query/bars/conditions.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size > 0 ? (const char *)data : "", size), error[YAML_ERROR_BYTES] = "";
    struct conditions table;
    unsigned line, column;
    int e;

    if (text == NULL || size > YAML_BYTES_MAX) {
        free(text);
        return 0;
    }
    e = conditions_read(&table, "table", text, error);
    assert(e == 0 || (e == -EINVAL && sscanf(error, "table:%u:%u: ", &line, &column) == 2));
    assert(e < 0 || table.rule[' '] == 0);
    for (unsigned c = 0; e == 0 && c < 256; c++)
        assert(table.rule[c] < 2 * SALE_AUCTION);
    free(text);
    return 0;
}
