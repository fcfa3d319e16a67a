/*
 * locator.h - the text in a stub that says where its pack is. It is a JSON object:
 *
 *   url, endpoint, region   of the bucket, so that any program finds it; no credentials
 *   object, version, bytes  of the pack
 *   fetchedUntil            Unix time until which the stub keeps the whole pack; 0: it does not
 *   lost                    true if an operator has accepted the pack's loss; else it is left out
 *
 * Thread:  any.
 */
#ifndef SLUICE_ARCHIVE_LOCATOR_H
#define SLUICE_ARCHIVE_LOCATOR_H

#include "archive/bucket/bucket.h"

struct locator {
    char url[CONFIG_BUCKET_TEXT_BYTES], endpoint[CONFIG_BUCKET_TEXT_BYTES];
    char region[CONFIG_BUCKET_WORD_BYTES];
    struct bucket_object object;
    uint64_t fetched_until_s;
};

/* Returns 0, or -ENAMETOOLONG with a sentence. */
[[nodiscard]] int locator_write(char *ret, size_t bytes, const struct bucket *b,
                                struct bucket_call *call, const struct bucket_object *o,
                                uint64_t fetched_until_s);
/* Returns 0 or -EINVAL. */
int locator_read(const char *text, struct locator *ret);

#endif
