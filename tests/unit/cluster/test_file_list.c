/*
 * test_file_list.c - the shared list equals the directory, whoever changes it, and does not read it
 * again.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "cluster/disk/file_list.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/read/sealed.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/skip.h"

#define ALL (FILE_LIST_INDEXES | FILE_LIST_STUBS)

static char path[FIXTURE_DIR_BYTES];
static struct disk *disk;
static int dir;
static _Atomic unsigned scans;
static void (*after_scan)(void);

static int counting_list(struct disk *d, int (*each)(void *arg, const char *name), void *arg)
{
    const int e = d->tiers->below->list(d, each, arg);

    scans++;
    if (after_scan != NULL)
        after_scan();
    return e;
}

static int set_up(void **state)
{
    fixture_dir_make(path);
    assert_int_equal(disk_real_open_beside(&disk, path), 0);
    disk->tiers->ops.list = counting_list;
    dir = disk_real_dir(disk);
    close(openat(dir, "empty", O_CREAT | O_WRONLY, 0600));
    scans = 0;
    after_scan = NULL;
    return 0;
}

static int tear_down(void **state)
{
    file_list_unwatch(disk);
    disk->ops->fini(disk);
    fixture_dir_remove(path);
    return 0;
}

static void watch(void)
{
    struct statfs fs;

    assert_int_equal(fstatfs(dir, &fs), 0);
    if (fs.f_type != EXT4_SUPER_MAGIC && fs.f_type != XFS_SUPER_MAGIC && fs.f_type != TMPFS_MAGIC &&
        fs.f_type != OVERLAYFS_SUPER_MAGIC)
        SKIP("inotify may miss changes on this file system");
    assert_int_equal(file_list_watch(disk), 0);
}

struct name {
    char text[64];
};

enum { SEGMENT, INDEX, PACK, STUB, FIRST, OTHER, NAME_KINDS };

static struct name name_of(unsigned kind, unsigned n)
{
    static const char *const other[] = { SEGMENT_MARK,   SEGMENT_NEXT,
                                         SEGMENT_REPAIR, "base",
                                         "wrong.seg",    "notes",
                                         PACK_MARKER,    PACK_MARKER_FOR_READERS };
    struct name name;

    if (kind == SEGMENT || kind == INDEX)
        sprintf(name.text, "%016x-%016x.%s", 1, n, kind == INDEX ? "idx" : "seg");
    else if (kind == PACK || kind == STUB)
        pack_name_format(&(struct pack_name){ .first = n, .last = n, .stub = kind == STUB },
                         name.text);
    else if (kind == FIRST)
        sprintf(name.text, "%016x.archived", n);
    else
        sprintf(name.text, "%s", other[n % 8]);
    return name;
}

static void add(struct name name)
{
    assert_true(linkat(dir, "empty", dir, name.text, 0) == 0 || errno == EEXIST);
}

static void expect_the_directory(void)
{
    struct segment_list a, b;
    struct disk *other;

    assert_int_equal(disk_real_open_at(&other, dir), 0);
    assert_int_equal(file_list_copy(&a, disk, ALL), 0);
    assert_int_equal(file_list_read(&b, other, ALL), 0);
    assert_true(a.n == b.n && a.indexes == b.indexes && a.packs == b.packs);
    for (size_t i = 0; i < a.n; i++)
        assert_int_equal(segment_compare(&a.at[i], &b.at[i]), 0);
    for (size_t i = 0; i < a.indexes; i++)
        assert_int_equal(segment_compare(&a.index[i], &b.index[i]), 0);
    for (size_t i = 0; i < a.packs; i++) {
        assert_int_equal(pack_name_compare(&a.pack[i], &b.pack[i]), 0);
        assert_true(i == 0 || pack_name_compare(&a.pack[i - 1], &a.pack[i]) < 0);
    }
    assert_true(a.has_mark == b.has_mark && a.has_next == b.has_next &&
                a.has_repair == b.has_repair && a.has_base == b.has_base);
    assert_int_equal(a.archived_first, b.archived_first);
    assert_string_equal(a.wrong, b.wrong);
    segment_list_fini(&a);
    segment_list_fini(&b);
    other->ops->fini(other);
}

static struct name random_name(void)
{
    return name_of((unsigned)random() % NAME_KINDS, 1 + (unsigned)random() % 8);
}

static void change_at_random(void)
{
    const struct name a = random_name(), b = random_name();
    const long how = random() % 8;

    if (how < 3)
        close(openat(dir, a.text, O_CREAT | O_WRONLY, 0600));
    else if (how < 5)
        (void)unlinkat(dir, a.text, 0);
    else if (how < 7)
        (void)renameat2(dir, a.text, dir, b.text, how == 5 ? 0 : RENAME_EXCHANGE);
    else
        assert_true(symlinkat("empty", dir, a.text) == 0 || errno == EEXIST);
}

static void the_list_follows_any_change_after_one_scan(void **state)
{
    watch();
    for (unsigned i = 0; i < 3000; i++) {
        change_at_random();
        if (random() % 4 == 0)
            expect_the_directory();
    }
    assert_int_equal(scans, 1);
}

static void change_much(void)
{
    for (unsigned i = 0; i < 100; i++)
        change_at_random();
}

static void changes_during_a_scan_are_not_lost(void **state)
{
    change_much();
    watch();
    after_scan = change_much;
    expect_the_directory();
}

/* By default, the kernel queues 16,384 events. */
static void changes_after_the_queue_has_overflowed_are_not_lost(void **state)
{
    watch();
    expect_the_directory();
    for (unsigned i = 0; i < 4200; i++) {
        assert_int_equal(renameat(dir, "empty", dir, "moved"), 0);
        assert_int_equal(renameat(dir, "moved", dir, "empty"), 0);
    }
    add(name_of(SEGMENT, 1));
    expect_the_directory();
}

