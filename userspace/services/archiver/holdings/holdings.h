/*
 * holdings.h - the one list of what a bucket holds. A move, a restore, `sluice log keys`, `sluice
 * archive verify` and the drill go through it, so a new kind of object is one row in holdings.c.
 *
 * Thread:  any that may wait.
 * Memory:  one object, and the bucket's public keys.
 * Errors:  those of bucket.h, with the sentence in the call. -EILSEQ: the object is damaged.
 *          -ENOKEY: its key is missing or wrong.
 */
#ifndef SLUICE_ARCHIVER_HOLDINGS_HOLDINGS_H
#define SLUICE_ARCHIVER_HOLDINGS_HOLDINGS_H

#include <errno.h>

#include "archive/bucket/bucket.h"
#include "base/output/byte_range.h"
#include "base/crypto/cipher.h"

/* The last record of a restored log. Later objects are of another history. */
struct holding_point {
    uint64_t index, time_s;
};

struct holdings {
    struct bucket *bucket;
    struct keyring *ring; /* may be NULL */
    struct bucket_call *call;
    const struct holding_point *point; /* NULL: all objects count */
    struct note_keys *keys;            /* a check loads them; the owner frees them */
};

enum holding_form {
    HOLDING_CHAIN,   /* catalog.h lists it, pack_chain.h checks it, and the archiver moves it */
    HOLDING_OBJECTS, /* each is written once, and stands alone. The folder has no subfolders */
    HOLDING_DERIVED, /* its own job makes it from the log, at a place of its own setting */
};

struct holding {
    const char *name;  /* in JSON */
    const char *words; /* for people, in the plural */
    const char *folder;
    enum holding_form form;
    bool is_encrypted; /* as an encrypted_file.h with the object's name, if the nodes have keys */
    /* The next two may be NULL. `name` is the part after the folder. */
    bool (*is_within)(const char *name, const struct holding_point *p);
    int (*check)(struct holdings *h, const char *name, const struct buffer *plain);
};

/* In the order in which they are copied. The last one has no name. */
extern const struct holding holdings_all[];

#define HOLDINGS_EACH(k) for (const struct holding *k = holdings_all; k->name != NULL; k++)

/* The kind in whose folder this name lies, or NULL. */
const struct holding *holding_of(const char *name);

/* Gives up to `room` objects whose names follow `after`, which may be "". Returns their number. */
int holding_list(struct holdings *h, const struct holding *k, const char *after,
                 struct bucket_object *ret, int room);
/* Visits all of them. A result other than 0 ends that, and is returned. */
int holding_each(struct holdings *h, const struct holding *k, bucket_list_fn each, void *arg);
/* Has the bucket any of the form HOLDING_OBJECTS? Returns 1, 0 or an error. */
int holdings_has_objects(struct holdings *h);

/* These take an object of a list. */
int holding_check(struct holdings *h, const struct holding *k, const struct bucket_object *o);
/* The key's id is empty if the object is not encrypted. */
int holding_read_key(struct holdings *h, const struct bucket_object *o, struct cipher_key *ret);
/* Creates it in another bucket, with the newest key. One that is there already is no error. */
int holding_copy(struct holdings *h, const struct holding *k, const struct bucket_object *o,
                 struct bucket *to);

/* Is it that object's fault, so that the others can still be read? */
static inline bool holding_fails_alone(int e)
{
    return e == -EILSEQ || e == -ENOKEY || e == -ENOENT || e == -ENOMEDIUM;
}

#endif
