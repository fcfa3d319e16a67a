/*
 * parts_private.h - the state of the parts, for the files parts*.c. All functions here are
 * called with the lock.
 */
#ifndef SLUICE_STORE_QUERY_PARTS_PRIVATE_H
#define SLUICE_STORE_QUERY_PARTS_PRIVATE_H

#include "query/engine/parts.h"
#include "query/index/build.h"
#include "query/index/stripes.h"

/* The decoded events of the open end, from the record `first` up to the walk's place. */
struct gathered {
    uint64_t first;    /* 0: there are none, and the build is only kept for its memory */
    uint64_t unlisted; /* the first record that is in no run */
    struct index_build *build;
};

struct parts {
    int dir;
    bool owner;
    pthread_mutex_t lock;
    struct part **at;
    size_t n, room;
    _Atomic bool stale;                /* the directory has to be read again */
    _Atomic uint64_t first;            /* parts wholly below that record are not there */
    _Atomic uint64_t history;          /* of the log that they are of */
    struct sealed_segment before_tail; /* first 0: none */
    struct sealed_walk tail;           /* file -1: not open */
    struct risk *risk;     /* the state of the risk score at tail's place; NULL: not known */
    uint64_t origin_max;   /* the latest origin (risk.h) of scores that were computed here */
    uint64_t origin_tried; /* the origin of indexes for whose sake those scores were dropped last */
    bool torn;
    struct gathered gathered;
    struct index_filling filling; /* at tail's place */
    _Atomic unsigned waiting;     /* queries, for the lock; they go before parts_keep_up() */
    _Atomic uint64_t watched_ns;  /* parts_watched_ns() */
    uint64_t sealed_max;          /* of parts_only_sealed(); 0: it was not called */
    bool ends_early;              /* of parts_only_indexed() */
    struct parts *lender;         /* of parts_borrow(), or NULL */
    struct parts_memo memo[PARTS_MEMOS];
};

static inline bool part_is_of(const struct part *part, const struct sealed_segment *s)
{
    return part->segment.epoch == s->epoch && part->segment.first == s->first;
}

/* Makes a part of the records that x has. memory: the part owns x, also on failure. Otherwise x is
 * only read. */
int parts_push_index(struct parts *p, const struct sealed_segment *s, struct index *x, bool memory);
void parts_note_origin(struct parts *p, uint64_t origin);

struct index_maker;

/* As index_make(), or BUDGET_SHORT if the memory budget has no room for it now. */
int parts_make_index(struct parts *p, const struct sealed_segment *s, struct index_maker *m,
                     struct index **ret);
/* Repeats bring_up() while it lacks memory for the records up to `last`, as long as the thread's
 * reservation may wait. It releases the lock between two attempts. */
int parts_within_budget(struct parts *p, uint64_t last, int (*bring_up)(struct parts *, uint64_t));

/* Gathers the records of the open end up to `last`. A failure closes the open end. */
int parts_tail_read(struct parts *p, uint64_t last, const _Atomic bool *stop);
/* Makes the gathered records visible to queries. A failure closes the open end. */
int parts_tail_make_runs(struct parts *p);
/* If the list shows the open end as sealed, and it was gathered from its first record, makes its
 * last runs, offers the segment's index to the job `index`, and closes it. The runs serve queries
 * until the segment has an index file. */
void parts_tail_complete(struct parts *p, const struct sealed_list *list);
/* The open end will be read again from its beginning. */
void parts_tail_close(struct parts *p);
/* Frees the gathered records, which must all be in runs. */
void parts_tail_free(struct parts *p);

#endif
