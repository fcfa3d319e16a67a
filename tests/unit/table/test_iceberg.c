/*
 * test_iceberg.c - a table's metadata in a bucket in memory: commits against a model, rival and
 * deposed writers, lost answers, other programs' changes, cleaning, and the cost of a commit.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "archive/bucket/bucket_kind.h"
#include "table/iceberg/iceberg_private.h"

#define HOUR_MS 3600000u
#define HINT    "t/metadata/version-hint.text"

static json_t *objects;
static struct bucket_call call;
static struct iceberg *a, *b;
static uint64_t bytes_written;
/* Something happens once, at the next write of a name that has `part` in it. */
static struct fault {
    const char *part;
    void (*before)(void);
    bool is_stored;
    int result;
} fault;

static int memory_write(struct bucket *bucket, struct bucket_call *c, struct bucket_object *o,
                        const void *data, bool replaces)
{
    const bool is_hit = fault.part != NULL && strstr(o->name, fault.part) != NULL;

    fault.part = is_hit ? NULL : fault.part;
    if (is_hit && fault.before != NULL)
        fault.before();
    if (!replaces && json_object_get(objects, o->name) != NULL)
        return -EEXIST;
    if (!is_hit || fault.is_stored)
        json_object_set_new(objects, o->name, json_stringn_nocheck(data, o->bytes));
    bytes_written += o->bytes;
    return is_hit ? fault.result : 0;
}

static int memory_stat(struct bucket *bucket, struct bucket_call *c, struct bucket_object *o)
{
    o->bytes = json_string_length(json_object_get(objects, o->name));
    return json_object_get(objects, o->name) != NULL ? 0 : -ENOENT;
}

static int memory_read(struct bucket *bucket, struct bucket_call *c, const struct bucket_object *o,
                       void *buf, size_t bytes, uint64_t offset)
{
    memcpy(buf, iceberg_text(objects, o->name) + offset, bytes);
    return 0;
}

static int memory_list(struct bucket *bucket, struct bucket_call *c, const struct bucket_listing *l)
{
    void *at = json_object_iter(objects);
    int e = 0;

    while (e == 0 && at != NULL) {
        const char *name = json_object_iter_key(at);
        struct bucket_object o;

        o.bytes = json_string_length(json_object_iter_value(at));
        at = json_object_iter_next(objects, at);
        if (strncmp(name, l->prefix, strlen(l->prefix)) == 0) {
            strcpy(o.name, name);
            e = l->each(l->arg, &o);
        }
    }
    return e;
}

static int memory_remove(struct bucket *bucket, struct bucket_call *c,
                         const struct bucket_object *o)
{
    return json_object_del(objects, o->name) < 0 ? -ENOENT : 0;
}

static const struct bucket_kind memory = { .write = memory_write,
                                           .stat = memory_stat,
                                           .read = memory_read,
                                           .list = memory_list,
                                           .remove = memory_remove };
static struct bucket bucket = { &memory, .config.url = "s3://lake" };

static struct iceberg *open_table(struct bucket *in, const char *owner)
{
    const struct iceberg_config config = { in, "t", owner };
    struct iceberg *t;

    assert_int_equal(iceberg_open(&t, &config, call.why), 0);
    return t;
}

static int begin(void **state)
{
    objects = json_object();
    a = open_table(&bucket, "us");
    b = open_table(&bucket, "us");
    return iceberg_load(a, &call) ?: iceberg_load(b, &call);
}

static int end(void **state)
{
    iceberg_close(a);
    iceberg_close(b);
    json_decref(objects);
    return 0;
}

static struct iceberg_file described(unsigned n)
{
    struct iceberg_file f;

    memset(&f, 0, sizeof f);
    f.rows = 1 + n;
    f.bytes = 1 + n % 4;
    f.time_ns_min = (20000 + n / 50) * ICEBERG_DAY_NS + n;
    f.time_ns_max = (20001 + n / 50) * ICEBERG_DAY_NS - 1;
    iceberg_note_nulls(&f, EVENT_COLUMN_SYMBOL, n % 2);
    iceberg_note_nulls(&f, EVENT_COLUMN_SOURCE, n % 3 > 0);
    f.level = (uint8_t)n;
    strcpy(f.type, n % 3 ? "trade" : "a_type_with_the_longest_name_31");
    strcpy(f.symbol_min, n % 5 ? "A" : "");
    strcpy(f.symbol_max, n % 7 ? "Zürich" : "");
    f.symbol_min[0] = f.symbol_max[0] != '\0' ? f.symbol_min[0] : '\0';
    for (uint8_t i = 0; i < n % (ICEBERG_DECIMALS_MAX + 1); i++) {
        f.decimal_min[i] = (struct iceberg_decimal){ 7 + i, 1, { 0xff - i } };
        f.decimal_max[i] = (struct iceberg_decimal){ 7 + i, 16, { 1, [15] = i } };
    }
    memset(f.note, '-', n % ICEBERG_NOTE_BYTES);
    return f;
}

