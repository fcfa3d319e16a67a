/*
 * kafka_partition.c - see kafka_partition.h.
 *
 * A note is: ENDING sluice-began=OFFSET next=OFFSET partitions=N arrived=MS anchor=OFFSET,DIGEST,K
 * low=OFFSET. A note of release 0.4 has only the first two parts.
 */
#include "collect/broker/kafka_partition.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/clock.h"

#define BEGAN          " sluice-began="
#define ARRIVED_MS_MIN 1293840000000 /* 2011: an earlier time is taken for a clock that is unset */

struct kafka_note kafka_note_read(const char *metadata, size_t bytes, int64_t next)
{
    struct kafka_note note = { .began = -1 };
    char text[KAFKA_NOTE_BYTES] = "";
    int64_t noted_next = -1;
    int has_key = 0, parts = 0;

    if (metadata != NULL)
        memcpy(text, metadata, MIN(bytes, sizeof text - 1));
    const char *rest = strstr(text, BEGAN);

    if (text[0] == '@')
        memcpy(note.ending, text, MIN(strcspn(text, " "), sizeof note.ending - 1));
    if (rest != NULL)
        parts = sscanf(rest,
                       BEGAN "%18" SCNd64 " next=%18" SCNd64 " partitions=%9d arrived=%13" SCNu64
                             " anchor=%18" SCNd64 ",%16" SCNx64 ",%1d low=%18" SCNd64,
                       &note.began, &noted_next, &note.partitions, &note.arrived_ms,
                       &note.anchor.offset, &note.anchor.digest, &has_key, &note.low);
    note.anchor.has_key = has_key != 0;
    /* A tool may have moved the offset, and kept the metadata. */
    if (parts != 8 || noted_next != next || note.anchor.offset >= next ||
        note.arrived_ms > clock_unix_ns() / NS_PER_MS) {
        note.anchor.offset = -1;
        note.arrived_ms = 0;
        note.low = 0;
    }
    return note;
}

void kafka_note_write(const struct kafka_note *note, int64_t next, char ret[KAFKA_NOTE_BYTES])
{
    assert(note->anchor.offset < next);
    snprintf(ret, KAFKA_NOTE_BYTES,
             "%s" BEGAN "%" PRId64 " next=%" PRId64 " partitions=%d arrived=%" PRIu64
             " anchor=%" PRId64 ",%" PRIx64 ",%d low=%" PRId64,
             note->ending, note->began, next, note->partitions, note->arrived_ms,
             note->anchor.offset, note->anchor.digest, note->anchor.has_key, note->low);
}

static void stream_name(const struct kafka_partition *p, struct feed_range *r, const char *ending)
{
    char text[2 * KAFKA_ENDING_BYTES];

    snprintf(text, sizeof text, "/%d%s", p->number, ending);
    broker_name(p->broker, r, p->topic, text);
}

bool kafka_partition_has_offset(const struct kafka_partition *p)
{
    return p->state == KAFKA_READING || p->state == KAFKA_CHECKING;
}

void kafka_partition_place(struct kafka_partition *p, int64_t next, const struct kafka_note *note)
{
    assert(p->state == KAFKA_UNPLACED);
    p->note = *note;
    p->next = p->passed = next;
    p->state = next < 0 ? KAFKA_BEGINNING : KAFKA_READING;
    stream_name(p, &p->range, note->ending);
    if (note->began < 0)
        p->note.began = next;
    else if (next >= 0)
        broker_expect(p->broker, &p->range, (uint64_t)note->began, (uint64_t)next);
}

int64_t kafka_partition_restart(struct kafka_partition *p)
{
    assert(p->state != KAFKA_UNPLACED);
    if (!kafka_partition_has_offset(p))
        return RD_KAFKA_OFFSET_BEGINNING;
    assert(p->note.anchor.offset < p->next);
    p->state = p->note.anchor.offset >= 0 ? KAFKA_CHECKING : KAFKA_READING;
    return p->state == KAFKA_CHECKING ? p->note.anchor.offset : p->next;
}

/* Begins a stream at `offset`. It is named after the time of its first message. A truncated
 * partition may have kept that message, so a count then sets the new name apart. */
