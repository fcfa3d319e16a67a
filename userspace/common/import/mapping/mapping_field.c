/*
 * mapping_field.c - compiles the fields of a mapping, and checks that their keys go together.
 *
 * With `whole_below`, LOBSTER and LEAN refuse a price that has decimals and is below 1,000,000:
 * 100,000 in LEAN's ticks, and 1,000 within equity/usa. They also refuse a bar whose time in
 * milliseconds is no whole second. Outside equity/usa, LEAN's prices from 1,000 on only warn while
 * at most one price in 4 has one decimal, or one in 16 has more. Over HTTP, only the preceding
 * prices count for that.
 * Such rare prices pass if a case with `path` would take them.
 */
#include <stdlib.h>

#include "base/decimal.h"
#include "import/mapping/mapping_compiler.h"

#define IN_TRADE  (1u << (sluice_v1_Event_trade_tag - sluice_v1_Event_trade_tag))
#define IN_QUOTE  (1u << (sluice_v1_Event_quote_tag - sluice_v1_Event_trade_tag))
#define IN_BOOK   (1u << (sluice_v1_Event_orderbook_tag - sluice_v1_Event_trade_tag))
#define IN_CUSTOM (1u << (sluice_v1_Event_custom_tag - sluice_v1_Event_trade_tag))
#define IN_BAR    (1u << (sluice_v1_Event_bar_tag - sluice_v1_Event_trade_tag))

#define ATTRIBUTE  "attributes."
#define BOTH_SIDES MEMBERS

#define NAME_OF(ID, name, ...) [ID] = name,
#define DETAILS_OF(ID, name, json, KIND, if_time, turn, bytes, appended, pair, t, q, o, b, c)      \
    [ID] = (t ? IN_TRADE : 0) | (q ? IN_QUOTE : 0) | (o ? IN_BOOK : 0) | (b ? IN_BAR : 0) |        \
           (c ? IN_CUSTOM : 0),

static const char *const field_names[] = { [TYPE] = "type",
                                           [SOURCE] = "source",
                                           [ID] = "id",
                                           [TIMESTAMP] = "timestamp",
                                           [SYMBOL] = "symbol",
                                           [ATTRIBUTES] = ATTRIBUTE "KEY",
                                           [TRACEPARENT] = "traceparent",
                                           [LENGTH] = "length",
                                           [BOTH_SIDES] = "levels",
                                           EVENT_DETAILS(NAME_OF) };

static const uint8_t field_details[MEMBERS] = { [LENGTH] = IN_BAR, EVENT_DETAILS(DETAILS_OF) };

enum key {
    KEY_FROM,
    KEY_VALUE,
    KEY_DEFAULT,
    KEY_JOIN,
    KEY_SEPARATOR,
    KEY_DIGEST,
    KEY_VALUES,
    KEY_OPTIONAL,
    KEY_UNIT,
    KEY_ROUND,
    KEY_ZONE,
    KEY_FIXED_ZONE,
    KEY_DATE_ORDER,
    KEY_PRICE,
    KEY_SIZE,
    KEY_ORDERS,
    KEY_SIDE, /* from here on, they make a mapping extended */
    KEY_SAME,
    KEY_DATE,
    KEY_UNTIL,
    KEY_WHOLE_UNIT,
    KEY_WHOLE_BELOW,
    KEY_EMPTY,
    KEY_NONE, /* from here on, they change a value */
    KEY_TRIM,
    KEY_EXTRACT,
    KEY_UPPER,
    KEY_SPLIT,
    KEY_BITS,
    KEY_OTHERWISE,
    KEY_IN_ID,
    KEY_WORTH,
};
static const char *const keys[] = {
    "from", "value",   "default", "join",       "separator",  "digest",      "values", "optional",
    "unit", "round",   "zone",    "fixed_zone", "date_order", "price",       "size",   "orders",
    "side", "same",    "date",    "until",      "whole_unit", "whole_below", "empty",  "none",
    "trim", "extract", "upper",   "split",      "bits",       "otherwise",   "in_id",  "worth"
};

static bool is_time(const struct mapping_field *f)
{
    return quick_kind[f->member] == TIME || f->member == LENGTH;
}

