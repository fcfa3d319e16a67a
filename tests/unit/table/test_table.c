/*
 * test_table.c - the table's writer through appends, faults, failovers and retention.
 */
#include "tests/unit/table/writer_rig.h"

/* --- appending -------------------------------------------------------------------------------- */

static void events_are_committed_in_time_and_nothing_else_is(void **state)
{
    run(1);
    assert_table(0);
    add(TRADE, 10, 0, 2);
    run(20);
    add(QUOTE, 10, 0, 1);
    assert_int_equal(figures()->state.rows, 0);
    run(15);
    assert_table(30);
    assert_int_equal(figures()->state.files, 3);
    assert_int_equal(figures()->commits, 2);
    add_other_record();
    restart();
    run(200);
    assert_int_equal(figures()->commits, 0);
    assert_table(30);
}

static void history_that_exceeds_the_memory_ends_in_one_file_a_day(void **state)
{
    for (unsigned i = 0; i < 3; i++)
        add(TRADE, 60, 1, 40);
    run(35);
    assert_table(7200);
    assert_true(figures()->state.files > 80);
    skip_hours(1);
    assert_table(7200);
    assert_int_equal(figures()->state.files, 40);
}

static void history_that_is_scattered_over_many_days_is_read_in_passes(void **state)
{
    for (unsigned symbol = 0; symbol < 30; symbol++)
        add(TRADE, 1, 1, 200);
    run(35);
    add(QUOTE, 5, 0, 1);
    run(35);
    assert_table(6005);
    assert_int_equal(figures()->state.files, 201);
    assert_int_equal(figures()->commits, 3);
    for (unsigned symbol = 0; symbol < 250; symbol++) /* more than one round */
        add(TRADE, 1, 1, 130);
    request_rebuild();
    run(45);
    assert_table(38505);
}

static void a_day_that_goes_on_keeps_few_files(void **state)
{
    for (unsigned i = 0; i < 50; i++) {
        add(TRADE, 3, 0, 1);
        run(32);
        assert_true(figures()->state.files <= TABLE_MERGE_FILES + 2);
    }
    assert_table(150);
}

static void compaction_reads_only_the_records_of_its_files(void **state)
{
    add(TRADE, 5, 3, 1);
    run(32);
    for (unsigned i = 0; i < 500; i++)
        add_other_record();
    add(TRADE, 1, 3, 1);
    run(32);
    t.reads = 0;
    skip_hours(1);
    assert_in_range(t.reads, 2, 40);
    assert_int_equal(figures()->state.files, 1);
    assert_table(6);
}

static void a_record_that_cannot_be_read_holds_up_only_its_own_files(void **state)
{
    for (unsigned i = 0; i < 4; i++) {
        add(TRADE, 5, 1 + i / 2, 1);
        run(32);
    }
    t.unreadable = 2;
    skip_hours(1);
    assert_int_equal(figures()->state.files, 3);
    t.unreadable = 0;
    skip_hours(1);
    assert_int_equal(figures()->state.files, 2);
    assert_table(20);
}

static void a_record_that_is_pruned_during_a_rewrite_holds_up_nothing(void **state)
{
    for (unsigned i = 0; i < 4; i++)
        add(TRADE, 5, 1, 1);
    run(32);
    t.table.compact_after_s = 1;
    t.expiry.first = 3;
    t.pruned_when_read = 3;
    run(5);
    assert_int_equal(t.expiry.first, 4);
    assert_table(10);
}

static void slow_removals_do_not_make_events_late(void **state)
{
    uint64_t added_ns;

    for (unsigned i = 0; i < 4; i++) {
        add(TRADE, 1, 1, 50);
        run(32);
    }
    skip_hours(1);
    t.table.snapshot_age_s_max = 0;
    t.remove_ns = NS_PER_S / 2;
    restart();
    added_ns = t.now_ns;
    add(QUOTE, 1, 0, 10);
    while (figures()->state.rows < 210)
        t.now_ns += step(t.writer, 1) ? 0 : NS_PER_S;
    assert_in_range((t.now_ns - added_ns) / NS_PER_S, 0, t.table.delay_s_max);
    assert_table(210);
}

