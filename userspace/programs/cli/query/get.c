/*
 * get.c - `sluice get`: one event, by its place in the log or by source and id.
 */
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/common/cli.h"
#include "cli/common/read_point.h"
#include "cli/common/type_names.h"
#include "cli/print/event_line.h"
#include "store/event_out.h"

static const char about[] =
    "sluice get ID [--source SOURCE] [--barrier] [--max-lag-s N] [--json]\n"
    "\n"
    "Prints one event. ID is an ingestion id, <epoch>-<index>-<slot>, as `sluice tail` shows\n"
    "it. With --source, ID is the event's own id; write `hex:...` for a binary id. A follower\n"
    "may lack the latest events, and reports its possible lag on stderr. Exit code 1 if the\n"
    "event does not exist or is withdrawn; `sluice why` tells which.\n";

static const char examples[] = "Examples:\n"
                               "  sluice get 3-1042-7\n"
                               "  sluice get order-77 --source feed-a --json --barrier\n"
                               "  sluice get hex:0a1b2c --source feed-a\n" CLI_EXIT_HELP;

struct get_options {
    const char *source;
};

#define FLAG_STRUCT struct get_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "source", "SOURCE", FLAG_TEXT(source), "ID is the id that this source gave the event" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "get",
    .about = about,
    .flags = { flags, read_point_flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* Reads the id's bytes from text. Returns false if it is too long or not hexadecimal. */
static bool id_bytes(sluice_v1_GetRequest *r, const char *text)
{
    ssize_t n = (ssize_t)strlen(text);

    if (strncmp(text, "hex:", 4) == 0)
        n = text_hex(text + 4, (size_t)n - 4, r->id.bytes, sizeof r->id.bytes);
    else if ((size_t)n <= sizeof r->id.bytes)
        memcpy(r->id.bytes, text, (size_t)n);
    else
        return false;
    r->id.size = n > 0 ? (pb_size_t)n : 0;
    return n > 0;
}

int get_request(sluice_v1_GetRequest *r, const char *id, const char *source)
{
    struct ingestion_id place;

    if (source == NULL) {
        if (ingestion_id_parse(&place, id) < 0)
            return cli_error(CLI_REFUSED,
                             "'%.60s' is no ingestion id, like 1-42-7; to find an event by its own "
                             "id, add --source",
                             id);
        snprintf(r->ingestion_id, sizeof r->ingestion_id, "%s", id);
        return CLI_OK;
    }
    if (source[0] == '\0' || strlen(source) >= sizeof r->source)
        return cli_usage("a source has 1 to %zu bytes", sizeof r->source - 1);
    snprintf(r->source, sizeof r->source, "%s", source);
    if (!id_bytes(r, id))
        return cli_usage("an id has 1 to %zu bytes (hex: two digits each)", sizeof r->id.bytes);
    return CLI_OK;
}

static int print(void *options, const struct admin_response *response)
{
    return event_line_print(response, ((struct cli_options *)options)->json);
}

int get_main(int argc, char **argv)
{
    struct cli_options o = { 0 };
    struct admin_request r = { .which = ADMIN_GET };
    struct get_options own = { 0 };
    int rc = cli_parse(&command, argc, argv, &own, &o);

    if (rc >= 0)
        return rc;
    if (o.words.args != 1)
        return cli_usage("give one id");
    rc = get_request(&r.get, o.words.arg[0], own.source);
    if (rc == CLI_OK)
        rc = read_point(&o);
    if (rc != CLI_OK)
        return rc;
    type_names_from(&o);
    rc = cli_answer(&o, &r, print, &o);
    return cli_finish(rc);
}
