/*
 * supervisor.h - talks to systemd, or to another supervisor with the protocols of sd_notify(3) and
 * sd_listen_fds(3): the daemon's state, and the store that keeps descriptors across a restart.
 *
 * Thread:  main.
 */
#ifndef SLUICE_DAEMON_SUPERVISOR_H
#define SLUICE_DAEMON_SUPERVISOR_H

#include <stdint.h>

bool supervisor_is_there(void);
/* Sends a state, if there is a supervisor. `systemctl start` waits for READY=1. */
void supervisor_tell(const char *state);

/* Did the supervisor start this process itself, or through a wrapper that has called exec and left
 * the environment alone? Otherwise the next process may never get the stored descriptors. */
bool supervisor_is_direct(void);
/* Sends a duplicate of fd to the store. Returns 0 or a negative errno. */
int supervisor_store(const char *name, int fd);
/* Returns 0 if the store had room for all `sent` descriptors, -ENOSPC if not, or another errno. */
int supervisor_confirm_store(uint32_t sent);
/* Removes all descriptors of this name from the store. */
void supervisor_remove(const char *name);

/* Gives take() each descriptor that was passed to this process, removes it from the store, and
 * hides it from the programs that the daemon runs. Of those that were passed to a wrapper, it does
 * so only if is_known() accepts the name. fd is -1 if a wrapper has closed it. Call this before any
 * thread starts, and before the functions of the store. */
void supervisor_take_all(bool (*is_known)(const char *name),
                         void (*take)(const char *name, int fd));

#endif
