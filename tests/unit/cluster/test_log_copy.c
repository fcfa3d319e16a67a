/*
 * test_log_copy.c - copies of a log up to a point: at every record, with faults at every operation,
 * of a log that grows, and of one that has another history since.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/crypto/keyring.h"
#include "cluster/copy/copy.h"
#include "cluster/log/segment.h"
#include "cluster/log/state.h"
#include "cluster/disk/tiers.h"
#include "cluster/log/twoslot.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test_disk.h"

#define RECORDS 40u

/* The model: what each record is, and the chain's digest behind it. */
struct history {
    struct disk *disk;
    struct log *log;
    uint64_t records;
    uint32_t bytes[RECORDS + 1], salt[RECORDS + 1];
    uint8_t digest[RECORDS + 1][SHA256_BYTES];
};

static struct history h;
static struct keyring *ring; /* copies are encrypted; NULL: they are not */

static int nothing(void *arg, const struct log_record *r, const void *payload)
{
    (void)arg, (void)r, (void)payload;
    return 0;
}

static void open_log(void)
{
    struct log_config config = fixture_config();
    char error[LOG_ERROR_BYTES];

    assert_int_equal(log_open(&h.log, h.disk, &config, &fixture_origin, nothing, NULL, error), 0);
}

static void append(uint64_t term, uint32_t type, uint32_t bytes)
{
    uint64_t i = ++h.records;

    assert_true(i <= RECORDS);
    h.bytes[i] = bytes;
    h.salt[i] = (uint32_t)(i * 7 + term);
    assert_int_equal(fixture_append(h.log, term, type, bytes, h.salt[i]), 0);
    log_digest(h.log, h.digest[i]);
}

/* Segments that were sealed early, that are full, and of two epochs. */
static void write_some(uint64_t term, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        append(term, i % 7 == 5 ? LOG_SEAL : LOG_BARRIER, i % 7 == 5 ? 0 : 90000 * (i % 3));
}

static int begin(void **state)
{
    (void)state;
    h = (struct history){ .disk = test_disk_make(1) };
    open_log();
    write_some(FIXTURE_TERM, 9);
    write_some(4ull << 20, 15);
    return 0;
}

static int begin_encrypted(void **state)
{
    char error[KEYRING_ERROR_BYTES];

    assert_int_equal(keyring_open(&ring, NULL, "printf 'key %064d' 7", error), 0);
    tiers_set_access(&(struct tiers_access){ .ring = ring });
    return begin(state);
}

static int end(void **state)
{
    (void)state;
    tiers_set_access(&(struct tiers_access){ 0 });
    keyring_close(ring);
    ring = NULL;
    log_close(h.log);
    test_disk_free(h.disk);
    return 0;
}

static void close_log(void)
{
    log_close(h.log);
    h.log = NULL;
}

static int copy(struct disk *to, uint64_t last, struct log_copied *ret)
{
    static const uint8_t hash_key[HASH_KEY_BYTES];
    const struct log_copy c = {
        .from = h.disk, .to = to, .last = last, .encrypt = ring != NULL ? hash_key : NULL
    };
    char error[LOG_ERROR_BYTES];
    int e = log_copy(&c, ret, error);

    assert_true((e < 0) == (error[0] != '\0'));
    return e;
}

static int check_record(void *arg, const struct log_record *r, const void *payload)
{
    uint64_t *next = arg;

    assert_int_equal(r->index, (*next)++);
    assert_int_equal(r->payload_bytes, h.bytes[r->index]);
    assert_true(fixture_payload_is(payload, r->payload_bytes, r->index, h.salt[r->index]));
    return 0;
}

static void no_problem(void *arg, const char *sentence) { fail_msg("%s", sentence); }

/* A start would unpack the last segment of an encrypted copy, so that is only read. */
static uint64_t check_encrypted(struct disk *d)
{
    struct log_verify_report report;
    struct segment_list list;

    assert_int_equal(segment_list_read(&list, d), 0);
    for (size_t i = 0; i < list.n; i++)
        assert_int_equal(list.at[i].tier, SEGMENT_PACKED);
    segment_list_fini(&list);
    assert_int_equal(log_verify_disk(d, no_problem, NULL, &report), 0);
    assert_memory_equal(report.digest, h.digest[report.last_index], SHA256_BYTES);
    return report.last_index;
}

