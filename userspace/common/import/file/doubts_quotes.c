/*
 * doubts_quotes.c - finds quotes whose columns seem to be in another order than their names.
 */
#include "import/file/doubts_private.h"

#define FAR_FACTOR 1.5
/* A real book may be crossed for a moment, so slight signs count only in so many rows. */
#define CROSSED_ROWS_MIN 20u
#define SHIFTED_ROWS_MIN 5u

/* Counts of the first rows that have both prices. */
struct signs {
    unsigned rows, crossed, far_crossed;
    unsigned shifted; /* the bid's size lies just above the bid, and the ask does not */
};

static struct signs signs_count(const struct doubts *d, const struct survey_column *bids,
                                const struct survey_column *asks, const struct survey_column *sizes)
{
    struct signs s = { 0 };

    for (unsigned i = 0; i < SURVEY_NUMBERS_MAX; i++) {
        const double bid = doubts_number(d, bids, i), ask = doubts_number(d, asks, i);
        const double size = sizes != NULL ? doubts_number(d, sizes, i) : 0;

        if (bid <= 0 || ask <= 0)
            continue;
        s.rows++;
        s.crossed += bid > ask;
        s.far_crossed += bid > FAR_FACTOR * ask;
        s.shifted += size >= bid && size < 1.01 * bid && (ask < bid || ask > FAR_FACTOR * bid);
    }
    return s;
}

void doubts_quotes_check(const struct doubts *d)
{
    const struct survey_column *bid = doubts_column(d, "bid_price"),
                               *ask = doubts_column(d, "ask_price"),
                               *size = doubts_column(d, "bid_size");

    if (bid == NULL || ask == NULL || doubts_is_confirmed(d, bid))
        return;
    const struct signs s = signs_count(d, bid, ask, size);
    const bool is_far = s.rows > 0 ? 2 * s.far_crossed > s.rows
                                   : ask->highest > 0 && bid->lowest > FAR_FACTOR * ask->highest;
    /* After an auction at the file's beginning, later rows have the usual order. */
    const bool is_swapped = s.crossed == s.rows && s.rows >= CROSSED_ROWS_MIN &&
                            bid->highest > ask->highest && bid->lowest > ask->lowest;
    const bool is_shifted =
        2 * s.shifted > s.rows && s.rows >= SHIFTED_ROWS_MIN && size->looks != NUMBER_WHOLE;

    if (is_far || is_swapped || is_shifted)
        doubts_say(d,
                   "%s is %s %s, so the columns may be in another order than their names: "
                   "correct the names in the file, or confirm the reading with %s",
                   SHOW(bid), is_far || is_swapped ? "above" : "far from", SHOW(ask),
                   CONFIRM_CHOSEN(d, bid));
}
