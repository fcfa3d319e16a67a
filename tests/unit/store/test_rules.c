/*
 * test_rules.c - the effect of entries on the replicated state of rules (store/rules/rules.h).
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/snapshot/checkpoint.h"
#include "tests/lib/rules_rig.h"

#define KIND(name) sluice_v1_RuleChange_Kind_##name
#define DAY        RULES_DAY_NS

static struct cluster_rules *const t = &rules_rig.t;

static uint64_t apply(void) { return rules_rig_apply(&rules_rig.entry); }

static void assert_no_effect(const struct rule_entry *e)
{
    static struct cluster_rules before;

    rules_copy(&before, t);
    rules_rig_apply(e);
    rules_rig_assert_same(&before, t);
}

static void begin_change(sluice_v1_RuleChange_Kind kind, const char *name, uint64_t place)
{
    sluice_v1_RuleChange c = { .kind = kind, .place = place };

    snprintf(c.name, sizeof c.name, "%s", name);
    rules_rig_change(&c);
}

static uint64_t change(sluice_v1_RuleChange_Kind kind, const char *name, uint64_t place)
{
    begin_change(kind, name, place);
    return apply();
}

static void begin_move(uint64_t rule, uint64_t placed, uint64_t place)
{
    rules_rig_progress();
    rules_rig_add(PART_PROGRESS, &(sluice_v1_RuleProgress){ rule, placed, place, .has_counts = true,
                                                            .counts.delivered = 5 });
}

static uint64_t move(uint64_t rule, uint64_t placed, uint64_t place)
{
    begin_move(rule, placed, place);
    apply();
    return rules_find_id(t, rule)->place;
}

static uint64_t give_up(uint64_t rule, uint64_t number, uint64_t index, unsigned n)
{
    const sluice_v1_RuleStep s = rules_rig_dead(rule, number, index, n);

    rules_rig_progress();
    rules_rig_add(PART_STEP, &s);
    return apply();
}

static void pass(uint64_t ns)
{
    rules_rig.time_ns += ns;
    rules_rig_progress();
    apply();
}

static void assert_definition(const char *name, const char *text)
{
    const sluice_v1_RuleState *rule = rules_find(t, name);

    assert_non_null(rule);
    assert_ptr_equal(rules_find_id(t, rule->id), rule);
    assert_int_equal(rule->definition_bytes, strlen(text));
    assert_memory_equal(rules_definition(t, rule), text, strlen(text));
}

static void assert_letters(uint64_t rule, uint64_t open, uint64_t redriving)
{
    uint64_t n;

    assert_int_equal(rules_letters(t, rule, &n), open);
    assert_int_equal(n, redriving);
}

/* --- changes ---------------------------------------------------------------------------------- */

static void a_definition_changes_without_harm_to_its_neighbours(void **state)
{
    uint64_t b;

    rules_rig_set("a", "first");
    b = rules_rig_set("b", "second");
    rules_rig_set("c", "third");
    rules_rig_set("b", "a much longer one");
    rules_rig_set("a", "1");
    assert_definition("a", "1");
    assert_definition("b", "a much longer one");
    assert_definition("c", "third");
    assert_int_equal(rules_find(t, "b")->id, b);
    change(KIND(DELETE), "b", 0);
    assert_null(rules_find(t, "b"));
    assert_null(rules_find_id(t, b));
    assert_int_equal(t->text_bytes, 6);
    b = rules_rig_set("b", "new");
    assert_int_equal(rules_find(t, "b")->id, b);
    assert_definition("c", "third");
    assert_definition("b", "new");
}

static void a_rule_begins_when_it_is_first_enabled_and_then_keeps_its_place(void **state)
{
    const sluice_v1_RuleState *rule = t->rule;
    uint64_t enabled, moved;

    rules_rig_change(&(sluice_v1_RuleChange){ KIND(SET), "a", .disabled = true });
    apply();
    assert_true(!rule->enabled && rule->place == 0);
    assert_int_equal(move(rule->id, 0, place_make(50, 0)), 0);
    enabled = change(KIND(ENABLE), "a", 0);
    change(KIND(DISABLE), "a", 0);
    assert_false(rule->enabled);
    rules_rig_set("a", "other");
    assert_true(rule->enabled && rule->changed == rules_rig.index && rule->placed == enabled);
    assert_int_equal(rule->place, place_make(enabled + 1, 0));
    moved = change(KIND(ENABLE), "a", place_make(7, 3));
    assert_true(rule->place == place_make(7, 3) && rule->placed == moved);
}

