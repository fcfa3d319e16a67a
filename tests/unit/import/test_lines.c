/*
 * test_lines.c - lines out of anything: encodings, ends of lines, lengths, pipes that dribble.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/encoding.h"
#include "import/lines.h"

#define LINE_BYTES_MAX 1000u

static struct lines lines;

static void begin_bytes(const void *text, size_t bytes)
{
    FILE *in = fmemopen((void *)(uintptr_t)text, bytes, "r");

    assert_non_null(in);
    assert_int_equal(lines_init(&lines, &(struct input){ .file = in }, LINE_BYTES_MAX), 0);
}

static void end(void)
{
    lines_fini(&lines);
    fclose(lines.in.file);
}

static void next(const char *text)
{
    struct line line;

    assert_int_equal(lines_look(&lines, 0, &line), 1);
    if (line.bytes != strlen(text) || memcmp(line.text, text, line.bytes) != 0)
        fail_msg("\"%.*s\" instead of \"%s\"", (int)line.bytes, line.text, text);
    lines_take(&lines, line.next, 1);
}

static void no_more(void)
{
    struct line line;

    assert_int_equal(lines_look(&lines, 0, &line), 0);
    end();
}

static void every_end_of_a_line_is_one(void **state)
{
    static const char *const texts[] = {
        "one\ntwo\n\nthree\n",           "one\r\ntwo\r\n\r\nthree\r\n", "one\rtwo\r\rthree\r",
        "one\r\ntwo\n\r\nthree",         "one\r\r\ntwo\r\r\n\nthree",   "one\rtwo\r\n\nthree\n",
        "\xef\xbb\xbfone\ntwo\n\nthree",
    };

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        begin_bytes(texts[i], strlen(texts[i]));
        next("one");
        next("two");
        next("");
        next("three");
        assert_int_equal(lines.number, 5);
        no_more();
    }
}

static void a_lone_cr_is_text_where_lines_end_otherwise(void **state)
{
    begin_bytes("a\nb\rc\nd", 7);
    next("a");
    next("b\rc");
    next("d");
    no_more();
    begin_bytes("\"x\ry\"\nb\n", 8);
    next("\"x\ry\"");
    next("b");
    no_more();
}

/* The text in UTF-16, with or without its mark. Returns how many bytes. */
static size_t utf16(uint8_t *ret, const uint16_t *units, size_t n, bool big, bool mark)
{
    size_t at = 0;

    for (size_t i = !mark; i <= n; i++) {
        uint16_t unit = i == 0 ? 0xfeff : units[i - 1];

        ret[at++] = (uint8_t)(big ? unit >> 8 : unit);
        ret[at++] = (uint8_t)(big ? unit : unit >> 8);
    }
    return at;
}

static void utf16_is_read_in_both_orders(void **state)
{
    static const uint16_t units[] = {
        'a', 'b', '\r', '\n', 0xe9, 0x20ac, 0xd83d, 0xde00, '\n', 'z'
    };
    uint8_t text[64];
    struct line line;

    for (unsigned big = 0; big < 2; big++) {
        begin_bytes(text, utf16(text, units, 10, big, false));
        assert_int_equal(lines_look(&lines, 0, &line), -EILSEQ);
        assert_non_null(strstr(lines.refused, "UTF-16 without a byte order mark"));
        end();
        begin_bytes(text, utf16(text, units, 10, big, true));
        next("ab");
        next("\u00e9\u20ac\U0001f600");
        next("z");
        no_more();
    }
}

static void what_is_no_character_does_not_become_one(void **state)
{
    static const uint16_t units[] = { 'a', 0xd83d, 'b', 0xde00, '\n', 'c', 0xd83d };
    uint8_t text[64];
    size_t bytes = utf16(text, units, 7, false, true);
    struct line line;

    for (size_t cut = 0; cut < 4; cut++) {
        begin_bytes(text, bytes - cut);
        next("a\xff"
             "b\xff");
        if (cut == 2) {
            next("c");
            no_more();
        } else {
            assert_int_equal(lines_look(&lines, 0, &line), -EILSEQ);
            assert_non_null(strstr(lines.refused, "is cut off"));
            end();
        }
    }
}

static void other_files_are_named(void **state)
{
    static const struct {
        const char *first, *words;
    } cases[] = {
        { "\x1f\x8b\x08\x01more", "gzip" },
        { "PK\3\4more", "spreadsheet" },
        { "\x28\xb5\x2f\xfdmore", "zstd" },
    };
    struct line line;

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        begin_bytes(cases[i].first, strlen(cases[i].first));
        assert_int_equal(lines_look(&lines, 0, &line), -EILSEQ);
        assert_non_null(strstr(lines.refused, cases[i].words));
        end();
    }
}

static void a_long_line_is_reported_before_its_end_and_left_out(void **state)
{
    static char text[3 * 65536 + 64];
    struct line line;

    for (size_t bytes = LINE_BYTES_MAX - 1; bytes <= sizeof(text) - 16; bytes *= 2) {
        memset(text, 'x', bytes);
        strcpy(text + bytes, "\nafter\n");
        begin_bytes(text, bytes + 7);
        int rc = lines_look(&lines, 0, &line);

        assert_int_equal(rc, bytes > LINE_BYTES_MAX ? -EFBIG : 1);
        if (rc < 0)
            lines_take_long(&lines);
        else
            lines_take(&lines, line.next, 1);
        next("after");
        assert_int_equal(lines.number, 3);
        no_more();
    }
}

static void lines_are_looked_at_before_they_are_taken(void **state)
{
    struct line first, second;

    begin_bytes("a\nbb\nccc", 8);
    assert_int_equal(lines_look(&lines, 0, &first), 1);
    assert_int_equal(lines_look(&lines, first.next, &second), 1);
    assert_int_equal(second.bytes, 2);
    assert_true(second.ended);
    assert_int_equal(lines_look(&lines, second.next, &second), 1);
    assert_int_equal(second.bytes, 3);
    assert_false(second.ended);
    assert_int_equal(lines_look(&lines, second.next, &second), 0);
    next("a");
    next("bb");
    next("ccc");
    no_more();
}

/* A line that has arrived is given at once, and a part of one is not waited for. */
static void a_pipe_gives_each_line_when_it_is_there(void **state)
{
    int fd[2];

    assert_int_equal(pipe(fd), 0);
    FILE *in = fdopen(fd[0], "r");

    assert_non_null(in);
    assert_int_equal(lines_init(&lines, &(struct input){ .file = in }, LINE_BYTES_MAX), 0);
    assert_false(lines_ready(&lines));
    assert_int_equal(write(fd[1], "one\ntw", 6), 6);
    assert_true(lines_ready(&lines));
    next("one");
    assert_false(lines_ready(&lines));
    assert_int_equal(write(fd[1], "o\n", 2), 2);
    assert_true(lines_ready(&lines));
    next("two");
    close(fd[1]);
    assert_true(lines_ready(&lines));
    no_more();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_end_of_a_line_is_one),
        cmocka_unit_test(a_lone_cr_is_text_where_lines_end_otherwise),
        cmocka_unit_test(utf16_is_read_in_both_orders),
        cmocka_unit_test(what_is_no_character_does_not_become_one),
        cmocka_unit_test(other_files_are_named),
        cmocka_unit_test(a_long_line_is_reported_before_its_end_and_left_out),
        cmocka_unit_test(lines_are_looked_at_before_they_are_taken),
        cmocka_unit_test(a_pipe_gives_each_line_when_it_is_there),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
