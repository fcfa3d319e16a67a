/*
 * subcommand.c - see subcommand.h.
 */
#include "cli/common/subcommand.h"

#include <assert.h>
#include <string.h>

#include "base/output/buffer.h"
#include "cli/common/cli.h"

const struct subcommand *subcommand_at(struct subcommands all, size_t i)
{
    assert(i < all.n);
    return (const void *)((const char *)all.rows + i * all.row_bytes);
}

const struct subcommand *subcommand_default(struct subcommands all)
{
    for (size_t i = 0; i < all.n; i++) {
        if (subcommand_at(all, i)->is_default)
            return subcommand_at(all, i);
    }
    return NULL;
}

const char *subcommand_name_after(const struct subcommand *s, char *const word[], int n)
{
    const char *rest = s->name;

    for (int i = 0; i < n; i++) {
        const size_t bytes = strcspn(rest, " ");

        if (bytes == 0 || strlen(word[i]) != bytes || memcmp(word[i], rest, bytes) != 0)
            return NULL;
        rest += bytes + (rest[bytes] == ' ');
    }
    return rest;
}

static int name_words(const struct subcommand *s) { return strchr(s->name, ' ') != NULL ? 2 : 1; }

const struct subcommand *subcommand_find(struct subcommands all, char *const word[], int n)
{
    const struct subcommand *found = NULL;

    for (size_t i = 0; i < all.n; i++) {
        const struct subcommand *s = subcommand_at(all, i);

        if (name_words(s) <= n && subcommand_name_after(s, word, name_words(s)) != NULL &&
            (found == NULL || name_words(s) > name_words(found)))
            found = s;
    }
    return found;
}

static bool is_listed(const char *list, const struct flag *f)
{
    return list != NULL &&
           (strcmp(list, SUBCOMMAND_ALL_OPTIONS) == 0 || command_line_choice(list, f->name) >= 0);
}

bool subcommand_uses(const struct subcommand *s, const struct flag *f)
{
    if (!f->to.shared)
        return is_listed(s->options, f);
    return strcmp(f->name, "help") == 0 || is_listed(s->shared ?: SUBCOMMAND_SHARED, f);
}

static int check(const struct subcommand *s, const struct command_words *w)
{
    const char *name = s->name[0] != '\0' ? s->name : cli_name;

    for (unsigned i = 0; i < w->flags; i++) {
        const struct flag *f = w->flag[i];

        if (w->given[i] > 0 && !f->to.shared && !subcommand_uses(s, f) && !is_listed(s->ignores, f))
            return cli_usage("%s takes no --%s", name, f->name);
    }
    if (w->args > s->args.max && s->args.takes == NULL)
        return cli_usage("'%.60s' has no option before it", w->arg[s->args.max]);
    if (w->args < s->args.min || w->args > s->args.max)
        return cli_usage("%s takes %s", name, s->args.takes);
    return CLI_OK;
}

/* Counts the rows whose names begin with these n words. */
static size_t count_rows(struct subcommands all, char *const word[], int n)
{
    size_t rows = 0;

    for (size_t i = 0; i < all.n; i++)
        rows += subcommand_name_after(subcommand_at(all, i), word, n) != NULL;
    return rows;
}

/* Reports a missing or unknown subcommand with the choices. After the first word of a longer name,
 * as in `sluice xdp policy`, the choices are the second words. */
static void refuse(struct subcommands all, const struct command_words *w)
{
    const int known = w->args > 0 && count_rows(all, w->arg, 1) > 0;
    const char *group = known ? w->arg[0] : "", *space = known ? " " : "";
    size_t left = count_rows(all, w->arg, known);
    struct buffer choices = { 0 };

    for (size_t i = 0; i < all.n; i++) {
        const char *rest = subcommand_name_after(subcommand_at(all, i), w->arg, known);

        if (rest == NULL)
            continue;
        left--;
        buffer_print(&choices, "%s%s", rest, left > 1 ? ", " : left == 1 ? " or " : "");
    }
    if (w->args == known)
        cli_usage("%s%s%s?", group, space, buffer_text(&choices));
    else
        cli_usage("there is no '%s %s%s%s': %s", cli_name, group, space, w->arg[known],
                  buffer_text(&choices));
    buffer_fini(&choices);
}

const struct subcommand *subcommand_take(struct subcommands all, struct command_words *w)
{
    const struct subcommand *s = subcommand_find(all, w->arg, w->args);
    const struct subcommand *fallback = subcommand_default(all);

    if (s != NULL) {
        w->args -= name_words(s);
        w->arg += name_words(s);
        cli_subcommand = s->name;
    } else if (fallback != NULL && (w->args == 0 || fallback->name[0] == '\0')) {
        s = fallback;
    } else {
        refuse(all, w);
        return NULL;
    }
    return check(s, w) == CLI_OK ? s : NULL;
}
