/*
 * subcommand.c - see subcommand.h.
 */
#include "cli/common/subcommand.h"

#include <stdio.h>
#include <string.h>

#include "cli/common/cli.h"

static struct declared {
    const char *before, *rows;
    size_t n, row_bytes;
} declared[2]; /* for the first word, and for the second */

void subcommand_declare(const char *before, const void *rows, size_t n, size_t row_bytes)
{
    declared[before[0] != '\0'] = (struct declared){ before, rows, n, row_bytes };
}

const char *subcommand_options(const char *words)
{
    const char *ret = NULL;
    char own[64];

    for (const struct declared *d = declared; d < declared + 2; d++) {
        for (size_t i = 0; i < d->n; i++) {
            const struct subcommand *s = (const void *)(d->rows + i * d->row_bytes);

            snprintf(own, sizeof own, "%s%s ", d->before, s->word);
            ret = strncmp(words, own, strlen(own)) == 0 ? s->options : ret;
        }
    }
    return ret;
}

static int check(const struct command_words *w, const char *before, const struct subcommand *s)
{
    if (w->args > s->args_max && s->takes == NULL)
        return cli_usage("'%.60s' has no option before it", w->arg[s->args_max]);
    if (w->args < s->args_min || w->args > s->args_max)
        return cli_usage("%s%s takes %s", before, s->word, s->takes);
    for (unsigned i = 0; i < w->flags && s->options != NULL; i++) {
        const struct flag *f = w->flag[i];

        if (w->given[i] > 0 && !f->to.shared && command_line_choice(s->options, f->name) < 0)
            return cli_usage("%s%s takes no --%s", before, s->word, f->name);
    }
    return CLI_OK;
}

const void *subcommand_take(struct command_words *w, const char *before, const void *rows, size_t n,
                            size_t row_bytes)
{
    char all[256] = "";

    for (size_t i = 0; i < n; i++) {
        const struct subcommand *s = (const void *)((const char *)rows + i * row_bytes);
        const size_t at = strlen(all);

        if (w->args > 0 && strcmp(s->word, w->arg[0]) == 0) {
            w->args--;
            w->arg++;
            return check(w, before, s) == CLI_OK ? s : NULL;
        }
        snprintf(all + at, sizeof all - at, "%s%s",
                 i == 0      ? ""
                 : i + 1 < n ? ", "
                             : " or ",
                 s->word);
    }
    if (w->args == 0)
        cli_usage("%s%s?", before, all);
    else
        cli_usage("there is no '%s %s%s': %s", cli_name, before, w->arg[0], all);
    return NULL;
}
