/*
 * test_limits_page.c - the limits in docs/reference/limits.md have the figures of the code: each
 * row is known here, and each figure here has its row.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archiver/holdings/places.h"
#include "audit/tree/note.h"
#include "base/json/json_check.h"
#include "base/protobuf/event_extra.h"
#include "net/auth/identities.h"
#include "net/auth/jwks.h"
#include "net/auth/jwt.h"
#include "config/config_table.h"
#include "config/settings/settings.h"
#include "deliver/definition.h"
#include "cli/send/send.h"
#include "cluster/failover/orphan.h"
#include "cluster/wire/member.h"
#include "ingest/core/core.h"
#include "proto/entry.pb.h"
#include "net/http/http_request.h"
#include "proto/event.pb.h"
#include "serve/admin/admin_connection.h"
#include "serve/http2/http2_connection.h"
#include "serve/subscribe/subscription.h"
#include "serve/task.h"
#include "store/state/positions.h"
#include "query/engine/query.h"
#include "store/dedupe/manifest.h"
#include "store/rules/formats.h"
#include "store/rules/rules.h"

#define PAGE "docs/reference/limits.md"

#define MEMBER(message, field) (((message *)NULL)->field)
/* Of nanopb's fields; a string has room for its NUL. */
#define TEXT(message, field)  (sizeof MEMBER(message, field) - 1)
#define BYTES(message, field) (sizeof MEMBER(message, field.bytes))
#define ITEMS(message, field) (sizeof MEMBER(message, field) / sizeof MEMBER(message, field)[0])

struct limit {
    const char *what;
    uint64_t figure;
    const char *unit;
    uint64_t most; /* that the third column says it can be raised to; 0: nothing */
    bool found;
};

static uint64_t most_of(const char *path)
{
    for (uint32_t i = 0; i < config_keys_n; i++) {
        if (strcmp(config_keys[i].path, path) == 0)
            return config_keys[i].max;
    }
    fail_msg("no key %s", path);
    return 0;
}

static struct limit *limit_find(struct limit *l, size_t n, const char *what)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(l[i].what, what) == 0)
            return &l[i];
    }
    fail_msg(PAGE ": \"%s\" is no limit that this test knows", what);
    return NULL;
}

/* "| what | figure | more |" */
static void row_check(struct limit *l, size_t n, char *row)
{
    char *what = row + 2, *figure = strstr(what, " | "), *more, text[64], most[32];
    struct limit *k;

    assert_non_null(figure);
    *figure = '\0';
    figure += 3;
    more = strstr(figure, " | ");
    assert_non_null(more);
    *more = '\0';
    more += 3;
    if (strcmp(what, "what") == 0)
        return;
    k = limit_find(l, n, what);
    assert_false(k->found);
    k->found = true;
    snprintf(text, sizeof text, "%ju%s%s", (uintmax_t)k->figure, k->unit[0] ? " " : "", k->unit);
    assert_string_equal(figure, text);
    snprintf(most, sizeof most, "up to %ju.", (uintmax_t)k->most);
    if ((strstr(more, "up to ") != NULL) != (k->most > 0) ||
        (k->most > 0 && strstr(more, most) == NULL))
        fail_msg(PAGE ": %s: \"%s\" should say \"%s\"", what, more, most);
}

static void page_check(struct limit *l, size_t n)
{
    FILE *f = fopen(PAGE, "re");
    char line[1024];

    assert_non_null(f);
    while (fgets(line, sizeof line, f)) {
        if (strncmp(line, "| ", 2) == 0)
            row_check(l, n, line);
    }
    fclose(f);
    for (size_t i = 0; i < n; i++) {
        if (!l[i].found)
            fail_msg(PAGE " does not have \"%s\"", l[i].what);
    }
}

#define RULE_LIMITS                                                                                \
    { "a rule's name", RULE_NAME_MAX, "characters", 0, false },                                    \
        { "a rule as JSON", RULE_DEFINITION_BYTES - 1, "bytes", 0, false },                        \
        { "a file of rules", YAML_BYTES_MAX, "bytes", 0, false },                                  \
        { "the file of a state machine", FLOW_DEFINITION_BYTES_MAX, "bytes", 0, false },           \
        { "targets in a flow's `tasks`", RULE_TASKS_MAX, "", 0, false },                           \
        { "functions in `rules.functions`", CONFIG_FUNCTIONS_MAX, "", 0, false },                  \
        { "an execution", FLOW_TIMEOUT_S, "seconds", 0, false },                                   \
        { "a rule's `concurrency`", RULE_CONCURRENCY_MAX, "", 0, false },                          \
    {                                                                                              \
        "open dead letters", CLUSTER_LETTER_ROWS_MAX *RULES_ROW_LETTERS, "", 0, false              \
    }

