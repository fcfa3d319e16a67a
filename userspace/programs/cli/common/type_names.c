/*
 * type_names.c - see type_names.h.
 */
#include "cli/common/type_names.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/common/incomplete.h"
#include "cluster/rules.h"
#include "deliver/report/rule_report.h"
#include "event/event_envelope.h"
#include "schema/schemas.h"

#define ASK_AGAIN_NS  (5 * NS_PER_S)
#define BUSY_TRIES    100u
#define BUSY_PAUSE_US 20000u

static const struct cli_options *from;
static const char *(*find_name)(unsigned type);
static struct settings known;
static uint64_t asked_ns, schemas_asked_ns; /* 0: never */
static bool are_schemas_due;
static thread_local bool is_asking_thread;

/* A setting that this version does not know is refused here, and says nothing about types. */
static int take_type(void *settings, const sluice_v1_SettingEntry *e)
{
    if (strncmp(e->key, "type.", 5) == 0 || strncmp(e->key, "envelope.", 9) == 0)
        settings_apply(settings, e->key, e->value);
    return CLI_OK;
}

int type_names_fetch(const struct cli_options *o, struct settings *ret)
{
    settings_init(ret);
    return cli_settings_each(o, false, take_type, ret);
}

int type_names_envelope(const struct cli_options *o)
{
    const int rc = type_names_fetch(o, &known);

    envelope_defaults_set(&known);
    return rc;
}

struct schema_list {
    char text[CLUSTER_SCHEMAS_BYTES];
    size_t bytes;
};

static int take_schema(void *arg, const sluice_v1_RuleListed *listed)
{
    struct schema_list *l = arg;
    const size_t key = strlen(listed->state.name) + 1, json = strlen(listed->definition) + 1;

    if (key + json > sizeof l->text - l->bytes)
        return -EBADMSG;
    memcpy(mempcpy(l->text + l->bytes, listed->state.name, key), listed->definition, json);
    l->bytes += key + json;
    return 0;
}

static int read_schemas(const struct admin_response *r, struct schema_list *ret)
{
    struct rule_answers answers = { .arg = ret, .rule = take_schema };

    if (r->error[0] != '\0' || r->code != 0)
        return cli_error(CLI_REFUSED, "%s", r->error[0] ? r->error : strerror((int)r->code));
    return r->which == ADMIN_BODY_RULE &&
                   rule_response_read(&answers, r->body, r->body_bytes) == 0 &&
                   !answers.answer.has_next
               ? CLI_OK
               : cli_unreadable();
}

/* *ret_code is the errno of the node's refusal, or 0. A node serves only a few such requests at a
 * time, and each is short, so many readers that start together take turns. */
static int ask_for_schemas(const struct cli_options *o, uint32_t *ret_code)
{
    const struct admin_request q = { .which = ADMIN_RULE,
                                     .rule.kind = sluice_v1_RuleRequest_Kind_SCHEMA_LIST };
    struct schema_list *list = cli_alloc(sizeof *list);
    struct admin_response response;
    struct admin_client c;
    int rc;

    for (unsigned tries = 1;; tries++) {
        rc = cli_ask(&c, o, &q) ?: cli_any_response_to(&c, &q, &response);
        *ret_code = rc == CLI_OK ? response.code : 0;
        if (*ret_code != EBUSY || tries == BUSY_TRIES)
            break;
        admin_client_close(&c);
        usleep(BUSY_PAUSE_US);
    }
    if (rc == CLI_OK)
        rc = read_schemas(&response, list);
    if (rc == CLI_OK && schemas_publish(list->text, list->bytes) < 0)
        rc = cli_unreadable();
    admin_client_close(&c);
    free(list);
    return rc;
}

int type_names_schemas(const struct cli_options *o) { return ask_for_schemas(o, &(uint32_t){ 0 }); }

/* After a failure, the schemas of the last answer stay, and it asks again later. A node that
 * refuses the request may still give events, so the command must not end as if it had decoded
 * them. */
static void fetch_schemas(void)
{
    char *const kept = cli_kept_error;
    const bool is_first = schemas_asked_ns == 0;
    char error[CLI_ERROR_BYTES];
    uint32_t code;
    int rc;

    if (!is_asking_thread || from == NULL ||
        (!are_schemas_due && clock_monotonic_ns() - schemas_asked_ns < ASK_AGAIN_NS))
        return;
    are_schemas_due = false;
    cli_kept_error = error;
    rc = ask_for_schemas(from, &code);
    cli_kept_error = kept;
    schemas_asked_ns = clock_monotonic_ns();
    if (rc == CLI_OK || !is_first)
        return;
    cli_error(CLI_NEGATIVE, "the schemas of your own types are not known: %s", error);
    if (code != 0)
        incomplete_note("unreadable");
}

bool type_names_doubt_schemas(void)
{
    static uint64_t doubted_ns;
    const uint64_t now_ns = clock_monotonic_ns();

    if (!is_asking_thread || from == NULL || (doubted_ns != 0 && now_ns - doubted_ns < NS_PER_S))
        return false;
    doubted_ns = now_ns;
    are_schemas_due = true;
    return true;
}

void type_names_from(const struct cli_options *o)
{
    static struct cli_options copy;

    from = o != NULL ? memcpy(&copy, o, sizeof copy) : NULL;
    asked_ns = 0;
    is_asking_thread = are_schemas_due = true;
    schemas_fetch_with(fetch_schemas);
    settings_init(&known);
}

void type_names_find_with(const char *(*find)(unsigned type)) { find_name = find; }

const char *type_name(unsigned type)
{
    uint64_t now_ns = clock_monotonic_ns();

    if (type < SETTINGS_CUSTOM_MIN || type >= SETTINGS_TYPES)
        return NULL;
    if (find_name != NULL)
        return find_name(type);
    if (from == NULL && schemas_of_type(type) != NULL)
        return schema_name(schemas_of_type(type));
    if (known.name[type][0] == '\0' && from != NULL &&
        (asked_ns == 0 || now_ns - asked_ns > ASK_AGAIN_NS)) {
        asked_ns = now_ns;
        if (type_names_fetch(from, &known) != CLI_OK) {
            from = NULL;
            cli_error(CLI_OK, "so types of your own are printed as numbers");
        }
    }
    return known.name[type][0] != '\0' ? known.name[type] : NULL;
}
