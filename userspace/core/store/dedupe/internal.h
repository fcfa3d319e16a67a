/*
 * internal.h - what the files of the dedupe index share, and how its threads hand it over without
 * locks on A's side. Contract, and the threads A, B and C: dedupe.h.
 *
 *   dedupe.c   A: admits, enters, withdraws
 *   flush.c    B: writes what is committed
 *   merge.c    B: merges runs
 *   forget.c   B: removes runs that have only forgotten, archived or packed events
 *   join.c     B: compares runs that are too large for that
 *   look_up.c  C: answers A; and the questions, which A hands over in two rings
 *   runs.c     the set of runs: B publishes it, and others keep theirs while they read
 *   open.c     opens what is on disk
 *
 * From A to B: A says how far the log is committed, and from which index on it wants its events
 * written. B reads the events above `covered` and up to there from the table, where A does not
 * change them. Then B publishes the run, and `covered`. A sees that in its next call, and may drop
 * those events from then on.
 */
#ifndef SLUICE_STORE_DEDUPE_INTERNAL_H
#define SLUICE_STORE_DEDUPE_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/clock.h"
#include "base/thread/ring.h"
#include "store/dedupe/dedupe.h"
#include "store/dedupe/manifest.h"
#include "store/dedupe/run.h"
#include "store/dedupe/table.h"
#include "store/dedupe/tournament.h"

#define RUN_KEYS_MAX     (128ull << 20)
#define MERGE_INPUTS_MAX 64u
#define MERGE_WAIT_NS    (3600 * NS_PER_S) /* of a new run, for others to be merged with */
#define RUNS_ASKED_MAX   12u               /* if a look-up asks more, no run waits */
#define MERGE_STEP_KEYS  32768u            /* of one call, in a merge or a pass: 1.3 MiB */
#define MERGE_JOBS       3u
#define LOOKUPS          (DEDUPE_LOOKUPS_MAX + 8u) /* some are answered, and not fetched yet */
#define LOOKUP_RING      64u
#define CACHE_LINE       64u
static_assert(MANIFEST_RUNS_MAX <= TOURNAMENT_CURSORS_MAX, "a pass may have all runs");

/* The runs at one moment. A set does not change once it is published. */
struct run_set {
    uint64_t generation;
    unsigned holders;
    uint32_t count;
    uint64_t covered;
    struct run *run[]; /* oldest first */
};

struct run_job {
    bool active, written; /* in use; all added, to be finished */
    struct run *out;
    struct run_writer writer;
};

struct flush_job {
    struct run_job job;
    uint64_t above, to; /* the indexes */
    uint64_t bucket;    /* the next one */
    uint64_t replaced;  /* entries that were forgotten, and came again: only the later is written */
    size_t stashed, stash_at;
    struct entry stash[TABLE_STASH];
    struct entry read[TABLE_SCAN_MAX];
};

struct merge_job {
    struct run_job job;
    uint32_t inputs;
    uint32_t opened, evicted; /* inputs that have a cursor, and that have left the page cache */
    uint64_t keys;            /* of all inputs */
    uint64_t first;           /* entries below this index are left out */
    struct run *input[MERGE_INPUTS_MAX]; /* neighbours, oldest first */
    struct run_cursor *cursor;           /* of each input */
    struct tournament tournament;
    uint32_t before_of; /* the input that the writer's last entry is from */
};

/* A pass over the first runs. */
struct join_job {
    struct run_cursor *cursor; /* of each run; NULL: there is no pass */
    uint32_t runs, opened;
    uint32_t gone;      /* so many of the first runs were removed meanwhile */
    uint32_t before_of; /* the run that the last entry is from */
    struct entry before;
    struct tournament tournament; /* once all cursors are opened */
};

enum lookup_state { LOOKUP_FREE, LOOKUP_ASKED, LOOKUP_ANSWERED, LOOKUP_USED };

/* The questions of one call: its events that must be looked up. */
/* The content in the question about a retry, whose timestamp is the lowest one that counts. A keyed
 * hash has this value once in 2^64 times. */
#define LOOKUP_ANY_CONTENT 0x8d3f1c5be2a79046ull

struct lookup {
    enum lookup_state state; /* A's */
    void *owner;
    uint64_t asked_ns;
    uint64_t waits_ns, again_ns; /* since when it waits for the archive, and the next try, or 0 */
    bool refused;                /* the archive could not be asked */
    uint64_t answered;           /* the order of the answers */
    uint32_t n, done;
    /* In an answer: all entries at or below that index were searched. */
    uint64_t to;
    uint16_t event[DEDUPE_EVENTS_MAX];  /* their numbers in the call */
    uint8_t verdict[DEDUPE_EVENTS_MAX]; /* the answer */
    /* For an event that is not new, place is that of the first one. In a question, entry_index() is
     * the index up to which the event is known to be new. */
    struct entry entry[DEDUPE_EVENTS_MAX];
};

