/*
 * test_formats.c - what the ready formats, and the keys of mappings, make of whole inputs.
 *
 * The samples are in data/formats.txt and data/mappings.txt. Each has these lines:
 *
 *   === FORMAT [file=NAME] [symbol=] [date=] [zone=] [length=] [levels=N] [unclaimed]
 *   | a line of the mapping, if FORMAT is not a ready one
 *   a line of the input
 *   > a result: an event without its source and without an id that is a digest, or a sentence
 *
 * No format may claim a sample but its own, which has to unless the sample is `unclaimed`.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "event/event_json.h"
#include "import/mapping/mapping_rows.h"
#include "import/mapping/mapping_set.h"

#define TEXT_BYTES 16384

struct sample {
    char head[512], words[512];
    const char *format;
    bool is_unclaimed;
    struct mapping_context context;
    char mapping[TEXT_BYTES], input[TEXT_BYTES], wanted[TEXT_BYTES];
    char got[TEXT_BYTES], ids[TEXT_BYTES];
};

static struct mapping_set *ready;
static struct mapper *mapper;
static char tried[TEXT_BYTES]; /* the formats that had a sample */

__attribute__((format(printf, 2, 3))) static void append(char *to, const char *format, ...)
{
    const size_t used = strlen(to);
    va_list args;

    va_start(args, format);
    assert_in_range(vsnprintf(to + used, TEXT_BYTES - used, format, args), 0,
                    TEXT_BYTES - used - 1);
    va_end(args);
}

static void remove_all(char *text, const char *part)
{
    for (char *at; (at = strstr(text, part)) != NULL;)
        memmove(at, at + strlen(part), strlen(at + strlen(part)) + 1);
}

static int result_take(void *arg, const struct mapped *r)
{
    static char text[EVENT_JSON_BYTES_MAX];
    static struct event_view view;
    struct sample *s = arg;
    char id[96] = "";

    if (r->kind != MAPPED_EVENT) {
        append(s->got, "%s %ju: %s\n", r->kind == MAPPED_SKIPPED ? "skipped" : "refused",
               (uintmax_t)r->line, r->why);
        return 0;
    }
    assert_int_equal(event_view_init(&view, r->event, r->bytes, NULL, 0, NULL), 0);
    text[event_json_put(text, sizeof text - 1, &view)] = '\0';
    remove_all(text, "\"");
    remove_all(text, "source:test,");
    if (strstr(text, ",id:") != NULL &&
        sscanf(strstr(text, ",id:"), "%1[,]%90[^,]", id, id + 1) == 2 && strcmp(id, ",id:") != 0) {
        if (strstr(s->ids, id) != NULL)
            fail_msg("%s: two events have the%s", s->head, id);
        append(s->ids, "%s", id);
    }
    if (strlen(id) == strlen(",id:") || strlen(id) >= strlen(",id:") + 24)
        remove_all(text, id);
    append(s->got, "%s\n", text);
    return 0;
}

static void input_map(struct sample *s, const struct mapping *m)
{
    FILE *in = fmemopen(s->input, strlen(s->input), "r");
    struct mapping_fault fault;
    struct mapping_rows rows;
    uint64_t line = 1;
    int rc;

    s->got[0] = s->ids[0] = '\0';
    if (mapper_begin(mapper, m, &s->context, &fault) < 0) {
        append(s->got, "%s\n", fault.sentence);
    } else if (mapping_is_for_csv(m)) {
        assert_int_equal(mapping_rows_open(&rows, mapper, m, &(struct input){ .file = in }), 0);
        while ((rc = mapping_rows_next(&rows)) > 0)
            continue;
        if (rc < 0)
            append(s->got, "%s\n", rows.error);
        mapping_rows_close(&rows);
    } else {
        for (const char *at = s->input; *at != '\0'; at = strchr(at, '\n') + 1)
            assert_int_equal(mapper_object(mapper, at, strcspn(at, "\n"), NULL, line++), 0);
    }
    assert_int_equal(mapper_end(mapper), 0);
    fclose(in);
}

