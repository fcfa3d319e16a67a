/*
 * endpoints.c - `sluice endpoints`: the names of an installation, and the addresses of its nodes.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hex.h"
#include "base/json/json_make.h"
#include "cli/print/columns.h"
#include "cli/print/view.h"

static const char about[] =
    "sluice endpoints [--json]\n"
    "\n"
    "Shows the addresses at which this node listens for events (ingest), other nodes (peers)\n"
    "and operators (admin), and the addresses at which it reaches the other nodes. Also shows\n"
    "the configuration key `environment`.\n";

static const char examples[] = "Examples:\n"
                               "  sluice endpoints\n"
                               "  sluice endpoints --json | jq -r '.endpoints[] | select(.service "
                               "== \"ingest\").address'\n" CLI_EXIT_HELP;

static const struct command_line command = {
    .name = "endpoints",
    .about = about,
    .flags = { VIEW_FLAGS },
    .more = examples,
};

/* HOST:PORT of a member's address. */
static int place_bytes(const sluice_v1_PeerStatus *p) { return (int)strcspn(p->address, "/"); }

static json_t *endpoints_json(const void *answer)
{
    const sluice_v1_StatusResponse *s = answer;
    json_t *list = JSON_LIST(e, s->endpoints,
                             JSON_MAKE(FIELDS(s, node), FIELDS(e, service, protocol, address)));
    char cluster[33];

    hex_put(cluster, s->cluster_id.bytes, s->cluster_id.size);
    for (pb_size_t i = 0; i < s->peers_count; i++)
        json_array_append_new(list,
                              json_pack("{s:I, s:s, s:s%}", "node", (json_int_t)s->peers[i].node,
                                        "service", "peers", "address", s->peers[i].address,
                                        (size_t)place_bytes(&s->peers[i])));
    return JSON_MAKE(FIELDS(s, environment), MEMBER("clusterId", cluster),
                     FIELDS(s, node, node_name, region, region_name), MEMBER("endpoints", list));
}

static void print_text(const void *answer)
{
    const sluice_v1_StatusResponse *s = answer;
    struct columns *t = columns_open("llll", false, NULL);

    printf("environment %s, region %" PRIu32 " %s, node %" PRIu32 " %s\n",
           s->environment[0] != '\0' ? s->environment : "without a name", s->region, s->region_name,
           s->node, s->node_name);
    for (pb_size_t i = 0; i < s->endpoints_count; i++) {
        columns_text(t, "node %" PRIu32, s->node);
        columns_text(t, "%s", s->endpoints[i].service);
        columns_text(t, "%s", s->endpoints[i].protocol);
        columns_text(t, "%s", s->endpoints[i].address);
    }
    for (pb_size_t i = 0; i < s->peers_count; i++) {
        columns_text(t, "node %" PRIu32, s->peers[i].node);
        columns_text(t, "peers");
        columns_text(t, "%s", "");
        columns_text(t, "%.*s", place_bytes(&s->peers[i]), s->peers[i].address);
    }
    columns_close(t);
}

int endpoints_main(int argc, char **argv)
{
    static const struct view view = {
        .request = { .which = ADMIN_STATUS },
        .which = ADMIN_BODY_STATUS,
        .fields = sluice_v1_StatusResponse_fields,
        .answer_bytes = sizeof(sluice_v1_StatusResponse),
        .json = endpoints_json,
        .print = print_text,
    };

    return view_main(argc, argv, &command, &view);
}
