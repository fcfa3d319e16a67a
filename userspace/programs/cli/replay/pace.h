/*
 * pace.h - tells when a replayed event is due: events keep the distances in time that they had.
 *
 * In the order of the log, some events are late. An event that is older than one already sent is
 * due at once, and does not change the clock. A replay that is too slow, or was stopped, catches up
 * PACE_CATCH_UP_NS at most, and stays late by the rest. So a pause is never followed by a burst of
 * all events that it held up.
 *
 * Thread:  one.  The clock is the caller's.
 */
#ifndef SLUICE_CLI_REPLAY_PACE_H
#define SLUICE_CLI_REPLAY_PACE_H

#include <stdint.h>

#define PACE_CATCH_UP_NS 100000000ull

struct pace {
    double speed;        /* 1: as it was; 2: twice as fast */
    uint64_t gap_ns_max; /* the longest wait between two events; 0: no limit */
    /* Set by pace_due(). */
    uint64_t latest_ns;        /* when the latest event happened; 0: there was none */
    uint64_t from_ns, from_at; /* and when it was due */
};

/* event_ns: the time of the event, not 0. now: the time on any clock of nanoseconds. The result is
 * on the same clock. */
uint64_t pace_due(struct pace *p, uint64_t event_ns, uint64_t now);

#endif
