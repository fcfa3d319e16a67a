/*
 * test_csv_quotes.c - a quote too many costs the row that it is in, wherever it is, and line breaks
 * within quotes are text.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/table_reader.h"

#define ROWS                   8u
#define ROW_BYTES              160u
#define TABLE(...)             TABLE_AS(reader, __VA_ARGS__)
#define TABLE_AS(t, text, ...) table_begin(&t, text, strlen(text), ##__VA_ARGS__, NULL)

static struct table_reader reader;

static const char header[] = "type,source,id,timestamp,symbol,price,size,attributes.note\n";

/* Row i, whose every value says that it is. quoted: each cell in quotes. */
static size_t row_write(char *ret, unsigned i, bool quoted)
{
    const char *q = quoted ? "\"" : "";

    return (size_t)snprintf(ret, ROW_BYTES,
                            "%strade%s,%ss%s,%s%u%s,%s2026-12-21T10:00:0%uZ%s,%sAAPL%s,%s187.%u%s,"
                            "%s%u%s,%snote %u%s\n",
                            q, q, q, q, q, i, q, q, i, q, q, q, q, i + 1, q, q, i + 1, q, q, i, q);
}

static bool is_row(const sluice_v1_Event *e, unsigned i)
{
    char note[16];

    snprintf(note, sizeof(note), "note %u", i);
    return e->id.size == 1 && e->id.bytes[0] == '0' + i && strcmp(e->source, "s") == 0 &&
           e->timestamp_ns == (1797847200ull + i) * 1000000000ull &&
           strcmp(e->symbol, "AAPL") == 0 && e->detail.trade.price == 1870 + (int64_t)i + 1 &&
           e->detail.trade.size == i + 1 && e->attributes_count == 1 &&
           strcmp(e->attributes[0].value, note) == 0;
}

/* Reads all; every row that is not in `touched` (a bit each) has to come as it is, and no row may
 * vanish: each is an event, or is refused. */
static void others_are_whole(const char *table, unsigned touched)
{
    unsigned whole = 0, accepted = 0, refused = 0;
    int rc;

    table_begin(&reader, table, strlen(table), NULL);
    assert_int_equal(reader.begun, 0);
    while ((rc = read_csv_next(&reader.csv, &reader.form)) != 0) {
        const sluice_v1_Event *e = &reader.form.event;

        accepted += rc == 1;
        refused += rc == -EINVAL;
        for (unsigned i = 0; i < ROWS && rc == 1; i++)
            whole |= is_row(e, i) ? 1u << i : 0;
    }
    if ((whole | touched) != (1u << ROWS) - 1 || accepted + refused != ROWS)
        fail_msg("whole %x, touched %x, %u accepted, %u refused, of:\n%s", whole, touched, accepted,
                 refused, table);
    table_end(&reader);
}

/* Puts a quote at each byte of each row, or takes away each that is there. */
static void one_quote(bool quoted)
{
    char rows[ROWS][ROW_BYTES], table[ROWS * ROW_BYTES + sizeof(header)];

    for (unsigned i = 0; i < ROWS; i++)
        row_write(rows[i], i, quoted);
    for (unsigned bad = 0; bad < ROWS; bad++)
        for (size_t at = 0; at < strlen(rows[bad]); at++) {
            char *end = stpcpy(table, header);

            if (quoted && rows[bad][at] != '"')
                continue;
            for (unsigned i = 0; i < ROWS; i++) {
                if (i != bad) {
                    end = stpcpy(end, rows[i]);
                    continue;
                }
                end = (char *)mempcpy(end, rows[i], at);
                if (!quoted)
                    *end++ = '"';
                end = stpcpy(end, rows[i] + at + quoted);
            }
            others_are_whole(table, 1u << bad);
        }
}

static void a_quote_too_many_costs_its_row_alone(void **state) { one_quote(false); }

static void a_quote_too_few_costs_its_row_alone(void **state) { one_quote(true); }

/* The second one may close what the first one opened: in the same row, the next, or one behind.
 * Every pair of places with SLUICE_MODE=full, a third of them otherwise. */
