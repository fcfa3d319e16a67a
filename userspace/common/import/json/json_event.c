/*
 * json_event.c - see json_event.h.
 *
 * Two forms are read: protobuf's own mapping, and that of events.md, whose members all stand
 * in the event itself. One member that only the second form has, such as `price` or `ingestionId`
 * outside of a detail, decides. The first form refuses such a member, so no line is right in both.
 */
#include "import/json/json_event.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/json/json_tree.h"
#include "base/protobuf/event_details.h"
#include "base/text.h"
#include "base/utf8.h"
#include "import/event_form_private.h"
#include "import/json/json_extra.h"

static bool is(const struct json_node *n, enum value_kind kind)
{
    return n != NULL && n->value.kind == kind;
}

/* NULL: there is none. */
static const struct json_node *member_find(const struct json_tree *t,
                                           const struct json_node *object, const char *name)
{
    JSON_EACH (member, t, object) {
        if (strcmp(member->name, name) == 0)
            return member;
    }
    return NULL;
}

static int wrong_kind(struct form *f, const char *name, const char *wanted)
{
    return form_fail_value(f, name, "is not %s", wanted);
}

/* A whole number where a text belongs is the text of its digits: many have such ids and symbols. */
static int digits_take(struct form *f, const struct form_field *field, void *message,
                       const char *text, size_t bytes)
{
    char id[8 + 20] = "text:";
    uint64_t value;

    if (text_uint64(text, bytes, &value) < 0 || bytes > 20 ||
        (field->kind == FORM_BYTES && strcmp(field->name, "id") != 0))
        return wrong_kind(f, field->name, "a string");
    if (field->kind == FORM_STRING)
        return form_set(f, field, message, text, bytes);
    memcpy(id + 5, text, bytes);
    return form_set(f, field, message, id, 5 + bytes);
}

static int field_take(struct form *f, const struct form_field *field, void *message,
                      const struct json_node *value)
{
    bool text_wanted = field->kind == FORM_STRING || field->kind == FORM_BYTES;

    if (field->kind == FORM_BOOL) {
        if (!is(value, VALUE_TRUE) && !is(value, VALUE_FALSE))
            return wrong_kind(f, field->name, "true or false");
        return form_set(f, field, message, is(value, VALUE_TRUE) ? "1" : "0", 1);
    }
    if (!is(value, VALUE_TEXT) && !is(value, VALUE_NUMBER))
        return wrong_kind(f, field->name, text_wanted ? "a string" : "a number or a string");
    if (is(value, VALUE_NUMBER) && text_wanted)
        return digits_take(f, field, message, value->value.text, value->value.bytes);
    return form_set(f, field, message, value->value.text, value->value.bytes);
}

static int fields_take(struct form *f, const struct json_tree *t, const struct form_message *m,
                       void *message, const struct json_node *object);

/* The tree has no name twice, but a field has two: priceScale and price_scale. */
static int once_check(struct form *f, const struct form_message *m, const struct form_field *field,
                      uint32_t *seen)
{
    uint32_t bit;

    assert(m->fields <= 32);
    if (m == &form_bar && strcmp(field->name, "length") == 0) /* it is not in the table */
        return 0;
    bit = UINT32_C(1) << (field - m->field);
    if (*seen & bit)
        return form_fail_value(f, field->name, "is there twice, under two names");
    *seen |= bit;
    return 0;
}

static int levels_take(struct form *f, const struct json_tree *t, const char *name,
                       const struct json_node *list)
{
    pb_size_t side =
        strcmp(name, "bids") == 0 ? sluice_v1_OrderBook_bids_tag : sluice_v1_OrderBook_asks_tag;

    if (!is(list, VALUE_LIST))
        return wrong_kind(f, name, "a list of levels");
    JSON_EACH (entry, t, list) {
        sluice_v1_Level *level = form_level_add(f, side);

        if (!level)
            return -EINVAL;
        if (fields_take(f, t, &form_level, level, entry) < 0)
            return -EINVAL;
    }
    return 0;
}