struct dedupe {
    /* Fixed when opened. */
    int dirfd;
    uint64_t log_id;
    uint64_t bytes;         /* of this struct and of all that it has allocated, except for runs */
    uint64_t run_bytes_max; /* for open runs and their filters */
    uint64_t runs_damaged;
    uint64_t flush_keys;    /* so many events make a run */
    uint64_t unwritten_max; /* and so many may wait to be written */
    uint64_t run_keys_max;
    bool merges_at_once;
    void (*repeated)(void *arg, struct dedupe_place first, struct dedupe_place again);
    int (*find_archived)(void *arg, const struct dedupe_question *q, struct entry *ret);
    uint64_t (*filtered_to)(void *arg, uint64_t after, uint64_t to);
    void *arg;
    uint64_t unseen;    /* the entries up to here were in no run then, and never in the table */
    struct table table; /* A's; see table_read() */

    /* A's. */
    alignas(CACHE_LINE) uint64_t entered; /* all events of the log up to here are in */
    uint64_t entered_keys; /* since it was opened, without those that were withdrawn */
    uint64_t seals;        /* of the log, since the last run */
    struct lookup *lookup; /* LOOKUPS */
    uint64_t answers;      /* the number of answers so far */
    unsigned answered_n;   /* lookups that are answered, and not used yet */

    /* Written by A, read by others. */
    alignas(CACHE_LINE) _Atomic uint64_t committed;
    _Atomic uint64_t wanted; /* the next run is written when this index is committed */
    _Atomic uint64_t unwritten, late_before_ns;
    _Atomic uint64_t lookups_waiting;
    /* Events below `first` are forgotten. The log said so at index first_told, or before that. A
     * writes first_told first, and B reads it last. */
    _Atomic uint64_t first, first_told;
    /* The log's own beginning. After a loss, `first` is higher, and the archive answers for the
     * entries between the two. No event of those is later than lost_ns, which is A's. */
    _Atomic uint64_t kept;
    uint64_t lost_ns;
    _Atomic uint64_t archived, packed;
    struct ring asked;

    /* Written by all threads. */
    _Atomic int error; /* final */

    /* Written by B. */
    alignas(CACHE_LINE) _Atomic uint64_t covered;
    _Atomic uint64_t written_keys; /* in runs made from the table, since the start */
    _Atomic bool no_space;
    /* When this was opened, no event with a later timestamp was in a file, except for those that
     * are also in the table. 0: none. */
    _Atomic uint64_t floor_ns;
    _Atomic uint64_t written_bytes, written_first_bytes, repeated_n;
    uint64_t seq_next;
    uint64_t tried; /* a flush up to here found nothing to write */
    struct {
        uint64_t after, to; /* of the last question to filtered_to() */
        uint64_t end;       /* its answer */
    } packs;
    struct flush_job flush;
    struct merge_job merge[MERGE_JOBS];
    struct join_job join;
    bool is_merging;      /* the last dedupe_merge() had work */
    int64_t merge_credit; /* keys that merges and passes are ahead of the flushes since then */

    /* runs.c */
    alignas(CACHE_LINE) pthread_mutex_t lock; /* for holders, and for `runs` outside B */
    pthread_mutex_t filter_lock;              /* held while dedupe_find() reads filters */
    struct run_set *runs;
    _Atomic uint64_t run_bytes, runs_keys, runs_n, disk_bytes, filters;

    /* Written by C. */
    alignas(CACHE_LINE) struct ring answered;
    _Atomic uint64_t lookups, lookups_per_s, lookup_ns, second_ns;
    uint64_t second_lookups, second_calls, second_wait_ns; /* since second_ns */
    _Atomic uint64_t crowded;   /* the last generation in which too many runs were asked */
    _Atomic uint64_t unseen_ns; /* no event up to `unseen` is later */
    uint64_t impatient_ns;      /* until then, nothing waits for the archive: it was too slow */
    uint64_t filtered;          /* the generation of the set for which the filters are complete */
    uint64_t lent;              /* of run_bytes: dedupe_lend() */
    bool cold;                  /* reads take long: the disk is asked for many at a time */
    unsigned active_n, active_at;
    struct lookup *active[LOOKUPS]; /* taken from the ring */
    alignas(CACHE_LINE) uint8_t page[2 * RUN_PAGE_BYTES];
};

