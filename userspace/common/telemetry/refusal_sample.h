/*
 * refusal_sample.h - single refusals of a node, each with its event's id and its first bytes.
 *
 * A full sample is divided among senders as the table of refusals.h is, which also limits how many
 * refusals a second come here.
 *
 * Thread:  any. A worker never waits for the lock: it leaves the refusal out instead.
 * Memory:  the struct, about 900 KiB.
 */
#ifndef SLUICE_TELEMETRY_REFUSAL_SAMPLE_H
#define SLUICE_TELEMETRY_REFUSAL_SAMPLE_H

#include <pthread.h>

#include "telemetry/refusals.h"

#define REFUSAL_SAMPLE_MAX 1024u

struct refusal_sample {
    pthread_mutex_t lock;
    uint32_t bytes_max; /* of each refusal's first bytes */
    uint32_t n;
    uint64_t number; /* of the newest row */
    struct refusal_place place[REFUSAL_SAMPLE_MAX];
    sluice_v1_Refused row[REFUSAL_SAMPLE_MAX];
};

/* *s is zeroed. */
void refusal_sample_init(struct refusal_sample *s, uint32_t bytes_max);
void refusal_sample_fini(struct refusal_sample *s);

/* sender: the hash of its address and identity. */
void refusal_sample_add(struct refusal_sample *s, const struct refusal *r, uint64_t sender,
                        uint64_t now_unix_ns);
/* Fills in a zeroed page with the newest rows that match. */
void refusal_sample_find(struct refusal_sample *s, const sluice_v1_RefusedFilter *f,
                         sluice_v1_RefusedPage *ret);

#endif
