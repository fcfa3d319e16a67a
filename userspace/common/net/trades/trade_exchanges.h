/*
 * trade_exchanges.h - the exchanges whose trades come in several formats, and the sources in which
 * the sender of each format looks for other copies of its trades (docs/design/trades.md).
 */
#ifndef SLUICE_NET_TRADES_TRADE_EXCHANGES_H
#define SLUICE_NET_TRADES_TRADE_EXCHANGES_H

#include <stddef.h>
#include <stdint.h>

#define TRADE_FORMAT_SOURCES 3u
#define TRADE_FORMATS_MAX    5u /* the most formats of one exchange */

/* A ready format (import/formats/) that has an exchange's trades. */
struct trade_format {
    const char *name;
    uint16_t number; /* is sent as trade_lease.ids, so it must never be changed or reused */
    /* The default sources that may have the same trades. A file lists the collector's first. */
    const char *looks_in[TRADE_FORMAT_SOURCES];
    unsigned spot_columns;    /* a file with fewer columns than this has futures */
    bool is_file;             /* it is the format of daily files, so its trades are never live */
    bool has_only_aggregates; /* so its trades are never those of the collector */
    bool closes_gaps; /* it numbers trades as the collector's stream does, so it can close gaps */
};

struct trade_exchange {
    const char *name;           /* the names of the exchange's sources begin with this */
    const char *files_source;   /* the default source of the daily files, or NULL without any */
    const char *futures_source; /* the collector's source for futures, if spot_columns is used */
    /* The exchange may sum up several trades in one event, which has the trade id of the last one.
     * Two events with one trade id and different sizes are then no conflict. */
    bool has_aggregates;
    bool has_row_numbers; /* spot files have row numbers in place of trade ids */
    struct trade_format format[TRADE_FORMATS_MAX];
};

/* Returns the format with this name, or NULL if no exchange has it. The name may be NULL. */
const struct trade_format *trade_format_find(const char *name);
/* Returns f->looks_in[i], which may be NULL. If the input's number of columns shows a file of
 * futures, the collector's source for futures takes the first place. */
const char *trade_format_source(const struct trade_format *f, size_t i, unsigned columns);

/* Returns the exchange that has the format with this number, or NULL. */
const struct trade_exchange *trade_exchange_of_format(uint16_t number);
/* Returns the exchange with whose name this source begins, or NULL. */
const struct trade_exchange *trade_exchange_of_source(const char *source);
/* Returns the default source of the daily files for a collector's source, or NULL. */
const char *trade_files_source(const char *source);
/* Returns true if the sender of any format looks in this source by default. */
bool trade_source_is_listed(const char *source);
/* Returns true if the sender of one source leaves out the trades that the other one has. */
bool trade_sources_are_matched(const char *a, const char *b);
/* Returns the exchange whose trades a source has, or "". Collectors and the exchanges' formats give
 * no venue, but the source is named for the exchange, as `okx` and `okx-trades` are. */
const char *trade_source_venue(const char *source);

#endif
