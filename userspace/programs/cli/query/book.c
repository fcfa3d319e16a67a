/*
 * book.c - `sluice book`: the order book of a symbol at a moment, as a ladder or as an event,
 * or over time.
 */
#include <errno.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "base/protobuf/event_bounds.h"
#include "base/text.h"
#include "base/protobuf/event_known.h"
#include "cli/common/times.h"
#include "cli/query/query.h"
#include "proto/event.pb.h"

#define LADDER_DEPTH 10u

static const char about[] =
    "sluice book SYMBOL [options]\n"
    "\n"
    "Rebuilds the order book of a symbol from its last snapshot and the changes since then. It\n"
    "exits with 1 if the book is doubtful, as after a gap in `sequence`. With --every, it gives\n"
    "the book over time, with a row for each level.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice book AAPL\n"
    "  sluice book BTCUSDT --at \"2026-12-21 10:00\" --depth 50 --json\n"
    "  sluice book AAPL --every change --from \"1h ago\" --depth 5 --format csv\n"
    "\n"
    "Exit codes: 0 ok, 1 the book is doubtful, or there is none, 2 usage, 3 cannot reach the\n"
    "daemon, 4 refused.\n";

struct book_options {
    struct query_options query;
    const char *at, *venue;
    sluice_v1_Event *book; /* the answer */
};

