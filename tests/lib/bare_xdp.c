/*
 * bare_xdp.c - see bare_xdp.h.
 */
#include "tests/lib/bare_xdp.h"

#include <assert.h>
#include <errno.h>
#include <linux/if_link.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xdp/xsk.h>

#include "base/alloc.h"

#define FRAME_BYTES  2048u
#define MEMORY_BYTES ((size_t)BARE_XDP_FRAMES * FRAME_BYTES)
#define BATCH        256u

static uint8_t *memory;
static struct xsk_umem *umem;
static struct xsk_socket *receiver;
static struct xsk_ring_prod fill;
static struct xsk_ring_cons completion, rx;

static void must(int rc)
{
    if (rc == 0)
        return;
    fprintf(stderr, "the bare AF_XDP receiver: %s\n", strerror(-rc));
    exit(1);
}

/* The fill ring has twice the room of all frames, because the kernel frees its entries late. */
static uint32_t fill_reserve(uint32_t n)
{
    uint32_t at = 0;
    const uint32_t reserved = xsk_ring_prod__reserve(&fill, n, &at);

    assert(reserved == n);
    return at;
}

void bare_xdp_open(const struct veth *v)
{
    const struct xsk_umem_config frames = { .fill_size = 2 * BARE_XDP_FRAMES,
                                            .comp_size = BATCH,
                                            .frame_size = FRAME_BYTES };
    const struct xsk_socket_config ring = { .rx_size = BARE_XDP_FRAMES,
                                            .xdp_flags = XDP_FLAGS_DRV_MODE };

    memory = alloc_map(MEMORY_BYTES, 0);
    must(memory != NULL ? 0 : -ENOMEM);
    veth_enter(v->daemon);
    must(xsk_umem__create(&umem, memory, MEMORY_BYTES, &fill, &completion, &frames));
    must(xsk_socket__create(&receiver, "d0", 0, umem, &rx, NULL, &ring));
    veth_enter(v->home);
    for (uint32_t i = 0, at = fill_reserve(BARE_XDP_FRAMES); i < BARE_XDP_FRAMES; i++)
        *xsk_ring_prod__fill_addr(&fill, at + i) = (uint64_t)i * FRAME_BYTES;
    xsk_ring_prod__submit(&fill, BARE_XDP_FRAMES);
}

uint64_t bare_xdp_drain(void)
{
    uint64_t taken = 0;

    for (;;) {
        uint32_t from = 0;
        const uint32_t n = xsk_ring_cons__peek(&rx, BATCH, &from);

        if (n == 0)
            return taken;
        for (uint32_t i = 0, to = fill_reserve(n); i < n; i++) {
            const uint64_t address = xsk_ring_cons__rx_desc(&rx, from + i)->addr;

            (void)*(volatile uint8_t *)(memory + address);
            *xsk_ring_prod__fill_addr(&fill, to + i) = address - address % FRAME_BYTES;
        }
        xsk_ring_prod__submit(&fill, n);
        xsk_ring_cons__release(&rx, n);
        taken += n;
    }
}

void bare_xdp_close(const struct veth *v)
{
    veth_enter(v->daemon);
    xsk_socket__delete(receiver);
    veth_enter(v->home);
    must(xsk_umem__delete(umem));
    alloc_unmap(memory, MEMORY_BYTES);
}
