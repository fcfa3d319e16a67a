/*
 * times.h - times, and points in the log, as people write them in options.
 *
 * A time without a zone is read in the zone of --time-zone, or else in the cluster's
 * (config/settings/settings_zone.h). Without both, it is refused. A command first says where its
 * zone comes from. The cluster is asked only when the zone is needed, and only once.
 *
 * The functions return CLI_OK, or an exit code after an error message that names the option.
 */
#ifndef SLUICE_CLI_COMMON_TIMES_H
#define SLUICE_CLI_COMMON_TIMES_H

#include <stdint.h>

#include "cli/common/options.h"
#include "config/settings/settings_zone.h"
#include "store/event_out.h"

#define TIMES_ZONE_HELP                                                                            \
    "the zone of times that have none, like UTC or Europe/London; `local` is\n"                    \
    "this machine's (default: the cluster's setting time.zone)"

struct times_source {
    const char *zone; /* of --time-zone; NULL: not given */
    const struct cli_options *common;
    /* Finds the cluster's zone in `dir` instead of asking a node, unless that is NULL. */
    const char *dir;
    int (*read_dir)(const struct times_source *source, struct cluster_zone *ret);
};

/* Checks --time-zone. Copies the source, and borrows its members until the command ends. */
int times_from(const struct times_source *source);
/* For a command that prints times_text(). It does nothing after times_from(). */
void times_from_node(const struct cli_options *common);

/* text: NULL if the option was not given, and then *ret_ns stays as it is. */
int times_read(const char *option, const char *text, uint64_t now_ns, uint64_t *ret_ns);
/* The same for a time that must not be in the future. short_form: "2h" means "2h ago". */
int times_read_past(const char *option, const char *text, bool short_form, uint64_t now_ns,
                    uint64_t *ret_ns);
/* As when_date(), for a text that times_read() has taken. */
uint32_t times_date(const char *text, uint64_t now_ns);

/* index: the last record up to that point. 0: the point is a time, and the last record at ns or
 * before counts. */
struct as_of {
    uint64_t index, ns;
    struct ingestion_id event; /* the one that was named; index 0: none */
};

/* Reads a time, an index, or the id of an event. */
int times_read_point(const char *option, const char *text, uint64_t now_ns, struct as_of *ret);

/* Gives the zone that the user has chosen by the option or the setting, or NULL and "". Both are
 * borrowed. */
struct zone;
int times_chosen_zone(const struct zone **ret, const char **ret_name);

/* For prompts: "2026-12-21T15:00:00.000Z (2026-12-21 10:00:00 in America/New_York)". The second
 * part is missing if no zone is chosen, or if its clocks show UTC. */
#define TIMES_TEXT_BYTES 128u
const char *times_text(char ret[TIMES_TEXT_BYTES], uint64_t unix_ns);

#endif
