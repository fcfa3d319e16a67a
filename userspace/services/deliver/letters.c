/*
 * letters.c - see letters.h.
 */
#include "deliver/letters.h"

#include <errno.h>
#include <string.h>

static void take_step(struct letters *ret, const sluice_v1_RuleLetterRow *row, uint64_t wanted,
                      uint64_t begins, const sluice_v1_RuleStep *s)
{
    for (pb_size_t i = 0; i < s->places_count; i++) {
        const uint64_t bit = s->number + i - row->first;

        if (bit >= RULES_ROW_LETTERS || !(wanted >> bit & 1) || place_index(s->places[i]) < begins)
            continue;
        ret->found |= 1ull << bit;
        ret->at[bit] =
            (struct letter){ s->places[i], s->begun_ns, s->ended_ns, s->role, s->attempts, "" };
        memcpy(ret->at[bit].error, s->error, sizeof s->error);
    }
}

int letters_read(struct letters *ret, struct committed *log, uint64_t begins,
                 const sluice_v1_RuleLetterRow *row, uint64_t wanted)
{
    uint64_t index = row->entry;

    ret->found = 0;
    while (index > 0 && index >= begins && ret->found != wanted) {
        struct log_record record;
        struct rule_part part;
        const void *payload;
        struct wire w;
        int e = committed_get(log, index, &record, &payload);

        if (e < 0)
            return e == -ENOENT ? 0 : e;
        w = wire_init(payload, record.type == LOG_RULES ? record.payload_bytes : 0);
        index = 0;
        for (bool first = true; rule_entry_next(&w, &part);) {
            if (part.kind != PART_STEP || part.step.rule != row->rule ||
                part.step.outcome != sluice_v1_RuleStep_Outcome_DEAD)
                continue;
            take_step(ret, row, wanted, begins, &part.step);
            if (first && part.step.number > row->first && part.step.previous < record.index)
                index = part.step.previous;
            first = false;
        }
    }
    return 0;
}
