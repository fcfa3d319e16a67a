/*
 * trade_lease.c - see trade_lease.h.
 */
#include "net/trade_lease.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "net/known_trades.h"

static bool looks_in(const struct trade_lease *l, uint32_t s)
{
    return l->looks[0] == s || l->looks[1] == s || l->looks[2] == s || l->looks[3] == s;
}

/* Both have to look, so nobody holds up a source that he may not ask about. */
static bool are_rivals(const struct trade_lease *a, const struct trade_lease *b)
{
    return a->holder != b->holder &&
           (a->writes == 0 || b->writes == 0 ||
            (looks_in(a, b->writes) && looks_in(b, a->writes))) &&
           (a->symbol == b->symbol || a->symbol == 0 || b->symbol == 0) &&
           (a->ids != b->ids || a->ids == 0) && a->first_day <= b->last_day &&
           b->first_day <= a->last_day;
}

uint64_t trade_lease_decide(struct trade_leases *all, const struct trade_lease *asked,
                            uint64_t now_ns)
{
    struct lease_entry *const end = all->entry + LEASES_MAX, *own, *e, *spare = NULL;

    for (own = all->entry; own < end && own->asked.holder != asked->holder; own++)
        if (MAX(own->held_until_ns, own->waits_until_ns) <= now_ns &&
            (spare == NULL || own->held_until_ns < spare->held_until_ns))
            spare = own;
    if (own == end && (own = spare) != NULL)
        *own = (struct lease_entry){ 0 };
    if (own == NULL || asked->serial < own->asked.serial)
        return 0;
    const bool keeps = asked->is_busy && own->fence != 0;
    bool gets = asked->takes && (keeps || !asked->is_busy);

    if (own->waits_until_ns <= now_ns)
        own->waits_since_ns = now_ns;
    /* Nodes reconcile one after the other, and give no lease back. */
    for (e = all->entry; gets && e < end; e++)
        gets = !(e->held_until_ns > now_ns && (e->held.writes | asked->writes) != 0 &&
                 are_rivals(&e->held, asked)) &&
               !(e->waits_until_ns > now_ns && e->waits_since_ns < own->waits_since_ns &&
                 are_rivals(&e->asked, asked));
    for (e = all->entry; gets && e < end; e++)
        if (are_rivals(&e->held, asked))
            e->held_until_ns = e->fence = 0;
    own->asked = *asked;
    own->held = gets ? *asked : own->held;
    if (!keeps)
        own->fence = gets ? ++all->last_fence | FENCE_LEASED : 0;
    own->held_until_ns =
        own->fence != 0 ? now_ns + MIN(own->held.takes, LEASE_TIMES_MAX) * LEASE_NS : 0;
    own->waits_until_ns = asked->takes && !gets ? now_ns + LEASE_NS : 0;
    return asked->takes && !gets ? 0 : own->fence;
}

/* A collector's lease stands for its stream, which it reports only after its first receipts. */
bool trade_lease_admits(const struct trade_leases *all, uint64_t fence)
{
    assert(fence != 0); /* free entries have that */
    for (const struct lease_entry *e = all->entry; e < all->entry + LEASES_MAX; e++) {
        if (e->fence == fence)
            return true;
        if (fence < FENCE_LEASED && e->held.ids == LEASE_COLLECTOR &&
            (looks_in(&e->held, (uint32_t)fence) || looks_in(&e->held, (uint32_t)(fence >> 32))))
            return false;
    }
    return fence < FENCE_LEASED;
}

uint32_t trade_source_hash(const void *source, size_t bytes)
{
    return (uint32_t)(XXH3_64bits(source, bytes) >> 33) | 1;
}

uint64_t trade_fence_unasked(const void *source, size_t bytes, const char *files)
{
    const uint64_t own = trade_source_hash(source, bytes);

    return own << 32 | (files != NULL ? trade_source_hash(files, strlen(files)) : own);
}

bool trade_fence_meets(uint64_t fence, const char *source, size_t bytes)
{
    const char *files = trade_files_source(source);

    assert(fence < FENCE_LEASED);
    return fence >> 32 == trade_source_hash(source, bytes) ||
           (files != NULL && (uint32_t)fence == trade_source_hash(files, strlen(files)));
}
