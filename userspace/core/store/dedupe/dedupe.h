/*
 * dedupe.h - has this event been accepted before? Exact, over everything the log holds.
 *
 * An event is known by its key, the 128-bit keyed hash of (source, id) in base/hash.h, and by its
 * timestamp. With it go its place in the log (index, slot) and a 64-bit hash of its bytes, which
 * tells a duplicate from a conflict.
 *
 * Three threads share the work:
 *
 *   A  the admitting thread decides from a table in memory (table.h), and never reads a file. The
 *      table has every event that is in no file yet, and the latest of the others. An event that is
 *      not there is new if it is later than all events that the table has dropped near its place.
 *      Otherwise, A has it looked up: dedupe_admit() returns -EINPROGRESS.
 *   B  the working thread writes committed events to run files (run.h) and merges them.
 *   C  the look-up thread answers A from the files. It asks only files that have events of that
 *      time.
 *
 * So the cost of an event does not depend on how many were ever stored. Another event under a known
 * key is a conflict as long as the table has the first one. Once that has left it, the second is
 * accepted; B finds both in its files, and reports them (struct dedupe_config, repeated).
 *
 * The log's beginning moves: dedupe_forget(). All nodes must forget an event at the same entry of
 * the log, whatever their tables and runs look like then. So every hit is compared with the first
 * index at once, and files are only cleaned up later.
 *
 * The keys of archived and packed segments leave the runs, too, but their events still count. C has
 * all entries before the oldest run searched by dedupe_config.find_archived, wherever they are now.
 * If a pack is frozen, lost or damaged, only the events that may be in it stay undecided. After any
 * other failure, the call that asked is refused.
 *
 * memory_bytes_max is hard: the table, the questions and the buffers are allocated when it is
 * opened, and the filters of the newest runs take what is left. The runs are derived from the log:
 * MANIFEST says up to which index they cover it, every file has checksums, and missing or damaged
 * files are rebuilt by entering the log's entries from there.
 *
 * Invariants:
 *   I1 table and runs hold all events of the log up to `entered` that are not forgotten, and none
 *      that is not in the log: dedupe_admit() enters those of an entry that will have this index.
 *      Then the entry is either committed with those very events, or dedupe_withdraw() takes them
 *      out again.
 *   I2 dedupe_enter() is only given committed entries.
 *   I3 a node admits only after it has entered every entry that was in its log when it began to
 *      lead. So all entered events above `committed` are its own, and it withdraws only the last of
 *      them.
 *   I4 the runs are those of the log's indexes up to `covered`, without a gap. They begin at 1, or
 *      after entries that were forgotten, archived or packed. They have no event that the log does
 *      not have, because only committed events are written. Otherwise a crash could leave an event
 *      in a run that never reached the log. When it is sent again, it would be answered as a
 *      duplicate, and be lost. So withdrawn events are only in the table.
 *
 * If a page fails its checksum while the node runs, the run file is removed, and the error is
 * final: the node stops, and the next dedupe_open() says from where to enter the log again.
 *
 * Errors:  -ENOSPC when the table is full and its run cannot be written: events must be refused,
 *          and committed entries wait, until dedupe_ready() returns 0 again. All others (-EIO,
 *          -EILSEQ, -ENOMEM) are final: every later call returns them.
 */
#ifndef SLUICE_STORE_DEDUPE_DEDUPE_H
#define SLUICE_STORE_DEDUPE_DEDUPE_H

#include <stddef.h>
#include <stdint.h>

#include "store/dedupe/entry.h"

#define DEDUPE_EVENTS_MAX       2048u /* of one call */
#define DEDUPE_LOOKUPS_MAX      32u   /* calls that wait for the files at once */
#define DEDUPE_MEMORY_BYTES_MIN (16ull << 20)

struct dedupe_place {
    uint64_t index;
    uint16_t slot;
};

/* Is there an event with this key in the entries first..last? */
struct dedupe_question {
    struct key128 key;
    uint64_t min_ns, max_ns; /* of its timestamp */
    uint64_t first, last;
    uint64_t begins; /* the log's first entry, or 0 */
};

