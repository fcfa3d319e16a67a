/*
 * patch.h - replaces those one-minute bars of an index that include trades which a query does not
 * see: withdrawn ones, and those of other sources. Patches are cached (opened_key()).
 *
 * Thread:  that of the query. A finished patch never changes.
 * Memory:  144 bytes for each replaced minute of a symbol, and 200 more while the patch is made.
 * Limits:  PATCH_MINUTES_MAX in a part.
 */
#ifndef SLUICE_STORE_BARS_PATCH_H
#define SLUICE_STORE_BARS_PATCH_H

#include "query/bars/making.h"

#define PATCH_MINUTES_MAX 131072u

/* Finds or makes the patch for the query's symbols and whole minutes. *ret is for unpacked_put(),
 * and NULL if the patch would be too large. Returns as a step of making.h. */
int patch_get(struct making *m, const struct opened *o, struct unpacked **ret);

/* Returns the bar or its replacement, which may have no trades. */
const struct index_bar *patch_apply(const struct unpacked *patch, const struct index_symbol *symbol,
                                    const struct index_bar *bar);

#endif
