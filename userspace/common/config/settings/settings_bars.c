/*
 * settings_bars.c - the setting bars.conditions; see settings_bars.h.
 */
#include "config/settings/settings_bars.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "config/settings/settings_internal.h"

#define WORDS (CONDITIONS_UTP + 1u)

static const char *const words[WORDS] = { "", "none", "cta", "utp" };

const char *settings_conditions_name(enum bars_conditions c)
{
    assert(c < WORDS);
    return words[c];
}

int settings_set_conditions(struct settings *s, const struct settings_family *f,
                            const struct settings_change *c)
{
    unsigned number;

    if (settings_read_word(c->value, words, WORDS, &number) < 0)
        return REFUSE(c->error, "%s must be cta, utp or none, not \"%.40s\"", c->key, c->value);
    s->bars_conditions = number;
    return 0;
}

void settings_list_conditions(const struct settings *s, const struct settings_family *f,
                              const struct settings_listing *l)
{
    struct setting_line line = { .key = SETTINGS_CONDITIONS_KEY };

    assert(!l->shadow);
    snprintf(line.value, sizeof line.value, "%s", settings_conditions_name(s->bars_conditions));
    l->line(l->arg, &line);
}

void settings_conditions_take(enum bars_conditions *c, const char *key, const char *value)
{
    unsigned number;

    if (strcmp(key, SETTINGS_CONDITIONS_KEY) == 0 &&
        settings_read_word(value, words, WORDS, &number) == 0)
        *c = number;
}