static void a_change_that_cannot_be_has_no_effect(void **state)
{
    static const char *const names[] = { "", "-a", "a b", "a/b", "caf\u00e9" };

    rules_rig_set("a", "x");
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        begin_change(KIND(SET), names[i], 0);
        assert_no_effect(&rules_rig.entry);
    }
    for (unsigned kind = KIND(DELETE); kind <= KIND(DROP) + 1; kind++) {
        begin_change(kind, "unknown", 0);
        assert_no_effect(&rules_rig.entry);
    }
    begin_change(KIND(ENABLE), "a", place_make(rules_rig.index + 2, 0));
    assert_no_effect(&rules_rig.entry);
}

static void of_two_changes_that_saw_the_same_rules_only_the_first_takes_effect(void **state)
{
    static struct rule_entry late;
    const uint64_t a = rules_rig_set("a", "x");

    begin_change(KIND(SET), "b", 0);
    late = rules_rig.entry;
    begin_change(KIND(DISABLE), "a", 0);
    apply();
    assert_no_effect(&rules_rig.entry);
    assert_no_effect(&late);
    begin_change(KIND(SET), "b", 0);
    late = rules_rig.entry;
    move(a, a, 0); /* progress is no change */
    rules_rig_apply(&late);
    assert_non_null(rules_find(t, "b"));
}

static void an_entry_of_another_epoch_has_no_effect(void **state)
{
    const uint64_t a = rules_rig_set("a", "x");

    for (uint64_t epoch = RULES_RIG_EPOCH - 1; epoch <= RULES_RIG_EPOCH + 1; epoch += 2) {
        rule_entry_begin(&rules_rig.entry, &(sluice_v1_RuleHead){ .epoch = epoch, .previous = a });
        rules_rig_add(PART_CHANGE,
                      &(sluice_v1_RuleChange){ KIND(ENABLE), "a", .place = place_make(9, 0) });
        assert_no_effect(&rules_rig.entry);
        rule_entry_begin(&rules_rig.entry, &(sluice_v1_RuleHead){ .epoch = epoch, .token = 1 });
        rules_rig_add(PART_PROGRESS,
                      &(sluice_v1_RuleProgress){ a, a, .place = place_make(a + 2, 0) });
        assert_no_effect(&rules_rig.entry);
    }
}

static void there_are_a_thousand_rules_at_most(void **state)
{
    char name[16];

    for (unsigned i = 0; i < CLUSTER_RULES_MAX; i++) {
        snprintf(name, sizeof name, "r%u", i);
        rules_rig_set(name, name);
    }
    begin_change(KIND(SET), "more", 0);
    assert_no_effect(&rules_rig.entry);
    rules_rig_set("r500", "changed");
    change(KIND(DELETE), "r0", 0);
    rules_rig_set("more", "m");
    assert_int_equal(t->n, 1000);
    assert_definition("r500", "changed");
    assert_definition("r999", "r999");
    assert_definition("more", "m");
}

static void the_definitions_fill_their_room_to_the_byte(void **state)
{
    static char text[8193 + 1];
    char name[16];

    memset(text, 'x', 8192);
    for (unsigned i = 0; i < 64; i++) {
        snprintf(name, sizeof name, "r%u", i);
        rules_rig_set(name, text);
    }
    assert_int_equal(t->text_bytes, 512 << 10);
    rules_rig_set("more", "m");
    assert_null(rules_find(t, "more"));
    memset(text, 'y', 8192);
    rules_rig_set("r3", text);
    text[8192] = 'y';
    rules_rig_set("r3", text);
    assert_definition("r3", text + 1);
    rules_rig_set("r3", text + 2);
    rules_rig_set("more", "m");
    assert_definition("more", "m");
}

/* --- progress --------------------------------------------------------------------------------- */

static void progress_moves_a_place_only_forward_and_within_the_log(void **state)
{
    const uint64_t a = rules_rig_set("a", "x"), place = place_make(a + 5, 9);

    rules_rig.index += 10;
    assert_int_equal(move(a, a, place), place);
    assert_int_equal(move(a, a, place - 1), place);
    assert_int_equal(move(a, a, 0), place);
    assert_int_equal(move(a, a, place_make(rules_rig.index + 2, 0)), place);
    assert_int_equal(t->rule[0].counts.delivered, 20);
}

