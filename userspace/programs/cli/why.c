/*
 * why.c - `sluice why` and `sluice refused`: print what a node tells of events and refusals.
 */
#include <stdio.h>
#include <string.h>

#include "base/protobuf/field_walk.h"
#include "base/text.h"
#include "cli/common/cli.h"
#include "cli/common/read_point.h"

static int take_json(void *arg, const struct admin_response *response)
{
    struct field_walk walk;
    struct field f;
    json_t **ret = arg;

    field_walk_init(&walk, response->body, response->body_bytes);
    while (response->which == ADMIN_BODY_WHY && *ret == NULL && field_walk_next(&walk, &f) > 0) {
        if (f.tag == sluice_v1_WhyResponse_json_tag && f.wire == PB_WT_STRING)
            *ret = json_loadb((const char *)f.data, f.bytes, JSON_ALLOW_NUL, NULL);
    }
    return *ret != NULL ? CLI_OK : cli_unreadable();
}

/* Prints a member that is a text, after `before`. Prints nothing if it is empty. */
static void put(const char *before, const json_t *object, const char *name)
{
    const json_t *text = json_object_get(object, name);

    if (json_string_length(text) == 0)
        return;
    fputs(before, stdout);
    text_plain_print(stdout, json_string_value(text), json_string_length(text));
}

/* --- why -------------------------------------------------------------------------------------- */

static const char why_about[] =
    "sluice why ID [--source SOURCE] [--barrier] [--max-lag-s N] [--json]\n"
    "sluice why SOURCE ID\n"
    "\n"
    "Tells what has happened to an event: how it was received, where it is durable, what rules\n"
    "have done with it, and how long it is kept. ID is an ingestion id, or with a source the\n"
    "event's own id; write `hex:...` if that is not text. For an event that is not stored, it\n"
    "tells what is known, such as a refusal at any node. Exit code 1 if it is not stored.\n";

static const char why_examples[] = "Examples:\n"
                                   "  sluice why 3-1042-7\n"
                                   "  sluice why feed-a order-77\n"
                                   "  sluice why order-77 --source feed-a --json\n" CLI_EXIT_HELP;

struct why_options {
    const char *source, *id, *reason, *address, *identity, *transport;
    uint32_t limit;
};

#define FLAG_STRUCT struct why_options
static const struct flag why_flags[] = {
    { .help = "Options:" },
    { "source", "SOURCE", FLAG_TEXT(source), "ID is the id that this source gave the event" },
    { .name = NULL },
};

static const struct command_line why_command = {
    .name = "why",
    .about = why_about,
    .flags = { why_flags, read_point_flags, CLI_FLAGS },
    .more = why_examples,
    .arguments = true,
};

static void print_story(const json_t *all)
{
    const json_t *story = json_object_get(all, "story");
    const char *last = "";

    put("", all, "summary");
    puts("\n");
    for (size_t i = 0; i < json_array_size(story); i++) {
        const json_t *line = json_array_get(story, i);
        const char *topic = json_string_value(json_object_get(line, "topic")) ?: "";

        printf("%-14s", strcmp(topic, last) != 0 ? topic : "");
        put("", line, "text");
        putchar('\n');
        last = topic;
    }
}

int why_main(int argc, char **argv)
{
    struct admin_request r = { .which = ADMIN_WHY, .why.has_event = true };
    struct cli_options o = { 0 };
    struct why_options own = { 0 };
    json_t *all = NULL;
    int rc = cli_parse(&why_command, argc, argv, &own, &o);

    if (rc >= 0)
        return rc;
    if (o.words.args != 1 && (o.words.args != 2 || own.source != NULL))
        return cli_usage("give an ingestion id, or a source and an id");
    rc = get_request(&r.why.event, o.words.arg[o.words.args - 1],
                     o.words.args == 2 ? o.words.arg[0] : own.source)
             ?: read_point(&o) ?: cli_answer(&o, &r, take_json, &all);
    if (rc != CLI_OK)
        return rc;
    rc = json_is_true(json_object_get(all, "found")) ? CLI_OK : CLI_NEGATIVE;
    if (o.json)
        return cli_print_json(all, rc);
    print_story(all);
    json_decref(all);
    return cli_finish(rc);
}

/* --- refused ---------------------------------------------------------------------------------- */

