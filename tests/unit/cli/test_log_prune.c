/*
 * test_log_prune.c - the log loses its first segments, and a base stands for them: with a power cut
 * at every operation, with a rotten base, and in copies.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/base.h"
#include "cluster/copy/copy.h"
#include "cluster/log/state.h"
#include "cluster/log/twoslot.h"
#include "cluster/write/walk.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test_disk.h"

#define RECORDS 30u

static struct {
    struct disk *disk;
    struct log *log;
    struct log_config config;
    struct log_origin at[RECORDS + 1]; /* the chain behind each record */
    struct log_base base;              /* that is written */
    uint8_t state[5000];
} t;

static int count(void *arg, const struct log_record *r, const void *payload)
{
    uint64_t *next = arg;

    assert_int_equal(r->index, (*next)++);
    assert_true(fixture_payload_is(payload, r->payload_bytes, r->index, 1));
    return 0;
}

/* Opens the log behind its base, as a node does. Returns log_open()'s result. */
static int open_log(uint64_t *next)
{
    char error[LOG_ERROR_BYTES];
    struct log_base b;
    int e = base_read(t.disk, &b);

    t.config = fixture_config();
    t.config.base = fixture_origin;
    assert_true(e >= 0 || e == -ENOENT);
    if (e >= 0) {
        t.config.base = b.at;
        assert_int_equal(b.bytes, sizeof t.state);
        assert_memory_equal(b.state, t.state, sizeof t.state);
        free(b.state);
        assert_int_equal(log_prune_disk(t.disk, &b.at), 0);
    }
    *next = t.config.base.index + 1;
    return log_open(&t.log, t.disk, &t.config, &t.config.base, count, next, error);
}

/* Segments that end with every fifth record. */
static int begin(void **state)
{
    uint64_t next;

    (void)state;
    memset(&t, 0, sizeof t);
    t.disk = test_disk_make(1);
    assert_int_equal(open_log(&next), 0);
    t.at[0] = fixture_origin;
    for (uint64_t i = 1; i <= RECORDS; i++) {
        bool seals = i % 5 == 0;

        assert_int_equal(fixture_append(t.log, FIXTURE_TERM, seals ? LOG_SEAL : LOG_BARRIER,
                                        seals ? 0 : 900 * (uint32_t)i, 1),
                         0);
        t.at[i] = (struct log_origin){ i, log_last_term(t.log), log_last_time_ns(t.log), { 0 } };
        log_digest(t.log, t.at[i].digest);
    }
    memset(t.state, 7, sizeof t.state);
    return 0;
}

static int end(void **state)
{
    (void)state;
    log_close(t.log);
    test_disk_free(t.disk);
    return 0;
}

static int write_base(uint64_t index)
{
    t.base = (struct log_base){ .at = t.at[index], .bytes = sizeof t.state, .state = t.state };
    return base_write(t.disk, &t.base);
}

static void problem(void *arg, const char *sentence)
{
    (void)arg;
    fail_msg("%s", sentence);
}

static void assert_log_from(uint64_t first)
{
    struct log_verify_report report;

    assert_int_equal(log_first_index(t.log), first);
    assert_int_equal(log_last_index(t.log), RECORDS);
    log_close(t.log);
    t.log = NULL;
    (void)log_verify_disk(t.disk, problem, NULL, &report);
    assert_int_equal(report.first_index, first);
    assert_int_equal(report.last_index, RECORDS);
    assert_memory_equal(report.digest, t.at[RECORDS].digest, SHA256_BYTES);
}

static void whole_segments_go_and_the_log_continues(void **state)
{
    uint64_t next;

    (void)state;
    assert_int_equal(log_segment_end(t.log, 4), 0);
    assert_int_equal(log_segment_end(t.log, 5), 5);
    assert_int_equal(log_segment_end(t.log, 13), 10);
    assert_int_equal(log_segment_end(t.log, RECORDS), RECORDS - 5); /* the last one stays */
    assert_int_equal(write_base(10), 0);
    assert_int_equal(log_prune(t.log, &t.at[10]), 1);
    assert_int_equal(log_prune(t.log, &t.at[10]), 1);
    assert_int_equal(log_prune(t.log, &t.at[10]), 0);
    assert_log_from(11);
    assert_int_equal(open_log(&next), 0);
    assert_int_equal(next, RECORDS + 1);
    assert_int_equal(fixture_append(t.log, FIXTURE_TERM, LOG_BARRIER, 10, 1), 0);
    assert_int_equal(log_truncate(t.log, 11), 0);
    assert_int_equal(log_last_index(t.log), 10);
    assert_int_equal(log_truncate(t.log, 10), -EINVAL);
}

static const struct disk_ops *real_ops;
static char late_index[SEGMENT_NAME_BYTES];

