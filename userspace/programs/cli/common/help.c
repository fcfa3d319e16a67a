/*
 * help.c - see help.h.
 */
#include "cli/common/help.h"

#include <assert.h>
#include <string.h>

#include "cli/common/cli.h"

static const char *option_help(const struct subcommand *s, const struct flag *f)
{
    for (unsigned i = 0; i < SUBCOMMAND_OPTION_HELP_MAX && s->option_help[i].name != NULL; i++) {
        if (strcmp(s->option_help[i].name, f->name) == 0)
            return s->option_help[i].help;
    }
    assert(f->help == NULL || f->help[0] != '\0'); /* the row or the declaration explains it */
    return f->help;
}

/* Reduces the page's options to those of s. A row with all options keeps the command's headings. */
static void select_flags(struct help_page *p, const struct subcommand *s, const char *heading)
{
    unsigned n = 0;

    if (s->options != NULL && strcmp(s->options, SUBCOMMAND_ALL_OPTIONS) == 0)
        return;
    p->flags[n++].help = heading;
    for (unsigned i = 0; i < FLAG_TABLES_MAX && p->text.flags[i] != NULL; i++) {
        for (const struct flag *f = p->text.flags[i]; f->name != NULL || f->help != NULL; f++) {
            if (f->name == NULL || !subcommand_uses(s, f))
                continue;
            assert(n <= FLAGS_MAX);
            p->flags[n] = *f;
            p->flags[n++].help = option_help(s, f);
        }
    }
    p->text.flags[0] = p->flags;
    p->text.flags[1] = NULL;
}

static void describe_command(struct help_page *p, const struct help_tables *t)
{
    const struct subcommand *fallback = subcommand_default(t->subcommands);

    buffer_print(&p->about, "%s\nSubcommands:\n", t->command->about);
    for (size_t i = 0; i < t->subcommands.n; i++) {
        const struct subcommand *s = subcommand_at(t->subcommands, i);

        if (s->name[0] != '\0')
            buffer_print(&p->about, "  %-15s  %s\n", s->name, s->summary);
    }
    buffer_print(&p->about,
                 "\nFor a subcommand's options and exit codes: sluice help %s SUBCOMMAND\n",
                 t->command->name);
    if (fallback != NULL)
        select_flags(p, fallback, "Options:");
    else
        select_flags(p, &(struct subcommand){ .shared = SUBCOMMAND_SHARED }, "Common options:");
    buffer_put_text(&p->more, t->command->more);
}

static void describe_subcommand(struct help_page *p, const char *command,
                                const struct subcommand *s)
{
    const char *form = s->usage ?: "";

    do {
        const int bytes = (int)strcspn(form, "\n");

        buffer_print(&p->about, "sluice %s %s%s%.*s\n", command, s->name, bytes > 0 ? " " : "",
                     bytes, form);
        form += bytes + (form[bytes] == '\n');
    } while (*form != '\0');
    buffer_print(&p->about, "\n%s", s->about);
    select_flags(p, s, "Options:");
    buffer_print(&p->more, "Examples:\n%s", s->examples);
    if (s->exits != NULL)
        buffer_print(&p->more, "\nExit codes: %s.\n", s->exits);
    else
        buffer_put_text(&p->more, CLI_EXIT_HELP);
}

void help_page_init(struct help_page *p, const struct help_tables *t, const struct subcommand *s)
{
    *p = (struct help_page){ .text = *t->command };
    if (t->subcommands.n == 0)
        return;
    if (s != NULL)
        describe_subcommand(p, t->command->name, s);
    else
        describe_command(p, t);
    p->text.about = buffer_text(&p->about);
    p->text.more = buffer_text(&p->more);
}

void help_page_fini(struct help_page *p)
{
    buffer_fini(&p->about);
    buffer_fini(&p->more);
}

const struct flag *help_find_flag(const struct command_line *c, const char *word)
{
    const struct flag *abbreviated = NULL;

    if (word[0] != '-' || word[1] == '\0' || strcmp(word, "--") == 0)
        return NULL;
    for (unsigned i = 0; i < FLAG_TABLES_MAX && c->flags[i] != NULL; i++) {
        for (const struct flag *f = c->flags[i]; f->name != NULL || f->help != NULL; f++) {
            if (word[1] == f->to.letter && word[2] == '\0')
                return f;
            if (word[1] != '-' || f->name == NULL)
                continue;
            if (strcmp(f->name, word + 2) == 0)
                return f;
            if (!f->to.in_full && strncmp(f->name, word + 2, strlen(word + 2)) == 0)
                abbreviated = f;
        }
    }
    return abbreviated;
}

int help_find_arguments(const struct command_line *c, char *const word[], int n,
                        char *ret[HELP_ARGUMENTS_MAX])
{
    int found = 0;

    for (int i = 0; i < n && found < HELP_ARGUMENTS_MAX; i++) {
        const struct flag *f = help_find_flag(c, word[i]);

        if (f != NULL && f->value != NULL)
            i++;
        else if (word[i][0] != '-')
            ret[found++] = word[i];
    }
    return found;
}

void help_print(const struct help_tables *t, int argc, char **argv)
{
    char *arg[HELP_ARGUMENTS_MAX] = { NULL };
    const int args = help_find_arguments(t->command, argv + 1, argc - 1, arg);
    struct help_page page;

    help_page_init(&page, t, subcommand_find(t->subcommands, arg, args));
    command_line_print_help(&page.text);
    help_page_fini(&page);
}
