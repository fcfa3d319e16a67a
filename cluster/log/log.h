/*
 * log.h - the durable log: segment files of hash-chained records on one disk.
 *
 * A segment file `<epoch>-<first index>.seg` (16 hex digits each) has its space and zeros, and is
 * only ever appended to; a segment that ends with a LOG_SEAL is cut to its content once the next
 * one has begun. Its first 4 KiB are the segment header; every record starts on a 4 KiB boundary:
 *
 *   | record header, 160 bytes | payload | zeros to the next 4 KiB boundary |
 *
 * so no two writes ever touch one 4 KiB block. The header has two parts: the part that the whole
 * cluster agrees on (covered by the chain: index, term, type, time, payload length, payload
 * SHA-256, and the digest of the record before), and this node's own part (the highest index that
 * was durable here when the record was written; the CRCs). h[i] = SHA-256(h[i-1] || agreed part of
 * record i), where h[0] is SHA-256 of the cluster id. A record is valid only if it links to the one
 * before.
 *
 * Thread:  the owner of struct log only (the cluster thread); struct log_reader is for other
 *          threads.
 * Memory:  append borrows the caller's buffer until the write's callback.
 * Errors:  any write error is final: log_append() and log_do_work() then return it for ever, and
 *          the node must stop. Only log_reserve() and its kin return -ENOSPC, before any record
 *          was changed.
 */
#ifndef SLUICE_CLUSTER_LOG_H
#define SLUICE_CLUSTER_LOG_H

#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"
#include "cluster/log/disk.h"

#define LOG_ALIGN            4096u
#define LOG_HEADER_BYTES     160u
#define LOG_RECORD_BYTES_MAX (256u * 1024u)
#define LOG_ERROR_BYTES      512u

/* If the disk has no room for another segment, new events get this much of the last one. The rest
 * is for the events that a leader has sent before it hears of that, and for the entries that free
 * the disk. */
#define LOG_EVENTS_PERCENT 25u

#define CLUSTER_EPOCH_SHIFT 20 /* term = epoch << 20 | counter */

/* Entry types. BARRIER and CHANGE are the engine's, too; the others are its COMMAND. */
enum log_type : uint32_t {
    LOG_EVENTS = 1,    /* a block (cluster/log/block.h) */
    LOG_SETTING = 2,   /* sluice.v1.Setting */
    LOG_GENESIS = 3,   /* sluice.v1.Genesis */
    LOG_SEAL = 4,      /* empty: the segment ends after this record */
    LOG_BARRIER = 5,   /* empty */
    LOG_CHANGE = 6,    /* the engine's encoded configuration */
    LOG_AUDIT = 7,     /* sluice.v1.Audit */
    LOG_POSITIONS = 8, /* sluice.v1.PositionChanges */
    LOG_BEGINS = 9,    /* sluice.v1.Begins */
    LOG_RULES = 10,    /* sluice.v1.RuleEntry */
    LOG_GAPS = 11,     /* store/gaps/gaps.h */
    LOG_SIGNED = 12,   /* a signed checkpoint, or a public key */
    LOG_TRAIL = 13,    /* audit/trail/lines.h */
    LOG_TYPE_END
};

struct log_record {
    uint64_t index;
    uint64_t term;
    uint64_t time_ns; /* record time: Unix, never below the record before */
    enum log_type type;
    uint32_t payload_bytes;
    uint8_t payload_sha256[SHA256_BYTES];
};

/* One append in flight; the caller's memory until done() ran. */
struct log_write {
    struct log_record record;
    uint32_t payload_crc;
    void *buf; /* 4 KiB aligned; payload at buf + LOG_HEADER_BYTES; room up to the next 4 KiB
                  boundary */
    void (*done)(struct log_write *w); /* in index order: it and all before it are durable */
    void *owner;
    /* the log's own */
    struct disk_write io;
    bool complete;
    struct log_write *next;
};

/* A place in the chain, behind the record with that index. */
struct log_origin {
    uint64_t index, term, time_ns;
    uint8_t digest[SHA256_BYTES];
};

