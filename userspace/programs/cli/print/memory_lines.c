/*
 * memory_lines.c - see memory_lines.h.
 */
#include "cli/print/memory_lines.h"

#include <inttypes.h>
#include <string.h>

#include "base/json/json_make.h"
#include "cli/common/cli.h"

static const char *value_text(char to[CLI_BYTES_BYTES], const char *key, uint64_t value)
{
    if (strstr(key, "_bytes") != NULL)
        return cli_bytes(to, value);
    snprintf(to, CLI_BYTES_BYTES, "%" PRIu32, (uint32_t)value);
    return to;
}

void memory_lines_add(struct columns *t, const sluice_v1_MemoryStatus *m)
{
    char a[CLI_BYTES_BYTES], b[CLI_BYTES_BYTES];

    if (m->limit_bytes == 0)
        return;
    columns_row(t, "budget", "%s for jobs and readers, within a %slimit of %s",
                cli_bytes(a, m->budget_bytes), m->tight ? "tight " : "",
                cli_bytes(b, m->limit_bytes));
    for (const sluice_v1_MemoryUser *u = m->users; u < m->users + m->users_count; u++) {
        if (u->tasks > 0 || u->waiting > 0 || u->refusals > 0)
            columns_row(
                t, "",
                "%s: %s reserved, %" PRIu32 " running, %" PRIu32 " waiting, %" PRIu64 " refused",
                u->name, cli_bytes(a, u->reserved_bytes), u->tasks, u->waiting, u->refusals);
    }
    for (const sluice_v1_LoweredKey *k = m->lowered; k < m->lowered + m->lowered_count; k++)
        columns_row(t, k == m->lowered ? "lowered" : "", "%s from %s to %s", k->key,
                    value_text(a, k->key, k->configured), value_text(b, k->key, k->effective));
}

json_t *memory_lines_json(const sluice_v1_MemoryStatus *m)
{
    return JSON_MAKE(
        FIELDS(m, limit_bytes, used_bytes, budget_bytes, tight),
        MEMBER("users",
               JSON_LIST(u, m->users,
                         JSON_MAKE(FIELDS(u, name, reserved_bytes, tasks, waiting, refusals)))),
        MEMBER("lowered",
               JSON_LIST(k, m->lowered, JSON_MAKE(FIELDS(k, key, configured, effective)))));
}
