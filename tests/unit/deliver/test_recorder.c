/*
 * test_recorder.c - the leader's progress becomes entries (deliver/recorder.h), in a log that may
 * lose or double them.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "deliver/recorder.h"
#include "store/rules/unfinished.h"
#include "tests/lib/rules_rig.h"

#define EVENTS_INDEX 50u /* the events of all reports are in the slots of this record */
#define ENTRIES_MAX  64u

static struct cluster_rules *const t = &rules_rig.t;
static struct recorder recorder;
static uint64_t a, b; /* two rules, which begin at EVENTS_INDEX */

/* The fate of each commit, and after these 'c':
 *   c  committed                      2  committed twice
 *   l  lost; it may be tried again    x  lost for good
 *   u  committed, but nobody says so  o  another leader's progress comes first */
static const char *fates;
static unsigned commits;
static struct rule_entry entry[ENTRIES_MAX];
static uint64_t index_of[ENTRIES_MAX];

static bool on_commit(void *arg, const struct rule_entry *e)
{
    const char fate = *fates != '\0' ? *fates++ : 'c';

    assert_true(commits < ENTRIES_MAX);
    entry[commits] = *e;
    if (fate == 'o') {
        rules_rig_progress();
        rules_rig_apply(&rules_rig.entry);
    }
    index_of[commits++] = fate != 'l' && fate != 'x' ? rules_rig_apply(e) : 0;
    if (fate == '2')
        rules_rig_apply(e);
    return fate == 'l' || fate == 'u' || fate == 'o';
}

static uint64_t make_rule(const char *name)
{
    sluice_v1_RuleChange c = { sluice_v1_RuleChange_Kind_SET,
                               .place = place_make(EVENTS_INDEX, 0) };

    strcpy(c.name, name);
    rules_rig_change(&c);
    return rules_rig_apply(&rules_rig.entry);
}

static int set_up(void **state)
{
    rules_rig_setup(state);
    a = make_rule("a");
    b = make_rule("b");
    fates = "";
    commits = 0;
    recorder = (struct recorder){
        .commit = on_commit, .rules = t, .epoch = RULES_RIG_EPOCH, .token = UINT64_MAX - 2
    };
    recorder_begin(&recorder);
    return 0;
}

/* The rule gives up its next events. About 70 steps fill an entry. */
static void report_dead(uint64_t rule, unsigned steps, unsigned each)
{
    struct report r = { .progress = { rule, rule, rules_find_id(t, rule)->place,
                                      .counts.failed = (uint64_t)steps * each } };
    struct step **end = &r.steps;

    for (unsigned i = 0; i < steps; i++, end = &(*end)->next) {
        *end = calloc(1, sizeof **end);
        assert_non_null(*end);
        (*end)->message = rules_rig_dead(rule, 0, EVENTS_INDEX, each);
        memset((*end)->message.error, 'e', sizeof(*end)->message.error - 1);
        for (unsigned k = 0; k < each; k++)
            (*end)->message.places[k] = r.progress.place++;
    }
    recorder_report(&recorder, &r, false);
    assert_null(r.steps);
}

static void assert_given_up(uint64_t id, uint64_t events)
{
    const sluice_v1_RuleState *rule = rules_find_id(t, id);

    assert_int_equal(rules_letters(t, id, NULL), events);
    assert_int_equal(rule->counts.failed, events);
    assert_int_equal(rule->place, place_make(EVENTS_INDEX, (uint32_t)events));
}

static void nothing_is_written_without_news(void **state)
{
    struct report r = { .progress = {
                            .rule = a, .placed = a, .place = place_make(EVENTS_INDEX + 9, 0) } };

    recorder_report(&recorder, &r, false);
    r.progress.health.waiting_ns = clock_unix_ns() + 3600 * NS_PER_S; /* less than a second ago */
    recorder_report(&recorder, &r, false);
    r.progress.placed--;
    recorder_report(&recorder, &r, true);
    assert_int_equal(recorder_end(&recorder), 0);
    assert_int_equal(commits, 0);
    r.progress.placed = a;
    recorder_report(&recorder, &r, true);
    assert_int_equal(recorder_end(&recorder), 0);
    assert_int_equal(t->rule[0].place, r.progress.place);
    r.progress.health = (sluice_v1_RuleHealth){ .failing = true, .error = "no", .waiting_ns = 5 };
    for (unsigned i = 0; i < 2; i++) {
        recorder_report(&recorder, &r, true);
        assert_int_equal(recorder_end(&recorder), 0);
    }
    assert_true(t->rule[0].health.failing && t->rule[0].health.waiting_ns == 5);
    assert_int_equal(commits, 2);
    assert_int_equal(t->table.progress_index, rules_rig.index);
}

