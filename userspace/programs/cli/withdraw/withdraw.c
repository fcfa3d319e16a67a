/*
 * withdraw.c - `sluice withdraw`: hides a wrong load from all readers, lists the withdrawals, and
 * undoes one. The node makes all checks.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "base/text.h"
#include "base/utf8.h"
#include "cli/common/confirm.h"
#include "cli/common/read_point.h"
#include "cli/common/subcommand.h"
#include "cli/common/times.h"
#include "cli/common/type_names.h"
#include "cli/print/columns.h"
#include "cli/withdraw/ask.h"
#include "store/event_out.h"

#define SYMBOLS_SHOWN 20u
#define RANGE_BYTES   (200u + WITHDRAWAL_SCOPE_TEXT_BYTES)

static const char about[] =
    "sluice withdraw SUBCOMMAND [options]\n"
    "\n"
    "Hides wrongly loaded events from queries, subscriptions, rules and the table.\n"
    "A withdrawal erases nothing, and can be undone. To correct a file, use\n"
    "`sluice send FILE --replace`.\n";

static const char examples[] = "Examples:\n"
                               "  sluice withdraw add file 1-4 1-977 --dry-run\n"
                               "  sluice withdraw list\n" CLI_EXIT_HELP;

struct withdraw_options {
    struct cli_options common;
    bool dry_run, yes, while_running, if_needed;
    const char *symbol, *types, *from, *to, *zone;
    uint64_t events_max; /* 0: no limit */
};

/* Refuses a second value, since the events of the first one would silently stay visible. */
static int take_once(void *member, const char *name, const char *value)
{
    const char **text = member;

    if (*text != NULL)
        return cli_usage("--%s can be given only once for a withdrawal", name);
    *text = value;
    return CLI_OK;
}

