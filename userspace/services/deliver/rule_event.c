/*
 * rule_event.c - see rule_event.h.
 */
#include "deliver/rule_event.h"

#include <errno.h>
#include <inttypes.h>
#include <pb_encode.h>
#include <stdio.h>
#include <string.h>

#include "deliver/alarm.h"
#include "proto/event.pb.h"

static bool put_text(pb_ostream_t *out, uint32_t tag, const char *text)
{
    return pb_encode_tag(out, PB_WT_STRING, tag) &&
           pb_encode_string(out, (const pb_byte_t *)text, strlen(text));
}

/* A message of two texts: an attribute, or a Custom. */
static bool put_pair(pb_ostream_t *out, uint32_t tag, const char *first, const char *second)
{
    pb_ostream_t size = PB_OSTREAM_SIZING;

    return put_text(&size, 1, first) && put_text(&size, 2, second) &&
           pb_encode_tag(out, PB_WT_STRING, tag) && pb_encode_varint(out, size.bytes_written) &&
           put_text(out, 1, first) && put_text(out, 2, second);
}

static void make_alarm(struct rule_event *ret, const struct log_record *record, uint32_t slot,
                       const sluice_v1_RuleAlarm *a, const char *name)
{
    pb_ostream_t out = pb_ostream_from_buffer(ret->made, sizeof ret->made);
    const struct block_header header = { .events = slot + 1, .receive_time_ns = a->time_ns };
    struct block_desc desc = { .timestamp_ns = a->time_ns, .type = ALARM_EVENT_TYPE };
    char id[48], body[256], summary[sizeof((sluice_v1_Event_AttributesEntry *)0)->value];
    bool ok;

    snprintf(id, sizeof id, "%" PRIu64 "-%" PRIu64, a->rule, a->time_ns);
    snprintf(body, sizeof body, "%s: %s: %s", name, alarm_state_name(a->state), a->summary);
    snprintf(summary, sizeof summary, "%.*s", (int)sizeof summary - 1, body);
    ok = pb_encode_tag(&out, PB_WT_VARINT, sluice_v1_Event_type_tag) &&
         pb_encode_varint(&out, ALARM_EVENT_TYPE) &&
         put_text(&out, sluice_v1_Event_source_tag, "sluice.alarm") &&
         put_text(&out, sluice_v1_Event_id_tag, id) &&
         pb_encode_tag(&out, PB_WT_64BIT, sluice_v1_Event_timestamp_ns_tag) &&
         pb_encode_fixed64(&out, &a->time_ns) && put_text(&out, sluice_v1_Event_symbol_tag, name) &&
         put_pair(&out, sluice_v1_Event_custom_tag, "sluice.alarm.v1", body) &&
         put_pair(&out, sluice_v1_Event_attributes_tag, "state", alarm_state_name(a->state)) &&
         put_pair(&out, sluice_v1_Event_attributes_tag, "summary", summary);
    assert(ok);
    desc.bytes = (uint16_t)out.bytes_written;
    event_out_make(&ret->out, record, &header, &desc, slot, ret->made);
    ret->key = (struct key128){ a->rule, 0 };
    ret->symbol_hash = 0;
}

int rule_event_find(struct rule_event *ret, const struct log_record *record, const void *payload,
                    uint32_t slot, const char *name)
{
    struct wire w = wire_init(payload, record->payload_bytes);
    struct rule_part part;
    struct block_view view;

    for (uint32_t alarms = 0; record->type == LOG_RULES && rule_entry_next(&w, &part);) {
        if (part.kind == PART_ALARM && alarms++ == slot) {
            make_alarm(ret, record, slot, &part.alarm, name);
            return 0;
        }
    }
    if (record->type != LOG_EVENTS)
        return -ENOENT;
    if (block_view(&view, payload, record->payload_bytes) < 0)
        return -EBADMSG;
    if (slot >= view.header->events)
        return -ENOENT;
    event_out_init(&ret->out, record, &view, slot);
    ret->key = view.desc[slot].key;
    ret->symbol_hash = view.desc[slot].symbol_hash;
    return 0;
}

const char *alarm_type_name(unsigned type) { return type == ALARM_EVENT_TYPE ? "alarm" : NULL; }

struct key128 rule_event_key(const uint8_t hash_key[HASH_KEY_BYTES], const char *name,
                             unsigned role, struct key128 key, uint64_t time_ns)
{
    const uint64_t what[] = { key.lo, key.hi, time_ns, role };

    return hash_event_key(hash_key, name, strlen(name), what, sizeof what);
}
