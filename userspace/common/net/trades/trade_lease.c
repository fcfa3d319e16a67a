/*
 * trade_lease.c - see trade_lease.h.
 */
#include "net/trades/trade_lease.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "net/trades/known_trades.h"
#include "net/trades/trade_exchanges.h"

static size_t place_of(uint64_t source) { return (source >> 1) % LEASE_SOURCES; }

static bool looks_in(const struct trade_lease *l, uint32_t s)
{
    return l->looks[0] == s || l->looks[1] == s || l->looks[2] == s || l->looks[3] == s;
}

static bool is_for_all(const struct trade_lease *l) { return l->writes % 2 == 0; }

/* Returns true if the two senders may meet in a source. Each has to look in the other's source, so
 * that nobody can hold up a source that it has no right to ask about. A lease for all sources meets
 * every sender, except those of another exchange. */
static bool sources_meet(const struct trade_lease *a, const struct trade_lease *b)
{
    if (!is_for_all(a) && !is_for_all(b))
        return looks_in(a, b->writes) && looks_in(b, a->writes);
    const struct trade_exchange *x = trade_exchange_of_format(a->ids);
    const struct trade_exchange *y = trade_exchange_of_format(b->ids);

    return x == NULL || y == NULL || x == y;
}

/* Returns true if the two senders may have the same trade under different ids. */
static bool are_rivals(const struct trade_lease *a, const struct trade_lease *b)
{
    const bool symbols_meet = a->symbol == b->symbol || a->symbol == 0 || b->symbol == 0;
    const bool days_meet = a->first_day <= b->last_day && b->first_day <= a->last_day;
    const bool ids_differ = a->ids != b->ids || a->ids == 0;

    return a->holder != b->holder && symbols_meet && days_meet && ids_differ && sources_meet(a, b);
}

/* Returns the second after which live trades of this source must begin. */
static uint64_t horizon_of(const struct trade_leases *all, uint32_t source)
{
    uint64_t horizon_s = MAX(all->common_horizon_s, all->horizon_s[place_of(source)]);

    for (size_t i = 0; source == SEVERAL_SOURCES && i < LEASE_SOURCES; i++)
        horizon_s = MAX(horizon_s, all->horizon_s[i]);
    return horizon_s;
}

void trade_leases_init(struct trade_leases *all, uint64_t random, bool has_events, uint64_t unix_ns)
{
    memset(all, 0, sizeof *all);
    all->last_fence = random;
    if (has_events)
        all->common_horizon_s = unix_ns / NS_PER_S + 1;
}

/* Returns the sender's entry. A new sender gets the entry whose time ran out first, which ends any
 * lease in it. Returns NULL if all entries are in use. */
static struct lease_entry *entry_get(struct trade_leases *all, uint64_t holder, uint64_t now_ns)
{
    struct lease_entry *spare = NULL;

    for (struct lease_entry *e = all->entry; e < all->entry + LEASES_MAX; e++) {
        if (e->asked.holder == holder)
            return e;
        if (MAX(e->held_until_ns, e->waits_until_ns) <= now_ns &&
            (spare == NULL || e->held_until_ns < spare->held_until_ns))
            spare = e;
    }
    if (spare != NULL)
        *spare = (struct lease_entry){ 0 };
    return spare;
}

/* Returns true if a rival's lease still has time left, or a rival has waited longer. One reconcile
 * does not wait for another: nodes reconcile one after the other, and give no lease back. */
static bool must_wait(const struct trade_leases *all, const struct lease_entry *own,
                      uint64_t now_ns)
{
    for (const struct lease_entry *e = all->entry; e < all->entry + LEASES_MAX; e++) {
        const bool both_reconcile =
            e->held.writes == RECONCILED_SOURCES && own->asked.writes == RECONCILED_SOURCES;

        if (e->held_until_ns > now_ns && !both_reconcile && are_rivals(&e->held, &own->asked))
            return true;
        if (e->waits_until_ns > now_ns && e->waits_since_ns < own->waits_since_ns &&
            are_rivals(&e->asked, &own->asked))
            return true;
    }
    return false;
}

/* Grants the entry's request: ends the leases of its rivals, and raises the horizons of the sources
 * that it looks in. */
static void grant(struct trade_leases *all, struct lease_entry *own)
{
    const struct trade_lease *l = &own->asked;

    for (struct lease_entry *e = all->entry; e < all->entry + LEASES_MAX; e++)
        if (e->fence != 0 && are_rivals(&e->held, l))
            e->held_until_ns = e->fence = 0;
    for (size_t i = 0; i < KNOWN_SOURCES_MAX; i++) {
        uint64_t *horizon_s =
            is_for_all(l) ? &all->common_horizon_s : &all->horizon_s[place_of(l->looks[i])];

        *horizon_s = MAX(*horizon_s, l->until_s);
    }
    own->held = *l;
    if (own->fence == 0) {
        all->last_fence++;
        own->fence = all->last_fence | FENCE_LEASED;
    }
}

/* Asserts that no rival of this lease has a fence (T1), that its fence names no other lease (T2),
 * and that the horizons cover its trades (T5). */
static void lease_assert(const struct trade_leases *all, const struct lease_entry *own)
{
    for (const struct lease_entry *e = all->entry; e < all->entry + LEASES_MAX; e++) {
        assert(e->fence == 0 || !are_rivals(&e->held, &own->held));
        assert(e == own || e->fence != own->fence);
    }
    for (size_t i = 0; i < KNOWN_SOURCES_MAX; i++)
        assert(horizon_of(all, own->held.looks[i]) >= own->held.until_s);
}

uint64_t trade_lease_decide(struct trade_leases *all, const struct trade_lease *asked,
                            uint64_t now_ns)
{
    struct lease_entry *own = entry_get(all, asked->holder, now_ns);
    bool is_denied = false;

    assert(asked->holder != 0);
    if (own == NULL || asked->serial < own->asked.serial)
        return 0;
    own->asked = *asked;
    if (own->waits_until_ns <= now_ns)
        own->waits_since_ns = now_ns;
    if (!asked->is_busy)
        own->fence = 0;
    if (asked->periods > 0) {
        is_denied = (asked->is_busy && own->fence == 0) || must_wait(all, own, now_ns);
        if (!is_denied)
            grant(all, own);
    }
    own->held_until_ns = own->waits_until_ns = 0;
    if (own->fence != 0) {
        own->held_until_ns = now_ns + MIN(own->held.periods, LEASE_PERIODS_MAX) * LEASE_NS;
        lease_assert(all, own);
    }
    /* A denied sender joins the queue, unless it asks for several sources: it would then hold up
     * the senders of all sources. */
    if (is_denied && asked->writes != SEVERAL_SOURCES)
        own->waits_until_ns = now_ns + LEASE_NS;
    return is_denied ? 0 : own->fence;
}

bool trade_lease_admits(const struct trade_leases *all, uint64_t fence)
{
    assert(fence != 0); /* 0 would match every entry that has no lease */
    if (fence < FENCE_LEASED)
        return (uint32_t)fence > horizon_of(all, (uint32_t)(fence >> 32));
    for (const struct lease_entry *e = all->entry; e < all->entry + LEASES_MAX; e++)
        if (e->fence == fence)
            return true;
    return false;
}

uint32_t trade_source_hash(const void *source, size_t bytes)
{
    return (uint32_t)(XXH3_64bits(source, bytes) >> 33) | 1;
}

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
