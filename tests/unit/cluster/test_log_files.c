/*
 * test_log_files.c - the log on a real file system: with hard links to its segments, and with very
 * many segments.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/copy/copy.h"
#include "cluster/write/heads.h"
#include "cluster/log/record.h"
#include "tests/lib/log_fixture.h"

#define RECORDS      12u /* four fill a segment */
#define RECORD_BYTES 200000u
#define SEGMENTS     (HEADS_CHECKED + 20u)

static struct {
    char dir[FIXTURE_DIR_BYTES], copy_dir[FIXTURE_DIR_BYTES];
    struct disk *disk, *copy;
    struct log *log;
    struct log_origin end;
} t;

static int begin(void **state)
{
    memset(&t, 0, sizeof t);
    fixture_dir_make(t.dir);
    fixture_dir_make(t.copy_dir);
    assert_int_equal(disk_real_open(&t.disk, t.dir, 8), 0);
    assert_int_equal(disk_real_open(&t.copy, t.copy_dir, 8), 0);
    return 0;
}

static int end(void **state)
{
    log_close(t.log);
    t.disk->ops->fini(t.disk);
    t.copy->ops->fini(t.copy);
    fixture_dir_remove(t.dir);
    fixture_dir_remove(t.copy_dir);
    return 0;
}

static int open_log(const struct log_origin *origin)
{
    struct log_config config = fixture_config();
    char error[LOG_ERROR_BYTES];

    log_close(t.log);
    t.log = NULL;
    return log_open(&t.log, t.disk, &config, origin, NULL, NULL, error);
}

static const char *segment_path(const char *dir, uint64_t first)
{
    const struct segment s = { .epoch = segment_epoch(FIXTURE_TERM), .first = first };
    char name[SEGMENT_NAME_BYTES];

    segment_name(&s, name);
    return fixture_path(dir, name);
}

/* --- hard links ------------------------------------------------------------------------------- */

static void write_and_link(void)
{
    const struct log_copy c = {
        .from = t.disk, .to = t.copy, .last = RECORDS, .live = true, .link = true
    };
    char error[LOG_ERROR_BYTES];
    struct log_copied copied;

    assert_int_equal(open_log(&fixture_origin), 0);
    for (unsigned i = 0; i < RECORDS; i++)
        assert_int_equal(fixture_append(t.log, FIXTURE_TERM, LOG_BARRIER, RECORD_BYTES, 1), 0);
    assert_int_equal(log_copy(&c, &copied, error), 0);
    assert_int_equal(copied.shared, 8 * record_bytes(RECORD_BYTES));
}

static void assert_record(struct log_reader *r, uint64_t index, uint32_t salt)
{
    static alignas(LOG_ALIGN) uint8_t buf[LOG_RECORD_BYTES_MAX];
    struct log_record record;
    const void *payload;

    assert_int_equal(log_reader_get(r, index, buf, sizeof buf, &record, &payload), 0);
    assert_true(fixture_payload_is(payload, record.payload_bytes, index, salt));
}

static void assert_copy_has(uint64_t records)
{
    struct log_reader *r;

    assert_int_equal(log_reader_open(&r, t.copy_dir), 0);
    for (uint64_t i = 1; i <= records; i++)
        assert_record(r, i, 1);
    log_reader_close(r);
}

/* As after a failover. */
static void a_cut_does_not_change_the_copy_and_readers_see_it(void **state)
{
    struct log_reader *r;

    write_and_link();
    assert_int_equal(log_reader_open(&r, t.dir), 0);
    assert_record(r, 1, 1);
    assert_int_equal(log_truncate(t.log, 3), 0);
    assert_int_equal(fixture_append(t.log, FIXTURE_TERM, LOG_BARRIER, 100, 2), 0);
    assert_copy_has(RECORDS);
    assert_record(r, 3, 2);
    log_reader_close(r);
}

/* Somebody has linked all files. */
static void a_start_takes_its_last_segment_for_itself(void **state)
{
    char *last;

    write_and_link();
    last = strdup(segment_path(t.copy_dir, 9));
    assert_int_equal(unlink(last), 0);
    assert_int_equal(link(segment_path(t.dir, 9), last), 0);
    free(last);
    assert_int_equal(open_log(&fixture_origin), 0);
    assert_int_equal(log_truncate(t.log, 11), 0);
    assert_copy_has(RECORDS);
}

/* --- many segments ---------------------------------------------------------------------------- */

/* Segments that have only a seal, written directly, since the log would fill each with zeros. */
static void write_many(void)
{
    static alignas(LOG_ALIGN) uint8_t file[2 * LOG_ALIGN];

    assert_int_equal(open_log(&fixture_origin), 0); /* writes the mark */
    t.end = fixture_origin;
    t.end.term = FIXTURE_TERM;
    while (t.end.index++ < SEGMENTS) {
        const struct segment s = { .epoch = segment_epoch(FIXTURE_TERM), .first = t.end.index };
        struct log_write w = { .buf = file + LOG_ALIGN,
                               .record = { .index = s.first, .term = FIXTURE_TERM } };
        int fd = open(segment_path(t.dir, s.first), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

        w.record.type = LOG_SEAL;
        segment_encode((void *)file, &s, s.first - 1, SEGMENT_BYTES_MIN, t.end.digest);
        log_write_seal(&w);
        record_encode(w.buf, record_seed(t.end.digest), LOG_ALIGN, t.end.digest, &w.record,
                      w.payload_crc, s.first - 1);
        record_digest(w.buf, t.end.digest);
        assert_int_equal(write(fd, file, sizeof file), sizeof file);
        if (s.first == SEGMENTS)
            assert_int_equal(ftruncate(fd, SEGMENT_BYTES_MIN), 0);
        close(fd);
    }
    t.end.index = SEGMENTS;
}

static bool at_once(void *arg, uint64_t bytes) { return true; }

static void a_start_leaves_the_oldest_of_many_segments_to_the_scrub(void **state)
{
    struct log_damage damage;
    uint64_t next;

    write_many();
    assert_int_equal(open_log(&t.end), 0);
    assert_int_equal(log_disk_bytes(t.log), (SEGMENTS - 1) * 2 * LOG_ALIGN + SEGMENT_BYTES_MIN);
    assert_int_equal(log_check_segment(t.disk, 1, SEGMENT_BYTES_MIN, at_once, NULL, &damage, &next),
                     0);
    assert_int_equal(next, 2 + SEGMENTS / 100);

    assert_int_equal(unlink(segment_path(t.dir, 5)), 0);
    assert_int_equal(open_log(&t.end), 0);
    assert_int_equal(log_check_segment(t.disk, 1, SEGMENT_BYTES_MIN, at_once, NULL, &damage, &next),
                     -EILSEQ);
    assert_int_equal(damage.from, 5);

    assert_int_equal(unlink(segment_path(t.dir, 30)), 0);
    assert_int_equal(open_log(&t.end), -EILSEQ);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        TEST(a_cut_does_not_change_the_copy_and_readers_see_it),
        TEST(a_start_takes_its_last_segment_for_itself),
        TEST(a_start_leaves_the_oldest_of_many_segments_to_the_scrub),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
