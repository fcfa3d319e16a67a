/*
 * test_cli_cluster.c - `sluice cluster` and the read point of `get` and `tail`, against a server
 * with a made-up daemon behind it. Without the program the test is skipped.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/thread/thread.h"
#include "tests/lib/cli_rig.h"

#define DAY_S 86400

/* Three healthy nodes, asked at node 2; node 1 leads. */
static void healthy(struct fixture *x)
{
    sluice_v1_ClusterStatusResponse *s = &x->fake.cluster.status;

    memset(s, 0, sizeof *s);
    s->members_count = s->self.members_count = 3;
    for (unsigned i = 0; i < 3; i++) {
        sluice_v1_ClusterMember *m = &s->members[i];
        sluice_v1_NodeStatus *n = &m->status;

        m->has_member = m->has_status = true;
        m->member.node = n->node = i + 1;
        m->member.voter = true;
        snprintf(m->member.address, sizeof m->member.address, "host%u:7401/1/%032u", i + 1, i);
        snprintf(n->role, sizeof n->role, i == 0 ? "leader" : "follower");
        snprintf(n->zone, sizeof n->zone, "rack%u", i);
        snprintf(n->version, sizeof n->version, "1.0");
        n->term = 2ull << 20 | 5;
        n->epoch = 2;
        n->leader = 1;
        n->first_index = 1;
        n->last_index = n->commit_index = n->applied_index = 1000;
        n->log_bytes = 4 << 20;
        n->disk_free_bytes = 1 << 30;
        n->content_bytes = 1024000;
        n->last_time_ns = 1700000000000000000;
        n->certificate_until_s = time(NULL) + 100 * DAY_S;
        s->self.members[i] = m->member;
    }
    for (unsigned i = 0; i < 3; i++) {
        s->members[i].status.members_count = 3;
        memcpy(s->members[i].status.members, s->self.members, sizeof s->self.members);
    }
    s->self.leader = 1;
    s->has_self = true;
    s->self.node = 2;
    snprintf(s->self.role, sizeof s->self.role, "follower");
}

static sluice_v1_NodeStatus *node(struct fixture *x, unsigned i)
{
    return &x->fake.cluster.status.members[i].status;
}

static void silence(struct fixture *x, unsigned i)
{
    sluice_v1_ClusterMember *m = &x->fake.cluster.status.members[i];

    m->has_status = false;
    snprintf(m->sentence, sizeof m->sentence, "there is no connection to node %u", i + 1);
}

static void what_is_wrong_with_the_arguments_is_said(void **state)
{
    static const char *const bad[] = {
        "cluster",
        "cluster nonsense",
        "cluster init",
        "cluster init 1=a:1 2=b:2",
        "cluster init 1=a:1 2=b:2 2=c:3",
        "cluster init 1=a:1 2=b:2 3=b:2",
        "cluster init 1=a:1 2=b:2 0=c:3",
        "cluster init 1=a:1 2=b:2 3=c",
        "cluster init 1=a:1 2=b:2 3=:3",
        "cluster init 1=a:1 2=b:2 3=c:65536",
        "cluster init 1=a:1 2=b:2 3=fe80::1:3",
        "cluster init 1=a:1 2=b:2 3=c/d:3",
        "cluster add 4",
        "cluster add 4=host:7401 --yes extra",
        "cluster add 4=host:7401 4=host:7402",
        "cluster add 4=host:7401 5=host:7401",
        "cluster add four=host:7401",
        "cluster remove",
        "cluster remove 65536 --yes",
        "cluster remove 3 --standby --yes",
        "cluster replace 3 --yes",
        "cluster replace 3 3=host:7401 --yes",
        "cluster transfer 1 2",
        "cluster status extra",
        "get 1-2-3 --max-lag-s 0",
        "tail --max-lag-s x",
    };
    struct fixture *x = *state;

    serve(x, true);
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        if (sluice(x, "%s", bad[i]) != 2)
            fail_msg("sluice %s ended with %d: %s", bad[i], got.code, got.text);
        assert_int_equal(atomic_load(&x->fake.cluster.calls), 0);
    }
    assert_int_equal(sluice(NULL, "cluster --help"), 0);
    has("Examples:");
}

