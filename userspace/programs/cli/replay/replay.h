/*
 * replay.h - shared by the parts of `sluice replay`.
 *
 * replay.c          the subcommands, and the steps of a replay
 * replay_options.c  the options
 * replay_run.c      the loop: paces events, sends them, and saves the position
 * pace.c            when an event is due
 * target.h          the target: a file, another Sluice, datagrams
 * target_types.c    which type an event has in another Sluice
 * replay_state.c    the saved state of a replay with a name
 * replay_manage.c   list, pause, resume, cancel
 *
 * Events come from `sluice query` (cli/query/), as they were sent.
 */
#ifndef SLUICE_CLI_REPLAY_REPLAY_H
#define SLUICE_CLI_REPLAY_REPLAY_H

#include "cli/query/query.h"
#include "cli/replay/pace.h"

#define REPLAY_NAME_MAX     48u
#define REPLAY_PRODUCER_MAX (REPLAY_NAME_MAX + 8u)
#define REPLAY_RUN_CHARS    12u

enum replay_order { REPLAY_BY_SPEED, REPLAY_BY_TIME, REPLAY_BY_LOG };

struct replay_options {
    struct query_options query;                               /* which events, and of whom */
    const char *name;                                         /* NULL: no state is saved */
    const char *target, *speed, *gap_max, *form, *token_file; /* as given */
    const char *divert; /* as in schema/misread.h; may be NULL */
    bool history, insecure_token, same_cluster, retries_forever, quiet, new_ids;
    enum replay_order order;
    const char *run; /* ends the new ids, also after a resume; NULL: events keep theirs */
    /* The values of the options. */
    bool protobuf;
    struct pace pace; /* speed 0: there is no clock */
    char producer[REPLAY_PRODUCER_MAX];
};

/* The progress of a replay. */
struct replay_place {
    bool begun;       /* an earlier run has saved this */
    uint64_t events;  /* events that were sent */
    uint64_t time_ns; /* the time of the last of them */
    uint64_t epoch, index;
    uint32_t slot;
    uint64_t log_epoch;  /* of the log that has given the events; 0: it is not known */
    bool was_in_doubt;   /* it was once resumed at a position in doubt */
    uint64_t file_bytes; /* bytes of the target, if it is a file that has only these events */
};

#define REPLAY_ID_BYTES 64u
/* The id of the last event; "" if there was none. */
const char *replay_place_id(char ret[REPLAY_ID_BYTES], const struct replay_place *place);

/* Names an event for a message: "1-42-7 (id E17)". */
struct replay_event_text {
    char text[REPLAY_ID_BYTES + 80];
};
struct replay_event_text replay_event_text(const struct event_out *event);

/* --- replay_options.c --- */
extern const struct command_line replay_command_line;
/* Reads --target, --speed and the like, also for a replay that continues. Returns CLI_OK, or an
 * exit code after an error message. */
int replay_options_check(struct replay_options *o);

/* --- replay_run.c --- */
struct replay_state;
/* Continues at *place. state: NULL without a name. Returns an exit code. */
int replay_run(struct replay_options *o, struct replay_place *place, struct replay_state *state);

/* --- replay_manage.c: `sluice replay list`, `pause` and so on --- */
int replay_list(const char *name, bool json);
int replay_pause(const char *name, bool json);
int replay_resume(const char *name, bool json);
int replay_cancel(const char *name, bool json);

#endif
