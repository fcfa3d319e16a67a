/*
 * sealed.h - reads whole segments beside the log's owner: the sealed ones, and the committed part
 * of the last one.
 *
 * It reads through the page cache, so that repeated queries find the data in memory. In the last
 * segment, it only reads pages of whole records. The owner writes directly, and cached pages at the
 * place of its next write would slow it down.
 *
 * In a running node, the newest records come from memory instead (recent.h).
 *
 * A sealed segment may be cut after all, when it held entries that were never committed, or after a
 * forced failover. So all data that are derived from a segment contain its last digest, which is
 * compared with sealed_digest() before they are used.
 *
 * Segments in packs and in the bucket are read like the others (tiers.h).
 *
 * Thread:  any; each struct has one owner.
 * Memory:  SEALED_BUFFER_BYTES for a walk.
 * Errors:  -EILSEQ: the file is no whole segment. Those of tiers.h.
 */
#ifndef SLUICE_CLUSTER_READ_SEALED_H
#define SLUICE_CLUSTER_READ_SEALED_H

#include "cluster/log/log.h"
#include "cluster/disk/pack_cache.h"
#include "cluster/disk/tiers.h"

#define SEALED_BUFFER_BYTES (2u << 20)
#define SEALED_NAME_BYTES   40u

struct pack_range;

/* As enum segment_tier. An entry that is SEALED_AWAY fails when it is opened. */
enum sealed_tier { SEALED_PLAIN, SEALED_PACKED, SEALED_COLD, SEALED_AWAY };

struct sealed_segment {
    uint64_t epoch, first;
    uint64_t next_epoch, next; /* the segment behind it */
    bool has_index;            /* its index file exists */
    /* When it was listed. It is found all the same if it has moved since. */
    uint8_t tier;          /* enum sealed_tier */
    uint32_t stored;       /* its share of the pack's bytes */
    struct pack_name pack; /* first 0: none */
};

/* In the order of the log. Threads may share the entries, so only this module changes them. */
struct sealed_list {
    struct sealed_segment *at;
    size_t n;
    struct sealed_segment tail; /* the last segment, not in the list; first 0: there is none */
};

/* dir: an open directory, `log` of a data directory. Returns 0, -ENOMEM or the system's error. */
int sealed_list_read(struct sealed_list *ret, int dir);
/* The same without the archived segments. */
int sealed_list_read_local(struct sealed_list *ret, int dir);
/* The same for a node, whose archive may be large: most stubs are one entry, and are not opened
 * (segment_list_read_brief()). Only sealed_pack_open(), sealed_range() and sealed_digest() take
 * such an entry. */
int sealed_list_read_brief(struct sealed_list *ret, int dir);
bool sealed_is_stub(const struct sealed_segment *s);
/* If entry i is a stub, puts its segments in its place, or one that is SEALED_AWAY if it cannot be
 * read. Returns 0 or -ENOMEM. */
int sealed_list_expand(struct sealed_list *list, int dir, size_t i);
/* The same for the entry with that record, if there is one. */
int sealed_list_expand_at(struct sealed_list *list, int dir, uint64_t index);
/* The number of the list's entries that end in front of that record. */
size_t sealed_list_before(const struct sealed_list *list, uint64_t index);
void sealed_list_fini(struct sealed_list *list);

/* Index files stand beside their segment: its name, with .idx. */
void sealed_index_name(uint64_t epoch, uint64_t first, char ret[SEALED_NAME_BYTES]);

/* A segment in its pack or stub. Sections are read from `source`, and never need the bucket. */
struct sealed_pack {
    const struct pack *pack;
    const struct pack_segment *segment;
    struct byte_source source;
    struct packed *packed;
    struct disk *disk; /* NULL: closed */
    int file;
};

/* -ENODATA: the segment has a file of its own. wait: as in struct tiers_access. */
int sealed_pack_open(int dir, const struct sealed_segment *s, bool wait, struct sealed_pack *ret);
void sealed_pack_close(struct sealed_pack *p);
/* One of the segments for which `all` stands. The pack has to reach to the end of those. */
struct sealed_segment sealed_segment_in(const struct sealed_segment *all,
                                        const struct pack_segment *at);
/* The records of one of the segment's frames, in (*ret)->record, until sealed_pack_give(). */
int sealed_pack_take(const struct sealed_pack *p, const struct pack_frame *f,
                     struct cached_frame **ret);
void sealed_pack_give(const struct sealed_pack *p, struct cached_frame *f);
/* Do its frames have to come from the bucket? */
bool sealed_pack_is_cold(const struct sealed_pack *p);
/* A section of the segment, which the caller frees. -ENODATA: there is none. */
int sealed_section(int dir, const struct sealed_segment *s, const char *name, void **ret,
                   size_t *ret_bytes);
