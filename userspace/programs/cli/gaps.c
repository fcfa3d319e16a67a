/*
 * gaps.c - `sluice gaps`: what is missing of tracked producers and of collectors' streams.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "base/text.h"
#include "cli/common/cli.h"
#include "cli/common/read_point.h"
#include "cli/files/log_dir.h"
#include "cli/files/state_dir.h"
#include "cli/files/zone_dir.h"
#include "cli/common/subcommand.h"
#include "cli/common/times.h"
#include "cli/print/columns.h"
#include "cluster/disk/tiers.h"
#include "store/gaps/gaps_json.h"
#include "store/gaps/list.h"
#include "query/engine/parts.h"

static const char about[] =
    "sluice gaps [options]\n"
    "sluice gaps SUBCOMMAND [options]\n"
    "\n"
    "Shows and resolves gaps. A gap is a range of batch numbers (EventBatch.seq)\n"
    "that no node has stored, and closes when these batches arrive. A producer is\n"
    "tracked if it uses one of Sluice's clients, marks its batches as consecutive,\n"
    "sends by multicast, or is named in the setting gaps.producers. The streams of\n"
    "collectors are tracked too, by numbers or times.\n";

static const char examples[] = "Examples:\n"
                               "  sluice config set gaps.producers 'feed-*'\n"
                               "  sluice gaps --producer feed-a --from 9:30\n" CLI_EXIT_HELP;

struct gaps_options {
    struct cli_options common;
    const char *producer, *source, *from, *to, *zone, *dir; /* NULL: not given */
    bool closed, runs, all;
    uint32_t run;
};

