/*
 * query.h - finds events as they were sent, and counts them. Users' answers lie above this, in the
 * layer that says what stands (bars/standing.h).
 *
 * Events come from scans of stripes (scan.h), in the order of their times, and where these are
 * equal in the order of the log. In the order of the log, whole records are read.
 *
 * Thread:  any, several queries at a time over one struct parts.
 * Memory:  that of scans.h; QUERY_GROUPS_MAX groups or bars.
 * Limits:  a query ends at its deadline, or after it has looked at events_read_max events, and says
 *          so.
 * Errors:  -EILSEQ: damage; -EFBIG: see PARTS_WITHOUT_BYTES_MAX; -E2BIG: too many groups;
 *          -EDOM: a value is no name for a group;
 *          -EREMOTEIO and -ENOKEY: a pack cannot be read now, and tiers_error() says why.
 */
#ifndef SLUICE_STORE_QUERY_QUERY_H
#define SLUICE_STORE_QUERY_QUERY_H

#include "base/protobuf/event_vectors.h"
#include "net/watch_list.h"
#include "store/event_out.h"
#include "query/follow/position.h"
#include "query/engine/parts.h"
#include "store/expiry.h"

#define QUERY_NAMES_MAX  32u
#define QUERY_GROUPS_MAX 1000000u

struct query_place {
    uint64_t index; /* 0: none */
    uint32_t slot;
    uint64_t epoch; /* only of this source; 0: of any */
};

struct buffer;
struct cluster_gaps;
struct gaps_question;
struct overlaps;
struct run;

/* As gaps_count() of store/gaps/list.h. Without the function, no gaps are known. */
struct query_gaps {
    uint32_t (*count)(void *arg, const struct gaps_question *q);
    void *arg;
    int (*copy)(void *arg, struct cluster_gaps *ret); /* as gaps_copy(); may be NULL */
};

/* The work that a query has done so far, for another thread to read. */
struct query_progress {
    _Atomic uint64_t events, indexes;
};

struct query {
    /* An event has to fit one of each kind. An empty list fits all events. */
    struct query_name symbol[QUERY_NAMES_MAX], source[QUERY_NAMES_MAX];
    uint8_t type[QUERY_NAMES_MAX];
    unsigned symbols, sources, types;
    const struct watch_list *watch; /* has the symbols if there are more: see symbols.h */
    uint64_t from_ns, to_ns;        /* to_ns: not included; UINT64_MAX: no end */
    uint64_t last;                  /* highest index of the log that counts */
    uint64_t first;                 /* lowest one; counts skip only whole segments before it */
    uint64_t known_last; /* -ENOTUNIQ if later records change the latest events; 0: they may */
    uint64_t history;    /* of the log that has `last` */
    const struct expiry *expiry; /* events that have expired are not there; NULL: all are */
    /* Does the event match? 1, 0 or a negative errno. NULL: all do. */
    int (*match)(void *arg, const struct event_out *event);
    void *match_arg;
    const struct schema_field *group_field; /* for GROUP_FIELD: a scalar, outside of any list */
    /* Cancels and corrections of trades; this needs a type, and an order by time. */
    enum { AMENDMENTS_TOO, AMENDMENTS_NONE, AMENDMENTS_ONLY } amendments;
    uint64_t deadline_ns;            /* monotonic; 0: none */
    uint64_t events_read_max;        /* 0: no limit */
    const _Atomic bool *stop;        /* may be NULL; true ends it: -ECANCELED */
    struct query_progress *progress; /* may be NULL */
    /* Called before the query may have to wait for the bucket. May be NULL. */
    void (*on_cold)(void *arg);
    void *on_cold_arg;
    /* If not NULL, the query leaves out lost packs, and notes here the first one that it needed.
     * Otherwise it fails there. */
    const struct tiers_hole **hole;
    /* Is this packed segment left out, although its times are wanted? NULL: none is. */
    bool (*skips)(void *arg, struct run *r, struct part *part);
    void *skips_arg;
    struct query_gaps gaps;
    /* Only for bars/standing.h, which leaves out second copies of trades with it. Or NULL. */
    struct overlaps *overlaps;
    const struct buffer *times; /* only for market/times_table.h; or NULL */
};

/* Does a count have to look into each event? */
static inline bool query_reads_events(const struct query *q)
{
    return q->match != NULL || q->group_field != NULL;
}

static inline const struct withdrawn *query_withdrawn(const struct query *q)
{
    return q->expiry != NULL ? q->expiry->withdrawn : NULL;
}

/* False: of each index's kinds, the query sees all events that have its symbols and times. */
static inline bool query_may_hide_kinds(const struct query *q)
{
    return q->types > 0 || q->sources > 0 || withdrawn_count(query_withdrawn(q)) > 0 ||
           (q->expiry != NULL && (q->expiry->first > 0 || q->expiry->since_ns_max > 0));
}

/* A result that is kept for later queries is valid only for those with the same value. It changes
 * when the log is cut, and with the list of withdrawals. */
static inline uint64_t query_history(const struct query *q)
{
    return q->history + withdrawn_digest(query_withdrawn(q));
}

