/*
 * manual.c - see manual.h.
 *
 * A help text has paragraphs. The first one is the synopsis. Lines with examples, or in columns,
 * stay as they are; man fills the others.
 */
#include "cli/manual.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "client/sluice.h"

/* Prints so many characters, none of which means anything to troff. */
static void put(const char *text, int bytes)
{
    for (int i = 0; i < bytes; i++) {
        if (text[i] == '\\')
            fputs("\\e", stdout);
        else if (text[i] == '-')
            fputs("\\-", stdout);
        else if ((text[i] == '.' || text[i] == '\'') && (i == 0 || text[i - 1] == '\n'))
            printf("\\&%c", text[i]);
        else
            putchar(text[i]);
    }
}

static int paragraph_bytes(const char *text)
{
    const char *end = strstr(text, "\n\n");

    return end != NULL ? (int)(end - text) : (int)strlen(text) - (*text != '\0');
}

/* Does a line of it begin with a blank, or have columns? */
static bool is_laid_out(const char *text, int bytes)
{
    return text[0] == ' ' || memmem(text, (size_t)bytes, "\n ", 2) != NULL ||
           memmem(text, (size_t)bytes, "   ", 3) != NULL;
}

static void print_paragraph(const char *text, int bytes)
{
    bool as_it_is = is_laid_out(text, bytes);

    puts(as_it_is ? ".PP\n.nf" : ".PP");
    put(text, bytes);
    puts(as_it_is ? "\n.fi" : "");
}

/* "Examples:" and "Exit codes:" begin sections. heading: the macro ".SH" or ".SS". */
static void print_paragraphs(const char *text, const char *heading)
{
    static const struct {
        const char *begins, *section;
    } sections[] = { { "Examples:\n", "EXAMPLES" }, { "Exit codes: ", "EXIT STATUS" } };

    while (*text != '\0') {
        int bytes = paragraph_bytes(text), skip = 0;

        for (size_t i = 0; i < sizeof sections / sizeof *sections; i++) {
            if (strncmp(text, sections[i].begins, strlen(sections[i].begins)) != 0)
                continue;
            printf("%s \"%s\"\n", heading, sections[i].section);
            skip = (int)strlen(sections[i].begins);
        }
        print_paragraph(text + skip, bytes - skip);
        text += bytes;
        text += strspn(text, "\n");
    }
}

static void print_options(const struct flag *f)
{
    const char *between = ".TP\n";

    for (; f->name != NULL || f->help != NULL; f++) {
        if (f->name == NULL && strcmp(f->help, "Options:") == 0)
            continue; /* the section's name */
        if (f->name == NULL) {
            puts(".PP");
            put(f->help, (int)strlen(f->help));
            putchar('\n');
            continue;
        }
        if (f->help != NULL && f->help[0] == '\0')
            continue;
        printf("%s\\fB\\-\\-", between);
        put(f->name, (int)strlen(f->name));
        fputs("\\fR", stdout);
        if (f->value != NULL) {
            fputs(" \\fI", stdout);
            put(f->value, (int)strlen(f->value));
            fputs("\\fR", stdout);
        }
        between = ", ";
        if (f->help == NULL)
            continue;
        putchar('\n');
        put(f->help, (int)strlen(f->help));
        putchar('\n');
        between = ".TP\n";
    }
}

/* Prints the help of subcommand s as subsections, or with NULL that of the command as sections. */
static void print_help(const struct help_tables *t, const struct subcommand *s)
{
    const char *heading = s != NULL ? ".SS" : ".SH", *rest;
    struct help_page page;
    int synopsis;

    help_page_init(&page, t, s);
    synopsis = paragraph_bytes(page.text.about);
    rest = page.text.about + synopsis;
    printf("%s SYNOPSIS\n.nf\n", heading);
    put(page.text.about, synopsis);
    printf("\n.fi\n%s DESCRIPTION\n", heading);
    print_paragraphs(rest + strspn(rest, "\n"), heading);
    printf("%s OPTIONS\n", heading);
    for (unsigned i = 0; i < FLAG_TABLES_MAX && page.text.flags[i] != NULL; i++)
        print_options(page.text.flags[i]);
    print_paragraphs(page.text.more + strspn(page.text.more, "\n"), heading);
    help_page_fini(&page);
}

void manual_print(const char *name, const char *what, const struct help_tables *t)
{
    fputs(".TH ", stdout);
    for (const char *at = name; *at != '\0'; at++)
        putchar(toupper((unsigned char)*at));
    printf(" 1 \"\" \"sluice %s\" \"User commands\"\n.SH NAME\n", SLUICE_VERSION);
    put(name, (int)strlen(name));
    fputs(" \\- ", stdout);
    put(what, (int)strlen(what));
    putchar('\n');
    print_help(t, NULL);
    for (size_t i = 0; i < t->subcommands.n; i++) {
        const struct subcommand *s = subcommand_at(t->subcommands, i);

        if (s->name[0] == '\0')
            continue;
        printf(".SH \"sluice %s ", t->command->name);
        put(s->name, (int)strlen(s->name));
        puts("\"");
        print_help(t, s);
    }
    puts(".SH \"SEE ALSO\"\n.BR sluice (1),\n.BR sluiced (8);\nthe manual in\n"
         ".I /usr/share/doc/sluice");
}
