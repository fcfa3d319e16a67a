/*
 * test_disk.c - the real disk: durable writes, bounds in flight, one owner of a directory. Every
 * case runs with threads, and with io_uring unless the kernel refuses it.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cluster/disk/base.h"
#include "tests/lib/log_fixture.h"
#include "base/clock.h"
#include "base/io_engine.h"
#include "tests/lib/capability.h"
#include "tests/lib/skip.h"

static char dir[FIXTURE_DIR_BYTES];
static struct disk *disk;
static uint8_t page[8][4096] __attribute__((aligned(4096)));
static uint8_t back[4096] __attribute__((aligned(4096)));

static int setup(void **state)
{
    fixture_dir_make(dir);
    return disk_real_open(&disk, dir, 4);
}

static int teardown(void **state)
{
    disk->ops->fini(disk);
    fixture_dir_remove(dir);
    return 0;
}

static void files_are_opened_for_direct_and_synchronous_writes(void **state)
{
    int file = disk->ops->open(disk, "a", true);

    assert_true(file >= 0);
    assert_int_equal(fcntl(file, F_GETFL) & O_DSYNC, O_DSYNC);
    assert_int_equal(!(fcntl(file, F_GETFL) & O_DIRECT), disk->buffered);
    assert_true(fcntl(file, F_GETFD) & FD_CLOEXEC);
    disk->ops->close(disk, file);
    file = disk->ops->open(disk, "a", false);
    assert_int_equal(fcntl(file, F_GETFL) & O_DSYNC, O_DSYNC);
    disk->ops->close(disk, file);
}

static int completed, last_result;

static void on_done(struct disk_write *w, int result)
{
    completed++;
    last_result = result;
    *(bool *)w->owner = true;
}

static void more_writes_than_fit_the_ring_all_complete(void **state)
{
    struct disk_write w[64];
    bool done[64] = { false };
    int file = disk->ops->open(disk, "a", true);
    struct pollfd p = { .fd = disk->ops->event_fd(disk), .events = POLLIN };
    bool told = true;
    int n = 0;

    completed = 0;
    for (int i = 0; i < 64; i++) {
        memset(page[i % 8], i % 8, 4096);
        w[i] = (struct disk_write){ .file = file,
                                    .buf = page[i % 8],
                                    .bytes = 4096,
                                    .offset = (uint64_t)i * 4096,
                                    .done = on_done,
                                    .owner = &done[i] };
        disk->ops->write(disk, &w[i]);
    }
    n += disk->ops->poll(disk, false);
    while (n < 64) {
        told = told && poll(&p, 1, 10000) == 1;
        n += disk->ops->poll(disk, !told); /* in any case, as w goes with this function */
    }
    assert_true(told); /* the event descriptor tells of completions */
    assert_int_equal(completed, 64);
    assert_int_equal(last_result, 0);
    assert_int_equal(disk->ops->poll(disk, true), 0);
    assert_int_equal(disk->ops->size(disk, file), 64 * 4096);
    for (int i = 0; i < 64; i++) {
        assert_true(done[i]);
        assert_int_equal(disk->ops->read(disk, file, back, 4096, (uint64_t)i * 4096), 4096);
        assert_memory_equal(back, page[i % 8], 4096);
    }
    assert_int_equal(disk->ops->read(disk, file, back, 4096, 64 * 4096), 0);
    disk->ops->close(disk, file);
}

/* How many completions the kernel has put into the process's one ring, by its descriptor's fdinfo.
 */
static unsigned completions_in_ring(void)
{
    char path[64], link[64], line[128];
    unsigned tail = 0;

    for (int fd = 0; fd < 64; fd++) {
        FILE *f;
        ssize_t n;

        snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
        n = readlink(path, link, sizeof link - 1);
        if (n < 0)
            continue;
        link[n] = '\0';
        if (strcmp(link, "anon_inode:[io_uring]") != 0)
            continue;
        snprintf(path, sizeof path, "/proc/self/fdinfo/%d", fd);
        f = fopen(path, "re");
        assert_non_null(f);
        while (fgets(line, sizeof line, f) != NULL && sscanf(line, "CqTail: %u", &tail) != 1)
            ;
        fclose(f);
    }
    return tail;
}

