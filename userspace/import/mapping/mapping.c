/*
 * mapping.c - compiles a mapping from YAML, and names the place of each mistake in it.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/distance.h"
#include "import/mapping/mapping_private.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

#define IN_TRADE  (1u << (sluice_v1_Event_trade_tag - sluice_v1_Event_trade_tag))
#define IN_QUOTE  (1u << (sluice_v1_Event_quote_tag - sluice_v1_Event_trade_tag))
#define IN_BOOK   (1u << (sluice_v1_Event_orderbook_tag - sluice_v1_Event_trade_tag))
#define IN_CUSTOM (1u << (sluice_v1_Event_custom_tag - sluice_v1_Event_trade_tag))
#define IN_BAR    (1u << (sluice_v1_Event_bar_tag - sluice_v1_Event_trade_tag))
#define IN_MARKET (IN_TRADE | IN_QUOTE | IN_BOOK)

#define ATTRIBUTE "attributes."

static const char *const field_names[MEMBERS] = {
    [TYPE] = "type",
    [SOURCE] = "source",
    [ID] = "id",
    [TIMESTAMP] = "timestamp",
    [SYMBOL] = "symbol",
    [ATTRIBUTES] = ATTRIBUTE "KEY",
    [TRACEPARENT] = "traceparent",
    [PRICE] = "price",
    [SIZE] = "size",
    [BID_PRICE] = "bid_price",
    [BID_SIZE] = "bid_size",
    [ASK_PRICE] = "ask_price",
    [ASK_SIZE] = "ask_size",
    [OPEN] = "open",
    [HIGH] = "high",
    [LOW] = "low",
    [CLOSE] = "close",
    [VOLUME] = "volume",
    [VWAP] = "vwap",
    [LENGTH] = "length",
    [LENGTH_NS] = "length_ns",
    [TRADES] = "trades",
    [CANCELS] = "cancels",
    [CORRECTS] = "corrects",
    [VENUE] = "venue",
    [BID_VENUE] = "bid_venue",
    [ASK_VENUE] = "ask_venue",
    [CONDITIONS] = "conditions",
    [SEQUENCE] = "sequence",
    [TRADE_ID] = "trade_id",
    [AGGRESSOR] = "aggressor",
    [CURRENCY] = "currency",
    [VENUE_TIMESTAMP] = "venue_timestamp",
    [BIDS] = "bids",
    [ASKS] = "asks",
    [IS_SNAPSHOT] = "is_snapshot",
    [SCHEMA] = "schema",
    [BODY] = "body",
};

static const uint8_t field_details[MEMBERS] = {
    [PRICE] = IN_TRADE,
    [SIZE] = IN_TRADE,
    [BID_PRICE] = IN_QUOTE,
    [BID_SIZE] = IN_QUOTE,
    [ASK_PRICE] = IN_QUOTE,
    [ASK_SIZE] = IN_QUOTE,
    [BID_VENUE] = IN_QUOTE,
    [ASK_VENUE] = IN_QUOTE,
    [VENUE] = IN_TRADE | IN_BOOK | IN_BAR,
    [SEQUENCE] = IN_MARKET,
    [TRADE_ID] = IN_TRADE,
    [CONDITIONS] = IN_TRADE | IN_QUOTE,
    [AGGRESSOR] = IN_TRADE,
    [CURRENCY] = IN_MARKET | IN_BAR,
    [VENUE_TIMESTAMP] = IN_MARKET,
    [BIDS] = IN_BOOK,
    [ASKS] = IN_BOOK,
    [IS_SNAPSHOT] = IN_BOOK,
    [SCHEMA] = IN_CUSTOM,
    [BODY] = IN_CUSTOM,
    [CANCELS] = IN_TRADE,
    [CORRECTS] = IN_TRADE,
    [OPEN] = IN_BAR,
    [HIGH] = IN_BAR,
    [LOW] = IN_BAR,
    [CLOSE] = IN_BAR,
    [VOLUME] = IN_BAR,
    [VWAP] = IN_BAR,
    [LENGTH] = IN_BAR,
    [LENGTH_NS] = IN_BAR,
    [TRADES] = IN_BAR,
};

struct compiler {
    struct mapping *m;
    const char *file;
    char *error;
    const struct yaml_node *within; /* the first of the list; NULL: there is none */
    struct mapper *mapper;          /* tries constants */
};

