/*
 * replay_state.h - the saved state of a replay with a name, in a directory of its own:
 *
 *   $XDG_STATE_HOME/sluice/replays/NAME/    (or ~/.local/state/...)
 *     state.json   the request and the position: replaced as a whole, and synced
 *     lock         held by the process that runs it
 *     ask          a word for that process: pause, resume or cancel
 *
 * Thread:  one.
 * Errors:  exit codes, after an error message on stderr.
 */
#ifndef SLUICE_CLI_REPLAY_REPLAY_STATE_H
#define SLUICE_CLI_REPLAY_REPLAY_STATE_H

#include <jansson.h>

#include "cli/replay/replay.h"

struct replay_state {
    int dir, lock; /* -1: closed */
    char name[REPLAY_NAME_MAX + 1];
    json_t *document; /* as last saved; borrowed texts are valid as long as this */
};

/* Opens the state of this name. make: creates it if there is none. CLI_NEGATIVE: there is none. */
int replay_state_open(struct replay_state *s, const char *name, bool make);
void replay_state_close(struct replay_state *s);

/* Makes this process the one that runs the replay. CLI_REFUSED: another process runs it. */
int replay_state_lock(struct replay_state *s);
bool replay_state_is_locked(const struct replay_state *s); /* by another process */

/* word: running, paused, stopped or done. */
[[nodiscard]] int replay_state_save(struct replay_state *s, const struct replay_options *o,
                                    const struct replay_place *place, const char *word);
/* Reads the file again: 0, -ENOENT before the first replay_state_save(), or -EBADMSG. */
int replay_state_read(struct replay_state *s);
/* Saves the word and the position. */
const char *replay_state_word(const struct replay_state *s, struct replay_place *ret);
/* Returns the text of a member, for people; "" if there is none. */
const char *replay_state_text(const struct replay_state *s, const char *member);
/* The options as they were saved: borrowed. */
int replay_state_options(const struct replay_state *s, struct replay_options *ret);
/* Removes the state. It must be locked, or no process runs the replay. */
[[nodiscard]] int replay_state_remove(struct replay_state *s);

/* The first one leaves a word for the process that runs the replay. The other one takes it, or ""
 * if there is none. */
int replay_state_ask(struct replay_state *s, const char *word);
void replay_state_asked(struct replay_state *s, char ret[16]);

/* Calls each() with every name, in order. */
int replay_state_each(int (*each)(void *arg, const char *name), void *arg);

#endif
