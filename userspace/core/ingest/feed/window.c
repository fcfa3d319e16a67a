/*
 * window.c - a feed's window as a hash table, whose buckets forget their oldest entry first.
 *
 * A bucket is one cache line of four entries. All decisions follow from one word of each entry, and
 * change it by compare-and-swap:
 *
 *   63          8   7     6         5..4    3..0
 *   | tag         | lap | counted | state | lines |
 *
 * The entries of a bucket are overwritten in turn, and each time the lap bit is flipped. So the
 * words alone show which one is the oldest, and two workers with copies of one datagram choose the
 * same entry: one of them wins, and the other one finds it there.
 */
#include "ingest/feed/window.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>

#include "base/alloc.h"

#define WAYS        4u
#define LINES       0x0full
#define STATE_SHIFT 4u
#define STATE       0x30ull
#define COUNTED     0x40ull /* the lines that have missed it are reported */
#define LAP         0x80ull
#define TAG         (~0xffull)
#define TIME_CHECK  0xffffull
#define TIME_SHIFT  6u /* the time loses its lowest ten bits, and wraps after nine years */

struct window_entry {
    _Atomic uint64_t word; /* 0: never used */
    /* Of the first copy, above 16 bits of the tag. It is written a moment after the word, and
     * until then these bits do not match. */
    _Atomic uint64_t time;
};

int window_init(struct window *w, uint32_t entries, uint32_t lines, uint64_t wait_ns)
{
    assert(entries >= WAYS && (entries & (entries - 1)) == 0 && lines <= WINDOW_LINES_MAX);
    *w = (struct window){ .entries = entries, .lines = (1u << lines) - 1, .wait_ns = wait_ns };
    w->entry = alloc_map(entries * sizeof *w->entry, 0);
    return w->entry != NULL ? 0 : -ENOMEM;
}

void window_fini(struct window *w) { alloc_unmap(w->entry, w->entries * sizeof *w->entry); }

static enum window_state state_of(uint64_t word) { return (word & STATE) >> STATE_SHIFT; }

static uint64_t with_state(uint64_t word, enum window_state state)
{
    return (word & ~STATE) | (uint64_t)state << STATE_SHIFT;
}

static uint64_t time_of(uint64_t word, uint64_t now_ns)
{
    return (now_ns << TIME_SHIFT & ~TIME_CHECK) | word >> 48;
}

/* Each worker reads the clock once in a turn, so the first copy may seem to be the later one. */
static uint64_t age_ns(struct window_entry *e, uint64_t word, uint64_t now_ns)
{
    const uint64_t age = time_of(word, now_ns) - atomic_load(&e->time);

    return (age & TIME_CHECK) != 0 || age > INT64_MAX ? 0 : age >> TIME_SHIFT;
}

static uint32_t lines_missing(const struct window *w, uint64_t word)
{
    return (word & COUNTED) != 0 || (word & LINES) == 0 ? 0 : w->lines & ~(uint32_t)word;
}

/* These two return false if another worker has changed the entry meanwhile. */
static bool add_copy(const struct window *w, uint64_t word, uint64_t line_bit, uint64_t now_ns,
                     struct window_arrival *a)
{
    uint64_t next = word | line_bit;

    a->state = state_of(word);
    a->is_first = (word & LINES) == 0;
    a->is_repeat = (word & line_bit) != 0;
    a->lag_ns = a->is_first ? 0 : age_ns(a->ref.entry, word, now_ns);
    a->missed = a->lag_ns >= w->wait_ns ? lines_missing(w, word) : 0;
    if (a->missed != 0)
        next |= COUNTED;
    if (a->state == WINDOW_OPEN)
        next = with_state(next, WINDOW_PENDING);
    if (!atomic_compare_exchange_strong(&a->ref.entry->word, &word, next))
        return false;
    if (a->is_first)
        atomic_store_explicit(&a->ref.entry->time, time_of(next, now_ns), memory_order_relaxed);
    return true;
}

