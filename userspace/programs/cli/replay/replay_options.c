/*
 * replay_options.c - the options of `sluice replay`, and its help.
 */
#include "cli/replay/replay.h"
#include "cli/common/times.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "schema/misread.h"

static const char about[] =
    "sluice replay --from TIME --to TIME --target TARGET [options]\n"
    "sluice replay SUBCOMMAND [options]\n"
    "\n"
    "Sends stored events again, at their original pace or as fast as\n"
    "possible. TARGET is stdout, a file, udp://HOST:PORT, or another Sluice as\n"
    "tcp://HOST:PORT or profile://NAME. The subcommands manage replays that were\n"
    "started with --name.\n";

static const char examples[] =
    "Times are as for `sluice query`: 10:00 (today), \"2026-12-21 10:00\", \"15m ago\" and "
    "others.\n"
    "\n"
    "Examples:\n"
    "  sluice replay --from 10:00 --to 10:05 --target tcp://127.0.0.1:7500 --speed 1x\n"
    "  sluice replay --from yesterday --to today --target day.jsonl --name day\n"
    "  sluice replay --dir /mnt/copy --target day.pb --format protobuf\n"
    "  sluice replay resume day\n"
    "\n"
    "Exit codes: 0 all events were sent, 1 the target refused some, or a failover has put the\n"
    "resumed position in doubt, 2 usage, 3 cannot reach the daemon or the target, 4 refused,\n"
    "5 stored, but not yet confirmed by the other region.\n"
    "On a signal, the program prints its progress and exits.\n";

#define FLAG_STRUCT struct replay_options
static const struct flag flags[] = {
    { .help = "Which events:" },
    { "from", "TIME", FLAG_TEXT(query.from), "that happened at this time or later" },
    { "to", "TIME", FLAG_TEXT(query.to), "before this time" },
    { "time-zone", "ZONE", FLAG_TEXT(query.zone), TIMES_ZONE_HELP },
    { "symbol", "SYMBOL", FLAG_CALL(query, query_take_symbol),
      "of this symbol; --symbol, --source and --type may be repeated" },
    { "source", "SOURCE", FLAG_CALL(query, query_take_source), "from this source" },
    { "type", "TYPE", FLAG_CALL(query, query_take_type),
      "of this type: trade, quote, orderbook, bar, or a name or number of your own" },
    { "where", "PATTERN", FLAG_TEXT(query.where),
      "events that match this pattern: a file, or JSON (docs/reference/patterns.md)" },
    { "after", "ID", FLAG_TEXT(query.after), "continue after the event with this id" },
    { "limit", "N", FLAG_NUMBER(query.request.limit, 1, UINT64_MAX), "only the first N events" },
    { .help = "\n"
              "Where to, and how:" },
    { "target", "TARGET", FLAG_TEXT(target),
      "stdout, a file, tcp://HOST:PORT, udp://HOST:PORT, or profile://NAME\n"
      "for the nodes and certificates of another cluster's profile" },
    { "speed", "SPEED", FLAG_TEXT(speed),
      "1x: at the original speed; 10x, 0.5x ...; max (default): as fast as\n"
      "possible" },
    { "order", "ORDER", FLAG_CHOICE(order, "oldest|log", .min = REPLAY_BY_TIME),
      "oldest: by the events' times (default with a --speed), or log: in the\n"
      "order of their arrival (default at full speed)" },
    { "new-ids", NULL, FLAG_BOOL(new_ids),
      "give every event a new id, so that a test cluster stores it again" },
    { "gap-max", "S", FLAG_TEXT(gap_max), "wait at most S seconds between two events" },
    { "name", "NAME", FLAG_TEXT(name), "save the position, so that `resume NAME` can continue" },
    { "format", "FORMAT", FLAG_TEXT(form),
      "for a file: json (default; one object a line, see\n"
      "docs/reference/events.md), or protobuf (length-prefixed EventBatch\n"
      "messages)" },
    { "history", NULL, FLAG_BOOL(history),
      "to another Sluice: send events of any year, as `sluice send --history`" },
    { "token-file", "FILE", FLAG_TEXT(token_file), "the token that the other Sluice asks for" },
    { "insecure-token", NULL, FLAG_BOOL(insecure_token, .in_full = true),
      "send the token beyond loopback without TLS" },
    { "retry", "forever", FLAG_CHOICE(retries_forever, "forever", .min = 1, .in_full = true),
      "to another Sluice over TCP: retry through any outage (default: 30 s)" },
    { "same-cluster", NULL, FLAG_BOOL(same_cluster),
      "allow a replay to the cluster that the events come from" },
    { "divert", "TYPE=NEW", FLAG_TEXT(divert),
      "to another Sluice over TCP: send the events that its schema of TYPE\n"
      "would misread as the type NEW; several pairs have commas between them" },
    { "quiet", NULL, FLAG_BOOL(quiet), "no progress, and no summary" },
    { .help = "\n"
              "Where from:" },
    { "dir", "DIR", FLAG_TEXT(query.dir),
      "read a data directory, a backup or a bucket (s3://...), without a node;\n"
      "--config FILE gives keys and credentials" },
    { .name = NULL },
};

const struct command_line replay_command_line = {
    .name = "replay",
    .about = about,
    .flags = { flags, read_point_flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* Reads 2.5, or 2.5 with one of the letters. Returns false if it is no number above 0. */
static bool positive(const char *text, const char *letters, double max, double *ret)
{
    char *end;

    if (!isdigit((unsigned char)text[0]) && text[0] != '.')
        return false;
    *ret = strtod(text, &end);
    if (*end != '\0' && strchr(letters, *end) != NULL)
        end++;
    return *end == '\0' && *ret > 0 && *ret <= max;
}

int replay_options_check(struct replay_options *o)
{
    double gap_s = 0;

    if (o->target == NULL)
        return cli_usage("--target is missing: stdout, a file, tcp://HOST:PORT or udp://HOST:PORT");
    if (o->divert != NULL && !misread_divert_is_valid(o->divert))
        return cli_usage(MISREAD_DIVERT_USAGE);
    if (o->divert != NULL && strncmp(o->target, "tcp://", strlen("tcp://")) != 0 &&
        strncmp(o->target, "profile://", strlen("profile://")) != 0)
        return cli_usage("--divert is for a target tcp://HOST:PORT or profile://NAME");
    o->pace = (struct pace){ 0 };
    if (o->speed != NULL && strcmp(o->speed, "max") != 0 &&
        (!positive(o->speed, "x", 1e6, &o->pace.speed) || o->pace.speed < 1e-3))
        return cli_usage("--speed takes 1x, 10x, 0.5x or max, not '%.60s'", o->speed);
    if (o->gap_max != NULL && !positive(o->gap_max, "s", 1e9, &gap_s))
        return cli_usage("--gap-max takes seconds above 0, not '%.60s'", o->gap_max);
    if (o->gap_max != NULL && o->pace.speed == 0)
        return cli_usage("--gap-max is for a --speed, like 1x");
    o->pace.gap_ns_max = (uint64_t)(gap_s * (double)NS_PER_S);
    o->protobuf = o->form != NULL && strcmp(o->form, "protobuf") == 0;
    if (o->form != NULL && !o->protobuf && strcmp(o->form, "json") != 0)
        return cli_usage("--format takes json or protobuf, not '%.60s'", o->form);
    snprintf(o->producer, sizeof o->producer, "replay%s%s", o->name != NULL ? "/" : "",
             o->name != NULL ? o->name : "");
    return CLI_OK;
}
