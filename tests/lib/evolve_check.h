/*
 * evolve_check.h - merges a schema with a draft, and asserts what holds for every such change.
 */
#ifndef SLUICE_TESTS_EVOLVE_CHECK_H
#define SLUICE_TESTS_EVOLVE_CHECK_H

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "schema/evolve.h"

/* Iceberg has int32 as int and int64 as long, and can promote the one. */
static unsigned column_kind(const struct schema_field *f)
{
    return f->kind == SCHEMA_INT32 || f->kind == SCHEMA_UINT32 ? SCHEMA_INT64
           : f->kind == SCHEMA_SINT32                          ? SCHEMA_SINT64
                                                               : f->kind;
}

/* Every stored field stays with its wire type, name and enum values. An old id stays with its
 * column, or is not used any more. */
static void check_kept(const struct schema_field *was, const struct schema_field *now)
{
    const bool has_id = now->id == was->id;

    assert(was->wire == now->wire && (has_id || now->id >= was->schema->ids));
    assert(!has_id ||
           (column_kind(was) == column_kind(now) && schema_is_list(was) == schema_is_list(now)));
    assert((has_id && was->label == now->label) || now->schema->reading > was->schema->reading);
    assert(was->form == now->form);
    assert(schema_declare_alike(was, now) || now->schema->reading > was->schema->reading);
    for (uint32_t i = 0; i < was->words; i++)
        assert(strcmp(schema_word_name(now, was->word[i].number), was->word[i].name) == 0);
    for (unsigned i = 0; i < now->children; i++) {
        const struct schema_field *f = now->child[i], *old = schema_numbered(was, f->number);

        assert(old != NULL || f->id >= was->schema->ids);
        assert(has_id || f->id >= was->schema->ids);
        for (unsigned k = 0; old != NULL && f->oneof != 0 && k < i; k++) {
            const struct schema_field *other = schema_numbered(was, now->child[k]->number);

            if (other != NULL && now->child[k]->oneof == f->oneof)
                assert(old->oneof != 0 && old->oneof == other->oneof);
        }
    }
    for (unsigned i = 0; i < was->children; i++) {
        const struct schema_field *old = was->child[i], *f = schema_numbered(now, old->number);

        assert(f != NULL && schema_named(now, old->name, old->name_bytes) == f);
        check_kept(old, f);
    }
}

/* Returns the next revision as a node reads it from the log, or NULL if the draft is refused. */
static struct schema *evolve_checked(const struct schema *stored, const struct schema *draft)
{
    static char before[SCHEMA_BYTES_MAX + 1], json[SCHEMA_BYTES_MAX + 1], again[sizeof json];
    char error[SCHEMA_ERROR_BYTES] = "";
    struct schema *made, *next, *same;
    int e = schema_evolve(&made, 64, stored, draft, NULL, error);

    assert(e == 0 || (e == -EINVAL && error[0] != '\0'));
    if (e < 0)
        return NULL;
    e = schema_write(json, made);
    free(made);
    if (e == -EMSGSIZE)
        return NULL;
    assert(e == 0 && schema_read(&next, json, error) == 0);
    assert(schema_head(json).revision == next->revision && schema_head(json).type == 64);
    for (uint32_t i = 0; i < next->fields; i++) {
        assert(next->field[i].id % 2 == 0 && next->field[i].id < next->ids);
        assert(stored == NULL || !schema_is_deleted(stored) || next->field[i].id >= stored->ids);
        for (uint32_t k = 0; k < i; k++)
            assert(next->field[i].id != next->field[k].id);
    }
    if (stored != NULL && !schema_is_deleted(stored)) {
        assert(schema_write(before, stored) == 0);
        assert(next->revision == stored->revision + (strcmp(before, json) != 0));
        check_kept(stored->field, next->field);
    }
    /* The same draft once more changes nothing. */
    assert(schema_evolve(&same, 64, next, draft, NULL, error) == 0);
    assert(schema_write(again, same) == 0 && strcmp(again, json) == 0);
    free(same);
    return next;
}

#endif
