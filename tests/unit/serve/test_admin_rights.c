/*
 * test_admin_rights.c - who may send each request and get each route, what the audit trail says of
 * it, and how it is run. The tables here are written by hand, and are compared with what the
 * servers do, so no right can change unnoticed. A client of the socket has the role of an admin.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/job/job.h"
#include "serve/admin/admin_connection.h"
#include "serve/http/audit_answer.h"
#include "tests/lib/fake_admin.h"

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* rows end where they have no more */

enum who { ADMINS, READERS, ANYBODY };
/* The class of a request that may wait is the number of operations up to which it may begin. */
enum class {
    INLINE,
    STREAM,
    WAITER = 4,
    READER = 12,
    LOOK = 20,
    WORK = 22,
    CHANGE = 23,
    FAILOVER = 24
};

#define OF(name, member, Message, k, ...)                                                          \
    {                                                                                              \
        ADMIN_##name, .member = {.kind = sluice_v1_##Message##Request_Kind_##k, __VA_ARGS__ }      \
    }
#define RULE(...)     OF(RULE, rule, Rule, __VA_ARGS__)
#define MEMBERS(...)  OF(CLUSTER_CHANGE, cluster_change, Membership, __VA_ARGS__)
#define RECOVERY(...) OF(RECOVERY, recovery, Recovery, __VA_ARGS__)

