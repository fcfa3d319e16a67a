/*
 * build_private.h - the state of a build, for build.c and build_slice.c.
 */
#ifndef SLUICE_STORE_INDEX_BUILD_PRIVATE_H
#define SLUICE_STORE_INDEX_BUILD_PRIVATE_H

#include <sys/param.h>

#include "query/index/build.h"
#include "query/index/format/copies.h"
#include "query/index/format/names.h"
#include "query/index/format/pages.h"
#include "query/index/item.h"
#include "query/index/order.h"

#define BUILD_HINTS 4096u

/* The numbers that the last event with this type and hash of its symbol had. */
struct hint {
    uint32_t symbol, kind;
};

struct index_build {
    struct index_header header;
    uint32_t records, events; /* also those that are left out */
    const uint32_t *only;
    unsigned only_n;
    struct names kinds, symbols;
    struct copies copies;
    struct item *item, *scratch; /* [room] */
    struct order_slice *slice;   /* [room] the order of `item` by time */
    size_t n, room, slices;
    uint32_t sums;
    uint64_t log_bytes;
    struct hint hint[BUILD_HINTS];
    struct risk *risk;                /* only within index_build_add_scoring() */
    uint8_t scores[BLOCK_EVENTS_MAX]; /* of the last record */
    bool sorted, has_sequences, is_frame, without_copies, needs_records;
    struct pages section[SECTION_N];
    struct index_page header_page;
    /* Used while lists are written: */
    struct listed *listed;      /* for each symbol */
    struct kind_traits *traits; /* for each kind */
    uint32_t *count;            /* events of each kind in the current minute */
    uint32_t *touched;          /* the kinds whose count is not 0 */
    uint32_t touched_n, long_symbols;
    unsigned kind_bits, low_bits; /* of an entry in the list of all */
};

/* Makes room for so many more items. */
int build_make_room(struct index_build *b, size_t events);
/* Completes a record, after its events, scores and sums were added. */
int build_add_row(struct index_build *b, const struct index_record *row);

/* Counts the item that the caller has written to b->item[b->n]. */
static inline void build_note_item(struct index_build *b)
{
    const struct item *item = &b->item[b->n];

    b->needs_records |= item->copy == 0;
    b->has_sequences |= item->sequence != 0;
    if (b->n > 0 && item->time_ns < item[-1].time_ns)
        b->sorted = false;
    b->n++;
}

/* The row of a record. The build's first record has the number 0. */
static inline struct index_record build_record(const struct index_build *b, uint64_t number)
{
    const uint32_t rows = INDEX_ROWS(struct index_record);
    struct index_record row;

    memcpy(&row, b->section[SECTION_RECORDS].at[number / rows].data + number % rows * sizeof row,
           sizeof row);
    return row;
}

#endif
