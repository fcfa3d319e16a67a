/*
 * test_audit_notes.c - what the audit trail notes of a change that does not succeed.
 * tests/e2e/audit/test_audit_trail.py has real nodes.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "audit/trail/lines.h"
#include "base/job/job.h"
#include "serve/admin/admin_connection.h"

static struct job job;
static char text[64 << 10];

static const char *take_lines(void)
{
    FILE *out = fmemopen(text, sizeof text, "w");

    assert_non_null(out);
    audit_notes_print(out, AUDIT_TAKE_ALL, 0);
    assert_int_equal(fclose(out), 0);
    return text;
}

static void end_change(int result)
{
    struct audit_note n = { .actor = "alice", .action = "rule delete", .entry_type = LOG_RULES };

    audit_result(&n, result, "");
}

static void refusals_do_not_displace_a_change_that_may_have_happened(void **state)
{
    for (unsigned i = 0; i < 100; i++) {
        struct audit_note n = { .actor = "bob", .action = "rule set" };

        AUDIT_SET(n.detail, "rule-%u", i);
        audit_result(&n, -EACCES, "");
    }
    for (unsigned i = 0; i < 300; i++)
        end_change(-ETIMEDOUT);
    assert_non_null(strstr(take_lines(), "\"alice\""));
    assert_non_null(strstr(text, "\"count\":300,"));
}

/* The record is the only sign that a change has taken effect after its request had failed. */
static void only_a_success_stands_for_the_record_of_its_change(void **state)
{
    end_change(-ETIMEDOUT);
    end_change(-EINVAL);
    assert_null(strstr(take_lines(), "\"covers\""));
    end_change(0);
    assert_non_null(strstr(take_lines(), "\"covers\""));
}

static void a_change_that_waits_through_a_failover_stands_for_no_record(void **state)
{
    static const _Atomic uint64_t epoch = 1;
    char carried[1024];

    audit_notes_follow(&epoch);
    end_change(0);
    take_lines();
    for (uint64_t now = 1; now <= 2; now++) {
        FILE *out = fmemopen(carried, sizeof carried, "w");

        lines_carry_over(out, text, strlen(text), now);
        assert_int_equal(fclose(out), 0);
        assert_int_equal(strstr(carried, "\"covers\"") != NULL, now == epoch);
        assert_int_equal(strstr(carried, "a failover may have cut") != NULL, now != epoch);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refusals_do_not_displace_a_change_that_may_have_happened),
        cmocka_unit_test(only_a_success_stands_for_the_record_of_its_change),
        cmocka_unit_test(a_change_that_waits_through_a_failover_stands_for_no_record),
    };

    audit_notes_open(&job, 1, 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
