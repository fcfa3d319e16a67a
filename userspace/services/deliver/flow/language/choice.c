/*
 * choice.c - reads and tests the rules of a Choice state.
 */
#include "deliver/flow/language/choice.h"

#include <stdio.h>

#include "pattern/wildcard.h"

enum type { STRING, NUMERIC, TIMESTAMP, BOOLEAN, NULL_TYPE, PRESENT, TYPES };
enum test { COMPARES, MATCHES, IS, AND, OR, NOT };
enum { BELOW = 1, SAME = 2, ABOVE = 4 };

struct asl_condition {
    enum test test;
    enum type type;
    unsigned accepted; /* of BELOW, SAME and ABOVE */
    const struct asl_expression *variable, *operand;
    struct wildcard *wildcard;
    const struct asl_condition *first, *next;
};

static bool has_type(struct asl_text v, enum type type)
{
    enum value_kind kind = asl_kind(v);
    __int128 ns;

    return type == STRING      ? kind == VALUE_TEXT
           : type == NUMERIC   ? kind == VALUE_NUMBER
           : type == TIMESTAMP ? asl_timestamp(v, &ns)
           : type == BOOLEAN   ? kind == VALUE_TRUE || kind == VALUE_FALSE
           : type == NULL_TYPE ? kind == VALUE_NULL
                               : kind != VALUE_NONE;
}

/* --- reading ---------------------------------------------------------------------------------- */

static bool prefix_take(const char **name, const char *prefix)
{
    bool found = strncmp(*name, prefix, strlen(prefix)) == 0;

    *name += found ? strlen(prefix) : 0;
    return found;
}

/* Takes a name such as NumericLessThanEqualsPath apart. False if it is no operator. */
static bool operator_read(const char *name, struct asl_condition *c, bool *ret_has_path)
{
    static const char *const types[TYPES] = { "String",  "Numeric", "Timestamp",
                                              "Boolean", "Null",    "Present" };

    *ret_has_path = false;
    if (asl_listed("And Or Not", name)) {
        c->test = name[0] == 'A' ? AND : name[0] == 'O' ? OR : NOT;
        return true;
    }
    c->test = prefix_take(&name, "Is") ? IS : COMPARES;
    for (c->type = 0; c->type < TYPES && !prefix_take(&name, types[c->type]);)
        c->type++;
    if (c->test == IS)
        return c->type < TYPES && *name == '\0';
    if (c->type == STRING && strcmp(name, "Matches") == 0) {
        c->test = MATCHES;
        return true;
    }
    c->accepted = c->type >= BOOLEAN                  ? 0
                  : prefix_take(&name, "LessThan")    ? BELOW
                  : prefix_take(&name, "GreaterThan") ? ABOVE
                                                      : 0;
    c->accepted |= prefix_take(&name, "Equals") ? SAME : 0;
    *ret_has_path = prefix_take(&name, "Path");
    return c->type <= BOOLEAN && c->accepted != 0 && *name == '\0';
}

static bool parts_read(struct asl_reader *r, const struct json_node *op, struct asl_condition *c)
{
    const struct asl_condition **link = &c->first;

    if (c->test == NOT)
        return (c->first = asl_condition_read(r, op, false)) != NULL;
    if (!asl_expect(r, op, VALUE_LIST))
        return false;
    JSON_EACH (rule, &r->tree, op) {
        struct asl_condition *part = asl_condition_read(r, rule, false);

        if (part == NULL)
            return false;
        *link = part;
        link = &part->next;
    }
    return true;
}

static bool matches_read(struct asl_reader *r, const struct json_node *op, struct asl_condition *c)
{
    char *text = asl_expect(r, op, VALUE_TEXT) ? asl_alloc(r, op->value.bytes) : NULL;
    const char *wrong;

    c->wildcard = asl_alloc(r, sizeof *c->wildcard);
    if (text == NULL || c->wildcard == NULL)
        return false;
    memcpy(text, op->value.text, op->value.bytes);
    wrong = wildcard_read(c->wildcard, text, op->value.bytes);
    return wrong == NULL || asl_refuse(r, op, "StringMatches: %s", wrong);
}

