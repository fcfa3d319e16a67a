/*
 * test_withdrawn.c - the setting of a narrow withdrawal, and the cached totals of visible events.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/protobuf/event_extra.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/query_model.h"

static struct withdrawn *list_of(struct withdrawal_scope scope)
{
    const struct withdrawal w = { 4, 9, .number = 1, .source = "f", .scope = scope };
    struct withdrawn *list = NULL;
    sluice_v1_Setting s;

    assert_true(withdrawal_to_setting(&w, &s));
    assert_int_equal(strlen(s.value) > 127, withdrawal_is_narrow(&w)); /* too long for 0.5 */
    assert_int_equal(withdrawn_replace(&list, &s, 10), 0);
    assert_true(withdrawal_covers(&w, list->at) && withdrawal_covers(list->at, &w));
    return list;
}

static void each_scope_has_its_own_digest_and_covers_no_other(void **state)
{
    static const struct withdrawal_scope scopes[] = {
        { 0 },
        { .from_ns = 5 },
        { .to_ns = 5 },
        { .types = 2, .type = { 1, 127 } },
        { .types = 1, .type = { 2 } },
        { .by_symbol = true },
        { .by_symbol = true, .symbol = "A types=2 " },
    };
    const size_t n = sizeof scopes / sizeof *scopes;

    for (size_t i = 0; i < n; i++) {
        for (size_t j = 0; j < n; j++) {
            struct withdrawn *a = list_of(scopes[i]), *b = list_of(scopes[j]);

            assert_int_equal(withdrawn_digest(a) == withdrawn_digest(b), i == j);
            assert_int_equal(withdrawal_covers(a->at, b->at), i == j || i == 0);
            free(a);
            free(b);
        }
    }
}

static void a_malformed_scope_changes_nothing(void **state)
{
    static const char *const scopes[] = {
        "types= from=0 to=0",
        "types=128 from=0 to=0",
        "types=1, from=0 to=0",
        "types= from=5 to=5",
        "types=1 from=0 to=0 x",
        "symbol(81)=A types= from=0 to=0",
        "types=1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1 from=0 to=0",
    };
    sluice_v1_Setting s = { .key = "withdrawn.1" };
    struct withdrawn *list = NULL;

    for (size_t i = 0; i < sizeof scopes / sizeof *scopes; i++) {
        snprintf(s.value, sizeof s.value, "narrow 1-4 1-9 source(1)=f %-128s", scopes[i]);
        assert_int_equal(withdrawn_replace(&list, &s, 10), -EINVAL);
    }
}

static void only_a_padded_value_passes_the_old_limit_and_earlier_lists_stay(void **state)
{
    struct withdrawn *list[WITHDRAWN_MAX + 2] = { NULL };
    sluice_v1_Setting s;
    size_t copied = 0;

    for (uint32_t n = 0; n <= WITHDRAWN_MAX; n++) {
        struct withdrawal w = { n + 1, n + 1, .number = n + 1, .source = "f",
                                .scope.to_ns = n % 2 };

        assert_true(withdrawal_to_setting(&w, &s));
        if (n >= WITHDRAWN_OLD_MAX) {
            assert_int_equal(withdrawn_change(list[n], &s, 9999, &list[n + 1]), -EINVAL);
            w.is_extra = true;
            assert_true(withdrawal_to_setting(&w, &s) && strlen(s.value) > 383);
        }
        assert_int_equal(withdrawn_change(list[n], &s, 9999, &list[n + 1]),
                         n < WITHDRAWN_MAX ? 0 : -EINVAL);
    }
    s = (sluice_v1_Setting){ .key = "withdrawn.1" };
    assert_int_equal(withdrawn_change(list[WITHDRAWN_MAX], &s, 9999, &list[0]), 0);
    assert_false(withdrawn_meets(list[0], 1, 1) || list[0]->at[WITHDRAWN_OLD_MAX - 1].is_extra);
    for (uint32_t n = WITHDRAWN_MAX; n > 0; n--) {
        assert_true(withdrawn_meets(list[n], 1, 1) && withdrawn_meets(list[n], n, n));
        assert_false(withdrawn_meets(list[n], n + 1, 9999));
        copied += list[n]->at == list[n]->own ? n : 0;
        free(list[n]);
    }
    free(list[0]);
    assert_true(copied < 10 * WITHDRAWN_MAX);
}

static void a_repeat_with_an_assigned_time_may_be_hidden_at_any_time(void **state)
{
    uint8_t event[64] = { 0x08, 1, 0x12, 1, 'f', 0x21, 9 }; /* a trade of "f" at the time 9 */
    const size_t plain = 14;
    const uint8_t *end = event_extra_put(event + plain, event + sizeof event,
                                         &(struct event_extra){ .timestamp_assigned = true });
    struct withdrawn *list = list_of((struct withdrawal_scope){ .to_ns = 9 });

    assert_false(withdrawn_has_equivalent(list, 4, event, plain));
    assert_false(withdrawn_has(list, 4, event, (size_t)(end - event)));
    assert_true(withdrawn_has_equivalent(list, 4, event, (size_t)(end - event)));
    free(list);
}

static void repeated_counts_and_bars_read_no_archived_events(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 5 };

    r->h->per_block = 6;
    model_write_history(r, 1);
    archive_rig_pack(r->h->dir, r->h->list.at[0].first, r->h->list.at[2].next - 1, SEALED_COLD);
    archive_rig_pack(r->h->dir, r->h->list.at[3].first, r->h->list.at[3].next - 1, SEALED_PACKED);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    model_expect_cached_totals(r, &s, 15);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_scope_has_its_own_digest_and_covers_no_other),
        cmocka_unit_test(a_malformed_scope_changes_nothing),
        cmocka_unit_test(only_a_padded_value_passes_the_old_limit_and_earlier_lists_stay),
        cmocka_unit_test(a_repeat_with_an_assigned_time_may_be_hidden_at_any_time),
        cmocka_unit_test_setup_teardown(repeated_counts_and_bars_read_no_archived_events,
                                        model_begin, model_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
