/*
 * test_retention.c - which events readers still see, and how far the log's beginning moves:
 * compared with a model that looks at every single event.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "proto/event.pb.h"
#include "store/retention/waits.h"
#include "tests/lib/settings_rig.h"

#define DAY      EXPIRY_DAY_NS
#define HOUR     (DAY / 24)
#define RECORDS  12u /* of the model's log; one event each */
#define SEGMENTS 4u  /* of three records */
#define TYPES    3u  /* trade, quote, orderbook */

static struct settings settings;

static struct {
    uint64_t ns[RECORDS + 1]; /* of record 1 and so on */
    uint8_t type[RECORDS + 1];
    uint64_t bytes; /* of each segment */
    uint64_t index_bytes;
    size_t known; /* segments with an index */
} history;

static uint64_t random_state;

static uint32_t random_below(uint32_t n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(random_state >> 33) % n;
}

static int set_up(void **state)
{
    (void)state;
    settings_init(&settings);
    memset(&history, 0, sizeof history);
    history.bytes = 100;
    history.known = SEGMENTS;
    random_state = 1;
    return 0;
}

/* The last segment is not sealed. */
static int segment(void *arg, size_t i, struct plan_segment *ret)
{
    (void)arg;
    if (i == SEGMENTS - 1)
        return 0;
    *ret = (struct plan_segment){ .first = 1 + 3 * i, .next = 4 + 3 * i, .bytes = history.bytes };
    ret->index_bytes = history.index_bytes;
    ret->unknown = i >= history.known;
    if (ret->unknown)
        return 1;
    ret->events = 3;
    ret->first_ns = history.ns[ret->first];
    ret->last_ns = history.ns[ret->next - 1];
    for (uint64_t k = ret->first; k < ret->next; k++)
        ret->types[0] |= 1ull << history.type[k];
    return 1;
}

static struct plan_facts facts_now(void)
{
    return (struct plan_facts){ .settings = &settings,
                                .first = 1,
                                .clock_ns = history.ns[RECORDS],
                                .record_ns = history.ns[RECORDS],
                                .unix_ns = history.ns[RECORDS],
                                .log_bytes = SEGMENTS * history.bytes,
                                .index_bytes = (SEGMENTS - 1) * history.index_bytes,
                                .segment = segment };
}

static struct plan plan_of(const struct plan_facts *facts)
{
    struct plan p;

    assert_int_equal(plan_make(&p, facts), 0);
    return p;
}

static void expire(uint32_t type, unsigned days)
{
    static const char *const names[] = { "retention.days", "retention.days.trade",
                                         "retention.days.quote", "retention.days.orderbook" };
    char value[8];

    snprintf(value, sizeof value, "%u", days);
    settings_takes(&settings, names[type], value);
}

/* Records 1 to 12 come a day apart. */
static void fill_days(void)
{
    for (uint32_t i = 1; i <= RECORDS; i++) {
        history.ns[i] = (1000 + i) * DAY;
        history.type[i] = 1;
    }
}

static struct expiry look(uint64_t first, uint64_t clock_ns, uint64_t record_ns)
{
    static struct expiry_now now;
    struct expiry x;

    expiry_set_days(&now, &settings);
    now.first = first;
    now.clock_ns = clock_ns;
    now.record_ns = record_ns;
    expiry_look(&x, &now);
    return x;
}

/* --- against the model ------------------------------------------------------------------------ */

static bool model_sees(uint64_t i, uint64_t time_ns)
{
    uint64_t days = settings_days(&settings, history.type[i]);

    return days == 0 || time_ns - history.ns[i] <= days * DAY;
}

/* Is even the last record of this segment older than each of its types is kept? */
static bool model_goes(uint64_t first, uint64_t time_ns)
{
    for (uint64_t i = first; i < first + 3; i++) {
        uint64_t days = settings_days(&settings, history.type[i]);

        if (days == 0 || time_ns - history.ns[first + 2] <= days * DAY)
            return false;
        assert_false(model_sees(i, time_ns));
    }
    return true;
}

static void make_history(void)
{
    history.ns[0] = 1000 * DAY;
    for (uint32_t i = 1; i <= RECORDS; i++) {
        static const uint64_t steps[] = { 0, 1, HOUR, DAY - 1, DAY, DAY + 1, 3 * DAY };

        history.ns[i] = history.ns[i - 1] + steps[random_below(7)];
        history.type[i] = (uint8_t)(1 + random_below(TYPES));
    }
    for (uint32_t t = 0; t <= TYPES; t++)
        expire(t, random_below(8));
}