static void stream_begin(struct kafka_partition *p, int64_t offset, int64_t ms, bool is_named)
{
    char name[32], *ending = p->note.ending;
    const size_t n = (size_t)snprintf(name, sizeof name, "@%" PRId64, ms);

    if (p->state == KAFKA_REWRITTEN && strcspn(ending, ".") == n && memcmp(ending, name, n) == 0) {
        const unsigned long count = ending[n] == '.' ? strtoul(ending + n + 1, NULL, 10) : 0;

        snprintf(ending, KAFKA_ENDING_BYTES, "%s.%lu", name, count + 1);
    } else if (is_named || p->state == KAFKA_REWRITTEN) {
        strcpy(ending, name);
    }
    stream_name(p, &p->range, ending);
    if (p->state == KAFKA_REWRITTEN) /* old messages may come again */
        p->note.arrived_ms = 0;
    p->next = p->passed = p->note.began = offset;
    p->note.anchor.offset = -1;
    p->state = KAFKA_READING;
}

/* Gives up the stream, because its offsets now stand for other messages. */
static void stream_abandon(struct kafka_partition *p)
{
    assert(kafka_partition_has_offset(p));
    feed_error(p->broker->feed,
               "%s was truncated or made anew below offset %" PRId64 ", so it is read again from "
               "its beginning; Kafka cannot tell whether unread messages were cut off",
               p->range.stream, p->next);
    p->note.anchor.offset = -1;
    p->state = KAFKA_REWRITTEN;
}

bool kafka_partition_low(struct kafka_partition *p, int64_t low)
{
    assert(p->note.anchor.offset < 0);
    if (kafka_partition_has_offset(p) && low < 0)
        return true;
    if (kafka_partition_has_offset(p) && low < p->note.low) {
        stream_abandon(p);
        return false;
    }
    if (p->state == KAFKA_BEGINNING && low > 0)
        feed_notice(p->broker->feed,
                    "%s begins at offset %" PRId64 "; unless the group is new, its offset has "
                    "expired, and earlier messages may be lost",
                    p->range.stream, low);
    p->note.low = MAX(low, 0);
    return true;
}

void kafka_partition_unchecked(const struct kafka_partition *p)
{
    feed_notice(p->broker->feed,
                "%s cannot be checked for a truncation below offset %" PRId64
                ", because the message that was read last has expired",
                p->range.stream, p->next);
}

static void passed_cover(struct kafka_partition *p, int64_t first, int64_t end)
{
    struct feed_range r = { .first = (uint64_t)first, .to_ns = clock_unix_ns() };

    assert(first >= 0 && first < end);
    stream_name(p, &r, "/passed");
    broker_cover(p->broker, &r, (uint64_t)end, false);
}

/* Goes on at `end`. The offsets before it have had no message for this reader. */
static void skip_to(struct kafka_partition *p, int64_t end, uint64_t time_ns, bool is_lost)
{
    assert(p->state == KAFKA_READING && p->next >= 0 && end >= p->next);
    p->range.first = (uint64_t)p->next;
    p->range.to_ns = time_ns;
    if (is_lost && end > p->next) {
        broker_miss(p->broker, &p->range, (uint64_t)end, p->note.arrived_ms * NS_PER_MS);
        p->note.anchor.offset = -1;
    } else {
        broker_cover(p->broker, &p->range, (uint64_t)end, false);
    }
    p->next = end;
}

/* The broker has answered with a later offset than the anchor's. Ends the check if compaction or an
 * unreadable batch can explain that. */
static void anchor_excuse(struct kafka_partition *p)
{
    assert(p->state == KAFKA_CHECKING);
    if (!p->note.anchor.has_key && !p->may_skip)
        return;
    feed_notice(p->broker->feed,
                "%s no longer has message %" PRId64 ", which was read last; unless the topic is "
                "compacted, it was truncated, and needs a new consumer to be read again",
                p->range.stream, p->note.anchor.offset);
    p->note.anchor.offset = -1;
    p->state = KAFKA_READING;
}

/* Returns the earliest time at which a message can have reached the broker. Its own time is
 * usually from the producer's clock, but it has not arrived before its predecessors. */
static uint64_t arrival_ns(struct kafka_partition *p, int64_t ms)
{
    if (ms >= ARRIVED_MS_MIN && (uint64_t)ms > p->note.arrived_ms &&
        (uint64_t)ms <= clock_unix_ns() / NS_PER_MS)
        p->note.arrived_ms = (uint64_t)ms;
    return p->note.arrived_ms != 0 ? p->note.arrived_ms * NS_PER_MS : clock_unix_ns();
}