#define REFUSE(c, n, ...) yaml_refuse((c)->error, (c)->file, (n)->line, (n)->column, __VA_ARGS__)
#define REFUSE_KEY(c, n, ...)                                                                      \
    yaml_refuse((c)->error, (c)->file, (n)->name_line, (n)->name_column, __VA_ARGS__)

/* --- names and words -------------------------------------------------------------------------- */

/* The place of the nearest name. The list may have gaps. */
static int nearest(const char *const *names, size_t n, const char *name)
{
    int best = -1;

    for (int i = 0; i < (int)n; i++) {
        if (names[i] != NULL &&
            (best < 0 || name_distance(name, names[i]) < name_distance(name, names[best])))
            best = i;
    }
    return best;
}

/* The place of the node's key among the names, or -EINVAL. */
static int key_find(struct compiler *c, const struct yaml_node *n, const char *what,
                    const char *const *names, size_t count)
{
    const int i = nearest(names, count, n->name);

    if (strcmp(names[i], n->name) == 0)
        return i;
    return REFUSE_KEY(c, n, "there is no %s \"%.40s\"; the nearest one is \"%s\"", what, n->name,
                      names[i]);
}

static int scalar_check(struct compiler *c, const struct yaml_node *n)
{
    return n->type == YAML_SCALAR ? 0 : REFUSE(c, n, "this has to be one value");
}

/* The place of the node's value among the words, or -EINVAL. */
static int word_find(struct compiler *c, const struct yaml_node *n, const char *const *words,
                     size_t count)
{
    const int i = nearest(words, count, n->text);

    if (scalar_check(c, n) < 0)
        return -EINVAL;
    if (strcmp(words[i], n->text) == 0)
        return i;
    return REFUSE(c, n, "%s cannot be \"%.40s\"; the nearest word is \"%s\"", n->name, n->text,
                  words[i]);
}

/* A single value stands for a list of one. */
#define EACH(item, n)                                                                              \
    for (const struct yaml_node *item = (n)->type == YAML_SEQUENCE ? (n)->first : (n);             \
         item != NULL; item = (n)->type == YAML_SEQUENCE ? item->next : NULL)

/* --- paths ------------------------------------------------------------------------------------ */

/* Reads name, .name, [3], ["any name"] or ['any name']. Returns what follows, or NULL. */
static const char *step_read(const char *at, bool is_first, struct mapping_step *ret)
{
    const char *end;
    uint64_t place;

    if (at[0] == '[' && (at[1] == '"' || at[1] == '\'')) {
        end = strstr(at + 2, at[1] == '"' ? "\"]" : "']");
        *ret = (struct mapping_step){ .name = at + 2,
                                      .number = end != NULL ? (uint32_t)(end - at - 2) : 0 };
        return end != NULL ? end + 2 : NULL;
    }
    if (at[0] == '[') {
        end = text_number(at + 1, &place);
        if (end == NULL || *end != ']' || place > UINT16_MAX)
            return NULL;
        *ret = (struct mapping_step){ .number = (uint32_t)place };
        return end + 1;
    }
    if (!is_first && *at++ != '.')
        return NULL;
    *ret = (struct mapping_step){ .name = at, .number = (uint32_t)strcspn(at, ".[") };
    return ret->number > 0 ? at + ret->number : NULL;
}

static bool is_from_root(const char *path)
{
    return path[0] == '$' && (path[1] == '\0' || path[1] == '.' || path[1] == '[');
}

static int steps_add(struct compiler *c, const struct yaml_node *n)
{
    struct mapping *m = c->m;
    const char *at = n->text + is_from_root(n->text);

    if (n->type != YAML_SCALAR || yaml_is_null(n) || n->text[0] == '\0')
        return REFUSE(c, n, "a path is missing here, such as price, data.p or \"levels[0]\"");
    while (*at != '\0') {
        if (m->steps == MAPPING_STEPS_MAX)
            return REFUSE(c, n, "the paths have more than %u steps", MAPPING_STEPS_MAX);
        struct mapping_step *s = &m->step[m->steps++];

        at = step_read(at, at == n->text, s);
        if (at == NULL)
            return REFUSE(c, n,
                          "\"%.60s\" is not a path; its steps are written as a.b, a[0] and "
                          "a['any name']",
                          n->text);
        if (s->name != NULL) {
            const size_t bytes = s->number < sizeof s->head ? s->number : sizeof s->head;

            memcpy(&s->head, s->name, bytes);
            memset(&s->mask, 0xff, bytes);
        }
    }
    return 0;
}

