/*
 * test_schema_columns.c - the columns of a schema's fields: vectors give the same file as single
 * events, damaged bodies do no harm, a file's summary has the right bounds, and a batch gives room
 * back. tests/e2e/queries/test_export_schemas.py compares the values with Google's.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "proto/event.pb.h"
#include "schema/body.h"
#include "table/columns/event_batch.h"
#include "table/columns/schema_columns.h"
#include "table/export/export.h"
#include "table/parquet/parquet.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/query_model.h"

#define TYPE       64u
#define ROWS       300u
#define LOGGED     4000u
#define BODY_BYTES 2048u

/* For each kind K, the message has a plain field with the number K, an optional one with 20 + K,
 * and a list with 40 + K. Each message within it has an int32, and a map of times. */
enum { UNKNOWN = SCHEMA_MESSAGE, OPTIONAL = 20, REPEATED = 40 };

static const struct schema *schema;

static struct schema_field *add(struct schema *s, const struct schema_field *parent,
                                unsigned number, unsigned kind, unsigned label)
{
    char name[16];
    struct schema_field *f = schema_add(s, parent, name, (size_t)sprintf(name, "f%u", number));

    f->number = number;
    f->kind = (uint8_t)kind;
    f->label = (uint8_t)label;
    f->id = s->ids += 2;
    if (kind == SCHEMA_ENUM)
        assert_true(schema_add_word(s, f, "NONE", 4, 0) && schema_add_word(s, f, "ONE", 3, 1) &&
                    schema_add_word(s, f, "MANY", 4, 100));
    if (kind == SCHEMA_MESSAGE && parent == s->field) {
        add(s, f, 1, SCHEMA_INT32, SCHEMA_PLAIN);
        add(s, f, 2, SCHEMA_MESSAGE, SCHEMA_MAP);
    } else if (label == SCHEMA_MAP) {
        add(s, f, 1, SCHEMA_STRING, SCHEMA_PLAIN);
        add(s, f, 2, SCHEMA_TIMESTAMP, SCHEMA_PLAIN);
    }
    return f;
}

static int publish(void **state)
{
    static char list[SCHEMA_BYTES_MAX + 4] = "64";
    struct schema *s = schema_make(TYPE, "m", "firm.M");
    char error[SCHEMA_ERROR_BYTES];

    s->revision = s->reading = 1;
    for (unsigned kind = SCHEMA_DOUBLE; kind < SCHEMA_KINDS; kind++) {
        if (kind != SCHEMA_MESSAGE && kind != SCHEMA_TIMESTAMP)
            add(s, s->field, kind, kind, SCHEMA_PLAIN);
        add(s, s->field, OPTIONAL + kind, kind, SCHEMA_OPTIONAL);
        add(s, s->field, REPEATED + kind, kind, SCHEMA_REPEATED);
    }
    assert_true(schema_finish(s, error) == 0 && schema_write(list + 3, s) == 0);
    assert_int_equal(schemas_publish(list, 4 + strlen(list + 3)), 0);
    free(s);
    schema = schemas_of_type(TYPE);
    return 0;
}

/* --- bodies ----------------------------------------------------------------------------------- */

struct body {
    uint8_t data[BODY_BYTES];
    size_t bytes;
};

struct source {
    struct sample_random random;
    unsigned odd_one_in; /* so rare is a value that needs the slow way, or does not fit; 0: never */
};

static uint8_t *put_bytes(uint8_t *to, unsigned number, const void *data, size_t bytes)
{
    return mempcpy(wire_put_varint(wire_put_varint(to, number << 3 | WIRE_LENGTH), bytes), data,
                   bytes);
}

static uint8_t *put_message(uint8_t *to, const struct schema_field *message, struct source *r);

