/*
 * test_aws_credentials.c - where the keys for AWS come from, and when they are renewed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archive/bucket/s3_request.h"
#include "base/clock.h"
#include "base/text.h"
#include "config/config.h"
#include "net/aws_credentials.h"
#include "net/aws_role.h"

static char path[] = "/tmp/sluice-credentials-XXXXXX", why[AWS_WHY_BYTES];
static struct aws_credentials keys;

static void write_file(const char *text)
{
    FILE *f = fopen(path, "w");

    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static const char *get(struct aws_provider *p)
{
    return aws_credentials_get(p, NULL, &keys, why, sizeof why) == 0 ? keys.key_id : why;
}

#define GET(...) get(&(struct aws_provider){ __VA_ARGS__ })

static void test_a_file_has_profiles_with_keys_or_a_command(void **state)
{
    write_file("# keys\n[default]\r\naws_access_key_id = A\r\nAWS_SECRET_ACCESS_KEY=a/b=\r\n"
               "[profile  two ]\ncredential_process = echo '{\"Version\": 1, \"AccessKeyId\": "
               "\"B\", \"SecretAccessKey\": \"b\", \"SessionToken\": \"t\"}'\n"
               "[half]\naws_access_key_id=C\n[role]\nrole_arn=r\n");
    assert_string_equal(GET(.file = path), "A");
    assert_string_equal(keys.secret, "a/b=");
    assert_string_equal(GET(.file = path, .profile = "two"), "B");
    assert_string_equal(keys.token, "t");
    assert_non_null(strstr(GET(.file = path, .profile = "half"), "has no secret access key"));
    assert_non_null(strstr(GET(.file = path, .profile = "role"), "has role_arn"));
    assert_non_null(strstr(GET(.file = path, .profile = "none"), "is missing"));
}

static void test_a_file_is_read_again_when_its_keys_are_refused(void **state)
{
    struct aws_provider p = { .file = path };

    write_file("[default]\naws_access_key_id=OLD\naws_secret_access_key=a\n");
    assert_string_equal(get(&p), "OLD");
    write_file("[default]\naws_access_key_id=NEW\naws_secret_access_key=a\n");
    aws_credentials_refused(&p);
    p.renew_ns -= 100 * NS_PER_MS;
    assert_string_equal(get(&p), "NEW");
}

static void test_the_environment_comes_before_the_usual_files(void **state)
{
    write_file("[default]\naws_access_key_id=A\naws_secret_access_key=a\n");
    assert_non_null(strstr(GET(0), "there are no credentials"));
    setenv("AWS_CONFIG_FILE", path, 1);
    assert_string_equal(GET(0), "A");
    setenv("AWS_ACCESS_KEY_ID", "E", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "e", 1);
    assert_string_equal(GET(0), "E");
    assert_string_equal(GET(.profile = "default"), "A");
    setenv("AWS_SESSION_TOKEN", "t\r\nHost: other", 1);
    assert_non_null(strstr(GET(0), "has a blank"));
}

static void write_output(const char *id, int64_t valid_s)
{
    char text[200], time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, clock_unix_ns() + (uint64_t)valid_s * NS_PER_S);
    snprintf(
        text, sizeof text,
        "{\"Version\":1,\"AccessKeyId\":\"%s\",\"SecretAccessKey\":\"s\",\"Expiration\":\"%s\"}",
        id, time);
    write_file(text);
}

static void test_keys_are_renewed_before_they_expire_and_outlast_a_failure(void **state)
{
    char command[100];
    struct aws_provider p = { .command = command };

    snprintf(command, sizeof command, "cat %s", path);
    write_output("A", 700);
    assert_string_equal(get(&p), "A");
    assert_in_range((p.renew_ns - p.tried_ns) / NS_PER_S, 340, 400);
    write_output("B", 700);
    assert_string_equal(get(&p), "A");
    p.renew_ns = 0;
    assert_string_equal(get(&p), "B");
    write_output("C", -60);
    p.renew_ns = 0;
    assert_string_equal(get(&p), "B");
    p.current.expires_ns = 1;
    assert_non_null(strstr(get(&p), "s ago by this machine's clock"));
}

static void test_a_command_that_fails_once_is_run_again(void **state)
{
    char command[300];

    snprintf(command, sizeof command, "mkdir %s.d && exit 1; rmdir %s.d; cat %s", path, path, path);
    write_output("A", 700);
    assert_string_equal(GET(.command = command), "A");
}

static void test_a_command_that_fails_says_why_and_shows_no_secret(void **state)
{
    const _Atomic bool stop = true;

    assert_string_equal(
        GET(.command = "echo secret; echo no login >&2; exit 3"),
        "the command for the credentials has failed with the exit code 3: no login");
    assert_non_null(strstr(GET(.command = "printf 'a\\033\\377b\\n' >&2; exit 1"), ": a??b"));
    assert_non_null(strstr(GET(.command = "kill $$"), "has not come to its end"));
    assert_non_null(strstr(GET(.command = "head -c 9M /dev/zero; exec tail -f /dev/null"),
                           "has printed more than 8 MiB"));
    assert_string_equal(GET(.command = "echo '{secret'"),
                        "the output of the command for the credentials is not a JSON object");
    assert_int_equal(aws_credentials_get(&(struct aws_provider){ .command = "tail -f /dev/null" },
                                         &stop, &keys, why, sizeof why),
                     -ENOKEY);
}

/* It only computes names, and connects to nothing. */
static void test_a_region_decides_the_domain_of_its_endpoints(void **state)
{
    static const char *const cases[][2] = { { "eu-west-1", "amazonaws.com" },
                                            { "cn-north-1", "amazonaws.com.cn" },
                                            { "eusc-de-east-1", "amazonaws.eu" } };
    static struct config config;
    char text[200], error[CONFIG_ERROR_BYTES];

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const char *region = cases[i][0], *domain = cases[i][1];
        struct bucket b = { .config.url = "s3://ticks/a" };

        assert_string_equal(aws_domain(region), domain);
        strcpy(b.config.region, region);
        assert_int_equal(s3_open(&b, &(struct bucket_call){ 0 }), 0);
        snprintf(text, sizeof text, "https://ticks.s3.%s.%s", region, domain);
        assert_string_equal(b.s3->origin, text);
        s3_close(&b);
        snprintf(text, sizeof text, "rules: {functions: {f: {lambda: 'https://lambda.%s.%s'}}}",
                 region, domain);
        assert_int_equal(config_parse("f", text, strlen(text), &config, error), 0);
        assert_string_equal(config.rules.functions.at[0].region, region);
        config_fini(&config);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_file_has_profiles_with_keys_or_a_command),
        cmocka_unit_test(test_a_file_is_read_again_when_its_keys_are_refused),
        cmocka_unit_test(test_the_environment_comes_before_the_usual_files),
        cmocka_unit_test(test_keys_are_renewed_before_they_expire_and_outlast_a_failure),
        cmocka_unit_test(test_a_command_that_fails_once_is_run_again),
        cmocka_unit_test(test_a_command_that_fails_says_why_and_shows_no_secret),
        cmocka_unit_test(test_a_region_decides_the_domain_of_its_endpoints),
    };
    int failed;

    clearenv();
    close(mkstemp(path));
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    unlink(path);
    return failed;
}
