/*
 * test_table_schemas.c - the writer follows schemas while the bucket or the log fails.
 * test_table_schemas.py compares the values.
 */
#pragma GCC diagnostic ignored "-Wunused-function" /* of the rig */
#include "tests/unit/table/writer_rig.h"

#include "table/iceberg/metadata.h"
#include "table/iceberg/warehouse.h"

#define OWN 64u

/* Its fields are optional int64 with the numbers from 1. Without any, the type has no schema. */
static void set_schema(unsigned revision, unsigned fields)
{
    char list[512], *to = stpcpy(list, "64") + 1;

    to += sprintf(to,
                  "{\"revision\":%u,\"type\":64,\"name\":\"own\",\"message\":\"M\",\"reading\":1,"
                  "\"ids\":%u,\"id\":0,\"enums\":[],\"fields\":[",
                  revision, 2 * fields + 2);
    for (unsigned i = 1; i <= fields; i++)
        to += sprintf(to, "%s[0,%u,\"f%u\",%d,%d,%u]", i > 1 ? "," : "", i, i, SCHEMA_INT64,
                      SCHEMA_OPTIONAL, 2 * i);
    to = stpcpy(to, "]}") + 1;
    assert_int_equal(schemas_publish(list, fields > 0 ? (size_t)(to - list) : 0), 0);
}

static int begin_without_schema(void **state)
{
    set_schema(0, 0);
    return begin(state);
}

/* An event of so many days ago, whose body has the field with this number. */
static void add_body(unsigned ago, unsigned number)
{
    const uint64_t time_ns = BEGIN_NS - ago * DAY_NS;
    uint8_t event[64], *to = event;

    to = wire_put_varint(wire_put_varint(to, sluice_v1_Event_type_tag << 3), OWN);
    to = wire_put_varint(to, sluice_v1_Event_timestamp_ns_tag << 3 | 1);
    to =
        wire_put_varint(mempcpy(to, &time_ns, sizeof time_ns), sluice_v1_Event_custom_tag << 3 | 2);
    to = mempcpy(to, (uint8_t[]){ 4, sluice_v1_Custom_body_tag << 3 | 2, 2, number << 3, 7 }, 5);
    t.chain.time_ns = t.now_ns;
    t.chain.term = t.epoch << CLUSTER_EPOCH_SHIFT | t.term;
    chain_add_event(&t.chain, event, (size_t)(to - event), t.now_ns);
    chain_flush(&t.chain);
}

static const struct iceberg_file *file_of(unsigned ago)
{
    const struct iceberg_state *s = &figures()->state;

    for (size_t i = 0; i < s->files; i++) {
        if (s->file[i].day == (int32_t)(TODAY - ago))
            return &s->file[i];
    }
    fail();
    return NULL;
}

static bool is_typed(unsigned ago)
{
    const struct iceberg_file *f = file_of(ago);
    char data[16 << 10];
    const int fd = open(path_of(f->name), O_RDONLY);

    assert_int_equal(read(fd, data, sizeof data), f->bytes);
    close(fd);
    return memmem(data, f->bytes, "schema_error", strlen("schema_error")) != NULL;
}

static bool has_unread(unsigned ago) { return file_of(ago)->note[0] == '3'; }

static void rows_get_their_values_whichever_call_fails(void **state)
{
    for (unsigned call = 1, has_failed = true; has_failed; call++) {
        assert_int_equal(end(state) ?: begin_without_schema(state), 0);
        add_body(1, 1);
        run(32);
        t.fail_at = t.calls + (call + 1) / 2;
        t.fails_late = call % 2;
        set_schema(1, 1);
        add_body(2, 2);
        run(32);
        set_schema(2, 2);
        run(3);
        has_failed = t.calls >= t.fail_at;
        t.fail_at = 0;
        run(95);
        assert_table(2);
        assert_true(is_typed(1) && is_typed(2) && !has_unread(1) && !has_unread(2));
    }
}

static void a_file_that_waits_for_its_commit_is_written_again(void **state)
{
    uint64_t bytes;

    run(1);
    add_body(1, 1);
    for (bytes = figures()->written_bytes; figures()->written_bytes == bytes; t.now_ns += NS_PER_S)
        (void)step(t.writer, 1);
    assert_int_equal(figures()->state.files, 0);
    set_schema(1, 1);
    run(5);
    assert_true(is_typed(1));
    assert_table(1);
}

