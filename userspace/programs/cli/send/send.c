/*
 * send.c - `sluice send`: its options, and the steps of a run.
 *
 * Errors:  exit codes as in --help.
 */
#include "cli/send/send.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/common/cli.h"
#include "base/text.h"
#include "cli/common/profile.h"
#include "cli/common/reach.h"
#include "cli/send/send_load.h"
#include "client/sluice.h"

static const char about[] =
    "sluice send FILE... [options]\n"
    "sluice send (--json FILE | --csv FILE | --generate N) [options]\n"
    "\n"
    "Sends events, and reports how many were accepted or refused. FILE may be - for standard\n"
    "input.\n"
    "\n"
    "The command detects CSV, JSON, Parquet, vendors' formats, gzip, zstd and zip. If a file is\n"
    "ambiguous, it names the option to add. Repeating an interrupted command resumes the\n"
    "load. With --json or --csv, the input must use Sluice's own field names, and options\n"
    "must supply everything else.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice send trades/*.csv.gz --rejects left-out.jsonl\n"
    "  sluice send prices.csv --symbol AAPL --time-zone America/New_York\n"
    "  sluice send trades.csv --fill feed --dry-run\n"
    "  sluice send feed.csv --dry-run >feed.yaml\n"
    "  sluice send --json bodies.jsonl --format open\n"
    "  sluice send --csv day.csv.gz --source replay --rate 5000\n"
    "  sluice send --generate 1000000 --rate 50000 --batch 50\n"
    "  sluice send --generate 0 --udp --rate 100000 --types trade:1 --size 128\n"
    "  sluice send --generate 1000 --address 239.1.1.1:5000,239.1.1.2:5000 --interface lo\n"
    "  sluice send --generate 500 --run 7 --time-from 2026-01-05T14:30:00Z --receipts-file r.txt\n"
    "\n"
    "Exit codes: 0 all accepted (over UDP: sent), 1 some refused or without receipt (or the\n"
    "receipts file or the summary could not be written), 2 usage, 3 cannot connect or connection\n"
    "lost, 4 the input is refused: it has a bad line, is ambiguous, or is already stored in\n"
    "another reading or source, 5 all are stored, but the other region has not confirmed some of\n"
    "them in time, as --durability region or the settings ask for.\n"
    "On a signal, the program prints its progress and exits; a shell then shows 130 (Ctrl-C)\n"
    "or 143. With --generate 0 a signal is the ordinary end.\n";

/* --- options -------------------------------------------------------------------------------- */

static int valid_if(bool good) { return good ? 0 : -EINVAL; }

/* --json, --csv and --generate */
static int take_input(void *options, const char *name, const char *value)
{
    struct send_options *o = options;

    if (o->from != SEND_FROM_NONE)
        return cli_usage("give only one of --json, --csv and --generate");
    o->from = strcmp(name, "json") == 0  ? SEND_FROM_JSON
              : strcmp(name, "csv") == 0 ? SEND_FROM_CSV
                                         : SEND_FROM_GENERATOR;
    o->file = value;
    return valid_if(o->from != SEND_FROM_GENERATOR || cli_number(value, UINT64_MAX, &o->count));
}

static int take_source(void *options, const char *name, const char *value)
{
    struct send_options *o = options;

    o->source = o->generate.source = value;
    o->fill = strcmp(name, "fill") == 0 ? value : o->fill;
    return valid_if(*value && strlen(value) <= 64);
}

static int take_producer(void *text, const char *name, const char *value)
{
    *(const char **)text = value;
    return valid_if(strlen(value) <= 64);
}

static int take_numbers(void *numbers, const char *name, const char *value)
{
    return valid_if(form_numbers(value, numbers));
}

static int take_round(void *round, const char *name, const char *value)
{
    return valid_if(form_round(value, round));
}

static int take_time_unit(void *options, const char *name, const char *value)
{
    struct send_options *o = options;

    o->table.has_time_unit = true;
    return valid_if(form_time_unit(value, &o->time_unit));
}

