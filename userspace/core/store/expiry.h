/*
 * expiry.h - decides which events readers still see. All readers ask expiry_sees().
 *
 * An event is gone when it lies below the log's beginning, or when the log took it longer ago than
 * the settings keep its type. The log's own time counts, not the node's clock, so all nodes agree.
 * Only if that is ahead of the cluster's time (cluster/raft/log_time.h), the latter counts.
 * The segment that holds the event may stay on the disk for longer (plan.h).
 *
 * It also brings readers the list of withdrawals, which they have to ask separately: a withdrawn
 * event is left out silently, while an expired one may be a loss to tell of.
 *
 * Thread:  struct expiry_now is written by the cluster thread, and read by any. A struct expiry is
 *          what holds at one moment, and belongs to one reader.
 * Memory:  1 KiB each.
 */
#ifndef SLUICE_STORE_EXPIRY_H
#define SLUICE_STORE_EXPIRY_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "config/settings/settings.h"
#include "proto/entry.pb.h"
#include "store/event_out.h"
#include "store/withdrawn.h"

#define EXPIRY_DAY_NS   86400000000000ull
#define EXPIRY_AHEAD_NS 5000000000ull /* a record may be so much later than a clock that is right */

struct expiry_now {
    _Atomic uint64_t first;     /* the log's beginning; 0: it was never moved */
    _Atomic uint64_t clock_ns;  /* the log's time was found right up to here; 0: never yet */
    _Atomic uint64_t record_ns; /* of the last record that is applied */
    _Atomic uint64_t time_ns;   /* the cluster's; 0: not known */
    _Atomic uint64_t begun_ns;  /* as in struct expiry */
    _Atomic uint64_t pruned_epoch, pruned_place; /* struct expiry's last_pruned */
    _Atomic uint16_t days[SETTINGS_TYPES];
    const struct withdrawn *_Atomic withdrawn;
};

void expiry_set_days(struct expiry_now *now, const struct settings *s);
/* Before expiry_set_days(), for settings that a record of that time has changed. */
void expiry_note_change(struct expiry_now *now, const struct settings *s, uint64_t time_ns);
/* Takes the log's beginning and the time that was found right, each if it is a step forward. */
void expiry_set_beginning(struct expiry_now *now, const sluice_v1_Begins *b);

struct expiry {
    uint64_t first;
    /* No event lies between this position and `first`. All zero: that is not known. Index 0
     * with an epoch: the log has had no event at all. */
    struct ingestion_id last_pruned;
    uint64_t since_ns[SETTINGS_TYPES]; /* what the log took earlier is gone; 0: nothing is */
    uint64_t since_ns_max;             /* what it took then or later is there, whatever its type */
    uint64_t begun_ns; /* when a setting first let any type expire; 0: not since this node began */
    const struct withdrawn *withdrawn; /* valid as long as the store; NULL: there are none */
};

/* The moment from which ages are counted: the time of the log's last record, but at most a day
 * behind what was found right, since a clock that jumps ahead would let everything expire. */
static inline uint64_t expiry_time_ns(uint64_t record_ns, uint64_t clock_ns)
{
    return record_ns < clock_ns + EXPIRY_DAY_NS ? record_ns : clock_ns + EXPIRY_DAY_NS;
}

void expiry_look(struct expiry *ret, const struct expiry_now *now);
/* Also hides the events that these settings do not keep at that time. */
void expiry_add(struct expiry *x, const struct settings *s, uint64_t time_ns);

static inline bool expiry_sees(const struct expiry *x, uint64_t index, uint64_t record_ns,
                               uint8_t type)
{
    return index >= x->first &&
           (record_ns >= x->since_ns_max || record_ns >= x->since_ns[type & (SETTINGS_TYPES - 1)]);
}

/* The same for an event without its descriptor: finds its type in its bytes. */
bool expiry_sees_event(const struct expiry *x, uint64_t index, uint64_t record_ns,
                       const uint8_t *event, size_t bytes);

/* Is it known that the log had no event from this slot of this record on, up to its beginning? */
bool expiry_has_pruned_none(const struct expiry *x, uint64_t index, uint32_t slot);

#endif
