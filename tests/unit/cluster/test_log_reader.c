/*
 * test_log_reader.c - a reader beside a log whose end is cut and written again: what it has read
 * ahead is never given for what is there now.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/hash.h"
#include "cluster/read/recent.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test_disk.h"
#include "tests/lib/capability.h"
#include "tests/lib/skip.h"

#define RECORDS_MAX 400u

static char dir[FIXTURE_DIR_BYTES];
static struct disk *disk;
static struct log *owner;
static struct log_reader *reader;
static uint8_t *buf;
static uint32_t salts[RECORDS_MAX]; /* which of the records that had this index */
static uint32_t salt;
static uint64_t seed;

static int replay(void *arg, const struct log_record *r, const void *payload)
{
    return (void)arg, (void)r, (void)payload, 0;
}

static int setup(void **state)
{
    struct log_config config = fixture_config();
    char error[LOG_ERROR_BYTES];

    (void)state;
    fixture_dir_make(dir);
    seed = 1;
    salt = 0;
    buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    assert_non_null(buf);
    assert_int_equal(disk_real_open(&disk, dir, 32), 0);
    assert_int_equal(log_open(&owner, disk, &config, &fixture_origin, replay, NULL, error), 0);
    assert_int_equal(log_reader_open(&reader, dir), 0);
    return 0;
}

/* A reader on the owner's disk does not use the page cache, and so reads ahead past its bound. */
static int setup_direct(void **state)
{
    setup(state);
    log_reader_close(reader);
    return log_reader_open_on(&reader, disk);
}

static int teardown(void **state)
{
    (void)state;
    log_reader_close(reader);
    recent_close(recent_of_process());
    log_close(owner);
    disk->ops->fini(disk);
    free(buf);
    fixture_dir_remove(dir);
    return 0;
}

static uint64_t draw(uint64_t below)
{
    uint64_t z = (seed += 0x9e3779b97f4a7c15ull);

    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
    return (z ^ (z >> 27)) % below;
}

static void append(uint64_t n, uint32_t bytes)
{
    for (; n > 0; n--) {
        assert_int_equal(fixture_append(owner, FIXTURE_TERM, LOG_EVENTS, bytes, ++salt), 0);
        salts[log_last_index(owner)] = salt;
    }
}

static void get(uint64_t index)
{
    struct log_record record;
    const void *payload;
    int e = log_reader_get(reader, index, buf, LOG_RECORD_BYTES_MAX, &record, &payload);

    if (e < 0)
        fail_msg("record %llu: %s", (unsigned long long)index, strerror(-e));
    assert_int_equal(record.index, index);
    if (!fixture_payload_is(payload, record.payload_bytes, index, salts[index]))
        fail_msg("record %llu is one that was cut", (unsigned long long)index);
    assert_int_equal(log_reader_crc(buf), crc32c(0, payload, record.payload_bytes));
}

static void what_was_read_ahead_and_cut_is_not_given(void **state)
{
    (void)state;
    append(10, 1000);
    log_reader_bound(reader, 5);
    for (uint64_t i = 1; i <= 5; i++)
        get(i); /* all ten are in memory now, and the CRCs are right */
    assert_int_equal(log_truncate(owner, 6), 0);
    append(5, 1000);
    log_reader_bound(reader, 10);
    for (uint64_t i = 6; i <= 10; i++)
        get(i);
}

static void what_lies_at_other_places_than_before_is_found(void **state)
{
    (void)state;
    append(10, 9000);
    log_reader_bound(reader, 5);
    for (uint64_t i = 1; i <= 5; i++)
        get(i);
    assert_int_equal(log_truncate(owner, 6), 0);
    append(20, 2000);
    log_reader_bound(reader, 25);
    for (uint64_t i = 6; i <= 25; i++)
        get(i);
}

static void who_tells_no_bound_reads_every_record_anew(void **state)
{
    (void)state;
    append(10, 1000);
    for (uint64_t i = 1; i <= 10; i++)
        get(i);
    assert_int_equal(log_truncate(owner, 6), 0);
    append(5, 1000);
    for (uint64_t i = 6; i <= 10; i++)
        get(i);
}

