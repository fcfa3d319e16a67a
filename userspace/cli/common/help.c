/*
 * help.c - see help.h.
 *
 * A path is the words behind the command's name, each followed by a blank: "policy set ".
 */
#include "cli/common/help.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cli/common/subcommand.h"

#define SMALL      "abcdefghijklmnopqrstuvwxyz-"
#define PATH_BYTES 128

static const char *next_line(const char *at) { return at + strcspn(at, "\n") + !!strchr(at, '\n'); }

static const char *paragraph_end(const char *at)
{
    while (*at != '\n' && *at != '\0')
        at = next_line(at);
    return at;
}

/* Returns what follows "sluice NAME " in a line, or NULL. */
static const char *behind_name(const struct command_line *c, const char *line)
{
    char name[PATH_BYTES];
    const size_t bytes = (size_t)snprintf(name, sizeof name, "sluice %s ", c->name);
    const char *at = memmem(line, strcspn(line, "\n"), name, bytes);

    return at != NULL ? at + bytes : NULL;
}

/* In a synopsis, a word may be optional, as in "[list]", or one of "pause, resume". */
static bool has_path(const char *at, const char *path)
{
    while (at != NULL && *path != '\0') {
        const char *word = at + (*at == '[');
        const size_t n = islower((unsigned char)*word) ? strspn(word, SMALL) : 0;

        if (n > 0 && strncmp(word, path, n) == 0 && path[n] == ' ') {
            path += n + 1;
            at = word + n + (word[n] == ' ');
        } else {
            at = strncmp(word + n, ", ", 2) == 0 ? word + n + 2 : NULL;
        }
    }
    return at != NULL;
}

static bool paragraph_has(const struct command_line *c, const char *at, const char *path)
{
    const char *end = paragraph_end(at);

    while (at < end && !has_path(behind_name(c, at), path))
        at = next_line(at);
    return at < end;
}

/* A line without the command's name belongs to the one above. */
static void print_entries(const struct command_line *c, const char *at, const char *path)
{
    bool on = true;

    for (const char *end = paragraph_end(at); at < end; at = next_line(at)) {
        if (behind_name(c, at) != NULL)
            on = has_path(behind_name(c, at), path);
        if (on)
            printf("%.*s", (int)(next_line(at) - at), at);
    }
    putchar('\n');
}

/* Does a paragraph begin with the word of another subcommand, and never name this one? */
static bool is_of_another(const struct command_line *c, const char *at, const char *path)
{
    char first[PATH_BYTES];

    at += *at == '`';
    snprintf(first, sizeof first, "%.*s ", (int)strspn(at, SMALL), at);
    return paragraph_has(c, c->about, first) &&
           memmem(at, (size_t)(paragraph_end(at) - at), path, strcspn(path, " ")) == NULL;
}

static void print_rest(const struct command_line *c, const char *at, const char *path)
{
    for (; *(at += strspn(at, "\n")) != '\0'; at = paragraph_end(at)) {
        if (is_of_another(c, at, path))
            continue;
        if (strncmp(at, "Examples:", 9) != 0)
            printf("%.*s\n", (int)(paragraph_end(at) - at), at);
        else if (paragraph_has(c, at, path))
            print_entries(c, at, path);
    }
}

void help_print(const struct command_line *c, int argc, char **argv)
{
    char path[PATH_BYTES] = "";

    for (int i = 1; i < argc; i++) {
        const size_t at = strlen(path);

        snprintf(path + at, sizeof path - at, "%s ", argv[i]);
        if (!paragraph_has(c, c->about, path))
            path[at] = '\0';
    }
    if (path[0] == '\0') {
        command_line_print_help(c);
        return;
    }
    print_entries(c, c->about, path);
    print_rest(c, paragraph_end(c->about), path);
    command_line_print_flags(c, subcommand_options(path));
    putchar('\n');
    print_rest(c, c->more, path);
    printf("All subcommands: sluice %s --help\n", c->name);
}

void help_find(const struct command_line *c, const char *word, struct buffer *list)
{
    char path[PATH_BYTES];

    for (const char *line = c->about; line < paragraph_end(c->about); line = next_line(line)) {
        const char *at = behind_name(c, line);

        for (int depth = 0; at != NULL && depth < 2; depth++) {
            const int before = depth > 0 ? (int)strspn(at, SMALL) + 1 : 0;
            const int bytes = snprintf(path, sizeof path, "%.*s%s ", before, at, word);

            if (!has_path(at, path))
                continue;
            buffer_print(list, "%s'sluice %s %.*s'", list->bytes > 0 ? " or " : "", c->name,
                         bytes - 1, path);
            return;
        }
    }
}
