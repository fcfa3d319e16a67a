/*
 * test_redact.c - no secret survives in the text that `sluice debug bundle` gives away, and all
 * else does.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/debug/redact.h"
#include "tests/lib/log_fixture.h"

static struct redact known;

static int learn(void **state)
{
    char dir[FIXTURE_DIR_BYTES], path[FIXTURE_DIR_BYTES + 8];
    FILE *f;

    fixture_dir_make(dir);
    snprintf(path, sizeof path, "%s/tokens", dir);
    f = fopen(path, "we");
    assert_non_null(f);
    fputs("s3cr3t-of-feed-a\r\n\n  \nshort\nzebra, with blanks  \n", f);
    fputs("floor:\n  token: '5f0c6a41f3c2d7e98b1a'   # mine\nx: {token: 99aa88bb77cc66dd, role: "
          "reader, secret_access_key: \"wJ+r/of-ours\"}\n",
          f);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(redact_learn(&known, path), 0);
    assert_true(redact_learn(&known, "/nowhere/tokens") < 0);
    fixture_dir_remove(dir);
    return 0;
}

static int forget(void **state)
{
    redact_fini(&known);
    return 0;
}

static void becomes(const char *text, const char *wanted)
{
    size_t n = 0;
    char *got = redact_text(&known, text, strlen(text), &n);

    assert_non_null(got);
    assert_int_equal(n, strlen(got));
    assert_string_equal(got, wanted);
    free(got);
}

static void known_tokens_are_hidden_wherever_they_are(void **state)
{
    becomes("client s3cr3t-of-feed-a is denied", "client *** is denied");
    becomes("x=s3cr3t-of-feed-as3cr3t-of-feed-a", "x=******");
    becomes("password=zebra, with blanks", "password=***");
    becomes("5f0c6a41f3c2d7e98b1a, 99aa88bb77cc66dd, wJ+r/of-ours.", "***, ***, ***.");
    /* A short one only as a word, or much would be hidden. */
    becomes("short, shortage, too-short", "***, shortage, too-short");
}

static void secrets_are_known_by_their_form(void **state)
{
    becomes("GET https://joe:pw@host.example/keys?x=1&token=abc&y=2",
            "GET https://***@host.example/keys?x=1&token=***&y=2");
    becomes("https://a@b:c@host/", "https://***@host/");
    becomes("Authorization: Bearer abc.def-_~+/==, next", "Authorization: Bearer ***, next");
    becomes("/blob?sv=1&sig=a%2Fb&se=2", "/blob?sv=1&sig=***&se=2");
    becomes("Authorization: abcdef", "Authorization: ***");
    becomes("authorization=Basic am9lOnB3", "authorization=Basic ***");
    becomes("was eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.c2ln here", "was *** here");
    becomes("db_password=pw; \"client_secret\" : \"a \\\" b\", ok", "db_password=***; "
                                                                    "\"client_secret\" : \"***\", "
                                                                    "ok");
    becomes("a\n-----BEGIN EC PRIVATE KEY-----\nMHcCAQ\n-----END EC PRIVATE KEY-----\nb",
            "a\n***\nb");
    becomes("-----BEGIN PRIVATE KEY-----\nMHcCAQ", "***");
}

static void what_is_no_secret_stays(void **state)
{
    static const char *const good[] = {
        "",
        "ingest.tcp.tokens_file: /etc/sluice/tokens",
        "mail joe@example.org, see https://example.org/a@b",
        "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n",
        "the token is wrong, and no bearer, too: token",
        "eyJ is no token. Nor is eyJabc.def",
        "\xc3\xa4 \xff\x01",
    };

    for (size_t i = 0; i < sizeof good / sizeof *good; i++)
        becomes(good[i], good[i]);
}

static void documents_stay_documents(void **state)
{
    json_t *j = json_loads("{\"auth\": {\"client_secret\": {\"value\": [\"x\", 1]}, \"url\": "
                           "\"https://u:p@h/\"}, \"by\": [\"s3cr3t-of-feed-a\", \"joe\", null]}",
                           0, NULL);
    char *text;

    assert_non_null(j);
    redact_json(&known, j);
    text = json_dumps(j, JSON_COMPACT);
    assert_string_equal(text, "{\"auth\":{\"client_secret\":{\"value\":[\"***\",1]},\"url\":"
                              "\"https://***@h/\"},\"by\":[\"***\",\"joe\",null]}");
    free(text);
    json_decref(j);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(known_tokens_are_hidden_wherever_they_are),
        cmocka_unit_test(secrets_are_known_by_their_form),
        cmocka_unit_test(what_is_no_secret_stays),
        cmocka_unit_test(documents_stay_documents),
    };

    return cmocka_run_group_tests(tests, learn, forget);
}