/* --- faults ----------------------------------------------------------------------------------- */

/* Appends, a compaction, a failover and retention. */
static void live_through_everything(void)
{
    add(TRADE, 2, 1, 1);
    run(32);
    add(TRADE, 3, 1, 1);
    run(32);
    skip_hours(1);
    add(QUOTE, 1, 0, 1);
    fail_over(2);
    add(QUOTE, 7, 0, 1);
    run(32);
    expire(TRADE, BEGIN_NS + NS_PER_S);
    run(32);
}

static void any_call_of_the_bucket_may_fail_before_or_after_its_work(void **state)
{
    unsigned calls;

    live_through_everything();
    calls = t.calls;
    assert_true(calls > 50);
    for (unsigned at = 2; at <= 2 * calls + 1; at++) {
        assert_int_equal(end(state) ?: begin(state), 0);
        t.fail_at = at / 2;
        t.fails_late = at % 2;
        live_through_everything();
        t.fail_at = 0;
        if (verified()->rows != 7 || figures()->problem[0] != '\0')
            fail_msg("call %u, %s: %s", at / 2, t.fails_late ? "late" : "early",
                     figures()->problem);
        assert_table(7);
    }
}

static void a_full_bucket_is_a_problem_until_it_has_room(void **state)
{
    run(1);
    t.is_full = true;
    add(TRADE, 10, 0, 1);
    run(200);
    assert_has(figures()->problem, "the bucket is full");
    assert_in_range(figures()->failures, 10, 30);
    t.is_full = false;
    run(15);
    assert_table(10);
}

static void two_leaders_at_once_write_each_event_once(void **state)
{
    struct writer *deposed = open_writer();

    t.table.delay_s_max = t.table.compact_after_s = 2;
    t.table.snapshot_age_s_max = 0;
    srandom(1);
    for (unsigned i = 0; i < 300; i++, t.now_ns += NS_PER_S / 4) {
        if (i % 10 == 0)
            add(TRADE, 2, 1, 2);
        (void)step(random() % 2 ? deposed : t.writer, 1);
    }
    assert_true(writer_figures(deposed)->commits > 0 && figures()->commits > 0);
    writer_close(deposed);
    run(25);
    assert_table(120);
}

static void a_failover_takes_rows_back_and_stops_the_old_leader(void **state)
{
    struct writer *old;

    add(TRADE, 10, 0, 1);
    add(TRADE, 20, 0, 2);
    run(32);
    old = t.writer;
    t.writer = open_writer();
    fail_over(2);
    assert_has(verified()->difference[0], "a failover has cut");
    run(1);
    assert_table(10);
    add(TRADE, 20, 0, 2);
    for (unsigned i = 0; i < 40; i++, t.now_ns += NS_PER_S)
        (void)step(old, 1);
    assert_has(writer_figures(old)->problem, "a leader of epoch 2 writes the table");
    writer_close(old);
    assert_table(10);
    run(2);
    assert_table(50);
}

/* Record 2 has 10 trades, and is followed by three of a second leader, with 20 trades each. */
static void write_with_two_leaders(void)
{
    add(TRADE, 10, 0, 1);
    run(32);
    t.term = 2;
    for (unsigned i = 0; i < 3; i++)
        add(TRADE, 20, 0, 1);
    run(32);
    assert_table(70);
}

/* The other region has not heard of the second leader, and has more records of the first. */
static void fail_over_to_the_deposed_leader(unsigned records)
{
    cut_after(2);
    t.term = 1;
    for (unsigned i = 0; i < records; i++)
        add(QUOTE, 1, 0, 1);
    fail_over(t.chain.n);
    restart();
}

static void logs_that_diverge_before_the_end_of_an_epoch_leave_no_wrong_row(void **state)
{
    for (unsigned records = 1; records <= 4; records++) {
        assert_int_equal(end(state) ?: begin(state), 0);
        write_with_two_leaders();
        fail_over_to_the_deposed_leader(records);
        assert_has(verified()->difference[0], "a failover has cut");
        run(35);
        assert_table(10 + records);
        assert_int_equal(figures()->commits, 3); /* the epoch, the way back, and the new rows */
        restart();
        run(35);
        assert_int_equal(figures()->commits, 0);
    }
}

