/*
 * test_client_credentials.c - libsluice rereads its credentials, and retries refused ones.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>

#include "tests/lib/client_clock.h"
#include "tests/lib/pki_rig.h"

#define WRONG_TOKEN sluice_v1_ErrorCode_ERROR_UNAUTHENTICATED
#define HOUR_MS     3600000u

static struct pki pki; /* its directory is the working directory */
static int first_directory;

static void token_write(const char *token)
{
    FILE *f = fopen("token", "we");

    assert_non_null(f);
    fputs(token, f);
    assert_int_equal(fclose(f), 0);
}

static int setup(void **state)
{
    first_directory = open(".", O_PATH | O_CLOEXEC);
    pki_open(&pki);
    assert_int_equal(chdir(pki.dir), 0);
    token_write("old\n");
    time_hold();
    return client_rig_setup(state);
}

static int teardown(void **state)
{
    assert_int_equal(fchdir(first_directory), 0);
    close(first_directory);
    pki_close(&pki);
    return client_clock_teardown(state);
}

/* Options with which the client reconnects while the clock stands, and never times out. */
static struct sluice_options options_with(const char *token_file)
{
    struct sluice_options o = options_make();

    o.token_file = token_file;
    o.backoff_ms_max = 0;
    o.connect_timeout_ms = 2 * HOUR_MS;
    return o;
}

static void hello_expect(const char *token)
{
    sluice_v1_Hello hello;
    struct frame f;

    server_accept(&server);
    assert_true(server_read(&server, &f));
    assert_int_equal(frame_get_hello(&hello, &f), 0);
    assert_int_equal(hello.token.size, strlen(token));
    assert_memory_equal(hello.token.bytes, token, strlen(token));
}

/* Refuses the next connection, after so many milliseconds. */
static void refuse(struct sluice_client *c, unsigned after_ms, sluice_v1_ErrorCode code)
{
    server_accept(&server);
    server_hello(&server);
    time_pass(c, after_ms);
    server_error(&server, code);
}

static void accept_and_revoke(struct sluice_client *c)
{
    server_welcome(&server);
    client_catch_up(c, &server);
    server_error(&server, sluice_v1_ErrorCode_ERROR_TOKEN_EXPIRED);
}

static void end_expect(struct sluice_client *c)
{
    const uint64_t until_ns = time_true_ns() + PATIENCE_S * NS_PER_S;

    while (sluice_failed(c) == 0 && time_true_ns() < until_ns)
        sched_yield();
    assert_int_equal(sluice_failed(c), -EACCES);
    sluice_close(c);
}

static void a_new_client_ends_at_once(void **state)
{
    const struct sluice_options o = options_with("token");
    struct sluice_client *c = client_open(&o);

    refuse(c, 0, WRONG_TOKEN);
    end_expect(c);
}

static void without_a_token_file_retries_are_off_by_default(void **state)
{
    const struct sluice_options o = options_with(NULL);
    struct sluice_client *c = client_open(&o);

    accept_and_revoke(c);
    refuse(c, 0, WRONG_TOKEN);
    end_expect(c);
}

static void each_outage_has_the_whole_deadline(void **state)
{
    const struct sluice_options o = options_with("token");
    struct sluice_client *c = client_open(&o);

    sluice_retry_on(c);
    assert_int_equal(batch_send(c, 1, 1, -1, NULL), 0);
    for (int outage = 0; outage < 2; outage++) {
        accept_and_revoke(c);
        refuse(c, 0, WRONG_TOKEN);
        refuse(c, o.retry_ms_max - 1, WRONG_TOKEN);
    }
    refuse(c, 1, WRONG_TOKEN);
    end_expect(c);
    assert_int_equal(reports.result[1].status, -EACCES);
}

static void unlimited_retries_can_be_stopped(void **state)
{
    struct sluice_options o = options_with("token");

    o.retry_ms_max = SLUICE_RETRY_FOREVER;
    struct sluice_client *c = client_open(&o);

    accept_and_revoke(c);
    refuse(c, 0, WRONG_TOKEN);
    refuse(c, HOUR_MS, WRONG_TOKEN);
    hello_expect("old");
    assert_true(sluice_is_refused(c));
    sluice_stop_retrying(c);
    server_error(&server, WRONG_TOKEN);
    end_expect(c);
}

static void ignore_events(void *arg, const struct sluice_event *e, size_t n, const char *at) {}

static void keep_status(void *arg, int status, const char *at) { *(int *)arg = status; }

static void a_reader_retries_on_request(void **state)
{
    const struct sluice_subscription s = { .on_events = ignore_events, .on_reading = keep_status };
    struct sluice_options o = options_with(NULL);
    struct sluice_client *c;
    int status = 0;

    o.retry_credentials = 1;
    o.arg = &status;
    assert_int_equal(sluice_subscribe(&c, &o, &s), 0);
    accept_and_revoke(c);
    refuse(c, 0, sluice_v1_ErrorCode_ERROR_READING_NOT_PERMITTED);
    refuse(c, o.retry_ms_max - 1, WRONG_TOKEN);
    refuse(c, 1, WRONG_TOKEN);
    end_expect(c);
    assert_int_equal(status, -EACCES);
}

static void files_are_reread_after_chdir_and_the_last_valid_ones_stay(void **state)
{
    struct sluice_options o = options_with("token");
    const int directory = open(".", O_PATH | O_CLOEXEC);

    assert_int_equal(fchdir(first_directory), 0); /* pki.dir may be relative */
    pki_add(&pki, "node", CERTIFICATE_NODE, 1);
    pki_add(&pki, "old", CERTIFICATE_PRODUCER, 0);
    pki_add(&pki, "new", CERTIFICATE_PRODUCER, 0);
    server.context = pki_context(&pki, "node");
    assert_int_equal(fchdir(directory), 0);
    o.ca = "ca.crt";
    o.cert = "old.crt";
    o.key = "old.key";
    struct sluice_client *c = client_open(&o);

    assert_int_equal(unlink("old.key"), 0);
    token_write("");
    accept_and_revoke(c);
    hello_expect("old");
    assert_string_equal(tls_peer(server.tls)->name, "old");
    token_write("new\n");
    assert_int_equal(rename("new.crt", "old.crt") ?: rename("new.key", "old.key"), 0);
    assert_int_equal(chdir("/"), 0);
    server_error(&server, WRONG_TOKEN);
    hello_expect("new");
    assert_string_equal(tls_peer(server.tls)->name, "new");
    sluice_close(c);
    server_drop(&server);
    tls_context_free(server.context);
    close(directory);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_new_client_ends_at_once),
        TEST(without_a_token_file_retries_are_off_by_default),
        TEST(each_outage_has_the_whole_deadline),
        TEST(unlimited_retries_can_be_stopped),
        TEST(a_reader_retries_on_request),
        TEST(files_are_reread_after_chdir_and_the_last_valid_ones_stay),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