static struct iceberg_file written(struct iceberg *t, unsigned n)
{
    struct iceberg_file f = described(n);

    assert_int_equal(iceberg_write(t, &call, &f, "PAR1"), 0);
    return f;
}

static int append(struct iceberg *t, const char *position, uint64_t keep_ms)
{
    const struct iceberg_file f = written(t, (unsigned)t->version);
    const struct iceberg_property p = { "sluice.position", position };

    return iceberg_commit(t, &call,
                          &(struct iceberg_change){ &f, 1, .property = &p, 1, .keep_ms = keep_ms });
}

static void expect_position(struct iceberg *t, const char *position)
{
    assert_int_equal(iceberg_load(t, &call), 0);
    assert_string_equal(iceberg_summary(t, "sluice.position"), position);
}

static bool exists(const char *name) { return json_object_get(objects, name) != NULL; }

static size_t count_names(const char *part)
{
    size_t n = 0;

    for (void *at = json_object_iter(objects); at; at = json_object_iter_next(objects, at))
        n += strstr(json_object_iter_key(at), part) != NULL;
    return n;
}

/* The model has, for each file's number, whether it is live. */
static void expect_files(const struct iceberg *t, const bool *is_live, unsigned numbers)
{
    const struct iceberg_state s = iceberg_state(t);
    uint64_t rows = 0;

    for (unsigned n = 0; n < numbers; n++)
        rows += is_live[n] ? 1 + n : 0;
    assert_int_equal(s.rows, rows);
    assert_int_equal(atoll(iceberg_summary(t, "total-records")), rows);
    for (size_t i = 0; i < s.files; i++) {
        const struct iceberg_file f = described((unsigned)s.file[i].rows - 1);

        assert_true(is_live[f.rows - 1] && exists(s.file[i].name));
        assert_memory_equal(&f, &s.file[i], offsetof(struct iceberg_file, day));
        rows -= f.rows;
    }
    assert_int_equal(rows, 0);
}

static void test_random_commits_are_read_back_and_leave_nothing_behind(void **state)
{
    static struct iceberg_file add[1500], drop[4000];
    static bool is_live[4000];
    unsigned n = 0;

    srandom(1);
    for (unsigned round = 0; round < 60; round++) {
        const struct iceberg_state s = iceberg_state(a);
        struct iceberg_change change = { add, round == 20 ? 1500 : random() % 20, .remove = drop };
        const long one_in = round == 50 ? 1 : round % 4 == 0 ? 200 : 0;

        for (size_t i = 0; one_in > 0 && i < s.files; i++) {
            if (random() % one_in == 0) {
                drop[change.removes++] = s.file[i];
                is_live[s.file[i].rows - 1] = false;
            }
        }
        for (size_t i = 0; i < change.adds; is_live[n++] = true)
            add[i++] = written(a, n);
        assert_int_equal(iceberg_commit(a, &call, &change), 0);
        expect_files(a, is_live, n);
        if (round % 5 != 0)
            continue;
        for (int more = 1; more != 0;) {
            const size_t before = json_object_size(objects);

            more = iceberg_clean(a, &call, 0);
            assert_true(more >= 0 && before < json_object_size(objects) + 40);
        }
        assert_int_equal(iceberg_load(a, &call), 0);
        expect_files(a, is_live, n);
        assert_int_equal(count_names(".parquet"), iceberg_state(a).files);
        assert_int_equal(count_names(".avro"), iceberg_state(a).manifests + 1);
    }
}

static void test_the_cost_of_a_commit_does_not_grow_with_the_table(void **state)
{
    static struct iceberg_file add[8000];
    uint64_t cost[2];

    for (int large = 0; large < 2; large++) {
        bytes_written = 0;
        for (int i = 0; i < 100; i++)
            assert_int_equal(append(a, "", 0), 0);
        cost[large] = bytes_written;
        assert_in_range(iceberg_state(a).manifests, 1, 6 + 8 * large);
        for (unsigned i = 0; !large && i < 8000; i++)
            add[i] = written(a, i);
        assert_int_equal(
            iceberg_commit(a, &call, &(struct iceberg_change){ add, .adds = 8000 * !large }), 0);
    }
    assert_in_range(cost[1], 0, cost[0] * 5 / 4);
    assert_int_equal(count_names(".metadata.json"), ICEBERG_VERSIONS_KEPT);
}