static void a_failover_back_to_the_first_region_brings_its_rows_again(void **state)
{
    write_with_two_leaders();
    fail_over_to_the_deposed_leader(3);
    run(35);
    assert_table(13);
    cut_after(2);
    t.epoch = 1;
    t.term = 2;
    for (unsigned i = 0; i < 5; i++)
        add(TRADE, 20, 0, 1);
    t.epoch = 2;
    fail_over(t.chain.n);
    run(35);
    assert_table(110);
}

static void a_failover_within_one_term_reads_only_the_files_at_the_cut(void **state)
{
    write_with_two_leaders();
    fail_over(4);
    t.unreadable = 2;
    run(2);
    t.unreadable = 0;
    assert_int_equal(figures()->at.index, 4);
    assert_table(50);
}

static void a_table_that_has_outlived_its_terms_is_made_again_in_one_commit(void **state)
{
    write_with_two_leaders();
    for (unsigned i = 0; i < PROGRESS_TERMS; i++) {
        t.term++;
        add(TRADE, 1, 0, 1);
        run(32);
    }
    fail_over_to_the_deposed_leader(2);
    run(2);
    assert_int_equal(figures()->commits, 2);
    assert_true(figures()->state.snapshots > PROGRESS_TERMS);
    assert_table(12);
}

/* Commits the summary as earlier releases write it. */
static void drop_the_terms(void)
{
    struct progress_text text;
    struct iceberg_change change = { .property = text.property,
                                     .properties = 5, /* those in front of the terms */
                                     .keep_ms = 3600000 };
    struct data_files files = { 0 };
    struct bucket_call c = { 0 };
    struct iceberg *table;
    struct progress p;

    assert_int_equal(site_open_table(&table, &t.site, c.why), 0);
    assert_int_equal(progress_load(table, &c, &p, &files), 0);
    progress_write(&p, &text);
    assert_int_equal(iceberg_commit(table, &c, &change), 0);
    assert_null(iceberg_summary(table, "sluice.terms"));
    data_files_fini(&files);
    iceberg_close(table);
}

static void a_table_without_terms_is_made_again_if_it_may_have_wrong_rows(void **state)
{
    for (unsigned records = 1; records <= 4; records++) {
        assert_int_equal(end(state) ?: begin(state), 0);
        write_with_two_leaders();
        drop_the_terms();
        fail_over_to_the_deposed_leader(records);
        run(35);
        assert_table(10 + records);
    }
}

static void a_table_without_terms_goes_on_if_the_log_has_its_record(void **state)
{
    write_with_two_leaders();
    drop_the_terms();
    fail_over(5);
    restart();
    add(QUOTE, 1, 0, 1);
    t.unreadable = 2;
    run(35);
    fail_over(6);
    run(2);
    t.unreadable = 0;
    assert_table(70);
}

static void another_cluster_gets_the_table_only_by_a_rebuild(void **state)
{
    add(TRADE, 10, 0, 1);
    run(32);
    t.site.owner = "restored";
    add(TRADE, 5, 0, 1);
    restart();
    run(40);
    assert_has(figures()->problem, "give this cluster another table.name");
    assert_int_equal(figures()->commits, 0);
    request_rebuild();
    run(12);
    assert_table(15);
    assert_int_equal(site_has_request(&t.site, &(struct bucket_call){ 0 }), 0);
}

static void a_log_that_was_put_back_from_a_copy_does_not_continue_the_table(void **state)
{
    add(TRADE, 10, 0, 1);
    run(32);
    free((void *)t.chain.at[--t.chain.n].payload);
    add(TRADE, 10, 0, 1);
    restart();
    run(2);
    assert_has(figures()->problem, "another copy of this log");
    assert_has(verified()->difference[0], "another copy of this log");
    request_rebuild();
    run(12);
    assert_table(10);
}

static void prune_past_the_table(void)
{
    for (unsigned i = 0; i < 3; i++)
        add(TRADE, 5, 0, 1);
    t.expiry.first = t.removed_before = t.chain.n;
    restart();
    run(32);
}

