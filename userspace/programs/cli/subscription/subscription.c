/*
 * subscription.c - `sluice subscription`: named subscriptions, of which the cluster keeps the
 * positions.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/utf8.h"
#include "cli/common/cli.h"
#include "cli/common/read_point.h"
#include "cli/common/subcommand.h"
#include "cli/common/times.h"
#include "cli/print/columns.h"
#include "cli/query/query.h"
#include "query/follow/position.h"
#include "serve/health/state_json.h"
#include "store/event_out.h"
#include "store/state/groups.h"

static const char about[] =
    "sluice subscription SUBCOMMAND [options]\n"
    "\n"
    "Manages named subscriptions. A consumer creates its subscription, and\n"
    "acknowledges the events that it has processed. The cluster stores the\n"
    "position.\n";

static const char examples[] = "Examples:\n"
                               "  sluice subscription list\n"
                               "  sluice subscription seek risk --to '2 hours ago'\n" CLI_EXIT_HELP;

struct subscription_options {
    struct cli_options common;
    const char *name, *event, *from, *to, *zone; /* NULL: not given */
};

#define FLAG_STRUCT struct subscription_options
static const struct flag flags[] = {
    { "from", "NAME", FLAG_TEXT(from, .in_full = true),
      "the subscription at whose positions the new one starts" },
    { "to", "WHERE", FLAG_TEXT(to),
      "now, first, the ingestion id of the last processed event, or a\n"
      "time as in `sluice query`: reading continues with the events\n"
      "stored since then" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), TIMES_ZONE_HELP },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "subscription",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* --- what is printed -------------------------------------------------------------------------- */

static int add_json(void *list, struct shares s)
{
    subscription_add_json(list, s);
    return CLI_OK;
}

/* Marks an estimate with ~. Without the share's own lag, that of the whole log is its limit. The
 * bytes are the share's part of the log's, in proportion to its events. */
static void add_lag(struct columns *t, const sluice_v1_SubscriptionEntry *e)
{
    const uint64_t events = e->has_own_lag ? e->own_lag.events : e->lag_events;
    const double part = events < e->lag_events ? (double)events / (double)e->lag_events : 1;
    const bool is_limit = !e->has_own_lag && e->position.shares > 1 && events > 0;
    char number[COLUMNS_NUMBER_BYTES], bytes[CLI_BYTES_BYTES];

    columns_text(t, "%s%s",
                 is_limit                 ? "<="
                 : e->own_lag.is_estimate ? "~"
                                          : "",
                 columns_number_text(number, events, t->separators));
    columns_text(t, "%s", cli_bytes(bytes, (uint64_t)((double)e->lag_bytes * part)));
    columns_text(t, "%.1f s", (double)(e->has_own_lag ? e->own_lag.ns : e->lag_ns) / 1e9);
}

static void add_position_and_lag(struct columns *t, const sluice_v1_SubscriptionEntry *e)
{
    const sluice_v1_NamedPosition *at = &e->position;
    char text[64], time[CLI_TIME_BYTES];

    columns_text(t, "%s", subscription_position_text(at, text));
    if (e->lag_events == UINT64_MAX) {
        for (int i = 0; i < 3; i++)
            columns_text(t, "?");
    } else {
        add_lag(t, e);
    }
    columns_text(t, "%s", cli_time(time, at->moved_ns));
}

static void add_fixed_row(struct columns *t, const sluice_v1_SubscriptionEntry *e)
{
    const sluice_v1_NamedPosition *at = &e->position;

    if (at->shares > 1)
        columns_text(t, "%s %" PRIu32 "/%" PRIu32, at->name, at->share, at->shares);
    else
        columns_text(t, "%s", at->name);
    add_position_and_lag(t, e);
    columns_text(t, "%s", e->held ? at->holder : "-");
    columns_text(t, "%s", "");
}

/* Returns the set of shares that have the same reader, position and lag as e. */
static uint64_t shares_like(struct shares s, const sluice_v1_SubscriptionEntry *e)
{
    uint64_t set = 0;

    for (uint32_t k = 0; k < s.n; k++) {
        const sluice_v1_NamedPosition *at = &s.at[k].position;

        if (s.at[k].held == e->held && (!e->held || at->session == e->position.session) &&
            at->index == e->position.index && at->slot == e->position.slot &&
            s.at[k].own_lag.events == e->own_lag.events && s.at[k].own_lag.ns == e->own_lag.ns)
            set |= share_bit(k);
    }
    return set;
}

