/*
 * send_futures.c - keeps a vendor's perpetual futures apart from its spot market.
 *
 * Binance and Bybit call both BTCUSDT, and give their files the same names. Bars are made by
 * symbol, so the futures get another one. Their source and their ids stay those of the vendor's
 * symbol: a node knows an event by these, so what release 0.3 has loaded is not stored again. Only
 * the index gets other ids, since its bar can have the same cells as that of the mark price.
 *
 * The columns are those of https://github.com/binance/binance-public-data.
 */
#include "cli/send/send.h"

#include <string.h>

#include "import/mapping/mapping_set.h"

#define SPOT_DECIMALS 8u /* all spot prices of Binance are written with so many */

/* Spot and futures have the same columns, but only futures have a header, since 2022. */
static enum send_market klines_market(const struct send_events *e)
{
    const struct survey *s = &e->plan->survey;
    const char *point = strchr(s->column[1].first, '.');

    if (strcasestr(e->full_name, "/spot/") != NULL ||
        (point != NULL && strlen(point + 1) == SPOT_DECIMALS) || s->column[0].unit == FORM_TIME_US)
        return SEND_MARKET_PLAIN;
    return e->layout.has_header || strcasestr(e->full_name, "/futures/") != NULL
               ? SEND_MARKET_FUTURES
               : SEND_MARKET_UNKNOWN;
}

/* Klines of mark prices, of the index and of the premium have the names and the columns of the
 * market's own. Their prices move and their count is set, but they never have a volume. */
static enum send_market reference_market(const struct send_events *e)
{
    const struct survey *s = &e->plan->survey;
    const struct survey_column *high = &s->column[2], *low = &s->column[3], *volume = &s->column[5],
                               *count = &s->column[8];

    if (s->columns < 9 || (volume->kinds & SURVEY_SET) != 0)
        return SEND_MARKET_PLAIN;
    if (strcasestr(e->full_name, "/markPriceKlines/") != NULL)
        return SEND_MARKET_MARK;
    if (strcasestr(e->full_name, "/indexPriceKlines/") != NULL)
        return SEND_MARKET_INDEX;
    if (strcasestr(e->full_name, "/premiumIndexKlines/") != NULL)
        return SEND_MARKET_PREMIUM;
    return (count->kinds & SURVEY_SET) != 0 || strcmp(high->first, low->first) != 0
               ? SEND_MARKET_REFERENCE
               : SEND_MARKET_PLAIN;
}

/* Only spot trades say whether they had the best price. */
static enum send_market binance_market(const struct send_events *e, const char *format)
{
    const struct survey *s = &e->plan->survey;
    unsigned flags = 0;
    bool is_spot;

    for (unsigned i = 0; i < s->columns; i++)
        flags += strcasecmp(s->column[i].first, "true") == 0 ||
                 strcasecmp(s->column[i].first, "false") == 0;
    if (strcmp(format, "klines") == 0)
        return klines_market(e);
    if (strcmp(format, "trades") == 0 || strcmp(format, "aggtrades") == 0)
        is_spot = flags != 1;
    else if (strcmp(format, "aggtrades-json") == 0)
        is_spot = strstr(e->layout.text, "\"M\"") != NULL;
    else
        return SEND_MARKET_PLAIN;
    return is_spot ? SEND_MARKET_PLAIN : SEND_MARKET_FUTURES;
}

/* BitMEX has the same columns with dates, and its own names for spot. */
static bool is_bybit_perpetual(const struct survey *s)
{
    bool has_number = false, has_symbol = false;

    for (const struct survey_column *c = s->column; c < s->column + s->columns; c++) {
        const char *usdt = strstr(c->first, "USDT");

        has_number |= csv_name_is(c->name, "timestamp") && (c->first_kinds & SURVEY_EPOCH) != 0;
        has_symbol |= csv_name_is(c->name, "symbol") && usdt != NULL && usdt[4] == '\0';
    }
    return has_number && has_symbol;
}

enum send_market send_market_find(const struct send_events *e)
{
    const char *format = e->mapping_name, *name = basename(e->name), *text = e->layout.text;
    const char *ready =
        format != NULL ? mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, format)
                       : NULL;

    /* A cluster's own format may have the name of a ready one. */
    if (ready == NULL || (format != e->based_on && strcmp(ready, e->mapping_text) != 0) ||
        e->options->from != SEND_FROM_FILES)
        return SEND_MARKET_PLAIN;
    const enum send_market reference =
        strcmp(format, "binance-klines") == 0 && e->options->table.symbol == NULL
            ? reference_market(e)
            : SEND_MARKET_PLAIN;

    if (reference != SEND_MARKET_PLAIN || e->options->source != NULL)
        return reference;
    if (strcmp(format, "bybit-trades") == 0)
        return is_bybit_perpetual(&e->plan->survey) ? SEND_MARKET_FUTURES : SEND_MARKET_PLAIN;
    /* One recording may have both markets, and books that no message tells apart. */
    if (strcmp(format, "binance-stream") == 0)
        return strstr(text, "\"X\"") != NULL || strstr(text, "\"pu\"") != NULL ? SEND_MARKET_UNKNOWN
                                                                               : SEND_MARKET_PLAIN;
    /* BTCUSD_PERP and BTCUSDT_240329 are futures by their names. */
    if (strncmp(format, "binance-", 8) != 0 || e->options->table.symbol != NULL ||
        name[strcspn(name, "_-")] == '_')
        return SEND_MARKET_PLAIN;
    return binance_market(e, format + 8);
}

const char *send_market_suffix(enum send_market market)
{
    static const char *const suffixes[] = {
        [SEND_MARKET_FUTURES] = "_PERP",        [SEND_MARKET_MARK] = "_MARK",
        [SEND_MARKET_INDEX] = "_INDEX",         [SEND_MARKET_PREMIUM] = "_PREMIUM",
        [SEND_MARKET_REFERENCE] = "_REFERENCE",
    };

    return suffixes[market] != NULL ? suffixes[market] : "";
}

/* A mapper writes the time and the symbol after the id. */
size_t send_market_rename(enum send_market market, uint8_t *event, size_t bytes, size_t id_at,
                          size_t id_bytes)
{
    const char *suffix = send_market_suffix(market);
    uint8_t *symbol = event + id_at + id_bytes + 1 + sizeof(uint64_t);
    uint8_t *end = symbol + 2 + symbol[1];

    if (symbol[0] >> 3 != sluice_v1_Event_symbol_tag)
        return bytes;
    for (size_t i = 0; market == SEND_MARKET_INDEX && i < id_bytes / 2; i++) {
        const uint8_t first = event[id_at + i]; /* backwards, it is as unique and as long */

        event[id_at + i] = event[id_at + id_bytes - 1 - i];
        event[id_at + id_bytes - 1 - i] = first;
    }
    memmove(end + strlen(suffix), end, (size_t)(event + bytes - end));
    memcpy(end, suffix, strlen(suffix));
    symbol[1] += strlen(suffix);
    return bytes + strlen(suffix);
}
