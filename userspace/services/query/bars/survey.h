/*
 * survey.h - estimates from the indexes how many bars each symbol has, and finds the symbols whose
 * bars may be refused or need a warning (docs/design/bars.md#pieces).
 *
 * Thread:  that of the query.
 * Memory:  140 bytes for each listed symbol, and twice as much during a survey.
 * Errors:  as a step of making.h.
 */
#ifndef SLUICE_STORE_BARS_SURVEY_H
#define SLUICE_STORE_BARS_SURVEY_H

#include "query/bars/making.h"

#define SURVEY_SYMBOL_BARS 4u /* a symbol needs as much memory as so many bars */

/* The survey's findings about the events of one symbol, or of several. */
struct outlook {
    uint64_t bars;           /* an estimate, which is rarely too low */
    uint64_t from_ns, to_ns; /* whole minutes that have the events */
    uint32_t warnings;       /* that its trades may get: a bit for each enum bar_warning */
    bool has_stored;         /* bars, of which the indexes tell nothing more */
    bool has_rivals;         /* perhaps: it has several sources */
    bool lacks_conditions;   /* it has special trades, and no table is chosen: a common refusal */
    bool may_be_refused;
};

#define OUTLOOK_EMPTY ((struct outlook){ .from_ns = UINT64_MAX })

void outlook_add(struct outlook *sum, const struct outlook *more);

/* It begins as zeros. */
struct survey {
    struct watch_list symbols; /* sorted; no other symbol in their range has a bar */
    struct surveyed {
        struct outlook outlook;
        uint64_t period;           /* the number of the last one that was counted, plus 1 */
        uint32_t source, currency; /* of its trades: a number + 1, and a code; 0: none so far */
    } * at;
    uint32_t room;
    bool has_more; /* later symbols were left out */
    /* The kinds of all parts show that no symbol can cause a warning or a refusal, also none that
     * was left out. */
    bool is_harmless;
};

void survey_fini(struct survey *s);

/* Lists the first symbols of m->query, but at most symbols_max. after: only the symbols behind this
 * one; may be NULL. */
int survey_make(struct survey *s, struct making *m, const struct query_name *after,
                uint32_t symbols_max);

#endif
