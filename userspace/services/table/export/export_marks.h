/*
 * export_marks.h - the columns of marks (event/marks.h): their names and types, and their values in
 * a batch.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_TABLE_EXPORT_EXPORT_MARKS_H
#define SLUICE_TABLE_EXPORT_EXPORT_MARKS_H

#include "event/rows.h"
#include "table/columns/column_batch.h"

/* Without the suffix of its offset. */
const char *export_marks_name(enum mark_value value, bool is_text);
/* Describes the chosen column with this number. */
struct column export_marks_column(const struct rows_columns *chosen, unsigned number);

/* Fills the columns of marks in the batch's last n rows. A mid is rounded as that of bars is.
 * Returns how many rows have another rounded value, or -ENOMEM. */
int export_marks_put(struct column_batch *b, const struct rows_columns *chosen,
                     const struct mark *marks, uint32_t n);

#endif
