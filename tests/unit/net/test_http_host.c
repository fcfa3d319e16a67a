/*
 * test_http_host.c - which Host names this machine by address or as localhost, and no name that
 * somebody could let lead here.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "net/http/http_host.h"

static bool is_own(const char *host)
{
    return http_host_is_own((struct http_text){ host, strlen(host) });
}

static void addresses_and_localhost_are_ours(void **state)
{
    static const char *const own[] = { "localhost",      "LOCALHOST:7480", "127.0.0.1",
                                       "127.0.0.1:7480", "10.1.2.3:80",    "[::1]",
                                       "[::1]:7480",     "[fe80::1]:1" };

    (void)state;
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        assert_true(is_own(own[i]));
    assert_true(http_host_is_own((struct http_text){ NULL, 0 }));
}

static void names_are_not(void **state)
{
    static const char *const others[] = { "evil.example",
                                          "evil.example:7480",
                                          "localhost.evil.example",
                                          "127.0.0.1.evil.example",
                                          "127.0.0.1x",
                                          "[::1",
                                          "::1]",
                                          "[evil]:7480",
                                          "localhost.",
                                          "localhost@evil",
                                          "127.1.evil",
                                          "",
                                          "[127.0.0.1]:80",
                                          "0x7f.1" };
    char longest[300];

    (void)state;
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        assert_false(is_own(others[i]));
    memset(longest, '1', sizeof longest - 1);
    longest[sizeof longest - 1] = '\0';
    assert_false(is_own(longest));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(addresses_and_localhost_are_ours),
        cmocka_unit_test(names_are_not),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
