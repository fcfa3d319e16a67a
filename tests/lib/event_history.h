/*
 * event_history.h - makes a log of random events in a temporary directory, with the same events in
 * memory, to check indexes and queries.
 *
 * Some events are late, a few of them by days; some have the same time; prices and sizes have all
 * scales, and some sizes are the largest possible. Segments end at random places.
 */
#ifndef SLUICE_TESTS_EVENT_HISTORY_H
#define SLUICE_TESTS_EVENT_HISTORY_H

#include "cluster/read/sealed.h"
#include "tests/lib/event_log.h"
#include "tests/lib/log_fixture.h"

#define EVENT_HISTORY_START_NS 1797863400000000000ull /* 2026-12-21 14:30 UTC */

struct event_known {
    struct event_log_event e; /* its texts are in the next two members */
    char source[16], symbol[8];
    uint64_t index;
    uint32_t slot;
};

struct event_history {
    char dir[FIXTURE_DIR_BYTES]; /* the log's */
    int fd;                      /* of dir */
    struct event_known *at;      /* in the order of the log */
    size_t n;
    struct sealed_list list;
    unsigned per_block, per_segment; /* events on average; may be set before writing */
};

struct event_history *event_history_open(void);
/* Writes the log. The same seed gives the same events. The last segment has one more event, which
 * is not in `at`, with the start's time. With open_end, it has some of the events instead. */
void event_history_write(struct event_history *h, uint64_t seed, size_t events, unsigned symbols);
void event_history_write_open(struct event_history *h, uint64_t seed, size_t events,
                              unsigned symbols);
void event_history_close(struct event_history *h);

/* For qsort() of pointers: by time, then by place in the log. */
int event_known_by_time(const void *a, const void *b);

#endif