static void a_write_that_waited_for_room_is_not_forgotten(void **state)
{
    struct disk_write w[6];
    bool done[6] = { false };
    int file = disk->ops->open(disk, "a", true), n;
    struct pollfd p = { .fd = disk->ops->event_fd(disk), .events = POLLIN };
    const uint64_t give_up = clock_monotonic_ns() + 10000000000;
    bool told = true;

    completed = 0;
    for (int i = 0; i < 6; i++) {
        w[i] = (struct disk_write){ .file = file,
                                    .buf = page[i],
                                    .bytes = 4096,
                                    .offset = (uint64_t)i * 4096,
                                    .done = on_done,
                                    .owner = &done[i] };
        disk->ops->write(disk, &w[i]);
    }
    n = disk->ops->poll(disk, false);
    /* All four that fit complete before the next look: nothing is in flight then. Of threads, only
     * their writes can be seen. */
    while (io_engine_get() == IO_ENGINE_URING ? completions_in_ring() < 4
                                              : disk->ops->size(disk, file) < 4 * 4096)
        assert_true(clock_monotonic_ns() < give_up);
    while (n < 6) {
        told = told && poll(&p, 1, 10000) == 1;
        n += disk->ops->poll(disk, !told); /* in any case, as w goes with this function */
    }
    assert_true(told);
    assert_int_equal(completed, 6);
    disk->ops->close(disk, file);
}

/* Returns the number of requests for the pages 0 to 7 without page 3. Page 7 must not be joined. */
static int write_joinable(int file)
{
    struct disk_write w[8];
    bool done[8] = { false };
    int requests = 0;

    completed = 0;
    for (int i = 0; i < 8; i++) {
        memset(page[i], i == 3 ? 0 : i + 1, 4096);
        w[i] = (struct disk_write){ .file = file,
                                    .may_join = i != 7,
                                    .buf = page[i],
                                    .bytes = 4096,
                                    .offset = (uint64_t)i * 4096,
                                    .done = on_done,
                                    .owner = &done[i] };
        if (i != 3)
            disk->ops->write(disk, &w[i]);
    }
    while (completed < 7)
        requests += disk->ops->poll(disk, true);
    for (int i = 0; i < 8; i++)
        assert_int_equal(done[i], i != 3);
    return requests;
}

static void adjacent_writes_become_one_request(void **state)
{
    const int file = disk->ops->open(disk, "a", true);

    assert_int_equal(write_joinable(file), 3);
    assert_int_equal(last_result, 0);
    for (int i = 0; i < 8; i++) {
        assert_int_equal(disk->ops->read(disk, file, back, 4096, (uint64_t)i * 4096), 4096);
        assert_memory_equal(back, page[i], 4096);
    }
    disk->ops->close(disk, file);
}

static void the_spare_for_the_base_grows_in_place(void **state)
{
    struct stat before, after;

    assert_int_equal(base_keep_spare(disk, 8192, UINT64_MAX), 0);
    const int file = disk->ops->open(disk, BASE_SPARE, false);

    assert_int_equal(fstat(file, &before), 0);
    assert_int_equal(base_keep_spare(disk, 8192 + 65536, UINT64_MAX), 0);
    assert_int_equal(fstat(file, &after), 0);
    assert_int_equal(after.st_size, before.st_size + 2 * 65536);
    disk->ops->close(disk, file);
}

static void a_file_gets_shorter_and_longer_with_zeros(void **state)
{
    int file = disk->ops->open(disk, "a", true);

    memset(page, 7, sizeof page);
    assert_int_equal(disk->ops->write_now(disk, file, page, sizeof page, 0), 0);
    assert_int_equal(disk->ops->truncate(disk, file, 8192), 0);
    assert_int_equal(disk->ops->size(disk, file), 8192);
    assert_int_equal(disk->ops->truncate(disk, file, 16384), 0);
    assert_int_equal(disk->ops->size(disk, file), 16384);
    assert_int_equal(disk->ops->read(disk, file, back, 4096, 4096), 4096);
    assert_memory_equal(back, page[1], 4096);
    assert_int_equal(disk->ops->read(disk, file, back, 4096, 8192), 4096);
    memset(page[1], 0, 4096);
    assert_memory_equal(back, page[1], 4096);
    disk->ops->close(disk, file);
}