static int take_mix(void *generate, const char *name, const char *value)
{
    return valid_if(generate_parse_mix(generate, value) == 0);
}

static int take_custom_type(void *options, const char *name, const char *value)
{
    struct send_options *o = options;
    uint64_t type;

    o->custom_type = value;
    if (!cli_number(value, 127, &type) || type < 64)
        return valid_if(isalpha((unsigned char)*value));
    o->generate.custom_type = (uint32_t)type;
    return 0;
}

static int take_time(void *ns, const char *name, const char *value)
{
    return valid_if(cli_number(value, UINT64_MAX, ns) || text_time(value, strlen(value), ns) == 0);
}

static int take_real(void *real, const char *name, const char *value)
{
    char *end;
    double n = *(double *)real = strtod(value, &end);

    return valid_if(end != value && *end == '\0' && n >= 0 && n <= 1e9);
}

static int take_timeout(void *s, const char *name, const char *value)
{
    return valid_if(take_real(s, name, value) == 0 && *(double *)s > 0);
}

static int take_retry(void *s, const char *name, const char *value)
{
    if (strcmp(value, "forever") == 0) {
        *(double *)s = SEND_FOREVER_S;
        return 0;
    }
    return valid_if(take_real(s, name, value) == 0 && *(double *)s <= 86400);
}

static_assert(SLUICE_REGION == SLUICE_QUORUM + 1, "the choices of --durability");