/* Adds one row for all shares that are alike, if `share` is the lowest of them. */
static void add_group_row(struct columns *t, struct shares s, uint32_t share)
{
    const sluice_v1_SubscriptionEntry *e = &s.at[share];
    const uint64_t set = shares_like(s, e);
    const uint32_t member = shares_member(s, share);
    char text[SHARES_TEXT_BYTES], name[MEMBER_NAME_MAX + 1];

    if ((set & (share_bit(share) - 1)) != 0)
        return;
    columns_text(t, "%s", e->position.name);
    add_position_and_lag(t, e);
    shares_text(text, set);
    if (member != 0)
        columns_text(t, "member %" PRIu32 " (%s): %s", member, e->position.holder, text);
    else if (e->held)
        columns_text(t, "fixed consumer (%s): %s", e->position.holder, text);
    else
        columns_text(t, "nobody: %s", text);
    strcpy(name, member != 0 ? e->position.member_name : "");
    utf8_make_plain(name);
    columns_text(t, "%s", name);
}

/* The table, and the sentences below it. */
struct listing {
    struct columns *table;
    FILE *notes;
};

static void add_notes(FILE *notes, struct shares s)
{
    char text[SHARES_TEXT_BYTES], position[64];
    uint32_t failures;

    for (uint32_t k = 0; k < s.n; k++) {
        const sluice_v1_NamedPosition *at = &s.at[k].position;
        const uint64_t stuck = shares_stuck_with(s, k, &failures);

        if (stuck != 0)
            fprintf(notes,
                    "%s is stuck in %s after %s: %" PRIu32 " members in a row have failed there\n",
                    at->name, shares_text(text, stuck), subscription_position_text(at, position),
                    failures);
        for (pb_size_t i = 0; i < at->skips_count; i++)
            fprintf(notes, "%s will skip the event %s in share %" PRIu32 "\n", at->name,
                    subscription_skip_text(&at->skips[i], position), k);
    }
}

static int add_rows(void *arg, struct shares s)
{
    const struct listing *l = arg;
    const bool is_group = shares_are_group(s);

    for (uint32_t k = 0; k < s.n; k++) {
        if (is_group)
            add_group_row(l->table, s, k);
        else
            add_fixed_row(l->table, &s.at[k]);
    }
    add_notes(l->notes, s);
    return CLI_OK;
}

static int print_json(const struct cli_options *o, struct admin_request *q)
{
    json_t *list = json_array();
    int rc = cli_subscriptions_each(o, q, add_json, list);

    if (rc == CLI_OK)
        return cli_print_json(list, CLI_OK);
    json_decref(list);
    return rc;
}

/* The lag counts only the events that are left, so a pruned backlog would look like none. A running
 * consumer without lag is left out, because its position stays at the last event of a quiet log. */
static int warn_of_pruned(void *status, struct shares s)
{
    const uint64_t first = ((const sluice_v1_StatusResponse *)status)->first_index;
    char text[SHARES_TEXT_BYTES];
    uint64_t set = 0;

    for (uint32_t k = 0; k < s.n; k++) {
        if (s.at[k].position.index + 1 < first && (!s.at[k].held || s.at[k].lag_events > 0))
            set |= share_bit(k);
    }
    if (set != 0)
        fprintf(stderr,
                "sluice: warning: retention has removed records that %s (%s) has not read: any "
                "events in them are missing from the lag\n",
                s.at->position.name, shares_text(text, set));
    return CLI_OK;
}

static int ask_and_print(const struct subscription_options *o, struct admin_request *q)
{
    struct listing l;
    char *notes = NULL;
    size_t bytes;
    int rc;

    if (o->common.json)
        return print_json(&o->common, q);
    l.notes = open_memstream(&notes, &bytes);
    if (l.notes == NULL)
        return cli_error(CLI_REFUSED, "no memory");
    l.table =
        columns_open("llrrrlll", true,
                     "name|position|events behind|bytes|time|last moved|read by|member's name");
    rc = cli_subscriptions_each(&o->common, q, add_rows, &l);
    if (rc == CLI_OK)
        columns_print(l.table, stdout, 0);
    if (fclose(l.notes) == 0 && rc == CLI_OK && bytes > 0)
        printf("\n%s", notes);
    columns_fini(l.table);
    free(l.table);
    free(notes);
    return cli_finish(rc);
}

/* --- commands --------------------------------------------------------------------------------- */

static int print_with_warnings(const struct subscription_options *o, struct admin_request *q)
{
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    int rc = read_point_ask_and_note(&o->common) ?: cli_status(&o->common, status);

    q->subscriptions.own_lags = true;
    rc = rc ?: ask_and_print(o, q);
    q->subscriptions.own_lags = false;
    q->subscriptions.after[0] = '\0';
    if (rc == CLI_OK && status->first_index > 1)
        rc = cli_subscriptions_each(&o->common, q, warn_of_pruned, status);
    free(status);
    return rc;
}