static const struct expected {
    struct admin_request request;
    enum who who;
    enum class class;
    const char *words;   /* in the trail, as "action: detail"; NULL: none */
    const char *refusal; /* its words for a refusal; NULL: the same, or else "request: " */
} requests[] = {
    { { .which = ADMIN_STATUS }, READERS, INLINE },
    { { .which = ADMIN_STATUS_PAGE }, READERS, INLINE },
    { { .which = ADMIN_LEDGER }, READERS, INLINE },
    { { ADMIN_GET, .get.ingestion_id = "3-2-1" }, READERS, INLINE, "read events: get 3-2-1" },
    { { .which = ADMIN_TAIL }, READERS, STREAM, "read events: tail" },
    { { .which = ADMIN_TAIL_WHERE }, READERS, STREAM, "read events: tail" },
    { { .which = ADMIN_SETTINGS }, READERS, INLINE },
    { { ADMIN_SETTINGS, .settings.history = true }, READERS, INLINE },
    { { ADMIN_SETTING_SET, .setting_set = { "k", "v" } },
      ADMINS,
      WORK,
      "config set: k v",
      "config set: k" },
    { { .which = ADMIN_CONFIG_SHOW }, ADMINS, INLINE },
    { { .which = ADMIN_XDP_STATUS }, READERS, INLINE },
    { { .which = ADMIN_POLICY_TEST }, ADMINS, INLINE },
    { { .which = ADMIN_TAP }, ADMINS, STREAM, "read events: tap" },
    { { .which = ADMIN_CLUSTER_STATUS }, READERS, LOOK },
    { { .which = ADMIN_CLUSTER_INIT }, ADMINS, CHANGE, "cluster init: nodes" },
    { { .which = ADMIN_CLUSTER_CHANGE }, ADMINS, CHANGE, "cluster change: " },
    { MEMBERS(ADD, .node = 2), ADMINS, CHANGE, "cluster add: node 2" },
    { MEMBERS(ADD_ALL), ADMINS, CHANGE, "cluster add: " },
    { MEMBERS(REMOVE, .node = 2, .dead = true), ADMINS, CHANGE, "cluster remove: node 2 --dead" },
    { MEMBERS(REPLACE, .old = 1, .node = 2), ADMINS, CHANGE, "cluster replace: node 1 by node 2" },
    { MEMBERS(TRANSFER), ADMINS, CHANGE, "cluster transfer: " },
    { MEMBERS(SWITCHOVER, .region = 2), ADMINS, CHANGE, "cluster switchover: region 2" },
    { { .which = ADMIN_READ_POINT }, READERS, LOOK },
    { RECOVERY(FAILOVER, .region = 2), ADMINS, FAILOVER, "cluster failover: region 2" },
    { RECOVERY(FAILOVER, .dry_run = true), ADMINS, FAILOVER },
    { RECOVERY(ORPHANS), ADMINS, WORK },
    { RECOVERY(RECONCILE), ADMINS, CHANGE, "cluster reconcile: " },
    { RECOVERY(RECONCILE, .dry_run = true), ADMINS, WORK, "cluster reconcile: " },
    { RECOVERY(FINISH_UPGRADE), ADMINS, CHANGE, "cluster upgrade finish: " },
    { { ADMIN_QUERY, .query = { .symbols_count = 1, .symbols = { "A" } } },
      READERS,
      STREAM,
      "read events: query --symbol A" },
    { { ADMIN_QUERY, .query.withdrawal = 3 }, ADMINS, STREAM, "read events: query --withdrawal 3" },
    { { .which = ADMIN_SUBSCRIPTIONS }, READERS, LOOK },
    { { ADMIN_SUBSCRIPTION_SET, .subscription_set.name = "s" },
      ADMINS,
      WORK,
      "subscription seek: s --to now" },
    { { ADMIN_SUBSCRIPTION_SET, .subscription_set = { .name = "s", .remove = true } },
      ADMINS,
      WORK,
      "subscription delete: s" },
    { { ADMIN_SUBSCRIPTION_RELEASE, .subscription_release.name = "s" },
      ADMINS,
      WORK,
      "subscription release: s" },
    { { ADMIN_SUBSCRIPTION_SKIP, .subscription_skip = { .name = "s", .event = "1-2-3" } },
      ADMINS,
      WORK,
      "subscription skip: s 1-2-3" },
    { { ADMIN_SUBSCRIPTION_COPY, .subscription_copy = { .name = "s", .source = "t" } },
      ADMINS,
      WORK,
      "subscription create: s --from t" },
    { { ADMIN_PRUNE, .prune.before_index = 7 }, ADMINS, WORK, "log prune: --before 7" },
    { { ADMIN_PRUNE, .prune.dry_run = true }, ADMINS, WORK },
    { RULE(NONE), ADMINS, WORK },
    { RULE(LIST), READERS, WORK },
    { RULE(LIST, .name = "r"), ADMINS, WORK },
    { RULE(HISTORY), ADMINS, WORK },
    { RULE(SET, .name = "r"), ADMINS, WORK, "rule set: r" },
    { RULE(SET, .dry_run = true), ADMINS, WORK },
    { RULE(DELETE, .name = "r", .force = true), ADMINS, WORK, "rule delete: r --force" },
    { RULE(ENABLE), ADMINS, WORK, "rule enable: " },
    { RULE(DISABLE), ADMINS, WORK, "rule disable: " },
    { RULE(TRACE), ADMINS, WORK, "read events: rule trace" },
    { RULE(LETTERS), ADMINS, WORK, "read events: deadletter list" },
    { RULE(REDRIVE), ADMINS, WORK, "deadletter redrive: " },
    { RULE(DROP), ADMINS, WORK, "deadletter drop: " },
    { RULE(STEPS), ADMINS, WORK },
    { RULE(FORMAT_LIST), ADMINS, WORK },
    { RULE(FORMAT_SET), ADMINS, WORK, "format set: " },
    { RULE(FORMAT_DELETE), ADMINS, WORK, "format delete: " },
    { RULE(SCHEMA_LIST), READERS, WORK },
    { RULE(SCHEMA_SET), ADMINS, WORK, "schema set: " },
    { RULE(SCHEMA_DELETE), ADMINS, WORK, "schema delete: " },
    { OF(ARCHIVE, archive, Archive, LIST), ADMINS, WORK },
    { OF(ARCHIVE, archive, Archive, VERIFY), ADMINS, WORK },
    { OF(ARCHIVE, archive, Archive, FETCH, .name = "p"), ADMINS, WORK, "archive fetch: p" },
    { OF(ARCHIVE, archive, Archive, ACCEPT_LOSS, .record = 7), ADMINS, WORK,
      "archive accept-loss: 7" },
    { OF(ARCHIVE, archive, Archive, TAKE_OVER), ADMINS, WORK, "archive take-over: " },
    { { .which = ADMIN_GAPS }, READERS, LOOK },
    { { ADMIN_GAPS_ACCEPT, .gaps_accept.last = 1 }, ADMINS, WORK, "gaps accept: --all" },
    { { .which = ADMIN_TABLE }, ADMINS, WORK },
    { OF(TABLE, table, Table, VERIFY), ADMINS, WORK },
    { OF(TABLE, table, Table, REBUILD), ADMINS, WORK, "table rebuild: " },
    { { .which = ADMIN_PROOF }, READERS, LOOK },
    { { ADMIN_PROOF, .proof = { .has_event = true, .event.ingestion_id = "3-2-1" } },
      READERS,
      LOOK,
      "read events: audit prove 3-2-1" },
    { { .which = ADMIN_SIGNED }, READERS, LOOK },
    { { .which = ADMIN_AUDIT }, ADMINS, LOOK, NULL, "audit list: " },
    { { .which = ADMIN_WHY }, READERS, LOOK, "read events: why" },
    { { .which = ADMIN_WAIT }, READERS, WAITER },
    { OF(WITHDRAW, withdraw, Withdraw, LIST), READERS, LOOK },
    { OF(WITHDRAW, withdraw, Withdraw, ADD, .has_withdrawal = true,
         .withdrawal = { 0, "file", 1, 4, 1, 9 }),
      ADMINS, WORK, "withdraw add: file 1-4 1-9", "withdraw add: file" },
    { OF(WITHDRAW, withdraw, Withdraw, UNDO, .has_withdrawal = true, .withdrawal.number = 3),
      ADMINS, WORK, "withdraw undo: 3" },
    { OF(WITHDRAW, withdraw, Withdraw, SETTLE, .has_withdrawal = true, .withdrawal.number = 3),
      ADMINS, WORK, "withdraw settle: 3" },
};
#define REQUESTS (sizeof requests / sizeof *requests)

