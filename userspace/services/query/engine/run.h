/*
 * run.h - one run of a query over the parts: its limits, its second tries, and the parts that it
 * needs. Only the files of query/ include it.
 */
#ifndef SLUICE_QUERY_ENGINE_RUN_H
#define SLUICE_QUERY_ENGINE_RUN_H

#include "query/engine/packs.h"
#include "query/engine/symbols.h"

/* One run of a query over the parts as they are now. */
struct run {
    struct parts *parts;
    const struct query *query;
    struct part_list list;
    struct scans *scans; /* the memory of scans_visit(), or NULL */
    struct query_result *result;
    bool has_moved;  /* a segment that it has met, into another file */
    bool aggregates; /* run_aggregate() is at work, which keeps to the query's symbols and times */
    struct part *rotten;   /* the part whose index is damaged */
    uint64_t first, stubs; /* of the list: its first record, and a checksum of its stubs */
};

int run_begin(struct run *r, struct parts *p, const struct query *q, struct query_result *result);
void run_end(struct run *r);
/* Is it worth another try after run_end()? Repairs the damaged index. If memory is short for that,
 * the run's error *e becomes BUDGET_SHORT. */
bool run_again(struct run *r, int *e);

/* Calls work() with a run of the query, and again as run_again() says. Adds its work to *result.
 * Returns as work(), and 1 if the query has ended late. */
int run_query(struct parts *p, const struct query *q, struct query_result *result,
              int (*work)(void *arg, struct run *r), void *arg);

/* The return value of a query. Ending late or full is no error, because its result says so. */
int run_result(const struct run *r, int e);

/* Counts events that were looked at, unless they are more than the query allows. Returns 0, 1 when
 * the query has to end, or -ECANCELED. */
int run_count_many(struct run *r, uint32_t events);
static inline int run_count(struct run *r) { return run_count_many(r, 1); }
/* Before a long step. -ETIME: the query is late. */
int run_look_at_clock(struct run *r);

/* Could the part have events that the query wants? */
bool run_wants(const struct run *r, const struct part *part);

/* Do the totals of this segment show that it has no event that the query sees? */
bool run_excludes(struct run *r, struct part *part);
/* Is this wanted part left out? See query.hole and query.skips. */
bool run_leaves_out(struct run *r, struct part *part);

/* As packs_list(). */
int run_list_segments(struct run *r, const struct part *part, uint64_t first, uint64_t last,
                      struct part_list *ret);
/* The segment with that record. parts_put_one() must follow. -ENOENT: there is none. */
int run_segment_at(struct run *r, uint64_t index, struct part **ret);
/* As part_index_open(), and it checks that the index is the part's. */
int run_open_index(struct run *r, struct part *part, struct part_index *ret);
/* As sealed_pack_open(), with the errors of packs.h. */
int run_open_pack(struct run *r, const struct part *part, struct sealed_pack *ret);
/* Remembers that the part's index is damaged if e says so. Returns e. */
int run_index_error(struct run *r, struct part *part, int e);
/* Before it may have to wait for the bucket. */
void run_tell_of_download(const struct run *r);

#endif
