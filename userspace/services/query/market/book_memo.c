/*
 * book_memo.c - a list of at most some thousand states, the one that was used last at its end.
 */
#include "query/market/book_memo.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "base/job/budget.h"
#include "cluster/disk/packed.h"
#include "proto/event.pb.h"
#include "query/market/market.h"

#define STATES_MAX 4096u

struct kept_book {
    struct book_mark mark;
    struct book_facts facts;
    struct level *level[BOOK_SIDES];
    size_t levels[BOOK_SIDES];
};

struct book_memo {
    struct kept_book *at[STATES_MAX + 1];
    size_t n, bytes;
    uint32_t file_crc; /* of the file that was tried last */
    uint64_t file_history;
};

/* A node without the state could not make it any more. */
static bool is_lost(const struct kept_book *k)
{
    return packed_hole_in(k->facts.index_min, k->facts.index_max) != NULL;
}

static size_t bytes_of(const struct kept_book *k)
{
    return sizeof *k + (k->levels[BOOK_BIDS] + k->levels[BOOK_ASKS]) * sizeof(struct level);
}

static void free_kept(struct kept_book *k)
{
    for (unsigned i = 0; k != NULL && i < BOOK_SIDES; i++)
        free(k->level[i]);
    free(k);
}

static void free_memo(void *data)
{
    struct book_memo *m = data;

    for (size_t i = 0; i < m->n; i++)
        free_kept(m->at[i]);
    free(m);
}

static struct kept_book *take_out(struct book_memo *m, size_t i)
{
    struct kept_book *k = m->at[i];

    memmove(&m->at[i], &m->at[i + 1], (--m->n - i) * sizeof(struct kept_book *));
    m->bytes -= bytes_of(k);
    return k;
}

static void append(struct book_memo *m, struct kept_book *k)
{
    m->at[m->n++] = k;
    m->bytes += bytes_of(k);
    while (m->n > STATES_MAX || m->bytes > MARKET_MEMO_BYTES)
        free_kept(take_out(m, 0));
}

static bool is_of_book(const struct kept_book *k, const struct book_mark *mark)
{
    return k->mark.history == mark->history &&
           memcmp(k->mark.book, mark->book, sizeof mark->book) == 0;
}

/* The number of the latest state that the mark allows; m->n: there is none. */
static size_t search(const struct book_memo *m, const struct book_mark *mark)
{
    size_t best = m->n;

    for (size_t i = 0; i < m->n; i++) {
        const struct kept_book *k = m->at[i];

        if (is_of_book(k, mark) && k->mark.to_ns <= mark->to_ns &&
            k->facts.index_max <= mark->last && k->mark.first <= mark->first &&
            k->mark.since_ns <= mark->since_ns && !is_lost(k) &&
            (best == m->n || k->mark.to_ns > m->at[best]->mark.to_ns))
            best = i;
    }
    return best;
}

/* Returns NULL without memory, and holds the lock in any case. */
static struct book_memo *lock_memo(struct parts_memo *memo)
{
    pthread_mutex_lock(&memo->lock);
    memo->free = free_memo;
    return memo->data = memo->data ?: calloc(1, sizeof(struct book_memo));
}

/* Of the book's states whose ages have the same logarithm to base 8, only the oldest stays. So a
 * late event, which spoils the states after it, finds one that is not much older. */
static void thin_out(struct book_memo *m, const struct book_mark *mark)
{
    uint64_t oldest[64 / 3 + 1] = { 0 };

    for (unsigned pass = 0; pass < 2; pass++) {
        for (size_t i = m->n; i-- > 0;) {
            const uint64_t age_ns = mark->to_ns - m->at[i]->mark.to_ns;
            uint64_t *of = &oldest[__builtin_clzll(age_ns | 1) / 3];

            if (m->at[i]->mark.to_ns >= mark->to_ns || !is_of_book(m->at[i], mark))
                continue;
            *of = MAX(*of, age_ns);
            if (pass == 1 && age_ns < *of)
                free_kept(take_out(m, i));
        }
    }
}

