/*
 * recall.h - tells a reader when events that it has read are withdrawn
 * (docs/design/withdraw.md#telling-consumers).
 *
 * recall_run() takes the place of follower_run(). The follower stops at each entry that adds a
 * withdrawal. A second follower then searches the withdrawal's records for events that the reader
 * has read, and the first one passes the entry together with the last notice.
 *
 * Thread:  the follower's.
 * Memory:  13 KiB, which the caller zeroes; a second follower during a search.
 */
#ifndef SLUICE_QUERY_FOLLOW_RECALL_H
#define SLUICE_QUERY_FOLLOW_RECALL_H

#include "query/follow/follower.h"

#define RECALL_SHARES_MAX 64u

/* What a reader had of one share before its follower started. */
struct recall_past {
    bool is_assigned;          /* the reader reads this share */
    bool may_have_more;        /* an earlier reader may have results of events after `start` */
    struct ingestion_id began; /* it has read no event up to here */
    struct ingestion_id start; /* it has the events between `began` and this position */
    uint64_t began_entry;      /* it began when the log already had this entry; 0: not known */
};

/* The follower has given a withdrawal's events only up to `at`, where it learnt of it. */
struct recall_mark {
    uint32_t number;
    struct ingestion_id at;
};

struct recall {
    /* The reader sets these. With one share, receiver.selects() decides which events it wants. */
    bool lists_spans; /* otherwise, a withdrawal has one notice, without spans */
    bool is_member;   /* its events are divided into `shares` by symbol, without selects() */
    uint32_t shares;
    struct recall_past past[RECALL_SHARES_MAX];

    /* The result of the last run. A run that has a notice gives no events. */
    bool has_notice;
    sluice_v1_Withdrawn notice;

    const struct withdrawn *list; /* that the marks are complete for */
    struct recall_mark *mark;
    uint32_t marks, marks_room;

    struct follower *search; /* NULL: none is running */
    const struct withdrawal *withdrawal;
    uint64_t entry;               /* that has added it */
    struct ingestion_id given_to; /* the follower has given its events up to here */
    bool is_span_open;            /* no visible event follows the notice's last span so far */
};

/* Forgets what the follower has given, and frees the memory. The members that the reader sets stay,
 * so it also serves before the follower starts elsewhere. */
void recall_fini(struct recall *r);

/* As follower_run(). */
enum follow_code recall_run(struct recall *r, struct follower *f, const struct record_source *log,
                            const struct receiver *to, unsigned records_max,
                            struct follow_fault *ret_fault);

#endif