static bool operand_read(struct asl_reader *r, const struct json_node *op, struct asl_condition *c)
{
    static const char *const wanted[] = { "a string", "a number",
                                          "a timestamp such as 2026-03-14T01:59:00Z",
                                          "true or false" };
    enum type type = c->test == IS ? BOOLEAN : c->type;

    c->operand = asl_constant_read(r, op);
    return c->operand != NULL && (has_type(c->operand->literal, type) ||
                                  asl_refuse(r, op, "%s must be %s", op->name, wanted[type]));
}

struct asl_condition *asl_condition_read(struct asl_reader *r, const struct json_node *rule,
                                         bool at_top)
{
    struct asl_condition *c = asl_alloc(r, sizeof *c);
    const struct json_node *op, *variable;
    bool has_path = false;
    char fields[80];

    if (c == NULL || !asl_expect(r, rule, VALUE_OBJECT))
        return NULL;
    op = json_node_at(&r->tree, rule->first);
    while (op != NULL && !operator_read(op->name, c, &has_path))
        op = json_node_at(&r->tree, op->next);
    snprintf(fields, sizeof fields, "%s%s%s", at_top ? "Next " : "",
             op == NULL || c->test < AND ? "Variable " : "", op != NULL ? op->name : "");
    asl_fields_check(r, rule, op != NULL ? "this rule, which has its operator" : "a rule", fields);
    if (op == NULL) {
        asl_refuse(r, rule, "the rule has no operator, such as StringEquals");
    } else if (c->test >= AND) {
        parts_read(r, op, c);
    } else if ((variable = asl_require(r, rule, "Variable", VALUE_TEXT)) != NULL) {
        c->variable = asl_expression_read(r, variable, ASL_ANY_PATH);
        if (has_path)
            c->operand = asl_expression_read(r, op, ASL_ANY_PATH);
        else if (c->test == MATCHES)
            matches_read(r, op, c);
        else
            operand_read(r, op, c);
    }
    return r->rc == 0 ? c : NULL;
}

/* --- testing ---------------------------------------------------------------------------------- */

static bool compares(const struct asl_condition *c, struct asl_text a, struct asl_text b)
{
    __int128 a_ns, b_ns;
    int order;

    if (!has_type(a, c->type) || !has_type(b, c->type))
        return false;
    if (c->type == TIMESTAMP && asl_timestamp(a, &a_ns) && asl_timestamp(b, &b_ns))
        order = (a_ns > b_ns) - (a_ns < b_ns);
    else
        order = c->type == BOOLEAN ? !asl_same(a, b) : asl_order(a, b);
    return (c->accepted & (order < 0 ? BELOW : order == 0 ? SAME : ABOVE)) != 0;
}

static bool test_holds(struct asl_eval *e, const struct asl_condition *c, struct asl_text input)
{
    struct buffer left = { 0 }, right = { 0 };
    struct asl_text a = c->type == PRESENT ? asl_path_get(e, c->variable->path, input, &left)
                                           : asl_evaluate(e, c->variable, input, &left);
    struct asl_text b = c->test == MATCHES ? a : asl_evaluate(e, c->operand, input, &right);
    bool holds = asl_spend(e, a.bytes + b.bytes);

    if (c->test == IS) {
        holds = holds && has_type(a, c->type) == (asl_kind(b) == VALUE_TRUE);
    } else if (c->test == COMPARES) {
        holds = holds && compares(c, a, b);
    } else if ((holds = holds && has_type(a, STRING))) {
        asl_plain_put(&right, a);
        holds = asl_fits(e, &right) && wildcard_match(c->wildcard, right.at, right.bytes);
    }
    buffer_fini(&left);
    buffer_fini(&right);
    return holds;
}

bool asl_condition_holds(struct asl_eval *e, const struct asl_condition *c, struct asl_text input)
{
    if (c->test < AND)
        return test_holds(e, c, input);
    if (c->test == NOT)
        return !asl_condition_holds(e, c->first, input);
    for (const struct asl_condition *part = c->first; part && !e->failed; part = part->next) {
        if (asl_condition_holds(e, part, input) == (c->test == OR))
            return c->test == OR;
    }
    return c->test == AND;
}