struct dedupe_config {
    const char *dir;           /* created if it does not exist */
    uint64_t memory_bytes_max; /* hard; at least DEDUPE_MEMORY_BYTES_MIN */
    /* Names the log that the runs belong to, for example by the first bytes of the cluster id. Runs
     * of another log are removed. */
    uint64_t log_id;
    /* The last index that the log holds, 0 when it is empty. Runs with keys above it are not of
     * this log (it was replaced, or cut) and are removed. */
    uint64_t log_last_index;
    /* The first entry of the log that is not forgotten, as far as that is known before entries are
     * applied. 0 is the same as 1. */
    uint64_t log_first_index;
    bool verify; /* read and check every page of every run when opening */
    /* Called by B; may be NULL: two events of one source and id, with different timestamps, are
     * both in the log. */
    void (*repeated)(void *arg, struct dedupe_place first, struct dedupe_place again);
    /* Called by C; may be NULL: all keys stay in runs. Returns 1 and the event, 0, -EINPROGRESS if
     * it has to be asked again shortly, -ENOMEDIUM and the place of a record in a pack that may
     * have the event but cannot be read, or another negative errno. */
    int (*find_archived)(void *arg, const struct dedupe_question *q, struct entry *ret);
    /* Called by B; may be NULL. Returns the index up to which the entries above `after` are all in
     * packs with filters. It is at least `after`, and otherwise at most `to`. */
    uint64_t (*filtered_to)(void *arg, uint64_t after, uint64_t to);
    uint64_t archived_index; /* the entries up to here cannot be entered any more */
    /* No event is later than latest_ns in the archived entries, and in those up to latest_index.
     * UINT64_MAX: that is not known. */
    uint64_t latest_ns, latest_index;
    uint64_t lost_index; /* of dedupe_lose(), as far as it is known like log_first_index */
    void *arg;
    /* 0: as many as the memory allows, and RUN_KEYS_MAX. Smaller values make more and smaller
     * runs. */
    uint64_t table_keys_max;
    uint64_t run_keys_max; /* merges do not make larger runs */
    uint64_t filter_bytes_max;
    bool merges_at_once; /* new runs do not wait for a wide merge, so there are more merges */
};

/* n events, whose keys and timestamps sit in an array of larger structs, `stride` bytes apart. */
struct dedupe_events {
    const struct key128 *key;
    const uint64_t *timestamp_ns;
    size_t stride;
    const uint64_t *content;
    size_t n;
    /* For dedupe_admit(), in the same structs; may be NULL. An event with DEDUPE_RETRY may have
     * come before with an earlier timestamp, by up to DEDUPE_RETRY_NS, or with a later one. Its key
     * alone makes it a conflict, so that the two events are compared by their meaning. */
    const uint8_t *flags;
};
#define DEDUPE_RETRY    0x20u
#define DEDUPE_RETRY_NS (3600 * 1000000000ull)

/* DEDUPE_UNKNOWN: the event must be refused. Its first place is that of -ENOMEDIUM above. */
enum dedupe_verdict {
    DEDUPE_NEW = 0,
    DEDUPE_DUPLICATE = 1,
    DEDUPE_CONFLICT = 2,
    DEDUPE_UNKNOWN = 3
};

struct dedupe;

/* Opens the files on the disk. *ret_covered: the runs have all entries up to that index, and the
 * caller has to enter the log's entries above it. Damaged or missing files only lower it, at most
 * to the entry before log_first_index. Errors of the disk are returned. */
int dedupe_open(struct dedupe **ret, const struct dedupe_config *config, uint64_t *ret_covered);
/* No other thread may be in a call. Safe on NULL. */
void dedupe_close(struct dedupe *d);

/* --- A ---
 * No call waits for another thread, or reads a file. */

/* Returns 0 if n <= DEDUPE_EVENTS_MAX more events can be admitted, -EAGAIN if committed events must
 * be written first, -ENOSPC, or a final error. */
int dedupe_ready(struct dedupe *d, size_t n);

/* Decides the events in order, after dedupe_ready(d, n) has returned 0. A new one is entered at
 * once with place {index, slot}, slot counting the new ones from 0. For the others ret_first[i] is
 * the first place. Of two equal events of one call, the second is the duplicate. index is above 0,
 * and above that of the last call that had a new event and was not withdrawn. Returns the number of
 * new ones. After a negative errno nothing was decided.
 *
 * -EINPROGRESS: some events must be looked up in files first. dedupe_looked_up() returns `owner`
 * when that is done, and the caller gives the same events again. Allocates nothing.
 * -EREMOTEIO: the archive could not be asked; the events must be refused. */
int dedupe_admit(struct dedupe *d, const struct dedupe_events *events, uint64_t index, void *owner,
                 uint8_t *ret_verdict, struct dedupe_place *ret_first);
void *dedupe_looked_up(struct dedupe *d); /* NULL: none */

/* Takes back the events that dedupe_admit() entered for this index, by its verdicts, because the
 * entry will not be in the log. The entry must not be committed. The caller calls dedupe_cut()
 * next. */
void dedupe_withdraw(struct dedupe *d, const struct dedupe_events *events, const uint8_t *verdict,
                     uint64_t index);

/* The log now ends before index `from`, and another leader writes the entries from there on. The
 * cut may have removed entries without events, too. The caller has already withdrawn all events
 * that it admitted from there on. The runs stay, because all their events are committed, even if
 * the log's owner does not know that yet. */
void dedupe_cut(struct dedupe *d, uint64_t from);

/* Enters the events of a committed entry, in the order of the log. Events that are there already
 * stay as they are. The caller calls dedupe_commit() next. Returns 0; after an error nothing was
 * entered: -EAGAIN (committed events must be written first), -ENOSPC, or a final error. */
int dedupe_enter(struct dedupe *d, const struct dedupe_events *events, uint64_t index);

/* The log is committed up to index, and all its events up to there are entered. */
void dedupe_commit(struct dedupe *d, uint64_t index);