static int list(const struct subscription_options *o)
{
    struct admin_request q = { .which = ADMIN_SUBSCRIPTIONS };

    return print_with_warnings(o, &q);
}

static int show(const struct subscription_options *o)
{
    struct admin_request q = { .which = ADMIN_SUBSCRIPTIONS };

    snprintf(q.subscriptions.name, sizeof q.subscriptions.name, "%s", o->name);
    return print_with_warnings(o, &q);
}

static int read_place(const struct subscription_options *o, sluice_v1_SubscriptionSetRequest *ret)
{
    struct ingestion_id id;
    uint64_t log_epoch;

    if (o->to == NULL)
        return cli_usage("seek needs --to");
    if (strcmp(o->to, "now") == 0)
        return CLI_OK;
    ret->from_first = strcmp(o->to, "first") == 0;
    if (ret->from_first)
        return CLI_OK;
    if (strlen(o->to) < sizeof ret->after && position_parse(&id, &log_epoch, o->to) == 0) {
        snprintf(ret->after, sizeof ret->after, "%s", o->to);
        return CLI_OK;
    }
    return times_from(&(struct times_source){ .zone = o->zone, .common = &o->common })
               ?: times_read_past("to", o->to, false, clock_unix_ns(), &ret->from_time_ns);
}

/* The node has checked a position that comes with the epoch of its log. */
static void warn_of_doubt(const struct subscription_options *o)
{
    const struct query_options query = { .common = o->common };
    struct query_doubt doubt;
    struct ingestion_id at;

    if (ingestion_id_parse(&at, o->to) == 0 && query_doubt_ask(&query, &at, &doubt) == CLI_OK &&
        doubt.warning[0] != '\0')
        fprintf(stderr, "sluice: warning: %s\n", doubt.warning);
}

static int seek(const struct subscription_options *o)
{
    struct admin_request q = { .which = ADMIN_SUBSCRIPTION_SET };
    int rc = read_place(o, &q.subscription_set);

    snprintf(q.subscription_set.name, sizeof q.subscription_set.name, "%s", o->name);
    if (rc == CLI_OK)
        rc = ask_and_print(o, &q);
    if (rc == CLI_OK)
        warn_of_doubt(o);
    return rc;
}

static int create(const struct subscription_options *o)
{
    struct admin_request q = { .which = ADMIN_SUBSCRIPTION_COPY };

    if (o->from == NULL || !positions_name_is_good(o->from))
        return cli_usage("create needs --from with the name of a subscription, which has 1 to 64 "
                         "letters, digits, '.', '_' and '-'");
    snprintf(q.subscription_copy.name, sizeof q.subscription_copy.name, "%s", o->name);
    snprintf(q.subscription_copy.source, sizeof q.subscription_copy.source, "%s", o->from);
    return ask_and_print(o, &q);
}

static int release(const struct subscription_options *o)
{
    struct admin_request q = { .which = ADMIN_SUBSCRIPTION_RELEASE };

    snprintf(q.subscription_release.name, sizeof q.subscription_release.name, "%s", o->name);
    return ask_and_print(o, &q);
}

static int skip(const struct subscription_options *o)
{
    struct admin_request q = { .which = ADMIN_SUBSCRIPTION_SKIP };
    struct ingestion_id id;
    uint64_t log_epoch;

    if (strlen(o->event) >= sizeof q.subscription_skip.event ||
        position_parse(&id, &log_epoch, o->event) < 0)
        return cli_usage("skip takes the event's ingestion id, such as 1-42-7");
    snprintf(q.subscription_skip.name, sizeof q.subscription_skip.name, "%s", o->name);
    snprintf(q.subscription_skip.event, sizeof q.subscription_skip.event, "%s", o->event);
    return ask_and_print(o, &q);
}

static int delete (const struct subscription_options *o)
{
    struct admin_request q = { .which = ADMIN_SUBSCRIPTION_SET, .subscription_set.remove = true };
    sluice_v1_SubscriptionsResponse *r = cli_alloc(sizeof *r);
    int rc;

    snprintf(q.subscription_set.name, sizeof q.subscription_set.name, "%s", o->name);
    rc = cli_call(&o->common, &q, ADMIN_BODY_SUBSCRIPTIONS, sluice_v1_SubscriptionsResponse_fields,
                  r);
    free(r);
    if (rc != CLI_OK)
        return rc;
    if (o->common.json)
        return cli_print_json(json_pack("{s:s}", "deleted", o->name), CLI_OK);
    printf("%s is deleted\n", o->name);
    return cli_finish(CLI_OK);
}

