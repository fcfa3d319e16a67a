/*
 * main.c - `sluice`: one table of commands.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/distance.h"
#include "base/output/buffer.h"
#include "cli/common/cli.h"
#include "cli/common/help.h"
#include "cli/common/incomplete.h"
#include "cli/dev/dev.h"
#include "cli/files/log_dir.h"
#include "cli/complete.h"
#include "cli/manual.h"
#include "cli/send/send.h"
#include "client/sluice.h"

enum task { FOR_SET_UP, FOR_SEND, FOR_READ, FOR_DELIVER, FOR_RUN, FOR_EXPLAIN, FOR_KEEP };

static const char *const tasks[] = {
    [FOR_SET_UP] = "Set up",           [FOR_SEND] = "Send events",
    [FOR_READ] = "Read events",        [FOR_DELIVER] = "Deliver by rules",
    [FOR_RUN] = "Run a cluster",       [FOR_EXPLAIN] = "Find out what happened",
    [FOR_KEEP] = "Keep the data safe",
};

/* Those of one task stand together. */
static const struct command {
    enum task task;
    const char *name;
    int (*run)(int argc, char **argv);
    const char *help;
} commands[] = {
    { FOR_SET_UP, "dev", dev_main, "runs a local cluster for development and tests" },
    { FOR_SET_UP, "deploy", deploy_main,
      "generates and installs a cluster's configuration from one file" },
    { FOR_SET_UP, "cert", cert_main, "creates and shows certificates for TLS" },
    { FOR_SET_UP, "config", config_main,
      "checks the configuration file; reads and changes settings" },
    { FOR_SET_UP, "doctor", doctor_main, "checks this host for problems, and suggests fixes" },
    { FOR_SEND, "send", send_main, "sends events from JSON or CSV files, or synthetic events" },
    { FOR_SEND, "withdraw", withdraw_main,
      "hides a wrong load from all readers, or shows it again" },
    { FOR_SEND, "collect", collect_main, "stores the live feeds of exchanges and brokers" },
    { FOR_SEND, "format", format_main, "manages and tests mappings for third-party JSON and CSV" },
    { FOR_SEND, "schema", schema_main, "registers your own protobuf messages as event types" },
    { FOR_SEND, "bench", bench_main,
      "sends a quick load to a running daemon, and measures latencies" },
    { FOR_READ, "tail", tail_main, "prints committed events, old ones and new ones" },
    { FOR_READ, "query", query_main,
      "finds and counts events by time, symbol, type, source or pattern" },
    { FOR_READ, "coverage", coverage_main,
      "lists the days of each source and symbol, and says which are complete" },
    { FOR_READ, "sql", sql_main, "runs SQL on the trades, quotes and other events of the log" },
    { FOR_READ, "get", get_main, "prints one event by its id" },
    { FOR_READ, "book", book_main, "rebuilds the order book of a symbol at a moment" },
    { FOR_READ, "replay", replay_main, "sends old events again, at their original pace or faster" },
    { FOR_READ, "subscription", subscription_main,
      "shows and moves the positions of named subscriptions" },
    { FOR_READ, "table", table_main, "shows, verifies, rebuilds and resumes the Iceberg table" },
    { FOR_DELIVER, "rule", rule_main, "sets and shows the rules that deliver events, and alarms" },
    { FOR_DELIVER, "flow", flow_main, "checks a state machine, or runs it on one event" },
    { FOR_DELIVER, "pattern", pattern_main,
      "tests event patterns, and explains why an event does not match" },
    { FOR_DELIVER, "deadletter", deadletter_main,
      "lists, redrives or drops events that rules failed to deliver" },
    { FOR_RUN, "status", status_main, "shows the state of a node" },
    { FOR_RUN, "wait", wait_main,
      "waits until a node is ready, or its jobs have caught up with the log" },
    { FOR_RUN, "top", top_main, "shows a live view of a node and its cluster" },
    { FOR_RUN, "cluster", cluster_main, "administers a cluster of nodes" },
    { FOR_RUN, "endpoints", endpoints_main,
      "shows the addresses where this node and the others listen" },
    { FOR_RUN, "xdp", xdp_main, "administers the filter in the network driver" },
    { FOR_EXPLAIN, "ledger", ledger_main, "shows what became of every datagram and event" },
    { FOR_EXPLAIN, "why", why_main,
      "explains what happened to an event, even if it was not stored" },
    { FOR_EXPLAIN, "refused", refused_main,
      "lists recent refusals, with their senders and first bytes" },
    { FOR_EXPLAIN, "gaps", gaps_main, "lists the batches missing from producers' sequences" },
    { FOR_EXPLAIN, "tap", tap_main, "prints samples of dropped datagrams" },
    { FOR_EXPLAIN, "audit", audit_main,
      "shows who did what, and proves that nobody has changed the events" },
    { FOR_EXPLAIN, "debug", debug_main, "collects a node's diagnostics for troubleshooting" },
    { FOR_KEEP, "backup", backup_main, "backs up the log of a running node, incrementally" },
    { FOR_KEEP, "restore", restore_main, "restores a data directory to any point in time" },
    { FOR_KEEP, "archive", archive_main,
      "shows, verifies and fetches the bucket's packs; tries a restore" },
    { FOR_KEEP, "log", log_main, "inspects a log on disk, or deletes the oldest events" },
    { FOR_KEEP, "index", index_main, "checks or rebuilds the index files that queries use" },
};