/* As tail and get ask: in order, and here and there, while the log goes on and is cut. */
static void through_many_cuts_only_what_is_committed_is_given(void **state)
{
    uint64_t committed = 0, next = 1, cuts = 0;

    (void)state;
    while (log_last_index(owner) < RECORDS_MAX - 20) {
        append(1 + draw(8), draw(4) == 0 ? 60000 : (uint32_t)draw(9000));
        if (draw(3) == 0)
            committed += draw(log_last_index(owner) - committed + 1);
        if (committed > 0)
            log_reader_bound(reader, committed);
        for (uint64_t n = draw(12); n > 0 && next <= committed; n--)
            get(next++);
        if (committed > 0 && draw(2) == 0)
            get(1 + draw(committed));
        if (draw(2) == 0 && log_last_index(owner) > committed) {
            assert_int_equal(
                log_truncate(owner, committed + 1 + draw(log_last_index(owner) - committed)), 0);
            cuts++;
        }
    }
    assert_true(cuts > 30 && next > 100);
}

/* Of two readers' records each stays where it is while the other one reads on. */
static void a_record_without_a_copy_stays_until_the_next_one(void **state)
{
    struct log_reader *other;
    struct log_record record[2];
    const void *payload[2];

    (void)state;
    append(300, 20000); /* pieces of all sizes */
    log_reader_bound(reader, 300);
    assert_int_equal(log_reader_open(&other, dir), 0);
    log_reader_bound(other, 300);
    for (uint64_t i = 1; i <= 300; i++) {
        const uint64_t index[2] = { i, 1 + draw(300) };

        for (unsigned k = 0; k < 2; k++)
            assert_int_equal(log_reader_get(k == 0 ? reader : other, index[k], NULL,
                                            LOG_RECORD_BYTES_MAX, &record[k], &payload[k]),
                             0);
        for (unsigned k = 0; k < 2; k++) {
            assert_int_equal(record[k].index, index[k]);
            assert_true(
                fixture_payload_is(payload[k], record[k].payload_bytes, index[k], salts[index[k]]));
        }
    }
    log_reader_close(other);
}

/* Others have what was there; and what is before it can be read. */
static void a_sector_that_cannot_be_read_is_rot(void **state)
{
    struct log_config config = fixture_config();
    struct disk *d = test_disk_make(1);
    char error[LOG_ERROR_BYTES];
    struct log_reader *on;
    struct log_record record;
    const void *payload;
    struct log *l;

    (void)state;
    assert_int_equal(log_open(&l, d, &config, &fixture_origin, replay, NULL, error), 0);
    for (unsigned i = 0; i < 20; i++)
        assert_int_equal(fixture_append(l, FIXTURE_TERM, LOG_EVENTS, 100, i), 0);
    log_close(l);
    test_disk_unreadable(d, test_disk_name(d, 0), 11 * LOG_ALIGN, 1); /* a block each */
    assert_int_equal(log_reader_open_on(&on, d), 0);
    for (uint64_t i = 1; i <= 11; i++)
        assert_int_equal(log_reader_get(on, i, buf, LOG_RECORD_BYTES_MAX, &record, &payload),
                         i < 11 ? 0 : -EILSEQ);
    log_reader_close(on);
    test_disk_unreadable(d, test_disk_name(d, 0), 0, 1); /* its header */
    assert_int_equal(log_reader_open_on(&on, d), 0);
    assert_int_equal(log_reader_get(on, 1, buf, LOG_RECORD_BYTES_MAX, &record, &payload), -EILSEQ);
    log_reader_close(on);
    test_disk_free(d);
}

#define PAGES 200u /* of the first segment, at which the following tests look */

static int open_first_segment(void)
{
    glob_t found;
    int fd;

    assert_int_equal(glob(fixture_path(dir, "*.seg"), 0, NULL, &found), 0);
    assert_true((fd = open(found.gl_pathv[0], O_RDONLY | O_CLOEXEC)) >= 0);
    globfree(&found);
    return fd;
}

