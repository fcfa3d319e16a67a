/*
 * scan_visible.h - what a query sees of a scan's stripe, for scan.c. That file selects the rows of
 * the named symbols, and of the ranges of times and places.
 *
 * Thread:  that of the scan.
 */
#ifndef SLUICE_QUERY_ENGINE_SCAN_VISIBLE_H
#define SLUICE_QUERY_ENGINE_SCAN_VISIBLE_H

#include "query/engine/scan.h"
#include "query/engine/visibility.h"

struct sight {
    uint32_t first_place, end_place; /* of the current type: the places that the query may see */

    struct scan *scan;
    struct query query;       /* with the times of the scan's wish, and no symbols */
    struct event_group group; /* the stripe's events of the current type */
    unsigned verdict;
    struct withdrawals of_type, of_run;
};

/* The scan has its directory. */
void sight_begin(struct sight *v, struct scan *s);
/* False: the query sees no event of this type. */
bool sight_use_type(struct sight *v, uint8_t type);
/* The columns of plain rows that sight_keep() needs, as for stripe_load(). */
uint64_t sight_fields(const struct sight *v);
/* Keeps the visible ones of a chunk's rows. Returns their number, or an error. */
int sight_keep(struct sight *v, struct scan_row *row, uint32_t n, bool are_plain);

#endif
