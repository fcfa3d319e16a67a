/*
 * trade_lease.c - see trade_lease.h.
 */
#include "net/trade_lease.h"

#include <sys/param.h>

static bool looks_in(const struct trade_lease *l, uint32_t s)
{
    return l->looks[0] == s || l->looks[1] == s || l->looks[2] == s || l->looks[3] == s;
}

/* Both have to look, so nobody holds up a source that he may not ask about. */
static bool are_rivals(const struct trade_lease *a, const struct trade_lease *b)
{
    return a->holder != b->holder && looks_in(a, b->writes) && looks_in(b, a->writes) &&
           (a->symbol == b->symbol || a->symbol == 0 || b->symbol == 0) &&
           (a->ids != b->ids || a->ids == 0) && a->first_day <= b->last_day &&
           b->first_day <= a->last_day;
}

bool trade_lease_decide(struct trade_leases *all, const struct trade_lease *asked, uint64_t now_ns)
{
    struct lease_entry *const end = all->entry + LEASES_MAX, *own, *e, *spare = NULL;

    for (own = all->entry; own < end && own->asked.holder != asked->holder; own++)
        if (MAX(own->held_until_ns, own->waits_until_ns) <= now_ns &&
            (spare == NULL || own->held_until_ns < spare->held_until_ns))
            spare = own;
    if (own == end && (own = spare) != NULL)
        *own = (struct lease_entry){ 0 };
    if (own == NULL || asked->serial < own->asked.serial)
        return false;
    const bool keeps = asked->is_busy && own->held_until_ns != 0;
    bool gets = asked->takes && now_ns >= all->opens_ns && (keeps || !asked->is_busy);

    if (own->waits_until_ns <= now_ns)
        own->waits_since_ns = now_ns;
    for (e = all->entry; gets && e < end; e++)
        gets = !(e->held_until_ns > now_ns && are_rivals(&e->held, asked)) &&
               !(e->waits_until_ns > now_ns && e->waits_since_ns < own->waits_since_ns &&
                 are_rivals(&e->asked, asked));
    for (e = all->entry; gets && e < end; e++)
        if (are_rivals(&e->held, asked))
            e->held_until_ns = 0;
    own->asked = *asked;
    own->held = gets ? *asked : own->held;
    own->held_until_ns = gets || keeps ? now_ns + LEASE_SEND_NS + LEASE_DRAIN_NS : 0;
    own->waits_until_ns = asked->takes && !gets ? now_ns + LEASE_SEND_NS : 0;
    return asked->takes ? gets : keeps;
}