#define FLAG_STRUCT struct gaps_options
static const struct flag flags[] = {
    { "producer", "NAME", FLAG_TEXT(producer), "only gaps of this producer or stream" },
    { "source", "NAME", FLAG_TEXT(source), "only gaps that may affect events of this source" },
    { "from", "TIME", FLAG_TEXT(from), "only gaps that may affect events at or after this time" },
    { "to", "TIME", FLAG_TEXT(to), "only gaps that may affect events before this time" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), TIMES_ZONE_HELP },
    { "closed", NULL, FLAG_BOOL(closed),
      "list the latest gaps that were recovered, accepted or dismissed" },
    { "runs", NULL, FLAG_BOOL(runs), "list the producers, with a row for each restart" },
    { "dir", "DIR", FLAG_TEXT(dir), "read a data directory, a backup or a bucket, without a node" },
    { "run", "N", FLAG_NUMBER(run, 1, UINT32_MAX), "only gaps in this run of the producer" },
    { "all", NULL, FLAG_BOOL(all), "all open gaps of all producers" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "gaps",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

static int take_name(const char *of, const char *name,
                     char ret[sizeof((sluice_v1_GapsRequest *)0)->producer])
{
    if (name[0] == '\0' || strlen(name) > 64)
        return cli_usage("a %s's name has 1 to 64 bytes", of);
    strcpy(ret, name);
    return CLI_OK;
}

/* --- the table -------------------------------------------------------------------------------- */

static void put_cell(struct columns *t, const json_t *value)
{
    char *text = NULL;
    size_t bytes;
    FILE *out;

    if (json_is_integer(value)) {
        columns_number(t, (uint64_t)json_integer_value(value));
        return;
    }
    out = open_memstream(&text, &bytes);
    if (out != NULL) {
        text_plain_print(out, json_string_value(value) ?: "", json_string_length(value));
        fclose(out);
    }
    columns_text(t, "%s", text ?: "");
    free(text);
}

/* A stream has no runs. If it has no numbers either, its cells are times and durations. */
static void put_member(struct columns *t, const json_t *row, const char *name)
{
    const char *unit = json_string_value(json_object_get(row, "unit"));
    const bool is_time = unit != NULL && strcmp(unit, "ms") == 0;
    const json_t *value = json_object_get(row, name);
    char text[TEXT_TIME_BYTES_MAX];

    if (unit != NULL && strcmp(name, "run") == 0) {
        columns_text(t, "-");
    } else if (is_time && json_is_integer(value)) {
        columns_text(t, "%.3f s", json_number_value(value) / 1000);
    } else if (is_time && (strcmp(name, "first") == 0 || strcmp(name, "last") == 0)) {
        text_time_put(text, strtoull(json_string_value(value) ?: "", NULL, 10) * NS_PER_MS);
        columns_text(t, "%s", text);
    } else {
        put_cell(t, value);
    }
}

/* The columns are members of the JSON. */
static void print_table(const struct gaps_options *o, const json_t *list)
{
    static const char *const open[] = { "producer", "run",  "first", "last",
                                        "batches",  "from", "to",    NULL };
    static const char *const closed[] = { "producer", "run",    "first",      "last", "batches",
                                          "state",    "closed", "acceptedBy", NULL };
    static const char *const runs[] = { "producer", "run",   "first", "last",  "received",
                                        "missing",  "cause", "began", "heard", NULL };
    const char *const *names = o->runs ? runs : o->closed ? closed : open;
    const char *align = o->runs ? "lrrrrrlll" : o->closed ? "lrrrrlll" : "lrrrrll";
    struct columns *t = columns_open(align, false, NULL);

    for (const char *const *name = names; *name != NULL; name++)
        columns_text(t, "%s", *name);
    for (size_t i = 0; i < json_array_size(list); i++) {
        for (const char *const *name = names; *name != NULL; name++)
            put_member(t, json_array_get(list, i), *name);
    }
    columns_close(t);
}

static bool is_filtered(const struct gaps_options *o)
{
    return o->producer != NULL || o->source != NULL || o->from != NULL || o->to != NULL;
}

/* Does this gap only count in its stream's sum? A filter asks whether certain data is complete, so
 * it lists each gap. */
static bool is_summed(const struct gaps_options *o, const json_t *row)
{
    return !is_filtered(o) && json_is_true(json_object_get(row, "permanent"));
}

static bool is_accepted(const json_t *row)
{
    return strcmp(json_string_value(json_object_get(row, "state")) ?: "", "accepted") == 0;
}

/* Does this listed gap make the exit code 1? Accepting a gap ends that, unless a filter asks
 * whether certain data is complete. */
static bool counts(const struct gaps_options *o, const json_t *row)
{
    return is_filtered(o) || (!is_summed(o, row) && !is_accepted(row));
}

/* Prints one row for each stream of these permanent gaps, which are sorted by stream and time. */
static void print_sums(const json_t *gaps)
{
    struct columns *t = columns_open("lrrll", false, "stream|permanent gaps|missing|from|to");

    for (size_t at = 0, end = 0; at < json_array_size(gaps); at = end) {
        const json_t *stream = json_object_get(json_array_get(gaps, at), "producer");
        double ms = 0;

        for (; json_equal(stream, json_object_get(json_array_get(gaps, end), "producer")); end++)
            ms += json_number_value(json_object_get(json_array_get(gaps, end), "batches"));
        put_cell(t, stream);
        columns_number(t, end - at);
        columns_text(t, "%.3f s", ms / 1000);
        put_member(t, json_array_get(gaps, at), "from");
        put_member(t, json_array_get(gaps, end - 1), "to");
    }
    columns_close(t);
    puts("Permanent gaps need no action. --producer, --from or --to lists each one.");
}

/* Prints the gaps that need action last, so that they stay on the screen. */
static void print_rows(const struct gaps_options *o, const json_t *rows)
{
    json_t *single = json_array(), *summed = json_array(), *accepted = json_array();

    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);

        json_array_append(is_accepted(row) && !o->closed ? accepted
                          : is_summed(o, row)            ? summed
                                                         : single,
                          row);
    }
    if (json_array_size(accepted) > 0) {
        print_table(o, accepted);
        puts("These gaps are accepted as lost. Queries of their times report them.");
    }
    if (json_array_size(accepted) > 0 && json_array_size(accepted) < json_array_size(rows))
        putchar('\n');
    if (json_array_size(summed) > 0)
        print_sums(summed);
    if (json_array_size(summed) > 0 && json_array_size(single) > 0)
        putchar('\n');
    if (json_array_size(single) > 0)
        print_table(o, single);
    json_decref(single);
    json_decref(summed);
    json_decref(accepted);
}

/* --- commands --------------------------------------------------------------------------------- */

static int ask_node(const void *options, const sluice_v1_GapsRequest *request,
                    sluice_v1_GapsResponse *ret)
{
    const struct admin_request q = { .which = ADMIN_GAPS, .gaps = *request };

    return cli_call(options, &q, ADMIN_BODY_GAPS, sluice_v1_GapsResponse_fields, ret);
}

static int ask_memory(const void *gaps, const sluice_v1_GapsRequest *request,
                      sluice_v1_GapsResponse *ret)
{
    gaps_list(gaps, request, clock_unix_ns(), ret);
    return 0;
}

