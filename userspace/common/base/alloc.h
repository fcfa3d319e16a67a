/*
 * alloc.h - memory that malloc() does not give as it is wanted: for types that ask for more
 * alignment, since they have a ring or a wake in them, whose ends are to be in cache lines of their
 * own; for large and for growing arrays; and as whole pages.
 */
#ifndef SLUICE_BASE_ALLOC_H
#define SLUICE_BASE_ALLOC_H

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

/* One zeroed object of that type, for free(); NULL without memory. */
#define ALLOC_ALIGNED(type) ((type *)alloc_aligned(alignof(type), sizeof(type)))

/* `bytes` is a multiple of `align`, a power of two, as the size of a type is. */
[[nodiscard]] static inline void *alloc_aligned(size_t align, size_t bytes)
{
    void *p = aligned_alloc(align, bytes);

    return p != NULL ? memset(p, 0, bytes) : NULL;
}

#define ALLOC_LARGE_BYTES (2u << 20)

/* For free(). Large memory comes in large pages if the system has them, because a page fault for
 * each 4 KiB may cost more than writing to it. */
[[nodiscard]] static inline void *alloc_large(size_t bytes)
{
    void *p;

    if (bytes < ALLOC_LARGE_BYTES)
        return malloc(bytes > 0 ? bytes : 1);
    if (ckd_add(&bytes, bytes, ALLOC_LARGE_BYTES - 1))
        return NULL;
    bytes &= ~(size_t)(ALLOC_LARGE_BYTES - 1);
    p = aligned_alloc(ALLOC_LARGE_BYTES, bytes);
    if (p != NULL)
        (void)madvise(p, bytes, MADV_HUGEPAGE);
    return p;
}

/* Moves `used` bytes at p, which it frees, to a place with room for `bytes`. NULL: no memory, and p
 * stays. */
[[nodiscard]] static inline void *alloc_larger(void *p, size_t used, size_t bytes)
{
    void *more = alloc_large(bytes);

    if (more == NULL)
        return NULL;
    if (used > 0)
        memcpy(more, p, used);
    free(p);
    return more;
}

/* For ALLOC_GROW(). Returns the array's new room, or the old one if there is no memory. */
static inline size_t alloc_grow(void *array_at, size_t each, size_t room, size_t wanted)
{
    size_t more = room > 0 ? 2 * room : 32, bytes;
    void *array;

    more = more > wanted ? more : wanted;
    if (ckd_mul(&bytes, more, each))
        return room;
    memcpy(&array, array_at, sizeof array);
    /* cppcheck-suppress memleakOnRealloc ; `array` is a copy, and the caller keeps its pointer */
    array = realloc(array, bytes);
    if (array == NULL)
        return room;
    memcpy(array_at, &array, sizeof array);
    /* cppcheck-suppress memleak ; it was copied into the caller's variable */
    return more;
}

/* Makes an array of `room` elements hold at least `wanted`, and updates both variables. It doubles
 * at least, so adding one element at a time is cheap. False: no memory, and nothing has changed. */
#define ALLOC_GROW(array, room, wanted)                                                            \
    ((wanted) <= (room) ||                                                                         \
     ((room) = alloc_grow(&(array), sizeof *(array), (room), (wanted))) >= (wanted))

/* Zeroed pages, for alloc_unmap(); NULL without memory. flags is 0 or MAP_NORESERVE. */
[[nodiscard]] static inline void *alloc_map(size_t bytes, int flags)
{
    void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | flags, -1, 0);

    return p != MAP_FAILED ? p : NULL;
}

/* p may be NULL. */
static inline void alloc_unmap(void *p, size_t bytes)
{
    if (p != NULL)
        munmap(p, bytes);
}

/* For the large, mostly unused state of a request that has a thread of its own. calloc() would
 * write to all of it, and each new thread may get another of malloc's arenas, which keeps it
 * after free(). These zeroed pages use memory only once they are written, and only until
 * alloc_sparse_free(). Returns NULL without memory. */
[[nodiscard]] static inline void *alloc_sparse(size_t bytes)
{
#ifdef __SANITIZE_ADDRESS__ /* it checks only the heap */
    return calloc(1, bytes);
#else
    void *p = alloc_map(bytes, 0);

    if (p != NULL && bytes >= ALLOC_LARGE_BYTES)
        (void)madvise(p, bytes, MADV_NOHUGEPAGE);
    return p;
#endif
}

/* p may be NULL. */
static inline void alloc_sparse_free(void *p, size_t bytes)
{
#ifdef __SANITIZE_ADDRESS__
    free(p);
#else
    alloc_unmap(p, bytes);
#endif
}

#endif
