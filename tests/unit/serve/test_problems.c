/*
 * test_problems.c - the limits from which a state is a problem, the order of the list, and the ring
 * of the last hour. tests/e2e/operations/test_problems.py has a real cluster.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "base/clock.h"
#include "serve/cluster/state.h"
#include "serve/problem.h"
#include "telemetry/timeline.h"

#define NOW_S  1800000000ull
#define AGO(s) ((NOW_S - (s)) * NS_PER_S)

static sluice_v1_ProblemList list;
static sluice_v1_NodeFacts facts;
static const struct problem_sink to = { .list = &list };
static sluice_v1_StatusResponse status;
static struct status_list items;
static sluice_v1_ClusterStatusResponse cluster;
static struct problem_limits limits;

/* The codes that were found since the last call. */
static const char *found(void)
{
    static char codes[2048];
    size_t n = 0;

    codes[0] = '\0';
    for (pb_size_t i = 0; i < list.problems_count; i++)
        n += (size_t)snprintf(codes + n, sizeof codes - n, "%s%s", i > 0 ? " " : "",
                              list.problems[i].code);
    memset(&list, 0, sizeof list);
    return codes;
}

static const char *of_node(void)
{
    items.facts = facts;
    problems_check_node(&to, &status, &items, &cluster, &limits, AGO(0));
    return found();
}

static int two_healthy_regions(void **state)
{
    memset(&cluster, 0, sizeof cluster);
    memset(&status, 0, sizeof status);
    memset(&facts, 0, sizeof facts);
    status_list_fini(&items);
    limits = (struct problem_limits){ .reserve_bytes = 1000, .archive_s = 900, .table_s = 900 };
    status.node = 1;
    status.commit_index = status.events = 5000;
    status.disk_free_bytes = 2000;
    cluster.members_count = 6;
    for (uint32_t i = 0; i < 6; i++) {
        sluice_v1_ClusterMember *m = &cluster.members[i];
        sluice_v1_NodeStatus *n = &m->status;

        m->has_status = true;
        m->member.node = n->node = i + 1;
        m->member.voter = i < 3;
        snprintf(m->member.address, sizeof m->member.address, "host:1/%u/0", i / 3 + 1);
        snprintf(n->role, sizeof n->role, "%s", i == 0 ? "leader" : "follower");
        snprintf(n->zone, sizeof n->zone, "%u", i);
        n->last_index = n->persisted_index = n->commit_index = n->applied_index = 5000;
        n->last_time_ns = AGO(0);
        cluster.members[0].status.members[cluster.members[0].status.members_count++] = m->member;
    }
    return 0;
}

static void a_region_is_behind_or_down(void **state)
{
    assert_string_equal(of_node(), "");
    for (unsigned i = 3; i < 6; i++) {
        cluster.members[i].status.last_time_ns = AGO(3600);
        cluster.members[i].status.applied_index = cluster.members[i].status.persisted_index = 4999;
    }
    assert_string_equal(of_node(), ""); /* the first entry after a quiet hour is on its way */
    for (unsigned i = 3; i < 6; i++)
        cluster.members[i].status.applied_index = cluster.members[i].status.persisted_index = 4000;
    assert_string_equal(of_node(), "region_behind node_behind node_behind node_behind");
    for (unsigned i = 3; i < 6; i++)
        cluster.members[i].has_status = false;
    assert_string_equal(of_node(), "region_down node_down node_down node_down");
}

static void degraded_receipts_are_critical(void **state)
{
    facts.degrades = true;
    assert_string_equal(of_node(), "receipts_degraded");
    for (unsigned i = 3; i < 6; i++)
        cluster.members[i].has_status = false;
    assert_string_equal(of_node(), "region_down node_down node_down node_down");
}

