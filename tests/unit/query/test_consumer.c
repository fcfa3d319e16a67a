/*
 * test_consumer.c - a consumer of a log in memory: what it is told, and what it holds.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "cluster/cluster.h"
#include "query/follow/consumer.h"

#define RECORDS 32u

static struct world {
    uint64_t epoch[RECORDS], first, last, history, archived;
    uint64_t term[RECORDS];  /* within the epoch */
    uint64_t cut, cut_epoch; /* where the node has cut its log, or 0, and to leave which epoch */
    bool bucket_is_away;
    struct consumer_place saved;
    int save_error;
    char told[256];
    struct consumers all;
    struct consumer c;
    struct job job;
} w;

#define TELL(...) snprintf(w.told + strlen(w.told), sizeof w.told - strlen(w.told), __VA_ARGS__)

static int get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    if (index < w.first || index > w.last)
        return index > w.last ? -EAGAIN : -ENOENT;
    if (index <= w.archived && w.bucket_is_away)
        return -EREMOTEIO;
    *ret = (struct log_record){ .index = index,
                                .term = w.epoch[index] << CLUSTER_EPOCH_SHIFT | w.term[index],
                                .time_ns = index,
                                .type = LOG_TRAIL };
    *ret_payload = "";
    return 0;
}

static int epoch_end(void *arg, uint64_t epoch, uint64_t later, struct epoch_end *ret)
{
    uint64_t i = 1;

    while (w.epoch[i] <= epoch)
        i++;
    *ret = (struct epoch_end){ i, w.epoch[i], w.epoch[i - 1] };
    return 0;
}

static int first_cut(void *arg, uint64_t epoch, const struct log_record *of, uint64_t *ret_index)
{
    const bool has = of == NULL || of->term == (1ull << CLUSTER_EPOCH_SHIFT | 2);

    *ret_index = epoch <= w.cut_epoch && w.cut != 0 && has ? w.cut : UINT64_MAX;
    return 0;
}

static void expiry(void *arg, struct expiry *ret) { *ret = (struct expiry){ .first = w.first }; }
static uint64_t first(void *arg) { return w.first; }
static uint64_t last(void *arg) { return w.last; }
static uint64_t history(void *arg) { return w.history; }
static uint64_t archived(void *arg) { return w.archived; }

static const struct record_source source = { .get = get,
                                             .expiry = expiry,
                                             .first = first,
                                             .last = last,
                                             .history = history,
                                             .archived = archived,
                                             .epoch_end = epoch_end,
                                             .first_cut = first_cut };

static int load(void *arg, struct consumer_place *ret)
{
    *ret = w.saved;
    return 0;
}

static int take_back(void *arg, enum follow_code why, uint64_t kept)
{
    if (why == FOLLOW_AHEAD)
        return -EAGAIN;
    TELL("back to %d, ", (int)kept);
    w.saved = (struct consumer_place){ .at = { w.epoch[kept], kept, POSITION_RECORD_END } };
    return 0;
}

static int missed(void *arg, uint64_t from, uint64_t to)
{
    TELL("missed %d-%d, ", (int)from, (int)to - 1);
    return 0;
}

static int take(void *arg, const struct log_record *r, const void *payload, uint32_t slot)
{
    TELL("%d ", (int)r->index);
    return 0;
}

static int save(void *arg, const struct consumer_place *place)
{
    if (w.save_error == 0)
        w.saved = *place;
    return w.save_error;
}

static const struct consumer_kind kind = {
    "test", false, load, take_back, missed, take, save, false
};

static void write_from(uint64_t from, uint64_t to, uint64_t epoch)
{
    w.history += from <= w.last;
    for (w.last = to; from <= to; from++) {
        w.epoch[from] = epoch;
        w.term[from] = 2;
    }
}

static void expect(int result, const char *told, uint64_t held)
{
    char names[32];
    int e;

    w.told[0] = '\0';
    while ((e = consumer_step(&w.c, &w.job, UINT64_MAX)) == 1)
        assert_true(strlen(w.told) < 100);
    assert_int_equal(e, result);
    assert_string_equal(w.told, told);
    assert_int_equal(log_holds_allow(&w.all, RECORDS, names, sizeof names), held);
    assert_string_equal(names, "test");
}

static void restart(void) { consumer_init(&w.c, &kind, NULL, &source, &w.all); }

static int set_up(void **state)
{
    w = (struct world){ .first = 1, .cut_epoch = 1 };
    write_from(1, 5, 1);
    restart();
    expect(0, "1 2 3 4 5 ", 6);
    return 0;
}

static void a_restart_waits_for_the_log_and_repeats_nothing(void **state)
{
    restart();
    w.last = 3;
    expect(-EAGAIN, "", 0);
    write_from(4, 7, 1);
    expect(0, "6 7 ", 8);
}

static void a_failover_takes_back(void **state)
{
    write_from(4, 6, 2);
    expect(0, "back to 3, 4 5 6 ", 7);
}

static void a_prune_does_not_hide_a_failover(void **state)
{
    write_from(4, 9, 2);
    w.first = 8;
    restart();
    expect(0, "back to 3, missed 4-7, 8 9 ", 10);
}

/* The new epoch begins after records 3 to `end` of a leader that the node had seen deposed. */
static void fail_over_to_a_deposed_leader(uint64_t end)
{
    write_from(3, end, 1);
    for (uint64_t i = 1; i <= end; i++)
        w.term[i] = 1;
    write_from(end + 1, 8, 2);
    w.cut = 3;
}

static void logs_that_part_before_the_epochs_end_go_back_to_the_cut(void **state)
{
    fail_over_to_a_deposed_leader(4);
    expect(0, "back to 2, 3 4 5 6 7 8 ", 9);
}

