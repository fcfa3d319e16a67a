/*
 * readback.c - see readback.h.
 */
#include "cluster/repair/readback.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/job/budget.h"
#include "cluster/repair/repair.h"

#define PIECES        12u
#define PIECE_ENTRIES 1024u
#define PIECE_BYTES   (2u << 20) /* a piece ends with the entry that reaches this size */
#define AHEAD_MAX     4u         /* nothing is read ahead while so many pieces are pending */
#define IDLE_NS       (5 * NS_PER_S)

enum piece_state { PIECE_FREE, PIECE_WANTED, PIECE_READING, PIECE_READY };

struct piece_memory {
    struct log_record record[PIECE_ENTRIES];
    uint32_t offset[PIECE_ENTRIES]; /* in bytes[], of a header that its payload follows */
    alignas(8) uint8_t bytes[PIECE_BYTES + LOG_RECORD_BYTES_MAX];
};

struct piece {
    enum piece_state state;
    uint64_t first, last; /* the wanted entries */
    uint64_t used;        /* readback.uses at the last use; 0 while the piece is free */
    /* The round writes these two. */
    uint32_t entries; /* 0 in a ready piece: entry `first` could not be read */
    struct piece_memory *memory;
};

/* All that readback_read() uses. */
struct round {
    char dir[PATH_MAX];
    struct log_reader *reader;
    bool closes_reader;
    uint64_t bound;
    unsigned pieces;
    struct piece *piece[PIECES];
};

struct readback {
    struct piece piece[PIECES];
    uint64_t uses, rounds;
    uint64_t used_ns; /* monotonic; 0: not used since the last invalidation */
    uint64_t base;    /* of the log, at the last turn */
    bool is_reading;  /* a round runs */
    bool is_stale;    /* invalidated since the last round started */
    struct round round;
};

int readback_open(struct cluster *c)
{
    struct readback *b = calloc(1, sizeof *b);

    assert(c->fetch->readback == NULL);
    if (b == NULL)
        return -ENOMEM;
    if (snprintf(b->round.dir, PATH_MAX, "%s/log", c->config.dir) >= PATH_MAX) {
        free(b);
        return -ENAMETOOLONG;
    }
    c->fetch->readback = b;
    return 0;
}

static void piece_free(struct piece *p)
{
    alloc_unmap(p->memory, sizeof *p->memory);
    *p = (struct piece){ .state = PIECE_FREE };
}

void readback_close(struct cluster *c)
{
    struct readback *b = c->fetch->readback;

    if (b == NULL)
        return;
    for (unsigned i = 0; i < PIECES; i++)
        piece_free(&b->piece[i]);
    log_reader_close(b->round.reader);
    free(b);
    c->fetch->readback = NULL;
}

void readback_invalidate(struct cluster *c)
{
    struct readback *b = c->fetch->readback;

    if (b == NULL || b->used_ns == 0)
        return;
    for (unsigned i = 0; i < PIECES; i++) {
        if (b->piece[i].state != PIECE_READING)
            piece_free(&b->piece[i]);
    }
    b->is_stale = true;
    b->used_ns = 0;
}

uint64_t readback_rounds(const struct cluster *c)
{
    return c->fetch->readback != NULL ? c->fetch->readback->rounds : 0;
}

/* The last entry that a round may read; 0: none. */
static uint64_t last_readable(const struct cluster *c)
{
    if (c->log == NULL || c->repairing || c->fenced)
        return 0;
    return MIN(c->applied_index, log_persisted_index(c->log));
}

/* --- senders ---------------------------------------------------------------------------------- */

static bool is_pending(const struct piece *p)
{
    return p->state == PIECE_WANTED || p->state == PIECE_READING;
}

static struct piece *find_ready(struct readback *b, uint64_t index)
{
    for (struct piece *p = b->piece; p < b->piece + PIECES; p++) {
        if (p->state == PIECE_READY && index >= p->first && index - p->first < MAX(p->entries, 1))
            return p;
    }
    return NULL;
}

/* Asks for a piece that begins at `first`, unless pending_max pieces are pending already. Near the
 * memory limit, only half of the pieces are used. */
static void want(struct readback *b, uint64_t first, uint64_t last, unsigned pending_max)
{
    const unsigned usable = budget_is_spent(PIECES * PIECE_BYTES) ? PIECES / 2 : PIECES;
    struct piece *oldest = NULL;
    unsigned pending = 0;

    assert(first <= last);
    for (struct piece *p = b->piece; p < b->piece + PIECES; p++) {
        if (p->first == first)
            return;
        if (p->first > first) /* no entry has to be read twice */
            last = MIN(last, p->first - 1);
        if (is_pending(p))
            pending++;
        else if (p < b->piece + usable && (oldest == NULL || p->used < oldest->used))
            oldest = p;
    }
    if (oldest == NULL || pending >= pending_max)
        return;
    oldest->state = PIECE_WANTED;
    oldest->first = first;
    oldest->last = MIN(last, first + PIECE_ENTRIES - 1);
}

