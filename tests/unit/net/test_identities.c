/*
 * test_identities.c - auth.identities_file: who may write which source, and files that are refused.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/auth/identities.h"

static char error[IDENTITIES_ERROR_BYTES];

static struct identities *parse(const char *text)
{
    struct identities *i = NULL;

    error[0] = '\0';
    if (identities_parse(&i, "ids.yaml", text, strlen(text), error) < 0)
        fail_msg("%s", error);
    return i;
}

static void is_refused(const char *text, const char *why)
{
    struct identities *i = NULL;

    error[0] = '\0';
    assert_true(identities_parse(&i, "ids.yaml", text, strlen(text), error) < 0);
    assert_null(i);
    if (strstr(error, why) == NULL || strncmp(error, "ids.yaml", 8) != 0)
        fail_msg("%s: %s", text, error);
}

static bool may(const struct identities *i, const char *name, const char *source)
{
    const uint32_t e = identities_find(i, name);

    return identities_permit(i, e != IDENTITY_NONE ? e : i->others, source, strlen(source));
}

static uint32_t by_address(const struct identities *i, const char *text)
{
    struct in6_addr ip = { .s6_addr = { [10] = 0xff, [11] = 0xff } };

    if (inet_pton(AF_INET, text, ip.s6_addr + 12) != 1)
        assert_int_equal(inet_pton(AF_INET6, text, &ip), 1);
    return identities_find_network(i, &ip);
}

static void a_source_belongs_to_those_who_list_it(void **state)
{
    struct identities *i = parse("feed-b: {sources: [b, shared]}\n"
                                 "feed-a: {sources: [a, \"nyse-*\", shared]}\n"
                                 "free: {events_per_s: 5}\n"
                                 "nobody: {sources: []}\n");

    (void)state;
    assert_true(may(i, "feed-a", "a") && may(i, "feed-a", "nyse-1") && may(i, "feed-a", "nyse-"));
    assert_true(may(i, "feed-a", "shared") && may(i, "feed-b", "shared") && may(i, "feed-b", "b"));
    assert_false(may(i, "feed-a", "b") || may(i, "feed-a", "other") || may(i, "feed-a", "nyse"));
    assert_false(may(i, "feed-b", "nyse-1") || may(i, "feed-b", "a"));
    /* These have no list, and so has somebody without an entry. */
    assert_true(may(i, "free", "other") && may(i, "who", "other") && may(i, "who", "nyse"));
    assert_false(may(i, "free", "a") || may(i, "who", "shared") || may(i, "who", "nyse-2"));
    assert_false(may(i, "nobody", "other") || may(i, "nobody", "a"));
    identities_free(i);
}

static void a_star_is_for_all_others(void **state)
{
    struct identities *i = parse("\"*\": {sources: [open]}\nall: {sources: [\"*\"]}\n");

    (void)state;
    assert_true(may(i, "who", "open") && may(i, "all", "open") && may(i, "all", "x"));
    assert_false(may(i, "who", "x") || may(i, "", "x"));
    identities_free(i);
}

static void a_previous_token_needs_a_different_token(void **state)
{
    (void)state;
    is_refused("a: {previous_token: 0123456789abcdef}", "needs a different token");
    is_refused("a: {token: 0123456789abcdef, previous_token: 0123456789abcdef}", "different");
}

static void the_longest_network_counts(void **state)
{
    struct identities *i = parse("10.0.0.0/8: {sources: [ten]}\n10.1.0.0/16: {sources: [floor]}\n"
                                 "10.1.2.3: {events_per_s: 1}\n\"fd00::/8\": {sources: [six]}\n");

    (void)state;
    assert_string_equal(i->at[by_address(i, "10.2.0.1")].name, "10.0.0.0/8");
    assert_string_equal(i->at[by_address(i, "10.1.0.1")].name, "10.1.0.0/16");
    assert_string_equal(i->at[by_address(i, "10.1.2.3")].name, "10.1.2.3");
    assert_string_equal(i->at[by_address(i, "fd12::1")].name, "fd00::/8");
    assert_int_equal(by_address(i, "11.0.0.1"), IDENTITY_NONE);
    assert_int_equal(by_address(i, "::1"), IDENTITY_NONE);
    /* A network is nobody's name, though a token may say so. */
    assert_int_equal(identities_find(i, "10.0.0.0/8"), IDENTITY_NONE);
    identities_free(i);
}

static void a_token_leads_to_its_name(void **state)
{
    struct identities *i = parse("ops: {token: 0123456789abcdef, role: admin}\n"
                                 "feed: {token: \"another long text\"}\n");
    uint8_t digest[TOKEN_DIGEST_BYTES];
    uint32_t e;

    (void)state;
    SHA256((const uint8_t *)"0123456789abcdef", 16, digest);
    e = identities_find_token(i, digest);
    assert_string_equal(i->at[e].name, "ops");
    assert_int_equal(i->at[e].role, ROLE_ALL);
    SHA256((const uint8_t *)"another long text", 17, digest);
    e = identities_find_token(i, digest);
    assert_string_equal(i->at[e].name, "feed");
    assert_int_equal(i->at[e].role, ROLE_PRODUCER);
    digest[0] ^= 1;
    assert_int_equal(identities_find_token(i, digest), IDENTITY_NONE);
    identities_free(i);
}

