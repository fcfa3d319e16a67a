/*
 * disturb.h - lets tests hold and delay the jobs of a node (docs/design/testing.md).
 *
 * Two variables of the daemon's environment switch it on, and nothing else can:
 *
 *   SLUICE_JOB_DELAYS=SEED  Every job sleeps for a random time before its steps. The seed, the
 *                           node's number and the job's name decide the series.
 *   SLUICE_JOB_HOLDS=DIR    Every job looks at its files in this folder before each step:
 *       NAME.hold   While it exists, the job begins no step.
 *       NAME.delay  The job sleeps for so many milliseconds before each step.
 *       NAME.step   The job has a shared flock() on it from before it looks for NAME.hold until the
 *                   step has ended. So a test that has made NAME.hold, and then gets the exclusive
 *                   lock, knows that the job is between two steps and stays there.
 *       burst.feign While it exists, the job `burst` sees a burst and a disk with room, and its
 *                   clock stands still. So the pause of other jobs does not depend on the machine.
 *       jobs.extra  If it exists at the start, the node runs 40 more jobs, extra1 to extra40. They
 *                   do nothing, and the last one always fails.
 *
 * A job that is held or delayed still stops at once.
 *
 * Thread:  the main one, before any job starts. The rest runs on each job's thread.
 * Errors:  a job that cannot lock its file takes no step, and says why in its status.
 */
#ifndef SLUICE_BASE_JOB_DISTURB_H
#define SLUICE_BASE_JOB_DISTURB_H

#include <stdint.h>

/* Reads the environment, and reports what it switches on. Returns 0, or a negative errno if the
 * folder cannot be opened or an extra job cannot start. */
int disturb_init(uint32_t node);
bool disturb_feigns_burst(void);

#endif