static int ask_directory(const struct gaps_options *o, const sluice_v1_GapsRequest *request,
                         const sluice_v1_QueryRequest *query, json_t **ret)
{
    struct cluster_gaps *g;
    struct parts *parts;
    char log[PATH_MAX];
    uint64_t last = 0;
    int e = log_dir_or_bucket(o->dir, o->common.config, log);

    if (e != CLI_OK)
        return e;
    (void)log_dir_tell_holes(log); /* the gaps do not tell of batches that were received */
    g = cli_alloc(sizeof *g);
    e = parts_open(&parts, log, false);
    if (e == 0) {
        e = parts_is_empty(parts) ? -ENOENT : parts_find_time(parts, UINT64_MAX, UINT64_MAX, &last);
        parts_close(parts);
    }
    if (e == 0)
        e = state_dir_gaps(log, last, true, g);
    if (e == 0)
        e = gaps_json(ask_memory, g, request, query, true, 0, UINT64_MAX, ret);
    free(g);
    return e < 0 ? cli_error(CLI_REFUSED, "%s: %s", o->dir,
                             e == -ENOENT ? "there is no log" : tiers_strerror(e))
                 : CLI_OK;
}

static int read_request(const struct gaps_options *o, sluice_v1_GapsRequest *ret)
{
    const uint64_t now_ns = clock_unix_ns();
    const struct times_source source = { o->zone, &o->common, .dir = o->dir,
                                         .read_dir = zone_dir_read };
    int rc = o->producer != NULL ? take_name("producer", o->producer, ret->producer) : CLI_OK;

    if (o->closed && o->runs)
        return cli_usage("give one of --closed and --runs");
    ret->kind = o->runs     ? sluice_v1_GapsRequest_Kind_RUNS
                : o->closed ? sluice_v1_GapsRequest_Kind_CLOSED
                            : sluice_v1_GapsRequest_Kind_OPEN;
    rc = rc ?: times_from(&source) ?: times_read("from", o->from, now_ns, &ret->from_ns)
                 ?: times_read("to", o->to, now_ns, &ret->to_ns);
    return rc == CLI_OK && o->to != NULL && ret->from_ns >= ret->to_ns
               ? cli_usage("the range ends before it begins")
               : rc;
}

/* Finds out whether the node knows enough of its log to say that there is no gap. */
static int check_node(const struct gaps_options *o, uint64_t to_ns, bool *ret_is_sure)
{
    sluice_v1_StatusResponse *s = cli_alloc(sizeof *s);
    const int rc = read_point_status(&o->common, s);

    if (rc == CLI_OK) {
        const uint64_t now_ns = clock_unix_ns(), known_ns = now_ns - MIN(s->lag_ns, now_ns);

        read_point_note(s);
        *ret_is_sure = s->applied_index > 0 && !s->unconfirmed &&
                       (!read_point_is_stale(s) || (to_ns != 0 && to_ns <= known_ns));
    }
    free(s);
    return rc;
}

