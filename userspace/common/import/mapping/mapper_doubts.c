/*
 * mapper_doubts.c - finds values of a record that a mapping passes over, although they seem to
 * belong in a field. A mapping names its columns, so it leaves fewer doubts than a plan does
 * (file/doubts.c).
 */
#include "import/csv/csv_notice.h"
#include "import/event_form_private.h"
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

static bool is_other_number(const struct json_node *n, struct text number)
{
    const struct text a = mapping_text_plain(mapper_scalar(n)), b = mapping_text_plain(number);

    return a.bytes != b.bytes || memcmp(a.at, b.at, a.bytes) != 0;
}

/* Returns a price other than this one, under a name that the mapping does not read, or NULL. */
static const struct json_node *other_price_find(const struct mapper *x, struct text price)
{
    static const char *const names[] = { MAPPING_PRICE_NAMES };

    if (x->is_table || x->scope.record->value.kind != VALUE_OBJECT)
        return NULL;
    JSON_EACH (n, &x->tree, x->scope.record) {
        for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
            if (*n->name == *names[i] && strcmp(n->name, names[i]) == 0 && mapper_has_value(n) &&
                (n->value.kind == VALUE_NUMBER || n->value.kind == VALUE_TEXT) && !is_named(x, n) &&
                is_other_number(n, price))
                return n;
        }
    }
    return NULL;
}

static int rival_refuse(struct mapper *x, const struct mapping_field *f, const char *name,
                        struct text value, const char *other_name, const struct json_node *other)
{
    const struct text v = mapper_scalar(other);

    return mapper_refuse(x, name,
                         "is %.*s, but %s is %.*s, and either may be the %s: send only one, or "
                         "name it in a mapping of your own",
                         SHOWN(value.at, value.bytes), other_name, SHOWN(v.at, v.bytes), f->name);
}

/* Refuses a record with different values under two of the field's names. Beside another name for
 * a size, `volume` is the day's total. */
static int rival_check(struct mapper *x, const struct mapping_field *f)
{
    struct text first = { NULL, 0 };
    const char *name = NULL;
    const struct json_node *n;

    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++) {
        n = (p->bit & x->names) != 0 ? mapper_follow(x, x->scope.record, p) : NULL;
        if (!mapper_has_value(n) || mapper_is_nested(n))
            continue;
        if (name == NULL) {
            name = p->text;
            first = mapper_scalar(n);
        } else if (strcmp(p->text, "volume") != 0 && is_other_number(n, first)) {
            return rival_refuse(x, f, name, first, p->text, n);
        }
    }
    n = f->member == PRICE && name != NULL ? other_price_find(x, first) : NULL;
    return n != NULL ? rival_refuse(x, f, name, first, n->name, n) : 0;
}

void mapper_doubts_find(struct mapper *x, const struct mapping_case *k)
{
    const bool is_first = x->checked_input != x->input;

    x->checked_input = x->input;
    for (uint64_t rest = k->doubted_fields; rest != 0; rest &= rest - 1) {
        const struct mapping_field *f = k->field[__builtin_ctzll(rest)];
        const uint64_t names = f->rival_bits & x->names;

        if (is_first && f->member == TIMESTAMP && lacks_clock(x, f))
            x->draft->notices |= CSV_NOTICE_TIME_PART;
        if ((names & (names - 1)) != 0 && (x->draft->event.seen & BIT(f->member)) != 0 &&
            rival_check(x, f) < 0) {
            x->draft->notices |= CSV_NOTICE_RIVAL_COLUMN;
            x->left_out = x->fault;
        }
    }
}

bool mapper_has_value_for(struct mapper *x, const struct mapping_field *f)
{
    const struct json_node *n;

    return mapper_try(x, x->scope.record, f->from, &n) != NULL ||
           (f->member == PRICE && other_price_find(x, mapping_text("")) != NULL);
}

const char *mapped_doubt(const struct mapped *m, bool counts_rivals)
{
    if ((m->notices & CSV_NOTICE_RIVAL_COLUMN) != 0 && counts_rivals)
        return m->why;
    if ((m->notices & CSV_NOTICE_NEARLY_ZERO) != 0)
        return "the format reads counts of small units, but this price would be nearly 0: use a "
               "mapping whose `unit` fits the prices";
    if ((m->notices & CSV_NOTICE_TIME_PART) != 0)
        return "the format reads only a date, but the record also has a time of day: read it with "
               "a mapping's key `date`, or list it in `ignore`";
    if ((m->notices & CSV_NOTICE_SHORT_CLOCK) != 0)
        return "a time like 34200 is 03:42:00, or counts from midnight: write 034200, or give the "
               "mapping a `unit`";
    return NULL;
}
