/*
 * reading.h - sums up how a run reads one file, and compares that with the cluster's records of
 * earlier loads (docs/design/loads.md#the-guard). A reading begins as zeros, and takes the file's
 * events in their order.
 *
 * Records outlive a release, so every release must make the same digests of the same events.
 *
 * Memory:  the samples, and a map entry for each series. Without memory the program ends.
 */
#ifndef SLUICE_CLI_LOAD_READING_H
#define SLUICE_CLI_LOAD_READING_H

#include "cli/load/digest_map.h"
#include "net/trades/known_rows.h"

#define READING_FIRST_SAMPLES  8u
#define READING_SPREAD_SAMPLES 14u

/* Rows at equal distances. */
struct spread {
    sluice_v1_LoadQuestion_samples_t sample[READING_SPREAD_SAMPLES];
    uint64_t rows;
    unsigned n, distance_log2;
};

struct reading {
    sluice_v1_Load load;           /* reading_add() sets the members that follow from the events */
    uint64_t head[64], prices[64]; /* the digests of the first 1, 2, 4, ... events */
    uint64_t price_digest, last_series;
    struct digest_map names; /* has the keys of all series, and the hashes of their sources */
    bool has_own_types;      /* which have their names from the cluster's settings */
    char symbol[KNOWN_SYMBOL_BYTES]; /* of the first event */

    sluice_v1_LoadSpan *span; /* one for each source; owned */
    size_t spans, span_room, last_span;

    /* The first rows with distinct prices, then rows at equal distances, and the last row. */
    sluice_v1_LoadQuestion_samples_t first[READING_FIRST_SAMPLES], last;
    struct spread later, trades; /* of the rows after `first`, and of all trades */
    uint64_t first_prices[READING_FIRST_SAMPLES];
    unsigned firsts;
};

/* Load.label has three digests, each of which may be 0. */
#define LABEL_GIVEN   UINT64_C(0xffffffff00000000) /* the symbol or day that all rows got */
#define LABEL_ROWS    UINT64_C(0x00000000ffff0000) /* the options that choose rows */
#define LABEL_COLUMNS UINT64_C(0x000000000000ffff) /* the names of the columns of prices */

/* What an earlier load of the same file is to this reading. */
enum kinship {
    KIN_SAME_READING,
    KIN_OTHER_READING, /* the file would be stored a second time */
    KIN_OTHER_SOURCE,  /* likewise, but in another source */
    KIN_OTHER_DATA,    /* such as another column of a wide file */
};

/* The last suffix_bytes of the event's id are those of a generation, and do not count. */
void reading_add(struct reading *r, const struct row_fields *f, size_t suffix_bytes);
void reading_samples(const struct reading *r, sluice_v1_LoadQuestion *q);
void reading_trade_samples(const struct reading *r, sluice_v1_LoadQuestion *q);
/* Do this reading's first events equal those of the load? False if that is not known. */
bool reading_begins_like(const struct reading *r, const sluice_v1_Load *load);
/* Has the load as many rows, with the same prices? */
bool reading_has_prices_of(const struct reading *r, const sluice_v1_Load *load);
/* Has the load another series, whose prices come from other columns? */
bool reading_has_other_columns(const struct reading *r, const sluice_v1_Load *load);
enum kinship reading_kinship(const struct reading *r, const sluice_v1_Load *load);
/* Leaves zeros. */
void reading_fini(struct reading *r);

#endif
