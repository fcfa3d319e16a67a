/*
 * yaml.c - libyaml's events into a flat array of nodes.
 *
 * Events, not libyaml's documents: the limits then hold while the file is read, and no alias is
 * ever followed.
 */
#include "base/encoding.h"
#include "base/format_rest.h"
#include "base/utf8.h"
#include "config/yaml.h"

#include <assert.h>
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

struct reader {
    struct yaml_doc *doc;
    const char *file;
    const char *bytes, *bytes_end; /* the whole text */
    char *error;
    struct yaml_node *open[YAML_DEPTH_MAX]; /* the collections that we are in */
    uint32_t depth;
    const char *name; /* the key that waits for its value */
    uint32_t name_line, name_column;
    uint32_t documents;
    bool lines; /* values may have line breaks and tabs */
};

int yaml_refuse(char error[YAML_ERROR_BYTES], const char *file, uint32_t line, uint32_t column,
                const char *format, ...)
{
    int n = snprintf(error, YAML_ERROR_BYTES, "%.200s:%u:%u: ", file, line, column);

    assert(n > 0 && (size_t)n < YAML_ERROR_BYTES);
    FORMAT_REST(error + n, YAML_ERROR_BYTES - (size_t)n, format);
    return -EINVAL;
}

#define REFUSE(r, ...) yaml_refuse((r)->error, (r)->file, __VA_ARGS__)

/* Copies a scalar's text to where it stays. Returns NULL for control characters or no UTF-8. */
static const char *keep_text(struct yaml_doc *d, const char *text, size_t bytes, bool lines)
{
    char *at = d->text + d->text_bytes;

    assert(d->text_bytes <= d->text_bytes_max);
    if (bytes + 1 > d->text_bytes_max - d->text_bytes)
        return NULL;
    for (size_t i = 0, n; i < bytes; i += n) {
        n = utf8_bytes(text + i, bytes - i);
        if (lines && (text[i] == '\n' || text[i] == '\t'))
            continue;
        if (n == 0 || utf8_is_control(text + i, n)) /* escapes can make either */
            return NULL;
    }
    if (bytes > 0)
        memcpy(at, text, bytes);
    at[bytes] = '\0';
    d->text_bytes += bytes + 1;
    return at;
}

static int take_key(struct reader *r, const char *text, uint32_t line, uint32_t column)
{
    const struct yaml_node *seen = yaml_child(r->open[r->depth - 1], text);

    if (seen != NULL)
        return REFUSE(r, line, column, "\"%.100s\" is given twice; the first one is on line %u",
                      text, seen->name_line);
    assert(r->name == NULL);
    r->name = text;
    r->name_line = line;
    r->name_column = column;
    return 0;
}

static int take_node(struct reader *r, enum yaml_type type, const char *text, bool plain,
                     uint32_t line, uint32_t column)
{
    struct yaml_node *parent, *n;
    struct yaml_doc *d = r->doc;

    assert(r->depth <= YAML_DEPTH_MAX && d->nodes <= d->nodes_max);
    parent = r->depth > 0 ? r->open[r->depth - 1] : NULL;
    assert(parent == NULL || parent->type != YAML_SCALAR);
    if (parent != NULL && parent->type == YAML_MAPPING && r->name == NULL) {
        if (type != YAML_SCALAR)
            return REFUSE(r, line, column, "a key must be plain text");
        return take_key(r, text, line, column);
    }
    if (d->nodes == d->nodes_max)
        return REFUSE(r, line, column, "the file has more than %u values", d->nodes_max);
    n = &d->node[d->nodes++];
    *n = (struct yaml_node){ .type = type, .plain = plain, .line = line, .column = column };
    n->text = text;
    n->name = r->name;
    n->name_line = r->name_line;
    n->name_column = r->name_column;
    r->name = NULL;
    if (parent != NULL) {
        if (parent->last != NULL)
            parent->last->next = n;
        else
            parent->first = n;
        parent->last = n;
    }
    if (type == YAML_SCALAR)
        return 0;
    if (r->depth == YAML_DEPTH_MAX)
        return REFUSE(r, line, column, "nested deeper than %u levels", YAML_DEPTH_MAX);
    r->open[r->depth++] = n;
    return 0;
}