static void events_expire_to_the_nanosecond_and_segments_behind_all_their_events(void **state)
{
    (void)state;
    for (unsigned n = 0; n < 100000; n++) {
        uint64_t first = 1, now_ns;
        struct plan_facts facts;
        struct expiry x;
        struct plan p;

        make_history();
        now_ns = history.ns[RECORDS];
        facts = facts_now();
        x = look(0, now_ns, now_ns);
        for (uint64_t i = 1; i <= RECORDS; i++)
            assert_int_equal(expiry_sees(&x, i, history.ns[i], history.type[i]),
                             model_sees(i, now_ns));
        while (first + 3 <= RECORDS && model_goes(first, now_ns))
            first += 3;
        p = plan_of(&facts);
        assert_int_equal(p.first, first);
        assert_int_equal(p.reason, first > 1 ? PLAN_DAYS : PLAN_NOTHING);
        if (!p.has_next)
            continue;
        /* The next one goes right behind the moment that the plan names. */
        assert_int_equal(p.next.first, first);
        facts.unix_ns = facts.clock_ns = facts.record_ns = p.next_ns;
        assert_int_equal(plan_of(&facts).first, first);
        facts.unix_ns = facts.clock_ns = facts.record_ns = p.next_ns + 1;
        assert_true(plan_of(&facts).first > first);
    }
}

static void a_log_that_is_too_large_loses_as_few_segments_as_possible(void **state)
{
    const uint64_t mib = 1 << 20;

    (void)state;
    fill_days();
    for (unsigned limit = 64; limit <= 400; limit++) {
        struct plan_facts facts;
        struct plan p;
        uint64_t gone = 0;
        char value[24];

        history.bytes = 80 * mib;
        snprintf(value, sizeof value, "%llu", (unsigned long long)(limit * mib));
        settings_takes(&settings, "retention.bytes", value);
        facts = facts_now();
        while (gone < SEGMENTS - 1 && (SEGMENTS - gone) * history.bytes > limit * mib)
            gone++;
        p = plan_of(&facts);
        assert_int_equal(p.first, 1 + 3 * gone);
        assert_int_equal(p.reason, gone > 0 ? PLAN_BYTES : PLAN_NOTHING);
        /* Until the files are removed, nothing more goes. */
        facts.first = p.first;
        assert_int_equal(plan_of(&facts).first, p.first);
    }
}

/* --- room on the disk ------------------------------------------------------------------------- */

static void the_fullest_disk_counts_and_what_is_being_removed_counts_as_free(void **state)
{
    struct plan_facts facts;
    struct plan p;

    (void)state;
    fill_days();
    settings_takes(&settings, "retention.disk_percent", "80");
    facts = facts_now();
    facts.disks = 3; /* the third one does not tell its size */
    facts.disk[0] = (struct plan_disk){ 1000, 200, 400 };
    facts.disk[1] = (struct plan_disk){ 1000, 200, 400 };
    assert_int_equal(plan_of(&facts).first, 1);
    facts.disk[2] = (struct plan_disk){ 1000, 99, 0 }; /* a node under repair frees nothing */
    assert_int_equal(plan_of(&facts).first, 1);
    facts.disk[1].free_bytes = 99; /* 101 have to go */
    p = plan_of(&facts);
    assert_int_equal(p.first, 7);
    assert_int_equal(p.reason, PLAN_DISK);
    facts.first = 7;
    assert_int_equal(plan_of(&facts).first, 7);
    /* Here they are removed already, there not yet. */
    facts.disk[0] = (struct plan_disk){ 1000, 400, 200 };
    assert_int_equal(plan_of(&facts).first, 7);
    facts.disk[1] = (struct plan_disk){ 1000, 199, 200 };
    assert_int_equal(plan_of(&facts).first, 10);
    facts.disk[1].free_bytes = 0; /* full of other things: the last segment stays */
    assert_int_equal(plan_of(&facts).first, 10);
}

