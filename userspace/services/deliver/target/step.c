/*
 * step.c - the target `log`: makes a new event of each one, for the next rule in a row.
 *
 * A step that is repeated has the same id, so the log drops it. But if a rule was moved back and
 * now makes a different event, that is a revision, and gets an id of its own.
 *
 * Nobody checks these events behind this file, so it keeps the rules of ingest/stages/validate.c
 * and the limits of proto/event.options itself.
 */
#include <errno.h>
#include <string.h>

#include "base/json/json_check.h"
#include "base/text.h"
#include "cluster/rules.h"
#include "deliver/message/attributes.h"
#include "deliver/target/attempt.h"
#include "proto/event.pb.h"
#include "schema/schemas.h"

#define TAG(field)             sluice_v1_Event_##field##_tag
#define RESULT_EVENT_BYTES_MAX (60u << 10) /* a block has no event of 64 KiB */

static_assert(sizeof TARGET_LOG_SOURCE - 1 + TARGET_RULE_BYTES <=
                  sizeof((sluice_v1_Event *)0)->source,
              "a rule's name fits into a source");

struct step {
    struct delivery_event made[TARGET_BATCH_MAX];
    struct delivery_event *original[TARGET_BATCH_MAX]; /* of each one */
};

/* The number of rules in a row that have led to an event; 0: no rule has made it. */
static unsigned steps_of(const struct delivery_event *e)
{
    const size_t prefix = strlen(TARGET_LOG_SOURCE), digits = ATTEMPT_KEY_BYTES - 1;
    struct wire w = wire_init(e->data, e->bytes);
    const uint8_t *data, *id = NULL;
    uint32_t number, bytes, id_bytes = 0;
    bool of_rule = false;
    uint64_t steps;

    while (wire_next_bytes(&w, &number, &data, &bytes)) {
        if (number == TAG(source))
            of_rule = bytes > prefix && memcmp(data, TARGET_LOG_SOURCE, prefix) == 0;
        if (number == TAG(id)) {
            id = data;
            id_bytes = bytes;
        }
    }
    if (!of_rule || id_bytes <= digits + 1 || id[digits] != '.' ||
        text_uint64((const char *)id + digits + 1, id_bytes - digits - 1, &steps) < 0)
        return 0;
    return steps < TARGET_STEPS_MAX ? (unsigned)steps : TARGET_STEPS_MAX;
}

size_t target_log_id(const struct delivery_event *d, char ret[TARGET_LOG_ID_BYTES])
{
    char key[ATTEMPT_KEY_BYTES];

    return (size_t)snprintf(ret, TARGET_LOG_ID_BYTES, "%s.%u", attempt_key(key, d->key),
                            steps_of(d) + 1);
}

struct key128 target_log_revision(const uint8_t hash_key[HASH_KEY_BYTES],
                                  const struct target_spec *spec, struct key128 key)
{
    return hash_event_key(hash_key, &spec->log_form, sizeof spec->log_form, &key, sizeof key);
}

static void field_copy(struct target *t, uint32_t number)
{
    const struct event_field *f = &t->view.top[number];

    if (f->data != NULL && f->number > 0)
        buffer_put_field(&t->out, number, f->data, f->number);
}

static void head_put(struct target *t, const struct delivery_event *e, unsigned type)
{
    char id[TARGET_LOG_ID_BYTES];

    buffer_put_varint(&t->out, TAG(type) << 3 | WIRE_VARINT);
    buffer_put_varint(&t->out, type);
    buffer_put_field(&t->out, TAG(source), NULL, strlen(TARGET_LOG_SOURCE) + strlen(t->rule));
    buffer_put_text(&t->out, TARGET_LOG_SOURCE);
    buffer_put_text(&t->out, t->rule);
    buffer_put_field(&t->out, TAG(id), id, target_log_id(e, id));
    buffer_put_varint(&t->out, TAG(timestamp_ns) << 3 | WIRE_FIXED64);
    buffer_put(&t->out, &t->view.top[TAG(timestamp_ns)].number, sizeof(uint64_t));
    field_copy(t, TAG(symbol));
}

/* The event of an earlier step keeps its body, so that the last step still has the first event. */
static bool custom_put(struct target *t, struct delivery_event *e)
{
    static const char *const json_schema[EVENT_SHAPES] = { "sluice.event.json",
                                                           "sluice.envelope.json",
                                                           "sluice.original.json" };
    const bool own = t->o->body.part != NULL;
    const char *schema = !own                   ? json_schema[t->spec->shape]
                         : t->o->schema != NULL ? t->o->schema
                                                : "";

    if (!own && steps_of(e) > 0 && t->view.detail == TAG(custom)) {
        field_copy(t, TAG(custom));
        return true;
    }
    t->text.bytes = 0;
    if ((own ? template_render(&t->o->body, &t->values, &t->text)
             : template_put_event(&t->text, &t->view, t->spec->shape)) < 0)
        return false;
    buffer_put_field(&t->out, TAG(custom), NULL,
                     3 + strlen(schema) + wire_varint_bytes(t->text.bytes) + t->text.bytes);
    buffer_put_field(&t->out, sluice_v1_Custom_schema_tag, schema, strlen(schema));
    buffer_put_field(&t->out, sluice_v1_Custom_body_tag, t->text.at, t->text.bytes);
    return true;
}