static int take_scalar(struct reader *r, const yaml_event_t *e, uint32_t line, uint32_t column)
{
    const bool is_key =
        r->depth > 0 && r->open[r->depth - 1]->type == YAML_MAPPING && r->name == NULL;
    const char *text = keep_text(r->doc, (const char *)e->data.scalar.value, e->data.scalar.length,
                                 r->lines && !is_key);
    const bool plain = e->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;

    if (text == NULL)
        return REFUSE(r, line, column, "control characters are not allowed in values");
    if (plain && *text == '\0' && r->name != NULL) { /* left out: its key stands for it */
        line = r->name_line;
        column = r->name_column;
    }
    return take_node(r, YAML_SCALAR, text, plain, line, column);
}

static int take_event(struct reader *r, const yaml_event_t *e)
{
    const uint32_t line = (uint32_t)e->start_mark.line + 1;
    const uint32_t column = (uint32_t)e->start_mark.column + 1;
    const yaml_char_t *anchor = NULL, *tag = NULL;

    if (e->type == YAML_SCALAR_EVENT) {
        anchor = e->data.scalar.anchor;
        tag = e->data.scalar.tag;
    } else if (e->type == YAML_SEQUENCE_START_EVENT) {
        anchor = e->data.sequence_start.anchor;
        tag = e->data.sequence_start.tag;
    } else if (e->type == YAML_MAPPING_START_EVENT) {
        anchor = e->data.mapping_start.anchor;
        tag = e->data.mapping_start.tag;
    }
    if (anchor != NULL || e->type == YAML_ALIAS_EVENT)
        return REFUSE(r, line, column, "anchors (&) and aliases (*) are not supported");
    if (tag != NULL)
        return REFUSE(r, line, column, "tags (!) are not supported");
    switch (e->type) {
    case YAML_DOCUMENT_START_EVENT:
        if (e->data.document_start.version_directive != NULL ||
            e->data.document_start.tag_directives.start !=
                e->data.document_start.tag_directives.end)
            return REFUSE(r, line, column, "directives (%%) are not supported");
        if (++r->documents > 1)
            return REFUSE(r, line, column, "the file holds more than one document");
        return 0;
    case YAML_SCALAR_EVENT:
        return take_scalar(r, e, line, column);
    case YAML_SEQUENCE_START_EVENT:
        return take_node(r, YAML_SEQUENCE, "", false, line, column);
    case YAML_MAPPING_START_EVENT:
        return take_node(r, YAML_MAPPING, "", false, line, column);
    case YAML_SEQUENCE_END_EVENT:
    case YAML_MAPPING_END_EVENT:
        assert(r->depth > 0);
        r->depth--;
        return 0;
    default:
        return 0;
    }
}

/* Names an invisible character that may be the reason for libyaml's error: on that line, or on the
 * one before it. */
static const char *unseen(const struct reader *r, size_t line)
{
    const char *before = r->bytes, *at = r->bytes, *end;

    for (; line > 0 && at < r->bytes_end; line--) {
        before = at;
        end = memchr(at, '\n', (size_t)(r->bytes_end - at));
        at = end != NULL ? end + 1 : r->bytes_end;
    }
    end = memchr(at, '\n', (size_t)(r->bytes_end - at));
    end = end != NULL ? end : r->bytes_end;
    if (memmem(before, (size_t)(end - before), "\u00a0", 2) != NULL)
        return " (there is a no-break space, which is no blank, on this line or the one before)";
    while (at < end && *at == ' ')
        at++;
    return at < end && *at == '\t' ? " (this line is indented by a tab; YAML wants blanks)" : "";
}