struct log_config {
    uint64_t segment_bytes; /* size of a segment file; the same on all nodes; >= 1 MiB, multiple of
                               4 KiB */
    uint64_t disk_free_bytes_min; /* log_reserve() refuses when less would be left free */
    uint32_t writes_max;          /* appends in flight */
    uint32_t mark_idle_ms; /* mark file is written this long after the last append completed */
    /* The place before the first record: of the last one that was removed (base.h), or {index 0}
     * and the digest of the cluster id. */
    struct log_origin base;
};

struct log;

/* Called in index order for every record above the origin. The payload is borrowed. A result other
 * than 0 ends log_open() with that value. */
typedef int (*log_replay_fn)(void *arg, const struct log_record *record, const void *payload);

/* Opens, checks and recovers the log on disk d. origin is the beginning of this start: a
 * checkpoint, or config->base. Records up to there are trusted and not read. Finishes an
 * interrupted cut, cuts a torn tail, refuses damage (and then has changed nothing, except that the
 * mark's two copies may be equal again). Payloads are checked by CRC; their SHA-256 by log_verify()
 * only. A directory with segments but without a mark is refused. The disk stays the caller's, who
 * closes it after log_close(). Returns 0; -EILSEQ for damage, -EUCLEAN for a log that does not
 * reach origin, another negative errno of the disk; error then names the problem, the file and the
 * offset. */
int log_open(struct log **ret, struct disk *d, const struct log_config *config,
             const struct log_origin *origin, log_replay_fn replay, void *arg,
             char error[LOG_ERROR_BYTES]);

/* Records that were durable here once, and are bad or missing, and the facts that are needed to
 * mend their segment. It describes the first bad segment only. Others are found when that one is
 * mended. */
struct log_damage {
    uint64_t epoch, first; /* names the segment; first 0: there is nothing to mend */
    bool missing;          /* there is no such file, and its epoch is not known */
    bool last;             /* no segment is behind it */
    uint64_t from, to;     /* records to fetch from another node; from == to + 1: none */
    uint64_t offset;       /* of record `from`: all before it is good, unless from == first */
    uint64_t rest;         /* offset of record to + 1; 0: the records behind are not used */
    uint64_t bytes;        /* of the file */
    uint32_t seed;         /* of the file's records, if from > first */
    uint64_t segment_bytes, previous_first;
    uint64_t term, time_ns;       /* of record from - 1; 0: not known */
    bool linked, anchored;        /* are `before` and `after` known? At least one is. */
    uint8_t before[SHA256_BYTES]; /* the chain's digest at from - 1 */
    uint8_t after[SHA256_BYTES];  /* and at `to` */
};

/* The same as log_open(). After -EILSEQ or -EUCLEAN, damage describes the part that other nodes
 * could mend. */
int log_open_damage(struct log **ret, struct disk *d, const struct log_config *config,
                    const struct log_origin *origin, log_replay_fn replay, void *arg,
                    char error[LOG_ERROR_BYTES], struct log_damage *damage);

/* Checks the segment of record index, which must not be the last one. pace (may be NULL) gets the
 * number of bytes that were read since its last call. If it returns false, the check ends:
 * -ECANCELED. Returns 0, -EILSEQ if the segment is bad, as damage describes it, -ENOENT, or the
 * disk's error. *ret_next (may be NULL): the first index of the next segment, 0: there is none. May
 * run beside the log's owner, with a disk of its own. A segment that is being cut may then look
 * bad. With pace, it continues through a hundredth of the log's segments. */
int log_check_segment(struct disk *d, uint64_t index, uint64_t segment_bytes,
                      bool (*pace)(void *arg, uint64_t bytes), void *arg, struct log_damage *damage,
                      uint64_t *ret_next);

/* The same for all segments with the records from..to, but for the last one of the log. */
int log_check_segments(struct disk *d, uint64_t from, uint64_t to, uint64_t segment_bytes,
                       struct log_damage *damage);

/* The records that other nodes have committed do not continue the good part of a segment that is
 * not the last one. An old copy of the segment may have come back, with records that were never
 * committed. So all of its records must be fetched, and the segment behind it shows whether they
 * are right. Returns 0, -ENOENT if there is no segment behind it or the whole segment is already
 * being fetched, -ENOMEM, or the disk's error. */
int log_damage_whole(struct disk *d, uint64_t segment_bytes, struct log_damage *damage);