static uint8_t *put_value(uint8_t *to, const struct schema_field *f, struct source *r)
{
    static const char *const texts[] = { "",         "a",   "XNAS", "more than sixteen bytes",
                                         "\xc3\xa9", "\xc3" };
    const bool is_odd = r->odd_one_in > 0 && sample_below(&r->random, r->odd_one_in) == 0;
    const uint64_t any = sample_random(&r->random), small = any % 3 == 2 ? 100 : any % 3;
    const char *text = texts[is_odd ? 4 + any % 2 : any % 4];
    uint8_t inner[BODY_BYTES], *end = inner;

    if (f->kind == SCHEMA_TIMESTAMP)
        end = wire_put_number(wire_put_number(end, 1, any >> (is_odd ? 26 : 33)), 2, small * 1000);
    else if (f->kind == SCHEMA_MESSAGE)
        end = put_message(end, f, r);
    else if (f->wire == WIRE_LENGTH)
        end = mempcpy(end, text, strlen(text));
    if (f->wire == WIRE_LENGTH)
        return put_bytes(to, f->number, inner, (size_t)(end - inner));
    to = wire_put_varint(to, f->number << 3 | f->wire);
    if (f->wire != WIRE_VARINT)
        return mempcpy(to, &any, f->wire == WIRE_FIXED32 ? 4 : 8);
    return wire_put_varint(to, is_odd ? any >> any % 64 : f->kind == SCHEMA_BOOL ? any % 2 : small);
}

static uint8_t *put_message(uint8_t *to, const struct schema_field *message, struct source *r)
{
    for (unsigned i = 0; i < message->children; i++) {
        const struct schema_field *f = message->child[i];

        for (uint64_t n = sample_below(&r->random, f->label == SCHEMA_REPEATED ? 3 : 2); n > 0; n--)
            to = put_value(to, f, r);
    }
    return to;
}

static void make_body(struct body *ret, struct source *r)
{
    ret->bytes = (size_t)(put_message(ret->data, schema->field, r) - ret->data);
}

/* The event is valid until the next call. */
static const struct event_out *event_of(const void *body, size_t bytes)
{
    static uint8_t custom[BODY_BYTES_LIMIT + 8], whole[BODY_BYTES_LIMIT + 16];
    static struct event_out event = { .event = whole };
    const uint8_t *end = put_bytes(custom, sluice_v1_Custom_body_tag, body, bytes);

    end = put_bytes(wire_put_number(whole, sluice_v1_Event_type_tag, TYPE),
                    sluice_v1_Event_custom_tag, custom, (size_t)(end - custom));
    event.event_bytes = (uint32_t)(end - whole);
    return &event;
}

/* --- exports ---------------------------------------------------------------------------------- */

struct writer {
    sluice_v1_QueryRequest request;
    struct buffer out;
    struct export *export;
};

static void open_writer(struct writer *w, unsigned round, const char *columns)
{
    const struct export_options o = { .format = round % 2 ? EXPORT_ARROW : EXPORT_PARQUET,
                                      .columns = columns };
    char error[EXPORT_ERROR_BYTES];

    *w = (struct writer){ 0 };
    assert_int_equal(export_open(&w->export, &o, &w->request, &w->out, error), 0);
    assert_int_equal(export_begin(w->export), 0);
}

static void close_writer(struct writer *w)
{
    export_close(w->export);
    buffer_fini(&w->out);
}

static void give_cells(const struct event_vectors *self, const struct schema_field *f,
                       uint32_t from, uint32_t n, struct body_cell *ret, bool *is_misfit)
{
    const struct body *body = self->restore_arg;
    const struct schema_field *top = schema_top(f);

    for (uint32_t i = 0; i < n; i++) {
        const struct body_cell whole = { body[from + i].bytes, body[from + i].data };
        struct body_node node = { f, body_child(top, whole), .is_entry = false };
        struct body_check check = { 0 };

        if (f != top)
            node = body_field(&check, f, top, node.cell);
        ret[i] = node.cell;
        if (node.field != NULL && !body_is_null(f, node.cell) && node.cell.data == NULL)
            ret[i].data = whole.data;
        is_misfit[i] |= check.fault != BODY_FITS;
    }
}

