/*
 * settings_gaps.c - the list of producers whose batch numbers are tracked.
 */
#include "config/settings/settings_internal.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/utf8.h"

struct item {
    const char *name;
    size_t bytes;
    bool excludes, is_prefix;
};

/* Returns where the next item begins, or NULL. */
static const char *read_item(const char *at, struct item *ret)
{
    const char *end;

    at += strspn(at, " ");
    ret->excludes = *at == '!';
    ret->name = at + ret->excludes;
    end = strchrnul(ret->name, ',');
    for (ret->bytes = (size_t)(end - ret->name);
         ret->bytes > 0 && ret->name[ret->bytes - 1] == ' ';)
        ret->bytes--;
    ret->is_prefix = ret->bytes > 0 && ret->name[ret->bytes - 1] == '*';
    ret->bytes -= ret->is_prefix;
    return *end == ',' ? end + 1 : NULL;
}

enum settings_tracking settings_tracking(const struct settings *s, const void *name, size_t bytes)
{
    struct item i;

    assert(bytes > 0);
    for (const char *at = s->gaps_producers; at != NULL;) {
        at = read_item(at, &i);
        if ((i.is_prefix ? bytes >= i.bytes : bytes == i.bytes) &&
            memcmp(name, i.name, i.bytes) == 0)
            return i.excludes ? SETTINGS_UNTRACKED : SETTINGS_TRACKED;
    }
    return SETTINGS_UNNAMED;
}

int settings_set_producers(struct settings *s, const struct settings_family *f,
                           const struct settings_change *c)
{
    const size_t bytes = strlen(c->value);
    bool is_good = utf8_valid((const uint8_t *)c->value, bytes);
    struct item i;

    assert(bytes < sizeof s->gaps_producers);
    for (size_t k = 0; k < bytes; k++)
        is_good &= (unsigned char)c->value[k] >= ' ';
    for (const char *at = c->value; bytes > 0 && at != NULL;) {
        at = read_item(at, &i);
        is_good &= (i.bytes > 0 || i.is_prefix) && memchr(i.name, '*', i.bytes) == NULL;
    }
    if (!is_good)
        return REFUSE(c->error,
                      "%s must be names of producers, separated by commas; a name may end with * "
                      "and begin with !",
                      c->key);
    memset(s->gaps_producers, 0, sizeof s->gaps_producers);
    memcpy(s->gaps_producers, c->value, bytes);
    return 0;
}

void settings_list_producers(const struct settings *s, const struct settings_family *f,
                             const struct settings_listing *l)
{
    struct setting_line line = { 0 };

    assert(!l->shadow);
    snprintf(line.key, sizeof line.key, "%s", f->prefix);
    memcpy(line.value, s->gaps_producers, sizeof line.value);
    l->line(l->arg, &line);
}
