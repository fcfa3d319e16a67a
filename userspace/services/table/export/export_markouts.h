/*
 * export_markouts.h - the columns of markouts (event/markout.h): their names and types, and their
 * values in a batch.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_TABLE_EXPORT_EXPORT_MARKOUTS_H
#define SLUICE_TABLE_EXPORT_EXPORT_MARKOUTS_H

#include "event/rows.h"
#include "table/columns/column_batch.h"

/* Without the suffix of its offset. */
const char *export_markouts_name(enum markout_value value, bool is_text);
/* Describes the chosen column with this number. */
struct column export_markouts_column(const struct rows_columns *chosen, unsigned number);

/* Fills the columns of markouts in the batch's last n rows. A mid is rounded as that of bars is.
 * Returns how many rows have another rounded value. */
int export_markouts_put(struct column_batch *b, const struct rows_columns *chosen,
                        const struct markout *markouts, uint32_t n);

#endif