bool kafka_partition_take(struct kafka_partition *p, const struct kafka_message *m)
{
    const uint64_t time_ns = (uint64_t)MAX(m->time_ms, 0) * NS_PER_MS;
    const uint64_t digest = broker_digest(p->topic, p->number, time_ns, m->text, m->bytes);

    assert(p->state != KAFKA_UNPLACED && m->offset >= 0);
    if (p->state == KAFKA_CHECKING && m->offset == p->note.anchor.offset &&
        digest == p->note.anchor.digest) {
        p->state = KAFKA_READING;
        return true;
    }
    /* If even the oldest message is new, retention has removed the new history's beginning. */
    if (p->state == KAFKA_REWRITTEN && m->offset > 0 && p->note.arrived_ms != 0 &&
        m->time_ms > (int64_t)p->note.arrived_ms) {
        const uint64_t since_ms = p->note.arrived_ms;

        stream_begin(p, 0, m->time_ms, true);
        p->note.arrived_ms = since_ms;
        skip_to(p, m->offset, time_ns, true);
    }
    if (!kafka_partition_has_offset(p) || (m->offset == 0 && p->next == 0))
        stream_begin(p, m->offset, m->time_ms, m->offset == 0);
    if (p->state == KAFKA_CHECKING && m->offset >= p->next)
        anchor_excuse(p);
    if (p->state == KAFKA_CHECKING || m->offset < p->next) {
        stream_abandon(p);
        return false;
    }
    /* The check comes first, or the offsets before this message might close a part of a gap. */
    p->range.first = (uint64_t)m->offset;
    p->range.to_ns = time_ns;
    rollback_check(&p->broker->rollback, &p->range);
    skip_to(p, m->offset, time_ns, p->may_skip);
    feed_arrival(p->broker->feed, arrival_ns(p, m->time_ms));
    broker_take(p->broker, &p->range, digest, m->text, m->bytes);
    p->note.anchor = (struct kafka_anchor){ m->offset, digest, m->has_key };
    p->next = m->offset + 1;
    p->may_skip = false;
    return true;
}

bool kafka_partition_end(struct kafka_partition *p, int64_t end, uint64_t seen_ms)
{
    assert(p->state != KAFKA_UNPLACED && end >= 0);
    /* The cluster has to know an empty partition in case the group loses its offset. A range cannot
     * be empty, so this one has the offset of the coming message. */
    if (p->state == KAFKA_BEGINNING) {
        feed_wait(p->broker->feed, NULL, 0, 0); /* or a refusal in the last message spoils it */
        passed_cover(p, end, end + 1);
    }
    if (!kafka_partition_has_offset(p))
        stream_begin(p, end, (int64_t)seen_ms, false);
    if (end < p->next) /* a new leader's end may lag for a moment, so the next message decides */
        return true;
    if (p->state == KAFKA_CHECKING)
        anchor_excuse(p);
    if (p->state == KAFKA_CHECKING) {
        stream_abandon(p);
        return false;
    }
    skip_to(p, end, clock_unix_ns(), p->may_skip);
    p->note.arrived_ms = MAX(p->note.arrived_ms, seen_ms);
    p->may_skip = false;
    return true;
}

void kafka_partition_refused(struct kafka_partition *p, int64_t offset, int64_t low)
{
    if (!kafka_partition_has_offset(p))
        return;
    if (offset >= low) { /* so the offset was beyond the end */
        stream_abandon(p);
        return;
    }
    if (p->state == KAFKA_CHECKING && low <= p->next)
        kafka_partition_unchecked(p);
    p->note.anchor.offset = -1;
    p->state = KAFKA_READING;
    skip_to(p, MAX(offset, p->next), clock_unix_ns(), p->may_skip);
    if (low <= p->next)
        return;
    feed_error(p->broker->feed,
               "Kafka has removed the offsets %" PRId64 " to %" PRId64
               " of %s before they were read",
               p->next, low - 1, p->range.stream);
    skip_to(p, low, clock_unix_ns(), true);
}

void kafka_partition_pass(struct kafka_partition *p)
{
    if (p->passed != p->next)
        passed_cover(p, p->passed, p->next);
    p->passed = p->next;
}
