/*
 * test_encoding.c - a configuration is read as Windows' editors, PowerShell and others save it.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/encoding.h"
#include "config/config.h"

static struct config config;
static char error[CONFIG_ERROR_BYTES];

static void a_configuration_in_utf16_is_read(void **state)
{
    static const char text[] = "# caf\xe9\r\nnode:\r\n  id: 2\r\n  name: x\r\n";
    char utf16[2 * sizeof(text)];

    for (unsigned way = 0; way < 4; way++) {
        bool big = way & 1, mark = way & 2;
        size_t at = 0;

        for (size_t i = !mark; i < sizeof(text); i++) {
            unsigned unit = i == 0 ? 0xfeff : (unsigned char)text[i - 1];

            utf16[at++] = (char)(big ? unit >> 8 : unit);
            utf16[at++] = (char)(big ? unit : unit >> 8);
        }
        if (!mark) {
            assert_int_equal(config_parse("f", utf16, at, &config, error), -EINVAL);
            assert_non_null(strstr(error, "UTF-16 without a byte order mark"));
            config_fini(&config);
            continue;
        }
        if (config_parse("f", utf16, at, &config, error) != 0)
            fail_msg("way %u: %s", way, error);
        assert_int_equal(config.node.id, 2);
        assert_string_equal(config.node.name, "x");
        config_fini(&config);
        assert_int_equal(config_parse("f", utf16, at - 1, &config, error), -EINVAL);
        assert_non_null(strstr(error, "not UTF-8"));
        config_fini(&config);
    }
}

static void a_configuration_that_is_no_text_is_named(void **state)
{
    assert_int_equal(config_parse("f", "\x1f\x8b\x08\x01", 4, &config, error), -EINVAL);
    assert_string_equal(error, "f:1:1: the file is compressed by gzip; pipe it in from zcat");
    config_fini(&config);
}

static void a_missing_tz_database_is_named(void **state)
{
    setenv("TZDIR", "/nonexistent", 1);
    assert_int_equal(config_parse("f", "", 0, &config, error), -EINVAL);
    unsetenv("TZDIR");
    assert_non_null(strstr(error, "install the package tzdata"));
    config_fini(&config);
}

static void what_is_not_seen_in_a_configuration_is_named(void **state)
{
    assert_int_equal(config_parse("f", "node:\n\tid: 1\n", 13, &config, error), -EINVAL);
    assert_non_null(strstr(error, "f:2:1: "));
    assert_non_null(strstr(error, "indented by a tab"));
    config_fini(&config);
    assert_int_equal(config_parse("f", "node:\n  id:\u00a01\n  name: x\n", 25, &config, error),
                     -EINVAL);
    assert_non_null(strstr(error, "no-break space"));
    config_fini(&config);
}

/* Every character comes out as its bytes in UTF-8, wherever the text is cut. */
static void text_may_be_cut_anywhere(void **state)
{
    static const uint8_t text[] = { 'a', 0, 0xe9, 0, 0xac, 0x20, 0x3d, 0xd8, 0, 0xde, 'z', 0 };
    char ret[32];

    for (size_t cut = 0; cut <= sizeof(text); cut++) {
        size_t used, rest_used;
        size_t n = encoding_from_utf16(ENCODING_UTF16_LE, text, cut, false, ret, &used);

        assert_true(used <= cut);
        n += encoding_from_utf16(ENCODING_UTF16_LE, text + used, sizeof(text) - used, true, ret + n,
                                 &rest_used);
        assert_int_equal(used + rest_used, sizeof(text));
        assert_int_equal(n, 11);
        assert_memory_equal(ret, "a\u00e9\u20ac\U0001f600z", 11);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_configuration_in_utf16_is_read),
        cmocka_unit_test(a_configuration_that_is_no_text_is_named),
        cmocka_unit_test(a_missing_tz_database_is_named),
        cmocka_unit_test(what_is_not_seen_in_a_configuration_is_named),
        cmocka_unit_test(text_may_be_cut_anywhere),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
