/*
 * schema_columns.c - makes the tree of columns from a tree of fields.
 */
#include "table/columns/schema_columns.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define NS_NAME_BYTES (SCHEMA_NAME_MAX + sizeof "_ns")

static_assert(COLUMN_DEPTH_MAX >= 1 + 2 * SCHEMA_DEPTH_MAX, "each field may be a list");

/* The unused parts of the allocation. */
struct making {
    struct column *column;
    char *name;
    enum column_use use;
};

static size_t fields_in(const struct schema_field *f)
{
    size_t n = 1;

    for (unsigned i = 0; i < f->children; i++)
        n += fields_in(f->child[i]);
    return n;
}

enum column_type schema_column_type(const struct schema_field *f, enum column_use use)
{
    static const enum column_type types[SCHEMA_KINDS] = {
        [SCHEMA_DOUBLE] = COLUMN_DOUBLE,   [SCHEMA_FLOAT] = COLUMN_FLOAT,
        [SCHEMA_INT32] = COLUMN_INT,       [SCHEMA_SINT32] = COLUMN_INT,
        [SCHEMA_SFIXED32] = COLUMN_INT,    [SCHEMA_INT64] = COLUMN_LONG,
        [SCHEMA_SINT64] = COLUMN_LONG,     [SCHEMA_SFIXED64] = COLUMN_LONG,
        [SCHEMA_UINT32] = COLUMN_LONG,     [SCHEMA_FIXED32] = COLUMN_LONG,
        [SCHEMA_UINT64] = COLUMN_UNSIGNED, [SCHEMA_FIXED64] = COLUMN_UNSIGNED,
        [SCHEMA_BOOL] = COLUMN_BOOL,       [SCHEMA_STRING] = COLUMN_TEXT,
        [SCHEMA_ENUM] = COLUMN_TEXT,       [SCHEMA_BYTES] = COLUMN_BINARY,
        [SCHEMA_TIMESTAMP] = COLUMN_TIME,  [SCHEMA_MESSAGE] = COLUMN_STRUCT,
    };

    return types[f->kind] == COLUMN_UNSIGNED && use == COLUMN_FOR_TABLE ? COLUMN_WHOLE
                                                                        : types[f->kind];
}

static bool has_ns_column(const struct schema_field *f, enum column_use use)
{
    return f->kind == SCHEMA_TIMESTAMP && f->label == SCHEMA_OPTIONAL && use != COLUMN_FOR_ARROW;
}

static struct column describe_ns(struct making *m, const struct schema_field *f)
{
    char *name = m->name;

    m->name += NS_NAME_BYTES;
    strcpy(stpcpy(name, f->name), "_ns");
    return (struct column){ name, COLUMN_LONG, schema_column_id(f) + 1, .field = f };
}

static struct column *add_children(struct making *m, struct column *c, unsigned n)
{
    c->children = n;
    c->child = m->column;
    m->column += n;
    return m->column - n;
}

static void describe(struct making *m, struct column *c, const struct schema_field *f)
{
    unsigned children = f->children;
    struct column *child;

    *c = (struct column){ .name = f->name, .id = schema_column_id(f), .field = f };
    if (f->label == SCHEMA_REPEATED) {
        c->type = COLUMN_LIST;
        c = add_children(m, c, 1);
        *c = (struct column){ .name = "element", .id = schema_column_id(f) + 1, .field = f };
    }
    c->type = f->label == SCHEMA_MAP ? COLUMN_MAP : schema_column_type(f, m->use);
    for (unsigned i = 0; i < f->children; i++)
        children += has_ns_column(f->child[i], m->use);
    child = add_children(m, c, children);
    for (unsigned i = 0; i < f->children; i++) {
        describe(m, child, f->child[i]);
        child->required = c->type == COLUMN_MAP && i == 0;
        child++;
        if (has_ns_column(f->child[i], m->use))
            *child++ = describe_ns(m, f->child[i]);
    }
}

struct column *schema_column_make(const struct schema_field *f, enum column_use use)
{
    const size_t fields = fields_in(f); /* each makes one column, or two */
    struct column *c = calloc(fields, 2 * sizeof *c + NS_NAME_BYTES);

    assert(!schema_is_deleted(f->schema));
    if (c != NULL)
        describe(&(struct making){ c + 1, (char *)(c + 2 * fields), use }, c, f);
    return c;
}
