/*
 * netio.c - the parts of netio.h that both engines share: the memory of the pools, and the end.
 *
 * Thread:  any.
 */
#include "ingest/netio/netio.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/report.h"

static size_t pool_bytes(const struct netio_pool *p) { return (p->mask + 1) * sizeof *p->entry; }

int netio_map_pools(struct netio *io, const struct netio_limits *limits)
{
    for (unsigned name = 0; name < NETIO_POOLS; name++) {
        struct netio_pool *p = &io->pool[name];
        const uint32_t buffers = limits->buffers[name];

        if (buffers == 0)
            continue;
        assert((buffers & (buffers - 1)) == 0 && buffers <= UINT16_MAX);
        p->mask = buffers - 1;
        p->entry = alloc_map(pool_bytes(p), 0);
        if (p->entry == NULL)
            return -ENOMEM;
    }
    return 0;
}

void netio_close(struct netio *io)
{
    if (io == NULL)
        return;
    io->engine.close(io);
    for (unsigned name = 0; name < NETIO_POOLS; name++)
        alloc_unmap(io->pool[name].entry, pool_bytes(&io->pool[name]));
    free(io); /* the first member, so this frees the engine's struct */
}

void netio_fail(const char *call, int error)
{
    report_error("worker_ring", "%s: %s", call, strerror(error));
    abort();
}
