/*
 * index.h - reads an index (format.h), from its file or from memory.
 *
 * Thread:  an open index never changes: any number of threads may ask. A list has one owner.
 * Memory:  a page for each index, and up to 80 KiB more for one that is read much.
 * Errors:  -EILSEQ: the index is damaged, or of another segment; the caller builds it anew.
 */
#ifndef SLUICE_STORE_INDEX_INDEX_H
#define SLUICE_STORE_INDEX_INDEX_H

#include <stddef.h>
#include <stdint.h>

#include "base/decimal.h"
#include "query/index/format/bits.h"
#include "query/index/format/format.h"

struct index {
    int file;                       /* -1: in memory */
    const struct index_page *image; /* checked when it was taken; NULL: in the file */
    struct index_recent *recent;    /* of a file */
    uint32_t seed;
    struct index_header header;
    void *totals; /* not NULL: it is a summary in the form of totals.h, and has no pages */
    size_t totals_bytes;
};

/* Opens the index of the segment (epoch, first) in dir (sealed.h). Returns 0, -ENOENT, -EILSEQ or
 * the system's error. The caller compares header.digest to see whether the segment has changed
 * since. */
int index_open(struct index **ret, int dir, uint64_t epoch, uint64_t first);
/* Opens the bytes of an index in memory, and owns them from then on, also on failure. */
int index_take(struct index **ret, void *image, size_t bytes);
/* The same for an image that was just built, so its pages need no check. */
int index_take_built(struct index **ret, void *image, size_t bytes);
void index_close(struct index *x); /* safe on NULL */
/* Reads all pages, and checks them. */
int index_check(const struct index *x);

static inline size_t index_bytes(const struct index *x)
{
    return x->header.pages * (size_t)INDEX_PAGE_BYTES;
}

/* --- rows: number below header.next - header.first, kinds, symbols + 2 ------------------------ */

int index_get_record(const struct index *x, uint32_t number, struct index_record *ret);
int index_get_kind(const struct index *x, uint32_t number, struct index_kind *ret);
/* All kinds. The caller frees *ret, also after an error. */
int index_get_kinds(const struct index *x, struct index_kind **ret);
/* False if a release before 0.9 has made the index, or if it is damaged. */
bool index_has_traits(const struct index *x);
int index_get_symbol(const struct index *x, uint32_t number, struct index_symbol *ret);
/* The same for reading one row after the other: the last page is kept. number 0: there is none. */
struct index_cache {
    uint32_t number; /* + 1 */
    union {
        struct index_page page;
        struct { /* of totals, which have rows in place of pages */
            struct index_symbol symbol;
            struct bits rest;
        };
    };
};
int index_get_record_next(const struct index *x, struct index_cache *cache, uint32_t number,
                          struct index_record *ret);
int index_get_symbol_next(const struct index *x, struct index_cache *cache, uint32_t number,
                          struct index_symbol *ret);
/* The same for a row of any section. */
int index_get_row_next(const struct index *x, struct index_cache *cache, enum index_section s,
                       uint32_t number, uint32_t bytes, void *ret);
/* Finds a symbol's row. Returns 1 with the row's number, 0 if no event has the symbol, or an
 * error. */
int index_find_symbol(const struct index *x, const char *name, size_t bytes, uint32_t *ret,
                      struct index_symbol *ret_symbol);
/* The first row whose name is not below this one, which has zeros after it. It is symbols + 1 if
 * there is none. */
int index_seek_symbol(const struct index *x, const char name[INDEX_SYMBOL_BYTES], uint32_t *ret);

/* The risk scores of n events from number `event` of the segment on, in the order of the log. */
int index_get_scores(const struct index *x, struct index_cache *cache, uint32_t event, uint32_t n,
                     uint8_t *ret);
/* The state of the risk score after the last record, to be freed. -ENOENT: it has none. */
int index_get_state(const struct index *x, uint8_t **ret, size_t *ret_bytes);

#define INDEX_ALL 0u /* the row of all symbols together */

/* --- counts and bars of a row, by minute ------------------------------------------------------ */

struct index_count {
    uint64_t minute; /* since 1970 */
    uint32_t kind;
    uint64_t events;
};

struct index_bar {
    uint64_t minute, trades, first_ns, last_ns; /* Unix times of its first and last trade */
    __int128 open, high, low, close;            /* of 10^-18 */
    struct decimal_sum volume;
};

/* The place in a list of totals.h. */
struct index_dense {
    struct bits bits;
    uint64_t left;    /* events of counts, or bars */
    uint32_t kind[2]; /* the last two that differ */
    uint8_t time_zeros, volume_zeros;
    struct {
        uint8_t events, trades, price, volume;
    } order;
};

struct index_list {
    const struct index *index;
    enum index_section section;
    uint64_t at, end;
    uint8_t price_scale, size_scale;
    struct index_bar bar; /* the last one */
    uint64_t minute;
    struct index_dense dense;
    const struct index_page *page;
    uint64_t page_number; /* + 1 */
    struct index_page buf;
    struct index_cache rows;
};

int index_counts_open(struct index_list *l, const struct index *x, uint32_t symbol);
int index_counts_next(struct index_list *l, struct index_count *ret); /* 1, 0 or an error */
int index_bars_open(struct index_list *l, const struct index *x, uint32_t symbol);
int index_bars_next(struct index_list *l, const struct index_bar **ret);
/* Opens another symbol's list in place of an open one. Neighbours share pages, which it keeps. */
int index_list_move(struct index_list *l, uint32_t symbol);

#endif
