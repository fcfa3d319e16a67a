/*
 * tail.c - `sluice tail`: prints events as they are committed, or from a place or a time on.
 *
 * The events of a time are found as a query finds them, in the order of the log. The tail then
 * continues with the first index that the query has not seen, so no event is missing or repeated.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/common/type_names.h"
#include "cli/common/times.h"
#include "cli/print/event_line.h"
#include "cli/query/query.h"
#include "cli/tail_follow.h"
#include "cli/tail_group.h"
#include "client/sluice.h"
#include "query/follow/position.h"

static const char about[] =
    "sluice tail [options]\n"
    "\n"
    "Prints committed events in log order, one a line, and follows new events.\n"
    "\n"
    "With a profile, the command switches to another node if its node fails, does not respond\n"
    "for 10 s, or is 15 s behind the cluster. Without a profile, an unresponsive node causes\n"
    "exit code 3. A lagging node causes a warning, or exit code 4 with --max-lag-s or\n"
    "--no-follow.\n"
    "\n"
    "With --group, the command reads from the ingest port, commits what it has written, and\n"
    "keeps trying through outages. If it has warned of expired events or a rollback, its exit\n"
    "code is 1.\n";

static const char examples[] = "Examples:\n"
                               "  sluice tail\n"
                               "  sluice tail --type trade --symbol AAPL --count 10\n"
                               "  sluice tail --from first --no-follow --json >events.jsonl\n"
                               "  sluice tail --from 10:00 --to 10:05 --symbol AAPL\n"
                               "  sluice tail --group export --from first --json >>events.jsonl\n"
                               "  sluice tail --after 1-42-7 --where '{\"price\": [{\"numeric\": "
                               "[\">\", 187.5]}]}'\n" CLI_EXIT_HELP;

struct tail_options {
    struct query_options query; /* which events */
    struct tail_group_options group;
    const char *from;
    bool no_follow;
    char after[POSITION_TEXT_BYTES]; /* --after, without its epoch of the log */
    uint64_t log_epoch;
};

