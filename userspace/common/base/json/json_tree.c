/*
 * json_tree.c - see json_tree.h.
 */
#include "base/json/json_tree.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json/json_scan.h"
#include "base/json/json_text.h"
#include "base/utf8.h"

struct reader {
    struct json_tree *tree;
    const char *text;
    size_t bytes, at;
    char *texts_end; /* texts go here; each has a quote or a comma that makes room for its NUL */
    struct text_fault *fault;
    unsigned depth;
    bool loose_numbers;
};

#define SHORT_BYTES 16u /* most texts have no more, and are copied without a call */

#define FAULT(r, ...) text_fault((r)->fault, (r)->text, (r)->at, __VA_ARGS__)

static char peek(const struct reader *r) { return r->at < r->bytes ? r->text[r->at] : '\0'; }

static inline void blanks_skip(struct reader *r)
{
    r->at = (size_t)(json_blanks_skip(r->text + r->at, r->text + r->bytes) - r->text);
}

static inline int node_add(struct reader *r, uint32_t *ret)
{
    struct json_tree *t = r->tree;

    if (!ALLOC_GROW(t->node, t->room, t->nodes + 1))
        return -ENOMEM;
    t->node[t->nodes] = (struct json_node){ .at = (uint32_t)r->at };
    *ret = t->nodes++;
    return 0;
}

/* --- scalars ---------------------------------------------------------------------------------- */

static inline void bytes_copy(struct reader *r, size_t from, size_t bytes)
{
    char *const to = r->texts_end;

    r->texts_end += bytes;
    if (bytes <= SHORT_BYTES && r->bytes - from >= SHORT_BYTES)
        memcpy(to, r->text + from, SHORT_BYTES);
    else
        memcpy(to, r->text + from, bytes);
}

/* Copies bytes from where the reader is. */
static inline void bytes_take(struct reader *r, size_t bytes)
{
    bytes_copy(r, r->at, bytes);
    r->at += bytes;
}

static int escape_take(struct reader *r)
{
    const char *at = r->text + r->at;
    uint32_t c;
    const char *wrong = json_escape_read(&at, r->text + r->bytes, &c);

    r->at = (size_t)(at - r->text);
    if (wrong != NULL)
        return FAULT(r, "%s", wrong);
    r->texts_end = utf8_put(r->texts_end, c);
    return 0;
}

/* A character of a text that is neither plain nor its end. */
static int special_take(struct reader *r)
{
    size_t n = utf8_bytes(r->text + r->at, r->bytes - r->at);

    if (peek(r) == '\\')
        return escape_take(r);
    if (n == 0)
        return FAULT(r, "this byte is not UTF-8");
    if (n == 1)
        return FAULT(r, "a control character in a text; the closing quote may be missing");
    bytes_take(r, n);
    return 0;
}

__attribute__((noinline)) static int any_text_take(struct reader *r, const char **ret,
                                                   uint32_t *ret_bytes)
{
    size_t begin = r->at++;

    *ret = r->texts_end;
    for (;;) {
        const char *at = r->text + r->at;

        bytes_take(r, (size_t)(json_plain_skip(at, r->text + r->bytes) - at));
        if (peek(r) == '"')
            break;
        if (r->at == r->bytes) {
            r->at = begin;
            return FAULT(r, "this text has no closing quote");
        }
        if (special_take(r) < 0)
            return -EINVAL;
    }
    r->at++;
    *ret_bytes = (uint32_t)(r->texts_end - *ret);
    *r->texts_end++ = '\0';
    return 0;
}

/* From a quote to the end of the next one. A short and plain text is copied last, because the
 * compiler must load all of the reader again after that. */
__attribute__((always_inline)) static inline int text_take(struct reader *r, const char **ret,
                                                           uint32_t *ret_bytes)
{
    const char *const from = r->text + r->at + 1;
    char *const to = r->texts_end;
    size_t n;

    if (r->bytes - r->at <= SHORT_BYTES + 1)
        return any_text_take(r, ret, ret_bytes);
    n = (size_t)(json_plain_skip(from, from + SHORT_BYTES) - from);
    if (from[n] != '"')
        return any_text_take(r, ret, ret_bytes);
    r->at += n + 2;
    r->texts_end = to + n + 1;
    *ret = to;
    *ret_bytes = (uint32_t)n;
    memcpy(to, from, SHORT_BYTES);
    to[n] = '\0';
    return 0;
}

/* Takes what the reader has passed since `from` as a number. */
static int number_keep(struct reader *r, size_t from, struct value *ret)
{
    *ret = (struct value){ VALUE_NUMBER, (uint32_t)(r->at - from), r->texts_end };
    bytes_copy(r, from, r->at - from);
    *r->texts_end++ = '\0';
    return 0;
}

static inline bool word_skip(struct reader *r, const char *word)
{
    size_t n = strlen(word);
    bool found = r->bytes - r->at >= n && memcmp(r->text + r->at, word, n) == 0;

    r->at += found ? n : 0;
    return found;
}

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

