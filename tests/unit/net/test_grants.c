/*
 * test_grants.c - which change of a grant counts, and the file that keeps the changes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "net/auth/grants.h"

static struct grant_changes one, other;

static struct grant_set *granted(const char *text)
{
    char error[IDENTITIES_ERROR_BYTES];
    struct identities *i;
    struct grant_set *s;

    assert_int_equal(identities_parse(&i, "ids", text, strlen(text), error), 0);
    s = grants_of_files(NULL, i);
    identities_free(i);
    return s;
}

static unsigned removed_from_ann(void)
{
    struct grant_set *removed = grants_removed(&one);
    const unsigned roles = grants_roles(removed, grants_holder_of_name("ann"));

    free(removed);
    return roles;
}

static void test_a_role_comes_back_although_the_clock_is_behind(void **state)
{
    struct grant_set *admin = granted("ann: {role: admin}");
    struct grant_set *reader = granted("ann: {role: reader}");

    one.n = 0;
    grants_record(&one, reader, admin, 900, false);
    assert_int_equal(one.n, 0);
    grants_record(&one, admin, reader, 1000, false);
    assert_int_equal(removed_from_ann(), ROLE_ADMIN | ROLE_PRODUCER);
    other = one;
    grants_record(&one, reader, admin, 5, false);
    assert_false(grants_merge(&one, other.at[0]));
    assert_int_equal(removed_from_ann(), 0);
    free(admin);
    free(reader);
}

static void test_a_return_found_at_the_start_undoes_only_the_known_removal(void **state)
{
    struct grant_set *with = granted("ann: {role: reader}"), *without = granted("{}");

    one.n = 0;
    grants_record(&one, with, without, 1000, false);
    other = one;
    grants_record(&other, without, with, 2000, false);
    grants_record(&other, with, without, 3000, true);
    grants_record(&one, without, with, 4000, true);
    assert_int_equal(removed_from_ann(), 0);
    assert_true(grants_merge(&one, other.at[0]));
    assert_int_equal(removed_from_ann(), ROLE_READER);
    free(with);
    free(without);
}

static void test_full_lists_keep_the_same_changes_in_any_order(void **state)
{
    const uint64_t n = GRANT_CHANGES_MAX + 101, odd = 0x9e3779b97f4a7c15;

    one.n = other.n = 0;
    for (uint64_t i = 0, k = n - 1; i < n; i++, k--) {
        (void)grants_merge(&one, (struct grant_change){ i * odd, i / 10 });
        (void)grants_merge(&other, (struct grant_change){ k * odd, k / 10 });
    }
    assert_int_equal(one.n, GRANT_CHANGES_MAX);
    assert_memory_equal(&one, &other, sizeof one);
    for (size_t i = 1; i < one.n; i++)
        assert_true(one.at[i - 1].id < one.at[i].id && one.at[i].stamp >= 10);
}

static void test_the_file_is_read_back_unless_it_is_cut(void **state)
{
    struct grant_set *held = granted("ann: {role: admin}"), *back;
    char dir[] = "/tmp/sluice-grants-XXXXXX", path[64];

    assert_non_null(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/grants", dir);
    one.n = 0;
    assert_true(grants_merge(&one, (struct grant_change){ 17, 3 }));
    assert_int_equal(grants_save(dir, &one, held), 0);
    assert_int_equal(grants_load(dir, &other, &back), 0);
    assert_true(grants_equal(held, back) && other.n == 1 && other.at[0].stamp == 3);
    for (off_t bytes = 71; bytes >= 0; bytes--) {
        assert_int_equal(truncate(path, bytes), 0);
        assert_int_equal(grants_load(dir, &other, &back), -EILSEQ);
    }
    assert_int_equal(unlink(path), 0);
    strcat(path, ".new"); /* the room for the next save */
    assert_int_equal(unlink(path) ?: rmdir(dir), 0);
    free(held);
    free(back);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_role_comes_back_although_the_clock_is_behind),
        cmocka_unit_test(test_a_return_found_at_the_start_undoes_only_the_known_removal),
        cmocka_unit_test(test_full_lists_keep_the_same_changes_in_any_order),
        cmocka_unit_test(test_the_file_is_read_back_unless_it_is_cut),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