/* libyaml's own complaint, at the place that it names. */
static int refuse_syntax(struct reader *r, const yaml_parser_t *p)
{
    const char *context = p->context != NULL ? p->context : "";

    if (p->error == YAML_MEMORY_ERROR)
        return -ENOMEM;
    return REFUSE(
        r, (uint32_t)p->problem_mark.line + 1, (uint32_t)p->problem_mark.column + 1,
        "not valid YAML: %.200s%s%.100s%s", p->problem != NULL ? p->problem : "unreadable",
        *context != '\0' ? " " : "", context,
        strstr(context, "flow node") != NULL /* YAML 1.2 would take it, libyaml does not */
            ? " (in brackets an address that begins with a colon wants quotes: \"::1\")"
            : unseen(r, p->problem_mark.line));
}

static int read_events(struct reader *r, yaml_parser_t *p)
{
    bool end = false;
    int error = 0;

    while (error == 0 && !end) {
        yaml_event_t e;

        if (!yaml_parser_parse(p, &e))
            return refuse_syntax(r, p);
        end = e.type == YAML_STREAM_END_EVENT;
        error = take_event(r, &e);
        yaml_event_delete(&e);
    }
    return error;
}

/* Refuses bytes that libyaml would accept: other encodings, and characters that a terminal or an
 * editor hides. */
static int check_bytes(struct reader *r, const char *text, size_t bytes)
{
    uint32_t line = 1, column = 1;

    if (bytes > YAML_BYTES_MAX) {
        REFUSE(r, 1, 1, "the file is larger than %u KiB", YAML_BYTES_MAX / 1024);
        return -EFBIG;
    }
    for (size_t i = 0, n; i < bytes; i += n) {
        char c = text[i];

        n = utf8_bytes(text + i, bytes - i);
        if (n == 0)
            return REFUSE(r, line, column, "the file is not UTF-8 here");
        if (utf8_is_control(text + i, n) && c != '\n' && c != '\r' && c != '\t')
            return REFUSE(r, line, column, "the file holds the control character U+%04X",
                          (unsigned char)text[i + n - 1]);
        if (n == 3 && (memcmp(text + i, "\u2028", 3) == 0 || memcmp(text + i, "\u2029", 3) == 0))
            return REFUSE(r, line, column, "the file holds a line break that is not seen");
        line += c == '\n';
        column = c == '\n' ? 1 : column + 1;
    }
    return 0;
}

static unsigned hex4(const char *digits)
{
    const char text[] = { digits[0], digits[1], digits[2], digits[3], '\0' };

    return (unsigned)strtoul(text, NULL, 16);
}

/* JSON is YAML, but libyaml refuses its surrogate pairs: "\ud83d\ude00". Returns a copy of a JSON
 * text that has "\U0001f600" instead, with blanks behind the string so that columns stay, or NULL
 * if there is nothing to change. */
static char *pairs_joined(const char *text, size_t bytes)
{
    json_t *json = memmem(text, bytes, "\\u", 2) != NULL ? json_loadb(text, bytes, 0, NULL) : NULL;
    char *copy = json != NULL ? malloc(bytes) : NULL, *to = copy;

    json_decref(json);
    for (size_t i = 0; copy != NULL && i < bytes;) {
        const char *s = text + i;

        if (s[0] == '\\' && s[1] == 'u' && (hex4(s + 2) & 0xfc00) == 0xd800) {
            to += snprintf(to, 11, "\\U%08x",
                           0x10000 + ((hex4(s + 2) & 0x3ff) << 10) + (hex4(s + 8) & 0x3ff));
            i += 12;
            continue;
        }
        if (s[0] == '\\')
            *to++ = text[i++];
        *to++ = text[i++];
        while (s[0] == '"' && to < copy + i)
            *to++ = ' ';
    }
    return copy;
}

