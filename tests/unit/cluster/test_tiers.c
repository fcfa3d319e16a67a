/*
 * test_tiers.c - segments become packs and leave for a bucket, and the log reads the same: with a
 * power cut at every operation, with damage, with cuts into packs, and with a bucket that is away.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/base.h"
#include "cluster/copy/copy.h"
#include "cluster/write/log_private.h"
#include "cluster/write/pack_job.h"
#include "cluster/disk/stub.h"
#include "cluster/disk/tiers.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test_disk.h"

#define RECORDS 32u /* in six sealed segments of five, and the last one */

static const uint8_t key[HASH_KEY_BYTES] = { 7 };

static struct {
    struct disk *disk;
    struct log *log;
    struct log_config config;
    struct log_origin at[RECORDS + 1]; /* the chain after each record */
    struct log_damage damage;
    char error[LOG_ERROR_BYTES];
    struct buffer object; /* the one pack in the bucket */
    bool away;
    unsigned fetches;
} t;

static int read_bucket(void *arg, const char *locator, void *buf, size_t bytes, uint64_t offset,
                       bool wait, char error[TIERS_ERROR_BYTES])
{
    assert_string_equal(locator, "there");
    assert_true(offset + bytes <= t.object.bytes);
    t.fetches++;
    strcpy(error, "the bucket is away");
    memcpy(buf, t.object.data + offset, bytes);
    return t.away ? -EREMOTEIO : 0;
}

static int count(void *arg, const struct log_record *r, const void *payload)
{
    uint64_t *next = arg;

    assert_int_equal(r->index, (*next)++);
    assert_true(fixture_payload_is(payload, r->payload_bytes, r->index, 1));
    return 0;
}

/* Opens the log after its base, and reads all of it. Returns its last index, or an error. */
static int64_t reopen(void)
{
    struct log_base b;
    uint64_t next;
    int e;

    log_close(t.log);
    t.log = NULL;
    if (test_disk_is_off(t.disk))
        test_disk_power_on(t.disk, test_disk_operations(t.disk));
    tiers_forget(t.disk);
    tiers_set_reach(t.disk, TIERS_LOCAL);
    t.config = fixture_config();
    t.config.base = fixture_origin;
    if (base_read(t.disk, &b) >= 0) {
        t.config.base = b.at;
        free(b.state);
        assert_int_equal(log_prune_disk(t.disk, &b.at), 0);
    }
    next = t.config.base.index + 1;
    e = log_open_damage(&t.log, t.disk, &t.config, &t.config.base, count, &next, t.error,
                        &t.damage);
    return e < 0 ? e : (int64_t)next - 1;
}

static void append_to(uint64_t last)
{
    for (uint64_t i = log_last_index(t.log) + 1; i <= last; i++) {
        const bool seals = i % 5 == 0;

        assert_int_equal(fixture_append(t.log, FIXTURE_TERM, seals ? LOG_SEAL : LOG_BARRIER,
                                        seals ? 0 : 800 * (uint32_t)i, 1),
                         0);
        t.at[i] = (struct log_origin){ i, log_last_term(t.log), log_last_time_ns(t.log), { 0 } };
        log_digest(t.log, t.at[i].digest);
    }
}

static int begin(void **state)
{
    static uint64_t seed;

    memset(&t, 0, sizeof t);
    tiers_set_access(&(struct tiers_access){ .read = read_bucket });
    t.disk = test_disk_make(++seed); /* each power cut keeps other changes */
    assert_int_equal(reopen(), 0);
    append_to(RECORDS);
    return 0;
}

static int end(void **state)
{
    log_close(t.log);
    test_disk_free(t.disk);
    free(t.object.data);
    return 0;
}

static unsigned files(const char *ending, const char **ret_last)
{
    const char *name;
    unsigned n = 0;

    for (size_t i = 0; (name = test_disk_name(t.disk, i)) != NULL; i++) {
        if (name[0] != '0' || strcmp(name + strlen(name) - strlen(ending), ending) != 0)
            continue;
        n++;
        if (ret_last != NULL)
            *ret_last = name;
    }
    return n;
}