static int path_add(struct compiler *c, const struct yaml_node *prefix, const struct yaml_node *n)
{
    struct mapping *m = c->m;
    const struct mapping_step *first = &m->step[m->steps];
    struct mapping_path *p;

    if (m->paths == MAPPING_PATHS_MAX)
        return REFUSE(c, n, "a mapping has at most %u paths", MAPPING_PATHS_MAX);
    if ((prefix != NULL && steps_add(c, prefix) < 0) || steps_add(c, n) < 0)
        return -EINVAL;
    p = &m->path[m->paths++];
    *p = (struct mapping_path){ first, &m->step[m->steps], UINT64_MAX, n->text };
    if (p->step < p->end && first->name != NULL)
        p->bit = json_name_bit(first->name, first->number);
    return 0;
}

/* With `within`, each path that does not begin with $ is tried below each of those. */
static int paths_read(struct compiler *c, const struct yaml_node *n, const struct yaml_node *within,
                      struct mapping_paths *ret)
{
    const struct yaml_node *prefix = within;

    ret->at = &c->m->path[c->m->paths];
    do {
        const bool is_last = prefix == NULL || prefix->next == NULL;

        EACH(item, n)
        {
            const bool is_absolute = is_from_root(item->text);

            if ((!is_absolute || is_last) && path_add(c, is_absolute ? NULL : prefix, item) < 0)
                return -EINVAL;
        }
    } while (prefix != NULL && (prefix = prefix->next) != NULL);
    ret->end = &c->m->path[c->m->paths];
    return ret->at < ret->end ? 0 : REFUSE(c, n, "this list has no path");
}

/* --- fields ----------------------------------------------------------------------------------- */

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
    KEY_DATE_ORDER,
    KEY_PRICE,
    KEY_SIZE,
    KEY_ORDERS,
};
static const char *const keys[] = { "from",   "value",      "default",  "join", "separator",
                                    "digest", "values",     "optional", "unit", "round",
                                    "zone",   "date_order", "price",    "size", "orders" };

static bool key_fits(const struct mapping_field *f, enum key key)
{
    const enum kind kind = quick_kind[f->member];

    if (key >= KEY_PRICE || kind == LEVELS)
        return kind == LEVELS && (key >= KEY_PRICE || key == KEY_FROM);
    if (key == KEY_OPTIONAL)
        return f->member != TYPE && kind != DECIMAL;
    if (key == KEY_DIGEST)
        return kind == TEXT && f->member != TYPE;
    if (key == KEY_UNIT)
        return kind == DECIMAL || kind == TIME;
    return key == KEY_ROUND ? kind == DECIMAL : key < KEY_ZONE || kind == TIME;
}

static int unit_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    static const char *const units[] = { [FORM_TIME_NS] = "ns",
                                         [FORM_TIME_US] = "us",
                                         [FORM_TIME_MS] = "ms",
                                         [FORM_TIME_S] = "s",
                                         "auto" };
    struct text_decimal d;

    if (quick_kind[f->member] == TIME) {
        const int unit = word_find(c, n, units, COUNT(units));

        f->unit = unit > FORM_TIME_S ? MAPPING_UNIT_AUTO : unit;
        return unit;
    }
    if (text_decimal_round(n->text, strlen(n->text), TEXT_EXACT, &d) < 0 || d.negative)
        d = (struct text_decimal){ 0 };
    for (f->unit = d.scale; d.digits > 0 && d.digits % 10 == 0; d.digits /= 10)
        f->unit--;
    return d.digits == 1 ? 0 : REFUSE(c, n, "unit has to be a power of ten, such as 0.01 or 1e-9");
}

static int values_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    if (n->type != YAML_MAPPING)
        return REFUSE(c, n, "values has to be a table, such as {B: buy, S: sell}");
    for (const struct yaml_node *row = n->first; row != NULL; row = row->next) {
        if (scalar_check(c, row) < 0)
            return -EINVAL;
    }
    f->values = n;
    return 0;
}

static int parts_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n)
{
    if (f->parts.at != NULL)
        return REFUSE_KEY(c, n, "a field has either join or digest");
    if (paths_read(c, n, NULL, &f->parts) < 0)
        return -EINVAL;
    return f->parts.end - f->parts.at <= MAPPING_PARTS_MAX
               ? 0
               : REFUSE(c, n, "%s takes at most %u paths", n->name, MAPPING_PARTS_MAX);
}

static int field_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n,
                      const struct yaml_node *within);