/* A log opens there, and has the first records of the history: how many is returned. */
static uint64_t check_copy(struct disk *d)
{
    struct log_config config = fixture_config();
    char error[LOG_ERROR_BYTES] = "";
    uint8_t digest[SHA256_BYTES];
    uint64_t next = 1;
    struct log *log;

    if (ring != NULL)
        return check_encrypted(d);
    if (log_open(&log, d, &config, &fixture_origin, check_record, &next, error) != 0)
        fail_msg("refused: %s", error);
    assert_int_equal(log_last_index(log), next - 1);
    log_digest(log, digest);
    if (next > 1)
        assert_memory_equal(digest, h.digest[next - 1], SHA256_BYTES);
    log_close(log);
    return next - 1;
}

static void a_copy_at_each_record_is_the_log_as_it_was(void **state)
{
    struct log_copied copied;

    (void)state;
    close_log();
    for (uint64_t last = 1; last <= h.records; last++) {
        struct disk *d = test_disk_make(last);

        assert_int_equal(copy(d, last, &copied), 0);
        assert_int_equal(copied.index, last);
        assert_int_equal(copied.from, 1);
        assert_memory_equal(copied.digest, h.digest[last], SHA256_BYTES);
        assert_int_equal(check_copy(d), last);
        test_disk_free(d);
    }
}

static void a_point_behind_the_end_is_refused(void **state)
{
    struct disk *d = test_disk_make(1);
    struct log_copied copied;

    (void)state;
    close_log();
    assert_int_equal(copy(d, h.records + 1, &copied), -ENOENT);
    assert_int_equal(copy(d, UINT64_MAX, &copied), 0);
    assert_int_equal(copied.index, h.records);
    test_disk_free(d);
}

/* While its owner has it open. */
static void a_copy_of_a_log_that_grows_gets_only_what_is_new(void **state)
{
    struct disk *d = test_disk_make(1);
    struct log_copied copied;
    uint64_t before = 1;

    (void)state;
    while (h.records < RECORDS) {
        const struct log_copy c = { .from = h.disk, .to = d, .last = h.records, .live = true };
        char error[LOG_ERROR_BYTES];

        assert_int_equal(log_copy(&c, &copied, error), 0);
        assert_int_equal(copied.index, h.records);
        assert_int_equal(copied.other, 0);
        assert_true(copied.from >= before);
        assert_true(before == 1 || copied.from > 1);
        before = copied.from;
        write_some(6ull << 20, 3 < RECORDS - h.records ? 3 : RECORDS - (unsigned)h.records);
        assert_int_equal(check_copy(d), copied.index);
    }
    test_disk_free(d);
}

static void a_copy_follows_a_log_that_was_cut(void **state)
{
    struct disk *d = test_disk_make(1);
    struct log_copied copied;

    (void)state;
    close_log();
    assert_int_equal(copy(d, UINT64_MAX, &copied), 0);
    open_log();
    assert_int_equal(log_truncate(h.log, 8), 0);
    h.records = 7;
    write_some(8ull << 20, 9);
    close_log();
    assert_int_equal(copy(d, UINT64_MAX, &copied), 0);
    assert_true(copied.other > 7 && copied.other <= h.records + 9);
    assert_int_equal(check_copy(d), h.records);
    test_disk_free(d);
}

static void the_digest_at_each_record_is_read_while_the_log_is_open(void **state)
{
    char error[LOG_ERROR_BYTES];
    struct log_origin place;

    (void)state;
    for (uint64_t i = 1; i <= h.records; i++) {
        assert_int_equal(log_copy_place(h.disk, i, &place, error), 0);
        assert_int_equal(place.index, i);
        assert_int_equal(place.term, i <= 9 ? FIXTURE_TERM : 4ull << 20);
        assert_memory_equal(place.digest, h.digest[i], SHA256_BYTES);
    }
    assert_int_equal(log_copy_place(h.disk, h.records + 1, &place, error), -ENOENT);
    assert_int_equal(log_copy_end(h.disk, &place), 0);
    assert_int_equal(place.index, h.records);
    assert_memory_equal(place.digest, h.digest[h.records], SHA256_BYTES);
}

/* Of a first copy, and of one that goes on. Returns false when there was no such operation. */
static bool fault_at(uint64_t at, enum test_disk_fault kind, uint64_t had)
{
    struct disk *d = test_disk_make(at + 1);
    struct log_copied copied;
    int e;

    if (had > 0)
        assert_int_equal(copy(d, had, &copied), 0);
    test_disk_fault_at(d, test_disk_operations(d) + at, kind, -ENOSPC, 0);
    e = copy(d, UINT64_MAX, &copied);
    test_disk_fault_at(d, TEST_DISK_NEVER, kind, 0, 0);
    if (kind == TEST_DISK_POWER_CUT) {
        test_disk_power_cut(d);
        test_disk_power_on(d, at * 31 + had);
    }
    if (e < 0) {
        if (kind == TEST_DISK_ERROR)
            assert_int_equal(e, -ENOSPC);
        if (had > 0)
            assert_true(check_copy(d) >= had);
        assert_int_equal(copy(d, UINT64_MAX, &copied), 0);
    }
    assert_int_equal(check_copy(d), h.records);
    test_disk_free(d);
    return e < 0;
}