static void an_index_counts_with_its_segment_for_the_disk(void **state)
{
    struct plan_facts facts;

    (void)state;
    fill_days();
    history.index_bytes = 900;
    settings_takes(&settings, "retention.disk_percent", "80");
    facts = facts_now();
    facts.disks = 2;
    facts.disk[0] = facts.disk[1] = (struct plan_disk){ 10000, 1000, 400 };
    assert_int_equal(plan_of(&facts).first, 4);
    facts.first = 4; /* its files are still there */
    assert_int_equal(plan_of(&facts).first, 4);
    facts.disk[1].free_bytes = 999;
    assert_int_equal(plan_of(&facts).first, 7);
}

static void the_free_room_of_the_last_segment_is_no_part_of_the_logs_size(void **state)
{
    struct plan_facts facts;

    (void)state;
    fill_days();
    history.bytes = 64 << 20;
    history.index_bytes = 8 << 20;
    facts = facts_now();
    facts.unused_bytes = 60 << 20;
    settings_takes(&settings, "retention.bytes", "71303168"); /* 64 + 4 MiB */
    assert_int_equal(plan_of(&facts).first, 7);
    facts.first = 7;
    assert_int_equal(plan_of(&facts).first, 7);
    facts.unused_bytes--;
    assert_int_equal(plan_of(&facts).first, 10);
}

static void a_segment_without_an_index_goes_only_for_want_of_room(void **state)
{
    struct plan_facts facts;

    (void)state;
    fill_days();
    expire(0, 1);
    facts = facts_now();
    assert_int_equal(plan_of(&facts).first, 10);
    history.known = 1;
    assert_int_equal(plan_of(&facts).first, 4);
    assert_false(plan_of(&facts).has_next);
    history.known = 0;
    assert_int_equal(plan_of(&facts).first, 1);
    history.bytes = 64 << 20;
    settings_takes(&settings, "retention.bytes", "67108864");
    facts = facts_now();
    assert_int_equal(plan_of(&facts).first, 10);
}

static void dead_letters_keep_their_segments_for_14_days_but_not_from_the_size_limits(void **state)
{
    static const uint64_t first[] = { 10, 1, 1, 1, 4, 4, 4, 7, 7, 7, 10, 10 };
    struct plan_facts facts;
    struct plan p;

    (void)state;
    fill_days();
    expire(0, 1);
    history.bytes = 64 << 20;
    facts = facts_now();
    for (facts.letters = 0; facts.letters < RECORDS; facts.letters++) {
        p = plan_of(&facts);
        assert_int_equal(p.first, first[facts.letters]);
        assert_int_equal(p.has_next, p.first < 10);
    }
    facts.letters = 2;
    facts.clock_ns = facts.record_ns = facts.unix_ns = history.ns[3] + PLAN_LETTERS_NS;
    assert_int_equal(plan_of(&facts).first, 1);
    facts.clock_ns = facts.record_ns = ++facts.unix_ns;
    assert_int_equal(plan_of(&facts).first, 4);
    facts = facts_now();
    facts.letters = 2;
    facts.disks = 1;
    facts.disk[0] = (struct plan_disk){ 1000 << 20, 199 << 20, facts.log_bytes };
    settings_takes(&settings, "retention.disk_percent", "80");
    p = plan_of(&facts);
    assert_int_equal(p.first, 4);
    assert_int_equal(p.reason, PLAN_DISK);
    settings_takes(&settings, "retention.bytes", "134217728");
    p = plan_of(&facts);
    assert_int_equal(p.first, 7);
    assert_int_equal(p.reason, PLAN_BYTES);
}

/* --- the clock -------------------------------------------------------------------------------- */

static void a_clock_that_jumps_ahead_lets_a_day_expire_at_most(void **state)
{
    struct plan_facts facts;
    struct expiry x;
    struct plan p;

    (void)state;
    fill_days();
    expire(0, 30);
    facts = facts_now();
    facts.unix_ns = facts.record_ns += DAY;
    p = plan_of(&facts);
    assert_false(p.clock_leaps);
    assert_int_equal(p.clock_ns, facts.record_ns);
    facts.unix_ns = facts.record_ns += 1000 * DAY;
    p = plan_of(&facts);
    assert_true(p.clock_leaps);
    assert_int_equal(p.clock_ns, 0);
    assert_int_equal(p.first, 1);
    x = look(0, facts.clock_ns, facts.record_ns);
    assert_int_equal(x.since_ns_max, facts.clock_ns + DAY - 30 * DAY);
    facts.clock_ns = facts.record_ns; /* an operator has confirmed it */
    p = plan_of(&facts);
    assert_false(p.clock_leaps);
    assert_int_equal(p.first, 10);
}

