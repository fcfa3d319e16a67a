/*
 * forecast.h - predicts when a node's disk will be full (docs/design/log.md#the-forecast).
 *
 * It follows the room on the disk: the free space, plus what the node will free when it runs short.
 * Only growth that has lasted counts, so a bulk load that has ended predicts nothing.
 *
 * Thread:  any. Zeroed, it is empty.
 */
#ifndef SLUICE_ARCHIVE_FORECAST_H
#define SLUICE_ARCHIVE_FORECAST_H

#include <pthread.h>
#include <stdint.h>

#define FORECAST_SAMPLES 1024u

struct forecast_facts {
    uint64_t free_bytes; /* above log.disk_free_bytes_min */
    uint64_t segment_bytes, pack_bytes;
    uint64_t unused_bytes;  /* of segment_bytes: the rest of the last segment */
    uint64_t derived_bytes; /* indexes and dedupe keys, which leave the disk with their records */
    bool packs;
    bool is_catching_up; /* the node fetches old records, which says nothing about its load */

    /* Retention. */
    uint64_t log_bytes_max; /* 0: no limit */
    bool keeps_disk_free;   /* retention.disk_percent acts before the disk is full */
    uint64_t expiry_s;      /* until events begin to expire; 0: they never will, or already do */
};

struct forecast_sample {
    uint64_t s;
    uint64_t room_packed;  /* if all segments were packed */
    uint64_t room_emptied; /* if all records left the disk */
};

struct forecast_history {
    unsigned n;
    struct forecast_sample at[FORECAST_SAMPLES]; /* the oldest first */
};

struct forecast {
    pthread_mutex_t lock;
    struct forecast_facts facts; /* the newest */
    struct forecast_sample newest;
    struct forecast_history fine, coarse; /* of the last hours, and of the last week */
};

/* Due about once a minute. now_s is monotonic. */
void forecast_note(struct forecast *f, uint64_t now_s, const struct forecast_facts *facts);
/* Returns the seconds from the last note until the disk is full, at least 1; or 0 if the disk is
 * not filling, or would last a century. archives: the node can move records to a bucket now. */
uint64_t forecast_full_s(struct forecast *f, bool archives);

#endif
