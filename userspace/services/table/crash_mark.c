/*
 * crash_mark.c - see crash_mark.h. The handler calls only functions that are safe in one.
 */
#include "table/crash_mark.h"

#include <poll.h>
#include <signal.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/job/job.h"

#define REPORT_NS   (2 * NS_PER_S)
#define LOOK_MS     5
#define STACK_BYTES (64u << 10)

static const int faults[] = { SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP };

static int dir = -1;
static struct sigaction earlier[NSIG];
static _Atomic bool writer_works;
static thread_local bool is_writer;

/* The writer uses the pool's threads, and any thread may be the first to meet a heap that the
 * writer has damaged. A signal from another process, such as a watchdog's, is no sign of that. */
static bool is_writers_fault(const siginfo_t *info)
{
    const bool is_from_kernel = info->si_code > 0;

    return is_writer || (writer_works && (is_from_kernel || info->si_pid == getpid()));
}

static void mark_and_wait(void)
{
    const uint64_t end_ns = clock_monotonic_ns() + REPORT_NS;
    const int fd = openat(dir, CRASH_MARK_NAME, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    if (fd < 0)
        return;
    close(fd);
    jobs_tell(JOB_ON_SETTINGS);
    while (crash_mark_ns() != 0 && clock_monotonic_ns() < end_ns)
        (void)poll(NULL, 0, LOOK_MS);
}

/* The signal then takes its earlier course. A faulty instruction runs again for that, so that a
 * core dump has its address. */
static void on_fault(int number, siginfo_t *info, void *context)
{
    static atomic_flag is_counted = ATOMIC_FLAG_INIT;
    const bool repeats = info->si_code > 0 && number != SIGSYS && number != SIGTRAP;

    if (is_writers_fault(info)) {
        if (!atomic_flag_test_and_set(&is_counted))
            mark_and_wait();
        else /* a second thread must not end the process during the report */
            (void)poll(NULL, 0, REPORT_NS / NS_PER_MS);
    }
    sigaction(number, &earlier[number], NULL);
    if (!repeats)
        raise(number);
}

int crash_mark_watch(const char *data_dir)
{
    const struct sigaction action = { .sa_sigaction = on_fault,
                                      .sa_flags = SA_SIGINFO | SA_ONSTACK };

    assert(dir < 0);
    if ((dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
        return -errno;
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++)
        sigaction(faults[i], &action, &earlier[faults[i]]);
    return 0;
}

/* The handler needs a stack of its own if the writer's has overflowed. A sanitizer brings one. */
static void take_signal_stack(void)
{
    static alignas(16) char stack[STACK_BYTES];
    stack_t present;

    if (sigaltstack(NULL, &present) == 0 && present.ss_flags == SS_DISABLE)
        (void)sigaltstack(&(stack_t){ .ss_sp = stack, .ss_size = sizeof stack }, NULL);
}

void crash_mark_set_working(bool is_working)
{
    if (dir >= 0 && !is_writer)
        take_signal_stack();
    is_writer = true;
    writer_works = is_working;
}

uint64_t crash_mark_ns(void)
{
    struct stat st;

    if (dir < 0 || fstatat(dir, CRASH_MARK_NAME, &st, 0) < 0)
        return 0;
    return ((uint64_t)st.st_mtim.tv_sec * NS_PER_S + (uint64_t)st.st_mtim.tv_nsec) ?: 1;
}

int crash_mark_remove(void) { return file_remove(dir, CRASH_MARK_NAME); }