static void changes_are_asked_for_as_they_are_written(void **state)
{
    struct fixture *x = *state;
    const sluice_v1_MembershipRequest *m = &x->fake.cluster.asked.cluster_change;
    const sluice_v1_ClusterInitRequest *init = &x->fake.cluster.asked.cluster_init;

    serve(x, true);
    assert_int_equal(sluice(x, "cluster init 1=a:1 2=[::1]:2 3=c.example:3"), 0);
    has("it is done");
    assert_int_equal(init->members_count, 3);
    assert_int_equal(init->members[1].node, 2);
    assert_string_equal(init->members[1].address, "[::1]:2");
    assert_int_equal(sluice(x, "cluster add 4=d:4 --standby"), 0);
    assert_int_equal(m->kind, sluice_v1_MembershipRequest_Kind_ADD);
    assert_int_equal(m->node, 4);
    assert_true(m->standby);
    assert_string_equal(m->address, "d:4");
    assert_int_equal(sluice(x, "cluster add 4=d:4 5=e:5"), 0);
    assert_int_equal(m->kind, sluice_v1_MembershipRequest_Kind_ADD_ALL);
    assert_int_equal(m->all_count, 2);
    assert_int_equal(m->all[1].node, 5);
    assert_string_equal(m->all[1].address, "e:5");
    assert_int_equal(sluice(x, "cluster remove 4 --yes"), 0);
    assert_int_equal(m->kind, sluice_v1_MembershipRequest_Kind_REMOVE);
    assert_int_equal(m->node, 4);
    assert_int_equal(sluice(x, "cluster replace 3 5=e:5 --yes"), 0);
    assert_int_equal(m->kind, sluice_v1_MembershipRequest_Kind_REPLACE);
    assert_int_equal(m->old, 3);
    assert_int_equal(m->node, 5);
    assert_int_equal(sluice(x, "cluster transfer"), 0);
    assert_int_equal(m->kind, sluice_v1_MembershipRequest_Kind_TRANSFER);
    assert_int_equal(m->node, 0);
    assert_int_equal(sluice(x, "cluster transfer 2 --json"), 0);
    assert_int_equal(m->node, 2);
    has("{\"result\":\"it is done\"}");
}

static struct thread releaser;

/* Lets the fake's change end once the command has written to its stderr, the file `said`. */
static void release_change(void *arg)
{
    struct fixture *x = arg;
    char path[PATH_MAX];
    struct stat st;

    snprintf(path, sizeof path, "%s/said", x->dir);
    while (!thread_stops(&releaser) && (stat(path, &st) < 0 || st.st_size == 0))
        (void)thread_sleep_until(&releaser, clock_monotonic_ns() + 10 * NS_PER_MS);
    x->fake.cluster.hold = false;
}

static void a_change_shows_how_much_of_the_log_a_node_has(void **state)
{
    struct fixture *x = *state;

    healthy(x);
    node(x, 0)->first_index = 101;
    node(x, 2)->last_index = 400;
    node(x, 2)->behind_ms = UINT64_MAX;
    x->fake.cluster.hold = true;
    serve(x, true);
    assert_int_equal(thread_start(&releaser, "releaser", release_change, x), 0);
    (void)sluice(x, "cluster add 3=c:3 2>said; cat said; rm said");
    thread_stop(&releaser, NULL);
    has("node 3 has 300 of 900 records, time left unknown");
}

static void what_loses_something_is_not_done_unasked(void **state)
{
    struct fixture *x = *state;

    serve(x, true);
    assert_int_equal(sluice(x, "cluster remove 3 </dev/null"), 2);
    has("Node 3 will no longer be a member");
    has("--yes");
    assert_int_equal(sluice(x, "cluster replace 3 4=host:7401 </dev/null"), 2);
    has("Node 4 at host:7401 will get the whole log");
    assert_int_equal(atomic_load(&x->fake.cluster.calls), 0);
}

static void a_refusal_is_one_sentence(void **state)
{
    struct fixture *x = *state;

    serve(x, true);
    atomic_store(&x->fake.cluster.error, -EPERM);
    assert_int_equal(sluice(x, "cluster remove 3 --yes"), 4);
    assert_string_equal(got.text, "sluice: it cannot be done\n");
}

static void a_healthy_cluster_ends_with_0(void **state)
{
    struct fixture *x = *state;
    json_t *d;

    healthy(x);
    serve(x, true);
    assert_int_equal(sluice(x, "cluster status"), 0);
    has("leader");
    has("host3:7401");
    has_not("problem");
    has_not("note");
    assert_int_equal(lines(), 4);
    assert_int_equal(sluice(x, "cluster status --json"), 0);
    d = document();
    assert_true(json_is_true(json_object_get(d, "healthy")));
    assert_int_equal(json_integer_value(json_object_get(d, "leader")), 1);
    assert_int_equal(json_array_size(json_object_get(d, "members")), 3);
    json_decref(d);
    assert_int_equal(sluice(x, "cluster members"), 0);
    assert_int_equal(lines(), 3);
    has("leads");
}

