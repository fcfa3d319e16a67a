/*
 * test_zeroed.c - the build lets an initializer clear padding and whole unions (ZEROED in the
 * Makefile). Otherwise old bytes of the stack would be stored and sent.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

struct padded {
    char first;
    uint64_t second;
    union {
        char small;
        uint64_t large[4];
    } either;
};

[[gnu::noinline]] static void soil_the_stack(void)
{
    uint8_t bytes[1024];

    memset(bytes, 0xff, sizeof bytes);
    __asm__ volatile("" : : "r"(bytes) : "memory");
}

[[gnu::noinline]] static void initialize(uint8_t *ret)
{
    struct padded p = { .first = 0, .second = 0, .either = { 0 } };

    __asm__ volatile("" : : "r"(&p) : "memory");
    memcpy(ret, &p, sizeof p);
}

static void an_initializer_leaves_no_old_byte(void **state)
{
    static const uint8_t zeros[sizeof(struct padded)];
    uint8_t bytes[sizeof zeros];

    soil_the_stack();
    initialize(bytes);
    assert_memory_equal(bytes, zeros, sizeof zeros);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(an_initializer_leaves_no_old_byte) };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
