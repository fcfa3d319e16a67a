/*
 * trade_exchanges.c - see trade_exchanges.h.
 */
#include "net/trades/trade_exchanges.h"

#include <assert.h>
#include <string.h>

/* To add an exchange, add one row anywhere, and give its formats numbers that no other has.
 *
 * If the exchange has_row_numbers, list each format's own source in its looks_in. The search then
 * finds a trade that is sent again by its event id. Otherwise the sender would pair that trade with
 * another stored one of the same millisecond, side, price and size.
 *
 * The table is laid out by hand, so that each format begins a line. */
/* clang-format off */
static const struct trade_exchange exchanges[] = {
    { .name = "binance", .files_source = "binance-trades", .futures_source = "binance-futures",
      .format = {
        { .number = 1, .name = "binance-trades", .is_file = true, .spot_columns = 7,
          .looks_in = { "binance", "binance-stream", "binance-rest" }, .closes_gaps = true },
        { .number = 2, .name = "binance-aggtrades", .is_file = true, .spot_columns = 8,
          .has_only_aggregates = true,
          .looks_in = { "binance", "binance-stream", "binance-aggtrades-json" } },
        { .number = 3, .name = "binance-stream",
          .looks_in = { "binance-trades", "binance-aggtrades" } },
        { .number = 4, .name = "binance-rest", .looks_in = { "binance-trades" } },
        { .number = 5, .name = "binance-aggtrades-json", .looks_in = { "binance-aggtrades" } } } },
    { .name = "bybit", .files_source = "bybit-trades", .has_row_numbers = true,
      .format = {
        { .number = 6, .name = "bybit-trades", .is_file = true,
          .looks_in = { "bybit", "bybit-spot", "bybit-trades" } },
        { .number = 7, .name = "bybit", .looks_in = { "bybit-trades", "bybit" } } } },
    { .name = "okx", .files_source = "okx-trades", .has_aggregates = true,
      .format = {
        { .number = 8, .name = "okx-trades", .is_file = true,
          .looks_in = { "okx" }, .closes_gaps = true },
        { .number = 9, .name = "okx", .looks_in = { "okx-trades" } } } },
    { .name = "kraken",
      .format = {
        { .number = 10, .name = "kraken", .looks_in = { "kraken" } } } },
};
/* clang-format on */

#define EXCHANGES_END (exchanges + sizeof exchanges / sizeof *exchanges)

static bool is_named(const char *listed, const char *name)
{
    return listed != NULL && strcmp(listed, name) == 0;
}

const struct trade_format *trade_format_find(const char *name)
{
    for (const struct trade_exchange *x = exchanges; name != NULL && x < EXCHANGES_END; x++) {
        for (size_t i = 0; i < TRADE_FORMATS_MAX; i++) {
            if (!is_named(x->format[i].name, name))
                continue;
            assert(trade_exchange_of_format(x->format[i].number) == x);
            return &x->format[i];
        }
    }
    return NULL;
}

const char *trade_format_source(const struct trade_format *f, size_t i, unsigned columns)
{
    assert(i < TRADE_FORMAT_SOURCES);
    if (i > 0 || columns >= f->spot_columns)
        return f->looks_in[i];
    const struct trade_exchange *x = trade_exchange_of_format(f->number);

    assert(x != NULL && x->futures_source != NULL);
    return x->futures_source;
}

const struct trade_exchange *trade_exchange_of_format(uint16_t number)
{
    for (const struct trade_exchange *x = exchanges; number != 0 && x < EXCHANGES_END; x++)
        for (size_t i = 0; i < TRADE_FORMATS_MAX; i++)
            if (x->format[i].number == number)
                return x;
    return NULL;
}

const struct trade_exchange *trade_exchange_of_source(const char *source)
{
    for (const struct trade_exchange *x = exchanges; x < EXCHANGES_END; x++)
        if (strncmp(source, x->name, strlen(x->name)) == 0)
            return x;
    return NULL;
}

const char *trade_files_source(const char *source)
{
    const struct trade_exchange *x = trade_exchange_of_source(source);

    return x != NULL ? x->files_source : NULL;
}

bool trade_source_is_listed(const char *source)
{
    for (const struct trade_exchange *x = exchanges; x < EXCHANGES_END; x++) {
        if (is_named(x->futures_source, source))
            return true;
        for (size_t i = 0; i < TRADE_FORMATS_MAX; i++)
            for (size_t k = 0; k < TRADE_FORMAT_SOURCES; k++)
                if (is_named(x->format[i].looks_in[k], source))
                    return true;
    }
    return false;
}

static bool looks_in(const char *sender, const char *source)
{
    const struct trade_format *f = trade_format_find(sender);

    if (f == NULL)
        return false;
    if (f->spot_columns > 0 && is_named(trade_format_source(f, 0, 0), source))
        return !f->has_only_aggregates;
    for (size_t i = f->has_only_aggregates; i < TRADE_FORMAT_SOURCES; i++)
        if (is_named(f->looks_in[i], source))
            return true;
    return false;
}

bool trade_sources_are_matched(const char *a, const char *b)
{
    return looks_in(a, b) || looks_in(b, a);
}

const char *trade_source_venue(const char *source)
{
    /* The exchanges of programs/collect/exchanges/ and import/formats/, the longer name first. */
    static const char *const venues[] = { "binance-futures", "binance",  "bitstamp", "bybit-spot",
                                          "bybit",           "coinbase", "deribit",  "gate",
                                          "hyperliquid",     "kraken",   "okx" };

    for (size_t i = 0; i < sizeof venues / sizeof *venues; i++) {
        const size_t bytes = strlen(venues[i]);

        if (strncmp(source, venues[i], bytes) == 0 &&
            (source[bytes] == '\0' || source[bytes] == '-'))
            return venues[i];
    }
    return "";
}