static const struct subscription_command {
    struct subcommand is;
    int (*run)(const struct subscription_options *o);
} commands[] = {
    { { .name = "list",
        .args = { 0, 0, "no argument" },
        .summary = "lists the named subscriptions",
        .about =
            "Lists the named subscriptions with their position, lag and consumer. A share's\n"
            "lag counts its own events, including those that do not match the pattern. ~ marks\n"
            "an estimate, and <= the lag of the whole log if the share's is not known.\n"
            "\n"
            "In a consumer group, shares with the same member, position and lag have one row.\n"
            "Members without a share are not listed. JSON has an object for each share, in\n"
            "which lagEvents is of the whole log, and ownLagEvents of the share.\n",
        .examples = "  sluice subscription list\n" },
      list },
    { { .name = "show",
        .usage = "NAME",
        .args = { 1, 1, "the name of one subscription" },
        .summary = "shows one subscription",
        .about = "Shows the position, lag and consumer of one subscription, as `list` does. Both\n"
                 "also name a group's stuck shares, and the events that it will skip.\n",
        .examples = "  sluice subscription show risk\n",
        .exits = SUBCOMMAND_EXITS("there is no such subscription") },
      show },
    { { .name = "create",
        .usage = "NAME --from NAME",
        .args = { 1, 1, "the name of the new subscription" },
        .summary = "starts a subscription at the positions of another",
        .about =
            "Creates a subscription or consumer group at the committed positions of another\n"
            "one, which may be running. Start the new consumers afterwards, with any pattern.\n"
            "They get every matching event that the other one had not committed.\n"
            "\n"
            "With another number of shares, all shares start at the slowest one's position.\n",
        .options = "from",
        .examples = "  sluice subscription create risk-v2 --from risk\n",
        .exits = SUBCOMMAND_EXITS("there is no such subscription") },
      create },
    { { .name = "seek",
        .usage = "NAME --to WHERE",
        .args = { 1, 1, "the name of one subscription" },
        .summary = "moves a subscription's position",
        .about = "Moves the position at which the consumer continues. Moving forward skips\n"
                 "events, and moving back delivers events again.\n"
                 "\n"
                 "Stop the consumer first: the command is refused while the subscription is in\n"
                 "use. If the consumer's node has failed, the subscription becomes free after 15\n"
                 "seconds.\n",
        .options = "to|time-zone",
        .examples = "  sluice subscription seek risk --to '2 hours ago'\n"
                    "  sluice subscription seek risk --to 1-4711-0\n",
        .exits = SUBCOMMAND_EXITS("there is no such subscription") },
      seek },
    { { .name = "skip",
        .usage = "NAME ID",
        .args = { 2, 2, "the name of a consumer group, and an ingestion id" },
        .summary = "lets a consumer group pass one bad event",
        .about = "Lets a consumer group pass the event with this ingestion id, while its members\n"
                 "run or crash. The group still gets all other events, and the event stays in the\n"
                 "log. A member that has already received the event keeps it, so restart a member\n"
                 "that hangs on it.\n"
                 "\n"
                 "A share can have 8 skips ahead of its position. `seek` cancels them.\n",
        .examples = "  sluice subscription skip risk 1-42-7\n",
        .exits = SUBCOMMAND_EXITS("there is no such subscription or event") },
      skip },
    { { .name = "release",
        .usage = "NAME",
        .args = { 1, 1, "the name of one subscription" },
        .summary = "frees a subscription from a hung consumer",
        .about = "Frees all shares of a subscription from a hung consumer, so that another\n"
                 "consumer can take over. The position stays, so unacknowledged events are\n"
                 "delivered again. The old consumer may receive events for 10 more seconds, but\n"
                 "its acknowledgements no longer count.\n"
                 "\n"
                 "The running members of a consumer group join again, and divide the shares.\n",
        .examples = "  sluice subscription release risk\n",
        .exits = SUBCOMMAND_EXITS("there is no such subscription") },
      release },
    { { .name = "delete",
        .usage = "NAME",
        .args = { 1, 1, "the name of one subscription" },
        .summary = "deletes a subscription",
        .about = "Deletes a subscription and its position, without asking for confirmation. The\n"
                 "events stay in the log.\n"
                 "\n"
                 "Stop the consumer first: the command is refused while the subscription is in\n"
                 "use. If the consumer's node has failed, the subscription becomes free after 15\n"
                 "seconds.\n",
        .examples = "  sluice subscription delete risk\n",
        .exits = SUBCOMMAND_EXITS("there is no such subscription") },
      delete },
};

int subscription_main(int argc, char **argv)
{
    struct subscription_options o = { .name = NULL };
    const struct subscription_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c == NULL)
        return rc;
    o.name = o.common.words.arg[0];
    o.event = o.common.words.arg[1];
    if (o.name != NULL && !positions_name_is_good(o.name))
        return cli_usage("a name has 1 to 64 letters, digits, '.', '_' and '-'");
    return c->run(&o);
}
