/*
 * arbiter.c - decides which copy of a feed's datagram is decoded, and holds the others meanwhile.
 *
 * The second copy usually comes long before the first one is committed, and the first one may still
 * be refused. So the second one is copied into a queue. It is dropped from there when all events of
 * the first one are stored, and is served in every other case. If the queue is full, it is served
 * at once. The dedupe index has the last word on each event that is served.
 *
 * A line's lag is averaged over about 64 datagrams. A lag within one turn of the worker's loop
 * reads as 0.
 *
 * Limits:  ingest.udp.receive_buffer_bytes of held copies.
 * Counts:  DROP_SECOND_COPY, and the lines' counts. A held copy is not in the ledger yet, like a
 *          datagram that waits in its socket.
 */
#include "ingest/feed/arbiter.h"

#include <assert.h>
#include <errno.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/text_fault.h"
#include "ingest/feed/feeds.h"
#include "ingest/feed/membership.h"
#include "ingest/stages/stages.h"

#define LOOK_AGAIN_NS (2 * NS_PER_MS) /* another worker's answers do not wake this one */
#define LAG_AVERAGED  64u             /* datagrams */
#define REPEATS_MAX   16u             /* further ones are not matched with their copies */
#define REPEAT_STEP   0x9e3779b97f4a7c15ull

/* A datagram whose events are in a block. */
struct claim {
    struct window_ref ref;
    uint16_t first, events;
};

struct block_claims {
    uint32_t n;
    struct claim at[BLOCK_EVENTS_MAX];
};

/* Its bytes follow. */
struct held_copy {
    struct window_ref ref;
    struct key128 hash;
    uint64_t arrival_ns;
    struct sockaddr_in6 peer;
    uint16_t bytes;
};

struct arbiter {
    struct block_claims *claims; /* by the block's number */
    /* The held copies are from head to tail. If they wrap, they go up to `end` first. */
    uint8_t *queue;
    size_t queue_bytes, head, tail, end;
    uint64_t check_ns;                     /* of the memberships */
    struct slice slices[BATCH_EVENTS_MAX]; /* for has_number() */
};

int arbiter_open(struct worker *w, char error[256])
{
    struct arbiter *a;

    if (w->wc.multicast == NULL)
        return 0;
    a = w->arbiter = calloc(1, sizeof *a);
    if (a != NULL) {
        a->claims = alloc_map(w->config->pipeline.blocks * sizeof *a->claims, 0);
        a->queue_bytes = w->config->ingest.udp.receive_buffer_bytes;
        a->queue = alloc_map(a->queue_bytes, 0);
    }
    if (a == NULL || a->claims == NULL || a->queue == NULL)
        return text_fail(error, 256, -ENOMEM, "no memory for ingest.feeds");
    a->check_ns = membership_check(w);
    return 0;
}

void arbiter_close(struct worker *w)
{
    struct arbiter *a = w->arbiter;

    if (a == NULL)
        return;
    alloc_unmap(a->claims, w->config->pipeline.blocks * sizeof *a->claims);
    alloc_unmap(a->queue, a->queue_bytes);
    free(a);
}

/* --- held copies ------------------------------------------------------------------------------ */

static size_t held_bytes(size_t bytes)
{
    return (sizeof(struct held_copy) + bytes + 7) & ~(size_t)7;
}

/* Returns false if there is no room. */
static bool hold(struct arbiter *a, const struct feed_datagram *f)
{
    const struct datagram *d = &f->datagram;
    const size_t bytes = held_bytes(d->bytes.bytes);
    struct held_copy *c;

    if (a->end == 0 && a->tail + bytes > a->queue_bytes && bytes <= a->head) {
        a->end = a->tail;
        a->tail = 0;
    }
    if (a->tail + bytes > (a->end != 0 ? a->head : a->queue_bytes))
        return false;
    c = (void *)(a->queue + a->tail);
    *c = (struct held_copy){ .ref = f->arrival.ref,
                             .hash = f->hash,
                             .arrival_ns = d->arrival_ns,
                             .peer = { .sin6_family = AF_INET6, .sin6_addr = *datagram_sender(d) },
                             .bytes = (uint16_t)d->bytes.bytes };
    memcpy(c + 1, d->bytes.data, d->bytes.bytes);
    a->tail += bytes;
    return true;
}

static const struct held_copy *oldest(const struct arbiter *a)
{
    return (const void *)(a->queue + a->head);
}

static void release_oldest(struct arbiter *a)
{
    a->head += held_bytes(oldest(a)->bytes);
    if (a->head == a->end)
        a->head = a->end = 0;
    else if (a->end == 0 && a->head == a->tail)
        a->head = a->tail = 0;
}

bool arbiter_holds_copies(const struct worker *w) { return w->arbiter->tail != 0; }

bool arbiter_next_held(struct worker *w, struct feed_datagram *ret)
{
    struct arbiter *a = w->arbiter;

    if (w->now_ns >= a->check_ns)
        a->check_ns = membership_check(w);
    for (; arbiter_holds_copies(w); release_oldest(a)) {
        const struct held_copy *c = oldest(a);
        const enum window_state state = window_claim(c->ref);

        if (state == WINDOW_PENDING)
            return false;
        if (state == WINDOW_OPEN) {
            *ret = (struct feed_datagram){
                .datagram = { .bytes = { (const uint8_t *)(c + 1), c->bytes },
                              .peer = &c->peer,
                              .arrival_ns = c->arrival_ns },
                .hash = c->hash,
                .arrival.ref = c->ref,
                .is_held = true,
            };
            return true;
        }
        datagram_count(w, DROP_SECOND_COPY, 1);
    }
    return false;
}

