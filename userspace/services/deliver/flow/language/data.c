/*
 * data.c - writes compact JSON, and finds and reads the values in it.
 */
#include "deliver/flow/language/data.h"

#include <assert.h>
#include <ctype.h>

#include "base/json/json_text.h"
#include "base/date.h"
#include "base/utf8.h"
#include "base/json/json_number.h"

/* --- writing ---------------------------------------------------------------------------------- */

/* It uses the short escapes, as AWS does: States.JsonToString and States.Hash show them. */
void asl_string_put(struct buffer *out, struct asl_text plain)
{
    static const char meant[] = "\"\\\b\f\n\r\t", written[] = "\"\\bfnrt";
    const char *at = plain.at, *end = at + plain.bytes;

    buffer_put(out, "\"", 1);
    while (at < end) {
        size_t n = (size_t)(json_plain_skip(at, end) - at);
        const char *escape = n == 0 ? memchr(meant, *at, sizeof meant - 1) : NULL;

        if (escape != NULL)
            buffer_put(out, (char[]){ '\\', written[escape - meant] }, 2);
        else if ((unsigned char)*at < 0x20)
            buffer_print(out, "\\u%04x", *at);
        else if (n > 0 || (n = utf8_bytes(at, (size_t)(end - at))) > 0)
            buffer_put(out, at, n);
        else
            buffer_put_text(out, "\xef\xbf\xbd");
        at += n > 0 ? n : 1;
    }
    buffer_put(out, "\"", 1);
}

static uint32_t unescaped(const char **at, const char *end)
{
    uint32_t c = 0;

    if (**at != '\\')
        return (unsigned char)*(*at)++;
    json_escape_read(at, end, &c);
    assert(c < 0x80); /* asl_string_put() escapes nothing else */
    return c;
}

void asl_plain_put(struct buffer *out, struct asl_text string)
{
    const char *end = string.at + string.bytes - 1;
    char *to = buffer_room(out, string.bytes);

    for (const char *at = string.at + 1; to != NULL && at < end; out->bytes++)
        *to++ = (char)unescaped(&at, end);
}

void asl_comma_put(struct buffer *out)
{
    if (out->bytes > 0 && out->at[out->bytes - 1] != '[' && out->at[out->bytes - 1] != '{')
        buffer_put(out, ",", 1);
}

void asl_node_put(struct buffer *out, const struct json_tree *t, const struct json_node *node)
{
    static const char *const word[] = {
        [VALUE_NULL] = "null", [VALUE_FALSE] = "false", [VALUE_TRUE] = "true"
    };
    const struct value *v = &node->value;

    if (v->kind == VALUE_TEXT) {
        asl_string_put(out, (struct asl_text){ v->text, v->bytes });
    } else if (v->kind == VALUE_NUMBER) {
        buffer_put(out, v->text, v->bytes);
    } else if (v->kind == VALUE_LIST || v->kind == VALUE_OBJECT) {
        buffer_put(out, v->kind == VALUE_LIST ? "[" : "{", 1);
        JSON_EACH (entry, t, node) {
            asl_comma_put(out);
            if (v->kind == VALUE_OBJECT) {
                asl_string_put(out, (struct asl_text){ entry->name, entry->name_bytes });
                buffer_put(out, ":", 1);
            }
            asl_node_put(out, t, entry);
        }
        buffer_put(out, v->kind == VALUE_LIST ? "]" : "}", 1);
    } else {
        buffer_put_text(out, word[v->kind]);
    }
}

static int strict_read(struct buffer *out, struct asl_text json, struct text_fault *fault)
{
    struct json_tree tree;
    int rc = json_tree_read(&tree, json.at, json.bytes, fault);

    if (rc == 0 && buffer_room(out, json.bytes) != NULL)
        asl_node_put(out, &tree, &tree.node[1]);
    json_tree_fini(&tree);
    return out->failed ? -ENOMEM : rc;
}

