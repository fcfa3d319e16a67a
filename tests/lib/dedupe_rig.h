/*
 * dedupe_rig.h - a dedupe index in a temporary directory, with a log beside it (in memory, always
 * durable) that has exactly the events that it must know.
 *
 * Every admission is checked against the log at once; dedupe_rig_check_all() looks some thousands
 * of its events up again. The rig also runs the index's look-ups, unless another thread does that.
 */
#ifndef SLUICE_TESTS_DEDUPE_RIG_H
#define SLUICE_TESTS_DEDUPE_RIG_H

#include <stdint.h>

#include "base/file.h"
#include "store/dedupe/dedupe.h"

#define RIG_DIR_BYTES 256u
#define RIG_CALL_MAX  1024u

struct dedupe_rig_event {
    struct key128 key;
    uint64_t timestamp_ns, content;
    struct dedupe_place place;
};

/* The timestamps of new events. */
enum rig_times {
    RIG_LIVE,     /* the current time, with small differences; a few are late or ahead */
    RIG_BACKFILL, /* one half is current, the other from last year, in order */
    RIG_RANDOM,   /* anything */
    RIG_JUMPS,    /* as RIG_LIVE, but the clock is set back and forth */
};

struct rig {
    struct dedupe *d;
    struct dedupe_config config;
    char dir[RIG_DIR_BYTES];
    uint64_t covered;
    uint64_t index; /* the last index of the log */
    uint64_t seed;
    enum rig_times times;
    uint64_t now_ns;              /* of the events */
    bool threads;                 /* other threads call dedupe_do_work() and dedupe_look_up() */
    struct dedupe_rig_event *log; /* in order; all differ */
    uint64_t count, room;
    struct dedupe_rig_event *gone; /* that were withdrawn */
    uint64_t gone_n, gone_room;
    struct dedupe_place first; /* of the last dedupe_rig_admit() */
    uint64_t runs_written;     /* an estimate from the admitted events */
    uint64_t waits;            /* calls that had to look something up */
    uint64_t other_times;      /* events that came again with another timestamp, and were refused */
};

/* The file_fault of all rigs, until a test sets another one. */
int dedupe_rig_skip_syncs(enum file_op op, int fd);

/* dedupe_rig_open() opens and enters the log; dedupe_rig_open_only() leaves that to the caller. */
void dedupe_rig_make(struct rig *g);
void dedupe_rig_open(struct rig *g);
void dedupe_rig_open_only(struct rig *g);
void dedupe_rig_replay(struct rig *g, uint64_t above);
void dedupe_rig_close(struct rig *g);
void dedupe_rig_restart(struct rig *g);
void dedupe_rig_fini(struct rig *g); /* removes the directory too */

uint64_t dedupe_rig_random(struct rig *g);
struct key128 dedupe_rig_key(uint64_t number);
uint64_t dedupe_rig_time(struct rig *g); /* of a new event */
void dedupe_rig_remember(struct rig *g, struct dedupe_rig_event e);
void dedupe_rig_take_back(struct rig *g, uint64_t n); /* the last n */

/* n events of an array. */
struct dedupe_events dedupe_rig_events(const struct dedupe_rig_event *e, const uint64_t *content,
                                       size_t n);
/* Enters the entry at this index from the log: dedupe_enter(). Its first event is g->log[*at].
 * Moves *at behind its last one. */
int dedupe_rig_enter(struct rig *g, uint64_t *at);

/* Calls dedupe_admit(). While that needs look-ups, runs them and calls it again. */
int dedupe_rig_decide(struct rig *g, const struct dedupe_events *events, uint8_t *verdict,
                      struct dedupe_place *first);
/* Admits one event at the next index (which is used up if the event is new). Returns the
 * verdict. */
int dedupe_rig_admit_at(struct rig *g, struct key128 key, uint64_t timestamp_ns, uint64_t content);
/* The same. If the event's key is in the log, it gets the first one's timestamp. */
int dedupe_rig_admit(struct rig *g, struct key128 key, uint64_t content);
/* Must event `at` of the log be in the table, if the call has n more events? The table has the
 * latest events, also after a start. If a bucket is full, an event gives its place to one that came
 * later, or has a later timestamp. */
bool dedupe_rig_is_known(const struct rig *g, uint64_t at, const struct dedupe_rig_event *more,
                         size_t n);
/* Admits n events, old and new, at the next index, and checks verdicts and places. The first one
 * may be an old one with another timestamp, if the table must have it. */
void dedupe_rig_admit_random(struct rig *g, size_t n);
void dedupe_rig_commit(struct rig *g, uint64_t index);
void dedupe_rig_work(struct rig *g);   /* one step, which must not fail */
void dedupe_rig_settle(struct rig *g); /* all steps until there is no more work */
/* As `sluice get`: returns 1 and the place, 0, or an error. */
int dedupe_rig_find(struct rig *g, struct key128 key, struct dedupe_place *ret);
void dedupe_rig_check_all(struct rig *g);
struct dedupe_stats dedupe_rig_stats(struct rig *g);
unsigned dedupe_rig_files(struct rig *g); /* in the directory */

#endif