/* Depth is bounded by the messages: only an order book has messages in it, and levels have none. */
static int fields_take(struct form *f, const struct json_tree *t, const struct form_message *m,
                       void *message, const struct json_node *object)
{
    uint32_t seen = 0;

    if (!is(object, VALUE_OBJECT))
        return wrong_kind(f, m->name, "an object");
    JSON_EACH (value, t, object) {
        const char *name = value->name;
        const struct form_field *field = form_find(m, name);
        int rc;

        if (!field)
            return form_fail_as(f, FORM_FAULT_UNKNOWN, name, "%s has no field \"%.40s\"", m->name,
                                name);
        if (is(value, VALUE_NULL))
            continue;
        if (once_check(f, m, field, &seen) < 0)
            return -EINVAL;
        if (field->kind == FORM_MESSAGE)
            rc = levels_take(f, t, field->name, value);
        else
            rc = field_take(f, field, message, value);
        if (rc < 0)
            return rc;
    }
    return 0;
}

static int attributes_take(struct form *f, const struct json_tree *t,
                           const struct json_node *object)
{
    if (!is(object, VALUE_OBJECT))
        return wrong_kind(f, "attributes", "an object");
    JSON_EACH (a, t, object) {
        if (is(a, VALUE_NULL))
            continue;
        if (!is(a, VALUE_TEXT) || strlen(a->value.text) != a->value.bytes)
            return form_fail_value(f, "attributes", "\"%.40s\" is not a string", a->name);
        if (form_attribute_add(f, a->name, a->value.text) < 0)
            return -EINVAL;
    }
    return 0;
}

/* --- the form of docs/reference/events.md ----------------------------------------------------- */

const char *json_event_added(unsigned i)
{
    static const char *const added[] = { "ingestionId", "receiveTime", "latencyMs", "recordTime",
                                         "session",     "node",        "region",    "idAssigned",
                                         "risk",        "rawBase64" };

    return i < sizeof(added) / sizeof(added[0]) ? added[i] : NULL;
}

static bool is_added(const char *name)
{
    const char *added;

    for (unsigned i = 0; (added = json_event_added(i)) != NULL; i++)
        if (*added == *name && strcmp(added, name) == 0)
            return true;
    return false;
}

#define TIME_OF(ID, name, json, KIND, if_time, ...) if_time({ json, json "Ns", name "_ns" }, )

/* The field that this member is in a detail. Numbers are values here, so there are no scales, and
 * times are texts, so their names have no Ns. */
static const struct form_field *flat_find(const struct form_message *detail, const char *name)
{
    static const struct {
        const char *flat, *nested, *field;
    } times[] = { EVENT_DETAILS(TIME_OF) };
    const struct form_field *field;

    if (detail == NULL)
        return NULL;
    for (size_t i = 0; i < sizeof times / sizeof *times; i++) {
        if (*name == *times[i].nested && strcmp(name, times[i].nested) == 0)
            return NULL;
        if (strcmp(name, times[i].flat) == 0)
            return form_find(detail, times[i].field);
    }
    field = form_find(detail, strcmp(name, "bodyBase64") == 0 ? "body" : name);
    return field != NULL && form_is_scale(field) ? NULL : field;
}

/* Is the member a decoded message, which has the name of its event's type? */
static bool is_message(const struct json_node *type, const struct json_node *value)
{
    return is(value, VALUE_OBJECT) && is(type, VALUE_TEXT) &&
           strcmp(value->name, type->value.text) == 0 && strcmp(value->name, "attributes") != 0 &&
           !json_extra_is_flat(value->name);
}

static bool is_flat(const struct json_tree *t, const struct json_node *object)
{
    const struct json_node *type = member_find(t, object, "type");
    bool flat = false;

    JSON_EACH (value, t, object) {
        const char *name = value->name;

        if (form_detail_tag(name) || strcmp(name, "enrichment") == 0)
            return false;
        flat = flat || is_added(name) || is_message(type, value);
        for (pb_size_t tag = sluice_v1_Event_trade_tag; tag <= sluice_v1_Event_bar_tag; tag++)
            flat = flat || flat_find(form_detail(tag), name);
    }
    /* Both forms have `extra`, and only protobuf's mapping needs this name for the time. */
    return flat || (member_find(t, object, "extra") && !member_find(t, object, "timestampNs") &&
                    !member_find(t, object, "timestamp_ns"));
}

static int body_take(struct form *f, const struct json_node *value)
{
    if (!is(value, VALUE_TEXT))
        return wrong_kind(f, "body", "a string");
    return form_body_set(f, value->value.text, value->value.bytes);
}

