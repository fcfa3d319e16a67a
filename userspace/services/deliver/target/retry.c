/*
 * retry.c - see retry.h.
 */
#include "deliver/target/retry.h"

#include <assert.h>
#include <math.h>

#include "base/clock.h"

#define STATE(name) sluice_v1_RuleHealth_Breaker_##name

enum blame blame_of_status(long status, bool has_retry_after)
{
    if (status == 401 || status == 408 || status == 429 || status == 503)
        return BLAME_OUTAGE;
    if (status == 502 || status == 504)
        return BLAME_SILENCE;
    return has_retry_after && status >= 500 ? BLAME_OUTAGE : BLAME_EVENT;
}

uint32_t retry_delay_ms(const struct retry *r, uint32_t failed, uint32_t random)
{
    double ms;

    assert(failed > 0);
    ms = r->interval_ms == 0 ? 0
                             : fmin(r->interval_ms * pow(r->backoff, failed - 1), r->delay_ms_max);
    return (uint32_t)(r->jitter ? ms * random / UINT32_MAX : ms);
}

uint64_t breaker_ask(struct breaker *b, uint64_t now_ns, bool *ret_probe)
{
    if (b->state == STATE(HALF_OPEN))
        return UINT64_MAX;
    if (now_ns < b->until_ns)
        return b->until_ns;
    *ret_probe = b->state == STATE(OPEN);
    if (*ret_probe)
        b->state = STATE(HALF_OPEN);
    return 0;
}

static void hold_until(struct breaker *b, uint64_t ns)
{
    b->until_ns = ns > b->until_ns ? ns : b->until_ns;
}

void breaker_hold(struct breaker *b, uint64_t now_ns, uint32_t ms)
{
    hold_until(b, now_ns + (ms < RETRY_AFTER_MS_MAX ? ms : RETRY_AFTER_MS_MAX) * NS_PER_MS);
}

static bool has_had_enough(const struct breaker *b, const struct breaker_config *c)
{
    const int failed = __builtin_popcountll(b->last << (BREAKER_WINDOW_MAX - c->window));

    return (c->failures > 0 && b->in_row >= c->failures) ||
           (c->share > 0 && b->seen >= c->window && (double)failed / c->window >= c->share);
}

void breaker_tell(struct breaker *b, const struct breaker_config *c, uint64_t now_ns, bool probe,
                  bool failed, uint32_t retry_after_ms)
{
    assert(c->window > 0 && c->window <= BREAKER_WINDOW_MAX);
    assert(!probe || b->state == STATE(HALF_OPEN));
    if (failed)
        breaker_hold(b, now_ns, retry_after_ms);
    if (b->state != STATE(CLOSED) && !probe)
        return; /* it began before the breaker opened */
    if (probe && !failed) {
        *b = (struct breaker){ .until_ns = b->until_ns };
        return;
    }
    b->in_row = failed ? b->in_row + 1 : 0;
    b->last = b->last << 1 | failed;
    b->seen += b->seen < BREAKER_WINDOW_MAX;
    if (probe || (failed && has_had_enough(b, c))) {
        b->state = STATE(OPEN);
        b->pause_ms = b->pause_ms != 0 ? 2 * b->pause_ms : c->first_pause_ms;
        if (b->pause_ms == 0 || b->pause_ms > c->pause_ms)
            b->pause_ms = c->pause_ms;
        hold_until(b, now_ns + b->pause_ms * NS_PER_MS);
    }
}