static const struct expected_route {
    const char *path;
    enum who who;
    bool reads_events;
    const char *refusal, *what; /* for a reader: its words in the trail, and in the answer */
} routes[] = {
    { "/health/live", ANYBODY },
    { "/health/ready", ANYBODY },
    { "/health/caught-up", ANYBODY },
    { "/openapi.json", ANYBODY },
    { "/", ANYBODY },
    { "/page/main.js", ANYBODY },
    { "/metrics", READERS },
    { "/whoami", READERS },
    { "/cluster", READERS },
    { "/refusals", READERS },
    { "/refused", READERS, true },
    { "/why/1-1-0", READERS, true },
    { "/gaps", READERS },
    { "/feeds", READERS },
    { "/audit", ADMINS, false, "audit list: ", "the audit trail" },
    { "/settings", READERS },
    { "/checkpoint", READERS },
    { "/checkpoints", READERS },
    { "/keys", READERS },
    { "/problems", READERS },
    { "/history", READERS },
    { "/rules", READERS },
    { "/rules/r", ADMINS, false, "rule show: ", "the definition of a rule" },
    { "/rules/executions", ADMINS, false, "rule show: ", "the definition of a rule" },
    { "/rules/r/executions", READERS },
    { "/rules/r/nothing", READERS },
    { "/alarms", READERS },
    { "/trace/1-1-0", ADMINS, true, "rule trace: ", "the steps of a rule" },
    { "/trace/1-1-0/nothing", READERS, true },
    { "/deadletters", READERS, true },
    { "/subscriptions", READERS },
    { "/archive", READERS },
    { "/events", READERS, true },
    { "/events/1-1-0", READERS, true },
    { "/proof/1-1-0", READERS, true },
    { "/consistency/1", READERS },
    { "/bars", READERS, true },
    { "/coverage", READERS, true },
    { "/latest", READERS, true },
    { "/book", READERS, true },
    { "/subscribe", READERS, true },
    { "/iceberg/v1/config", READERS },
};

static struct fake_admin fake;
static struct admin_answerer answerer;

/* Takes the notes so far. There is one at most, whose words are returned. */
static const char *take_words(void)
{
    static char text[64 << 10], words[512];
    FILE *out = fmemopen(memset(text, 0, sizeof text), sizeof text, "w");
    json_t *line;

    audit_notes_print(out, AUDIT_TAKE_ALL, 0);
    assert_int_equal(fclose(out), 0);
    if (text[0] == '\0')
        return "";
    line = json_loads(text, 0, NULL);
    assert_non_null(line);
    snprintf(words, sizeof words, "%s: %s", json_string_value(json_object_get(line, "action")),
             json_string_value(json_object_get(line, "detail")) ?: "");
    json_decref(line);
    return words;
}

/* --- the admin server ------------------------------------------------------------------------- */

