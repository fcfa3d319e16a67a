/*
 * entries.c - puts into words the entries of the log that an operator's request has left there.
 */
#include "audit/trail/entries.h"

#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>

#include "base/text.h"
#include "proto/entry.pb.h"
#include "store/gaps/gaps.h"
#include "store/rules/rules.h"

static bool decode(const struct log_record *r, const void *payload, const pb_msgdesc_t *fields,
                   void *ret)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);

    return pb_decode_ex(&in, fields, ret, PB_DECODE_NULLTERMINATED);
}

/* Gives those changes of one entry that operators have asked for. */
struct changes {
    struct audit_entry line;
    const struct audit_sink *to;
};

static bool give_change(pb_istream_t *s, const pb_field_t *field, void **arg)
{
    sluice_v1_PositionChange c = sluice_v1_PositionChange_init_zero;
    struct changes *all = *arg;
    struct audit_entry *l = &all->line;

    (void)field;
    if (!pb_decode(s, sluice_v1_PositionChange_fields, &c))
        return false;
    if (c.actor[0] == '\0')
        return true;
    snprintf(l->actor, sizeof l->actor, "%s", c.actor);
    if (c.kind == sluice_v1_PositionChange_Kind_REMOVE)
        snprintf(l->what, sizeof l->what, "subscription delete %s", c.name);
    else if (c.kind == sluice_v1_PositionChange_Kind_HOLD)
        snprintf(l->what, sizeof l->what,
                 "subscription create %s after %" PRIu64 "-%" PRIu64 "-%" PRIu32, c.name, c.epoch,
                 c.index, c.slot);
    else if (c.kind == sluice_v1_PositionChange_Kind_RELEASE)
        snprintf(l->what, sizeof l->what, "subscription release %s", c.name);
    else if (c.kind == sluice_v1_PositionChange_Kind_SKIP)
        snprintf(l->what, sizeof l->what, "subscription skip %s %" PRIu64 "-%" PRIu64 "-%" PRIu32,
                 c.name, c.epoch, c.index, c.slot);
    else
        snprintf(l->what, sizeof l->what,
                 "subscription seek %s --to %" PRIu64 "-%" PRIu64 "-%" PRIu32, c.name, c.epoch,
                 c.index, c.slot);
    all->to->each(all->to->arg, l);
    return true;
}

static int give_positions(const struct log_record *r, const void *payload,
                          const struct audit_sink *to)
{
    struct changes all = { .line = { .index = r->index, .time_ns = r->time_ns }, .to = to };
    sluice_v1_PositionChanges m = { .changes = { .funcs.decode = give_change, .arg = &all } };
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);

    return pb_decode_ex(&in, sluice_v1_PositionChanges_fields, &m, PB_DECODE_NULLTERMINATED)
               ? 0
               : -EBADMSG;
}

/* Gives an operator's change of a rule, or of dead letters. */
static void give_rules(const struct log_record *r, const void *payload, const struct audit_sink *to)
{
    struct audit_entry l = { .index = r->index, .time_ns = r->time_ns };
    struct wire w = wire_init(payload, r->payload_bytes);
    struct rule_part part;
    unsigned letters = 0;

    while (rule_entry_next(&w, &part) && (part.kind != PART_HEAD || part.head.token == 0)) {
        letters +=
            part.kind == PART_LETTERS ? (unsigned)__builtin_popcountll(part.letters.bits) : 0;
        if (part.kind != PART_CHANGE)
            continue;
        snprintf(l.actor, sizeof l.actor, "%s", part.change.actor);
        snprintf(l.what, sizeof l.what, "%s %s%s%s",
                 part.change.kind >= sluice_v1_RuleChange_Kind_SCHEMA_SET   ? "schema"
                 : part.change.kind >= sluice_v1_RuleChange_Kind_FORMAT_SET ? "format"
                 : part.change.kind >= sluice_v1_RuleChange_Kind_REDRIVE    ? "deadletter"
                                                                            : "rule",
                 rule_change_name(part.change.kind), part.change.name[0] != '\0' ? " " : "",
                 part.change.name);
    }
    if (letters > 0)
        snprintf(l.what + strlen(l.what), sizeof l.what - strlen(l.what), ": %u letters", letters);
    if (l.what[0] != '\0')
        to->each(to->arg, &l);
}

