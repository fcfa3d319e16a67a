/*
 * stops.c - see stops.h.
 */
#include "tests/lib/stops.h"

#include <assert.h>
#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"

#define SLEEP_NS    (250 * NS_PER_US)
#define READ_NS     (1 * NS_PER_MS)
#define LATE_NS     (1 * NS_PER_MS)
#define BLOCK_BYTES 4096u

static bool is_real_time(void)
{
    const struct sched_param p = { .sched_priority = sched_get_priority_max(SCHED_FIFO) };

    return pthread_setschedparam(pthread_self(), SCHED_FIFO, &p) == 0;
}

static void sleep_until(uint64_t at_ns)
{
    const struct timespec t = { .tv_sec = (time_t)(at_ns / NS_PER_S),
                                .tv_nsec = (long)(at_ns % NS_PER_S) };

    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL) == EINTR) {
    }
}

static void note(struct stop_list *l, uint64_t from_ns, uint64_t to_ns)
{
    if (to_ns - from_ns < LATE_NS || l->n == STOPS_MAX)
        return;
    l->at[l->n].from_ns = from_ns;
    l->at[l->n++].to_ns = to_ns;
}

static void *watch_clock(void *arg)
{
    struct stops *s = arg;

    if (!is_real_time()) {
        fprintf(stderr, "# without the right to real time, stops of the machine are not seen\n");
        return NULL;
    }
    while (!atomic_load(&s->ends)) {
        uint64_t due = clock_monotonic_ns() + SLEEP_NS;

        sleep_until(due);
        note(&s->clock, due, clock_monotonic_ns());
    }
    return NULL;
}

static void *watch_disk(void *arg)
{
    struct stops *s = arg;
    void *block = aligned_alloc(BLOCK_BYTES, BLOCK_BYTES);

    assert(block != NULL);
    while (s->file >= 0 && is_real_time() && !atomic_load(&s->ends)) {
        uint64_t now = clock_monotonic_ns();

        if (pread(s->file, block, BLOCK_BYTES, 0) != BLOCK_BYTES) {
            fprintf(stderr, "stops: the disk cannot be read\n");
            exit(1);
        }
        note(&s->disk, now, clock_monotonic_ns());
        sleep_until(now + READ_NS);
    }
    free(block);
    return NULL;
}

void stops_start(struct stops *s, int file)
{
    s->clock.n = s->disk.n = 0;
    s->file = file;
    atomic_store(&s->ends, false);
    s->begun_ns = clock_monotonic_ns();
    if (pthread_create(&s->clock_thread, NULL, watch_clock, s) != 0 ||
        pthread_create(&s->disk_thread, NULL, watch_disk, s) != 0) {
        fprintf(stderr, "stops: no thread\n");
        exit(1);
    }
}

void stops_end(struct stops *s)
{
    atomic_store(&s->ends, true);
    pthread_join(s->clock_thread, NULL);
    pthread_join(s->disk_thread, NULL);
    s->ended_ns = clock_monotonic_ns();
}

static bool is_between(const struct stop_list *l, uint64_t from_ns, uint64_t to_ns)
{
    size_t low = 0, high = l->n; /* the first that ends after from_ns */

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (l->at[middle].to_ns <= from_ns)
            low = middle + 1;
        else
            high = middle;
    }
    return low < l->n && l->at[low].from_ns < to_ns;
}

bool stops_between(const struct stops *s, uint64_t from_ns, uint64_t to_ns)
{
    return is_between(&s->clock, from_ns, to_ns) || is_between(&s->disk, from_ns, to_ns);
}

double stops_part(const struct stops *s, const struct stop_list *l)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < l->n; i++)
        sum += l->at[i].to_ns - l->at[i].from_ns;
    return (double)sum / (double)(s->ended_ns - s->begun_ns);
}
