/*
 * mapper_doubts.c - finds values of a record that a mapping passes over, although they seem to
 * belong in a field. A mapping names its columns, so it leaves fewer doubts than a plan does
 * (file/doubts.c).
 */
#include "import/csv/csv_notice.h"
#include "import/mapping/mapper_private.h"

static bool is_of_attribute(const struct mapping *m, const struct mapping_path *p)
{
    for (const struct mapping_field *f = m->field; f < &m->field[m->fields]; f++) {
        if (f->member == ATTRIBUTES && f->from.at != NULL && p >= f->from.at && p < f->from.end)
            return true;
    }
    return false;
}

/* Does the mapping say what the value is? An attribute does not, because a dry run makes one of
 * every column that it does not understand. */
static bool is_named(const struct mapper *x, const struct json_node *n)
{
    const struct mapping *m = x->mapping;

    for (const struct mapping_path *p = m->path; p < &m->path[m->paths]; p++) {
        if ((x->is_table ? x->cell_of[p->number] == n
                         : p->step != p->end && mapper_has_name(n, p->step)) &&
            !is_of_attribute(m, p))
            return true;
    }
    return false;
}

static bool is_unused_clock(const struct mapper *x, const struct json_node *n)
{
    return n->value.kind == VALUE_TEXT && local_hour_find(n->value.text, n->value.bytes) >= 0 &&
           !is_named(x, n);
}

/* Is the timestamp a date alone, in a record that also has a time of day? */
static bool lacks_clock(struct mapper *x, const struct mapping_field *f)
{
    const struct json_node *record = x->scope.record, *date;
    bool needs_order, has_clock = false;
    int32_t day;

    if (mapper_try(x, record, f->from, &date) == NULL || mapper_is_nested(date))
        return false;
    const struct text v = mapper_scalar(date);

    if (memchr(v.at, ':', v.bytes) != NULL)
        return false;
    const size_t date_bytes = local_day_read(DATE_ORDER_UNSAID, v.at, v.bytes, &day, &needs_order);

    if (date_bytes != local_float_date_bytes(v.at, v.bytes) && !needs_order)
        return false;
    for (unsigned i = 1; x->is_table && i <= x->columns; i++)
        has_clock |= is_unused_clock(x, &x->cell[i]);
    if (!x->is_table && record->value.kind == VALUE_OBJECT) {
        JSON_EACH (n, &x->tree, record)
            has_clock |= is_unused_clock(x, n);
    }
    return has_clock;
}

/* Has the record another price than this one, under a name that the mapping does not read? */
static bool has_other_price(const struct mapper *x, struct text price)
{
    static const char *const names[] = { MAPPING_PRICE_NAMES };

    if (x->is_table || x->scope.record->value.kind != VALUE_OBJECT)
        return false;
    price = mapping_text_plain(price);
    JSON_EACH (n, &x->tree, x->scope.record) {
        for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
            if (strcmp(n->name, names[i]) != 0 || !mapper_has_value(n) || is_named(x, n) ||
                (n->value.kind != VALUE_NUMBER && n->value.kind != VALUE_TEXT))
                continue;
            const struct text v = mapping_text_plain(mapper_scalar(n));

            if (v.bytes != price.bytes || memcmp(v.at, price.at, v.bytes) != 0)
                return true;
        }
    }
    return false;
}

/* Has the record different values under two of the field's names? */
static bool has_rival(struct mapper *x, const struct mapping_field *f)
{
    struct text first = { NULL, 0 };

    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++) {
        const struct json_node *n =
            (p->bit & x->names) != 0 ? mapper_follow(x, x->scope.record, p) : NULL;

        if (!mapper_has_value(n) || mapper_is_nested(n))
            continue;
        const struct text v = mapper_scalar(n);

        if (first.at != NULL && (v.bytes != first.bytes || memcmp(v.at, first.at, v.bytes) != 0))
            return true;
        first = v;
    }
    return f->member == PRICE && first.at != NULL && has_other_price(x, first);
}

unsigned mapper_doubts_find(struct mapper *x, const struct mapping_case *k)
{
    unsigned notices = 0;

    for (uint64_t rest = k->doubted_fields; rest != 0; rest &= rest - 1) {
        const struct mapping_field *f = k->field[__builtin_ctzll(rest)];
        const uint64_t names = f->rival_bits & x->names;

        if (f->member == TIMESTAMP && lacks_clock(x, f))
            notices |= CSV_NOTICE_TIME_PART;
        if ((names & (names - 1)) != 0 && (x->draft->event.seen & BIT(f->member)) != 0 &&
            has_rival(x, f))
            notices |= CSV_NOTICE_RIVAL_COLUMN;
    }
    return notices;
}