/* The field's place in a symbol's memory, from 1, or 0. */
static uint8_t unchanged_place(const struct mapping_field *f)
{
    static const uint8_t places[MEMBERS] = {
        [PRICE] = 1,    [SIZE] = 2,      [BID_PRICE] = 3,
        [BID_SIZE] = 4, [ASK_PRICE] = 5, [ASK_SIZE] = MAPPING_UNCHANGED_FIELDS
    };

    return f->in_level ? 0 : places[f->member];
}

static bool key_fits(const struct mapping_field *f, enum key key)
{
    const enum kind kind = quick_kind[f->member];

    if (key == KEY_SIDE || key == KEY_SAME)
        return f->has_sides;
    if (kind == LEVELS)
        return key == KEY_FROM || key == KEY_OPTIONAL || (key >= KEY_PRICE && key <= KEY_ORDERS);
    switch (key) {
    case KEY_OPTIONAL:
        return f->member != TYPE && (kind != DECIMAL || f->member == VWAP);
    case KEY_DIGEST:
    case KEY_SPLIT:
        return kind == TEXT && f->member != TYPE;
    case KEY_UNIT:
        return kind == DECIMAL || is_time(f);
    case KEY_ROUND:
    case KEY_WHOLE_UNIT:
    case KEY_WHOLE_BELOW:
        return kind == DECIMAL;
    case KEY_ZONE:
    case KEY_FIXED_ZONE:
    case KEY_DATE_ORDER:
    case KEY_DATE:
        return is_time(f);
    case KEY_UNTIL:
        return f->member == LENGTH;
    case KEY_IN_ID:
    case KEY_WORTH:
        return f->member == VOLUME;
    case KEY_EMPTY:
        return unchanged_place(f) != 0 || f->member == SYMBOL;
    default:
        return key < KEY_PRICE || key > KEY_ORDERS;
    }
}

static int unit_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    static const char *const units[] = { [FORM_TIME_NS] = "ns",
                                         [FORM_TIME_US] = "us",
                                         [FORM_TIME_MS] = "ms",
                                         [FORM_TIME_S] = "s",
                                         "auto" };
    struct text_decimal d;

    if (is_time(f)) {
        const int unit = compiler_word_find(c, n, units, COUNT(units));

        f->unit = unit > FORM_TIME_S ? MAPPING_UNIT_AUTO : unit;
        return unit;
    }
    if (text_decimal_round(n->text, strlen(n->text), TEXT_EXACT, &d) < 0 || d.negative)
        d = (struct text_decimal){ 0 };
    for (f->unit = d.scale; d.digits > 0 && d.digits % 10 == 0; d.digits /= 10)
        f->unit--;
    return d.digits == 1 ? 0 : REFUSE(c, n, "unit has to be a power of ten, such as 0.01 or 1e-9");
}

static int whole_below_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    c->m->can_refuse_input = true;
    return text_uint64(n->text, strlen(n->text), &f->whole_below) == 0
               ? 0
               : REFUSE(c, n, "whole_below has to be a whole number");
}

static int parts_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    if (f->parts.at != NULL)
        return REFUSE_KEY(c, n, "a field has either join or digest");
    if (compiler_paths_read(c, n, NULL, &f->parts) < 0)
        return -EINVAL;
    return f->parts.end - f->parts.at <= MAPPING_PARTS_MAX
               ? 0
               : REFUSE(c, n, "%s takes at most %u paths", n->name, MAPPING_PARTS_MAX);
}

static int field_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n,
                      const struct yaml_node *within);

/* The keys that say what happens to a value before its field reads it. */
static int change_read(struct compiler *c, struct mapping_field *f, enum key key,
                       const struct yaml_node *n)
{
    int e;

    f->is_changed = true;
    switch (key) {
    case KEY_VALUES:
        return compiler_words_read(c, n, WORDS_TABLE, &f->values);
    case KEY_BITS:
        return compiler_words_read(c, n, WORDS_TABLE | WORDS_MASKS, &f->flags);
    case KEY_NONE:
        return compiler_words_read(c, n, 0, &f->none);
    case KEY_TRIM:
        e = compiler_bool_read(c, n, &f->keeps_blanks);
        f->keeps_blanks = !f->keeps_blanks;
        return e;
    case KEY_UPPER:
        return compiler_bool_read(c, n, &f->upper);
    case KEY_EXTRACT:
        f->extract = n->text;
        return strchr(n->text, '{') != NULL
                   ? compiler_pattern_check(c, n)
                   : REFUSE(c, n, "extract is a pattern with a part, such as \"trades.{symbol}\"");
    case KEY_SPLIT:
        f->split = n->text;
        return strlen(n->text) == 1 ? 0 : REFUSE(c, n, "split is the character between the codes");
    default:
        return compiler_text_read(c, n, &f->otherwise);
    }
}