static int list(const struct gaps_options *o)
{
    sluice_v1_GapsRequest request = sluice_v1_GapsRequest_init_zero;
    sluice_v1_QueryRequest of_source = { .sources_count = 1 };
    const sluice_v1_QueryRequest *query = o->source != NULL ? &of_source : NULL;
    char unknown[GAPS_UNKNOWN_BYTES];
    const json_t *rows;
    json_t *all = NULL;
    bool is_sure = true;
    int rc = read_request(o, &request);

    if (rc == CLI_OK && query != NULL)
        rc = take_name("source", o->source, of_source.sources[0]);
    if (rc == CLI_OK && o->dir == NULL)
        rc = check_node(o, request.to_ns, &is_sure);
    if (rc == CLI_OK)
        rc = o->dir != NULL
                 ? ask_directory(o, &request, query, &all)
                 : gaps_json(ask_node, &o->common, &request, query, true, 0, UINT64_MAX, &all);
    if (rc != CLI_OK)
        return rc < 0 ? cli_error(CLI_REFUSED, "%s", strerror(-rc)) : rc;
    if (is_sure && gaps_json_unknown(all, unknown)) {
        rc = cli_error(CLI_USAGE, "%s", unknown);
        if (o->common.json)
            return cli_print_json(all, rc);
        json_decref(all);
        return rc;
    }
    const bool is_untracked = is_filtered(o) && json_is_false(json_object_get(all, "tracked"));

    rows = json_object_get(all, o->runs ? "runs" : "gaps");
    for (size_t i = 0; i < json_array_size(rows) && !o->runs && !o->closed; i++)
        if (counts(o, json_array_get(rows, i)))
            rc = CLI_NEGATIVE;
    if (rc == CLI_OK && !is_sure)
        rc = cli_error(CLI_REFUSED, "the answer may lack gaps: no leader has confirmed the log of "
                                    "this node yet; ask another node, or again when one leads");
    if (rc == CLI_OK && is_untracked && !o->runs && !o->closed)
        rc = CLI_NEGATIVE;
    if (o->common.json)
        return cli_print_json(all, rc);
    if (json_array_size(rows) > 0)
        print_rows(o, rows);
    else if (!is_sure)
        puts("this node knows of none so far");
    else if (is_untracked)
        puts("nothing was tracked in this range, so losses are unknown");
    else if (json_integer_value(json_object_get(json_object_get(all, "totals"), "producers")) ==
                 0 &&
             json_integer_value(json_object_get(json_object_get(all, "totals"), "streams")) == 0)
        puts("no tracked producer has sent a batch: see the setting gaps.producers");
    else if (is_filtered(o))
        puts(o->runs ? "there are no such runs"
                     : "there are no such gaps; sluice coverage shows any untracked time");
    else
        puts(o->closed ? "there are no closed gaps" : "there are no open gaps");
    json_decref(all);
    return cli_finish(rc);
}

/* Reads the arguments PRODUCER [NUMBER] of that subcommand. */
static int read_choice(const struct gaps_options *o, const char *verb,
                       sluice_v1_GapsAcceptRequest *ret)
{
    const struct command_words *w = &o->common.words;

    *ret = (sluice_v1_GapsAcceptRequest){ .run = o->run, .last = UINT64_MAX };
    if (w->args > 1 && !cli_number(w->arg[1], UINT64_MAX, &ret->first)) {
        if (strchr(w->arg[1], ':') == NULL)
            return cli_usage("'%s' is not the number of a batch", w->arg[1]);
        const int rc = times_from(&(struct times_source){ .zone = o->zone, .common = &o->common })
                           ?: times_read_past(verb, w->arg[1], false, clock_unix_ns(), &ret->first);

        if (rc != CLI_OK)
            return rc;
        ret->first /= NS_PER_MS;
    }
    if (w->args > 1)
        ret->last = ret->first;
    return w->args > 0 ? take_name("producer", w->arg[0], ret->producer) : CLI_OK;
}

static int accept_gaps(const struct gaps_options *o)
{
    struct admin_request q = { .which = ADMIN_GAPS_ACCEPT };
    sluice_v1_GapsResponse *r;
    uint64_t accepted, of_streams;
    int rc;

    if (o->all == (o->common.words.args > 0) || (o->all && o->run != 0))
        return cli_usage("accept takes a producer, or --all alone");
    if ((rc = read_choice(o, "accept", &q.gaps_accept)) != CLI_OK)
        return rc;
    r = cli_alloc(sizeof *r);
    rc = cli_call(&o->common, &q, ADMIN_BODY_GAPS, sluice_v1_GapsResponse_fields, r);
    accepted = r->accepted;
    of_streams = r->stream_gaps_accepted;
    free(r);
    if (rc != CLI_OK)
        return rc;
    if (accepted == 0 && of_streams == 0)
        return cli_error(CLI_NEGATIVE, "there is no such open gap");
    if (o->common.json)
        return cli_print_json(JSON_ADD(JSON_MAKE(MEMBER("accepted", accepted)),
                                       MEMBER_IF(of_streams > 0, "streamGaps", of_streams)),
                              CLI_OK);
    if (of_streams > 0)
        printf("gaps of streams that are accepted as lost: %" PRIu64 "\n", of_streams);
    if (accepted > 0)
        printf("batches that are accepted as lost: %" PRIu64 "\n", accepted);
    return cli_finish(CLI_OK);
}