static void unknown_fields_cause_one_rewrite_for_each_change(void **state)
{
    int64_t whole, unread;

    set_schema(1, 1);
    add_body(1, 1);
    add_body(2, 9);
    run(32);
    whole = file_of(1)->sequence;
    unread = file_of(2)->sequence;
    set_schema(2, 2);
    run(5);
    assert_true(file_of(2)->sequence > unread && has_unread(2));
    restart();
    skip_hours(2);
    assert_int_equal(figures()->written_bytes, 0);
    assert_int_equal(file_of(1)->sequence, whole);
    assert_table(2);
}

static void a_schema_from_another_history_has_all_files_written_again(void **state)
{
    int64_t before;

    set_schema(2, 2);
    add_body(1, 1);
    run(32);
    before = file_of(1)->sequence;
    fail_over(t.chain.n);
    run(5);
    assert_int_equal(file_of(1)->sequence, before);
    fail_over(t.chain.n);
    set_schema(3, 3);
    run(5);
    assert_true(file_of(1)->sequence > before);
    before = file_of(1)->sequence;
    set_schema(1, 1); /* the data directory is put back from a copy */
    run(5);
    assert_true(file_of(1)->sequence > before);
    assert_table(1);
}

static void a_schema_that_comes_while_the_table_begins_anew_follows_afterwards(void **state)
{
    add_body(1, 1);
    add_body(2, 1);
    run(32);
    t.shape.decimals++;
    request_rebuild();
    restart();
    while (figures()->written_bytes == 0)
        (void)step(t.writer, 1);
    set_schema(1, 1);
    run(10);
    assert_int_equal(figures()->state.shape.decimals, t.shape.decimals);
    assert_true(is_typed(1) && is_typed(2));
    assert_table(2);
}

static void rows_that_cannot_be_read_are_a_problem_and_hold_up_no_others(void **state)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    sluice_v1_TableVerification v = { 0 };

    add_body(1, 1);
    add_body(2, 1);
    run(32);
    t.unreadable = 2;
    set_schema(1, 1);
    run(5);
    assert_true(!is_typed(1) && is_typed(2) && figures()->follows_schemas);
    assert_has(figures()->problem, "some rows lack the values of their schema");
    table_verify(&t.site, &lock, &v);
    assert_has(v.error, "has not followed the last `sluice schema`");
    t.unreadable = 0;
    run(20);
    assert_true(is_typed(1) && !figures()->follows_schemas);
    assert_table(2);
}

static void rows_that_have_expired_leave_with_the_rewrite(void **state)
{
    add_body(1, 1);
    run(5);
    add_body(1, 1);
    run(32);
    expire(OWN, BEGIN_NS + NS_PER_S);
    run(5);
    assert_int_equal(figures()->state.rows, 2);
    set_schema(1, 1);
    run(5);
    assert_true(is_typed(1));
    assert_table(1);
    expire(OWN, 0);
    run(5);
    assert_table(2);
}

static void a_schema_leaves_the_metadata_with_its_last_snapshot(void **state)
{
    struct bucket_call c = { 0 };
    const json_t *schemas;
    uint64_t version;
    json_t *m;

    t.table.snapshot_age_s_max = 0;
    for (unsigned revision = 1; revision <= 3; revision++) {
        set_schema(revision, revision);
        run(2);
    }
    assert_int_equal(warehouse_newest(t.site.bucket, &c, t.table.name, &version, &m), 0);
    schemas = json_object_get(m, "schemas");
    assert_int_equal(json_array_size(schemas), 1);
    assert_int_equal(iceberg_number(json_array_get(schemas, 0), "schema-id"), 3);
    json_decref(m);
    restart();
    run(2);
    assert_table(0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin_without_schema, end)
    const struct CMUnitTest tests[] = {
        TEST(rows_get_their_values_whichever_call_fails),
        TEST(a_file_that_waits_for_its_commit_is_written_again),
        TEST(unknown_fields_cause_one_rewrite_for_each_change),
        TEST(a_schema_from_another_history_has_all_files_written_again),
        TEST(a_schema_that_comes_while_the_table_begins_anew_follows_afterwards),
        TEST(rows_that_cannot_be_read_are_a_problem_and_hold_up_no_others),
        TEST(rows_that_have_expired_leave_with_the_rewrite),
        TEST(a_schema_leaves_the_metadata_with_its_last_snapshot),
    };

    report_init(REPORT_ERROR, REPORT_TEXT, STDERR_FILENO);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