static void two_quotes_too_many_cost_two_rows_at_most(void **state)
{
    char rows[ROWS][ROW_BYTES], table[ROWS * ROW_BYTES + sizeof(header)];
    const char *mode = getenv("SLUICE_MODE");
    const size_t step = mode != NULL && strcmp(mode, "full") == 0 ? 1 : 3;
    const unsigned first = 2;

    for (unsigned i = 0; i < ROWS; i++)
        row_write(rows[i], i, false);
    for (unsigned second = first + 1; second < first + 4; second++)
        for (size_t a = 0; a < strlen(rows[first]); a++)
            for (size_t b = a % step; b < strlen(rows[second]); b += step) {
                char *end = stpcpy(table, header);

                for (unsigned i = 0; i < ROWS; i++) {
                    size_t at = i == first ? a : b;

                    if (i == first || i == second) {
                        end = (char *)mempcpy(end, rows[i], at);
                        *end++ = '"';
                        end = stpcpy(end, rows[i] + at);
                    } else {
                        end = stpcpy(end, rows[i]);
                    }
                }
                others_are_whole(table, 1u << first | 1u << second);
            }
}

static void two_trades_never_become_the_text_of_a_third(void **state)
{
    TABLE("type,source,id,timestamp,symbol,price,size,attributes.note\n"
          "trade,s,1,2026-12-21T10:00:00Z,A,1,1,\"a\n"
          "trade,s,2,2026-12-21T10:00:00Z,A,2,1,b\n"
          "trade,s,3,2026-12-21T10:00:00Z,A,3,1,c\"\n"
          "trade,s,4,2026-12-21T10:00:00Z,A,4,1,d\n");
    table_refuses(&reader,
                  "line 2, column 8: a quote without its end (line 3, inside it, is a row");
    assert_int_equal(table_event(&reader)->detail.trade.price, 2);
    assert_string_equal(table_event(&reader)->attributes[0].value, "c\"");
    assert_int_equal(table_event(&reader)->detail.trade.price, 4);
    table_is_over(&reader);
}

/* Only the type says it where there is neither a time nor a price. */
static void events_without_time_and_price_are_not_swallowed_either(void **state)
{
    TABLE("type,source,id,attributes.note\n64,s,1,\"a\n64,s,2,b\n64,s,3,c\"\n64,s,4,"
          "\"two\nlines\"\n");
    table_refuses(&reader, "line 2, column 4: a quote without its end");
    for (unsigned i = 2; i <= 4; i++)
        assert_int_equal(table_event(&reader)->id.bytes[0], '0' + i);
    assert_string_equal(reader.form.event.attributes[0].value, "two\nlines");
    table_is_over(&reader);
}

/* In the first cell, the last one and between, with separators and quotes; and the row behind. */
static void line_breaks_within_quotes_are_text(void **state)
{
    static const char *const notes[] = {
        "one\ntwo",       "\n",          "a,b,c\n,,,\nd,e,f,g,h",
        "a \"word\"\nin", "x\n\n\n\ny,", "187.5\n2026-12-21T10:00:00Z"
    };
    char table[1024], quoted[256];

    for (size_t i = 0; i < sizeof(notes) / sizeof(notes[0]); i++)
        for (unsigned place = 0; place < 3; place++) {
            size_t n = 0;

            for (const char *c = notes[i]; *c; c++) {
                if (*c == '"')
                    quoted[n++] = '"';
                quoted[n++] = *c;
            }
            quoted[n] = '\0';
            snprintf(table, sizeof(table),
                     "%stype,%ssource,timestamp,price%s\n"
                     "%s%s%strade,%s%s%ss,2026-12-21T10:00:00Z,1.5%s%s%s\n"
                     "%strade,%ss,2026-12-21T10:00:01Z,2.5%s\n",
                     place == 0 ? "attributes.n," : "", place == 1 ? "attributes.n," : "",
                     place == 2 ? ",attributes.n" : "", place == 0 ? "\"" : "",
                     place == 0 ? quoted : "", place == 0 ? "\"," : "", place == 1 ? "\"" : "",
                     place == 1 ? quoted : "", place == 1 ? "\"," : "", place == 2 ? ",\"" : "",
                     place == 2 ? quoted : "", place == 2 ? "\"" : "", place == 0 ? "," : "",
                     place == 1 ? "," : "", place == 2 ? "," : "");
            TABLE(table);
            const sluice_v1_Event *e = table_event(&reader);

            assert_int_equal(e->detail.trade.price, 15);
            assert_string_equal(e->attributes[0].value, notes[i]);
            assert_int_equal(table_event(&reader)->detail.trade.price, 25);
            table_is_over(&reader);
        }
}