/* Returns false if no number begins here. */
static bool loose_number_skip(struct reader *r)
{
    char c = peek(r);

    if (word_skip(r, "NaN") || word_skip(r, "Infinity") || word_skip(r, "-Infinity"))
        return true;
    if (c != '-' && !is_digit(c))
        return false;
    for (; is_digit(c) || c == '.' || c == '-' || c == '+' || c == 'e' || c == 'E'; c = peek(r))
        r->at++;
    return true;
}

static inline size_t digits_skip(struct reader *r)
{
    size_t from = r->at, at = from;

    while (at < r->bytes && is_digit(r->text[at]))
        at++;
    r->at = at;
    return at - from;
}

/* -?(0|[1-9][0-9]*)(.[0-9]+)?([eE][-+]?[0-9]+)? */
static int number_take(struct reader *r, struct value *ret)
{
    size_t from = r->at, exponent;
    bool zero;

    r->at += peek(r) == '-';
    zero = peek(r) == '0';
    if (digits_skip(r) != 1 && zero) {
        r->at = from;
        return FAULT(r, "a number must not begin with 0 and another digit");
    }
    if (r->at == from || r->text[r->at - 1] == '-')
        return FAULT(r, "a digit is missing");
    if (peek(r) == '.') {
        r->at++;
        if (digits_skip(r) == 0)
            return FAULT(r, "a digit is missing after the point");
    }
    if (peek(r) == 'e' || peek(r) == 'E') {
        r->at++;
        r->at += peek(r) == '-' || peek(r) == '+';
        exponent = digits_skip(r);
        if (exponent == 0 || exponent > 9)
            return FAULT(r, "an exponent has one to nine digits");
    }
    return number_keep(r, from, ret);
}

/* A value that has neither quotes nor brackets. */
static int bare_take(struct reader *r, struct value *ret)
{
    const size_t from = r->at;

    if (r->loose_numbers && loose_number_skip(r))
        return number_keep(r, from, ret);
    if (peek(r) == '-' || is_digit(peek(r)))
        return number_take(r, ret);
    ret->kind = word_skip(r, "null")    ? VALUE_NULL
                : word_skip(r, "true")  ? VALUE_TRUE
                : word_skip(r, "false") ? VALUE_FALSE
                                        : VALUE_NONE;
    if (ret->kind != VALUE_NONE)
        return 0;
    if (r->at == r->bytes)
        return FAULT(r, "a value is missing at the end");
    return FAULT(r, "this is not JSON; write text in double quotes");
}

/* --- lists and objects ------------------------------------------------------------------------ */

#define MEMBERS_FEW 24u /* comparing each with each is then quicker than sorting */

static int names_compare(const void *a, const void *b)
{
    const struct json_node *x = a, *y = b;

    if (x->name_bytes != y->name_bytes)
        return x->name_bytes > y->name_bytes ? 1 : -1;
    if (x->name[0] != y->name[0])
        return x->name[0] - y->name[0];
    return memcmp(x->name, y->name, x->name_bytes);
}

static int name_twice(struct reader *r, const struct json_node *a, const struct json_node *b)
{
    r->at = a->at > b->at ? a->at : b->at;
    return FAULT(r, "the name \"%.*s\" is used twice; remove the duplicate",
                 (int)(a->name_bytes < 60 ? a->name_bytes : 60), a->name);
}

static int many_names_check(struct reader *r, uint32_t object, uint32_t members)
{
    const struct json_node *node = r->tree->node;
    struct json_node *sorted = calloc(members, sizeof *sorted);
    uint32_t n = 0;
    int rc = 0;

    if (sorted == NULL)
        return -ENOMEM;
    for (uint32_t i = node[object].first; i != 0; i = node[i].next)
        sorted[n++] = node[i];
    assert(n == members);
    qsort(sorted, n, sizeof *sorted, names_compare);
    for (uint32_t i = 1; i < n && rc == 0; i++) {
        if (names_compare(&sorted[i - 1], &sorted[i]) == 0)
            rc = name_twice(r, &sorted[i - 1], &sorted[i]);
    }
    free(sorted);
    return rc;
}

/* Readers disagree on which of two equal names counts, so there is none. */
static int names_check(struct reader *r, uint32_t object, uint32_t members)
{
    const struct json_node *node = r->tree->node;

    if (members > MEMBERS_FEW)
        return many_names_check(r, object, members);
    for (uint32_t i = node[object].first; i != 0; i = node[i].next) {
        for (uint32_t j = node[i].next; j != 0; j = node[j].next) {
            if (names_compare(&node[i], &node[j]) == 0)
                return name_twice(r, &node[i], &node[j]);
        }
    }
    return 0;
}

__attribute__((always_inline)) static inline int value_take(struct reader *r, uint32_t *ret);

