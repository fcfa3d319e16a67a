/*
 * columns.c - see columns.h.
 */
#include "cli/print/columns.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "cli/common/cli.h"

void columns_init(struct columns *t, const char *align, bool separators, const char *heads)
{
    unsigned i;

    memset(t, 0, sizeof *t);
    t->columns = (unsigned)strlen(align);
    assert(t->columns > 0 && t->columns <= COLUMNS_MAX);
    t->separators = separators;
    for (i = 0; i < t->columns; i++)
        t->right[i] = align[i] == 'r';
    if (heads != NULL)
        columns_head(t, heads);
}

struct columns *columns_open(const char *align, bool separators, const char *heads)
{
    struct columns *t = cli_alloc(sizeof *t);

    columns_init(t, align, separators, heads);
    return t;
}

void columns_close(struct columns *t)
{
    columns_print(t, stdout, 0);
    free(t);
}

void columns_fini(struct columns *t)
{
    unsigned i;

    for (i = 0; i < t->cells; i++)
        free(t->cell[i]);
    free(t->cell);
    t->cell = NULL;
    t->cells = t->room = 0;
}

__attribute__((format(printf, 2, 0))) static void add(struct columns *t, const char *format,
                                                      va_list args)
{
    if (!ALLOC_GROW(t->cell, t->room, t->cells + 1) ||
        vasprintf(&t->cell[t->cells], format, args) < 0)
        exit(cli_error(CLI_REFUSED, "no memory"));
    t->cells++;
}

void columns_text(struct columns *t, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    add(t, format, args);
    va_end(args);
}

void columns_row(struct columns *t, const char *key, const char *format, ...)
{
    va_list args;

    columns_text(t, "%s", key);
    va_start(args, format);
    add(t, format, args);
    va_end(args);
}

const char *columns_number_text(char ret[COLUMNS_NUMBER_BYTES], uint64_t n, bool separators)
{
    char digits[24];
    size_t length = (size_t)snprintf(digits, sizeof digits, "%" PRIu64, n), i, to = 0;

    for (i = 0; i < length; i++) {
        if (separators && i > 0 && (length - i) % 3 == 0)
            ret[to++] = ',';
        ret[to++] = digits[i];
    }
    ret[to] = '\0';
    return ret;
}

void columns_head(struct columns *t, const char *names)
{
    for (const char *end; (end = strchr(names, '|')) != NULL; names = end + 1)
        columns_text(t, "%.*s", (int)(end - names), names);
    columns_text(t, "%s", names);
}

void columns_pair(struct columns *t, const char *key, const char *value)
{
    columns_row(t, key, "%s", value);
}

void columns_count(struct columns *t, const char *key, uint64_t n, const char *note)
{
    columns_text(t, "%s", key);
    columns_number(t, n);
    columns_text(t, "%s", note);
}

void columns_number(struct columns *t, uint64_t n)
{
    char text[COLUMNS_NUMBER_BYTES];

    columns_text(t, "%s", columns_number_text(text, n, t->separators));
}

void columns_rate(struct columns *t, double rate)
{
    if (rate < 99.95 && rate > 0)
        columns_text(t, "%.1f", rate);
    else
        columns_number(t, (uint64_t)(rate + 0.5));
}

/* Counts characters, not bytes: continuation bytes of UTF-8 take no room. */
static unsigned text_width(const char *text)
{
    unsigned n = 0;

    for (; *text; text++)
        n += ((unsigned char)*text & 0xc0) != 0x80;
    return n;
}

void columns_print(struct columns *t, FILE *f, unsigned indent)
{
    unsigned width[COLUMNS_MAX] = { 0 }, i;
    int gap = 0;

    assert(t->cells % t->columns == 0);
    for (i = 0; i < t->cells; i++) {
        unsigned n = text_width(t->cell[i]), *w = &width[i % t->columns];

        *w = n > *w ? n : *w;
    }
    for (i = 0; i < t->cells; i++) {
        unsigned column = i % t->columns;
        int pad = (int)(width[column] - text_width(t->cell[i]));

        if (column == 0)
            gap = (int)indent;
        if (*t->cell[i] != '\0') { /* so only the newline follows the last text */
            fprintf(f, "%*s%s", gap + (t->right[column] ? pad : 0), "", t->cell[i]);
            gap = t->right[column] ? 0 : pad;
        } else {
            gap += pad;
        }
        gap += 2;
        if (column + 1 == t->columns)
            fputc('\n', f);
    }
    columns_fini(t);
}

void columns_print_any(struct columns *t, FILE *f, unsigned indent)
{
    if (t->cells > t->columns) {
        putc('\n', f);
        columns_print(t, f, indent);
    }
    columns_fini(t);
}
