/*
 * zone.h - the one reader of time zones, for commands, HTTP and calendars.
 *
 * A zone is a name of the tz database (in $TZDIR, else /usr/share/zoneinfo), an offset (`+03:00`),
 * `local` for the machine's own zone, or a POSIX rule (`CET-1CEST,M3.5.0,M10.5.0/3`). `UTC` is
 * known without the database. `UTC+3` and its kind are refused: people mean three hours ahead of
 * UTC, and POSIX means three hours behind.
 *
 * Thread:  any; an open zone never changes.
 * Memory:  allocated in zone_open().
 * Errors:  -EINVAL with a sentence; -ENOMEM.
 */
#ifndef SLUICE_BASE_TIME_ZONE_H
#define SLUICE_BASE_TIME_ZONE_H

#include <stddef.h>
#include <stdint.h>

#define ZONE_ERROR_BYTES 256u
#define ZONE_NAME_BYTES  65u

struct zone;

/* A stretch of Unix time in which the offset does not change. */
struct zone_span {
    int32_t offset_s; /* east of UTC */
    int64_t from_s, until_s;
};

int zone_open(struct zone **ret, const char *name, char error[ZONE_ERROR_BYTES]);
/* Names the zone in which this process sees the time: that of $TZ, or else of /etc/localtime. The
 * name is `local` if that file is no link into the tz database. */
void zone_machine_name(char ret[ZONE_NAME_BYTES]);
/* Opens a POSIX rule in its POSIX meaning, also one that zone_open() refuses as ambiguous. */
int zone_open_posix(struct zone **ret, const char *text);
/* Opens a zone from a file's contents, RFC 8536. */
int zone_read(struct zone **ret, const void *file, size_t bytes);
void zone_close(struct zone *z); /* safe on NULL */

struct zone_span zone_span(const struct zone *z, int64_t unix_s);
/* Seconds east of UTC at that moment. */
int32_t zone_offset_s(const struct zone *z, int64_t unix_s);

/* Clocks there show local_s, as if it were UTC. Returns 0 with the moment, -ENOENT: they skip it,
 * -EEXIST with the first moment: they show it twice. */
int zone_unix_s(const struct zone *z, int64_t local_s, int64_t *ret);
/* The first moment at which clocks there show local_s or a later time. */
int64_t zone_reached_s(const struct zone *z, int64_t local_s);

#endif
