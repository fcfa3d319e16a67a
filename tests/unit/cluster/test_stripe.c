/*
 * test_stripe.c - a stripe gives back every byte of any record (K1 of docs/design/columns.md),
 * shows the events as columns, and notices damage.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>

#include "cluster/columns/numbers.h"
#include "proto/event.pb.h"
#include "tests/lib/sample.h"
#include "tests/lib/stripe_rig.h"

#define BLOCK_EVENTS 200u

static struct sample_random luck;
static struct stripe_writer *writer; /* one for all, since it must forget each stripe */

static uint64_t below(uint64_t limit) { return sample_below(&luck, limit); }
static uint64_t any_number(void) { return sample_random(&luck) >> below(64); }

/* Every row, a run, or about one row in up to 200. */
static struct stripe_selection any_selection(uint32_t n, uint16_t row[STRIPE_CHUNK_ROWS])
{
    const uint64_t shape = below(3), one_in = 1 + below(200), first = below(n);
    const uint64_t end = first + 1 + below(n - first);
    struct stripe_selection s = { .row = row };

    for (uint16_t i = 0; i < n; i++)
        if (shape == 0 || i == first || (shape == 1 ? i > first && i < end : below(one_in) == 0))
            row[s.n++] = i;
    return s;
}

/* With each instruction set that this processor has. */
static void expect_numbers(struct wire packed, const uint64_t *value, uint32_t n)
{
    uint16_t row[STRIPE_CHUNK_ROWS];
    const struct stripe_selection s = any_selection(n, row);

    for (unsigned k = 0; k == 0 || numbers_all_loops[k - 1] != &numbers_baseline; k++) {
        struct stripe_cursor c = { .left = packed };
        struct numbers head = numbers_begin(&c);
        uint64_t again[STRIPE_CHUNK_ROWS];
        uint32_t wrong = 0;

        if (!(head.loops = numbers_all_loops[k])->works())
            continue;
        for (uint32_t i = 0; i < n; i++)
            again[i] = head.lowest;
        if (head.unit != 0)
            numbers_unpack(&c, &head, n, s, again);
        assert_false(c.is_bad);
        assert_int_equal(wire_left(&c.left), 0);
        for (uint32_t i = 0; i < s.n; i++)
            wrong += again[row[i]] != value[row[i]];
        assert_int_equal(wrong, 0);
    }
}

static void test_numbers_of_any_shape_come_back(void **state)
{
    for (unsigned round = 0; round < 20000; round++) {
        const uint32_t n = 1 + (uint32_t)below(below(2) ? STRIPE_CHUNK_ROWS : 9);
        const uint64_t base = any_number(), unit = below(2) ? 1 : any_number(), shape = below(4);
        const unsigned shift = (unsigned)below(64);
        uint64_t value[STRIPE_CHUNK_ROWS], x = 0;
        uint8_t bytes[NUMBERS_BYTES_MAX + NUMBERS_SLACK_BYTES];

        for (uint32_t i = 0; i < n; i++) {
            const uint64_t step = below(50) == 0 ? any_number() : sample_random(&luck) >> shift;

            x = shape == 0 || (shape == 1 && below(30) == 0) ? step
                : shape == 2 && below(2)                     ? x - step
                                                             : x + step;
            value[i] = base + unit * x;
        }
        expect_numbers((struct wire){ bytes, numbers_pack(bytes, value, n) }, value, n);
    }
}

static void test_whole_milliseconds_that_rise_in_runs_take_few_bits(void **state)
{
    uint64_t value[STRIPE_CHUNK_ROWS];
    uint8_t bytes[NUMBERS_BYTES_MAX];

    for (uint32_t i = 0; i < STRIPE_CHUNK_ROWS; i++)
        value[i] = SAMPLE_TIME_NS + (i % 32 * 100 + below(20)) * 1000000;
    assert_in_range(numbers_pack(bytes, value, STRIPE_CHUNK_ROWS) - bytes, 1,
                    STRIPE_CHUNK_ROWS * 7 / 8 + 32);
}

/* --- any event -------------------------------------------------------------------------------- */

struct style {
    unsigned odd_one_in, fields_max, symbols;
};

static void put_varint(struct buffer *b, uint64_t n, const struct style *s)
{
    buffer_put_varint(b, n);
    if (n < 1u << 20 && below(20 * s->odd_one_in) == 0) { /* padded */
        b->data[b->bytes - 1] |= 0x80;
        buffer_put(b, "", 1);
    }
}

