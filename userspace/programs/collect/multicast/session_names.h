/*
 * session_names.h - notes the day on which each session's name was first used. The numbers of
 * a stream never begin again, so the same name on another day needs another stream.
 *
 * The file `sessions` beside the spool has a line "DAY NAME" for each, with days since 1970.
 *
 * Thread:  the feed's reader.
 * Limits:  the SESSION_NAMES_MAX names that were used last.
 */
#ifndef SLUICE_COLLECT_MULTICAST_SESSION_NAMES_H
#define SLUICE_COLLECT_MULTICAST_SESSION_NAMES_H

#include "import/multicast/sequencer.h"

#define SESSION_NAMES_MAX 512u

struct session_name {
    int32_t day;
    char text[SEQUENCER_NAME_BYTES];
};

struct session_names {
    unsigned n;
    struct session_name at[SESSION_NAMES_MAX]; /* the one that was used last comes last */
};

/* A missing or damaged file gives fewer names. */
void session_names_load(struct session_names *names, int dir_fd);
/* Returns the first day of a name, which is `day` if the name is new. */
int32_t session_names_use(struct session_names *names, const char *name, int32_t day);
/* Returns 0 or a negative errno. */
[[nodiscard]] int session_names_save(const struct session_names *names, int dir_fd);

#endif
