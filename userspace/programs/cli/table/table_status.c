/*
 * table_status.c - prints how large the table is, and how far it is behind the log.
 */
#include "cli/table/table_status.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"

static void detail_rows(struct columns *t, const sluice_v1_TableStatus *s)
{
    char n[COLUMNS_NUMBER_BYTES], time[CLI_TIME_BYTES];

    if (s->is_loaded && s->version > 0) {
        columns_row(t, "up to", "record %s of epoch %" PRIu64,
                    columns_number_text(n, s->index, t->separators), s->epoch);
        columns_row(t, "committed", "%s, as version %" PRIu64 " with %" PRIu64 " snapshot%s",
                    cli_time(time, s->committed_ns), s->version, s->snapshots,
                    s->snapshots == 1 ? "" : "s");
    }
    if (!s->is_loaded) /* it may be another cluster's table */
        return;
    columns_row(t, "writer", s->writer != 0 ? "node %" PRIu32 : "none", s->writer);
}

void table_status_rows(struct columns *t, const sluice_v1_TableStatus *s, bool details)
{
    char rows[COLUMNS_NUMBER_BYTES], bytes[CLI_BYTES_BYTES], lag[48] = "up to date";

    columns_text(t, "table");
    if (s->behind_entries > 0)
        snprintf(lag, sizeof lag, "%.1f s behind", (double)s->behind_ns / NS_PER_S);
    else if (s->problem[0] != '\0' || s->rebuilds)
        strcpy(lag, "perhaps stale");
    if (!s->is_loaded)
        columns_text(t, "%s%s", s->location, details ? "" : ": see sluice table status");
    else if (s->version == 0)
        columns_text(t, "%s: not made yet", s->location);
    else
        columns_text(t, "%s: %s rows, %s in %" PRIu64 " file%s, %s", s->location,
                     columns_number_text(rows, s->rows, t->separators), cli_bytes(bytes, s->bytes),
                     s->files, s->files == 1 ? "" : "s", lag);
    if (details)
        detail_rows(t, s);
    if (s->rebuilds)
        columns_pair(t, "note", "the table is being rebuilt");
    if (s->overtaken_entries > 0)
        columns_row(t, "note",
                    "retention has removed %" PRIu64 " entries before the table had their events",
                    s->overtaken_entries);
    if (s->outdated[0] != '\0')
        columns_pair(t, "note", s->outdated);
    if (s->old_versions[0] != '\0')
        columns_pair(t, "note", s->old_versions);
    if (s->rounding[0] != '\0')
        columns_pair(t, "warning", s->rounding);
    if (s->problem[0] != '\0')
        columns_pair(t, "problem", s->problem);
}