#define FLAG_STRUCT struct send_options
static const struct flag flags[] = {
    { .help = "Where events come from:" },
    { "json", "FILE", FLAG_CALL_ALL(take_input),
      "JSON objects, as `sluice tail --json` (in protobuf's mapping) or\n"
      "`sluice query --format json` prints them. Prices may be decimals\n"
      "(\"price\": 187.50). In protobuf's mapping, bytes are base64, hex:...\n"
      "or text:..." },
    { "csv", "FILE", FLAG_CALL_ALL(take_input),
      "a table. Its first line names the columns like the fields in\n"
      "event.proto:\n"
      "type,source,id,timestamp,symbol,price,size,venue,... and\n"
      "attributes.KEY. Or a table that `sluice query --format csv` wrote" },
    { "generate", "N", FLAG_CALL_ALL(take_input, .takes = "a number"),
      "N synthetic events; 0: until interrupted" },
    { "format", "NAME", FLAG_TEXT(format),
      "read the file by a mapping: one of `sluice format list`, or a file\n"
      "like feed.yaml. Its events have the source NAME, unless the mapping or\n"
      "--source gives one" },
    { "list", "NAME", FLAG_TEXT(list), "the array to send, if a JSON object has several" },
    { "market", "MARKET",
      FLAG_CHOICE(market, "spot|futures", .min = SEND_SAID_SPOT, .in_full = true),
      "spot or futures: the market of Binance's or Bybit's files. Perpetual\n"
      "futures get the symbols of `sluice collect`, such as BTCUSDT_PERP" },
    { "group", "GROUPS",
      FLAG_CALL(choice, send_capture_groups_take, .takes = "up to 16 of ADDRESS:PORT",
                .in_full = true),
      "the feed to send, if a capture has several: the ADDRESS:PORT of its\n"
      "lines, separated by commas. --dry-run lists them" },
    { "dry-run", NULL, FLAG_BOOL(dry_run),
      "send nothing: check all rows, show how the first ones are understood,\n"
      "and print a mapping to start from" },
    { "row-order", "oldest|newest",
      FLAG_CHOICE(row_order, "oldest|newest", .min = SEND_ORDER_OLDEST, .in_full = true),
      "which row the input lists first, if its times do not show that, or it\n"
      "is a pipe. With newest, it is read to its end, and sent from there" },
    { "restart", NULL, FLAG_BOOL(restart),
      "send the files from their beginning, whatever an earlier run has done" },
    { "replace", NULL, FLAG_BOOL(replaces, .in_full = true),
      "correct an earlier load: withdraw the stored events that the files\n"
      "lack, within their sources, types, symbols and times, and send the\n"
      "missing rows. With --dry-run it only counts them" },
    { "fill", "SOURCE", FLAG_CALL_ALL(take_source, .takes = "1 to 64 bytes", .in_full = true),
      "store only the trades and quotes that this source lacks, and close the\n"
      "gaps that they fill. With --dry-run it only counts them" },
    { "keep-both", NULL, FLAG_BOOL(keeps_both, .in_full = true),
      "load the files even if another source has their trades" },
    { "socket", "PATH", FLAG_TEXT(admin.socket, .in_full = true), NULL },
    { "config", "FILE", FLAG_TEXT(admin.config, .in_full = true),
      "with --replace or --fill: a node's admin socket, or its configuration\n"
      "(default: the profile, $SLUICE_SOCKET, or the local node at --address)" },
    { "generation", "N", FLAG_NUMBER(generation, 1, SEND_GENERATION_MAX, .in_full = true),
      "append ~N to every id, which stores the rows again even if the\n"
      "cluster has them. To correct a file, use --replace" },
    { "f", "N", FLAG_NUMBER(from_line, 1, UINT64_MAX), "" }, /* has always meant --from-line */
    { "count", "N", FLAG_NUMBER(count, 0, UINT64_MAX), "send at most N events (0: all)" },
    { "from-line", "N", FLAG_NUMBER(from_line, 1, UINT64_MAX),
      "start at line N, as printed by an interrupted run" },
    { "source", "NAME", FLAG_CALL_ALL(take_source, .takes = "1 to 64 bytes"),
      "the source of generated events, and of events that have none" },
    { "now", NULL, FLAG_BOOL(now), "give the present time to events that have no timestamp" },
    { "text-ids", NULL, FLAG_BOOL(text_ids),
      "with --json: bytes are text unless they begin with base64: or hex:" },
    { "allow-missing-ids", NULL, FLAG_BOOL(allow_missing_ids),
      "send events without an id: Sluice assigns one, and cannot recognise\n"
      "the event when it comes again" },
    { "overlap", NULL, FLAG_BOOL(overlaps),
      "rows without an id that equal stored ones are duplicates, even\n"
      "at the edge of a file" },
    { "history", NULL, FLAG_BOOL(history),
      "accept events of any time since 1971, regardless of the setting\n"
      "skew.past_ms. Needs an admin's certificate, or without TLS the node's\n"
      "own machine. With FILE..., this is the default where permitted" },
    { "skip-bad", NULL, FLAG_BOOL(skip_bad),
      "skip lines that are not valid events. Without it, such a line in a\n"
      "file stops the load before anything is sent" },
    { "numbers", "HOW", FLAG_CALL(numbers, take_numbers, .takes = "value or scaled"),
      "how to read prices and sizes that have a price_scale or size_scale:\n"
      "`value` (as written) or `scaled` (already multiplied by 10^scale, as\n"
      "in protobuf's mapping). By default, integers are scaled, and a\n"
      "decimal is an error. With --price-unit: how to read prices with a\n"
      "decimal point" },
    { "round", "N", FLAG_CALL(round, take_round, .takes = "a number from 0 to 18"),
      "round prices and sizes to at most N decimals (0 to 18), half to even:\n"
      "with 8, 0.00041299999999999996 becomes 0.000413" },
    { "time-unit", "UNIT", FLAG_CALL_ALL(take_time_unit, .takes = "ns, us, ms or s"),
      "the unit of numeric times: ns (default), us, ms or s. They count from\n"
      "1970, or with --date from midnight" },
    { "base64-ids", NULL, FLAG_BOOL(base64_ids),
      "with --json: an id that looks like a UUID is base64, as earlier\n"
      "releases read it, and not text: for files that were sent before" },
    { .help = "\n"
              "For generated events (the same options make the same events):" },
    { "types", "MIX", FLAG_CALL(generate, take_mix, .takes = "shares like trade:3,quote:6"),
      "their shares, for example trade:30,quote:60,book:10,bar:1,custom:5" },
    { "custom-type", "TYPE", FLAG_CALL_ALL(take_custom_type, .takes = "64 to 127, or a name"),
      "the type of custom events: 64 to 127 (default 64), or over TCP its\n"
      "name" },
    { "size", "BYTES", FLAG_NUMBER(generate.event_bytes, 1, GENERATE_EVENT_BYTES_MAX),
      "the exact length of every event" },
    { "symbols", "N", FLAG_NUMBER(generate.symbols, 1, GENERATE_SYMBOLS_MAX),
      "how many symbols (default 100): AA~, AB~ and so on" },
    { "seed", "N", FLAG_NUMBER(generate.seed, 0, UINT64_MAX),
      "the seed of all random choices (default 1)" },
    { "run", "N", FLAG_NUMBER(generate.run, 0, INT64_MAX),
      "part of every id (default: random, so that no run repeats another)" },
    { "start-id", "N", FLAG_NUMBER(start, 0, UINT64_MAX),
      "the number of the first event (default 0)" },
    { "time-from", "TIME",
      FLAG_CALL(generate.time_from_ns, take_time, .takes = "RFC 3339 or nanoseconds"),
      "event n happens n microseconds after TIME (RFC 3339 or nanoseconds),\n"
      "so that the same run makes the same bytes again; default: now" },
    { "no-ids", NULL, FLAG_SET(generate.without_ids, 1), "make events without ids" },
    { .help = "\n"
              "How to send:" },
    { "tcp", NULL, FLAG_SET(udp, false), NULL },
    { "udp", NULL, FLAG_BOOL(udp), "(default TCP)" },
    { "address", "HOST:PORT", FLAG_TEXT(address),
      "default 127.0.0.1:7400; with TCP or --receipts a list with commas.\n"
      "Or multicast groups, which all get the same numbered batches" },
    { "interface", "NAME", FLAG_TEXT(interface),
      "for groups: the interface, or one for each, separated by commas" },
    { "ttl", "N", FLAG_NUMBER(ttl, 1, 255), "for groups: the hop limit (default 1: no router)" },
    { "rate", "N", FLAG_CALL(rate, take_real, .takes = "events a second"),
      "events per second, regardless of receipts (default: as fast as\n"
      "possible)" },
    { "batch", "N", FLAG_NUMBER(batch, 1, SEND_BATCH_EVENTS_MAX),
      "events per batch or datagram, 1 to 1000 (default 100, UDP 1;\n"
      "for FILE... without --rate, as many as fit)" },
    { "in-flight", "N", FLAG_NUMBER(requests_in_flight, 1, 65536),
      "over TCP: at most N batches without a receipt (default: 64, and up\n"
      "to 32768 or 16 MiB while receipts come quickly)" },
    { "producer", "NAME", FLAG_CALL(producer, take_producer, .takes = "at most 64 bytes"),
      "a name for this program that the server sees (default: sluice send;\n"
      "over UDP, each run adds a random number to that). With an empty\n"
      "name, the cluster cannot report lost datagrams as gaps" },
    { "token-file", "FILE", FLAG_TEXT(token_file), "the token that the server asks for" },
    { "insecure-token", NULL, FLAG_BOOL(insecure_token, .in_full = true),
      "send the token beyond loopback without TLS" },
    { "ca", "FILE", FLAG_TEXT(tls.ca), NULL },
    { "cert", "FILE", FLAG_TEXT(tls.cert), NULL },
    { "key", "FILE", FLAG_TEXT(tls.key),
      "over TCP: TLS, with the CA's certificate, one of your\n"
      "own and its key (default: $SLUICE_CA, $SLUICE_CERT, $SLUICE_KEY;\n"
      "without them no TLS)" },
    { "connect-timeout", "S",
      FLAG_CALL(connect_timeout_s, take_timeout, .takes = "seconds above 0"),
      "for the first connection (default 5, or until each address has\n"
      "had its turn; --give-up if that is less than 5)" },
    { "give-up", "S", FLAG_CALL(give_up_s, take_real, .takes = "seconds"),
      "over TCP: exit after S seconds without a response from any server (0:\n"
      "never). The default is 30, or never for a live feed: an open pipe\n"
      "that carries JSON in a format, or that has paused for a second before\n"
      "an event" },
    { "retry", "S", FLAG_CALL(retry_s, take_retry, .takes = "seconds, at most 86400, or forever"),
      "with receipts: how long to retry temporarily refused events (default\n"
      "as for --give-up; 0: no retry). forever: retry through any outage,\n"
      "which implies --give-up 0" },
    { "durability", "D", FLAG_CHOICE(durability, "quorum|region", .min = SLUICE_QUORUM),
      "over TCP: quorum or region: where events must be durable to count as\n"
      "accepted. Default: both regions, or the active one while the other is\n"
      "unreachable. The setting durability.TYPE region takes precedence" },
    { "receipts", NULL, FLAG_BOOL(udp_receipts),
      "over UDP: ask for receipts, and resend what gets none" },
    { "wait", "S", FLAG_CALL(wait_s, take_real, .takes = "seconds"),
      "over UDP: how long to wait for the next receipt at the end (default\n"
      "2; with --retry or a list of addresses, as long as --retry)" },
    { "datagram-bytes", "N", FLAG_NUMBER(datagram_bytes, 256, 65507),
      "the largest datagram of more than one event (default 1432)" },
    { .name = NULL },
};