static int flat_member_take(struct form *f, const struct json_tree *t,
                            const struct json_node *value, uint32_t *seen)
{
    const char *name = value->name;
    pb_size_t tag = form_detail_of_type((unsigned)f->event.type);
    const struct form_message *m = form_detail(tag);
    const struct form_field *field = flat_find(m, name);
    void *detail;

    if (!field)
        return form_fail_as(
            f, FORM_FAULT_UNKNOWN, name,
            "%s has no member \"%.40s\" (\"attributes\" may hold texts of any name)",
            m ? m->name : "an event without a type", name);
    detail = form_detail_begin(f, tag);
    if (!detail || once_check(f, m, field, seen) < 0)
        return -EINVAL;
    if (field->kind == FORM_MESSAGE)
        return levels_take(f, t, field->name, value);
    if (strcmp(name, "body") == 0)
        return body_take(f, value);
    return field_take(f, field, detail, value);
}

/* An id is text here, or hex:... . */
static int flat_id_take(struct form *f, const struct form_field *field,
                        const struct json_node *value)
{
    bool text_ids = f->text_ids;
    int rc;

    f->text_ids = true;
    rc = field_take(f, field, &f->event, value);
    f->text_ids = text_ids;
    return rc;
}

/* An export has a body's decoded message beside it, under the type's name. */
static int message_take(struct form *f, const struct json_tree *t, const struct json_node *object,
                        const char *name)
{
    if (member_find(t, object, "body") != NULL || member_find(t, object, "bodyBase64") != NULL)
        return 0;
    return form_fail_as(f, FORM_FAULT_UNKNOWN, name,
                        "\"%.40s\" cannot be encoded: give the protobuf message in \"bodyBase64\"",
                        name);
}

static bool lacks_size(const struct form *f)
{
    const sluice_v1_Trade *trade = &f->event.detail.trade;

    if (!f->needs_size || f->printed || f->event.which_detail != sluice_v1_Event_trade_tag ||
        trade->cancels[0] != '\0')
        return false;
    for (unsigned i = 0; i < f->decimals; i++) {
        if (f->decimal[i].at == &trade->size)
            return false;
    }
    return true;
}

static int flat_take(struct form *f, const struct json_tree *t, const struct json_node *object)
{
    const struct form_field *type = form_find(&form_event, "type");
    const struct json_node *named = member_find(t, object, "type");
    uint32_t seen = 0, seen_in_detail = 0;
    int rc = 0;

    f->printed = is(member_find(t, object, "ingestionId"), VALUE_TEXT);
    if (named && !is(named, VALUE_NULL)) /* first, as it says which members there are */
        rc = field_take(f, type, &f->event, named);
    JSON_EACH (value, t, object) {
        const char *name = value->name;
        const struct form_field *field = form_find(&form_event, name);

        if (rc < 0)
            return rc;
        if (is(value, VALUE_NULL) || is_added(name) || field == type ||
            (!field && json_extra_is_flat(name)))
            continue;
        if (field && once_check(f, &form_event, field, &seen) < 0)
            return -EINVAL;
        if (field && strcmp(name, "id") == 0)
            rc = flat_id_take(f, field, value);
        else if (field)
            rc = field_take(f, field, &f->event, value);
        else if (strcmp(name, "attributes") == 0)
            rc = attributes_take(f, t, value);
        else if (f->event.type > sluice_v1_EventType_OTHER && is_message(named, value))
            rc = message_take(f, t, object, name);
        else if (f->event.type <= sluice_v1_EventType_OTHER || strcmp(name, "schemaError") != 0)
            rc = flat_member_take(f, t, value, &seen_in_detail);
    }
    if (rc < 0 || form_finish(f) < 0)
        return -EINVAL;
    return lacks_size(f) ? form_fail_as(f, FORM_FAULT_MISSING, "size",
                                        "has no size: write \"size\": 0 if it is not known")
                         : 0;
}

/* --- an event -------------------------------------------------------------------------------- */

