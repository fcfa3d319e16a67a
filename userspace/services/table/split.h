/*
 * split.h - divides the rows of a sorter's next file of trades or bars into its pieces
 * (data_file.h).
 *
 * Thread:  the sorter's owner.
 * Memory:  17 bytes for each row of the file, and a copy of each corrected trade.
 * Errors:  those of amendments_correct().
 */
#ifndef SLUICE_TABLE_SPLIT_H
#define SLUICE_TABLE_SPLIT_H

#include "query/bars/amendments.h"
#include "table/progress.h"
#include "table/sorter.h"

/* It starts out zeroed. */
struct split {
    struct sorter pieces; /* sealed, with a file for each piece; borrows the other sorter's rows */
    struct row **corrected;
    size_t corrected_n, corrected_room;
    struct removed removed;
};

/* The changes are those that a reader with this expiry finds. So the rows that have expired since
 * the sorter took them are left out, because they may be cancelled ones. */
int split_begin(struct split *p, const struct sorter *s, struct changes *changes,
                const struct expiry *expiry);
void split_fini(struct split *p);

#endif