static void an_old_log_is_believed_unless_its_settings_are_as_old(void **state)
{
    struct plan_facts facts;

    (void)state;
    fill_days();
    expire(0, 1);
    facts = facts_now();
    facts.clock_ns = 0;
    assert_int_equal(plan_of(&facts).clock_ns, facts.record_ns);
    assert_int_equal(look(0, 0, facts.record_ns).since_ns_max, 0); /* until the cluster agrees */
    facts.begun_ns = facts.record_ns - DAY;
    assert_int_equal(plan_of(&facts).clock_ns, facts.record_ns);
    facts.begun_ns = history.ns[1];
    assert_true(plan_of(&facts).clock_leaps);
    assert_int_equal(plan_of(&facts).clock_ns, 0);
    assert_int_equal(plan_of(&facts).first, 1);
    expire(0, 365); /* longer than the leap, which is then neither reported nor believed */
    assert_false(plan_of(&facts).clock_leaps);
    assert_int_equal(plan_of(&facts).clock_ns, 0);
}

static void a_log_that_is_ahead_lets_nothing_expire_early(void **state)
{
    static struct expiry_now now;
    struct plan_facts facts;
    struct expiry x;

    (void)state;
    fill_days();
    expire(0, 30);
    facts = facts_now();
    facts.clock_ns = facts.record_ns += 1000 * DAY; /* an earlier release has confirmed it */
    assert_int_equal(plan_of(&facts).first, 1);
    expiry_set_days(&now, &settings);
    now.clock_ns = facts.clock_ns;
    now.record_ns = facts.record_ns;
    now.time_ns = facts.unix_ns;
    expiry_look(&x, &now);
    assert_int_equal(x.since_ns_max, facts.unix_ns - 30 * DAY);
}

static void the_time_is_tracked_for_a_later_limit_but_not_across_a_leap(void **state)
{
    struct plan_facts facts;

    (void)state;
    fill_days();
    facts = facts_now();
    facts.clock_ns -= 2 * HOUR;
    assert_int_equal(plan_of(&facts).clock_ns, facts.record_ns);
    facts.clock_ns -= DAY;
    assert_int_equal(plan_of(&facts).clock_ns, 0);
    assert_false(plan_of(&facts).clock_leaps); /* it is reported only once a limit is set */
    expire(0, 365);
    assert_true(plan_of(&facts).clock_leaps);
}

static void the_clock_is_found_right_once_an_hour(void **state)
{
    struct plan_facts facts;

    (void)state;
    fill_days();
    facts = facts_now();
    facts.clock_ns -= 2 * HOUR;
    expire(1, 365);
    facts.clock_ns = facts.record_ns - HOUR + 1;
    assert_int_equal(plan_of(&facts).clock_ns, 0);
    facts.clock_ns = 0; /* a young log */
    for (uint32_t i = 1; i <= RECORDS; i++)
        history.ns[i] = facts.record_ns - HOUR + 1;
    assert_int_equal(plan_of(&facts).clock_ns, 0);
}

/* --- single events ---------------------------------------------------------------------------- */

static void what_lies_below_the_beginning_is_gone_whatever_its_age(void **state)
{
    struct expiry x = look(5, 1, 1);

    (void)state;
    assert_false(expiry_sees(&x, 4, UINT64_MAX, 1));
    assert_true(expiry_sees(&x, 5, 0, 1));
}

static void a_stored_event_is_found_to_be_expired_by_its_type(void **state)
{
    const uint8_t quote[] = { sluice_v1_Event_symbol_tag << 3 | 2, 1, 'A',
                              sluice_v1_Event_type_tag << 3, 2 };
    uint64_t now_ns = 1000 * DAY;
    struct expiry x;

    (void)state;
    expire(2, 1);
    x = look(0, now_ns, now_ns);
    assert_true(expiry_sees_event(&x, 1, now_ns - DAY, quote, sizeof quote));
    assert_false(expiry_sees_event(&x, 1, now_ns - DAY - 1, quote, sizeof quote));
    assert_true(expiry_sees_event(&x, 1, now_ns - DAY - 1, quote, 3)); /* of no type */
}

