/*
 * window.h - the default limit of requests in flight, which follows the rate of receipts.
 *
 * A long round trip needs thousands of small requests in flight. At a slow or rate-limited server,
 * so many would wait until their timeouts, which count from the send. So the window is WINDOW_MIN,
 * plus WINDOW_GAIN for each receipt of this period and the previous one. That is at most two
 * seconds of the server's work, and lets the window grow fivefold in a round trip.
 *
 * Thread:  any, under the client's mutex. A struct window of zeros is the narrowest window.
 */
#ifndef SLUICE_CLIENT_WINDOW_H
#define SLUICE_CLIENT_WINDOW_H

#include "base/clock.h"

#define WINDOW_MIN       64u
#define WINDOW_MAX       32768u /* half a million single events a second, at 60 ms */
#define WINDOW_GAIN      4u
#define WINDOW_PERIOD_NS (250 * NS_PER_MS)

struct window {
    uint64_t period; /* the monotonic time, divided by WINDOW_PERIOD_NS */
    uint64_t receipts, receipts_before;
};

static inline void window_advance(struct window *w, uint64_t now_ns)
{
    const uint64_t period = now_ns / WINDOW_PERIOD_NS;

    if (period > w->period)
        *w = (struct window){ .period = period,
                              .receipts_before = period == w->period + 1 ? w->receipts : 0 };
}

static inline void window_count_receipt(struct window *w, uint64_t now_ns)
{
    window_advance(w, now_ns);
    w->receipts++;
}

static inline uint64_t window_requests(struct window *w, uint64_t now_ns)
{
    window_advance(w, now_ns);
    return WINDOW_MIN + WINDOW_GAIN * (w->receipts + w->receipts_before);
}

#endif