/* Its range, from the pack's directory. -ENODATA: it is not packed. */
int sealed_range(int dir, const struct sealed_segment *s, struct pack_range *ret);

/* One stripe of an open pack, for stripe_open() and stripe_load(). It borrows the pack, must not
 * move, and needs no closing. Tasks of the pool may read the source, unless the pack is cold. From
 * the bucket, a read downloads only its own range. */
struct sealed_stripe {
    struct byte_source source; /* offset 0 is the stripe's first byte; it decrypts */
    const struct pack_stripe *stripe;
    struct packed *packed;
    bool is_retried;
};

/* -EREMOTEIO: the loss of these records was accepted, so no cached copy may be used either. */
int sealed_stripe_init(struct sealed_stripe *s, const struct sealed_pack *p,
                       const struct pack_stripe *g);
/* Begins to download these ranges of a cold stripe in parallel, and does not wait. It sorts them,
 * and joins those that lie close together. The download cache may be as small as 16 MiB, so a
 * reader should announce at most a few MiB more than it has read. */
void sealed_stripe_announce(const struct sealed_stripe *s, struct pack_span *range, size_t n);
/* The pack's owner calls this with any error of reading the stripe, also with a failed CRC. Returns
 * 0 if the bytes may have been garbled in one download, and the caller should read them again.
 * Otherwise it returns the error to pass on, as sealed_pack_take() does, with tiers_error(). */
int sealed_stripe_failed(struct sealed_stripe *s, int e);

/* The stripe that a reader of single events has used last, with its loaded chunks. It outlasts the
 * open pack. It begins as zeros. */
struct sealed_kept {
    struct stripe *stripe; /* NULL: there is none */
    uint32_t crc;
    struct stripe_reader *reader;
};

/* Opens the stripe, unless k has it already. After any error of this or of a read, the caller calls
 * sealed_kept_fini(), and may then use k again. */
int sealed_kept_open(struct sealed_kept *k, const struct sealed_stripe *from);
void sealed_kept_fini(struct sealed_kept *k);

/* The chain's digest at the segment's last record, from the header of the next segment, or from the
 * directory of its pack. */
int sealed_digest(int dir, const struct sealed_segment *s, uint8_t ret[SHA256_BYTES]);

/* --- a walk from the first record to the last ------------------------------------------------- */

struct sealed_walk {
    int file;          /* -1: closed */
    struct disk *disk; /* whose file that is; NULL: it is a descriptor */
    struct sealed_segment segment;
    bool tail;  /* segment.next is the first index that may not be read yet */
    bool ended; /* no record will be appended behind the last one */
    uint64_t segment_bytes;
    uint8_t *buf; /* holds the file's bytes from `at` on */
    uint64_t at, loaded;
    uint64_t offset, index; /* of the next record */
    uint32_t seed;
    uint8_t digest[SHA256_BYTES]; /* of the last record that was read */
};

/* Checks the header. sealed_walk_close() must follow in every case. tail: this is the last segment,
 * and segment.next may be raised during the walk. */
int sealed_walk_open(struct sealed_walk *w, int dir, const struct sealed_segment *s, bool tail);
/* Returns 1 and the next record with its place in the file, checked (CRCs and chain), and its
 * payload, borrowed until the next call. Returns 0 behind the last record, or a negative errno. */
int sealed_walk_next(struct sealed_walk *w, struct log_record *ret, const void **ret_payload,
                     uint64_t *ret_offset);
/* Was the open file removed from the directory, or replaced there? */
bool sealed_walk_is_gone(const struct sealed_walk *w, int dir);
void sealed_walk_close(struct sealed_walk *w);

/* --- single pieces ---------------------------------------------------------------------------- */

struct sealed_file {
    int fd;            /* -1: closed */
    struct disk *disk; /* whose file that is; NULL: it is a descriptor */
    uint64_t bytes;    /* up to which the file may have records */
    uint32_t seed;
};

/* Returns 0 or a negative errno; then it is closed. */
int sealed_open(struct sealed_file *f, int dir, const struct sealed_segment *s);
void sealed_close(struct sealed_file *f);
/* The size that sealed_open() finds, or its error. */
int64_t sealed_bytes(int dir, const struct sealed_segment *s);
/* Reads and checks the whole record at offset. buf: LOG_RECORD_BYTES_MAX, aligned to 8;
 * *ret_payload points into it. */
int sealed_read_record(const struct sealed_file *f, uint64_t offset, uint64_t index, void *buf,
                       struct log_record *ret, const void **ret_payload);

#endif
