/*
 * ending.h - lets the producers of sluice_open() send their queues before a signal kills the
 * process, and reports the events that are left at its end.
 *
 * While such a producer is open, a handler takes those of SIGTERM, SIGINT and SIGHUP that have
 * their default action. If no event waits, the handler kills the process at once. Otherwise it
 * only wakes a thread, because the interrupted thread may hold a lock that the clients need. That
 * thread waits for the receipts, and then raises the signal again. Meanwhile the program's threads
 * stop at their next sluice_send(), sluice_close() or exit(), so the signal stays the cause of the
 * process's end.
 *
 * Thread:  any.
 * Limits:  ENDING_WAIT_MS.
 */
#ifndef SLUICE_CLIENT_ENDING_H
#define SLUICE_CLIENT_ENDING_H

#include <stdint.h>

#define ENDING_WAIT_MS 5000 /* below the 10 seconds after which Docker sends SIGKILL */

/* A producer is opened. Returns 0 or a negative errno. */
int sluice_ending_open(void);
/* A producer was closed, and has given up so many events. */
void sluice_ending_close(uint64_t cancelled);
/* A producer has queued so many events. */
void sluice_ending_queue(uint32_t events);
/* The callback for so many events has returned. `failed` of them are not known to be stored. */
void sluice_ending_settle(uint32_t events, uint32_t failed);
/* Does not return if a signal is ending the process. */
void sluice_ending_halt(void);

#endif
