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

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/common/cli.h"
#include "collect/exchange/exchange_suffix.h"
#include "import/mapping/mapping_set.h"

#define SPOT_DECIMALS 8u /* all spot prices and volumes of Binance are written with so many */

/* --- symbols -------------------------------------------------------------------------------- */

/* The collector's rule for one exchange, and its answer for the last symbol. */
struct send_namesakes {
    const char *format; /* only compared with send_events.mapping_name */
    char suffix_for[EXCHANGE_SUFFIX_FOR_BYTES];
    char symbol[UINT8_MAX + 1];
    size_t symbol_bytes;
    bool has_namesake;
};

/* Returns the collector's description of the futures of a format's vendor, or NULL. */
static const char *futures_exchange(const char *format)
{
    if (format == NULL)
        return NULL;
    return mapping_is_of_vendor(format, "binance") ? "binance-futures"
           : mapping_is_of_vendor(format, "bybit") ? "bybit"
                                                   : NULL;
}

bool send_market_has_namesake(struct send_events *e, const void *symbol, size_t bytes)
{
    struct send_namesakes *n = e->namesakes = e->namesakes ?: cli_alloc(sizeof *n);
    const bool is_same_format = n->format == e->mapping_name;

    if (is_same_format && bytes == n->symbol_bytes && memcmp(symbol, n->symbol, bytes) == 0)
        return n->has_namesake;
    const char *exchange = futures_exchange(e->mapping_name);

    if (exchange == NULL)
        return false;
    if (!is_same_format && exchange_ready_suffix_for(exchange, n->suffix_for) < 0)
        exit(send_error(SEND_BAD_INPUT, "%s", strerror(ENOMEM)));
    n->format = e->mapping_name;
    n->symbol_bytes = MIN(bytes, sizeof n->symbol - 1);
    *(char *)mempcpy(n->symbol, symbol, n->symbol_bytes) = '\0';
    n->has_namesake = exchange_suffix_applies(n->suffix_for, n->symbol);
    return n->has_namesake;
}

/* --- markets -------------------------------------------------------------------------------- */

static bool has_spot_decimals(const struct survey_column *c)
{
    const char *point = strchr(c->first, '.');

    return point != NULL && strlen(point + 1) == SPOT_DECIMALS;
}

/* Returns where the last directory with this name ends in the path, or 0. */
static size_t directory_end(const char *path, const char *name)
{
    size_t end = 0;

    for (const char *at = path; (at = strcasestr(at, name)) != NULL; at++)
        end = (size_t)(at - path) + strlen(name);
    return end;
}

/* Spot and futures have the same columns, but only futures have a header, since 2022. A spreadsheet
 * drops the zeros of spot prices, so without a header only a directory tells those from futures. */
static enum send_market klines_market(const struct send_events *e)
{
    const struct survey *s = &e->plan->survey;
    const size_t spot = directory_end(e->full_name, "/spot/"),
                 futures = directory_end(e->full_name, "/futures/");

    if ((has_spot_decimals(&s->column[1]) && has_spot_decimals(&s->column[5])) ||
        s->column[0].unit == FORM_TIME_US)
        return SEND_MARKET_PLAIN;
    if (spot > futures)
        return e->layout.has_header ? SEND_MARKET_DOUBTFUL : SEND_MARKET_PLAIN;
    return e->layout.has_header || futures > 0 ? SEND_MARKET_FUTURES : SEND_MARKET_DOUBTFUL;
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
    if (strcmp(format, "depth") == 0)
        return SEND_MARKET_FUTURES;
    if (strcmp(format, "trades") == 0 || strcmp(format, "aggtrades") == 0)
        is_spot = flags != 1;
    else if (strcmp(format, "aggtrades-json") == 0)
        is_spot = strstr(e->layout.text, "\"M\"") != NULL;
    else
        return SEND_MARKET_PLAIN;
    return is_spot ? SEND_MARKET_PLAIN : SEND_MARKET_FUTURES;
}

/* BitMEX has the same columns with dates, and its own names for spot. */
static bool is_bybit_perpetual(struct send_events *e)
{
    bool has_number = false, has_symbol = false;

    SURVEY_EACH (c, &e->plan->survey) {
        has_number |= csv_name_is(c->name, "timestamp") && (c->first_kinds & SURVEY_EPOCH) != 0;
        if (csv_name_is(c->name, "symbol"))
            has_symbol = c->runs > 1 || send_market_has_namesake(e, c->first, strlen(c->first));
    }
    return has_number && has_symbol;
}

/* Bybit's books and klines are alike in both markets, so only trades or a category show spot. */
static bool may_be_bybit_futures(const char *text)
{
    const bool shows_spot =
        strstr(text, "\"publicTrade.") != NULL || strstr(text, "\"spot\"") != NULL;

    return !shows_spot || strstr(text, "Tick\"") != NULL || strstr(text, "\"linear\"") != NULL;
}

