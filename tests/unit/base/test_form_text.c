/*
 * test_form_text.c - times, bytes and texts as text, beside what the C library or a reader of them
 * makes of them.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <jansson.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/text.h"
#include "tests/lib/sample.h"

static void same_date(uint64_t ns)
{
    char text[TEXT_TIME_BYTES_MAX], wanted[TEXT_TIME_BYTES_MAX];
    time_t s = (time_t)(ns / NS_PER_S);
    uint64_t again;
    struct tm t;
    size_t n;

    gmtime_r(&s, &t);
    n = strftime(wanted, sizeof wanted, "%Y-%m-%dT%H:%M:%S", &t);
    snprintf(wanted + n, sizeof wanted - n, ".%09uZ", (unsigned)(ns % NS_PER_S));
    text_time_put(text, ns);
    assert_string_equal(text, wanted);
    if (ns / NS_PER_S < UINT64_MAX / NS_PER_S - 1) {
        assert_int_equal(text_time(text, strlen(text), &again), 0);
        assert_int_equal(again, ns);
    }
}

static void a_time_is_the_date_that_the_c_library_says(void **state)
{
    struct sample_random random = { 1 };

    for (uint64_t day = 0; day <= UINT64_MAX / NS_PER_S / 86400; day++) {
        same_date(day * 86400 * NS_PER_S);
        same_date(day * 86400 * NS_PER_S + sample_below(&random, 86400 * NS_PER_S));
    }
    same_date(UINT64_MAX);
}

static void base64_has_one_meaning_and_stays_in_its_room(void **state)
{
    uint8_t data[3];
    char text[] = "#########";

    assert_int_equal(text_base64("+_-/", 4, data, 3), 3);
    assert_memory_equal(data, "\xfb\xff\xbf", 3);
    assert_int_equal(text_base64("+_-/", 4, data, 2), -EMSGSIZE);
    for (unsigned c = 0; c < 256; c++) {
        const char digits[] = { 'A', 'A', (char)c, 'A' };
        const bool is_digit = c != 0 && c < 128 && (isalnum((int)c) || strchr("+/-_", (int)c));

        assert_int_equal(text_base64(digits, 4, data, 3), is_digit ? 3 : -EINVAL);
        assert_int_equal(text_hex(digits, 4, data, 3), isxdigit((int)c) ? 2 : -EINVAL);
    }
    text_hex_put(text, data, 0);
    text_hex_put(text, (const uint8_t *)"\xab\x01", 2);
    assert_string_equal(text, "ab01#####");
    text_base64_put(text, (const uint8_t *)"foob", 4);
    assert_string_equal(text, "Zm9vYg==#");
}

static void bytes_are_read_back_from_base64_and_hexadecimal(void **state)
{
    uint8_t data[300], again[300];
    char text[600], *printed;
    size_t n, printed_bytes;

    for (size_t i = 0; i < sizeof data; i++)
        data[i] = (uint8_t)(i * 7);
    for (size_t bytes = 0; bytes <= sizeof data; bytes++) {
        FILE *out = open_memstream(&printed, &printed_bytes);

        n = text_base64_put(text, data, bytes);
        assert_int_equal(n, text_base64_bytes(bytes));
        assert_int_equal(text_base64(text, n, again, sizeof again), bytes);
        assert_memory_equal(again, data, bytes);
        text_hex_print(out, data, bytes);
        fclose(out);
        assert_int_equal(printed_bytes, 2 * bytes);
        assert_int_equal(text_hex(printed, 2 * bytes, again, sizeof again), bytes);
        assert_memory_equal(again, data, bytes);
        free(printed);
    }
}

/* Any bytes without NUL, most of them no UTF-8; into memory and on a stream alike. */
static void any_text_is_a_json_string_without_control_characters(void **state)
{
    static const char likely[] = "\"\\\x01z\xc2\x85\xe2\x82\xac\xff";
    struct sample_random random = { 2 };
    char raw[21], text[6 * 20 + 3], *printed;
    size_t printed_bytes;

    for (unsigned run = 0; run < 5000; run++) {
        size_t bytes = sample_below(&random, 20), n;
        FILE *out = open_memstream(&printed, &printed_bytes);
        json_t *j;

        for (size_t i = 0; i < bytes; i++)
            raw[i] = run % 2 ? likely[sample_below(&random, sizeof likely - 1)]
                             : (char)(1 + sample_below(&random, 255));
        raw[bytes] = '\0';
        n = text_json_put(text, raw, bytes);
        assert_true(n <= 6 * bytes + 2);
        for (size_t i = 0; i < n; i++)
            assert_true((unsigned char)text[i] >= 0x20 && text[i] != 0x7f);
        text_json_print(out, raw);
        fclose(out);
        assert_int_equal(printed_bytes, n);
        assert_memory_equal(printed, text, n);
        j = json_loadb(text, n, JSON_DECODE_ANY, NULL);
        assert_true(json_is_string(j));
        json_decref(j);
        free(printed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_time_is_the_date_that_the_c_library_says),
        cmocka_unit_test(base64_has_one_meaning_and_stays_in_its_room),
        cmocka_unit_test(bytes_are_read_back_from_base64_and_hexadecimal),
        cmocka_unit_test(any_text_is_a_json_string_without_control_characters),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