struct query_result {
    uint64_t events;      /* given, or counted */
    uint64_t events_read; /* that scans have selected, before any pattern */
    bool late, full;      /* ended by deadline_ns, by events_read_max; what was given is right */
    /* By query_answer(): the last event that was given, and whether its receiver ended there. */
    struct query_place last;
    bool cut;
    uint32_t gaps; /* for a book: those of producers since its snapshot */
    /* These two as in QueryEnd. */
    uint64_t doubtful_books;
    bool has_other_quotes;
    /* For bars: does a bound lie within one of them? And the range, which dates may have moved. */
    bool from_cuts_bar, to_cuts_bar;
    uint64_t bars_from_ns, bars_to_ns; /* bars_to_ns 0: the answer has no such range */
    uint32_t bar_warnings;             /* a bit for each enum bar_warning */
    bool has_unread_dates; /* daily bars before a date may be missing: see query/bars/dates.h */
    uint64_t withdrawn;    /* these two as in QueryEnd */
    uint32_t withdrawal;
    uint64_t uncovered; /* as in QueryEnd */
    /* In the order of the log: the wanted events that have expired, and the reason for an error. */
    uint64_t expired;
    struct follow_fault fault;
    bool has_misfits;     /* it has wanted a field that does not fit its schema */
    bool needs_lost_pack; /* query_answer() has failed at a pack whose loss was accepted */
};

/* Gives this event, without its risk score, to each(), which may be NULL. Returns 0 or the result
 * of each(), -ENOENT if the event is not in the log, or another negative errno. */
int query_find_event(struct parts *p, const struct query *q, struct query_place place,
                     int (*each)(void *arg, const struct event_out *event), void *arg);
/* Finds the epoch of that record, or of the last one if the log ends before it. Returns 0, -ENOENT
 * if the record was removed, or another negative errno. */
int query_epoch_at(struct parts *p, const struct query *q, uint64_t index, uint64_t *ret);

/* Gives events to each(), which returns 0 to continue, 1 to end, or a negative errno. limit 0: all.
 * after: begins behind this event. -ENOENT: there is no such event. */
int query_events(struct parts *p, const struct query *q, bool newest_first, uint64_t limit,
                 struct query_place after, int (*each)(void *arg, const struct event_out *event),
                 void *arg, struct query_result *ret);

struct scan;
struct scan_row;
struct scans;

/* The receiver of query_read(). Its first members are the arguments of query_events(). */
struct query_reader {
    bool newest_first;
    uint64_t limit;
    struct query_place after;
    int (*each)(void *arg, const struct event_out *event);
    void *arg;
    uint32_t fields; /* its events may lack the others (event_vectors.h) */
    /* May get events of a query for one type in place of each(), and returns the same. Or NULL. */
    int (*vectors)(void *arg, const struct event_vectors *events, struct query_place last);
    /* Makes the reader a stage in front of another one. It gets the rows of scans (scan.h) in
     * place of each(), also some that do not match, and it keeps to the limit by itself. */
    int (*rows)(void *arg, struct scan *s, const struct scan_row *row, uint32_t n);
    bool needs_unmatched; /* rows() gets every trade with an id, since a correction may match */
    /* Lets one slice of an answer continue the work of the one before. It may be NULL. *scans
     * begins as NULL, and needs a scans_close(). */
    struct scans **scans;
    uint64_t given;
};

void scans_close(struct scans *c); /* safe on NULL */

static inline int query_give(struct query_reader *to, const struct event_out *event)
{
    to->given++;
    return to->each(to->arg, event) ?: to->given == to->limit;
}

int query_read(struct parts *p, const struct query *q, struct query_reader *to,
               struct query_result *ret);

/* As query_events(), in the order of the log. */
int query_log_order(struct parts *p, const struct query *q, uint64_t limit,
                    struct query_place after, int (*each)(void *arg, const struct event_out *event),
                    void *arg, struct query_result *ret);

enum query_group { GROUP_NONE, GROUP_TYPE, GROUP_SYMBOL, GROUP_SOURCE, GROUP_MINUTE, GROUP_FIELD };

struct query_count {
    uint64_t minute;        /* since 1970 */
    uint8_t type;           /* with GROUP_FIELD: 1 if the events have no value there */
    struct query_name name; /* symbol, source, or the field's value as JSON has it */
    uint64_t events;
};

/* The groups are to be freed: minutes in order, others with the most events first. If the query has
 * ended late or full, there are none. */
int query_counts(struct parts *p, const struct query *q, enum query_group group,
                 struct query_count **ret_groups, size_t *ret_n, struct query_result *ret);
/* Only their sum, as ret->events. */
int query_count(struct parts *p, const struct query *q, struct query_result *ret);
/* Adds up the counts of several queries, which differ only in their ranges and their match(). */
int query_counts_together(struct parts *p, const struct query *q, size_t queries,
                          enum query_group group, struct query_count **ret_groups, size_t *ret_n,
                          struct query_result *ret);
/* Adds more counts to such groups, and to result->events. A count may be negative, modulo 2^64. */
int query_counts_add(enum query_group group, const struct query_count *more, size_t more_n,
                     struct query_count **groups, size_t *n, struct query_result *result);

#endif
