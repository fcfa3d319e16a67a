/*
 * test_uncertain.c - where a failover sends a subscriber back to, if the lost nodes may have
 * committed other entries before the end of the epoch.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "cluster/cluster.h"
#include "cluster/core.h"
#include "serve/subscribe/subscription.h"

#define EPOCH_END 10u

static sluice_v1_Audit failover;
static uint64_t after_epoch, applied = EPOCH_END + 1, begins = 1;

static int get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    static uint8_t payload[sluice_v1_Audit_size + 8];

    assert_in_range(index, begins, applied);
    *ret = (struct log_record){ .index = index,
                                .term = 1ull << CLUSTER_EPOCH_SHIFT | 1,
                                .time_ns = index,
                                .type = LOG_BARRIER };
    if (index > EPOCH_END) {
        ret->term = (index > EPOCH_END + 2 ? 5ull : 3ull) << CLUSTER_EPOCH_SHIFT;
        ret->type = LOG_AUDIT;
        ret->payload_bytes =
            (uint32_t)cluster_encode(payload, sizeof payload, sluice_v1_Audit_fields, &failover);
    }
    *ret_payload = payload;
    return 0;
}

/* A record's time is its index. Only the names "spare" and "slow" have moved since the failover. */
static int named(void *arg, const char *name, uint32_t share, struct stored_position *ret)
{
    if (strcmp(name, "spare") == 0)
        *ret = (struct stored_position){ EPOCH_END + 1, EPOCH_END + 2 };
    else if (strcmp(name, "slow") == 0)
        *ret = (struct stored_position){ 7, EPOCH_END + 2 };
    else
        *ret = (struct stored_position){ strcmp(name, "ahead") == 0 ? 8 : 3, EPOCH_END };
    return 0;
}

/* The last event before the log's beginning is 1-8-0. */
static void expiry(void *arg, struct expiry *ret)
{
    *ret = (struct expiry){ .first = begins, .last_pruned = { 1, begins > 8 ? 8 : 0, 0 } };
}

static int epoch_end(void *arg, uint64_t epoch, uint64_t later, struct epoch_end *ret)
{
    *ret = (struct epoch_end){ EPOCH_END + 1, 3, 1 };
    return 0;
}

static uint64_t first(void *arg) { return begins; }
static uint64_t last(void *arg) { return applied; }
static uint64_t epoch(void *arg) { return 3; }
static uint64_t history(void *arg) { return 0; }

static const struct record_source source = { .get = get,
                                             .expiry = expiry,
                                             .first = first,
                                             .last = last,
                                             .history = history,
                                             .epoch = epoch,
                                             .epoch_end = epoch_end,
                                             .named = named };

/* The position to go back to; "" if the subscription is accepted. */
static const char *sent_back(const char *after, const char *name)
{
    static sluice_v1_Error error;
    sluice_v1_Subscribe q = sluice_v1_Subscribe_init_zero;
    struct subscription *s = NULL;
    unsigned code;

    strcpy(q.after, after);
    strcpy(q.name, name);
    q.session = 1;
    q.after_epoch = after_epoch;
    code = subscription_open(&s, &source, &q, &error);
    if (code == 0)
        subscription_close(s);
    else if (code == sluice_v1_ErrorCode_ERROR_NOT_READY)
        return "later";
    else if (strstr(error.message, "failover may have removed your last ones") != NULL)
        return "in doubt";
    else
        assert_int_equal(code, sluice_v1_ErrorCode_ERROR_TAKEN_BACK);
    return error.position;
}

static void a_reader_goes_back_in_front_of_uncertain_entries(void **state)
{
    failover.uncertain = 0;
    assert_string_equal(sent_back("1-15-0", ""), "1-10-0");
    failover.uncertain = 8;
    assert_string_equal(sent_back("1-15-0", ""), "1-7-0");
    assert_string_equal(sent_back("1-7-0", ""), "");
    assert_string_equal(sent_back("1-9-0", ""), ""); /* a reader of this log gets there, too */
}

static void but_not_past_the_position_of_its_name(void **state)
{
    failover.uncertain = 8;
    assert_string_equal(sent_back("1-15-0", "behind"), "1-7-0");
    assert_string_equal(sent_back("1-15-0", "ahead"), "1-8-0");
}