static int run_job(struct pack_policy *policy, enum pack_origin origin)
{
    struct pack_job j;
    int e = pack_job_plan(&j, t.disk, policy);

    if (e <= 0)
        return e;
    j.request.origin = origin;
    e = pack_job_write(&j, t.disk, t.disk, key);
    if (e == 0)
        e = pack_job_commit(&j, t.log);
    pack_job_end(&j, t.disk);
    return e < 0 ? e : 1;
}

static int pack_to(uint64_t last)
{
    int e;

    while ((e = run_job(&(struct pack_policy){ .last = last, .disk_fills = true },
                        PACK_FROM_FRAMES)) == 1) {
    }
    return e < 0 ? e : pack_job_tidy(t.disk);
}

static void on_problem(void *arg, const char *sentence) { snprintf(t.error, 200, "%s", sentence); }

static int verify(void)
{
    struct log_verify_report report;

    return log_verify_disk(t.disk, on_problem, NULL, &report);
}

static int read_record(uint64_t index)
{
    struct log_reader *r;
    struct log_record record;
    const void *payload;
    int e;

    assert_int_equal(log_reader_open_on(&r, t.disk), 0);
    e = log_reader_get(r, index, NULL, LOG_RECORD_BYTES_MAX, &record, &payload);
    assert_true(e < 0 || fixture_payload_is(payload, record.payload_bytes, index, 1));
    log_reader_close(r);
    return e;
}

static void rot_pack(bool directory)
{
    const char *name = NULL;
    uint64_t bytes;
    uint8_t *at;

    assert_int_equal(files(".pack", &name), 1);
    at = test_disk_bytes(t.disk, name, &bytes);
    at[directory ? bytes - 1 : 40] ^= 1;
}

static void write_base(uint64_t index)
{
    uint8_t state[8] = { 0 };

    assert_int_equal(base_write(t.disk, &(struct log_base){ t.at[index], { 0 }, 8, state }), 0);
    while (log_prune(t.log, &t.at[index]) == 1) {
    }
}

static void upload_with(int (*put)(struct disk *, const struct pack *, const struct byte_source *,
                                   const char *),
                        uint64_t first, uint64_t last)
{
    const struct byte_sink sink = byte_sink_memory(&t.object);
    struct byte_source source;
    struct pack_writer *w;
    struct pack *p;
    uint64_t done;

    t.object.bytes = 0;
    assert_int_equal(pack_writer_open(&w, &sink, key, NULL, t.error), 0);
    assert_int_equal(pack_segments(w, t.disk, first, last, 0, NULL, NULL, &done), 0);
    assert_int_equal(done, last);
    assert_int_equal(pack_writer_finish(w, NULL), 0);
    pack_writer_close(w);
    source = byte_source_memory(t.object.data, t.object.bytes, "object");
    assert_int_equal(pack_open(&p, &source, NULL, t.error), 0);
    assert_int_equal(put(t.disk, p, &source, "there"), 0);
    pack_close(p);
}

static void upload(uint64_t first, uint64_t last) { upload_with(stub_write, first, last); }

static void small_segments_share_one_pack_and_read_as_before(void **state)
{
    const uint64_t before = log_disk_bytes(t.log);

    for (uint64_t last = 5; last <= 30; last += 5)
        assert_int_equal(pack_to(last + 4), 0);
    assert_int_equal(files(".pack", NULL), 1);
    assert_int_equal(files(".seg", NULL), 1);
    assert_true(log_pack_bytes(t.log) > 0 && log_disk_bytes(t.log) < before);
    for (uint64_t i = RECORDS; i > 0; i--)
        assert_int_equal(read_record(i), 0);
    assert_int_equal(reopen(), RECORDS);
    assert_int_equal(verify(), 0);
}

static void packs_that_were_made_one_by_one_are_joined_later(void **state)
{
    while (run_job(&(struct pack_policy){ .last = 30, .disk_fills = true, .alone = true },
                   PACK_FROM_FRAMES) == 1) {
    }
    assert_int_equal(files(".pack", NULL), 6);
    assert_int_equal(pack_to(30), 0);
    assert_int_equal(files(".pack", NULL), 1);
    assert_int_equal(reopen(), RECORDS);
}

