/*
 * command_line.c - see command_line.h.
 */
#include "base/options/command_line.h"

#include <assert.h>
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/format_rest.h"
#include "base/text.h"

#define HELP_COLUMN 19
#define FIRST_CODE  256 /* getopt_long() returns letters below it */

__attribute__((format(printf, 2, 3))) static int say(struct command_words *w, const char *format,
                                                     ...)
{
    size_t at = strlen(w->error);

    FORMAT_REST(w->error + at, sizeof w->error - at, format);
    return -EINVAL;
}

void command_line_tell_values(struct command_words *w, const struct flag *f)
{
    const struct flag_target *t = &f->to;

    say(w, "%s takes ", f->name);
    if (t->takes != NULL) {
        say(w, "%s", t->takes);
    } else if (t->kind == FLAG_IS_CHOICE) {
        const char *at = t->choices, *last = strrchr(at, '|');

        for (const char *end; (end = strchr(at, '|')) != NULL; at = end + 1)
            say(w, "%.*s%s", (int)(end - at), at, end == last ? " or " : ", ");
        say(w, "%s", at);
    } else if (t->max == UINT64_MAX && t->min <= 1) {
        say(w, "a number%s", t->min == 1 ? " above 0" : "");
    } else {
        assert(t->kind == FLAG_IS_NUMBER);
        say(w, "%s from %" PRIu64 " to %" PRIu64, t->unit != NULL ? t->unit : "a number", t->min,
            t->max);
    }
}

static int refuse(struct command_words *w, const struct flag *f, const char *value)
{
    say(w, "--");
    command_line_tell_values(w, f);
    return say(w, ", not '%.60s'", value);
}

static void store(void *member, size_t bytes, uint64_t n)
{
    static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the low bytes come first");
    assert(bytes == sizeof n || (bytes < sizeof n && n >> 8 * bytes == 0));
    memcpy(member, &n, bytes);
}

int command_line_choice(const char *list, const char *word)
{
    for (int place = 0; *list != '\0'; place++) {
        size_t bytes = strcspn(list, "|");

        if (strlen(word) == bytes && memcmp(list, word, bytes) == 0)
            return place;
        list += bytes + (list[bytes] == '|');
    }
    return -1;
}

int command_line_take(const struct flag *f, void *options, const char *value)
{
    const struct flag_target *t = &f->to;
    void *member = (char *)options + t->offset;
    uint64_t n = t->min;
    int place;

    assert(t->kind == FLAG_IS_CALL || (t->kind == FLAG_IS_SET) == (value == NULL));
    switch (t->kind) {
    case FLAG_IS_CALL:
        return t->call(member, f->name, value);
    case FLAG_IS_TEXT:
        *(const char **)member = value;
        return 0;
    case FLAG_IS_NUMBER:
        if (text_uint64(value, strlen(value), &n) < 0 || n < t->min || n > t->max)
            return -EINVAL;
        break;
    case FLAG_IS_CHOICE:
        place = command_line_choice(t->choices, value);
        if (place < 0)
            return -EINVAL;
        n += (uint64_t)place;
        break;
    case FLAG_IS_SET:
        break;
    }
    store(member, t->bytes, n);
    return 0;
}

/* Lists the options in w, and in the two forms that getopt_long() needs. */
static void list_flags(const struct command_line *c, struct command_words *w, struct option *names,
                       char *letters)
{
    for (unsigned i = 0; i < FLAG_TABLES_MAX && c->flags[i] != NULL; i++) {
        for (const struct flag *f = c->flags[i]; f->name != NULL || f->help != NULL; f++) {
            if (f->name == NULL)
                continue;
            assert(w->flags < FLAGS_MAX);
            names[w->flags] = (struct option){ f->name, f->value ? required_argument : no_argument,
                                               NULL, FIRST_CODE + (int)w->flags };
            w->flag[w->flags++] = f;
            if (f->to.letter != 0)
                *letters++ = f->to.letter;
            if (f->to.letter != 0 && f->value != NULL)
                *letters++ = ':';
        }
    }
}

static bool is_spelled_out(const char *name, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strncmp(argv[i], "--", 2) == 0 && strncmp(argv[i] + 2, name, strlen(name)) == 0)
            return true;
    }
    return false;
}

int command_line_parse(const struct command_line *c, int argc, char **argv, void *own, void *shared,
                       struct command_words *ret)
{
    struct option names[FLAGS_MAX + 1] = { 0 };
    char letters[2 * FLAGS_MAX + 1] = "";
    int code;

    *ret = (struct command_words){ 0 };
    list_flags(c, ret, names, letters);
    for (unsigned i = 0; i < ret->flags; i++) {
        if (ret->flag[i]->to.in_full && !is_spelled_out(names[i].name, argc, argv))
            names[i].name = "="; /* matches nothing */
    }
    optind = 0; /* forgets an earlier command line */
    while ((code = getopt_long(argc, argv, letters, names, NULL)) != -1) {
        const struct flag *f;
        unsigned i = 0;
        int rc;

        while (i < ret->flags && code != names[i].val && code != ret->flag[i]->to.letter)
            i++;
        if (i == ret->flags)
            return -EINVAL;
        f = ret->flag[i];
        if (ret->given[i]++ > 0 && c->once && !f->to.shared)
            return say(ret, "--%s is given twice", f->name);
        rc = command_line_take(f, f->to.shared ? shared : own, optarg);
        if (rc != 0 || f->to.last)
            return rc < 0 ? refuse(ret, f, optarg) : rc;
    }
    ret->args = argc - optind;
    ret->arg = argv + optind;
    if (ret->args > 0 && !c->arguments)
        return say(ret, "'%.60s' has no option before it", ret->arg[0]);
    return 0;
}

unsigned command_line_given(const struct command_words *w, const char *name)
{
    unsigned i = 0;

    while (i < w->flags && strcmp(w->flag[i]->name, name) != 0)
        i++;
    assert(i < w->flags);
    return w->given[i];
}

/* Prints the lines about an option, whose name ends at this column. */
static void print_lines(const char *text, int end, int column)
{
    printf("%*s", end < column ? column - end : 2, "");
    for (;;) {
        int bytes = (int)strcspn(text, "\n");

        printf("%.*s\n", bytes, text);
        if (text[bytes] == '\0')
            return;
        text += bytes + 1;
        printf("%*s", column, "");
    }
}

static void print_flags(const struct flag *f, int column)
{
    const char *between = "  ";
    int end = 0;

    for (; f->name != NULL || f->help != NULL; f++) {
        if (f->name == NULL) {
            printf("%s\n", f->help);
            continue;
        }
        if (f->help != NULL && f->help[0] == '\0')
            continue;
        end += printf("%s--%s", between, f->name);
        if (f->value != NULL)
            end += printf(" %s", f->value);
        between = f->value != NULL ? " " : ", ";
        if (f->help == NULL)
            continue;
        print_lines(f->help, end, column);
        between = "  ";
        end = 0;
    }
}

void command_line_print_help(const struct command_line *c)
{
    printf("%s\n", c->about);
    for (unsigned i = 0; i < FLAG_TABLES_MAX && c->flags[i] != NULL; i++)
        print_flags(c->flags[i], c->column != 0 ? c->column : HELP_COLUMN);
    printf("\n%s", c->more);
}
