/*
 * reserve.h - reserves addresses for many buffers, and memory only for those that are used.
 *
 * A worker has room for thousands of connections and datagrams, gigabytes in all. If the kernel
 * promises no more memory than it has (vm.overcommit_memory=2), and under RLIMIT_DATA, all writable
 * memory counts as used, even with MAP_NORESERVE. So the buffers are not writable at first. They
 * are opened in steps when they are needed, from the lowest one, and stay open.
 *
 * Thread:  one at a time.
 * Errors:  reserve_reach() fails if the kernel gives no more memory. Open buffers stay open.
 */
#ifndef SLUICE_INGEST_TRANSPORT_RESERVE_H
#define SLUICE_INGEST_TRANSPORT_RESERVE_H

#include <stddef.h>
#include <stdint.h>

#define RESERVE_STEP_BYTES (4u << 20)

struct reserve {
    uint8_t *at; /* NULL: none */
    size_t each; /* bytes of a buffer, whole pages */
    size_t n, open;
};

/* Returns 0 or -ENOMEM. */
[[nodiscard]] int reserve_open(struct reserve *r, size_t each, size_t n);
void reserve_close(struct reserve *r);

/* Opens all buffers up to i, and perhaps some more. */
[[nodiscard]] bool reserve_grow(struct reserve *r, size_t i);

/* Can buffer i be used? */
[[nodiscard]] static inline bool reserve_reach(struct reserve *r, size_t i)
{
    return i < r->open || reserve_grow(r, i);
}

#endif