static void disks_and_certificates_warn_before_they_end(void **state)
{
    status.disk_free_bytes = 1999;
    cluster.members[1].status.certificate_until_s = NOW_S + 20 * 86400;
    assert_string_equal(of_node(), "disk_low certificate_due");
    status.disk_free_bytes = 2000;
    status.archive.disk_full_s = 3600;
    cluster.members[1].status.certificate_until_s = NOW_S + 86400;
    assert_string_equal(of_node(), "certificate_ending");
    status.uptime_ns = 900 * NS_PER_S;
    assert_string_equal(of_node(), "disk_low certificate_ending");
    status.disk_full = cluster.members[0].status.disk_full = true;
    status_list_add_note(&items, sluice_v1_FaultKind_FAULT_DISK_FULL, "new events are refused");
    assert_string_equal(of_node(), "disk_full certificate_ending");
}

static void earlier_releases_are_not_compared(void **state)
{
    sluice_v1_NodeStatus *a = &cluster.members[3].status, *b = &cluster.members[4].status;

    a->has_shared = true;
    a->shared = (sluice_v1_SharedKeys){ "prod", "s3://ticks" };
    a->cas = (sluice_v1_Authorities){
        .trusted_count = 1, .trusted = { 7 }, .chain_count = 1, .chain = { 7 }
    };
    assert_string_equal(of_node(), "");
    b->has_shared = true;
    b->cas = (sluice_v1_Authorities){ .trusted_count = 1, .trusted = { 9 } };
    assert_string_equal(of_node(), "ca_not_trusted config_differs config_differs");
}

static void the_archive_and_the_table_are_late_or_fail(void **state)
{
    status.archive.is_listed = status.table.is_loaded = true;
    status.archive.safe_ns = AGO(7200);
    status.archive.unsafe_events = 10;
    limits.events_due = 4990;
    status.table.behind_entries = 1;
    status.table.behind_ns = 900 * NS_PER_S;
    assert_string_equal(of_node(), ""); /* the ten events are new */
    limits.events_due = 4991;
    status.table.behind_ns = 901 * NS_PER_S;
    assert_string_equal(of_node(), "archive_behind table_behind");
    strcpy(status.archive.problem, "no");
    strcpy(status.table.problem, "no");
    cluster.members[0].status.archive_problem = true;
    status.gaps.gaps = 1;
    status_list_add_note(&items, sluice_v1_FaultKind_FAULT_OTHER, "no XDP");
    status_list_add_note(&items, sluice_v1_FaultKind_FAULT_PROOFS, "the hashes differ");
    assert_string_equal(of_node(), "proofs archive_failing table_failing gaps_open note");
}

static void other_members_tell_their_causes(void **state)
{
    sluice_v1_NodeStatus *n = &cluster.members[1].status;

    n->archive_problem = n->tls_refused = true;
    strcpy(n->needs.tls_problem, "a wrong key");
    cluster_find_problems(&cluster, NOW_S, &to);
    assert_non_null(strstr(list.problems[0].text, "status there says which")); /* as 0.9 answers */
    assert_non_null(strstr(list.problems[1].text, "are not in use: a wrong key"));
    assert_string_equal(found(), "node_archive tls_files");
    strcpy(n->needs.archive_problem, "no such bucket");
    cluster_find_problems(&cluster, NOW_S, &to);
    assert_string_equal(list.problems[0].text, "node 2: its archive has a problem: no such bucket");
    (void)found();
}

static void an_upgrade_is_finished_only_with_all_members(void **state)
{
    cluster.self.peer_version = 1 + (cluster.members[0].status.writes_version = 1);
    cluster_find_problems(&cluster, NOW_S, &to);
    assert_string_equal(list.problems[0].command, "sluice cluster upgrade finish");
    assert_string_equal(found(), "upgrade_unfinished");
    cluster.members[5].has_status = false;
    cluster_find_problems(&cluster, NOW_S, &to);
    assert_string_equal(list.problems[1].command, "sluice cluster upgrade");
    assert_string_equal(found(), "node_down upgrade_unfinished");
}

