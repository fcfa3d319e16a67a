/*
 * tiers_private.h - shared by the files that tiers.h lists, and by sealed.c.
 */
#ifndef SLUICE_CLUSTER_DISK_TIERS_PRIVATE_H
#define SLUICE_CLUSTER_DISK_TIERS_PRIVATE_H

#include "cluster/disk/packed.h"

#define TIERS_FIRST_FORMAT "%016" PRIx64 ".archived"
#define TIERS_UNPACK       "unpack.tmp"
#define STUB_TEMPORARY     "stub.tmp"
#define TIERS_TRIES        8u /* while files come and go */

/* The epochs of listed segments that stand for records without a stub, and for those whose local
 * pack is damaged or missing. */
#define TIERS_AWAY_EPOCH UINT64_MAX
#define TIERS_LOST_EPOCH (UINT64_MAX - 1)

struct tiers {
    struct disk_ops ops;
    const struct disk_ops *below;
    bool beside, waits, lists_indexes;
    enum tiers_reach reach;
    struct pack_cache own, *cache;
    struct pack_name *name; /* of the packs and stubs that were seen last, sorted */
    size_t names;
    bool knows_packs;                  /* no local pack is missing among them */
    const struct segment_list *of_log; /* of the log that is open on this disk, or NULL */
    uint64_t archived_first;           /* that was seen or set last */
    struct packed **open;              /* by handle; NULL: free */
    size_t open_room, opened;
};

/* Lists the files without opening any: list->at has only the segments with a file of their own. */
int tiers_read_names(struct segment_list *list, struct disk *d);
/* The same with only the local packs. The owner knows them without reading the directory. */
int tiers_local_packs(struct segment_list *list, struct disk *d);
/* A brief list for a caller that opens only the listed segments. Unless the disk reaches the
 * archive, the names of the stubs may be left out. */
int tiers_list_reached(struct segment_list *list, struct disk *d);
/* The next segment that is opened is first looked for in this pack. */
int tiers_expect(struct disk *d, const struct pack_name *name, size_t n);
struct packed *tiers_packed(struct disk *d, int file);
/* Opens the segment in a local pack, or in a stub, whatever else has it. */
int tiers_open_in(struct packed **ret, struct disk *d, const struct segment *s, bool stub);
/* Opens the stub that has this record, as a file whose segment is *ret. */
int tiers_open_stub(struct disk *d, uint64_t index, struct segment *ret);
/* The same for a repair, which also takes a pack of the bucket that has no stub here. */
int tiers_open_copy(struct disk *d, uint64_t index, struct segment *ret);
/* The last local pack with one of these records that is too damaged to be listed, or NULL. */
const struct pack_name *tiers_unlisted_pack(const struct segment_list *list, uint64_t first,
                                            uint64_t last);
/* The record with which the local files of a log with packs have to begin, or UINT64_MAX if that is
 * not known. Call it after the directory was read: a base is written before anything is removed. */
uint64_t tiers_first_local(struct disk *d);
/* The key in the pack that has the segment. */
int tiers_hash_key(struct disk *d, const struct segment *s, uint8_t ret[HASH_KEY_BYTES]);
/* A section of the segment in its stub, which the caller frees. -ENODATA: there is none. */
int tiers_archived_section(struct disk *d, const struct segment *s, const char *name, void **ret,
                           size_t *ret_bytes);

enum disk_caching {
    DISK_DIRECT,   /* past the page cache */
    DISK_CACHED,   /* only the requested pages enter the page cache */
    DISK_STREAMED, /* the kernel also reads ahead */
};

/* Lets the reads of a plain file go through the page cache, or past it again. Only the real disk
 * has one. */
void disk_real_cache(struct disk *d, int file, enum disk_caching caching);
/* Takes back tiers_set_first(). A higher record than before changes nothing. */
int tiers_lower_first(struct disk *d, uint64_t first);

#endif
