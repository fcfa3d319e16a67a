/*
 * target.h - the target of replayed events: stdout or a file, another Sluice over TCP, or
 * datagrams.
 *
 * Events are sent as they were accepted, without the fields that Sluice has added; only JSON has
 * these, too. EventBatch.producer marks the batches of a replay.
 *
 * Thread:  one.
 * Memory:  a buffer for each kind, allocated on opening; events are copied into it once.
 * Errors:  exit codes (enum cli_exit, enum send_exit), after an error message on stderr.
 */
#ifndef SLUICE_CLI_REPLAY_TARGET_H
#define SLUICE_CLI_REPLAY_TARGET_H

#include "cli/replay/replay.h"

struct target;

struct target_kind {
    int (*put)(struct target *t, const struct event_out *event);
    /* Sends all events that are held back. */
    int (*flush)(struct target *t);
    /* Waits until all events are durable, also if this process or machine ends now. *place: how
     * much of a file that is. */
    int (*settle)(struct target *t, struct replay_place *place);
    /* After the last settle(): prints the totals, and returns the exit code. */
    int (*end)(struct target *t);
    void (*close)(struct target *t); /* safe on a target that is half open */
};

struct target {
    const struct target_kind *kind;
};

/* The caller closes ret if it is not NULL, also on failure. place: the position of an earlier
 * run. */
int replay_target_open(struct target **ret, const struct replay_options *o,
                       const struct replay_place *place);

/* target_file.c; path NULL: stdout */
int target_file_open(struct target **ret, const struct replay_options *o, const char *path,
                     const struct replay_place *place);
/* target_send.c; address: behind tcp:// or udp:// */
int target_tcp_open(struct target **ret, const struct replay_options *o, const char *address);
int target_udp_open(struct target **ret, const struct replay_options *o, const char *address);
/* target_send.c; name: behind profile:// */
int target_profile_open(struct target **ret, const struct replay_options *o, const char *name);

#endif
