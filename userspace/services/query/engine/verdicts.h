/*
 * verdicts.h - holds a query's pattern against the plain rows of a scan. It asks the pattern once
 * for each combination of the values that the pattern reads, and remembers the verdict. So it needs
 * no comparisons of its own, and a filter on a size costs a look-up for each row.
 *
 * Thread:  that of the scan.
 * Memory:  about 140 KiB, and 256 KiB more for a pattern that reads texts or several fields.
 */
#ifndef SLUICE_STORE_QUERY_VERDICTS_H
#define SLUICE_STORE_QUERY_VERDICTS_H

#include "query/engine/scan.h"

/* The fields that the query's pattern reads, or 0 if only the query's own thread can ask it. */
uint32_t verdicts_fields(const struct query *q);

/* Adds ROW_MATCHES or ROW_MATCHES_NOT to the flags of the selected plain rows, and deselects those
 * that the scan leaves out. Those fields are loaded. A scan keeps its pattern until
 * verdicts_forget(). */
int verdicts_judge(struct scan *s, struct scan_selection *rows, uint32_t fields);
/* Both are safe on NULL. */
void verdicts_forget(struct verdicts *v);
void verdicts_close(struct verdicts *v);

#endif