static struct admin_connection *begin(const struct admin_request *r, enum certificate_role role)
{
    struct admin_connection *c;

    assert_int_equal(connection_open(&c, -1, 0, 0), 0);
    c->role = role;
    c->in_bytes = (size_t)admin_request_encode(r, c->in, ADMIN_IN_BYTES);
    assert_int_equal(connection_work(&answerer, c, 0), 1);
    return c;
}

static void end(struct admin_connection *c)
{
    tap_stop(&answerer, c);
    operation_leave(c);
    query_leave(c);
    connection_close(c);
}

/* The answer that came at once; all zero if there is none. */
static struct admin_response response_of(const struct admin_connection *c)
{
    struct admin_response r = { .code = 0 };
    size_t head, body;

    if (admin_frame_find(c->out, c->out_bytes, ADMIN_RESPONSE_BYTES_MAX, &head, &body) == 0)
        assert_int_equal(admin_response_decode(&r, c->out + head, body), 0);
    return r;
}

static void no_request_is_left_out_here(void **state)
{
    for (uint32_t which = 0; which < 1000; which++) {
        bool is_listed = false;

        for (const struct expected *e = requests; e < requests + REQUESTS; e++) {
            is_listed |= e->request.which == which;
        }
        assert_int_equal(is_listed, admin_request_is_known(which));
    }
}

static void check_request(const struct expected *e, enum certificate_role role)
{
    const bool may = role == CERTIFICATE_ADMIN || (role == CERTIFICATE_READER && e->who == READERS);
    const char *wanted = may ? e->words ?: "" : e->refusal ?: e->words ?: "request: ", *words;
    struct admin_connection *c = begin(&e->request, role);
    const bool is_refused = response_of(c).code == EACCES, waits = c->operation != NULL;
    const bool streams = c->tail.on || c->tap.on || c->query != NULL;

    end(c);
    operations_end(&answerer);
    words = take_words();
    if (is_refused == may || waits != (may && e->class > STREAM) ||
        streams != (may && e->class == STREAM) || strcmp(words, wanted) != 0)
        fail_msg("row %td, %s: refused %d, waits %d, streams %d, \"%s\" for \"%s\"", e - requests,
                 certificate_role_name(role), is_refused, waits, streams, words, wanted);
}

static void each_request_has_its_roles_and_its_words(void **state)
{
    for (const struct expected *e = requests; e < requests + REQUESTS; e++) {
        for (enum certificate_role role = 0; role < CERTIFICATE_ROLES; role++)
            check_request(e, role);
    }
}

/* The class in a row has to be the one that the request is seen to have. */
static void each_row_has_a_role_and_the_class_of_its_request(void **state)
{
    static const enum class classes[] = { [ADMIN_INLINE] = INLINE,
                                          [ADMIN_STREAM] = STREAM,
                                          [ADMIN_LOOK] = LOOK,
                                          [ADMIN_WORK] = WORK,
                                          [ADMIN_CHANGE] = CHANGE };
    bool is_reached[ADMIN_ROWS] = { false };

    for (const struct expected *e = requests; e < requests + REQUESTS; e++) {
        const struct admin_row *row = admin_row_of(&e->request);

        is_reached[row - admin_rows] = true;
        if (e->class != FAILOVER && e->class != WAITER)
            assert_int_equal(classes[row->class], e->class);
    }
    for (unsigned i = 0; i < ADMIN_ROWS; i++)
        assert_int_equal(is_reached[i], admin_rows[i].role != ADMIN_NOBODY);
}

static void a_row_without_a_role_is_refused_to_everybody(void **state)
{
    static struct http_connection http = { .access.is_admin = true };
    const struct admin_row row = { .class = ADMIN_INLINE };

    for (enum certificate_role role = 0; role < CERTIFICATE_ROLES; role++)
        assert_false(remote_may(&(struct admin_connection){ .role = role }, &row));
    assert_false(http_role_check(&http, &row));
    assert_int_equal(http.access.status, 403);
    assert_string_equal(take_words(), "request: ");
}

static void check_places(const struct expected *e, enum certificate_role role, int places)
{
    struct admin_connection *c = begin(&e->request, role);
    const struct admin_response r = response_of(c);

    end(c);
    if (r.code != EBUSY || atoi(r.error) != places)
        fail_msg("row %td, %s: %s", e - requests, certificate_role_name(role), r.error);
}