/* 'h' for the escape of a pair's first half, 'l' for that of its second half, or 0. */
static char half_at(const char *at, const char *end)
{
    if (end - at < 6 || at[0] != '\\' || at[1] != 'u' || (at[2] | 0x20) != 'd' ||
        !isxdigit((unsigned char)at[4]) || !isxdigit((unsigned char)at[5]))
        return 0;
    return memchr("89abAB", at[3], 6) != NULL ? 'h' : memchr("cdefCDEF", at[3], 8) ? 'l' : 0;
}

int asl_data_read(struct buffer *out, struct asl_text json, struct text_fault *fault)
{
    struct buffer copy = { 0 };
    int rc = strict_read(out, json, fault);
    bool is_mended = false;

    if (rc != -EINVAL || json.bytes > JSON_TREE_BYTES_MAX)
        return rc;
    asl_put(&copy, json);
    for (size_t i = 0; i < copy.bytes; i++) {
        char *const at = copy.at + i, *const end = copy.at + copy.bytes;
        const char half = half_at(at, end);

        if (half == 'h' && half_at(at + 6, end) == 'l') {
            i += 11;
        } else if (half != 0) {
            memcpy(at + 2, (const char[]){ 'f', 'f', 'f', 'd' }, 4);
            is_mended = true;
        } else {
            i += *at == '\\';
        }
    }
    rc = copy.failed ? -ENOMEM : is_mended ? strict_read(out, asl_text_in(&copy), fault) : rc;
    buffer_fini(&copy);
    return rc;
}

/* --- finding ---------------------------------------------------------------------------------- */

enum value_kind asl_kind(struct asl_text value)
{
    static const char first[] = "nft\"[{";
    static const enum value_kind kind[] = { VALUE_NULL, VALUE_FALSE, VALUE_TRUE,
                                            VALUE_TEXT, VALUE_LIST,  VALUE_OBJECT };

    if (value.bytes == 0)
        return VALUE_NONE;
    for (size_t i = 0; i < sizeof kind / sizeof kind[0]; i++) {
        if (value.at[0] == first[i])
            return kind[i];
    }
    return VALUE_NUMBER;
}

static bool is_mark(char c)
{
    return c == ',' || c == ':' || c == '[' || c == ']' || c == '{' || c == '}';
}

struct asl_text asl_token(const char *at, const char *end)
{
    const char *p = at + 1;

    assert(at < end);
    if (*at == '"') {
        while (*(p = json_plain_skip(p, end)) != '"')
            p += *p == '\\' ? 2 : 1;
        p++;
    } else if (!is_mark(*at)) {
        while (p < end && !is_mark(*p))
            p++;
    }
    return (struct asl_text){ at, (size_t)(p - at) };
}

static struct asl_text value_at(const char *at, const char *end)
{
    const char *p = at;
    size_t depth = 0;

    do {
        depth += *p == '[' || *p == '{';
        depth -= *p == ']' || *p == '}';
        p += asl_token(p, end).bytes;
    } while (depth > 0);
    return (struct asl_text){ at, (size_t)(p - at) };
}

bool asl_entry_next(struct asl_entry *e)
{
    const char *end = e->whole.at + e->whole.bytes;
    const char *at = (e->value.at != NULL ? e->value.at + e->value.bytes : e->whole.at) + 1;

    assert(e->whole.at[0] == '[' || e->whole.at[0] == '{');
    if (at >= end - 1)
        return false;
    if (e->whole.at[0] == '{') {
        e->name = asl_token(at, end);
        at += e->name.bytes + 1;
    }
    e->value = value_at(at, end);
    return true;
}

struct asl_text asl_member(struct asl_text object, struct asl_text quoted_name)
{
    if (asl_kind(object) != VALUE_OBJECT)
        return ASL_NONE;
    for (struct asl_entry entry = { .whole = object }; asl_entry_next(&entry);) {
        if (asl_same(entry.name, quoted_name))
            return entry.value;
    }
    return ASL_NONE;
}

