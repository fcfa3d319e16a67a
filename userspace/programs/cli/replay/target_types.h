/*
 * target_types.h - finds the type that a replayed event has in another Sluice. The users' types go
 * by their names, and no event is sent to a schema that would misread it (schema/misread.h).
 *
 * Thread:  one.
 * Memory:  the origin's settings, and the target's schema of each type that has occurred.
 * Errors:  exit codes, after an error message on stderr.
 */
#ifndef SLUICE_CLI_REPLAY_TARGET_TYPES_H
#define SLUICE_CLI_REPLAY_TARGET_TYPES_H

#include "cli/replay/replay.h"
#include "cli/send/send_tcp.h"

/* The caller sets the first two members, and zeroes the rest. */
struct target_types {
    const struct replay_options *options;
    struct send_tcp *tcp;
    struct settings *names; /* of a node's types; NULL until one is needed */
    struct {
        bool is_asked;
        struct schema *schema; /* NULL: it has none */
    } there[SETTINGS_TYPES];
    int rc; /* of the first question to the target that has failed */
};

/* Finds the number of the event's type at the target, or 0 if the target lacks the type. */
int target_types_find(struct target_types *t, const struct event_out *event, unsigned *ret);

/* Does the event fit the target's schema of a type that was found for it? If not, ret names the
 * field. */
bool target_types_fit(const struct target_types *t, const struct event_out *event, unsigned type,
                      char ret[BODY_SENTENCE_BYTES]);

void target_types_fini(struct target_types *t);

#endif