static void reads_ahead_give_what_reads_give(void **state)
{
    enum { READS = 72 };
    static uint8_t ahead[READS][8192] __attribute__((aligned(4096)));
    struct disk_read r[READS];
    int file = disk->ops->open(disk, "a", true);

    for (int i = 0; i < 8; i++)
        memset(page[i], i + 1, sizeof page[i]);
    assert_int_equal(disk->ops->write_now(disk, file, page, sizeof page, 0), 0);
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < READS; i++) { /* more than the queue takes */
            r[i] = (struct disk_read){
                .file = file, .buf = ahead[i], .bytes = 8192, .offset = (uint64_t)(i % 12) * 4096
            };
            disk->ops->read_begin(disk, &r[i]);
        }
        for (int k = 0; k < READS; k++) { /* waited for in another order */
            const int i = k * 5 % READS, at = i % 12;

            /* From page 7 on the file ends. */
            assert_int_equal(disk->ops->read_wait(disk, &r[i]), at < 7 ? 8192 : at == 7 ? 4096 : 0);
            if (at < 8)
                assert_memory_equal(ahead[i], page[at], at < 7 ? 8192 : 4096);
        }
        memset(ahead, 0, sizeof ahead);
        disk->ops->fini(disk);
        assert_int_equal(disk_real_open_read(&disk, dir), 0); /* again on one for reading */
        disk->ops->close(disk, file);
        file = disk->ops->open(disk, "a", false);
    }
    r[0] = (struct disk_read){ .file = -1, .buf = ahead[0], .bytes = 4096 };
    disk->ops->read_begin(disk, &r[0]);
    assert_int_equal(disk->ops->read_wait(disk, &r[0]), -EBADF);
    disk->ops->close(disk, file);
}

static void a_background_reader_gets_no_thread(void **state)
{
    const int policy = sched_getscheduler(0), file = disk->ops->open(disk, "a", true);
    struct disk_read r = { .file = file, .buf = back, .bytes = 4096 };
    const struct sched_param none = { 0 };

    memset(page, 9, 4096);
    assert_int_equal(disk->ops->write_now(disk, file, page, 4096, 0), 0);
    (void)sched_setscheduler(0, policy == SCHED_IDLE ? policy : SCHED_BATCH, &none);
    disk->ops->read_begin(disk, &r);
    (void)sched_setscheduler(0, policy, &none);
    assert_int_equal(r.pending, io_engine_get() == IO_ENGINE_URING);
    assert_int_equal(disk->ops->read_wait(disk, &r), 4096);
    assert_memory_equal(back, page, 4096);
    disk->ops->close(disk, file);
}

static void a_failing_write_tells_its_error(void **state)
{
    bool done = false;
    struct disk_write w = { .file = open("/dev/null", O_RDONLY | O_CLOEXEC),
                            .buf = page[0],
                            .bytes = 4096,
                            .done = on_done,
                            .owner = &done };

    disk->ops->write(disk, &w);
    while (!done)
        disk->ops->poll(disk, true);
    assert_int_equal(last_result, -EBADF);
    assert_int_equal(disk->ops->write_now(disk, w.file, page[0], 4096, 0), -EBADF);
    close(w.file);
}

/* Returns the result of one write. */
static int write_and_wait(int file, size_t bytes, uint64_t offset)
{
    bool done = false;
    struct disk_write w = {
        .file = file, .buf = page, .bytes = bytes, .offset = offset, .done = on_done, .owner = &done
    };

    disk->ops->write(disk, &w);
    while (!done)
        disk->ops->poll(disk, true);
    return last_result;
}

static void a_short_write_is_an_error(void **state)
{
    const int file = disk->ops->open(disk, "a", true);
    struct rlimit before, small;
    int cut, refused;

    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    small = (struct rlimit){ .rlim_cur = 4096, .rlim_max = before.rlim_max };
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
    cut = write_and_wait(file, 8192, 0);
    refused = write_and_wait(file, 4096, 4096);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_equal(cut, -EIO);
    assert_int_equal(refused, -EFBIG);
    disk->ops->close(disk, file);
}

static void names_are_synced_like_a_write(void **state)
{
    disk->ops->close(disk, disk->ops->open(disk, "a", true));
    assert_int_equal(write_and_wait(DISK_NAMES, 0, 0), 0);
}

/* An event loop would sleep through a completion, or never sleep again. The writes fail at once, so
 * that many of them complete while poll() takes others. */