#define COMMANDS (sizeof commands / sizeof *commands)

static const char more[] =
    "Commands find the daemon by its admin socket: --socket PATH, $SLUICE_SOCKET,\n"
    "--config FILE, ./sluice-data/admin.sock, or else the installed node's. They reach a\n"
    "remote cluster with --profile NAME or $SLUICE_PROFILE.\n" CLI_EXIT_HELP "\nExamples:\n"
    "  sluice send --generate 1000\n"
    "  sluice tail --no-follow --count 10\n"
    "  sluice ledger --json\n"
    "  sluice help cluster failover\n";

static void list_commands(struct buffer *to)
{
    for (size_t i = 0; i < COMMANDS; i++) {
        if (i == 0 || commands[i].task != commands[i - 1].task)
            buffer_print(to, "\n%s:\n", tasks[commands[i].task]);
        buffer_print(to, "  %-12s %s\n", commands[i].name, commands[i].help);
    }
}

static int print_help(FILE *f)
{
    struct buffer list = { 0 };

    list_commands(&list);
    fprintf(f,
            "sluice - sends and reads events, and administers the daemon, sluiced\n%s"
            "\nOptions: --help (also of every command and subcommand), --version\n\n%s",
            buffer_text(&list), more);
    buffer_fini(&list);
    return f == stdout ? cli_finish(CLI_OK) : CLI_USAGE;
}

static const struct command *command_find(const char *name)
{
    size_t i;

    for (i = 0; i < COMMANDS; i++) {
        if (strcmp(commands[i].name, name) == 0)
            return &commands[i];
    }
    return NULL;
}

static struct help_tables taken;

static void take(const struct help_tables *t) { taken = *t; }

/* The tables of a command's help, valid until the next call. */
static const struct help_tables *tables_of(const struct command *c)
{
    char *argv[] = { (char *)c->name, "--help", NULL };

    cli_take_help = take;
    (void)c->run(2, argv);
    return &taken;
}

/* Adds the first subcommand with this word in its name to a list: "'sluice cluster failover'". */
static void suggest_subcommand(const struct help_tables *t, const char *word, struct buffer *list)
{
    for (size_t i = 0; i < t->subcommands.n; i++) {
        const char *name = subcommand_at(t->subcommands, i)->name;

        for (const char *at = name; *at != '\0'; at += strspn(at, " ")) {
            const size_t bytes = strcspn(at, " ");

            if (strlen(word) == bytes && memcmp(word, at, bytes) == 0) {
                buffer_print(list, "%s'sluice %s %.*s'", list->bytes > 0 ? " or " : "",
                             t->command->name, (int)(at + bytes - name), name);
                return;
            }
            at += bytes;
        }
    }
}

