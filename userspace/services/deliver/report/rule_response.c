/*
 * rule_response.c - reads a node's answer about rules field by field.
 */
#include <errno.h>
#include <pb_decode.h>

#include "base/protobuf/field_walk.h"
#include "deliver/report/rule_report.h"

#define TAG(name) sluice_v1_RuleResponse_##name##_tag

static bool decode(const struct field *f, const pb_msgdesc_t *fields, void *ret)
{
    pb_istream_t in = pb_istream_from_buffer(f->data, f->bytes);

    return f->wire == PB_WT_STRING && pb_decode(&in, fields, ret);
}

/* *event: the last one of the answer. */
static int take_field(struct rule_answers *a, const struct field *f, struct field *event)
{
    const uint64_t letters = a->answer.letters;
    union {
        sluice_v1_RuleListed rule;
        sluice_v1_RuleChanged change;
        sluice_v1_RuleEventStep step;
        sluice_v1_RuleHistory history;
    } m;

    switch (f->tag) {
    case TAG(answer):
        if (!decode(f, sluice_v1_RuleAnswer_fields, &a->answer))
            return -EBADMSG;
        a->answer.letters += letters;
        return 0;
    case TAG(rules):
        return !decode(f, sluice_v1_RuleListed_fields, &m) ? -EBADMSG
               : a->rule                                   ? a->rule(a->arg, &m.rule)
                                                           : 0;
    case TAG(changes):
        return !decode(f, sluice_v1_RuleChanged_fields, &m) ? -EBADMSG
               : a->change                                  ? a->change(a->arg, &m.change)
                                                            : 0;
    case TAG(events):
        *event = *f;
        return f->wire == PB_WT_STRING ? 0 : -EBADMSG;
    case TAG(histories):
        if (!decode(f, sluice_v1_RuleHistory_fields, &m))
            return -EBADMSG;
        if (a->history != NULL)
            a->history(a->arg, &m.history);
        return 0;
    case TAG(steps):
        if (!decode(f, sluice_v1_RuleEventStep_fields, &m))
            return -EBADMSG;
        a->steps++;
        return a->step
                   ? a->step(a->arg, &m.step, m.step.event[0] ? event->data : NULL, event->bytes)
                   : 0;
    default:
        return 0;
    }
}

int rule_response_read(struct rule_answers *a, const uint8_t *data, size_t bytes)
{
    struct field f, event = { 0 };
    struct field_walk walk;
    int rc = 0, more = 0;

    field_walk_init(&walk, data, bytes);
    while (rc == 0 && (more = field_walk_next(&walk, &f)) > 0)
        rc = take_field(a, &f, &event);
    return more < 0 ? -EBADMSG : rc;
}
