/*
 * mapper_book.h - lets a collector take a snapshot that has odd levels (docs/design/books.md).
 *
 * Thread:  the mapper's.
 */
#ifndef SLUICE_IMPORT_MAPPING_MAPPER_BOOK_H
#define SLUICE_IMPORT_MAPPING_MAPPER_BOOK_H

#include <stddef.h>

struct mapper;

/* One side of a snapshot. */
struct mapped_side {
    size_t listed;     /* levels in the message, with those that were left out */
    size_t before_odd; /* levels of the events that are better than an odd one; 0: none is odd */
};

/* From now on, odd levels refuse no snapshot. The caller has to heed mapper_book_side(). */
void mapper_book_allow_odd(struct mapper *x);
/* During `take` of a snapshot: describes its bids (0) or asks (1). */
struct mapped_side mapper_book_side(const struct mapper *x, unsigned side);

#endif