static void a_segment_is_packed_when_it_is_old_enough_and_settled(void **state)
{
    struct pack_policy p = { .last = 14,
                             .unix_ns = t.at[6].time_ns + 999,
                             .padded_after_ns = 1000,
                             .after_ns = UINT64_MAX };

    assert_int_equal(run_job(&p, PACK_FROM_FRAMES), 0);
    p.unix_ns = t.at[RECORDS].time_ns + 1000;
    assert_int_equal(run_job(&p, PACK_FROM_FRAMES), 1);
    assert_int_equal(run_job(&p, PACK_FROM_FRAMES), 0);
    assert_int_equal(files(".seg", NULL), 5);
}

static void a_fault_at_any_step_of_packing_leaves_one_good_copy(void **state)
{
    static const enum test_disk_fault kinds[] = { TEST_DISK_POWER_CUT, TEST_DISK_ERROR,
                                                  TEST_DISK_SWALLOW };

    for (unsigned k = 0; k < sizeof kinds / sizeof *kinds; k++) {
        for (uint64_t at = 0, reached = 1; at <= reached; at++) {
            uint64_t from;

            end(state);
            begin(state);
            assert_int_equal(pack_to(10), 0);
            from = test_disk_operations(t.disk);
            test_disk_fault_at(t.disk, from + at, kinds[k], -ENOSPC, 0);
            (void)pack_to(25);
            reached = test_disk_operations(t.disk) - from;
            test_disk_fault_at(t.disk, TEST_DISK_NEVER, TEST_DISK_ERROR, 0, 0);
            if (kinds[k] != TEST_DISK_POWER_CUT) /* the node goes on, so its removals last */
                assert_int_equal(t.disk->ops->sync_dir(t.disk), 0);
            if (!test_disk_is_off(t.disk))
                test_disk_power_cut(t.disk);
            assert_int_equal(reopen(), RECORDS);
            assert_int_equal(pack_to(30), 0);
            assert_int_equal(files(".pack", NULL), 1);
            assert_int_equal(files(".seg", NULL), 1);
        }
    }
}

static void a_cut_into_a_pack_never_brings_the_records_back(void **state)
{
    for (uint64_t at = 0, reached = 1; at <= reached; at++) {
        uint64_t from;
        int64_t last;

        end(state);
        begin(state);
        assert_int_equal(pack_to(30), 0);
        from = test_disk_operations(t.disk);
        test_disk_fault_at(t.disk, from + at, TEST_DISK_POWER_CUT, 0, 0);
        if (log_truncate(t.log, 13) == 0)
            test_disk_fault_at(t.disk, TEST_DISK_NEVER, TEST_DISK_ERROR, 0, 0);
        reached = test_disk_operations(t.disk) - from + test_disk_is_off(t.disk);
        last = reopen();
        assert_true(last == 12 || (last == RECORDS && at < reached));
        if (last == 12)
            assert_int_equal(read_record(13), -ENOENT);
        append_to(RECORDS);
        assert_int_equal(pack_to(30), 0);
        assert_int_equal(reopen(), RECORDS);
        assert_int_equal(verify(), 0);
    }
}

static void the_log_goes_on_after_a_cut_into_segments_that_it_has_just_packed(void **state)
{
    assert_int_equal(pack_to(30), 0);
    assert_int_equal(log_truncate(t.log, 13), 0);
    append_to(RECORDS);
    assert_int_equal(reopen(), RECORDS);
}

static void a_pack_of_records_that_were_cut_meanwhile_is_not_taken(void **state)
{
    struct pack_job j;

    assert_int_equal(
        pack_job_plan(&j, t.disk, &(struct pack_policy){ .last = 10, .disk_fills = true }), 1);
    assert_int_equal(pack_job_write(&j, t.disk, t.disk, key), 0);
    assert_int_equal(log_truncate(t.log, 9), 0);
    assert_int_equal(fixture_append(t.log, FIXTURE_TERM + 1, LOG_BARRIER, 8, 1), 0);
    assert_int_equal(fixture_append(t.log, FIXTURE_TERM + 1, LOG_SEAL, 0, 1), 0);
    assert_int_equal(fixture_append(t.log, FIXTURE_TERM + 1, LOG_BARRIER, 8, 1), 0);
    assert_int_equal(pack_job_commit(&j, t.log), -ESTALE);
    pack_job_end(&j, t.disk);
    assert_int_equal(reopen(), 11);
}