static int key_read(struct compiler *c, struct mapping_field *f, enum key key,
                    const struct yaml_node *n, const struct yaml_node *within)
{
    static const char *const orders[] = {
        [DATE_ORDER_DAY_FIRST] = "dmy", [DATE_ORDER_MONTH_FIRST] = "mdy"
    };
    char why[ZONE_ERROR_BYTES];
    struct form_round round;
    int i;

    switch (key) {
    case KEY_FROM:
        return paths_read(c, n, within, &f->from);
    case KEY_VALUE:
    case KEY_DEFAULT:
        f->arrival = f->member == TIMESTAMP && strcmp(n->text, "arrival") == 0;
        f->fallback = f->arrival ? NULL : n->text;
        return scalar_check(c, n);
    case KEY_DIGEST:
    case KEY_JOIN:
        f->digests = key == KEY_DIGEST;
        return parts_read(c, f, n);
    case KEY_SEPARATOR:
        f->separator = n->text;
        return scalar_check(c, n);
    case KEY_VALUES:
        return values_read(c, f, n);
    case KEY_OPTIONAL:
        return yaml_bool(n, &f->optional) ? 0 : REFUSE(c, n, "optional is true or false");
    case KEY_UNIT:
        return unit_read(c, f, n);
    case KEY_ROUND:
        if (!form_round(n->text, &round))
            return REFUSE(c, n, "round is a number of decimals, from 0 to 18");
        f->round = round.decimals;
        return 0;
    case KEY_ZONE:
        return zone_open(&f->local.zone, n->text, why) == 0 ? 0 : REFUSE(c, n, "%s", why);
    case KEY_DATE_ORDER:
        i = word_find(c, n, orders, COUNT(orders));
        f->local.order = i > 0 ? (enum date_order)i : DATE_ORDER_UNSAID;
        return i;
    default:
        return field_read(c, &f->level[key - KEY_PRICE], n, NULL);
    }
}

/* A constant that its field does not take would fail every event. */
static int constant_check(struct compiler *c, const struct mapping_field *f,
                          const struct yaml_node *n)
{
    const struct text text = { n->text, (uint32_t)strlen(n->text) };
    struct mapping_fault fault;

    if (f->member == TYPE || text.bytes == 0)
        return 0; /* the cluster's own types are not known here */
    c->mapper->fault = &fault;
    c->mapper->event.attributes = 0;
    return mapper_value_set(c->mapper, f, f->name, text, NULL) >= 0
               ? 0
               : REFUSE(c, n, "%s", fault.sentence);
}

static int field_check(struct compiler *c, const struct mapping_field *f, const struct yaml_node *n)
{
    const struct yaml_node *value = yaml_child(n, "value"), *fallback = yaml_child(n, "default");
    const bool has_path = f->from.at != NULL || f->parts.at != NULL;

    if (value != NULL && (has_path || fallback != NULL))
        return REFUSE_KEY(c, value, "value is a constant; beside a path, write default");
    if (value == NULL && !has_path && f->member != ORDERS)
        return REFUSE(c, n, "%s needs one of from, value, join and digest", f->name);
    if (f->round != TEXT_EXACT && f->unit != 0)
        return REFUSE(c, n, "a field has either unit or round");
    if (f->fallback != NULL && constant_check(c, f, value != NULL ? value : fallback) < 0)
        return -EINVAL;
    for (const struct yaml_node *row = f->values != NULL ? f->values->first : NULL; row != NULL;
         row = row->next) {
        if (constant_check(c, f, row) < 0)
            return -EINVAL;
    }
    return 0;
}

/* A field is a path, a list of paths, or a table of keys. */
static int field_read(struct compiler *c, struct mapping_field *f, const struct yaml_node *n,
                      const struct yaml_node *within)
{
    if (n->type != YAML_MAPPING)
        return paths_read(c, n, within, &f->from);
    for (const struct yaml_node *k = n->first; k != NULL; k = k->next) {
        const int key = key_find(c, k, "key", keys, COUNT(keys));

        if (key < 0)
            return key;
        if (!key_fits(f, (enum key)key))
            return REFUSE_KEY(c, k, "the field %s does not take %s", f->name, k->name);
        if (key_read(c, f, (enum key)key, k, within) < 0)
            return -EINVAL;
    }
    return field_check(c, f, n);
}

static void field_init(struct mapping_field *f, enum member member, const char *name)
{
    *f = (struct mapping_field){
        .name = name,
        .member = (uint8_t)member,
        .details = field_details[member],
        .separator = "/",
        .bytes_max = member == ATTRIBUTES ? ROOM(sluice_v1_Event_AttributesEntry, value)
                                          : quick_text_bytes_max[member],
        .unit = quick_kind[member] == TIME ? MAPPING_UNIT_UNSAID : 0,
        .round = TEXT_EXACT,
    };
}