static void test_snapshots_are_limited_in_number(void **state)
{
    json_t *m = iceberg_metadata_next(a->empty, true);

    for (int64_t i = 1; i <= ICEBERG_SNAPSHOTS_MAX + 2; i++)
        assert_int_equal(iceberg_metadata_add(m, i, i, "", json_object()), 0);
    assert_int_equal(iceberg_metadata_expire(m, HOUR_MS), 2);
    assert_int_equal(iceberg_metadata_expire(m, 0), ICEBERG_SNAPSHOTS_MAX - 1);
    assert_int_equal(iceberg_number(iceberg_current(m), "snapshot-id"), ICEBERG_SNAPSHOTS_MAX + 2);
    json_decref(m);
}

static void test_the_metadata_log_names_the_earlier_versions_that_exist(void **state)
{
    for (uint64_t version = 1; version <= ICEBERG_VERSIONS_KEPT + 3; version++) {
        const int64_t before_ms = iceberg_number(a->metadata, "last-updated-ms");
        const json_t *log, *entry;
        size_t i;

        assert_int_equal(append(a, "a", HOUR_MS), 0);
        log = json_object_get(a->metadata, "metadata-log");
        assert_int_equal(json_array_size(log), count_names(ICEBERG_METADATA_ENDING) - 1);
        json_array_foreach(log, i, entry)
        {
            const char *name = iceberg_path_name(&a->layout, iceberg_text(entry, "metadata-file"));

            assert_true(exists(name));
            assert_int_equal(iceberg_version_of(name), version - json_array_size(log) + i);
        }
        entry = json_array_get(log, json_array_size(log) - 1);
        assert_int_equal(iceberg_number(entry, "timestamp-ms"), before_ms);
    }
}

static void rival_commits_once(void)
{
    assert_int_equal(iceberg_load(b, &call), 0);
    assert_int_equal(append(b, "b", 0), 0);
}

static void rival_commits_until_numbers_are_free(void)
{
    for (unsigned i = 0; i < ICEBERG_VERSIONS_KEPT + 2; i++)
        rival_commits_once();
}

static void test_of_two_writers_one_wins(void **state)
{
    rival_commits_once();
    assert_int_equal(append(a, "a", 0), -ESTALE);
    expect_position(a, "b");
    fault = (struct fault){ ".metadata.json", rival_commits_once, true, 0 };
    assert_int_equal(append(a, "a", 0), -ESTALE);
    assert_int_equal(iceberg_commit(a, &call, &(struct iceberg_change){ 0 }), -EINVAL);
    expect_position(a, "b");
    assert_int_equal(iceberg_state(a).files, 2);
}

static void test_a_writer_that_slept_cannot_commit_into_a_freed_number(void **state)
{
    assert_int_equal(append(a, "a", 0), 0);
    fault = (struct fault){ ".metadata.json", rival_commits_until_numbers_are_free, true, 0 };
    assert_int_equal(append(a, "slept", 0), -ESTALE);
    assert_int_equal(atoll(iceberg_text(objects, HINT)), b->version);
    assert_true(exists("t/metadata/v2.metadata.json"));
    expect_position(a, "b");
    assert_int_equal(append(a, "a", 0), 0);
    assert_false(exists("t/metadata/v2.metadata.json"));
}

static void test_a_late_hint_is_put_right(void **state)
{
    fault = (struct fault){ "hint", rival_commits_once, true, 0 };
    assert_int_equal(append(a, "a", 0), 0);
    assert_string_equal(iceberg_text(objects, HINT), "2");
    fault = (struct fault){ "hint", .result = -EIO };
    assert_int_equal(append(b, "third", 0), -EIO);
    expect_position(a, "third");
    assert_int_equal(iceberg_clean(a, &call, HOUR_MS), 0);
    assert_string_equal(iceberg_text(objects, HINT), "4");
}