/* A name and its value. */
static int member_take(struct reader *r, uint32_t *ret)
{
    uint32_t bytes = 0, at = (uint32_t)r->at;
    const char *name;
    int rc;

    if (peek(r) != '"')
        return FAULT(r, "a name in double quotes is missing");
    rc = text_take(r, &name, &bytes);
    if (rc < 0)
        return rc;
    blanks_skip(r);
    if (peek(r) != ':')
        return FAULT(r, "a colon is missing after the name");
    r->at++;
    rc = value_take(r, ret);
    if (rc < 0)
        return rc;
    r->tree->node[*ret].name = name;
    r->tree->node[*ret].name_bytes = bytes;
    r->tree->node[*ret].at = at;
    return 0;
}

static int entries_take(struct reader *r, uint32_t parent, bool is_object)
{
    char end = is_object ? '}' : ']';
    uint32_t last = 0, entry = 0, entries = 0;
    uint64_t names = 0, twice = 0; /* bits of json_name_bit() */
    int rc;

    r->at++;
    blanks_skip(r);
    if (peek(r) == end) {
        r->at++;
        return 0;
    }
    for (;; r->at++) {
        blanks_skip(r);
        rc = is_object ? member_take(r, &entry) : value_take(r, &entry);
        if (rc < 0)
            return rc;
        if (is_object) {
            const uint64_t bit =
                json_name_bit(r->tree->node[entry].name, r->tree->node[entry].name_bytes);

            twice |= names & bit;
            names |= bit;
        }
        if (last == 0)
            r->tree->node[parent].first = entry;
        else
            r->tree->node[last].next = entry;
        last = entry;
        entries++;
        blanks_skip(r);
        if (peek(r) != ',')
            break;
    }
    if (peek(r) != end)
        return FAULT(r, "a comma or %c is missing", end);
    r->at++;
    return twice != 0 ? names_check(r, parent, entries) : 0;
}

__attribute__((noinline)) static int nested_take(struct reader *r, uint32_t node)
{
    const bool is_object = peek(r) == '{';
    int rc;

    assert(node < r->tree->nodes);
    if (r->depth == JSON_TREE_DEPTH_MAX)
        return FAULT(r, "lists and objects are nested more than %u levels deep",
                     JSON_TREE_DEPTH_MAX);
    r->tree->node[node].value.kind = is_object ? VALUE_OBJECT : VALUE_LIST;
    if (++r->depth > r->tree->depth)
        r->tree->depth = r->depth;
    rc = entries_take(r, node, is_object);
    r->depth--;
    return rc;
}

static inline int value_take(struct reader *r, uint32_t *ret)
{
    struct value *value;
    int rc;

    blanks_skip(r);
    rc = node_add(r, ret);
    if (rc < 0)
        return rc;
    value = &r->tree->node[*ret].value;
    if (peek(r) == '"') {
        value->kind = VALUE_TEXT;
        rc = text_take(r, &value->text, &value->bytes);
    } else {
        rc = peek(r) == '{' || peek(r) == '[' ? nested_take(r, *ret) : bare_take(r, value);
    }
    r->tree->node[*ret].end = (uint32_t)r->at;
    return rc;
}

static int first_read(struct reader *r)
{
    struct json_tree *t = r->tree;
    uint32_t none, whole;
    int rc;

    t->nodes = t->depth = 0;
    if (r->bytes > JSON_TREE_BYTES_MAX && r->bytes > t->bytes_max)
        return FAULT(r, "longer than %u bytes", JSON_TREE_BYTES_MAX);
    if (!ALLOC_GROW(t->texts, t->texts_room, r->bytes + 1 + SHORT_BYTES) || node_add(r, &none) < 0)
        return -ENOMEM;
    assert(none == 0 && t->texts_room > r->bytes + SHORT_BYTES);
    r->texts_end = t->texts;
    rc = value_take(r, &whole);
    assert(rc < 0 || (whole == 1 && r->texts_end <= t->texts + r->bytes + 1));
    return rc;
}

static int tree_read(struct json_tree *ret, const char *text, size_t bytes, bool loose_numbers,
                     struct text_fault *fault)
{
    struct reader r = {
        .tree = ret, .text = text, .bytes = bytes, .fault = fault, .loose_numbers = loose_numbers
    };
    int rc;

    *ret = (struct json_tree){ 0 };
    rc = first_read(&r);
    if (rc < 0)
        return rc;
    blanks_skip(&r);
    return r.at == bytes ? 0 : FAULT(&r, "there is more text after the JSON value");
}

int json_tree_read_first(struct json_tree *t, const char *text, size_t bytes,
                         struct text_fault *fault)
{
    return first_read(&(struct reader){ .tree = t, .text = text, .bytes = bytes, .fault = fault });
}

int json_tree_read(struct json_tree *ret, const char *text, size_t bytes, struct text_fault *fault)
{
    return tree_read(ret, text, bytes, false, fault);
}

int json_tree_read_loose(struct json_tree *ret, const char *text, size_t bytes,
                         struct text_fault *fault)
{
    return tree_read(ret, text, bytes, true, fault);
}

void json_tree_fini(struct json_tree *t)
{
    free(t->node);
    free(t->texts);
    *t = (struct json_tree){ 0 };
}
