/*
 * places.h - the buckets that have objects of this node's archive: its own, and those from which
 * it has yet to copy. DATA/archive-places has a JSON object for each, one on a line:
 *
 *   format                 1
 *   url, endpoint, region  as in locator.h
 *   index, timeS           the point of a restore from there; 0: it was this cluster's bucket
 *   witness                if the new bucket has this object, it has got all of that place's
 *   copied                 only the table is left there
 *
 * Thread:  one for a directory.
 * Errors:  a negative errno; -EILSEQ: the file is damaged.
 */
#ifndef SLUICE_ARCHIVER_HOLDINGS_PLACES_H
#define SLUICE_ARCHIVER_HOLDINGS_PLACES_H

#include "archiver/holdings/holdings.h"
#include "archive/locator.h"

#define PLACES_FILE "archive-places"
#define PLACES_MAX  8u

struct place {
    struct locator at; /* its object is the witness */
    struct holding_point point;
    bool is_copied;
};

struct places {
    size_t n;
    struct place at[PLACES_MAX];
};

/* The object places/HASH says that a bucket has all that the one with this URL had. Each bucket
 * has its own, so a copy that somebody makes by hand has it, too. */
struct bucket_object places_witness(const char *url);
struct place places_of(const struct bucket *b, struct holding_point point);

int places_parse(struct places *ret, const char *text, size_t bytes);
/* -ENOENT: there is no file, and the list is empty. */
int places_load(struct places *ret, const char *data_dir);
/* Durable when it returns 0. An empty list removes the file. */
[[nodiscard]] int places_save(const struct place *at, size_t n, const char *data_dir);

#endif
