/*
 * query.c - `sluice query`: finds events by time, symbol, type, source or pattern; counts them, and
 * makes bars of trades.
 */
#include "cli/common/type_names.h"
#include "base/text.h"
#include "cli/query/query.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/files/schema_dir.h"
#include "cli/query/query_chart.h"
#include "query/answer/answer.h"
#include "query/bars/warnings.h"
#include "query/market/market.h"

static const char about[] = "sluice query [options]\n"
                            "\n"
                            "Finds events by time, symbol, type, source or pattern. Counts them, "
                            "or makes bars of trades.\n";

static const char examples[] =
    "Times are 10:00 (today), 2026-12-21, \"2026-12-21 10:00\", 2026-12-21T10:00:00Z, yesterday,\n"
    "\"15m ago\", or milliseconds since 1970.\n"
    "\n"
    "Examples:\n"
    "  sluice query --symbol AAPL --from 10:00 --to 10:05 --type trade\n"
    "  sluice query --from yesterday --group-by symbol --limit 10\n"
    "  sluice query --symbol AAPL --from 9:30 --bars 5m --format csv\n"
    "  sluice query --symbol AAPL --from 9:30 --bars 1m --format chart\n"
    "  sluice query --type trade --from yesterday --format parquet > trades.parquet\n"
    "  sluice query --symbol IBM --bars 1d --session regular --conditions cta --vwap\n"
    "  sluice query --symbol AAPL --offsets -1s,0,1s,1m --columns time,price,mid\n"
    "  sluice query --dir /mnt/copy --group-by type\n"
    "\n"
    "Exit codes: 0 ok, 1 the answer is incomplete, 2 usage, 3 cannot reach the daemon,\n"
    "4 refused. An answer that needs a lost pack exits with 4 at a node, and with 1 with --dir.\n";

#define FLAG_STRUCT      struct query_options
#define HEADING(text)    { .help = text },
#define ROW(routes, ...) { __VA_ARGS__ },
#define TAKE(what)       query_take_##what
static const struct flag flags[] = { QUERY_FLAGS(HEADING, ROW, TAKE){ .name = NULL } };

