/*
 * scan.h - selects the rows of one stripe that a query wants, and decodes the columns that its
 * reader needs (docs/design/columns.md#the-engine).
 *
 * A row is plain if it fits into struct event_vectors. Other rows are restored whole, and judged by
 * the same code as an event from the log.
 *
 * Thread:  one owner. scan_run() may be a task of the pool, unless the stripe is in the bucket.
 * Memory:  33 bytes for each event of the stripe, and its loaded columns. It is kept for the next.
 * Errors:  as stripe.h.
 */
#ifndef SLUICE_STORE_QUERY_SCAN_H
#define SLUICE_STORE_QUERY_SCAN_H

#include "query/engine/stripes.h"

enum {
    ROW_IS_PLAIN = 1,
    ROW_HAS_TRADE_ID = 2, /* so a cancel or correction may name it */
    ROW_MATCHES = 4,      /* with neither of these two, the query's match() has to be asked */
    ROW_MATCHES_NOT = 8,
    ROW_HAS_ATTRIBUTES = 16, /* or `extra`, of a plain row whose reader has named them */
};

#define SCAN_ATTRIBUTES (EVENT_TOP_BIT(10) | EVENT_TOP_BIT(12)) /* the fields of that flag */

struct scan_row {
    uint64_t time_ns;
    uint16_t place, symbol, row;
    uint8_t chunk, flags;
};

struct scan;

enum scan_order { SCAN_BY_SYMBOL, SCAN_OLDEST_FIRST, SCAN_NEWEST_FIRST };

struct scan_wish {
    const struct query *query;
    uint64_t from_ns, to_ns; /* in place of the query's */
    uint32_t fields;         /* the reader's, as of event_vectors.h */
    enum scan_order order;
    /* Rows that fail the pattern are left out, unless they have one of these flags. */
    uint8_t keeps_unmatched;
    bool takes_range;  /* a watch list stands for all symbols from its first one to its last one */
    bool needs_places; /* else they may be 0, and so may the places of restored events */
    uint32_t vector_fields; /* of `fields`, for scan_give(); 0: it gives only events */
    /* Runs at the end of scan_run(), so perhaps in a task, and may leave results in s->made, which
     * is empty then. Returns 0 or an error. It may be NULL. */
    int (*then)(void *arg, struct scan *s);
    void *then_arg;
};

/* The rows of one chunk while a scan narrows them. The arrays have values for the selected rows. */
struct scan_selection {
    struct stripe_selection selected;
    uint8_t chunk;
    uint8_t flags_of_all, flags_of_any;
    uint8_t flags[STRIPE_CHUNK_ROWS];
    uint16_t symbol[STRIPE_CHUNK_ROWS + 16];
    uint16_t room[STRIPE_CHUNK_ROWS + 16]; /* for selected.row */
};

enum scan_message { SCAN_EVENT, SCAN_TRADE, SCAN_QUOTE, SCAN_CUSTOM, SCAN_MESSAGES };

struct scan {
    struct part *part; /* it is one of its users */
    struct scan_wish wish;
    struct stripe_input input;
    int error;

    /* The result. */
    const struct stripe *stripe;
    struct scan_row *row;
    uint32_t rows, unmatched;                              /* the latter were left out */
    uint32_t fields;                                       /* that plain rows have */
    const struct stripe_vector *vector[STRIPE_CHUNKS_MAX]; /* NULL: it has none of the rows */
    uint8_t column[SCAN_MESSAGES][EVENT_NUMBERS];          /* of the known fields, by number */
    uint8_t *score;                                        /* by place, with EVENT_ENRICHMENT */
    const struct schema *schema;  /* of the last type that it has read, or NULL */
    const struct scan_row *given; /* the last row that its reader has dealt with */
    /* After scan_shorten(): its rows are restored, and more of them follow if it is cut. */
    bool is_short, is_cut;
    struct buffer made; /* by wish.then() */

    /* Its own. */
    struct unpacked *directory;
    struct stripe_reader *reader;
    struct scan_row *spare;
    uint32_t room;
    struct verdicts *verdicts;
    struct buffer event, kept;
    struct scan_gathered *gathered;
    struct enrichment_rows *enrichment;
    const struct scan_row *vector_row; /* the first one of the vectors that its reader has now */
    struct scan *next;                 /* these three: for scans.c */
    bool is_ahead, has_failed_ahead;
};

/* These four are for scans.c. A scan begins as zeros, and gets a part, a wish and an input. */
void scan_run(struct scan *s);
/* For a stripe in the bucket: reads its directory, and begins the downloads of the wanted chunks.
 * scan_run() meets any error again. */
void scan_announce(struct scan *s);
/* Forgets the stripe. With `all`, it also frees the memory that it would use again. */
void scan_clear(struct scan *s, bool all);
/* After that: frees the memory that no other query can use. */
void scan_forget_query(struct scan *s);

/* Frees all but its rows and its directory. */
void scan_free_columns(struct scan *s);

/* --- scan_read.c: the rows of a scan that has run --------------------------------------------- */

static inline struct query_place scan_place(const struct scan *s, const struct scan_row *row)
{
    const struct stripe_record *r = stripe_record_at(s->stripe, row->place);

    return (struct query_place){ s->stripe->first + (uint64_t)(r - s->stripe->record),
                                 row->place - r->first_place, r->term >> CLUSTER_EPOCH_SHIFT };
}

/* The column of a plain row's field. */
static inline const struct stripe_vector *scan_column(const struct scan *s, unsigned chunk,
                                                      enum scan_message message, unsigned field)
{
    return &s->vector[chunk][s->column[message][field]];
}

/* Restores a row, which is borrowed until the next call. A plain one has only s->fields. */
int scan_event(struct scan *s, const struct scan_row *row, struct event_out *ret);
/* The same, and it asks the query's match() if the row does not know. Returns 1, 0 if it does not
 * match, or an error. */
int scan_event_matches(struct scan *s, const struct scan_row *row, struct event_out *ret);

/* Gives the rows to the reader's each() or vectors(), up to its limit. Returns their result. */
int scan_give(struct scan *s, const struct scan_row *row, uint32_t n, struct query_reader *to);

/* Keeps only the restored events of the rows from `first` on, up to about so many bytes, and frees
 * the columns. It is for a query that has many stripes open at once. */
int scan_shorten(struct scan *s, uint32_t first, size_t bytes);

/* --- scan_gather.c: vectors ------------------------------------------------------------------- */

/* For scan_run(): lays out the vector_fields of all rows, which are of one type, in their order. */
int scan_gather(struct scan *s);
void scan_gathered_free(struct scan_gathered *g); /* safe on NULL */
/* The vectors of 1 to EVENT_VECTOR_ROWS plain rows. */
void scan_vectors(const struct scan *s, const struct scan_row *row, uint32_t n,
                  struct event_vectors *ret);

/* The wire type of a field of plain rows, or SCAN_NO_KIND if they have no column for it. */
#define SCAN_NO_KIND 6u
unsigned scan_kind(enum scan_message message, unsigned field);

#endif