/* Letters have the numbers of their slots. letter_entry: the last entry with a's, and with b's. */
static void check_entry(unsigned i, uint64_t letter_entry[2])
{
    struct wire w = wire_init(entry[i].data, entry[i].bytes);
    uint64_t low = UINT64_MAX, high = 0;
    bool has[2] = { false }, linked = false;
    static struct rule_part part;

    while (rule_entry_next(&w, &part)) {
        const sluice_v1_RuleStep *s = &part.step;

        if (part.kind == PART_STEP) {
            assert_int_equal(s->number, place_slot(s->places[0]));
            assert_int_equal(s->previous, letter_entry[s->rule == b]);
            has[s->rule == b] = true;
            low = s->places[0] < low ? s->places[0] : low;
            high = s->places[s->places_count - 1] > high ? s->places[s->places_count - 1] : high;
        } else if (part.kind == PART_LINK) {
            assert_int_equal(part.link.previous, i > 0 ? index_of[i - 1] : 0);
            assert_true(part.link.low <= low && part.link.high >= high);
            linked = true;
        }
    }
    assert_true(linked);
    for (unsigned k = 0; k < 2; k++)
        letter_entry[k] = has[k] ? index_of[i] : letter_entry[k];
}

static void steps_overflow_into_entries_that_lead_to_each_other(void **state)
{
    uint64_t letter_entry[2] = { 0 };

    report_dead(a, 200, 3);
    report_dead(b, 100, 64);
    assert_int_equal(recorder_end(&recorder), 0);
    assert_in_range(commits, 6, 7);
    for (unsigned i = 0; i < commits; i++)
        check_entry(i, letter_entry);
    assert_given_up(a, 600);
    assert_given_up(b, 6400);
}

static void an_entry_has_room_for_its_link_however_full_it_is(void **state)
{
    for (unsigned alarms = 0; alarms < 60; alarms++) {
        set_up(state);
        for (unsigned i = 0; i < alarms; i++)
            recorder_alarm(&recorder, &(sluice_v1_RuleAlarm){ .rule = b });
        report_dead(a, 90, 1);
        assert_int_equal(recorder_end(&recorder), 0);
        assert_int_equal(t->table.link.in_group, 2);
        assert_given_up(a, 90);
    }
}

static void entries_that_are_lost_or_doubled_count_once(void **state)
{
    fates = "ll2ulc";
    report_dead(a, 250, 2);
    assert_int_equal(recorder_end(&recorder), 0);
    assert_int_equal(commits, 7);
    assert_int_equal(entry[0].bytes, entry[2].bytes);
    assert_memory_equal(entry[0].data, entry[2].data, entry[0].bytes);
    assert_given_up(a, 500);
}

static void behind_a_lost_entry_no_place_is_written(void **state)
{
    static const char *const losses[] = { "x", "cx", "clx", "ccx", "cccx", "o", "cco" };

    for (size_t i = 0; i < sizeof losses / sizeof *losses; i++) {
        set_up(state);
        fates = losses[i];
        report_dead(a, 250, 2);
        report_dead(b, 1, 1);
        assert_int_equal(recorder_end(&recorder), -ESTALE);
        assert_int_equal(commits, strlen(losses[i]));
        assert_true(rules_letters(t, a, NULL) < 500);
        assert_int_equal(t->rule[0].place, place_make(EVENTS_INDEX, 0));
        assert_given_up(b, 0);
        recorder_begin(&recorder);
        report_dead(b, 1, 1);
        assert_int_equal(recorder_end(&recorder), 0);
        assert_given_up(b, 1);
    }
}

