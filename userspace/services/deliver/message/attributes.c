/*
 * attributes.c - see attributes.h.
 */
#include "deliver/message/attributes.h"

#include <stdio.h>
#include <string.h>

#include "proto/event.pb.h"

#define VALUE_BYTES_MAX (sizeof((sluice_v1_Event_AttributesEntry *)0)->value - 1)
#define FRAMING_BYTES   8u /* three tags with their lengths */

static_assert(sizeof((sluice_v1_Event *)0)->attributes ==
                  ATTRIBUTES_MAX * sizeof(sluice_v1_Event_AttributesEntry),
              "as event.options says");

static void add(struct attributes *a, struct value name, const char *value, size_t bytes)
{
    if (a->n == ATTRIBUTES_MAX)
        return;
    for (unsigned i = 0; i < a->n; i++)
        if (a->name[i].bytes == name.bytes && memcmp(a->name[i].text, name.text, name.bytes) == 0)
            return;
    a->name[a->n++] = name;
    if (bytes > VALUE_BYTES_MAX) {
        bytes = VALUE_BYTES_MAX;
        while (bytes > 0 && (value[bytes] & 0xc0) == 0x80)
            bytes--;
    }
    buffer_put_field(a->out, sluice_v1_Event_attributes_tag, NULL,
                     2 + wire_varint_bytes(name.bytes) + name.bytes + wire_varint_bytes(bytes) +
                         bytes);
    buffer_put_field(a->out, sluice_v1_Event_AttributesEntry_key_tag, name.text, name.bytes);
    buffer_put_field(a->out, sluice_v1_Event_AttributesEntry_value_tag, value, bytes);
}

void attributes_add(struct attributes *a, const char *name, const char *value, size_t bytes)
{
    add(a, (struct value){ VALUE_TEXT, (uint32_t)strlen(name), name }, value, bytes);
}

void attributes_add_failure(struct attributes *a, const char *error, unsigned attempts)
{
    char digits[16];

    snprintf(digits, sizeof digits, "%u", attempts);
    attributes_add(a, "error", error, strlen(error));
    attributes_add(a, "attempts", digits, strlen(digits));
}

static void walk_init(struct event_walk *w, struct event_view *view)
{
    event_walk_init(w, view, (unsigned)event_member_find("attributes", strlen("attributes")));
}

void attributes_copy(struct attributes *a, struct event_view *view)
{
    struct event_walk w;

    for (walk_init(&w, view); event_walk_next(&w, view);) {
        struct value name, value = event_attribute(&w, &name);

        if (a->out->bytes + name.bytes + value.bytes + FRAMING_BYTES <= a->end_max)
            add(a, name, value.text, value.bytes);
    }
}

struct value attributes_find(struct event_view *view, const char *name)
{
    struct event_walk w;

    for (walk_init(&w, view); event_walk_next(&w, view);) {
        struct value is, value = event_attribute(&w, &is);

        if (is.bytes == strlen(name) && memcmp(is.text, name, is.bytes) == 0)
            return value;
    }
    return (struct value){ .kind = VALUE_NONE };
}
