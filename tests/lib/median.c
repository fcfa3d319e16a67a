/*
 * median.c - see median.h.
 */
#include "tests/lib/median.h"

#include <assert.h>
#include <stdlib.h>

#include "base/clock.h"

#define ROUNDS 9u

static int compare(const void *a, const void *b)
{
    const double x = *(const double *)a, y = *(const double *)b;

    return (x > y) - (x < y);
}

double median(double *values, size_t n)
{
    assert(n > 0);
    qsort(values, n, sizeof *values, compare);
    return (values[(n - 1) / 2] + values[n / 2]) / 2;
}

double median_call_ns(void (*once)(void *arg), void *arg, unsigned n)
{
    double ns[ROUNDS];

    once(arg);
    for (unsigned r = 0; r < ROUNDS; r++) {
        const uint64_t start = clock_read(CLOCK_THREAD_CPUTIME_ID);

        for (unsigned i = 0; i < n; i++)
            once(arg);
        ns[r] = (double)(clock_read(CLOCK_THREAD_CPUTIME_ID) - start) / n;
    }
    return median(ns, ROUNDS);
}
