/*
 * step_back.h - for threads that have time: others get the processors and the disks before them.
 */
#ifndef SLUICE_BASE_THREAD_STEP_BACK_H
#define SLUICE_BASE_THREAD_STEP_BACK_H

#include <sched.h>
#include <stdint.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

/* Of linux/ioprio.h: the whole header is for the kernel's side. */
#define IOPRIO_WHO_PROCESS 1
#define IOPRIO_IDLE        (3 << 13)

#define STEP_BACK_SLICE_NS 20000000u /* other threads have 3 ms at most */

/* The first version of the kernel's struct sched_attr, which older C libraries do not declare. */
struct scheduling {
    uint32_t bytes, policy;
    uint64_t flags;
    int32_t niceness;
    uint32_t priority;
    uint64_t slice_ns, deadline_ns, period_ns;
};
static_assert(sizeof(struct scheduling) == 48, "SCHED_ATTR_SIZE_VER0");

/* Does this release of Linux end a long slice early when a thread with a short one waits? Older
 * ones ignore the length, or may let that thread wait for the whole slice. */
static inline bool step_back_kernel_cuts_slices(const char *release)
{
    return strverscmp(release, "6.17") >= 0;
}

/* Asks for a long slice for the calling thread, so that threads that wake take its processor at
 * once. Niceness alone does not do that: see docs/design/ingest.md. Its share stays the same. */
static inline void step_back_lengthen_slice(void)
{
    struct scheduling s = { 0 };
    struct utsname kernel;

    if (uname(&kernel) < 0 || !step_back_kernel_cuts_slices(kernel.release))
        return;
    if (syscall(SYS_sched_getattr, 0, &s, sizeof s, 0) < 0)
        return;
    s.slice_ns = STEP_BACK_SLICE_NS;
    (void)syscall(SYS_sched_setattr, 0, &s, 0);
}

/* The calling thread. Where the system refuses, it is as well without. Under SCHED_BATCH,
 * it does not take the processor from the thread that wakes it, which may have receipts to send. */
static inline void step_back_to(int niceness)
{
    if (sched_getscheduler(0) != SCHED_IDLE)
        (void)sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){ 0 });
    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), niceness);
    step_back_lengthen_slice();
}

/* A busy disk may keep each request of the idle class waiting for ten seconds. */
static inline void step_back_on_disk(bool is_idle)
{
    (void)syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, gettid(), is_idle ? IOPRIO_IDLE : 0);
}

static inline void step_back(void)
{
    step_back_to(19);
    step_back_on_disk(true);
}

/* For work that a busy machine must still get done. */
static inline void step_back_a_little(void) { step_back_to(10); }

/* Gives a thread of this process the niceness of the main one again. RLIMIT_NICE has to allow that,
 * which by default it does not. */
static inline void step_forward(pid_t thread)
{
    (void)setpriority(PRIO_PROCESS, (id_t)thread, getpriority(PRIO_PROCESS, (id_t)getpid()));
}

#endif