static void a_copy_goes_on_after_a_power_cut_at_any_operation(void **state)
{
    (void)state;
    close_log();
    for (uint64_t had = 0; had <= 12; had += 6) {
        for (uint64_t at = 0; fault_at(at, TEST_DISK_POWER_CUT, had); at++) {
        }
    }
}

static void a_copy_goes_on_after_a_full_disk_at_any_operation(void **state)
{
    (void)state;
    close_log();
    for (uint64_t had = 0; had <= 12; had += 6) {
        for (uint64_t at = 0; fault_at(at, TEST_DISK_ERROR, had); at++) {
        }
    }
}

static void a_damaged_log_is_refused(void **state)
{
    struct segment_list list;
    char name[SEGMENT_NAME_BYTES];
    struct log_copied copied;
    uint64_t bytes;

    (void)state;
    close_log();
    assert_int_equal(segment_list_read(&list, h.disk), 0);
    assert_true(list.n >= 3);
    for (size_t i = 0; i < list.n; i++) {
        struct disk *d = test_disk_make(i + 1);
        uint8_t *p;

        segment_name(&list.at[i], name);
        p = test_disk_bytes(h.disk, name, &bytes);
        p[LOG_ALIGN + 80] ^= 1;
        assert_int_equal(copy(d, UINT64_MAX, &copied), -EILSEQ);
        assert_int_equal(copied.index, list.at[i].first - 1);
        if (i > 0) { /* a point before it can be had */
            assert_int_equal(copy(d, list.at[i].first - 1, &copied), 0);
            assert_int_equal(check_copy(d), list.at[i].first - 1);
        }
        p[LOG_ALIGN + 80] ^= 1;
        test_disk_move(h.disk, name, "elsewhere");
        assert_int_equal(copy(d, UINT64_MAX, &copied), -EILSEQ);
        test_disk_move(h.disk, "elsewhere", name);
        test_disk_free(d);
    }
    segment_list_fini(&list);
}

/* Its header is bad, or it is gone. The copy's is the only good one. */
static void a_copy_keeps_the_segment_that_its_source_has_lost(void **state)
{
    struct disk *d = test_disk_make(1);
    char name[SEGMENT_NAME_BYTES];
    struct segment_list list;
    struct log_copied copied;
    uint64_t had;

    (void)state;
    close_log();
    assert_int_equal(segment_list_read(&list, h.disk), 0);
    segment_name(&list.at[1], name);
    had = list.at[2].first - 1;
    assert_int_equal(copy(d, had, &copied), 0);
    test_disk_bytes(h.disk, name, NULL)[40] ^= 1;
    assert_int_equal(copy(d, UINT64_MAX, &copied), -EILSEQ);
    assert_int_equal(check_copy(d), had);
    test_disk_drop(h.disk, name);
    assert_int_equal(copy(d, UINT64_MAX, &copied), -EILSEQ);
    assert_int_equal(check_copy(d), had);
    segment_list_fini(&list);
    test_disk_free(d);
}

/* So it is on a node that began with another's base. Nothing is removed before it is replaced. */
static void a_segment_that_names_none_before_it_continues_a_copy(void **state)
{
    struct disk *d = test_disk_make(1);
    char name[SEGMENT_NAME_BYTES];
    struct segment_header *header, was;
    struct segment_list list;
    struct log_copied copied;

    (void)state;
    close_log();
    assert_int_equal(segment_list_read(&list, h.disk), 0);
    assert_int_equal(copy(d, list.at[2].first, &copied), 0);
    segment_name(&list.at[2], name);
    header = (void *)test_disk_bytes(h.disk, name, NULL);
    was = *header;
    segment_encode(header, &list.at[2], 0, was.segment_bytes, was.before);
    assert_int_equal(copy(d, UINT64_MAX, &copied), 0);
    assert_int_equal(copied.other, 0);
    assert_int_equal(copied.from, list.at[2].first);
    assert_int_equal(check_copy(d), h.records);
    segment_list_fini(&list);
    test_disk_free(d);
}