static int key_read(struct compiler *c, struct mapping_field *f, enum key key,
                    const struct yaml_node *n, const struct yaml_node *within)
{
    static const char *const orders[] = { [DATE_ORDER_DAY_FIRST] = "dmy",
                                          [DATE_ORDER_MONTH_FIRST] = "mdy",
                                          [DATE_ORDER_SERIAL] = "serial",
                                          [DATE_ORDER_YEAR_FIRST] = "ymd" };
    char why[ZONE_ERROR_BYTES];
    struct form_round round;
    int i;

    switch (key) {
    case KEY_FROM:
    case KEY_UNTIL:
        f->is_end = key == KEY_UNTIL;
        return compiler_paths_read(c, n, within, &f->from);
    case KEY_VALUE:
    case KEY_DEFAULT:
        f->arrival = f->member == TIMESTAMP && strcmp(n->text, "arrival") == 0;
        if (!f->arrival)
            f->fallback = mapping_text(n->text);
        return f->arrival ? 0 : compiler_text_read(c, n, &f->fallback.at);
    case KEY_DIGEST:
    case KEY_JOIN:
        f->digests = key == KEY_DIGEST;
        return parts_read(c, f, n);
    case KEY_SEPARATOR:
        return compiler_text_read(c, n, &f->separator);
    case KEY_OPTIONAL:
        return compiler_bool_read(c, n, &f->optional);
    case KEY_UNIT:
    case KEY_WHOLE_UNIT:
        f->unit_if_whole = key == KEY_WHOLE_UNIT;
        return unit_read(c, f, n);
    case KEY_ROUND:
        if (!form_round(n->text, &round))
            return REFUSE(c, n, "round is a number of decimals, from 0 to 18");
        f->round = round.decimals;
        return 0;
    case KEY_ZONE:
    case KEY_FIXED_ZONE:
        if (f->local.zone != NULL)
            return REFUSE_KEY(c, n, "a field has either zone or fixed_zone");
        f->is_zone_fixed = key == KEY_FIXED_ZONE;
        return zone_open(&f->local.zone, n->text, why) == 0 ? 0 : REFUSE(c, n, "%s", why);
    case KEY_DATE_ORDER:
        i = compiler_word_find(c, n, orders, COUNT(orders));
        f->local.order = i > 0 ? (enum date_order)i : DATE_ORDER_UNSAID;
        return i;
    case KEY_DATE:
    case KEY_SAME:
        return compiler_paths_read(c, n, within, key == KEY_DATE ? &f->date : &f->same);
    case KEY_WORTH:
        return compiler_paths_read(c, n, within, &f->worth);
    case KEY_IN_ID:
        i = compiler_bool_read(c, n, &c->m->id_lacks_volume);
        c->m->id_lacks_volume = !c->m->id_lacks_volume;
        return i;
    case KEY_WHOLE_BELOW:
        return whole_below_read(c, f, n);
    case KEY_EMPTY:
        f->unchanged = unchanged_place(f);
        f->skips_empty = f->member == SYMBOL;
        return compiler_word_find(
            c, n, (const char *const[]){ f->skips_empty ? "skip" : "unchanged" }, 1);
    default:
        return key >= KEY_PRICE && key <= KEY_SIDE
                   ? field_read(c, &f->level[key - KEY_PRICE], n, NULL)
                   : change_read(c, f, key, n);
    }
}

/* --- checks ----------------------------------------------------------------------------------- */

/* A constant that its field does not take would fail every event. */
static int constant_check(struct compiler *c, const struct mapping_field *f,
                          const struct yaml_node *n)
{
    struct book_level level;

    /* The cluster's own types are not known here, nor the records' times. */
    if (n == NULL || f->member == TYPE || n->text[0] == '\0' || f->date.at != NULL || f->is_end)
        return 0;
    c->mapper->draft->event.attributes = 0;
    return mapper_value_set(c->mapper, f, f->name, mapping_text(n->text),
                            f->in_level ? &level : NULL) >= 0
               ? 0
               : REFUSE(c, n, "%s", c->mapper->fault.sentence);
}