/* Does Binance's first kline lack the decimals of spot in its volume? */
static bool has_futures_kline(const char *text)
{
    const char *kline = strstr(text, "\"kline\"");
    const char *volume = kline != NULL ? strstr(kline, "\"v\"") : NULL;

    if (volume == NULL)
        return false;
    volume += strlen("\"v\"");
    volume += strspn(volume, ": \"0123456789");
    return *volume != '.' || strspn(volume + 1, "0123456789") != SPOT_DECIMALS;
}

/* May a recording have futures? It may have both markets, and books that no message tells apart. */
static bool may_have_futures(const char *format, const char *text)
{
    if (strcmp(format, "bybit") == 0)
        return may_be_bybit_futures(text);
    return strstr(text, "\"X\"") != NULL || strstr(text, "\"pu\"") != NULL ||
           strstr(text, "\"bookTicker\"") != NULL || has_futures_kline(text) ||
           (strstr(text, "\"aggTrade\"") != NULL && strstr(text, "\"M\"") == NULL);
}

static enum send_market market_of(struct send_events *e)
{
    const struct send_options *o = e->options;
    const char *format = e->mapping_name, *name = basename(e->name);
    const enum send_market reference =
        strcmp(format, "binance-klines") == 0 && o->table.symbol == NULL ? reference_market(e)
                                                                         : SEND_MARKET_PLAIN;

    if (reference != SEND_MARKET_PLAIN)
        return reference;
    if (o->market != 0 || o->source != NULL)
        return o->market == SEND_SAID_FUTURES ? SEND_MARKET_FUTURES : SEND_MARKET_PLAIN;
    if (strcmp(format, "bybit-trades") == 0)
        return is_bybit_perpetual(e) ? SEND_MARKET_FUTURES : SEND_MARKET_PLAIN;
    if (strcmp(format, "binance-stream") == 0 || strcmp(format, "bybit") == 0)
        return may_have_futures(format, e->layout.text) ? SEND_MARKET_DOUBTFUL : SEND_MARKET_PLAIN;
    /* The other files have their symbol in their name, but for those of books. */
    if (o->table.symbol != NULL || (strcmp(format, "binance-depth") != 0 &&
                                    !send_market_has_namesake(e, name, strcspn(name, "-"))))
        return SEND_MARKET_PLAIN;
    return binance_market(e, format + strlen("binance-"));
}

int send_market_find(struct send_events *e)
{
    const char *format = e->mapping_name;
    const char *ready =
        format != NULL ? mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, format)
                       : NULL;
    /* A cluster's own format may have the name of a ready one. */
    const bool has_markets = ready != NULL && futures_exchange(format) != NULL &&
                             (format == e->based_on || strcmp(ready, e->mapping_text) == 0);

    if (has_markets && e->options->from == SEND_FROM_FILES)
        e->market = market_of(e);
    if (has_markets || e->options->market != SEND_SAID_FUTURES)
        return 0;
    return text_refuse(e->error, sizeof e->error,
                       "is in no format of Binance or Bybit, so --market futures cannot name its "
                       "symbols: leave the option out");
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
int send_market_rename(struct send_events *e, uint8_t *event, size_t id_at, size_t id_bytes)
{
    const enum send_market market = e->market;
    const char *suffix = send_market_suffix(market);
    uint8_t *symbol = event + id_at + id_bytes + 1 + sizeof(uint64_t);
    uint8_t *end = symbol + 2 + symbol[1];

    if (symbol[0] >> 3 != sluice_v1_Event_symbol_tag ||
        (market < SEND_MARKET_MARK && !send_market_has_namesake(e, symbol + 2, symbol[1])))
        return 0;
    if (market == SEND_MARKET_DOUBTFUL)
        return send_doubt(
            e,
            "%.*s may be the spot market or the perpetual future: --market spot keeps "
            "this symbol, and --market futures adds _PERP to it",
            (int)symbol[1], (const char *)symbol + 2);
    for (size_t i = 0; market == SEND_MARKET_INDEX && i < id_bytes / 2; i++) {
        const uint8_t first = event[id_at + i]; /* backwards, it is as unique and as long */

        event[id_at + i] = event[id_at + id_bytes - 1 - i];
        event[id_at + id_bytes - 1 - i] = first;
    }
    memmove(end + strlen(suffix), end, (size_t)(event + e->mapped_bytes - end));
    memcpy(end, suffix, strlen(suffix));
    symbol[1] += strlen(suffix);
    e->mapped_bytes += strlen(suffix);
    return 0;
}
