/*
 * kafka_partition.h - the place of a reader in one partition: decides which skipped offsets are
 * lost, and whether the partition still has the history that was read. It calls no library.
 * docs/design/spool.md has the states and their reasons.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_BROKER_KAFKA_PARTITION_H
#define SLUICE_COLLECT_BROKER_KAFKA_PARTITION_H

#include "collect/broker/broker.h"

#define KAFKA_ENDING_BYTES 64
#define KAFKA_NOTE_BYTES   256

enum kafka_state {
    KAFKA_UNPLACED,  /* the group's offset is not known yet, so nothing is fetched */
    KAFKA_BEGINNING, /* the group has no offset: the broker's first answer gives one */
    KAFKA_CHECKING,  /* the anchor is fetched again */
    KAFKA_READING,
    KAFKA_REWRITTEN, /* the history has changed: the first answer begins a new stream */
};

/* The last message that was taken. While the broker has it, no earlier offset was used again. */
struct kafka_anchor {
    int64_t offset; /* -1: there is none */
    uint64_t digest;
    bool has_key; /* so compaction may remove it */
};

/* The group keeps this as the metadata of its offset. */
struct kafka_note {
    char ending[KAFKA_ENDING_BYTES]; /* of the stream's name */
    int64_t began;                   /* the stream's first offset, or -1 */
    int partitions;      /* in partition 0: the topic's count when the group began, if > 0 */
    uint64_t arrived_ms; /* no unread message has reached the broker before this Unix time */
    struct kafka_anchor anchor;
    int64_t low; /* the start of the log when there last was no anchor, or 0 */
};

struct kafka_partition {
    struct broker *broker;
    const char *topic; /* borrowed */
    int number;
    enum kafka_state state;
    struct kafka_note note;
    struct feed_range range; /* has the stream's name */
    int64_t next;            /* all earlier offsets are covered or reported as missing */
    int64_t passed;          /* `next` at the last kafka_partition_pass() */
    bool may_skip;           /* the library may have left out a batch that it could not read */
};

struct kafka_message {
    int64_t offset, time_ms;
    bool has_key;
    const char *text;
    size_t bytes;
};

/* Reads the metadata of the committed offset `next`, which may have any bytes. */
struct kafka_note kafka_note_read(const char *metadata, size_t bytes, int64_t next);
void kafka_note_write(const struct kafka_note *note, int64_t next, char ret[KAFKA_NOTE_BYTES]);

/* Takes up the group's offset, which is negative if there is none. */
void kafka_partition_place(struct kafka_partition *p, int64_t next, const struct kafka_note *note);
/* May p->next be committed? */
bool kafka_partition_has_offset(const struct kafka_partition *p);
/* Fetching begins again. Returns at which offset, or RD_KAFKA_OFFSET_BEGINNING. */
int64_t kafka_partition_restart(struct kafka_partition *p);
/* Takes the start of the log from an answer that has no anchor before it. A negative one is
 * unknown. Returns false if it has gone back, so that fetching has to begin again. */
bool kafka_partition_low(struct kafka_partition *p, int64_t low);
/* Says that the history cannot be checked, because retention has removed the anchor. */
void kafka_partition_unchecked(const struct kafka_partition *p);
/* These two take a message, and the partition's end as it was at `seen_ms` or later. They return
 * false if the history has changed, so that fetching has to begin again. */
bool kafka_partition_take(struct kafka_partition *p, const struct kafka_message *m);
bool kafka_partition_end(struct kafka_partition *p, int64_t end, uint64_t seen_ms);
/* The broker has refused a fetch at `offset` as out of range, and its log begins at `low`. All
 * messages before that fetch were taken. Fetching has to begin again. */
void kafka_partition_refused(struct kafka_partition *p, int64_t offset, int64_t low);
/* Covers the offsets since the last call in the stream that ends with /passed. */
void kafka_partition_pass(struct kafka_partition *p);

#endif