static int constants_check(struct compiler *c, const struct mapping_field *f,
                           const struct yaml_node *table)
{
    for (const struct yaml_node *row = table != NULL ? table->first : NULL; row != NULL;
         row = row->next) {
        if (!yaml_is_null(row) && constant_check(c, f, row) < 0)
            return -EINVAL;
    }
    return 0;
}

static int levels_check(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    struct mapping_field *price = &f->level[LEVEL_PRICE];
    const bool joins = f->has_sides && f->from.at == NULL;

    f->is_numbered = price->from.at->base == BASE_NUMBERED;
    price->may_lack = f->is_numbered || f->optional;
    c->m->is_extended |= f->optional;
    if (f->has_sides && yaml_child(n, "side") == NULL)
        return REFUSE(c, n, "levels needs the key side; bids and asks have one side each");
    if (f->is_numbered && (f->from.at != NULL || f->has_sides))
        return REFUSE(c, n, "columns with {n} are for bids and asks, without from");
    if (joins && c->m->rest == MAPPING_WHOLE)
        return REFUSE(c, n, "rows that are joined cannot be kept whole");
    if (f->same.at != NULL && !joins)
        return REFUSE(c, n, "same joins rows that have one level each, without from");
    return f->from.at != NULL || f->is_numbered || joins
               ? 0
               : REFUSE(c, n, "%s needs from, or a price with {n}", f->name);
}

static int field_check(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    const struct yaml_node *value = yaml_child(n, "value"), *fallback = yaml_child(n, "default");
    const bool has_path = f->from.at != NULL || f->parts.at != NULL;

    if (f->level != NULL)
        return levels_check(c, f, n);
    if (value != NULL && (has_path || fallback != NULL))
        return REFUSE_KEY(c, value, "value is a constant; beside a path, write default");
    if (value == NULL && !has_path && f->member != ORDERS)
        return REFUSE(c, n, "%s needs one of from, value, join and digest", f->name);
    if (f->worth.at != NULL) { /* read like a join, which costs other fields nothing */
        if (f->from.at == NULL || f->parts.at != NULL)
            return REFUSE(c, n, "worth needs from, without join");
        f->parts = f->from;
        f->from = (struct mapping_paths){ 0 };
    }
    if (f->round != TEXT_EXACT && f->unit != 0) {
        f->round -= f->unit; /* a number is rounded as it is written */
        c->m->is_extended = true;
        if (f->round < 0 || f->round > (int)DECIMAL_SCALE_MAX || f->unit_if_whole)
            return REFUSE(c, n, "with these values, a field has either unit or round");
    }
    if (yaml_child(n, "unit") != NULL && yaml_child(n, "whole_unit") != NULL)
        return REFUSE(c, n, "a field has either unit or whole_unit");
    if (yaml_child(n, "from") != NULL && yaml_child(n, "until") != NULL)
        return REFUSE(c, n, "a field has either from or until");
    if (f->flags.at != NULL && (f->values.at != NULL || f->split != NULL))
        return REFUSE(c, n, "a field with bits has neither values nor split");
    if (f->skips_empty && (f->parts.at == NULL || f->digests))
        return REFUSE(c, n, "empty: skip needs join");
    if (f->otherwise != NULL && f->values.at == NULL)
        return REFUSE(c, n, "otherwise needs values");
    if (is_time(f) && f->unit == MAPPING_UNIT_AUTO &&
        (f->date.at != NULL || (f->member == LENGTH && !f->is_end)))
        return REFUSE(c, n, "unit: auto is for times since 1970");
    if (f->fallback.at != NULL && constant_check(c, f, value != NULL ? value : fallback) < 0)
        return -EINVAL;
    return constants_check(c, f, yaml_child(n, "values")) < 0 ||
                   constants_check(c, f, yaml_child(n, "bits")) < 0
               ? -EINVAL
               : constant_check(c, f, yaml_child(n, "otherwise"));
}

/* --- fields ----------------------------------------------------------------------------------- */

