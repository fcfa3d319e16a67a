/*
 * query_flags.h - the one table of a query's options, for `sluice query` and for HTTP.
 *
 * A ROW() has the routes of HTTP that take the option, and then what a struct flag has. Each of the
 * two readers has a FLAG_STRUCT with these members, and the functions that TAKE() names.
 */
#ifndef SLUICE_SERVE_QUERY_FLAGS_H
#define SLUICE_SERVE_QUERY_FLAGS_H

#include "base/options/command_line.h"
#include "event/rows.h"
#include "net/watch_list.h"
#include "query/bars/options.h"
#include "query/market/market.h"

enum query_order { QUERY_OLDEST, QUERY_NEWEST, QUERY_LOG_ORDER };

#define QUERY_STALE_HELP "let a node that is cut off from its cluster answer with what it has"

/* clang-format off */
#define QUERY_FLAGS(HEADING, ROW, TAKE) \
    HEADING("Which events:") \
    ROW(ANY_QUERY | GAPS, "symbol", "SYMBOL", \
        FLAG_CALL(watch, watch_list_take_one, .takes = WATCH_LIST_ONE), \
        "of this symbol; --symbol, --source and --type may be repeated") \
    ROW(NOT_BOOK | COVERAGE, "symbols", "LIST", \
        FLAG_CALL(watch, watch_list_take, .takes = WATCH_LIST_COMMAS), \
        "of these symbols, like AAPL,MSFT") \
    ROW(NOT_BOOK | COVERAGE, WATCH_LIST_PARAMETER, "FILE", \
        FLAG_CALL_ALL(TAKE(symbols_file), .in_full = true), \
        "of the symbols in this file, which has one on each line") \
    ROW(ANY_QUERY | GAPS, "source", "SOURCE", FLAG_CALL_ALL(TAKE(source)), "from this source") \
    ROW(NOT_BOOK | GAPS | COVERAGE, "type", "TYPE", FLAG_CALL_ALL(TAKE(type)), \
        "of this type: trade, quote, orderbook, bar, or a name or number of your own") \
    ROW(ANY_QUERY | SUBSCRIBE | GAPS, "from", "TIME", FLAG_TEXT(from), "at this time or later") \
    ROW(ANY_QUERY | SUBSCRIBE | GAPS, "to", "TIME", FLAG_TEXT(to), "before this time") \
    ROW(ANY_QUERY | SUBSCRIBE | GAPS, "time-zone", "ZONE", FLAG_TEXT(zone), \
        "the zone of times that have none, and of the days of bars: a name,\n" \
        "an offset like +03:00, or `local` for this machine's (default: the\n" \
        "cluster's setting time.zone)") \
    ROW(NOT_BOOK | SUBSCRIBE, "where", "PATTERN", FLAG_TEXT(where), \
        "events that match this pattern: a file, or JSON (docs/reference/patterns.md)") \
    ROW(ANY_QUERY, "as-of", "POINT", FLAG_TEXT(as_of), \
        "answer as if the log ended at this time, index or event id") \
    ROW(EVENTS | COVERAGE, "as-sent", NULL, FLAG_BOOL(request.as_sent), \
        "every row as it was sent, with cancels, corrections, unchanged trades,\n" \
        "second copies and all revisions of bars (default: only the events\n" \
        "that stand, refused if two sources may have the same trades)") \
    ROW(EVENTS, "withdrawal", "N", FLAG_NUMBER(request.withdrawal, 1, UINT32_MAX), \
        "for admins: only the events that this withdrawal hides") \
    HEADING("\nWhat to print:") \
    ROW(NOT_BOOK, "limit", "N", FLAG_NUMBER(request.limit, 1, UINT64_MAX), \
        "only the first N events, groups or bars") \
    ROW(EVENTS, "order", "ORDER", FLAG_CHOICE(order, "oldest|newest|log"), \
        "oldest (default), newest, or log: the order of the log") \
    ROW(EVENTS | BARS | SUBSCRIBE, "after", "ID", FLAG_TEXT(after), \
        "continue after the event with this id; with --follow, after a position") \
    ROW(EVENTS | BARS, "follow", NULL, FLAG_BOOL(request.follow), \
        "after the stored events or bars, go on with new ones (docs/read/follow.md)") \
    ROW(EVENTS, "count", NULL, FLAG_SET(request.what, sluice_v1_QueryRequest_What_COUNT), \
        "only the number of events") \
    ROW(EVENTS, "group-by", "WHAT", \
        FLAG_CALL(request, rows_take_group, .takes = ROWS_GROUPS), \
        "the number of events for each type, symbol, source or minute, or for\n" \
        "each value of a field like execution.account") \
    ROW(NO_ROUTE, "bars", "LENGTH", FLAG_CALL(request, bars_take_length, .takes = BARS_LENGTHS), \
        "open, high, low, close and volume: 1s, 5m, 1h, 1d, 1w, 1mo and so on") \
    ROW(NO_ROUTE, "latest", NULL, FLAG_SET(request.market, sluice_v1_QueryRequest_Market_LATEST), \
        "the last trade and quote of each symbol, or its last event of your own\n" \
        "--type; with --to TIME, those before that moment") \
    ROW(EVENTS, "with-quote", NULL, \
        FLAG_SET(request.market, sluice_v1_QueryRequest_Market_WITH_QUOTE), \
        "trades, or events of your own --type, each with the quote in force") \
    ROW(EVENTS, "offsets", "LIST", \
        FLAG_CALL(request, markout_take_offsets, .takes = MARKOUT_OFFSETS), \
        "as --with-quote, with the quote and its mid at each of these offsets\n" \
        "from the row's time, like -1s,0,1s,10s,1m") \
    ROW(EVENTS, TIMES_PARAMETER, "FILE", FLAG_TEXT(times_file, .in_full = true), \
        "as --with-quote, for the rows of this CSV file, which has the columns\n" \
        "symbol and time") \
    ROW(EVENTS, "quote-age-max", "AGE", \
        FLAG_CALL(request, market_take_quote_age, .takes = MARKET_QUOTE_AGES), \
        "with --with-quote: leave out a quote that is older, like 500ms or 5s") \
    ROW(EVENTS, "quote-ties", "WHICH", \
        FLAG_CHOICE(request.quote_ties, "own|none|all", .min = 1), \
        "with --with-quote: which quotes with the trade's timestamp count: own\n" \
        "(default: only that of the trade's own record), none or all") \
    ROW(NOT_BOOK, "book-quotes", NULL, FLAG_BOOL(request.book_quotes), \
        "take the best levels of order books as the quotes of --with-quote,\n" \
        "--latest and bars") \
    ROW(NO_ROUTE, "format", "FORMAT", FLAG_CHOICE(format, "table|json|csv|chart|parquet|arrow"), \
        "table, json, csv, parquet or arrow; for bars also chart;\n" \
        "--json is --format json") \
    ROW(ANY_QUERY, "columns", "NAMES", FLAG_TEXT(columns), \
        "only these columns, like time,symbol,price (docs/read/export.md)") \
    ROW(ANY_QUERY | SUBSCRIBE | ONE, "times", "FORM", \
        FLAG_CHOICE(times, "rfc3339|ms", .min = TIME_FORM_RFC3339), \
        "write all times as rfc3339, or as ms: milliseconds since 1970") \
    ROW(ANY_QUERY, "decimals", "N", FLAG_NUMBER(decimals, 0, 18), \
        "in Parquet and Arrow, round prices and sizes to N decimals; 18 are always\n" \
        "exact (default: 9, and the query fails if a value needs more)") \
    ROW(EVENTS | SUBSCRIBE, "shape", "SHAPE", FLAG_CHOICE(shape, "event|envelope|original"), \
        "print events as JSON in EventBridge's envelope, or as the producer's\n" \
        "original object (default: event)") \
    ROW(ANY_QUERY, "verbatim", NULL, FLAG_BOOL(verbatim), \
        "in CSV, leave out the apostrophe that keeps a spreadsheet from taking\n" \
        "text for a formula: for programs") \
    HEADING("\nBars (docs/read/bars.md):") \
    ROW(BARS, "session", "SESSION", \
        FLAG_CHOICE(request.bar_session, "pre|regular|post|extended", .min = 1, \
                    .takes = "regular, pre, post or extended"), \
        "only regular, pre, post or extended hours; bars begin when it opens") \
    ROW(BARS, "local-midnight", NULL, FLAG_BOOL(request.bar_local_midnight), \
        "count bars shorter than a day from midnight in the time zone") \
    ROW(BARS, "calendar", "NAME", \
        FLAG_CALL(request, bars_take_calendar, \
                  .takes = "the name of a calendar, like us_equities"), \
        "the calendar of the sessions: us_equities, cme, or one of the\n" \
        "configuration (default: by each event's venue, or bars.calendar)") \
    ROW(BARS, "conditions", "TABLE", FLAG_TEXT(conditions), \
        "count trades by their sale conditions: cta, utp, a file, or none\n" \
        "(default: the cluster's setting bars.conditions)") \
    ROW(BARS, "listing-venue", "VENUE", \
        FLAG_CALL(request, bars_take_venue, .takes = "a venue, like XNYS"), \
        "with --conditions: take the official open and close of this venue") \
    ROW(BARS, "price", "PRICE", FLAG_CHOICE(request.bar_price, "bid|ask|mid|spread", .min = 1), \
        "bars of quotes: bid, ask, mid or spread") \
    ROW(BARS, "vwap", NULL, FLAG_BOOL(request.bar_vwap), "add the volume-weighted average price") \
    ROW(BARS, "fill", NULL, FLAG_BOOL(request.bar_fill), \
        "fill empty periods with the close before them; with --calendar, only\n" \
        "those in which that market trades") \
    ROW(BARS, "with-stored", NULL, FLAG_BOOL(request.bar_with_stored), \
        "refuse stored bars that do not fit the length, instead of a warning") \
    HEADING("\nLimits:") \
    ROW(ANY_QUERY, "timeout", "S", FLAG_NUMBER(timeout_s, 1, 86400, .unit = "seconds"), \
        "end after S seconds (default: 60; a day for exports)") \
    ROW(ANY_QUERY, "scan-max", "N", FLAG_NUMBER(request.scan_max, 1, UINT64_MAX), \
        "end after reading N events") \
    HEADING("\nWhere:") \
    ROW(ANY_QUERY, "allow-stale", NULL, FLAG_BOOL(request.allows_stale), QUERY_STALE_HELP) \
    ROW(NO_ROUTE, "dir", "DIR", FLAG_TEXT(dir), \
        "read a data directory, a backup or a bucket (s3://...), without a node;\n" \
        "--config FILE gives keys and credentials")

/* `sluice coverage` has these, and those rows above that its route takes. */
#define COVERAGE_FLAGS(ROW) \
    ROW(COVERAGE, "group-by", "LIST", \
        FLAG_CALL(request, rows_take_coverage_groups, .takes = ROWS_COVERAGE_GROUPS), \
        "keep only these of source,type,symbol,day, or none, and add up over\n" \
        "the others; a sum has the worst state") \
    ROW(COVERAGE, "incomplete", NULL, FLAG_BOOL(request.only_incomplete), \
        "only what is neither complete nor loaded") \
    ROW(COVERAGE, "calendar", "NAME", \
        FLAG_CALL(request, bars_take_calendar, \
                  .takes = "the name of a calendar, like us_equities"), \
        "use this market's days, and judge only the hours in which it is open:\n" \
        "us_equities, cme, or a calendar of the configuration") \
    ROW(COVERAGE, "session", "SESSION", \
        FLAG_CHOICE(request.bar_session, "pre|regular|post|extended", .min = 1, \
                    .takes = "regular, pre, post or extended"), \
        "judge only regular, pre, post or extended hours (default: extended)")
/* clang-format on */

#endif