/* How many of its pages from `first` on are in the page cache? */
static unsigned cached_pages(unsigned first)
{
    const int fd = open_first_segment();
    void *map = mmap(NULL, PAGES * LOG_ALIGN, PROT_READ, MAP_SHARED, fd, 0);
    unsigned char is_in[PAGES];
    unsigned n = 0;

    if (!capability_has_direct_io(dir) || sysconf(_SC_PAGESIZE) != LOG_ALIGN)
        SKIP("it needs O_DIRECT, and pages of 4 KiB");
    assert_int_equal(mincore(map, PAGES * LOG_ALIGN, is_in), 0);
    for (unsigned i = first; i < PAGES; i++)
        n += is_in[i] & 1;
    munmap(map, PAGES * LOG_ALIGN);
    close(fd);
    return n;
}

static void the_cache_gets_the_committed_records_and_nothing_behind_them(void **state)
{
    (void)state;
    append(40, 9000); /* three pages each */
    for (unsigned bound = 1; bound <= 29; bound += 7) {
        log_reader_bound(reader, bound);
        for (unsigned i = 1; i <= bound + 2; i++)
            get(i);
        assert_int_equal(cached_pages(1), 3 * bound);
        assert_int_equal(cached_pages(1 + 3 * bound), 0);
    }
}

static void the_way_to_a_record_reads_only_the_headers_of_large_ones(void **state)
{
    (void)state;
    append(10, 60000);
    append(1, 100);
    log_reader_bound(reader, 11);
    get(11);
    assert_int_equal(cached_pages(1), 11);
}

/* Gives the process a cache that knows records 1 to n with this size. */
static void hint_sizes(uint64_t n, uint32_t payload_bytes)
{
    struct record_header *h = (void *)buf;
    struct recent *cache;

    assert_int_equal(recent_open(&cache, RECENT_BYTES_MIN), 0);
    recent_set_for_process(cache);
    *h = (struct record_header){ .magic = RECORD_MAGIC, .agreed.payload_bytes = payload_bytes };
    for (h->agreed.index = 1; h->agreed.index <= n; h->agreed.index++)
        recent_offer(cache, h, false);
}

static void the_headers_of_records_with_known_sizes_are_not_read(void **state)
{
    append(10, 60000);
    append(1, 100);
    hint_sizes(10, 60000);
    log_reader_bound(reader, 11);
    get(11);
    assert_int_equal(cached_pages(1), 1);
}

/* The hints lead to another record, into a payload, to zeros, and past the end of the file. */
static void wrong_size_hints_hide_no_record(void **state)
{
    append(40, 9000);
    hint_sizes(40, 40000);
    for (uint64_t i = 1; i <= 40; i += 2) {
        log_reader_close(reader);
        assert_int_equal(log_reader_open(&reader, dir), 0);
        log_reader_bound(reader, 40);
        get(i + 1);
        get(i);
    }
}

/* The first cut is that of a new leader, and the second that of a forced failover. */
static void what_was_cached_and_cut_is_not_given(void **state)
{
    int fd;

    (void)state;
    append(10, 1000);
    fd = open_first_segment();
    assert_int_equal(pread(fd, buf, 20 * LOG_ALIGN, 0), 20 * LOG_ALIGN); /* as a backup may */
    close(fd);
    for (uint64_t from = 6; from >= 3; from -= 3) {
        assert_int_equal(log_truncate(owner, from), 0);
        append(16 - from, 1000);
        log_reader_close(reader);
        assert_int_equal(log_reader_open(&reader, dir), 0);
        log_reader_bound(reader, 15);
        for (uint64_t i = 1; i <= 15; i++)
            get(i);
    }
}

#define UNIT(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define BOTH(name)                                                                                 \
    UNIT(name), { #name ", read directly", name, setup_direct, teardown, NULL }

int main(void)
{
    const struct CMUnitTest tests[] = {
        BOTH(what_was_read_ahead_and_cut_is_not_given),
        BOTH(what_lies_at_other_places_than_before_is_found),
        BOTH(who_tells_no_bound_reads_every_record_anew),
        BOTH(through_many_cuts_only_what_is_committed_is_given),
        UNIT(a_record_without_a_copy_stays_until_the_next_one),
        UNIT(a_sector_that_cannot_be_read_is_rot),
        UNIT(the_cache_gets_the_committed_records_and_nothing_behind_them),
        UNIT(the_way_to_a_record_reads_only_the_headers_of_large_ones),
        UNIT(the_headers_of_records_with_known_sizes_are_not_read),
        UNIT(wrong_size_hints_hide_no_record),
        UNIT(what_was_cached_and_cut_is_not_given),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