static _Atomic unsigned renamed_to;
static _Atomic bool was_wrong;

static void *read_the_pack(void *arg)
{
    for (unsigned before; (before = renamed_to) != 0;) {
        struct segment_list list;
        const int e = file_list_copy(&list, disk, ALL);

        if (e != -ENODATA && (list.packs != 1 || list.pack[0].first < before))
            was_wrong = true;
        segment_list_fini(&list);
    }
    return NULL;
}

static void a_pack_that_is_being_renamed_always_has_one_current_name(void **state)
{
    pthread_t reader[2];

    watch();
    add(name_of(PACK, 1));
    renamed_to = 1;
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&reader[i], NULL, read_the_pack, NULL), 0);
    for (unsigned n = 1; n < 2000; renamed_to = ++n)
        assert_int_equal(renameat(dir, name_of(PACK, n).text, dir, name_of(PACK, n + 1).text), 0);
    renamed_to = 0;
    for (unsigned i = 0; i < 2; i++)
        pthread_join(reader[i], NULL);
    assert_false(was_wrong);
}

static void segments_are_shared_until_a_name_changes_unless_a_pack_is_unreadable(void **state)
{
    struct sealed_list list[5];

    watch();
    add(name_of(SEGMENT, 2));
    add(name_of(SEGMENT, 3));
    for (unsigned i = 0; i < 5; i++) {
        if (i == 2 || i == 3)
            add(i == 2 ? name_of(INDEX, 2) : name_of(PACK, 1));
        assert_int_equal(sealed_list_read_brief(&list[i], dir), 0);
    }
    assert_ptr_equal(list[0].at, list[1].at);
    assert_true(!list[1].at[0].has_index && list[2].at[0].has_index);
    assert_true(list[3].n == 2 && list[3].at != list[4].at);
    for (unsigned i = 0; i < 5; i++)
        sealed_list_fini(&list[i]);
}

static void other_directories_are_not_affected(void **state)
{
    char other_path[FIXTURE_DIR_BYTES];
    struct segment_list list;
    struct disk *other;

    watch();
    fixture_dir_make(other_path);
    assert_int_equal(disk_real_open_beside(&other, other_path), 0);
    assert_int_equal(file_list_watch(other), -EBUSY);
    assert_int_equal(file_list_copy(&list, other, ALL), -ENODATA);
    file_list_unwatch(other);
    expect_the_directory();
    other->ops->fini(other);
    fixture_dir_remove(other_path);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_list_follows_any_change_after_one_scan),
        TEST(changes_during_a_scan_are_not_lost),
        TEST(changes_after_the_queue_has_overflowed_are_not_lost),
        TEST(a_pack_that_is_being_renamed_always_has_one_current_name),
        TEST(segments_are_shared_until_a_name_changes_unless_a_pack_is_unreadable),
        TEST(other_directories_are_not_affected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
