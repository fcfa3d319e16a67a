/*
 * memory_rings.c - the memory that AF_XDP takes on this host's cards; see memory.h.
 *
 * Thread:  any; a lock guards the remembered cards.
 */
#include <pthread.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "doctor/memory.h"
#include "ingest/udp/umem_size.h"

/* An interface that this host lacks counts with one queue. */
static void cards_look(const struct config_xdp *x, struct umem_cards *ret)
{
    const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    char why[CARD_TEXT_BYTES];
    struct card card;

    ret->n = x->interfaces.n;
    for (uint32_t i = 0; i < ret->n; i++) {
        card_look(&card, fd, x->interfaces.at[i]);
        card_plan(&ret->at[i].plan, &card, true, x->zero_copy, why);
        ret->at[i].queues = MIN(card.queues, XDP_QUEUES_MAX);
    }
    if (fd >= 0)
        close(fd);
}

/* Asks the kernel only when the interfaces differ from the last call's. A plan calls this hundreds
 * of times, and a node keeps the rings of its start even if a card changes later. */
static void cards_of(const struct config_xdp *x, struct umem_cards *ret)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static struct config_xdp last;
    static struct umem_cards cards;

    pthread_mutex_lock(&lock);
    if (memcmp(&last.interfaces, &x->interfaces, sizeof last.interfaces) != 0 ||
        last.zero_copy != x->zero_copy)
        cards_look(x, &cards);
    last = *x;
    *ret = cards;
    pthread_mutex_unlock(&lock);
}

static uint64_t fitted_bytes(const struct umem_cards *cards, uint32_t ring, bool small,
                             uint64_t limit)
{
    const char *why;

    return umem_total(cards, umem_fit(cards, ring, small, limit, &why), small).bytes;
}

uint64_t memory_of_rings(const struct config *c, uint64_t limit)
{
    const struct config_xdp *x = &c->ingest.xdp;
    struct umem_cards cards;

    if (x->mode == CONFIG_XDP_SOCKET || x->interfaces.n == 0)
        return 0;
    cards_of(x, &cards);
    /* Only binding a socket shows whether the kernel has small frames. */
    const uint64_t small = fitted_bytes(&cards, x->ring, true, limit);
    const uint64_t full = fitted_bytes(&cards, x->ring, false, limit);

    return MAX(small, full);
}
