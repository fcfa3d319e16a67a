/*
 * schema_change.c - sets and deletes the schema of a type, and names a type that is new. The answer
 * lists the new revision, and then the one that it replaces, if there is one.
 */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/wire/peer_frame.h"
#include "daemon/answer/rule/asked.h"
#include "deliver/message/template.h"
#include "deliver/rule_event.h"
#include "event/event_envelope.h"
#include "schema/evolve.h"
#include "schema/schemas.h"
#include "store/rules/formats.h"
#include "table/columns/event_columns.h"
#include "table/iceberg/metadata.h"

#define TRIES 8u /* while other operators change schemas or name types, too */

/* One try. */
struct revision {
    struct settings settings;
    sluice_v1_Setting naming; /* without a key if the type has its name */
    struct schema *stored, *next;
    sluice_v1_RuleChange entry;
    sluice_v1_RuleListed listed;
};

/* --- the type --------------------------------------------------------------------------------- */

/* Columns are found without regard to case and underscores. */
static bool is_alike(const char *a, const char *b)
{
    a += strspn(a, "_");
    b += strspn(b, "_");
    return tolower((unsigned char)*a) == tolower((unsigned char)*b) &&
           (*a == '\0' || is_alike(a + 1, b + 1));
}

/* Returns the field or column that a type with this name would hide, or NULL. */
static const char *hidden_by(const char *name)
{
    static const char *const others[] = { "schemaError", TEMPLATE_OWN_FIELDS };

    for (unsigned i = 0; i < event_members(); i++)
        if (is_alike(name, event_member_name(i)))
            return event_member_name(i);
    for (unsigned i = 0; i < ENVELOPE_MEMBERS; i++)
        if (is_alike(name, envelope_member_name[i]))
            return envelope_member_name[i];
    for (unsigned i = EVENT_COLUMN_TIME; i < EVENT_COLUMNS_END; i++)
        if (is_alike(name, event_column(i)->name))
            return event_column(i)->name;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        if (is_alike(name, others[i]))
            return others[i];
    return NULL;
}

/* FNV-1a. It must never change, so that all releases give a name the same number. */
static uint32_t hash_name(const char *name)
{
    uint32_t hash = 2166136261u;

    for (; *name != '\0'; name++)
        hash = (hash ^ (uint8_t)*name) * 16777619u;
    return hash;
}

/* A number that has never had an event, and has no name and no settings; or 0. The search begins
 * at the name's hash, so that clusters and histories seldom give one number to different types. */
static uint32_t unused_number(struct asked *a, const struct settings *s)
{
    const uint32_t numbers = ALARM_EVENT_TYPE - SETTINGS_CUSTOM_MIN;
    const uint32_t first = hash_name(a->request->name) % numbers;
    struct cluster_status status;
    struct settings fresh;

    settings_init(&fresh);
    cluster_status(a->p->cluster, &status);
    for (uint32_t i = 0; i < numbers; i++) {
        const uint32_t t = SETTINGS_CUSTOM_MIN + (first + i) % numbers;

        if (!s->known[t] && schemas_of_type(t) == NULL && status.events_by_type[t] == 0 &&
            s->retention_type_days[t] == 0 && s->durability[t] == fresh.durability[t] &&
            memcmp(&s->policy.type[t], &fresh.policy.type[t], sizeof s->policy.type[t]) == 0)
            return t;
    }
    return 0;
}

/* The number of the type whose schema has this name, or 0. The settings have the same, unless an
 * operator took the name back while another one set the schema. */
static uint32_t number_of_schema(const char *name)
{
    const struct schema *s = schemas_named(schemas_now(), name, strlen(name));

    return s != NULL ? s->type : 0;
}

