/*
 * handover.c - see handover.h.
 */
#include "query/index/handover.h"

#include "base/alloc.h"
#include "base/job/job.h"

static _Atomic uint64_t claimed, offered_bytes;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct index **offer, *borrowed;
static size_t offers, room;
static bool is_abandoned; /* the owner has closed `borrowed` */

void handover_claim(uint64_t first) { claimed = first; }
uint64_t handover_claimed(void) { return claimed; }
uint64_t handover_bytes(void) { return offered_bytes; }

void handover_offer(struct index *x)
{
    assert(x->image != NULL);
    pthread_mutex_lock(&lock);
    if (ALLOC_GROW(offer, room, offers + 1)) {
        offer[offers++] = x;
        offered_bytes += index_bytes(x);
    }
    pthread_mutex_unlock(&lock);
    jobs_hurry("index");
}

/* With the lock. Ends the offer of x, and all offers for the records up to `last`. */
static void end_offers(const struct index *x, uint64_t last)
{
    size_t kept = 0;

    for (size_t i = 0; i < offers; i++) {
        if (offer[i] == x || offer[i]->header.next - 1 <= last)
            offered_bytes -= index_bytes(offer[i]);
        else
            offer[kept++] = offer[i];
    }
    offers = kept;
}

void handover_close(struct index *x)
{
    bool is_borrowed;

    if (x == NULL)
        return;
    pthread_mutex_lock(&lock);
    end_offers(x, 0);
    is_borrowed = x == borrowed;
    is_abandoned |= is_borrowed;
    pthread_mutex_unlock(&lock);
    if (!is_borrowed)
        index_close(x);
}

const struct index *handover_borrow(const struct sealed_segment *s)
{
    struct index *x = NULL;

    pthread_mutex_lock(&lock);
    assert(borrowed == NULL);
    for (size_t i = 0; i < offers; i++) {
        const struct index_header *h = &offer[i]->header;

        if (h->epoch == s->epoch && h->first == s->first && h->next == s->next)
            x = offer[i];
    }
    borrowed = x;
    is_abandoned = false;
    pthread_mutex_unlock(&lock);
    return x;
}

void handover_return(bool is_done)
{
    struct index *unused;

    pthread_mutex_lock(&lock);
    assert(borrowed != NULL);
    if (is_done)
        end_offers(borrowed, 0);
    unused = is_abandoned ? borrowed : NULL;
    borrowed = NULL;
    pthread_mutex_unlock(&lock);
    index_close(unused);
}

void handover_decline(uint64_t last)
{
    pthread_mutex_lock(&lock);
    end_offers(NULL, last);
    pthread_mutex_unlock(&lock);
}
