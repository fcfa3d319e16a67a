/*
 * test_wire_fields.c - finding a protobuf field, and the limit of tags of one byte.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/protobuf/wire.h"

static void the_first_field_with_a_length_is_found(void **state)
{
    static const uint8_t message[] = { 0x08, 7, 0x12, 2, 'a', 'b', 0x12, 1, 'c', 0x1a, 9, 'd' };
    const struct wire all = wire_init(message, sizeof message);
    const struct wire number = wire_find(all, 1), first = wire_find(all, 2);
    const struct wire truncated = wire_find(all, 3), missing = wire_find(all, 4);

    assert_ptr_equal(first.at, message + 4);
    assert_int_equal(wire_left(&first), 2);
    assert_int_equal(wire_left(&number), 0);
    assert_int_equal(wire_left(&truncated), 0);
    assert_int_equal(wire_left(&missing), 0);
}

static bool aborts(uint8_t *(*put)(uint8_t *, unsigned, uint64_t), unsigned field)
{
    const pid_t child = fork();
    uint8_t bytes[16];
    int status;

    assert_true(child >= 0);
    if (child == 0) {
        close(STDERR_FILENO);
        prctl(PR_SET_DUMPABLE, 0);
        signal(SIGABRT, SIG_DFL);
        put(bytes, field, 1);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT;
}

static void field_16_is_not_written_with_a_corrupt_tag(void **state)
{
    assert_false(aborts(wire_put_number, 15));
    assert_true(aborts(wire_put_number, 16));
    assert_false(aborts(wire_put_fixed64, 15));
    assert_true(aborts(wire_put_fixed64, 16));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_field_with_a_length_is_found),
        cmocka_unit_test(field_16_is_not_written_with_a_corrupt_tag),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