static void retention_drops_the_first_segments_of_a_pack_and_then_their_bytes(void **state)
{
    uint64_t before, after;
    const char *name;

    assert_int_equal(pack_to(30), 0);
    files(".pack", &name);
    test_disk_bytes(t.disk, name, &before);
    write_base(25);
    assert_int_equal(read_record(25), -ENOENT);
    assert_int_equal(pack_to(30), 0);
    assert_int_equal(files(".pack", &name), 1);
    test_disk_bytes(t.disk, name, &after);
    assert_true(after < before);
    assert_int_equal(reopen(), RECORDS);
    write_base(30);
    assert_int_equal(files(".pack", NULL), 0);
}

static void damage_in_a_pack_is_described_for_a_repair(void **state)
{
    assert_int_equal(pack_to(30), 0);
    rot_pack(false);
    assert_int_equal(reopen(), -EILSEQ);
    assert_true(t.damage.from == 1 && t.damage.to == 5 && t.damage.anchored);
    assert_int_equal(read_record(3), -EILSEQ);
    assert_int_equal(read_record(6), 0);
    assert_int_equal(verify(), -EILSEQ);
    rot_pack(false);
    rot_pack(true);
    assert_int_equal(reopen(), -EILSEQ);
    assert_true(t.damage.missing && t.damage.from == 1 && t.damage.to == 30);
    tiers_set_reach(t.disk, TIERS_READER);
    assert_int_equal(read_record(3), -EILSEQ);
}

static void a_damaged_pack_is_written_anew_from_the_bucket(void **state)
{
    struct pack_policy p = { .last = 30, .rewrite = 3 };

    assert_int_equal(pack_to(30), 0);
    upload(1, 20);
    rot_pack(false);
    assert_int_equal(run_job(&p, PACK_FROM_FRAMES), -EILSEQ);
    assert_int_equal(run_job(&p, PACK_FROM_BUCKET), 1);
    assert_int_equal(reopen(), RECORDS);
}

static void a_log_that_does_not_open_is_mended_from_the_bucket(void **state)
{
    assert_int_equal(pack_to(30), 0);
    upload(1, 30);
    rot_pack(true);
    assert_int_equal(reopen(), -EILSEQ);
    assert_non_null(strstr(t.error, ".pack is truncated or damaged"));
    t.away = true;
    assert_int_equal(tiers_fetch(t.disk, t.damage.first, t.damage.to), -EREMOTEIO);
    t.away = false;
    assert_int_equal(tiers_fetch(t.disk, t.damage.first, t.damage.to), 0);
    assert_int_equal(reopen(), RECORDS);
    assert_int_equal(pack_to(30), 0);
    assert_int_equal(files(".pack", NULL), 1);
    assert_int_equal(verify(), 0);
}

static void a_lost_pack_comes_from_the_bucket_as_a_pack(void **state)
{
    const char *name = NULL;

    assert_int_equal(pack_to(30), 0);
    assert_int_equal(pack_job_fetch(t.disk, 1, 30), -ENOENT);
    upload(1, 30);
    assert_int_equal(files(".pack", &name), 1);
    test_disk_drop(t.disk, name);
    assert_int_equal(reopen(), -EILSEQ);
    t.away = true;
    assert_int_equal(pack_job_fetch(t.disk, 1, 30), -EREMOTEIO);
    t.away = false;
    assert_int_equal(pack_job_fetch(t.disk, 2, 30), -ENOENT);
    assert_int_equal(pack_job_fetch(t.disk, 1, 25), -ENOENT);
    assert_int_equal(pack_job_fetch(t.disk, t.damage.first, t.damage.to), 0);
    assert_int_equal(reopen(), RECORDS);
    assert_int_equal(files(".seg", NULL), 1);
    assert_int_equal(verify(), 0);
}

