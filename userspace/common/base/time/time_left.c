/*
 * time_left.c - see time_left.h.
 */
#include "base/time/time_left.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/date.h"

#define WINDOW_NS (60 * NS_PER_S)

void time_left_note(struct time_left *t, uint64_t now_ns, uint64_t remaining)
{
    assert(now_ns >= t->newest.ns);
    t->newest = (struct time_left_sample){ now_ns, remaining };
    if (t->has_begun && now_ns - t->next_from.ns < WINDOW_NS)
        return;
    t->from = t->has_begun ? t->next_from : t->newest;
    t->next_from = t->newest;
    t->has_begun = true;
}

const char *time_left_text(const struct time_left *t, char ret[TIME_LEFT_TEXT_BYTES])
{
    double s;

    assert(t->from.ns <= t->newest.ns);
    if (t->newest.remaining >= t->from.remaining || t->newest.ns == t->from.ns) {
        snprintf(ret, TIME_LEFT_TEXT_BYTES, "time left unknown");
        return ret;
    }
    s = (double)(t->newest.ns - t->from.ns) / NS_PER_S * (double)t->newest.remaining /
        (double)(t->from.remaining - t->newest.remaining);
    if (s < 120)
        snprintf(ret, TIME_LEFT_TEXT_BYTES, "about %.0f s left", ceil(s));
    else if (s < 7200)
        snprintf(ret, TIME_LEFT_TEXT_BYTES, "about %.0f min left", s / 60);
    else if (s < 2 * DAY_S)
        snprintf(ret, TIME_LEFT_TEXT_BYTES, "about %.1f h left", s / 3600);
    else
        snprintf(ret, TIME_LEFT_TEXT_BYTES, "about %.1f days left", s / DAY_S);
    return ret;
}