static const struct command_line command = {
    .name = "query",
    .about = about,
    .flags = { flags, read_point_flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

static void warn_of_withdrawn(const sluice_v1_QueryEnd *end)
{
    if (end->withdrawn > 0)
        cli_error(CLI_OK,
                  "events are missing: %" PRIu64 " that this answer needs %s withdrawn, and not "
                  "replaced yet (see withdrawal %" PRIu32 " in sluice withdraw list)",
                  end->withdrawn, end->withdrawn > 1 ? "are" : "is", end->withdrawal);
    else if (end->withdrawal != 0)
        cli_error(CLI_OK,
                  "events may be missing: it cannot be checked whether withdrawal %" PRIu32
                  " hides some of this time",
                  end->withdrawal);
}

static void warn_of_misfits(void)
{
    fputs("sluice: warning: fields that this query reads do not fit their schema in some "
          "events, and have no value there; --where '{\"schemaError\": [{\"exists\": true}]}' "
          "lists them\n",
          stderr);
}

static void warn_of_other_quotes(const sluice_v1_QueryRequest *r)
{
    cli_error(CLI_OK, r->book_quotes ? "warning: a symbol has quotes but no order book, so it gets "
                                       "no quotes with --book-quotes"
                                     : "warning: a symbol has order books but no quotes; "
                                       "--book-quotes takes the best levels of books as quotes");
}

/* Books over time end like a single book. */
static int tell_of_books(const struct query_options *o, const sluice_v1_QueryEnd *end)
{
    if (o->request.market == sluice_v1_QueryRequest_Market_BOOK_OVER_TIME && end->events == 0)
        return cli_error(CLI_NEGATIVE, "the symbol has no order book at any of these times, or "
                                       "the range has no multiple of the interval");
    if (end->doubtful_books == 0)
        return CLI_OK;
    return cli_error(CLI_NEGATIVE,
                     "%" PRIu64 " of %" PRIu64
                     " books are doubtful; for the reason, ask for one of them with --at",
                     end->doubtful_books, end->events);
}

static int tell_of_coverage(const struct query_options *o, const sluice_v1_QueryEnd *end)
{
    if (end->uncovered == 0 || !rows_have_range(&o->request))
        return CLI_OK;
    return cli_error(CLI_NEGATIVE,
                     "the period is not complete: %" PRIu64 " of its parts %s unknown, removed or "
                     "with gaps%s",
                     end->uncovered, end->uncovered > 1 ? "are" : "is",
                     o->request.only_incomplete ? "" : "; --incomplete lists only those");
}

static void warn_of_unknown(const sluice_v1_QueryEnd *end)
{
    fprintf(stderr, "sluice: warning: unknown symbol%s, of which the log has no event at any time:",
            end->unknown_count > 1 ? "s" : "");
    for (pb_size_t i = 0; i < end->unknown_symbols_count; i++) {
        fputs(i > 0 ? ", " : " ", stderr);
        text_json_print(stderr, end->unknown_symbols[i]);
    }
    if (end->unknown_count > end->unknown_symbols_count)
        fprintf(stderr, " and %" PRIu32 " more", end->unknown_count - end->unknown_symbols_count);
    fputc('\n', stderr);
}

int query_ended(const struct query_options *o, const sluice_v1_QueryEnd *end, bool is_written)
{
    const uint64_t rounded =
        is_written || o->export == NULL ? end->rounded : export_rounded(o->export);
    const bool has_begun = o->export != NULL && (o->event == NULL || end->events > 0);
    int e = 0, rc;

    if (has_begun && !is_written)
        e = query_print_end(o, end);
    if (o->format == QUERY_CHART)
        (void)query_chart_end(); /* cli_finish() prints what is wrong */
    rc = cli_finish(CLI_OK);
    if (rc == CLI_OK && e < 0)
        return cli_error(CLI_REFUSED, "the output cannot be written: %s", strerror(-e));
    if (end->has_misfits || (!is_written && o->export != NULL && export_has_misfits(o->export)))
        warn_of_misfits();
    if (rounded > 0)
        fprintf(stderr,
                "sluice: events with a rounded price or size: %" PRIu64
                " (--decimals 18 keeps all digits)\n",
                rounded);
    if (rc == CLI_OK && end->events == 0 && o->event == NULL && o->export == NULL &&
        o->format == QUERY_TABLE && o->request.what != sluice_v1_QueryRequest_What_COUNT &&
        isatty(STDOUT_FILENO))
        fputs("there are no such events\n", stderr); /* for people; programs see that */
    if (end->events == 0 && o->request.as_of_ns != 0 && !end->late && !end->full &&
        o->request.market != sluice_v1_QueryRequest_Market_LATEST)
        fprintf(stderr,
                "sluice: --as-of goes by the time when the log took the events; for their own "
                "time, use --%s\n",
                o->request.market == sluice_v1_QueryRequest_Market_BOOK ? "at" : "to");
    if (end->expired > 0 && o->event != NULL)
        fprintf(stderr, "sluice: events that have expired were left out: %" PRIu64 "\n",
                end->expired);
    if (end->from_cuts_bar)
        fputs("sluice: --from cuts the first bar's period, so that bar may lack events\n", stderr);
    if (end->to_cuts_bar)
        fputs("sluice: --to cuts the last bar's period, so that bar may lack events\n", stderr);
    for (unsigned i = 0; i < BAR_WARNINGS; i++)
        if ((end->bar_warnings & 1u << i) != 0)
            fprintf(stderr, "sluice: warning: %s\n", bar_warning_texts[i].sentence);
    if (end->gaps > 0)
        fprintf(stderr,
                "sluice: events may be missing: this time has %" PRIu32
                " gap%s (see sluice gaps)\n",
                end->gaps, end->gaps > 1 ? "s" : "");
    warn_of_withdrawn(end);
    if (end->has_other_quotes)
        warn_of_other_quotes(&o->request);
    if (end->unknown_count > 0 && (o->event == NULL || o->request.market != 0))
        warn_of_unknown(end); /* not for a tail or a replay, which may ask again and again */
    if (end->is_stale)
        fputs("sluice: events may be missing: the range reaches beyond what this node knows\n",
              stderr);
    if (rc != CLI_OK || (!end->late && !end->full))
        return rc ?: tell_of_books(o, end) ?: tell_of_coverage(o, end);
    return cli_error(CLI_NEGATIVE, "ended by --%s after a look at %" PRIu64 " events; %s",
                     end->late ? "timeout" : "scan-max", end->scanned,
                     o->format != QUERY_PARQUET && market_can_continue(&o->request)
                         ? "to go on, give the id of the last event with --after"
                         : "ask for a shorter time, or allow more");
}

/* The default timeout must not cut events or bars that go to a file or a program. */
static bool is_export(const struct query_options *o)
{
    const bool is_for_programs = (o->format != QUERY_TABLE && o->format != QUERY_CHART) ||
                                 o->common.json || o->shape != EVENT_SHAPE_FLAT;

    return o->format == QUERY_PARQUET || o->format == QUERY_ARROW || o->request.follow ||
           (is_for_programs && (o->request.what == sluice_v1_QueryRequest_What_EVENTS ||
                                o->request.what == sluice_v1_QueryRequest_What_BARS));
}

int query_main(int argc, char **argv)
{
    static struct query_options o = { .timeout_s = 60 };
    const struct command_words *w = &o.common.words;
    int rc = query_refuse_arguments(&o, cli_parse(&command, argc, argv, &o, &o.common));

    if (rc >= 0)
        return rc;
    if (command_line_given(w, "count") + command_line_given(w, "group-by") +
            command_line_given(w, "bars") >
        1)
        return cli_usage("give one of --count, --group-by and --bars, and only once");
    if (command_line_given(w, "latest") && command_line_given(w, "with-quote"))
        return cli_usage("give one of --latest and --with-quote");
    if (o.request.withdrawal != 0 && (o.request.what != sluice_v1_QueryRequest_What_EVENTS ||
                                      o.request.market != sluice_v1_QueryRequest_Market_NO_MARKET))
        return cli_usage(ANSWER_ONLY_EVENTS);
    o.has_decimals = command_line_given(w, "decimals");
    rc = query_options_end(&o);
    if (!command_line_given(w, "timeout") && is_export(&o))
        o.timeout_s = 86400;
    o.request.timeout_ms = o.timeout_s * 1000;
    if (rc == CLI_OK)
        rc = query_print_open(&o);
    if (rc == CLI_OK && o.shape == EVENT_SHAPE_ENVELOPE && o.dir == NULL)
        rc = type_names_envelope(&o.common);
    else if (rc == CLI_OK && o.shape == EVENT_SHAPE_ENVELOPE)
        schema_dir_envelope();
    if (rc == CLI_OK)
        rc = o.dir != NULL ? query_local(&o) : query_node(&o);
    export_close(o.export);
    watch_list_fini(&o.watch);
    buffer_fini(&o.times_table);
    return rc;
}
