/*
 * alarm.c - see alarm.h.
 */
#include "deliver/alarm.h"

#include <string.h>

#define STATE(name)   sluice_v1_RuleAlarm_State_##name
#define EXAMPLE       "errors > 10 in 5m, 2 times"
#define TIMES_MAX     1000u
#define PERIOD_MS_MAX 86400000u

static const char *const metrics[ALARM_METRICS] = {
    "events",      "errors",       "duplicates",  "drops",        "rule_failures",
    "rule_failed", "dead_letters", "nodes_down",  "disk_percent", "rule_lag",
    "region_lag",  "latency",      "latency_p99",
};
static const char *const comparisons[] = { ">", ">=", "<", "<=" };

static bool is_time(enum alarm_metric m) { return m >= METRIC_RULE_LAG; }

/* --- reading ---------------------------------------------------------------------------------- */

static const char *past_blanks(const char *at) { return at + strspn(at, " "); }

/* Passes the longest run of these characters, if it is one of the n words. */
static int take_word(const char **at, const char *characters, const char *const *words, int n)
{
    const char *word = past_blanks(*at);
    const size_t bytes = strspn(word, characters);

    *at = word;
    for (int i = 0; i < n; i++) {
        if (strlen(words[i]) == bytes && strncmp(words[i], word, bytes) == 0) {
            *at = past_blanks(word + bytes);
            return i;
        }
    }
    return -1;
}

static int refuse_metric(const struct yaml_node *n, struct text_fault *f)
{
    char all[200] = "";

    for (unsigned i = 0; i < ALARM_METRICS; i++)
        snprintf(all + strlen(all), sizeof all - strlen(all), "%s%s", i > 0 ? ", " : "",
                 metrics[i]);
    return spec_fault(f, n, "an alarm begins with one of these metrics: %s", all);
}

/* ", 2 times", or nothing. */
static bool read_times(const char *at, uint32_t *ret)
{
    static const char *const words[] = { "time", "times" };
    double times = 1;

    at = past_blanks(at);
    if (*at != '\0') {
        at = *at == ',' ? spec_read_real(past_blanks(at + 1), &times) : NULL;
        if (at == NULL || take_word(&at, "times", words, 2) < 0 || *at != '\0')
            return false;
    }
    *ret = times <= TIMES_MAX ? (uint32_t)times : 0;
    return *ret > 0 && *ret == times;
}

int alarm_read(struct alarm *ret, const struct yaml_node *n, struct text_fault *f)
{
    static const char *const in[] = { "in" };
    const char *at = n->text;
    const int metric =
        take_word(&at, "abcdefghijklmnopqrstuvwxyz0123456789_", metrics, ALARM_METRICS);
    const int comparison = take_word(&at, "<>=", comparisons, 4);
    double period_ms;

    if (metric < 0)
        return refuse_metric(n, f);
    if (comparison < 0)
        return spec_fault(f, n, "%s must be followed by >, >=, < or <=, as in \"" EXAMPLE "\"",
                          metrics[metric]);
    *ret = (struct alarm){ .metric = metric, .comparison = comparison };
    at = is_time(metric) ? spec_read_time(at, &ret->limit) : spec_read_real(at, &ret->limit);
    if (at == NULL || (*at != ' ' && *at != '\0'))
        return spec_fault(f, n, "the limit of %s is a %s", metrics[metric],
                          is_time(metric) ? "time with a unit, like 5s" : "number");
    if (take_word(&at, "in", in, 1) < 0 || (at = spec_read_time(at, &period_ms)) == NULL)
        return spec_fault(f, n, "an alarm needs a period, as in \"" EXAMPLE "\"");
    if (period_ms < 1000 || period_ms > PERIOD_MS_MAX)
        return spec_fault(f, n, "the period of an alarm is from 1s to 1d");
    ret->period_ms = (uint32_t)(period_ms + 0.5);
    if (!read_times(at, &ret->times))
        return spec_fault(
            f, n,
            "only the number of periods, 1 to %u, may follow the period, as in \"" EXAMPLE "\"",
            TIMES_MAX);
    return 0;
}

