/*
 * reserve.c - see reserve.h.
 */
#include "ingest/transport/reserve.h"

#include <assert.h>
#include <errno.h>
#include <sys/mman.h>

#include "base/alloc.h"

int reserve_open(struct reserve *r, size_t each, size_t n)
{
    void *p;

    assert(each > 0 && each % 4096 == 0 && n > 0);
    p = mmap(NULL, each * n, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (p == MAP_FAILED)
        return -ENOMEM;
    *r = (struct reserve){ .at = p, .each = each, .n = n };
    return 0;
}

void reserve_close(struct reserve *r)
{
    alloc_unmap(r->at, r->each * r->n);
    *r = (struct reserve){ .at = NULL };
}

bool reserve_grow(struct reserve *r, size_t i)
{
    size_t more = RESERVE_STEP_BYTES / r->each + 1;

    assert(i < r->n && i >= r->open);
    if (more < i + 1 - r->open)
        more = i + 1 - r->open;
    if (more > r->n - r->open)
        more = r->n - r->open;
    if (mprotect(r->at + r->open * r->each, more * r->each, PROT_READ | PROT_WRITE) < 0)
        return false;
    r->open += more;
    return true;
}