static void vectors_give_the_same_file_as_single_events(void **state)
{
    static struct body body[ROWS];
    static struct writer one, many;
    const struct event_vectors vectors = { ROWS, TYPE, .own_name = "m", .restore_arg = body,
                                           .body = give_cells };
    struct source r = { { 97 }, 0 };
    char columns[EXPORT_COLUMNS_BYTES] = "type,m.f31.f1";

    for (unsigned i = 0; i < schema->field->children; i++)
        if (schema_is_scalar(schema->field->child[i]))
            sprintf(columns + strlen(columns), ",m.%s", schema->field->child[i]->name);
    for (unsigned round = 0; round < 30; round++) {
        r.odd_one_in = (const unsigned[]){ 0, 300, 5 }[round % 3];
        open_writer(&one, round, columns);
        open_writer(&many, round, columns);
        assert_int_equal(
            export_vector_fields(many.export) & EVENT_DETAIL_BIT(sluice_v1_Custom_body_tag), 0);
        for (unsigned row = 0; row < 2 * ROWS; row++) {
            struct body *b = &body[row % ROWS];

            make_body(b, &r);
            assert_int_equal(export_event(one.export, event_of(b->data, b->bytes), NULL), 0);
            if (row % ROWS == ROWS - 1)
                assert_int_equal(export_vectors(many.export, &vectors), 0);
        }
        assert_true(export_end(one.export, true) == 0 && export_end(many.export, true) == 0);
        assert_int_equal(one.out.bytes, many.out.bytes);
        assert_memory_equal(one.out.at, many.out.at, one.out.bytes);
        assert_int_equal(export_has_misfits(one.export), r.odd_one_in > 0);
        assert_int_equal(export_has_misfits(many.export), r.odd_one_in > 0);
        close_writer(&one);
        close_writer(&many);
    }
}

/* --- scans ------------------------------------------------------------------------------------ */

/* Most rows have only a few values, so that their columns get dictionaries or stay in parts. */
static void write_log(struct rig *r, unsigned odd_one_in)
{
    static uint8_t event[BODY_BYTES + 64];
    struct source source = { { odd_one_in }, odd_one_in };
    struct event_log l;
    struct body b;

    event_log_open(&l, r->h->dir, 16u << 20);
    for (unsigned n = 0; n < LOGGED; n++) {
        uint8_t *to = b.data;

        for (unsigned i = 0; n >= ROWS && i < schema->field->children; i++) {
            const struct schema_field *f = schema->field->child[i];

            if (f->number % 3 == n / 1024 % 3 && (i + n) % 4 != 0)
                to = put_value(to, f, &source);
        }
        if (odd_one_in > 0 && n % 97 == 0)
            to = wire_put_number(to, UNKNOWN, 1);
        b.bytes = (size_t)(to - b.data);
        if (n < ROWS)
            make_body(&b, &source);
        const struct event_out *made = event_of(b.data, b.bytes);

        to = mempcpy(event, made->event, made->event_bytes);
        to = put_bytes(put_bytes(to, sluice_v1_Event_source_tag, "s", 1), sluice_v1_Event_id_tag,
                       &n, 2);
        to = wire_put_fixed64(to, sluice_v1_Event_timestamp_ns_tag, START + n);
        if (n % 5 != 0) /* these rows go as vectors, too */
            to = put_bytes(to, sluice_v1_Event_attributes_tag, "\x0a\x01k\x12\x01v", 6);
        if (n % 3 != 0) /* a field of the producer */
            to = mempcpy(to, "\xa0\x06\x07", 3);
        (void)archive_rig_add(&l, event, (size_t)(to - event));
    }
    event_log_close(&l);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
}

static uint64_t ordinary_rows;

static int on_event(void *x, const struct event_out *event) { return export_event(x, event, NULL); }

static int on_vectors(void *x, const struct event_vectors *v, struct query_place last)
{
    for (uint32_t i = 0; i < v->rows; i++)
        ordinary_rows += v->rest != NULL && (v->rest[i] & EVENT_BODY) == 0;
    return export_vectors(x, v);
}

