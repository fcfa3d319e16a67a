/*
 * digests.h - what a node has written into each day's file of the audit trail. With it, an edit is
 * noticed without reading the log, and also after retention has removed that day's records.
 *
 *   DATA/trail/digests   "1\n", and a line "DAY INDEX BYTES SUM\n" for each day
 *
 * SUM begins as zeros, and becomes SHA-256(SUM, line) with each line. A day that release 0.3 has
 * written may have no digest, or more lines than its digest covers.
 *
 * Thread:  one at a time.
 * Errors:  a negative errno.
 */
#ifndef SLUICE_AUDIT_TRAIL_DIGESTS_H
#define SLUICE_AUDIT_TRAIL_DIGESTS_H

#include "base/output/byte_range.h"
#include "base/hash.h"

struct day_digest {
    uint64_t day;
    uint64_t index; /* it covers the day's lines of all records up to this one */
    uint64_t bytes;
    uint8_t sum[SHA256_BYTES];
};

/* It begins as zeros. The owner frees `at`. */
struct day_digests {
    struct day_digest *at;
    size_t n, room;
};

/* Returns false, and leaves it empty, if the text is no such file. The text is terminated. */
bool digests_parse(struct day_digests *all, const char *text);
/* The same for the file in the trail's directory. */
bool digests_load(struct day_digests *all, int dir);
[[nodiscard]] int digests_save(const struct day_digests *all, int dir, bool durably);

/* NULL: the day has none. */
struct day_digest *digests_find(const struct day_digests *all, uint64_t day);
/* Gives the day the digest of an empty file. NULL: there is no memory. */
struct day_digest *digests_reset(struct day_digests *all, uint64_t day);
void digests_remove(struct day_digests *all, uint64_t day);

/* Adds whole lines. */
void digests_extend(struct day_digest *d, const void *text, size_t bytes);
/* Does the text begin with the lines that the digest covers? */
bool digests_fit(const struct day_digest *d, const struct buffer *text);

#endif
