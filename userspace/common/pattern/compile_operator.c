/*
 * compile_operator.c - the conditions in a field's list: values, and objects with one operator
 * each.
 */
#include <errno.h>
#include <locale.h>
#include <string.h>
#include <wctype.h>

#include "base/distance.h"
#include "base/text.h"
#include "base/utf8.h"
#include "pattern/pattern_private.h"

/* Where a condition is compiled: its field, and the list that it goes to. */
struct site {
    const struct compiler *c;
    const struct pattern_field *f;
    struct condition **last;
};

#define FAULT(s, where, ...) compile_fault((s)->c, where, (s)->f, __VA_ARGS__)

static const struct json_node *node_at(const struct site *s, uint32_t i)
{
    return &s->c->pattern->tree.node[i];
}

static struct condition *condition_add(struct site *s, enum condition_kind kind,
                                       const struct value *value)
{
    struct condition *c = pattern_memory(s->c->pattern, sizeof *c);

    if (c == NULL)
        return NULL;
    c->kind = kind;
    c->value = *value;
    *s->last = c;
    s->last = &c->next;
    return c;
}

/* --- texts ------------------------------------------------------------------------------------ */

/* A character of the basic plane; others have one letter case here, as EventBridge has it. */
static uint32_t character_read(const char *text, size_t n)
{
    const unsigned char *s = (const unsigned char *)text;

    return n == 1   ? s[0]
           : n == 2 ? (s[0] & 0x1fu) << 6 | (s[1] & 0x3fu)
           : n == 3 ? (s[0] & 0x0fu) << 12 | (s[1] & 0x3fu) << 6 | (s[2] & 0x3fu)
                    : 0;
}

/* The C library knows the letters of all scripts, whatever the user's language is. */
static int folded_make(const struct site *s, struct folded *ret, const struct value *value)
{
    char *small = pattern_memory(s->c->pattern, 3 * (size_t)value->bytes + 1), *small_end = small;
    char *capital = pattern_memory(s->c->pattern, 3 * (size_t)value->bytes + 1);
    char *capital_end = capital;
    locale_t letters = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);

    if (small == NULL || capital == NULL || letters == (locale_t)0) {
        if (letters != (locale_t)0)
            freelocale(letters);
        return -ENOMEM;
    }
    ret->characters = 0;
    for (uint32_t i = 0, n; i < value->bytes; i += n, ret->characters++) {
        uint32_t c;

        n = (uint32_t)utf8_bytes(value->text + i, value->bytes - i);
        c = character_read(value->text + i, n);
        if (n == 4) {
            small_end = mempcpy(small_end, value->text + i, n);
            capital_end = mempcpy(capital_end, value->text + i, n);
            continue;
        }
        small_end = utf8_put(small_end, towlower_l(c, letters));
        capital_end = utf8_put(capital_end, towupper_l(c, letters));
    }
    freelocale(letters);
    ret->small = small;
    ret->capital = capital;
    ret->small_bytes = (uint32_t)(small_end - small);
    ret->capital_bytes = (uint32_t)(capital_end - capital);
    return 0;
}

static int folded_add(struct site *s, enum condition_kind kind, const struct value *value)
{
    struct condition *c = condition_add(s, kind, value);

    return c != NULL ? folded_make(s, &c->folded, value) : -ENOMEM;
}

static int wildcard_add(struct site *s, const struct json_node *n)
{
    struct condition *c = condition_add(s, CONDITION_WILDCARD, &n->value);
    char *copy = pattern_memory(s->c->pattern, (size_t)n->value.bytes + 1);
    const char *wrong;

    if (c == NULL || copy == NULL ||
        (c->wildcard = pattern_memory(s->c->pattern, sizeof *c->wildcard)) == NULL)
        return -ENOMEM;
    memcpy(copy, n->value.text, n->value.bytes);
    wrong = wildcard_read(c->wildcard, copy, n->value.bytes);
    return wrong != NULL ? FAULT(s, n, "wildcard: %s", wrong) : 0;
}

/* One of the operators that take a text. */
static int text_add(struct site *s, enum condition_kind kind, const struct json_node *n)
{
    if (kind == CONDITION_FOLDED || kind == CONDITION_FOLDED_PREFIX ||
        kind == CONDITION_FOLDED_SUFFIX)
        return folded_add(s, kind, &n->value);
    if (kind == CONDITION_WILDCARD)
        return wildcard_add(s, n);
    return condition_add(s, kind, &n->value) != NULL ? 0 : -ENOMEM;
}

