/*
 * rule_entry.c - see rule_entry.h.
 */
#include "store/rules/rule_entry.h"

#include <pb_decode.h>
#include <pb_encode.h>

#include "proto/node.pb.h"

static_assert(RULE_ENTRY_BYTES_MAX == sizeof((sluice_v1_NodeRequest *)0)->body.rules.bytes,
              "node.options");
static_assert(sluice_v1_RuleHead_size + sluice_v1_RuleChange_size + 8 <= RULE_ENTRY_BYTES_MAX,
              "every change fits");
static_assert(sluice_v1_RuleHead_size + sluice_v1_RuleHistory_size + sluice_v1_RuleStep_size +
                      sluice_v1_RuleLink_size + 16 <=
                  RULE_ENTRY_BYTES_MAX,
              "every step fits with its history");

static const pb_msgdesc_t *const fields[] = {
    [PART_HEAD] = sluice_v1_RuleHead_fields,         [PART_CHANGE] = sluice_v1_RuleChange_fields,
    [PART_LINK] = sluice_v1_RuleLink_fields,         [PART_STEP] = sluice_v1_RuleStep_fields,
    [PART_PROGRESS] = sluice_v1_RuleProgress_fields, [PART_LETTERS] = sluice_v1_RuleLetters_fields,
    [PART_ALARM] = sluice_v1_RuleAlarm_fields,       [PART_HISTORY] = sluice_v1_RuleHistory_fields,
};

bool rule_entry_next(struct wire *w, struct rule_part *ret)
{
    const uint8_t *data;
    uint32_t tag, bytes;
    unsigned type;

    /* The zeros that pad a payload are no tag. */
    while (wire_tag(w, &tag, &type) && type == WIRE_LENGTH && wire_bytes(w, &data, &bytes)) {
        pb_istream_t in = pb_istream_from_buffer(data, bytes);

        ret->kind = (enum rule_part_kind)tag;
        /* The members of the union all begin where it begins. */
        if (tag <= PART_HISTORY && pb_decode(&in, fields[tag], &ret->head))
            return true;
    }
    w->at = w->end;
    return false;
}

bool rule_entry_add(struct rule_entry *e, enum rule_part_kind kind, const void *message,
                    size_t spare)
{
    const size_t room = sizeof e->data - e->bytes;
    pb_ostream_t out = pb_ostream_from_buffer(e->data + e->bytes, room > spare ? room - spare : 0);

    if (!pb_encode_tag(&out, PB_WT_STRING, kind) ||
        !pb_encode_submessage(&out, fields[kind], message))
        return false;
    e->bytes += out.bytes_written;
    return true;
}

void rule_entry_begin(struct rule_entry *e, const sluice_v1_RuleHead *head)
{
    bool ok;

    e->bytes = 0;
    ok = rule_entry_add(e, PART_HEAD, head, 0);
    assert(ok);
}