/* A runner that is stopped starts no thread, so its events stay in their lanes. */
static void a_runners_place_stays_before_the_first_event_that_waits(void **state)
{
    static const char rule[] =
        "{pattern: all, target: {webhook: \"http://localhost/\"}, concurrency: 2}";
    static const struct config config = { .rules.enabled = true };
    const struct bus_config bus = { .config = &config };
    const struct runner_host host = { .config = &bus };
    const struct log_record record = { .index = EVENTS_INDEX + 1, .time_ns = 5 };
    const uint8_t event[] = { 8, 1 };
    struct report report;
    struct runner *r;

    rules_rig_set("a", rule);
    assert_int_equal(runner_open(&r, &host, t->rule, rule), 0);
    assert_non_null(runner_definition(r));
    runner_stop(r);
    runner_give_begin(r);
    for (uint32_t slot = 3; slot < 6; slot++) {
        struct event_out out;

        event_out_make(&out, &record, &(struct block_header){ .events = 6 },
                       &(struct block_desc){ .bytes = sizeof event, .type = 1 }, slot, event);
        assert_true(runner_give(r, &out, (struct key128){ slot, 0 }, slot));
    }
    runner_give_end(r);
    runner_scanned(r, place_make(EVENTS_INDEX + 9, 0), 0);
    runner_report(r, recorder_letter_room(&recorder, a), &report);
    runner_close(r);
    recorder_report(&recorder, &report, true);
    assert_int_equal(recorder_end(&recorder), 0);
    assert_int_equal(t->rule[0].place, place_make(EVENTS_INDEX + 1, 3));
    assert_int_equal(t->rule[0].health.waiting_ns, 5);
}

static void a_flow_keeps_the_places_of_an_earlier_targets_lanes(void **state)
{
    static const char rule[] = "{pattern: all, target: {flow: '{\"StartAt\": \"A\", \"States\": "
                               "{\"A\": {\"Type\": \"Succeed\"}}}'}}";
    static const struct config config = { .rules.enabled = true };
    const struct bus_config bus = { .config = &config };
    const struct runner_host host = { .config = &bus };
    struct report report;
    struct runner *r;

    rules_rig_set("a", rule);
    t->rule[0].lanes_count = 2;
    t->rule[0].lanes[0] = place_make(EVENTS_INDEX, 0);
    t->rule[0].lanes[1] = place_make(EVENTS_INDEX, 9);
    assert_int_equal(runner_open(&r, &host, t->rule, rule), 0);
    assert_non_null(runner_definition(r));
    runner_report(r, 0, &report);
    assert_true(report.progress.lanes_count == 2 && !report.progress.lists_unfinished);
    assert_int_equal(report.progress.lanes[1], place_make(EVENTS_INDEX, 9));
    runner_scanned(r, place_make(EVENTS_INDEX + 1, 0), 0);
    runner_report(r, 0, &report);
    assert_int_equal(report.progress.lanes_count, 0);
    runner_close(r);
}

/* Every third event is unfinished. With 30 symbols, these are all events of ten of them. Each list
 * but the first takes its rest from the one before it. */
static void a_list_never_shows_an_unfinished_event_as_done(void **state)
{
    static const uint32_t symbols[] = { 30, 31, 5000 }, scanned[] = { 6000, 4000, 100 };

    for (unsigned i = 0; i < 3; i++) {
        sluice_v1_RuleState is = { 0 };

        for (unsigned k = 0; k < 3; k++) {
            const sluice_v1_RuleState was = is;
            struct unfinished_writer w = { .to = is.unfinished.bytes };

            for (uint32_t place = 0; place < scanned[k]; place += 3)
                unfinished_add(&w, place, place % symbols[i]);
            unfinished_close(&w, scanned[k], &was);
            is.unfinished.size = w.bytes;
            for (uint32_t place = 0; place < 6100; place++) {
                const uint32_t symbol = place % symbols[i];
                const bool is_done = place % 3 != 0 && place < 6000;

                if (!is_done || place < 3000 || symbols[i] == 30)
                    assert_int_equal(unfinished_shows_done(&is, place, &symbol), is_done);
            }
        }
    }
}

static void the_lists_of_all_rules_fit_into_a_snapshot(void **state)
{
    const unsigned fitting = CLUSTER_UNFINISHED_ALL_BYTES / CLUSTER_UNFINISHED_BYTES;

    for (unsigned i = 0; i <= fitting; i++) {
        const char name[] = { (char)('a' + i / 26), (char)('a' + i % 26), '\0' };
        const uint64_t id = make_rule(name);
        struct report r = { .progress = { id, id, place_make(EVENTS_INDEX, 1),
                                          .unfinished.size = CLUSTER_UNFINISHED_BYTES } };

        commits = 0;
        recorder_begin(&recorder);
        recorder_report(&recorder, &r, true);
        assert_int_equal(recorder_end(&recorder), 0);
        assert_int_equal(rules_find_id(t, id)->unfinished.size > 0, i < fitting);
    }
}

