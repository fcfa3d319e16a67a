/*
 * archive_rig.h - packs the segments of a log's directory as a node does, and moves packs to a
 * bucket in memory, which counts its downloads and can be slow or away. Any error ends the program.
 */
#ifndef SLUICE_TESTS_LIB_ARCHIVE_RIG_H
#define SLUICE_TESTS_LIB_ARCHIVE_RIG_H

#include "cluster/read/sealed.h"
#include "store/dedupe/entry.h"
#include "tests/lib/event_log.h"

#define ARCHIVE_RIG_AWAY "the rig's bucket is away"

extern struct archive_rig {
    bool is_away;
    bool is_slow;      /* readers that do not wait get -EINPROGRESS */
    bool is_bare;      /* new packs get no sections */
    bool uses_stripes; /* in new packs */
    bool is_garbled;   /* in a cache, until a reader refuses it */
    _Atomic uint64_t downloads;
    uint64_t offered; /* stripes that the writers of packs have got from index files */
    struct buffer *object;
    size_t objects, room;
} archive_rig;

/* Both empty the bucket and the cache of unpacked data. */
void archive_rig_begin(void);
void archive_rig_end(void);

/* Adds an event to the log with its true key, and returns its entry for the dedupe index. */
struct entry archive_rig_add(struct event_log *l, const uint8_t *event, size_t bytes);

/* Replaces the segments with the records first..last by one local pack, or by the stub of a pack in
 * the bucket. Archived segments have to be the log's oldest. Their index files stay. Returns the
 * bytes of the new file. */
uint64_t archive_rig_pack(const char *dir, uint64_t first, uint64_t last, enum sealed_tier to);

#endif
