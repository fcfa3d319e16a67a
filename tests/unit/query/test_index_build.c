/*
 * test_index_build.c - the quick ways of building an index give what the plain ones would.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "query/index/build.h"
#include "query/index/format/copy.h"
#include "query/index/format/fields.h"
#include "query/index/order.h"
#include "tests/lib/sample.h"

#define EVENTS_MAX 300u

union copy_buffer {
    struct copy copy;
    uint8_t bytes[sizeof(struct copy) + COPY_BYTES_MAX];
};

static void events_are_ordered_by_time_and_then_by_place(void **state)
{
    struct order_slice slice[EVENTS_MAX], scratch[EVENTS_MAX];
    struct sample_random r = { 1 };
    uint64_t time[EVENTS_MAX];

    for (uint32_t round = 0; round < 7 * EVENTS_MAX; round++) {
        const uint32_t n = round / 7, jitter = 1u << 2 * (round % 7);
        uint32_t seen = 0, before = 0;
        size_t slices;

        for (uint32_t i = 0; i < n; i++)
            time[i] = (i + sample_below(&r, jitter)) / 5;
        slices = order_by_time(slice, scratch, time, sizeof *time, n);
        assert_true(jitter > 1 || slices <= 1);
        for (const struct order_slice *s = slice; s < slice + slices; s++) {
            assert_true(s->first + s->n <= n && s->time_ns == time[s->first]);
            for (uint32_t i = s->first; i < s->first + s->n; before = i++, seen++)
                assert_true(seen == 0 || time[before] < time[i] ||
                            (time[before] == time[i] && before < i));
        }
        assert_int_equal(seen, n);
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

/* An entry is written straight into its page, whose rest has to stay zeros. */
static void a_copy_ends_with_the_bytes_that_differ_and_leaves_zeros(void **state)
{
    for (unsigned mask = 1; mask < 256; mask++) {
        uint8_t event[8] = { 0 }, wanted[16] = { (uint8_t)mask }, page[COPY_PACKED_MAX] = { 0 };
        union copy_buffer c = { .bytes = { 0 } };
        struct copy_history history = { 0 };
        const uint8_t *end;
        unsigned n = 1;

        for (unsigned i = 0; i < sizeof event; i++)
            if (mask >> i & 1)
                wanted[n++] = event[i] = (uint8_t)(0xf0 + i);
        copy_make(&c.copy, event, sizeof event, event, 0, NULL);
        end = copy_pack(page, &c.copy, 0, &history);
        assert_memory_equal(end - n, wanted, sizeof wanted);
    }
}

static void only_small_hex_digits_make_a_uuid(void **state)
{
    for (unsigned at = 1; at <= UUID_TEXT_BYTES; at++) {
        for (int byte = 0; byte < 256; byte++) {
            uint8_t event[] = " 0123abcd-89ef-4567-8000-00000000abcd";
            const bool is_uuid =
                event[at] == '-' ? byte == '-' : memchr("0123456789abcdef", byte, 16) != NULL;
            union copy_buffer c;

            event[at] = (uint8_t)byte;
            copy_make(&c.copy, event, sizeof event, event + 1, UUID_TEXT_BYTES, NULL);
            assert_int_equal(c.copy.layout.uuid_at, is_uuid);
        }
    }
}

static void the_next_index_is_in_the_memory_of_the_last_one(void **state)
{
    const uint8_t digest[SHA256_BYTES] = { 0 };
    struct index_pieces first, second;
    struct index_build *b;

    assert_int_equal(index_build_open(&b, 1, 1), 0);
    assert_int_equal(index_build_end_in_place(b, digest, &first), 0);
    index_build_again(b, 1, 2);
    assert_int_equal(index_build_end_in_place(b, digest, &second), 0);
    assert_true(first.n > 1 && second.n == first.n);
    for (unsigned i = 0; i < first.n; i++)
        assert_ptr_equal(second.at[i].data, first.at[i].data);
    index_build_close(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_are_ordered_by_time_and_then_by_place),
        cmocka_unit_test(a_detail_has_the_numbers_that_any_message_would_have),
        cmocka_unit_test(a_copy_ends_with_the_bytes_that_differ_and_leaves_zeros),
        cmocka_unit_test(only_small_hex_digits_make_a_uuid),
        cmocka_unit_test(the_next_index_is_in_the_memory_of_the_last_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