static void test_a_lost_answer_leaves_the_outcome_to_a_load(void **state)
{
    fault = (struct fault){ ".metadata.json", .is_stored = true, -EEXIST };
    assert_int_equal(append(a, "repeated", 0), 0);
    fault = (struct fault){ ".metadata.json", .result = -EIO };
    assert_int_equal(append(a, "lost", 0), -EINPROGRESS);
    expect_position(a, "repeated");
    fault = (struct fault){ ".metadata.json", .is_stored = true, -EIO };
    assert_int_equal(append(a, "made", 0), -EINPROGRESS);
    expect_position(a, "made");
}

static void test_cleaning_spares_what_readers_and_writers_still_need(void **state)
{
    const struct iceberg_file crashed = written(b, 1), held = written(a, 2), old = written(a, 3);
    struct iceberg_file next;

    json_object_set_new(objects, "t/data/README", json_string(""));
    assert_int_equal(iceberg_commit(a, &call, &(struct iceberg_change){ &old, .adds = 1 }), 0);
    assert_int_equal(iceberg_commit(a, &call, &(struct iceberg_change){ .remove = &old, 1 }), 0);
    assert_int_equal(iceberg_clean(a, &call, HOUR_MS), 0);
    assert_int_equal(iceberg_clean(a, &call, HOUR_MS), 0);
    assert_int_equal(iceberg_load(b, &call), 0);
    next = written(b, 4); /* b is the new leader, and a does not know it yet */
    assert_true(exists(old.name) && iceberg_clean(a, &call, 0) == 0);
    assert_false(exists(crashed.name) || exists(old.name));
    assert_true(exists(held.name) && exists(next.name) && exists("t/data/README"));
    assert_int_equal(iceberg_commit(b, &call, &(struct iceberg_change){ &crashed, .adds = 1 }),
                     -EINVAL);

    /* A writer that has only loaded fences the author before it removes the author's files. */
    assert_int_equal(iceberg_load(b, &call), 0);
    assert_true(iceberg_clean(b, &call, 0) == 0 && !exists(held.name));
    assert_int_equal(iceberg_commit(a, &call, &(struct iceberg_change){ &held, .adds = 1 }),
                     -ESTALE);
}

/* The load refuses with these words, and a fresh commit makes the table whole. */
static void expect_refusal(struct iceberg *t, int error, const char *words)
{
    assert_int_equal(iceberg_load(t, &call), error);
    if (strstr(call.why, words) == NULL)
        fail_msg("%s", call.why);
    assert_int_equal(iceberg_commit(t, &call, &(struct iceberg_change){ 0 }), -EINVAL);
    assert_int_equal(iceberg_clean(t, &call, 0), -EINVAL);
    assert_int_equal(iceberg_commit(t, &call, &(struct iceberg_change){ .is_fresh = true }), 0);
    assert_int_equal(append(t, "fresh", 0), 0);
    expect_position(t, "fresh");
    assert_int_equal(iceberg_state(t).files, 1);
}

static void foreign_commit(const char *patch)
{
    json_t *m = json_deep_copy(a->metadata);
    char name[BUCKET_NAME_BYTES], *text;

    json_object_update_new(m, json_loads(patch, 0, NULL));
    text = json_dumps(m, JSON_INDENT(2));
    iceberg_version_name(name, "t", a->version + 1);
    json_object_set_new(objects, name, json_string(text));
    free(text);
    json_decref(m);
}

static void test_changes_of_other_programs_are_refused(void **state)
{
    static const char *const change[][2] = {
        { "{\"snapshots\":[{\"summary\":{}}]}",
          "has committed a snapshot to the table s3://lake/t" },
        { "{\"snapshots\":[{\"summary\":{\"total-delete-files\":\"1\"}}]}", "delete files" },
        { "{\"current-schema-id\":1}", "changed the schema" },
        { "{\"default-spec-id\":1}", "changed the partitioning" },
        { "{\"current-snapshot-id\":7}", "changed the metadata" },
    };

    assert_int_equal(append(a, "a", 0), 0);
    for (size_t i = 0; i < sizeof change / sizeof change[0]; i++) {
        foreign_commit(change[i][0]);
        assert_int_equal(append(a, "a", 0), -ESTALE);
        expect_refusal(a, -EUCLEAN, change[i][1]);
    }
    foreign_commit("{\"properties\":{}}");
    expect_refusal(a, -EPERM, "Sluice did not make");
    json_object_set_new(objects, "t/metadata/00009-abc.metadata.json", json_string("{}"));
    assert_int_equal(iceberg_clean(a, &call, 0), -EUCLEAN);
    expect_refusal(a, -EUCLEAN, "another program has written");
    json_object_set_new(objects, "t/metadata/v99.metadata.json", json_string("{"));
    expect_refusal(a, -EUCLEAN, "no JSON object");
    json_object_del(objects, a->manifest[0].name);
    expect_refusal(a, -EUCLEAN, "is missing");
    ((char *)iceberg_text(objects, a->manifest[0].name))[100] ^= 1;
    expect_refusal(a, -EUCLEAN, "is damaged");
    json_object_del(objects, a->file[0].name);
    assert_int_equal(iceberg_clean(a, &call, 0), -EUCLEAN);
    assert_non_null(strstr(call.why, ".parquet is missing"));
}