static void a_node_behind_is_shown_in_entries_bytes_and_seconds(void **state)
{
    struct fixture *x = *state;
    json_t *d, *m;

    healthy(x);
    node(x, 2)->applied_index = 900;
    node(x, 2)->last_time_ns -= 2500000000;
    serve(x, true);
    assert_int_equal(sluice(x, "cluster status"), 0);
    has("100 (about 100.0 KiB, 2.5 s)");
    assert_int_equal(sluice(x, "cluster status --json"), 0);
    d = document();
    m = json_array_get(json_object_get(d, "members"), 2);
    assert_int_equal(json_integer_value(json_object_get(m, "lagEntries")), 100);
    assert_int_equal(json_integer_value(json_object_get(m, "lagBytes")), 102400);
    assert_true(json_real_value(json_object_get(m, "lagSeconds")) == 2.5);
    json_decref(d);
}

/* One thing at a time is made wrong. */
static void what_is_wrong_ends_with_1_and_is_named(void **state)
{
    struct fixture *x = *state;

    healthy(x);
    serve(x, true);
    silence(x, 2);
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 3 is silent: there is no connection to node 3");
    has("problem: 2 of 3 voters are up");
    silence(x, 1);
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: 1 of 3 voters are up: nothing can be committed");

    healthy(x); /* one that was taken out, and does not know it */
    silence(x, 0);
    for (unsigned i = 0; i < 2; i++)
        node(x, 1)->members[i] = x->fake.cluster.status.members[i].member;
    node(x, 1)->members_count = 2;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 1 leads, says node 2, and does not answer here");
    has("problem: node 3 is no member any more, says node 2\n");
    has_not("no node leads");

    healthy(x);
    snprintf(node(x, 0)->role, sizeof node(x, 0)->role, "follower");
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: no node leads");

    healthy(x);
    node(x, 1)->disk_full = true;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 2: its disk is full");

    healthy(x);
    node(x, 1)->certificate_until_s = time(NULL) - 1;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 2: its certificate has expired");
    node(x, 1)->certificate_until_s = time(NULL) + 13 * DAY_S;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 2: its certificate ends in 1");

    healthy(x);
    snprintf(node(x, 2)->role, sizeof node(x, 2)->role, "repairing");
    snprintf(node(x, 2)->note, sizeof node(x, 2)->note, "record 7 comes from node 1");
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 3 is repairing: record 7 comes from node 1");
    has("problem: 2 of 3 voters are up: with the loss of another nothing can be committed");

    healthy(x);
    node(x, 0)->last_index = node(x, 0)->commit_index = 900000;
    node(x, 1)->last_index = 899000;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 3 has the log to index 1000 of 900000: it catches up");
    has("problem: 2 of 3 voters are up");
    has_not("node 2");

    healthy(x);
    node(x, 1)->unix_ns = 10000000000;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 2: its clock is 10 s ahead of that of node 1, which leads; set the one that "
        "is wrong");

    healthy(x);
    node(x, 0)->members_count = 2;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 3 is no member any more, says node 1, which leads");

    healthy(x);
    node(x, 1)->digest[3] = 1;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 2: its log to index 1000 is not the leader's");
}

/* It hears its leader, and is not far behind. */
static void a_log_that_gets_no_further_is_a_problem(void **state)
{
    struct fixture *x = *state;

    healthy(x);
    serve(x, true);
    node(x, 1)->still_ms = 4999;
    assert_int_equal(sluice(x, "cluster status"), 0);
    node(x, 1)->still_ms = 12000;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 2 does not follow any more: for 12 s its log has ended at index 1000, and "
        "the leader, node 1, has committed more");
    node(x, 1)->still_ms = 0;
    node(x, 0)->still_ms = 7000;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: the disk of the leader, node 1, has finished no write for 7 s");
    node(x, 0)->still_ms = 0;
    node(x, 0)->lost_node = 3;
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("problem: node 3 has lost the end of its log, which it had confirmed, and does not follow "
        "any more: make another node the leader");
}

static void what_is_to_be_known_ends_with_0_and_is_named(void **state)
{
    struct fixture *x = *state;

    healthy(x);
    serve(x, true);
    snprintf(node(x, 2)->zone, sizeof node(x, 2)->zone, "rack0");
    node(x, 1)->certificate_until_s = time(NULL) + 20 * DAY_S + 60;
    node(x, 2)->disk_free_bytes = 1 << 18;
    snprintf(node(x, 1)->version, sizeof node(x, 1)->version, "2.0");
    snprintf(node(x, 0)->change, sizeof node(x, 0)->change, "add node 4");
    assert_int_equal(sluice(x, "cluster status"), 0);
    has("note: nodes 1, 3 share the zone 'rack0'");
    has("note: node 2: its certificate ends in 20 days");
    has("note: node 3: its disk has room for 256.0 KiB, beside a log of 4.0 MiB");
    has("note: node 1 has version 1.0, node 2 2.0");
    has("note: under way: add node 4");
    has_not("problem");
}

