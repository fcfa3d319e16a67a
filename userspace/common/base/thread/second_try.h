/*
 * second_try.h - repeats a request for keys, so that one passing failure of their source ends
 * neither a command nor the start of a node.
 *
 * Thread:  any that may wait.
 */
#ifndef SLUICE_BASE_THREAD_SECOND_TRY_H
#define SLUICE_BASE_THREAD_SECOND_TRY_H

#include <poll.h>
#include <stddef.h>

#define SECOND_TRY_ATTEMPTS 3u
#define SECOND_TRY_PAUSE_MS 250 /* times the number of failures */

/* Pauses after so many failures, and returns whether to try again. stop may be NULL. */
static inline bool second_try_wait(unsigned failures, const _Atomic bool *stop)
{
    if (failures >= SECOND_TRY_ATTEMPTS || (stop != NULL && *stop))
        return false;
    (void)poll(NULL, 0, (int)failures * SECOND_TRY_PAUSE_MS);
    return true;
}

#endif
