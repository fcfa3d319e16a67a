/*
 * test_place.c - files that share their blocks get some of their own, and the directory keeps them.
 *
 * The kernel is the test: it says which files are shared, and fails to sync the directory.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "cluster/write/place.h"
#include "tests/lib/log_fixture.h"

#define STATE_BYTES 8192u

static char dir[FIXTURE_DIR_BYTES], path[FIXTURE_DIR_BYTES + 16];
static uint8_t page[STATE_BYTES] __attribute__((aligned(4096)));
static bool shared, directory_fails;

/* In place of the C library's. */
int ioctl(int fd, unsigned long request, ...)
{
    struct fiemap *map;
    va_list args;

    va_start(args, request);
    map = va_arg(args, struct fiemap *);
    va_end(args);
    if (request != FS_IOC_FIEMAP)
        return (int)syscall(SYS_ioctl, fd, request, map);
    assert_true(map->fm_extent_count > 0);
    map->fm_mapped_extents = 1;
    map->fm_extents[0] = (struct fiemap_extent){
        .fe_physical = 4096,
        .fe_length = STATE_BYTES,
        .fe_flags = FIEMAP_EXTENT_LAST | (shared ? FIEMAP_EXTENT_SHARED : 0),
    };
    return 0;
}

int fsync(int fd)
{
    struct stat st;

    assert_int_equal(fstat(fd, &st), 0);
    if (directory_fails && S_ISDIR(st.st_mode)) {
        errno = EIO;
        return -1;
    }
    return (int)syscall(SYS_fsync, fd);
}

static int setup(void **state)
{
    int fd;

    fixture_dir_make(dir);
    snprintf(path, sizeof path, "%s/state", dir);
    memset(page, 's', sizeof page);
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    assert_int_equal(write(fd, page, sizeof page), sizeof page);
    assert_int_equal(close(fd), 0);
    shared = directory_fails = false;
    return 0;
}

static int teardown(void **state)
{
    fixture_dir_remove(dir);
    return 0;
}

static ino_t inode(void)
{
    struct stat st;

    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_size, STATE_BYTES);
    return st.st_ino;
}

static void a_file_is_copied_if_it_is_shared(void **state)
{
    char sentence[LOG_ERROR_BYTES] = "";
    uint8_t back[STATE_BYTES];
    ino_t before = inode();
    int fd;

    assert_int_equal(place_prepare(dir, sentence), 0);
    assert_int_equal(inode(), before);
    shared = true;
    assert_int_equal(place_prepare(dir, sentence), 0);
    assert_int_not_equal(inode(), before);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_int_equal(read(fd, back, sizeof back), sizeof back);
    assert_int_equal(close(fd), 0);
    assert_memory_equal(back, page, sizeof back);
}

/* After a power cut the name may be the old file's again, without what was written since: a vote,
 * or events that have a receipt. */
static void nothing_is_written_into_a_copy_whose_name_may_be_lost(void **state)
{
    char sentence[LOG_ERROR_BYTES] = "";

    shared = directory_fails = true;
    assert_int_equal(place_prepare(dir, sentence), -EIO);
    assert_non_null(strstr(sentence, dir));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_file_is_copied_if_it_is_shared, setup, teardown),
        cmocka_unit_test_setup_teardown(nothing_is_written_into_a_copy_whose_name_may_be_lost,
                                        setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