/* The set has no run for the entries up to this index. */
static inline uint64_t runs_before(const struct run_set *s)
{
    return s->count > 0 ? s->run[0]->info.from : s->covered;
}

/* find_archived() answers for the entries up to this index. first: read after s was taken. */
static inline uint64_t archive_end(const struct run_set *s, uint64_t first)
{
    return runs_before(s) >= first ? runs_before(s) : first - 1;
}

/* A's. Events up to this time may be in runs or packs, and never were in the table. */
uint64_t dedupe_floor_ns(struct dedupe *d);

/* Remembers a final error; the first one stays. Returns it. */
int dedupe_fail(struct dedupe *d, int error);

/* Removes a damaged run, so that the next start rebuilds it, and sets the final error. Returns
 * it. */
int dedupe_condemn(struct dedupe *d, const struct run *r, int error);

/* --- look_up.c: A's side --- */
/* The answer for the owner, to be freed; NULL: there is none. */
struct lookup *lookup_of(struct dedupe *d, const void *owner);
[[nodiscard]] struct lookup *lookup_new(struct dedupe *d, void *owner);
/* verdict: the result so far. If it is DEDUPE_NEW, it holds up to the index known_to. */
void lookup_add(struct lookup *l, uint32_t event, const struct entry *e, uint8_t verdict,
                uint64_t known_to);
void lookup_ask(struct dedupe *d, struct lookup *l);
void lookup_free(struct lookup *l);
/* --- look_up.c: for runs.c --- */
void filter_drop(struct dedupe *d, struct run *r);

/* --- runs.c --- */
/* A run that is not open yet; NULL: no memory. The caller owns it until it is in a set. */
[[nodiscard]] struct run *runs_new(struct dedupe *d);
void runs_free(struct dedupe *d, struct run *r);
/* Cursors that are not opened yet, and count as the memory of runs; NULL: no memory. */
[[nodiscard]] struct run_cursor *runs_new_cursors(struct dedupe *d, uint32_t n);
void runs_free_cursors(struct dedupe *d, struct run_cursor *cursor, uint32_t n);
struct run_set *runs_hold(struct dedupe *d); /* any thread */
void runs_let_go(struct dedupe *d, struct run_set *s);
/* B: puts `out`, if it is not NULL, in place of the n runs from `at` on, in MANIFEST and then in
 * memory. After an error, nothing has changed. */
[[nodiscard]] int runs_replace(struct dedupe *d, uint32_t at, uint32_t n, struct run *out);
/* B: removes the files of runs that were replaced. */
[[nodiscard]] int runs_remove(struct dedupe *d, const struct run_set *before, uint32_t at,
                              uint32_t n);
/* The first of the newest runs, which together fill a table. A start reads them. */
uint32_t runs_newest(const struct dedupe *d, const struct run_set *s);
void runs_publish(struct dedupe *d, struct run_set *next);
[[nodiscard]] int runs_write_manifest(const struct dedupe *d, const struct run_set *s);

/* Starts a new run for at most `keys` events of the log's indexes above `from`. */
int run_job_start(struct dedupe *d, struct run_job *j, uint64_t keys, uint64_t from, uint64_t to);
void run_job_abort(struct dedupe *d, struct run_job *j);
/* Puts the run in place of the n runs from `at` on, on disk and in memory. */
int run_job_install(struct dedupe *d, struct run_job *j, uint32_t at, uint32_t n);

/* True if the run will not be merged any more. */
bool run_is_full(const struct dedupe *d, const struct run *r);
/* Charges the merges for a new run: see dedupe_merges_are_behind(). */
void merge_on_flush(struct dedupe *d, uint64_t keys);
void dedupe_tell_repeated(struct dedupe *d, const struct entry *a, const struct entry *b);
int join_do_work(struct dedupe *d);
/* The number of first runs that are in a pass. They are not merged until it ends. */
uint32_t join_runs(const struct dedupe *d);
/* The first n runs were removed. */
void join_forget(struct dedupe *d, uint32_t n);
/* The keys up to this index may leave the runs, because their entries are archived or packed. */
uint64_t forget_to(const struct dedupe *d);
int forget_do_work(struct dedupe *d);

/* B's part of dedupe_close(). */
void join_fini(struct dedupe *d);
void flush_fini(struct dedupe *d);
void merge_fini(struct dedupe *d);

#endif