static void every_entry_of_a_long_file_is_found(void **state)
{
    char *text = malloc(200000), source[64];
    struct identities *i;
    size_t n = 0;

    (void)state;
    assert_non_null(text);
    for (unsigned k = 0; k < 1500; k++)
        n += (size_t)sprintf(text + n, "n%u: {sources: [s%u, \"p%u-*\"]}\n", k, k, k);
    i = parse(text);
    for (unsigned k = 0; k < 1500; k++) {
        char name[16];

        sprintf(name, "n%u", k);
        sprintf(source, "s%u", k);
        assert_true(may(i, name, source));
        assert_false(may(i, "n7777", source));
        sprintf(source, "p%u-x", k);
        assert_true(may(i, name, source));
        sprintf(source, "s%u", k + 1);
        assert_false(may(i, name, source));
    }
    identities_free(i);
    free(text);
}

static void a_request_is_taken_or_refused_as_a_whole(void **state)
{
    struct identities *i = parse("a: {events_per_s: 100}\nfree: {sources: []}\n");
    const uint32_t a = identities_find(i, "a");
    const uint64_t s = 1000000000, now = 5 * s;

    (void)state;
    for (unsigned n = 0; n < 10; n++) /* a second's events may come at once */
        assert_true(identities_take(i, a, 10, now));
    assert_false(identities_take(i, a, 1, now));
    assert_false(identities_take(i, a, 11, now + s / 10));
    assert_true(identities_take(i, a, 10, now + s / 10));
    /* More than that, once nothing is ahead; and then it takes as long as it should. */
    assert_false(identities_take(i, a, 1000, now + s));
    assert_true(identities_take(i, a, 1000, now + 2 * s));
    assert_false(identities_take(i, a, 1, now + 10 * s));
    assert_true(identities_take(i, a, 1, now + 12 * s));
    assert_true(identities_take(i, identities_find(i, "free"), UINT32_MAX, now));
    identities_free(i);
}

static void sources_of_every_length_count(void **state)
{
    char text[256], source[66];

    (void)state;
    for (int n = 1; n <= 64; n++) {
        struct identities *i;

        memset(source, 'x', sizeof source);
        source[n] = '\0';
        sprintf(text, "a: {sources: [\"%s*\"]}\n", source);
        i = parse(text);
        assert_true(may(i, "a", source));
        assert_false(may(i, "b", source));
        if (n < 64) {
            source[n] = 'y';
            source[n + 1] = '\0';
            assert_true(may(i, "a", source));
        }
        source[n - 1] = '\0';
        assert_false(may(i, "a", source));
        assert_true(may(i, "b", source));
        identities_free(i);
    }
}

static void a_wrong_file_is_refused_with_its_place(void **state)
{
    static const char *const bad[][2] = {
        { "", "has no names in it" },
        { "[a]", "has no names in it" },
        { "a: {}", "1:4: a has nothing" },
        { "a:", "a has nothing" },
        { "a: {source: [x]}", "source is not one of" },
        { "a: {access_key_id: K}", "needs both" },
        { "a: {secret_access_key: 0123456789abcdef}", "needs both" },
        { "a: {access_key_id: K/1}", "access_key_id has 1 to" },
        { "a: {access_key_id: K, secret_access_key: short}", "has 16 to" },
        { "10.0.0.1: {access_key_id: K, secret_access_key: 0123456789abcdef}",
          "cannot have a key" },
        { "a: {access_key_id: K, secret_access_key: 0123456789abcdef}\nb: {access_key_id: K}",
          "the same access_key_id" },
        { "a: {sources: x}", "sources is a list" },
        { "a: {sources: [[x]]}", "a source is a text" },
        { "a: {sources: [\"\"]}", "a source is a text" },
        { "a: {sources: [\"a*b\"]}", "at the end alone" },
        { "a: {sources: [\"a**\"]}", "at the end alone" },
        { "a: {events_per_s: 0}", "from 1 to" },
        { "a: {events_per_s: -1}", "from 1 to" },
        { "a: {events_per_s: 1.5}", "from 1 to" },
        { "a: {events_per_s: 1000000001}", "from 1 to" },
        { "a: {events_per_s: 99999999999999999999999}", "from 1 to" },
        { "a: {events_per_s: [1]}", "from 1 to" },
        { "a: {token: [x]}", "a token is a text" },
        { "\"*\": {role: admin}", "cannot have a role" },
        { "127.0.0.1: {role: admin}", "cannot have a role" },
        { "a: {token: 0123456789abcdef, role: root}", "producer, reader or admin" },
        { "\"*\": {token: 0123456789abcdef}", "nobody's name" },
        { "10.0.0.0/8: {token: 0123456789abcdef}", "nobody's name" },
        { "10.0.0.1: {events_per_s: 1}\n10.0.0.1/32: {events_per_s: 2}", "the same network" },
        { "10.0.0.0/33: {events_per_s: 1}", "is not a network" },
        { "10.0.0.1/8: {events_per_s: 1}", "is not a network" },
        { "a: {events_per_s: 1}\na: {events_per_s: 2}", "2:1" },
    };

    (void)state;
    for (unsigned i = 0; i < sizeof bad / sizeof *bad; i++)
        is_refused(bad[i][0], bad[i][1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_source_belongs_to_those_who_list_it),
        cmocka_unit_test(a_star_is_for_all_others),
        cmocka_unit_test(a_previous_token_needs_a_different_token),
        cmocka_unit_test(the_longest_network_counts),
        cmocka_unit_test(a_token_leads_to_its_name),
        cmocka_unit_test(every_entry_of_a_long_file_is_found),
        cmocka_unit_test(a_request_is_taken_or_refused_as_a_whole),
        cmocka_unit_test(sources_of_every_length_count),
        cmocka_unit_test(a_wrong_file_is_refused_with_its_place),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