/* When all places are taken, the refusal says how many the request may use. */
static void each_request_that_may_wait_has_its_places(void **state)
{
    static const struct admin_request first = RECOVERY(FAILOVER, .dry_run = true);

    atomic_store(&fake.cluster.hold, true);
    for (unsigned i = 0; i < ADMIN_OPERATIONS_MAX; i++)
        end(begin(&first, CERTIFICATE_ADMIN));
    for (const struct expected *e = requests; e < requests + REQUESTS; e++) {
        if (e->class > STREAM)
            check_places(e, CERTIFICATE_ADMIN, e->class);
        if (e->class > STREAM && e->who == READERS)
            check_places(e, CERTIFICATE_READER, e->class < READER ? e->class : READER);
        take_words();
    }
    atomic_store(&fake.cluster.hold, false);
    operations_end(&answerer);
}

/* --- HTTP ------------------------------------------------------------------------------------- */

static void authorize(void *arg, const struct http_request *request, int fd, const struct tls *tls,
                      struct http_access *ret)
{
    const enum who *who = arg;

    ret->status = *who == ANYBODY ? 401 : 0;
    ret->is_admin = *who == ADMINS;
    ret->who.roles = *who == ADMINS ? ROLE_ADMIN | ROLE_READER : ROLE_READER;
    ret->roles = ROLE_READER;
}

/* POST is refused after the check of the role, so no route has to make its answer. */
static void check_route(const struct expected_route *e, enum who who)
{
    const struct http_serve_config config = { .authorize = authorize, .authorize_arg = &who };
    const unsigned refusal = who <= e->who ? 0 : who == ANYBODY ? 401 : 403;
    const char *login = strcmp(e->path, "/whoami") == 0 ? "" : "login: http"; /* it has no token */
    struct http_answerer a = { .config = &config };
    char text[256], read[256];
    struct http_connection *c;
    int pair[2];

    snprintf(text, sizeof text, "POST %s HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n",
             e->path);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    assert_int_equal(http_connection_open(&c, pair[0], NULL, text, strlen(text), 0), 0);
    assert_true(http_connection_read(c, 0));
    http_route(&a, c);
    if (c->status != (refusal ?: strncmp(e->path, "/iceberg", 8) == 0 ? 404 : 405))
        fail_msg("%s, role %d: status %u", e->path, who, c->status);
    snprintf(read, sizeof read, "read events: GET %s", e->path);
    assert_string_equal(take_words(), refusal == 401    ? login
                                      : refusal == 403  ? e->refusal
                                      : e->reads_events ? read
                                                        : "");
    if (refusal == 403) {
        snprintf(text, sizeof text, "only admins may read %s", e->what);
        assert_string_equal(c->access.error, text);
    } else if (refusal == 0 && e->who != ANYBODY) { /* the role that a long answer must keep */
        assert_int_equal(c->access.roles, e->who == ADMINS ? ROLE_ADMIN : ROLE_READER);
    }
    http_connection_close(c);
    close(pair[1]);
}

static void each_route_has_its_roles_and_its_words(void **state)
{
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++) {
        for (enum who who = ADMINS; who <= ANYBODY; who++)
            check_route(&routes[i], who);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_request_is_left_out_here),
        cmocka_unit_test(each_request_has_its_roles_and_its_words),
        cmocka_unit_test(each_row_has_a_role_and_the_class_of_its_request),
        cmocka_unit_test(a_row_without_a_role_is_refused_to_everybody),
        cmocka_unit_test(each_request_that_may_wait_has_its_places),
        cmocka_unit_test(each_route_has_its_roles_and_its_words),
    };
    static struct wake wake;
    static struct job job;
    int failed;

    fake_admin_init(&fake);
    fake_admin_append_other(&fake, LOG_GENESIS);
    fake_admin_block(&fake, 5);
    fake_admin_source(&fake, &answerer.source);
    fake.cluster.error = -EIO; /* a success would wait for the trail's thread */
    if (wake_open(&wake) < 0 || fetch_buffer_init(&answerer.fetched) < 0)
        return 1;
    answerer.tasks.wake = &wake;
    audit_notes_open(&job, 1, 1);
    audit_record_reads(true);
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    fetch_buffer_fini(&answerer.fetched);
    fake_admin_fini(&fake);
    return failed;
}
