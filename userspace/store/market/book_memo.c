/*
 * book_memo.c - a list of at most some thousand states, the one that was used last at its end.
 */
#include "store/market/book_memo.h"

#include <errno.h>
#include <stdlib.h>

#include "store/market/market.h"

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
};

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

/* The number of the latest state that the mark allows; m->n: there is none. */
static size_t search(const struct book_memo *m, const struct book_mark *mark)
{
    size_t best = m->n;

    for (size_t i = 0; i < m->n; i++) {
        const struct kept_book *k = m->at[i];

        if (k->mark.history == mark->history && k->mark.to_ns <= mark->to_ns &&
            k->facts.index_max <= mark->last && k->mark.first <= mark->first &&
            k->mark.since_ns <= mark->since_ns &&
            memcmp(k->mark.book, mark->book, sizeof mark->book) == 0 &&
            (best == m->n || k->mark.to_ns > m->at[best]->mark.to_ns))
            best = i;
    }
    return best;
}

void book_memo_add(struct parts *p, const struct book_mark *mark, const struct book_state *state)
{
    struct parts_memo *memo = parts_memo(p, PARTS_MEMO_BOOKS);
    struct kept_book *k = calloc(1, sizeof *k);
    int e = k != NULL ? 0 : -ENOMEM;

    for (unsigned i = 0; e == 0 && i < BOOK_SIDES; i++)
        e = levels_list(&state->side[i], &k->level[i], &k->levels[i]);
    pthread_mutex_lock(&memo->lock);
    if (memo->data == NULL) {
        memo->data = calloc(1, sizeof(struct book_memo));
        memo->free = free_memo;
    }
    if (e == 0 && memo->data != NULL) {
        k->mark = *mark;
        k->facts = state->facts;
        append(memo->data, k);
        k = NULL;
    }
    pthread_mutex_unlock(&memo->lock);
    free_kept(k);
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
    for (size_t i = m->n; i-- > 0;) {
        struct book_mark *kept = &m->at[i]->mark;

        if (kept->to_ns != mark->to_ns || kept->history != mark->history ||
            memcmp(kept->book, mark->book, sizeof mark->book) != 0)
            continue;
        if (last == 0)
            free_kept(take_out(m, i));
        else if (kept->last == mark->last)
            kept->last = last;
    }
    pthread_mutex_unlock(&memo->lock);
}