/* Node 1 writes the table. Then node 2 of a copy leads. */
static void become_a_copy(void)
{
    run(2);
    add(TRADE, 10, 0, 1);
    run(32);
    assert_int_equal(unlink(path_of("table-claims")), 0);
    t.site.node = 2;
    cut_after(1);
}

static void assert_refused_until_a_rebuild(void)
{
    assert_has(figures()->problem, "another copy of this log");
    assert_int_equal(figures()->commits, 0);
    request_rebuild();
    run(12);
    assert_table(5);
    prune_past_the_table();
    assert_table(5);
}

static void a_copy_stays_refused_after_a_prune_and_a_restart(void **state)
{
    become_a_copy();
    drop_the_terms(); /* and the node, so that no claim is asked for */
    add(TRADE, 10, 0, 1);
    restart();
    run(2);
    prune_past_the_table();
    assert_refused_until_a_rebuild();
}

static void a_copy_that_prunes_before_it_sees_the_table_is_refused(void **state)
{
    become_a_copy();
    prune_past_the_table();
    assert_refused_until_a_rebuild();
}

static void a_pruned_position_that_is_later_than_the_first_record_is_refused(void **state)
{
    become_a_copy();
    drop_the_terms();
    t.now_ns = BEGIN_NS;
    prune_past_the_table();
    assert_refused_until_a_rebuild();
}

static void an_overtaken_writer_goes_on_if_it_has_written_or_compared_the_table(void **state)
{
    add(TRADE, 10, 0, 1);
    run(32);
    prune_past_the_table();
    assert_table(5);
    assert_int_equal(unlink(path_of("table-claims")), 0);
    restart();
    run(2);
    prune_past_the_table();
    assert_table(5);
}

static void an_empty_table_is_refused_only_if_its_writer_denies_it(void **state)
{
    add(TRADE, 10, 0, 1);
    run(32);
    add_other_record();
    t.expiry.first = t.removed_before = t.chain.n;
    run(32);
    assert_table(0);
    assert_int_equal(unlink(path_of("table-claims")), 0);
    restart();
    run(2);
    assert_string_equal(figures()->problem, "");
    claims_confirm(&t.claims, claims_hash("another", 7));
    prune_past_the_table();
    assert_refused_until_a_rebuild();
}