static const struct flag print_flags[] = {
    { .help = "\n"
              "What to print:" },
    { "receipts-file", "FILE", FLAG_TEXT(receipts_file),
      "over TCP: append `id index slot reason` for every event (- is\n"
      "stdout)" },
    { "rejects", "FILE", FLAG_TEXT(rejects),
      "write the rows that are bad or refused there, with their reasons, as\n"
      "JSON lines. It implies --skip-bad" },
    { "json-summary", NULL, FLAG_BOOL(json_summary), "print the summary as JSON" },
    { "quiet", NULL, FLAG_BOOL(quiet), "no progress, and no messages about lost connections" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "send",
    .about = about,
    .flags = { flags, cli_profile_flags, print_flags, cli_help_flags, send_table_flags },
    .more = examples,
    .column = 23,
    .arguments = true,
};

static int files_take(struct send_options *o, const struct command_words *words)
{
    o->recognises = words->args > 0 || o->dry_run;
    if (o->from == SEND_FROM_GENERATOR)
        return o->recognises || o->rejects
                   ? cli_usage("--generate takes no files, --dry-run or --rejects")
                   : 0;
    o->files = cli_alloc(((size_t)words->args + 1) * sizeof *o->files);
    if (o->from != SEND_FROM_NONE)
        o->files[o->files_n++] = o->file;
    for (int i = 0; i < words->args; i++)
        o->files[o->files_n++] = words->arg[i];
    if (o->files_n == 0)
        return cli_usage("there is nothing to send: give files, or one of --json, --csv and "
                         "--generate");
    if (o->from_line && o->files_n > 1)
        return cli_usage("--from-line is for one file");
    if (o->list && !o->recognises)
        return cli_usage("--list is for a file that is given without --json or --csv");
    if (o->market != 0 && o->from != SEND_FROM_NONE)
        return cli_usage("--market is for a file that is given without --json or --csv");
    o->from = o->from == SEND_FROM_NONE ? SEND_FROM_FILES : o->from;
    o->skip_bad |= o->rejects != NULL;
    return 0;
}

static bool is_from_pipe(const struct send_options *o)
{
    struct stat st;

    return o->files_n == 1 &&
           (strcmp(o->files[0], "-") == 0 ? fstat(STDIN_FILENO, &st) : stat(o->files[0], &st)) ==
               0 &&
           (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode));
}