static void a_quote_at_the_end_of_the_table_costs_one_row(void **state)
{
    static const char *const ends[] = { "\"", "\"\n", "\"x", "\"x\n\n", "\"x\nhalf a line" };
    char table[256];

    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        snprintf(table, sizeof(table),
                 "type,source,timestamp,price,attributes.n\n"
                 "trade,s,2026-12-21T10:00:00Z,1,\n"
                 "trade,s,2026-12-21T10:00:00Z,2,%s",
                 ends[i]);
        TABLE(table);
        assert_int_equal(table_event(&reader)->detail.trade.price, 1);
        table_refuses(&reader, "line 3, column 5: a quote without its end");
        if (i == 4)
            table_refuses(&reader, "line 4: 1 cells");
        table_is_over(&reader);
    }
}

/* Nothing inside is a row, and the quote ends at the limit, before it, or behind it. */
static void a_long_quote_ends_within_the_longest_row_or_costs_one(void **state)
{
    static const char begin[] = "64,s,\"", head[] = "type,source,attributes.n,price\n";
    char *table = malloc(2 * CSV_ROW_BYTES_MAX);

    assert_non_null(table);
    for (int over = -8; over <= 8; over++) {
        char *at = stpcpy(stpcpy(table, head), begin);
        char *end = table + strlen(head) + CSV_ROW_BYTES_MAX + over - 2;
        unsigned rows = 0, refused = 0;
        int rc;

        for (; at < end; at++) /* a line of text has no cells */
            *at = (at - table) % 64 ? 'x' : '\n';
        strcpy(at, "\",\n64,after,,\n");
        TABLE(table);
        while ((rc = read_csv_next(&reader.csv, &reader.form)) != 0) {
            refused += rc < 0;
            rows += rc > 0 && strcmp(reader.form.event.source, "after") == 0;
        }
        assert_int_equal(rows, 1);
        assert_true(refused > 0); /* the text is too long for an attribute */
        table_end(&reader);
    }
    free(table);
}

/* Each line closes the quote of the one before and opens another. Were a row that is given up read
 * to the end of the table each time, this would take hours. */
static void lines_that_never_agree_are_read_in_time(void **state)
{
    const unsigned lines = 200000;
    static const char line[] = "a\",\"b\n";
    char *table = malloc(lines * strlen(line) + 128), *at;
    unsigned refused = 0;
    int rc;

    assert_non_null(table);
    at = stpcpy(table, header);
    for (unsigned i = 0; i < lines; i++)
        at = stpcpy(at, line);
    at += row_write(at, 7, false);
    TABLE(table);
    while ((rc = read_csv_next(&reader.csv, &reader.form)) == -EINVAL)
        refused++;
    assert_int_equal(rc, 1);
    assert_true(is_row(&reader.form.event, 7));
    assert_int_equal(refused, lines);
    table_is_over(&reader);
    free(table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quote_too_many_costs_its_row_alone),
        cmocka_unit_test(a_quote_too_few_costs_its_row_alone),
        cmocka_unit_test(two_quotes_too_many_cost_two_rows_at_most),
        cmocka_unit_test(two_trades_never_become_the_text_of_a_third),
        cmocka_unit_test(events_without_time_and_price_are_not_swallowed_either),
        cmocka_unit_test(line_breaks_within_quotes_are_text),
        cmocka_unit_test(a_quote_at_the_end_of_the_table_costs_one_row),
        cmocka_unit_test(a_long_quote_ends_within_the_longest_row_or_costs_one),
        cmocka_unit_test(lines_that_never_agree_are_read_in_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
