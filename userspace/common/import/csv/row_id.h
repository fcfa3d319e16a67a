/*
 * row_id.h - ids for rows that have none, so that a table may be sent twice.
 *
 * The id is a digest of what the event says, without its source: so it is the same whatever order
 * the columns have, however the numbers are spelled and whatever stands above or below the row.
 * Equal rows are trades of their own (two of one size at one price in one millisecond): the second
 * one has its number in the digest, and so has another id, the same each time.
 *
 * Ids are compared with those of earlier releases, so the digest never changes: a field that is
 * new is left out of it where it is 0 or empty, as all are. A bar's volume is left out where
 * release 0.3 did not read it.
 *
 * Thread:  one reader, one thread.
 * Memory:  16 MiB, of which a short table touches little. Equal rows are told apart as long as
 *          fewer than ROW_IDS_KEPT other rows are between them.
 */
#ifndef SLUICE_IMPORT_CSV_ROW_ID_H
#define SLUICE_IMPORT_CSV_ROW_ID_H

#include "import/event_form.h"

#define ROW_IDS_KEPT      262144u
#define ROW_IDS_QUEUED    1024u
#define ROW_ID_BYTES      36u
#define ROW_ID_TEXT_BYTES 262144u

struct row_seen {
    uint64_t digest; /* 0: free */
    uint64_t n;
};

struct row_ids {
    struct row_seen *now,
        *before;        /* two tables of rows: the older one is dropped when one is full */
    size_t n;           /* in now */
    uint64_t rotations; /* how often a table was dropped */
    /* The last rows, which are not in the tables yet: a ring. */
    struct row_seen queue[ROW_IDS_QUEUED];
    uint64_t queued, entered; /* how many rows have gone into the ring, and from it to the tables */
    uint64_t newest_ns;       /* the latest time of all rows */
    uint64_t newest_from;     /* the value of `queued` before the first row of that time */
    bool lacks_volume;        /* a bar's does not count; the caller's to set */
    char text[ROW_ID_TEXT_BYTES]; /* what the event says */
};

/* 0 or -ENOMEM. row_ids_fini() is due in any case. */
int row_ids_init(struct row_ids *r);
void row_ids_fini(struct row_ids *r);

/* Gives the event its id, which has the form of a UUID. */
void row_id_make(struct row_ids *r, sluice_v1_Event *event);

/* Gives the event the id that it has after so many equal rows, and returns a digest of that id,
 * which is not 0. Any thread may call it, with its own scratch text. */
uint64_t row_id_set(sluice_v1_Event *e, bool has_volume, uint64_t before,
                    char text[ROW_ID_TEXT_BYTES]);
/* Adds a row by the digest of its first id. Returns how many equal rows were added before. */
uint64_t row_ids_count(struct row_ids *r, uint64_t digest, uint64_t ns);
/* Prefetches the memory that such a call will need. */
void row_ids_expect(const struct row_ids *r, uint64_t digest, uint64_t ns);

/* The steps of row_id_set(), for a caller that counts the equal rows before this one itself. */
size_t row_id_say(const sluice_v1_Event *e, bool has_volume, char ret[ROW_ID_TEXT_BYTES]);
uint64_t row_id_put(const char *text, size_t bytes, uint64_t before, sluice_v1_Event *event);

#endif
