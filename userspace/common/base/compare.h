/*
 * compare.h - the order of two numbers, for qsort() and bsearch().
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_BASE_COMPARE_H
#define SLUICE_BASE_COMPARE_H

/* -1, 0 or 1. Several keys are chained with `?:`. */
#define COMPARE(a, b) (((a) > (b)) - ((a) < (b)))

#endif
