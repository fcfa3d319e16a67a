/*
 * test_cli_top.c - `sluice top`: rates and latencies of two answers, and a picture in which names
 * stay text. tests/e2e/operations/test_top.py has the terminal.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/top/top.h"
#include "telemetry/latency.h"
#include "tests/lib/cli_rig.h"

static void add_member(struct fixture *x, uint32_t node, const char *role, uint64_t last)
{
    sluice_v1_ClusterStatusResponse *c = &x->fake.cluster.status;
    sluice_v1_ClusterMember *m = &c->members[c->members_count++];

    m->has_member = true;
    m->member.node = node;
    m->member.voter = true;
    snprintf(m->member.address, sizeof m->member.address, "node%u:7401/1/0", node);
    m->has_status = role != NULL;
    if (role == NULL)
        return;
    m->status.node = node;
    strcpy(m->status.role, role);
    m->status.last_index = m->status.commit_index = last;
}

static void add_problem(struct fixture *x, const char *text)
{
    sluice_v1_ClusterStatusResponse *c = &x->fake.cluster.status;
    sluice_v1_Problem *p = &c->problems.problems[c->problems.problems_count++];

    c->has_problems = true;
    p->severity = sluice_v1_Problem_Severity_CRITICAL;
    strcpy(p->text, text);
}

static void one_picture_has_all(void **state)
{
    struct fixture *x = *state;

    add_member(x, 7, "leader", 1000);
    add_member(x, 8, "follower", 958);
    add_member(x, 9, NULL, 0);
    add_problem(x, "2 of 3 voters are up");
    serve(x, true);
    assert_int_equal(sluice(x, "top --once --interval 10"), 0);
    has("dev, node 7 fake, region 0 here, leader");
    has("PROBLEM: 2 of 3 voters are up");
    has("\ntrade ");
    has("\n   8  follower      42  0.0 s");
    has("\n   9  silent         ?");
    has("source_missing  events");
    has("kernel          datagrams");
    has("\nnote: no XDP");
    has_not("\033");
}

static void a_name_cannot_drive_the_terminal(void **state)
{
    struct fixture *x = *state;

    add_problem(x, "\033]0;mine\007 \x9b"
                   "2J \xc2\x9b"
                   "2J \xc3\xa4");
    serve(x, true);
    assert_int_equal(sluice(x, "top --once --interval 10"), 0);
    has("PROBLEM: ?]0;mine? ?2J ?2J \xc3\xa4\n");
}

static void the_same_as_a_document(void **state)
{
    struct fixture *x = *state;
    json_t *j, *types;

    serve(x, true);
    assert_int_equal(sluice(x, "top --once --interval 10 --json"), 0);
    j = document();
    types = json_object_get(j, "types");
    assert_int_equal(json_array_size(types), 1);
    assert_string_equal(json_string_value(json_object_get(json_array_get(types, 0), "name")),
                        "trade");
    assert_true(json_is_real(json_object_get(json_object_get(j, "reasons"), "source_missing")));
    json_decref(j);
}

static void wrong_usage_and_no_daemon_are_told(void **state)
{
    struct fixture *x = *state;

    assert_int_equal(sluice(x, "top --interval 1"), 2);
    assert_int_equal(sluice(x, "top extra"), 2);
    assert_int_equal(sluice(x, "top --once"), 3);
}

static void latencies_are_those_between_two_looks(void **state)
{
    struct top_look *look = calloc(2, sizeof *look);
    const struct top_frame f = { .now = &look[1], .before = &look[0], .seconds = 2 };
    struct top_latency l;

    assert_non_null(look);
    top_latency(&f, &l);
    assert_int_equal(l.events, 0);
    for (unsigned i = 0; i < 2; i++) {
        look[i].status.uptime_ns = 10 + i;
        look[i].status.latency.events_count = LATENCY_BOUNDS + 1;
        look[i].status.latency.events[0] = 1000000; /* long ago */
        look[i].status.latency.sum_ns = 1000000 * 1000;
    }
    look[1].status.latency.events[2] += 98; /* up to 0.5 ms */
    look[1].status.latency.events[5] += 1;  /* up to 5 ms */
    look[1].status.latency.events[LATENCY_BOUNDS] += 1;
    look[1].status.latency.sum_ns += 100 * 3 * NS_PER_MS;
    top_latency(&f, &l);
    assert_int_equal(l.events, 100);
    assert_true(l.mean_ms > 2.99 && l.mean_ms < 3.01);
    assert_int_equal(l.p50_ns, 500 * NS_PER_US);
    assert_int_equal(l.p99_ns, 5 * NS_PER_MS);
    /* After a restart, the earlier counts are of another run. */
    look[1].status.uptime_ns = 1;
    top_latency(&f, &l);
    assert_int_equal(l.events, 1000100);
    free(look);
}

static void a_counter_that_began_anew_counts_whole(void **state)
{
    const struct top_frame f = { .seconds = 2 };

    assert_true(top_rate(&f, 30, 10) > 9.9 && top_rate(&f, 30, 10) < 10.1);
    assert_true(top_rate(&f, 30, 1000) > 14.9 && top_rate(&f, 30, 1000) < 15.1);
}

static void notes_of_several_pages_are_all_shown(void **state)
{
    struct fixture *x = *state;

    x->fake.more_notes = 70;
    serve(x, true);
    assert_int_equal(sluice(x, "top --once --interval 10"), 0);
    has("note: note 69");
    assert_int_equal(sluice(x, "status"), 0);
    has("note 69");
    has_not("omits");
}

static void later_pages_come_from_the_snapshot_of_the_first(void **state)
{
    struct fixture *x = *state;
    struct admin_request r = { .which = ADMIN_STATUS_PAGE, .status_page.first = 2 };

    x->fake.more_notes = 2;
    serve(x, true);
    call(x, &r);
    assert_int_equal(x->response.code, EINVAL);
    call(x, &(struct admin_request){ .which = ADMIN_STATUS_PAGE, .status_page.items_max = 2 });
    x->fake.more_notes = 0;
    call(x, &r);
    assert_non_null(memmem(x->response.body, x->response.body_bytes, "note 1", 6));
}

#define SERVED(f) cmocka_unit_test_setup_teardown(f, admin_fixture_setup, admin_fixture_teardown)

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        SERVED(one_picture_has_all),
        SERVED(a_name_cannot_drive_the_terminal),
        SERVED(notes_of_several_pages_are_all_shown),
        SERVED(later_pages_come_from_the_snapshot_of_the_first),
        SERVED(the_same_as_a_document),
        SERVED(wrong_usage_and_no_daemon_are_told),
        cmocka_unit_test(latencies_are_those_between_two_looks),
        cmocka_unit_test(a_counter_that_began_anew_counts_whole),
    };

    if (!cli_rig_find(argv[0]))
        return 77;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
