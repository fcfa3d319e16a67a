/*
 * xdp.c - `sluice xdp`: the prefilter in the driver. See xdp.h for its parts.
 */
#include "cli/xdp/xdp.h"
#include "cli/common/times.h"

#include "cli/common/subcommand.h"

static const char about[] =
    "sluice xdp SUBCOMMAND [options]\n"
    "\n"
    "Shows the XDP filter, and manages the admission policy. The policy is\n"
    "replicated to all nodes, and also applies without XDP. A shadow policy is a\n"
    "trial: it only counts what it would do.\n";

static const char examples[] = "Examples:\n"
                               "  sluice xdp status\n"
                               "  sluice xdp policy set quote rate 500 burst 50\n" CLI_EXIT_HELP;

#define FLAG_STRUCT struct xdp_options
static const struct flag flags[] = {
    { "shadow", NULL, FLAG_BOOL(shadow),
      "use the shadow policy, which only counts what it would do" },
    { "interval", "MS", FLAG_NUMBER(interval_ms, 10, 3600000, .unit = "milliseconds"),
      "time between measurements (default: 1000)" },
    { "count", "N", FLAG_NUMBER(count, 1, UINT64_MAX), "exit after N measurements" },
    { "hex", "HEX", FLAG_TEXT(hex), "the datagram's payload in hexadecimal" },
    { "file", "FILE", FLAG_TEXT(file), "read the payload from a file; - is standard input" },
    { "event", "JSON", FLAG_TEXT(event), "one event, as `sluice send --json` reads it" },
    { "from", "WHERE", FLAG_TEXT(from), "" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), TIMES_ZONE_HELP },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "xdp",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

static const struct xdp_command {
    struct subcommand is;
    int (*run)(const struct xdp_options *o);
} commands[] = {
    { { .name = "status",
        .summary = "shows the interfaces and the drop counters",
        .about = "Shows this node's interfaces, the dropped datagrams by reason, and what a\n"
                 "shadow policy would have done. Checks that the counters account for every\n"
                 "datagram.\n",
        .examples = "  sluice xdp status\n",
        .exits = SUBCOMMAND_EXITS("the counters do not balance") },
      xdp_status },
    { { .name = "top",
        .summary = "shows live rates",
        .about = "Shows this node's live rates by interface, class, reason, type and source.\n"
                 "Press q to quit.\n",
        .options = "interval|count",
        .examples = "  sluice xdp top --interval 5000\n" },
      xdp_top },
    { { .name = "policy get",
        .summary = "shows the admission policy",
        .about = "Shows the policy's action and class for each event type, its rate limits, and\n"
                 "the allowed and denied networks.\n",
        .options = "shadow",
        .examples = "  sluice xdp policy get\n",
        .exits = SUBCOMMAND_EXITS("with --shadow: there is no shadow policy") },
      xdp_policy_get },
    { { .name = "policy set",
        .usage = "TYPE ACTION\n"
                 "TYPE class N|default\n"
                 "source NETWORK allow|deny|none|default\n"
                 "limit LIMIT N|default",
        .args = { 0, INT_MAX, NULL },
        .keywords = "source|limit",
        .summary = "changes the admission policy",
        .about = "Changes the policy on all nodes at once. Dropped events are not stored, and a\n"
                 "tracked producer's dropped batches become gaps, so try --shadow first.\n"
                 "\n"
                 "ACTION is accept, drop, `sample N` (keep one in N), `rate N [burst B]` (events\n"
                 "a second), or default. Classes range from 0, which is dropped last under\n"
                 "overload, to 3. LIMIT is source_per_s, source_burst, syn_per_s or syn_burst.\n",
        .options = "shadow",
        .examples = "  sluice xdp policy set quote rate 500 burst 50\n"
                    "  sluice xdp policy set --shadow source 10.1.0.0/16 allow\n" },
      xdp_policy_set },
    { { .name = "policy test",
        .usage = "(--hex HEX | --file FILE | --event JSON)",
        .summary = "shows what the policy would do with a datagram",
        .about = "Shows whether the policy would accept or drop a datagram, and why. Stores\n"
                 "nothing.\n",
        .options = "shadow|hex|file|event|from",
        .option_help = { { "from", "the sender's IP address" } },
        .examples = "  sluice xdp policy test --hex 0801 --from 192.0.2.9\n"
                    "  sluice xdp policy test --event "
                    "'{\"type\":\"TRADE\",\"price\":1,\"size\":1}' --from 10.1.0.7\n",
        .exits = SUBCOMMAND_EXITS("the datagram would be dropped") },
      xdp_policy_test },
    { { .name = "policy suggest",
        .summary = "lists event types that could be dropped",
        .about = "Lists the event types that no rule and no named subscription uses, and prints\n"
                 "the commands to drop them. Changes nothing. Check first that no query needs\n"
                 "these types.\n",
        .options = "from|time-zone",
        .option_help = { { "from", "count events since this time, written as in `sluice query`\n"
                                   "(default: 1d ago)" } },
        .examples = "  sluice xdp policy suggest --from '7 days ago'\n" },
      xdp_policy_suggest },
    { { .name = "policy promote",
        .summary = "enforces the shadow policy",
        .about = "Applies the shadow policy's changes to the active policy on all nodes. First\n"
                 "check in `sluice xdp status` what the shadow policy would drop.\n",
        .examples = "  sluice xdp policy promote\n" },
      xdp_policy_promote },
    { { .name = "policy discard",
        .summary = "deletes the shadow policy",
        .about = "Deletes the shadow policy. The active policy does not change.\n",
        .examples = "  sluice xdp policy discard\n" },
      xdp_policy_discard },
};

int xdp_main(int argc, char **argv)
{
    struct xdp_options o = { .interval_ms = 1000 };
    const struct xdp_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? c->run(&o) : rc;
}
