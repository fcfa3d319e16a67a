/*
 * supervisor.h - talks to systemd, or to another supervisor with the protocols of sd_notify(3) and
 * sd_listen_fds(3): the daemon's state, and the store that keeps descriptors across a restart.
 *
 * Thread:  main.
 */
#ifndef SLUICE_DAEMON_SUPERVISOR_H
#define SLUICE_DAEMON_SUPERVISOR_H

#include <stdbool.h>

bool supervisor_is_there(void);
/* Sends a state, if there is a supervisor. `systemctl start` waits for READY=1. */
void supervisor_tell(const char *state);

/* Sends a duplicate of fd to the store. Returns 0 or a negative errno. */
int supervisor_store(const char *name, int fd);
/* Returns 0 if the store had room for all descriptors so far, -ENOSPC if not, or another errno. */
int supervisor_confirm_store(void);
/* Removes all descriptors of this name from the store. */
void supervisor_remove(const char *name);

/* Gives take() each descriptor that was passed to this process, removes it from the store, and
 * hides it from the programs that the daemon runs. Call this before any thread starts. */
void supervisor_take_all(void (*take)(const char *name, int fd));

#endif
