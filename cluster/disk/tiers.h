/*
 * tiers.h - makes a disk show packed and archived segments as read-only segment files.
 *
 * segment_list_read() lists them, and the disk opens and reads them under their old names, with the
 * same offsets. So nothing above has to know where a segment is. A file of its own takes precedence
 * over a packed copy, and a local pack over a stub. A damaged frame reads like bad sectors.
 *
 * Archived segments lie at or below the log's base (base.h), so only readers see them: their disk
 * reaches TIERS_ALL. The empty file `FIRST.archived` says with which record they begin.
 *
 *   tiers.c          the disk's operations
 *   tiers_list.c     which segments there are, and where
 *   tiers_change.c   drops segments from packs, and makes a file of one again
 *   packed.c         the bytes of a segment; pack_cache.c and pack_file.c are below it
 *   pack_segments.c  writes segments into a pack; pack_plan.c and pack_job.c make local ones
 *   stub.c           writes stubs
 *
 * Thread:  the disk's owner.
 * Errors:  -EREMOTEIO: the bucket cannot give the records now. -ENOKEY: the key is missing or
 *          wrong. tiers_error() has the sentence for both.
 */
#ifndef SLUICE_CLUSTER_DISK_TIERS_H
#define SLUICE_CLUSTER_DISK_TIERS_H

#include "cluster/disk/pack_file.h"

#define TIERS_ERROR_BYTES 512u
/* The section with the encoded checkpoint before a segment. The first segment of each pack in the
 * bucket has it, unless that begins the log. */
#define TIERS_BASE_SECTION "base"

struct keyring;
struct pack_writer;
struct sealed_segment;
struct stripe_extent;
struct segment;

/* The keys and hooks that the process gives this layer. Every member may be NULL. */
struct tiers_access {
    struct keyring *ring; /* also encrypts new local packs */
    /* Reads one whole frame or stripe of a pack in the bucket. It is called by any thread but the
     * workers and the cluster thread. Returns 0, or -EREMOTEIO with a sentence, or -ENOMEDIUM with
     * one if the bucket says that this pack is frozen, missing or truncated. Without `wait`, it
     * returns -EINPROGRESS at once unless the frame is cached, and fetches it in the background. */
    int (*read)(void *arg, const char *locator, void *buf, size_t bytes, uint64_t offset, bool wait,
                char error[TIERS_ERROR_BYTES]);
    /* The same for a part of a stripe. It downloads no other bytes. */
    int (*read_range)(void *arg, const char *locator, void *buf, size_t bytes, uint64_t offset,
                      bool wait, char error[TIERS_ERROR_BYTES]);
    /* Begins to download a range that will be read soon. */
    void (*announce)(void *arg, const char *locator, size_t bytes, uint64_t offset);
    /* That frame has failed its check, so no cache should keep it. */
    void (*refused)(void *arg, const char *locator, uint64_t offset);
    /* Finds a pack with this record in the bucket's catalog, and gives what its stub would have.
     * Only repairs ask, and they may wait. Returns 0, -ENOENT, or -EREMOTEIO with a sentence. */
    int (*locate)(void *arg, uint64_t index, struct pack_name *ret, uint64_t *ret_bytes,
                  char ret_locator[STUB_LOCATOR_BYTES], char error[TIERS_ERROR_BYTES]);
    /* Adds the sections of a segment that was just begun. dir: the log's directory. */
    int (*describe)(void *arg, int dir, const struct sealed_segment *s, struct pack_writer *w);
    /* Reads a stripe that was built of that segment before, as pack_offer_fn does. */
    int (*stripe)(void *arg, int dir, const struct sealed_segment *s, uint32_t number,
                  struct buffer *to, struct stripe_extent *ret);
    void *arg;
};

/* To be called before other threads read the log. */
void tiers_set_access(const struct tiers_access *a);
/* Has found() called, on the reader's thread, whenever a reader of this process meets damage in a
 * local record. NULL ends that, and no call is under way when this returns. */