static const char refused_about[] =
    "sluice refused [OPTIONS]\n"
    "\n"
    "Lists recent refusals of all nodes, the newest first, each with its reason and its sender.\n"
    "Admins see the first bytes, too. Each node keeps only a sample, until it is restarted;\n"
    "`sluice ledger` counts all refusals.\n";

static const char refused_examples[] = "Examples:\n"
                                       "  sluice refused --limit 10\n"
                                       "  sluice refused --source feed-a --reason timestamp_past\n"
                                       "  sluice refused --sender 10.1.0.7 --json\n" CLI_EXIT_HELP;

static const struct flag refused_flags[] = {
    { .help = "Options:" },
    { "reason", "REASON", FLAG_TEXT(reason), "only those with this reason" },
    { "sender", "ADDRESS", FLAG_TEXT(address), "only those from this IP address" },
    { "identity", "NAME", FLAG_TEXT(identity), "only those of this certificate or token" },
    { "source", "SOURCE", FLAG_TEXT(source), "only events of this source" },
    { "id", "ID", FLAG_TEXT(id), "only events with this id" },
    { "transport", "NAME", FLAG_TEXT(transport), "only those that came over http, tcp or udp" },
    { "limit", "N", FLAG_NUMBER(limit, 1, UINT32_MAX), "print at most N refusals (default: 100)" },
    { .name = NULL },
};

static const struct command_line refused_command = {
    .name = "refused",
    .about = refused_about,
    .flags = { refused_flags, CLI_FLAGS },
    .more = refused_examples,
};

static int take_text(const char *flag, const char *text, char *to, size_t cap)
{
    if (text != NULL && strlen(text) >= cap)
        return cli_usage("--%s has at most %zu bytes", flag, cap - 1);
    strcpy(to, text ?: "");
    return CLI_OK;
}

static int read_filter(const struct why_options *o, sluice_v1_RefusedFilter *f)
{
    sluice_v1_GetRequest event = { 0 };
    const int rc = o->id != NULL ? get_request(&event, o->id, "any") : CLI_OK;

    memcpy(f->id.bytes, event.id.bytes, f->id.size = event.id.size);
    return rc ?: take_text("reason", o->reason, f->reason, sizeof f->reason)
              ?: take_text("sender", o->address, f->address, sizeof f->address)
              ?: take_text("identity", o->identity, f->identity, sizeof f->identity)
              ?: take_text("source", o->source, f->source, sizeof f->source)
              ?: take_text("transport", o->transport, f->transport, sizeof f->transport);
}

static int number_of(const json_t *value) { return (int)json_integer_value(value); }

static void print_refusals(const json_t *all)
{
    const json_t *rows = json_object_get(all, "refused"), *silent = json_object_get(all, "silent");

    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *r = json_array_get(rows, i);

        put("", r, "time");
        printf("  node %d", number_of(json_object_get(r, "node")));
        put("  ", r, "reason");
        put("  from ", r, "address");
        put(" as ", r, "identity");
        put(" over ", r, "transport");
        put("  source ", r, "source");
        put("  id ", r, "id");
        put("  member ", r, "member");
        put("\n    ", r, "message");
        put("\n    bytes: ", r, "bytes");
        putchar('\n');
    }
    if (json_array_size(rows) == 0)
        puts("the sample has no such refusal");
    fflush(stdout);
    if (json_is_true(json_object_get(all, "more")))
        cli_error(CLI_OK, "there are older ones: use a filter, or a higher --limit");
    for (size_t i = 0; i < json_array_size(silent); i++)
        cli_error(CLI_OK, "node %d has not answered, so its refusals may be missing",
                  number_of(json_array_get(silent, i)));
}

int refused_main(int argc, char **argv)
{
    struct admin_request r = { .which = ADMIN_WHY, .why.has_filter = true };
    struct cli_options o = { 0 };
    struct why_options own = { 0 };
    json_t *all = NULL;
    int rc = cli_parse(&refused_command, argc, argv, &own, &o);

    if (rc >= 0)
        return rc;
    r.why.limit = own.limit;
    rc = read_filter(&own, &r.why.filter) ?: cli_answer(&o, &r, take_json, &all);
    if (rc != CLI_OK)
        return rc;
    if (o.json)
        return cli_print_json(all, CLI_OK);
    print_refusals(all);
    json_decref(all);
    return cli_finish(CLI_OK);
}