static void a_table_that_has_vanished_is_made_again_only_on_request(void **state)
{
    add(TRADE, 10, 0, 1);
    run(32);
    assert_int_equal(nftw(path_of("events"), remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
    run(15);
    assert_has(figures()->problem, "had the table, and has none now");
    assert_has(verified()->difference[0], "there is no table");
    request_rebuild();
    run(12);
    assert_table(10);
}

static void appends_go_on_during_a_rebuild_and_readers_see_a_whole_table(void **state)
{
    uint64_t rows = 9000, commits;

    t.table.delay_s_max = 2;
    add(TRADE, 3000, 0, 3);
    run(3);
    request_rebuild();
    commits = figures()->commits;
    do {
        t.now_ns += NS_PER_S;
        (void)step(t.writer, 1);
        assert_in_range(figures()->state.rows, 9000, rows);
        add(QUOTE, 1, 0, 1);
        rows++;
    } while (site_has_request(&t.site, &(struct bucket_call){ 0 }));
    assert_true(figures()->commits > commits + 1);
    run(3);
    assert_table(rows);
}

static void add_price_with_decimals(unsigned type, unsigned decimals)
{
    const struct event_log_event e = { type, "feed", "id", "A", BEGIN_NS, 4, 1, decimals, 0 };
    uint8_t event[512];

    t.chain.time_ns = t.now_ns;
    chain_add_event(&t.chain, event, event_log_encode(event, &e), t.now_ns);
    chain_flush(&t.chain);
}

static void rounding_is_known_for_as_long_as_the_table_has_its_files(void **state)
{
    add_price_with_decimals(TRADE, 11);
    add_price_with_decimals(QUOTE, 14);
    run(32);
    restart();
    run(1);
    assert_int_equal(figures()->decimals_needed, 14);
    expire(QUOTE, t.now_ns);
    add_price_with_decimals(QUOTE, 9);
    run(32);
    assert_table(2);
    assert_int_equal(figures()->decimals_needed, 11);
}

static void a_table_changes_its_shape_in_one_commit_whichever_call_fails(void **state)
{
    add_price_with_decimals(TRADE, 11);
    run(32);
    for (unsigned call = 1, rows = 2;; call++, rows++) {
        const unsigned before = t.shape.decimals;

        t.shape.decimals = before == 9 ? 11 : 9;
        restart();
        add(QUOTE, 1, 0, 1);
        run(32);
        assert_int_equal(figures()->state.shape.decimals, before);
        request_rebuild();
        restart();
        t.fail_at = t.calls + (call + 1) / 2;
        t.fails_late = call % 2;
        run(3);
        const bool has_failed = t.calls >= t.fail_at;

        t.fail_at = 0;
        run(65);
        assert_table(rows);
        assert_int_equal(figures()->state.shape.decimals, t.shape.decimals);
        assert_int_equal(figures()->decimals_needed, t.shape.decimals == 9 ? 11 : 0);
        if (!has_failed)
            break;
    }
}

static void a_cleaning_that_fails_does_not_end_a_rebuild(void **state)
{
    add(TRADE, 3000, 0, 3);
    run(32);
    request_rebuild();
    for (; figures()->rebuild_index == 0; t.now_ns += NS_PER_S)
        (void)step(t.writer, 1);
    t.now_ns += 3600 * NS_PER_S;
    t.fail_at = t.calls + 1;
    (void)step(t.writer, 1);
    assert_has(figures()->problem, "the bucket is away");
    assert_true(figures()->rebuild_index > 0);
    run(5);
    assert_table(9000);
}

static void verify_names_files_that_are_missing_cut_or_changed(void **state)
{
    struct iceberg_state s;
    const sluice_v1_TableVerification *v;
    int fd;

    add(TRADE, 10, 0, 3);
    run(32);
    s = figures()->state;
    assert_int_equal(unlink(path_of(s.file[0].name)) ?: truncate(path_of(s.file[1].name), 9), 0);
    fd = open(path_of(s.file[2].name), O_WRONLY);
    assert_int_equal(pwrite(fd, "x", 1, 0), 1);
    close(fd);
    v = verified();
    assert_int_equal(v->differences, 3);
    assert_has(v->difference[0], "2024-10-02 trade: ");
    assert_has(v->difference[0], "is missing");
    assert_has(v->difference[1], "has 9 bytes in place of");
    assert_has(v->difference[2], "checksum");
    skip_hours(1);
    assert_has(figures()->problem, "sluice table rebuild");
    request_rebuild();
    run(25);
    assert_table(30);
}

static void verify_names_days_whose_counts_differ(void **state)
{
    const sluice_v1_TableVerification *v;

    add(TRADE, 10, 0, 1);
    run(32);
    free((void *)t.chain.at[--t.chain.n].payload);
    add(TRADE, 4, 0, 2);
    v = verified();
    assert_int_equal(v->differences, 3);
    assert_has(v->difference[2], "another copy of this log");
    assert_has(v->difference[0], "has 10 rows, but the log has 4 events");
    assert_string_equal(v->difference[1],
                        "2024-10-03 trade: 4 events from index 2 on are in no file");
}

/* --- retention and names ---------------------------------------------------------------------- */

static void retention_removes_the_files_of_a_type_and_a_longer_one_brings_them_back(void **state)
{
    add(TRADE, 10, 0, 1);
    add(QUOTE, 20, 0, 1);
    run(32);
    expire(QUOTE, t.now_ns);
    run(2);
    assert_table(10);
    restart();
    expire(QUOTE, 0);
    run(2);
    assert_table(30);
    run(100);
    assert_int_equal(figures()->commits, 1);
}

static void expired_rows_leave_a_file_after_a_day_and_pruned_ones_at_once(void **state)
{
    for (unsigned i = 0; i < 3; i++) {
        add(TRADE, 10, 5, 1);
        run(32);
        skip_hours(48);
    }
    assert_int_equal(figures()->state.files, 1);
    expire(TRADE, BEGIN_NS + DAY_NS);
    run(2);
    assert_table(30);
    expire(TRADE, BEGIN_NS + TABLE_EXPIRED_NS + NS_PER_S);
    run(2);
    assert_table(20);
    t.expiry.first = 4;
    run(2);
    assert_table(10);
}

static void retention_that_overtakes_the_writer_is_counted(void **state)
{
    add(TRADE, 10, 0, 1);
    run(32);
    for (unsigned i = 0; i < 3; i++)
        add(TRADE, 5, 0, 1);
    t.expiry.first = 5;
    restart();
    run(32);
    assert_table(5);
    assert_int_equal(figures()->overtaken, 2);
}

static void files_follow_the_name_of_their_type(void **state)
{
    add(64, 10, 0, 1);
    run(32);
    assert_string_equal(figures()->state.file[0].type, "64");
    t.own_type = "a_name_of_all_the_31_characters";
    run(2);
    assert_string_equal(figures()->state.file[0].type, t.own_type);
    assert_table(10);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        TEST(events_are_committed_in_time_and_nothing_else_is),
        TEST(history_that_exceeds_the_memory_ends_in_one_file_a_day),
        TEST(history_that_is_scattered_over_many_days_is_read_in_passes),
        TEST(a_day_that_goes_on_keeps_few_files),
        TEST(compaction_reads_only_the_records_of_its_files),
        TEST(a_record_that_cannot_be_read_holds_up_only_its_own_files),
        TEST(a_record_that_is_pruned_during_a_rewrite_holds_up_nothing),
        TEST(slow_removals_do_not_make_events_late),
        TEST(any_call_of_the_bucket_may_fail_before_or_after_its_work),
        TEST(a_full_bucket_is_a_problem_until_it_has_room),
        TEST(two_leaders_at_once_write_each_event_once),
        TEST(a_failover_takes_rows_back_and_stops_the_old_leader),
        TEST(logs_that_diverge_before_the_end_of_an_epoch_leave_no_wrong_row),
        TEST(a_failover_back_to_the_first_region_brings_its_rows_again),
        TEST(a_failover_within_one_term_reads_only_the_files_at_the_cut),
        TEST(a_table_that_has_outlived_its_terms_is_made_again_in_one_commit),
        TEST(a_table_without_terms_is_made_again_if_it_may_have_wrong_rows),
        TEST(a_table_without_terms_goes_on_if_the_log_has_its_record),
        TEST(another_cluster_gets_the_table_only_by_a_rebuild),
        TEST(a_log_that_was_put_back_from_a_copy_does_not_continue_the_table),
        TEST(a_copy_stays_refused_after_a_prune_and_a_restart),
        TEST(a_copy_that_prunes_before_it_sees_the_table_is_refused),
        TEST(a_pruned_position_that_is_later_than_the_first_record_is_refused),
        TEST(an_overtaken_writer_goes_on_if_it_has_written_or_compared_the_table),
        TEST(an_empty_table_is_refused_only_if_its_writer_denies_it),
        TEST(a_table_that_has_vanished_is_made_again_only_on_request),
        TEST(appends_go_on_during_a_rebuild_and_readers_see_a_whole_table),
        TEST(rounding_is_known_for_as_long_as_the_table_has_its_files),
        TEST(a_table_changes_its_shape_in_one_commit_whichever_call_fails),
        TEST(a_cleaning_that_fails_does_not_end_a_rebuild),
        TEST(verify_names_files_that_are_missing_cut_or_changed),
        TEST(verify_names_days_whose_counts_differ),
        TEST(retention_removes_the_files_of_a_type_and_a_longer_one_brings_them_back),
        TEST(expired_rows_leave_a_file_after_a_day_and_pruned_ones_at_once),
        TEST(retention_that_overtakes_the_writer_is_counted),
        TEST(files_follow_the_name_of_their_type),
    };

    report_init(REPORT_ERROR, REPORT_TEXT, STDERR_FILENO);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