static void put_any_fields(struct buffer *b, const struct style *s, bool is_detail)
{
    static const unsigned types[] = { WIRE_VARINT, WIRE_LENGTH, WIRE_FIXED64, WIRE_FIXED32 };
    uint64_t field = is_detail ? 0 : 9;

    for (uint64_t n = below(s->fields_max + 1); n > 0; n--) {
        field = below(s->odd_one_in) == 0 ? 1 + below(300) : field + (below(10) != 0 || field == 0);
        const unsigned type = types[(below(s->odd_one_in) == 0 ? below(4) : field) % 4];
        const uint64_t bytes = type == WIRE_LENGTH    ? below(below(50) == 0 ? 40 : 3)
                               : type == WIRE_FIXED64 ? 8
                                                      : 4;

        put_varint(b, field << 3 | type, s);
        if (type == WIRE_VARINT || type == WIRE_LENGTH)
            put_varint(b, type == WIRE_VARINT ? any_number() : bytes, s);
        for (uint64_t i = 0; type != WIRE_VARINT && i < bytes; i++) {
            const uint8_t byte = (uint8_t)below(field % 8 == 1 ? 2 : 256);

            buffer_put(b, &byte, 1);
        }
    }
}

static void put_any_event(struct buffer *b, const struct style *s)
{
    struct buffer detail = { 0 }, symbol = { 0 };
    const uint64_t time_ns = SAMPLE_TIME_NS + any_number();
    const size_t first = b->bytes;

    if (below(3) == 0) { /* Custom.body, which may be a message */
        put_any_fields(&symbol, s, true);
        buffer_put_field(&detail, sluice_v1_Custom_body_tag, symbol.at ?: "", symbol.bytes);
        symbol.bytes = 0;
    }
    if (detail.bytes == 0 || below(s->odd_one_in) == 0)
        put_any_fields(&detail, s, true);
    buffer_print(&symbol, "%0*u", below(s->odd_one_in) == 0 ? (int)below(100) : 0,
                 (unsigned)below(s->symbols));
    for (unsigned i = 0; i < 5 || b->bytes == first; i++) {
        const uint64_t part = below(s->odd_one_in) == 0 ? below(6) : i;

        if (part == 0)
            buffer_put(b, (uint8_t[]){ 0x08, (uint8_t)(1 + below(below(9) ? 2 : 127)) }, 2);
        if (part == 1)
            buffer_put(b, "\x21", 1), buffer_put(b, &time_ns, sizeof time_ns);
        if (part == 2)
            buffer_put_field(b, sluice_v1_Event_symbol_tag, symbol.data, symbol.bytes);
        if (part == 3)
            buffer_put_field(b, 6 + (uint32_t)below(4), detail.at ?: "", detail.bytes);
        if (part == 4)
            put_any_fields(b, s, false);
    }
    if (below(30 * s->odd_one_in) == 0)
        b->data[first + below(b->bytes - first)] = (uint8_t)below(256);
    buffer_fini(&detail);
    buffer_fini(&symbol);
}

static void add_any_block(struct chain *c, const struct style *s)
{
    const uint32_t events = 1 + (uint32_t)below(BLOCK_EVENTS);
    size_t end[BLOCK_EVENTS + 1] = { 0 };
    struct wire event[BLOCK_EVENTS];
    struct buffer b = { 0 };

    for (uint32_t i = 0; i < events; end[++i] = b.bytes)
        put_any_event(&b, s);
    for (uint32_t i = 0; i < events; i++)
        event[i] = wire_init(b.data + end[i], end[i + 1] - end[i]);
    stripe_rig_add_block(c, event, events, any_number());
    buffer_fini(&b);
}

/* Returns the number of events that were kept whole. */
static unsigned expect_round_trip(const struct chain *c)
{
    struct buffer b;
    const struct stripe_extent x = stripe_rig_write(writer, c, &b);
    const struct byte_source from = byte_source_memory(b.data, b.bytes, "test");
    struct stripe_reader *r;
    struct stripe *s;
    unsigned whole = 0;

    assert_int_equal(stripe_open(&s, &from, x), 0);
    assert_int_equal(stripe_rig_compare(s, &from, c), 0);
    assert_int_equal(stripe_reader_open(&r) ?: stripe_reader_begin(r, s), 0);
    for (uint32_t k = 0; k < s->chunks; k++) {
        assert_int_equal(stripe_load(r, &from, k, 0), 0);
        for (uint32_t row = 0; row < s->chunk[k].rows; row++)
            whole += stripe_value(&stripe_vectors(r, k)[STRIPE_LAYOUT], row) == STRIPE_KEPT_WHOLE;
    }
    for (uint32_t i = 1; i < s->symbols; i++)
        assert_int_equal(stripe_find_symbol(s, s->symbol[i].text, s->symbol[i].bytes), i);
    stripe_reader_close(r);
    stripe_close(s);
    buffer_fini(&b);
    return whole;
}