static int remove_after_indexer(struct disk *d, const char *name)
{
    struct segment s;

    if (segment_parse_name(name, &s) == 1) {
        segment_index_name(&s, late_index);
        test_disk_put(d, late_index, "index", 5);
    }
    return real_ops->remove(d, name);
}

static void an_index_of_the_last_moment_goes_with_its_segment(void **state)
{
    static struct disk_ops ops;

    assert_int_equal(write_base(5), 0);
    ops = *(real_ops = t.disk->ops);
    ops.remove = remove_after_indexer;
    t.disk->ops = &ops;
    assert_int_equal(log_prune(t.log, &t.at[5]), 1);
    t.disk->ops = real_ops;
    assert_true(late_index[0] != '\0' && test_disk_bytes(t.disk, late_index, NULL) == NULL);
}

/* Returns false when the power was not cut any more. */
static bool cut_at(uint64_t at, uint64_t seed)
{
    bool written, cut;
    uint64_t next;
    void *none = NULL;

    assert_int_equal(begin(&none), 0);
    test_disk_fault_at(t.disk, test_disk_operations(t.disk) + at, TEST_DISK_POWER_CUT, 0, 0);
    written = write_base(15) == 0;
    while (written && log_prune(t.log, &t.at[15]) > 0) {
    }
    cut = test_disk_is_off(t.disk);
    log_close(t.log);
    t.log = NULL;
    if (!cut)
        test_disk_power_cut(t.disk);
    test_disk_power_on(t.disk, seed);
    assert_int_equal(open_log(&next), 0);
    assert_int_equal(next, RECORDS + 1);
    assert_true(!written || log_first_index(t.log) == 16);
    assert_log_from(log_first_index(t.log));
    end(&none);
    return cut;
}

static void no_power_cut_loses_a_record_that_is_kept(void **state)
{
    (void)state;
    end(state);
    for (uint64_t seed = 1; seed <= 3; seed++) {
        for (uint64_t at = 0; cut_at(at, seed); at++) {
        }
    }
    begin(state);
}

static void a_full_disk_at_any_operation_keeps_a_base(void **state)
{
    uint64_t next;
    int e = -ENOSPC;

    (void)state;
    assert_int_equal(write_base(5), 0);
    for (uint64_t at = 0; e < 0; at++) {
        log_close(t.log);
        test_disk_fault_at(t.disk, test_disk_operations(t.disk) + at, TEST_DISK_ERROR, -ENOSPC, 0);
        e = write_base(15);
        test_disk_fault_at(t.disk, TEST_DISK_NEVER, TEST_DISK_ERROR, 0, 0);
        assert_true(e == -ENOSPC || (e == 0 && at > 3));
        assert_int_equal(open_log(&next), 0);
        assert_int_equal(next, RECORDS + 1);
    }
    assert_log_from(16);
}

static void one_rotten_copy_of_the_base_is_enough(void **state)
{
    uint64_t bytes, next;
    uint8_t *file;
    struct log_base b;

    (void)state;
    log_close(t.log);
    t.log = NULL;
    assert_int_equal(write_base(5), 0);
    file = test_disk_bytes(t.disk, BASE_NAME, &bytes);
    for (uint64_t at = 0; at < bytes; at += 997) {
        file[at] ^= 1;
        assert_int_equal(base_read(t.disk, &b), 1);
        assert_memory_equal(b.at.digest, t.at[5].digest, SHA256_BYTES);
        free(b.state);
        file[at] ^= 1;
    }
    assert_int_equal(open_log(&next), 0);
    file[5000] ^= 1;
    file[bytes / 2 + 5000] ^= 1;
    assert_int_equal(base_read(t.disk, &b), -EILSEQ);
}

/* The record before the first one is known from the base, so all of it can be mended. */
static void a_rotten_first_segment_can_be_mended(void **state)
{
    struct log_damage damage;
    char error[LOG_ERROR_BYTES];
    uint64_t next = 11, bytes;

    (void)state;
    assert_int_equal(write_base(10), 0);
    while (log_prune(t.log, &t.at[10]) > 0) {
    }
    log_close(t.log);
    test_disk_bytes(t.disk, "0000000000000002-000000000000000b.seg", &bytes)[9] ^= 1;
    t.config.base = t.at[10];
    assert_int_equal(
        log_open_damage(&t.log, t.disk, &t.config, &t.config.base, count, &next, error, &damage),
        -EILSEQ);
    t.log = NULL;
    assert_int_equal(damage.first, 11);
    assert_true(damage.linked && damage.anchored);
    assert_memory_equal(damage.before, t.at[10].digest, SHA256_BYTES);
}

static int copy(struct disk *to, uint64_t last)
{
    const struct log_copy c = { .from = t.disk, .to = to, .last = last };
    struct log_copied ret;
    char error[LOG_ERROR_BYTES];

    return log_copy(&c, &ret, error);
}