static void a_position_among_them_is_taken_back_if_the_lost_nodes_gave_it(void **state)
{
    failover.uncertain = 8;
    after_epoch = 1;
    assert_string_equal(sent_back("1-7-0", ""), "");
    assert_string_equal(sent_back("1-8-0", ""), "1-7-0");
    assert_string_equal(sent_back("1-10-0", ""), "1-7-0");
    assert_string_equal(sent_back("1-8-0", "ahead"), "");
    assert_string_equal(sent_back("3-11-0", ""), "");
    after_epoch = 3;
    assert_string_equal(sent_back("1-9-0", ""), "");
    assert_string_equal(sent_back("3-11-0", ""), "");
    after_epoch = 4; /* which may have other entries there */
    assert_string_equal(sent_back("1-9-0", ""), "later");
    after_epoch = 2; /* which was abandoned */
    assert_string_equal(sent_back("1-9-0", ""), "1-7-0");
    after_epoch = 1;
    applied = EPOCH_END;
    assert_string_equal(sent_back("1-9-0", ""), "later");
    applied = EPOCH_END + 1;
    failover.uncertain = 1;
    assert_string_equal(sent_back("1-9-0", ""), "1-1-0");
    assert_string_equal(sent_back("1-1-0", ""), "");
    failover.uncertain = 0;
    assert_string_equal(sent_back("1-9-0", ""), "");
}

static void without_the_epoch_only_a_position_among_them_gets_a_warning(void **state)
{
    sluice_v1_Subscribe q = { .after = "1-8-0" };
    struct subscription *s;
    sluice_v1_Error error;

    for (failover.uncertain = 0; failover.uncertain <= EPOCH_END; failover.uncertain++) {
        assert_int_equal(subscription_open(&s, &source, &q, &error), 0);
        assert_int_equal(subscription_warning(s) != NULL,
                         failover.uncertain > 0 && failover.uncertain <= 8);
        subscription_close(s);
    }
}

static void a_prune_does_not_hide_that(void **state)
{
    failover.uncertain = 8;
    applied = EPOCH_END + 2;
    after_epoch = 1;
    begins = 9;
    assert_string_equal(sent_back("1-8-0", ""), "1-7-2047");
    failover.uncertain = 5; /* nor does the loss of its next events */
    assert_string_equal(sent_back("1-6-0", ""), "1-4-2047");
    begins = EPOCH_END + 1; /* with the failover's record */
    assert_string_equal(sent_back("1-8-0", ""), "1-4-2047");
    failover.uncertain = 0;
    assert_string_equal(sent_back("1-8-0", ""), "");
    begins = EPOCH_END + 2; /* the failover's record is gone, too */
    assert_string_equal(sent_back("1-8-0", ""), "in doubt");
    assert_string_equal(sent_back("3-11-2047", ""), "");
    after_epoch = 3;
    assert_string_equal(sent_back("1-8-0", ""), "");
}

/* A node that has pruned less would refuse the position 3-7-2047. */
static void a_pruned_position_has_its_own_epoch(void **state)
{
    failover.uncertain = 8;
    applied = EPOCH_END + 3;
    begins = EPOCH_END + 2;
    assert_string_equal(sent_back("3-20-0", ""), "1-7-2047");
}

/* The lost nodes may have given this position, too. Only the epoch tells which log it is of. */
static void a_reader_begins_with_the_log_only_in_the_new_epoch(void **state)
{
    failover.uncertain = 5;
    applied = EPOCH_END + 1;
    after_epoch = 1;
    begins = 9;
    assert_string_equal(sent_back("1-8-2047", ""), "1-4-2047");
    after_epoch = 3;
    assert_string_equal(sent_back("1-8-2047", ""), "");
}

static void a_frame_gives_the_new_epoch_before_events_are_missed(void **state)
{
    static const sluice_v1_Subscribe q = { .after = "1-4-0", .after_epoch = 1 };
    static const uint8_t frame[] = { 2 << 3 | 2, 5, '1', '-', '4', '-', '0', 4 << 3, 3 };
    static uint8_t body[SUBSCRIPTION_ROOM_MIN];
    struct subscription *s;
    sluice_v1_Error error;
    size_t bytes;

    failover.uncertain = 5;
    applied = EPOCH_END + 1;
    begins = 1;
    assert_int_equal(subscription_open(&s, &source, &q, &error), 0);
    begins = 9;
    assert_int_equal(subscription_fill(s, &source, 1, body, sizeof body, &bytes, &error), 0);
    assert_int_equal(bytes, sizeof frame);
    assert_memory_equal(body, frame, sizeof frame);
    assert_int_equal(subscription_fill(s, &source, 1, body, sizeof body, &bytes, &error),
                     sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER);
    subscription_close(s);
}

