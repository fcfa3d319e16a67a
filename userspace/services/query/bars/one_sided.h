/*
 * one_sided.h - adds the quotes that need a side of an earlier quote to their bars
 * (docs/design/bars.md#one-sided-quotes). The scans note them, and they are read again afterwards.
 *
 * Thread:  that of the query.
 * Memory:  up to 35 MB for the series, and as much for the quotes of one timestamp.
 * Errors:  as the steps of making.h; -E2BIG beyond that memory, or -EOVERFLOW if a single symbol
 *          has too many quotes at one timestamp.
 */
#ifndef SLUICE_STORE_BARS_ONE_SIDED_H
#define SLUICE_STORE_BARS_ONE_SIDED_H

#include "query/bars/making.h"

/* It begins as zeros and `making`. */
struct one_sided {
    struct making *making;
    struct names keys;           /* the numbers of a symbol and a source */
    struct quote_series *series; /* by the numbers of their keys */
    uint32_t series_room, key_hint;
    struct bar_cover minutes; /* of the noted quotes */
};

void one_sided_fini(struct one_sided *o);

/* Notes a quote that lacks a side which its price needs. A quote may be noted twice. */
int one_sided_note(struct one_sided *o, const struct detail *d, uint64_t ns);
/* Completes and adds the noted quotes. All other quotes have to be in their bars. */
int one_sided_add(struct one_sided *o);

#endif
