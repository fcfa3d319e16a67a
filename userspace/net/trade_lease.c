/*
 * trade_lease.c - see trade_lease.h.
 */
#include "net/trade_lease.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "net/known_trades.h"

static size_t place_of(uint64_t source) { return (source >> 1) % LEASE_SOURCES; }

static bool looks_in(const struct trade_lease *l, uint32_t s)
{
    return l->looks[0] == s || l->looks[1] == s || l->looks[2] == s || l->looks[3] == s;
}

static bool is_for_all(const struct trade_lease *l) { return l->writes % 2 == 0; }

/* Are both of ready formats whose names begin with different exchanges? */
static bool exchanges_differ(const struct trade_lease *a, const struct trade_lease *b)
{
    const char *x = NULL, *y = NULL;

    for (unsigned i = 0; trade_kins[i].format != NULL; i++) {
        x = a->ids == i + 1 ? trade_kins[i].format : x;
        y = b->ids == i + 1 ? trade_kins[i].format : y;
    }
    return x != NULL && y != NULL && strncmp(x, y, strcspn(x, "-")) != 0;
}

/* Both have to look, so nobody holds up a source that he may not ask about. */
static bool are_rivals(const struct trade_lease *a, const struct trade_lease *b)
{
    return a->holder != b->holder &&
           (is_for_all(a) || is_for_all(b) ? !exchanges_differ(a, b)
                                           : looks_in(a, b->writes) && looks_in(b, a->writes)) &&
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
    for (size_t i = 0; gets && i < sizeof asked->looks / sizeof *asked->looks; i++) {
        uint64_t *s =
            is_for_all(asked) ? &all->all_until_s : &all->until_s[place_of(asked->looks[i])];

        *s = MAX(*s, asked->until_s);
    }
    if (!keeps)
        own->fence = gets ? ++all->last_fence | FENCE_LEASED : 0;
    own->held_until_ns =
        own->fence != 0 ? now_ns + MIN(own->held.takes, LEASE_TIMES_MAX) * LEASE_NS : 0;
    own->waits_until_ns =
        asked->takes && !gets && asked->writes != SEVERAL_SOURCES ? now_ns + LEASE_NS : 0;
    return asked->takes && !gets ? 0 : own->fence;
}

bool trade_lease_admits(const struct trade_leases *all, uint64_t fence)
{
    assert(fence != 0); /* free entries have that */
    for (size_t i = 0; fence >> 32 == SEVERAL_SOURCES && i < LEASE_SOURCES; i++)
        if ((uint32_t)fence <= all->until_s[i])
            return false;
    if (fence < FENCE_LEASED)
        return (uint32_t)fence > MAX(all->all_until_s, all->until_s[place_of(fence >> 32)]);
    for (const struct lease_entry *e = all->entry; e < all->entry + LEASES_MAX; e++)
        if (e->fence == fence)
            return true;
    return false;
}

uint32_t trade_source_hash(const void *source, size_t bytes)
{
    return (uint32_t)(XXH3_64bits(source, bytes) >> 33) | 1;
}

/* Old files need no new lease for each of their seconds, and a wrong time does not last. */
uint32_t trade_until_s(uint64_t last_ms)
{
    const uint64_t now_ms = clock_unix_ns() / NS_PER_MS;

    return (uint32_t)(MIN(MAX(last_ms + 1, now_ms - KNOWN_LIVE_MS), now_ms + KNOWN_LIVE_MS) / 1000);
}

uint64_t trade_fence_live(uint32_t source, uint64_t first_ms)
{
    assert(source % 2 == 1 && source >> 31 == 0);
    return (uint64_t)source << 32 | MIN(first_ms / 1000, UINT32_MAX);
}

uint64_t trade_fence_join(uint64_t a, uint64_t b)
{
    assert(a < FENCE_LEASED && b < FENCE_LEASED);
    return (a >> 32 == b >> 32 ? a >> 32 : SEVERAL_SOURCES) << 32 | MIN((uint32_t)a, (uint32_t)b);
}
