/*
 * log_private.h - shared by the files of the log, and included by no others.
 *
 *   log.c      append, completions in index order, the mark, close
 *   pack_append.c  appends the segments of another node's pack
 *   prepare.c  the next segment: zeros written ahead; free space
 *   open.c     log_open(): scan, torn or rotten; heads.c reads many headers at once
 *   base.c     what stands for the records that were removed from the log's beginning
 *   prune.c    removes them
 *   truncate.c removing the end of the log: log_truncate(), torn tails
 *   damage.c   finds the bad records of a segment, and the records that are needed to mend it
 *   rebuild.c  mends it
 *   tiers.h    lists the files that show packed and archived segments
 *   copy.c     copies the log; share.c spares it the writing, copy_state.c makes a data directory
 *
 * The mark file (a twoslot of struct mark) tells which records are durable if the log itself does
 * not show it. cut_from != 0: everything from that index on is being removed, and a start has to
 * finish that.
 */
#ifndef SLUICE_CLUSTER_WRITE_LOG_PRIVATE_H
#define SLUICE_CLUSTER_WRITE_LOG_PRIVATE_H

#include "cluster/read/scan.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/log/twoslot.h"

#define MARK_MAGIC     0x4b524d53u /* "SMRK" */
#define PREPARE_BYTES  (1u << 20)  /* zeros in one write */
#define FREE_CHECK_NS  100000000ull
#define FREE_UNCHECKED UINT64_MAX

struct mark {
    uint64_t durable;
    uint64_t cut_from; /* 0: no cut in progress */
};
static_assert(sizeof(struct mark) == 16, "stored");

enum prepare_state { PREPARE_NONE, PREPARE_FILLING, PREPARE_READY, PREPARE_NO_SPACE };

/* The segment that is appended to. */
struct tail {
    int file; /* -1: none; the next append begins a segment */
    uint32_t seed;
    uint64_t offset, bytes;
    uint64_t filled;        /* up to here the file has disk space; below bytes: it is sparse */
    uint64_t backlog_bytes; /* up to here, its records came as a backlog */
    bool ended, sealed;     /* sealed: by a LOG_SEAL */
    bool sparse;            /* it was sealed before this start, and may have given back its space */
};

struct log {
    struct disk *disk;
    struct log_config config;
    struct log_origin origin;
    int error; /* final */
    uint64_t now_ns;

    uint64_t last_index, last_term, last_time_ns; /* appended */
    uint8_t digest[SHA256_BYTES];
    struct segment_list segments;
    uint64_t packs_pruned; /* the packs have no segments up to this record any more */
    struct tail tail;

    struct log_write *first, *last; /* in flight, by index */
    uint32_t in_flight;
    uint64_t persisted;
    uint64_t idle_since_ns;

    struct twoslot mark_file;
    struct mark mark;

    enum prepare_state prepare;
    bool cramped; /* there was no space for the next segment, and it has not been filled since */
    int next_file;
    uint64_t next_offset; /* filled so far */
    bool next_allocated;  /* it has all its space, so it is ready however far it is filled */
    struct disk_write next_io, header_io, name_io;
    bool next_writing, header_writing;
    bool header_written; /* next_file has what `header` has */
    bool has_taken;      /* a segment has begun since the start */
    bool naming;         /* the tail's name is not durable yet, and so none of its records is */
    uint64_t free_bytes, free_checked_ns;
    uint64_t load_drained_ns;    /* when the leaky bucket of prepare.c is empty */
    uint64_t payload_drained_ns; /* the same for the bucket that counts no padding */
    uint64_t backlog_last;       /* see log_expect_backlog(); 0: there was none */
    unsigned names_left;         /* segments whose names have room in the directory */

    void *zeros;         /* PREPARE_BYTES */
    void *page, *header; /* LOG_ALIGN each */
};

/* log.c. Makes e the final error, unless there is one. Returns the final error. */
int log_fail(struct log *l, int e);
[[nodiscard]] int log_mark_write(struct log *l, uint64_t durable, uint64_t cut_from);
/* Reports durable records in index order, each when all before it are durable, too. */
void log_report(struct log *l);

/* prepare.c */
bool prepare_may_take(const struct log *l);
int prepare_do_work(struct log *l);
void prepare_note_append(struct log *l, uint32_t payload_bytes);
int prepare_take(struct log *l, uint64_t term); /* makes the prepared file the tail */
/* Closes the tail, which has ended and is this segment, once a durable segment follows it. */
int prepare_leave_tail(struct log *l, struct segment *s);
/* Gets disk space for one record from whatever is free, if the log has none ready. Returns 0,
 * -ENOSPC or the final error. */
int prepare_record(struct log *l);
int prepare_leftover(struct log *l, bool needs_space); /* at a start that finds a `next.tmp` */
void prepare_tail(struct log *l, struct scan *s);      /* takes its file */
void prepare_check_free(struct log *l);
void prepare_fini(struct log *l);

/* truncate.c. Removes records from `from` on: keeps the first `keep` segments, and of the last of
 * these, if file >= 0, the part below offset. From dirty_end on, the file has only zeros. */
struct cut {
    uint64_t from;
    size_t keep;
    int file;
    uint64_t offset, dirty_end;
};
int cut_run(struct log *l, const struct cut *c);

/* damage.c. The known facts about a bad segment: number i of the `keep` segments that count. */
struct damage_place {
    const struct segment *at;
    size_t i, keep;
    uint64_t durable;       /* records up to here were durable for sure */
    uint64_t segment_bytes; /* of new ones */
    bool linked;            /* what follows is known: of the record before its first one */
    uint64_t term, time_ns;
    uint8_t before[SHA256_BYTES];
};
/* The whole segment has to be made anew. buf: SCAN_BYTES. Returns 0, with ret->first 0 if too
 * little is known, or the disk's error. */
int damage_of_segment(struct disk *d, const struct damage_place *p, void *buf,
                      struct log_damage *ret);
/* The segment is bad from the position of s on. next: the segment behind it, which may be the last
 * one. NULL: this is the last segment, and was durable up to that index. */
int damage_in_segment(struct scan *s, const struct segment *next, bool next_is_last,
                      uint64_t durable, struct log_damage *ret);
/* The segment that begins with record `first` is missing, and so are all up to record `to`. next
 * begins behind them; NULL: there is none. */
int damage_missing(struct disk *d, const struct damage_place *p, uint64_t first, uint64_t to,
                   const struct segment *next, void *buf, struct log_damage *ret);

/* The header of segment s is whole, but names another segment than the one that leads into it. */
struct log_damage damage_of_header(const struct scan *s, bool last, uint64_t previous_first);

/* prune.c. The scan has stopped. Returns 1 if all that it has left is what a start would cut, too,
 * 0 if a durable record may be among that, or the disk's error. last: it is the last segment. */
int prune_is_read_out(struct scan *s, bool last);

/* Removes the second segment if rebuild.c has joined it to the first one. buf: SCAN_BYTES.
 * Returns 1 if it has, 0, or the disk's error. */
int prune_joined(struct log *l, void *buf);

/* Before a segment is changed: a copy of the log may have a hard link to it, and must not change,
 * too. A packed one gets a file again. Returns 0 or a negative errno. */
int cut_own(struct log *l, struct segment *s);
/* Removes the log's last segment, but not its index, from wherever it is. */
int cut_segment(struct disk *d, const struct segment *s);

/* Gives the file of the open segment its full length again, durably, but without disk space,
 * because it will be the last segment. */
int cut_make_full(struct log *l, struct scan *s, struct segment *segment);

#endif