/* Sets the time limits that no option has given. A limit in an option overrides the profile. */
static void patience_set(struct send_options *o, const struct command_words *words)
{
    const bool has_give_up = command_line_given(words, "give-up") > 0;
    const bool has_retry = command_line_given(words, "retry") > 0;

    if (profile_retries_forever() && !has_retry && (!has_give_up || o->give_up_s == 0))
        o->retry_s = SEND_FOREVER_S;
    if (o->retry_s >= SEND_FOREVER_S && !has_give_up)
        o->give_up_s = 0;
    o->outlasts = is_from_pipe(o) && !has_give_up && o->retry_s < SEND_FOREVER_S;
    o->retries_on = o->outlasts && !has_retry;
    o->is_retry_given = has_retry;
    if (!command_line_given(words, "wait") && o->retry_s > o->wait_s &&
        (has_retry || strchr(o->address, ',') != NULL))
        o->wait_s = o->retry_s;
}

/* For --replace and --fill. */
static int replace_check(struct send_options *o, const struct cli_options *common)
{
    const bool names_node = o->admin.socket != NULL || o->admin.config != NULL;
    const char *name = o->replaces ? "--replace" : "--fill";

    if (!o->replaces && o->fill == NULL)
        return names_node ? cli_usage("--socket and --config are for --replace and --fill") : 0;
    if (o->fill != NULL &&
        (o->replaces || o->keeps_both || command_line_given(&common->words, "source")))
        return cli_usage(
            "--fill names the rows' source, and takes no --source, --replace or --keep-both");
    if (send_replace_obstacle(o) != NULL)
        return cli_usage("%s %s", name, send_replace_obstacle(o));
    if ((o->replaces && o->generation > 0) || o->from_line > 1 || o->count > 0)
        return cli_usage("%s sends whole files and chooses their %s --from-line or --count", name,
                         o->replaces ? "ids, so it takes no --generation,"
                                     : "rows, so it takes no");
    if (!names_node && !(common->profile_is_inherited && o->is_address_given)) {
        o->admin.profile = common->profile;
        o->admin.node = common->node;
    }
    return 0;
}

