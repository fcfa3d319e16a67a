/*
 * median.h - the middle of several measures, for benches.
 */
#ifndef SLUICE_TESTS_MEDIAN_H
#define SLUICE_TESTS_MEDIAN_H

#include <stddef.h>

/* Sorts the values. Of an even number, it returns the mean of the two in the middle. */
double median(double *values, size_t n);

/* The thread's processor time for one call, in nanoseconds: the median of nine rounds of n calls,
 * after one call that warms the caches. */
double median_call_ns(void (*once)(void *arg), void *arg, unsigned n);

#endif
