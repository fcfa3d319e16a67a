/*
 * pieces.h - divides a long answer into pieces whose bars fit into memory: by symbols, and one
 * symbol by time (docs/design/bars.md#pieces).
 *
 * For tests, the environment variable SLUICE_BARS_PIECE sets the number of bars in a piece.
 *
 * Thread:  that of the query.
 * Memory:  that of survey.h. It reserves the memory of a piece's bars, unless they are few.
 * Errors:  as a step of making.h. m->query has to be that of the whole answer.
 */
#ifndef SLUICE_STORE_BARS_PIECES_H
#define SLUICE_STORE_BARS_PIECES_H

#include "base/job/budget.h"
#include "query/bars/survey.h"

struct piece {
    uint32_t first, n; /* its symbols in the survey */
    /* A window of one symbol has the bars of these times. from_ns 0: it is the symbol's first one.
     * to_ns 0: it is the last one. Both are 0 for a piece that is no window. */
    uint64_t from_ns, to_ns;
    uint32_t bars_max; /* with more, it has to be divided */
    struct outlook outlook;
};

/* It begins as zeros. */
struct pieces {
    struct piece piece; /* the current one */
    bool has_survey;    /* if not, the piece is the whole answer */
    struct survey survey;
    uint32_t survey_symbols; /* at most, in each survey */
    bool is_first_survey;
    uint64_t surveyed_bars; /* the estimate of this survey and of those before it */
    uint32_t bars_max;      /* of a piece */
    uint64_t bars_wanted;   /* fewer than that at first, if the request has a low limit */
    uint64_t window_ns;
    struct watch_list symbols; /* of the piece; borrowed from the survey */
    struct reservation memory;
};

void pieces_fini(struct pieces *p);

/* Chooses the first piece. */
int pieces_begin(struct pieces *p, struct making *m);
/* Chooses the piece after the current one, which is not the last and has had so many bars. */
int pieces_next(struct pieces *p, struct making *m, uint32_t bars);
/* Makes the current piece smaller, or allows it more bars. -E2BIG: neither is possible. */
int pieces_divide(struct pieces *p, struct making *m);
/* Goes back to the first piece, of which this is a copy. */
int pieces_rewind(struct pieces *p, struct making *m, const struct piece *first);

bool pieces_is_last(const struct pieces *p);
bool pieces_is_whole(const struct pieces *p);
static inline bool piece_is_window(const struct piece *p)
{
    return p->from_ns != 0 || p->to_ns != 0;
}

/* Has the current piece to be checked before the answer's first bar is given? That is so if it may
 * add a warning to m->result, or if an answer that is not very long may be refused there. */
bool pieces_needs_check(const struct pieces *p, const struct making *m);

/* Narrows m->query to the current piece, and tells m->set and m->symbols about it. */
int pieces_narrow(struct pieces *p, struct making *m);

#endif