static void expect_scans_give_the_file_of_events(struct rig *r, unsigned odd_one_in)
{
    static const char *const columns[] = { NULL, "m,schema_error", "m.f31,m.f31.f2,m.f41,m.f51,raw",
                                           "m.f30,body_base64" };
    const struct query q = {
        .type = { TYPE }, .types = 1, .to_ns = UINT64_MAX, .last = UINT64_MAX
    };
    static struct writer w[2];
    struct query_result result;

    write_log(r, odd_one_in);
    for (unsigned round = 0; round < 2 * sizeof columns / sizeof *columns; round++) {
        int e[2];

        ordinary_rows = 0;
        for (unsigned way = 0; way < 2; way++) {
            open_writer(&w[way], round, columns[round / 2]);
            struct export *x = w[way].export;
            struct query_reader to = { .each = on_event,
                                       .arg = x,
                                       .fields = way ? export_vector_fields(x) : UINT32_MAX,
                                       .vectors = way ? on_vectors : NULL };

            e[way] = query_read(r->parts, &q, &to, &result) ?: export_end(x, true);
        }
        assert_true(e[0] == 0 || (e[0] == -ERANGE && round == 2)); /* nanoseconds, and no `raw` */
        assert_int_equal(e[1], e[0]);
        assert_true(e[0] < 0 || ordinary_rows > LOGGED / 2);
        assert_int_equal(export_has_misfits(w[1].export), export_has_misfits(w[0].export));
        assert_int_equal(w[1].out.bytes, w[0].out.bytes);
        assert_memory_equal(w[1].out.at, w[0].out.at, w[0].out.bytes);
        close_writer(&w[0]);
        close_writer(&w[1]);
    }
}

static void scans_give_whole_messages_as_vectors(void **state)
{
    expect_scans_give_the_file_of_events(*state, 0);
}

static void bodies_that_are_not_ordinary_keep_their_rows_among_vectors(void **state)
{
    expect_scans_give_the_file_of_events(*state, 200);
}

static void a_column_that_is_no_scalar_asks_for_the_body(void **state)
{
    static const char *const names[] = { "m",    "m.f31",       "m.f41",        "m.f31.f2",
                                         "body", "body_base64", "schema_error", "raw" };
    static struct writer w;

    for (unsigned i = 0; i < sizeof names / sizeof *names; i++) {
        open_writer(&w, i, names[i]);
        assert_int_not_equal(
            export_vector_fields(w.export) & EVENT_DETAIL_BIT(sluice_v1_Custom_body_tag), 0);
        close_writer(&w);
    }
}

static void each_damaged_body_is_a_row_and_is_reported_if_it_does_not_fit(void **state)
{
    static struct writer w;
    struct source r = { { 98 }, 200 };
    unsigned with_misfits = 0;
    struct body b;

    for (unsigned round = 0; round < 1000; round++) {
        bool has_misfits = false;

        open_writer(&w, round, NULL);
        for (unsigned row = 0; row < (round < 2 ? 10000 : 2); row++) {
            make_body(&b, &r);
            b.data[sample_below(&r.random, b.bytes)] ^= (uint8_t)(1u << (round / 2 + row) % 8);
            has_misfits |= !body_check(&(struct body_check){ 0 }, schema->field,
                                       (struct body_cell){ b.bytes, b.data });
            assert_int_equal(export_event(w.export, event_of(b.data, b.bytes), NULL), 0);
        }
        assert_int_equal(export_end(w.export, true), 0);
        /* Arrow also reports the times that it cannot hold. */
        assert_in_range(export_has_misfits(w.export), has_misfits, has_misfits || round % 2);
        with_misfits += has_misfits;
        close_writer(&w);
    }
    assert_in_range(with_misfits, 100, 900);
}

/* --- batches ---------------------------------------------------------------------------------- */

static int drop(void *arg, const void *data, size_t bytes) { return 0; }

static const struct parquet_column_summary *summary_of(const struct parquet *p, unsigned number)
{
    const struct parquet_column_summary *c = parquet_summary(p)->column;

    while (c->column->field != schema_numbered(schema->field, number))
        c++;
    return c;
}

static void assert_bound(struct parquet_bound b, const char *data, size_t bytes)
{
    assert_int_equal(b.bytes, bytes);
    assert_memory_equal(b.data, data, bytes);
}