static void test_any_record_comes_back_byte_for_byte(void **state)
{
    unsigned whole = 0;

    for (unsigned seed = 1; seed <= 120; seed++) {
        struct chain c = { .term = 1 << 20, .time_ns = SAMPLE_TIME_NS };

        luck.state = seed;
        const struct style s = { 2u << below(12), (unsigned)below(14), 1u << below(15) };

        for (uint64_t n = 1 + below(seed % 30 == 0 ? 300 : 30); n > 0; n--) {
            c.term += below(20) == 0;
            c.time_ns += any_number() >> 20;
            if (below(10) == 0)
                chain_add(&c, below(2) ? LOG_EVENTS : LOG_SETTING, "no block", (uint32_t)below(9));
            else
                add_any_block(&c, &s);
        }
        whole += expect_round_trip(&c);
        chain_fini(&c);
    }
    assert_true(whole > 1000);
}

static void add_samples(struct chain *c, unsigned events, size_t bytes)
{
    static uint8_t event[SAMPLE_BYTES_MAX];

    for (unsigned i = 0; i < events; i++) {
        const struct sample s = { .type = bytes > 0 || i % 4 == 3 ? SAMPLE_CUSTOM : 1 + i % 4,
                                  .n = i,
                                  .attributes = i % 5 == 0,
                                  .bytes_exact = bytes };

        chain_add_event(c, event, sample_event(event, sizeof event, &s), c->time_ns++);
        if (i % 300 == 299 || i + 1 == events || bytes > 0)
            chain_flush(c);
    }
}

static void test_no_ordinary_event_is_kept_whole(void **state)
{
    struct chain c = { .term = 1 << 20, .time_ns = SAMPLE_TIME_NS };

    add_samples(&c, 9000, 0);
    add_samples(&c, 3, 8000);
    assert_int_equal(expect_round_trip(&c), 0);
    chain_fini(&c);
}

/* A message whose shape follows from `shape`, and whose values differ. */
static void put_nested(struct buffer *b, uint64_t shape, unsigned depth, const struct style *s)
{
    for (uint32_t field = 1 + shape % 7; field < 70 && shape % 16 != 0; field += 1 + shape % 5) {
        const unsigned type = (shape = shape / 3 + field) % 4;
        struct buffer inner = { 0 };

        if (below(4) == 0)
            continue;
        if (type == 0 && depth > 0)
            put_nested(&inner, shape / 64 % 4096, depth - 1, s);
        else if (type == 1)
            buffer_print(&inner, "%0*u", (int)below(3) * 100, (unsigned)below(1u << field % 12));
        if (type < 2) {
            buffer_put_field(b, field, inner.at ?: "", inner.bytes);
        } else {
            put_varint(b, field << 3 | (type == 2 ? WIRE_VARINT : WIRE_FIXED32), s);
            type == 2 ? put_varint(b, any_number(), s) : buffer_put(b, &luck.state, 4);
        }
        buffer_fini(&inner);
        if (b->bytes > 1000)
            return;
    }
}

static void add_nested(struct chain *c, uint64_t shape, const struct style *s, struct buffer *all)
{
    struct buffer b[4] = { 0 };

    put_nested(&b[0], shape, 4, s);
    buffer_put(all, b[0].at ?: "", b[0].bytes);
    buffer_put_field(&b[1], 1, b[0].at ?: "", b[0].bytes);
    buffer_put_field(&b[2], sluice_v1_Custom_body_tag, b[1].data, b[1].bytes);
    buffer_put(&b[3], "\x08\x40", 2);
    buffer_put_field(&b[3], sluice_v1_Event_custom_tag, b[2].data, b[2].bytes);
    stripe_rig_add_block(c, &(struct wire){ b[3].data, b[3].data + b[3].bytes }, 1, 1);
    for (unsigned i = 0; i < 4; i++)
        buffer_fini(&b[i]);
}

