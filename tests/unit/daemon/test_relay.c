/*
 * test_relay.c - a daemon's stderr by the relay: all of it in order where somebody reads, and a
 * daemon that neither waits nor hangs at its end where nobody does.
 *
 * The daemon is a process of its own in every test: its stderr is a pipe of this one's.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/report.h"
#include "daemon/state/relay.h"

#define MANY 20000 /* lines: more than two pipes hold */

static int out; /* what the daemon says */

/* Runs say() as a daemon, its stderr a pipe of one page. */
static pid_t daemon_of(void (*say)(void))
{
    int p[2];
    pid_t process;

    assert_int_equal(pipe2(p, O_CLOEXEC), 0);
    assert_true(fcntl(p[1], F_SETPIPE_SZ, 4096) > 0);
    process = fork();
    if (process == 0) {
        const struct rlimit none = { 0, 0 };

        setrlimit(RLIMIT_CORE, &none);
        signal(SIGPIPE, SIG_IGN);
        dup2(p[1], STDOUT_FILENO);
        dup2(p[1], STDERR_FILENO);
        report_init(REPORT_INFO, REPORT_TEXT, STDERR_FILENO);
        if (relay_start() < 0)
            _exit(99);
        say();
        _exit(7);
    }
    assert_true(process > 0);
    close(p[1]);
    out = p[0];
    return process;
}

static int ended(pid_t process)
{
    int status;

    assert_int_equal(waitpid(process, &status, 0), process);
    return status;
}

/* All that is said until the relay has ended, too. */
static char *all(void)
{
    size_t used = 0, room = 1 << 20;
    char *text = malloc(room);
    ssize_t n;

    while ((n = read(out, text + used, room - used - 1)) > 0) {
        used += (size_t)n;
        if (room - used < 4096) {
            char *more = realloc(text, room *= 2);

            assert_non_null(more);
            text = more;
        }
    }
    text[used] = '\0';
    close(out);
    return text;
}

static void say_three(void)
{
    report_info("one", "first");
    fputs("a library's line\n", stderr);
    report_info("three", "last");
    relay_stop();
}

static void what_is_said_comes_out_in_order(void **state)
{
    pid_t process = daemon_of(say_three);
    const char *one, *two, *three;
    char *text;

    assert_int_equal(WEXITSTATUS(ended(process)), 7);
    text = all();
    one = strstr(text, "one: first\n");
    two = strstr(text, "a library's line\n");
    three = strstr(text, "three: last\n");
    assert_true(one != NULL && one < two && two < three);
    assert_null(strstr(text, "missing here"));
    free(text);
}

static void say_many(void)
{
    for (int i = 0; i < MANY; i++)
        report_info("line", "<%d>", i);
    relay_flush();
}

/* Without a relay the daemon would wait here for ever. */
static void nobody_who_reads_holds_up_nobody(void **state)
{
    pid_t process = daemon_of(say_many);
    int last = -1, lines = 0, missing = 0, n;
    char *text;

    assert_int_equal(WEXITSTATUS(ended(process)), 7);
    text = all(); /* the relay is still there, and now somebody reads */
    for (char *at = text, *end; *at != '\0'; at = end + 1) {
        end = strchr(at, '\n');
        assert_non_null(end);
        *end = '\0';
        if (strstr(at, "log_lines_lost: ") != NULL) {
            assert_int_equal(sscanf(strstr(at, "lost: ") + 6, "%d lines", &n), 1);
            missing += n;
            continue;
        }
        assert_int_equal(sscanf(strstr(at, "line: ") + 6, "<%d>", &n), 1);
        assert_true(n > last);
        last = n;
        lines++;
    }
    assert_true(lines > 0 && missing > 0);
    assert_int_equal(lines + missing, MANY);
    free(text);
}

static int gap[2]; /* the daemon says here that it has lost a line */

static void say_after_a_gap(void)
{
    uint64_t lost;

    while (relay_lost() == 0)
        report_info("line", "x");
    if (write(gap[1], "g", 1) != 1)
        _exit(98);
    do {
        relay_flush();
        lost = relay_lost();
        report_info("after", "the gap");
    } while (relay_lost() != lost);
    relay_stop();
}

static void the_gap_is_told_where_it_is(void **state)
{
    const char *told, *after, *before = NULL;
    pid_t process;
    char *text, lost;

    assert_int_equal(pipe2(gap, O_CLOEXEC), 0);
    process = daemon_of(say_after_a_gap);
    assert_int_equal(read(gap[0], &lost, 1), 1);
    text = all();
    assert_int_equal(WEXITSTATUS(ended(process)), 7);
    told = strstr(text, "log_lines_lost: ");
    after = strstr(text, "after: the gap");
    for (const char *at = text; (at = strstr(at, "line: x")) != NULL; at++)
        before = at;
    assert_non_null(told);
    assert_true(before < told && told < after);
    free(text);
    close(gap[0]);
    close(gap[1]);
}

static void fail_an_assertion(void)
{
    report_info("before", "x");
    assert(!"the last words");
}

static void the_words_of_an_assertion_are_there_when_it_has_ended(void **state)
{
    pid_t process = daemon_of(fail_an_assertion);
    int status = ended(process);
    char text[4096];
    ssize_t n;

    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    assert_int_equal(fcntl(out, F_SETFL, O_NONBLOCK), 0);
    n = read(out, text, sizeof text - 1);
    assert_true(n > 0);
    text[n] = '\0';
    assert_non_null(strstr(text, "before: x\n"));
    assert_non_null(strstr(text, "the last words"));
    close(out);
}

/* Its number, by its name among the daemon's children. */
static pid_t relay_of(pid_t daemon)
{
    char path[64], name[32] = "";
    int child = 0;
    FILE *f;

    snprintf(path, sizeof path, "/proc/%d/task/%d/children", daemon, daemon);
    f = fopen(path, "r");
    if (f == NULL || fscanf(f, "%d", &child) != 1)
        child = 0;
    if (f != NULL)
        fclose(f);
    snprintf(path, sizeof path, "/proc/%d/comm", child);
    f = fopen(path, "r");
    if (f != NULL && fscanf(f, "%31s", name) != 1)
        name[0] = '\0';
    if (f != NULL)
        fclose(f);
    return strcmp(name, "sluice-relay") == 0 ? child : 0;
}

static void lose_the_relay(void)
{
    pid_t process;

    while ((process = relay_of(getpid())) == 0) {
    }
    kill(process, SIGUSR1); /* while its daemon lives it stays */
    kill(process, SIGTERM);
    report_info("before", "x");
    relay_flush();
    kill(process, SIGKILL);
    waitid(P_PID, (id_t)process, NULL, WEXITED | WNOWAIT);
    for (int i = 0; i < 10; i++)
        report_info("after", "x");
    assert(relay_lost() == 10);
    relay_flush();
    relay_stop();
}

static void signals_are_not_the_relays_and_its_death_is_not_the_daemons(void **state)
{
    pid_t process = daemon_of(lose_the_relay);
    char *text;

    assert_int_equal(WEXITSTATUS(ended(process)), 7);
    text = all();
    assert_non_null(strstr(text, "before: x"));
    assert_null(strstr(text, "after: x"));
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_said_comes_out_in_order),
        cmocka_unit_test(nobody_who_reads_holds_up_nobody),
        cmocka_unit_test(the_gap_is_told_where_it_is),
        cmocka_unit_test(the_words_of_an_assertion_are_there_when_it_has_ended),
        cmocka_unit_test(signals_are_not_the_relays_and_its_death_is_not_the_daemons),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
