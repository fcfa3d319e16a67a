/*
 * test_feed.c - the configuration of multicast feeds, and the window that recognises copies.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "config/config.h"
#include "ingest/feed/window.h"

#define MS        1000000ull
#define OPEN      "insecure: true, udp: {allow: [10.0.0.0/8]}, "
#define LINE(...) "feeds: {f: {a: {" __VA_ARGS__ "}}}"
#define ON_ETH    "group: '239.1.1.1:1', interface: eth0"
#define RACED     100000u

static void a_wrong_feed_is_refused_with_its_reason(void **state)
{
    static const char *const cases[][2] = {
        { LINE(ON_ETH), "ingest.insecure: true" },
        { "insecure: true, " LINE(ON_ETH), "needs ingest.udp.allow" },
        { "udp: {enabled: false}, " LINE(ON_ETH), "needs ingest.udp.enabled" },
        { OPEN LINE("group: '239.1.1.1:1'"), "needs a group and an interface" },
        { OPEN LINE("group: '10.1.1.1:1', interface: e"), "no multicast address" },
        { OPEN LINE("group: '239.1.1.1:1', interface: a-very-long-name"), "interface" },
        { OPEN LINE(ON_ETH ", sources: ['fd00::1']"), "all IPv4 or all IPv6" },
        { OPEN LINE(ON_ETH ", sources: [0.0.0.0]"), "one sender" },
        { OPEN LINE(ON_ETH ", port: 1"), "unknown key \"port\"" },
        { OPEN "feeds: {f: {" ON_ETH "}}", "named lines" },
        { OPEN "feeds: {f: {}}", "1 to 4 named lines" },
        { OPEN "feeds: {'a b': {a: {" ON_ETH "}}}", "a feed's name" },
        { OPEN "feeds: {f: {a: {" ON_ETH "}}, g: {b: {" ON_ETH ", sources: [10.0.0.1]}}}",
          "the same datagrams as the line a of f" },
        { "feed_window: 5000", "a power of two" },
        { OPEN "feeds: {f: {a: {" ON_ETH ", sources: [10.0.0.2]}, b: {" ON_ETH
               ", sources: [10.0.0.1]}}}",
          "" },
    };
    static struct config c;
    char text[512], error[CONFIG_ERROR_BYTES];

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        snprintf(text, sizeof text, "ingest: {%s}", cases[i][0]);
        if ((config_parse("x", text, strlen(text), &c, error) == 0) != (cases[i][1][0] == '\0') ||
            strstr(error, cases[i][1]) == NULL)
            fail_msg("%s: %s", text, error);
        config_fini(&c);
    }
}

static struct window_arrival arrive(struct window *w, uint64_t n, uint32_t line, uint64_t now_ns)
{
    struct window_arrival a;

    window_arrive(w, (struct key128){ n, (n + 1) * 0x9e3779b97f4a7c15u }, line, now_ns, &a);
    return a;
}

static void a_copy_gets_the_claim_only_if_the_first_one_was_not_stored(void **state)
{
    struct window_arrival a, b;
    struct window w;

    assert_int_equal(window_init(&w, 4, 3, 100 * MS), 0);
    a = arrive(&w, 1, 0, 5 * MS);
    b = arrive(&w, 1, 1, 12 * MS);
    assert_true(a.is_first && a.state == WINDOW_OPEN && !b.is_first && b.state == WINDOW_PENDING);
    assert_in_range(b.lag_ns, 7 * MS - 1024, 7 * MS + 1024);
    assert_int_equal(window_claim(b.ref), WINDOW_PENDING);
    window_settle(a.ref, false);
    assert_int_equal(window_claim(b.ref), WINDOW_OPEN);
    assert_int_equal(arrive(&w, 1, 2, 4 * MS).state, WINDOW_PENDING);
    window_settle(b.ref, true);
    assert_int_equal(window_claim(b.ref), WINDOW_STORED);
    assert_true(arrive(&w, 1, 0, 20 * MS).is_repeat);
    window_fini(&w);
}

static void the_oldest_is_forgotten_and_each_miss_counts_once(void **state)
{
    uint64_t missed[WINDOW_LINES_MAX] = { 0 };
    struct window_arrival first;
    struct window w;

    assert_int_equal(window_init(&w, 4, 2, 100 * MS), 0);
    first = arrive(&w, 0, 0, MS);
    for (uint64_t n = 1; n < 11; n++)
        assert_int_equal(arrive(&w, n, 0, MS).missed, n < 4 ? 0 : 2);
    window_settle(first.ref, true);
    assert_int_equal(window_claim(first.ref), WINDOW_OPEN);
    assert_int_equal(arrive(&w, 8, 1, 2 * MS).state, WINDOW_PENDING);
    assert_int_equal(arrive(&w, 7, 1, 200 * MS).missed, 2);
    window_count_missed(&w, 100 * MS, missed);
    assert_int_equal(missed[1], 0);
    window_count_missed(&w, 200 * MS, missed);
    window_count_missed(&w, 300 * MS, missed);
    assert_true(missed[0] == 0 && missed[1] == 2);
    assert_int_equal(arrive(&w, 9, 1, 400 * MS).missed, 0);
    window_fini(&w);
}

static struct window raced;
static _Atomic uint32_t next_line, claims[RACED], ahead;

/* A thread that is behind skips to where the other one is, so that they keep meeting. */
static void *deliver_all(void *arg)
{
    const uint32_t line = next_line++;

    for (uint32_t n = 0; n<RACED; n = ahead> n + 1 ? ahead : n + 1) {
        ahead = n;
        claims[n] += arrive(&raced, n, line, MS).state == WINDOW_OPEN;
    }
    return NULL;
}

static void of_two_workers_exactly_one_gets_the_claim(void **state)
{
    pthread_t other;

    assert_int_equal(window_init(&raced, 1u << 17, 2, MS), 0);
    assert_int_equal(pthread_create(&other, NULL, deliver_all, NULL), 0);
    deliver_all(NULL);
    pthread_join(other, NULL);
    for (uint32_t n = 0; n < RACED; n++)
        assert_int_equal(claims[n], 1);
    window_fini(&raced);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_wrong_feed_is_refused_with_its_reason),
        cmocka_unit_test(a_copy_gets_the_claim_only_if_the_first_one_was_not_stored),
        cmocka_unit_test(the_oldest_is_forgotten_and_each_miss_counts_once),
        cmocka_unit_test(of_two_workers_exactly_one_gets_the_claim),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
