/*
 * plan.h - decides a node's next step for the archive, from the catalog and the state of its log.
 *
 *   1. The leader uploads the segments that no failover can cut.
 *   2. Another node reads the pack back, compares it with its own log, and writes the catalog's
 *      entry. A cluster of one node does that itself.
 *   3. The leader records in the log how far the verified packs reach without a gap.
 *   4. Each node writes stubs for the recorded packs, and then frees their records when it likes.
 *      A pack may have been damaged since step 2, so the node first reads it again.
 *
 * No step depends on memory, so a node may crash after any of them. Two leaders may both upload:
 * their packs have different names and the same records. A good pack that can be recorded is only
 * removed by retention, and so is one whose records a failover has cut.
 *
 * Thread:  any; there is no I/O, no clock and no state.
 */
#ifndef SLUICE_ARCHIVE_PLAN_H
#define SLUICE_ARCHIVE_PLAN_H

#include "archive/catalog.h"

struct archive_facts {
    const struct catalog *catalog;
    uint64_t first, base, settled, archived; /* as in struct cluster_tiers */
    uint64_t first_kept;                     /* the same */
    uint64_t lost;                           /* the same */
    uint64_t kept;                           /* it is applied here, and all regions have it */
    uint64_t head_first;                     /* the log's first record, by the bucket's head */
    uint64_t freed;                          /* the last ARCHIVE_FREE of this run */
    uint64_t awaited;                        /* somebody waits for this record; 0: none */
    uint64_t local_bytes;                    /* of segments and packs */
    bool leads;
    bool is_moving;              /* it has stubs of another bucket, after a restore or a move */
    bool runs_short, lacks_room; /* the disk is getting full; it is full */
    uint16_t node;
    const uint16_t *member; /* their ids, this node's among them */
    unsigned members;
    uint64_t now_s, now_ns; /* Unix and monotonic */
    bool retries;           /* the plan's own: steps that have failed before count, too */
    uint64_t whole;         /* the plan's own: final packs reach this record without a gap */
    uint64_t heal_ns;       /* no gap is filled before then */
    uint64_t heal_from;     /* but the gaps from this record on are, the oldest first; 0: none */

    /* The configuration. */
    uint64_t pack_bytes, local_bytes_max; /* the latter may be 0: no limit */
    uint32_t local_days, delay_s_max;
};

enum archive_step {
    ARCHIVE_REST,
    ARCHIVE_UPLOAD,     /* whole segments of first..last, up to pack_bytes */
    ARCHIVE_VERIFY,     /* object */
    ARCHIVE_RECORD,     /* object, and so everything up to last */
    ARCHIVE_STUB,       /* object */
    ARCHIVE_CHECK,      /* object, which was verified earlier; sets checked_ns and good_bytes */
    ARCHIVE_FREE,       /* up to last */
    ARCHIVE_REMOVE,     /* object: marks it, and removes it after the delay */
    ARCHIVE_BRING_BACK, /* object, which is marked although the log needs it */
};

struct archive_action {
    enum archive_step step;
    struct catalog_object *object;
    uint64_t first, last;
    /* ARCHIVE_UPLOAD. With IF_DUE, the pack is recent unless archive_plan_is_due(). */
    enum { UPLOAD_RECENT, UPLOAD_IF_DUE, UPLOAD_FINAL } kind;
    uint16_t copy;
    bool heals;  /* it fills a gap among the recorded packs */
    bool passes; /* and that is one from heal_from on */
};

struct archive_action archive_plan(const struct archive_facts *f);
/* Are records of this size, the oldest from about that time, to become a pack that stays? */
bool archive_plan_is_due(const struct archive_facts *f, uint64_t bytes, uint64_t events,
                         uint64_t time_s);

/* Is it replaced, or has retention passed it for good? */
bool archive_plan_is_needless(const struct archive_facts *f, const struct catalog_object *o);
/* Is it recent, damaged or missing, and do recorded packs have all its records? */
bool archive_plan_is_replaced(const struct archive_facts *f, const struct catalog_object *o);

/* How much of the log the bucket has. */
struct archive_coverage {
    const struct catalog_object *newest; /* verified, with nothing missing since `archived` */
    uint64_t gap_first, gap_last; /* the newest recorded range without a good pack; 0: none */
};

struct archive_coverage archive_plan_coverage(const struct archive_facts *f);

#endif
