/*
 * test_evolve.c - seeded random changes of schemas, damaged descriptor sets, and which entries take
 * effect. tests/e2e/schemas/test_schema_set.py has the single changes, as .proto files.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "tests/lib/evolve_check.h"
#include "schema/descriptor.h"
#include "store/rules/formats.h"

static unsigned seed;

static unsigned below(unsigned n) { return (unsigned)rand_r(&seed) % n; }

/* A field mostly has what its number suggests, so that many drafts are compatible. */
static unsigned mostly(unsigned usual, unsigned n) { return below(12) > 0 ? usual % n : below(n); }

static void add_values(struct schema *s, struct schema_field *f)
{
    for (unsigned number = 0; number < 4; number++) {
        const char name = (char)('A' + mostly(number, 6));
        bool is_new = number == 0 || below(3) > 0;

        for (uint32_t i = 0; i < f->words; i++)
            is_new &= f->word[i].name[0] != name;
        if (is_new)
            assert_true(schema_add_word(s, f, &name, 1, (int32_t)mostly(number, 4)));
    }
}

static void add_fields(struct schema *s, struct schema_field *message, unsigned depth)
{
    static const uint8_t kinds[] = { SCHEMA_UINT32, SCHEMA_MESSAGE, SCHEMA_INT32, SCHEMA_ENUM,
                                     SCHEMA_UINT32, SCHEMA_INT64,   SCHEMA_UINT64 };
    const bool is_map = message->label == SCHEMA_MAP;

    for (unsigned number = 1; number <= (is_map ? 2 : 5); number++) {
        const char name = (char)('a' + mostly(number, 12));

        if (!is_map && number > 1 && below(4) == 0)
            continue;
        struct schema_field *f = schema_add(s, message, &name, 1);

        f->number = number;
        f->kind = kinds[mostly(is_map ? 0 : number - 1, sizeof kinds)];
        f->kind = f->kind == SCHEMA_MESSAGE && depth == 2 ? SCHEMA_BOOL : f->kind;
        f->label = (uint8_t)mostly(f->kind == SCHEMA_MESSAGE ? 1 + 2 * depth : number >= 3, 4);
        f->label = is_map ? SCHEMA_PLAIN : f->label;
        f->oneof = f->label == SCHEMA_OPTIONAL ? (uint8_t)mostly(number >= 3, 3) : 0;
        if (f->kind == SCHEMA_ENUM)
            add_values(s, f);
        if (f->kind == SCHEMA_MESSAGE)
            add_fields(s, f, depth + 1);
    }
}

static struct schema *random_draft(void)
{
    char error[SCHEMA_ERROR_BYTES];

    for (;;) {
        struct schema *s = schema_make(0, "t", below(20) > 0 ? "M" : "N");

        add_fields(s, s->field, 0);
        if (schema_finish(s, error) == 0)
            return s;
        free(s);
    }
}

static void no_history_of_changes_misreads_a_field_or_reuses_an_id(void **state)
{
    unsigned accepted = 0, refused = 0;

    for (unsigned history = 0; history < 300; history++) {
        struct schema *stored = NULL;

        seed = history;
        for (unsigned step = 0; step < 30; step++) {
            struct schema *draft = random_draft();
            struct schema *next = stored != NULL && below(30) == 0 ? schema_deleted(stored)
                                                                   : evolve_checked(stored, draft);

            accepted += next != NULL && stored != NULL;
            refused += next == NULL;
            if (next != NULL) {
                free(stored);
                stored = next;
            }
            free(draft);
        }
        free(stored);
    }
    assert_true(accepted > 1000 && refused > 1000);
}

static void a_damaged_descriptor_set_is_refused_or_merged(void **state)
{
    static uint8_t good[4096], damaged[sizeof good];
    FILE *file = fopen("tests/fuzz/corpus/schema/all_kinds", "re");
    const size_t bytes = fread(good, 1, sizeof good, file);
    char error[SCHEMA_ERROR_BYTES];
    struct schema *draft, *stored;
    unsigned read = 0;

    fclose(file);
    assert_int_equal(descriptor_read(&draft, good, bytes, "t", "M", error), 0);
    stored = evolve_checked(NULL, draft);
    free(draft);
    seed = 1;
    for (unsigned i = 0; i < 10000; i++) {
        memcpy(damaged, good, bytes);
        for (unsigned n = 1 + below(2); n > 0; n--)
            damaged[below((unsigned)bytes)] = (uint8_t)below(below(2) ? 20 : 256);
        error[0] = '\0';
        if (descriptor_read(&draft, damaged, below(20) ? bytes : below((unsigned)bytes), "t", "M",
                            error) < 0) {
            assert_true(error[0] != '\0');
            continue;
        }
        free(evolve_checked(stored, draft));
        free(draft);
        read++;
    }
    assert_in_range(read, 500, 9000);
    free(stored);
}

static bool apply(struct cluster_rules *t, unsigned type, unsigned revision)
{
    static sluice_v1_RuleChange c = { .kind = sluice_v1_RuleChange_Kind_SCHEMA_SET };
    struct schema *s = schema_make(type, "t", "M");

    s->revision = revision;
    assert_int_equal(schema_write(c.definition, s), 0);
    free(s);
    return formats_apply(t, &c);
}

static void only_the_next_revision_takes_effect(void **state)
{
    static struct cluster_rules t;

    assert_false(apply(&t, 64, 0) || apply(&t, 64, 2) || apply(&t, 63, 1) || apply(&t, 128, 1));
    assert_true(apply(&t, 64, 1) && apply(&t, 100, 1) && apply(&t, 64, 2));
    assert_false(apply(&t, 64, 2) || apply(&t, 64, 1) || apply(&t, 100, 3));
    assert_int_equal(schema_head(formats_schema(&t, 64)).revision, 2);
    assert_int_equal(schema_head(formats_schema(&t, 100)).revision, 1);
    assert_null(formats_schema(&t, 65));
    assert_int_equal(t.formats_bytes, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_history_of_changes_misreads_a_field_or_reuses_an_id),
        cmocka_unit_test(a_damaged_descriptor_set_is_refused_or_merged),
        cmocka_unit_test(only_the_next_revision_takes_effect),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