size_t asl_count(struct asl_text list)
{
    size_t n = 0;

    for (struct asl_entry entry = { .whole = list }; asl_entry_next(&entry);)
        n++;
    return n;
}

struct asl_text asl_item(struct asl_text list, int64_t index)
{
    if (asl_kind(list) != VALUE_LIST)
        return ASL_NONE;
    if (index < 0)
        index += (int64_t)asl_count(list);
    for (struct asl_entry entry = { .whole = list }; index >= 0 && asl_entry_next(&entry);) {
        if (index-- == 0)
            return entry.value;
    }
    return ASL_NONE;
}

/* --- reading ---------------------------------------------------------------------------------- */

int asl_order(struct asl_text a, struct asl_text b)
{
    const char *p = a.at + 1, *p_end = a.at + a.bytes - 1;
    const char *q = b.at + 1, *q_end = b.at + b.bytes - 1;

    if (asl_kind(a) == VALUE_NUMBER) {
        struct decimal x = decimal_read(a.at, a.bytes), y = decimal_read(b.at, b.bytes);

        return decimal_compare(&x, &y);
    }
    while (p < p_end && q < q_end) {
        int difference = (int)unescaped(&p, p_end) - (int)unescaped(&q, q_end);

        if (difference != 0)
            return difference;
    }
    return (p < p_end) - (q < q_end);
}

bool asl_integer(struct asl_text value, bool rounded, int64_t *ret)
{
    struct decimal d;
    __int128 n;
    bool exact;

    if (asl_kind(value) != VALUE_NUMBER)
        return false;
    d = decimal_read(value.at, value.bytes);
    n = decimal_units(&d, 0, &exact);
    if (n < INT64_MIN || n > INT64_MAX || (!exact && (!rounded || n == INT64_MAX)))
        return false;
    *ret = (int64_t)n + (decimal_units(&d, 1, &exact) - 10 * n >= 5);
    return true;
}

/* Reads a number for each run of zeros in the form. The closing quote of the string stops it. */
static bool form_read(const char **at, const char *form, int32_t *ret)
{
    for (*ret = 0; *form != '\0'; form++, ++*at) {
        if (*form == '0' ? **at < '0' || **at > '9' : **at != *form)
            return false;
        if (*form == '0')
            *ret = *ret * 10 + (**at - '0');
        else
            *++ret = 0;
    }
    return true;
}

bool asl_timestamp(struct asl_text value, __int128 *ret_ns)
{
    const char *at;
    int32_t t[6], zone[2] = { 0, 0 }, sign;
    int64_t fraction_ns = 0, unit_ns = 1000000000, s;

    if (asl_kind(value) != VALUE_TEXT)
        return false;
    at = value.at + 1;
    if (!form_read(&at, "0000-00-00T00:00:00", t))
        return false;
    if (at[0] == '.' && at[1] >= '0' && at[1] <= '9') {
        for (at++; *at >= '0' && *at <= '9'; at++)
            fraction_ns += (*at - '0') * (unit_ns /= 10);
    }
    sign = (*at == '+') - (*at == '-');
    if (*at++ != 'Z' && (sign == 0 || !form_read(&at, "00:00", zone)))
        return false;
    if (*at != '"' || t[1] < 1 || t[1] > 12 || t[2] < 1 || t[2] > date_month_days(t[0], t[1]) ||
        t[3] > 23 || t[4] > 59 || t[5] > 59 || zone[0] > 23 || zone[1] > 59)
        return false;
    s = (int64_t)date_to_days(t[0], t[1], t[2]) * DAY_S + t[3] * 3600 + t[4] * 60 + t[5];
    *ret_ns = (__int128)(s - sign * (zone[0] * 3600 + zone[1] * 60)) * 1000000000 + fraction_ns;
    return true;
}