/* --- deciding --------------------------------------------------------------------------------- */

void alarm_count(struct alarm_figures *to, enum alarm_metric metric, double value)
{
    double *at = &to->value[metric];

    *at = metric < METRIC_HIGHEST_FIRST ? *at + value : value > *at ? value : *at;
    to->known[metric] = true;
}

void alarm_add(struct alarm_figures *to, const struct alarm_figures *from)
{
    for (unsigned m = 0; m < METRIC_LATENCY; m++) {
        if (from->known[m])
            alarm_count(to, m, from->value[m]);
    }
    for (unsigned i = 0; i <= LATENCY_BOUNDS; i++)
        to->latency.n[i] += from->latency.n[i];
    to->latency.sum_ns += from->latency.sum_ns;
}

/* Interpolates within its place of the histogram. Beyond the last bound, it is that bound. */
static double p99_ms(const struct latency *l, uint64_t events)
{
    double rest = 0.99 * (double)events, low_ns = 0;

    for (unsigned i = 0; i < LATENCY_BOUNDS; i++) {
        if (rest <= (double)l->n[i])
            return (low_ns + ((double)latency_bound_ns[i] - low_ns) * rest / (double)l->n[i]) / 1e6;
        rest -= (double)l->n[i];
        low_ns = (double)latency_bound_ns[i];
    }
    return low_ns / 1e6;
}

static bool value_of(const struct alarm_figures *f, enum alarm_metric metric, double *ret)
{
    uint64_t events = 0;

    if (metric < METRIC_LATENCY) {
        *ret = f->value[metric];
        return f->known[metric];
    }
    for (unsigned i = 0; i <= LATENCY_BOUNDS; i++)
        events += f->latency.n[i];
    if (events > 0)
        *ret = metric == METRIC_LATENCY ? (double)f->latency.sum_ns / (double)events / 1e6
                                        : p99_ms(&f->latency, events);
    return events > 0;
}

static bool holds(const struct alarm *a, double value)
{
    return a->comparison == ALARM_ABOVE      ? value > a->limit
           : a->comparison == ALARM_AT_LEAST ? value >= a->limit
           : a->comparison == ALARM_BELOW    ? value < a->limit
                                             : value <= a->limit;
}

static const char *value_text(const struct alarm *a, double value, char ret[24])
{
    snprintf(ret, 24, is_time(a->metric) ? "%.4gs" : "%.12g",
             is_time(a->metric) ? value / 1e3 : value);
    return ret;
}

void alarm_decide(const struct alarm *a, const struct alarm_figures *period,
                  sluice_v1_RuleAlarm *state)
{
    const sluice_v1_RuleAlarm_State before = state->state;
    char is[24], limit[24];
    double value = 0;
    const bool known = value_of(period, a->metric, &value);

    state->streak = known && holds(a, value) ? state->streak + (state->streak < UINT32_MAX) : 0;
    state->state = !known ? STATE(NO_DATA) : state->streak >= a->times ? STATE(ALARM) : STATE(OK);
    state->tells =
        state->state != before && (state->state == STATE(ALARM) || before == STATE(ALARM) ||
                                   (state->state == STATE(NO_DATA) && a->tells_no_data));
    if (known)
        snprintf(state->summary, sizeof state->summary,
                 "%.13s was %s in %us, and %.2s %s for %u of %u periods", metrics[a->metric],
                 value_text(a, value, is), a->period_ms / 1000, comparisons[a->comparison],
                 value_text(a, a->limit, limit),
                 state->streak < a->times ? state->streak : a->times, a->times);
    else
        snprintf(state->summary, sizeof state->summary, "%s had no value in %us",
                 metrics[a->metric], a->period_ms / 1000);
}

const char *alarm_state_name(sluice_v1_RuleAlarm_State state)
{
    return state == STATE(OK) ? "ok" : state == STATE(ALARM) ? "alarm" : "no data";
}
