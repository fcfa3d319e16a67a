/*
 * test_file_pace.c - the pieces in which a large file goes to a made-up disk.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/file.h"

#define FILE_BYTES (40u << 20)
#define SMALL      (64u << 10)

static struct {
    uint64_t now_ns, wait_ns, first_wait_ns;
    size_t handed, largest, last;
    int error;
} disk;

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
    *ret = clock_timespec(disk.now_ns);
    return 0;
}

int __wrap_sync_file_range(int fd, off_t offset, off_t bytes, unsigned flags);
int __wrap_sync_file_range(int fd, off_t offset, off_t bytes, unsigned flags)
{
    struct stat st;

    assert_int_equal(flags, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE);
    assert_int_equal(fstat(fd, &st), 0);
    disk.now_ns += disk.wait_ns + (disk.handed == 0 ? disk.first_wait_ns : 0);
    disk.last = (size_t)st.st_size - disk.handed;
    disk.largest = MAX(disk.largest, disk.last);
    disk.handed = (size_t)st.st_size;
    errno = disk.error;
    return disk.error != 0 ? -1 : 0;
}

/* Writes the file in calls of so many bytes, and compares it unless one of them fails. */
static int write_file(size_t call_bytes)
{
    uint32_t *words = malloc(FILE_BYTES), *back = malloc(FILE_BYTES);
    const int fd = memfd_create("paced", MFD_CLOEXEC);
    struct file_pace pace = { 0 };
    int e = 0;

    assert_true(words != NULL && back != NULL && fd >= 0);
    for (uint32_t i = 0; i < FILE_BYTES / sizeof *words; i++)
        words[i] = i;
    for (size_t at = 0; e == 0 && at < FILE_BYTES; at += call_bytes)
        e = file_write_paced(&pace, fd, (char *)words + at, MIN(call_bytes, FILE_BYTES - at), at);
    if (e == 0) {
        assert_int_equal(file_read(fd, back, FILE_BYTES, 0), 0);
        assert_memory_equal(back, words, FILE_BYTES);
    }
    close(fd);
    free(words);
    free(back);
    return e;
}

static void a_quick_disk_gets_small_pieces(void **state)
{
    const size_t calls[] = { FILE_BYTES, 100003, 5000 };

    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        disk = (typeof(disk)){ .wait_ns = 200 * NS_PER_US };
        assert_int_equal(write_file(calls[i]), 0);
        assert_int_equal(disk.largest, SMALL);
        assert_int_equal(disk.handed, FILE_BYTES);
    }
}

static void one_long_wait_causes_no_burst(void **state)
{
    disk = (typeof(disk)){ .wait_ns = 200 * NS_PER_US, .first_wait_ns = NS_PER_S };
    assert_int_equal(write_file(FILE_BYTES), 0);
    assert_int_equal(disk.largest, 2 * SMALL);
    assert_int_equal(disk.last, SMALL);
}

static void a_busy_disk_gets_large_pieces_up_to_a_limit(void **state)
{
    disk = (typeof(disk)){ .wait_ns = 8 * NS_PER_MS };
    assert_int_equal(write_file(FILE_BYTES), 0);
    assert_int_equal(disk.last, 1u << 20);
    disk = (typeof(disk)){ .wait_ns = NS_PER_S };
    assert_int_equal(write_file(FILE_BYTES), 0);
    assert_in_range(disk.largest, 8u << 20, (8u << 20) + SMALL);
}

/* fsync() would not report it again. */
static void the_error_of_a_piece_is_returned(void **state)
{
    disk = (typeof(disk)){ .error = EIO };
    assert_int_equal(write_file(FILE_BYTES), -EIO);
    disk = (typeof(disk)){ .error = EDQUOT };
    assert_int_equal(write_file(FILE_BYTES), -ENOSPC);
    disk = (typeof(disk)){ .error = ENOSYS };
    assert_int_equal(write_file(FILE_BYTES), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quick_disk_gets_small_pieces),
        cmocka_unit_test(one_long_wait_causes_no_burst),
        cmocka_unit_test(a_busy_disk_gets_large_pieces_up_to_a_limit),
        cmocka_unit_test(the_error_of_a_piece_is_returned),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
