/*
 * test_csv_pieces.c - a reader with threads gives the events, ids, line numbers and errors that it
 * gives alone. The pieces are tiny, so their borders fall into every kind of row.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "import/csv/read_csv.h"

#define ROWS         400u
#define SEEDS        12u
#define COUNT(array) (sizeof array / sizeof *array)

struct text {
    char *at;
    size_t bytes, read;
    bool breaks_off; /* reading fails once at its end */
};

static struct form form;
static uint8_t event[60000];
static unsigned from_threads; /* events */

static ssize_t text_read(void *text, void *to, size_t bytes_max)
{
    struct text *t = text;
    const size_t n = MIN(MIN(bytes_max, 97), t->bytes - t->read);

    if (n == 0 && t->breaks_off) {
        t->breaks_off = false;
        return -1;
    }
    memcpy(to, t->at + t->read, n);
    t->read += n;
    return (ssize_t)n;
}

static int type_find(void *unused, const char *name)
{
    return strcmp(name, "news") == 0 ? 64 : strcmp(name, "bar") == 0 ? 65 : -ENOENT;
}

static void result_print(FILE *out, int rc, uint64_t line, const char *error, size_t written)
{
    fprintf(out, "\n%d %ju %s ", rc, (uintmax_t)line, rc == -EINVAL ? error : "");
    if (rc > 0 && written == 0 && form.event.source[0] == '\0')
        strcpy(form.event.source, "file");
    const ssize_t bytes = rc <= 0       ? 0
                          : written > 0 ? (ssize_t)written
                                        : form_encode(&form, event, sizeof event);

    for (ssize_t i = 0; i < bytes; i++)
        fprintf(out, "%02x", event[i]);
}

/* Returns all results as text. */
static char *results_of(struct text text, const struct table_options *o, unsigned threads,
                        size_t piece_bytes)
{
    static struct read_csv r;
    char *results;
    size_t bytes;
    FILE *out = open_memstream(&results, &bytes);
    int rc = read_csv_init(
        &r, &(struct input){ .read = text_read, .arg = &text, .is_whole = true, .separator = ',' },
        o);

    assert_int_equal(rc, 0);
    form.type_of = type_find;
    r.threads = threads;
    r.piece_bytes = piece_bytes;
    r.source = "file";
    r.to = event;
    do {
        rc = read_csv_next(&r, &form);
        result_print(out, rc, r.row_line_number, r.error, r.written);
        fprintf(out, " %u %ju %d", rc > 0 ? r.values.notices : 0, (uintmax_t)r.filtered,
                r.row.seems_cut);
        from_threads += r.written > 0;
    } while (rc > 0 || rc == -EINVAL);
    read_csv_fini(&r);
    fclose(out);
    return results;
}

/* Each line has its own number in place of '#'. An odd one comes after every sixth usual one. */
static struct text text_make(unsigned seed, const char *header, const char *usual,
                             const char *const *odd, size_t odds)
{
    struct text t = { .breaks_off = seed % 4 == 3 };
    FILE *out = open_memstream(&t.at, &t.bytes);
    const char *end = seed % 2 ? "\r\n" : "\n";

    fprintf(out, "%s%s%s", seed % 3 ? "" : "\xef\xbb\xbf", header, end);
    for (unsigned i = 0; i < ROWS; i++) {
        const char *line = rand_r(&seed) % 7 ? usual : odd[(size_t)rand_r(&seed) % odds];

        for (; *line != '\0'; line++) {
            if (*line == '#')
                fprintf(out, "%03u", i);
            else
                fputc(*line, out);
        }
        fputs(i + 1 < ROWS || seed % 2 ? end : "", out);
    }
    fclose(out);
    return t;
}

static void threads_agree(const struct table_options *o, const char *header, const char *usual,
                          const char *const *odd, size_t odds)
{
    from_threads = 0;
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        const struct text text = text_make(seed, header, usual, odd, odds);
        char *alone = results_of(text, o, 0, 0);

        for (size_t piece_bytes = 50 + seed; piece_bytes < 5000; piece_bytes *= 4) {
            char *together = results_of(text, o, 1 + seed % 5, piece_bytes);

            assert_string_equal(alone, together);
            free(together);
        }
        free(alone);
        free(text.at);
    }
    assert_in_range(from_threads, SEEDS * ROWS / 2, UINT32_MAX);
}

