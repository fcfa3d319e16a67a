/*
 * bucket.h - objects by name, in a store that speaks the protocol of S3 (s3://BUCKET/PREFIX) or in
 * a directory (file:///PATH, or a path alone).
 *
 * A request that fails for a passing reason is repeated with backoff. A call therefore takes up to
 * BUCKET_ATTEMPTS times the ten seconds for which a store may be silent; `stop` ends it at once.
 *
 * Thread:  any that may wait. Threads share a bucket, and each call has a connection of its own.
 * Errors:  a negative errno, and a sentence without a full stop in the call's `why`:
 *            -ENOENT     there is no such object or version
 *            -EEXIST     the object exists already
 *            -EILSEQ     the object is shorter than what was asked for
 *            -ENOMEDIUM  the object has to be thawed first
 *            -EACCES     the store refuses: credentials, permissions, a lock, or the clock
 *            -ENOTSUP    the store lacks a feature, or does not understand the request
 *            -EROFS      a change was not sent, because the bucket is fenced
 *            -EAGAIN     the same, while that is undecided
 *            -ECANCELED  `stop` was set
 *            others      the store is away, or answers nonsense
 */
#ifndef SLUICE_ARCHIVE_BUCKET_BUCKET_H
#define SLUICE_ARCHIVE_BUCKET_BUCKET_H

#include <stddef.h>

#include "config/config_bucket.h"

#define BUCKET_NAME_BYTES    160u
#define BUCKET_VERSION_BYTES 1025u /* S3 allows 1,024 */
#define BUCKET_WHY_BYTES     512u
#define BUCKET_ATTEMPTS      5u

struct bucket;

struct bucket_call {
    const _Atomic bool *stop; /* may be NULL */
    unsigned attempts;        /* 0: BUCKET_ATTEMPTS */
    char why[BUCKET_WHY_BYTES];
    bool has_no_node; /* the caller runs without a node, so `why` advises nothing that needs one */
    bool skips_gate;  /* for archive/runs.h, whose objects are no part of any history */
};

/* BUCKET_LOST comes from the catalog, and from no store. */
enum bucket_thaw { BUCKET_READABLE, BUCKET_FROZEN, BUCKET_THAWING, BUCKET_LOST };

struct bucket_object {
    char name[BUCKET_NAME_BYTES];       /* after the prefix */
    char version[BUCKET_VERSION_BYTES]; /* "": the newest, or the store has no versions */
    uint64_t bytes;
    char storage_class[32]; /* "": the usual one */
    enum bucket_thaw thaw;  /* only bucket_stat() knows it */
    bool has_kms_key;       /* the same */
    bool is_locked;         /* a write asks for the configured Object Lock */
    bool is_delete_marker;  /* only in a list of versions */
};

struct bucket_features {
    bool versions, encryption, lock;
    bool kms_key;           /* it encrypts new objects with one */
    bool overrides_kms_key; /* the configuration asks for another key than the bucket's own */
};

/* Checks and copies the configuration, but asks the store nothing. */
int bucket_open(struct bucket **ret, const struct config_bucket *config,
                char why[BUCKET_WHY_BYTES]);
void bucket_close(struct bucket *b); /* safe on NULL */
/* With the endpoint and the region that the environment has given, and an absolute path. */
const struct config_bucket *bucket_config(const struct bucket *b);
const char *bucket_url(const struct bucket *b);

/* The archiver closes the gate of a node's bucket while that may have another history of the
 * cluster (archiver/fence.c). All calls that change it fail then, so writers need not ask. */
enum bucket_gate { BUCKET_OPEN, BUCKET_UNDECIDED, BUCKET_FENCED };
void bucket_set_gate(struct bucket *b, enum bucket_gate gate);
enum bucket_gate bucket_gate(const struct bucket *b);
bool bucket_is_fenced(const struct bucket *b);

/* Due before the first write. Finds the store's features with a small object, and refuses a store
 * that ignores conditional writes. Nodes that probe at the same time do not disturb each other. */
int bucket_probe(struct bucket *b, struct bucket_call *c, struct bucket_features *ret);

/* Writes o->bytes bytes as o->name, unless it exists. Sets o->version. */
[[nodiscard]] int bucket_create(struct bucket *b, struct bucket_call *c, struct bucket_object *o,
                                const void *data);
/* The same, whether it exists or not. A reader gets the old object or the new one, whole. */
[[nodiscard]] int bucket_replace(struct bucket *b, struct bucket_call *c, struct bucket_object *o,
                                 const void *data);

/* Fills in the rest of o from its name, and its version if it has one. */
int bucket_stat(struct bucket *b, struct bucket_call *c, struct bucket_object *o);
/* Reads exactly these bytes of o's version. */
int bucket_read(struct bucket *b, struct bucket_call *c, const struct bucket_object *o, void *buf,
                size_t bytes, uint64_t offset);

/* A result other than 0 ends the list, and is returned. */
typedef int (*bucket_list_fn)(void *arg, const struct bucket_object *o);
struct bucket_listing {
    const char *prefix; /* of the names: a folder ("packs/"), and perhaps more */
    const char *after;  /* only names that are greater; may be NULL */
    bool versions;      /* a name comes once for each of its versions */
    bucket_list_fn each;
    void *arg;
};
/* In the order of the names. */
int bucket_list(struct bucket *b, struct bucket_call *c, const struct bucket_listing *l);

/* Removes this version for good. An object that is missing is no error. */
[[nodiscard]] int bucket_remove(struct bucket *b, struct bucket_call *c,
                                const struct bucket_object *o);
/* Asks the store to make a frozen object readable for some days. That takes it minutes or hours. */
int bucket_thaw(struct bucket *b, struct bucket_call *c, const struct bucket_object *o,
                unsigned days);
/* Tells the store to move a folder's objects to the configured storage classes as they age. The
 * bucket's other lifecycle rules stay, and nothing is written if it has ours. */
int bucket_set_lifecycle(struct bucket *b, struct bucket_call *c, const char *folder);

#endif
