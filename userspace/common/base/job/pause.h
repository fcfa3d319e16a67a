/*
 * pause.h - pauses the jobs whose kind allows it, and knows their backlog (docs/design/bursts.md).
 * burst.h decides when they pause. The functions are part of the runner in job.c.
 *
 * Thread:  any. Only the two functions for the backlog take a lock.
 */
#ifndef SLUICE_BASE_JOB_PAUSE_H
#define SLUICE_BASE_JOB_PAUSE_H

#include <stdint.h>

#define JOBS_BACKLOG_UNKNOWN UINT64_MAX

/* Counts bytes of committed events, which the jobs have to work through. */
void jobs_give(uint64_t bytes);
uint64_t jobs_given_bytes(void);
/* The largest backlog of the jobs that can pause. It is JOBS_BACKLOG_UNKNOWN until each of them has
 * finished the work that it found at its start. */
uint64_t jobs_backlog_bytes(void);
/* The largest backlog of the jobs that slow producers. A job does not count while it fails, waits,
 * or has work from before its start, because it would gain nothing from the time. */
uint64_t jobs_pacing_bytes(void);

/* Notes the newest record with a signature or a signer's key, which the tree has to reach soon. */
void jobs_give_signed(uint64_t index);
uint64_t jobs_signed_index(void);

/* Pauses the jobs until this monotonic time. 0 lets them go on at once. */
void jobs_pause_until(uint64_t until_ns);
bool jobs_are_paused(uint64_t now_ns);

/* Says that the caller needs the results of these jobs, so the next decision ends the pause. */
void jobs_demand(void);
/* Returns whether there was such a demand since the last call. */
bool jobs_take_demand(void);

/* When a watched node began to index the records that are new, or 0 between two such passes. The
 * workers slow saturating connections during a long pass. */
void jobs_set_index_pass_ns(uint64_t begun_ns);
uint64_t jobs_index_pass_ns(void);

/* Limits each worker's connections to so many events a second, until this monotonic time. */
void jobs_pace_until(uint64_t until_ns, uint32_t events_per_s);
/* Returns that limit, or 0 if there is none now. */
uint32_t jobs_paced_per_s(uint64_t now_ns);

/* Notes that a worker holds a connection back, for that limit or for a pass of the index. */
void jobs_note_slowed(uint64_t now_ns);
uint64_t jobs_slowed_count(void);
/* Has that happened in the last 5 seconds? */
bool jobs_slow_producers(uint64_t now_ns);

/* Sleeps through a pause if the calling thread is that of a job which can pause. It is for loops in
 * long steps. The caller must hold no lock that another thread may wait for. */
void job_pause_point(void);

#endif
