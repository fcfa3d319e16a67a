/*
 * event_encode.c - writes the event of a form as protobuf.
 *
 * nanopb takes a microsecond for a trade, so trades, quotes and bars are written here by the form's
 * tables, in which field n + 1 is entry n. The bytes are those of json/quick_json_put.c.
 */
#include <errno.h>
#include <string.h>

#include <pb_encode.h>

#include "base/protobuf/wire.h"
#include "import/event_form_private.h"

#define PLAIN_BYTES_MAX 8192u /* of such an event with all its attributes */

static_assert(PLAIN_BYTES_MAX > 2 * (sizeof(sluice_v1_Trade) + offsetof(sluice_v1_Event, detail)) +
                                    sizeof((sluice_v1_Event *)0)->attributes + 512,
              "with room for tags and lengths");

static inline uint8_t *text_put(uint8_t *to, unsigned field, const char *text)
{
    return *text != '\0' ? form_bytes_put(to, field, text, strlen(text)) : to;
}

/* Writes the tag and the length of a message whose contents were written from to + 2 up to end. */
static uint8_t *message_end(uint8_t *to, unsigned field, uint8_t *end)
{
    const size_t bytes = (size_t)(end - to) - 2;

    if (bytes >= 0x80)
        memmove(to + 3, to + 2, bytes);
    *to = (uint8_t)(field << 3 | WIRE_LENGTH);
    return wire_put_varint(to + 1, bytes) + bytes;
}

FORM_INLINE uint8_t *fields_put(uint8_t *to, const char *detail, const struct form_field *field,
                                size_t fields)
{
#pragma GCC unroll 16
    for (unsigned i = 0; i < fields; i++) {
        const char *at = detail + field[i].offset;
        const uint64_t *wide = (const void *)at;

        if (field[i].kind == FORM_STRING)
            to = text_put(to, i + 1, at);
        else if (field[i].kind == FORM_SINT64)
            to = wire_put_number(to, i + 1, *wide << 1 ^ (0 - (*wide >> 63)));
        else if (field[i].kind == FORM_FIXED64)
            to = wire_put_fixed64(to, i + 1, *wide);
        else
            to = wire_put_number(to, i + 1, form_integer(&field[i], at));
    }
    return to;
}

static uint8_t *detail_put(uint8_t *to, const sluice_v1_Event *e)
{
    const char *detail = (const char *)&e->detail;

    if (e->which_detail == sluice_v1_Event_trade_tag)
        return fields_put(to, detail, FORM_FIELDS_OF(form_trade_fields));
    if (e->which_detail == sluice_v1_Event_quote_tag)
        return fields_put(to, detail, FORM_FIELDS_OF(form_quote_fields));
    return fields_put(to, detail, form_bar.field, form_bar.fields);
}

static uint8_t *plain_put(uint8_t *to, const sluice_v1_Event *e)
{
    to = wire_put_number(to, sluice_v1_Event_type_tag, e->type);
    to = text_put(to, sluice_v1_Event_source_tag, e->source);
    to = form_bytes_put(to, sluice_v1_Event_id_tag, e->id.bytes, e->id.size);
    to = wire_put_fixed64(to, sluice_v1_Event_timestamp_ns_tag, e->timestamp_ns);
    to = text_put(to, sluice_v1_Event_symbol_tag, e->symbol);
    to = message_end(to, e->which_detail, detail_put(to + 2, e));
    for (pb_size_t i = 0; i < e->attributes_count; i++)
        to = message_end(
            to, sluice_v1_Event_attributes_tag,
            text_put(text_put(to + 2, 1, e->attributes[i].key), 2, e->attributes[i].value));
    return form_bytes_put(to, sluice_v1_Event_traceparent_tag, e->traceparent.bytes,
                          e->traceparent.size);
}

static uint8_t *any_put(uint8_t *to, size_t bytes_max, const sluice_v1_Event *e)
{
    pb_ostream_t out = pb_ostream_from_buffer(to, bytes_max);

    return pb_encode(&out, sluice_v1_Event_fields, e) ? to + out.bytes_written : NULL;
}

ssize_t form_encode(const struct form *f, uint8_t *ret, size_t bytes_max)
{
    const pb_size_t tag = f->event.which_detail;
    uint8_t *end;

    if (bytes_max >= PLAIN_BYTES_MAX && !f->event.has_enrichment &&
        (tag == sluice_v1_Event_trade_tag || tag == sluice_v1_Event_quote_tag ||
         tag == sluice_v1_Event_bar_tag))
        end = plain_put(ret, &f->event);
    else
        end = any_put(ret, bytes_max, &f->event);
    end = end != NULL ? event_extra_put(end, ret + bytes_max, &f->extra) : NULL;
    return end != NULL ? end - ret : -EMSGSIZE;
}