/* Returns the number of the type that has the name, or is to get it. chosen may be 0. */
static int find_type(struct asked *a, struct revision *c, uint32_t chosen)
{
    const char *const name = a->request->name, *const hidden = hidden_by(name);
    const int known = (int)number_of_schema(name) ?: settings_type(&c->settings, name);
    const bool is_named = known >= (int)SETTINGS_CUSTOM_MIN;
    const uint32_t type = chosen ?: is_named ? (uint32_t)known : unused_number(a, &c->settings);

    if (hidden != NULL)
        return asked_refuse(a, -EINVAL,
                            "a type with a schema cannot be called %s, because events or templates "
                            "have the field %s: choose another name",
                            name, hidden);
    /* A schema of release 0.9 may have this name, and can still be changed. */
    if (strcasecmp(name, ICEBERG_DAY_FIELD) == 0 && number_of_schema(name) == 0)
        return asked_refuse(a, -EINVAL,
                            "a type with a schema cannot be called %s, because the table has a "
                            "partition field of that name: choose another name",
                            name);
    if (type == ALARM_EVENT_TYPE)
        return asked_refuse(a, -EINVAL, "the events of alarms have the number %u: choose another",
                            type);
    if (is_named && type != (uint32_t)known)
        return asked_refuse(a, -EINVAL, "the type %s has the number %d, not %u", name, known, type);
    if (is_named && strcmp(c->settings.name[known], name) == 0)
        return known;
    if (type == 0)
        return asked_refuse(a, -ENOSPC,
                            "all numbers for types have been used: choose one without "
                            "a name, with --number");
    snprintf(c->naming.key, sizeof c->naming.key, "type.%s", name);
    snprintf(c->naming.value, sizeof c->naming.value, "%u", type);
    return settings_check(&c->settings, c->naming.key, c->naming.value, a->error) ?: (int)type;
}

/* --- rules ------------------------------------------------------------------------------------ */

/* Refuses the next revision if a rule would become invalid, or would come to mean another field. */
static int check_rules(struct asked *a, const struct schema *next)
{
    struct schemas then = *schemas_now();
    struct text_fault f;
    int e = a->definition == NULL ? asked_definitions(a) : 0;

    then.of[next->type] = schema_is_deleted(next) ? NULL : next;
    then.deleted[next->type] = schema_is_deleted(next) ? next : NULL;
    for (uint32_t i = 0; e == 0 && i < a->rules.n; i++) {
        e = rule_definition_check_again(&a->definition[i], &then, &f);
        if (e == -EINVAL)
            return asked_refuse(a, -EBUSY,
                                "the rule %s would break, so change or delete it first: %.300s",
                                a->rules.rule[i].name, f.sentence);
    }
    return e;
}

/* --- the next revision ------------------------------------------------------------------------ */

static int read_stored(struct asked *a, struct revision *c, int type)
{
    const char *json = type > 0 ? formats_schema(&a->rules, (uint32_t)type) : NULL;

    return json != NULL ? schema_read(&c->stored, json, a->error) : 0;
}

static int make_set(struct asked *a, struct revision *c)
{
    struct schema *draft = NULL;
    int type = 0, e = schema_read(&draft, a->request->text, a->error);

    if (e == 0 && (schema_is_deleted(draft) || strcmp(schema_name(draft), a->request->name) != 0))
        e = asked_refuse(a, -EINVAL, "that is no schema for the type %s", a->request->name);
    if (e == 0 && (type = find_type(a, c, draft->type)) < 0)
        e = type;
    if (e == 0)
        e = read_stored(a, c, type)
                ?: schema_evolve(&c->next, (uint32_t)type, c->stored, draft, NULL, a->error);
    free(draft);
    return e;
}

static int make_delete(struct asked *a, struct revision *c)
{
    const char *const name = a->request->name;
    const int e = read_stored(a, c, (int)number_of_schema(name));

    if (e < 0)
        return e;
    if (c->stored == NULL || schema_is_deleted(c->stored) || strcmp(schema_name(c->stored), name))
        return asked_refuse(a, -ENOENT, "the type %s has no schema", name);
    c->next = schema_deleted(c->stored);
    return c->next != NULL ? 0 : -ENOMEM;
}