static const char *claimer_of(struct sample *s, const struct mapping *m)
{
    FILE *in = fmemopen(s->input, strlen(s->input), "r");
    struct mapping_sample sample = { .file = s->context.file };
    const struct named_mapping *first = NULL, *second = NULL;
    struct mapping_rows rows;

    assert_int_equal(mapping_rows_open(&rows, mapper, m, &(struct input){ .file = in }), 0);
    if (mapping_is_for_csv(m) && csv_row_read(&rows.row) > 0) {
        sample.row = &rows.row;
        first = mapping_set_recognise(ready, mapper, &sample, &second);
    }
    for (const char *at = s->input; !mapping_is_for_csv(m) && first == NULL && *at != '\0';
         at = strchr(at, '\n') + 1) {
        sample.json = at;
        sample.json_bytes = strcspn(at, "\n");
        first = mapping_set_recognise(ready, mapper, &sample, &second);
    }
    if (second != NULL)
        fail_msg("%s: both %s and %s claim it", s->head, first->name, second->name);
    mapping_rows_close(&rows);
    fclose(in);
    return first != NULL ? first->name : "none";
}

/* Returns false after it has printed the difference. */
static bool sample_check(struct sample *s)
{
    static char ids[TEXT_BYTES], error[MAPPING_ERROR_BYTES];
    const struct named_mapping *named = mapping_set_find(ready, s->format);
    const char *wanted = named != NULL && !s->is_unclaimed ? s->format : "none";
    const struct mapping *m = named != NULL ? named->mapping : NULL;
    struct mapping *own = NULL;

    if (named == NULL && mapping_compile(&own, "m", s->mapping, strlen(s->mapping), error) == 0)
        m = own;
    if (m == NULL) {
        append(s->got, "%s\n", named != NULL ? named->error : error);
    } else {
        input_map(s, m);
        strcpy(ids, s->ids);
        input_map(s, m);
        assert_string_equal(s->ids, ids); /* so a file can be loaded twice */
        if (named != NULL && strcmp(claimer_of(s, m), wanted) != 0)
            append(s->got, "it is claimed by %s\n", claimer_of(s, m));
    }
    mapping_free(own);
    append(tried, " %s ", s->format);
    if (strcmp(s->got, s->wanted) != 0)
        printf("%s--- wanted:\n%s--- got:\n%s\n", s->head, s->wanted, s->got);
    return strcmp(s->got, s->wanted) == 0;
}

static void sample_begin(struct sample *s, const char *head)
{
    struct mapping_context *c = &s->context;

    memset(s, 0, sizeof *s);
    *c =
        (struct mapping_context){ "test", 1800000000000000000, .take = result_take, .take_arg = s };
    snprintf(s->head, sizeof s->head, "%.500s", head);
    s->format = strtok(strcpy(s->words, s->head + strlen("===")), " \n");
    for (char *word; (word = strtok(NULL, " \n")) != NULL;) {
        const char *value = word + strcspn(word, "=") + 1;

        c->file = strncmp(word, "file=", 5) == 0 ? value : c->file;
        c->symbol = strncmp(word, "symbol=", 7) == 0 ? value : c->symbol;
        c->date = strncmp(word, "date=", 5) == 0 ? value : c->date;
        c->bar_length = strncmp(word, "length=", 7) == 0 ? value : c->bar_length;
        c->zone = strncmp(word, "zone=", 5) == 0 ? value : c->zone;
        c->levels_max = strncmp(word, "levels=", 7) == 0 ? (uint32_t)atoi(value) : c->levels_max;
        s->is_unclaimed |= strcmp(word, "unclaimed") == 0;
    }
}

static void samples_check(const char *path)
{
    static struct sample s;
    FILE *in = fopen(path, "r");
    unsigned samples = 0, wrong = 0;
    char line[4096];

    assert_non_null(in);
    while (fgets(line, sizeof line, in) != NULL) {
        if (strncmp(line, "=== ", 4) == 0) {
            wrong += samples++ > 0 && !sample_check(&s);
            sample_begin(&s, line);
        } else if (strncmp(line, "| ", 2) == 0 || strncmp(line, "> ", 2) == 0) {
            append(line[0] == '|' ? s.mapping : s.wanted, "%s", line + 2);
        } else if (line[0] != '\n') {
            append(s.input, "%s", line);
        }
    }
    fclose(in);
    assert_true(samples > 0);
    assert_int_equal(wrong + !sample_check(&s), 0);
}

static void each_ready_format_reads_and_claims_its_samples(void **state)
{
    samples_check("tests/unit/data/formats.txt");
    for (const char *name = mapping_ready_list;
         name < mapping_ready_list + mapping_ready_list_bytes; name = mapping_list_next(name)) {
        char word[MAPPING_NAME_MAX + 3];

        if (strcmp(name, "open") == 0 || strcmp(name, "dynamodb") == 0)
            continue;
        snprintf(word, sizeof word, " %s ", name);
        if (strstr(tried, word) == NULL ||
            strncmp(mapping_documentation(mapping_set_find(ready, name)->mapping), "http", 4) != 0)
            fail_msg("%s needs a sample, and a link to the vendor's documentation", name);
    }
}