static bool replace(const struct window *w, uint64_t word, uint64_t line_bit, uint64_t now_ns,
                    struct window_arrival *a)
{
    const uint64_t next = with_state(a->ref.tag | (~word & LAP) | line_bit, WINDOW_PENDING);

    *a = (struct window_arrival){ .ref = a->ref,
                                  .is_first = true,
                                  .missed = lines_missing(w, word) };
    if (!atomic_compare_exchange_strong(&a->ref.entry->word, &word, next))
        return false;
    atomic_store_explicit(&a->ref.entry->time, time_of(next, now_ns), memory_order_relaxed);
    return true;
}

/* The words are read one by one. If another worker has added entries in between, they may show
 * neither the datagram nor the true oldest entry. */
static bool is_unchanged(struct window_entry *bucket, const uint64_t word[WAYS])
{
    for (uint32_t i = 0; i < WAYS; i++) {
        if (atomic_load(&bucket[i].word) != word[i])
            return false;
    }
    return true;
}

void window_arrive(struct window *w, struct key128 hash, uint32_t line, uint64_t now_ns,
                   struct window_arrival *ret)
{
    struct window_entry *bucket = &w->entry[hash.lo & (w->entries - WAYS)];
    bool is_done = false;

    assert((w->lines >> line & 1) != 0);
    ret->ref.tag = hash.hi & TAG;
    while (!is_done) {
        uint32_t found = WAYS, oldest = 0;
        uint64_t word[WAYS];

        for (uint32_t i = 0; i < WAYS; i++) {
            word[i] = atomic_load(&bucket[i].word);
            if ((word[i] & TAG) == ret->ref.tag)
                found = i;
            if (oldest == 0 && ((word[i] ^ word[0]) & LAP) != 0)
                oldest = i;
        }
        if (found == WAYS && !is_unchanged(bucket, word))
            continue;
        ret->ref.entry = &bucket[found < WAYS ? found : oldest];
        is_done = found < WAYS ? add_copy(w, word[found], 1u << line, now_ns, ret)
                               : replace(w, word[oldest], 1u << line, now_ns, ret);
    }
}

/* Replaces some bits of the datagram's word, if the window still has it. */
static void set_bits(struct window_ref r, uint64_t mask, uint64_t bits)
{
    uint64_t word = atomic_load(&r.entry->word);

    while ((word & TAG) == r.tag &&
           !atomic_compare_exchange_weak(&r.entry->word, &word, (word & ~mask) | bits)) {
    }
}

void window_withdraw(struct window_ref r, uint32_t line) { set_bits(r, 1u << line, 0); }

void window_settle(struct window_ref r, bool is_stored)
{
    set_bits(r, STATE, with_state(0, is_stored ? WINDOW_STORED : WINDOW_OPEN));
}

enum window_state window_claim(struct window_ref r)
{
    uint64_t word = atomic_load(&r.entry->word);

    while ((word & TAG) == r.tag && state_of(word) == WINDOW_OPEN &&
           !atomic_compare_exchange_weak(&r.entry->word, &word, with_state(word, WINDOW_PENDING))) {
    }
    return (word & TAG) == r.tag ? state_of(word) : WINDOW_OPEN;
}

void window_count_missed(struct window *w, uint64_t now_ns, uint64_t missed[WINDOW_LINES_MAX])
{
    for (struct window_entry *e = w->entry; w->lines > 1 && e < w->entry + w->entries; e++) {
        uint64_t word = atomic_load(&e->word);
        const uint32_t lines = lines_missing(w, word);

        if (lines == 0 || age_ns(e, word, now_ns) < w->wait_ns ||
            !atomic_compare_exchange_strong(&e->word, &word, word | COUNTED))
            continue;
        for (uint32_t i = 0; i < WINDOW_LINES_MAX; i++)
            missed[i] += lines >> i & 1;
    }
}