static int dismiss(const struct gaps_options *o)
{
    struct admin_request q = { .which = ADMIN_GAPS_ACCEPT };
    sluice_v1_GapsAcceptRequest *a = &q.gaps_accept;
    sluice_v1_GapsResponse *r;
    uint64_t dismissed;
    int rc = read_choice(o, "dismiss", a);

    if (rc != CLI_OK)
        return rc;
    a->has_dismisses = true;
    a->dismisses = (sluice_v1_GapNumbers){ a->first, a->last };
    a->first = 1;
    a->last = 0;
    r = cli_alloc(sizeof *r);
    rc = cli_call(&o->common, &q, ADMIN_BODY_GAPS, sluice_v1_GapsResponse_fields, r);
    dismissed = r->dismissed;
    free(r);
    if (rc != CLI_OK)
        return rc;
    if (dismissed == 0)
        return cli_error(CLI_NEGATIVE, "there is no such open or accepted gap, or the node runs a "
                                       "release that cannot dismiss gaps");
    if (o->common.json)
        return cli_print_json(JSON_MAKE(MEMBER("dismissed", dismissed)), CLI_OK);
    printf("gaps that are dismissed as false: %" PRIu64 "\n", dismissed);
    return cli_finish(CLI_OK);
}

static int forget(const struct gaps_options *o)
{
    struct admin_request q = { .which = ADMIN_GAPS_ACCEPT,
                               .gaps_accept = { .first = 1, .forgets = true } };
    sluice_v1_GapsResponse *r = cli_alloc(sizeof *r);
    int rc = take_name("producer", o->common.words.arg[0], q.gaps_accept.producer);

    if (rc == CLI_OK)
        rc = cli_call(&o->common, &q, ADMIN_BODY_GAPS, sluice_v1_GapsResponse_fields, r);
    if (rc == CLI_OK && !r->has_forgotten)
        rc = cli_error(CLI_NEGATIVE, "there is no such collector, and no such stream without gaps");
    free(r);
    return rc == CLI_OK && o->common.json ? cli_print_json(json_object(), rc) : rc;
}

static const struct gaps_command {
    struct subcommand is;
    int (*run)(const struct gaps_options *o);
} commands[] = {
    { { .name = "list",
        .is_default = true,
        .args = { 0, 0, "no argument" },
        .summary = "lists the open and accepted gaps (the default)",
        .about = "Lists the open and accepted gaps of producers and of collectors' streams.\n"
                 "\n"
                 "A gap that no exchange can fill becomes permanent. Without a filter, permanent\n"
                 "gaps are summarised for each stream, and neither they nor accepted gaps affect\n"
                 "the exit code.\n",
        .options = "producer|source|from|to|time-zone|closed|runs|dir",
        .examples = "  sluice gaps list --closed\n",
        .exits = SUBCOMMAND_EXITS("a gap is open or matches the filter, or nothing was tracked") },
      list },
    { { .name = "accept",
        .usage = "PRODUCER [NUMBER]\n"
                 "--all",
        .args = { 0, 2, "a producer and perhaps a number" },
        .summary = "accepts open gaps as lost",
        .about = "Records a producer's open gaps as lost, which ends their alert. They stay\n"
                 "listed, and queries still report them. NUMBER selects the gap that contains\n"
                 "this batch. For a stream without numbers, give a time.\n",
        .options = "run|all|time-zone",
        .examples = "  sluice gaps accept feed-a 4711\n",
        .exits = SUBCOMMAND_EXITS("there is no such open gap") },
      accept_gaps },
    { { .name = "dismiss",
        .usage = "PRODUCER [NUMBER]",
        .args = { 1, 2, "a producer and perhaps a number" },
        .summary = "dismisses gaps that lack no events",
        .about = "Records that a producer's open and accepted gaps lack no events: the numbers\n"
                 "were never used, or you have loaded the events in another way. Queries no\n"
                 "longer report these gaps. This cannot be undone. NUMBER selects one gap, as\n"
                 "for `accept`.\n",
        .options = "run|time-zone",
        .examples = "  sluice gaps dismiss feed-a 4711\n",
        .exits = SUBCOMMAND_EXITS("there is no such gap") },
      dismiss },
    { { .name = "forget",
        .usage = "NAME",
        .args = { 1, 1, "a collector or a stream" },
        .summary = "stops tracking a retired collector or stream",
        .about = "Removes a retired collector, or a stream without gaps, from the cluster's\n"
                 "state. Stored events do not change. The cluster forgets the stream's position,\n"
                 "so a later report starts the tracking from scratch.\n",
        .examples = "  sluice gaps forget old-collector\n",
        .exits = SUBCOMMAND_EXITS("there is no such collector or stream without gaps") },
      forget },
};

int gaps_main(int argc, char **argv)
{
    struct gaps_options o = { .producer = NULL };
    const struct gaps_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? c->run(&o) : rc;
}
