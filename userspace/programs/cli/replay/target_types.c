/*
 * target_types.c - see target_types.h.
 */
#include "cli/replay/target_types.h"

#include <stdlib.h>
#include <string.h>

#include "base/protobuf/event_type.h"
#include "cli/common/type_names.h"
#include "client/format.h"
#include "deliver/rule_event.h"
#include "proto/event.pb.h"
#include "schema/misread.h"
#include "schema/schemas.h"

/* type_name() would not do for a node, because it goes on without names if it cannot ask. */
static int find_name(struct target_types *t, unsigned type, const char **ret)
{
    int rc = CLI_OK;

    if (t->options->query.dir != NULL) {
        *ret = type_name(type);
        return CLI_OK;
    }
    if (t->names == NULL) {
        t->names = cli_alloc(sizeof *t->names);
        rc = type_names_fetch(&t->options->query.common, t->names);
    }
    *ret = t->names->name[type][0] != '\0' ? t->names->name[type] : NULL;
    return rc;
}

/* Only a welcome has a schema, so this makes a connection of its own. */
static int ask_for_schema(const struct target_types *t, const char *name, struct schema **ret)
{
    char format[sizeof MISREAD_SCHEMA_FORMAT + SETTINGS_NAME_BYTES], error[SCHEMA_ERROR_BYTES];
    struct send_options options = *t->tcp->options;
    struct send_tcp *tcp;

    snprintf(format, sizeof format, MISREAD_SCHEMA_FORMAT "%s", name);
    options.format_name = format;
    options.is_replay = false;
    int rc = send_tcp_open(&tcp, &options);
    const char *const json = rc == CLI_OK ? send_tcp_format(tcp) : NULL;

    if (json != NULL && schema_read(ret, json, error) < 0)
        rc = cli_error(CLI_REFUSED, "the schema %s of %s cannot be read", name, options.address);
    send_tcp_close(tcp);
    return rc;
}

/* Returns the number that a name has at the target, or a negative errno. */
static int number_there(struct target_types *t, const char *name)
{
    send_tcp_await_type(t->tcp, name);
    return client_await_type(t->tcp->client, name, 0);
}

static const struct schema *schema_there(void *types, const char *name)
{
    struct target_types *t = types;
    const int type = number_there(t, name);

    if (type < 0 || type >= (int)SETTINGS_TYPES)
        return NULL;
    if (!t->there[type].is_asked)
        t->rc = t->rc ?: ask_for_schema(t, name, &t->there[type].schema);
    t->there[type].is_asked = true;
    return t->there[type].schema;
}

/* An event whose type has lost its name can only go to a type that --divert names. */
static int find_nameless(struct target_types *t, unsigned type, char ret[SETTINGS_NAME_BYTES])
{
    char number[12], clash[CLIENT_CLASH_BYTES];

    snprintf(number, sizeof number, "%u", type);
    if (misread_divert(t->options->divert, number, ret))
        return CLI_OK;
    strcpy(ret, number);
    if (!client_type_clashes(t->tcp->client, type, number, clash))
        return CLI_OK;
    return cli_error(CLI_REFUSED,
                     "the type %u has no name where its events come from, and may be another one "
                     "at the target: name its type there with `--divert %u=NAME`",
                     type, type);
}

static int choose_name(struct target_types *t, const struct event_out *event, unsigned type,
                       const char *own, char ret[SETTINGS_NAME_BYTES])
{
    const struct misread_target target = { schema_there, t, t->options->divert };
    const struct wire body = misread_body_of(event->event, event->event_bytes);
    char error[MISREAD_ERROR_BYTES];

    if (misread_choose(&target, own, schemas_of_type(type), body, ret, error) == 0)
        return t->rc;
    return cli_error(CLI_REFUSED, "%s would misread events, first %s: %s", t->tcp->options->address,
                     replay_event_text(event).text, error);
}

int target_types_find(struct target_types *t, const struct event_out *event, unsigned *ret)
{
    const unsigned type = event_type_get(event->event, event->event_bytes);
    char name[SETTINGS_NAME_BYTES], clash[CLIENT_CLASH_BYTES];
    const char *own = NULL;
    int rc = type >= SETTINGS_CUSTOM_MIN ? find_name(t, type, &own) : CLI_OK;

    /* No setting names the type of alarms, so the target may call it as it likes. */
    if (rc != CLI_OK || type < SETTINGS_CUSTOM_MIN || (own == NULL && type == ALARM_EVENT_TYPE)) {
        *ret = type;
        return rc;
    }
    rc = own != NULL ? choose_name(t, event, type, own, name) : find_nameless(t, type, name);
    if (rc != CLI_OK)
        return rc;
    const int there = number_there(t, name);

    if (there < 0 && client_type_clashes(t->tcp->client, type, name, clash))
        return cli_error(CLI_REFUSED, "%s: register %s there first", clash, name);
    (void)schema_there(t, name); /* for target_types_fit() */
    *ret = there < 0 ? 0 : (unsigned)there;
    return t->rc;
}

static bool has_custom(const struct event_out *event)
{
    struct wire w = wire_init(event->event, event->event_bytes);
    const uint8_t *data;
    uint32_t number, bytes;

    while (wire_next_bytes(&w, &number, &data, &bytes)) {
        if (number == sluice_v1_Event_custom_tag)
            return true;
    }
    return false;
}

bool target_types_fit(const struct target_types *t, const struct event_out *event, unsigned type,
                      char ret[BODY_SENTENCE_BYTES])
{
    const struct schema *const schema = type < SETTINGS_TYPES ? t->there[type].schema : NULL;

    if (schema == NULL)
        return true;
    const struct wire body = misread_body_of(event->event, event->event_bytes);
    struct body_check check = { 0 };

    if (!has_custom(event))
        check = (struct body_check){ .fault = BODY_MISSING, .field = schema->field };
    else if (body_check(&check, schema->field, (struct body_cell){ wire_left(&body), body.at }))
        return true;
    body_sentence(ret, check.fault, check.field);
    return false;
}

void target_types_fini(struct target_types *t)
{
    for (unsigned type = 0; type < SETTINGS_TYPES; type++)
        free(t->there[type].schema);
    free(t->names);
}
