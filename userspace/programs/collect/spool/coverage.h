/*
 * coverage.h - the items in a spool's records, and the ranges that may be reported after them.
 *
 * An item is | kind (1) | bytes (3) | data |. A message is a run of events, and then one of ranges.
 * If one of its events is lost, its ranges of the streams that the event may belong to count as
 * missing. So does the next range of such a stream of times, since the event's millisecond may be
 * covered already. A book stays missing up to its next snapshot. docs/design/spool.md has the
 * states and the invariants.
 *
 * Thread:  its owner's. A zeroed struct coverage is empty.
 */
#ifndef SLUICE_COLLECT_SPOOL_COVERAGE_H
#define SLUICE_COLLECT_SPOOL_COVERAGE_H

#include "base/output/buffer.h"
#include "base/protobuf/wire.h"
#include "client/feed_report.h"

/* Ends the name of a stream of times that has no events, since streams of numbers have them. */
#define COVERAGE_SESSIONS "/sessions"

enum item_kind {
    ITEM_STAMP = 1, /* the Unix time in nanoseconds at which the next events arrived (8) */
    ITEM_BEGIN = 2, /* no message is unfinished here */
    ITEM_EVENT = 3,
    ITEM_RANGE = 4, /* first, last, from_ns, to_ns (8 each), flags (1), the stream's name */
    ITEM_LOSS = 5,  /* unknown items are missing here */
};

struct item {
    enum item_kind kind;
    uint32_t bytes;
    const uint8_t *data;
};

void item_put(struct buffer *to, enum item_kind kind, const void *data, size_t bytes);
void item_put_range(struct buffer *to, const struct feed_range *r);
/* Returns false at the end. A malformed item comes as ITEM_LOSS. */
bool item_next(struct wire *in, struct item *ret);

struct coverage {
    struct buffer ranges; /* of struct feed_range, joined; the owner may take them at any time */
    void *streams;
    /* The owner sets the source if the streams are SOURCE/SYMBOL/CHANNEL. An event then names its
     * stream. Otherwise a snapshot belongs to the first range behind it. */
    const char *source;
    /* Losses of unknown streams: of any type, and those that may be trades, quotes and books. */
    uint64_t losses[4];
    bool has_lost_book; /* since then, events are searched for snapshots */

    /* The current message. */
    uint64_t message; /* its number */
    bool is_spoiled;  /* in all streams */
    bool has_ranges, has_snapshot;
    const void *snapshot_stream; /* with has_snapshot; NULL: not known */
    const void *repeated_stream; /* of the last item, if that was an excused event */
};

/* Extends `to` by r, if one range can say the same as both. */
bool coverage_join(struct feed_range *to, const struct feed_range *r);
void coverage_add(struct coverage *c, const struct item *i);
/* The event that was added last is lost, and may be of any stream of its type, or with 0 of any. */
void coverage_lose(struct coverage *c, uint64_t type);

/* An event that the cluster has refused. */
struct coverage_event {
    struct item item,
        next; /* the event, and the item behind it, which is zeroed if there is none */
    uint64_t type, time_ns, arrival_ns;
};

/* The event that was added last is lost. Returns the name of its stream, which alone gets a gap. If
 * that is not known, it acts as coverage_lose(), and returns NULL. */
const char *coverage_lose_event(struct coverage *c, const struct coverage_event *e);
/* The event that was added last was too old when it arrived. If an exchange has only repeated it,
 * this returns true, and its range will be left out. Otherwise the caller has to lose it. */
bool coverage_excuse(struct coverage *c, const struct coverage_event *e);
/* Items come again, perhaps from the middle of a message. A failover may have removed any report,
 * so the ranges become one for each stream, which is missing unless the cluster knows better.
 * Books stay missing up to their next snapshots. */
void coverage_rewind(struct coverage *c);
/* A later process may no longer read a stream, and still has to report it after a rewind. So each
 * stream is saved as a stamp and one range. Loading leaves out those that were idle for 30 days. */
void coverage_save(struct coverage *c, struct buffer *to);
void coverage_load(struct coverage *c, struct wire saved, uint64_t now_ns);
/* The cluster has recorded none of the ranges so far, so a rewind leaves them out. */
void coverage_forget(struct coverage *c);
void coverage_fini(struct coverage *c);

#endif
