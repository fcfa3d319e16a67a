/*
 * csv_parts.c - reads values that stand in two columns: a time and its milliseconds or its AM and
 * PM, two halves of a volume, and a side beside Maker or Taker. A plan finds such columns.
 *
 * Errors:  -EINVAL and form.error.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "import/csv/read_csv.h"
#include "import/event_form_private.h"

struct cell {
    const char *at;
    size_t bytes;
};

/* Returns the cell without blanks around it. Columns count from 1. */
static struct cell cell_get(const struct read_csv *r, unsigned column)
{
    const char *text = column <= r->row.cells ? r->row.text + r->row.cell[column - 1].at : "";
    struct cell c = { text + strspn(text, " \t"), 0 };

    for (c.bytes = strlen(c.at); c.bytes > 0 && (uint8_t)c.at[c.bytes - 1] <= ' ';)
        c.bytes--;
    return c;
}

static bool whole_read(struct cell c, uint64_t *ret)
{
    return text_uint64(c.at, number_whole_bytes(c.at, c.bytes), ret) == 0 && *ret <= INT64_MAX;
}

static int time_take(struct read_csv *r, const struct csv_column *c, struct cell own)
{
    const unsigned *column = r->options.part_column;
    const struct cell none = { "", 0 };
    const struct cell half =
        column[TABLE_PART_HALF_DAY] ? cell_get(r, column[TABLE_PART_HALF_DAY]) : none;
    const struct cell fraction =
        column[TABLE_PART_FRACTION] ? cell_get(r, column[TABLE_PART_FRACTION]) : none;
    uint64_t *ns = &r->form->event.timestamp_ns, count;
    char text[128];

    if (column[TABLE_PART_HALF_DAY] > 0 &&
        !form_is_one_of((const char *const[]){ "AM", "PM", NULL }, half.at, half.bytes))
        return form_fail(r->form, "\"%.*s\" beside it is neither AM nor PM",
                         SHOWN(half.at, half.bytes));
    snprintf(text, sizeof text, "%.*s%s%.*s", (int)own.bytes, own.at, half.bytes > 0 ? " " : "",
             (int)half.bytes, half.at);
    if (csv_value_take(&r->values, r->form, c, text, strlen(text), false) < 0)
        return -EINVAL;
    if (fraction.bytes == 0 || *ns == 0)
        return 1;
    if (!whole_read(fraction, &count) || count >= NS_PER_S / r->options.fraction_unit_ns ||
        *ns % NS_PER_S != 0)
        return form_fail(r->form, "\"%.*s\" beside it is no fraction of this time's second",
                         SHOWN(fraction.at, fraction.bytes));
    *ns += count * r->options.fraction_unit_ns;
    return 1;
}

static int volume_take(struct read_csv *r, const struct csv_column *c, struct cell own)
{
    uint64_t a, b;
    char text[32];

    if (!whole_read(own, &a) ||
        !whole_read(cell_get(r, r->options.part_column[TABLE_PART_VOLUME]), &b))
        return form_fail(r->form, "the two parts of the volume are not both whole numbers");
    snprintf(text, sizeof text, "%" PRIu64, a + b);
    return csv_value_take(&r->values, r->form, c, text, strlen(text), false) ?: 1;
}

static int side_take(struct read_csv *r, const struct csv_column *c, struct cell own)
{
    static const char *const maker[] = { TABLE_MAKER_WORDS, NULL };
    static const char *const taker[] = { TABLE_TAKER_WORDS, NULL };
    const struct cell role = cell_get(r, r->options.part_column[TABLE_PART_LIQUIDITY]);
    struct csv_column side = *c;
    char text[64];

    if (role.bytes == 0) /* nobody knows who the aggressor was */
        return 1;
    if (form_is_one_of(maker, role.at, role.bytes))
        side.words = CSV_MAKER_SIDE;
    else if (!form_is_one_of(taker, role.at, role.bytes))
        return form_fail(r->form, "\"%.*s\" beside it is neither maker nor taker",
                         SHOWN(role.at, role.bytes));
    snprintf(text, sizeof text, "%.*s", (int)own.bytes, own.at);
    return csv_value_take(&r->values, r->form, &side, text, strlen(text), false) ?: 1;
}

int csv_parts_take(struct read_csv *r, const struct csv_column *c)
{
    const unsigned *column = r->options.part_column;
    const struct cell own = cell_get(r, c->cell + 1);

    if (c == r->time && (column[TABLE_PART_FRACTION] > 0 || column[TABLE_PART_HALF_DAY] > 0))
        return time_take(r, c, own);
    if (c == r->volume && column[TABLE_PART_VOLUME] > 0)
        return volume_take(r, c, own);
    return c->words == CSV_SIDE && column[TABLE_PART_LIQUIDITY] > 0 ? side_take(r, c, own) : 0;
}
