/*
 * test_archive_home.c - each sign by which a data directory knows that it is a copy, and the
 * exceptions for one that has only moved.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "archive/home.h"
#include "base/hash.h"
#include "base/file.h"

enum { ORIGINAL_BUCKET = 7, OWN_BUCKET = 8, RUN = 9 };

/* Rewrites the file as if the member at this offset had been another when it was written. Returns
 * false if this machine or file system does not tell that member. Like release 0.5, it
 * leaves the tail alone, so the path is unknown afterwards. */
static bool change_member(const char *dir, size_t offset)
{
    struct home_file f;
    uint64_t *member = (uint64_t *)((char *)&f + offset);
    char path[64];
    int fd;

    snprintf(path, sizeof path, "%s/archive-home", dir);
    assert_int_equal(file_load(AT_FDCWD, path, &f, sizeof f), sizeof f);
    const bool is_known = *member != 0;

    *member += 1;
    f.crc = crc32c(0, &f.version, sizeof f - sizeof f.crc);
    fd = open(path, O_WRONLY);
    assert_int_equal(file_write(fd, &f, sizeof f, 0), 0);
    close(fd);
    return is_known;
}

/* A sign that this machine lacks must not make a copy of the original. */
static void check_sign(size_t offset)
{
    char dir[] = "/tmp/sluice-home-XXXXXX", why[BUCKET_WHY_BYTES];

    assert_non_null(mkdtemp(dir));
    assert_int_equal(home_check(dir, HOME_ARCHIVE, ORIGINAL_BUCKET, why), 0);
    const int expected = change_member(dir, offset) ? -EXDEV : 0;

    assert_int_equal(home_check(dir, HOME_ARCHIVE, ORIGINAL_BUCKET, why), expected);
    assert_int_equal(home_check(dir, HOME_ARCHIVE, OWN_BUCKET, why), 0);
    assert_int_equal(home_check(dir, HOME_ARCHIVE, ORIGINAL_BUCKET, why), expected);
    assert_int_equal(home_take_over(dir), 0);
    assert_int_equal(home_check(dir, HOME_ARCHIVE, ORIGINAL_BUCKET, why), 0);
    assert_int_equal(home_take_over(dir), 0);
    assert_int_equal(rmdir(dir), 0);
}

static void another_inode(void **state) { check_sign(offsetof(struct home_file, inode)); }

static void another_birth(void **state) { check_sign(offsetof(struct home_file, born_ns)); }

static void another_machine(void **state) { check_sign(offsetof(struct home_file, machine)); }

static char original[32], elsewhere[40];

static int judge(const char *dir, uint64_t place)
{
    char why[BUCKET_WHY_BYTES];

    return home_judge(dir, HOME_TABLE, place, why);
}

static int clear(const char *dir, uint64_t place)
{
    char why[BUCKET_WHY_BYTES];

    return home_clear(dir, HOME_TABLE, place, why);
}

static int make_directories(void **state)
{
    strcpy(original, "/tmp/sluice-home-XXXXXX");
    assert_non_null(mkdtemp(original));
    snprintf(elsewhere, sizeof elsewhere, "%s-copy", original);
    assert_int_equal(judge(original, ORIGINAL_BUCKET), HOME_PASSED);
    assert_int_equal(home_record(original, HOME_TABLE, HOME_RUN_NOTED, RUN), 0);
    assert_int_equal(home_record(original, HOME_TABLE, HOME_STOPPED, 0), 0);
    return mkdir(elsewhere, 0700);
}

static int remove_directories(void **state)
{
    assert_int_equal(home_take_over(original) ?: home_take_over(elsewhere), 0);
    return rmdir(original) ?: rmdir(elsewhere);
}

struct stored {
    struct home_file file;
    struct home_path tail;
    struct home_run run;
};

static struct stored load(const char *dir)
{
    struct stored s;
    char path[64];

    snprintf(path, sizeof path, "%s/table-home", dir);
    assert_int_equal(file_load(AT_FDCWD, path, &s, sizeof s), sizeof s);
    return s;
}

/* Writes the first bytes of s to a new file, as a copy does. A file system may reuse an inode at
 * once, so the stored inode is changed as well. */
static void copy_to(const char *dir, struct stored s, size_t bytes)
{
    const char *from = (const char *)&s + sizeof s.file.crc;
    const int fd = open(dir, O_RDONLY | O_DIRECTORY);

    s.file.inode = UINT64_MAX;
    s.file.crc = crc32c(0, from, sizeof s.file - sizeof s.file.crc);
    s.tail.crc = crc32c(0, from, offsetof(struct stored, tail.crc) - sizeof s.file.crc);
    s.run.crc = crc32c(0, from, offsetof(struct stored, run.crc) - sizeof s.file.crc);
    assert_int_equal(file_replace(fd, "new", "table-home", &s, bytes, false), 0);
    close(fd);
}

