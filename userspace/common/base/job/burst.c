/*
 * burst.c - see burst.h.
 *
 * A pause ends at a backlog of about 1.5 GiB, a quarter of retention.bytes, or half of the memory
 * that the configuration leaves free, so a node without free memory never pauses. Each record
 * counts with 4 KiB of padding. It also ends below log.disk_free_bytes_min plus 2 GiB of free
 * space.
 */
#include "base/job/burst.h"

#include <assert.h>
#include <sys/param.h>

static bool is_young(const struct burst *b, const struct burst_facts *f)
{
    return b->state == BURST_READY || f->now_ns - b->opened_ns < BURST_SHORT_NS;
}

/* The pause itself makes idle time, so at first twice as much is needed to end it as to prevent
 * it. */
static bool lacks_cores(const struct burst *b, const struct burst_facts *f)
{
    const double enough = f->cores > 1 ? 1 : 0.5;

    return f->idle_cores < (b->pauses && is_young(b, f) ? enough : enough / 2);
}

/* Connections get a short pause when their rate doubles. Datagrams cannot be slowed, so they get a
 * pause whenever the cores are short, and for longer. */
static bool deserves_pause(const struct burst *b, const struct burst_facts *f)
{
    if (f->datagrams_per_s >= BURST_DATAGRAMS_PER_S || f->now_ns < b->lossy_until_ns)
        return true;
    if (b->state == BURST_READY)
        return (double)f->bytes_per_s >= 2 * b->usual_bytes_per_s;
    return is_young(b, f);
}

/* The rate of a pause counts in full, so a load that goes on gets no second one. The rate of paced
 * producers does not count, because they would send more. */
static void note_rate(struct burst *b, const struct burst_facts *f)
{
    const double rate = (double)f->bytes_per_s;
    const double weight = MIN((double)(f->now_ns - b->looked_ns) / BURST_USUAL_NS, 1);

    assert(f->now_ns >= b->looked_ns);
    if (!b->paces)
        b->usual_bytes_per_s += (rate - b->usual_bytes_per_s) * weight;
    if (b->pauses)
        b->usual_bytes_per_s = MAX(b->usual_bytes_per_s, rate);
    b->looked_ns = f->now_ns;
}

/* The pace falls with the cube of the backlog. A sudden step to the slowest pace would leave cores
 * idle while only the job `index` has work. */
static void decide_pacing(struct burst *b, const struct burst_facts *f)
{
    const bool is_behind = !b->pauses && f->pacing_bytes > BURST_PACE_BYTES;
    const bool is_slowest = is_behind && f->pacing_bytes >= BURST_SLOWEST_BYTES;
    const double room = is_behind ? MAX(BURST_SLOWEST_BYTES / (double)f->pacing_bytes, 1) : 1;

    b->slowest_ns = is_slowest ? b->slowest_ns ?: f->now_ns : 0;
    b->paces = is_slowest ? f->now_ns - b->slowest_ns < BURST_PACE_NS_MAX : is_behind;
    b->paced_per_s = (uint32_t)(BURST_SLOWEST_PER_S * room * room * room);
    b->idle_looks = b->paces && f->bytes_per_s >= BURST_BYTES_PER_S && f->idle_cores >= 1
                        ? b->idle_looks + 1
                        : 0;
    b->hurries = b->idle_looks >= BURST_IDLE_LOOKS;
    assert(!b->hurries || (b->paces && !b->pauses));
}

static bool has_caught_up(const struct burst *b, const struct burst_facts *f)
{
    assert(f->given_bytes >= b->owed_bytes);
    return f->backlog_bytes <= BURST_CAUGHT_UP_BYTES &&
           f->backlog_bytes <= f->given_bytes - b->owed_bytes;
}

bool burst_decide(struct burst *b, const struct burst_facts *f)
{
    const bool is_heavy = f->bytes_per_s >= BURST_BYTES_PER_S;
    const bool is_burst = is_heavy && lacks_cores(b, f);
    const bool is_over = f->bytes_per_s == 0 && !lacks_cores(b, f);
    bool is_barred;

    assert(!b->pauses || b->state == BURST_OPEN);
    if (b->pauses)
        b->owed_bytes = f->given_bytes;
    else if (has_caught_up(b, f))
        b->state = BURST_READY;

    if (f->loses_datagrams && lacks_cores(b, f))
        b->lossy_until_ns = f->now_ns + BURST_LOSS_NS;
    b->keeps_up = f->is_watched && !f->memory_is_short && f->now_ns >= b->lossy_until_ns;

    /* A demand on a quiet node may be hours old, since there are no looks meanwhile. */
    if (f->is_demanded && (is_heavy || b->pauses))
        b->barred_until_ns = f->now_ns + BURST_DEMAND_NS;
    is_barred = b->keeps_up || f->now_ns < b->barred_until_ns || f->disk_is_short ||
                f->backlog_bytes >= f->backlog_bytes_max;
    if (b->state == BURST_OPEN && (is_barred || f->now_ns - b->opened_ns >= BURST_PAUSE_NS_MAX))
        b->state = BURST_SPENT;

    b->calm_looks = b->pauses && !is_burst ? b->calm_looks + 1 : 0;
    if (is_barred || is_over || f->signer_waits || b->state == BURST_SPENT || !deserves_pause(b, f))
        b->pauses = false;
    else
        b->pauses = is_burst || (b->pauses && b->calm_looks < BURST_CALM_LOOKS);
    if (b->pauses && b->state == BURST_READY) {
        b->state = BURST_OPEN;
        b->opened_ns = f->now_ns;
    }
    assert(!b->pauses || f->now_ns - b->opened_ns < BURST_PAUSE_NS_MAX);
    note_rate(b, f);
    decide_pacing(b, f);
    return b->pauses;
}