static void feeds_of_collectors_are_watched(void **state)
{
    sluice_v1_CollectedFeed *f = &status.feeds[status.feeds_count++];

    f->heard_ns = f->changed_ns = AGO(9);
    assert_string_equal(of_node(), "");
    f->changed_ns = AGO(11);
    assert_string_equal(of_node(), "feed_disconnected");
    f->state = (sluice_v1_FeedState){ .is_connected = true, .silent_ms = 2, .silent_ms_max = 1 };
    assert_string_equal(of_node(), "feed_silent");
    f->state = (sluice_v1_FeedState){ .is_connected = true, .notice_ns = AGO(86399) };
    assert_string_equal(of_node(), "feed_notice");
    f->state.notice_ns = AGO(86401);
    status.gaps = (sluice_v1_GapsStatus){ .gaps = 2, .stream_gaps = 2, .permanent_gaps = 1 };
    assert_string_equal(of_node(), "gaps_open");
    status.gaps.permanent_gaps = 2;
    f->state.failing_streams = 1;
    assert_string_equal(of_node(), "stream_failing");
    f->heard_ns = AGO(61);
    assert_string_equal(of_node(), "collector_unheard");
    f->state.has_ended = true;
    status.gaps.counts.untracked_ns = AGO(3599);
    assert_string_equal(of_node(), "stream_untracked");
}

static void rules_and_subscriptions_stall_after_a_minute(void **state)
{
    static sluice_v1_SubscriptionEntry e = { .lag_events = 1, .lag_ns = 61 * NS_PER_S };
    sluice_v1_RuleState r = { .enabled = true, .health.waiting_ns = AGO(60) };

    e.position.moved_ns = AGO(1); /* it catches up */
    problems_check_rule(&to, &r, 0, AGO(0));
    problems_check_subscription(&to, (struct shares){ &e, 1 }, AGO(0), 0);
    problems_check_refusals(&to, 99, 0);
    problems_check_refusals(&to, 100, 10000);
    assert_string_equal(found(), "");
    r.health.waiting_ns = e.position.moved_ns = AGO(61);
    problems_check_refusals(&to, 100, 9900);
    problems_check_subscription(&to, (struct shares){ &e, 1 }, AGO(0), 0);
    problems_check_rule(&to, &r, 0, AGO(0));
    assert_string_equal(found(), "rule_behind subscription_stalled many_refusals");
    r.enabled = false;
    problems_check_rule(&to, &r, 1, AGO(0));
    assert_string_equal(found(), "dead_letters");
}

static sluice_v1_SubscriptionEntry group[64];

/* Makes a group with a backlog, whose only member was last there so many seconds ago. */
static void make_group(uint64_t seen_s)
{
    for (uint32_t k = 0; k < 64; k++) {
        group[k] = (sluice_v1_SubscriptionEntry){ .held = seen_s < 15,
                                                  .lag_events = 1 + k,
                                                  .lag_ns = 900 * NS_PER_S };
        group[k].position = (sluice_v1_NamedPosition){
            .name = "risk", .pattern_digest = 1, .renewed_ns = AGO(seen_s), .moved_ns = AGO(seen_s)
        };
    }
}

static void check_group(uint64_t node_lag_ns)
{
    problems_check_subscription(&to, (struct shares){ group, 64 }, AGO(0), node_lag_ns);
}

static void a_group_has_each_problem_once(void **state)
{
    make_group(61);
    check_group(0);
    assert_string_equal(list.problems[0].text,
                        "nobody has read shares 0-63 of the consumer group risk for 1 min");
    assert_false(problem_is_unhealthy(&list.problems[0]));
    assert_int_equal(problem_bars(PROBLEM_GROUP_UNREAD), PROBLEM_BARS_NONE);
    assert_string_equal(found(), "group_unread");

    group[1].position.renewed_ns = group[2].position.renewed_ns = group[62].position.renewed_ns =
        AGO(1);
    check_group(0);
    assert_non_null(strstr(list.problems[0].text, " shares 0,3-61,63 of "));
    assert_non_null(
        strstr(list.problems[1].text, " shares 1-2,62 for 1 min, and is up to 63 events"));
    assert_string_equal(found(), "group_unread subscription_stalled");
}

