/*
 * row_order.h - finds out whether a file lists the rows of one timestamp newest first
 * (docs/design/loads.md#the-order-of-rows). An order begins as zeros, and takes the file's events
 * as they are listed. userspace/python/sluice/_order.py has the same rules.
 *
 * Memory:  about 200 bytes for each type and symbol. Without memory the program ends.
 */
#ifndef SLUICE_CLI_LOAD_ROW_ORDER_H
#define SLUICE_CLI_LOAD_ROW_ORDER_H

#include "cli/load/digest_map.h"
#include "net/trades/known_rows.h"

enum row_order_verdict {
    ROW_ORDER_AS_LISTED,
    ROW_ORDER_REVERSED,
    ROW_ORDER_MIXED,       /* neither direction suits all rows that share a time */
    ROW_ORDER_AGAINST_IDS, /* the times ascend, but the ids of one time descend */
};

struct row_steps {
    uint64_t up, down;
};

/* The steps between the different times of a series. */
struct row_times {
    struct row_steps all, in_day; /* the day is that in UTC */
    struct row_steps trend;       /* between the times at which steps forward end */
};

struct row_order {
    struct digest_map places; /* of the series, counted from 1 */
    struct ordered_series *series;
    size_t series_n, series_room;
    uint64_t rows_n, last_ns;
    struct row_steps rows;  /* of the time, between any two rows that follow each other */
    struct row_times times; /* of all series */
    /* Of sequence numbers, or else of ids: within one time; and between two times, where `up` means
     * with the time. */
    struct row_steps tied_ids, timed_ids;
    bool has_far_ids; /* within one time, two are not spelled like neighbours */
    bool has_trade_ids;
    bool has_ties; /* two different rows of a series share a time */
    /* Likewise, and no sequence number orders them for bars and books; and they are books. */
    bool has_loose_ties, has_loose_books;
};

/* `series` is a digest of the event's type and symbol. */
void row_order_add(struct row_order *o, const struct row_fields *f, uint64_t series);
/* Prefetches the memory of a series, which files with many symbols push out of the caches. */
void row_order_expect(const struct row_order *o, uint64_t series);
enum row_order_verdict row_order_judge(const struct row_order *o);
/* Do the rows so far plainly run backwards, and may their loose ties do so, too? */
bool row_order_is_plainly_reversed(const struct row_order *o);
/* Leaves zeros. */
void row_order_fini(struct row_order *o);

#endif