static void test_another_owner_schema_or_place_is_refused(void **state)
{
    struct bucket moved = { &memory, .config.url = "/mnt/lake" };
    struct iceberg *t[] = { open_table(&bucket, "them"), open_table(&bucket, "them"),
                            open_table(&moved, "them") };

    assert_int_equal(append(a, "a", 0), 0);
    expect_refusal(t[0], -EPERM, "another cluster (us)");
    json_array_append_new(json_object_get(t[0]->metadata, "schemas"), json_object());
    assert_int_equal(iceberg_commit(t[0], &call, &(struct iceberg_change){ 0 }), 0);
    expect_refusal(t[1], -EUCLEAN, "another release");
    expect_refusal(t[2], -EUCLEAN, "file:///mnt/lake/t was written as s3://lake/t");
    for (int i = 0; i < 3; i++)
        iceberg_close(t[i]);
}

static void test_files_and_changes_that_would_mislead_engines_are_refused(void **state)
{
    struct iceberg_file f[] = { described(1), described(1), described(1), described(1) };

    f[0].time_ns_max++;
    strcpy(f[1].symbol_min, "a");
    strcpy(f[2].symbol_max, "Z\xff");
    strcpy(f[3].type, "a/b");
    for (int i = 0; i < 4; i++)
        assert_int_equal(iceberg_write(a, &call, &f[i], "PAR1"), -EINVAL);
    f[0] = f[1] = written(a, 1);
    assert_int_equal(iceberg_commit(a, &call, &(struct iceberg_change){ f, .adds = 2 }), -EINVAL);
    assert_int_equal(iceberg_load(a, &call) ?: append(a, "a", 0), 0);
    assert_int_equal(iceberg_commit(a, &call, &(struct iceberg_change){ .remove = f, 1 }), -EINVAL);
    expect_position(a, "a");
    f[0] = written(a, 5);
    assert_int_equal(
        iceberg_commit(a, &call,
                       &(struct iceberg_change){ f, 1, a->file, 1, .is_compaction = true }),
        -EINVAL);
}

static int manifest_read_back(uint64_t rows, uint64_t bytes)
{
    const struct iceberg_layout layout = { "s3://lake/", "", .schema = "" };
    struct iceberg_entry e = { ICEBERG_ADDED, written(a, 1) };
    struct buffer w = { 0 };

    e.file.rows = rows;
    e.file.bytes = bytes;
    assert_int_equal(iceberg_manifest_write(&w, &layout, &e, 1, &(struct iceberg_manifest){}), 0);
    const int result = iceberg_manifest_read(w.data, w.bytes, &layout, &e.file, 1);

    buffer_fini(&w);
    return result;
}

static void test_a_manifest_with_a_size_that_would_wrap_is_damaged(void **state)
{
    assert_int_equal(manifest_read_back(UINT32_MAX, INT64_MAX), 0);
    assert_int_equal(manifest_read_back(1, UINT64_MAX), -EBADMSG);
    assert_int_equal(manifest_read_back(INT64_MAX, 4), -EBADMSG);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_random_commits_are_read_back_and_leave_nothing_behind),
        TEST(test_the_cost_of_a_commit_does_not_grow_with_the_table),
        TEST(test_snapshots_are_limited_in_number),
        TEST(test_the_metadata_log_names_the_earlier_versions_that_exist),
        TEST(test_of_two_writers_one_wins),
        TEST(test_a_writer_that_slept_cannot_commit_into_a_freed_number),
        TEST(test_a_late_hint_is_put_right),
        TEST(test_a_lost_answer_leaves_the_outcome_to_a_load),
        TEST(test_cleaning_spares_what_readers_and_writers_still_need),
        TEST(test_changes_of_other_programs_are_refused),
        TEST(test_another_owner_schema_or_place_is_refused),
        TEST(test_files_and_changes_that_would_mislead_engines_are_refused),
        TEST(test_a_manifest_with_a_size_that_would_wrap_is_damaged),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
