/*
 * rule_recent.c - finds the latest deliveries or executions of one rule, by the links between the
 * entries that have steps.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "daemon/answer/rule/asked.h"

#define RECENT_MAX  500u
#define ENTRIES_MAX 20000u /* other rules may have written any number since */

struct recent {
    const sluice_v1_RuleState *rule;
    uint32_t n, limit;
    uint64_t place[RECENT_MAX]; /* of the events that are listed */
    sluice_v1_RuleStep *step;   /* the rule's in one entry, copied: events are read in between */
    size_t steps, room;
};

static int read_entry(struct asked *a, struct recent *r, uint64_t *index)
{
    struct log_record record;
    struct rule_part part;
    const void *payload;
    uint64_t next = 0;
    struct wire w;
    const int e = asked_record(a, *index, &record, &payload);

    if (e < 0)
        return e;
    r->steps = 0;
    w = wire_init(payload, record.type == LOG_RULES ? record.payload_bytes : 0);
    while (rule_entry_next(&w, &part)) {
        if (part.kind == PART_LINK && part.link.previous < *index)
            next = part.link.previous;
        if (part.kind != PART_STEP || part.step.rule != r->rule->id ||
            (part.step.role != ROLE_TARGET && part.step.outcome != sluice_v1_RuleStep_Outcome_DEAD))
            continue;
        if (!ALLOC_GROW(r->step, r->room, r->steps + 1))
            return asked_refuse(a, -ENOMEM, "no memory");
        r->step[r->steps++] = part.step;
    }
    *index = next;
    return 0;
}

/* Is a later step of the event listed? An execution that was under way may also have ended without
 * a record. */
static bool is_outdated(const struct recent *r, const sluice_v1_RuleStep *s, uint64_t place)
{
    for (uint32_t i = 0; i < r->n; i++) {
        if (r->place[i] == place)
            return true;
    }
    return s->outcome == sluice_v1_RuleStep_Outcome_RUNNING && !s->redriven &&
           (place < r->rule->place || rule_has_finished(r->rule, place));
}

static int put_step(struct asked *a, struct recent *r, const sluice_v1_RuleStep *s)
{
    sluice_v1_RuleEventStep out = { .has_step = true, .step = *s };

    out.step.places_count = 0;
    for (pb_size_t i = s->places_count; i-- > 0 && r->n < r->limit;) {
        const int e = is_outdated(r, s, s->places[i]) ? -ENOENT : asked_event(a, s->places[i]);

        if (e == -ENOENT)
            continue;
        if (e < 0)
            return e;
        asked_event_id(a, out.event);
        r->place[r->n++] = s->places[i];
        if (!asked_put(a, sluice_v1_RuleResponse_steps_tag, sluice_v1_RuleEventStep_fields, &out))
            r->limit = r->n;
    }
    return 0;
}

int rule_recent(struct asked *a)
{
    const uint32_t limit = a->request->limit;
    struct recent r = { .limit = limit != 0 && limit < RECENT_MAX ? limit : RECENT_MAX };
    const uint64_t first = cluster_first_index(a->p->cluster);
    uint64_t index = a->rules.table.link_index;
    int e = asked_rule(a, &r.rule);

    for (uint32_t n = 0; e == 0 && index > r.rule->id && index >= first && r.n < r.limit; n++) {
        if (n == ENTRIES_MAX || clock_monotonic_ns() >= a->until_ns) {
            snprintf(a->answer.note, sizeof a->answer.note, "older ones were not searched for");
            break;
        }
        e = read_entry(a, &r, &index);
        while (e == 0 && r.steps > 0)
            e = put_step(a, &r, &r.step[--r.steps]);
    }
    free(r.step);
    return e;
}