static void a_pack_that_cannot_be_listed_is_replaced_while_the_log_is_open(void **state)
{
    struct pack_policy p = { .last = 30, .rewrite = 8 };

    assert_int_equal(pack_to(30), 0);
    upload(1, 30);
    rot_pack(true);
    tiers_forget(t.disk);
    assert_int_equal(log_check_segments(t.disk, 8, 8, t.config.segment_bytes, &t.damage), -EILSEQ);
    assert_true(t.damage.missing && t.damage.first == 1 && t.damage.to == 30);
    assert_int_equal(run_job(&p, PACK_FROM_BUCKET), 1);
    assert_int_equal(reopen(), RECORDS);
}

/* A start overlooks a gap in the middle of a long log, so the log's list has it, too. */
static void segments_that_are_mended_after_a_start_are_packed_again(void **state)
{
    static const char name[] = "0000000000000002-000000000000000b.seg";
    struct segment_list *known = &t.log->segments;
    struct log_rebuild *r;

    test_disk_drop(t.disk, name);
    memmove(known->at + 2, known->at + 3, (--known->n - 2) * sizeof *known->at);
    assert_int_equal(log_check_segments(t.disk, 1, 20, t.config.segment_bytes, &t.damage), -EILSEQ);
    assert_int_equal(log_rebuild_open(&r, t.disk, &t.damage), 0);
    for (uint64_t i = 11; i <= 15; i++) {
        struct fixture_write *w = fixture_write_make(
            i, FIXTURE_TERM, i == 15 ? LOG_SEAL : LOG_BARRIER, i == 15 ? 0 : 800 * (uint32_t)i, 1);
        const struct log_record *record = &w->write.record;
        const uint8_t *payload = (const uint8_t *)w->write.buf + LOG_HEADER_BYTES;

        assert_int_equal(log_rebuild_add(r, t.at[i - 1].digest, record, payload,
                                         crc32c(0, payload, record->payload_bytes)),
                         i < 15);
        fixture_write_free(w);
    }
    assert_int_equal(log_rebuild_step(r), 0);
    assert_int_equal(log_rebuild_commit(r), 0);
    assert_int_equal(log_rebuild_enter(r, t.log), 0);
    log_rebuild_close(r);
    assert_int_equal(pack_to(10), 0);
    assert_int_equal(pack_to(15), 0);
    assert_int_equal(t.disk->ops->remove(t.disk, name), -ENOENT);
}

static void a_missing_pack_is_damage_and_is_replaced_wherever_it_was(void **state)
{
    for (size_t lost = 0; lost < 3; lost++) {
        struct segment_list list;
        char name[PACK_FILE_NAME_BYTES];

        end(state);
        begin(state);
        for (unsigned i = 0; i < 3; i++)
            assert_int_equal(
                run_job(&(struct pack_policy){ .last = 15, .disk_fills = true, .alone = true },
                        PACK_FROM_FRAMES),
                1);
        assert_int_equal(segment_list_read(&list, t.disk), 0);
        pack_name_format(&list.pack[lost], name);
        segment_list_fini(&list);
        upload(1, 15);
        struct segment_list *known = &t.log->segments;

        test_disk_drop(t.disk, name);
        tiers_set_reach(t.disk, TIERS_READER);
        assert_int_equal(segment_list_read(&list, t.disk), 0);
        assert_true(list.n == 7 && list.at[lost].first == 5 * lost + 1);
        segment_list_fini(&list);
        assert_int_equal(read_record(5 * lost + 2), -EILSEQ);
        tiers_set_reach(t.disk, TIERS_LOCAL);
        assert_int_equal(log_check_segments(t.disk, 1, 15, 1 << 20, &t.damage), -EILSEQ);
        assert_true(t.damage.missing && t.damage.first == 5 * lost + 1);
        if (lost == 1) /* as if a start had overlooked the gap */
            memmove(known->at + 1, known->at + 2, (--known->n - 1) * sizeof *known->at);
        assert_int_equal(run_job(&(struct pack_policy){ .last = 15, .rewrite = t.damage.first },
                                 PACK_FROM_FRAMES),
                         1);
        assert_int_equal(known->n, 7);
        assert_int_equal(reopen(), RECORDS);
    }
}