static void each_key_of_a_mapping_does_what_the_manual_says(void **state)
{
    samples_check("tests/unit/data/mappings.txt");
}

static int id_note(void *arg, const struct mapped *r)
{
    char(**next)[25] = arg;

    assert_int_equal(r->kind, MAPPED_EVENT);
    memcpy(*(*next)++, r->event + strlen("\x08\x01\x12\x01s\x1a\x18"), 24);
    return 0;
}

static int id_compare(const void *a, const void *b) { return strcmp(a, b); }

static void an_id_does_not_depend_on_zeros_at_the_end_of_numbers(void **state)
{
    static const char text[] = "{ids: content, fields: {type: k, timestamp: {from: t, unit: s}, "
                               "price: p, size: {from: q, default: 0}, bids: b, attributes.a: a}}";
    static const char *const members[] = {
        /* Each two are one event. */
        "\"trade\",\"p\":1.5,\"q\":200",
        "\"trade\",\"p\":1.50,\"q\":200.000",
        "\"trade\",\"p\":15,\"q\":200,\"a\":7",
        "\"trade\",\"p\":15.0,\"q\":2e2,\"a\":7.00",
        "\"trade\",\"p\":15",
        "\"trade\",\"p\":15,\"q\":0.00",
        "\"orderbook\",\"b\":[[2,1],[1.5,0]]",
        "\"orderbook\",\"b\":[[2.00,1.0],[1.500,0.0]]",
    };
    char error[MAPPING_ERROR_BYTES], object[128], ids[8][25] = { "" }, (*next)[25] = ids;
    const struct mapping_context context = { "s", .take = id_note, .take_arg = &next };
    struct mapping_fault fault;
    struct mapping *m;

    assert_int_equal(mapping_compile(&m, "m", text, strlen(text), error), 0);
    for (unsigned i = 0; i < 8; i++) {
        assert_int_equal(mapper_begin(mapper, m, &context, &fault), 0);
        snprintf(object, sizeof object, "{\"t\":1700000000,\"k\":%s}", members[i]);
        mapper_object(mapper, object, strlen(object), NULL, 1);
        for (unsigned before = 0; before < i; before++)
            assert_int_equal(strcmp(ids[before], ids[i]) == 0, before / 2 == i / 2);
    }
    mapping_free(m);
}

/* Long runs of one time, and times that go back, take another way than sorted rows. */
static void equal_rows_get_the_same_different_ids_in_any_order(void **state)
{
    static const char text[] = "{ids: content, fields: {type: {value: trade}, price: p, "
                               "timestamp: {from: t, unit: s}}}";
    enum { ROWS = 6000, TIMES = 100 };
    static char ids[2][ROWS][25];
    char error[MAPPING_ERROR_BYTES], object[64], (*next)[25];
    const struct mapping_context context = { "s", .take = id_note, .take_arg = &next };
    struct mapping_fault fault;
    struct mapping *m;

    assert_int_equal(mapping_compile(&m, "m", text, strlen(text), error), 0);
    for (unsigned order = 0; order < 2; order++) {
        next = ids[order];
        assert_int_equal(mapper_begin(mapper, m, &context, &fault), 0);
        for (unsigned i = 0; i < ROWS; i++) {
            const unsigned row = order == 0 ? i : i * 1237 % ROWS;

            snprintf(object, sizeof object, "{\"t\":%u,\"p\":%u}",
                     1700000000 + row / (ROWS / TIMES), 1 + row % 7);
            mapper_object(mapper, object, strlen(object), NULL, i);
        }
        /* Stored events have such ids, so this one must never change. */
        assert_string_equal(ids[order][0], "df3e13bbf319909193f3fadb");
        qsort(ids[order], ROWS, sizeof ids[0][0], id_compare);
    }
    for (unsigned i = 1; i < ROWS; i++)
        assert_string_not_equal(ids[0][i - 1], ids[0][i]);
    assert_memory_equal(ids[0], ids[1], sizeof ids[0]);
    mapping_free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_ready_format_reads_and_claims_its_samples),
        cmocka_unit_test(each_key_of_a_mapping_does_what_the_manual_says),
        cmocka_unit_test(an_id_does_not_depend_on_zeros_at_the_end_of_numbers),
        cmocka_unit_test(equal_rows_get_the_same_different_ids_in_any_order),
    };
    int failed;

    ready = mapping_set_make("", 0);
    if (ready == NULL || mapper_open(&mapper) < 0)
        return 1;
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    mapper_close(mapper);
    mapping_set_release(ready);
    return failed;
}