/* Takes k. */
static void keep(struct parts *p, struct kept_book *k, bool thins)
{
    struct parts_memo *memo = parts_memo(p, PARTS_MEMO_BOOKS);
    struct book_memo *m = lock_memo(memo);

    for (size_t i = m != NULL ? m->n : 0; i-- > 0;)
        if (m->at[i]->mark.to_ns == k->mark.to_ns && is_of_book(m->at[i], &k->mark))
            free_kept(take_out(m, i));
    if (m != NULL && thins)
        thin_out(m, &k->mark);
    if (m != NULL)
        append(m, k);
    else
        free_kept(k);
    pthread_mutex_unlock(&memo->lock);
}

void book_memo_add(struct parts *p, const struct book_mark *mark, const struct book_state *state)
{
    struct kept_book *k = calloc(1, sizeof *k);
    int e = k != NULL ? 0 : -ENOMEM;

    for (unsigned i = 0; e == 0 && i < BOOK_SIDES; i++)
        e = levels_list(&state->side[i], &k->level[i], &k->levels[i]);
    if (e < 0) {
        free_kept(k);
        return;
    }
    k->mark = *mark;
    k->facts = state->facts;
    keep(p, k, !parts_is_owner(p));
}

int book_memo_find(struct parts *p, struct book_mark *mark, struct book_state *ret)
{
    struct parts_memo *memo = parts_memo(p, PARTS_MEMO_BOOKS);
    struct book_memo *m;
    size_t found;
    int e = 0;

    pthread_mutex_lock(&memo->lock);
    m = memo->data;
    if (m != NULL && (found = search(m, mark)) < m->n) {
        struct kept_book *k = take_out(m, found);

        *mark = k->mark;
        ret->facts = k->facts;
        for (unsigned side = 0; side < BOOK_SIDES; side++)
            for (size_t i = 0; e == 0 && i < k->levels[side]; i++)
                e = levels_set(&ret->side[side], &k->level[side][i]);
        append(m, k);
        e = e ?: 1;
    }
    pthread_mutex_unlock(&memo->lock);
    return e;
}

void book_memo_confirm(struct parts *p, const struct book_mark *mark, uint64_t last)
{
    struct parts_memo *memo = parts_memo(p, PARTS_MEMO_BOOKS);
    struct book_memo *m;

    pthread_mutex_lock(&memo->lock);
    m = memo->data;
    for (size_t i = m != NULL ? m->n : 0; i-- > 0;) { /* parts_shed() may have freed it */
        struct book_mark *kept = &m->at[i]->mark;

        if (kept->to_ns != mark->to_ns || !is_of_book(m->at[i], mark))
            continue;
        if (last == 0)
            free_kept(take_out(m, i));
        else if (kept->last == mark->last)
            kept->last = last;
    }
    pthread_mutex_unlock(&memo->lock);
}

/* --- the file --------------------------------------------------------------------------------- */

/* Begins the body. It is no varint, so a release whose layout has no mark refuses the file. */
static const char layout_mark[] = "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02";

/* clang-format off */
#define NUMBERS(X) \
    X(mark.to_ns) X(mark.last) X(mark.first) X(mark.since_ns) X(facts.snapshot.epoch) \
    X(facts.snapshot.index) X(facts.snapshot.slot) X(facts.from_ns) X(facts.changes) \
    X(facts.sequence) X(facts.sequence_is_snapshots) X(facts.gaps) X(facts.gap_after) \
    X(facts.gap_before) X(facts.gap_ns) X(facts.outdated) X(facts.has_others) X(facts.index_min) \
    X(facts.index_max) X(facts.record_ns_min) X(facts.marked_ns) X(facts.advanced_ns) \
    X(facts.sequence_max) X(levels[BOOK_BIDS]) X(levels[BOOK_ASKS])
/* clang-format on */
#define PUT(member) buffer_put_varint(body, k->member);
#define GET(member) is_good = is_good && wire_varint(w, &n[0]), k->member = (typeof(k->member))n[0];