/* clang-format off */
#define BATCH_LIMITS                                                                               \
    { "events of a batch", BATCH_EVENTS_MAX, "", 0, false },                                       \
    { "events of a batch of `sluice send`", SEND_BATCH_EVENTS_MAX, "", 0, false },                 \
    { "`ingest.feeds`", CONFIG_LINES_MAX, "lines", 0, false }

#define CAP_LIMITS                                                                                 \
    { "tracked producer runs (`producer_runs`)", CLUSTER_RUNS_MAX, "", 0, false },                 \
    { "sources of those runs", CLUSTER_SOURCES_MAX, "", 0, false },                                \
    { "spans of watched time", CLUSTER_SPANS_MAX - 1, "", 0, false },                              \
    { "spans of loads", CLUSTER_LOADED_MAX, "", 0, false },                                        \
    { "streams of collectors (`streams`)", CLUSTER_STREAMS_MAX, "", 0, false },                    \
    { "open and permanent gaps (`gaps`)", CLUSTER_NARROW_GAPS_MAX, "", 0, false },                 \
    { "feeds of collectors (`feeds`)", CLUSTER_FEEDS_MAX, "", 0, false },                          \
    { "shares of named subscriptions (`subscriptions`)", CLUSTER_POSITIONS_MAX, "", 0, false },    \
    { "withdrawals (`withdrawals`)", WITHDRAWN_MAX, "", 0, false },                                \
    { "rules and alarms (`rules`)", CLUSTER_RULES_MAX, "", 0, false },                             \
    { "all rules as JSON (`rule_bytes`)", CLUSTER_RULES_TEXT_BYTES, "bytes", 0, false },           \
    { "groups of dead letters (`dead_letter_groups`)", CLUSTER_LETTER_ROWS_MAX, "", 0, false },    \
    { "your own mappings (`mappings`)", FORMATS_MAX, "", 0, false },                               \
    { "all mappings (`mapping_bytes`)", CLUSTER_FORMATS_BYTES, "bytes", 0, false },                \
    { "all schemas (`schema_bytes`)", CLUSTER_SCHEMAS_BYTES, "bytes", 0, false },                  \
    { "your own types (`types`)", SETTINGS_TYPES - SETTINGS_CUSTOM_MIN, "", 0, false },            \
    { "networks in the policy (`networks`)", SETTINGS_SOURCES_MAX, "", 0, false },                 \
    { "nodes of a cluster (`members`)", CLUSTER_MEMBERS_MAX, "", 0, false },                       \
    { "signing keys ever used (`signing_keys`)", NOTE_KEYS_MAX, "", 0, false },                    \
    { "a node's orphan files (`orphan_files`)", ORPHANS_MAX, "", 0, false },                       \
    { "buckets in use (`buckets`)", PLACES_MAX, "", 0, false },                                    \
    { "a node's dedupe files (`dedupe_files`)", MANIFEST_RUNS_MAX, "", 0, false }
/* clang-format on */

