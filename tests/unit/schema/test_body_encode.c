/*
 * test_body_encode.c - JSON values and cells as bodies: their bytes, their refusals, and that what
 * is written as JSON is read as the same bytes again.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/text.h"
#include "schema/body_encode.h"

#define COUNT(array) (sizeof array / sizeof *array)

static struct schema *schema;
static struct body_draft draft;

static struct schema_field *add(const struct schema_field *parent, const char *name,
                                uint32_t number, enum schema_kind kind, enum schema_label label)
{
    struct schema_field *f = schema_add(schema, parent, name, strlen(name));

    f->number = number;
    f->kind = (uint8_t)kind;
    f->label = (uint8_t)label;
    f->id = 2 * schema->fields;
    if (kind == SCHEMA_ENUM)
        assert_true(schema_add_word(schema, f, "NONE", 4, 0) &&
                    schema_add_word(schema, f, "BUY", 3, 1));
    return f;
}

/* Each scalar kind has a field with its name and number, and a list 20 numbers higher. */
static int setup(void **state)
{
    char error[SCHEMA_ERROR_BYTES], name[32];

    schema = schema_make(64, "t", "M");
    for (enum schema_kind k = SCHEMA_DOUBLE; k < SCHEMA_KINDS; k++) {
        const char *own = k == SCHEMA_TIMESTAMP ? "time"
                          : k == SCHEMA_ENUM    ? "side"
                                                : schema_kind_name(k);

        if (k == SCHEMA_MESSAGE)
            continue;
        add(schema->field, own, k, k, k == SCHEMA_TIMESTAMP ? SCHEMA_OPTIONAL : SCHEMA_PLAIN);
        snprintf(name, sizeof name, "%s_list", own);
        add(schema->field, name, 20 + k, k, SCHEMA_REPEATED);
    }
    add(schema->field, "a", 40, SCHEMA_INT32, SCHEMA_OPTIONAL)->oneof = 1;
    add(schema->field, "b", 41, SCHEMA_STRING, SCHEMA_OPTIONAL)->oneof = 1;
    add(add(schema->field, "legs", 42, SCHEMA_MESSAGE, SCHEMA_REPEATED), "string", 1, SCHEMA_STRING,
        SCHEMA_PLAIN);
    const struct schema_field *map =
        add(schema->field, "map", 536870911, SCHEMA_MESSAGE, SCHEMA_MAP);

    add(map, "key", 1, SCHEMA_INT32, SCHEMA_PLAIN);
    add(add(map, "value", 2, SCHEMA_MESSAGE, SCHEMA_PLAIN), "double", 1, SCHEMA_DOUBLE,
        SCHEMA_OPTIONAL);
    map = add(schema->field, "tags", 43, SCHEMA_MESSAGE, SCHEMA_MAP);
    add(map, "key", 1, SCHEMA_STRING, SCHEMA_PLAIN);
    add(map, "value", 2, SCHEMA_BOOL, SCHEMA_PLAIN);
    schema->revision = schema->reading = 1;
    schema->ids = 2 * schema->fields + 2;
    if (schema_finish(schema, error) < 0)
        fail_msg("%s", error);
    return 0;
}

static int teardown(void **state)
{
    free(schema);
    return 0;
}

static int encode_cell(const char *path, const char *text)
{
    const struct schema_field *f =
        *path ? body_field_at(schema->field, path, draft.error) : schema->field;
    const struct body_given cell = { .value = { VALUE_TEXT, (uint32_t)strlen(text), text } };

    body_draft_init(&draft, schema);
    return f == NULL ? -1 : body_draft_add(&draft, f, cell) ?: body_draft_encode(&draft);
}

static int encode(const char *json) { return encode_cell("", json); }

/* The body in hexadecimal digits, or the error. */
static const char *result_of(int e)
{
    static char hex[2 * BODY_BYTES_LIMIT + 1];

    hex[text_hex_put(hex, draft.body, e == 0 ? draft.bytes : 0)] = '\0';
    return e == 0 ? hex : draft.error;
}