static int options_check(struct send_options *o, const struct cli_options *common)
{
    if (o->from_line && o->from == SEND_FROM_GENERATOR)
        return cli_usage("--from-line is for files; of the generator it is --start-id");
    if (o->text_ids && o->base64_ids)
        return cli_usage("--text-ids and --base64-ids contradict each other");
    o->to_groups = send_is_to_groups(o->address);
    o->udp |= o->to_groups;
    if (o->producer == NULL) /* nodes track the datagrams, and each run counts from 1 */
        o->producer = o->udp ? o->run_name : "sluice send";
    if (o->to_groups && o->udp_receipts)
        return cli_usage("--receipts is not for multicast groups: no node answers those");
    if (!o->to_groups && (o->interface || o->ttl != 1))
        return cli_usage("--interface and --ttl are for an --address that is a multicast group");
    if (o->udp_receipts && !o->udp)
        return cli_usage("--receipts is for --udp: over TCP there always are receipts");
    if (o->durability != 0 && o->udp)
        return cli_usage("--durability is for TCP; the setting durability.TYPE is for both");
    if (o->history && o->udp)
        return cli_usage("--history is for TCP");
    if (o->receipts_file && o->udp)
        return cli_usage("--receipts-file is for TCP");
    if (o->udp && (o->tls.ca || o->tls.cert || o->tls.key))
        return cli_usage("--ca, --cert and --key are for TCP");
    if (o->udp && common->profile &&
        !(common->profile_is_inherited && command_line_given(&common->words, "address")))
        return cli_usage("a profile is for TCP: UDP takes --address instead");
    if (!o->dry_run && reach_ingest(common, "address", &o->address, &o->tls) != CLI_OK)
        return SEND_USAGE;
    if (!o->udp && cli_tls_files(&o->tls) % 3 != 0)
        return cli_usage("TLS needs all of --ca, --cert and --key (or $SLUICE_CA, $SLUICE_CERT, "
                         "$SLUICE_KEY)");
    patience_set(o, &common->words);
    o->limits_connecting = o->connect_timeout_s > 0 || (o->give_up_s > 0 && o->give_up_s < 5);
    if (o->connect_timeout_s == 0)
        o->connect_timeout_s = o->give_up_s > 0 && o->give_up_s < 5 ? o->give_up_s : 5;
    if (o->batch == 0)
        o->batch = o->udp ? 1 : o->recognises && o->rate == 0 ? SEND_BATCH_EVENTS_MAX : 100;
    if (o->generate.without_ids || o->udp)
        o->allow_missing_ids = true;
    return send_format_check(o) != 0 ? SEND_USAGE : send_table_check(o);
}