/* --- numbers and addresses -------------------------------------------------------------------- */

static int number_add(struct site *s, const struct value *value)
{
    struct condition *c = condition_add(s, CONDITION_NUMBER, value);

    if (c == NULL)
        return -ENOMEM;
    c->range.low = decimal_read(value->text, value->bytes);
    return 0;
}

static bool value_is(const struct value *v, const char *text)
{
    return v->kind == VALUE_TEXT && v->bytes == strlen(text) &&
           memcmp(v->text, text, v->bytes) == 0;
}

/* One comparison and its number. Returns the node behind them, or an error. */
static int64_t bound_take(struct site *s, struct condition *c, uint32_t at, bool is_second)
{
    const struct json_node *sign = node_at(s, at), *number = node_at(s, sign->next);
    bool low = value_is(&sign->value, ">") || value_is(&sign->value, ">=");
    bool high = value_is(&sign->value, "<") || value_is(&sign->value, "<=");
    bool equal = value_is(&sign->value, "=");

    if (!low && !high && !equal)
        return FAULT(s, sign,
                     "numeric: write a comparison here: \"=\", \"<\", \"<=\", \">\" or "
                     "\">=\"");
    if (is_second && !high)
        return FAULT(s, sign, "numeric: the second comparison must be \"<\" or \"<=\"");
    if (number->value.kind != VALUE_NUMBER)
        return FAULT(s, sign->next != 0 ? number : sign, "numeric: a number must follow \"%.*s\"",
                     (int)sign->value.bytes, sign->value.text);
    if (equal)
        c->kind = CONDITION_NUMBER;
    if (low || equal) {
        c->value = number->value;
        c->range.low = decimal_read(number->value.text, number->value.bytes);
        c->range.has_low = true;
        c->range.with_low = sign->value.bytes == 2;
    }
    if (high) {
        c->range.high_value = number->value;
        c->range.high = decimal_read(number->value.text, number->value.bytes);
        c->range.has_high = true;
        c->range.with_high = sign->value.bytes == 2;
    }
    if (number->next != 0 && (is_second || !low))
        return FAULT(s, node_at(s, number->next),
                     "numeric: only \">\" and \">=\" take a second comparison, as in "
                     "[\">\", 0, \"<=\", 5]");
    return number->next;
}

static int numeric_add(struct site *s, const struct json_node *n)
{
    struct condition *c;
    int64_t next;

    if (n->value.kind != VALUE_LIST || n->first == 0)
        return FAULT(s, n, "numeric takes a list such as [\">\", 0, \"<=\", 5]");
    c = condition_add(s, CONDITION_RANGE, &n->value);
    if (c == NULL)
        return -ENOMEM;
    next = bound_take(s, c, n->first, false);
    if (next > 0) {
        next = bound_take(s, c, (uint32_t)next, true);
        if (next == 0 && decimal_compare(&c->range.low, &c->range.high) >= 0)
            return FAULT(s, n, "numeric: the first number must be below the second one");
    }
    return (int)next;
}

static int cidr_add(struct site *s, const struct json_node *n)
{
    const char *text = n->value.text, *slash;
    uint32_t most, at;
    uint64_t bits;
    struct condition *c;

    slash = n->value.kind == VALUE_TEXT ? memchr(text, '/', n->value.bytes) : NULL;
    if (slash == NULL)
        return FAULT(s, n, "cidr takes a text such as \"10.0.0.0/24\" or \"2001:db8::/32\"");
    c = condition_add(s, CONDITION_CIDR, &n->value);
    if (c == NULL)
        return -ENOMEM;
    if (!net_read(&c->net, text, (uint32_t)(slash - text)))
        return FAULT(s, n, "cidr: there is no valid IPv4 or IPv6 address before the slash");
    most = 8u * c->net.bytes - 1;
    at = (uint32_t)(slash - text) + 1;
    if (text_uint64(text + at, n->value.bytes - at, &bits) < 0 || bits > most)
        return FAULT(
            s, n,
            "cidr: the number after the slash must be from 0 to %u; write a single address "
            "as text without a slash",
            most);
    c->net.bits = (uint8_t)bits;
    return 0;
}

/* --- anything-but ----------------------------------------------------------------------------- */