static int unknown(const char *name)
{
    uint32_t best = 3; /* more distant names are not typing errors */
    struct buffer owners = { 0 };
    const char *near = NULL;
    size_t i;

    for (i = 0; i < COMMANDS; i++)
        suggest_subcommand(tables_of(&commands[i]), name, &owners);
    if (owners.bytes > 0) {
        cli_error(CLI_USAGE, "there is no command '%s'; did you mean %s?", name,
                  buffer_text(&owners));
        buffer_fini(&owners);
        return CLI_USAGE;
    }
    for (i = 0; i < COMMANDS; i++) {
        uint32_t d = name_distance(name, commands[i].name);

        if (d < best) {
            best = d;
            near = commands[i].name;
        }
    }
    if (near != NULL)
        return cli_error(CLI_USAGE, "there is no command '%s'; did you mean '%s'?", name, near);
    return cli_error(CLI_USAGE, "there is no command '%s'; sluice help lists them", name);
}

/* word: a command, perhaps its subcommand of one or two words, and NULL */
static int help_of(char *const word[])
{
    const struct command *c = command_find(word[0]);
    char *argv[5] = { word[0], "--help", word[1], word[1] != NULL ? word[2] : NULL };

    return c != NULL ? c->run(2 + (argv[2] != NULL) + (argv[3] != NULL), argv) : unknown(word[0]);
}

/* --- for man and shells -------------------------------------------------------------------------
 */

/* The page of the program lists the commands. */
static int print_program_manual(void)
{
    static const struct flag flags[] = {
        { "help", NULL, { 0 }, "a help text; of every command, too, with examples" },
        { "version", NULL, { 0 }, "the version" },
        { .name = NULL },
    };
    struct buffer about = { 0 };

    buffer_put_text(&about, "sluice COMMAND [OPTIONS]\n\n"
                            "Each command has a page of its own, like sluice-status(1).\n");
    list_commands(&about);
    const struct command_line program = { .about = buffer_text(&about),
                                          .flags = { flags },
                                          .more = more };

    if (!about.failed)
        manual_print("sluice", "sends and reads events, and administers the daemon, sluiced",
                     &(struct help_tables){ .command = &program });
    buffer_fini(&about);
    return cli_finish(CLI_OK);
}

static int print_manual(const char *name)
{
    const struct command *c = command_find(name);
    char page[64];

    if (c == NULL)
        return unknown(name);
    snprintf(page, sizeof page, "sluice-%s", name);
    manual_print(page, c->help, tables_of(c));
    return cli_finish(CLI_OK);
}

/* word: those behind the program's name, the last one incomplete */
static int complete(char *const word[], int n)
{
    const struct command *c;

    if (n > 1 && strcmp(word[0], "help") != 0) {
        c = command_find(word[0]);
        if (c != NULL)
            complete_command(tables_of(c), word + 1, n - 1);
        return cli_finish(CLI_OK);
    }
    for (size_t i = 0; i < COMMANDS && n > 0; i++)
        complete_word(word[n - 1], commands[i].name, (int)strlen(commands[i].name));
    if (n == 1)
        complete_word(word[0], "help", 4);
    if (n == 1 && word[0][0] == '-') {
        complete_word(word[0], "--help", 6);
        complete_word(word[0], "--version", 9);
    }
    return cli_finish(CLI_OK);
}

int main(int argc, char **argv)
{
    static char name[32];
    const struct command *c;

    if (argc < 2)
        return print_help(stderr);
    if (strcmp(argv[1], "--version") == 0) {
        printf("sluice %s\n", SLUICE_VERSION);
        return cli_finish(CLI_OK);
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "help") == 0)
        return argc > 2 ? help_of(argv + 2) : print_help(stdout);
    if (strcmp(argv[1], "--man") == 0)
        return argc > 2 ? print_manual(argv[2]) : print_program_manual();
    if (strcmp(argv[1], "--complete") == 0)
        return complete(argv + 2, argc - 2);
    c = command_find(argv[1]);
    if (c == NULL)
        return unknown(argv[1]);
    snprintf(name, sizeof name, "sluice %s", c->name); /* getopt_long() says it in its messages */
    argv[1] = name;
    int rc = incomplete_end(c->run(argc - 1, argv + 1));

    log_dir_stop();
    /* A shell continues its loop unless the signal itself ends this process. */
    if (rc > SEND_INTERRUPTED)
        raise(rc - SEND_INTERRUPTED);
    return rc;
}