static void the_summary_orders_unsigned_numbers_and_has_no_bounds_with_nan(void **state)
{
    struct column *c = schema_column_make(schema->field, COLUMN_FOR_TABLE);
    const struct column_schema columns = { { c }, .columns = 1 };
    const double real[] = { 1, NAN, 2 };
    struct event_batch *b;
    struct parquet *p;

    assert_int_equal(event_batch_open(&b, &columns, true), 0);
    assert_int_equal(parquet_open(&p, &columns, (struct column_sink){ drop, NULL }), 0);
    for (unsigned group = 0; group < 3; group++) {
        uint8_t body[64],
            *end = wire_put_number(body, SCHEMA_UINT64, group == 1 ? UINT64_MAX : 128);
        uint64_t bits;

        memcpy(&bits, &real[group], sizeof bits);
        end = wire_put_number(wire_put_fixed64(end, SCHEMA_DOUBLE, bits), UNKNOWN, 1);
        assert_int_equal(event_batch_add(b, event_of(body, (size_t)(end - body)), NULL, NULL), 0);
        assert_int_equal(parquet_write(p, event_batch_rows(b)), 0);
    }
    assert_int_equal(summary_of(p, SCHEMA_UINT64)->column->type, COLUMN_WHOLE);
    assert_bound(summary_of(p, SCHEMA_UINT64)->lower, "\0\x80", 2);
    assert_bound(summary_of(p, SCHEMA_UINT64)->upper, "\0\xff\xff\xff\xff\xff\xff\xff\xff", 9);
    assert_true(summary_of(p, SCHEMA_DOUBLE)->has_nan && !summary_of(p, SCHEMA_DOUBLE)->has_bounds);
    assert_bound(summary_of(p, SCHEMA_FLOAT)->lower, "\0\0\0\x80", 4);
    assert_bound(summary_of(p, SCHEMA_FLOAT)->upper, "\0\0\0\0", 4);
    assert_int_equal(summary_of(p, OPTIONAL + SCHEMA_BOOL)->nulls, 3);
    assert_true(summary_of(p, REPEATED + SCHEMA_BOOL)->is_child &&
                !summary_of(p, SCHEMA_BOOL)->is_child);
    assert_true(event_batch_unknowns(b) == 3 && event_batch_misfits(b) == 0);
    parquet_close(p);
    event_batch_close(b);
    free(c);
}

static void a_field_keeps_its_room_only_while_it_uses_it(void **state)
{
    static const uint8_t zeros[10000];
    struct column *c = schema_column_make(schema_numbered(schema->field, REPEATED + SCHEMA_ENUM),
                                          COLUMN_FOR_ARROW);
    const struct column_schema columns = { { c }, .columns = 1, .nanoseconds = true };
    uint8_t body[sizeof zeros + 8];
    struct event_batch *b;

    assert_int_equal(event_batch_open(&b, &columns, false), 0);
    for (unsigned batch = 0; batch < 3; batch++) {
        const bool is_large = batch < 2;
        const uint8_t *end = put_bytes(body, c->field->number, zeros, is_large ? sizeof zeros : 1);
        const struct column_vector *element = event_batch_rows(b)->vector->child;

        assert_int_equal(event_batch_add(b, event_of(body, (size_t)(end - body)), NULL, NULL), 0);
        assert_int_equal(event_batch_has_grown(b), is_large);
        column_batch_clear(event_batch_rows(b));
        assert_int_equal(element->room > 0 && element->text_room > 0, is_large);
    }
    event_batch_close(b);
    free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(vectors_give_the_same_file_as_single_events),
        cmocka_unit_test_setup_teardown(scans_give_whole_messages_as_vectors, model_begin,
                                        model_end),
        cmocka_unit_test_setup_teardown(bodies_that_are_not_ordinary_keep_their_rows_among_vectors,
                                        model_begin, model_end),
        cmocka_unit_test(a_column_that_is_no_scalar_asks_for_the_body),
        cmocka_unit_test(each_damaged_body_is_a_row_and_is_reported_if_it_does_not_fit),
        cmocka_unit_test(the_summary_orders_unsigned_numbers_and_has_no_bounds_with_nan),
        cmocka_unit_test(a_field_keeps_its_room_only_while_it_uses_it),
    };

    return cmocka_run_group_tests(tests, publish, NULL);
}