/* For a log that is not open: other nodes have committed other records in front of the damage, or
 * behind it, than this log has. So the records here were never committed, and are removed. The
 * records in their places have to be fetched up to the highest index that may have been
 * acknowledged from here, which the mark contains from now on. damage then describes a whole
 * segment, which is the last one: the one with the damage, or the one before if that was whole
 * already. Returns 0, -EUCLEAN if that segment lies below the origin (nothing was changed), -ENOMEM
 * or the disk's error. */
int log_damage_widen(struct disk *d, const struct log_origin *origin, struct log_damage *damage);

/* The highest index that may have been acknowledged from a log that is not open. The mark alone
 * does not tell, since it lags. Returns 0, -ENOMEM or the disk's error. */
int log_damage_claimed(struct disk *d, uint64_t *ret);

/* Makes a segment anew, beside the old file: from its good records, and from records of other
 * nodes, which have to fit the chain at both ends, as far as those are known. A crash at any moment
 * leaves either the old file or the new one.
 *
 * log_rebuild_step() copies a piece. It returns 1 if it has to be called again, and then 0:
 * log_rebuild_next() returns the index of the record that is needed, or 0 if log_rebuild_commit()
 * can follow. Each also returns the disk's errors, such as -ENOSPC. log_rebuild_add() takes the
 * next record; before: the digest in front of it as its sender reports it, or NULL if the same node
 * has sent the record before. It returns 1 if more records are needed, 0 if this one ended the
 * segment or was the last one needed, or -EILSEQ if it does not fit the chain. log_rebuild_commit()
 * gives the new file the segment's name. log_rebuild_close() before that discards it. */
struct log_rebuild;
int log_rebuild_open(struct log_rebuild **ret, struct disk *d, const struct log_damage *damage);
int log_rebuild_step(struct log_rebuild *r);
uint64_t log_rebuild_next(const struct log_rebuild *r);
uint64_t log_rebuild_term(const struct log_rebuild *r); /* of the last added record */
int log_rebuild_add(struct log_rebuild *r, const uint8_t *before, const struct log_record *record,
                    const void *payload, uint32_t payload_crc);
int log_rebuild_commit(struct log_rebuild *r);
/* After the commit: adds the segment to an open log that has started without it. 0 or -ENOMEM. */
int log_rebuild_enter(const struct log_rebuild *r, struct log *l);
void log_rebuild_close(struct log_rebuild *r);

/* Another node knows that records up to `to` were durable here once, but this log does not have
 * them. From now on its mark says so, and the next log_open() reports them as missing. There must
 * be no writes in flight, and only log_close() may follow. Returns 0 or the disk's error. */
int log_lost(struct log *l, uint64_t to);

/* Waits for the writes in flight, writes the mark. Safe on NULL. */
void log_close(struct log *l);

/* Makes sure that a record of new events can be appended now without needing new space. Returns
 * 0; -ENOSPC (disk full: refuse the event, try again later; log_do_work() looks at the disk again
 * every 100 ms), -EAGAIN (writes_max in flight; or the next segment is needed, and is being
 * prepared or writes are still in flight: call log_do_work() and try again), or the final error.
 * Changes no record. A new, empty log says -EAGAIN until its first segment is prepared. */
[[nodiscard]] int log_reserve(struct log *l, uint32_t payload_bytes);

/* The same for an entry without events. It may use the room that is kept from events: the rest of
 * the last segment, and disk_free_bytes_min. In a sparse segment, it may block for one
 * write. */
[[nodiscard]] int log_reserve_own(struct log *l, uint32_t payload_bytes);

/* The same for events that another node has admitted. The entry that frees the disk comes after
 * them, so they get that room, too, except for half of disk_free_bytes_min. */
[[nodiscard]] int log_reserve_fetched(struct log *l, uint32_t payload_bytes);

/* Is there room for new events? There is none below disk_free_bytes_min. A cramped log has none
 * after LOG_EVENTS_PERCENT of its last segment, or if that is sparse. The answer may be 100 ms old.
 */
bool log_has_room(const struct log *l);

/* Has the disk had no room for a whole segment after the last one? */
bool log_is_cramped(const struct log *l);
/* Has the log recently taken more than 16 MiB a second? */
bool log_is_under_load(const struct log *l);
/* The records up to `index` are committed elsewhere, and will come as fast as the log takes them.
 * No receipt waits for them, so their segments get almost no zeros. */