/* Returns whether the only column of the bodies was in parts. `all` has its texts. */
static bool expect_joined(const struct chain *c, const struct buffer *all)
{
    struct buffer b;
    const struct stripe_extent x = stripe_rig_write(writer, c, &b);
    const struct byte_source from = byte_source_memory(b.data, b.bytes, "test");
    struct stripe_reader *r;
    struct stripe *s;
    size_t at = 0;

    assert_int_equal(stripe_open(&s, &from, x) ?: stripe_reader_open(&r), 0);
    assert_int_equal(stripe_reader_begin(r, s) ?: stripe_load(r, &from, 0, UINT32_MAX), 0);
    const unsigned column = stripe_find_column(s, STRIPE_IN_BODY, 1, WIRE_LENGTH);
    const struct stripe_vector *v = &stripe_vectors(r, 0)[column];
    const bool is_in_parts = v->parts > 0;

    if (is_in_parts)
        assert_int_equal(stripe_join(r, 0, column), 0);
    for (uint32_t row = 0; row < s->events; row++) {
        const struct wire text = stripe_text(v, row);

        assert_true(wire_left(&text) <= all->bytes - at);
        assert_true(text.at == text.end || memcmp(text.at, all->data + at, wire_left(&text)) == 0);
        at += wire_left(&text);
    }
    assert_int_equal(at, all->bytes);
    stripe_reader_close(r);
    stripe_close(s);
    buffer_fini(&b);
    return is_in_parts;
}

static void test_nested_messages_come_back_from_their_parts(void **state)
{
    unsigned in_parts = 0;

    for (unsigned seed = 1; seed <= 60; seed++) {
        struct chain c = { .term = 1 << 20, .time_ns = SAMPLE_TIME_NS };
        const struct style s = { .odd_one_in = seed % 2 ? 100 : 1u << 24 };
        struct buffer all = { 0 };

        luck.state = seed;
        for (uint64_t n = 0, shape = below(1u << 30); n < 200; n++)
            add_nested(&c, shape, &s, &all);
        assert_int_equal(expect_round_trip(&c), 0);
        in_parts += expect_joined(&c, &all);
        buffer_fini(&all);
        chain_fini(&c);
    }
    assert_in_range(in_parts, 15, 55);
}

static void test_the_largest_stripe_comes_back(void **state)
{
    struct chain c = { .term = 1 << 20, .time_ns = SAMPLE_TIME_NS };
    static uint8_t bytes[BLOCK_EVENTS_MAX][6];
    static struct wire event[BLOCK_EVENTS_MAX];

    for (uint32_t n = 0, i = 0; n < STRIPE_EVENTS_MAX; i %= BLOCK_EVENTS_MAX) {
        memcpy(bytes[i], (uint8_t[]){ 0x08, n % BLOCK_TYPES, 0x2a, 2, n >> 8, n & 255 }, 6);
        event[i] = wire_init(bytes[i], 6);
        i++;
        if (++n == STRIPE_EVENTS_MAX || i == BLOCK_EVENTS_MAX)
            stripe_rig_add_block(&c, event, i, n + 1);
    }
    while (c.n < STRIPE_RECORDS_MAX)
        chain_add(&c, LOG_SETTING, "x", 1);
    assert_int_equal(expect_round_trip(&c), 0);
    chain_fini(&c);
}

static void test_every_damaged_byte_is_noticed(void **state)
{
    struct chain c = { .term = 1 << 20, .time_ns = SAMPLE_TIME_NS };
    struct buffer b;

    add_samples(&c, 300, 0);
    chain_add(&c, LOG_SEAL, "seal", 4);
    const struct stripe_extent x = stripe_rig_write(writer, &c, &b);
    const struct byte_source from = byte_source_memory(b.data, b.bytes, "test");

    for (size_t at = 0; at < b.bytes; b.data[at++] ^= 0x10) {
        struct stripe *s = NULL;

        b.data[at] ^= 0x10;
        assert_int_equal(stripe_open(&s, &from, x) ?: stripe_rig_compare(s, &from, &c), -EILSEQ);
        stripe_close(s);
    }
    buffer_fini(&b);
    chain_fini(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_numbers_of_any_shape_come_back),
        cmocka_unit_test(test_whole_milliseconds_that_rise_in_runs_take_few_bits),
        cmocka_unit_test(test_any_record_comes_back_byte_for_byte),
        cmocka_unit_test(test_no_ordinary_event_is_kept_whole),
        cmocka_unit_test(test_nested_messages_come_back_from_their_parts),
        cmocka_unit_test(test_the_largest_stripe_comes_back),
        cmocka_unit_test(test_every_damaged_byte_is_noticed),
    };
    const int failed = stripe_writer_open(&writer) ?: cmocka_run_group_tests(tests, NULL, NULL);

    stripe_writer_close(writer);
    return failed;
}