static void every_figure_on_the_page_is_the_codes(void **state)
{
    static struct settings s;
    struct config c;

    settings_init(&s);
    assert_int_equal(config_init_defaults(&c), 0);

    struct limit l[] = {
        { "an event, serialized", s.event_bytes_max, "bytes", EVENT_BYTES_MAX, false },
        { "`source`", TEXT(sluice_v1_Event, source), "bytes", 0, false },
        { "`id`", BYTES(sluice_v1_Event, id), "bytes", 0, false },
        { "`symbol`", TEXT(sluice_v1_Event, symbol), "bytes", 0, false },
        { "attributes", EVENT_ATTRIBUTES_MAX, "", 0, false },
        { "an attribute's key", TEXT(sluice_v1_Event_AttributesEntry, key), "bytes", 0, false },
        { "an attribute's value", TEXT(sluice_v1_Event_AttributesEntry, value), "bytes", 0, false },
        { "levels of an order book, each side", ITEMS(sluice_v1_OrderBook, bids), "", 0, false },
        { "a custom event's `schema`", TEXT(sluice_v1_Custom, schema), "bytes", 0, false },
        { "a custom event's `body`", BYTES(sluice_v1_Custom, body), "bytes", 0, false },
        { "a venue", TEXT(sluice_v1_Trade, venue), "bytes", 0, false },
        { "`conditions`", TEXT(sluice_v1_Trade, conditions), "bytes", 0, false },
        { "`trade_id`", TEXT(sluice_v1_Trade, trade_id), "bytes", 0, false },
        { "`currency`", TEXT(sluice_v1_Trade, currency), "bytes", 0, false },
        { "nesting in `extra`", JSON_CHECK_DEPTH_MAX, "levels", 0, false },
        { "the name of an unknown type", EXTRA_TYPE_BYTES_MAX, "bytes", 0, false },
        BATCH_LIMITS,
        { "a frame over TCP", c.ingest.tcp.frame_bytes_max, "bytes",
          most_of("ingest.tcp.frame_bytes_max"), false },
        { "an HTTP body", c.http.body_bytes_max, "bytes", most_of("http.body_bytes_max"), false },
        { "a datagram", c.ingest.udp.datagram_bytes_max, "bytes",
          most_of("ingest.udp.datagram_bytes_max"), false },
        { "TCP producers of each worker", c.ingest.tcp.connections_max, "",
          most_of("ingest.tcp.connections_max"), false },
        { "a token", JWT_BYTES_MAX, "bytes", 0, false },
        { "HTTP/2 connections", HTTP2_CONNECTIONS_MAX, "", 0, false },
        { "requests of an HTTP/2 connection at one time", HTTP2_STREAMS_MAX, "", 0, false },
        { "HTTP/2 frames that carry no request, such as resets and pings", HTTP2_NUISANCES_MAX, "",
          0, false },
        { "late events that wait at a worker", LATE_BLOCKS, "blocks", 0, false },
        { "workers", CONFIG_WORKERS_MAX, "", 0, false },
        { "`sluice tail` and `sluice query --follow` at one time", c.admin.connections_max, "",
          most_of("admin.connections_max"), false },
        { "symbols of a query", WATCH_LIST_MAX, "", 0, false },
        { "sources of a query", ITEMS(sluice_v1_QueryRequest, sources), "", 0, false },
        { "types of a query", ITEMS(sluice_v1_QueryRequest, types), "", 0, false },
        { "groups of a result", QUERY_GROUPS_MAX, "", 0, false },
        { "queries at one time", TASKS_MAX, "", 0, false },
        { "programs that read from a node", c.ingest.tcp.readers_max, "",
          most_of("ingest.tcp.readers_max"), false },
        { "HTTP queries and subscriptions in progress", c.http.readers_max, "",
          most_of("http.readers_max"), false },
        { "a request's head, with the query", HTTP_HEAD_BYTES_MAX, "bytes", 0, false },
        { "names in `auth.identities_file`", IDENTITIES_MAX, "", 0, false },
        { "keys of an issuer", JWKS_KEYS_MAX, "", 0, false },
        { "`shares` without a name", SUBSCRIPTION_SHARES_MAX, "", 0, false },
        { "`shares` with a name", POSITIONS_SHARES_MAX, "", 0, false },
        { "a subscription's name", POSITIONS_NAME_MAX, "characters", 0, false },
        { "a member's name", MEMBER_NAME_MAX, "bytes", 0, false },
        RULE_LIMITS,
        CAP_LIMITS,
        { "a type's name", SETTINGS_NAME_BYTES - 1, "characters", 0, false },
        { "a setting's value", TEXT(sluice_v1_Setting, value), "bytes", 0, false },
        { "`ingest.udp.allow`", CONFIG_NETWORKS_MAX, "networks", 0, false },
        { "`ingest.address`", CONFIG_ADDRESSES_MAX, "addresses", 0, false },
        { "`admin.uids`", CONFIG_UIDS_MAX, "users", 0, false },
        { "`ingest.xdp.interfaces`", CONFIG_INTERFACES_MAX, "interfaces", 0, false },
        { "receive queues of an interface with XDP", XDP_QUEUES_MAX, "", 0, false },
    };

    page_check(l, sizeof l / sizeof *l);
    config_fini(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_figure_on_the_page_is_the_codes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
