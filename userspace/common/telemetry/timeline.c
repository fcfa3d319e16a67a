/*
 * timeline.c - turns readings of counters into points, and keeps those in a ring.
 */
#include "telemetry/timeline.h"

#include <assert.h>
#include <math.h>

#include "telemetry/latency.h"

static_assert(sizeof((sluice_v1_RuleFigures *)0)->latency == sizeof((struct latency *)0)->n,
              "the same histogram");
static_assert(60 % TIMELINE_STEP_S == 0, "a minute has whole steps");

static float rate(uint64_t now, uint64_t before, double seconds)
{
    assert(seconds > 0);
    return now >= before ? (float)((double)(now - before) / seconds) : NAN;
}

static float percentile_ms(const uint64_t n[LATENCY_BOUNDS + 1], unsigned percent)
{
    const uint64_t ns = latency_percentile_ns(n, percent);

    return (float)(ns != UINT64_MAX ? ns : latency_bound_ns[LATENCY_BOUNDS - 1]) / 1e6f;
}

static void set_latencies(float *v, const sluice_v1_RuleFigures *now,
                          const sluice_v1_RuleFigures *before)
{
    uint64_t n[LATENCY_BOUNDS + 1], all = 0;

    for (unsigned i = 0; i <= LATENCY_BOUNDS; i++)
        all += n[i] = now->latency[i] - before->latency[i];
    v[TIMELINE_LATENCY_MEAN] = v[TIMELINE_LATENCY_P50] = v[TIMELINE_LATENCY_P99] = NAN;
    if (all == 0)
        return;
    v[TIMELINE_LATENCY_MEAN] =
        (float)(now->latency_sum_ns - before->latency_sum_ns) / (float)all / 1e6f;
    v[TIMELINE_LATENCY_P50] = percentile_ms(n, 50);
    v[TIMELINE_LATENCY_P99] = percentile_ms(n, 99);
}

static void set_point(struct timeline_point *p, const struct timeline_counts *now,
                      const struct timeline_counts *before)
{
    const double s = (double)(now->monotonic_ns - before->monotonic_ns) / 1e9;
    const sluice_v1_RuleFigures *a = &now->figures, *b = &before->figures;
    const uint64_t waiting_ns = now->rules_waiting_ns;

    p->unix_s = now->unix_ns / NS_PER_S;
    p->log_events = now->log_events;
    p->value[TIMELINE_EVENTS] = rate(a->events, b->events, s);
    p->value[TIMELINE_LOG_EVENTS] = rate(now->log_events, before->log_events, s);
    p->value[TIMELINE_DUPLICATES] = rate(a->duplicates, b->duplicates, s);
    p->value[TIMELINE_REFUSED] = rate(a->errors, b->errors, s);
    p->value[TIMELINE_DROPPED] = rate(a->drops, b->drops, s);
    set_latencies(p->value, a, b);
    p->value[TIMELINE_LAG] = now->lag_ns != UINT64_MAX ? (float)now->lag_ns / 1e9f : NAN;
    p->value[TIMELINE_RULE_LAG] = waiting_ns != 0 && now->unix_ns > waiting_ns
                                      ? (float)(now->unix_ns - waiting_ns) / 1e9f
                                      : 0;
}

void timeline_add(struct timeline *t, const struct timeline_counts *now)
{
    assert(now->monotonic_ns != 0);
    pthread_mutex_lock(&t->lock);
    if (t->last.monotonic_ns != 0 && now->monotonic_ns > t->last.monotonic_ns)
        set_point(&t->point[t->points++ % TIMELINE_POINTS], now, &t->last);
    t->last = *now;
    pthread_mutex_unlock(&t->lock);
}

static uint64_t first_of_last(const struct timeline *t, uint64_t n)
{
    return t->points > n ? t->points - n : 0;
}

double timeline_last_minute(struct timeline *t, enum timeline_series series)
{
    double sum = 0;

    assert(series <= TIMELINE_DROPPED); /* a rate */
    pthread_mutex_lock(&t->lock);
    for (uint64_t i = first_of_last(t, 60 / TIMELINE_STEP_S); i < t->points; i++) {
        const float v = t->point[i % TIMELINE_POINTS].value[series];

        sum += isnan(v) ? 0 : (double)v * TIMELINE_STEP_S;
    }
    pthread_mutex_unlock(&t->lock);
    return sum;
}

uint64_t timeline_log_events_ago(struct timeline *t, uint64_t seconds)
{
    const uint64_t steps = seconds / TIMELINE_STEP_S + 1;
    const uint64_t n = steps < TIMELINE_POINTS ? steps : TIMELINE_POINTS;
    uint64_t events;

    pthread_mutex_lock(&t->lock);
    events = t->points >= n ? t->point[(t->points - n) % TIMELINE_POINTS].log_events : 0;
    pthread_mutex_unlock(&t->lock);
    return events;
}

json_t *timeline_json(struct timeline *t)
{
    static const char *const names[TIMELINE_SERIES] = {
        "eventsPerS",    "logEventsPerS", "duplicatesPerS", "refusedPerS", "droppedPerS",
        "latencyMeanMs", "latencyP50Ms",  "latencyP99Ms",   "lagSeconds",  "ruleLagSeconds",
    };
    json_t *o = json_pack("{s:i, s:[]}", "stepSeconds", (int)TIMELINE_STEP_S, "timeS");

    for (unsigned k = 0; k < TIMELINE_SERIES; k++)
        json_object_set_new(o, names[k], json_array());
    pthread_mutex_lock(&t->lock);
    for (uint64_t i = first_of_last(t, TIMELINE_POINTS); i < t->points; i++) {
        const struct timeline_point *p = &t->point[i % TIMELINE_POINTS];

        json_array_append_new(json_object_get(o, "timeS"), json_integer((json_int_t)p->unix_s));
        for (unsigned k = 0; k < TIMELINE_SERIES; k++)
            json_array_append_new(json_object_get(o, names[k]),
                                  isnan(p->value[k])
                                      ? json_null()
                                      : json_real(round((double)p->value[k] * 1e3) / 1e3));
    }
    pthread_mutex_unlock(&t->lock);
    return o;
}
