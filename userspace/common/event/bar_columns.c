/*
 * bar_columns.c - chooses the columns that a request for bars has, and writes their cells as text.
 */
#include "event/bar_columns.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define AT(member) offsetof(sluice_v1_QueryBar, member)

enum { COMMON = 6, VOLUME = COMMON, TRADES, VWAP, QUOTES };

static const struct bar_column columns[] = {
    { "time", BAR_TIME, AT(time_ns), false },
    { "symbol", BAR_TEXT, AT(symbol), false },
    { "open", BAR_DECIMAL, AT(open), false },
    { "high", BAR_DECIMAL, AT(high), false },
    { "low", BAR_DECIMAL, AT(low), false },
    { "close", BAR_DECIMAL, AT(close), false },
    [VOLUME] = { "volume", BAR_DECIMAL, AT(volume), false },
    [TRADES] = { "trades", BAR_COUNT, AT(trades), false },
    [VWAP] = { "vwap", BAR_DECIMAL, AT(vwap), true },
    [QUOTES] = { "quotes", BAR_COUNT, AT(trades), false },
};

unsigned bar_columns(const sluice_v1_QueryRequest *r, const struct bar_column *ret[BAR_COLUMNS_MAX])
{
    const unsigned n = r->bar_vwap ? VWAP + 1 : TRADES + 1;

    for (unsigned i = 0; i < n; i++)
        ret[i] = &columns[i];
    if (r->bar_price == sluice_v1_QueryRequest_Price_TRADED)
        return n;
    ret[COMMON] = &columns[QUOTES];
    return COMMON + 1;
}

const char *bar_column_text(char made[TEXT_TIME_BYTES_MAX], const struct bar_column *c,
                            const sluice_v1_QueryRequest *r, const sluice_v1_QueryBar *bar,
                            enum time_form times)
{
    const char *cell = (const char *)bar + c->offset;
    uint64_t number;

    if (c->kind == BAR_TEXT || c->kind == BAR_DECIMAL)
        return cell;
    memcpy(&number, cell, sizeof number);
    if (c->kind == BAR_COUNT)
        snprintf(made, TEXT_TIME_BYTES_MAX, "%" PRIu64, number);
    else
        time_form_put_period(made, times, number, r->bar_seconds % 60 != 0);
    return made;
}
