/*
 * stuck.c - see stuck.h.
 */
#include "store/state/stuck.h"

#include <string.h>

#include "store/state/groups.h"

bool stuck_has_skip(const sluice_v1_NamedPosition *at, uint64_t index, uint32_t slot)
{
    for (pb_size_t i = 0; i < at->skips_count; i++) {
        if (at->skips[i].index == index && at->skips[i].slot == slot)
            return true;
    }
    return false;
}

bool stuck_at_time(const sluice_v1_NamedPosition *at, uint64_t time_ns)
{
    return at->failures >= GROUP_FAILURES_STUCK && at->stuck_ns + GROUP_STUCK_NS <= time_ns;
}

void stuck_add_skip(sluice_v1_NamedPosition *first, const sluice_v1_PositionChange *c)
{
    if (c->shares != first->shares || c->share >= c->shares || c->slot >= BLOCK_EVENTS_MAX)
        return;
    sluice_v1_NamedPosition *at = &first[c->share];
    const uint64_t place = skip_of(c->index, c->slot);

    if (!share_is_of_group(at) || !position_is_before(at, c->index, c->slot) ||
        at->skips_count == GROUP_SKIPS_MAX || stuck_has_skip(at, c->index, c->slot))
        return;
    pb_size_t i = at->skips_count++;

    for (; i > 0 && skip_of(at->skips[i - 1].index, at->skips[i - 1].slot) > place; i--)
        at->skips[i] = at->skips[i - 1];
    at->skips[i].epoch = c->epoch;
    at->skips[i].index = c->index;
    at->skips[i].slot = c->slot;
}

void stuck_add_failure(sluice_v1_NamedPosition *at, const struct log_record *r)
{
    at->failures += at->failures < UINT32_MAX;
    if (at->failures == GROUP_FAILURES_STUCK)
        at->stuck_ns = r->time_ns;
}

static void drop_first_skips(sluice_v1_NamedPosition *at, pb_size_t n)
{
    at->skips_count -= n;
    memmove(at->skips, at->skips + n, at->skips_count * sizeof *at->skips);
    memset(at->skips + at->skips_count, 0, n * sizeof *at->skips);
}

void stuck_note_move(sluice_v1_NamedPosition *at)
{
    pb_size_t passed = 0;

    while (passed < at->skips_count &&
           !position_is_before(at, at->skips[passed].index, at->skips[passed].slot))
        passed++;
    drop_first_skips(at, passed);
    at->failures = 0;
    at->stuck_ns = 0;
}

void stuck_forget(sluice_v1_NamedPosition *at)
{
    drop_first_skips(at, at->skips_count);
    stuck_note_move(at);
}
