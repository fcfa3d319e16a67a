/*
 * bucket_kind.h - what each kind of store provides to bucket.c. The functions are those of
 * bucket.h.
 */
#ifndef SLUICE_ARCHIVE_BUCKET_BUCKET_KIND_H
#define SLUICE_ARCHIVE_BUCKET_BUCKET_KIND_H

#include "archive/bucket/bucket.h"
#include "base/text_fault.h"

#define BUCKET_PROBE_NAME "probe"
#define BUCKET_PROBE_TEXT "Sluice tests the store with this object.\n"
#define BUCKET_PROBE_OBJECT                                                                        \
    {                                                                                              \
        .name = BUCKET_PROBE_NAME, .bytes = sizeof BUCKET_PROBE_TEXT - 1                           \
    }

#define BUCKET_FAIL(call, code, ...) text_fail((call)->why, BUCKET_WHY_BYTES, code, __VA_ARGS__)

struct bucket {
    const struct bucket_kind *kind;
    struct config_bucket config;
    _Atomic enum bucket_gate gate;
    struct s3 *s3; /* of that kind */
};

struct bucket_kind {
    int (*open)(struct bucket *b, struct bucket_call *c);
    void (*close)(struct bucket *b); /* may be NULL */
    /* Leaves an object with the name BUCKET_PROBE_NAME. */
    int (*probe)(struct bucket *b, struct bucket_call *c, struct bucket_features *ret);
    int (*write)(struct bucket *b, struct bucket_call *c, struct bucket_object *o, const void *data,
                 bool replaces);
    typeof(bucket_stat) *stat;
    typeof(bucket_read) *read;
    typeof(bucket_list) *list;
    typeof(bucket_remove) *remove;
    typeof(bucket_thaw) *thaw;                   /* may be NULL */
    typeof(bucket_set_lifecycle) *set_lifecycle; /* may be NULL */
};

extern const struct bucket_kind bucket_s3, bucket_directory;

#endif
