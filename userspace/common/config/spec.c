/*
 * spec.c - see spec.h.
 */
#include "config/spec.h"

#include <errno.h>
#include <string.h>

#include "base/distance.h"
#include "base/format_rest.h"
#include "config/quantity.h"

#define DIGITS "0123456789"

int spec_fault(struct text_fault *ret, const struct yaml_node *n, const char *format, ...)
{
    ret->line = n->line;
    ret->column = n->column;
    FORMAT_REST(ret->sentence, sizeof ret->sentence, format);
    return -EINVAL;
}

static const char *listed(const char *const *words, char *ret, size_t bytes)
{
    size_t at = 0;

    for (unsigned i = 0; words[i] != NULL && at < bytes; i++)
        at += (size_t)snprintf(ret + at, bytes - at, "%s%s", i == 0 ? "" : ", ", words[i]);
    return ret;
}

static int place_among(const char *const *words, const char *text)
{
    for (int i = 0; words[i] != NULL; i++) {
        if (strcmp(words[i], text) == 0)
            return i;
    }
    return -1;
}

int spec_keys(const struct yaml_node *n, const char *what, const char *const *keys,
              struct text_fault *f)
{
    char all[300];

    if (n->type != YAML_MAPPING)
        return spec_fault(f, n, "%s must be a group of keys, not %s", what, yaml_type_name(n));
    for (const struct yaml_node *k = n->first; k != NULL; k = k->next) {
        const struct yaml_node key = { .line = k->name_line, .column = k->name_column };
        const char *nearest = keys[0];

        if (place_among(keys, k->name) >= 0)
            continue;
        for (const char *const *at = keys; *at != NULL; at++) {
            if (name_distance(k->name, *at) < name_distance(k->name, nearest))
                nearest = *at;
        }
        return spec_fault(f, &key,
                          "%s has no key \"%.60s\"; its keys are %s; the nearest is \"%s\"", what,
                          k->name, listed(keys, all, sizeof all), nearest);
    }
    return 0;
}

int spec_text(const struct yaml_node *group, const char *key, size_t bytes_max, const char **ret,
              struct text_fault *f)
{
    const struct yaml_node *n = yaml_child(group, key);

    if (n == NULL)
        return 0;
    if (n->type != YAML_SCALAR || yaml_is_null(n) || n->text[0] == '\0')
        return spec_fault(f, n, "%s must be a text, not %s", key,
                          n->type == YAML_SCALAR ? "nothing" : yaml_type_name(n));
    if (strpbrk(n->text, "\n\t") != NULL)
        return spec_fault(f, n, "%s may have no line break or tab", key);
    if (strlen(n->text) > bytes_max)
        return spec_fault(f, n, "%s may have %zu bytes at most", key, bytes_max);
    *ret = n->text;
    return 0;
}

int spec_word(const struct yaml_node *group, const char *key, const char *const *words,
              unsigned *ret, struct text_fault *f)
{
    const struct yaml_node *n = yaml_child(group, key);
    char all[300];

    if (n == NULL)
        return 0;
    if (place_among(words, n->text) < 0)
        return spec_fault(f, n, "%s must be one of %s", key, listed(words, all, sizeof all));
    *ret = (unsigned)place_among(words, n->text);
    return 0;
}

int spec_bool(const struct yaml_node *group, const char *key, bool *ret, struct text_fault *f)
{
    struct yaml_node *n = (struct yaml_node *)yaml_child(group, key);

    if (n == NULL || yaml_bool(n, ret))
        return 0;
    if (!quantity_switch(n->text, ret))
        return spec_fault(f, n, "%s must be one of false, true", key);
    n->text = *ret ? "true" : "false";
    return 0;
}

const char *spec_read_real(const char *text, double *ret)
{
    size_t whole = strspn(text, DIGITS);
    size_t part = text[whole] == '.' ? strspn(text + whole + 1, DIGITS) : 0;
    double value = 0, divisor = 1;

    if (whole == 0 || whole + part > 15) /* a double holds so many digits exactly */
        return NULL;
    for (size_t i = 0; i < whole; i++)
        value = value * 10 + (text[i] - '0');
    for (size_t i = 0; i < part; i++, divisor *= 10)
        value = value * 10 + (text[whole + 1 + i] - '0');
    *ret = value / divisor;
    return text + whole + (part > 0 ? 1 + part : 0);
}

const char *spec_read_time(const char *text, double *ret_ms)
{
    static const struct {
        const char *name;
        double ms;
    } units[] = { { "ms", 1 }, { "s", 1e3 }, { "m", 6e4 }, { "h", 3.6e6 }, { "d", 8.64e7 } };
    double value;
    const char *at = spec_read_real(text, &value);

    if (at == NULL)
        return NULL;
    at += *at == ' ';
    for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
        size_t n = strlen(units[i].name);

        if (strncmp(at, units[i].name, n) == 0 && (at[n] < 'a' || at[n] > 'z')) {
            *ret_ms = value * units[i].ms;
            return at + n;
        }
    }
    return NULL;
}

int spec_real(const struct yaml_node *group, const char *key, double min, double max, double *ret,
              struct text_fault *f)
{
    const struct yaml_node *n = yaml_child(group, key);
    const char *end;
    double value;