static int text_parse(struct yaml_doc *doc, const char *file, const char *text, size_t bytes,
                      bool lines, char error[YAML_ERROR_BYTES])
{
    struct reader r = { .doc = doc, .file = file, .bytes = text, .error = error, .lines = lines };
    yaml_parser_t p;
    int result;

    *doc = (struct yaml_doc){ .nodes_max = YAML_NODES_MAX };
    error[0] = '\0';
    r.bytes_end = text + bytes;
    result = check_bytes(&r, text, bytes);
    if (result != 0)
        return result;
    if (bytes == 0)
        return 0;
    if (bytes + 1 < doc->nodes_max)
        doc->nodes_max = (uint32_t)bytes + 1;
    /* An escape of two characters stands for up to four bytes. */
    doc->text_bytes_max = 2 * bytes + 4 * (size_t)doc->nodes_max;
    doc->node = calloc(doc->nodes_max, sizeof *doc->node);
    doc->text = malloc(doc->text_bytes_max);
    result = -ENOMEM;
    if (doc->node != NULL && doc->text != NULL && yaml_parser_initialize(&p)) {
        char *joined = pairs_joined(text, bytes);

        yaml_parser_set_encoding(&p, YAML_UTF8_ENCODING);
        yaml_parser_set_input_string(&p, (const unsigned char *)(joined ? joined : text), bytes);
        result = read_events(&r, &p);
        yaml_parser_delete(&p);
        free(joined);
    }
    if (result == -ENOMEM)
        snprintf(error, YAML_ERROR_BYTES, "%.200s: out of memory", file);
    return result;
}

static int parse(struct yaml_doc *doc, const char *file, const char *text, size_t bytes, bool lines,
                 char error[YAML_ERROR_BYTES])
{
    enum encoding encoding;
    size_t mark_bytes, used;
    const char *refused = encoding_detect(text, bytes, &encoding, &mark_bytes);

    if (refused != NULL) {
        *doc = (struct yaml_doc){ 0 };
        snprintf(error, YAML_ERROR_BYTES, "%.200s:1:1: the file %s", file, refused);
        return -EINVAL;
    }
    text += mark_bytes;
    bytes -= mark_bytes;
    if (encoding == ENCODING_UTF8 || bytes > YAML_BYTES_MAX)
        return text_parse(doc, file, text, bytes, lines, error);
    char *utf8 = malloc(3 * (bytes + 1) / 2);

    if (utf8 == NULL) {
        *doc = (struct yaml_doc){ 0 };
        snprintf(error, YAML_ERROR_BYTES, "%.200s: out of memory", file);
        return -ENOMEM;
    }
    bytes = encoding_from_utf16(encoding, text, bytes, true, utf8, &used);
    int result = text_parse(doc, file, utf8, bytes, lines, error);

    free(utf8);
    return result;
}

int yaml_parse(struct yaml_doc *doc, const char *file, const char *text, size_t bytes,
               char error[YAML_ERROR_BYTES])
{
    return parse(doc, file, text, bytes, false, error);
}

int yaml_parse_lines(struct yaml_doc *doc, const char *file, const char *text, size_t bytes,
                     char error[YAML_ERROR_BYTES])
{
    return parse(doc, file, text, bytes, true, error);
}

void yaml_fini(struct yaml_doc *doc)
{
    free(doc->node);
    free(doc->text);
    *doc = (struct yaml_doc){ 0 };
}

bool yaml_is_null(const struct yaml_node *n)
{
    return n->type == YAML_SCALAR && n->plain &&
           (n->text[0] == '\0' || strcmp(n->text, "~") == 0 || strcmp(n->text, "null") == 0);
}

bool yaml_bool(const struct yaml_node *n, bool *ret)
{
    static const char *const words[] = { "false", "False", "FALSE", "true", "True", "TRUE" };

    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (strcmp(n->text, words[i]) == 0) {
            *ret = i >= 3;
            return true;
        }
    return false;
}

const struct yaml_node *yaml_child(const struct yaml_node *mapping, const char *name)
{
    if (mapping == NULL || mapping->type != YAML_MAPPING)
        return NULL;
    for (const struct yaml_node *n = mapping->first; n != NULL; n = n->next)
        if (strcmp(n->name, name) == 0)
            return n;
    return NULL;
}

const char *yaml_type_name(const struct yaml_node *n)
{
    if (n->type == YAML_SEQUENCE)
        return "a list";
    if (n->type == YAML_MAPPING)
        return "a group of keys";
    return yaml_is_null(n) ? "nothing" : n->plain ? "a plain value" : "quoted text";
}
