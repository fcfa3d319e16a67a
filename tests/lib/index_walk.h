/*
 * index_walk.h - reads everything in an index.
 */
#ifndef SLUICE_TESTS_INDEX_WALK_H
#define SLUICE_TESTS_INDEX_WALK_H

#include "query/index/index.h"

/* Returns 0 or -EILSEQ. */
int index_walk(const struct index *x);

#endif
