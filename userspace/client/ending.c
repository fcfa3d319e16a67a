/*
 * ending.c - see ending.h.
 */
#include "client/ending.h"

#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/thread/thread.h"

static const int signals[] = { SIGTERM, SIGINT, SIGHUP };

/* Under the lock. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned producers;
static struct thread thread;

static sem_t wake;                   /* for the thread: a signal has come, or no producer is left */
static _Atomic pid_t owner;          /* the process that has the thread, or 0 */
static _Atomic int ending_signal;    /* the first one that has come, or 0 */
static _Atomic uint64_t waiting;     /* events without a result */
static _Atomic uint64_t failed_late; /* events that have failed since the signal */

/* Takes no lock of stdio, which a halted thread may hold. */
static void report_loss(const char *occasion, uint64_t events)
{
    char line[128];
    const int bytes = snprintf(
        line, sizeof line, "sluice: %s; events without a receipt: %" PRIu64 "\n", occasion, events);

    assert(bytes > 0 && (size_t)bytes < sizeof line);
    if (events > 0)
        (void)!write(STDERR_FILENO, line, (size_t)bytes);
}

static void die_of(int number)
{
    sigset_t only;

    signal(number, SIG_DFL);
    sigemptyset(&only);
    sigaddset(&only, number);
    pthread_sigmask(SIG_UNBLOCK, &only, NULL);
    raise(number);
}

static bool has_handler(int number, void (*handler)(int))
{
    struct sigaction now;

    return sigaction(number, NULL, &now) == 0 && now.sa_handler == handler;
}

/* A later handler of the program may pass the signal on to this one, and then decides by itself.
 * The signal is noted before `waiting` is read, and sluice_send() uses the opposite order. So the
 * process is never killed at once with an event for which sluice_send() has returned. */
static void on_signal(int number)
{
    const int errno_before = errno;
    int none = 0;

    if (has_handler(number, on_signal) &&
        atomic_compare_exchange_strong(&ending_signal, &none, number)) {
        if (owner != getpid() || waiting == 0)
            die_of(number);
        sem_post(&wake);
    }
    errno = errno_before;
}

static void await_signal(void *unused)
{
    const struct timespec pause = { .tv_nsec = (long)NS_PER_MS };
    uint64_t until_ns;

    while (sem_wait(&wake) < 0)
        assert(errno == EINTR);
    if (ending_signal == 0)
        return;
    until_ns = clock_monotonic_ns() + ENDING_WAIT_MS * NS_PER_MS;
    while (waiting > 0 && clock_monotonic_ns() < until_ns)
        nanosleep(&pause, NULL);
    report_loss("a signal ends the process", waiting + failed_late);
    die_of(ending_signal);
}

void sluice_ending_halt(void)
{
    while (ending_signal != 0)
        pause();
}

/* Does not wait for receipts, because the callbacks' arguments may be gone after main(). */
static void at_exit(void)
{
    sluice_ending_halt();
    report_loss("the process exits without sluice_close()", waiting);
}

static void before_fork(void) { pthread_mutex_lock(&lock); }
static void in_parent(void) { pthread_mutex_unlock(&lock); }

/* The threads of the clients, and so their events, stay with the parent. */
static void in_child(void)
{
    producers = 0;
    thread.started = false;
    owner = ending_signal = 0;
    waiting = failed_late = 0;
    pthread_mutex_unlock(&lock);
}

static void add_hooks(void)
{
    (void)atexit(at_exit);
    (void)pthread_atfork(before_fork, in_parent, in_child);
}

static void replace_handlers(void (*from)(int), void (*to)(int))
{
    const struct sigaction action = { .sa_handler = to, .sa_flags = SA_RESTART };

    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        if (has_handler(signals[i], from))
            sigaction(signals[i], &action, NULL);
    }
}

int sluice_ending_open(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    int e = 0;

    pthread_once(&once, add_hooks);
    pthread_mutex_lock(&lock);
    if (producers == 0) {
        sem_init(&wake, 0, 0);
        e = thread_start(&thread, "libsluice-end", await_signal, NULL);
    }
    if (e == 0) {
        producers++;
        owner = getpid();
    }
    if (e == 0 && owner != 1) /* no default action kills a container's first process */
        replace_handlers(SIG_DFL, on_signal);
    pthread_mutex_unlock(&lock);
    return e;
}

void sluice_ending_close(uint64_t cancelled)
{
    sluice_ending_halt();
    report_loss("a producer was closed", cancelled);
    pthread_mutex_lock(&lock);
    assert(producers > 0);
    if (--producers == 0) {
        replace_handlers(on_signal, SIG_DFL);
        sem_post(&wake);
        thread_join(&thread);
    }
    pthread_mutex_unlock(&lock);
}

void sluice_ending_queue(uint32_t events) { waiting += events; }

void sluice_ending_settle(uint32_t events, uint32_t failed)
{
    if (ending_signal != 0)
        failed_late += failed;
    assert(waiting >= events);
    waiting -= events;
}
