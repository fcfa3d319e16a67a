/*
 * forecast.c - keeps samples of the room on a disk, and finds the rate at which it keeps shrinking.
 */
#include "archive/forecast.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/date.h"

#define FINE_S       30u /* between two samples, at least */
#define COARSE_S     600u
#define RECENT_S     900u         /* the shortest time over which growth has to last */
#define NEAR_S       (6.0 * 3600) /* the recent rate predicts no further */
#define PARTS        3u           /* of a period; the room has to shrink in each */
#define DAYS         7u
#define HORIZON_S    (36500.0 * DAY_S)
#define DISK_PER_LOG 3u /* bytes on the disk for a packed byte, with dedupe keys */

static_assert((FORECAST_SAMPLES - 1) * COARSE_S >= DAYS * DAY_S, "the samples cover the days");

static void add_sample(struct forecast_history *h, const struct forecast_sample *s, uint64_t step_s)
{
    if (h->n > 0 && s->s < h->at[h->n - 1].s + step_s)
        return;
    if (h->n == FORECAST_SAMPLES)
        memmove(h->at, h->at + 1, --h->n * sizeof *h->at);
    h->at[h->n++] = *s;
}

/* Packing frees about the size of a segment, because its pack takes the place of its index. */
void forecast_note(struct forecast *f, uint64_t now_s, const struct forecast_facts *facts)
{
    pthread_mutex_lock(&f->lock);
    /* The growth so far says nothing about the time after a catch-up, or once events expire. */
    if (f->facts.is_catching_up || (f->facts.expiry_s != 0 && facts->expiry_s == 0))
        f->fine.n = f->coarse.n = 0;
    f->facts = *facts;
    f->newest = (struct forecast_sample){
        .s = MAX(now_s, f->newest.s),
        .room_packed =
            facts->free_bytes + (facts->packs ? facts->segment_bytes : facts->unused_bytes),
        .room_emptied =
            facts->free_bytes + facts->segment_bytes + facts->pack_bytes + facts->derived_bytes,
    };
    add_sample(&f->fine, &f->newest, FINE_S);
    add_sample(&f->coarse, &f->newest, COARSE_S);
    pthread_mutex_unlock(&f->lock);
}

/* The newest sample that is at least so old. */
static const struct forecast_sample *sample_at(const struct forecast *f, uint64_t age_s)
{
    const uint64_t s = f->newest.s - age_s;
    const struct forecast_history *h = f->fine.at[0].s <= s ? &f->fine : &f->coarse;
    unsigned i = h->n - 1;

    assert(h->n > 0 && age_s <= f->newest.s && h->at[0].s <= s);
    while (h->at[i].s > s)
        i--;
    return age_s == 0 ? &f->newest : &h->at[i];
}

struct trend {
    const struct forecast *forecast;
    bool ignores_records; /* their size has a limit, so only other files can fill the disk */
};

/* The bytes a second by which the room has shrunk in a period. Number 0 has just ended. */
static double rate_in(const struct trend *t, uint64_t period_s, unsigned number)
{
    const struct forecast_sample *from = sample_at(t->forecast, (number + 1) * period_s);
    const struct forecast_sample *to = sample_at(t->forecast, number * period_s);
    const double bytes = t->ignores_records ? (double)from->room_emptied - (double)to->room_emptied
                                            : (double)from->room_packed - (double)to->room_packed;

    return to->s > from->s ? bytes / (double)(to->s - from->s) : 0;
}

/* The rate of the slowest part of the last period. */
static double lasting_rate(const struct trend *t, uint64_t period_s)
{
    double lowest = rate_in(t, period_s / PARTS, 0);

    for (unsigned i = 1; i < PARTS; i++) {
        const double rate = rate_in(t, period_s / PARTS, i);

        lowest = MIN(lowest, rate);
    }
    return lowest;
}

static int by_value(const void *left, const void *right)
{
    const double a = *(const double *)left, b = *(const double *)right;

    return (a > b) - (a < b);
}

/* The rate of the median day, for a load that pauses every night. */
static double daily_rate(const struct trend *t, unsigned days)
{
    double rate[DAYS];

    assert(days <= DAYS);
    if (days < 2)
        return 0;
    for (unsigned i = 0; i < days; i++)
        rate[i] = rate_in(t, DAY_S, i);
    qsort(rate, days, sizeof *rate, by_value);
    return rate[(days - 1) / 2];
}

static double seconds_left(const struct trend *t, double room, uint64_t known_s)
{
    const double recent = lasting_rate(t, RECENT_S);
    const double daily = daily_rate(t, MIN(known_s / DAY_S, DAYS));
    double rate = lasting_rate(t, MIN(known_s, DAY_S));

    if (recent * NEAR_S > room)
        rate = recent;
    else if (rate * NEAR_S > room) /* a long bulk load may have ended minutes ago */
        rate = MIN(rate, rate_in(t, RECENT_S, 0));
    rate = MAX(rate, daily);
    return rate > 0 ? room / rate : HORIZON_S;
}

/* Does the log reach retention.bytes before the disk is full? */
static bool limit_fits(const struct forecast *f)
{
    const struct forecast_facts *n = &f->facts;
    const uint64_t has = n->pack_bytes + (n->packs ? 0 : n->segment_bytes);

    return n->log_bytes_max != 0 && n->log_bytes_max < has + f->newest.room_packed / DISK_PER_LOG;
}

uint64_t forecast_full_s(struct forecast *f, bool archives)
{
    double left_s = HORIZON_S;

    pthread_mutex_lock(&f->lock);
    if (f->coarse.n > 0 && f->newest.s >= f->coarse.at[0].s + RECENT_S) {
        const bool frees_records = archives || f->facts.keeps_disk_free;
        const struct trend t = { f, frees_records || limit_fits(f) };
        const uint64_t room = frees_records ? f->newest.room_emptied : f->newest.room_packed;

        left_s = seconds_left(&t, (double)room, f->newest.s - f->coarse.at[0].s);
    }
    if (f->facts.expiry_s != 0 && left_s > (double)f->facts.expiry_s)
        left_s = HORIZON_S;
    pthread_mutex_unlock(&f->lock);
    return left_s < HORIZON_S ? (uint64_t)left_s + 1 : 0;
}
