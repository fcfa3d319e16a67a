/*
 * pack_cache.h - keeps what is costly to get from a pack again: the list of its segments, its
 * checked directory, unpacked frames, and the loaded stripes from which more frames can be made.
 *
 * The readers of a process share one cache. The log's owner and the threads that look for damage
 * each have their own, so the cluster thread never waits for a lock that a reader holds, and the
 * scrub sees what is on the disk.
 *
 * Thread:  any. No lock is held during I/O.
 * Memory:  40 bytes for each segment of a local pack, and directories, frames and stripes within
 *          the limits.
 */
#ifndef SLUICE_CLUSTER_DISK_PACK_CACHE_H
#define SLUICE_CLUSTER_DISK_PACK_CACHE_H

#include <pthread.h>

#include "cluster/disk/pack_file.h"
#include "cluster/log/segment.h"
#include "cluster/pack/pack.h"

struct cached_pack {
    struct cached_pack *next;
    uint64_t id;
    unsigned users;
    struct pack *pack;
};

struct cached_frame {
    struct cached_frame *next;
    uint64_t id;
    uint32_t number;
    const struct pack_record *record; /* NULL: it holds no frame */
    struct unpacker *unpacker;
};

struct cached_list {
    struct pack_name name;
    struct segment *at;
    size_t n;
};

struct pack_cache {
    pthread_mutex_t lock;
    unsigned packs_max, frames_max; /* that are kept while nobody uses them */
    size_t stripe_bytes_max;        /* the same; the stripe that was used last is always kept */
    struct cached_pack *packs;      /* the one that was used last comes first */
    struct cached_frame *frames;
    struct cached_list *list; /* in the order of pack_name_compare() */
    size_t lists, lists_room;
};

/* Frees all that nobody uses; with `lists` unset, only the frames. */
void pack_cache_clear(struct pack_cache *c, bool lists);

/* Opens the pack unless it is there. Each success needs a pack_cache_put(). */
int pack_cache_get(struct pack_cache *c, uint64_t id, const struct byte_source *from,
                   struct keyring *ring, const struct pack **ret, char error[PACK_ERROR_BYTES]);
void pack_cache_put(struct pack_cache *c, const struct pack *p);

/* Closes those that nobody uses. */
void pack_cache_close_packs(struct pack_cache *c);

/* Takes this frame out of the cache, or else one that holds none. The unpacker of that one gets the
 * frame's stripe if the cache has it. NULL: there is no memory. */
struct cached_frame *pack_cache_take_frame(struct pack_cache *c, uint64_t id, const struct pack *p,
                                           const struct pack_frame *frame);
void pack_cache_give_frame(struct pack_cache *c, struct cached_frame *f);

/* Appends the segments of the named pack to `to`. Returns 0, -ENOENT if they are not known, or
 * -ENOMEM. */
int pack_cache_list(struct pack_cache *c, const struct pack_name *name, struct segment_list *to);
/* The same from the open pack. */
int pack_list_segments(struct segment_list *to, const struct pack_name *name, const struct pack *p);
/* Only for local packs, because there is no limit to the stubs. Without memory, it does nothing. */
void pack_cache_add_list(struct pack_cache *c, const struct pack_name *name,
                         const struct segment *at, size_t n);
/* Forgets the lists of all other packs than these, which are sorted. */
void pack_cache_keep_lists(struct pack_cache *c, const struct pack_name *name, size_t n);

#endif