/* Unless the mapping says otherwise, a level is [price, size] or {price, size, orders}. The third
 * value of a list is not taken for the orders: some venues have a time there. */
static int levels_init(struct compiler *c, struct mapping_field *f)
{
    static const char *const usual[3][2] = { { "[0]", "price" }, { "[1]", "size" }, { "orders" } };

    f->level = c->m->level[f->member == ASKS];
    for (unsigned i = 0; i < 3; i++) {
        struct yaml_node second = { .text = usual[i][1] };
        struct yaml_node first = { .text = usual[i][0], .next = i < 2 ? &second : NULL };
        const struct yaml_node list = { .type = YAML_SEQUENCE, .first = &first };

        field_init(&f->level[i], (enum member)(PRICE + i), keys[KEY_PRICE + i]);
        if (paths_read(c, &list, NULL, &f->level[i].from) < 0)
            return -EINVAL;
    }
    return 0;
}

static uint64_t bits_of(const struct mapping_field *f)
{
    uint64_t bits = f->parts.at != NULL ? f->parts.at->bit : 0;

    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++)
        bits |= p->bit;
    return f->fallback != NULL || mapping_field_is_required(f, PRICES) ? UINT64_MAX : bits;
}

static int by_member(const void *a, const void *b)
{
    const struct mapping_field *x = a, *y = b;

    return x->member != y->member ? x->member - y->member : strcmp(x->name, y->name);
}

static int fields_read(struct compiler *c, const struct yaml_node *fields)
{
    struct mapping *m = c->m;
    unsigned attributes = 0;

    _Static_assert(MEMBERS - 5 + ATTRIBUTES_MAX <= MAPPING_FIELDS_MAX, "each field has room");
    if (fields->type != YAML_MAPPING || yaml_child(fields, "type") == NULL)
        return REFUSE(c, fields, "fields needs at least the type, such as type: {value: trade}");
    for (const struct yaml_node *n = fields->first; n != NULL; n = n->next) {
        const bool is_attribute = strncmp(n->name, ATTRIBUTE, strlen(ATTRIBUTE)) == 0;
        const char *name = is_attribute ? n->name + strlen(ATTRIBUTE) : n->name;
        const int member =
            is_attribute ? ATTRIBUTES : key_find(c, n, "field", field_names, MEMBERS);
        struct mapping_field *f = &m->field[m->fields];

        if (member < 0)
            return member;
        if (is_attribute && (++attributes > ATTRIBUTES_MAX || name[0] == '\0' ||
                             strlen(name) > ROOM(sluice_v1_Event_AttributesEntry, key)))
            return REFUSE_KEY(c, n,
                              "an event has at most 16 attributes, with keys of 1 to 32 bytes");
        m->fields++;
        m->has_bars |= member == CLOSE;
        field_init(f, (enum member)member, name);
        if ((quick_kind[member] == LEVELS && levels_init(c, f) < 0) ||
            field_read(c, f, n, c->within) < 0)
            return -EINVAL;
    }
    for (uint32_t i = 0; i < m->fields; i++)
        m->field[i].bits = bits_of(&m->field[i]);
    qsort(m->field, m->fields, sizeof m->field[0], by_member);
    return 0;
}

/* --- the whole -------------------------------------------------------------------------------- */

static int columns_read(struct compiler *c, const struct yaml_node *n)
{
    if (n->type != YAML_SEQUENCE || n->first == NULL)
        return REFUSE(c, n, "columns has to be a list of names");
    for (const struct yaml_node *column = n->first; column != NULL; column = column->next) {
        if (scalar_check(c, column) < 0)
            return -EINVAL;
        for (const struct yaml_node *before = n->first; before != column; before = before->next) {
            if (strcmp(before->text, column->text) == 0)
                return REFUSE(c, column, "the column \"%.40s\" is there twice", column->text);
        }
    }
    c->m->columns = n;
    return 0;
}

