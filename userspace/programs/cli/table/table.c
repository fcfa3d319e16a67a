/*
 * table.c - `sluice table`: shows the Iceberg table, and has the node verify, rebuild or resume it.
 * The command only asks how far the work is, so that work goes on if the command is ended.
 */
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "cli/common/subcommand.h"
#include "cli/table/table_status.h"
#include "config/settings/settings.h"

#define POLL_MS_MIN 50
#define POLL_MS_MAX 2000
#define PROGRESS_NS (5 * NS_PER_S)
#define STUCK_NS    (20 * NS_PER_S) /* that a problem may last while nothing moves */

#define KIND(name) sluice_v1_TableRequest_Kind_##name

static const char about[] =
    "sluice table SUBCOMMAND [options]\n"
    "\n"
    "Manages the Iceberg table of all events. Any node with a table.url accepts\n"
    "these commands, and one node writes the table.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice send trades.csv && sluice table status --wait\n" CLI_EXIT_HELP;

struct table_options {
    struct cli_options common;
    bool wait, no_wait;
};

#define FLAG_STRUCT struct table_options
static const struct flag flags[] = {
    { "wait", NULL, FLAG_BOOL(wait), "wait until the table has all events committed so far" },
    { "no-wait", NULL, FLAG_BOOL(no_wait), "return as soon as the request is stored" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "table",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

struct asking {
    const struct table_options *options;
    sluice_v1_TableResponse answer;
    int poll_ms;
    uint64_t progress_ns;
    uint64_t moved, moved_ns; /* a figure that grows with the work, and when it last did */
};

static int take_response(void *ret, const struct admin_response *r)
{
    return cli_decode(r, ADMIN_BODY_TABLE, sluice_v1_TableResponse_fields, ret);
}

static int ask(struct asking *a, sluice_v1_TableRequest_Kind kind)
{
    const struct admin_request q = { .which = ADMIN_TABLE, .table = { kind } };

    return cli_answers(&a->options->common, &q, take_response, &a->answer);
}

static int ask_again(struct asking *a)
{
    (void)poll(NULL, 0, a->poll_ms);
    a->poll_ms = a->poll_ms < POLL_MS_MAX ? a->poll_ms * 5 / 4 : POLL_MS_MAX;
    return ask(a, KIND(STATUS));
}

static bool shows_progress(struct asking *a)
{
    if (clock_monotonic_ns() < a->progress_ns)
        return false;
    a->progress_ns = clock_monotonic_ns() + PROGRESS_NS;
    return true;
}

/* Waiting ends when a problem lasts, and the writer gets no further. */
static bool is_stuck(struct asking *a)
{
    const sluice_v1_TableStatus *s = &a->answer.status;
    const uint64_t moved = s->index + s->rebuild_index;

    if (s->problem[0] == '\0' || moved != a->moved)
        a->moved_ns = clock_monotonic_ns();
    a->moved = moved;
    return clock_monotonic_ns() > a->moved_ns + STUCK_NS;
}

static int print_status(const struct asking *a, bool is_good)
{
    const int rc = is_good ? CLI_OK : CLI_NEGATIVE;
    struct columns *t;

    if (a->options->common.json)
        return cli_print_json(
            JSON_ADD(table_status_json(&a->answer.status), MEMBER("crashes", a->answer.crashes)),
            rc);
    t = columns_open("ll", isatty(STDOUT_FILENO), NULL);
    table_status_rows(t, &a->answer.status, true);
    if (a->answer.crashes > 0 && a->answer.status.problem[0] == '\0')
        columns_pair(t, "note",
                     "the writer has crashed once: until `sluice table resume`, it needs all "
                     "voters, and another crash stops the table");
    columns_close(t);
    return cli_finish(rc);
}

/* Events that come while it waits do not count: the first answer says which ones do. */
static int status(struct asking *a)
{
    const sluice_v1_TableStatus *s = &a->answer.status;
    uint64_t wanted = UINT64_MAX;
    int rc = ask(a, KIND(STATUS));

    while (rc == CLI_OK && a->options->wait && !is_stuck(a)) {
        if (s->is_loaded && s->problem[0] == '\0' && (s->behind_entries == 0 || s->index >= wanted))
            break;
        if (wanted == UINT64_MAX && s->is_loaded && s->version > 0 && s->problem[0] == '\0')
            wanted = s->index + s->behind_entries;
        rc = ask_again(a);
    }
    return rc ?: print_status(a, s->problem[0] == '\0');
}

static int rebuild(struct asking *a)
{
    const sluice_v1_TableStatus *s = &a->answer.status;
    int rc = ask(a, KIND(REBUILD));

    if (a->options->no_wait)
        return rc ?: print_status(a, true);
    while (rc == CLI_OK && (s->rebuilds || s->problem[0] != '\0') && !is_stuck(a)) {
        if (shows_progress(a))
            fprintf(stderr,
                    s->rebuild_index > 0 ? "at record %" PRIu64 "\n" : "waiting for the leader\n",
                    s->rebuild_index);
        rc = ask_again(a);
    }
    if (rc == CLI_OK && s->rebuilds)
        (void)cli_error(CLI_NEGATIVE, "the rebuild has not finished, and the leader keeps at it");
    return rc ?: print_status(a, s->problem[0] == '\0');
}

/* The crashes are a replicated setting, so `sluice config history` shows them, and this command. */
static int resume(struct asking *a)
{
    const struct admin_request q = { .which = ADMIN_SETTING_SET,
                                     .setting_set = { .key = SETTINGS_CRASHES_KEY } };
    const struct cli_options *o = &a->options->common;
    sluice_v1_SettingEntry entry = sluice_v1_SettingEntry_init_zero;
    const int rc = cli_call(o, &q, ADMIN_BODY_SETTING, sluice_v1_SettingEntry_fields, &entry);

    if (rc != CLI_OK)
        return rc;
    if (o->json)
        return cli_print_json(JSON_MAKE(MEMBER("index", entry.index)), CLI_OK);
    puts("the table is written again, and its earlier crashes no longer count");
    return cli_finish(CLI_OK);
}

static json_t *verification_json(const sluice_v1_TableVerification *v)
{
    return JSON_MAKE(MEMBER("equal", json_boolean(v->differences == 0)),
                     FIELDS(v, version, index, files, rows),
                     MEMBER("differenceCount", v->differences),
                     MEMBER("differences", JSON_LIST(text, v->difference, *text)));
}

static int verify(struct asking *a)
{
    const sluice_v1_TableVerification *v = &a->answer.verification;
    int rc = ask(a, KIND(VERIFY));

    while (rc == CLI_OK && v->is_running) {
        if (shows_progress(a))
            fprintf(stderr, "%" PRIu64 " of %" PRIu64 " files, record %" PRIu64 " of %" PRIu64 "\n",
                    v->files_done, v->files, v->index_done, v->index);
        rc = ask_again(a);
    }
    if (rc != CLI_OK)
        return rc;
    if (v->error[0] != '\0' || (v->version == 0 && v->differences == 0))
        return cli_error(CLI_REFUSED, "the table could not be verified: %s",
                         v->error[0] != '\0' ? v->error : "the node has restarted");
    rc = v->differences == 0 ? CLI_OK : CLI_NEGATIVE;
    if (a->options->common.json)
        return cli_print_json(verification_json(v), rc);
    for (pb_size_t i = 0; i < v->difference_count; i++)
        puts(v->difference[i]);
    if (rc == CLI_OK)
        printf("the table equals the log up to record %" PRIu64 ": %" PRIu64 " rows in %" PRIu64
               " file%s\n",
               v->index, v->rows, v->files, v->files == 1 ? "" : "s");
    else if (v->version > 0) /* otherwise the table may be another cluster's */
        printf("differences: %" PRIu64 "; `sluice table rebuild` makes the table again\n",
               v->differences);
    return cli_finish(rc);
}

static const struct table_command {
    struct subcommand is;
    int (*run)(struct asking *a);
} commands[] = {
    { { .name = "status",
        .args = { 0, 0, "no argument" },
        .summary = "shows the table's size and lag",
        .about = "Shows the size of the Iceberg table, and how far it lags behind the log. Run\n"
                 "it on any node with a table.url.\n",
        .options = "wait",
        .examples = "  sluice table status --wait\n",
        .exits = SUBCOMMAND_EXITS("the table has a problem") },
      status },
    { { .name = "verify",
        .args = { 0, 0, "no argument" },
        .summary = "compares the table with the log",
        .about = "Makes the node read all files of the table, and compare their rows with the\n"
                 "log. Changes nothing. Run it on any node with a table.url.\n",
        .examples = "  sluice table verify --json | jq -r '.differences[]'\n",
        .exits = SUBCOMMAND_EXITS("the table differs from the log") },
      verify },
    { { .name = "rebuild",
        .args = { 0, 0, "no argument" },
        .summary = "rebuilds the table from the log",
        .about = "Makes the writer rebuild the table from the log. Readers see the old table\n"
                 "until the new one is complete. Run it on any node with a table.url.\n"
                 "\n"
                 "The rebuild replaces any table of the same name, even another cluster's,\n"
                 "without asking for confirmation. Ctrl-C does not stop the rebuild.\n",
        .options = "no-wait",
        .examples = "  sluice table rebuild --no-wait\n",
        .exits = SUBCOMMAND_EXITS("the table has a problem") },
      rebuild },
    { { .name = "resume",
        .args = { 0, 0, "no argument" },
        .summary = "resumes the table after crashes of its writer",
        .about = "After two crashes of its writer, the cluster stops the table. This command\n"
                 "lets the writer continue, and sets the count of crashes to zero. Run it on\n"
                 "any node.\n",
        .examples = "  sluice table resume\n" },
      resume },
};

int table_main(int argc, char **argv)
{
    struct table_options o = { 0 };
    const struct table_command *c;
    struct asking *a;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c == NULL)
        return rc;
    a = cli_alloc(sizeof *a);
    a->options = &o;
    a->poll_ms = POLL_MS_MIN;
    a->moved_ns = clock_monotonic_ns();
    a->progress_ns = a->moved_ns + PROGRESS_NS;
    rc = c->run(a);
    free(a);
    return rc;
}