int readback_get(struct cluster *c, uint64_t index, struct peer_entry *ret)
{
    struct readback *b = c->fetch->readback;
    const uint64_t last = last_readable(c);
    struct peer_entry cached;
    const uint8_t *header;
    struct piece *p;
    uint64_t next;

    if (b == NULL || index > last || index <= c->config.log.base.index)
        return -ENOENT;
    b->used_ns = node_now_ns(c) ?: 1;
    p = find_ready(b, index);
    if (p == NULL) {
        want(b, index, last, PIECES);
        return -EINPROGRESS;
    }
    if (p->entries == 0)
        return -ENOENT;
    p->used = ++b->uses;
    header = p->memory->bytes + p->memory->offset[index - p->first];
    *ret = (struct peer_entry){ .record = &p->memory->record[index - p->first],
                                .payload = header + LOG_HEADER_BYTES,
                                .payload_crc = log_reader_crc(header) };
    assert(ret->record->index == index);
    next = p->first + p->entries;
    if (next <= last && find_ready(b, next) == NULL && entry_cache_get(c, next, &cached) < 0)
        want(b, next, last, AHEAD_MAX);
    return 0;
}

/* --- rounds ----------------------------------------------------------------------------------- */

struct readback *readback_turn(struct cluster *c, uint64_t now_ns)
{
    struct readback *b = c->fetch->readback;
    struct round *r;

    if (b == NULL)
        return NULL;
    if (b->base != c->config.log.base.index || (!b->is_reading && now_ns >= b->used_ns + IDLE_NS) ||
        last_readable(c) == 0)
        readback_invalidate(c);
    b->base = c->config.log.base.index;
    if (b->is_reading || (b->used_ns == 0 && !b->is_stale))
        return NULL;
    r = &b->round;
    r->bound = last_readable(c);
    r->pieces = 0;
    for (struct piece *p = b->piece; p < b->piece + PIECES; p++) {
        assert(p->state != PIECE_READING);
        if (p->state != PIECE_WANTED)
            continue;
        assert(p->last <= r->bound);
        p->state = PIECE_READING;
        r->piece[r->pieces++] = p;
    }
    /* A round follows each invalidation, even without pieces. Closing the reader may block, and
     * the end of the round wakes the senders whose pieces were dropped. */
    r->closes_reader = b->is_stale;
    b->is_stale = false;
    b->is_reading = r->pieces > 0 || r->closes_reader;
    return b->is_reading ? b : NULL;
}

/* Fills the piece up to the first entry that cannot be read. */
static void piece_read(struct piece *p, struct log_reader *reader)
{
    struct piece_memory *m = p->memory = p->memory ?: alloc_map(sizeof *m, 0);
    const void *payload;

    for (uint32_t at = 0; m != NULL && at < PIECE_BYTES && p->first + p->entries <= p->last;) {
        struct log_record *record = &m->record[p->entries];
        uint32_t bytes;

        if (log_reader_get(reader, p->first + p->entries, NULL, LOG_RECORD_BYTES_MAX, record,
                           &payload) < 0)
            return;
        bytes = LOG_HEADER_BYTES + record->payload_bytes;
        assert(at + bytes <= sizeof m->bytes);
        memcpy(m->bytes + at, (const uint8_t *)payload - LOG_HEADER_BYTES, bytes);
        m->offset[p->entries++] = at;
        at += roundup(bytes, 8u);
    }
}

void readback_read(struct readback *b)
{
    struct round *r = &b->round;

    if (r->closes_reader) {
        log_reader_close(r->reader);
        r->reader = NULL;
    }
    /* An entry may be pruned during the round, which must not wait for the bucket then. */
    if (r->pieces > 0 && r->reader == NULL && log_reader_open(&r->reader, r->dir) == 0)
        log_reader_do_not_wait(r->reader);
    for (unsigned i = 0; i < r->pieces; i++) {
        r->piece[i]->entries = 0;
        if (r->reader == NULL)
            continue;
        log_reader_bound(r->reader, r->bound);
        piece_read(r->piece[i], r->reader);
    }
}

void readback_done(struct readback *b)
{
    assert(b->is_reading);
    for (unsigned i = 0; i < b->round.pieces; i++) {
        struct piece *p = b->round.piece[i];

        assert(p->state == PIECE_READING);
        p->state = PIECE_READY;
        p->used = ++b->uses;
        if (b->is_stale)
            piece_free(p);
    }
    b->is_reading = false;
    b->rounds++;
}
