/*
 * settings_bars.c - see settings_bars.h.
 */
#include "config/settings/settings_bars.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/utf8.h"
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

uint32_t settings_preference(const struct settings_bars *b, const char *source)
{
    const char *at = b->prefer;

    for (uint32_t position = 0; *at != '\0'; position++) {
        const size_t bytes = strcspn(at, ",");

        if (strlen(source) == bytes && memcmp(at, source, bytes) == 0)
            return position;
        at += bytes + (at[bytes] == ',');
    }
    return SETTINGS_NOT_PREFERRED;
}

/* Keeps the list without the spaces around its names. No name may be empty or occur twice. */
static bool take_preference(struct settings_bars *b, const char *list)
{
    static_assert(SETTINGS_PREFER_BYTES == SETTINGS_VALUE_BYTES, "each value fits");
    struct settings_bars taken = { 0 };
    const size_t list_bytes = strlen(list);
    char *to = taken.prefer;

    if (list_bytes >= sizeof taken.prefer || !utf8_valid((const uint8_t *)list, list_bytes))
        return false;
    for (const char *at = list, *end; list_bytes > 0 && at <= list + list_bytes; at = end + 1) {
        char name[SETTINGS_PREFER_BYTES] = "";
        size_t bytes;

        at += strspn(at, " ");
        end = strchrnul(at, ',');
        for (bytes = 0; at + bytes < end; bytes++)
            if ((unsigned char)at[bytes] < ' ')
                return false;
        while (bytes > 0 && at[bytes - 1] == ' ')
            bytes--;
        memcpy(name, at, bytes);
        if (bytes == 0 || settings_preference(&taken, name) != SETTINGS_NOT_PREFERRED)
            return false;
        to = stpcpy(stpcpy(to, to > taken.prefer ? "," : ""), name);
    }
    memcpy(b->prefer, taken.prefer, sizeof b->prefer);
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
    if (strcmp(key, SETTINGS_PREFER_KEY) == 0)
        return take_preference(b, value);
    return strcmp(key, SETTINGS_CALENDAR_KEY) == 0 && take_calendar(b, value);
}

int settings_set_bars(struct settings *s, const struct settings_family *f,
                      const struct settings_change *c)
{
    if (settings_bars_take(&s->bars, c->key, c->value))
        return 0;
    return REFUSE(c->error, "%s must be %s, not \"%.40s\"", c->key,
                  strcmp(c->key, SETTINGS_CONDITIONS_KEY) == 0 ? "cta, utp or none"
                  : strcmp(c->key, SETTINGS_PREFER_KEY) == 0
                      ? "a list of different sources, the best one first, like feed,vendor"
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
             : strcmp(f->prefix, SETTINGS_PREFER_KEY) == 0   ? s->bars.prefer
                                                             : s->bars.calendar);
    l->line(l->arg, &line);
}
