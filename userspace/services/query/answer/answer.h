/*
 * answer.h - answers a QueryRequest (admin.proto) from a log's parts: the same for `sluice
 * query --dir` and for a node.
 *
 * Thread:  any.
 * Memory:  as query.h.
 * Errors:  a sentence for the person who asks.
 */
#ifndef SLUICE_STORE_ANSWER_ANSWER_H
#define SLUICE_STORE_ANSWER_ANSWER_H

#include "base/protobuf/event_vectors.h"
#include "proto/admin.pb.h"
#include "query/bars/bars.h"
#include "query/engine/query.h"

#define ANSWER_ERROR_BYTES 512u
#define ANSWER_ONLY_EVENTS                                                                         \
    "the events of a withdrawal can only be listed, without counts, bars or quotes"

struct book_out;

/* The receiver of the answer. Each function returns 0, 1 to end the query, or a negative errno. */
struct answer_sink {
    void *arg;
    int (*event)(void *arg, const struct event_out *event);
    int (*count)(void *arg, const sluice_v1_QueryCount *count);
    int (*bar)(void *arg, const struct bar_out *bar, uint32_t n);
    void (*on_cold)(void *arg); /* as of struct query */
    /* The fields that it reads (event_vectors.h). Its events may lack the others. 0: it needs all,
     * and the enrichment. */
    uint32_t fields;
    /* May get some of the events in place of event(), in their order. It may be NULL. */
    int (*vectors)(void *arg, const struct event_vectors *events);
    int (*book)(void *arg, const struct book_out *book); /* for books over time; may be NULL */
};

struct coverage;
struct dates;
struct market;
struct changed_trades;
struct overlaps;
struct standing;

struct answer_from {
    struct parts *parts;
    uint64_t last;                           /* highest index that may be shown */
    const struct expiry *expiry;             /* as of struct query */
    const _Atomic bool *stop;                /* may be NULL */
    struct query_progress *progress;         /* may be NULL */
    const char *(*type_name)(unsigned type); /* for patterns; may be NULL */
    uint64_t history;                        /* as of struct query */
    struct market **market; /* as of market_give(); NULL: the answer is made in one piece */
    const struct calendar_set *calendars; /* for bars; NULL: only the built-in one */
    const struct tiers_hole **hole; /* as of struct query, for all slices; NULL: there is one */
    struct query_gaps gaps;
    struct bars_setting bars_setting;
    struct dates *dates;                /* for all slices; NULL: there is one */
    struct standing *standing;          /* the same */
    struct overlaps **overlaps;         /* the same */
    struct coverage **coverage;         /* the same */
    struct scans **scans;               /* the same */
    bool counts_withdrawn;              /* for query_result.withdrawn and has_other_quotes */
    struct unreplaced_periods *periods; /* gets the times of those events; may be NULL */
    struct changed_trades *changed;     /* gets those of the query; may be NULL */
    const struct watch_list *watch;     /* beside the request; may be NULL */
    const struct buffer *times;         /* the same */
    struct bars **bars;                 /* as bars_wanted.state */
};

/* Returns 0, or a negative errno with a sentence that says why. */
int query_answer(const struct answer_from *from, const sluice_v1_QueryRequest *request,
                 const struct answer_sink *sink, struct query_result *ret,
                 char error[ANSWER_ERROR_BYTES]);

/* Gives the query the request's symbols, sources and types. It borrows `watch`, which may be NULL.
 * Returns as query_answer(). */
int query_take_names(struct query *q, const sluice_v1_QueryRequest *r,
                     const struct watch_list *watch, char error[ANSWER_ERROR_BYTES]);

/* Gives the request the range that its bars were made of, so that its gaps can be counted. */
void query_take_range(sluice_v1_QueryRequest *request, const struct query_result *result);

/* Ends an answer that has left out a lost pack. Returns -EREMOTEIO. */
int query_refuse_hole(const struct tiers_hole *hole, char error[ANSWER_ERROR_BYTES]);
/* The sentence for an error of a query, on the thread that has got it. */
const char *query_sentence(int e);

#endif
