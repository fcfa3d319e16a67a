/*
 * filter.h - does a reader want this event? A filter decides by time, type, source and symbol, for
 * readers that go through the log record by record, without an index. A matcher asks a pattern.
 *
 * Thread:  a filter any, since nothing changes after filter_init(); a matcher one at a time.
 * Memory:  a filter borrows the query. A matcher has 91 KiB if there is a pattern.
 */
#ifndef SLUICE_STORE_QUERY_FILTER_H
#define SLUICE_STORE_QUERY_FILTER_H

#include "base/protobuf/event_extra.h"
#include "query/engine/query.h"
#include "query/follow/follower.h"

struct filter {
    const struct query *query;
    uint32_t symbol_hash[QUERY_NAMES_MAX];
    unsigned hashes; /* 0 for a watch list */
};

void filter_init(struct filter *f, const struct query *q);
bool filter_wants(const struct filter *f, const struct block_view *view, uint32_t slot);

#define MATCHER_ERROR_BYTES 512u
/* For a reader that follows the log, once has_misfits is set. */
#define MATCHER_MISFITS_TEXT                                                                       \
    "events may be left out, because the pattern reads fields that do not fit their schema in "    \
    "some of them; the pattern {\"schemaError\": [{\"exists\": true}]} finds those"

struct matcher {
    const struct schemas *schemas; /* the last ones that it has fitted */
    struct pattern *pattern;       /* may be NULL */
    struct event_view *view;       /* NULL: every event matches */
    char other_type[QUERY_NAMES_MAX][EXTRA_TYPE_BYTES_MAX + 1];
    unsigned other_types;
    bool reads_bodies; /* so its pattern depends on the schemas */
    bool has_misfits;  /* it has wanted a field that does not fit its schema */
    const char *(*type_name)(unsigned type); /* of the users' own types; the owner's, may be NULL */
};

/* m begins as zeros. text: the pattern, or "". Returns 0, -ENOMEM, or -EINVAL with a sentence. */
int matcher_init(struct matcher *m, const char *text, char error[MATCHER_ERROR_BYTES]);
/* Before matcher_init(): an event of the type OTHER must have one of the names that are added. */
void matcher_add_other_type(struct matcher *m, const char *name);
void matcher_fini(struct matcher *m);
bool matcher_asks_for_risk(const struct matcher *m);
/* Returns 0 if the pattern still fits the schemas, PATTERN_OUTDATED or -ENOMEM. It follows a match,
 * because a schema may go at any moment. */
int matcher_check(struct matcher *m);
/* Returns 1, 0 or a negative errno. It is a query.match(), whose argument is the matcher. */
int matcher_matches(void *matcher, const struct event_out *event);

#endif
