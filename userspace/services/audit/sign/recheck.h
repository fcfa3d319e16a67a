/*
 * recheck.h - reads once, in the background, the archived records that the tree and the signer have
 * passed. It compares their events with the tree, and lists their checkpoints and keys.
 *
 * The file `signed/unchecked` has the records that remain: two little-endian numbers of 8 bytes,
 * the first and the last, and their CRC32C in 8 bytes.
 *
 * Thread:  a job of its own.
 */
#ifndef SLUICE_AUDIT_SIGN_RECHECK_H
#define SLUICE_AUDIT_SIGN_RECHECK_H

#include "audit/sign/signer.h"
#include "base/time/time_left.h"

struct unchecked {
    uint64_t next, last, crc; /* last 0: none */
};

struct recheck {
    const struct signer_config *config;
    struct job job;
    struct committed *committed;
    struct record_source log;
    _Atomic bool differs;       /* the tree has hashes that are not those of the events */
    _Atomic uint64_t hole_last; /* the last record that could not be read, or 0 */
    _Atomic uint64_t epoch;     /* in which the signer has found that the list fits the log */

    pthread_mutex_t lock;
    struct unchecked wanted; /* with the lock, as in the file */
    _Atomic unsigned wishes; /* changes with the lock; counts recheck_want() */

    /* The job's own. */
    struct unchecked left;
    unsigned wishes_seen;
    uint64_t history, hole, unsaved_bytes;
    bool has_history; /* the collected checkpoints are known to be of `history` */
    uint64_t look_ns, wait_ns;
    struct time_left time_left;
    uint64_t reported_ns; /* when the progress was last logged */
    struct frontier made; /* first 0: there is none */
};

/* r is zeroed. After job_stop(), recheck_fini() ends it, also if it was not started. */
int recheck_start(struct recheck *r, const struct signer_config *config);
void recheck_fini(struct recheck *r);
/* Adds records. Durable on return; any thread. */
int recheck_want(struct recheck *r, uint64_t from, uint64_t last);

#endif
