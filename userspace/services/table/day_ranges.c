/*
 * day_ranges.c - inserts a range in order, and then joins the nearest neighbours.
 */
#include "table/day_ranges.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

static int32_t gap_after(const struct day_ranges *r, unsigned i)
{
    return r->at[i + 1].first - r->at[i].last;
}

void day_ranges_add(struct day_ranges *r, int32_t first, int32_t last)
{
    unsigned at = r->n++;

    assert(r->n <= DAY_RANGES_MAX + 1 && first <= last && last >= 0);
    for (; at > 0 && r->at[at - 1].first > first; at--)
        r->at[at] = r->at[at - 1];
    r->at[at] = (struct day_range){ MAX(first, 0), last };
    while (r->n > 1) {
        unsigned nearest = 0;

        for (unsigned i = 1; i + 1 < r->n; i++)
            nearest = gap_after(r, i) < gap_after(r, nearest) ? i : nearest;
        if (gap_after(r, nearest) > 1 && r->n <= DAY_RANGES_MAX)
            return;
        r->at[nearest].last = MAX(r->at[nearest].last, r->at[nearest + 1].last);
        r->n--;
        memmove(&r->at[nearest + 1], &r->at[nearest + 2], (r->n - nearest - 1) * sizeof *r->at);
    }
}

void day_ranges_join(struct day_ranges *r, const struct day_ranges *more)
{
    for (unsigned i = 0; i < more->n; i++)
        day_ranges_add(r, more->at[i].first, more->at[i].last);
}

bool day_ranges_have(const struct day_ranges *r, int32_t day)
{
    for (unsigned i = 0; i < r->n; i++) {
        if (r->at[i].first <= day && day <= r->at[i].last)
            return true;
    }
    return false;
}
