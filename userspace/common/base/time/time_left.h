/*
 * time_left.h - estimates when a long task will end, from how fast its remaining work has shrunk in
 * the last one or two minutes. The work may also grow, like the log that a new node has to fetch.
 *
 * Thread:  one owner. A struct of zeros begins a new task.
 */
#ifndef SLUICE_BASE_TIME_TIME_LEFT_H
#define SLUICE_BASE_TIME_TIME_LEFT_H

#include <stdint.h>

#define TIME_LEFT_TEXT_BYTES 64u

struct time_left {
    bool has_begun;
    struct time_left_sample {
        uint64_t ns, remaining;
    } from, next_from, newest; /* the rate is measured between `from` and `newest` */
};

/* `remaining` is the work that is left, in any unit. now_ns is monotonic. */
void time_left_note(struct time_left *t, uint64_t now_ns, uint64_t remaining);
/* Writes "about 5 min left" or "time left unknown", and returns ret. */
const char *time_left_text(const struct time_left *t, char ret[TIME_LEFT_TEXT_BYTES]);

#endif
