/*
 * sql.c - `sluice sql`: reads the options, finds a node's HTTP port, and leaves the statements to
 * the Python package (userspace/python/sluice/_shell.py).
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/cli.h"
#include "cli/common/python.h"

#define NO_DECIMALS UINT32_MAX

static const char about[] =
    "sluice sql [STATEMENT] [options]\n"
    "\n"
    "Runs DuckDB's SQL on the tables trades, quotes, bars and books, and on one for each\n"
    "of your own types (docs/reference/sql.md). Without STATEMENT, it reads statements\n"
    "from standard input, or shows a prompt. It needs Sluice's Python package, duckdb,\n"
    "pyarrow, numpy and pytz, for python3 or $SLUICE_PYTHON.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice sql \"select symbol, sum(price * size) from trades group by 1\"\n"
    "  sluice sql \"from sluice.bars('AAPL', '5m')\" --format csv\n"
    "\nExit codes: 0 ok, 1 the answer is incomplete, 2 usage or a wrong statement, 3 cannot\n"
    "reach the daemon, 4 refused.\n";

enum sql_format { SQL_TABLE, SQL_JSON, SQL_CSV, SQL_PARQUET, SQL_ARROW };

static const char *const formats[] = { "table", "json", "csv", "parquet", "arrow" };

struct sql_options {
    enum sql_format format;
    bool verbatim, allow_stale;
    uint32_t decimals;
    const char *source, *as_of, *time_zone, *actions_until, *url, *token_file;
};

#define FLAG_STRUCT struct sql_options
static const struct flag flags[] = {
    { "format", "FORMAT", FLAG_CHOICE(format, "table|json|csv|parquet|arrow"),
      "table, json, csv, parquet or arrow; --json is --format json" },
    { "verbatim", NULL, FLAG_BOOL(verbatim),
      "in CSV, leave out the apostrophe that keeps a spreadsheet from taking\n"
      "text for a formula" },
    { "source", "SOURCE", FLAG_TEXT(source), "the tables have only the events of this source" },
    { "as-of", "WHEN", FLAG_TEXT(as_of), "the log as it was at this time, record or ingestion id" },
    { "time-zone", "ZONE", FLAG_TEXT(time_zone),
      "of dates, and of times without one (default: the setting time.zone,\n"
      "or else UTC)" },
    { "decimals", "N", FLAG_NUMBER(decimals, 0, 18),
      "round prices and sizes to N decimals; 18 are always exact (default: 9,\n"
      "and the statement fails if a value needs more)" },
    { "actions-until", "DATE", FLAG_TEXT(actions_until),
      "adjusted tables leave out corporate actions with a later ex-date" },
    { "allow-stale", NULL, FLAG_BOOL(allow_stale), "accept a node that is behind its cluster" },
    { "url", "URL", FLAG_TEXT(url),
      "a node's HTTP port, like https://node1:7480 (default: those of the\n"
      "profile, or that of the local node)" },
    { "token-file", "FILE", FLAG_TEXT(token_file), "has the token for that port" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "sql",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* Asks the node. If it listens at all its addresses, the one that has reached it is used. */
static int url_find(const struct cli_options *common, json_t *urls)
{
    sluice_v1_StatusResponse *s = cli_alloc(sizeof *s);
    const char *reached = common->address ?: "localhost:";
    const int rc = cli_status(common, s);

    for (pb_size_t i = 0; rc == CLI_OK && i < s->endpoints_count; i++) {
        const char *address = s->endpoints[i].address, *port = strrchr(address, ':');

        if (strcmp(s->endpoints[i].service, "http") != 0 || port == NULL)
            continue;
        const bool is_any =
            strncmp(address, "0.0.0.0:", 8) == 0 || strncmp(address, "[::]:", 5) == 0;
        const char *host = is_any ? reached : address, *end = strrchr(host, ':') ?: host;

        json_array_append_new(urls, json_sprintf("%s://%.*s%s", s->endpoints[i].protocol,
                                                 (int)(end - host), host, port));
    }
    free(s);
    return rc != CLI_OK || json_array_size(urls) > 0
               ? rc
               : cli_error(CLI_REFUSED, "SQL reads over HTTP, and the node has no http.listen");
}

/* Returns NULL if a text is not UTF-8. Takes `urls`. */
static char *options_json(const struct sql_options *o, const struct cli_options *common,
                          json_t *urls)
{
    json_t *all =
        json_pack("{ss* ss sb so s{ss* ss* ss* ss* ss*} s{ss* ss* ss* ss* sb so*}}", "statement",
                  common->words.arg[0], "format", formats[common->json ? SQL_JSON : o->format],
                  "verbatim", o->verbatim, "urls", urls, "client", "profile", common->profile, "ca",
                  common->tls.ca, "cert", common->tls.cert, "key", common->tls.key, "token_file",
                  o->token_file, "tables", "source", o->source, "as_of", o->as_of, "time_zone",
                  o->time_zone, "actions_until", o->actions_until, "allow_stale", o->allow_stale,
                  "decimals", o->decimals != NO_DECIMALS ? json_integer(o->decimals) : NULL);
    char *text = json_dumps(all, JSON_ENSURE_ASCII);

    json_decref(all);
    return text;
}

int sql_main(int argc, char **argv)
{
    struct sql_options o = { .decimals = NO_DECIMALS };
    struct cli_options common = { 0 };
    int rc = cli_parse(&command, argc, argv, &o, &common);

    if (rc >= 0)
        return rc;
    if (common.words.arg[0] != NULL && common.words.arg[1] != NULL)
        return cli_usage("put the statement in quotes, so that it is one argument");
    if (command_line_given(&common.words, "source") > 1)
        return cli_usage("--source takes one source");
    if (o.format >= SQL_PARQUET && isatty(STDOUT_FILENO))
        return cli_usage("--format %s is binary: send it to a file or a pipe", formats[o.format]);
    json_t *urls = json_array();

    if (o.url != NULL && common.profile_is_inherited)
        common.profile = NULL;
    if (o.url != NULL)
        json_array_append_new(urls, json_string(o.url));
    else if (common.profile == NULL || common.node != NULL || common.address != NULL)
        rc = url_find(&common, urls);
    if (common.profile == NULL)
        (void)cli_tls_files(&common.tls);
    char *options = options_json(&o, &common, urls);

    if (rc <= CLI_OK)
        rc = options == NULL ? cli_usage("the statement and the options must be UTF-8")
                             : python_become("_shell", options,
                                             "sluice sql: this needs Sluice's Python package "
                                             "(docs/send/python.md#install), and `pip install "
                                             "duckdb pyarrow numpy pytz`. " PYTHON_ADVICE);
    free(options);
    return rc;
}