/* --- main ----------------------------------------------------------------------------------- */

static void defaults(struct send_options *o)
{
    *o = (struct send_options){ .address = "127.0.0.1:7400",
                                .datagram_bytes = 1432,
                                .ttl = 1,
                                .requests_in_flight = SLUICE_IN_FLIGHT_AUTO,
                                .give_up_s = 30,
                                .retry_s = 30,
                                .wait_s = 2 };
    generate_options_init(&o->generate);
    if (getrandom(&o->generate.run, sizeof(o->generate.run), 0) != sizeof(o->generate.run))
        o->generate.run = clock_unix_ns();
    o->generate.run >>= 24; /* 40 bits: short ids, but different in each run */
    snprintf(o->run_name, sizeof o->run_name, "sluice send %010llx",
             (unsigned long long)o->generate.run);
}

/* Opens the first member, so that a mistake in it is reported without a summary. */
static int input_open(struct send_events *e)
{
    int rc = send_file_next(e);

    rc = rc > 0 ? send_member_next(e) : rc;
    if (rc < 0 && send_is_interrupted())
        fprintf(stderr, "sluice send: interrupted before any event was sent\n");
    else if (rc < 0)
        fprintf(stderr, "sluice send: %s: %s%s\n", e->name, e->error,
                e->options->recognises ? "; nothing was sent"
                : !e->options->format && e->csv.error[0] && e->csv.header.cells > 0
                    ? ". Without --csv, usual names and vendors' formats are recognised"
                    : "");
    return rc < 0 ? SEND_BAD_INPUT : 0;
}

/* Are there files to check? A pipe before them stays unopened until its turn to be sent. */
static bool has_regular_files(const struct send_options *o)
{
    for (unsigned i = 0; i < o->files_n; i++) {
        if (!send_file_is_pipe(o->files[i]))
            return true;
    }
    return false;
}

/* The server may have the mapping of --format, and --json connects before its input begins. */
static int run_open(struct send_run *r)
{
    const struct send_options *o = r->options;
    struct send_events *e = &r->events;
    const bool checks = has_regular_files(o);
    const bool opens = !checks || !send_file_is_pipe(o->files[0]);
    int rc = send_events_open(e, o);

    if (rc == 0 && o->dry_run)
        return o->format ? send_format_find(e) : 0;
    if (rc == 0 && checks)
        rc = send_schema_find(e);
    if (rc == 0 && opens && !o->format && (o->recognises || o->from == SEND_FROM_CSV))
        rc = input_open(e);
    if (rc == 0)
        rc = o->udp ? send_udp_open(&r->udp, o) : send_tcp_open(&r->tcp, o);
    rc = rc ? rc : send_types_open(e, r->tcp);
    if (rc == 0 && o->format && (rc = send_format_find(e)) == 0 && opens)
        rc = input_open(e);
    if (rc == 0 && o->rejects && !o->only_plans && (r->rejects = send_rejects_open(o)) == NULL)
        return SEND_USAGE;
    if (rc == 0 && r->tcp) {
        send_tcp_rejects(r->tcp, r->rejects);
        send_resume_init(&r->resume, o);
        r->load = send_load_open(e);
        send_tcp_load(r->tcp, r->load);
        r->compare = e->generate ? NULL : send_compare_open(r);
    }
    if (rc == 0 && checks)
        rc = o->fill != NULL ? send_fill_begin(r) : send_guard_files(r);
    return rc == 0 && o->replaces ? send_replace_begin(r) : rc;
}