#define HEADER      "type,timestamp,symbol,price,size,attributes.note"
#define ROW(values) "trade,2024-01-02T14:30:00.#Z,A," values
#define TWIN        "trade,2024-01-02T14:30:00.200Z,A,1.5,5,"

static void quotes_errors_and_equal_rows_cross_the_borders(void **state)
{
    static const char *const odd[] = {
        ROW("1.5,5,\"two\nlines\""),
        ROW("1.5,5,\"a row\n" ROW("1.5,5,within") "\nquotes\""),
        ROW("1.5,5,\"a \"\"quote\"\", and a comma\""),
        ROW("1.5,5,\"no end"),
        ROW("1.5,5,\"text\"behind"),
        ROW("1.5,5,'guarded"),
        ROW("1.5,5,") "\n" ROW("1.50,5,") "\n" ROW("1.5,5,"),
        ROW("1,234.5,5,"),
        ROW("no price,5,"),
        ROW("1.5,5"),
        ROW("1.5,5,,") "\n" ROW("1,234.5,5,"),
        TWIN,
        HEADER,
        "",
        "news,2024-01-02T14:30:00.#Z,A,,,own type",
        "trade,,A,1.5,5,no time",
    };
    struct table_options o = { .row_ids = true };

    threads_agree(&o, HEADER, ROW("#.25,5,"), odd, COUNT(odd));
    assert_null(table_option_set(&o, "only", "type=trade"));
    threads_agree(&o, HEADER, ROW("#.25,5,"), odd, COUNT(odd));
}

/* The first of the odd prices decides what the others mean, or whether they are refused. */
static void a_row_may_change_the_meaning_of_later_ones(void **state)
{
    static const char *const marks[] = { ROW("\"1,5\",5,"), ROW("1.5,5,"), ROW("1.234,5,"),
                                         ROW("\"1,234\",5,") };
    static const char *const units[] = { ROW("1.5,5,"), ROW("15000,5,") };

    threads_agree(&(struct table_options){ .row_ids = true, .numbers.on = true }, HEADER,
                  ROW("1#,5,"), marks, COUNT(marks));
    threads_agree(&(struct table_options){ .row_ids = true }, HEADER, ROW("1#,5,"), marks,
                  COUNT(marks));
    threads_agree(&(struct table_options){ .row_ids = true, .price_decimals = 4 }, HEADER,
                  ROW("0,1#,"), units, COUNT(units));
}

/* type_find() has a type of the user's own with this name, and that has no open. */
static void only_the_reader_asks_for_the_names_of_types(void **state)
{
    static const char *const odd[] = { "bar,2024-01-02T14:30:00Z,A,,1,2,1,2,1m" };

    threads_agree(&(struct table_options){ .row_ids = true },
                  "type,timestamp,symbol,price,open,high,low,close,length", ROW("1#,,,,,"), odd,
                  COUNT(odd));
}

/* Runs of one time are shorter and longer than the search in the queue, and some rows are late. */
static void equal_rows_are_counted_in_and_beyond_the_queue(void **state)
{
    enum { TIMES = 600, VALUES = 16 };
    static uint64_t seen[TIMES][VALUES];
    static struct row_ids ids;
    unsigned seed = 1;

    assert_int_equal(row_ids_init(&ids), 0);
    for (unsigned now = 0; now < TIMES; now++) {
        for (unsigned rows = now % 100 == 99 ? 2000 : 1 + (unsigned)rand_r(&seed) % 66; rows > 0;
             rows--) {
            const unsigned time = rand_r(&seed) % 3000 ? now : now / 2,
                           value = (unsigned)rand_r(&seed) % VALUES;
            const uint64_t digest = (1 + time * VALUES + value) * 0x9e3779b97f4a7c15u;

            assert_int_equal(row_ids_count(&ids, digest, 1 + time), seen[time][value]++);
        }
    }
    row_ids_fini(&ids);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(quotes_errors_and_equal_rows_cross_the_borders),
        cmocka_unit_test(a_row_may_change_the_meaning_of_later_ones),
        cmocka_unit_test(only_the_reader_asks_for_the_names_of_types),
        cmocka_unit_test(equal_rows_are_counted_in_and_beyond_the_queue),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