static void values_have_the_bytes_of_protobuf_or_are_refused(void **state)
{
    static const char *const cases[][2] = {
        { "{\"int32\":0,\"string\":\"\",\"bool\":false,\"bytes\":null,\"int32List\":[]}", "" },
        { "{\"bool\":true,\"int32\":-1}", "28ffffffffffffffffff014001" },
        { "{\"uint64\":\"18446744073709551615\"}", "20ffffffffffffffffff01" },
        { "{\"sint64\":-9223372036854775808}", "9001ffffffffffffffffff01" },
        { "{\"sfixed32\":-2,\"uint32\":1e2}", "68647dfeffffff" },
        { "{\"double\":-0.0,\"float\":\"NaN\"}", "090000000000000080150000c07f" },
        { "{\"side\":\"buy\",\"side_list\":[0,\"BUY\",7]}", "7001920203000107" },
        { "{\"time\":\"1970-01-01T01:00:00+01:00\",\"a\":0}", "5200c00200" },
        { "{\"time\":\"1969-12-31T23:59:59.5Z\"}", "521108ffffffffffffffffff011080cab5ee01" },
        { "{\"map\":{\"0\":{}},\"legs\":[{\"string\":7},{}]}",
          "d202030a0137d20200faffffff0f0408001200" },
        { "{\"int32\":2147483648}", "t.int32 is outside the range of int32" },
        { "{\"uint64\":-1}", "t.uint64 is outside the range of uint64" },
        { "{\"uint64\":18446744073709551616}", "t.uint64 is outside the range of uint64" },
        { "{\"float\":1e39}", "t.float is outside the range of float" },
        { "{\"int64\":0.5}", "t.int64 is not a whole number" },
        { "{\"int64\":9007199254740992.0}",
          "t.int64 may have lost digits: write all of them, without a point" },
        { "{\"double\":\"0x10\"}", "t.double is not a number" },
        { "{\"side\":\"SELL\"}", "t.side is none of its names" },
        { "{\"bytes\":\"*\"}", "t.bytes is not base64" },
        { "{\"int32_list\":[null]}", "t.int32_list is not a value of int32" },
        { "{\"int32_list\":[],\"int32List\":[]}", "t.int32_list is given twice" },
        { "{\"a\":1,\"b\":\"\"}", "t.b is there beside another member of its oneof" },
        { "{\"map\":{\"1\":{},\"01\":{}}}", "t.map has a key twice" },
        { "{\"legs\":[{\"strng\":1}]}",
          "t.legs has no field \"strng\"; the nearest one is string" },
        { "{\"time\":\"0001-01-01T00:00:00+01:00\"}", "t.time is outside the range of Timestamp" },
    };

    for (size_t i = 0; i < COUNT(cases); i++)
        assert_string_equal(result_of(encode(cases[i][0])), cases[i][1]);
}

static void cells_are_read_as_spreadsheets_write_them(void **state)
{
    assert_string_equal(result_of(encode_cell("Bool", "TRUE")), "4001");
    assert_string_equal(result_of(encode_cell("int32 list", "[1, 2]")), "ca01020102");
    assert_non_null(strstr(result_of(encode_cell("int32", "1.000")), "thousands"));
    assert_non_null(strstr(result_of(encode_cell("int64", "1.23457E+11")), "lost digits"));
    assert_non_null(strstr(result_of(encode_cell("legs.string", "a")), "as a whole"));
}

static void a_body_may_have_its_limit_and_no_more(void **state)
{
    static char text[BODY_BYTES_LIMIT];

    memset(text, 'a', BODY_BYTES_LIMIT - 3);
    assert_int_equal(encode_cell("string", text), 0);
    assert_int_equal(draft.bytes, BODY_BYTES_LIMIT);
    strcat(text, "a");
    assert_non_null(strstr(result_of(encode_cell("string", text)), "longer than 16384"));
}

/* --- random texts ----------------------------------------------------------------------------- */

static unsigned seed = 1;

static unsigned below(size_t n) { return (unsigned)rand_r(&seed) % (unsigned)n; }

