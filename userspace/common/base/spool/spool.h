/*
 * spool.h - a bounded queue of records in a folder. While the disk takes none, they wait in memory.
 *
 * A position counts the bytes of all records that the folder has ever had. Numbers are
 * little-endian, and a crc is a CRC-32C.
 *
 *   POSITION.v1   a segment, named by 16 hexadecimal digits. Each of its records is
 *                 | bytes (4) | crc of the position and bytes (4) | crc of the data (4) | data |
 *   released      | position (8) | its complement (8) |: all records before it are done with.
 *   released.2    | epoch (8) | cluster's id (16) |: the log that has taken them.
 *                 | a record of position 0 |, which sums them up (coverage_save()).
 *                 | turn (8) | 1 if books may follow a lost event (4) | crc of all before it (4) |
 *
 * The last two are written in turns, in place and with a sync, so a power cut tears at most one,
 * and a full disk can be freed. The whole one with the higher turn counts. A segment stays until
 * such a file has passed it, unless the file has to grow on a full disk.
 *
 * Thread:  one appends, one reads, and one syncs and releases.
 */
#ifndef SLUICE_BASE_SPOOL_SPOOL_H
#define SLUICE_BASE_SPOOL_SPOOL_H

#include <pthread.h>

#include "base/output/buffer.h"

#define SPOOL_RECORD_BYTES_MAX (2u << 20)
#define SPOOL_MEMORY_BYTES_MAX (64u << 20)

/* Zeros stand for what is not known. */
struct spool_log {
    uint64_t epoch;
    uint8_t cluster_id[16];
};

struct spool_mark {
    uint64_t position, complement;
    struct spool_log log;
};

struct spool {
    int dir, released_fd[2];
    uint64_t bytes_max;
    bool is_strict; /* spool_open_strict() */
    _Atomic uint64_t released, end;
    _Atomic int disk_error;       /* the last one, until somebody takes it */
    _Atomic bool is_unsaved;      /* spool_save() has failed, so new records stay in memory */
    uint64_t synced, saved, turn; /* positions, and the turn of the latter */
    struct spool_mark mark;
    bool is_doubtful;
    bool has_lost_summary; /* at the start, neither file was whole */
    struct spool_log log;  /* spool_release() keeps these two for the next process */
    struct buffer summary;
    struct buffer record;
    pthread_mutex_t lock; /* for the segments */
    struct buffer segments;
};

/* Makes the folder and locks it. With NULL, all is in memory. -EWOULDBLOCK: it is in use.
 * -EPROTONOSUPPORT: it has another version. It needs spool_close() in every case. */
int spool_open(struct spool *s, const char *path, uint64_t bytes_max);
/* The same for a spool that keeps nothing in memory: spool_append() and spool_read() return the
 * disk's errors. The caller limits its size, and appends with may_exceed. */
int spool_open_strict(struct spool *s, const char *path, uint64_t segment_bytes);
/* Removes all files, and the folder if that is then empty. Only spool_close() may follow. */
[[nodiscard]] int spool_remove(struct spool *s, const char *path);
void spool_close(struct spool *s);
uint64_t spool_bytes(const struct spool *s);
/* The part of them that is only in memory. No other thread may change the spool meanwhile. */
uint64_t spool_memory_bytes(const struct spool *s);

/* Returns 0, or -ENOSPC. An empty spool takes a record beyond bytes_max, too. */
[[nodiscard]] int spool_append(struct spool *s, const void *data, size_t bytes, bool may_exceed);
/* Adds the record at *at, which is below s->end, to `to`, and moves *at behind it. -EILSEQ: it has
 * skipped damaged bytes instead. After another error, *at is unchanged. */
int spool_read(struct spool *s, uint64_t *at, struct buffer *to);
/* Makes the summary durable. Call it before the cluster hears of its ranges. */
void spool_save(struct spool *s);
/* Forgets the records before a position. */
void spool_release(struct spool *s, uint64_t position);
/* After an error, the records since the previous call may not survive a power cut. */
[[nodiscard]] int spool_sync(struct spool *s);
/* Sets is_doubtful, also for the next process. */
void spool_doubt(struct spool *s, bool is_doubtful);

#endif