static void a_run_from_before_an_operators_move_counts_but_does_not_move_the_rule(void **state)
{
    const uint64_t a = rules_rig_set("a", "x"), back = place_make(10, 0);
    const uint64_t moved = change(KIND(ENABLE), "a", back);

    assert_int_equal(move(a, a, place_make(moved, 0)), back);
    assert_int_equal(t->rule[0].counts.delivered, 5);
    assert_int_equal(move(a, moved, back + 1), back + 1);
}

static void progress_counts_once_and_a_former_leaders_not_at_all(void **state)
{
    static struct rule_entry former;
    const uint64_t a = rules_rig_set("a", "x");

    begin_move(a, a, place_make(a + 2, 0));
    former = rules_rig.entry;
    move(a, a, place_make(a + 1, 1));
    assert_no_effect(&rules_rig.entry);
    assert_no_effect(&former);
    assert_int_equal(t->rule[0].counts.delivered, 5);
}

static void an_alarms_result_is_for_one_definition(void **state)
{
    const uint64_t a = rules_rig_set("a", "x");
    const sluice_v1_RuleAlarm result = { a, sluice_v1_RuleAlarm_State_ALARM, 2, .changed = a };

    for (unsigned i = 0; i < 2; i++) {
        rules_rig_progress();
        rules_rig_add(PART_ALARM, &result);
        apply();
        assert_int_equal(t->rule[0].alarm.streak, i == 0 ? 2 : 0);
        rules_rig_set("a", "y");
        assert_int_equal(t->rule[0].alarm.state, sluice_v1_RuleAlarm_State_NO_DATA);
    }
}

static void parts_of_a_later_release_and_padding_are_passed_over(void **state)
{
    static const uint8_t unknown[] = { 15 << 3 | 2, 2, 8, 1 };
    const uint64_t a = rules_rig_set("a", "x");
    struct rule_entry *e = &rules_rig.entry;

    rules_rig_progress();
    memcpy(e->data + e->bytes, unknown, sizeof unknown);
    e->bytes += sizeof unknown;
    rules_rig_add(PART_PROGRESS, &(sluice_v1_RuleProgress){ a, a, .place = place_make(a + 1, 4) });
    memset(e->data + e->bytes, 0, 7);
    e->bytes += 7;
    apply();
    assert_int_equal(t->rule[0].place, place_make(a + 1, 4));
}

static void entries_with_steps_are_linked_in_groups_that_know_their_places(void **state)
{
    uint64_t last = 0, group_end = 0;

    rules_rig_set("a", "x");
    for (uint64_t i = 0; i < 2 * RULES_GROUP_ENTRIES + 3; i++) {
        const uint64_t within = i % RULES_GROUP_ENTRIES, first = i - within;
        const sluice_v1_RuleLink link = rules_link(t, 1000 - i, 2000 + (within == 1 ? 5000 : i));

        group_end = within == 0 ? last : group_end;
        assert_int_equal(link.previous, last);
        assert_int_equal(link.before_group, group_end);
        assert_int_equal(link.in_group, within + 1);
        assert_int_equal(link.low, 1000 - i);
        assert_int_equal(link.high, within == 0 ? 2000 + first : 7000);
        rules_rig_progress();
        rules_rig_add(PART_LINK, &link);
        last = apply();
        pass(1); /* an entry without steps is left out */
    }
}

/* --- dead letters ----------------------------------------------------------------------------- */

static void letters_are_in_rows_of_64_by_rule_and_number(void **state)
{
    const uint64_t a = rules_rig_set("a", "x"), b = rules_rig_set("b", "x");
    uint64_t entry;

    assert_int_equal(rules_oldest_letter(t), 0);
    give_up(b, 0, 50, 1);
    give_up(a, 0, 70, 60);
    entry = give_up(a, 60, 60, 6);
    assert_int_equal(t->rows, 3);
    assert_true(t->row[0].rule == a && t->row[0].first == 0 && t->row[0].open == UINT64_MAX);
    assert_true(t->row[0].oldest == 60 && t->row[0].entry == entry);
    assert_true(t->row[1].rule == a && t->row[1].first == 64 && t->row[1].open == 3);
    assert_true(t->row[2].rule == b && t->row[2].open == 1);
    assert_true(t->rule[0].letter_next == 66 && t->rule[0].letter_entry == entry);
    give_up(a, 65, 80, 9); /* a number is given once */
    give_up(a, UINT64_MAX - 3, 80, 9);
    give_up(b + 1, 0, 1, 9);
    assert_letters(a, 66, 0);
    assert_int_equal(rules_oldest_letter(t), 50);
    change(KIND(DELETE), "b", 0);
    assert_int_equal(t->rows, 2);
    assert_int_equal(rules_oldest_letter(t), 60);
}