void log_expect_backlog(struct log *l, uint64_t index);
/* Nonzero while no record can be appended before a write to the next segment has finished. The
 * number changes as that segment is filled. */
uint64_t log_awaited_preparation(const struct log *l);

/* Does the next record begin within the first `percent` of its segment? */
bool log_tail_is_below(const struct log *l, unsigned percent);

/* Fills payload_crc and record.payload_sha256 from buf and record.payload_bytes, as log_append()
 * needs them. Any thread. */
void log_write_seal(struct log_write *w);

/* Queues the record w->record.index = log_last_index() + 1, after log_reserve() has returned 0 for
 * this append; term and time not below the last record's; log_write_seal() was done. Writes the
 * record's header in front of the payload and zeros behind it. Borrows w and w->buf until w->done;
 * after an error done never runs, and log_close() ends the borrowing. If the last segment has
 * ended, this begins the next one, which blocks for the disk after a LOG_SEAL, a start or a cut.
 * Returns 0 or the final error. */
[[nodiscard]] int log_append(struct log *l, struct log_write *w);

/* Hands queued writes to the disk in one submission, collects completions, prepares segments,
 * writes the mark when idle. now_ns is monotonic. Returns the number of things done, or the final
 * error. The mark is written if no record has been in flight for mark_idle_ms. */
int log_do_work(struct log *l, uint64_t now_ns);

/* The same, but blocks until one thing in flight has completed, if anything is. */
int log_wait(struct log *l, uint64_t now_ns);

/* The time when log_do_work() has to be called again if nothing completes (monotonic ns);
 * UINT64_MAX: never. */
uint64_t log_deadline_ns(const struct log *l);

uint64_t log_last_index(const struct log *l); /* appended */
uint64_t log_last_term(const struct log *l);
uint64_t log_last_time_ns(const struct log *l);
uint64_t log_persisted_index(const struct log *l); /* durable, and all before it */
uint64_t log_first_index(const struct log *l);
void log_digest(const struct log *l, uint8_t ret[SHA256_BYTES]); /* of the last record appended */

/* True when the last record appended ended its segment: the place for a checkpoint. A record ends
 * its segment if it is a LOG_SEAL, or if less than LOG_RECORD_BYTES_MAX is left in the file behind
 * it (segment_ends()). This is known as soon as the record is appended, and is the same on every
 * node with the same records from the segment's first one on. False for a log without a record. */
bool log_at_segment_end(const struct log *l);

/* First index of the segment that the next append goes to; the next index if it begins one. */
uint64_t log_segment_first(const struct log *l);

/* Bytes of segment files on disk. */
uint64_t log_disk_bytes(const struct log *l);
uint64_t log_content_bytes(const struct log *l); /* without the free room in the last segment */

/* Removes records from index `from` to the end, durably. There must be no writes in flight. Blocks
 * for reading the segment of record from - 1 and for writing zeros. Returns 0, -EINVAL (from is at
 * or below the origin, or beyond the end), -ENOMEM, -ENOSPC (a sealed segment has given back its
 * unused space, and needs it again; nothing was cut), -EILSEQ (damage below `from`; nothing was
 * cut), or the final error. */
[[nodiscard]] int log_truncate(struct log *l, uint64_t from);

/* Removes the segments up to base->index, which is where one of them ends, but not the last one. A
 * durable base (base.h) stands for them. Removes one file in each call. Returns 1, 0 once all are
 * gone, or the final error. */
int log_prune(struct log *l, const struct log_origin *base);
/* The same for a log that is not open, all at once: a start finishes what was interrupted. Returns
 * 0 or the disk's error. */
int log_prune_disk(struct disk *d, const struct log_origin *base);
/* The segments first..last are in a local pack of so many bytes now. */
void log_packed(struct log *l, uint64_t first, uint64_t last, uint64_t bytes);
/* The last record that is in a local pack; 0: there is none. */
uint64_t log_packed_end(const struct log *l);
/* The part of log_disk_bytes() that is in packs. */
uint64_t log_pack_bytes(const struct log *l);
/* The last index up to `index` behind which a segment ends and another one follows; 0: there is
 * none. */