static const struct {
    const char *name;
    enum condition_kind kind;
} but_operators[] = {
    { "prefix", CONDITION_PREFIX },
    { "suffix", CONDITION_SUFFIX },
    { "equals-ignore-case", CONDITION_FOLDED },
    { "wildcard", CONDITION_WILDCARD },
};

static bool name_is(const struct json_node *n, const char *name)
{
    return n->name_bytes == strlen(name) && memcmp(n->name, name, n->name_bytes) == 0;
}

/* A value of anything-but, which stands alone or in a list. */
static int but_value_add(struct site *s, enum condition_kind kind, const struct json_node *n)
{
    if (kind == CONDITION_TEXT && n->value.kind == VALUE_NUMBER)
        return number_add(s, &n->value);
    if (n->value.kind != VALUE_TEXT)
        return FAULT(s, n, "anything-but takes %s",
                     kind == CONDITION_TEXT ? "texts or numbers" : "texts here");
    if (n->value.bytes == 0 && (kind == CONDITION_PREFIX || kind == CONDITION_SUFFIX))
        return FAULT(s, n, "the text is empty, so this excludes every text");
    return text_add(s, kind, n);
}

static int but_values_add(struct site *s, enum condition_kind kind, const struct json_node *n)
{
    const struct json_node *first = node_at(s, n->first), *v;
    int rc = 0;

    if (n->value.kind != VALUE_LIST)
        return but_value_add(s, kind, n);
    if (n->first == 0)
        return FAULT(s, n, "the list is empty; it needs at least one value");
    for (uint32_t i = n->first; i != 0 && rc == 0; i = v->next) {
        v = node_at(s, i);
        if (v->value.kind != first->value.kind)
            return FAULT(s, v, "anything-but takes either texts or numbers, not both");
        rc = but_value_add(s, kind, v);
    }
    return rc;
}

static int but_add(struct site *s, const struct json_node *n)
{
    struct condition *c = condition_add(s, CONDITION_BUT, &n->value);
    struct site inner = { s->c, s->f, c != NULL ? &c->but : NULL };
    const struct json_node *inside = node_at(s, n->first);

    if (c == NULL)
        return -ENOMEM;
    if (n->value.kind != VALUE_OBJECT)
        return but_values_add(&inner, CONDITION_TEXT, n);
    for (size_t i = 0; i < sizeof but_operators / sizeof *but_operators; i++)
        if (n->first != 0 && inside->next == 0 && name_is(inside, but_operators[i].name))
            return but_values_add(&inner, but_operators[i].kind, inside);
    return FAULT(s, n,
                 "anything-but takes a value, a list of values, or one of prefix, suffix, "
                 "equals-ignore-case and wildcard");
}

/* --- operators -------------------------------------------------------------------------------- */

static int exists_add(struct site *s, const struct json_node *n)
{
    if (n->value.kind != VALUE_TRUE && n->value.kind != VALUE_FALSE)
        return FAULT(s, n, "exists takes true or false");
    return condition_add(s, n->value.kind == VALUE_TRUE ? CONDITION_EXISTS : CONDITION_ABSENT,
                         &n->value) != NULL
               ? 0
               : -ENOMEM;
}

/* "prefix": "a", or "prefix": {"equals-ignore-case": "a"} */
static int end_add(struct site *s, const struct json_node *n, enum condition_kind kind,
                   enum condition_kind folded_kind)
{
    const struct json_node *inner = node_at(s, n->first);

    if (n->value.kind == VALUE_TEXT)
        return text_add(s, kind, n);
    if (n->value.kind == VALUE_OBJECT && n->first != 0 && inner->next == 0 &&
        name_is(inner, "equals-ignore-case") && inner->value.kind == VALUE_TEXT)
        return text_add(s, folded_kind, inner);
    return FAULT(s, n, "%.*s takes a text, or {\"equals-ignore-case\": \"...\"}",
                 (int)n->name_bytes, n->name);
}

static int prefix_add(struct site *s, const struct json_node *n)
{
    return end_add(s, n, CONDITION_PREFIX, CONDITION_FOLDED_PREFIX);
}

static int suffix_add(struct site *s, const struct json_node *n)
{
    return end_add(s, n, CONDITION_SUFFIX, CONDITION_FOLDED_SUFFIX);
}

