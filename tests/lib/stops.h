/*
 * stops.h - finds times in which the machine itself stood still during a measurement.
 *
 * A virtual machine has a share of its host's processors, which also serves its disk. When the
 * share is used up, the disk or the whole machine stops until the next period begins. Waits during
 * such a stop say nothing about the measured program.
 *
 * Two real-time threads watch: one sleeps for a quarter of a millisecond at a time, the other reads
 * a block of the disk every millisecond. If either is more than a millisecond late, that was a
 * stop. Without permission for real-time priority, they may only have waited for a processor, so no
 * stops are counted.
 *
 * Thread:  its own two, between stops_start() and stops_end().
 * Errors:  a sentence on stderr, and exit(1).
 */
#ifndef SLUICE_TESTS_STOPS_H
#define SLUICE_TESTS_STOPS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define STOPS_MAX 4096u

struct stop_list {
    size_t n;
    struct {
        uint64_t from_ns, to_ns; /* monotonic */
    } at[STOPS_MAX];
};

struct stops {
    pthread_t clock_thread, disk_thread;
    atomic_bool ends;
    int file;
    uint64_t begun_ns, ended_ns;
    struct stop_list clock, disk;
};

/* file: open for direct reads, with at least a block; or -1, and the disk is not watched. */
void stops_start(struct stops *s, int file);
void stops_end(struct stops *s);
/* Was there a stop between the two times? To be called after stops_end(). */
bool stops_between(const struct stops *s, uint64_t from_ns, uint64_t to_ns);
/* The share of the time that was lost to stops, 0 to 1. */
double stops_part(const struct stops *s, const struct stop_list *l);

#endif