static void the_last_report_of_a_deleted_rule_leaves_no_letters(void **state)
{
    struct report r = { .progress = { a, a, .counts.failed = 2 },
                        .steps = calloc(1, sizeof *r.steps) };

    assert_non_null(r.steps);
    r.steps->message = rules_rig_dead(a, 0, EVENTS_INDEX, 2);
    rules_rig_change(&(sluice_v1_RuleChange){ sluice_v1_RuleChange_Kind_DELETE, .name = "a" });
    rules_rig_apply(&rules_rig.entry);
    recorder_report(&recorder, &r, true);
    assert_int_equal(recorder_end(&recorder), 0);
    assert_int_equal(t->rows, 0);
}

static void one_rule_gets_half_of_the_room_for_letters(void **state)
{
    assert_int_equal(recorder_letter_room(&recorder, a), (8192 - 3) * 64);
    rules_rig_fill_rows(a, 8192 - 4);
    recorder_begin(&recorder);
    assert_int_equal(recorder_letter_room(&recorder, a), 64);
    rules_rig_fill_rows(a, 1);
    recorder_begin(&recorder);
    assert_int_equal(recorder_letter_room(&recorder, a), 0);
    assert_int_equal(recorder_letter_room(&recorder, b), (8192 - 3) * 64);
}

/* The letters begin within a row, and a day begins between two of their entries. */
static void all_letters_fit_that_room_was_promised_for(void **state)
{
    uint32_t room;

    rules_rig_fill_rows(make_rule("full"), CLUSTER_LETTER_ROWS_MAX - 9);
    recorder_begin(&recorder);
    report_dead(a, 1, 63);
    assert_int_equal(recorder_end(&recorder), 0);
    recorder_begin(&recorder);
    room = recorder_letter_room(&recorder, a);
    assert_int_equal(room, 5 * 64);
    rules_rig.time_ns += RULES_DAY_NS;
    report_dead(a, room, 1);
    assert_int_equal(recorder_letter_room(&recorder, b), 0); /* also before they are committed */
    assert_int_equal(recorder_end(&recorder), 0);
    assert_given_up(a, 63 + room);
}

static void letters_are_closed_when_the_log_forgets_their_entries(void **state)
{
    uint64_t second;

    report_dead(a, 1, 64);
    report_dead(b, 1, 5);
    assert_int_equal(recorder_end(&recorder), 0);
    report_dead(a, 1, 2);
    assert_int_equal(recorder_end(&recorder), 0);
    second = rules_rig.index;
    assert_int_equal(recorder_forget(&recorder, second - 1, NULL, NULL), 0);
    assert_int_equal(recorder_forget(&recorder, second, NULL, NULL), 69);
    assert_int_equal(recorder_end(&recorder), 0);
    assert_true(t->rows == 1 && t->row[0].rule == a && t->row[0].open == 3);
}

/* More of them than an entry can name. */
static void very_many_forgotten_letters_are_all_closed(void **state)
{
    uint64_t forgotten = 0;

    rules_rig_fill_rows(a, 5000);
    for (unsigned round = 0; round < 5; round++) {
        recorder_begin(&recorder);
        forgotten += recorder_forget(&recorder, rules_rig.index + 1, NULL, NULL);
        assert_int_equal(recorder_end(&recorder), 0);
    }
    assert_int_equal(t->rows, 0);
    assert_int_equal(forgotten, 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(nothing_is_written_without_news, set_up),
        cmocka_unit_test_setup(steps_overflow_into_entries_that_lead_to_each_other, set_up),
        cmocka_unit_test_setup(an_entry_has_room_for_its_link_however_full_it_is, set_up),
        cmocka_unit_test_setup(entries_that_are_lost_or_doubled_count_once, set_up),
        cmocka_unit_test_setup(behind_a_lost_entry_no_place_is_written, set_up),
        cmocka_unit_test_setup(a_runners_place_stays_before_the_first_event_that_waits, set_up),
        cmocka_unit_test_setup(a_flow_keeps_the_places_of_an_earlier_targets_lanes, set_up),
        cmocka_unit_test_setup(a_list_never_shows_an_unfinished_event_as_done, set_up),
        cmocka_unit_test_setup(the_lists_of_all_rules_fit_into_a_snapshot, set_up),
        cmocka_unit_test_setup(the_last_report_of_a_deleted_rule_leaves_no_letters, set_up),
        cmocka_unit_test_setup(one_rule_gets_half_of_the_room_for_letters, set_up),
        cmocka_unit_test_setup(all_letters_fit_that_room_was_promised_for, set_up),
        cmocka_unit_test_setup(letters_are_closed_when_the_log_forgets_their_entries, set_up),
        cmocka_unit_test_setup(very_many_forgotten_letters_are_all_closed, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
