/*
 * settings_retention.c - how long events are kept, and how much room they may take.
 */
#include "config/settings/settings_internal.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

static_assert(SETTINGS_DAYS_MAX < UINT16_MAX, "stored as one more, since 0 is: not set");

int settings_set_days(struct settings *s, const struct settings_family *f,
                      const struct settings_change *c)
{
    int type = settings_find_type(s, c);
    uint64_t days = 0;

    if (type < 0)
        return type;
    assert(type < (int)SETTINGS_TYPES);
    if (settings_read_value(c, 0, SETTINGS_DAYS_MAX, &days) < 0)
        return -EINVAL;
    s->retention_type_days[type] = *c->value != '\0' ? (uint16_t)(days + 1) : 0;
    return 0;
}

void settings_list_days(const struct settings *s, const struct settings_family *f,
                        const struct settings_listing *l)
{
    assert(!l->shadow);
    for (uint32_t t = 1; t < SETTINGS_TYPES; t++) {
        struct setting_line line = { 0 };

        if (s->retention_type_days[t] == 0)
            continue;
        settings_type_key(s, "", f->prefix, t, &line);
        snprintf(line.value, sizeof line.value, "%u", s->retention_type_days[t] - 1u);
        l->line(l->arg, &line);
    }
}

/* A limit that is meant in other units, or as what stays free, would empty the log. So there is a
 * lowest one. */
int settings_set_room(struct settings *s, const struct settings_family *f,
                      const struct settings_change *c)
{
    uint64_t number = 0;

    assert(f->wide && f->offset > 0 && f->value_default == 0);
    if (*c->value != '\0' && (!settings_read_number(c->value, &number) ||
                              (number != 0 && (number < f->min || number > f->max))))
        return REFUSE(c->error, "%s must be 0 or a number from %ju to %ju, not \"%.40s\"", c->key,
                      (uintmax_t)f->min, (uintmax_t)f->max, c->value);
    memcpy((char *)s + f->offset, &number, sizeof number);
    return 0;
}

uint64_t settings_days(const struct settings *s, uint32_t type)
{
    assert(type < SETTINGS_TYPES);
    return s->retention_type_days[type] != 0 ? s->retention_type_days[type] - 1u
                                             : s->retention_days;
}

void settings_keep_all(struct settings *s)
{
    s->retention_days = 0;
    s->retention_bytes = s->retention_disk_percent = 0;
    memset(s->retention_type_days, 0, sizeof s->retention_type_days);
}

static const char *const packs[] = {
    [SETTINGS_PACKS_AUTO] = "auto",
    [SETTINGS_PACKS_ON] = "on",
    [SETTINGS_PACKS_OFF] = "off",
};

/* audit.tree takes the same words as log.packs. */
static bool is_tree(const struct settings_family *f) { return f->prefix[0] == 'a'; }

int settings_set_packs(struct settings *s, const struct settings_family *f,
                       const struct settings_change *c)
{
    unsigned number;

    if (settings_read_word(c->value, packs, 3, &number) < 0)
        return REFUSE(c->error, "%s must be auto, on or off, not \"%.40s\"", c->key, c->value);
    *(is_tree(f) ? &s->audit_tree : &s->log_packs) = (uint16_t)number;
    return 0;
}

void settings_list_packs(const struct settings *s, const struct settings_family *f,
                         const struct settings_listing *l)
{
    const uint32_t value = is_tree(f) ? s->audit_tree : s->log_packs;
    struct setting_line line = { 0 };

    assert(!l->shadow && value <= SETTINGS_PACKS_OFF);
    snprintf(line.key, sizeof line.key, "%s", f->prefix);
    snprintf(line.value, sizeof line.value, "%s", packs[value]);
    snprintf(line.value_default, sizeof line.value_default, "%s", packs[SETTINGS_PACKS_AUTO]);
    l->line(l->arg, &line);
}
