/*
 * leftovers.h - finds what a replacement cannot correct (docs/design/loads.md): events of the
 * earlier load outside the cover, and rows of one time that are stored in another order. Both
 * structs begin as zeros.
 *
 * Memory:  16 bytes for each record with copies, and two map entries for each series.
 */
#ifndef SLUICE_CLI_LOAD_LEFTOVERS_H
#define SLUICE_CLI_LOAD_LEFTOVERS_H

#include "cli/load/row_check.h"

/* The records of the files' earlier loads. */
struct leftovers {
    struct leftover_range {
        uint64_t first, last;
    } * range;
    size_t n, room;
    /* Loads that ran at the same time share records, so only this type and symbol count. */
    uint8_t type;                    /* 0: all */
    char symbol[KNOWN_SYMBOL_BYTES]; /* "": all */
    bool only_series;                /* of the cover */
    uint64_t first_ns, last_ns;      /* the times of the last count */
};

void leftovers_add(struct leftovers *l, uint64_t first, uint64_t last);
/* Counts the visible events of the cover's sources in these records, except those that the
 * motion has left behind. Fails as row_check_count() does. */
int leftovers_count(struct leftovers *l, struct row_check *c, const struct cover *cover,
                    struct cover_motion motion, uint64_t *ret);
/* Adds to *sum the events of the cover's series within the records and times of `all`. */
int leftovers_count_series(struct row_check *c, const struct cover *cover, struct rows_span all,
                           uint64_t *sum);
void leftovers_fini(struct leftovers *l);

struct tie_order {
    struct digest_map last_ns, last_place; /* of each series */
    uint64_t misplaced_ns; /* the time of a row that is stored before its predecessor, or 0 */
};

/* Takes the rows that have a copy, in the order of the files. */
void tie_order_add(struct tie_order *t, const struct row_fields *row,
                   const struct row_verdict *copy);
/* Leaves zeros. */
void tie_order_fini(struct tie_order *t);

#endif
