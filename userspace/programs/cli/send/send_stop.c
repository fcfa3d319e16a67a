/*
 * send_stop.c - one signal ends every wait of `sluice send`, and leaves it time to print the
 * results.
 *
 * A flag alone would be seen too late by a read() that begins in the same moment. So the handler
 * puts /dev/null in place of the input, which ends every read, and makes wake_fd readable for all
 * other waits. Input that is read after the signal may be incomplete, and is not used.
 *
 * Thread:  the main one gets the signals: all others block them.
 * Limits:  if the process hangs in spite of that, SIGALRM ends it, STOP_S_MAX after the signal.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"

#define STOP_S_MAX   20u
#define SAME_STOP_NS (NS_PER_S / 2) /* timeout(1) and others send their signal twice */

static atomic_int by_signal;
static atomic_int input_fd = -1;
static atomic_uint_fast64_t stopped_ns;
static int null_fd = -1, wake_fd = -1;

static const int signals[] = { SIGINT, SIGTERM, SIGHUP, SIGALRM, SIGPIPE };
#define SIGNALS (sizeof(signals) / sizeof(signals[0]))
static struct sigaction before[SIGNALS];

static void die(int signal_number)
{
    signal(signal_number, SIG_DFL);
    raise(signal_number);
}

static void stop(int signal_number)
{
    uint64_t one = 1;
    int none = 0, fd = atomic_load(&input_fd);

    if (!atomic_compare_exchange_strong(&by_signal, &none, signal_number))
        return;
    atomic_store(&stopped_ns, clock_monotonic_ns());
    if (fd >= 0)
        (void)dup2(null_fd, fd);
    (void)!write(wake_fd, &one, sizeof(one));
    alarm(STOP_S_MAX);
}

static void on_signal(int signal_number)
{
    int error = errno;

    if (atomic_load(&by_signal) && signal_number != SIGPIPE &&
        clock_monotonic_ns() - atomic_load(&stopped_ns) > SAME_STOP_NS)
        die(signal_number); /* the user is in a hurry */
    stop(signal_number);
    errno = error;
}

static void on_alarm(int signal_number)
{
    static const char words[] = "sluice: cannot end in time, and stops without a summary\n";

    (void)signal_number;
    (void)!write(STDERR_FILENO, words, sizeof(words) - 1);
    die(atomic_load(&by_signal));
}

int send_stop_begin(void)
{
    atomic_store(&by_signal, 0);
    null_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (null_fd < 0 || wake_fd < 0)
        return -errno;
    for (size_t i = 0; i < SIGNALS; i++) {
        struct sigaction a = { .sa_handler = signals[i] == SIGALRM ? on_alarm : on_signal };

        sigaction(signals[i], &a, &before[i]);
        if (signals[i] == SIGHUP && before[i].sa_handler == SIG_IGN)
            sigaction(signals[i], &before[i], NULL); /* nohup */
    }
    return 0;
}

int send_stop_end(void)
{
    alarm(0);
    for (size_t i = 0; i < SIGNALS; i++)
        sigaction(signals[i], &before[i], NULL);
    close(null_fd);
    close(wake_fd);
    null_fd = wake_fd = -1;
    return atomic_load(&by_signal);
}

void send_stop_input(int fd)
{
    atomic_store(&input_fd, fd);
    if (fd >= 0 && send_is_interrupted()) /* while it was opened */
        (void)dup2(null_fd, fd);
}

bool send_is_interrupted(void) { return atomic_load(&by_signal) != 0; }

bool send_wait(int fd, short events, uint64_t until_ns)
{
    struct pollfd p[2] = { { .fd = wake_fd, .events = POLLIN }, { .fd = fd, .events = events } };
    uint64_t now_ns = clock_monotonic_ns(), left_ns = until_ns > now_ns ? until_ns - now_ns : 0;
    struct timespec left = { .tv_sec = (time_t)(left_ns / NS_PER_S),
                             .tv_nsec = (long)(left_ns % NS_PER_S) };

    return ppoll(p, 2, &left, NULL) > 0 && p[1].revents != 0;
}
