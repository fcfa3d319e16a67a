/*
 * forecast.c - keeps samples of a disk's free space, and fits a line through them.
 */
#include "archive/forecast.h"

#include <string.h>

#include "base/date.h"

#define STEP_S       10u
#define HALVINGS_MAX 6u /* 128 samples that are 640 s apart cover a day */
#define HORIZON_S    (36500.0 * DAY_S)

static void make_room(struct forecast *f)
{
    if (f->halvings == HALVINGS_MAX) {
        memmove(f->sample, f->sample + 1, --f->n * sizeof *f->sample);
        return;
    }
    f->halvings++;
    f->n /= 2;
    for (unsigned i = 0; i < f->n; i++)
        f->sample[i] = f->sample[2 * i];
}

uint64_t forecast_full_s(struct forecast *f, uint64_t now_s, uint64_t free_bytes)
{
    double mean_s = 0, covariance = 0, variance = 0, left_s;

    pthread_mutex_lock(&f->lock);
    if (f->n == 0 || (double)now_s >= f->sample[f->n - 1].s + (STEP_S << f->halvings)) {
        if (f->n == FORECAST_SAMPLES)
            make_room(f);
        f->sample[f->n].s = (double)now_s;
        f->sample[f->n++].free_bytes = (double)free_bytes;
    }
    for (unsigned i = 0; i < f->n; i++)
        mean_s += f->sample[i].s / f->n;
    for (unsigned i = 0; i < f->n; i++) {
        const double s = f->sample[i].s - mean_s;

        covariance += s * (f->sample[i].free_bytes - f->sample[0].free_bytes);
        variance += s * s;
    }
    pthread_mutex_unlock(&f->lock);
    left_s = covariance < 0 ? (double)free_bytes * variance / -covariance : HORIZON_S;
    return left_s < HORIZON_S ? (uint64_t)left_s + 1 : 0;
}
