/*
 * umem.c - see umem.h.
 *
 * Thread:  any.
 * Limits:  all queues together leave some lockable memory (RLIMIT_MEMLOCK) for io_uring.
 */
#include "ingest/udp/umem.h"

#include <linux/capability.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "ingest/xdp/prefilter.h"

/* The memory that io_uring still has to lock after AF_XDP: for the log's ring, and for a
 * worker's. */
#define LOCKED_BYTES_LOG    (512u * 1024u)
#define LOCKED_BYTES_WORKER (128u * 1024u)

/* The bytes that all queues together may lock. */
static uint64_t lock_budget(const struct worker *w)
{
    struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
    uint64_t others = LOCKED_BYTES_LOG + config_workers(w->config) * LOCKED_BYTES_WORKER;
    struct __user_cap_data_struct data[2] = { 0 };
    struct rlimit limit;

    if ((syscall(SYS_capget, &header, data) == 0 &&
         (data[0].effective & 1u << CAP_IPC_LOCK) != 0) ||
        getrlimit(RLIMIT_MEMLOCK, &limit) < 0)
        return UINT64_MAX;
    return limit.rlim_cur > others ? limit.rlim_cur - others : 0;
}

uint32_t umem_ring(const struct worker *w, bool small, const char **ret_limit)
{
    const uint64_t budget = lock_budget(w);
    struct umem_cards cards = { 0 };
    uint32_t n;

    for (uint32_t i = 0; i < prefilter_ports(w->wc.prefilter); i++) {
        const struct prefilter_port *port = prefilter_port(w->wc.prefilter, i);

        if (port->mode != PREFILTER_SOCKET)
            cards.at[cards.n++] = (struct umem_card){ port->plan, port->queues };
    }
    *ret_limit = "RLIMIT_MEMLOCK";
    n = umem_fit(&cards, w->config->ingest.xdp.ring, small, w->wc.memory_bytes ?: UINT64_MAX,
                 ret_limit);
    for (; n >= UMEM_RING_MIN && umem_total(&cards, n, small).locked_bytes > budget; n /= 2)
        *ret_limit = "RLIMIT_MEMLOCK";
    return n >= UMEM_RING_MIN ? n : 0;
}
