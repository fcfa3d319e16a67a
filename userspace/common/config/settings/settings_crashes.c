/*
 * settings_crashes.c - the setting table.crashes
 * (docs/design/shared-work.md#crashes-of-the-writer).
 *
 * A value is a list such as 3@1767225600000000000,2@1767225607000000000. Unlike other settings, it
 * adds its crashes to those that are recorded. So two nodes may report at the same time, and a node
 * may repeat its report.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "config/settings/settings_internal.h"

static void add(struct settings_crashes *c, uint64_t node, uint64_t unix_ns)
{
    assert(c->n <= SETTINGS_CRASHES_MAX);
    for (uint64_t i = 0; i < c->n; i++) {
        if (c->at[i].node == node && c->at[i].unix_ns == unix_ns)
            return;
    }
    if (c->n < SETTINGS_CRASHES_MAX)
        c->at[c->n++] = (struct settings_crash){ node, unix_ns };
}

int settings_set_crashes(struct settings *s, const struct settings_family *f,
                         const struct settings_change *c)
{
    struct settings_crashes crashes = s->table_crashes;

    if (*c->value == '\0')
        crashes = (struct settings_crashes){ 0 };
    for (const char *at = c->value; *at != '\0'; at += *at == ',') {
        uint64_t node, unix_ns;

        at = text_number(at, &node);
        at = at != NULL && *at == '@' ? text_number(at + 1, &unix_ns) : NULL;
        if (at == NULL || (*at != ',' && *at != '\0'))
            return REFUSE(c->error, "the nodes set %s, and `sluice table resume` clears it",
                          c->key);
        add(&crashes, node, unix_ns);
    }
    s->table_crashes = crashes;
    return 0;
}

void settings_list_crashes(const struct settings *s, const struct settings_family *f,
                           const struct settings_listing *l)
{
    const struct settings_crashes *c = &s->table_crashes;
    struct setting_line line = { .key = SETTINGS_CRASHES_KEY };
    int bytes = 0;

    static_assert(SETTINGS_CRASHES_MAX * (2 * 20 + 2) <= SETTINGS_VALUE_BYTES, "the list fits");
    assert(!l->shadow);
    for (uint64_t i = 0; i < c->n; i++)
        bytes +=
            snprintf(line.value + bytes, sizeof line.value - (size_t)bytes,
                     "%s%" PRIu64 "@%" PRIu64, i > 0 ? "," : "", c->at[i].node, c->at[i].unix_ns);
    if (c->n > 0)
        l->line(l->arg, &line);
}