static int broken(void *arg, size_t i, struct plan_segment *ret)
{
    (void)arg, (void)ret, (void)i;
    return -EIO;
}

static void a_log_that_cannot_be_read_has_no_plan(void **state)
{
    struct plan p = { .first = 77 };
    struct plan_facts facts = facts_now();

    (void)state;
    facts.segment = broken;
    assert_int_equal(plan_make(&p, &facts), -EIO);
    assert_int_equal(p.first, 77);
}

#define SECOND 1000000000ull

static void only_the_want_of_room_passes_a_hold(void **state)
{
    struct retention_waits w = { 0 };
    struct plan_facts facts;
    struct plan p;

    fill_days();
    expire(0, 1);
    facts = facts_now();
    facts.hold = 5;
    p = plan_of(&facts);
    assert_int_equal(p.first, 10);
    assert_int_equal(waits_pass_holds(&w, &p, true, SECOND), 4);
    assert_int_equal(waits_pass_holds(&w, &p, false, DAY), 4);
    assert_int_equal(waits_pass_holds(&w, &p, true, DAY), 10);
    settings.retention_bytes = 2 * history.bytes;
    p = plan_of(&facts);
    assert_int_equal(waits_pass_holds(&w, &p, false, DAY), 7);
}

static void a_consumer_that_keeps_up_is_never_passed(void **state)
{
    struct retention_waits w = { 0 };

    for (uint64_t s = 1; s < 100; s++) {
        const struct plan p = { .first = s + 3, .room_first = s + 3, .unheld_first = s };

        assert_int_equal(waits_pass_holds(&w, &p, false, s * SECOND), s);
    }
}

static void a_pack_is_waited_for_only_while_it_grows(void **state)
{
    struct packing packing = { .unpacked_bytes = 1000, .begun_ns = SECOND };
    struct retention_waits w = { 0 };

    for (; packing.bytes < 10; packing.bytes++)
        assert_true(waits_for_packer(&w, &packing, (1 + 20 * packing.bytes) * SECOND));
    assert_true(waits_for_packer(&w, &packing, 200 * SECOND));
    assert_true(waits_for_packer(&w, &packing, 229 * SECOND));
    assert_false(waits_for_packer(&w, &packing, 230 * SECOND));
    assert_false(waits_for_packer(&w, &packing, 231 * SECOND));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(events_expire_to_the_nanosecond_and_segments_behind_all_their_events,
                               set_up),
        cmocka_unit_test_setup(a_log_that_is_too_large_loses_as_few_segments_as_possible, set_up),
        cmocka_unit_test_setup(the_fullest_disk_counts_and_what_is_being_removed_counts_as_free,
                               set_up),
        cmocka_unit_test_setup(an_index_counts_with_its_segment_for_the_disk, set_up),
        cmocka_unit_test_setup(the_free_room_of_the_last_segment_is_no_part_of_the_logs_size,
                               set_up),
        cmocka_unit_test_setup(a_segment_without_an_index_goes_only_for_want_of_room, set_up),
        cmocka_unit_test_setup(
            dead_letters_keep_their_segments_for_14_days_but_not_from_the_size_limits, set_up),
        cmocka_unit_test_setup(a_clock_that_jumps_ahead_lets_a_day_expire_at_most, set_up),
        cmocka_unit_test_setup(a_log_that_is_ahead_lets_nothing_expire_early, set_up),
        cmocka_unit_test_setup(an_old_log_is_believed_unless_its_settings_are_as_old, set_up),
        cmocka_unit_test_setup(the_clock_is_found_right_once_an_hour, set_up),
        cmocka_unit_test_setup(the_time_is_tracked_for_a_later_limit_but_not_across_a_leap, set_up),
        cmocka_unit_test_setup(what_lies_below_the_beginning_is_gone_whatever_its_age, set_up),
        cmocka_unit_test_setup(a_stored_event_is_found_to_be_expired_by_its_type, set_up),
        cmocka_unit_test_setup(only_the_want_of_room_passes_a_hold, set_up),
        cmocka_unit_test_setup(a_consumer_that_keeps_up_is_never_passed, set_up),
        cmocka_unit_test_setup(a_pack_is_waited_for_only_while_it_grows, set_up),
        cmocka_unit_test_setup(a_log_that_cannot_be_read_has_no_plan, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