static void letters_are_redriven_and_dropped_whatever_has_changed_meanwhile(void **state)
{
    static struct rule_entry redrive;
    const uint64_t a = rules_rig_set("a", "x");

    give_up(a, 0, 50, 8);
    rules_rig_change(&(sluice_v1_RuleChange){ KIND(REDRIVE), .rate = 9 });
    rules_rig_add(PART_LETTERS, &(sluice_v1_RuleLetters){ a, 0, 0xff0f, 0 });
    rules_rig_add(PART_LETTERS, &(sluice_v1_RuleLetters){ a, 64, 1, 0 });
    redrive = rules_rig.entry;
    rules_rig_set("b", "x");
    rules_rig_apply(&redrive);
    assert_letters(a, 8, 4);
    assert_int_equal(t->rule[0].redrive_rate, 9);
    rules_rig_progress();
    rules_rig_add(PART_LETTERS, &(sluice_v1_RuleLetters){ a, 0, .bits = 1, .failed = 2 });
    apply();
    assert_true(t->row[0].open == 0xfe && t->row[0].redrive == 0x0c);
    begin_change(KIND(DROP), "", 0);
    rules_rig_add(PART_LETTERS, &(sluice_v1_RuleLetters){ a, 0, 0x84, 0 });
    apply();
    assert_true(t->row[0].open == 0x7a && t->row[0].redrive == 0x08);
    rules_rig_add(PART_LETTERS, &(sluice_v1_RuleLetters){ a, 0, UINT64_MAX, 0 });
    apply();
    assert_int_equal(t->rows, 0);
    assert_int_equal(rules_letter_number(t, &t->rule[0]), 8);
}

static void a_letter_without_room_harms_no_other(void **state)
{
    const uint64_t a = rules_rig_set("a", "x"), b = rules_rig_set("b", "x");

    rules_rig_fill_rows(b, CLUSTER_LETTER_ROWS_MAX);
    give_up(a, 0, 50, 3);
    give_up(b, t->rule[1].letter_next, 50, 64); /* all but one fit into its last row */
    assert_int_equal(t->rows, 16384);
    assert_letters(a, 0, 0);
    assert_letters(b, 16384 + 63, 0);
}

static void letters_stay_14_days_and_each_day_has_rows_of_its_own(void **state)
{
    const uint64_t a = rules_rig_set("a", "x");

    give_up(a, 0, 50, 3);
    pass(DAY - 1);
    assert_int_equal(rules_letter_number(t, t->rule), 3);
    pass(1);
    assert_int_equal(rules_letter_number(t, t->rule), 64);
    give_up(a, 64, 60, 2);
    for (unsigned i = 0; i < 12; i++)
        pass(DAY);
    pass(DAY - 1);
    assert_letters(a, 5, 0);
    pass(1);
    assert_letters(a, 2, 0);
    assert_int_equal(rules_oldest_letter(t), 60);
    pass(DAY);
    assert_int_equal(t->rows, 0);
}

static void letters_do_not_age_once_the_leader_keeps_them(void **state)
{
    const uint64_t a = rules_rig_set("a", "x");
    sluice_v1_RuleHead head = { .epoch = RULES_RIG_EPOCH, .token = 1, .keeps_letters = true };

    give_up(a, 0, 50, 3);
    for (unsigned i = 0; i < 400; i++) {
        rules_rig.time_ns += DAY;
        head.previous = t->table.progress_index;
        rule_entry_begin(&rules_rig.entry, &head);
        apply();
        assert_int_equal(t->table.progress_index, rules_rig.index);
    }
    assert_letters(a, 3, 0);
}

