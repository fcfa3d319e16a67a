/*
 * times.c - see times.h.
 */
#include "cli/common/times.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/date.h"
#include "base/time/when.h"
#include "cli/common/cli.h"

static struct times_source source;
static struct {
    bool is_known;
    struct cluster_zone of;
    struct zone *zone; /* NULL: there is none */
} found;

int times_from(const struct times_source *given)
{
    char error[ZONE_ERROR_BYTES];

    source = *given;
    zone_close(found.zone);
    memset(&found, 0, sizeof found);
    if (source.zone == NULL)
        return CLI_OK;
    if (zone_open(&found.zone, source.zone, error) < 0)
        return cli_usage("--time-zone: %s", error);
    snprintf(found.of.name, sizeof found.of.name, "%s", source.zone);
    found.is_known = true;
    return CLI_OK;
}

void times_from_node(const struct cli_options *common)
{
    if (source.common == NULL)
        source.common = common;
}

static int take_setting(void *zone, const sluice_v1_SettingEntry *e)
{
    settings_zone_take(zone, e->key, e->value);
    return CLI_OK;
}

static int find_zone(void)
{
    struct cluster_zone of = { 0 };
    char error[ZONE_ERROR_BYTES];
    int rc;

    assert(source.common != NULL);
    if (found.is_known)
        return CLI_OK;
    rc = source.dir != NULL ? source.read_dir(&source, &of)
                            : cli_settings_each(source.common, false, take_setting, &of);
    if (rc != CLI_OK)
        return rc;
    if (of.name[0] != '\0' && zone_open(&found.zone, of.name, error) < 0)
        return cli_error(CLI_REFUSED, "the setting " SETTINGS_ZONE_KEY ": %s", error);
    found.of = of;
    found.is_known = true;
    return CLI_OK;
}

/* Finds the zone for a time that has none, or refuses the time. */
static int need_zone(const char *option, const char *text)
{
    const int rc = find_zone();

    if (rc != CLI_OK)
        return rc;
    if (found.zone == NULL)
        return cli_usage(
            "--%s: '%.60s' has no time zone: give --time-zone ZONE, " SETTINGS_ZONE_ADVICE "%s",
            option, text,
            source.dir != NULL ? ". The log that is read here lacks that setting" : "");
    return CLI_OK;
}

int times_read(const char *option, const char *text, uint64_t now_ns, uint64_t *ret_ns)
{
    char error[WHEN_ERROR_BYTES];
    const int rc = when_needs_zone(text) ? need_zone(option, text) : CLI_OK;

    if (rc != CLI_OK || text == NULL || when_read(text, found.zone, now_ns, ret_ns, error) == 0)
        return rc;
    return cli_usage("--%s: %s", option, error);
}

int times_read_past(const char *option, const char *text, bool short_form, uint64_t now_ns,
                    uint64_t *ret_ns)
{
    char error[WHEN_ERROR_BYTES], ago[80], time[TIMES_TEXT_BYTES];
    int rc = CLI_OK;

    if (!short_form || (size_t)snprintf(ago, sizeof ago, "%s ago", text) >= sizeof ago ||
        when_read(ago, NULL, now_ns, ret_ns, error) < 0)
        rc = times_read(option, text, now_ns, ret_ns);
    if (rc == CLI_OK && *ret_ns > now_ns)
        return cli_usage("--%s: %s is in the future", option, times_text(time, *ret_ns));
    return rc;
}

uint32_t times_date(const char *text, uint64_t now_ns)
{
    return when_date(text, found.zone, now_ns);
}

int times_read_point(const char *option, const char *text, uint64_t now_ns, struct as_of *ret)
{
    char error[WHEN_ERROR_BYTES];
    struct ingestion_id id;
    uint64_t index;

    *ret = (struct as_of){ 0 };
    if (cli_number(text, UINT64_MAX, &index)) {
        ret->index = index;
        return index > 0 ? CLI_OK : cli_usage("--%s: the first record has the index 1", option);
    }
    /* 2026-12-21 is a date, and not event 21 of record 12 in epoch 2026. */
    if (when_needs_zone(text))
        return times_read(option, text, now_ns, &ret->ns);
    if (when_read(text, NULL, now_ns, &ret->ns, error) == 0)
        return CLI_OK;
    if (ingestion_id_parse(&id, text) < 0)
        return cli_usage("--%s: %s; or an index, or an event's id, like 1-42-7", option, error);
    *ret = (struct as_of){ .index = id.index, .event = id };
    return CLI_OK;
}

int times_chosen_zone(const struct zone **ret, const char **ret_name)
{
    const int rc = find_zone();

    *ret = found.zone;
    *ret_name = found.of.name;
    return rc;
}

const char *times_text(char ret[TIMES_TEXT_BYTES], uint64_t unix_ns)
{
    char utc[CLI_TIME_BYTES], local[CLI_TIME_BYTES], ignored[CLI_ERROR_BYTES];
    char *const kept_error = cli_kept_error;
    int64_t offset_ns = 0;

    cli_kept_error = ignored; /* UTC alone is still right */
    if (source.common != NULL && source.dir == NULL)
        (void)find_zone();
    cli_kept_error = kept_error;
    if (found.zone != NULL && unix_ns / NS_PER_S > DAY_S)
        offset_ns = zone_offset_s(found.zone, (int64_t)(unix_ns / NS_PER_S)) * (int64_t)NS_PER_S;
    cli_time(utc, unix_ns);
    if (offset_ns == 0)
        return strcpy(ret, utc);
    cli_time(local, unix_ns + (uint64_t)offset_ns);
    snprintf(ret, TIMES_TEXT_BYTES, "%s (%.10s %.8s in %.64s)", utc, local, local + 11,
             found.of.name);
    return ret;
}
