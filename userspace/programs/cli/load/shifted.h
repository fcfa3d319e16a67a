/*
 * shifted.h - finds an earlier load of the same rows in another time zone, which may have no id and
 * no time in common with this load (docs/design/loads.md). A search begins as zeros, takes the
 * run's first rows, asks one question, and then warns.
 *
 * Errors:  none. The times around a load may be in frozen packs, which must not disturb the load.
 */
#ifndef SLUICE_CLI_LOAD_SHIFTED_H
#define SLUICE_CLI_LOAD_SHIFTED_H

#include "cli/load/row_check.h"

#define SHIFTED_SAMPLES_MAX 6u

struct shifted {
    struct cover_series series;                    /* of the first row */
    struct row_digest sample[SHIFTED_SAMPLES_MAX]; /* their times and values all differ */
    unsigned samples, rows;
    bool has_other_symbols, is_asked;
    int64_t shift_ns; /* from the samples to their stored copies; 0: none were found */
    uint64_t index;   /* the record of one such copy */
};

void shifted_add(struct shifted *s, const struct row_fields *row);
/* Searches the records up to `before`, where 0 means the log's end. Further calls do nothing. */
void shifted_find(struct shifted *s, struct row_check *c, uint64_t before);
/* Warns if the copies begin outside the sorted cover. Other checks report events within it. */
void shifted_warn(const struct shifted *s, const struct cover *cover);

#endif