/* Is a new session told that events after record 7 are in doubt? It follows a rollback first. */
static bool is_warned(const char *after, uint64_t read_in_epoch, const char *name)
{
    static uint8_t body[SUBSCRIPTION_ROOM_MIN];
    static const char warning[] = "compare your events after 1-7-";
    const struct subscription_name stored = { .at = { 3, EPOCH_END + 1, 0 } };
    sluice_v1_Subscribe q = { .after_epoch = read_in_epoch, .to_now = true };
    struct subscription *s;
    sluice_v1_Error error;
    size_t bytes;

    strcpy(q.after, after);
    strcpy(q.name, name);
    q.session = 1;
    if (subscription_open(&s, &source, &q, &error) != 0) {
        assert_int_equal(error.code, sluice_v1_ErrorCode_ERROR_TAKEN_BACK);
        strcpy(q.after, error.position);
        assert_int_equal(subscription_open(&s, &source, &q, &error), 0);
    }
    assert_int_equal(subscription_resume(s, &source, &stored, &error), 0);
    assert_int_equal(subscription_fill(s, &source, 1, body, sizeof body, &bytes, &error), 0);
    subscription_close(s);
    return memmem(body, bytes, warning, strlen(warning)) != NULL;
}

static void a_consumer_is_warned_if_a_spare_has_moved_its_name_past_the_doubt(void **state)
{
    failover.uncertain = 8;
    applied = EPOCH_END + 1;
    begins = 1;
    assert_true(is_warned("1-9-0", 1, "spare"));
    assert_true(is_warned("1-9-0", 0, "spare"));
    assert_true(is_warned("1-15-0", 1, "spare"));
    assert_false(is_warned("1-7-0", 1, "spare"));
    assert_false(is_warned("1-9-0", 3, "spare")); /* the spare itself reconnects */
    assert_false(is_warned("3-11-0", 0, "spare"));
    assert_false(is_warned("1-8-0", 1, "ahead"));
    assert_false(is_warned("1-15-0", 1, "ahead"));
    assert_false(is_warned("1-15-0", 1, "slow")); /* its rollback covers all uncertain entries */
    for (begins = 9; begins <= EPOCH_END + 1; begins++) {
        assert_true(is_warned("1-8-0", 1, "spare"));
        assert_false(is_warned("1-8-0", 1, "ahead"));
    }
    begins = 1;
    failover.uncertain = 0;
    assert_false(is_warned("1-9-0", 1, "spare"));
    assert_false(is_warned("1-15-0", 1, "spare"));
}

/* The node applies the failover's entry between a consumer's request and the grant of its name,
 * which awaits a rollback. Then the log begins at `pruned_to`. Returns the error that follows. */
static sluice_v1_Error error_after_late_failover(uint64_t pruned_to)
{
    static const sluice_v1_Subscribe q = { .name = "behind", .session = 1, .from_first = true };
    static const sluice_v1_NamedPosition held = {
        .epoch = 1, .index = 3, .term = 3ull << CLUSTER_EPOCH_SHIFT, .failed_over = true
    };
    const struct subscription_name name = subscription_name_of(&held);
    static uint8_t body[SUBSCRIPTION_ROOM_MIN];
    struct subscription *s;
    sluice_v1_Error error;
    size_t bytes;

    failover.uncertain = 8;
    applied = EPOCH_END;
    begins = 1;
    assert_int_equal(subscription_open(&s, &source, &q, &error), 0);
    applied = EPOCH_END + 1;
    begins = pruned_to;
    (void)subscription_resume(s, &source, &name, &error);
    for (uint64_t now_ns = 1; error.code == 0 && now_ns < 10; now_ns++)
        (void)subscription_fill(s, &source, now_ns, body, sizeof body, &bytes, &error);
    subscription_close(s);
    return error;
}

static void a_failover_during_the_request_rolls_back_to_the_parting(void **state)
{
    const sluice_v1_Error error = error_after_late_failover(1);

    assert_int_equal(error.code, sluice_v1_ErrorCode_ERROR_TAKEN_BACK);
    assert_string_equal(error.position, "1-7-2047");
}

static void a_report_of_missed_events_names_no_position_past_the_parting(void **state)
{
    const sluice_v1_Error error = error_after_late_failover(EPOCH_END);

    assert_int_equal(error.code, sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER);
    assert_string_equal(error.position, "1-7-2046");
    assert_non_null(strstr(error.message, error.position));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reader_goes_back_in_front_of_uncertain_entries),
        cmocka_unit_test(but_not_past_the_position_of_its_name),
        cmocka_unit_test(a_position_among_them_is_taken_back_if_the_lost_nodes_gave_it),
        cmocka_unit_test(without_the_epoch_only_a_position_among_them_gets_a_warning),
        cmocka_unit_test(a_prune_does_not_hide_that),
        cmocka_unit_test(a_pruned_position_has_its_own_epoch),
        cmocka_unit_test(a_reader_begins_with_the_log_only_in_the_new_epoch),
        cmocka_unit_test(a_frame_gives_the_new_epoch_before_events_are_missed),
        cmocka_unit_test(a_consumer_is_warned_if_a_spare_has_moved_its_name_past_the_doubt),
        cmocka_unit_test(a_failover_during_the_request_rolls_back_to_the_parting),
        cmocka_unit_test(a_report_of_missed_events_names_no_position_past_the_parting),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