static void the_first_pack_is_missed_also_after_a_base_and_as_the_only_one(void **state)
{
    for (unsigned i = 0; i < 4; i++) {
        const uint64_t base = i % 2 * 5, last = base + 5 + i / 2 * 5;
        struct segment_list list;
        char name[PACK_FILE_NAME_BYTES];

        end(state);
        begin(state);
        while (run_job(&(struct pack_policy){ .last = last, .disk_fills = true, .alone = true },
                       PACK_FROM_FRAMES) == 1) {
        }
        if (base > 0)
            write_base(base);
        tiers_set_reach(t.disk, TIERS_ALL);
        assert_int_equal(segment_list_read(&list, t.disk), 0);
        assert_true(list.packs == 1 + i / 2 && list.at[0].first == base + 1);
        pack_name_format(&list.pack[0], name);
        segment_list_fini(&list);
        assert_int_equal(read_record(base + 2), 0);
        test_disk_drop(t.disk, name);
        tiers_forget(t.disk);
        assert_int_equal(read_record(base + 2), -EILSEQ);
        assert_int_equal(read_record(base + 6), 0);
    }
}

static void a_new_pack_is_read_while_the_damaged_one_is_still_there(void **state)
{
    char name[PACK_FILE_NAME_BYTES];
    struct segment_list list;
    struct pack_name damaged;

    assert_int_equal(pack_to(10), 0);
    assert_int_equal(segment_list_read(&list, t.disk), 0);
    damaged = list.pack[0];
    segment_list_fini(&list);
    damaged.last = 15;
    pack_name_format(&damaged, name);
    t.disk->ops->close(t.disk, t.disk->ops->open(t.disk, name, true));
    tiers_set_reach(t.disk, TIERS_ALL);
    for (uint64_t i = 1; i <= RECORDS; i++)
        assert_int_equal(read_record(i), 0);
}

/* Readers would take it for the first local file, and look for no archived record after it. */
static void a_damaged_pack_goes_with_the_segments_that_stand_in_for_it(void **state)
{
    char name[PACK_FILE_NAME_BYTES];

    pack_name_format(&(struct pack_name){ .first = 1, .last = 10, .id = 1 }, name);
    t.disk->ops->close(t.disk, t.disk->ops->open(t.disk, name, true));
    assert_int_equal(reopen(), RECORDS);
    assert_int_equal(files(".pack", NULL), 1);
    write_base(25);
    assert_int_equal(files(".pack", NULL), 0);
}

static void only_readers_see_archived_records_and_never_a_shorter_log(void **state)
{
    const char *stub;

    assert_int_equal(pack_to(10), 0);
    upload(1, 20);
    assert_int_equal(tiers_set_first(t.disk, 1), 0);
    write_base(15);
    assert_int_equal(reopen(), RECORDS);
    assert_true(log_first_index(t.log) == 16 && t.fetches == 0);
    tiers_set_reach(t.disk, TIERS_ALL);
    for (uint64_t i = 1; i <= RECORDS; i++)
        assert_int_equal(read_record(i), 0);
    t.away = true;
    assert_int_equal(read_record(16), 0);
    assert_int_equal(read_record(2), -EREMOTEIO);
    assert_string_equal(tiers_strerror(-EREMOTEIO), "the bucket is away");
    t.away = false;
    t.object.data[40] ^= 1;
    assert_int_equal(read_record(2), -EREMOTEIO);
    assert_non_null(strstr(tiers_error(), "altered"));
    files(".stub", &stub);
    test_disk_drop(t.disk, stub);
    assert_int_equal(read_record(7), -EREMOTEIO);
    assert_non_null(strstr(tiers_error(), "catalog"));
}

static void the_owner_frees_and_reads_packs_without_reading_the_directory(void **state)
{
    for (uint64_t last = 10; last <= 30; last += 10) {
        struct pack_policy policy = { .last = last, .disk_fills = true };
        uint64_t listings;

        assert_int_equal(run_job(&policy, PACK_FROM_FRAMES), 1);
        listings = test_disk_listings(t.disk);
        assert_int_equal(read_record(last), 0);
        write_base(last - 5);
        assert_int_equal(read_record(last) | read_record(RECORDS), 0);
        write_base(last);
        assert_int_equal(files(".pack", NULL), 0);
        assert_int_equal(test_disk_listings(t.disk), listings);
    }
}