static void put_any(struct buffer *to, const struct schema_field *f, bool is_entry)
{
    static const char *const values[] = { "0",
                                          "1",
                                          "-1",
                                          "\"2147483647\"",
                                          "-2147483648",
                                          "4294967295",
                                          "9223372036854775807",
                                          "0.1",
                                          "1e-45",
                                          "-0.0",
                                          "3.4028235e38",
                                          "1.7976931348623157e308",
                                          "5e-324",
                                          "\"-Infinity\"",
                                          "NaN",
                                          "true",
                                          "null",
                                          "\"\"",
                                          "\"BUY\"",
                                          "\"\\u0000\\u00e9\"",
                                          "\"/+8=\"",
                                          "\"9999-12-31T23:59:59.999999999Z\"",
                                          "\"0001-01-01T00:00:00Z\"",
                                          "[]",
                                          "{}",
                                          "1e",
                                          "\"QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFB\"" };
    const bool is_list = schema_is_list(f) && !is_entry, is_map = f->label == SCHEMA_MAP;
    const unsigned n = is_list && below(100) == 0 ? below(3000) : below(3), same = seed;

    if ((!is_list && f->kind != SCHEMA_MESSAGE) || below(50) == 0) {
        buffer_put_text(to, values[below(COUNT(values))]);
        return;
    }
    buffer_put_text(to, is_list && !is_map ? "[" : "{");
    for (unsigned i = 0; i < n; i++) {
        const struct schema_field *inner = is_map    ? f->child[1]
                                           : is_list ? f
                                                     : f->child[below(f->children)];

        buffer_put_text(to, i > 0 ? "," : "");
        if (is_map)
            buffer_print(to, "\"%d\":", (int)i - 1);
        else if (!is_list)
            buffer_print(to, "\"%s\":", inner->name);
        seed = n > 2 ? same : seed; /* a long list would otherwise always have a wrong entry */
        put_any(to, inner, inner == f);
    }
    buffer_put_text(to, is_list && !is_map ? "]" : "}");
}

/* body_check() has a quick pass for what serializers write. The general one has to agree with it,
 * also when a byte is changed, or the beginning is repeated. */
static void compare_checks(const uint8_t *body, size_t bytes)
{
    const size_t repeated = below(4) == 0 ? below(bytes) : 0;
    uint8_t *changed = malloc(bytes + repeated);
    const struct body_cell of = { bytes + repeated, changed };
    struct body_check quick = { 0 }, general = { 0 };
    struct body_cell cell[SCHEMA_FIELDS_MAX];

    memcpy(mempcpy(changed, body, bytes), body, repeated);
    if (below(8) > 0)
        changed[below(bytes)] ^= (uint8_t)(below(2) ? 1u << below(8) : below(256));
    bool fits = body_split(&general, schema->field, of, cell);

    for (unsigned i = 0; fits && i < schema->field->children; i++)
        fits = body_check_field(&general, schema->field->child[i], cell[i]);
    assert_int_equal(body_check(&quick, schema->field, of), fits);
    assert_true(quick.values == general.values && quick.has_unknown == general.has_unknown);
    free(changed);
}

static void a_body_as_json_gives_the_same_body(void **state)
{
    static uint8_t first[BODY_BYTES_LIMIT];
    struct buffer text = { 0 };
    unsigned good = 0, too_long = 0;

    for (unsigned i = 0; i < 50000; i++) {
        seed = i * 2654435761u;
        text.bytes = 0;
        put_any(&text, schema->field, false);
        if (below(10) == 0)
            text.at[below(text.bytes)] = (char)(1 + below(255));
        buffer_put(&text, "", 1);
        if (encode(text.at) < 0) {
            assert_true(draft.error[0] == 't' && draft.field != NULL);
            too_long += strstr(draft.error, "longer than") != NULL;
            continue;
        }
        const struct body_node body = { schema->field,
                                        { draft.bytes, memcpy(first, draft.body, draft.bytes) },
                                        false };

        assert_true(body_check(&(struct body_check){ 0 }, body.field, body.cell));
        text.bytes = 0;
        body_append_json(&text, body, false);
        buffer_put(&text, "", 1);
        if (encode(text.at) < 0 || draft.bytes != body.cell.number ||
            memcmp(first, draft.body, draft.bytes) != 0)
            fail_msg("round %u: %.2000s: %s", i, text.at, draft.error);
        for (unsigned n = 0; n < 30 && draft.bytes > 0; n++)
            compare_checks(draft.body, draft.bytes);
        good += draft.bytes > 0;
    }
    assert_true(good > 3000 && too_long > 0);
    buffer_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_have_the_bytes_of_protobuf_or_are_refused),
        cmocka_unit_test(cells_are_read_as_spreadsheets_write_them),
        cmocka_unit_test(a_body_may_have_its_limit_and_no_more),
        cmocka_unit_test(a_body_as_json_gives_the_same_body),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
