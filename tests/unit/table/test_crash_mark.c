/*
 * test_crash_mark.c - which ends of a process leave a mark, and that each still ends it. Every case
 * runs in a child, whose main thread is the writer.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <semaphore.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "base/file.h"
#include "base/thread/thread.h"
#include "table/crash_mark.h"

enum place { IN_WRITER, BESIDE_WORK, BESIDE_REST };

static void touch_a_closed_page(void *arg)
{
    *(volatile char *)mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) = 1;
}

static void call_abort(void *arg) { abort(); }

static void overflow_the_stack(void *arg)
{
    volatile char frame[1024];

    frame[0] = arg == NULL;
    if (frame[0] != 2)
        overflow_the_stack((void *)frame);
    frame[1] = 0;
}

/* While a thread starts another, its own signals may be unblocked. So this waits for the end of
 * that. */
static void get_a_watchdogs_signal(void *is_started)
{
    const pid_t victim = getpid();

    while (sem_wait(is_started) < 0) {
    }
    if (fork() == 0)
        _exit(kill(victim, SIGABRT));
    for (;;)
        pause();
}

static void run_child(const char *dir, enum place place, thread_fn fault)
{
    struct thread other = { 0 };

    for (int number = 1; number < NSIG; number++)
        signal(number, SIG_DFL); /* cmocka catches some */
    if (setrlimit(RLIMIT_CORE, &(struct rlimit){ 0 }) < 0 ||
        setrlimit(RLIMIT_STACK, &(struct rlimit){ 1 << 20, 1 << 20 }) < 0 ||
        crash_mark_watch(dir) < 0 || crash_mark_ns() != 0)
        _exit(1);
    crash_mark_set_working(place == BESIDE_WORK);
    if (place == IN_WRITER)
        fault(NULL);
    else if (thread_start(&other, "other", fault, NULL) == 0)
        thread_join(&other);
    _exit(0);
}

static bool leaves_a_mark(enum place place, thread_fn fault, int ends_with)
{
    char dir[] = "/tmp/sluice-crash.XXXXXX", mark[64];
    bool is_marked;
    pid_t child;
    int status;

    assert_non_null(mkdtemp(dir));
    snprintf(mark, sizeof mark, "%s/" CRASH_MARK_NAME, dir);
    if ((child = fork()) == 0)
        run_child(dir, place, fault);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    assert_int_equal(WTERMSIG(status), ends_with);
    is_marked = unlink(mark) == 0;
    assert_int_equal(rmdir(dir), 0);
    return is_marked;
}

static void a_fault_of_the_writers_thread_counts_even_without_a_stack(void **state)
{
    assert_true(leaves_a_mark(IN_WRITER, overflow_the_stack, SIGSEGV));
}

static void a_fault_of_another_thread_counts_only_while_the_writer_works(void **state)
{
    assert_true(leaves_a_mark(BESIDE_WORK, touch_a_closed_page, SIGSEGV));
    assert_true(leaves_a_mark(BESIDE_WORK, call_abort, SIGABRT));
    assert_false(leaves_a_mark(BESIDE_REST, touch_a_closed_page, SIGSEGV));
    assert_false(leaves_a_mark(BESIDE_REST, call_abort, SIGABRT));
}

static void let_a_watchdog_end_another_thread(void *arg)
{
    sigset_t abort_signal;
    struct thread other = { 0 };
    sem_t is_started;

    sem_init(&is_started, 0, 0);
    sigemptyset(&abort_signal);
    sigaddset(&abort_signal, SIGABRT);
    pthread_sigmask(SIG_BLOCK, &abort_signal, NULL);
    crash_mark_set_working(true);
    if (thread_start(&other, "other", get_a_watchdogs_signal, &is_started) == 0 &&
        sem_post(&is_started) == 0)
        thread_join(&other);
}

static void a_signal_from_another_process_does_not_count_beside_the_writer(void **state)
{
    assert_false(leaves_a_mark(IN_WRITER, let_a_watchdog_end_another_thread, SIGABRT));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_fault_of_the_writers_thread_counts_even_without_a_stack),
        cmocka_unit_test(a_fault_of_another_thread_counts_only_while_the_writer_works),
        cmocka_unit_test(a_signal_from_another_process_does_not_count_beside_the_writer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
