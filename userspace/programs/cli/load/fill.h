/*
 * fill.h - pairs the rows of files with the events of a feed, and chooses the rows that the feed
 * lacks (docs/design/coverage.md#filling). A fill begins as zeros. It takes all rows, then the
 * feed's events and holes, and is then planned once.
 *
 * Memory:  32 bytes for each row and event, and as much again for a sort. Without memory the
 *          program ends.
 */
#ifndef SLUICE_CLI_LOAD_FILL_H
#define SLUICE_CLI_LOAD_FILL_H

#include <stdlib.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cli/common/cli.h"
#include "cli/load/cover.h"

#define FILL_SKEW_NS    (60 * (int64_t)NS_PER_S) /* partners are no further apart */
#define FILL_SERIES_MAX (1u << 20)

/* A growing array. */
#define FILL_LIST(type)                                                                            \
    struct {                                                                                       \
        type *at;                                                                                  \
        size_t n, room;                                                                            \
    }
#define FILL_PUSH(list, ...)                                                                       \
    (ALLOC_GROW((list).at, (list).room, (list).n + 1)                                              \
         ? (void)((list).at[(list).n++] = (__VA_ARGS__))                                           \
         : exit(cli_error(CLI_REFUSED, "no memory")))

struct fill_range {
    int64_t from, to; /* inclusive, in nanoseconds */
};

struct fill_ranges {
    struct fill_range *at;
    size_t n, room;
};

enum fill_side { FILL_ROW, FILL_EVENT, FILL_HIDDEN, FILL_SIDES };

/* A row or an event. */
struct fill_mark {
    int64_t ns;
    uint64_t name, id; /* digests of the event's id, and of the series and trade id; id 0: none */
    uint32_t value;
    uint32_t series : 20, venue : 8, state : 3;
    uint32_t is_amended : 1; /* so the other side need not have it */
};

struct fill_marks {
    struct fill_mark *at;
    size_t n, room;
    size_t sorted; /* so many first marks are in the order of the current pass */
};

struct fill_series {
    char symbol[KNOWN_SYMBOL_BYTES];
    uint8_t type;
    bool has_rows, is_in_feed;
    bool is_filled;          /* the plan has the rows that the feed lacks of it */
    bool is_by_id;           /* the two sides agree on its trade ids */
    bool is_cut;             /* the feed has more of it than `reach`, within the files' time */
    struct fill_range reach; /* of its rows, by the feed's clock */
    uint64_t paired, unpaired, outside; /* counts of the current step */
    int64_t ambiguous_ns, stray_ns;     /* times in doubt unless is_by_id, or 0 */
    uint64_t doubles[FILL_HIDDEN];      /* trades that a side has twice, with one trade id */
    int64_t double_ns;                  /* of such a row */
    uint64_t added;
    struct fill_range added_time;
};

struct fill {
    struct fill_ranges files;  /* their times; after fill_rows_end() they are joined */
    struct fill_ranges breaks; /* between them */
    struct fill_ranges holes;
    bool is_watched;         /* at some of the files' time */
    bool has_overlap;        /* the user says that equal rows at a cut between two files are one */
    bool adds_withdrawn;     /* in the holes */
    struct digest_map edges; /* by time: 1 if a file begins there, plus 2 if one ends */

    FILL_LIST(struct fill_series) series;
    struct digest_map places; /* of the series, counted from 1 */
    struct fill_marks side[FILL_SIDES];
    FILL_LIST(struct fill_amendment) amendments;
    struct digest_map amended; /* by trade id: the last such amendment, counted from 1 */
    FILL_LIST(struct fill_sample) samples;
    struct fill_range skew[2]; /* a row's time minus its partner's, for trades and for quotes */
    struct fill_range reach;   /* as that of a series */
    struct fill_range feed;    /* the time of its events */
    bool has_twins;            /* a row has a partner with another event id */
    bool has_partner[256];     /* by the venues of rows */

    struct digest_map wanted; /* the rows to send: 1, or 0 once they are taken */
    struct fill_marks proofs; /* the rows that this fill or an earlier one brings, by time */
    FILL_LIST(struct fill_lack) lacks;
    uint64_t present, voided, ignored, surplus; /* rows that are not sent */
    char error[400];
};

/* Sorts the ranges, and joins those that are at most `slack` apart. */
void fill_ranges_join(struct fill_ranges *r, int64_t slack);
/* Adds the parts of `within` that lie in none of the joined ranges. */
void fill_ranges_invert(const struct fill_ranges *r, struct fill_range within,
                        struct fill_ranges *to);

void fill_add_row(struct fill *f, const struct row_fields *row, bool begins_file);
/* Returns the time of all files, which must have had a row. */
struct fill_range fill_rows_end(struct fill *f);
void fill_add(struct fill *f, enum fill_side side, const struct row_fields *event);
/* Returns false, with f->error, if the rows that the feed lacks cannot be told. */
bool fill_plan(struct fill *f);
/* Is the row to be sent? Only once, even if several files have it. */
bool fill_take(struct fill *f, const struct row_fields *row);
/* Do the files have all rows of the series in this time of the feed? */
bool fill_spans(const struct fill *f, const struct fill_series *s, struct fill_range time);
/* Does a proof lie in this time of the feed, and in a series whose `concerns` is true? */
bool fill_has_proof(const struct fill *f, struct fill_range time, const bool *concerns);
/* Returns why such a series lacks events in this time even after the fill, or NULL. */
const char *fill_lack(const struct fill *f, struct fill_range time, const bool *concerns);
void fill_fini(struct fill *f);

#endif