/* Its log has events of a cluster of its own since, with receipts. */
static void nothing_is_copied_over_the_log_of_a_node_that_was_started(void **state)
{
    struct node_state s = { .term = FIXTURE_TERM, .node = 1, .region = 1 };
    const size_t bytes[] = { STATE_BYTES_BEFORE, STATE_BYTES_PLAIN, sizeof s };

    (void)state;
    close_log();
    for (size_t i = 0; i < sizeof bytes / sizeof bytes[0]; i++) {
        struct disk *d = test_disk_make(1);
        struct log_copied copied;
        struct twoslot f;

        assert_int_equal(copy(d, h.records, &copied), 0);
        assert_int_equal(twoslot_open(&f, d, STATE_NAME, STATE_MAGIC, &s, bytes[i]), 0);
        twoslot_close(&f);
        assert_int_equal(copy(d, 3, &copied), -EEXIST);
        assert_int_equal(check_copy(d), h.records);
        test_disk_free(d);
    }
}

/* The first time it was interrupted behind that, and now another log is copied there. */
static void a_copy_that_is_finished_again_has_the_last_ones_id(void **state)
{
    const uint8_t first[COPY_LOG_ID_BYTES] = { 7 }, last[COPY_LOG_ID_BYTES] = { 8 };
    struct disk *d = test_disk_make(1);
    struct node_state s;

    (void)state;
    assert_int_equal(log_copy_finish(d, first, FIXTURE_TERM), 0);
    assert_int_equal(log_copy_finish(d, last, FIXTURE_TERM + 1), 0);
    assert_int_equal(twoslot_peek(d, STATE_NAME, STATE_MAGIC, &s, sizeof s), 0);
    assert_memory_equal(s.log_id, last, sizeof last);
    assert_int_equal(s.term, FIXTURE_TERM + 1);
    test_disk_free(d);
}

static void a_copy_is_finished_once(void **state)
{
    const uint8_t id[COPY_LOG_ID_BYTES] = { 7 };
    struct disk *d = test_disk_make(1);
    struct node_state s;
    struct twoslot f;

    (void)state;
    assert_int_equal(log_copy_look(d), -ENOENT);
    assert_int_equal(log_copy_finish(d, id, FIXTURE_TERM), 0);
    assert_int_equal(log_copy_look(d), COPY_FINISHED);
    assert_int_equal(log_copy_finish(d, id, FIXTURE_TERM), 0);
    assert_int_equal(twoslot_open(&f, d, STATE_NAME, STATE_MAGIC, &s, sizeof s), 0);
    s.copied = 0; /* as a node leaves it */
    assert_int_equal(twoslot_write(&f, &s, sizeof s), 0);
    twoslot_close(&f);
    assert_int_equal(log_copy_look(d), COPY_BEGUN);
    assert_int_equal(log_copy_finish(d, id, FIXTURE_TERM), -EEXIST);
    test_disk_free(d);
}

#define ENCRYPTED(f)                                                                               \
    {                                                                                              \
#f ", encrypted", f, begin_encrypted, end, NULL                                            \
    }

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_copy_at_each_record_is_the_log_as_it_was, begin, end),
        cmocka_unit_test_setup_teardown(a_point_behind_the_end_is_refused, begin, end),
        cmocka_unit_test_setup_teardown(a_copy_of_a_log_that_grows_gets_only_what_is_new, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_copy_follows_a_log_that_was_cut, begin, end),
        cmocka_unit_test_setup_teardown(a_copy_goes_on_after_a_power_cut_at_any_operation, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_copy_goes_on_after_a_full_disk_at_any_operation, begin,
                                        end),
        cmocka_unit_test_setup_teardown(the_digest_at_each_record_is_read_while_the_log_is_open,
                                        begin, end),
        cmocka_unit_test_setup_teardown(a_damaged_log_is_refused, begin, end),
        cmocka_unit_test_setup_teardown(a_copy_keeps_the_segment_that_its_source_has_lost, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_segment_that_names_none_before_it_continues_a_copy, begin,
                                        end),
        cmocka_unit_test_setup_teardown(nothing_is_copied_over_the_log_of_a_node_that_was_started,
                                        begin, end),
        ENCRYPTED(a_copy_at_each_record_is_the_log_as_it_was),
        ENCRYPTED(a_copy_follows_a_log_that_was_cut),
        ENCRYPTED(a_copy_goes_on_after_a_power_cut_at_any_operation),
        ENCRYPTED(a_copy_goes_on_after_a_full_disk_at_any_operation),
        ENCRYPTED(a_copy_keeps_the_segment_that_its_source_has_lost),
        cmocka_unit_test(a_copy_that_is_finished_again_has_the_last_ones_id),
        cmocka_unit_test(a_copy_is_finished_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
