/*
 * relay.c - see relay.h.
 *
 * A NUL in the pipe asks for an answer once everything before it is written: no line has one in it,
 * since report.c escapes control characters.
 */
#include "daemon/state/relay.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/report.h"
#include "daemon/state/privileges.h"

#define STILL_NS     NS_PER_S /* nothing written for so long: nobody reads */
#define LAST_WORDS_S 5        /* the same for the relay, once the daemon has ended */

/* Between the two processes. */
struct shared {
    _Atomic uint64_t lost;     /* lines, in all */
    _Atomic uint64_t progress; /* writes that have ended */
    _Atomic uint64_t answered; /* NULs */
};

static struct {
    struct shared *shared;
    _Atomic uint64_t asked; /* NULs */
    _Atomic bool gone;      /* somebody has killed it */
    pid_t process;          /* 0: none */
    pid_t daemon;
} relay;

/* Of a sanitizer, where there is one: it says what it has found when the process ends. */
extern void __sanitizer_set_death_callback(void (*callback)(void)) __attribute__((weak));

/* --- in the relay -------------------------------------------------------------------------------
 */

static void on_orphaned(int number)
{
    (void)number;
    if (getppid() != relay.daemon)
        alarm(LAST_WORDS_S);
}

/* Returns whether all of it was written. stderr may have been made O_NONBLOCK by somebody else. */
static bool put(const char *at, size_t bytes)
{
    struct pollfd out = { .fd = STDERR_FILENO, .events = POLLOUT };

    while (bytes > 0) {
        ssize_t n = write(STDERR_FILENO, at, bytes);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && errno == EAGAIN && (poll(&out, 1, -1) >= 0 || errno == EINTR))
            continue;
        if (n <= 0)
            return false;
        at += n;
        bytes -= (size_t)n;
    }
    return true;
}

static uint64_t lines_in(const char *at, size_t bytes)
{
    uint64_t n = 0;

    for (size_t i = 0; i < bytes; i++)
        n += at[i] == '\n';
    return n > 0 ? n : 1;
}

/* How much to write at once: whole lines, so that they do not mix with others' in a pipe. */
static size_t piece(const char *at, size_t bytes)
{
    size_t n = bytes < REPORT_LINE_BYTES ? bytes : REPORT_LINE_BYTES;
    const char *end = memrchr(at, '\n', n);

    return end != NULL ? (size_t)(end + 1 - at) : n;
}

/* Returns the number of lines that could not be written. */
static uint64_t pass_on(const char *at, size_t bytes)
{
    uint64_t failed = 0;

    while (bytes > 0) {
        const char *nul = memchr(at, '\0', bytes);
        size_t n = nul == at ? 1 : piece(at, nul != NULL ? (size_t)(nul - at) : bytes);

        if (nul == at) {
            atomic_fetch_add(&relay.shared->answered, 1);
        } else if (!put(at, n)) {
            failed += lines_in(at, n);
        }
        atomic_fetch_add(&relay.shared->progress, 1);
        if (getppid() != relay.daemon)
            alarm(LAST_WORDS_S);
        at += n;
        bytes -= n;
    }
    return failed;
}

static bool notice_failed;
static void on_notice_lost(int error) { notice_failed = true; }

/* Returns how many are still to be told of. */
static uint64_t tell(uint64_t lost)
{
    if (lost == 0)
        return 0;
    notice_failed = false;
    report_error("log_lines_lost",
                 "%llu lines are missing here: they could not be written, since this log's reader "
                 "did not keep up, or its file system failed",
                 (unsigned long long)lost);
    return notice_failed ? lost : 0;
}

static void relay_run(void)
{
    static char text[RELAY_BYTES];
    uint64_t told = 0, lost = 0, failed, now;
    ssize_t n;

    report_on_lost(on_notice_lost);
    for (;;) {
        n = read(STDIN_FILENO, text, sizeof text);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return;
        /* What found the pipe full came after all that this read has taken out of it. */
        now = atomic_load(&relay.shared->lost);
        lost = tell(lost);
        failed = pass_on(text, (size_t)n);
        lost = tell(lost + failed + (now - told));
        told = now + failed;
        atomic_fetch_add(&relay.shared->lost, failed);
    }
}