void tiers_watch_damage(void (*found)(void *arg, uint64_t index), void *arg);
/* For readers: passes on the result of reading a record, and reports it if it is -EILSEQ. */
int tiers_note_result(int e, uint64_t index);
/* Why this thread could not read a pack the last time. */
const char *tiers_error(void);
/* Sets that sentence, and returns -EREMOTEIO. */
int tiers_unavailable(const char *sentence);
/* After -EREMOTEIO: has the bucket answered, and only this pack cannot be read? */
bool tiers_error_is_of_pack(void);
/* After -EREMOTEIO: did the read need a pack whose loss was accepted? */
bool tiers_error_is_of_hole(void);
/* Neither the bucket nor another node has a stub for the archived records that begin here. */
void tiers_set_lost(uint64_t first);
bool tiers_is_lost(uint64_t first);

/* A pack whose loss an operator has accepted. Its stub has TIERS_HOLE_MARK in its locator. That is
 * final, so the process remembers the hole from the first time that it opens such a stub. */
#define TIERS_HOLE_MARK "\"lost\":true"
struct tiers_hole {
    uint64_t first, last, events;
    uint64_t epoch; /* of the last record */
    const struct tiers_hole *next;
};
/* The hole that has this record, or NULL. Any thread. */
const struct tiers_hole *tiers_hole_at(uint64_t index);
/* Sets a sentence with the position after the hole, and returns -EREMOTEIO. */
int tiers_refuse_hole(const struct tiers_hole *h);

/* That sentence for the errors above, and strerror() for all others. */
const char *tiers_strerror(int e);

/* Wraps the operations of a new disk; its fini() ends that. beside: another thread or process may
 * change the directory meanwhile. Returns 0 or -ENOMEM. */
int tiers_attach(struct disk *d, bool beside);
/* Forgets all that is cached, like a process that starts. No packed segment may be open. */
void tiers_forget(struct disk *d);

enum tiers_reach {
    TIERS_LOCAL,  /* for the log's owner and the scrub; every disk begins so */
    TIERS_READER, /* the same, but a damaged pack is listed, and fails when it is opened */
    TIERS_ALL,    /* the same, with the archived segments */
    TIERS_WHOLE,  /* the same, from the beginning of the first pack that has any of those */
};
void tiers_set_reach(struct disk *d, enum tiers_reach reach);
/* Reading an archived segment returns -EINPROGRESS while its frame is being fetched. */
void tiers_do_not_wait(struct disk *d);

/* Is the open file a segment in a pack or a stub? */
bool tiers_is_packed(int file);
/* Where a record begins in such a file, without reading all before it. */
int tiers_find(struct disk *d, int file, uint64_t index, uint64_t *ret_offset);
/* Would that name still open the same file? Only for the real disk. */
bool tiers_is_named(struct disk *d, int file, const char *name);

/* The following change the directory. Only the log's owner calls them. */

/* Drops the segments up to this record from the local packs. */
int tiers_prune(struct disk *d, uint64_t last);
/* Durably drops the segments from this record on from the local packs, the last ones first. */
int tiers_cut(struct disk *d, uint64_t first);
/* Durably drops the stubs with records from this one on, but for their records up to the base.
 * Readers would take them for the records that get these indexes later. Another node has made a
 * stub's segments, so its new name may end inside one. No reader gets a record beyond that name. */
int tiers_cut_stubs(struct disk *d, uint64_t first, uint64_t base);
/* Gives a packed segment a file of its own, durably. Records that cannot be read are damaged in
 * it. */
int tiers_unpack(struct disk *d, const struct segment *s);
/* For a log that is not open: writes the segments from the one that begins with `first` to the one
 * with record `last` anew, from the bucket. -ENOENT: it has none that fits. */
int tiers_fetch(struct disk *d, uint64_t first, uint64_t last);
/* Durably says that readers see archived segments from this record on. A lower record than before
 * changes nothing. */
int tiers_set_first(struct disk *d, uint64_t first);
/* The same, but only if readers have seen archived segments before. */
int tiers_raise_first(struct disk *d, uint64_t first);

#endif