static void a_clock_that_leaps_takes_one_day_from_the_letters(void **state)
{
    const uint64_t a = rules_rig_set("a", "x");

    give_up(a, 0, 50, 3);
    pass(3650 * DAY);
    for (unsigned i = 0; i < 20; i++) { /* to and fro */
        pass(-(3650 * DAY));
        pass(3650 * DAY);
    }
    for (unsigned i = 0; i < 12; i++)
        pass(DAY);
    assert_letters(a, 3, 0);
    pass(DAY);
    assert_letters(a, 0, 0);
}

/* --- checkpoints ------------------------------------------------------------------------------ */

static int through_checkpoint(struct cluster_rules *ret)
{
    static struct cluster_checkpoint k, read;
    static uint8_t buf[CHECKPOINT_BYTES_MAX];
    size_t bytes;
    int e;

    k.message.has_genesis = true;
    k.message.configuration.size = 1;
    k.message.events_by_type_count = BLOCK_TYPES;
    rules_copy(&k.rules, t);
    assert_int_equal(checkpoint_encode(&k, buf, &bytes), 0);
    e = checkpoint_decode(buf, bytes, &read);
    rules_copy(ret, &read.rules);
    return e;
}

static void a_checkpoint_has_the_whole_state_or_is_refused(void **state)
{
    static struct cluster_rules read;
    const uint64_t a = rules_rig_set("a", "first");

    rules_rig_set("b", "second");
    give_up(a, 0, 50, 3);
    assert_int_equal(through_checkpoint(&read), 0);
    rules_rig_assert_same(t, &read);
    t->rule[1].definition_bytes++;
    assert_int_equal(through_checkpoint(&read), -EILSEQ);
    t->rule[1].definition_bytes--;
    change(KIND(DELETE), "a", 0);
    change(KIND(DELETE), "b", 0); /* the next change still has to name this one */
    assert_int_equal(through_checkpoint(&read), 0);
    rules_rig_assert_same(t, &read);
    cluster_rules_clear(t);
    assert_int_equal(through_checkpoint(&read), 0);
    rules_rig_assert_same(t, &read);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_definition_changes_without_harm_to_its_neighbours,
                               rules_rig_setup),
        cmocka_unit_test_setup(a_rule_begins_when_it_is_first_enabled_and_then_keeps_its_place,
                               rules_rig_setup),
        cmocka_unit_test_setup(a_change_that_cannot_be_has_no_effect, rules_rig_setup),
        cmocka_unit_test_setup(of_two_changes_that_saw_the_same_rules_only_the_first_takes_effect,
                               rules_rig_setup),
        cmocka_unit_test_setup(an_entry_of_another_epoch_has_no_effect, rules_rig_setup),
        cmocka_unit_test_setup(there_are_a_thousand_rules_at_most, rules_rig_setup),
        cmocka_unit_test_setup(the_definitions_fill_their_room_to_the_byte, rules_rig_setup),
        cmocka_unit_test_setup(progress_moves_a_place_only_forward_and_within_the_log,
                               rules_rig_setup),
        cmocka_unit_test_setup(
            a_run_from_before_an_operators_move_counts_but_does_not_move_the_rule, rules_rig_setup),
        cmocka_unit_test_setup(progress_counts_once_and_a_former_leaders_not_at_all,
                               rules_rig_setup),
        cmocka_unit_test_setup(an_alarms_result_is_for_one_definition, rules_rig_setup),
        cmocka_unit_test_setup(parts_of_a_later_release_and_padding_are_passed_over,
                               rules_rig_setup),
        cmocka_unit_test_setup(entries_with_steps_are_linked_in_groups_that_know_their_places,
                               rules_rig_setup),
        cmocka_unit_test_setup(letters_are_in_rows_of_64_by_rule_and_number, rules_rig_setup),
        cmocka_unit_test_setup(letters_are_redriven_and_dropped_whatever_has_changed_meanwhile,
                               rules_rig_setup),
        cmocka_unit_test_setup(a_letter_without_room_harms_no_other, rules_rig_setup),
        cmocka_unit_test_setup(letters_stay_14_days_and_each_day_has_rows_of_its_own,
                               rules_rig_setup),
        cmocka_unit_test_setup(letters_do_not_age_once_the_leader_keeps_them, rules_rig_setup),
        cmocka_unit_test_setup(a_clock_that_leaps_takes_one_day_from_the_letters, rules_rig_setup),
        cmocka_unit_test_setup(a_checkpoint_has_the_whole_state_or_is_refused, rules_rig_setup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
