/*
 * coverage.c - `sluice coverage`: what the store has of each day, and whether that is complete.
 */
#include "cli/query/query.h"

static const char about[] =
    "sluice coverage [options]\n"
    "\n"
    "Lists the number of events of each source, type, symbol and day, their first and last\n"
    "minute, and a state: complete, loaded, gaps, removed, unknown, or with a calendar closed.\n"
    "With --from or --to it checks that period, and also lists its days without events.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice coverage --group-by source,day\n"
    "  sluice coverage --symbol AAPL --from yesterday --to today --calendar us_equities\n"
    "  sluice coverage --from 2026-01-01 --to 2027-01-01 --incomplete --format csv\n"
    "\n"
    "Exit codes: 0 ok, 1 a part of the checked period is neither complete nor loaded, 2 usage,\n"
    "3 cannot reach the daemon, 4 refused.\n";

#define FLAG_STRUCT      struct query_options
#define ROW(routes, ...) { __VA_ARGS__ },
static const struct flag own_flags[] = { { .help = "Coverage:" },
                                         COVERAGE_FLAGS(ROW){ .name = NULL } };

#define HEADING(text)
#define TAKE(what) query_take_##what
static const struct flag query_flags[] = { QUERY_FLAGS(HEADING, ROW, TAKE) };

#define SHARED_FLAGS                                                                               \
    "symbol|symbols|" WATCH_LIST_PARAMETER "|source|type|from|to|time-zone|as-of|as-sent|format|"  \
    "columns|times|verbatim|timeout|allow-stale|dir"

int coverage_main(int argc, char **argv)
{
    static struct query_options o = { .timeout_s = 60,
                                      .request.what = sluice_v1_QueryRequest_What_COVERAGE };
    static struct flag shared[sizeof query_flags / sizeof *query_flags] = { { .help =
                                                                                  "Options:" } };
    static const struct command_line command = { .name = "coverage",
                                                 .about = about,
                                                 .flags = { shared, own_flags, read_point_flags,
                                                            CLI_FLAGS },
                                                 .more = examples,
                                                 .arguments = true };

    for (size_t i = 0, n = 1; i < sizeof query_flags / sizeof *query_flags; i++)
        if (command_line_choice(SHARED_FLAGS, query_flags[i].name) >= 0)
            shared[n++] = query_flags[i];
    int rc = query_refuse_arguments(&o, cli_parse(&command, argc, argv, &o, &o.common));

    if (rc >= 0)
        return rc;
    if (!command_line_given(&o.common.words, "timeout") && o.format != QUERY_TABLE)
        o.timeout_s = 86400;
    o.request.timeout_ms = o.timeout_s * 1000;
    rc = query_options_end(&o) ?: query_print_open(&o)
             ?: o.dir != NULL ? query_local(&o) : query_node(&o);
    export_close(o.export);
    watch_list_fini(&o.watch);
    return rc;
}
