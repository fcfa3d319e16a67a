/*
 * test_sigv4.c - our signatures are those of botocore; the verifier takes them, and no others.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "net/auth/sigv4.h"

#define NOW_S 1767323045
#define NOW   "20260102T030405Z"

static const struct sigv4_credentials plain = { "KEY", "a/secret+of=ours", NULL },
                                      session = { "KEY", "another", "tok/en+==" };
static const struct sigv4_request requests[] = {
    { "events",
      "eu-west-1",
      "POST",
      "127.0.0.1:9000",
      "/",
      NULL,
      { "X-Amz-Target: AWSEvents.PutEvents", "Content-Type:  a/b;   c=d " },
      "{}",
      2,
      NULL },
    { "lambda",
      "us-east-1",
      "POST",
      "localhost",
      "/2015-03-31/functions/a%3Ab%20c/invocations",
      "Qualifier=%24LATEST",
      { "X-A-B: 1", "X-A: 2" },
      "[1]",
      3,
      NULL },
    { "s3",
      "auto",
      "GET",
      "b.localhost:1",
      "/b//a%20b/../%C3%A4%2B",
      "uploads&prefix=a%2Fb&a-b=1&a=2&a=1",
      { "Range: bytes=0-9" },
      "",
      0,
      NULL },
};

static void signatures_are_those_of_botocore(void **state)
{
    for (unsigned i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        const struct sigv4_request *r = &requests[i];
        const struct sigv4_credentials *c = i == 0 ? &plain : &session;
        char command[1024], theirs[512] = "";
        struct sigv4_lines ours;
        FILE *f;
        int n = sprintf(command,
                        "/usr/bin/python3 -B tests/unit/botocore_signature.py %s %s '%s' %s %s %s "
                        "'http://%s%s?%s' '%s' " NOW,
                        c->key_id, c->secret, c->session_token ?: "", r->service, r->region,
                        r->method, r->host, r->path, r->query ?: "", (const char *)r->body);

        for (unsigned k = 0; r->headers[k] != NULL; k++)
            n += sprintf(command + n, " '%s'", r->headers[k]);
        f = popen(command, "r");
        assert_non_null(fgets(theirs, sizeof theirs, f));
        assert_int_equal(pclose(f), 0);
        assert_int_equal(sigv4_sign(r, c, NOW_S, &ours), 0);
        assert_string_equal(ours.line[ours.n - 1], theirs);
    }
}

static bool is_taken(const char *head, const char *secret, const char *body)
{
    char hash[SIGV4_HASH_BYTES];
    struct sigv4_received s;
    struct http_request r;

    http_request_init(&r);
    assert_true(sigv4_hash(body, strlen(body), hash));
    return http_request_read(&r, head, strlen(head)) == REQUEST_DONE &&
           sigv4_read(&r, head, &s) == NULL && http_text_is(s.key_id, "KEY") &&
           sigv4_verify(&s, secret, hash);
}

static void a_change_of_any_letter_or_digit_is_noticed(void **state)
{
    for (unsigned i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        const struct sigv4_request *r = &requests[i];
        struct sigv4_lines l;
        char head[1024];
        int n = sprintf(head, "%s %s?%s HTTP/1.1\r\n", r->method, r->path, r->query ?: "");
        const int version = n - (int)sizeof "1\r\n" + 1;

        assert_int_equal(sigv4_sign(r, &session, NOW_S, &l), 0);
        for (unsigned k = 0; k < l.n; k++)
            n += sprintf(head + n, "%s\r\n", l.line[k]);
        sprintf(head + n, "\r\n");
        assert_true(is_taken(head, session.secret, r->body));
        assert_false(is_taken(head, plain.secret, r->body));
        assert_false(is_taken(head, session.secret, "other"));
        for (int k = 0; k < n; k++) {
            if (head[k] < '0' || k == version)
                continue;
            head[k] ^= 1;
            assert_false(is_taken(head, session.secret, r->body));
            head[k] ^= 1;
        }
    }
}

static void a_line_break_in_the_credentials_makes_no_header(void **state)
{
    struct sigv4_lines l;

    assert_int_equal(
        sigv4_sign(requests, &(struct sigv4_credentials){ "K", "s", "t\r\nX: y" }, NOW_S, &l),
        -EINVAL);
    assert_int_equal(
        sigv4_sign(requests, &(struct sigv4_credentials){ "K\n", "s", NULL }, NOW_S, &l), -EINVAL);
}

static void only_a_path_keeps_its_slashes(void **state)
{
    char text[20];

    assert_int_equal(sigv4_escape("a/ \xc3\xa4+~", true, text, sizeof text), 0);
    assert_string_equal(text, "a/%20%C3%A4%2B~");
    assert_int_equal(sigv4_escape("a/", false, text, 5), 0);
    assert_string_equal(text, "a%2F");
    assert_int_equal(sigv4_escape("a/", false, text, 4), -E2BIG);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(signatures_are_those_of_botocore),
        cmocka_unit_test(a_change_of_any_letter_or_digit_is_noticed),
        cmocka_unit_test(a_line_break_in_the_credentials_makes_no_header),
        cmocka_unit_test(only_a_path_keeps_its_slashes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