static int check_upgrade(struct asked *a, const struct schema *next)
{
    const int lacking = schema_has_forms_or_defaults(next)
                            ? cluster_lacking(a->p->cluster, PEER_VERSION_CRASHES)
                            : 0;

    if (lacking < 0)
        return asked_refuse(a, lacking, "this node is being stopped");
    if (lacking > 0)
        return asked_refuse(a, -EOPNOTSUPP,
                            "%s: earlier releases do not know wrappers, Duration and declared "
                            "defaults",
                            cluster_lack((uint32_t)lacking).text);
    return 0;
}

static int make_change(struct asked *a, struct revision *c)
{
    const bool sets = a->request->kind == KIND(SCHEMA_SET);
    int e = pipeline_settings(a->p, &c->settings) ?: sets ? make_set(a, c) : make_delete(a, c);

    if (e == 0)
        e = check_upgrade(a, c->next) ?: check_rules(a, c->next);
    if (e == 0 && (e = schema_write(c->entry.definition, c->next)) == -EMSGSIZE)
        return asked_refuse(a, e,
                            "%s is too large: a schema has at most %u bytes, with what was removed",
                            a->request->name, SCHEMA_BYTES_MAX);
    if (e < 0)
        return e;
    if (!formats_have_room(a->rules.schemas, a->rules.schemas_bytes,
                           formats_schema_key(c->next->type).text, strlen(c->entry.definition)))
        return asked_refuse(a, -ENOSPC, "all schemas together have at most %u KiB",
                            CLUSTER_SCHEMAS_BYTES >> 10);
    c->entry.kind =
        sets ? sluice_v1_RuleChange_Kind_SCHEMA_SET : sluice_v1_RuleChange_Kind_SCHEMA_DELETE;
    a->answer.unchanged =
        c->naming.key[0] == '\0' && c->stored != NULL && c->stored->revision == c->next->revision;
    return 0;
}

/* --- committing ------------------------------------------------------------------------------- */

/* Returns 1 if another operator's change came first. */
static int commit(struct asked *a, struct revision *c)
{
    struct rule_entry entry;
    int64_t index = 0;

    static_assert(LOG_ERROR_BYTES <= ADMIN_ERROR_BYTES, "the sentence fits");
    if (c->naming.key[0] != '\0')
        index = pipeline_commit_setting(a->p, a->epoch, &c->naming, a->asker, a->error);
    if (index == -EAGAIN)
        return asked_look_again(a) ?: 1;
    asked_begin_entry(a, &c->entry, &entry);
    if (index < 0 || (index = asked_commit(a, &entry)) < 0 || (index = asked_look_again(a)) < 0)
        return (int)index;
    return strcmp(formats_schema(&a->rules, c->next->type) ?: "", c->entry.definition) != 0;
}

static int put_schema(struct asked *a, struct revision *c, const struct schema *s)
{
    const int e = s != NULL ? schema_write(c->listed.definition, s) : 0;

    if (s != NULL && e == 0)
        asked_put(a, sluice_v1_RuleResponse_rules_tag, sluice_v1_RuleListed_fields, &c->listed);
    return e;
}

int schema_change(struct asked *a)
{
    int e = 1;

    for (unsigned i = 0; e == 1 && i < TRIES; i++) {
        struct revision *c = calloc(1, sizeof *c);

        if (c == NULL)
            return -ENOMEM;
        e = make_change(a, c);
        if (e == 0 && !a->request->dry_run && !a->answer.unchanged)
            e = commit(a, c);
        if (e == 0)
            e = put_schema(a, c, c->next) ?: put_schema(a, c, c->stored);
        free(c->stored);
        free(c->next);
        free(c);
    }
    if (e == 0 && !a->request->dry_run) /* an unchanged schema may be another operator's new one */
        e = cluster_spread_types(a->p->cluster, a->error);
    return e == 1 ? asked_refuse(a, -EAGAIN, "other operators are changing schemas, too: ask again")
                  : e;
}
