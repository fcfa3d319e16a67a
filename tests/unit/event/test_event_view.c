/*
 * test_event_view.c - the short ways by which a view finds fields give what the strict cursor of
 * wire.h gives, for good messages and broken ones.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>

#include "event/event_view.h"
#include "tests/lib/message.h"

static struct event_view view;

static bool by_cursor(struct event_field *field, const uint8_t *data, size_t bytes)
{
    struct wire w = wire_init(data, bytes);

    while (wire_left(&w) > 0) {
        struct event_field f = { 0 };
        uint32_t number, n = 0;
        unsigned type;

        if (!wire_tag(&w, &number, &type) || !(type == WIRE_VARINT    ? wire_varint(&w, &f.number)
                                               : type == WIRE_FIXED64 ? wire_fixed64(&w, &f.number)
                                               : type == WIRE_LENGTH  ? wire_bytes(&w, &f.data, &n)
                                                                      : wire_skip(&w, type)))
            return false;
        f.number += n;
        if (number < EVENT_TOP_FIELDS && type != WIRE_FIXED32)
            field[number] = f;
    }
    return true;
}

/* In a copy of exactly that size, so that a read behind its end is seen. */
static bool same_fields(const struct edit *e)
{
    struct event_field field[EVENT_TOP_FIELDS] = { 0 };
    uint8_t *copy = memcpy(malloc(e->bytes + (e->bytes == 0)), e->data, e->bytes);
    bool is_good = by_cursor(field, copy, e->bytes);

    assert_int_equal(event_view_init(&view, copy, e->bytes, NULL, 0, NULL) == 0, is_good);
    if (is_good)
        assert_memory_equal(view.top, field, sizeof field);
    free(copy);
    return is_good;
}

static void odd_and_broken_messages_are_read_as_the_cursor_reads_them(void **state)
{
    struct message_maker m = { 1 };
    static struct edit e;
    unsigned good = 0;

    for (unsigned i = 0; i < 20000; i++) {
        message_make(&m, &e, 2000);
        good += same_fields(&e);
    }
    assert_in_range(good, 2000, 18000);
}

static void numbers_of_every_length_are_read_at_every_distance_from_the_end(void **state)
{
    static struct edit e;

    for (unsigned bits = 0; bits < 64; bits++) {
        for (unsigned k = 0; k < 3 * 12; k++) {
            const uint64_t n[] = { UINT64_C(1) << bits, (UINT64_C(1) << bits) - 1,
                                   UINT64_C(0xd3a5c96e1b47f28d) >> bits };

            e.bytes = 0;
            edit_number(&e, 1, n[k % 3]);
            edit_bytes(&e, 2, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", k / 3);
            assert_true(same_fields(&e));
            assert_int_equal(view.top[1].number, n[k % 3]);
            while (e.bytes-- > 0)
                same_fields(&e);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(odd_and_broken_messages_are_read_as_the_cursor_reads_them),
        cmocka_unit_test(numbers_of_every_length_are_read_at_every_distance_from_the_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
