/*
 * opened.h - the totals of a segment's index or summary, as a query sees them, and the work that
 * adds them up.
 *
 * Thread:  that of the run.
 */
#ifndef SLUICE_QUERY_ENGINE_OPENED_H
#define SLUICE_QUERY_ENGINE_OPENED_H

#include <string.h>

#include "query/engine/run.h"

struct opened {
    struct part *part;
    struct part_index of;
    struct index *index; /* of.index */
    struct index_kind *kind;
    bool *is_wanted;  /* for each kind; NULL: all are */
    bool has_expired; /* some events of a wanted kind have, and others not */
    /* The withdrawals that may hide some events of a wanted kind, and leave others. */
    const struct withdrawal **dividing;
    uint32_t dividing_n, dividing_room;
};

/* -ETIME: the query is late. -ENODATA: a packed segment has no summary. */
int opened_init(struct opened *o, struct run *r, struct part *part);
/* Its last step, once there is an index. */
int opened_judge(struct opened *o, struct run *r);
void opened_fini(struct opened *o);

static inline int opened_error(const struct opened *o, struct run *r, int e)
{
    return run_index_error(r, o->part, e);
}

static inline bool opened_wants(const struct opened *o, uint32_t kind)
{
    return o->is_wanted == NULL || o->is_wanted[kind];
}

static inline bool opened_wants_any(const struct opened *o)
{
    return o->is_wanted == NULL || memchr(o->is_wanted, 1, o->index->header.kinds) != NULL;
}

/* May the index's totals by minute be used, as far as pattern, expiry and last index go? If a
 * withdrawal divides the part, the caller must also correct the totals: see opened_key(). */
static inline bool opened_is_whole(const struct opened *o, const struct query *q)
{
    return !query_reads_events(q) && !o->has_expired && o->part->next - 1 <= q->last;
}

/* The whole minutes of a range in a part. A bound beyond the part's events is 0 or UINT64_MAX, so
 * that queries for different ranges can share a correction. Empty if from_ns >= to_ns. */
struct whole_minutes {
    uint64_t from_ns, to_ns;
};

struct whole_minutes whole_minutes_in(const struct part *part, uint64_t from_ns, uint64_t to_ns);

/* Totals include withdrawn events. The first query scans the part for a correction, and caches it
 * under this key, which has every input. opened_is_whole() must hold. */
struct unpacked_key opened_key(const struct opened *o, const struct query *q,
                               struct whole_minutes minutes, enum unpacked_kind kind,
                               uint32_t number);

/* Goes through a row's counts of the wanted kinds, in the minutes that meet a range. */
struct opened_counts {
    struct index_count at;
    int error; /* after the last one */
    const struct opened *of;
    uint64_t first_minute, last_minute;
    struct index_list list;
};

void opened_counts_open(struct opened_counts *c, const struct opened *o, uint32_t row,
                        uint64_t from_ns, uint64_t to_ns);
bool opened_counts_next(struct opened_counts *c);

/* Work that adds up events: counts, bars, or a survey. */
struct aggregate {
    /* Adds the totals of [from_ns, to_ns). With totals_suffice(), those are whole minutes, and
     * opened_is_whole() holds. */
    int (*add)(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns);
    /* Says whether those totals answer the query. NULL: add() can bear totals that have more. */
    int (*totals_suffice)(void *arg, const struct opened *o, bool *ret);
    void *arg;
    /* Adds the other events. NULL: a segment without a summary gets one in memory. */
    int (*add_stripes)(void *arg, const struct part_list *stripes, uint64_t from_ns,
                       uint64_t to_ns);
};

/* Adds up all parts, in the order of the log. */
int run_aggregate(struct run *r, const struct aggregate *a);
/* The same for one part of r->list. */
int run_aggregate_part(struct run *r, const struct aggregate *a, struct part *part);
/* Gives add_stripes() a range of a segment, unless its totals show that it has no wanted events. */
int run_scan_range(struct run *r, const struct aggregate *a, struct part *part, uint64_t from_ns,
                   uint64_t to_ns);

#endif
