/*
 * trade_lease.c - see trade_lease.h.
 */
#include "net/trade_lease.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "net/known_trades.h"

#define DAY_NS      (86400 * NS_PER_S)
#define SYMBOL_MASK 0x7fffu

/* An unasked fence has 15 bits of the symbol, and 16 each of the source, the files and the day. */
static bool has_source(uint64_t fence, uint32_t s)
{
    return (uint16_t)(fence >> 32) == (uint16_t)s || (uint16_t)(fence >> 16) == (uint16_t)s;
}

/* A day more, because the two times of a trade differ. */
static bool may_have(uint64_t fence, uint32_t symbol, uint64_t first_day)
{
    return (fence >> 48 == 0 || symbol == 0 || fence >> 48 == (symbol & SYMBOL_MASK)) &&
           first_day <= (uint16_t)fence + 1u;
}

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
        *own = (struct lease_entry){ .first_day = UINT16_MAX };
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
    own->first_day = gets ? MIN(own->first_day, asked->first_day) : own->first_day;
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
        if (fence >= FENCE_LEASED || e->held.ids != LEASE_COLLECTOR ||
            !may_have(fence, e->held.symbol, e->first_day))
            continue;
        for (size_t i = 0; i < sizeof e->held.looks / sizeof *e->held.looks; i++)
            if (has_source(fence, e->held.looks[i]))
                return false;
    }
    return fence < FENCE_LEASED;
}

uint32_t trade_source_hash(const void *source, size_t bytes)
{
    return (uint32_t)(XXH3_64bits(source, bytes) >> 33) | 1;
}

uint32_t trade_symbol_hash(const void *symbol, size_t bytes)
{
    const size_t n = strlen(KNOWN_PERPETUAL);

    if (bytes > n && memcmp((const char *)symbol + bytes - n, KNOWN_PERPETUAL, n) == 0)
        bytes -= n;
    return (uint32_t)XXH3_64bits(symbol, bytes);
}

uint64_t trade_fence_unasked(const struct trades_unasked *t)
{
    return (uint64_t)(t->symbol & SYMBOL_MASK) << 48 | (uint64_t)(uint16_t)t->source << 32 |
           (uint64_t)(uint16_t)t->files << 16 | MIN(t->last_ns / DAY_NS, UINT16_MAX);
}

/* Both the source and the symbol may have slashes. */
bool trade_fence_meets(uint64_t fence, const char *stream, uint64_t earliest_ns)
{
    const char *files = trade_files_source(stream), *end = strrchr(stream, '/');
    const bool has_files = files != NULL && (uint16_t)(fence >> 16) ==
                                                (uint16_t)trade_source_hash(files, strlen(files));

    assert(fence < FENCE_LEASED && end != NULL);
    for (const char *at = strchr(stream, '/'); at < end; at = strchr(at + 1, '/')) {
        const uint32_t source = trade_source_hash(stream, (size_t)(at - stream));

        if ((has_files || (uint16_t)(fence >> 32) == (uint16_t)source) &&
            may_have(fence, trade_symbol_hash(at + 1, (size_t)(end - at - 1)),
                     earliest_ns / DAY_NS))
            return true;
    }
    return false;
}
