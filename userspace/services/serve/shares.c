/*
 * shares.c - see shares.h.
 */
#include "serve/shares.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "store/state/groups.h"

static_assert(sizeof "shares" + 3 * POSITIONS_SHARES_MAX <= SHARES_TEXT_BYTES, "any set fits");

bool shares_next(struct shares *s, const sluice_v1_SubscriptionEntry *listing, size_t entries)
{
    s->at = s->at != NULL ? s->at + s->n : listing;
    s->n = 0;
    while (s->at + s->n < listing + entries && s->n < POSITIONS_SHARES_MAX &&
           strcmp(s->at[s->n].position.name, s->at->position.name) == 0)
        s->n++;
    return s->n > 0;
}

bool shares_are_group(struct shares s)
{
    for (uint32_t k = 0; k < s.n; k++) {
        if (share_is_of_group(&s.at[k].position))
            return true;
    }
    return false;
}

uint32_t shares_member(struct shares s, uint32_t share)
{
    uint64_t sessions[POSITIONS_SHARES_MAX + 1] = { 0 }; /* by the member's number */
    uint32_t members = 0, member = 0;

    assert(share < s.n);
    for (uint32_t k = 0; k <= share; k++) {
        const uint64_t session = s.at[k].held ? share_member(&s.at[k].position) : 0;

        member = 0;
        while (member <= members && sessions[member] != session)
            member++;
        if (member > members)
            sessions[++members] = session;
    }
    return member;
}

uint32_t shares_count_members(struct shares s)
{
    uint32_t members = 0;

    for (uint32_t k = 0; k < s.n; k++) {
        const uint32_t member = shares_member(s, k);

        members = MAX(members, member);
    }
    return members;
}

uint64_t shares_stuck_with(struct shares s, uint32_t share, uint32_t *ret_failures)
{
    const sluice_v1_NamedPosition *own = &s.at[share].position;
    uint64_t set = 0;

    *ret_failures = 0;
    for (uint32_t k = 0; s.at[share].stuck && k < s.n; k++) {
        const sluice_v1_NamedPosition *at = &s.at[k].position;

        if (!s.at[k].stuck || at->index != own->index || at->slot != own->slot)
            continue;
        if (k < share)
            return 0;
        set |= share_bit(k);
        *ret_failures = MAX(*ret_failures, at->failures);
    }
    return set;
}

static bool has(uint64_t set, uint32_t share)
{
    return share < POSITIONS_SHARES_MAX && (set & share_bit(share)) != 0;
}

const char *shares_text(char ret[SHARES_TEXT_BYTES], uint64_t set)
{
    char *to = stpcpy(ret, __builtin_popcountll(set) == 1 ? "share" : "shares");
    char separator = ' ';

    for (uint32_t k = 0; k < POSITIONS_SHARES_MAX; k++) {
        const bool continues_range = k > 0 && has(set, k - 1);

        if (!has(set, k) || (continues_range && has(set, k + 1)))
            continue;
        to += snprintf(to, (size_t)(ret + SHARES_TEXT_BYTES - to), "%c%u",
                       continues_range ? '-' : separator, k);
        separator = ',';
    }
    return ret;
}

void shares_ask_lags_until(sluice_v1_SubscriptionsRequest *request, uint64_t until_ns)
{
    const uint64_t now_ns = clock_monotonic_ns();

    request->lags_ms = now_ns < until_ns ? (uint32_t)((until_ns - now_ns) / NS_PER_MS) : 0;
    request->positions_only = request->lags_ms == 0;
}
