/*
 * test_witnesses.c - which members confirm a moved node, and when a stop has to wait for that.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <ctype.h>
#include <string.h>

#include "serve/cluster/witnesses.h"

enum { PLACE = 7, OTHER_PLACE = 8 };

/* Makes a member of each letter, from node 1 on. Capitals are voters. P: its table has passed,
 * D: doubtful, B: barred, U: unchecked, O: it uses another place, S: silent, E: earlier release. */
static const sluice_v1_ClusterStatusResponse *cluster_of(const char *members)
{
    static sluice_v1_ClusterStatusResponse s;

    memset(&s, 0, sizeof s);
    for (const char *at = members; *at != '\0'; at++) {
        sluice_v1_ClusterMember *m = &s.members[s.members_count++];
        sluice_v1_Home *home = &m->status.homes.kinds[HOME_TABLE];
        const int state = toupper(*at);

        m->member.node = s.members_count;
        m->member.voter = isupper(*at);
        m->has_status = state != 'S';
        m->status.has_homes = state != 'E';
        m->status.homes.kinds_count = state == 'U' ? 0 : HOME_KINDS;
        home->place = state == 'B' ? 0 : state == 'O' ? OTHER_PLACE : PLACE;
        home->has_passed = state != 'D' && state != 'B';
    }
    return &s;
}

static bool clears_first(const char *members)
{
    return witnesses_suffice(cluster_of(members), 1, HOME_TABLE, PLACE);
}

static size_t waits_to_stop(const char *members, uint32_t node)
{
    json_t *waits = json_array();

    witnesses_add_waits(cluster_of(members), node, waits);
    const size_t n = json_array_size(waits);

    json_decref(waits);
    return n;
}

static void most_other_voters_are_needed(void **state)
{
    assert_true(clears_first("DP"));
    assert_true(clears_first("DPP"));
    assert_true(clears_first("DPPPS"));
    assert_false(clears_first("D"));
    assert_false(clears_first("DDDP"));
    assert_false(clears_first("DPPSS"));
}

static void a_witness_has_passed_for_the_same_place(void **state)
{
    for (const char *third = "DBUOSE"; *third != '\0'; third++)
        assert_false(clears_first((char[]){ 'D', 'P', *third, '\0' }));
    assert_false(witnesses_suffice(cluster_of("DPP"), 1, HOME_ARCHIVE, PLACE));
}

static void standbys_are_cleared_but_do_not_count(void **state)
{
    assert_true(clears_first("DPPsss"));
    assert_false(clears_first("DPSppp"));
    assert_true(clears_first("dddPPS"));
}

static void a_stop_waits_only_where_that_helps(void **state)
{
    assert_int_equal(waits_to_stop("DPP", 2), 1);
    assert_int_equal(waits_to_stop("DPP", 0), 1);
    assert_int_equal(waits_to_stop("DUP", 3), 1);
    assert_int_equal(waits_to_stop("PPPd", 1), 1);
    assert_int_equal(waits_to_stop("DPP", 1), 0);
    assert_int_equal(waits_to_stop("DPPp", 4), 0);
    assert_int_equal(waits_to_stop("PPPus", 0), 0);
    assert_int_equal(waits_to_stop("DDP", 0), 0);
    assert_int_equal(waits_to_stop("DEE", 0), 0);
    assert_int_equal(waits_to_stop("BPP", 0), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(most_other_voters_are_needed),
        cmocka_unit_test(a_witness_has_passed_for_the_same_place),
        cmocka_unit_test(standbys_are_cleared_but_do_not_count),
        cmocka_unit_test(a_stop_waits_only_where_that_helps),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
