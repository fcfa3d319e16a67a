/*
 * segment.h - a segment file: its name and its first 4 KiB.
 *
 *   name: <epoch>-<first index>.seg, 16 hex digits each; epoch = term >> 20 of the first record
 *
 *   0                  4096
 *   | segment header   | records, each on a 4 KiB boundary ... | zeros to segment_bytes |
 *
 * A segment gets its name only after all records before its first one are durable. So its existence
 * proves that they were durable once. Until then it is `next.tmp`.
 *
 * If a segment ends with a LOG_SEAL record, its file is cut behind that record once the next
 * segment has begun, to free the space. So a file is as long as its header says, or it ends with
 * its LOG_SEAL record, which is not allowed for the last segment. No other length is valid.
 *
 * It ends after a LOG_SEAL record, or when less than LOG_RECORD_BYTES_MAX is left behind a record.
 * Both follow from the content, and are known when the record is appended.
 */
#ifndef SLUICE_CLUSTER_SEGMENT_H
#define SLUICE_CLUSTER_SEGMENT_H

#include "cluster/log/record.h"

#define SEGMENT_MAGIC      0x474553454349554cull /* "LUICESEG" */
#define SEGMENT_VERSION    1u
#define SEGMENT_BYTES_MIN  (1ull << 20)
#define SEGMENT_BYTES_MAX  (1ull << 36)
#define SEGMENT_NAME_BYTES 40u
#define SEGMENT_NEXT       "next.tmp"   /* while it is being prepared */
#define SEGMENT_REPAIR     "repair.tmp" /* while it is being made anew */
#define SEGMENT_MARK       "mark"

struct segment_header {
    uint64_t magic;
    uint32_t crc; /* of the 4 KiB, this field as zero */
    uint32_t version;
    uint64_t epoch;
    uint64_t first;
    uint64_t previous_first; /* of the segment before; 0: not known */
    uint64_t segment_bytes;
    uint8_t before[SHA256_BYTES]; /* digest of record first - 1 */
    uint8_t zero[4016];
};
static_assert(sizeof(struct segment_header) == LOG_ALIGN, "stored");

/* Where a segment is: see tiers.h. */
enum segment_tier {
    SEGMENT_PLAIN,  /* in a file of its own */
    SEGMENT_PACKED, /* in a local pack */
    SEGMENT_COLD,   /* in the bucket */
    SEGMENT_AWAY,   /* stands for archived segments whose stubs this node does not have yet */
};

/* The epoch of an entry that stands for all segments of a stub, which was not opened. As a file,
 * it is the first of them. */
#define SEGMENT_STUB_EPOCH (UINT64_MAX - 2)

/* A segment in memory. */
struct segment {
    uint64_t epoch, first;
    uint64_t bytes;    /* size of its file, once it was opened */
    uint32_t stored;   /* its share of a pack's bytes */
    uint32_t pack;     /* that pack's number in the list that was read */
    uint8_t tier;      /* enum segment_tier */
    bool hides_packed; /* it is plain, but a local pack has it, too */
};

static inline bool segment_is_in_pack(const struct segment *s)
{
    return s->tier == SEGMENT_PACKED || s->hides_packed;
}

static inline uint64_t segment_epoch(uint64_t term) { return term >> CLUSTER_EPOCH_SHIFT; }

/* Does a segment end behind a record of this type that ends at offset? */
static inline bool segment_ends(uint64_t segment_bytes, uint64_t offset, uint32_t type)
{
    assert(offset <= segment_bytes);
    return type == LOG_SEAL || segment_bytes - offset < LOG_RECORD_BYTES_MAX;
}

void segment_name(const struct segment *s, char ret[SEGMENT_NAME_BYTES]);

/* The index of a sealed segment is a file beside it. The log never reads it, and removes it before
 * the segment changes. This function returns 1 when there was one (sync_dir() is the caller's), 0,
 * or the disk's error. */
void segment_index_name(const struct segment *s, char ret[SEGMENT_NAME_BYTES]);
[[nodiscard]] int segment_index_remove(const struct segment *s, struct disk *d);

/* Returns 1 for a segment's name, 0 for another kind of file, or -EINVAL for an invalid name
 * `*.seg`. */
int segment_parse_name(const char *name, struct segment *ret);

void segment_encode(struct segment_header *h, const struct segment *s, uint64_t previous_first,
                    uint64_t segment_bytes, const uint8_t before[SHA256_BYTES]);

/* Checks the header. Returns NULL, or what is wrong. file_bytes is the file's size. */
const char *segment_check(const struct segment_header *h, const struct segment *s,
                          uint64_t file_bytes);

/* Reads the header of an open segment file of s->bytes bytes into ret and checks it, and the file's
 * length: whole, or (unless s is the last segment) cut behind the record that sealed it. page is
 * LOG_ALIGN bytes, aligned to that. Returns 0, -EILSEQ or the disk's error; ret_why then says what
 * is wrong. */
int segment_read(struct disk *d, int file, const struct segment *s, bool last, void *page,
                 struct segment_header *ret, const char **ret_why);

/* Is a segment that is not the last one as long as it has to be? By its first and its last page. */
bool segment_is_whole(const struct segment_header *h, const struct segment *s, uint64_t file_bytes,
                      const void *last_page);

struct pack_name;

/* The segments of a directory, in order of first index. */
struct segment_list {
    struct segment *at;
    size_t n, room;
    char wrong[64];   /* an invalid name that ends in .seg; "" if there was none */
    char damaged[64]; /* a pack that cannot be opened; "" if there was none */
    bool has_mark, has_next, has_repair, has_base;
    struct pack_name *pack; /* the packs and stubs, sorted */
    size_t packs, packs_room;
    struct segment *index; /* those with an index file, sorted; only for sealed.h */
    size_t indexes, indexes_room;
    uint64_t archived_first; /* 0: readers see no archived segments */
};

/* With the tiers that the disk reaches. Returns 0 or a negative errno, and then an empty list. */
int segment_list_read(struct segment_list *list, struct disk *d);
/* The same for a node, whose archive may be large. A stub is one entry, unless it has some of the
 * records first..last, is the last one, or overlaps another one or an end of the archive. */
int segment_list_read_brief(struct segment_list *list, struct disk *d, uint64_t first,
                            uint64_t last);
int segment_list_add(struct segment_list *list, struct segment s);
/* The last segment that begins at or below index, or NULL. */
struct segment *segment_list_find(const struct segment_list *list, uint64_t index);
void segment_list_fini(struct segment_list *list);
/* The order of the log, for qsort(). */
int segment_compare(const void *a, const void *b);

#endif
