/*
 * test_alloc.c - a size that does not fit size_t is no memory, and never a small block.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/alloc.h"

static void an_array_whose_bytes_would_wrap_does_not_grow(void **state)
{
    uint64_t *array = NULL;
    size_t room = 0;

    assert_true(ALLOC_GROW(array, room, 3));
    assert_false(ALLOC_GROW(array, room, SIZE_MAX / sizeof *array + 2));
    assert_int_equal(room, 32);
    free(array);
}

static void a_large_size_is_not_rounded_to_zero(void **state)
{
    assert_null(alloc_large(SIZE_MAX - 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_array_whose_bytes_would_wrap_does_not_grow),
        cmocka_unit_test(a_large_size_is_not_rounded_to_zero),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
