/*
 * packed_event.h - reads single events of local packs by their place in the log. It decodes only
 * the chunk that has the event, where the record would need its whole stripe. The last stripe stays
 * open, so neighbouring events share their chunks.
 *
 * The bytes are checked by the stripe's CRCs, as in a query, and not against the hash chain.
 *
 * Thread:  one owner, which may wait for the disk. Nothing here waits for the bucket.
 * Memory:  one event, the list of local segments, and the loaded chunks of one stripe.
 * Errors:  -ENODATA: the record is in no stripe of a local pack, or was packed within the last
 *          second. -ENOENT: the record has no such event. Those of stripe.h and sealed_pack_open().
 */
#ifndef SLUICE_CLUSTER_READ_PACKED_EVENT_H
#define SLUICE_CLUSTER_READ_PACKED_EVENT_H

#include "base/protobuf/wire.h"

struct packed_events;

/* dir: the log's. After a truncation of committed records, the caller has to open a new reader. */
int packed_events_open(struct packed_events **ret, const char *dir);
void packed_events_close(struct packed_events *r); /* safe on NULL */

/* *ret is borrowed until the next call. like: an event that probably has the same type, symbol and
 * time. If it has not, the search takes longer. */
int packed_events_get(struct packed_events *r, uint64_t index, uint32_t slot, struct wire like,
                      struct wire *ret);

/* Closes the pack, which may be removed, and frees a stripe that was not used for a second. Safe on
 * NULL. */
void packed_events_rest(struct packed_events *r);

#endif
