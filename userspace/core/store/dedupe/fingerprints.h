/*
 * fingerprints.h - the filter of a packed segment's keys, in sections of its pack.
 *
 * The filter has as many buckets as the segment has events. A key's lo chooses the bucket, and 16
 * bits of its hi are stored there. That takes 18 bits an event, and one absent key in 65,536 is
 * reported as present. A Bloom filter of that size errs 40 times as often, and each error is a
 * download. The buckets are divided evenly into the sections "keys0", "keys1" and so on, so that a
 * look-up reads about 9 KiB:
 *
 *   | u64 keys | for each bucket a 1 for each key, then a 0; in u64 words | u16 for each key |
 *
 * Thread:  any that may wait for the disk. Nothing here waits for the bucket.
 * Memory:  store/unpacked.h; while a filter is made, 20 bytes for each event.
 */
#ifndef SLUICE_STORE_DEDUPE_FINGERPRINTS_H
#define SLUICE_STORE_DEDUPE_FINGERPRINTS_H

#include "cluster/read/sealed.h"
#include "cluster/pack/pack_writer.h"

/* Reads the segment, and adds its filter. */
[[nodiscard]] int fingerprints_write(struct pack_writer *w, int dir,
                                     const struct sealed_segment *s);

/* As dedupe_config.filtered_to. dir: the log's. A segment that cannot be opened has no filter. */
uint64_t fingerprints_reach(const char *dir, uint64_t after, uint64_t to);

/* Returns false only if the segment has no event with this key, so also true if the filter is
 * missing or cannot be read. events and digest are those of the segment's pack_range. */
bool fingerprints_may_have(int dir, const struct sealed_segment *s, uint64_t events,
                           const uint8_t digest[SHA256_BYTES], struct key128 key);

#endif
