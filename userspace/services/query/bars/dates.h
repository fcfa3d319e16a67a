/*
 * dates.h - chooses stored bars of whole days by their dates.
 *
 * Such a bar has a timestamp, but no zone. A query reads a date in its own zone. If the bar's zone
 * is further east, the bar begins before the query's day does, and by its timestamp it would be
 * taken for that of the day before. So a bound that was written as a date is compared with the
 * bar's date.
 *
 * That date is certain if the bar begins at midnight in the query's zone, or before 10:00 in UTC. A
 * later time may be the next day's midnight in the east, but vendors also give daily bars the time
 * of an opening or a close. Such a bar is *ambiguous*: the setting bars.date gives its date, or
 * else a query that needs the date is refused.
 *
 * The indexes know only timestamps. A query therefore first looks whether the hours around its
 * bounds have such bars. If not, it runs as any other query. If the archive keeps it from knowing,
 * it does so, too, with a warning.
 *
 * Thread:  any, as query.h.
 * Errors:  those of query.h and choices.h; -EINVAL with a sentence.
 */
#ifndef SLUICE_STORE_BARS_DATES_H
#define SLUICE_STORE_BARS_DATES_H

#include "query/bars/choices.h"
#include "query/engine/query.h"

/* A symbol with bars in more minutes of the hours before a date has bars shorter than a day. */
#define DATES_DAILY_MINUTES_MAX 4

struct dated_range {
    uint64_t from_ns, to_ns;     /* as of struct query */
    uint32_t from_date, to_date; /* in days since 1970; 0: that bound is no date */
};

#define DATES_EAST_S_MAX (14 * 3600) /* of any time zone from UTC */
#define DATES_UNREAD_WARNING                                                                       \
    "archived bars of the hours before a date were not read; if they include daily bars, give "    \
    "the --time-zone of those, and if not, add 00:00 to the dates"

/* Has this stored bar two possible dates? offset_s: of the query's zone. */
bool dates_are_ambiguous(uint64_t ns, uint64_t length_ns, int64_t offset_s);
/* The date of a stored bar, or 0 if it does not have whole days or its time tells no date. */
uint32_t dates_of_bar(uint64_t ns, uint64_t length_ns, int64_t offset_s, enum bars_date chosen);
/* The length of a stored bar, or 0 for any other event. */
uint64_t dates_length_of(const struct event_out *event);
/* Is an event in the range? length_ns is 0 unless it is a stored bar. */
bool dates_include(const struct dated_range *r, uint64_t ns, uint64_t length_ns,
                   enum bars_date chosen);
/* Refuses a query that needs the date of this ambiguous bar. is_at_bound: a time in place of a date
 * would answer the question, too. */
int dates_refuse(const struct event_out *bar, bool is_at_bound, char error[CHOICES_ERROR_BYTES]);

/* --- queries --- */

struct dates_span {
    uint64_t from_ns, to_ns; /* to_ns is not included; 0: the span is empty */
};

/* It begins as zeros, and serves all slices of one answer. */
struct dates {
    bool is_known;
    bool has_unread;       /* it needs DATES_UNREAD_WARNING */
    enum bars_date chosen; /* it is read only if a bar at a bound is ambiguous */
    uint64_t needed_first; /* the first record of the segment that was last found to be needed */
    struct dated_range range;
    /* The timestamps of the bars that the dates add to the range, and of those that they remove. */
    struct dates_span added, removed;
    /* The query's own match(), while dates_apply() has replaced it. */
    int (*match)(void *arg, const struct event_out *event);
    void *match_arg;
};

/* Looks for the bars that the dates add or remove. If the time is over, it sets ret->late. */
int dates_find(struct dates *d, struct parts *p, const struct query *q, uint32_t from_date,
               uint32_t to_date, struct choices *choices, struct query_result *ret);
/* After dates_find(): lets a query begin with the added bars. q borrows d. */
void dates_widen(struct dates *d, struct query *q);
/* After dates_find(): changes a query for events so that it follows the dates. q borrows d. */
void dates_apply(struct dates *d, struct query *q);
/* After dates_find(): as query_counts(). */
int dates_count(struct dates *d, struct parts *p, const struct query *q, enum query_group group,
                struct query_count **ret_groups, size_t *ret_n, struct query_result *ret);

#endif