/* A segment of the log was closed before it was full. A start reads all segments behind the last
 * run, so after DEDUPE_SEALS_MAX of them a run is due, however few events it has. */
#define DEDUPE_SEALS_MAX 100u
void dedupe_sealed(struct dedupe *d);

/* Forgets all events below first_index. From now on no answer depends on them: they are new when
 * they come again, and are not found. Their entries leave the files later. To be called when the
 * entry of the log that says so is committed, and dedupe_commit() was told; first_index is at most
 * one above that entry. A lower one than before changes nothing. */
void dedupe_forget(struct dedupe *d, uint64_t first_index);

/* The entries up to this index are archived or forgotten, so their keys may leave the runs. */
void dedupe_archive(struct dedupe *d, uint64_t index);

/* Local packs reach up to this index. As far as they have filters, their keys may leave the runs,
 * except the newest ones. No answer depends on this number. */
void dedupe_packed(struct dedupe *d, uint64_t index);

/* Some events up to this index are lost, so only find_archived is believed about all of them. None
 * is later than latest_ns. All nodes call it at the same entry, like dedupe_forget(). It does
 * nothing unless the index is archived here. */
void dedupe_lose(struct dedupe *d, uint64_t index, uint64_t latest_ns);

/* Finds the event of that key with the earliest timestamp in memory. The files may have an earlier
 * one. Returns 1, or 0. */
int dedupe_find_recent(struct dedupe *d, struct key128 key, struct dedupe_place *ret,
                       uint64_t *ret_timestamp_ns);

/* Does the table have all these events, with the same bytes, in entries up to that index? */
bool dedupe_has_all(struct dedupe *d, const struct dedupe_events *events, uint64_t index);

/* --- B ---
 * Each call does some 2 MiB of work. Returns the work done, 0 when there is nothing to do (until
 * another thread has called something) or a negative errno; -ENOSPC leaves nothing half done and is
 * tried again by the next call. */
[[nodiscard]] int dedupe_write(struct dedupe *d); /* writes committed events; A may wait for that */
int dedupe_merge(struct dedupe *d);               /* merges runs; nobody waits for that */
int dedupe_do_work(struct dedupe *d);             /* the more urgent of the two */
/* True if runs are written faster than dedupe_merge() deals with them. It must then be called
 * without a rest. */
bool dedupe_merges_are_behind(const struct dedupe *d);

/* --- C --- */

/* Answers some of the questions, or reads a filter into memory. Returns DEDUPE_ANSWERED when
 * dedupe_looked_up() has something more to return, another number above 0 for other work, 0 when
 * there is nothing to do, DEDUPE_WAITS when all questions wait for the archive, or a final
 * error. */
enum { DEDUPE_ANSWERED = 2, DEDUPE_WAITS = 3 };
#define DEDUPE_WAIT_MS    2u    /* until the archive is asked again */
#define DEDUPE_ARCHIVE_MS 1000u /* until a call that waits for it is refused */
int dedupe_look_up(struct dedupe *d);
/* find_archived may use a part of the memory of the filters: up to dedupe_lendable() bytes. It says
 * how much it has before it touches that memory, and the oldest filters make room. */
uint64_t dedupe_lendable(const struct dedupe *d);
void dedupe_lend(struct dedupe *d, uint64_t bytes);
/* Tells a better dedupe_config.latest_ns, for the entries before the oldest run. */
void dedupe_archive_ends(struct dedupe *d, uint64_t ns);

/* --- any thread --- */

/* Is there something to write, or to look up? If so, the thread for it has to be woken. */
bool dedupe_is_due(struct dedupe *d);
bool dedupe_is_asked(struct dedupe *d);

/* An event with a later timestamp is never looked up. */
uint64_t dedupe_late_before_ns(struct dedupe *d);

/* Finds the event of that key with the earliest timestamp in the files. To be called after
 * dedupe_find_recent(). Returns 1, 0, or a negative errno. */
int dedupe_find(struct dedupe *d, struct key128 key, struct dedupe_place *ret,
                uint64_t *ret_timestamp_ns);

/* The question for the entries that dedupe_find() has not searched, because they are in no run. To
 * be called after it. There are none if first is above last. */
struct dedupe_question dedupe_archive_question(struct dedupe *d, struct key128 key);

struct dedupe_stats {
    uint64_t events, events_in_memory; /* in_memory: in no file yet */
    uint64_t runs, disk_bytes, memory_bytes, covered_index;
    uint64_t runs_unfiltered; /* runs whose filter is not in memory */
    uint64_t runs_damaged;    /* files that dedupe_open() has removed */
    uint64_t written_bytes;   /* to runs, by this process; the next one: without merges */
    uint64_t written_first_bytes;
    uint64_t repeated;        /* pairs that were reported to dedupe_config.repeated */
    uint64_t lookups_waiting; /* calls that wait now */
    uint64_t lookups;         /* events looked up, by this process; and in the last second */
    uint64_t lookups_per_s;
    uint64_t lookup_ns; /* the mean wait of a call in that second */
};
void dedupe_stats(struct dedupe *d, struct dedupe_stats *ret);

#endif
