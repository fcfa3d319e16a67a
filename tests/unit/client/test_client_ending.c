/*
 * test_client_ending.c - libsluice: closing waits for receipts, and signals stay the program's.
 * tests/clients/test_faults.py lets signals kill producers.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <signal.h>
#include <sys/wait.h>

#include "tests/lib/client_rig.h"

static struct sigaction library_action;
static volatile sig_atomic_t handled;

static void count(int number) { handled++; }

static void count_and_pass_on(int number)
{
    handled++;
    library_action.sa_handler(number);
}

static sighandler_t handler_of(int number)
{
    struct sigaction now;

    assert_int_equal(sigaction(number, NULL, &now), 0);
    return now.sa_handler;
}

static void *close_client(void *client)
{
    sluice_close(client);
    return NULL;
}

/* The window has room for one batch, so the second one waits until the closing has begun. */
static void closing_waits_for_the_last_receipt(void **state)
{
    struct sluice_options o = options_make();
    struct sluice_client *c;
    pthread_t closer;
    uint64_t request;

    o.requests_in_flight_max = 1;
    c = client_open(&o);
    request = batch_of_two(c);
    assert_int_equal(pthread_create(&closer, NULL, close_client, c), 0);
    assert_int_equal(batch_send(c, 2, 1, -1, NULL), -ECANCELED);
    server_receipt(&server, request, 2);
    pthread_join(closer, NULL);
    assert_int_equal(reports.n, 1);
    assert_int_equal(reports.result[1].status, 0);
}

static void the_programs_own_choices_for_signals_stay(void **state)
{
    struct sluice_client *c;

    signal(SIGINT, count);
    signal(SIGHUP, SIG_IGN);
    signal(SIGTERM, SIG_DFL);
    c = client_open_default();
    (void)batch_of_two(c);
    sigaction(SIGTERM, &(struct sigaction){ .sa_handler = count_and_pass_on }, &library_action);
    assert_true(library_action.sa_handler != SIG_DFL);
    raise(SIGINT);
    raise(SIGHUP);
    raise(SIGTERM);
    assert_int_equal(handled, 2);
    client_give_up(c);
    assert_true(handler_of(SIGINT) == count && handler_of(SIGHUP) == SIG_IGN);
    assert_true(signal(SIGTERM, SIG_DFL) == count_and_pass_on);
}

static void a_signal_kills_a_child_and_the_last_close_removes_the_handler(void **state)
{
    struct sluice_client *c = client_open_default();
    pid_t child;
    int status;

    (void)batch_of_two(c);
    sluice_close(client_open_default());
    assert_true(handler_of(SIGTERM) != SIG_DFL);
    child = fork();
    if (child == 0)
        _exit(raise(SIGTERM));
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM);
    client_give_up(c);
    assert_true(handler_of(SIGTERM) == SIG_DFL);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, client_rig_setup, client_rig_teardown)
    const struct CMUnitTest tests[] = {
        TEST(closing_waits_for_the_last_receipt),
        TEST(the_programs_own_choices_for_signals_stay),
        TEST(a_signal_kills_a_child_and_the_last_close_removes_the_handler),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