static void a_place_without_a_term_goes_back_to_the_cut_once(void **state)
{
    const struct consumer_place vague = { .at = w.saved.at };

    w.saved = vague;
    fail_over_to_a_deposed_leader(6);
    expect(0, "back to 2, 3 4 5 6 7 8 ", 9);
    w.saved = vague;
    w.c.is_loaded = false;
    expect(0, "6 7 8 ", 9);
}

static void an_archived_place_of_a_cut_record_goes_back(void **state)
{
    fail_over_to_a_deposed_leader(6);
    w.archived = 5;
    expect(0, "back to 2, 3 4 5 6 7 8 ", 9);
}

static void a_place_that_names_the_new_record_stays(void **state)
{
    fail_over_to_a_deposed_leader(6);
    w.saved.term = 1ull << CLUSTER_EPOCH_SHIFT | 1;
    restart();
    expect(0, "6 7 8 ", 9);
    w.saved = (struct consumer_place){ { 1, 5, POSITION_RECORD_END },
                                       .term = 1ull << CLUSTER_EPOCH_SHIFT | 1 };
    w.first = 6;
    restart();
    expect(0, "6 7 8 ", 9);
}

static void a_prune_does_not_hide_a_cut_record(void **state)
{
    fail_over_to_a_deposed_leader(6);
    w.first = 6;
    expect(0, "back to 2, missed 3-5, 6 7 8 ", 9);
}

static void a_place_in_an_abandoned_epoch_goes_back_to_the_cut(void **state)
{
    write_from(6, 7, 2);
    expect(0, "6 7 ", 8);
    write_from(6, 9, 3);
    w.cut = 6;
    w.cut_epoch = 2;
    expect(0, "back to 5, 6 7 8 9 ", 10);
}

static void a_prune_does_not_hide_an_abandoned_epoch(void **state)
{
    write_from(6, 7, 2);
    expect(0, "6 7 ", 8);
    write_from(6, 10, 3);
    w.cut = 6;
    w.cut_epoch = 2;
    w.first = 9;
    restart();
    expect(0, "back to 5, missed 6-8, 9 10 ", 11);
}

static void a_reader_is_sent_back_to_the_cut_once(void **state)
{
    struct follow_fault fault;

    fail_over_to_a_deposed_leader(4);
    for (w.first = 1; w.first <= 6; w.first++) {
        assert_int_equal(position_check(&source, &w.saved.at, &fault), FOLLOW_TAKEN_BACK);
        assert_int_equal(fault.resume.epoch, 1);
        assert_int_equal(fault.resume.index, 2);
        assert_non_null(
            strstr(fault.message, "a forced failover has removed events: continue after 1-2-"));
    }
    w.first = 1;
    for (uint64_t i = 2; i <= 4; i++)
        assert_int_equal(position_check(&source, &(struct ingestion_id){ 1, i, 0 }, &fault),
                         FOLLOW_OK);
}

static void the_cut_of_an_earlier_epoch_sends_no_reader_back(void **state)
{
    struct follow_fault fault;

    write_from(6, 7, 2);
    write_from(8, 9, 4);
    w.cut = 3;
    w.cut_epoch = 3;
    for (w.first = 1; w.first <= 5; w.first++) {
        assert_int_equal(position_check(&source, &(struct ingestion_id){ 2, 9, 0 }, &fault),
                         FOLLOW_TAKEN_BACK);
        assert_int_equal(fault.resume.index, 7);
    }
}

static void another_copy_of_the_log_begins_anew(void **state)
{
    w.saved.time_ns++;
    restart();
    expect(0, "back to 0, 1 2 3 4 5 ", 6);
}

static void what_is_not_saved_is_held_and_comes_again(void **state)
{
    write_from(6, 7, 1);
    w.save_error = -ENOSPC;
    expect(-ENOSPC, "6 7 ", 6);
    w.save_error = 0;
    expect(0, "6 7 ", 8);
}

static void only_archived_records_need_the_bucket(void **state)
{
    write_from(6, 7, 1);
    w.bucket_is_away = true;
    w.archived = 6;
    restart();
    expect(-EREMOTEIO, "", 6);
    w.archived = 5;
    expect(0, "6 7 ", 8);
}

static void all_that_are_in_the_way_are_named(void **state)
{
    char names[32];

    log_hold_move(log_hold_get(&w.all, "other"), 3);
    assert_int_equal(log_holds_allow(&w.all, 7, names, sizeof names), 3);
    assert_string_equal(names, "test, other");
    log_hold_move(log_hold_get(&w.all, "other"), 7);
    consumer_release(&w.c);
    assert_int_equal(log_holds_allow(&w.all, 7, names, sizeof names), 7);
    assert_string_equal(names, "");
}

#define T(name) cmocka_unit_test_setup(name, set_up)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_restart_waits_for_the_log_and_repeats_nothing),
        T(a_failover_takes_back),
        T(a_prune_does_not_hide_a_failover),
        T(logs_that_part_before_the_epochs_end_go_back_to_the_cut),
        T(a_place_without_a_term_goes_back_to_the_cut_once),
        T(an_archived_place_of_a_cut_record_goes_back),
        T(a_place_that_names_the_new_record_stays),
        T(a_prune_does_not_hide_a_cut_record),
        T(a_place_in_an_abandoned_epoch_goes_back_to_the_cut),
        T(a_prune_does_not_hide_an_abandoned_epoch),
        T(a_reader_is_sent_back_to_the_cut_once),
        T(the_cut_of_an_earlier_epoch_sends_no_reader_back),
        T(another_copy_of_the_log_begins_anew),
        T(what_is_not_saved_is_held_and_comes_again),
        T(only_archived_records_need_the_bucket),
        T(all_that_are_in_the_way_are_named),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
