/*
 * scores.h - the risk scores for all readers that follow a log in this process.
 *
 * A reader has no state of its own, because that may take 190 MB. It reads the scores of a sealed
 * segment from its index or its pack. Those of the later records are computed once, by the reader
 * that comes to them first, with a state that all readers share, and are kept until an index has
 * them. The state is freed with the last reader.
 *
 * Thread:  any; a lookup has one owner, and there is a lock inside.
 * Memory:  one state (query/index/risk/risk.h), and a byte for each event without an index; 64 KiB
 *          for each reader. While an index in the middle of the log is missing, its readers have a
 *          byte for each of its events, which they compute one after the other with a second state.
 * Errors:  from take(): -ENOENT: the record was removed; -EILSEQ: the log is damaged.
 */
#ifndef SLUICE_STORE_INDEX_SCORES_H
#define SLUICE_STORE_INDEX_SCORES_H

#include "query/index/risk/risk.h"

/* The most segments without an index that are read to find the next scores. */
#define SCORES_WITHOUT_MAX 4u

/* The log whose scores are looked up. */
struct scores_log {
    int dir;          /* open; it is borrowed for the call */
    uint64_t history; /* rises when the log is cut; the reader must open another lookup then */
    /* The last committed record. Later ones may be replaced, although an index has them. */
    uint64_t (*committed)(void *arg);
    void *arg;
};

struct risk_lookup {
    /* As risk_take(), but for records in any order. It may be asked again after an error. */
    int (*take)(struct risk_lookup *l, const struct log_record *record, const void *payload,
                uint8_t *scores);
    void (*close)(struct risk_lookup *l);
};

/* Leaves NULL, and is safe on that. */
static inline void risk_lookup_close(struct risk_lookup **l)
{
    if (*l != NULL)
        (*l)->close(*l);
    *l = NULL;
}

/* Opens a lookup for committed records. -EAGAIN: more than SCORES_WITHOUT_MAX segments in front
 * of `index` have no index yet. */
int scores_open(struct risk_lookup **ret, const struct scores_log *log, uint64_t index);
/* Opens another lookup that shares the state of this one, and so keeps it. NULL: no memory. */
struct risk_lookup *scores_hold(const struct risk_lookup *lookup);

#endif