/* Three standbys in region 2, of which the first has the most: to index 900 of 1000. */
static void add_a_region(struct fixture *x)
{
    sluice_v1_ClusterStatusResponse *s = &x->fake.cluster.status;

    for (unsigned i = 3; i < 6; i++) {
        sluice_v1_ClusterMember *m = &s->members[i];

        *m = s->members[2];
        m->member.node = m->status.node = i + 1;
        m->member.voter = false;
        snprintf(m->member.address, sizeof m->member.address, "host%u:7401/2/%032u", i + 1, i);
        m->status.last_index = m->status.persisted_index = m->status.applied_index = 903 - i;
        m->status.last_time_ns -= 2000000000;
    }
    s->members_count = 6;
    for (unsigned i = 0; i < 6; i++) {
        s->members[i].status.region_index = 850;
        s->members[i].status.members_count = 6;
        for (unsigned k = 0; k < 6; k++)
            s->members[i].status.members[k] = s->members[k].member;
    }
}

static void what_a_failover_would_lose_is_told(void **state)
{
    struct fixture *x = *state;

    healthy(x);
    add_a_region(x);
    serve(x, true);
    assert_int_equal(sluice(x, "cluster status"), 0);
    has("region 1: active, 3 of 3 nodes answer\n");
    has("region 2: standby, 3 of 3 nodes answer; both regions have the log to index 850; a "
        "failover "
        "to it now would lose 100 entries, about 100.0 KiB, 2.0 s\n");
    for (unsigned i = 0; i < 3; i++) /* now it is time to ask that */
        silence(x, i);
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("region 2: standby, 3 of 3 nodes answer; it has the log to index 900, of "
        "2023-11-14T22:13:18");
    healthy(x);
    add_a_region(x);
    silence(x, 3);
    silence(x, 4);
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("what a failover to it now would lose is not known; it takes 2 of them");
}

static void a_node_may_stop_when_its_region_can_do_without_it(void **state)
{
    struct fixture *x = *state;

    healthy(x);
    serve(x, true);
    node(x, 0)->archive_problem = true;
    assert_int_equal(sluice(x, "cluster ok-to-stop"), 0);
    has("it is safe to stop node 2 now");
    assert_int_equal(sluice(x, "cluster ok-to-stop 9"), 4);
    node(x, 2)->applied_index = 999; /* all that an earlier release tells */
    assert_int_equal(sluice(x, "cluster ok-to-stop"), 1);
    has("wait: node 3 has not caught up with the leader yet");
    node(x, 2)->behind_ms = 281000;
    assert_int_equal(sluice(x, "cluster ok-to-stop 1 --force"), 1);
    has("wait: node 3 has not caught up with the leader for 281 s");
    assert_int_equal(sluice(x, "cluster ok-to-stop 3"), 0);
    node(x, 2)->tls_refused = true;
    assert_int_equal(sluice(x, "cluster ok-to-stop 3"), 1);

    healthy(x);
    add_a_region(x);
    silence(x, 3);
    assert_int_equal(sluice(x, "cluster ok-to-stop 1"), 0);
    assert_int_equal(sluice(x, "cluster ok-to-stop 5"), 1);
    has("wait: node 4 is silent");

    healthy(x);
    x->fake.cluster.status.members_count = 1;
    assert_int_equal(sluice(x, "cluster ok-to-stop 1"), 1);
    has("too few nodes");
    assert_int_equal(sluice(x, "cluster ok-to-stop 1 --force"), 0);
}

static void a_node_of_no_cluster_says_what_to_do(void **state)
{
    struct fixture *x = *state;
    sluice_v1_NodeStatus *self = &x->fake.cluster.status.self;

    x->fake.cluster.status.has_self = true;
    self->node = 3;
    snprintf(self->role, sizeof self->role, "waiting");
    snprintf(self->address, sizeof self->address, "host3:7401");
    serve(x, true);
    assert_int_equal(sluice(x, "cluster status"), 1);
    has("sluice cluster init 3=host3:7401");
    has("sluice cluster add 3=host3:7401");
    assert_int_equal(sluice(x, "cluster status --json"), 1);
    has("\"healthy\":false");
}

