/*
 * live.h - queries and single events from the log of a running node, for all of its servers.
 *
 * A long answer is made in slices: the receiver ends one when its buffer is full, and the next one
 * continues after the last event or bar. Counts cannot be continued, so they are one slice. All
 * slices of a query see the log as it was when the first one began. That one first waits for the
 * records that the node's own receipts have named.
 *
 * A node is stale if its lag is 15 s or more, or unknown. It then answers only the queries that end
 * within what it knows, and those that allow stale data (docs/reference/read-consistency.md).
 *
 * Thread:  live_query_slice() on any, and only `gaps` may need the cluster thread; live_event() on
 *          that of the log's source.
 * Errors:  -ESTALE: a failover or retention has removed records while they were read.
 */
#ifndef SLUICE_STORE_ANSWER_LIVE_H
#define SLUICE_STORE_ANSWER_LIVE_H

#include "base/job/budget.h"
#include "query/follow/source.h"
#include "query/engine/doubt.h"
#include "query/answer/answer.h"
#include "query/bars/dates.h"
#include "query/bars/standing.h"
#include "query/engine/fetch.h"

/* One event, by its place with the epoch, or else by source and id. */
struct live_get {
    struct ingestion_id at; /* index 0: not known */
    char source[INDEX_SOURCE_BYTES + 1];
    uint8_t id[64];
    size_t id_bytes;
    uint64_t awaited; /* live_awaited_by_get(), from before the first look for the event */
};

/* It begins as zeros and the request, which has a timeout, or as zeros and `get`. */
struct live_query {
    bool is_get; /* of an archived or awaited event, for which a server's thread may not wait */
    struct live_get get;
    const struct calendar_set *calendars; /* as of struct answer_from */
    struct query_gaps gaps;
    bool counts_withdrawn;              /* the first slice sets end.withdrawn */
    struct unreplaced_periods *periods; /* as of struct answer_from */
    struct changed_trades *changed;     /* the same, for the first slice */
    struct bars_setting bars_setting;
    struct watch_list watch; /* beside the request; owned */
    struct buffer times;     /* the same */
    sluice_v1_QueryRequest
        request;            /* the part that is not answered yet, with the rest of the limits */
    sluice_v1_QueryEnd end; /* of all slices so far; its lag is the caller's */
    struct market *market;  /* of an answer about the state of the market */
    struct bars *bars;      /* of an answer with bars */
    uint64_t history;       /* of the log that has end.last_index */
    struct expiry expiry;   /* as the first slice has found it */
    /* If not NULL, this list counts in place of the node's withdrawals. */
    const struct withdrawn *const *withdrawn;
    const struct tiers_hole *hole;  /* that a slice has left out, or NULL */
    bool has_advanced;              /* the request's `after` has moved */
    struct query_cursor cursor;     /* of the first slice, until that is checked */
    uint64_t log_epoch;             /* the caller may set it: as in struct query_cursor */
    struct ingestion_id resume;     /* the position that end.warning names; index 0: none */
    struct query_progress progress; /* any thread may read it, also during a slice */
    struct dates dates;
    struct standing standing;
    struct overlaps *overlaps;
    struct coverage *coverage;
    struct scans *scans;
    bool has_unread_dates; /* the caller has to tell it */
    uint64_t lag_ms;       /* of the node, before the first slice; UINT64_MAX: not known */
    bool is_behind;        /* `result` is the refusal of a stale node */
    bool has_begun;
    bool is_unconfirmed;            /* it lacks inherited records: the caller has to say so */
    bool more;                      /* another slice has to follow */
    bool limited;                   /* ended by the limit, so there may be more events */
    int result;                     /* 0 or a negative errno */
    char error[ANSWER_ERROR_BYTES]; /* why; "": strerror() says it */
    /* The slice has given all its rows, and `result` only reports that `hole` was left out. */
    bool lacks_only_hole;
    /* The kind of `error`, for a client. Only a search for trades sets it. */
    sluice_v1_FaultKind fault;
};

/* A follower gives a receipt on the leader's word, and may apply the record a moment later. Returns
 * the record that has to be applied before the node may say that it has no event at this index (0:
 * at any), or 0 if there is none. Any thread. */
uint64_t live_awaited(const struct record_source *log, uint64_t index);
/* The same for the search for one event. A stale node cannot say that an event beyond its log does
 * not exist, so it awaits the next record. */
uint64_t live_awaited_by_get(const struct record_source *log, uint64_t index);
/* Why there is no answer, if that record does not come in time. */
#define LIVE_BEHIND                                                                                \
    "this node waits for the leader's word on a record that it has given a receipt for, or has "   \
    "had since its start: ask again, or ask another node"
/* Does an answer that ends at this record lack records that the node has had since its start? */
bool live_lacks_inherited(const struct record_source *log, uint64_t last);
/* Why such an answer is not complete. */
#define LIVE_UNCONFIRMED                                                                           \
    "the answer may lack events: this node has restarted, and no leader has confirmed the end of " \
    "its log yet; ask another node, or again when one leads"

/* Sets end.warning if the query's `after` or `as-of` is a position that is in doubt. Call it
 * on the thread of the log's source, while no slice runs. Only the first call after the first slice
 * checks, because until then the node may still be catching up. */
void live_query_check_after(struct live_query *q, const struct record_source *log);

/* After the last slice, on the same thread: the log's epoch, if the cursor of the next page would
 * be in doubt without it, or else 0. */
uint64_t live_query_next_epoch(const struct live_query *q, const struct record_source *log);

/* Notes the node's lag, after a short wait if the node is stale. A caller that sets end.last_index
 * itself has to call this before. Otherwise the first slice does. */
void live_query_take_lag(struct live_query *q, const struct record_source *log,
                         const struct answer_sink *sink);

/* Passes one slice to the sink, whose event() or bar() returns 1 when it is full. stop becomes
 * true when nobody waits any more. */
void live_query_slice(struct live_query *q, const struct record_source *log, struct parts *parts,
                      const _Atomic bool *stop, const struct answer_sink *sink);

/* Is the query a download, which may last, or one with a short answer? */
enum budget_user live_query_user(const struct live_query *q);
/* Estimates the memory of the query, with the buffers of its connection and socket.
 * vector_fields: those that its sink takes as vectors (event_vectors.h), or 0. */
uint64_t live_query_bytes(const struct live_query *q, uint32_t vector_fields);
/* Ends the query with BUDGET_SHORT. */
void live_query_refuse_memory(struct live_query *q);

/* The open and accepted gaps that the answer warns of, after its first slice. */
uint32_t live_query_gaps(const struct live_query *q);

/* After the last slice: frees the state of its slices, and keeps the request and the watch list. */
void live_query_rest(struct live_query *q);
void live_query_fini(struct live_query *q);

/* Reads the event at that index and slot, and its record's epoch. It is borrowed from the buffer or
 * the source. -ENOENT: there is none, it has expired, or it is withdrawn. -EINPROGRESS: it is
 * archived, so a live_query has to get it. */
int live_event(const struct record_source *log, struct parts *parts, struct fetch_buffer *buffer,
               const struct ingestion_id *at, struct event_out *ret, uint64_t *ret_epoch);

#endif