static void the_event_descriptor_is_readable_only_for_completions(void **state)
{
    struct pollfd p = { .fd = disk->ops->event_fd(disk), .events = POLLIN };
    const int file = open("/dev/null", O_RDONLY | O_CLOEXEC);
    static struct disk_write w[7];
    static bool done;

    for (int round = 0; round < 300; round++) {
        const int n = 1 + round % 7;

        completed = 0;
        for (int i = 0; i < n; i++) {
            w[i] = (struct disk_write){
                .file = file, .buf = page, .bytes = 4096, .done = on_done, .owner = &done
            };
            disk->ops->write(disk, &w[i]);
        }
        assert_int_equal(completed, 0);
        while (completed < n) {
            const int work = disk->ops->poll(disk, false);

            if (work == 0)
                assert_int_equal(poll(&p, 1, 60000), 1);
        }
        assert_int_equal(poll(&p, 1, 0), 0);
    }
    close(file);
}

/* Owns the directory, and fills the first page of "a" with a new number, again and again. */
static void write_until_killed(int told)
{
    const int e = disk_real_open(&disk, dir, 4);
    const int file = e < 0 ? e : disk->ops->open(disk, "a", true);

    for (unsigned n = 0; file >= 0; n++) {
        memset(page, (int)n, sizeof page);
        if (write_and_wait(file, sizeof page, 0) < 0)
            break;
        if (n == 0)
            close(told);
    }
    _exit(1);
}

static void nothing_is_written_once_a_killed_owner_has_lost_the_lock(void **state)
{
    int ends[2], file, status;
    pid_t owner;
    char none;

    disk->ops->fini(disk);
    assert_int_equal(pipe(ends), 0);
    owner = fork();
    if (owner == 0)
        write_until_killed(ends[1]);
    close(ends[1]);
    assert_int_equal(read(ends[0], &none, 1), 0);
    close(ends[0]);
    assert_int_equal(kill(owner, SIGKILL), 0);
    /* The open waits for three seconds, which a busy disk may take for one write. */
    do
        status = disk_real_open(&disk, dir, 4);
    while (status == -EBUSY);
    assert_int_equal(status, 0);
    file = disk->ops->open(disk, "a", false);
    assert_int_equal(disk->ops->read(disk, file, back, 4096, 0), 4096);
    assert_int_equal(waitpid(owner, &status, 0), owner);
    assert_true(WIFSIGNALED(status));
    assert_int_equal(disk->ops->read(disk, file, page, 4096, 0), 4096);
    assert_memory_equal(back, page, 4096);
    disk->ops->close(disk, file);
}

static void a_directory_has_one_owner(void **state)
{
    struct disk *other;
    int file;

    assert_int_equal(disk_real_open(&other, dir, 4), -EBUSY);
    assert_int_equal(disk_real_open_read(&other, dir), -EBUSY);
    assert_int_equal(disk_real_open_shared(&other, dir), 0);
    other->ops->fini(other);
    disk->ops->fini(disk);
    assert_int_equal(disk_real_open_read(&disk, dir), 0);
    assert_int_equal(disk_real_open_read(&other, dir), 0);
    other->ops->fini(other);
    assert_int_equal(disk_real_open(&other, dir, 4), -EBUSY);
    disk->ops->fini(disk);
    assert_int_equal(disk_real_open(&disk, dir, 4), 0);
    file = disk->ops->open(disk, "a", true);
    assert_true(file >= 0);
    disk->ops->close(disk, file);
}

static void a_reader_changes_nothing(void **state)
{
    struct disk *r;

    assert_int_equal(disk_real_open_shared(&r, dir), 0);
    assert_int_equal(r->ops->open(r, "a", true), -EROFS);
    assert_int_equal(r->ops->rename(r, "LOCK", "b"), -EROFS);
    assert_int_equal(r->ops->remove(r, "LOCK"), -EROFS);
    assert_int_equal(r->ops->sync_dir(r), -EROFS);
    assert_int_equal(r->ops->truncate(r, 0, 4096), -EROFS);
    assert_int_equal(r->ops->write_now(r, 0, page[0], 4096, 0), -EROFS);
    assert_int_equal(r->ops->poll(r, true), 0);
    r->ops->fini(r);
}

static int count_name(void *arg, const char *name)
{
    ++*(int *)arg;
    return strcmp(name, "stop") == 0 ? 7 : 0;
}

