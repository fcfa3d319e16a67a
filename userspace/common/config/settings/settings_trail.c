/*
 * settings_trail.c - the setting audit.reads: does the audit trail record reads of events?
 */
#include <assert.h>
#include <stdio.h>

#include "config/settings/settings_internal.h"

static const char *const words[] = { "off", "on" };

int settings_set_reads(struct settings *s, const struct settings_family *f,
                       const struct settings_change *c)
{
    unsigned number;

    if (settings_read_word(c->value, words, 2, &number) < 0)
        return REFUSE(c->error, "%s must be on or off, not \"%.40s\"", c->key, c->value);
    s->audit_reads = number;
    return 0;
}

void settings_list_reads(const struct settings *s, const struct settings_family *f,
                         const struct settings_listing *l)
{
    struct setting_line line = { .value_default = "off" };

    assert(!l->shadow && s->audit_reads < 2);
    snprintf(line.key, sizeof line.key, "%s", f->prefix);
    snprintf(line.value, sizeof line.value, "%s", words[s->audit_reads]);
    l->line(l->arg, &line);
}
