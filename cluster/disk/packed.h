/*
 * packed.h - an open pack or stub, and one of its segments as the file that it once was.
 *
 * The bytes of that file are made from the frames when they are read. They equal the old ones, but
 * for each record's `durable` field, and the file always has its full length.
 *
 * Thread:  one owner, the disk's.
 * Errors:  -EILSEQ: damage. -EREMOTEIO and -EINPROGRESS: see struct tiers_access. Those of pack.h.
 *          All leave a sentence for tiers_error().
 */
#ifndef SLUICE_CLUSTER_DISK_PACKED_H
#define SLUICE_CLUSTER_DISK_PACKED_H

#include "cluster/disk/pack_cache.h"
#include "cluster/disk/tiers.h"
#include "cluster/pack/pack_writer.h"

struct packed {
    struct pack_file file;
    struct pack_cache *cache;
    const struct pack *pack;
    struct byte_source source;
    const struct pack_segment *segment; /* that is read; the caller sets it */
    bool waits;                         /* for the bucket */
    /* A frame that could not be read is not tried again for each of its blocks. */
    const struct pack_frame *failed;
    int failure;
    char fetch_error[PACK_ERROR_BYTES];
};

/* temporary: the file's name if it does not have its own yet, or NULL. */
int packed_open(struct packed **ret, struct disk *d, struct pack_cache *cache,
                const struct pack_name *name, const char *temporary);
/* Opens a pack of the bucket that has this record, as a stub that holds none of its bytes. Recent
 * packs never get a real stub. -ENOENT: the bucket has none. */
int packed_open_archived(struct packed **ret, struct disk *d, struct pack_cache *cache,
                         uint64_t index);
void packed_close(struct packed *p); /* safe on NULL */

/* Unpacks a frame, or takes it from the cache. pack_cache_give_frame() must follow. */
int packed_take_frame(struct packed *p, const struct pack_frame *f, struct cached_frame **ret);
/* These four are described in sealed.h, under struct sealed_stripe. */
int packed_check_hole(const struct packed *p, uint64_t index);
int packed_read_stripe(struct packed *p, const struct pack_stripe *g, void *buf, size_t bytes,
                       uint64_t offset);
void packed_announce(const struct packed *p, const struct pack_stripe *g, struct pack_span *span,
                     size_t n);
int packed_stripe_failed(struct packed *p, const struct pack_stripe *g, int e);
/* As packed_read_stripe(), for any thread. It fails unless the bytes are local or cached. */
int packed_read_cached(const struct packed *p, const struct pack_stripe *g, void *buf, size_t bytes,
                       uint64_t offset);

/* The segment's last record that belongs to the log. A cut may have ended a stub before the
 * segment's end, and the two functions below know nothing of the records after that. */
uint64_t packed_last(const struct packed *p);
/* With any alignment. Returns the bytes read, which are fewer only at the end of the file. */
int64_t packed_read(struct packed *p, void *buf, size_t bytes, uint64_t offset);
/* Where the record begins in the file. -ENOENT: the segment does not have it. */
int packed_find(struct packed *p, uint64_t index, uint64_t *ret_offset);

/* Reads and checks the directory and the sections past the caches, and with `frames` these, too,
 * which the file must hold. pace may be NULL. It gets the bytes
 * that were read, and ends the check with -ECANCELED if it returns false. */
int packed_verify(const struct packed *p, bool frames, bool (*pace)(void *arg, uint64_t bytes),
                  void *arg);
/* Copies a segment's frames. Bytes of a stub's pack that fail their check are not used again. */
int packed_copy(struct pack_writer *w, const struct packed *p, const struct pack_segment *s);

/* The argument of tiers_set_access(). */
const struct tiers_access *packed_access(void);
/* The memory of tiers_error(), with PACK_ERROR_BYTES. */
char *packed_error(void);

/* A hole that has any of these records, or NULL. Any thread. */
const struct tiers_hole *packed_hole_in(uint64_t first, uint64_t last);

#endif
