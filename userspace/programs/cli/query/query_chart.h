/*
 * query_chart.h - bars as candles in a terminal: a chart for each symbol.
 *
 * A column is a bar, or several where there is no room for all. The width is the terminal's, else
 * that of $COLUMNS, else 80. Without UTF-8 in the locale the chart is ASCII.
 *
 * Thread:  one.
 * Memory:  48 bytes for each bar of a symbol, and 144 for each stored bar.
 */
#ifndef SLUICE_CLI_QUERY_QUERY_CHART_H
#define SLUICE_CLI_QUERY_QUERY_CHART_H

#include "event/bar_out.h"

/* Bars come in the order of symbols, then times. Return 0, -ENOMEM, or -EIO: stdout refused. */
int query_chart_add(const struct bar_out *bar);
/* Keeps a stored bar, in any order. Each symbol gets a chart for each length. An event without a
 * bar is left out. Returns 0, -ENOMEM or -EBADMSG. */
int query_chart_add_stored(const uint8_t *event, size_t bytes);
/* After the last bar. */
int query_chart_end(void);

#endif
