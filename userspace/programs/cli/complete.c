/*
 * complete.c - see complete.h.
 */
#include "cli/complete.h"

#include <stdio.h>
#include <string.h>

#define SMALL "abcdefghijklmnopqrstuvwxyz"

void complete_word(const char *begun, const char *word, int bytes)
{
    size_t n = strlen(begun);

    if ((size_t)bytes >= n && strncmp(word, begun, n) == 0)
        printf("%.*s\n", bytes, word);
}

static void complete_flag(const struct command_line *c, const char *begun)
{
    char word[64];

    for (unsigned i = 0; i < FLAG_TABLES_MAX && c->flags[i] != NULL; i++) {
        for (const struct flag *f = c->flags[i]; f->name != NULL || f->help != NULL; f++) {
            if (f->name == NULL || (f->help != NULL && f->help[0] == '\0'))
                continue; /* a heading, or an option that is not shown */
            snprintf(word, sizeof word, "--%s", f->name);
            complete_word(begun, word, (int)strlen(word));
        }
    }
}

/* "keep|skip" lists the values; FILE does not. */
static void complete_value(const char *values, const char *begun)
{
    if (strchr(values, '|') == NULL || values[strspn(values, SMALL "-|")] != '\0')
        return;
    while (*values != '\0') {
        int bytes = (int)strcspn(values, "|");

        complete_word(begun, values, bytes);
        values += bytes + (values[bytes] == '|');
    }
}

/* Offers the words that may follow the n arguments. Rows with the same first word are adjacent. */
static void complete_subcommand(struct subcommands all, char *const arg[], int n, const char *begun)
{
    const char *last = "";

    for (size_t i = 0; i < all.n; i++) {
        const struct subcommand *s = subcommand_at(all, i);
        const char *rest = subcommand_name_after(s, arg, n);
        size_t bytes;

        if (rest == NULL)
            continue;
        bytes = strcspn(rest, " ");
        if (bytes == 0)
            complete_value(s->keywords ?: "", begun);
        else if (strcspn(last, " ") != bytes || strncmp(last, rest, bytes) != 0)
            complete_word(begun, rest, (int)bytes);
        last = rest;
    }
}

void complete_command(const struct help_tables *t, char *const word[], int n)
{
    const struct flag *before = n > 1 ? help_find_flag(t->command, word[n - 2]) : NULL;
    char *arg[HELP_ARGUMENTS_MAX] = { NULL };
    const int args = help_find_arguments(t->command, word, n - 1, arg);

    if (before != NULL && before->value != NULL) {
        complete_value(before->value, word[n - 1]);
    } else if (word[n - 1][0] == '-') {
        struct help_page page;

        help_page_init(&page, t, subcommand_find(t->subcommands, arg, args));
        complete_flag(&page.text, word[n - 1]);
        help_page_fini(&page);
    } else {
        complete_subcommand(t->subcommands, arg, args, word[n - 1]);
    }
}
