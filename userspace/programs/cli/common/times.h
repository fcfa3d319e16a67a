/*
 * times.h - times, and points in the log, as people write them in options.
 *
 * The functions return CLI_OK, or CLI_USAGE after an error message that names the option. A zone
 * that is given by name is that of --time-zone; NULL means TIMES_ZONE.
 */
#ifndef SLUICE_CLI_COMMON_TIMES_H
#define SLUICE_CLI_COMMON_TIMES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/time/zone.h"
#include "store/event_out.h"

#define TIMES_ZONE "America/New_York" /* the exchange's */

int times_zone_open(struct zone **ret, const char *zone);
/* text: NULL if the option was not given, and then *ret_ns stays as it is. */
int times_read(const char *option, const char *text, const struct zone *z, uint64_t now_ns,
               uint64_t *ret_ns);
/* The same for a time that must not be in the future. short_form: "2h" means "2h ago". */
int times_read_past(const char *option, const char *text, const char *zone, bool short_form,
                    uint64_t now_ns, uint64_t *ret_ns);

/* index: the last record up to that point. 0: the point is a time, and the last record at ns or
 * before counts. */
struct as_of {
    uint64_t index, ns;
    struct ingestion_id event; /* the one that was named; index 0: none */
};

/* Reads a time, an index, or the id of an event. */
int times_read_point(const char *option, const char *text, const char *zone, uint64_t now_ns,
                     struct as_of *ret);

#endif