static int get_state(struct wire *w, struct kept_book *k)
{
    uint64_t n[5] = { 0 };
    bool is_good = saved_get(w, n, 4);

    memcpy(k->mark.book, n, sizeof k->mark.book);
    NUMBERS(GET)
    for (unsigned side = 0; is_good && side < BOOK_SIDES; side++) {
        is_good = saved_get(w, n, 3) && n[2] <= BOUND_ODD;
        k->facts.bound[side].price = (__int128)((unsigned __int128)n[1] << 64 | n[0]);
        k->facts.bound[side].kind = is_good ? (unsigned)n[2] : BOUND_NONE;
    }
    for (unsigned side = 0; is_good && side < BOOK_SIDES; side++) {
        if (k->levels[side] > wire_left(w) / 5)
            return -EILSEQ;
        k->level[side] = calloc(k->levels[side] + 1, sizeof(struct level));
        if (k->level[side] == NULL)
            return -ENOMEM;
        for (size_t i = 0; is_good && i < k->levels[side]; i++) {
            is_good = saved_get(w, n, 5) && n[4] <= DECIMAL_SCALE_MAX;
            k->level[side][i] = (struct level){ (__int128)((unsigned __int128)n[1] << 64 | n[0]),
                                                n[2], (uint32_t)n[3], (uint8_t)n[4], true };
        }
    }
    return is_good ? 0 : -EILSEQ;
}

int book_memo_parse(struct parts *p, uint64_t history, const void *body, size_t bytes)
{
    struct wire w = wire_init(body, bytes);

    if (bytes == 0)
        return 0;
    if (bytes < sizeof layout_mark || memcmp(body, layout_mark, sizeof layout_mark) != 0)
        return -EILSEQ;
    w.at += sizeof layout_mark;
    while (wire_left(&w) > 0) {
        struct kept_book *k = calloc(1, sizeof *k);
        const int e = k != NULL ? get_state(&w, k) : -ENOMEM;

        if (e < 0) {
            free_kept(k);
            return e;
        }
        k->mark.history = history;
        keep(p, k, false);
    }
    return 0;
}

uint64_t book_memo_load(struct parts *p, const struct query *q)
{
    struct parts_memo *memo = parts_memo(p, PARTS_MEMO_BOOKS);
    struct buffer body = { 0 };
    struct saved_head head;
    struct book_memo *m;
    bool is_new;

    if (saved_peek(p, BOOKS_NAME, &head) < 0)
        return 0;
    m = lock_memo(memo);
    is_new = m != NULL && (m->file_crc != head.crc || m->file_history != query_history(q));
    if (is_new) {
        m->file_crc = head.crc;
        m->file_history = query_history(q);
    }
    pthread_mutex_unlock(&memo->lock);
    if (!is_new)
        return 0;
    const int e = saved_read(p, BOOKS_NAME, q, &head, &body)
                      ?: book_memo_parse(p, query_history(q), body.data, body.bytes);

    buffer_fini(&body);
    if (budget_is_shortage(e)) { /* the next query tries the file again */
        m = lock_memo(memo);
        if (m != NULL)
            m->file_crc = 0;
        pthread_mutex_unlock(&memo->lock);
    }
    return e < 0 ? 0 : head.last;
}

static void put_state(struct buffer *body, const struct kept_book *k)
{
    uint64_t hash[4];

    saved_put(body, memcpy(hash, k->mark.book, sizeof hash), 4);
    NUMBERS(PUT)
    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        const struct book_bound *b = &k->facts.bound[side];
        const uint64_t n[] = { (uint64_t)b->price, (uint64_t)(b->price >> 64), b->kind };

        saved_put(body, n, 3);
    }
    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        for (size_t i = 0; i < k->levels[side]; i++) {
            const struct level *l = &k->level[side][i];
            const uint64_t n[] = { (uint64_t)l->price, (uint64_t)(l->price >> 64), l->size,
                                   l->orders, l->size_scale };

            saved_put(body, n, 5);
        }
    }
}

uint64_t book_memo_write(struct parts *p, uint64_t history, const struct expiry *x,
                         struct buffer *body)
{
    const uint8_t type = sluice_v1_EventType_ORDERBOOK;
    struct parts_memo *memo = parts_memo(p, PARTS_MEMO_BOOKS);
    struct book_memo *m = lock_memo(memo);
    uint64_t index_min = UINT64_MAX;

    for (size_t i = 0; m != NULL && i < m->n;) {
        const struct kept_book *k = m->at[i];

        if (k->mark.history != history || is_lost(k) ||
            (x != NULL && (k->mark.since_ns > x->since_ns[type] ||
                           !expiry_sees(x, k->facts.index_min, k->facts.record_ns_min, type)))) {
            free_kept(take_out(m, i));
            continue;
        }
        if (i == 0)
            buffer_put(body, layout_mark, sizeof layout_mark);
        put_state(body, m->at[i++]);
        index_min = MIN(index_min, k->facts.index_min);
    }
    pthread_mutex_unlock(&memo->lock);
    return index_min;
}