static void attributes_put(struct target *t, size_t end_max)
{
    const int ingestion_id = event_member_find("ingestionId", strlen("ingestionId"));
    const struct value parent = event_value(&t->view, (unsigned)ingestion_id);
    struct attributes a = { .out = &t->out, .end_max = end_max };

    if (parent.kind == VALUE_TEXT)
        attributes_add(&a, "parent", parent.text, parent.bytes);
    if (t->values.error != NULL)
        attributes_add_failure(&a, t->values.error, t->values.attempts);
    for (uint32_t i = 0; i < t->o->n_named; i++) {
        t->text.bytes = 0;
        (void)template_render(&t->o->named[i].value, &t->values, &t->text);
        attributes_add(&a, t->o->named[i].name, t->text.at, t->text.bytes);
    }
    attributes_copy(&a, &t->view);
}

/* The result of a flow becomes members that can be queried. It is not marked as a producer's whole
 * object, because the envelope would show the result's own `type` then, and the check for loops
 * goes by the type of the event. */
static const char *result_event_put(struct target *t, struct delivery_event *e, unsigned type)
{
    static const char too_large[] =
        "the flow's result cannot be an event, which has at most 60 KiB and 48 levels";
    const struct json_slice json = t->view.extra.json;
    const size_t end_max = t->out.bytes + RESULT_EVENT_BYTES_MAX, room = t->extra.bytes + 16;
    uint8_t *to;
    size_t at;

    if (json.at == NULL || t->extra.bytes > JSON_CHECK_BYTES_MAX ||
        json_check(json.at, t->extra.bytes, &at) != NULL)
        return too_large;
    head_put(t, e, type);
    buffer_put_field(&t->out, TAG(custom), NULL, 2 + strlen(CLUSTER_FLOW_SCHEMA));
    buffer_put_field(&t->out, sluice_v1_Custom_schema_tag, CLUSTER_FLOW_SCHEMA,
                     strlen(CLUSTER_FLOW_SCHEMA));
    attributes_put(t, end_max > room ? end_max - room : 0);
    field_copy(t, TAG(traceparent));
    to = (uint8_t *)buffer_room(&t->out, room);
    if (to != NULL)
        t->out.bytes += (size_t)(event_extra_put(to, to + room, &t->view.extra) - to);
    return t->out.bytes > end_max ? too_large : NULL;
}

/* Appends the new event to t->out. Returns NULL, or the reason why there is none. */
static const char *event_put(struct target *t, struct delivery_event *e, unsigned type)
{
    const size_t end_max = t->out.bytes + ATTRIBUTES_EVENT_BYTES_MAX;

    static_assert(TARGET_STEPS_MAX == 16, "as the sentence says");
    if (steps_of(e) >= TARGET_STEPS_MAX)
        return "16 rules in a row have passed the event on, so they may form a loop";
    if (schemas_of_type(type) != NULL)
        return "the target's type has a schema, and a rule cannot encode its message";
    if (e->result != NULL && t->o->body.part == NULL)
        return result_event_put(t, e, type);
    head_put(t, e, type);
    if (!custom_put(t, e))
        return attempt_why_unreadable(t);
    field_copy(t, TAG(traceparent));
    attributes_put(t, end_max);
    return t->out.bytes > end_max ? "the new event would have more than 16 KiB" : NULL;
}

/* Makes and commits the new events for those that are not marked yet. Returns 0 or -EIO. */
static int steps_send(struct target *t, struct delivery *d, unsigned type, bool revises,
                      struct target_outcome *ret)
{
    struct step *s = t->state;
    struct delivery made = *d;
    int result;

    made.event = s->made;
    made.n = t->out.bytes = 0;
    made.placed = revises ? 0 : d->placed;
    for (struct delivery_event *e = d->event; e < d->event + d->n; e++) {
        const size_t begin = t->out.bytes;
        struct delivery_event from = *e;

        if (e->delivered || e->refused != NULL || !attempt_look(t, d, (size_t)(e - d->event)))
            continue;
        from.key = revises ? target_log_revision(d->hash_key, t->spec, e->key) : e->key;
        e->refused = event_put(t, &from, type);
        if (e->refused != NULL) {
            t->out.bytes = begin;
            continue;
        }
        s->original[made.n] = e;
        s->made[made.n++] = (struct delivery_event){ .bytes = (uint32_t)(t->out.bytes - begin) };
    }
    if (attempt_check_memory(t, ret) < 0)
        return -EIO;
    for (size_t i = 0, at = 0; i < made.n; at += s->made[i++].bytes)
        s->made[i].data = (const uint8_t *)t->out.at + at;
    result = made.n > 0 ? t->host->append(t->host->arg, &made, ret->error) : 0;
    for (size_t i = 0; i < made.n; i++)
        s->original[i]->delivered = s->made[i].delivered;
    d->deadline_ns = made.deadline_ns;
    if (result < 0)
        ret->result = TARGET_FAILED;
    if (result == -EBADMSG)
        ret->blame = BLAME_EVENT;
    return result < 0 ? -EIO : 0;
}

static void log_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    const int type = t->host->type_number(t->host->arg, t->spec->log_type);

    if (type < 0) {
        attempt_fail(ret, "there is no type %s: name it with sluice config set type.%s NUMBER",
                     t->spec->log_type, t->spec->log_type);
        return;
    }
    if (steps_send(t, d, (unsigned)type, false, ret) < 0 ||
        steps_send(t, d, (unsigned)type, true, ret) < 0)
        return;
    /* The log takes or has every revision, unless the one that it has is withdrawn. */
    for (struct delivery_event *e = d->event; e < d->event + d->n; e++) {
        if (!e->delivered && e->refused == NULL)
            e->refused = "the event that this rule has made of it is withdrawn";
    }
}

const struct target_driver log_driver = { sizeof(struct step), log_send, NULL, NULL };