static int top_read(struct compiler *c, const struct yaml_node *n)
{
    enum {
        DESCRIPTION,
        INPUT,
        SEPARATOR,
        COLUMNS,
        WITHIN,
        FIELDS,
        REST,
        IGNORE,
        INVALID,
        PRECISION
    };
    static const char *const top[] = {
        "description", "input", "separator", "columns", "within",
        "fields",      "rest",  "ignore",    "invalid", "precision"
    };
    static const char *const precisions[] = { "exact", "round" };
    static const char *const inputs[] = { "json", "csv", "dynamodb" };
    static const char *const rests[] = { "keep", "whole", "drop", "refuse" };
    static const char *const invalids[] = { "refuse", "store" };
    static const char *const separators[] = { ",", ";", "|", "tab" };
    struct mapping *m = c->m;
    int i = key_find(c, n, "key", top, COUNT(top));

    switch (i) {
    case DESCRIPTION:
        m->description = n->text;
        return scalar_check(c, n);
    case INPUT:
        m->input = (enum mapping_input)(i = word_find(c, n, inputs, COUNT(inputs)));
        return i;
    case SEPARATOR:
        i = word_find(c, n, separators, COUNT(separators));
        m->separator = ",;|\t"[i > 0 ? i : 0];
        return i;
    case COLUMNS:
        return columns_read(c, n);
    case WITHIN:
        c->within = n->first;
        return n->type == YAML_SEQUENCE ? 0 : REFUSE(c, n, "within has to be a list of paths");
    case REST:
        m->rest = (enum mapping_rest)(i = word_find(c, n, rests, COUNT(rests)));
        return i;
    case IGNORE:
        if (paths_read(c, n, NULL, &m->ignored) < 0)
            return -EINVAL;
        for (const struct mapping_path *p = m->ignored.at; p < m->ignored.end; p++) {
            if (p->end - p->step != 1 || p->step->name == NULL)
                return REFUSE(c, n, "ignore takes names of members, and \"%.40s\" is none",
                              p->text);
        }
        return 0;
    case INVALID:
        m->stores_invalid = (i = word_find(c, n, invalids, COUNT(invalids))) == 1;
        return i;
    case PRECISION:
        m->rounds = (i = word_find(c, n, precisions, COUNT(precisions))) == 1;
        return i;
    default:
        return i;
    }
}

static int mapping_read(struct compiler *c)
{
    const struct mapping *m = c->m;
    const struct yaml_node *root = m->doc.node, *n;

    if (m->doc.nodes == 0 || root->type != YAML_MAPPING)
        return yaml_refuse(c->error, c->file, 1, 1, "a mapping is a YAML file with the key fields");
    for (n = root->first; n != NULL; n = n->next) {
        if (top_read(c, n) < 0)
            return -EINVAL;
    }
    if (m->columns != NULL && m->input != MAPPING_CSV)
        return REFUSE_KEY(c, m->columns, "columns needs input: csv");
    if (m->stores_invalid && m->rest != MAPPING_WHOLE)
        return REFUSE(c, yaml_child(root, "invalid"),
                      "invalid: store needs rest: whole, or the values would be lost");
    if (m->ignored.at != NULL && m->rest == MAPPING_WHOLE)
        return REFUSE_KEY(c, yaml_child(root, "ignore"), "with rest: whole, nothing is ignored");
    n = yaml_child(root, "fields");
    return n != NULL ? fields_read(c, n) : REFUSE(c, root, "the key fields is missing");
}

int mapping_compile(struct mapping **ret, const char *file, const char *text, size_t bytes,
                    char error[MAPPING_ERROR_BYTES])
{
    struct compiler c = { .file = file, .error = error };
    int e;

    if (bytes > MAPPING_TEXT_BYTES_MAX)
        return text_fail(error, MAPPING_ERROR_BYTES, -EFBIG, "%s: a mapping has at most %u bytes",
                         file, MAPPING_TEXT_BYTES_MAX);
    c.m = calloc(1, sizeof *c.m);
    c.mapper = calloc(1, sizeof *c.mapper);
    if (c.m == NULL || c.mapper == NULL) {
        e = text_fail(error, MAPPING_ERROR_BYTES, -ENOMEM, "%s: no memory", file);
    } else {
        c.m->description = "";
        c.m->separator = ',';
        e = yaml_parse(&c.m->doc, file, text, bytes, error);
    }
    e = e < 0 ? e : mapping_read(&c);
    free(c.mapper);
    if (e < 0)
        mapping_free(c.m);
    else
        *ret = c.m;
    return e;
}

void mapping_free(struct mapping *m)
{
    if (m == NULL)
        return;
    for (uint32_t i = 0; i < m->fields; i++)
        local_time_close(&m->field[i].local);
    yaml_fini(&m->doc);
    free(m);
}

const char *mapping_description(const struct mapping *m) { return m->description; }

bool mapping_is_for_csv(const struct mapping *m) { return m->input == MAPPING_CSV; }
