/*
 * parts.h - divides the log into parts with an index each, for queries.
 *
 * A part is a sealed segment, whose index is in its file, or a run of records of the log's open
 * end, whose index is in memory. A run has at most one stripe's records (parts_tail.c). A sealed
 * segment without an index file keeps its runs, or is one part with an index in memory. All
 * segments of a pack are one part, which a query divides when it comes to it: into segments, which
 * have summaries, and those into stripes
 * (stripes.h).
 *
 * Thread:  any, with a lock inside. The parts from parts_get() do not change until parts_put().
 * Memory:  200 bytes for each pack and plain segment; a build (build.h) and the runs' indexes
 *          for the open end, which has at most one segment; one state of the risk score.
 * Errors:  -EILSEQ: something in the log is damaged.
 */
#ifndef SLUICE_STORE_QUERY_PARTS_H
#define SLUICE_STORE_QUERY_PARTS_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/compare.h"
#include "cluster/read/sealed.h"
#include "query/index/index.h"

/* The most bytes of log without an index that a query reads. If there are more, the indexes have to
 * be made first. */
#define PARTS_WITHOUT_BYTES_MAX (2ull << 30)

enum part_form {
    PART_INDEXED,
    PART_SEGMENTS, /* several of one pack */
    PART_PACKED,   /* one segment */
    PART_UNKNOWN,  /* packed, but not even its times are here, so it may have any event */
    PART_STRIPE,   /* only scan.h reads it */
};

enum part_contents {
    PART_SURVEYED = 1,
    PART_HAS_AMENDMENTS = 2,
    PART_HAS_BARS = 4,
    PART_HAS_BOOKS = 8,
};

/* A result about a part, which is freed with the part. It begins a block from malloc(). */
struct part_note {
    struct part_note *next;
    uint64_t key;
};

struct part {
    _Atomic unsigned users;
    _Atomic uint8_t contents; /* noted by the first query for bars, so that others need not look */
    _Atomic bool is_in_known_symbols; /* see answer/unknown_symbols.h */
    _Atomic bool has_noted_symbols;   /* these two: see bars/shared_symbols.h */
    _Atomic uint64_t trade_source;
    enum part_form form;
    struct sealed_segment segment; /* first and next: of the file */
    uint64_t first, next;          /* its records */
    uint64_t time_min, time_max;   /* of its events */
    uint64_t events;
    uint64_t record_time_ns;    /* of its last record */
    uint64_t first_record_ns;   /* not for PART_INDEXED */
    _Atomic uint64_t log_bytes; /* for PART_INDEXED: 0 until a backlog has needed them */
    /* Its last records are left to the next segment, which a node with another segment size has
     * begun. Then the times, the events and the digest are still those of all. */
    bool is_cut;
    uint8_t digest[SHA256_BYTES];
    /* These three are for PART_STRIPE, which has the digest of `whole` and is one of its users. */
    struct index_stripe stripe;
    bool is_transcoded;
    struct part *whole;
    struct index *memory; /* NULL: the index is a file, or the part is not PART_INDEXED */
    struct index *offer; /* in a sealed segment's last run: its whole index (handover.h), or NULL */
    struct part_note *notes; /* of share_lag.h, the most recently used first */
};

static inline bool part_has_file(const struct part *part)
{
    return part->form == PART_INDEXED && part->memory == NULL;
}

static inline bool part_is_packed(const struct part *part)
{
    return part->form != PART_INDEXED && part->form != PART_STRIPE;
}

/* Is it one segment, or a run of the open one? Other parts of a run are divided by packs_list(). */
static inline bool part_is_segment(const struct part *part)
{
    return part->form == PART_INDEXED || part->form == PART_PACKED;
}

static inline const struct tiers_hole *part_hole(const struct part *part)
{
    return part->segment.tier == SEALED_COLD ? tiers_hole_at(part->first) : NULL;
}

/* May it have events in [from_ns, to_ns)? */
static inline bool part_overlaps(const struct part *part, uint64_t from_ns, uint64_t to_ns)
{
    return part->events > 0 && from_ns < to_ns && part->time_max >= from_ns &&
           part->time_min < to_ns;
}

struct parts;

/* dir: the log's. Reads nothing yet. owner: this process owns the log, and removes damaged index
 * files. Other processes change nothing. */
int parts_open(struct parts **ret, const char *dir, bool owner);
void parts_close(struct parts *p); /* safe on NULL */
int parts_dir(const struct parts *p);
bool parts_is_owner(const struct parts *p);
/* For a job, which must not make indexes: from now on, parts_get() leaves out the open end. It
 * returns -EAGAIN while a sealed segment has no index, or has records after this one. */
void parts_only_sealed(struct parts *p, uint64_t committed);
/* The same, but parts_get() gives the parts in front of such a segment. */
void parts_only_indexed(struct parts *p, uint64_t committed);
/* From now on, it uses the parts of packs that `other` has, too, and not copies of them. `other` is
 * of the same directory, and is closed later. */
void parts_borrow(struct parts *p, struct parts *other);
/* Is there no segment in the directory? */
bool parts_is_empty(const struct parts *p);

/* The log begins with this record now, and segments below it may be removed. Any thread. */
void parts_begin(struct parts *p, uint64_t first);
/* The first record that parts_get() has now. */
int parts_first(struct parts *p, uint64_t last, uint64_t *ret);
/* Closes the open end if it begins below that record, and is removed. Never waits for queries. */
void parts_rest(struct parts *p, uint64_t first);

/* A place where queries leave results for later ones. parts_close() frees the data. */
struct parts_memo {
    pthread_mutex_t lock;
    void *data;
    void (*free)(void *data);
};
enum parts_memo_kind { PARTS_MEMO_LATEST, PARTS_MEMO_LATEST_OWN, PARTS_MEMO_BOOKS, PARTS_MEMOS };
struct parts_memo *parts_memo(struct parts *p, enum parts_memo_kind kind);

/* Some of the log, in its order. */
struct part_list {
    struct part **at;
    size_t n;
    bool torn; /* the log does not end with a whole record */
};

/* All parts with records up to `last` (UINT64_MAX: all records). */
int parts_get(struct parts *p, uint64_t last, struct part_list *ret);
void parts_put(struct part_list *list);
/* Sorts the parts by their latest events, the latest first. */
void parts_sort_latest_first(struct part_list *list);
/* The number of the first part that has this record or a later one; list->n: there is none. */
size_t parts_search(const struct part_list *list, uint64_t index);

/* The part with that record; parts_put_one() must follow. Never waits for queries: returns NULL if
 * no known part has the record, or if parts are being read just now. */
struct part *parts_find(struct parts *p, uint64_t index);
void parts_put_one(struct part *part);

/* The last record up to `last` that the log took at time_ns or before; 0: there is none. */
int parts_find_time(struct parts *p, uint64_t last, uint64_t time_ns, uint64_t *ret_index);

/* Reports that the part's index file is damaged or gone. From now on, its index is in memory,
 * unless the segment has been packed. */
int parts_mend(struct parts *p, const struct part *part);

/* Tells that there are other files, because an index was made. */
void parts_look_again(struct parts *p);
/* Tells the log's history, which rises when it is cut. Then all parts are read again. */
void parts_follow(struct parts *p, uint64_t history);
uint64_t parts_history(const struct parts *p);

#endif
