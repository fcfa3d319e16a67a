/*
 * row_list.h - asks about all rows of a replacement by time or by series, and keeps the verdicts.
 * The node then reads each stored event about once, however the files are sorted. A list begins as
 * zeros, takes rows, and is then sorted once.
 *
 * Memory:  48 bytes for each row, and a cover. Without memory the program ends.
 * Errors:  those of row_check.h.
 */
#ifndef SLUICE_CLI_LOAD_ROW_LIST_H
#define SLUICE_CLI_LOAD_ROW_LIST_H

#include "cli/load/row_check.h"

struct row_list {
    struct cover names; /* has the rows' series */
    struct listed_row *row;
    size_t n, room;
    bool is_by_series; /* otherwise the rows are sorted by time */
};

void row_list_add(struct row_list *l, const struct row_fields *f);
void row_list_sort(struct row_list *l);
/* Renews the verdicts of some rows from the position *at on, and moves *at past them. */
int row_list_ask(struct row_list *l, struct row_check *c, size_t *at);
/* As row_check_find(), but it asks only if a row is not in the list, because a file has changed. */
int row_list_find(const struct row_list *l, struct row_check *c, const struct row_fields *row,
                  size_t n, struct row_verdict *ret);
void row_list_fini(struct row_list *l);

#endif