    if (n == NULL)
        return 0;
    end = spec_read_real(n->text, &value);
    if (end == NULL || *end != '\0' || value < min || value > max)
        return spec_fault(f, n, "%s must be a number from %.10g to %.10g", key, min, max);
    *ret = value;
    return 0;
}

int spec_number(const struct yaml_node *group, const char *key, uint32_t min, uint32_t max,
                uint32_t *ret, struct text_fault *f)
{
    const struct yaml_node *n = yaml_child(group, key);
    double value = 0;

    if (n == NULL)
        return 0;
    if (spec_real(group, key, min, max, &value, f) < 0 || strchr(n->text, '.') != NULL)
        return spec_fault(f, n, "%s must be a whole number from %u to %u", key, min, max);
    *ret = (uint32_t)value;
    return 0;
}

int spec_time(const struct yaml_node *group, const char *key, uint32_t min_ms, uint32_t max_ms,
              uint32_t *ret_ms, struct text_fault *f)
{
    const struct yaml_node *n = yaml_child(group, key);
    const char *end;
    double ms;

    if (n == NULL)
        return 0;
    end = spec_read_time(n->text, &ms);
    if (end == NULL || *end != '\0')
        return spec_fault(f, n, "%s must be a time with a unit, like 250ms, 2s, 5m or 1h", key);
    if (ms < min_ms || ms > max_ms)
        return spec_fault(f, n, "%s must be from %.10gs to %.10gs", key, min_ms / 1e3,
                          max_ms / 1e3);
    *ret_ms = (uint32_t)(ms + 0.5);
    return 0;
}

/* --- JSON ------------------------------------------------------------------------------------- */

/* RFC 8259, section 6. */
static bool is_json_number(const char *text)
{
    size_t n;

    text += *text == '-';
    n = strspn(text, DIGITS);
    if (n == 0 || (n > 1 && *text == '0'))
        return false;
    text += n;
    if (*text == '.' && (n = strspn(text + 1, DIGITS)) > 0)
        text += 1 + n;
    if (*text == 'e' || *text == 'E') {
        text += 1 + (text[1] == '+' || text[1] == '-');
        return *text != '\0' && text[strspn(text, DIGITS)] == '\0';
    }
    return *text == '\0';
}

/* The YAML reader lets no other control characters pass. It takes U+2028 and U+2029 for line
 * breaks, and U+FFFE and U+FFFF only as escapes. */
static void put_text(FILE *out, const char *text)
{
    static const char *const escapes[][2] = {
        { "\n", "\\n" },
        { "\t", "\\t" },
        { "\"", "\\\"" },
        { "\\", "\\\\" },
        { "\u2028", "\\u2028" },
        { "\u2029", "\\u2029" },
        { "\xef\xbf\xbe", "\\ufffe" },
        { "\xef\xbf\xbf", "\\uffff" },
        { NULL },
    };

    fputc('"', out);
    while (*text != '\0') {
        unsigned i = 0;

        while (escapes[i][0] != NULL && strncmp(text, escapes[i][0], strlen(escapes[i][0])) != 0)
            i++;
        if (escapes[i][0] == NULL) {
            fputc(*text++, out);
        } else {
            fputs(escapes[i][1], out);
            text += strlen(escapes[i][0]);
        }
    }
    fputc('"', out);
}

/* True and FALSE are booleans only where one belongs. Elsewhere they are text: TRUE is a symbol. */
static bool takes_bool(const struct yaml_node *n)
{
    static const char *const keys[] = {
        "enabled", "dead_letters", "jitter",  "tell_no_data", "tls",
        "history", "in_order",     "ordered", "exists",       NULL
    };
    static const char *const lists[] = { "isSnapshot", "idAssigned", NULL };

    return n->name != NULL && place_among(n->type == YAML_SCALAR ? keys : lists, n->name) >= 0;
}

static bool put_bool(FILE *out, const struct yaml_node *n)
{
    bool value;

    if (!n->plain || !yaml_bool(n, &value))
        return false;
    fputs(value ? "true" : "false", out);
    return true;
}

const struct yaml_node *spec_json(FILE *out, const struct yaml_node *n, long at)
{
    const struct yaml_node *found = n;

    if (yaml_is_null(n)) {
        fputs("null", out);
    } else if (n->type == YAML_SCALAR) {
        if (n->plain && (is_json_number(n->text) || strcmp(n->text, "true") == 0 ||
                         strcmp(n->text, "false") == 0))
            fputs(n->text, out);
        else
            put_text(out, n->text);
    } else {
        fputc(n->type == YAML_MAPPING ? '{' : '[', out);
        for (const struct yaml_node *child = n->first; child != NULL; child = child->next) {
            const bool before = ftell(out) <= at;
            const struct yaml_node *inner;

            if (n->type == YAML_MAPPING) {
                put_text(out, child->name);
                fputs(": ", out);
            }
            if (takes_bool(n->type == YAML_SEQUENCE ? n : child) && put_bool(out, child))
                inner = child;
            else
                inner = spec_json(out, child, at);
            found = before ? inner : found;
            fputs(child->next != NULL ? ", " : "", out);
        }
        fputc(n->type == YAML_MAPPING ? '}' : ']', out);
    }
    return found;
}
