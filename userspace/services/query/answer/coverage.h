/*
 * coverage.h - what the log has of each source, type, symbol and day, and whether that is all
 * (docs/design/coverage.md).
 *
 *   coverage_count.c  fills the cells from the indexes
 *   coverage_judge.c  finds their states
 *   coverage.c        adds the cells without events, and makes the rows
 *
 * Thread:  any; a struct coverage has one owner.
 * Memory:  56 bytes for each of up to COVERAGE_CELLS_MAX cells, and a copy of the gaps' tables.
 * Errors:  those of query.h; -EINVAL with a sentence.
 */
#ifndef SLUICE_QUERY_ANSWER_COVERAGE_H
#define SLUICE_QUERY_ANSWER_COVERAGE_H

#include "event/rows.h"
#include "query/answer/answer.h"
#include "query/bars/periods.h"
#include "query/index/format/names.h"

#define COVERAGE_CELLS_MAX 4000000u
#define COVERAGE_ANY       0u /* no particular type, source or symbol */
#define COVERAGE_DAYS_KEPT 1024u

/* One day of a series. Minutes and dates are counted from 1970. */
struct cell {
    uint64_t events;
    uint64_t withdrawn_ns;       /* when the last withdrawal was made that has left a hole, or 0 */
    uint64_t begins_ns, ends_ns; /* the first part of the day that has the reason */
    int32_t date;
    uint32_t first, last;               /* minutes with events */
    uint32_t hidden_first, hidden_last; /* and with withdrawn ones */
    sluice_v1_QueryCount_Reason reason;
};

struct series_key {
    uint32_t source, symbol, type;
};

struct series {
    struct series_key key;
    struct cell *cell; /* by date */
    uint32_t n, room;
    bool is_foreign; /* the source has never had it, so its producers do not vouch for it */
};

struct series_table {
    struct names keys;
    struct series *at; /* by the numbers of the keys */
    uint32_t room, cells;
};

struct day {
    int32_t date;
    uint32_t hours;
    uint64_t from_ns, to_ns;
    struct period open[2 * CALENDAR_HOURS_MAX]; /* a holiday may join two days */
};

struct coverage {
    struct parts *parts;
    struct query query;
    struct periods periods;
    const struct calendar *calendar; /* NULL: the market is always open */
    uint64_t end_ns;                 /* the range is judged up to here */
    struct names names;              /* of sources and symbols */
    struct series_table counted, rows;
    struct day day[COVERAGE_DAYS_KEPT];
    uint32_t next_series, next_cell; /* the row that the next slice begins with */
};

/* Passes the rows to the sink. With from->coverage, the next call goes on where the sink has ended
 * this one. */
int coverage_answer(const struct answer_from *from, const struct query *q,
                    const sluice_v1_QueryRequest *request, const struct answer_sink *sink,
                    struct query_result *result, char error[ANSWER_ERROR_BYTES]);
void coverage_free(struct coverage *c); /* safe on NULL */

/* --- coverage_count.c --- */

/* These three add what is not there yet. A pointer holds until the next one is added. */
int coverage_name(struct coverage *c, const void *text, size_t bytes, uint32_t *ret);
int coverage_series(struct series_table *t, struct series_key key, struct series **ret);
int coverage_cell(struct series_table *t, struct series *s, int32_t date, struct cell **ret);
void coverage_table_fini(struct series_table *t);
/* The result holds until the next call of either. */
const struct day *coverage_day(struct coverage *c, int32_t date);
const struct day *coverage_day_at(struct coverage *c, uint64_t ns);
/* Fills c->counted. Returns 1 if the query has ended late. */
int coverage_count(struct coverage *c, const sluice_v1_QueryRequest *request,
                   struct query_result *result);

/* --- coverage_judge.c --- */

struct judge;

int judge_open(struct judge **ret, struct coverage *c);
void judge_close(struct judge *j); /* safe on NULL */
/* Gives the name of each source that has a span, perhaps several times. */
int judge_sources(struct judge *j, int (*each)(void *arg, const char *source), void *arg);
/* Turns to a source. Adds the days to c->counted on which one of its streams has a gap. Returns 1
 * if it has a span or a gap within the range, 0, or an error. */
int judge_source(struct judge *j, uint32_t source);
/* Sets the reasons of the cells of one of that source's series. */
int judge_series(struct judge *j, struct series *s);

#endif
