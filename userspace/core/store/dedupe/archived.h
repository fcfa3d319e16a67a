/*
 * archived.h - finds an event by its key in the records before the oldest run. Those are archived
 * or packed, unless a repair or a truncation has made a plain segment of them again.
 *
 * It asks the filters (fingerprints.h) of the segments that have events of that time. After a hit,
 * it reads the keys of the segment's events of that time, so the answer is exact. They come from
 * the columns of a local stripe (search.h), and otherwise from frames. If many segments cover the
 * time, one joint filter (joint.h) answers for them.
 *
 * A question reaches only committed records. Their files may change at any time, but the owner
 * opens a new search if a failover cuts such records.
 *
 * Thread:  one owner, which may wait for the disk.
 * Memory:  timeline.h, joint.h, search.h, store/unpacked.h, and 50 KB for known damage.
 * Errors:  none is final, and none means that the event is absent. -EREMOTEIO and -ENOKEY have
 *          their sentence in tiers_error().
 */
#ifndef SLUICE_STORE_DEDUPE_ARCHIVED_H
#define SLUICE_STORE_DEDUPE_ARCHIVED_H

#include "store/dedupe/dedupe.h"

struct archived;
struct tiers_hole;

/* dir: the log's. waits: a search waits for the bucket. Otherwise it begins the download, and
 * returns -EINPROGRESS. */
int archived_open(struct archived **ret, const char *dir, const uint8_t hash_key[HASH_KEY_BYTES],
                  bool waits);
/* Lets a search without `waits` make a joint filter of up to so many bytes, in whole pages. */
void archived_allow(struct archived *a, uint64_t bytes_max);
/* Its size now. The call that has made it larger has not touched it yet. */
uint64_t archived_joint_bytes(const struct archived *a);
/* Frees what only speeds up the next questions. Safe on NULL. */
void archived_rest(struct archived *a);
void archived_close(struct archived *a); /* safe on NULL */

/* Returns 1 and an event of the newest segment that has one, 0, or a negative errno. Without
 * `waits`, as dedupe_config.find_archived. */
int archived_find(struct archived *a, const struct dedupe_question *q, struct entry *ret);
/* The same for the event with the earliest timestamp. It needs `waits`. */
int archived_find_earliest(struct archived *a, struct dedupe_question q, struct entry *ret);

/* After a search with `waits` that has found nothing: a hole (tiers.h) whose filter may have the
 * key, or NULL. It is this thread's, and the call forgets it. So a caller who cannot know whether a
 * search will take place also calls this beforehand. */
const struct tiers_hole *archived_take_hole(void);

/* No event up to the last question's index is later than this. UINT64_MAX: that is not known. */
uint64_t archived_latest_ns(const struct archived *a);

#endif