#define FLAG_STRUCT struct book_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "at", "TIME", FLAG_TEXT(at), "include events up to and including this time (default: all)" },
    { "every", "STEP", FLAG_CALL(query.request, market_take_book_every, .takes = MARKET_BOOK_EVERY),
      "the book at an interval like 1s, or at each `change` of its best levels" },
    { "from", "TIME", FLAG_TEXT(query.from), "with --every: at this time or later" },
    { "to", "TIME", FLAG_TEXT(query.to), "with --every: before this time" },
    { "time-zone", "ZONE", FLAG_TEXT(query.zone), TIMES_ZONE_HELP },
    { "source", "SOURCE", FLAG_CALL(query, query_take_source),
      "the book of this source; if repeated, the sources feed one book" },
    { "venue", "VENUE", FLAG_TEXT(venue), "the book of this venue" },
    { "depth", "N", FLAG_NUMBER(query.request.book_depth, 1, EVENT_LEVELS_MAX),
      "at most N levels a side (default: 10 in a table or with --every,\nelse 1000)" },
    { "as-of", "POINT", FLAG_TEXT(query.as_of),
      "answer as if the log ended at this time, index or event id" },
    { "format", "FORMAT", FLAG_CHOICE(query.format, "table|json|csv|chart|parquet|arrow"),
      "table, json, csv, parquet or arrow; the last four give a single book as\n"
      "one snapshot event; --json is --format json" },
    { "columns", "NAMES", FLAG_TEXT(query.columns), "only these columns, like time,bid_price" },
    { "decimals", "N", FLAG_NUMBER(query.decimals, 0, 18),
      "in Parquet and Arrow, round prices and sizes to N decimals" },
    { "times", "FORM", FLAG_CHOICE(query.times, "rfc3339|ms", .min = TIME_FORM_RFC3339),
      "write all times as rfc3339, or as ms: milliseconds since 1970" },
    { "timeout", "S", FLAG_NUMBER(query.timeout_s, 1, 86400, .unit = "seconds"),
      "end after S seconds (default: 60; a day for exports with --every)" },
    { "allow-stale", NULL, FLAG_BOOL(query.request.allows_stale), QUERY_STALE_HELP },
    { "dir", "DIR", FLAG_TEXT(query.dir),
      "read a data directory, a backup or a bucket, without a node" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "book",
    .about = about,
    .flags = { flags, read_point_flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* "": the book has no such attribute. */
static const char *attribute(const sluice_v1_Event *book, const char *key)
{
    for (pb_size_t i = 0; i < book->attributes_count; i++)
        if (strcmp(book->attributes[i].key, key) == 0)
            return book->attributes[i].value;
    return "";
}

static void print_title(const sluice_v1_Event *e)
{
    const sluice_v1_OrderBook *book = &e->detail.orderbook;
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, e->timestamp_ns);
    text_plain_print(stdout, e->symbol, strlen(e->symbol));
    fputs(book->venue[0] != '\0' ? " on " : "", stdout);
    text_plain_print(stdout, book->venue, strlen(book->venue));
    fputs(" from ", stdout);
    text_plain_print(stdout, e->source, strlen(e->source));
    printf(", last changed at %s\n", time);
    if (attribute(e, "complete_until")[0] != '\0')
        printf("known to be complete until %s\n", attribute(e, "complete_until"));
    if (attribute(e, "snapshot")[0] != '\0')
        printf("snapshot %s and ", attribute(e, "snapshot"));
    printf("%s changes; %s bids and %s asks\n\n", attribute(e, "changes"),
           attribute(e, "bid_levels"), attribute(e, "ask_levels"));
}

static void print_ladder(const sluice_v1_OrderBook *b)
{
    printf("%18s %18s   %-18s %s\n", "BID SIZE", "BID", "ASK", "ASK SIZE");
    for (pb_size_t i = 0; i < b->bids_count || i < b->asks_count; i++) {
        char text[4][DECIMAL_TEXT_BYTES] = { "", "", "", "" };

        if (i < b->bids_count) {
            decimal_price_text(text[0], decimal_of((int64_t)b->bids[i].size, b->size_scale));
            decimal_price_text(text[1], decimal_of(b->bids[i].price, b->price_scale));
        }
        if (i < b->asks_count) {
            decimal_price_text(text[2], decimal_of(b->asks[i].price, b->price_scale));
            decimal_price_text(text[3], decimal_of((int64_t)b->asks[i].size, b->size_scale));
        }
        printf("%18s %18s", text[0], text[1]);
        printf(i < b->asks_count ? "   %-18s %s\n" : "%s%s\n", text[2], text[3]);
    }
}

static int on_book(void *arg, const struct event_out *event)
{
    struct book_options *o = arg;
    uint8_t *known = cli_alloc(event->event_bytes + 1);
    pb_istream_t in =
        pb_istream_from_buffer(known, event_known_copy(known, event->event, event->event_bytes));
    const bool is_decoded = pb_decode(&in, sluice_v1_Event_fields, o->book);
    const sluice_v1_OrderBook *b = &o->book->detail.orderbook;

    free(known);
    if (!is_decoded || o->book->which_detail != sluice_v1_Event_orderbook_tag ||
        b->price_scale > DECIMAL_SCALE_MAX || b->size_scale > DECIMAL_SCALE_MAX)
        return -EBADMSG;
    if (o->query.format == QUERY_TABLE) {
        print_title(o->book);
        print_ladder(b);
        return 0;
    }
    return query_print_head(&o->query) ?: query_print_event(&o->query, event, NULL);
}

static int read_options(struct book_options *o)
{
    const struct command_words *w = &o->query.common.words;
    sluice_v1_QueryRequest *r = &o->query.request;
    const bool is_over_time = command_line_given(w, "every");
    int rc;

    if (is_over_time ? o->at != NULL : o->query.from != NULL || o->query.to != NULL)
        return cli_usage("give --at for one book, or --every with --from and --to");
    if (o->query.format == QUERY_CHART)
        return cli_usage("a book has no chart");
    if (w->args != 1)
        return cli_usage("give one symbol, as in: sluice book AAPL");
    if (o->venue != NULL && strlen(o->venue) >= sizeof r->book_venue)
        return cli_usage("a venue has at most %zu bytes", sizeof r->book_venue - 1);
    strcpy(r->book_venue, o->venue != NULL ? o->venue : "");
    if (!is_over_time) {
        r->market = sluice_v1_QueryRequest_Market_BOOK;
        o->query.event = on_book;
    } else if (!command_line_given(w, "timeout") &&
               (o->query.format != QUERY_TABLE || o->query.common.json)) {
        o->query.timeout_s = 86400;
    }
    o->query.has_decimals = command_line_given(w, "decimals");
    r->timeout_ms = o->query.timeout_s * 1000;
    rc = query_take_symbol(&o->query, "symbol", w->arg[0]);
    rc = rc ?: query_options_end(&o->query) ?: query_print_open(&o->query);
    if (r->book_depth == 0 && o->query.format == QUERY_TABLE)
        r->book_depth = LADDER_DEPTH;
    if (rc != CLI_OK || o->at == NULL)
        return rc;
    rc = times_read("at", o->at, clock_unix_ns(), &r->to_ns);
    r->to_ns++;
    return rc;
}

static int tell_doubts(const sluice_v1_Event *book)
{
    const sluice_v1_OrderBook *b = &book->detail.orderbook;

    if (book->which_detail == 0)
        return cli_error(CLI_NEGATIVE, "there is no order book of this symbol at that time");
    if (attribute(book, "note")[0] != '\0')
        cli_error(CLI_OK, "%s: choose with --source and --venue", attribute(book, "note"));
    if (b->bids_count > 0 && b->asks_count > 0 && b->bids[0].price > b->asks[0].price)
        cli_error(CLI_OK, "the book is crossed: its best bid is above its best ask");
    if (attribute(book, "doubtful")[0] != '\0')
        return cli_error(CLI_NEGATIVE, "the book is doubtful: %s", attribute(book, "doubtful"));
    return CLI_OK;
}

int book_main(int argc, char **argv)
{
    static struct book_options o = { .query = { .timeout_s = 60, .arg = &o } };
    int rc = cli_parse(&command, argc, argv, &o, &o.query.common);

    if (rc >= 0 || (rc = read_options(&o)) != CLI_OK)
        return rc;
    o.book = cli_alloc(sizeof *o.book);
    rc = o.query.dir != NULL ? query_local(&o.query) : query_node(&o.query);
    rc = rc == CLI_OK && o.query.event != NULL ? tell_doubts(o.book) : rc;
    export_close(o.query.export);
    free(o.book);
    return rc;
}