[[noreturn]] static void child(int from)
{
    const struct sigaction orphaned = { .sa_handler = on_orphaned, .sa_flags = SA_RESTART };
    const struct privileges none = { .detach = false };
    char names[128];
    sigset_t open;

    (void)prctl(PR_SET_NAME, "sluice-relay");
    (void)privileges_drop(&none, names, sizeof names);
    /* Nothing of the daemon's stays open, nor the directory that it was started in. */
    if (chdir("/") < 0 || dup2(from, STDIN_FILENO) < 0)
        _exit(1);
    file_close_from(STDERR_FILENO + 1);
    /* All others stay blocked: a signal to the whole group is the daemon's business. */
    sigaction(SIGUSR1, &orphaned, NULL);
    signal(SIGALRM, SIG_DFL);
    sigemptyset(&open);
    sigaddset(&open, SIGUSR1);
    sigaddset(&open, SIGALRM);
    sigprocmask(SIG_UNBLOCK, &open, NULL);
    (void)prctl(PR_SET_PDEATHSIG, SIGUSR1);
    on_orphaned(0); /* it may have ended before */
    relay_run();
    _exit(0);
}

/* --- in the daemon ------------------------------------------------------------------------------
 */

static void on_lost(int error)
{
    if (error == EPIPE)
        relay.gone = true;
    atomic_fetch_add(&relay.shared->lost, 1);
}

/* Lets out the sentence of a failed assertion, or of the C library's own checks. The process then
 * ends, also if another one has sent the signal. */
static void on_abort(int number)
{
    relay_flush();
    raise(number);
}

int relay_start(void)
{
    const struct sigaction aborted = { .sa_handler = on_abort, .sa_flags = SA_RESETHAND };
    struct shared *shared;
    sigset_t all, before;
    int pipes[2], e;

    assert(relay.process == 0);
    if (pipe2(pipes, O_CLOEXEC) < 0)
        return -errno;
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED || fcntl(pipes[1], F_SETFL, O_NONBLOCK) < 0)
        goto fail;
    (void)fcntl(pipes[1], F_SETPIPE_SZ, RELAY_BYTES); /* an ordinary user's may stay smaller */
    relay.shared = shared;
    relay.daemon = getpid();
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    relay.process = fork();
    if (relay.process == 0)
        child(pipes[0]);
    sigprocmask(SIG_SETMASK, &before, NULL);
    if (relay.process < 0)
        goto fail;
    if (dup2(pipes[1], STDOUT_FILENO) < 0 || dup2(pipes[1], STDERR_FILENO) < 0)
        assert(!"dup2 onto an open descriptor");
    close(pipes[0]);
    close(pipes[1]);
    report_on_lost(on_lost);
    sigaction(SIGABRT, &aborted, NULL);
    if (__sanitizer_set_death_callback != NULL)
        __sanitizer_set_death_callback(relay_flush);
    return 0;
fail:
    e = -errno;
    relay.process = 0;
    if (shared != MAP_FAILED)
        munmap(shared, sizeof *shared);
    close(pipes[0]);
    close(pipes[1]);
    return e;
}

/* Waits for done(), as long as the relay writes something now and then. */
static bool wait_for(bool (*done)(uint64_t), uint64_t arg)
{
    const struct timespec pause = { .tv_nsec = 200000 };
    uint64_t seen = atomic_load(&relay.shared->progress), since = clock_monotonic_ns(), now;

    while (!done(arg)) {
        if (clock_monotonic_ns() - since > STILL_NS)
            return false;
        nanosleep(&pause, NULL);
        now = atomic_load(&relay.shared->progress);
        if (now != seen)
            since = clock_monotonic_ns();
        seen = now;
    }
    return true;
}

static bool ask(uint64_t arg)
{
    (void)arg;
    if (write(STDERR_FILENO, "", 1) == 1)
        return true;
    if (errno == EPIPE)
        relay.gone = true;
    return relay.gone;
}

static bool is_answered(uint64_t asked)
{
    return relay.gone || atomic_load(&relay.shared->answered) >= asked;
}

static bool has_ended(uint64_t arg)
{
    (void)arg;
    return waitpid(relay.process, NULL, WNOHANG) != 0;
}

void relay_flush(void)
{
    int error = errno;

    if (relay.process != 0 && wait_for(ask, 0))
        (void)wait_for(is_answered, atomic_fetch_add(&relay.asked, 1) + 1);
    errno = error;
}

void relay_stop(void)
{
    int nowhere;

    if (relay.process == 0)
        return;
    relay_flush();
    if (__sanitizer_set_death_callback != NULL)
        return; /* it may have something to say yet; the relay ends when the pipe does */
    nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);
    if (nowhere < 0 || dup2(nowhere, STDOUT_FILENO) < 0 || dup2(nowhere, STDERR_FILENO) < 0)
        return;
    close(nowhere);
    (void)wait_for(has_ended, 0);
    relay.process = 0;
}

uint64_t relay_lost(void) { return relay.process != 0 ? atomic_load(&relay.shared->lost) : 0; }