static void a_brief_list_has_one_entry_for_a_stub_and_does_not_open_it(void **state)
{
    struct segment_list list;
    const char *stub;
    uint64_t bytes;

    upload(1, 15);
    upload(16, 25);
    assert_int_equal(tiers_set_first(t.disk, 1), 0);
    write_base(25);
    tiers_set_reach(t.disk, TIERS_ALL);
    assert_int_equal(segment_list_read_brief(&list, t.disk, 12, 12), 0);
    assert_int_equal(list.n, 7);
    segment_list_fini(&list);
    for (size_t i = 0; (stub = test_disk_name(t.disk, i)) != NULL; i++) {
        if (strstr(stub, "000f-") != NULL) {
            uint8_t *at = test_disk_bytes(t.disk, stub, &bytes);

            at[bytes - 1] ^= 1;
        }
    }
    assert_int_equal(segment_list_read_brief(&list, t.disk, 0, 0), 0);
    assert_true(list.n == 5 && list.at[0].epoch == SEGMENT_STUB_EPOCH && list.at[1].first == 16);
    segment_list_fini(&list);
    assert_int_equal(read_record(12), -EREMOTEIO);
    assert_int_equal(read_record(22), 0);
}

static void retention_removes_the_stubs_that_it_has_passed(void **state)
{
    upload(1, 10);
    assert_int_equal(tiers_set_first(t.disk, 6), 0);
    assert_int_equal(pack_job_tidy(t.disk), 0);
    assert_int_equal(files(".stub", NULL), 1);
    assert_int_equal(tiers_raise_first(t.disk, 11), 0);
    assert_int_equal(pack_job_tidy(t.disk), 0);
    assert_int_equal(files(".stub", NULL), 0);
}

static void a_cut_drops_the_stubs_of_its_records_but_not_those_below_the_base(void **state)
{
    upload(1, 20);
    assert_int_equal(tiers_set_first(t.disk, 1), 0);
    write_base(10);
    assert_int_equal(tiers_cut_stubs(t.disk, 21, 10), 0);
    assert_int_equal(pack_job_fetch(t.disk, 16, 20), 0);
    assert_int_equal(tiers_cut_stubs(t.disk, 18, 10), 0);
    assert_int_equal(pack_job_fetch(t.disk, 11, 15), -ENOENT);
    tiers_set_reach(t.disk, TIERS_ALL);
    assert_int_equal(read_record(10), 0);
}

static int read_and_cut(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    assert_int_equal(tiers_cut_stubs(t.disk, 18, 0), 0);
    return byte_source_read(arg, buf, bytes, offset);
}

static int write_during_cut(struct disk *d, const struct pack *p, const struct byte_source *from,
                            const char *locator)
{
    const struct byte_source slow = { read_and_cut, (void *)from, from->bytes, from->name };
    const int e = stub_write(d, p, &slow, locator);

    assert_int_equal(files(".stub", NULL), 0);
    assert_int_equal(e, -EAGAIN);
    return 0;
}

static void a_stub_that_is_being_written_does_not_survive_a_cut(void **state)
{
    upload_with(write_during_cut, 1, 20);
    upload(1, 15);
    assert_int_equal(files(".stub", NULL), 1);
}

static void a_stub_replaces_those_that_it_contains_unless_it_is_only_added(void **state)
{
    upload(6, 10);
    upload_with(stub_add, 1, 10);
    assert_int_equal(files(".stub", NULL), 2);
    upload(1, 15);
    assert_int_equal(files(".stub", NULL), 1);
}

static int copy_to(struct disk *to, uint64_t last, struct log_copied *ret)
{
    return log_copy(&(struct log_copy){ .from = t.disk, .to = to, .last = last, .live = true }, ret,
                    t.error);
}