static void the_same_path_is_pending_only_on_the_same_known_machine(void **state)
{
    struct stored s = load(original);

    copy_to(original, s, sizeof s);
    assert_int_equal(judge(original, ORIGINAL_BUCKET),
                     s.file.machine != 0 ? HOME_PENDING : HOME_DOUBTFUL);
    s.file.machine++;
    copy_to(original, s, sizeof s);
    assert_int_equal(judge(original, ORIGINAL_BUCKET), HOME_DOUBTFUL);
    s.file.machine = 0;
    copy_to(original, s, sizeof s);
    assert_int_equal(judge(original, ORIGINAL_BUCKET), HOME_DOUBTFUL);
}

static void a_copy_of_a_started_directory_can_neither_stop_nor_move(void **state)
{
    assert_int_equal(judge(original, ORIGINAL_BUCKET), HOME_PASSED);
    copy_to(original, load(original), sizeof(struct stored));
    assert_int_equal(home_record(original, HOME_TABLE, HOME_STOPPED, 0), 0);
    assert_int_equal(home_record(original, HOME_TABLE, HOME_MOVE_ACCEPTED, 0), 0);
    assert_int_equal(judge(original, ORIGINAL_BUCKET), HOME_DOUBTFUL);
}

static void a_link_from_the_original_path_does_not_pass(void **state)
{
    copy_to(elsewhere, load(original), sizeof(struct stored));
    assert_int_equal(home_take_over(original), 0);
    assert_int_equal(rmdir(original) ?: symlink(elsewhere, original), 0);
    assert_int_equal(judge(original, ORIGINAL_BUCKET), HOME_DOUBTFUL);
    assert_int_equal(unlink(original) ?: mkdir(original, 0700), 0);
}

static void a_copy_of_a_shorter_file_is_doubtful(void **state)
{
    const struct stored s = load(original);

    for (size_t bytes = sizeof s.file; bytes < sizeof s; bytes++) {
        copy_to(original, s, bytes);
        assert_int_equal(judge(original, ORIGINAL_BUCKET), HOME_DOUBTFUL);
    }
}

static void a_file_of_release_0_5_gains_the_path_and_keeps_its_first_part(void **state)
{
    const struct stored before = load(original);
    char path[64];

    snprintf(path, sizeof path, "%s/table-home", original);
    assert_int_equal(truncate(path, 296), 0);
    assert_int_equal(judge(original, ORIGINAL_BUCKET), HOME_PASSED);
    const struct stored after = load(original);

    assert_memory_equal(&after, &before, offsetof(struct stored, run));
    assert_int_equal(after.file.version, 1);
    assert_int_equal(after.file.crc, crc32c(0, (const char *)&after + 4, 292));
}

static void witnesses_clear_a_move_but_no_place_of_an_ancestor(void **state)
{
    copy_to(elsewhere, load(original), sizeof(struct stored));
    assert_int_equal(judge(elsewhere, OWN_BUCKET), HOME_PASSED);
    copy_to(original, load(elsewhere), sizeof(struct stored));
    assert_int_equal(judge(original, OWN_BUCKET), HOME_DOUBTFUL);
    assert_int_equal(clear(original, OWN_BUCKET), HOME_PASSED);
    assert_int_equal(judge(original, OWN_BUCKET), HOME_PASSED);
    assert_int_equal(clear(original, ORIGINAL_BUCKET), HOME_BARRED);
}

#define WITH_DIRECTORIES(f) cmocka_unit_test_setup_teardown(f, make_directories, remove_directories)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(another_inode),
        cmocka_unit_test(another_birth),
        cmocka_unit_test(another_machine),
        WITH_DIRECTORIES(the_same_path_is_pending_only_on_the_same_known_machine),
        WITH_DIRECTORIES(a_copy_of_a_started_directory_can_neither_stop_nor_move),
        WITH_DIRECTORIES(a_link_from_the_original_path_does_not_pass),
        WITH_DIRECTORIES(a_copy_of_a_shorter_file_is_doubtful),
        WITH_DIRECTORIES(a_file_of_release_0_5_gains_the_path_and_keeps_its_first_part),
        WITH_DIRECTORIES(witnesses_clear_a_move_but_no_place_of_an_ancestor),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