static void a_follower_says_how_far_it_may_be_behind(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 3);
    x->fake.cluster.point = (sluice_v1_ReadPoint){
        .node = 2, .leader = 1, .applied_index = 77, .lag_ns = 1500000000, .members = 3
    };
    serve(x, true);
    assert_int_equal(sluice(x, "tail --no-follow"), 0);
    has("node 2 follows node 1, and has applied to index 77");
    has("it may be 1.5 s behind");
    assert_int_equal(sluice(x, "tail --no-follow --barrier"), 0);
    has_not("behind");
    assert_int_equal(lines(), 3);
    x->fake.cluster.point.lag_ns = UINT64_MAX;
    assert_int_equal(sluice(x, "get 3-1-0"), 0);
    has("how far that is behind is not known");
    x->fake.cluster.point.leader = 2; /* it leads itself */
    assert_int_equal(sluice(x, "get 3-1-0"), 0);
    has_not("behind");
    atomic_store(&x->fake.cluster.error, -EAGAIN);
    assert_int_equal(sluice(x, "get 3-1-0 --max-lag-s 1"), 4);
    assert_string_equal(got.text, "sluice: it cannot be done\n");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, admin_fixture_setup, admin_fixture_teardown)

/* A program that asks for a manifest as well has its failover, and learns before it that there will
 * be none. */
static void a_failover_without_a_key_works_and_says_so_first(void **state)
{
    struct fixture *x = *state;
    const char *told, *done;

    healthy(x);
    serve(x, true);
    assert_int_equal(sluice(x, "cluster failover --to 2 --yes --manifest lost.pem"), 0);
    told = strstr(got.text, "node 2 has no TLS, and so no key to sign a manifest with: lost.pem");
    done = strstr(got.text, "it is done");
    assert_non_null(told);
    assert_non_null(done);
    has("the failover itself is done");
    assert_int_equal(atomic_load(&x->fake.cluster.calls), 1);
    /* Nothing was left behind; and of a manifest that is asked for alone it is a failure. */
    assert_int_equal(sluice(x, "cluster orphans --manifest lost.pem"), 1);
    /* With a key nothing is said; here it signs nothing, and that fails no failover either. */
    x->fake.cluster.status.self.certificate_until_s = time(NULL) + DAY_S;
    assert_int_equal(sluice(x, "cluster failover --to 2 --yes --manifest lost.pem"), 0);
    has_not("has no TLS, and so no key to sign a manifest with: lost.pem");
    /* One that does not work fails as it did. */
    atomic_store(&x->fake.cluster.error, -EPERM);
    assert_int_not_equal(sluice(x, "cluster failover --to 2 --yes --manifest lost.pem"), 0);
}

/* As a number it has more digits than JavaScript keeps. */
static void a_time_in_json_is_there_as_a_text_too(void **state)
{
    struct fixture *x = *state;
    json_t *o, *m;

    healthy(x);
    serve(x, true);
    node(x, 0)->last_time_ns = 1767225600123456789;
    assert_int_equal(sluice(x, "cluster status --json"), 0);
    o = document();
    m = json_array_get(json_object_get(o, "members"), 0);
    assert_int_equal(json_integer_value(json_object_get(m, "lastTimeNs")), 1767225600123456789);
    assert_string_equal(json_string_value(json_object_get(m, "lastTime")),
                        "2026-01-01T00:00:00.123456789Z");
    json_decref(o);
    /* Durations are no times. */
    assert_int_equal(sluice(x, "status --json"), 0);
    o = document();
    assert_non_null(json_object_get(o, "uptimeNs"));
    assert_null(json_object_get(o, "uptime"));
    json_decref(o);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(what_is_wrong_with_the_arguments_is_said),
        TEST(changes_are_asked_for_as_they_are_written),
        TEST(a_change_shows_how_much_of_the_log_a_node_has),
        TEST(what_loses_something_is_not_done_unasked),
        TEST(a_refusal_is_one_sentence),
        TEST(a_healthy_cluster_ends_with_0),
        TEST(a_node_behind_is_shown_in_entries_bytes_and_seconds),
        TEST(what_is_wrong_ends_with_1_and_is_named),
        TEST(a_log_that_gets_no_further_is_a_problem),
        TEST(what_is_to_be_known_ends_with_0_and_is_named),
        TEST(what_a_failover_would_lose_is_told),
        TEST(a_failover_without_a_key_works_and_says_so_first),
        TEST(a_time_in_json_is_there_as_a_text_too),
        TEST(a_node_may_stop_when_its_region_can_do_without_it),
        TEST(a_node_of_no_cluster_says_what_to_do),
        TEST(a_follower_says_how_far_it_may_be_behind),
    };

    (void)argc;
    if (!cli_rig_find(argv[0]))
        return 77;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