/* Returns the exit code, or SEND_INTERRUPTED. */
static int run(const struct send_options *o)
{
    struct send_run *r = calloc(1, sizeof(*r));
    struct send_batch *batch = r ? calloc(1, sizeof(*batch)) : NULL;
    int rc;

    if (!batch) {
        free(r);
        return cli_usage("no memory");
    }
    r->options = o;
    r->batch = batch;
    r->progress = !o->quiet && isatty(STDERR_FILENO);
    r->next_place = o->from == SEND_FROM_GENERATOR ? o->start : o->from_line ? o->from_line : 1;
    rc = run_open(r);
    if (rc == 0 && o->dry_run) {
        rc = send_dry_run(&r->events);
    } else if (rc == 0 && o->only_plans) {
        rc = r->fill != NULL ? send_fill_finish(r) : 0;
        send_summary_plan(r);
    } else if (rc == 0) {
        r->start_ns = r->from_ns = r->progress_ns = clock_monotonic_ns();
        rc = o->replaces ? send_replace_finish(r) : send_run_all(r);
        int finish = r->tcp ? send_tcp_finish(r->tcp) : send_udp_finish(r->udp);

        r->end_ns = clock_monotonic_ns();
        send_load_end(r->load);
        send_compare_file_end(r); /* of a run that has stopped within a file */
        send_run_note(r);
        if (rc == 0 && finish == 0 && r->fill != NULL)
            rc = send_fill_finish(r);
        else if (rc == 0 && finish == 0 && !o->replaces)
            send_compare_end(r);
        rc = send_summary(r, rc ? rc : finish);
    } else if (send_is_interrupted()) {
        rc = SEND_INTERRUPTED;
    } else if ((r->check_failed || send_load_is_refused(r->load)) && o->json_summary) {
        rc = send_summary(r, rc);
    } else if (send_load_is_refused(r->load)) {
        send_load_print_replacement(r->load);
    }
    send_tcp_close(r->tcp);
    send_udp_close(r->udp);
    send_replace_close(r->replace);
    send_fill_close(r->fill);
    send_compare_close(r->compare);
    send_load_close(r->load);
    send_events_close(&r->events);
    if (r->rejects)
        fclose(r->rejects);
    free(batch->rows);
    free(batch);
    free(r);
    return rc;
}

int send_main(int argc, char **argv)
{
    struct cli_options common = { 0 };
    struct send_options options;
    int rc;

    defaults(&options);
    rc = cli_parse(&command, argc, argv, &options, &common);
    if (rc >= 0)
        return rc;
    options.words = argv + 1; /* the parser has moved the files behind them */
    options.words_n = (unsigned)(common.words.arg - options.words);
    options.profile = common.profile_is_inherited ? NULL : common.profile;
    options.is_address_given = command_line_given(&common.words, "address") > 0;
    options.only_plans = options.dry_run && (options.replaces || options.fill != NULL);
    options.dry_run &= !options.only_plans;
    rc = files_take(&options, &common.words);
    rc = rc ? rc : options_check(&options, &common);
    rc = rc ? rc : replace_check(&options, &common);
    if (rc == 0 && (rc = send_stop_begin()) < 0)
        rc = cli_usage("%s", strerror(-rc));
    if (rc != 0) {
        free(options.files);
        return rc;
    }
    rc = run(&options);
    int by_signal = send_stop_end();

    free(options.files);
    return by_signal && rc == SEND_INTERRUPTED ? 128 + by_signal : rc;
}
