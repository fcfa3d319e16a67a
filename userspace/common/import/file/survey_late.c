/*
 * survey_late.c - extends a survey beyond the file's beginning, while the file is read.
 *
 * Surveying a record costs several times as much as reading it. So a later record is surveyed only
 * if one of its values has a shape that is new in its column, or as one of a regular sample. A
 * column with very many shapes, such as one of ids or free text, is only sampled.
 */
#include <string.h>
#include <xxhash.h>

#include "base/json/json_tree.h"
#include "import/file/survey.h"

#define SAMPLE_STEP 1024u
#define SHAPES_MAX  (SURVEY_SHAPE_SLOTS * 3 / 4) /* so that a search soon ends at a free slot */

static uint32_t char_shape(char c) { return c >= '1' && c <= '9' ? '1' : (uint8_t)c; }

/* A word is its own shape, and a time has that of its date and hour. A number's shape tells 0 from
 * 8, and 250 from 25M, 1.234 and 1.2E+11. A price that may count 32nds adds its whole number. */
static inline uint32_t shape_of(const struct survey_column *c, const char *text, size_t bytes)
{
    if (c->is_on_given_day && c->hours == 0) {
        const int clock_s = survey_number_clock_s(text, bytes, c->reading);

        if (clock_s >= 0)
            return (uint32_t)clock_s / 3600 + 1;
    }
    if (c->looks == NUMBER_NONE) {
        const char *colon = c->hours != 0 ? memchr(text, ':', bytes) : NULL;

        return (uint32_t)XXH3_64bits(text, colon != NULL ? (size_t)(colon - text) : bytes);
    }
    const uint32_t whole = (c->kinds & SURVEY_NO_32NDS) == 0 && c->hundredths > 1
                               ? survey_bond_price(text, bytes) / 100
                               : 0;

    return whole << 24 | char_shape(text[0]) << 16 |
           char_shape(text[bytes < 4 ? 0 : bytes - 4]) << 8 | char_shape(text[bytes - 1]);
}

/* Returns true if the shape is new. */
static inline bool shape_add(struct survey_column *c, const char *text, size_t bytes)
{
    if (c->ignores_shapes || bytes == 0)
        return false;
    const uint32_t shape = shape_of(c, text, bytes) ?: 1;
    uint32_t slot = shape * 0x9e3779b1u / (UINT32_MAX / SURVEY_SHAPE_SLOTS + 1);

    for (; c->shape[slot] != 0; slot = (slot + 1) % SURVEY_SHAPE_SLOTS) {
        if (c->shape[slot] == shape)
            return false;
    }
    c->shape[slot] = shape;
    c->shapes++;
    c->ignores_shapes = c->shapes == SHAPES_MAX;
    return true;
}

/* The beginning of a pipe may be a single record, and survey_column.step needs consecutive ones. */
static bool is_sampled(uint64_t record)
{
    return record < SURVEY_STEPS_MAX || record % SAMPLE_STEP == 0;
}

bool survey_late_row(struct survey *s, uint64_t record, const struct csv_row *row)
{
    const unsigned cells = row->cells < s->columns ? row->cells : s->columns;
    bool is_new = false;

    if (record < s->records)
        return false;
    for (unsigned i = 0; i < cells; i++)
        is_new |= shape_add(&s->column[i], row->text + row->cell[i].at, row->cell[i].bytes);
    if (is_new || is_sampled(record))
        survey_row_add(s, row);
    return is_new;
}

/* Returns the column of a record's value, or -1. Most records have their members in one order. */
static inline int column_of(const struct survey *s, const struct json_node *n, unsigned place)
{
    if (place < s->columns && (s->is_by_place || strcmp(s->column[place].name, n->name) == 0))
        return (int)place;
    for (unsigned i = 0; !s->is_by_place && i < s->columns; i++) {
        if (s->column[i].name[0] == n->name[0] && strcmp(s->column[i].name, n->name) == 0)
            return (int)i;
    }
    return -1;
}

static bool is_number_or_text(const struct json_node *n)
{
    return n->value.kind == VALUE_NUMBER || n->value.kind == VALUE_TEXT;
}

bool survey_is_stray(const struct survey *s, const struct json_node *n, unsigned place)
{
    const bool is_empty =
        n->value.kind == VALUE_NULL || (n->value.kind == VALUE_TEXT && n->value.bytes == 0);

    return !is_empty && column_of(s, n, place) < 0;
}

/* The first records may have strays, too: keys that are too long or too many for the survey. */
bool survey_late_json(struct survey *s, uint64_t record, const struct json_tree *tree)
{
    const bool is_late = record >= s->records;
    bool is_new = false;
    unsigned place = 0;

    s->has_stray = false;
    if (tree->node[1].value.kind != (s->is_by_place ? VALUE_LIST : VALUE_OBJECT))
        return false;
    JSON_EACH (n, tree, &tree->node[1]) {
        const int i = column_of(s, n, place++);

        if (i < 0) {
            s->has_stray = true;
        } else if (is_late && is_number_or_text(n)) {
            is_new |= shape_add(&s->column[i], n->value.text, n->value.bytes);
        } else if (n->value.kind == VALUE_TRUE) {
            is_new |= !s->column[i].has_true;
            s->column[i].has_true = true;
        }
    }
    if (!is_late || (!is_new && !is_sampled(record)))
        return is_new;
    place = 0;
    JSON_EACH (n, tree, &tree->node[1]) {
        const int i = column_of(s, n, place++);

        if (i >= 0 && is_number_or_text(n))
            survey_value_add(&s->column[i], s->records, n->value.text, n->value.bytes);
    }
    s->records++;
    return is_new;
}