static void names_are_made_moved_removed_and_listed(void **state)
{
    int n = 0, file = disk->ops->open(disk, "a", true);

    disk->ops->close(disk, file);
    assert_int_equal(disk->ops->open(disk, "a", true), -EEXIST);
    assert_int_equal(disk->ops->open(disk, "b", false), -ENOENT);
    assert_int_equal(disk->ops->rename(disk, "a", "b"), 0);
    assert_int_equal(disk->ops->rename(disk, "a", "b"), -ENOENT);
    assert_int_equal(disk->ops->sync_dir(disk), 0);
    assert_int_equal(mkdir(fixture_path(dir, "sub"), 0700), 0);
    assert_int_equal(disk->ops->list(disk, count_name, &n), 0);
    assert_int_equal(n, 2); /* b and LOCK; no directories */
    assert_int_equal(rmdir(fixture_path(dir, "sub")), 0);
    assert_int_equal(disk->ops->rename(disk, "b", "stop"), 0);
    assert_int_equal(disk->ops->list(disk, count_name, &n), 7);
    assert_int_equal(disk->ops->remove(disk, "stop"), 0);
    assert_int_equal(disk->ops->remove(disk, "stop"), -ENOENT);
    assert_true(disk->ops->free_bytes(disk) > 0);
}

static int count_names(void *arg, const char *name)
{
    (void)name;
    ++*(unsigned *)arg;
    return 0;
}

/* On ext4, where a directory would otherwise grow when the disk is full already. */
static void room_for_names_is_taken_and_nothing_stays(void **state)
{
    unsigned before = 0, after = 0;
    struct statfs fs;
    struct stat s;

    disk->ops->close(disk, disk->ops->open(disk, "a", true));
    assert_int_equal(disk->ops->list(disk, count_names, &before), 0);
    for (int again = 0; again < 2; again++)
        disk->ops->reserve_names(disk, 256);
    assert_int_equal(disk->ops->list(disk, count_names, &after), 0);
    assert_int_equal(after, before);
    assert_int_equal(stat(dir, &s), 0);
    assert_int_equal(statfs(dir, &fs), 0);
    if (fs.f_type == EXT4_SUPER_MAGIC)
        assert_true(s.st_size >= 256 * 48);
    /* What a crash leaves is no file of the log. */
    close(open(fixture_path(dir, "names.tmp.00000000x"), O_CREAT | O_RDWR, 0600));
    after = 0;
    assert_int_equal(disk->ops->list(disk, count_names, &after), 0);
    assert_int_equal(after, before);
}

static void a_missing_directory_is_an_error(void **state)
{
    struct disk *d;

    assert_int_equal(disk_real_open(&d, fixture_path(dir, "none"), 4), -ENOENT);
    assert_int_equal(disk_real_open_read(&d, fixture_path(dir, "LOCK")), -ENOTDIR);
}

static void io_uring_is_refused_here(void **state) { SKIP("the kernel refuses io_uring"); }

#define UNIT(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        UNIT(files_are_opened_for_direct_and_synchronous_writes),
        UNIT(more_writes_than_fit_the_ring_all_complete),
        UNIT(a_write_that_waited_for_room_is_not_forgotten),
        UNIT(adjacent_writes_become_one_request),
        UNIT(the_spare_for_the_base_grows_in_place),
        UNIT(a_file_gets_shorter_and_longer_with_zeros),
        UNIT(reads_ahead_give_what_reads_give),
        UNIT(a_background_reader_gets_no_thread),
        UNIT(a_failing_write_tells_its_error),
        UNIT(a_short_write_is_an_error),
        UNIT(names_are_synced_like_a_write),
        UNIT(the_event_descriptor_is_readable_only_for_completions),
        UNIT(nothing_is_written_once_a_killed_owner_has_lost_the_lock),
        UNIT(a_directory_has_one_owner),
        UNIT(a_reader_changes_nothing),
        UNIT(names_are_made_moved_removed_and_listed),
        UNIT(room_for_names_is_taken_and_nothing_stays),
        UNIT(a_missing_directory_is_an_error),
    };
    const struct CMUnitTest refused[] = { cmocka_unit_test(io_uring_is_refused_here) };
    int failed;

    io_engine_set(IO_ENGINE_EPOLL);
    failed = cmocka_run_group_tests_name("threads", tests, NULL, NULL);
    if (!capability_has_io_uring())
        return failed + cmocka_run_group_tests_name("io_uring", refused, NULL, NULL);
    io_engine_set(IO_ENGINE_URING);
    return failed + cmocka_run_group_tests_name("io_uring", tests, NULL, NULL);
}