/* A field is a path, a list of paths, or a table of keys. */
static int field_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n,
                      const struct yaml_node *within)
{
    c->in_level = f->in_level;
    if (n->type != YAML_MAPPING && !f->has_sides)
        return compiler_paths_read(c, n, within, &f->from);
    for (const struct yaml_node *k = n->type == YAML_MAPPING ? n->first : NULL; k != NULL;
         k = k->next) {
        const int key = compiler_key_find(c, k, "key", keys, COUNT(keys));

        if (key < 0)
            return key;
        if (!key_fits(f, (enum key)key))
            return REFUSE_KEY(c, k, "the field %s does not take %s", f->name, k->name);
        c->m->is_extended |= key >= KEY_SIDE;
        if (key_read(c, f, (enum key)key, k, within) < 0)
            return -EINVAL;
        c->in_level = f->in_level;
    }
    return field_check(c, f, n);
}

static struct mapping_field *field_add(struct compiler *c, enum member member, const char *name)
{
    struct mapping_field *f = &c->m->field[c->m->fields++];

    *f = (struct mapping_field){
        .name = name,
        .member = (uint8_t)member,
        .details = field_details[member],
        .none = c->none,
        .is_changed = c->none.at != NULL,
        .bytes_max = member == ATTRIBUTES ? ROOM(sluice_v1_Event_AttributesEntry, value)
                                          : quick_text_bytes_max[member],
        .round = TEXT_EXACT,
    };
    f->unit = is_time(f) ? MAPPING_UNIT_UNSAID : 0;
    return f;
}

/* Unless the mapping says otherwise, a level is [price, size] or {price, size, orders}. The third
 * value of a list is not taken for the orders: some venues have a time there. */
static int levels_init(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    static const char *const usual[3][2] = { { "[0]", "price" }, { "[1]", "size" }, { "orders" } };
    static const uint8_t members[LEVEL_FIELDS] = { PRICE, SIZE, ORDERS, AGGRESSOR };
    const bool is_in_list = n->type != YAML_MAPPING || yaml_child(n, "from") != NULL;

    f->level = &c->m->field[c->m->fields];
    for (unsigned i = 0; i < LEVEL_FIELDS; i++)
        field_add(c, members[i], keys[KEY_PRICE + i])->in_level = c->in_level = true;
    for (unsigned i = 0; i < LEVEL_SIDE; i++) {
        struct yaml_node second = { .text = usual[i][1], .line = n->line, .column = n->column };
        struct yaml_node first = second;
        const struct yaml_node list = { .type = YAML_SEQUENCE,
                                        .first =
                                            is_in_list || i == LEVEL_ORDERS ? &first : &second };

        first.text = usual[i][0];
        first.next = i != LEVEL_ORDERS ? &second : NULL;
        if (compiler_paths_read(c, &list, NULL, &f->level[i].from) < 0)
            return -EINVAL;
    }
    return 0;
}

static int by_member(const void *a, const void *b)
{
    const struct mapping_field *x = *(const struct mapping_field *const *)a;
    const struct mapping_field *y = *(const struct mapping_field *const *)b;

    if ((x->level != NULL) != (y->level != NULL))
        return x->level != NULL ? 1 : -1;
    return x->member != y->member ? x->member - y->member : strcmp(x->name, y->name);
}

static int case_add(struct compiler *c, const struct yaml_node *n, struct mapping_case *k,
                    const struct mapping_field *f)
{
    unsigned attributes = 0, i;

    static_assert(MEMBERS + ATTRIBUTES_MAX <= MAPPING_CASE_FIELDS_MAX, "each field has room");
    for (i = 0; i < k->fields && by_member(&k->field[i], &f) != 0; i++)
        attributes += k->field[i]->member == ATTRIBUTES;
    if (f->member == ATTRIBUTES && (attributes == ATTRIBUTES_MAX || f->name[0] == '\0' ||
                                    strlen(f->name) > ROOM(sluice_v1_Event_AttributesEntry, key)))
        return REFUSE_KEY(c, n, "an event has at most 16 attributes, with keys of 1 to 32 bytes");
    k->field[i] = f;
    k->fields += i == k->fields;
    return 0;
}