static int whole_add(struct site *s, const struct json_node *n)
{
    if (n->value.kind != VALUE_TEXT)
        return FAULT(s, n, "%.*s takes a text", (int)n->name_bytes, n->name);
    return text_add(s,
                    name_is(n, "wildcard")  ? CONDITION_WILDCARD
                    : name_is(n, "exactly") ? CONDITION_TEXT
                                            : CONDITION_FOLDED,
                    n);
}

static const struct {
    const char *name;
    int (*add)(struct site *s, const struct json_node *n);
} operators[] = {
    { "prefix", prefix_add },  { "suffix", suffix_add },    { "equals-ignore-case", whole_add },
    { "wildcard", whole_add }, { "anything-but", but_add }, { "numeric", numeric_add },
    { "exists", exists_add },  { "cidr", cidr_add },        { "exactly", whole_add },
};

#define OPERATORS (sizeof operators / sizeof *operators)

bool is_operator(const struct json_node *name)
{
    for (size_t i = 0; i < OPERATORS; i++)
        if (name_is(name, operators[i].name))
            return true;
    return false;
}

static int unknown_operator(struct site *s, const struct json_node *n)
{
    const char *best = operators[0].name;
    char name[64];

    snprintf(name, sizeof name, "%.*s", (int)n->name_bytes, n->name);
    for (size_t i = 1; i < OPERATORS; i++)
        if (name_distance(name, operators[i].name) < name_distance(name, best))
            best = operators[i].name;
    return FAULT(s, n, "there is no operator \"%s\"; the nearest one is \"%s\"", name, best);
}

static int operator_add(struct site *s, const struct json_node *object)
{
    const struct json_node *n = node_at(s, object->first);

    if (object->first == 0)
        return FAULT(s, object, "an operator is missing between the braces");
    if (n->next != 0)
        return FAULT(s, node_at(s, n->next),
                     "write each operator in its own braces: [{...}, {...}]");
    for (size_t i = 0; i < OPERATORS; i++)
        if (name_is(n, operators[i].name))
            return operators[i].add(s, n);
    return unknown_operator(s, n);
}

/* --- a field's list --------------------------------------------------------------------------- */

static int value_add(struct site *s, const struct json_node *n)
{
    struct condition *c;

    switch (n->value.kind) {
    case VALUE_OBJECT:
        return operator_add(s, n);
    case VALUE_LIST:
        return FAULT(s, n, "a list must not contain a list; write all values in one");
    case VALUE_NUMBER:
        return number_add(s, &n->value);
    case VALUE_TEXT:
        c = condition_add(s, CONDITION_TEXT, &n->value);
        if (c == NULL)
            return -ENOMEM;
        if (!net_read(&c->net, n->value.text, n->value.bytes)) /* which has many spellings */
            c->net.bytes = 0;
        return 0;
    default:
        return condition_add(s, CONDITION_WORD, &n->value) != NULL ? 0 : -ENOMEM;
    }
}

/* Collects the wildcards of the list c, those under anything-but too. */
static size_t wildcards_find(const struct condition *c, const struct wildcard **ret, size_t n)
{
    for (; c != NULL && n <= WILDCARD_PLACES_MAX; c = c->next) {
        if (c->kind == CONDITION_WILDCARD && c->wildcard->stars > 0)
            ret[n++] = c->wildcard;
        else if (c->kind == CONDITION_BUT)
            n = wildcards_find(c->but, ret, n);
    }
    return n;
}

int compile_conditions(const struct compiler *c, struct pattern_field *f,
                       const struct json_node *list)
{
    const struct wildcard *wildcard[WILDCARD_PLACES_MAX + 1];
    struct site s = { c, f, &f->conditions };
    int rc = 0;

    if (list->first == 0)
        return FAULT(&s, list, "the list is empty; it needs at least one value");
    for (uint32_t i = list->first; i != 0 && rc == 0; i = node_at(&s, i)->next)
        rc = value_add(&s, node_at(&s, i));
    for (const struct condition *k = f->conditions; k != NULL; k = k->next)
        f->may_be_absent |= k->kind == CONDITION_ABSENT;
    if (rc == 0)
        rc = wildcard_places(wildcard, wildcards_find(f->conditions, wildcard, 0));
    if (rc > (int)WILDCARD_PLACES_MAX)
        return FAULT(&s, list,
                     "the wildcards are too complex; use fewer asterisks, or less repeated "
                     "text after them");
    return rc < 0 ? rc : 0;
}
