/*
 * giving.h - gives out the bars of one piece after the other, with those that fill empty periods.
 * It notes in the result which bars the range cuts, and whether they have the days of UTC.
 *
 * Thread:  that of the query.
 * Memory:  20 KiB of stack.
 */
#ifndef SLUICE_STORE_BARS_GIVING_H
#define SLUICE_STORE_BARS_GIVING_H

#include "query/bars/making.h"

/* It begins as zeros and its first two members. */
struct giving {
    const struct making *making;
    uint64_t now_ns; /* later periods are not filled */
    uint64_t given, steps;
    uint32_t next; /* in the order of the piece's bars */
    uint32_t next_carried;
    bool is_open; /* the next piece has more bars of the last symbol */
    /* The range in one calendar, and the times of the bars that its bounds lie within. */
    bool has_calendar;
    const struct calendar *calendar;
    struct dated_range range;
    uint64_t cut_by_from_ns, cut_by_to_ns;
    struct periods_cursor cursor;
    struct calendar_cursor fill_cursor;
    /* Of the current symbol: */
    bool has_symbol, has_close;
    uint32_t symbol; /* its number in the current piece */
    struct name name;
    uint64_t at_ns;   /* periods are filled up to here */
    uint64_t next_ns; /* the lowest time that the next bar may have */
    __int128 close;
};

/* Begins with the bars that were just made. continues: they are of the symbol of the piece before.
 * is_open: so are those of the next piece. */
void giving_take_piece(struct giving *g, bool continues, bool is_open);

/* Gives the rest of the piece to wanted->each(). If `wanted` is NULL, it only makes the notes.
 * Returns 0 at the piece's end, a negative errno, or 1: each() has returned 1, the request's limit
 * is reached, or the query is late. */
int giving_run(struct giving *g, const struct bars_wanted *wanted);

static inline bool giving_is_at_limit(const struct giving *g)
{
    return g->given > 0 && g->given == g->making->request->limit;
}

/* Does filling need an earlier close for the symbol whose first bar this is? */
bool giving_lacks_close(const struct making *m, const struct bar *first);

/* Notes each cut that the bars of events in [from_ns, to_ns) may have, before they are made. */
void giving_presume_cuts(const struct making *m, uint64_t from_ns, uint64_t to_ns);
/* Does a bound of the range lie within a period? */
bool giving_may_cut(const struct making *m);

#endif