static void ordinary_operations_leave_no_share_unread(void **state)
{
    make_group(45); /* a member has vanished, or a fixed consumer is being replaced */
    group[0].position.pattern_digest = 0;
    group[1].position.renewed_ns = 0; /* a new share */
    check_group(0);
    assert_string_equal(found(), "");

    make_group(600);
    check_group(595 * NS_PER_S); /* there is no leader, or the node is catching up */
    check_group(UINT64_MAX);     /* the node has just restarted */
    assert_string_equal(found(), "");

    for (uint32_t k = 0; k < 64; k++) { /* the next holder is finishing a long batch */
        group[k].position.wanted_ns = AGO(5);
        group[k].lag_events = 0;
    }
    check_group(0);
    assert_string_equal(found(), "");
}

static void a_full_list_keeps_each_code_as_valid_text(void **state)
{
    json_t *json;

    for (unsigned i = 0; i < 60; i++)
        problem_say(&to, PROBLEM_RULE_FAILING, "r", "%u \xff\x1b", i);
    problem_say(&to, PROBLEM_NO_LEADER, "", "first");
    problem_say(&to, PROBLEM_NOTE, "", "last");
    json = problems_json(&list);
    assert_int_equal(json_array_size(json), 48);
    assert_int_equal(list.left_out, 14);
    assert_string_equal(list.problems[0].text, "first");
    assert_string_equal(list.problems[46].text, "45 ??");
    assert_string_equal(list.problems[47].text, "last");
    json_decref(json);
    (void)found();
}

static void the_timeline_keeps_the_last_hour(void **state)
{
    static struct timeline t;
    struct timeline_counts c = { .lag_ns = UINT64_MAX };
    json_t *json;

    for (uint64_t i = 1; i <= 1000; i++) {
        c.unix_ns = c.monotonic_ns = i * TIMELINE_STEP_S * NS_PER_S;
        c.log_events = c.figures.events = 50 * i;
        timeline_add(&t, &c);
        if (i == 100)
            assert_int_equal(timeline_log_events_ago(&t, 900), 0);
    }
    json = timeline_json(&t);
    assert_int_equal(json_array_size(json_object_get(json, "timeS")), 720);
    assert_int_equal(json_integer_value(json_array_get(json_object_get(json, "timeS"), 0)), 1405);
    assert_true(json_real_value(json_array_get(json_object_get(json, "eventsPerS"), 719)) == 10);
    assert_true(json_is_null(json_array_get(json_object_get(json, "latencyP99Ms"), 0)));
    assert_true(json_is_null(json_array_get(json_object_get(json, "lagSeconds"), 0)));
    assert_true(timeline_last_minute(&t, TIMELINE_EVENTS) == 600);
    assert_int_equal(timeline_log_events_ago(&t, 900), 50000 - 9000);
    json_decref(json);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_region_is_behind_or_down, two_healthy_regions),
        cmocka_unit_test_setup(other_members_tell_their_causes, two_healthy_regions),
        cmocka_unit_test_setup(an_upgrade_is_finished_only_with_all_members, two_healthy_regions),
        cmocka_unit_test_setup(degraded_receipts_are_critical, two_healthy_regions),
        cmocka_unit_test_setup(disks_and_certificates_warn_before_they_end, two_healthy_regions),
        cmocka_unit_test_setup(the_archive_and_the_table_are_late_or_fail, two_healthy_regions),
        cmocka_unit_test_setup(earlier_releases_are_not_compared, two_healthy_regions),
        cmocka_unit_test_setup(feeds_of_collectors_are_watched, two_healthy_regions),
        cmocka_unit_test(rules_and_subscriptions_stall_after_a_minute),
        cmocka_unit_test(a_group_has_each_problem_once),
        cmocka_unit_test(ordinary_operations_leave_no_share_unread),
        cmocka_unit_test(a_full_list_keeps_each_code_as_valid_text),
        cmocka_unit_test(the_timeline_keeps_the_last_hour),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