uint64_t log_segment_end(const struct log *l, uint64_t index);

/* Is there room for such a cut, and for a record behind it? To be asked before any step that makes
 * the cut necessary. Returns 0 or -ENOSPC. */
int log_cut_room(struct log *l, uint64_t from);

/* Reads and checks (both CRCs and the index; not the SHA-256) the record at index into buf (cap
 * bytes, 4 KiB aligned), and *ret_payload points into it; with buf NULL it points into the reader's
 * own memory, until the reader is used again. Returns 0, -ENOENT, -EILSEQ, -ENOBUFS or the disk's
 * error. Any thread may own a reader, while the log's owner continues. Only ask for records up to
 * log_persisted_index(): a record whose write is in flight may be -ENOENT or -EILSEQ. A reader that
 * is asked for records in order reads ahead, so its memory may be older than a log_truncate(). It
 * uses that memory up to the bound that log_reader_bound() had set before it was read, and reads
 * records above the bound again. The first search in a segment walks through the headers before the
 * record. The positions in the last few segments are kept. */
struct log_reader;
#define LOG_READER_REST_MS 5000 /* an idle thread looks so often where the log begins */
/* This one also reads archived records, and may return the errors of tiers.h. */
int log_reader_open(struct log_reader **ret, const char *dir);
/* Reads on a disk that is open already. Borrows the disk, and so belongs to its thread. */
int log_reader_open_on(struct log_reader **ret, struct disk *d);
void log_reader_close(struct log_reader *r);
/* No record up to this index is ever cut: it is the commit index, or the caller's knowledge of it.
 * A lower value than before changes nothing. If committed records are cut all the same, after a
 * forced failover, the reader has to be closed (cluster_history()). */
void log_reader_bound(struct log_reader *r, uint64_t index);
int log_reader_get(struct log_reader *r, uint64_t index, void *buf, size_t cap,
                   struct log_record *ret, const void **ret_payload);
/* The log begins with this record now. Closes the segments that begin before it, because a removed
 * file keeps its space while it is open. A payload in the reader's memory stays. Safe on NULL. */
void log_reader_begin(struct log_reader *r, uint64_t first);
/* Closes the segments whose files were removed, for example because they were packed. A payload in
 * the reader's memory stays. Safe on NULL. */
void log_reader_rest(struct log_reader *r);
/* From now on, a record that has to come from the bucket is -EINPROGRESS until it is there. */
void log_reader_do_not_wait(struct log_reader *r);
/* The epoch of a packed or archived record, if the directory of its pack tells it; else 0. */
uint64_t log_reader_epoch(struct log_reader *r, uint64_t index);
/* Finds the first record up to index `last` that the log took at time_ns or later (record.time_ns
 * never runs backwards). Returns last + 1 if there is none. buf as above. Reads one record each of
 * some segments, and one segment up to the place. */
int log_reader_since(struct log_reader *r, uint64_t time_ns, uint64_t last, void *buf, size_t cap,
                     uint64_t *ret_index);
/* The first record that is there. Returns 0, -ENOENT if there is none, or the disk's error. */
int log_reader_first(struct log_reader *r, uint64_t *ret);
/* The CRC of the payload that log_reader_get() has checked and put into buf. */
uint32_t log_reader_crc(const void *buf);

/* The results for `sluice log verify`. */
struct log_verify_report {
    uint64_t segments, records, bytes, first_index, last_index;
    uint64_t events; /* in blocks */
    uint8_t digest[SHA256_BYTES];
    uint64_t problems;
    bool torn_tail; /* ends in a write that was never acknowledged: a start would cut it */
};

/* Checks everything under dir offline: every segment, record, CRC, SHA-256, block, the chain,
 * the mark and the node's state. Changes nothing. Calls problem() with one sentence for each
 * finding, with the file, offset and index. Returns 0 if there was none, -EILSEQ if there was,
 * -EBUSY while a process has dir open, another negative errno if dir cannot be read. */
int log_verify(const char *dir, void (*problem)(void *arg, const char *sentence), void *arg,
               struct log_verify_report *ret);

/* The same on an open disk, without a log on it. */
int log_verify_disk(struct disk *d, void (*problem)(void *arg, const char *sentence), void *arg,
                    struct log_verify_report *ret);

#endif
