/*
 * settings_bars.c - see settings_bars.h.
 */
#include "config/settings/settings_bars.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "config/settings/settings_internal.h"

static const char *const tables[] = { "", "none", "cta", "utp" };
static const char *const dates[] = { "", "midnight", "timestamp" };

const char *settings_conditions_name(enum bars_conditions c)
{
    assert(c < sizeof tables / sizeof *tables);
    return tables[c];
}

/* Only the form of the name is checked, because each node has its own calendars. */
static bool take_calendar(struct settings_bars *b, const char *name)
{
    const size_t bytes = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-");

    if (name[bytes] != '\0' || bytes >= sizeof b->calendar)
        return false;
    memset(b->calendar, 0, sizeof b->calendar);
    memcpy(b->calendar, name, bytes);
    return true;
}

bool settings_bars_take(struct settings_bars *b, const char *key, const char *value)
{
    unsigned number;

    if (strcmp(key, SETTINGS_CONDITIONS_KEY) == 0 &&
        settings_read_word(value, tables, sizeof tables / sizeof *tables, &number) == 0) {
        b->conditions = (enum bars_conditions)number;
        return true;
    }
    if (strcmp(key, SETTINGS_DATE_KEY) == 0 &&
        settings_read_word(value, dates, sizeof dates / sizeof *dates, &number) == 0) {
        b->date = (enum bars_date)number;
        return true;
    }
    return strcmp(key, SETTINGS_CALENDAR_KEY) == 0 && take_calendar(b, value);
}

int settings_set_bars(struct settings *s, const struct settings_family *f,
                      const struct settings_change *c)
{
    if (settings_bars_take(&s->bars, c->key, c->value))
        return 0;
    return REFUSE(c->error, "%s must be %s, not \"%.40s\"", c->key,
                  strcmp(c->key, SETTINGS_CONDITIONS_KEY) == 0 ? "cta, utp or none"
                  : strcmp(c->key, SETTINGS_DATE_KEY) == 0
                      ? "midnight or timestamp"
                      : "the name of a calendar, like us_equities",
                  c->value);
}

void settings_list_bars(const struct settings *s, const struct settings_family *f,
                        const struct settings_listing *l)
{
    struct setting_line line = { 0 };

    assert(!l->shadow);
    snprintf(line.key, sizeof line.key, "%s", f->prefix);
    snprintf(line.value, sizeof line.value, "%s",
             strcmp(f->prefix, SETTINGS_CONDITIONS_KEY) == 0 ? tables[s->bars.conditions]
             : strcmp(f->prefix, SETTINGS_DATE_KEY) == 0     ? dates[s->bars.date]
                                                             : s->bars.calendar);
    l->line(l->arg, &line);
}
