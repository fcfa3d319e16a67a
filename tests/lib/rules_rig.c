/*
 * rules_rig.c - see rules_rig.h.
 */
#include "tests/lib/rules_rig.h"

#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <pb_encode.h>
#include <stdio.h>
#include <string.h>

#define STEPS_MAX 500u /* of one letter each, in an entry */

struct rules_rig rules_rig;

int rules_rig_setup(void **state)
{
    (void)state;
    cluster_rules_clear(&rules_rig.t);
    rules_rig.index = 100;
    rules_rig.time_ns = 20000 * RULES_DAY_NS;
    return 0;
}

void rules_rig_add(enum rule_part_kind kind, const void *message)
{
    assert_true(rule_entry_add(&rules_rig.entry, kind, message, 0));
}

void rules_rig_change(const sluice_v1_RuleChange *c)
{
    const sluice_v1_RuleHead head = { .epoch = RULES_RIG_EPOCH,
                                      .previous = rules_rig.t.table.change_index };

    rule_entry_begin(&rules_rig.entry, &head);
    rules_rig_add(PART_CHANGE, c);
}

void rules_rig_progress(void)
{
    const sluice_v1_RuleHead head = { .epoch = RULES_RIG_EPOCH,
                                      .previous = rules_rig.t.table.progress_index,
                                      .token = rules_rig.index };

    rule_entry_begin(&rules_rig.entry, &head);
}

uint64_t rules_rig_apply(const struct rule_entry *e)
{
    const struct log_record r = { .index = ++rules_rig.index,
                                  .term = (uint64_t)RULES_RIG_EPOCH << CLUSTER_EPOCH_SHIFT | 7,
                                  .time_ns = rules_rig.time_ns,
                                  .type = LOG_RULES,
                                  .payload_bytes = (uint32_t)e->bytes };

    if (rules_rig.commit != NULL)
        rules_rig.index = rules_rig.commit(e);
    else
        rules_apply(&rules_rig.t, &r, e->data);
    return rules_rig.index;
}

uint64_t rules_rig_set(const char *name, const char *definition)
{
    sluice_v1_RuleChange c = { .kind = sluice_v1_RuleChange_Kind_SET };

    snprintf(c.name, sizeof c.name, "%s", name);
    snprintf(c.definition, sizeof c.definition, "%s", definition);
    rules_rig_change(&c);
    return rules_rig_apply(&rules_rig.entry);
}

sluice_v1_RuleStep rules_rig_dead(uint64_t rule, uint64_t number, uint64_t index, unsigned n)
{
    sluice_v1_RuleStep s = { .rule = rule,
                             .outcome = sluice_v1_RuleStep_Outcome_DEAD,
                             .number = number };

    assert_true(n <= sizeof s.places / sizeof *s.places);
    for (; s.places_count < n; s.places_count++)
        s.places[s.places_count] = place_make(index, s.places_count);
    return s;
}

void rules_rig_fill_rows(uint64_t rule, uint32_t rows)
{
    uint64_t number = rules_find_id(&rules_rig.t, rule)->letter_next + RULES_ROW_LETTERS - 1;

    number -= number % RULES_ROW_LETTERS;
    while (rows > 0) {
        rules_rig_progress();
        for (unsigned i = 0; i < STEPS_MAX && rows > 0; i++, rows--, number += RULES_ROW_LETTERS) {
            const sluice_v1_RuleStep s = rules_rig_dead(rule, number, rules_rig.index, 1);

            rules_rig_add(PART_STEP, &s);
        }
        rules_rig_apply(&rules_rig.entry);
    }
}

static void assert_same_message(const pb_msgdesc_t *fields, const void *a, const void *b)
{
    uint8_t bytes[2][sluice_v1_RuleState_size];
    pb_ostream_t out[2] = { pb_ostream_from_buffer(bytes[0], sizeof bytes[0]),
                            pb_ostream_from_buffer(bytes[1], sizeof bytes[1]) };

    assert_true(pb_encode(&out[0], fields, a) && pb_encode(&out[1], fields, b));
    assert_int_equal(out[0].bytes_written, out[1].bytes_written);
    assert_memory_equal(bytes[0], bytes[1], out[0].bytes_written);
}

void rules_rig_assert_same(const struct cluster_rules *a, const struct cluster_rules *b)
{
    assert_int_equal(a->n, b->n);
    assert_int_equal(a->rows, b->rows);
    assert_int_equal(a->text_bytes, b->text_bytes);
    assert_same_message(sluice_v1_RuleTable_fields, &a->table, &b->table);
    for (uint32_t i = 0; i < a->n; i++)
        assert_same_message(sluice_v1_RuleState_fields, &a->rule[i], &b->rule[i]);
    assert_true(memcmp(a->row, b->row, a->rows * sizeof a->row[0]) == 0);
    assert_true(memcmp(a->text, b->text, a->text_bytes) == 0);
}