static void a_copy_stays_packed_needs_no_bucket_and_is_a_log_after_any_power_cut(void **state)
{
    struct disk *source = t.disk;
    struct log_verify_report report;
    struct log_copied copied;

    assert_int_equal(pack_to(30), 0);
    upload(1, 15);
    assert_int_equal(tiers_set_first(t.disk, 1), 0);
    write_base(15);
    for (uint64_t at = 0, reached = 1; at <= reached; at++) {
        struct disk *copy = test_disk_make(at);
        uint64_t from;

        assert_int_equal(copy_to(copy, 8, &copied), 0);
        from = test_disk_operations(copy);
        test_disk_fault_at(copy, from + at, TEST_DISK_POWER_CUT, 0, 0);
        (void)copy_to(copy, 28, &copied);
        reached = test_disk_operations(copy) - from + test_disk_is_off(copy);
        if (!test_disk_is_off(copy))
            test_disk_power_cut(copy);
        test_disk_power_on(copy, at);
        (void)log_verify_disk(copy, on_problem, NULL, &report);
        assert_true(report.first_index == 1 && report.last_index >= 8);
        assert_int_equal(copy_to(copy, RECORDS, &copied), 0);
        assert_memory_equal(copied.digest, t.at[RECORDS].digest, SHA256_BYTES);
        t.disk = copy;
        t.away = true;
        assert_int_equal(verify(), 0);
        assert_int_equal(read_record(2), 0);
        assert_true(files(".seg", NULL) <= 2 && files(".stub", NULL) == 0);
        t.away = false;
        t.disk = source;
        test_disk_free(copy);
    }
}

static void a_copy_fails_while_the_bucket_is_away(void **state)
{
    struct disk *copy = test_disk_make(2);
    struct log_copied copied;

    upload(1, 15);
    assert_int_equal(tiers_set_first(t.disk, 1), 0);
    write_base(15);
    t.away = true;
    assert_int_equal(copy_to(copy, RECORDS, &copied), -EREMOTEIO);
    assert_string_equal(t.error, "the bucket is away");
    test_disk_free(copy);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        TEST(small_segments_share_one_pack_and_read_as_before),
        TEST(packs_that_were_made_one_by_one_are_joined_later),
        TEST(a_segment_is_packed_when_it_is_old_enough_and_settled),
        TEST(a_fault_at_any_step_of_packing_leaves_one_good_copy),
        TEST(a_cut_into_a_pack_never_brings_the_records_back),
        TEST(the_log_goes_on_after_a_cut_into_segments_that_it_has_just_packed),
        TEST(a_pack_of_records_that_were_cut_meanwhile_is_not_taken),
        TEST(retention_drops_the_first_segments_of_a_pack_and_then_their_bytes),
        TEST(damage_in_a_pack_is_described_for_a_repair),
        TEST(a_damaged_pack_is_written_anew_from_the_bucket),
        TEST(a_log_that_does_not_open_is_mended_from_the_bucket),
        TEST(a_pack_that_cannot_be_listed_is_replaced_while_the_log_is_open),
        TEST(a_lost_pack_comes_from_the_bucket_as_a_pack),
        TEST(segments_that_are_mended_after_a_start_are_packed_again),
        TEST(a_missing_pack_is_damage_and_is_replaced_wherever_it_was),
        TEST(the_first_pack_is_missed_also_after_a_base_and_as_the_only_one),
        TEST(a_new_pack_is_read_while_the_damaged_one_is_still_there),
        TEST(a_damaged_pack_goes_with_the_segments_that_stand_in_for_it),
        TEST(only_readers_see_archived_records_and_never_a_shorter_log),
        TEST(the_owner_frees_and_reads_packs_without_reading_the_directory),
        TEST(a_brief_list_has_one_entry_for_a_stub_and_does_not_open_it),
        TEST(retention_removes_the_stubs_that_it_has_passed),
        TEST(a_cut_drops_the_stubs_of_its_records_but_not_those_below_the_base),
        TEST(a_stub_that_is_being_written_does_not_survive_a_cut),
        TEST(a_stub_replaces_those_that_it_contains_unless_it_is_only_added),
        TEST(a_copy_stays_packed_needs_no_bucket_and_is_a_log_after_any_power_cut),
        TEST(a_copy_fails_while_the_bucket_is_away),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
