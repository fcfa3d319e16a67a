/*
 * csv.h - trades as lines that the databases take in: source,id,ts,symbol,price,size,type.
 */
#ifndef SLUICE_TESTS_BENCH_CSV_H
#define SLUICE_TESTS_BENCH_CSV_H

#include <stdio.h>

#include "tests/lib/trades.h"

#define CSV_LINE_BYTES 200u

/* Appends lines of the next trades to buf as long as there is room. Returns the bytes, 0 when there
 * is no trade left. */
static inline size_t csv_write(struct trades *trades, char *buf, size_t bytes)
{
    size_t n = 0;

    while (trades->next < trades->events && bytes - n >= CSV_LINE_BYTES) {
        struct sample_trade t;

        trades_next(trades, &t);
        n += (size_t)snprintf(buf + n, bytes - n, "%s,%s,%llu,%s,%lld.%04lld,%u,1\n", t.source,
                              t.id, (unsigned long long)t.time_ns, t.symbol,
                              (long long)t.price / 10000, (long long)t.price % 10000, t.size);
    }
    return n;
}

#endif
