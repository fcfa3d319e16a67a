/*
 * step_back.h - for threads that have time: others get the processors and the disks before them.
 */
#ifndef SLUICE_BASE_THREAD_STEP_BACK_H
#define SLUICE_BASE_THREAD_STEP_BACK_H

#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Of linux/ioprio.h: the whole header is for the kernel's side. */
#define IOPRIO_WHO_PROCESS 1
#define IOPRIO_IDLE        (3 << 13)

/* The calling thread, for good. Where the system refuses, it is as well without. */
static inline void step_back(void)
{
    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), 19);
    (void)syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, gettid(), IOPRIO_IDLE);
}

/* For work that a busy machine must still get done. */
static inline void step_back_a_little(void) { (void)setpriority(PRIO_PROCESS, (id_t)gettid(), 10); }

#endif