static int event_take(struct form *f, const struct json_tree *t, struct json_slice text)
{
    const struct json_node *object = &t->node[1], *extra;
    uint32_t seen = 0;

    if (!is(object, VALUE_OBJECT))
        return form_fail(f, "not a JSON object");
    if (is_flat(t, object))
        return json_extra_take_flat(f, t, text) < 0 ? -EINVAL : flat_take(f, t, object);
    extra = member_find(t, object, "extra");
    if (extra && !is(extra, VALUE_NULL) && json_extra_take_message(f, t, extra) < 0)
        return -EINVAL;
    f->printed = is(member_find(t, object, "enrichment"), VALUE_OBJECT);
    JSON_EACH (value, t, object) {
        const char *name = value->name;
        const struct form_field *field = form_find(&form_event, name);
        pb_size_t tag = form_detail_tag(name);
        int rc = 0;

        if (is(value, VALUE_NULL) || strcmp(name, "enrichment") == 0 || value == extra)
            continue;
        if (f->extra.is_whole && is(value, VALUE_TEXT) && strcmp(name, "type") == 0 &&
            strcmp(value->value.text, "OTHER") == 0) {
            f->event.type = sluice_v1_EventType_OTHER;
            continue;
        }
        if (field) {
            rc = once_check(f, &form_event, field, &seen);
            if (rc == 0)
                rc = field_take(f, field, &f->event, value);
        } else if (tag) {
            void *detail = form_detail_begin(f, tag);

            rc = detail ? fields_take(f, t, form_detail(tag), detail, value) : -EINVAL;
        } else if (strcmp(name, "attributes") == 0) {
            rc = attributes_take(f, t, value);
        } else {
            rc = form_fail_as(f, FORM_FAULT_UNKNOWN, name,
                              "an event has no field \"%.40s\" (\"attributes\" may hold texts of "
                              "any name)",
                              name);
        }
        if (rc < 0)
            return rc;
    }
    return form_finish(f);
}

/* The byte that is not UTF-8, or NULL. */
static const char *not_utf8(const char *text, size_t bytes)
{
    size_t n;

    for (; bytes > 0; text += n, bytes -= n) {
        n = utf8_bytes(text, bytes);
        if (n == 0)
            return text;
    }
    return NULL;
}

/* Names are compared as C strings, which a NUL would cut short. `extra` is only copied. */
static int names_check(struct form *f, const struct json_tree *t, const struct json_node *parent)
{
    JSON_EACH (n, t, parent) {
        if (n->name != NULL && strlen(n->name) != n->name_bytes)
            return form_fail(f, "a name has the character NUL in it");
        if (n->first == 0 ||
            (parent == &t->node[1] && n->name != NULL && json_extra_is_flat(n->name)))
            continue;
        if (names_check(f, t, n) < 0)
            return -EINVAL;
    }
    return 0;
}

static int not_json(struct form *f, const char *text, size_t bytes, const struct text_fault *fault)
{
    const char *wrong = not_utf8(text, bytes);

    if (wrong)
        return form_fail(f,
                         "is not UTF-8 (byte 0x%02x). If it is Windows-1252, "
                         "`iconv -f WINDOWS-1252 -t UTF-8` converts it",
                         (unsigned char)*wrong);
    if (fault->line > 1)
        return form_fail(f, "not JSON: %s (line %u of the event, character %u)", fault->sentence,
                         fault->line, fault->column);
    return form_fail(f, "not JSON: %s (character %u of the event)", fault->sentence, fault->column);
}

int json_event_read(struct form *f, const char *text, size_t bytes)
{
    struct text_fault fault;
    struct json_tree tree;
    int rc = json_tree_read_loose(&tree, text, bytes, &fault);

    form_reset(f);
    if (rc == -ENOMEM)
        rc = form_fail(f, "there is no memory to read it");
    else if (rc < 0)
        rc = not_json(f, text, bytes, &fault);
    else if ((rc = names_check(f, &tree, &tree.node[1])) == 0)
        rc = event_take(f, &tree, (struct json_slice){ text, text + bytes });
    json_tree_fini(&tree);
    return rc;
}

int json_event_attributes(struct form *f, const char *text, size_t bytes)
{
    struct text_fault fault;
    struct json_tree tree;
    int rc = json_tree_read(&tree, text, bytes, &fault);

    if (rc == -ENOMEM)
        rc = form_fail(f, "there is no memory to read it");
    else if (rc < 0)
        rc = form_fail(f, "is not a JSON object: %s", fault.sentence);
    else if ((rc = names_check(f, &tree, &tree.node[1])) == 0)
        rc = attributes_take(f, &tree, &tree.node[1]);
    json_tree_fini(&tree);
    return rc;
}