int compiler_fields_read(struct compiler *c, const struct yaml_node *fields, struct mapping_case *k)
{
    struct mapping *m = c->m;

    for (const struct yaml_node *n = fields->first; n != NULL; n = n->next) {
        const bool is_attribute = strncmp(n->name, ATTRIBUTE, strlen(ATTRIBUTE)) == 0;
        const int member = is_attribute
                               ? ATTRIBUTES
                               : compiler_key_find(c, n, "field", field_names, COUNT(field_names));
        struct mapping_field *f;

        if (member < 0)
            return member;
        if (m->fields + 1 + LEVEL_FIELDS > MAPPING_FIELDS_MAX)
            return REFUSE_KEY(c, n, "this mapping has too many fields");
        f = field_add(c, member == BOTH_SIDES ? BIDS : (enum member)member,
                      is_attribute ? n->name + strlen(ATTRIBUTE) : n->name);
        f->has_sides = member == BOTH_SIDES;
        m->has_bars |= f->details == IN_BAR;
        m->is_extended |= m->has_bars || member == CANCELS || member == CORRECTS;
        if ((quick_kind[f->member] == LEVELS && levels_init(c, f, n) < 0) ||
            case_add(c, n, k, f) < 0 || field_read(c, f, n, c->within) < 0)
            return -EINVAL;
        c->in_level = false;
    }
    qsort(k->field, k->fields, sizeof k->field[0], by_member);
    return 0;
}

static uint64_t bits_of(const struct mapping *m, const struct mapping_field *f)
{
    uint64_t bits = f->parts.at != NULL ? f->parts.at->bit : 0;

    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++)
        bits |= p->bit;
    return m->is_extended || f->fallback.at != NULL || mapping_field_is_required(f, PRICES)
               ? UINT64_MAX
               : bits;
}

static bool guesses_size(const struct mapping *m)
{
    for (const struct mapping_field *f = m->field; f < &m->field[m->fields]; f++) {
        if (f->member == SIZE && f->from.end - f->from.at > 1)
            return true;
    }
    return false;
}

/* Two names may share a bit. */
static uint64_t rival_bit_add(uint64_t bits, uint64_t bit)
{
    return (bits & bit) != 0 ? UINT64_MAX : bits | bit;
}

/* In a format for anybody's objects, such as `open`, the paths of prices and sizes are guesses.
 * All other paths are listed by preference. */
static uint64_t rival_bits_of(const struct mapping *m, const struct mapping_field *f)
{
    const uint64_t guessed = PRICES | SIZES;
    static const char *const names[] = { MAPPING_PRICE_NAMES };
    const bool has_other_names = f->member == PRICE && guesses_size(m);
    uint64_t bits = 0, other_bits = 0;

    if (!m->stores_invalid || (BIT(f->member) & guessed) == 0 ||
        f->from.end - f->from.at + has_other_names < 2)
        return 0;
    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++)
        bits = rival_bit_add(bits, p->bit);
    for (size_t i = 0; has_other_names && i < COUNT(names); i++)
        other_bits |= json_name_bit(names[i], strlen(names[i]));
    return rival_bit_add(bits, other_bits);
}

static void doubted_fields_find(struct mapping_case *k)
{
    static_assert(MAPPING_CASE_FIELDS_MAX <= 64, "each field has a bit");
    for (uint32_t i = 0; i < k->fields; i++) {
        const struct mapping_field *f = k->field[i];
        const bool may_be_date = f->member == TIMESTAMP && f->from.at != NULL &&
                                 f->date.at == NULL && f->unit == MAPPING_UNIT_UNSAID;

        k->doubted_fields |= (uint64_t)(may_be_date || f->rival_bits != 0) << i;
    }
}

/* Is this part of the file's name all that the paths have? */
static bool is_only(struct mapping_paths paths, const char *part)
{
    return paths.at != NULL && paths.at + 1 == paths.end && strcmp(paths.at->text, part) == 0;
}

void compiler_fields_finish(struct mapping *m)
{
    for (struct mapping_field *f = m->field; f < &m->field[m->fields]; f++) {
        f->bits = bits_of(m, f);
        f->rival_bits = rival_bits_of(m, f);
        if (f->member == TYPE && f->from.at == NULL && f->parts.at == NULL)
            f->type = (uint8_t)mapping_type_find(m, f->fallback);
        m->needs_zone |= !f->optional && f->date.at != NULL && f->local.zone == NULL;
    }
    for (uint32_t i = 0; i < m->cases; i++)
        doubted_fields_find(&m->kase[i]);
    /* The fields of a case may not be needed for an input at all. */
    for (uint32_t i = 0; i < m->kase[0].fields; i++) {
        const struct mapping_field *f = m->kase[0].field[i];

        m->needs_symbol |=
            !f->optional && f->fallback.at == NULL && is_only(f->from, "$file.symbol");
        m->needs_date |= !f->optional && is_only(f->date, "$file.date");
    }
}