static void a_copy_begins_where_the_log_does_or_earlier(void **state)
{
    struct disk *late = test_disk_make(2), *early = test_disk_make(3), *old = test_disk_make(4);
    struct log_verify_report report;

    (void)state;
    log_close(t.log);
    t.log = NULL;
    assert_int_equal(copy(early, 22), 0);
    assert_int_equal(copy(old, 8), 0);
    assert_int_equal(write_base(15), 0);
    assert_int_equal(copy(late, 10), -ENOENT); /* that is removed */
    assert_int_equal(copy(late, RECORDS), 0);
    assert_int_equal(copy(early, RECORDS), 0);
    assert_int_equal(copy(old, RECORDS), -ESTALE); /* records 9 to 15 are nowhere */
    assert_int_equal(log_verify_disk(late, problem, NULL, &report), 0);
    assert_int_equal(report.first_index, 16);
    assert_int_equal(log_verify_disk(early, problem, NULL, &report), 0);
    assert_int_equal(report.first_index, 1);
    assert_int_equal(log_verify_disk(old, problem, NULL, &report), 0);
    assert_int_equal(report.last_index, 8);
    test_disk_free(late);
    test_disk_free(early);
    test_disk_free(old);
}

static void assert_copy_from(struct disk *d, uint64_t first)
{
    struct log_verify_report report;

    assert_int_equal(log_verify_disk(d, problem, NULL, &report), 0);
    assert_int_equal(report.first_index, first);
    assert_memory_equal(report.digest, t.at[RECORDS].digest, SHA256_BYTES);
}

/* The source lacks the segments that an interrupted restore has copied. */
static void an_unfinished_copy_begins_anew_whenever_the_power_fails(void **state)
{
    struct log_copy c = { .from = t.disk, .last = RECORDS, .live = true, .unfinished = true };
    struct disk *old[64];
    char error[LOG_ERROR_BYTES];
    struct log_copied ret;
    int e = -EIO;

    (void)state;
    for (unsigned at = 0; at < 64; at++) {
        old[at] = test_disk_make(at + 2);
        assert_int_equal(copy(old[at], 3), 0);
    }
    assert_int_equal(write_base(20), 0);
    for (unsigned at = 0; at < 64; at++) {
        c.to = old[at];
        test_disk_fault_at(c.to, test_disk_operations(c.to) + at, TEST_DISK_POWER_CUT, 0, 0);
        e = log_copy(&c, &ret, error);
        test_disk_power_cut(c.to);
        test_disk_power_on(c.to, at);
        if (e < 0)
            assert_int_equal(log_copy(&c, &ret, error), 0);
        assert_copy_from(c.to, 21);
        test_disk_free(c.to);
    }
    assert_int_equal(e, 0); /* the last time, there was no such operation */
}

static const struct disk_ops *true_ops;

static int open_and_prune(struct disk *d, const char *name, bool create)
{
    if (strstr(name, "06.seg") != NULL) {
        d->ops = true_ops;
        assert_int_equal(write_base(15), 0);
        assert_int_equal(log_prune_disk(d, &t.at[15]), 0);
    }
    return true_ops->open(d, name, create);
}

static void a_first_backup_that_pruning_overtakes_keeps_what_it_has(void **state)
{
    const struct log_copy c = {
        .from = t.disk, .to = test_disk_make(2), .last = RECORDS, .live = true
    };
    struct log_verify_report report;
    struct disk_ops ops = *t.disk->ops;
    char error[LOG_ERROR_BYTES];
    struct log_copied ret;

    (void)state;
    true_ops = t.disk->ops;
    ops.open = open_and_prune;
    t.disk->ops = &ops;
    assert_int_equal(log_copy(&c, &ret, error), -ESTALE);
    assert_non_null(strstr(error, "before 16, so the copy, which has records 1 to 5,"));
    assert_int_equal(log_verify_disk(c.to, problem, NULL, &report), 0);
    assert_int_equal(report.first_index, 1);
    assert_memory_equal(report.digest, t.at[5].digest, SHA256_BYTES);
    test_disk_free(c.to);
}

int main(void)
{
#define test(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        test(whole_segments_go_and_the_log_continues),
        test(an_index_of_the_last_moment_goes_with_its_segment),
        test(no_power_cut_loses_a_record_that_is_kept),
        test(a_full_disk_at_any_operation_keeps_a_base),
        test(one_rotten_copy_of_the_base_is_enough),
        test(a_rotten_first_segment_can_be_mended),
        test(a_copy_begins_where_the_log_does_or_earlier),
        test(an_unfinished_copy_begins_anew_whenever_the_power_fails),
        test(a_first_backup_that_pruning_overtakes_keeps_what_it_has),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
