/*
 * test_groups.c - a sorter's files are the same with any number of threads.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <unistd.h>

#include "base/alloc.h"
#include "base/job/pool.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"
#include "table/groups.h"
#include "tests/lib/sample.h"

#define TRADES 70000u /* more than one group */
#define BOOKS  1600u  /* of empty levels, which fill a group before its planned end */
#define LEVELS 1000u
#define OWN    SETTINGS_CUSTOM_MIN

static thread_local const char *own_name; /* as in the daemon */
static const char *name_of(unsigned type) { return type == OWN ? own_name : NULL; }

static void add(struct sorter *s, uint8_t type, unsigned events)
{
    static uint8_t bytes[SAMPLE_BYTES_MAX];

    for (unsigned i = 0; i < events; i++) {
        uint8_t *to = bytes;

        if (type == sluice_v1_EventType_TRADE)
            to += sample_event(to, sizeof bytes, &(struct sample){ .type = type, .n = i });
        else
            to = wire_put_varint(wire_put_varint(to, sluice_v1_Event_type_tag << 3), type);
        if (type == sluice_v1_EventType_ORDERBOOK) {
            to = wire_put_varint(to, sluice_v1_Event_orderbook_tag << 3 | 2);
            to = wire_put_varint(to, 2 * LEVELS);
            for (unsigned k = 0; k < LEVELS; k++)
                to = wire_put_varint(wire_put_varint(to, sluice_v1_OrderBook_bids_tag << 3 | 2), 0);
        }
        const struct event_out event = { bytes, SAMPLE_TIME_NS + i, .event_bytes = to - bytes };

        assert_int_equal(sorter_add(s, &event, type, 0), 0);
    }
}

static struct sorter_file make(struct sorter *s, unsigned decimals, unsigned rows, const char *text)
{
    const struct file_style style = { { decimals, true }, name_of, schemas_now() };
    struct sorter_file f;

    assert_int_equal(sorter_make_file(s, &style, &f), 0);
    assert_int_equal(f.facts.rows, rows);
    assert_non_null(memmem(f.data, f.described.bytes, text, strlen(text)));
    free(f.data);
    return f;
}

/* Each change comes when the pool may have made the next file's groups already. */
static void make_all(unsigned threads, struct sorter_file ret[4])
{
    struct sorter s = { .bytes_max = 64u << 20 };

    pool_start(threads);
    add(&s, sluice_v1_EventType_TRADE, TRADES);
    add(&s, sluice_v1_EventType_ORDERBOOK, BOOKS);
    add(&s, sluice_v1_EventType_BAR, 10); /* after a short group, none is made ahead */
    add(&s, OWN, 10);
    assert_int_equal(sorter_seal(&s), 0);
    own_name = "earlier";
    ret[0] = make(&s, 9, TRADES, "trade");
    assert_int_equal(make(&s, 9, TRADES, "trade").checksum, ret[0].checksum);
    sorter_pass(&s, &ret[0]);
    ret[1] = make(&s, 12, BOOKS, "orderbook");
    sorter_pass(&s, &ret[1]);
    ret[2] = make(&s, 12, 10, "bar");
    sorter_pass(&s, &ret[2]);
    assert_true(threads == 1 || s.groups != NULL);
    own_name = "renamed";
    ret[3] = make(&s, 12, 10, "renamed");
    sorter_pass(&s, &ret[3]);
    assert_false(sorter_is_sealed(&s));
    sorter_clear(&s);
    pool_stop();
}

static void groups_made_ahead_follow_a_retry_a_shape_and_a_name(void **state)
{
    struct sorter_file alone[4], shared[4];

    make_all(1, alone);
    make_all(3, shared);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(shared[i].checksum, alone[i].checksum);
}

static size_t resident_bytes(const struct sorter *s)
{
    static unsigned char is_resident[(64u << 20) / 4096];
    const size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    size_t bytes = 0;

    assert_int_equal(mincore(s->arena, s->bytes_max, is_resident), 0);
    for (size_t i = 0; i < s->bytes_max / page_bytes; i++)
        bytes += (is_resident[i] & 1) * page_bytes;
    return bytes;
}

static void an_empty_sorter_keeps_only_the_pages_of_its_last_rows(void **state)
{
    const unsigned rows[] = { 100, TRADES, 100 };
    struct sorter s = { .bytes_max = 64u << 20 };
    struct sorter_file file[3];

    for (unsigned i = 0; i < 3; i++) {
        add(&s, sluice_v1_EventType_TRADE, rows[i]);
        const size_t used = s.arena_bytes;

        assert_int_equal(sorter_seal(&s), 0);
        file[i] = make(&s, 9, rows[i], "trade");
        sorter_pass(&s, &file[i]);
        assert_in_range(resident_bytes(&s), used, used + 2 * ALLOC_LARGE_BYTES);
    }
    assert_int_equal(file[2].checksum, file[0].checksum);
    sorter_clear(&s);
    assert_null(s.arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(groups_made_ahead_follow_a_retry_a_shape_and_a_name),
        cmocka_unit_test(an_empty_sorter_keeps_only_the_pages_of_its_last_rows),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
