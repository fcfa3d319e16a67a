/*
 * times.c - see times.h.
 */
#include "cli/common/times.h"

#include <stdio.h>

#include "base/time/when.h"
#include "cli/common/cli.h"

int times_zone_open(struct zone **ret, const char *zone)
{
    char error[ZONE_ERROR_BYTES];

    if (zone_open(ret, zone != NULL ? zone : TIMES_ZONE, error) < 0)
        return cli_usage("--time-zone: %s", error);
    return CLI_OK;
}

int times_read(const char *option, const char *text, const struct zone *z, uint64_t now_ns,
               uint64_t *ret_ns)
{
    char error[WHEN_ERROR_BYTES];

    if (text == NULL || when_read(text, z, now_ns, ret_ns, error) == 0)
        return CLI_OK;
    return cli_usage("--%s: %s", option, error);
}

int times_read_past(const char *option, const char *text, const char *zone, bool short_form,
                    uint64_t now_ns, uint64_t *ret_ns)
{
    char error[WHEN_ERROR_BYTES], ago[80];
    struct zone *z;
    int rc = times_zone_open(&z, zone);

    if (rc != CLI_OK)
        return rc;
    if (!short_form || (size_t)snprintf(ago, sizeof ago, "%s ago", text) >= sizeof ago ||
        when_read(ago, z, now_ns, ret_ns, error) < 0)
        rc = times_read(option, text, z, now_ns, ret_ns);
    zone_close(z);
    if (rc == CLI_OK && *ret_ns > now_ns)
        return cli_usage("--%s: this is in the future; a time without a zone was read in %s",
                         option, zone != NULL ? zone : TIMES_ZONE);
    return rc;
}

static int read_point_in(const char *option, const char *text, const struct zone *z,
                         uint64_t now_ns, struct as_of *ret)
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
    if (when_read(text, z, now_ns, &ret->ns, error) == 0)
        return CLI_OK;
    if (ingestion_id_parse(&id, text) < 0)
        return cli_usage("--%s: %s; or an index, or an event's id, like 1-42-7", option, error);
    *ret = (struct as_of){ .index = id.index, .event = id };
    return CLI_OK;
}

int times_read_point(const char *option, const char *text, const char *zone, uint64_t now_ns,
                     struct as_of *ret)
{
    struct zone *z;
    int rc = times_zone_open(&z, zone);

    if (rc != CLI_OK)
        return rc;
    rc = read_point_in(option, text, z, now_ns, ret);
    zone_close(z);
    return rc;
}