/* Gives a new beginning of the log; a leader that only confirms the time is not an operator. */
static int give_begins(const struct log_record *r, const void *payload, const struct audit_sink *to)
{
    struct audit_entry l = { .index = r->index, .time_ns = r->time_ns };
    sluice_v1_Begins b;

    if (!decode(r, payload, sluice_v1_Begins_fields, &b))
        return -EBADMSG;
    if (b.index == 0)
        return 0;
    snprintf(l.actor, sizeof l.actor, "%s", b.actor[0] != '\0' ? b.actor : "retention");
    snprintf(l.what, sizeof l.what, "the log begins at index %" PRIu64 ": %s", b.index, b.reason);
    to->each(to->arg, &l);
    return 0;
}

/* Gives the gaps that were opened or accepted. A producer's name is written as a JSON string. */
static void give_gaps(const struct log_record *r, const void *payload, const struct audit_sink *to)
{
    struct audit_entry l = { .index = r->index, .time_ns = r->time_ns };
    const struct block_range *range = NULL;
    enum gaps_kind kind = GAPS_RECEIVED;
    const uint32_t n = gaps_ranges_of(r, payload, &kind, &range);
    char name[6 * sizeof range->producer + 2];

    for (uint32_t i = 0; i < n && kind != GAPS_RECEIVED; i++, range++) {
        const char *verb = range->flags & RANGE_DISMISS ? "dismiss" : "accept";

        if (!gaps_range_is_good(range))
            continue;
        name[text_json_put(name, range->producer, strlen(range->producer))] = '\0';
        snprintf(l.actor, sizeof l.actor, "%s",
                 kind == GAPS_OPEN ? "gaps" : ((const struct gaps_head *)payload)->actor);
        if (kind == GAPS_FORGET)
            snprintf(l.what, sizeof l.what, "gaps forget %s", name);
        else if (kind == GAPS_EXPIRE)
            snprintf(l.what, sizeof l.what, "the gaps among removed events are dropped");
        else if (kind == GAPS_OPEN && (range->flags & RANGE_STREAM))
            snprintf(l.what, sizeof l.what, "the %s %" PRIu64 " to %" PRIu64 " of %s are missing",
                     range->flags & RANGE_TIME ? "milliseconds" : "numbers", range->first,
                     range->last, name);
        else if (kind == GAPS_OPEN && range->first == range->last)
            snprintf(l.what, sizeof l.what,
                     "the batch %" PRIu64 " of %s, run %" PRIu32 ", is missing", range->first, name,
                     range->run);
        else if (kind == GAPS_OPEN)
            snprintf(l.what, sizeof l.what,
                     "the batches %" PRIu64 " to %" PRIu64 " of %s, run %" PRIu32 ", are missing",
                     range->first, range->last, name, range->run);
        else if (range->first == range->last)
            snprintf(l.what, sizeof l.what, "gaps %s %s %" PRIu64, verb, name, range->first);
        else
            snprintf(l.what, sizeof l.what, "gaps %s %s", verb,
                     range->producer[0] != '\0' ? name : "--all");
        if (kind == GAPS_ACCEPT && range->run != 0)
            snprintf(l.what + strlen(l.what), 32, " --run %" PRIu32, range->run);
        to->each(to->arg, &l);
    }
}

int audit_entries(const struct log_record *r, const void *payload, const struct audit_sink *to)
{
    struct audit_entry l = { .index = r->index };
    sluice_v1_Audit a;
    sluice_v1_Setting s;

    if (r->type == LOG_AUDIT) {
        if (!decode(r, payload, sluice_v1_Audit_fields, &a))
            return -EBADMSG;
        l.time_ns = a.time_ns;
        l.error = a.error;
        l.result = a.result;
        snprintf(l.actor, sizeof l.actor, "%s", a.actor);
        snprintf(l.what, sizeof l.what, "%s", a.command);
    } else if (r->type == LOG_SETTING) {
        if (!decode(r, payload, sluice_v1_Setting_fields, &s))
            return -EBADMSG;
        l.time_ns = s.time_ns;
        if (s.by[0] != '\0')
            snprintf(l.actor, sizeof l.actor, "%s", s.by);
        else
            snprintf(l.actor, sizeof l.actor, "user %" PRIu32, s.uid);
        snprintf(l.what, sizeof l.what, "config set %s %s", s.key,
                 s.value[0] != '\0' ? s.value : "(the default)");
    } else if (r->type == LOG_POSITIONS) {
        return give_positions(r, payload, to);
    } else if (r->type == LOG_RULES) {
        give_rules(r, payload, to);
        return 0;
    } else if (r->type == LOG_GAPS) {
        give_gaps(r, payload, to);
        return 0;
    } else {
        return r->type == LOG_BEGINS ? give_begins(r, payload, to) : 0;
    }
    to->each(to->arg, &l);
    return 0;
}
