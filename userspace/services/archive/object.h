/*
 * object.h - opens a pack in the bucket, and checks it.
 *
 * Thread:  any that may wait; a reader has one owner, and must not move.
 * Memory:  the pack's directory, and OBJECT_WINDOW_BYTES.
 * Errors:  those of bucket.h and pack.h, with the sentence in the call. -EILSEQ means damage.
 */
#ifndef SLUICE_ARCHIVE_OBJECT_H
#define SLUICE_ARCHIVE_OBJECT_H

#include "archive/catalog.h"
#include "cluster/pack/pack.h"

#define OBJECT_WINDOW_BYTES (4u << 20) /* are fetched at once when reads follow each other */

struct object_reader {
    struct bucket *bucket;
    struct bucket_call *call;
    struct bucket_object object;
    struct byte_source source;
    struct pack *pack;
    const struct pack_visitor *visitor; /* for object_verify() of all bytes; may be NULL */

    char tail[BUCKET_NAME_BYTES]; /* the catalog's file that stands for its end; "": none does */
    uint8_t *window;
    uint64_t window_at, window_end, next; /* next: where the last read has ended */
    int error;                            /* of the bucket, in the last read */
};

/* Reads the directory, and compares it with the name. The directory and the sections of a frozen
 * pack come from the catalog, if it has them. object_close() is due in every case. */
int object_open(struct object_reader *r, struct bucket *b, struct bucket_call *call,
                struct keyring *ring, const struct catalog_object *o);
/* The same, but fetches the pack's last end_bytes with one request. `known` may be NULL; otherwise
 * it is the readable r->object of an earlier reader, and saves the requests to locate it. */
int object_open_with_end(struct object_reader *r, struct bucket *b, struct bucket_call *call,
                         struct keyring *ring, const struct catalog_object *o,
                         const struct bucket_object *known, uint64_t end_bytes);
/* For a reader with its bucket, call and object: opens that with a copy of its last bytes, and
 * takes that. */
int object_open_by_tail(struct object_reader *r, struct keyring *ring,
                        const struct catalog_object *o, void *tail, uint64_t bytes);
void object_close(struct object_reader *r);

/* The key that the pack needs. It is not opened for that. */
int object_read_key(struct bucket *b, struct bucket_call *call, const struct catalog_object *o,
                    struct cipher_key *ret);

/* Checks every byte if the pack has at most bytes_max, and otherwise random frames of about that
 * size. */
int object_verify(struct object_reader *r, uint64_t bytes_max);
#define OBJECT_ALL_SUMS (UINT64_MAX - 1) /* as bytes_max: pack_check_sums() */
/* The encoded checkpoint before its first record, for free(). -ENODATA: the pack has none. */
int object_read_base(struct object_reader *r, void **ret, size_t *ret_bytes);
/* Copies all that follows the last frame into the catalog. replaces: even if that has a copy. */
int object_keep_tail(struct object_reader *r, struct keyring *ring, const struct catalog_object *o,
                     bool replaces);
/* Checks every byte of that copy, and reads none of the pack. */
int object_check_tail(struct bucket *b, struct bucket_call *call, struct keyring *ring,
                      const struct catalog_object *o);
/* Says that the pack's end is damaged, and in which file. Returns -EILSEQ. */
int object_refuse_tail(struct object_reader *r);
/* Puts the whole pack into memory, so that the source no longer needs the bucket. */
int object_load(struct object_reader *r);
/* The same for its bytes from `offset` on, unless they are in memory already. */
int object_load_from(struct object_reader *r, uint64_t offset);

#endif
