/*
 * test_index_build.c - the quick ways of building an index give what the plain ones would.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/protobuf/wire.h"
#include "query/index/build_private.h"
#include "query/index/format/fields.h"
#include "tests/lib/sample.h"

#define EVENTS_MAX 300u

static void events_are_ordered_by_minute_and_then_by_place(void **state)
{
    struct sample_random r = { 1 };
    struct item item[EVENTS_MAX];

    for (uint32_t round = 0; round < 7 * EVENTS_MAX; round++) {
        const uint32_t n = round / 7, jitter = 1u << 2 * (round % 7);
        uint32_t seen = 0, before = 0;
        struct order_slice *slice;
        size_t slices;

        for (uint32_t i = 0; i < n; i++)
            item[i].minute = (i + (uint32_t)sample_below(&r, jitter)) / 5;
        assert_int_equal(order_by_minute(item, n, &slice, &slices), 0);
        assert_true(jitter > 1 || slices == (n + 4) / 5);
        for (size_t k = 0; k < slices; k++) {
            const struct order_slice *s = &slice[k];

            assert_true(s->first + s->n <= n);
            for (uint32_t i = s->first; i < s->first + s->n; before = i++, seen++)
                assert_true(seen == 0 || item[before].minute < item[i].minute ||
                            (item[before].minute == item[i].minute && before < i));
        }
        assert_int_equal(seen, n);
        free(slice);
    }
}

/* The detail is damaged and cut. Its allocation is exact, so a sanitizer sees a read past it. */
static void a_detail_has_the_numbers_that_any_message_would_have(void **state)
{
    struct sample_random r = { 2 };

    for (unsigned round = 0; round < 5000; round++) {
        const struct sample s = { .type = 1 + round % 2, .n = sample_random(&r) >> round % 64 };
        uint64_t number[FIELDS_NUMBERS];
        uint8_t whole[512], *event;
        struct index_fields f;
        uint32_t bytes;

        index_fields_read(&f, whole, sample_event(whole, sizeof whole, &s));
        bytes = 1 + (uint32_t)sample_below(&r, f.detail_bytes);
        event = malloc(2 + bytes);
        assert_non_null(event);
        event[0] = (uint8_t)(f.which << 3 | WIRE_LENGTH);
        event[1] = (uint8_t)bytes;
        memcpy(event + 2, f.detail, bytes);
        for (unsigned i = 0; i < round % 3; i++)
            event[2 + sample_below(&r, bytes)] = (uint8_t)sample_random(&r);
        index_fields_read(&f, event, 2 + bytes);
        assert_int_equal(f.texts, index_fields_numbers(number, event + 2, bytes));
        assert_memory_equal(f.number, number, sizeof number);
        free(event);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_are_ordered_by_minute_and_then_by_place),
        cmocka_unit_test(a_detail_has_the_numbers_that_any_message_would_have),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