#define FLAG_STRUCT struct tail_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "from", "PLACE", FLAG_TEXT(from),
      "begin at this log index; `first`: at the beginning of the log; a time,\n"
      "like 10:00 or \"15m ago\": only events that happened then or later\n"
      "(default: only new events)" },
    { "to", "TIME", FLAG_TEXT(query.to),
      "only events that happened before this time; exit after the events\n"
      "that the node knows to be committed by then" },
    { "time-zone", "ZONE", FLAG_TEXT(query.zone), TIMES_ZONE_HELP },
    { "no-follow", NULL, FLAG_BOOL(no_follow),
      "end at the last event that is committed now; begins at the first index\n"
      "without --from" },
    { "count", "N", FLAG_NUMBER(query.request.limit, 1, UINT64_MAX), "end after N events" },
    { "after", "ID", FLAG_TEXT(query.after),
      "begin after the event with this id, like 1-42-7. If the log shows that\n"
      "a failover may have replaced it, the tail warns, and its exit code is 1.\n"
      "1-42-7@2 says that you have read the event in epoch 2" },
    { "type", "TYPE", FLAG_CALL(query, query_take_type), "only this type (name or number)" },
    { "source", "SOURCE", FLAG_CALL(query, query_take_source), "only this source" },
    { "symbol", "SYMBOL", FLAG_CALL(query, query_take_symbol),
      "only this symbol; --type, --source and --symbol may be repeated" },
    { "where", "PATTERN", FLAG_TEXT(query.where),
      "only events that match this pattern: a file, or JSON (docs/reference/patterns.md)" },
    { "group", "NAME", FLAG_TEXT(group.name, .in_full = true),
      "join this consumer group, and print this member's part of the events.\n"
      "Goes with --where, --count and `--from first`" },
    { "shares", "N", FLAG_NUMBER(group.shares, 1, SLUICE_SHARES_MAX, .in_full = true),
      "the group's number of shares (default: 16)" },
    { "stall-s", "N", FLAG_NUMBER(group.stall_s, 1, UINT32_MAX, .in_full = true),
      "give the shares up if the output blocks for N seconds (default: 300)" },
    { "member-name", "NAME", FLAG_TEXT(group.member_name, .in_full = true),
      "this member's name in `sluice subscription list` (default: HOST/PID)" },
    { "token-file", "FILE", FLAG_TEXT(group.token_file, .in_full = true),
      "with --group: a reader's token for the ingest port" },
    { "insecure-token", NULL, FLAG_BOOL(group.insecure_token, .in_full = true),
      "send the token beyond loopback without TLS" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "tail",
    .about = about,
    .flags = { flags, read_point_flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* The daemon does not understand `first`, but it tells its first index. */
static int first_index(const struct tail_options *o, uint64_t *ret)
{
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    int rc = cli_status(&o->query.common, status);

    *ret = status->first_index ? status->first_index : 1;
    free(status);
    return rc;
}

/* If there is one name of a kind, it goes into the field for a single name. */
static int take_names(const sluice_v1_QueryRequest *q, sluice_v1_TailRequest *r)
{
    bool empty = false;

    for (pb_size_t i = 0; i < q->sources_count; i++) {
        empty |= q->sources[i][0] == '\0';
        memcpy(i == 0 ? r->source : r->sources[i - 1], q->sources[i], sizeof r->source);
    }
    for (pb_size_t i = 0; i < q->symbols_count; i++) {
        empty |= q->symbols[i][0] == '\0';
        memcpy(i == 0 ? r->symbol : r->symbols[i - 1], q->symbols[i], sizeof r->symbol);
    }
    r->sources_count = q->sources_count > 1 ? q->sources_count - 1 : 0;
    r->symbols_count = q->symbols_count > 1 ? q->symbols_count - 1 : 0;
    return empty ? cli_usage("a source or symbol has at least one character") : CLI_OK;
}

/* Makes the daemon's request from the options. */
static int make_request(const struct tail_options *o, struct admin_request *ret)
{
    const sluice_v1_QueryRequest *q = &o->query.request;
    sluice_v1_TailRequest *r = &ret->tail;
    int rc = take_names(q, r);

    static_assert(sizeof r->types == sizeof q->types && sizeof r->pattern == sizeof q->pattern &&
                      sizeof r->source == sizeof q->sources[0] &&
                      sizeof r->symbol == sizeof q->symbols[0],
                  "both are the same");
    r->types_count = q->types_count;
    memcpy(r->types, q->types, sizeof r->types);
    r->other_types_count = q->other_types_count;
    memcpy(r->other_types, q->other_types, sizeof r->other_types);
    memcpy(r->pattern, q->pattern, sizeof r->pattern);
    r->from_ns = q->from_ns;
    r->to_ns = q->to_ns;
    r->count_max = q->limit;
    r->follow = !o->no_follow;
    r->tells_withdrawals = true;
    if (q->after_index != 0) {
        r->from_index = q->after_index;
        r->from_slot = q->after_slot + 1;
        r->after_epoch = q->after_epoch;
        r->log_epoch = o->log_epoch;
        r->takes_warning = true;
    }
    /* A node that does not know these options would ignore them in a plain tail. */
    ret->which = q->after_index != 0 || r->pattern[0] != '\0' || r->from_ns != 0 || r->to_ns != 0 ||
                         r->sources_count + r->symbols_count + r->other_types_count > 0
                     ? ADMIN_TAIL_WHERE
                     : ADMIN_TAIL;
    return rc;
}

/* --- events of a time ------------------------------------------------------------------------- */

static int print_event(void *arg, const struct event_out *event)
{
    static uint8_t whole[UINT16_MAX + EVENT_OUT_ENRICHMENT_MAX];
    const struct tail_options *o = arg;

    event_out_write(event, whole);
    return event_line_put(whole, event_out_bytes(event), o->query.common.json);
}

/* Prints the events that are in the log. The tail continues behind them. */
static int print_past(struct tail_options *o, sluice_v1_TailRequest *r)
{
    struct query_options *q = &o->query;
    int rc;

    q->request.log_order = true;
    q->request.timeout_ms = UINT32_MAX;
    q->event = print_event;
    q->arg = o;
    rc = query_node(q);
    r->from_index = (q->request.as_of_index ?: q->last) + 1;
    r->count_max -= r->count_max > 0 ? q->events : 0;
    return rc;
}

/* A query fails if it reaches the unconfirmed end of a restarted member's log. A tail that follows
 * gets the missing events later, so it takes over from the query in front of that end. */
static int avoid_unconfirmed_end(struct tail_options *o, sluice_v1_TailRequest *r)
{
    sluice_v1_StatusResponse *s = cli_alloc(sizeof *s);
    const int rc = read_point_status(&o->query.common, s);

    if (rc == CLI_OK && s->unconfirmed) {
        const uint64_t first = s->first_index ?: 1;

        if (s->applied_index > first)
            o->query.request.as_of_index = s->applied_index - 1;
        else
            r->from_index = first;
    }
    free(s);
    return rc;
}

/* --- options ---------------------------------------------------------------------------------- */

/* --from is an index, `first` or a time. */
static int take_from(struct tail_options *o, uint64_t *ret_index)
{
    const char *from = o->from;

    if (from == NULL || (!cli_number(from, UINT64_MAX, ret_index) && strcmp(from, "first") != 0)) {
        o->query.from = from;
        return CLI_OK;
    }
    if (o->query.after != NULL)
        return cli_usage("--from and --after both say where to begin");
    if (strcmp(from, "first") == 0)
        return first_index(o, ret_index);
    return *ret_index > 0 ? CLI_OK
                          : cli_usage("--from takes a log index above 0, first, or a time");
}

/* query_options_end() refuses what is no position. */
static void take_after(struct tail_options *o)
{
    struct ingestion_id at;

    if (o->query.after != NULL && position_parse(&at, &o->log_epoch, o->query.after) == 0)
        o->query.after = position_text(o->after, &at);
}

/* --- the tail --------------------------------------------------------------------------------- */

/* Refuses to read to the end of a stale node's log, as a query does. The node itself reports an
 * unconfirmed end. */
static int refuse_stale(const struct query_options *q, sluice_v1_StatusResponse *s)
{
    if (!read_point_is_stale(s) || s->unconfirmed || s->applied_index == 0 || q->common.barrier ||
        q->common.lag_s_max > 0)
        return CLI_OK;
    const int rc = read_point_status(&q->common, s);
    const uint64_t now_ns = clock_unix_ns(), to_ns = q->request.to_ns;

    if (rc != CLI_OK || !read_point_is_stale(s) ||
        (to_ns != 0 && to_ns <= now_ns && s->lag_ns <= now_ns - to_ns))
        return rc;
    return cli_error(CLI_REFUSED, "this node is behind its cluster, so events may be missing: "
                                  "ask another node, or accept stale data with --max-lag-s");
}

/* Looks at the node before a tail that has an end. */
static int check_node(struct tail_options *o)
{
    sluice_v1_StatusResponse *s = cli_alloc(sizeof *s);
    int rc = cli_status(&o->query.common, s);

    if (rc == CLI_OK && strcmp(s->role, "waiting") == 0)
        fputs("sluice: warning: this node is of no cluster yet, so it has no events\n", stderr);
    if (rc == CLI_OK && o->no_follow)
        rc = refuse_stale(&o->query, s);
    free(s);
    return rc;
}

/* The node ends the tail at the time of --to, because only it knows which events are still due. */
static int print_tail(const struct tail_options *o, struct admin_request *r, bool *ret_in_doubt)
{
    const uint64_t now_ns = clock_unix_ns();
    const uint64_t until_ns = o->no_follow ? 0 : o->query.request.to_ns;

    if (until_ns != 0)
        r->tail.follow_ns = until_ns > now_ns ? until_ns - now_ns : 1;
    return tail_follow(&o->query.common, r, ret_in_doubt);
}

static int run(struct tail_options *o, struct admin_request *r)
{
    struct query_options *q = &o->query;
    bool past = q->to != NULL && q->request.to_ns <= clock_unix_ns();
    bool is_in_doubt = false;
    int rc = CLI_OK;

    o->no_follow |= past;
    r->tail.follow = !o->no_follow;
    if (r->tail.follow && r->tail.from_index == 0 && q->from != NULL)
        rc = avoid_unconfirmed_end(o, &r->tail);
    if (rc != CLI_OK)
        return rc;
    if (r->tail.from_index == 0 && (q->from != NULL || (q->to != NULL && o->no_follow))) {
        rc = print_past(o, &r->tail);
        if (rc != CLI_OK || o->no_follow || (q->request.limit > 0 && r->tail.count_max == 0))
            return rc;
    } else {
        if (r->tail.from_index == 0 && o->no_follow)
            rc = first_index(o, &r->tail.from_index);
        if (rc == CLI_OK && !q->common.barrier) /* see query_options_end() */
            rc = read_point(&q->common);
    }
    if (rc == CLI_OK)
        rc = print_tail(o, r, &is_in_doubt);
    /* The node may have fallen behind while the tail ran. */
    if (rc == CLI_OK && !o->no_follow && q->to != NULL && clock_unix_ns() >= q->request.to_ns)
        rc = read_point(&q->common);
    return rc == CLI_OK && is_in_doubt ? CLI_NEGATIVE : rc;
}

int tail_main(int argc, char **argv)
{
    static struct tail_options o;
    static struct admin_request r;
    static char output[64 * 1024];
    uint64_t index = 0;
    int rc = query_refuse_arguments(&o.query, cli_parse(&command, argc, argv, &o, &o.query.common));

    if (rc >= 0)
        return rc;
    /* A larger buffer saves system calls. tail_follow() flushes it before it waits for events. */
    if (!isatty(STDOUT_FILENO))
        setvbuf(stdout, output, _IOFBF, sizeof output);
    rc = tail_group_check(&o.group, &o.query.common);
    if (rc != CLI_OK || o.group.name != NULL)
        return rc ?: tail_group_run(&o.group, &o.query, o.from);
    take_after(&o);
    rc = take_from(&o, &index);
    if (rc == CLI_OK)
        rc = query_options_end(&o.query);
    if (rc == CLI_OK)
        rc = make_request(&o, &r);
    if (rc == CLI_OK && (o.no_follow || o.query.to != NULL))
        rc = check_node(&o);
    if (index != 0)
        r.tail.from_index = index;
    return rc == CLI_OK ? run(&o, &r) : rc;
}