#define FLAG_STRUCT struct withdraw_options
static const struct flag flags[] = {
    { "dry-run", NULL, FLAG_BOOL(dry_run), "only show what would change" },
    { "yes", NULL, FLAG_BOOL(yes), "do not ask for confirmation" },
    { "while-running", NULL, FLAG_BOOL(while_running),
      "proceed even if the source is still sending" },
    { "if-needed", NULL, FLAG_BOOL(if_needed),
      "succeed even if the range is already withdrawn or deleted" },
    { "events-max", "N", FLAG_NUMBER(events_max, 1, INT64_MAX),
      "refuse to hide more than N events, which would include those of\n"
      "another load or feed" },
    { "symbol", "SYMBOL", FLAG_CALL(symbol, take_once), "only events of this symbol" },
    { "type", "TYPE,...", FLAG_CALL(types, take_once), "only events of these types" },
    { "from", "TIME", FLAG_TEXT(from), "only events with this timestamp or later" },
    { "to", "TIME", FLAG_TEXT(to), "only events with an earlier timestamp" },
    { "time-zone", "ZONE", FLAG_TEXT(zone),
      "the time zone of --from and --to; required for a date\n"
      "(default: the cluster's setting time.zone)" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "withdraw",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

static bool has_records(const struct withdraw_options *o) { return o->common.words.args == 3; }

static int ask(const struct withdraw_options *o, const sluice_v1_WithdrawRequest *request,
               bool dry_run, struct withdraw_answer *answer)
{
    sluice_v1_WithdrawRequest r = *request;

    r.dry_run = dry_run;
    return withdraw_ask(&o->common, &r, answer);
}

/* --- what is printed -------------------------------------------------------------------------- */

static const char *range_text(char ret[RANGE_BYTES], const sluice_v1_Withdrawal *w)
{
    char scope[WITHDRAWAL_SCOPE_TEXT_BYTES];

    snprintf(ret, RANGE_BYTES,
             "the source \"%s\" in the records %" PRIu64 "-%" PRIu64 " to %" PRIu64 "-%" PRIu64
             "%s%s%s",
             w->source, w->first_epoch, w->first, w->last_epoch, w->last, w->has_scope ? " (" : "",
             withdrawal_scope_text(scope, &w->scope), w->has_scope ? ")" : "");
    utf8_make_plain(ret);
    return ret;
}

static void set_time(json_t *object, const char *key, uint64_t ns)
{
    char text[TEXT_TIME_BYTES_MAX];

    text_time_put(text, ns);
    if (ns != 0)
        json_object_set_new(object, key, json_string(text));
}

static json_t *withdrawal_json(const sluice_v1_Withdrawal *w, uint64_t first_index)
{
    json_t *all =
        json_pack("{s:I, s:s, s:o, s:o, s:b}", "number", (json_int_t)w->number, "source", w->source,
                  "first", json_sprintf("%" PRIu64 "-%" PRIu64, w->first_epoch, w->first), "last",
                  json_sprintf("%" PRIu64 "-%" PRIu64, w->last_epoch, w->last), "removed",
                  w->last < first_index);

    if (w->scope.by_symbol)
        json_object_set_new(all, "symbol", json_string(w->scope.symbol));
    if (w->scope.types_count > 0)
        json_object_set_new(all, "types", JSON_LIST(type, w->scope.types, *type));
    set_time(all, "from", w->scope.from_ns);
    set_time(all, "to", w->scope.to_ns);
    if (w->is_settled)
        json_object_set_new(all, "settled", json_true());
    if (w->by[0] != '\0')
        json_object_set_new(all, "by", json_string(w->by));
    set_time(all, "time", w->time_ns);
    return all;
}

static json_t *change_json(const struct withdraw_options *o, const struct withdraw_answer *answer)
{
    json_t *all = withdrawal_json(&answer->withdrawals[0], answer->head.first_index);

    json_object_set_new(all, "dryRun", json_boolean(o->dry_run));
    return all;
}

/* --- counting a load -------------------------------------------------------------------------- */

struct counting {
    json_t *symbols; /* the events of each symbol */
    json_int_t events;
    int sign; /* 1 adds the counts that come, and -1 subtracts them */
};

static int take_count(void *arg, const struct admin_response *r)
{
    sluice_v1_QueryCount count = sluice_v1_QueryCount_init_zero;
    sluice_v1_QueryEnd end = sluice_v1_QueryEnd_init_zero;
    struct counting *c = arg;
    json_int_t events;
    int rc;

    if (r->which == ADMIN_BODY_QUERY_END) {
        rc = cli_decode(r, ADMIN_BODY_QUERY_END, sluice_v1_QueryEnd_fields, &end);
        return end.late || end.full
                   ? cli_error(CLI_REFUSED, "the events cannot be counted in time; --yes without "
                                            "--events-max skips the count")
                   : rc;
    }
    rc = cli_decode(r, ADMIN_BODY_QUERY_COUNT, sluice_v1_QueryCount_fields, &count);
    events = c->sign * (json_int_t)count.events;
    c->events += events;
    events += json_integer_value(json_object_get(c->symbols, count.name));
    if (events != 0)
        json_object_set_new(c->symbols, count.name, json_integer(events));
    else
        json_object_del(c->symbols, count.name);
    return rc;
}

/* Counts the scope's events up to the last record, less those before the first one. */
static int count_load(const struct withdraw_options *o, const sluice_v1_Withdrawal *w,
                      struct counting *c)
{
    struct admin_request r = { .which = ADMIN_QUERY,
                               .query = { .what = sluice_v1_QueryRequest_What_BY_SYMBOL,
                                          .as_sent = true,
                                          .sources_count = 1,
                                          .symbols_count = w->scope.by_symbol,
                                          .types_count = w->scope.types_count,
                                          .from_ns = w->scope.from_ns,
                                          .to_ns = w->scope.to_ns,
                                          .as_of_index = w->last } };
    int rc;

    strcpy(r.query.sources[0], w->source);
    strcpy(r.query.symbols[0], w->scope.symbol);
    for (pb_size_t i = 0; i < w->scope.types_count; i++)
        r.query.types[i] = w->scope.types[i];
    c->sign = 1;
    rc = cli_answers(&o->common, &r, take_count, c);
    if (rc != CLI_OK || w->first == 1)
        return rc;
    r.query.as_of_index = w->first - 1;
    c->sign = -1;
    return cli_answers(&o->common, &r, take_count, c);
}

static void print_load(FILE *out, const sluice_v1_Withdrawal *w, const struct counting *c)
{
    char range[RANGE_BYTES], time[TIMES_TEXT_BYTES];
    const char *symbol;
    json_t *events;
    size_t shown = 0;

    fprintf(out, "This would hide %lld event%s of %s:\n", c->events, c->events == 1 ? "" : "s",
            range_text(range, w));
    json_object_foreach(c->symbols, symbol, events)
    {
        const char *name = symbol[0] != '\0' ? symbol : "(no symbol)";

        if (shown == SYMBOLS_SHOWN)
            break;
        fprintf(out, "%12lld  ", json_integer_value(events));
        text_plain_print(out, name, strlen(name));
        fputc('\n', out);
        shown++;
    }
    if (json_object_size(c->symbols) > shown)
        fprintf(out, "and %zu more, which --dry-run --json lists\n",
                json_object_size(c->symbols) - shown);
    if (w->scope.from_ns != 0)
        fprintf(out, "From:   %s\n", times_text(time, w->scope.from_ns));
    if (w->scope.to_ns != 0)
        fprintf(out, "Before: %s\n", times_text(time, w->scope.to_ns));
}

/* A duplicate leaves no trace in the log, so the node cannot tell whether such files exist. A
 * withdrawal by times alone is meant for the events of all loads. */
static void warn_of_overlaps(const struct withdraw_options *o)
{
    if (has_records(o))
        cli_error(CLI_OK, "warning: files that overlap this load lose their shared rows; send them "
                          "again with `sluice send FILE --replace`");
}

static void tell_of_gaps(const sluice_v1_WithdrawResponse *r)
{
    if (r->reopened_gaps > 0)
        cli_error(CLI_OK,
                  "this load seems to have closed %" PRIu32
                  " gap%s, which the withdrawal opens again: see `sluice gaps`",
                  r->reopened_gaps, r->reopened_gaps == 1 ? "" : "s");
}

static int check_count(const struct withdraw_options *o, const struct counting *c)
{
    if (o->events_max == 0 || (uint64_t)c->events <= o->events_max)
        return CLI_OK;
    return cli_error(
        CLI_REFUSED,
        "the range has %lld events of that source, and the load only %" PRIu64
        ": the others are of another load or feed. Narrow the withdrawal with --symbol, "
        "--type, --from and --to, or omit --events-max to hide them all",
        c->events, o->events_max);
}

/* With --yes, the events are only counted for --events-max. The node checks the range first. */
static int count_quietly(const struct withdraw_options *o, const sluice_v1_WithdrawRequest *r,
                         struct withdraw_answer *answer)
{
    struct counting c = { .symbols = json_object() };
    const int rc = ask(o, r, true, answer) ?: count_load(o, &r->withdrawal, &c);

    json_decref(c.symbols);
    return rc ?: check_count(o, &c);
}

/* Says what the withdrawal would hide: as the output of a dry run, or else before the question. */
static int preview(const struct withdraw_options *o, const sluice_v1_WithdrawRequest *r,
                   struct withdraw_answer *answer)
{
    struct counting c = { .symbols = json_object() };
    int rc = ask(o, r, true, answer) ?: count_load(o, &r->withdrawal, &c);

    if (rc == CLI_OK && o->dry_run && o->common.json) {
        json_t *all = change_json(o, answer);

        json_object_update_new(all, json_pack("{s:I, s:O, s:I}", "events", c.events, "symbols",
                                              c.symbols, "closedGaps",
                                              (json_int_t)answer->head.reopened_gaps));
        rc = cli_print_json(all, CLI_OK);
    } else if (rc == CLI_OK) {
        print_load(o->dry_run ? stdout : stderr, &r->withdrawal, &c);
        rc = cli_finish(CLI_OK);
    }
    rc = rc ?: check_count(o, &c);
    if (rc == CLI_OK) {
        tell_of_gaps(&answer->head);
        warn_of_overlaps(o);
    }
    json_decref(c.symbols);
    return rc;
}

/* --- commands --------------------------------------------------------------------------------- */

/* Reads EPOCH-INDEX, or a whole ingestion id. */
static int read_record(const char *text, uint64_t *ret_epoch, uint64_t *ret_index)
{
    struct ingestion_id id;
    char with_slot[80];

    snprintf(with_slot, sizeof with_slot, "%s-0", text);
    if (ingestion_id_parse(&id, text) < 0 && ingestion_id_parse(&id, with_slot) < 0)
        return cli_usage("a record is named as EPOCH-INDEX, like 1-977, not as \"%.40s\"", text);
    *ret_epoch = id.epoch;
    *ret_index = id.index;
    return CLI_OK;
}

static int read_name(const char *what, const char *text, char *ret, size_t room)
{
    if (text[0] == '\0' || strlen(text) >= room || !utf8_valid(text, strlen(text)))
        return cli_usage("a %s has 1 to %zu bytes of UTF-8", what, room - 1);
    strcpy(ret, text);
    return CLI_OK;
}

static int add_type(sluice_v1_WithdrawalScope *s, const struct settings *names, const char *name)
{
    uint64_t number;
    const int type =
        cli_number(name, WITHDRAWN_TYPE_LAST, &number) ? (int)number : settings_type(names, name);

    if (type <= 0)
        return cli_usage("--type takes trade, quote, orderbook, bar, _other, or a name or number "
                         "of your own, not \"%.40s\"",
                         name);
    if (s->types_count == WITHDRAWN_TYPES_MAX)
        return cli_usage("--type takes at most %u types", WITHDRAWN_TYPES_MAX);
    s->types[s->types_count++] = (uint32_t)type;
    return CLI_OK;
}

static int read_types(const struct withdraw_options *o, sluice_v1_WithdrawalScope *s)
{
    struct settings *names = cli_alloc(sizeof *names);
    char *list = strcpy(cli_alloc(strlen(o->types) + 1), o->types), *rest = list;
    int rc = type_names_fetch(&o->common, names);

    while (rc == CLI_OK && rest != NULL)
        rc = add_type(s, names, strsep(&rest, ","));
    free(list);
    free(names);
    return rc;
}

static bool is_date(const char *text)
{
    return text != NULL && strlen(text) == strlen("2026-06-23") && text[4] == '-';
}

/* A query finds a daily bar by its date in any zone, but a scope compares timestamps. In the wrong
 * zone, a date would hide the bar of another day, so a date has no default zone. */
static int read_times(const struct withdraw_options *o, sluice_v1_WithdrawalScope *s)
{
    const uint64_t now_ns = clock_unix_ns();
    int rc;

    if (o->zone == NULL && (is_date(o->from) || is_date(o->to)))
        return cli_usage("a date needs --time-zone: give the zone in which the events were loaded");
    rc = times_from(&(struct times_source){ .zone = o->zone, .common = &o->common })
             ?: times_read("from", o->from, now_ns, &s->from_ns)
             ?: times_read("to", o->to, now_ns, &s->to_ns);
    if (rc == CLI_OK && o->to != NULL && s->from_ns >= s->to_ns)
        return cli_usage("--to must be later than --from");
    return rc;
}

static int read_scope(const struct withdraw_options *o, sluice_v1_Withdrawal *w)
{
    const bool has_times = o->from != NULL || o->to != NULL;
    int rc = has_times ? read_times(o, &w->scope) : CLI_OK;

    w->scope.by_symbol = o->symbol != NULL;
    w->has_scope = has_times || o->symbol != NULL || o->types != NULL;
    if (rc == CLI_OK && o->symbol != NULL)
        rc = read_name("symbol", o->symbol, w->scope.symbol, sizeof w->scope.symbol);
    return rc == CLI_OK && o->types != NULL ? read_types(o, &w->scope) : rc;
}

static bool covers(const sluice_v1_Withdrawal *known, const sluice_v1_Withdrawal *asked)
{
    struct withdrawal a, b;

    return withdrawal_from_message(&a, known) && withdrawal_from_message(&b, asked) &&
           withdrawal_covers(&a, &b) && b.first <= b.last && a.first_epoch <= b.first_epoch &&
           a.last_epoch >= b.last_epoch;
}

/* Says so if the whole range is hidden or removed. Returns the exit code, or -1 if it is not. */
static int report_known(const struct withdraw_options *o, const sluice_v1_Withdrawal *w,
                        struct withdraw_answer *answer)
{
    const sluice_v1_WithdrawRequest r = { .kind = sluice_v1_WithdrawRequest_Kind_LIST };
    const int rc = ask(o, &r, false, answer);

    for (pb_size_t i = 0; rc == CLI_OK && i < answer->withdrawals_count; i++) {
        const sluice_v1_Withdrawal *known = &answer->withdrawals[i];

        if (!covers(known, w))
            continue;
        if (o->common.json)
            return cli_print_json(withdrawal_json(known, answer->head.first_index), CLI_OK);
        printf("withdrawal %" PRIu32 " hides these events already\n", known->number);
        return cli_finish(CLI_OK);
    }
    if (rc != CLI_OK || w->first == 0 || w->first > w->last || w->last >= answer->head.first_index)
        return rc ?: -1;
    if (o->common.json)
        return cli_print_json(withdrawal_json(w, answer->head.first_index), CLI_OK);
    puts("retention has removed these records, so nothing is withdrawn; a backup or bucket that "
         "still has them shows their events");
    return cli_finish(CLI_OK);
}

static int read_records(const struct withdraw_options *o, sluice_v1_Withdrawal *w)
{
    return read_record(o->common.words.arg[1], &w->first_epoch, &w->first)
               ?: read_record(o->common.words.arg[2], &w->last_epoch, &w->last);
}

/* Asks the node which records have the scope's events. The withdrawal then hides exactly the events
 * that the preview has counted, and none that arrive later. */
static int find_records(const struct withdraw_options *o, sluice_v1_WithdrawRequest *r,
                        struct withdraw_answer *answer)
{
    const sluice_v1_Withdrawal *found = &answer->withdrawals[0];
    sluice_v1_Withdrawal *w = &r->withdrawal;
    int rc;

    if (o->from == NULL || o->to == NULL)
        return cli_usage("give the records FIRST and LAST, or both --from and --to");
    if (o->if_needed)
        return cli_usage("--if-needed needs the records FIRST and LAST: by times alone, a second "
                         "run would hide the corrected events");
    rc = ask(o, r, true, answer);
    w->first_epoch = found->first_epoch;
    w->first = found->first;
    w->last_epoch = found->last_epoch;
    w->last = found->last;
    return rc;
}

static int add(const struct withdraw_options *o, struct withdraw_answer *answer)
{
    sluice_v1_WithdrawRequest r = { .kind = sluice_v1_WithdrawRequest_Kind_ADD,
                                    .while_running = o->while_running,
                                    .reopens_gaps = true };
    sluice_v1_Withdrawal *w = &r.withdrawal;
    const char *source = o->common.words.arg[0];
    char range[RANGE_BYTES];
    int rc;

    if (o->common.words.args == 2)
        return cli_usage("give both records, FIRST and LAST, or neither");
    rc = read_name("source", source, w->source, sizeof w->source);
    rc = rc ?: has_records(o) ? read_records(o, w) : CLI_OK;
    rc = rc ?: read_scope(o, w);
    rc = rc ?: has_records(o) ? CLI_OK : find_records(o, &r, answer);
    const int reported = rc == CLI_OK && o->if_needed ? report_known(o, w, answer) : -1;

    if (reported >= 0)
        return reported;
    if (o->dry_run)
        return rc ?: preview(o, &r, answer);
    if (rc == CLI_OK && !o->yes)
        rc = preview(o, &r, answer)
                 ?: confirm(false,
                            "No reader will get these events, unless the withdrawal is undone.");
    else if (rc == CLI_OK && o->events_max > 0)
        rc = count_quietly(o, &r, answer);
    rc = rc ?: ask(o, &r, false, answer);
    if (rc != CLI_OK)
        return rc;
    if (o->yes) {
        tell_of_gaps(&answer->head);
        warn_of_overlaps(o);
    }
    if (o->common.json)
        return cli_print_json(change_json(o, answer), CLI_OK);
    printf("withdrawal %" PRIu32 " hides %s\n", answer->withdrawals[0].number,
           range_text(range, w));
    return cli_finish(CLI_OK);
}

static int undo(const struct withdraw_options *o, struct withdraw_answer *answer)
{
    sluice_v1_WithdrawRequest r = { .kind = sluice_v1_WithdrawRequest_Kind_UNDO };
    char range[RANGE_BYTES], what[RANGE_BYTES + CONFIRM_TEXT_BYTES];
    uint64_t number;
    int rc;

    if (!cli_number(o->common.words.arg[0], UINT32_MAX, &number))
        return cli_usage("undo takes a number of `sluice withdraw list`");
    r.withdrawal.number = (uint32_t)number;
    rc = ask(o, &r, true, answer);
    if (rc != CLI_OK)
        return rc;
    range_text(range, &answer->withdrawals[0]);
    if (answer->withdrawals[0].last < answer->head.first_index)
        snprintf(what, sizeof what,
                 "Retention has removed %s, so no event comes back on the nodes. A backup or "
                 "bucket that still has these records shows them again.",
                 range);
    else
        snprintf(what, sizeof what,
                 "This shows %s again. If a corrected load has replaced these events, they count "
                 "twice until you withdraw that.",
                 range);
    if (!o->dry_run)
        rc = confirm(o->yes, what) ?: ask(o, &r, false, answer);
    if (rc != CLI_OK)
        return rc;
    if (o->common.json)
        return cli_print_json(change_json(o, answer), CLI_OK);
    if (o->dry_run)
        puts(what);
    else
        printf("withdrawal %" PRIu64 " is undone\n", number);
    return cli_finish(CLI_OK);
}

static int settle(const struct withdraw_options *o, struct withdraw_answer *answer)
{
    sluice_v1_WithdrawRequest r = { .kind = sluice_v1_WithdrawRequest_Kind_SETTLE };
    uint64_t number;

    if (!cli_number(o->common.words.arg[0], UINT32_MAX, &number))
        return cli_usage("settle takes a number of `sluice withdraw list`");
    r.withdrawal.number = (uint32_t)number;
    const int rc = ask(o, &r, false, answer);

    if (rc != CLI_OK)
        return rc;
    if (o->common.json)
        return cli_print_json(change_json(o, answer), CLI_OK);
    printf("withdrawal %" PRIu64 " is settled: queries no longer report its events\n", number);
    return cli_finish(CLI_OK);
}

static int list(const struct withdraw_options *o, struct withdraw_answer *answer)
{
    const sluice_v1_WithdrawRequest r = { .kind = sluice_v1_WithdrawRequest_Kind_LIST };
    const int rc = read_point_ask_and_note(&o->common) ?: ask(o, &r, false, answer);
    struct columns *t;

    if (rc != CLI_OK)
        return rc;
    if (o->common.json)
        return cli_print_json(
            JSON_LIST(w, answer->withdrawals, withdrawal_json(w, answer->head.first_index)),
            CLI_OK);
    t = columns_open("rlllllll", true, "number|source|first|last|records|time|by|events");
    for (pb_size_t i = 0; i < answer->withdrawals_count; i++) {
        sluice_v1_Withdrawal *w = &answer->withdrawals[i];
        char time[CLI_TIME_BYTES], scope[WITHDRAWAL_SCOPE_TEXT_BYTES];

        utf8_make_plain(w->source);
        utf8_make_plain(w->by);
        columns_text(t, "%" PRIu32, w->number);
        columns_text(t, "%s", w->source);
        columns_text(t, "%" PRIu64 "-%" PRIu64, w->first_epoch, w->first);
        columns_text(t, "%" PRIu64 "-%" PRIu64, w->last_epoch, w->last);
        columns_text(t, "%s",
                     w->last < answer->head.first_index ? "removed"
                     : w->is_settled                    ? "settled"
                                                        : "stored");
        columns_text(t, "%s", w->time_ns != 0 ? cli_time(time, w->time_ns) : "unknown");
        columns_text(t, "%s", w->by[0] != '\0' ? w->by : "unknown");
        columns_text(t, "%s", w->has_scope ? withdrawal_scope_text(scope, &w->scope) : "all");
    }
    columns_print(t, stdout, 0);
    columns_fini(t);
    free(t);
    return cli_finish(CLI_OK);
}

static const struct withdraw_command {
    struct subcommand is;
    int (*run)(const struct withdraw_options *o, struct withdraw_answer *answer);
} commands[] = {
    { { .name = "add",
        .usage = "SOURCE [FIRST LAST]",
        .args = { 1, 3, "a source, and optionally its first record and its last one" },
        .summary = "hides a source's events in a range of times or records",
        .about = "Hides events of SOURCE from queries, subscriptions, rules and the table.\n"
                 "Nothing is erased. Consumers that have read the events are told.\n"
                 "\n"
                 "Choose the events with --from and --to, or by the records FIRST to LAST.\n"
                 "Events that arrive after the command stay visible.\n"
                 "FIRST and LAST have the form EPOCH-INDEX, as `sluice send` prints them. An\n"
                 "ingestion id stands for its whole record.\n",
        .options = "dry-run|yes|while-running|if-needed|events-max|symbol|type|from|to|time-zone",
        .option_help = { { "dry-run", "only count the events by symbol" },
                         { "yes", "skip the count and the confirmation; required without a\n"
                                  "terminal" } },
        .examples = "  sluice withdraw add file 1-4 1-977 --dry-run\n"
                    "  sluice withdraw add feed --from \"1h ago\" --to now --dry-run\n" },
      add },
    { { .name = "list",
        .args = { 0, 0, "no argument" },
        .summary = "lists the withdrawals",
        .about = "Lists the withdrawals with their number, source, records, time and author.\n",
        .examples = "  sluice withdraw list\n" },
      list },
    { { .name = "settle",
        .usage = "NUMBER",
        .args = { 1, 1, "the number of one withdrawal" },
        .summary = "says that withdrawn events need no replacement",
        .about = "Says that the events of a withdrawal need no further replacement, as for a\n"
                 "load of test data. They stay hidden, and queries no longer report them.\n",
        .examples = "  sluice withdraw settle 1\n",
        .exits = SUBCOMMAND_EXITS("there is no such withdrawal") },
      settle },
    { { .name = "undo",
        .usage = "NUMBER",
        .args = { 1, 1, "the number of one withdrawal" },
        .summary = "makes withdrawn events visible again",
        .about = "Makes the events of a withdrawal visible again. NUMBER is from\n"
                 "`sluice withdraw list`. If a corrected load has replaced these events, both\n"
                 "versions count until you withdraw one. Without a terminal, the command needs\n"
                 "--yes.\n",
        .options = "dry-run|yes",
        .examples = "  sluice withdraw undo 1\n",
        .exits = SUBCOMMAND_EXITS("there is no such withdrawal") },
      undo },
};

int withdraw_main(int argc, char **argv)
{
    struct withdraw_options o = { .dry_run = false };
    struct withdraw_answer *answer;
    const struct withdraw_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c == NULL)
        return rc;
    answer = cli_alloc(sizeof *answer);
    rc = c->run(&o, answer);
    free(answer);
    return rc;
}
