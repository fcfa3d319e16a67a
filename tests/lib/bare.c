/*
 * bare.c - see bare.h.
 */
#include "tests/lib/bare.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/lib/lane.h"

#define SMALL_BYTES      4096u
#define SMALL_FILE_BYTES (16u << 20)
#define LARGE_BYTES      (1u << 20)
#define LARGE_FILE_BYTES (512u << 20)

struct writer {
    pthread_t thread;
    int fd;
    uint64_t start_ns;
    uint64_t bytes;         /* that it has written */
    uint64_t per_s, n, *ns; /* of an open loop */
};

static alignas(SMALL_BYTES) uint8_t data[LARGE_BYTES];

static void check(bool holds, const char *what)
{
    if (holds)
        return;
    fprintf(stderr, "bare writer: %s: %s\n", what, strerror(errno));
    exit(1);
}

static int open_allocated(off_t bytes)
{
    char name[4096];
    int fd;

    snprintf(name, sizeof name, "%s/sluice-bare-XXXXXX", getenv("SLUICE_BENCH_DIR") ?: "/tmp");
    fd = mkostemp(name, O_DSYNC | O_CLOEXEC);
    check(fd >= 0 && unlink(name) == 0 && fallocate(fd, 0, 0, bytes) == 0, name);
    check(fcntl(fd, F_SETFL, O_DIRECT) == 0 || errno == EINVAL, name); /* tmpfs may refuse it */
    memset(data, 0x5a, sizeof data); /* a virtual disk may skip zeros */
    return fd;
}

static void write_at(int fd, size_t bytes, uint64_t offset)
{
    check(pwrite(fd, data, bytes, (off_t)offset) == (ssize_t)bytes, "writing");
}

int bare_open(void)
{
    const int fd = open_allocated(SMALL_FILE_BYTES);

    for (uint64_t at = 0; at < SMALL_FILE_BYTES; at += LARGE_BYTES)
        write_at(fd, LARGE_BYTES, at);
    return fd;
}

/* Runs the writers from start_ns on, closes their files, and returns how long they took. */
static uint64_t run_all(struct writer *w, unsigned writers, void *(*run)(void *), uint64_t start_ns)
{
    uint64_t ns;

    for (unsigned i = 0; i < writers; i++) {
        w[i].start_ns = start_ns;
        errno = pthread_create(&w[i].thread, NULL, run, &w[i]);
        check(errno == 0, "a thread");
    }
    for (unsigned i = 0; i < writers; i++)
        pthread_join(w[i].thread, NULL);
    ns = clock_monotonic_ns() - start_ns;
    for (unsigned i = 0; i < writers; i++)
        close(w[i].fd);
    return ns;
}

static void *write_large(void *arg)
{
    struct writer *w = arg;

    do {
        write_at(w->fd, LARGE_BYTES, w->bytes);
        w->bytes += LARGE_BYTES;
    } while (w->bytes < LARGE_FILE_BYTES && clock_monotonic_ns() < w->start_ns + NS_PER_S);
    return NULL;
}

double bare_bytes_per_s(unsigned writers)
{
    struct writer w[BARE_WRITERS_MAX] = { 0 };
    uint64_t ns, bytes = 0;

    assert(writers > 0 && writers <= BARE_WRITERS_MAX);
    for (unsigned i = 0; i < writers; i++)
        w[i].fd = open_allocated(LARGE_FILE_BYTES);
    ns = run_all(w, writers, write_large, clock_monotonic_ns());
    for (unsigned i = 0; i < writers; i++)
        bytes += w[i].bytes;
    return (double)bytes * 1e9 / (double)ns;
}

static uint64_t due_ns(const struct writer *w, uint64_t i)
{
    return w->start_ns + i * NS_PER_S / w->per_s;
}

static void *write_paced(void *arg)
{
    struct writer *w = arg;

    (void)prctl(PR_SET_TIMERSLACK, 1ul); /* a late wake-up would count as the disk's time */
    for (uint64_t i = 0; i < w->n; w->bytes += SMALL_BYTES) {
        const struct timespec due = { .tv_sec = (time_t)(due_ns(w, i) / NS_PER_S),
                                      .tv_nsec = (long)(due_ns(w, i) % NS_PER_S) };
        uint64_t begun_ns, ended_ns;

        (void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL);
        begun_ns = clock_monotonic_ns();
        write_at(w->fd, SMALL_BYTES, w->bytes % SMALL_FILE_BYTES);
        ended_ns = clock_monotonic_ns();
        for (; i < w->n && due_ns(w, i) <= begun_ns; i++)
            w->ns[i] = ended_ns - due_ns(w, i);
    }
    return NULL;
}

void bare_run_paced(unsigned writers, uint64_t per_s, uint64_t n, uint64_t *ns)
{
    uint64_t *all = calloc(writers * n, sizeof *all), of_record[BARE_WRITERS_MAX];
    struct writer w[BARE_WRITERS_MAX];

    assert(all != NULL && per_s > 0 && writers > 0 && writers <= BARE_WRITERS_MAX);
    for (unsigned i = 0; i < writers; i++)
        w[i] = (struct writer){ .fd = bare_open(), .per_s = per_s, .n = n, .ns = all + i * n };
    (void)run_all(w, writers, write_paced, clock_monotonic_ns() + 50 * NS_PER_MS);
    for (uint64_t record = 0; record < n; record++) {
        for (unsigned i = 0; i < writers; i++)
            of_record[i] = w[i].ns[record];
        ns[record] = (uint64_t)lane_quantile(of_record, writers, 0.5);
    }
    free(all);
}
