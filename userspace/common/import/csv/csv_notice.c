/*
 * csv_notice.c - the codes by which programs know the warnings about their input.
 */
#include "import/csv/csv_notice.h"

#include <assert.h>
#include <string.h>

#define OPENING ",\"warnings\":["

static const struct {
    unsigned notices;
    char code[24];
} codes[] = {
    { CSV_NOTICE_NEARLY_ZERO, "price-nearly-zero" },
    { CSV_NOTICE_EMPTY_VOLUME | CSV_NOTICE_NO_VOLUME | CSV_NOTICE_ONLY_TICKS, "volume-missing" },
    { CSV_NOTICE_SWAPPED, "volume-swapped" },
    { CSV_NOTICE_BOOK_UNBEGUN | CSV_NOTICE_BOOK_BROKEN | CSV_NOTICE_BOOK_CUT, "book-interrupted" },
    { CSV_NOTICE_RIVAL_COLUMN, "column-ambiguous" },
    { CSV_NOTICE_TIME_PART, "time-incomplete" },
    { CSV_NOTICE_32NDS | CSV_NOTICE_SHORT_CLOCK, "value-ambiguous" },
    { CSV_NOTICE_NO_SIZE | CSV_NOTICE_NO_QUOTE_SIZE, "size-missing" },
    { CSV_NOTICE_OTHER_TYPE | CSV_NOTICE_OTHER_SYMBOL | CSV_NOTICE_OTHER_DAY |
          CSV_NOTICE_OTHER_SOURCE,
      "option-overridden" },
    { CSV_NOTICE_OTHER_UNIT, "time-unit-changed" },
    { CSV_NOTICE_SHARED_SYMBOL, "symbol-shared" },
    { CSV_NOTICE_NO_SYMBOL, "symbol-missing" },
    { CSV_NOTICE_CONSOLIDATED, "trades-consolidated" },
    { CSV_NOTICE_NO_DETAIL, "prices-missing" },
    { CSV_NOTICE_GUARD, "text-guarded" },
};

static_assert(sizeof codes + sizeof OPENING <= CSV_NOTICE_JSON_BYTES, "all codes fit");

size_t csv_notice_json_put(char *to, size_t bytes_max, unsigned notices)
{
    char *at = to;

    assert(bytes_max > sizeof OPENING + sizeof *codes);
    for (size_t i = 0; notices != 0 && i < sizeof codes / sizeof *codes; i++) {
        if ((notices & codes[i].notices) == 0 || (size_t)(at - to) + sizeof *codes > bytes_max)
            continue;
        at = at == to ? stpcpy(at, OPENING "\"") : stpcpy(at - 1, ",\"");
        at = stpcpy(stpcpy(at, codes[i].code), "\"]");
    }
    *at = '\0';
    return (size_t)(at - to);
}