uint64_t arbiter_deadline_ns(const struct worker *w)
{
    return arbiter_holds_copies(w) ? w->now_ns + LOOK_AGAIN_NS : w->arbiter->check_ns;
}

/* --- counting --------------------------------------------------------------------------------- */

static void store(_Atomic uint64_t *to, uint64_t n)
{
    atomic_store_explicit(to, n, memory_order_relaxed);
}

static void count_arrival(struct worker *w, const struct feed_datagram *f)
{
    struct line_counts *c = &w->wc.multicast->counts[w->wc.id][f->line];
    const uint64_t n = c->datagrams + 1, lag_ns = f->arrival.lag_ns;

    store(&c->datagrams, n);
    store(&c->last_ns, w->now_ns);
    if (f->arrival.is_repeat)
        return;
    store(&c->first, c->first + f->arrival.is_first);
    store(&c->lag_sum_ns, c->lag_sum_ns + lag_ns);
    store(&c->lag_ns, n < LAG_AVERAGED ? c->lag_sum_ns / n
                                       : (c->lag_ns * (LAG_AVERAGED - 1) + lag_ns) / LAG_AVERAGED);
}

static void count_missed(struct worker *w, uint32_t first_line, uint32_t lines)
{
    for (struct line_counts *c = &w->wc.multicast->counts[w->wc.id][first_line]; lines != 0;
         c++, lines >>= 1)
        store(&c->missed, c->missed + (lines & 1));
}

/* --- deciding --------------------------------------------------------------------------------- */

static uint32_t first_line_of(const struct config_feeds *c, uint32_t line)
{
    return c->at[c->line[line].feed].first_line;
}

static bool has_number(struct arbiter *a, struct slice d)
{
    struct batch_walk walk;

    return d.data[0] != 0x08 &&
           batch_walk(&walk, a->slices, BATCH_EVENTS_MAX, d.data, d.bytes) == 0 && walk.seq != 0;
}

static void note_arrival(struct worker *w, struct feed_datagram *f)
{
    struct feeds *feeds = w->wc.multicast;
    const uint32_t first_line = first_line_of(feeds->config, f->line);
    /* A forced failover may lose committed events, so each epoch has other keys. */
    const struct key128 key = { f->hash.lo,
                                f->hash.hi ^ cluster_common(w->link)->region_epoch << 8 };

    window_arrive(&feeds->window[feeds->config->line[f->line].feed], key, f->line - first_line,
                  w->now_ns, &f->arrival);
    count_missed(w, first_line, f->arrival.missed);
}

struct key128 arbiter_hash(struct slice encoded)
{
    const XXH128_hash_t hash = XXH3_128bits(encoded.data, encoded.bytes);

    return (struct key128){ hash.low64, hash.high64 };
}

bool arbiter_arrive(struct worker *w, const struct datagram *d, uint32_t line,
                    struct feed_datagram *ret)
{
    const struct window_arrival *a = &ret->arrival;

    ret->datagram = *d;
    ret->hash = arbiter_hash(d->bytes);
    ret->line = line;
    ret->is_held = false;
    note_arrival(w, ret);
    /* Without a number, the same bytes on the same line are another datagram. Each repetition has a
     * hash of its own, so that it meets the same repetition on the other lines. */
    for (uint32_t n = 0; a->is_repeat && n < REPEATS_MAX; n++) {
        if (n == 0 && has_number(w->arbiter, d->bytes))
            break;
        if (a->state == WINDOW_OPEN)
            window_settle(a->ref, false);
        ret->hash = (struct key128){ ret->hash.lo + REPEAT_STEP, ret->hash.hi + REPEAT_STEP };
        note_arrival(w, ret);
    }
    if (a->state == WINDOW_OPEN || a->is_repeat)
        return true;
    if (a->state == WINDOW_STORED)
        datagram_count(w, DROP_SECOND_COPY, 1);
    else if (!hold(w->arbiter, ret))
        return true;
    count_arrival(w, ret);
    return false;
}

void arbiter_postpone(struct worker *w, const struct feed_datagram *f)
{
    if (!f->is_held && !f->arrival.is_repeat)
        window_withdraw(f->arrival.ref, f->line - first_line_of(w->wc.multicast->config, f->line));
    if (f->arrival.state == WINDOW_OPEN)
        window_settle(f->arrival.ref, false);
}

void arbiter_served(struct worker *w, const struct feed_datagram *f, uint32_t block, uint32_t first,
                    uint32_t events)
{
    struct block_claims *claims = &w->arbiter->claims[block];

    if (f->is_held)
        release_oldest(w->arbiter);
    else
        count_arrival(w, f);
    if (f->arrival.state != WINDOW_OPEN)
        return; /* the claim is another copy's */
    if (events == 0) {
        window_settle(f->arrival.ref, false);
        return;
    }
    assert(claims->n < BLOCK_EVENTS_MAX && first + events <= BLOCK_EVENTS_MAX);
    claims->at[claims->n++] = (struct claim){ f->arrival.ref, (uint16_t)first, (uint16_t)events };
}

void arbiter_answered(struct worker *w, uint32_t block, const struct block *b)
{
    struct block_claims *claims = &w->arbiter->claims[block];

    for (const struct claim *c = claims->at; c < claims->at + claims->n; c++) {
        bool is_stored = true;

        for (uint32_t i = c->first; i < (uint32_t)c->first + c->events; i++)
            is_stored &= b->verdict[i] == VERDICT_COMMITTED || b->verdict[i] == VERDICT_DUPLICATE;
        /* A second copy of a queued datagram would only take room in the queue. */
        if (!is_stored && b->queued > 0)
            is_stored = memchr(b->verdict + c->first, VERDICT_REFUSED, c->events) == NULL;
        window_settle(c->ref, is_stored);
    }
    claims->n = 0;
}
