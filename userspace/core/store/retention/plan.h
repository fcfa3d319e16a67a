/*
 * plan.h - plans how far the log's beginning moves: the segments that the settings do not keep any
 * more, and the one that goes next.
 *
 * The log frees the disk in whole segments, oldest first. A segment goes when its last record is
 * older than the settings keep any of its types, or when the log or a disk is fuller than they
 * allow. A segment's index goes with it, so it counts as freed on a disk. The size of the log
 * is that of its segments alone.
 *
 * Pure: the caller gives the facts, and each segment when it is asked for.
 *
 * Thread:  any.
 * Limits:  the last segment, to which events are still added, always stays.
 */
#ifndef SLUICE_STORE_PLAN_H
#define SLUICE_STORE_PLAN_H

#include "store/expiry.h"

#define PLAN_DISKS_MAX     16u
#define PLAN_CLOCK_STEP_NS 3600000000000ull /* so often the log's time is found right again */
/* However short the retention is, a segment with open dead letters stays for 14 days. */
#define PLAN_LETTERS_NS (14 * 86400000000000ull)

struct plan_segment {
    uint64_t first, next; /* its records */
    uint64_t bytes;       /* of its file */
    uint64_t index_bytes; /* of its index, which goes with it */
    bool unknown;         /* it has no index yet, and so the rest is 0 */
    bool is_away; /* it stands for archived segments of unknown size, so nothing more goes */
    uint64_t first_ns, last_ns; /* when the log took its first and its last record */
    uint64_t events;
    uint64_t types[SETTINGS_TYPES / 64]; /* of its events, a bit each */
};

/* A member's disk, and its log there. */
struct plan_disk {
    uint64_t bytes, free_bytes; /* bytes 0: not known */
    uint64_t log_bytes; /* 0: its log is not open, so it removes nothing, and does not count */
};

struct plan_facts {
    const struct settings *settings;
    uint64_t first;        /* the log's beginning */
    uint64_t clock_ns;     /* its time was found right up to here; 0: never yet */
    uint64_t begun_ns;     /* then: since when any type expires; 0: not known */
    uint64_t record_ns;    /* of its last record */
    uint64_t unix_ns;      /* the cluster's time */
    uint64_t letters;      /* dead letters need the records from here on; 0: none */
    uint64_t hold;         /* consumers need the records from here on; 0: none */
    uint64_t log_bytes;    /* of this node's segments */
    uint64_t unused_bytes; /* of log_bytes: the free room in the last segment */
    uint64_t index_bytes;  /* of all their indexes */
    struct plan_disk disk[PLAN_DISKS_MAX];
    unsigned disks;
    /* The i-th segment, from the oldest on. Returns 1, 0 behind the last one that is sealed, or a
     * negative errno. */
    int (*segment)(void *arg, size_t i, struct plan_segment *ret);
    void *arg;
};

enum plan_reason { PLAN_NOTHING, PLAN_DAYS, PLAN_BYTES, PLAN_DISK, PLAN_REPEATED };

struct plan {
    uint64_t first;          /* the log is to begin here; not moved: facts.first */
    uint64_t unheld_first;   /* so far it can move without passing the hold, */
    uint64_t room_first;     /* and so far the limits for size and disk want it */
    enum plan_reason reason; /* of the last segment that goes */
    uint64_t clock_ns;       /* to be found right now; 0: it stays */
    uint64_t trusted_ns;     /* a leap is measured from here; 0: not known */
    bool expires;            /* any type does */
    bool clock_leaps; /* the log's time has leapt: nothing expires until an operator confirms */
    uint64_t held_ns; /* when the log took the first record that stays; 0: not known */
    /* The segment that goes next for its age, if any will. */
    bool has_next;
    struct plan_segment next;
    uint64_t next_ns; /* in the log's time */
};

/* Returns 0, or what segment() returned. */
int plan_make(struct plan *ret, const struct plan_facts *facts);

/* "retention.days" and so on; "" for PLAN_NOTHING. */
const char *plan_reason_name(enum plan_reason reason);
/* Does the plan depend on f->index_bytes? That takes a stat() of each index, and matters only while
 * a disk is too full. */
bool plan_needs_index_bytes(const struct plan_facts *f);

#endif
