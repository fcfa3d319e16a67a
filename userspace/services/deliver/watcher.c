/*
 * watcher.c - see watcher.h.
 */
#include "deliver/watcher.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/thread/thread.h"
#include "deliver/definition.h"

#define SAMPLE_NS  NS_PER_S
#define ANSWER_NS  (800 * NS_PER_MS) /* a member that takes longer counts as down */
#define REFRESH_NS (60 * NS_PER_S)   /* a result that changes nothing is written so often */

static_assert(sizeof((sluice_v1_RuleFigures *)0)->latency == sizeof((struct latency *)0)->n,
              "rule.options");

struct watched {
    struct alarm alarm;
    sluice_v1_RuleAlarm state;
    struct alarm_figures period;
    uint64_t ends_ns, written_ns; /* monotonic */
};

struct watcher {
    const struct bus_config *config;
    struct thread thread; /* its lock guards the results */
    sluice_v1_RuleAlarm result[WATCHER_RESULTS_MAX];
    uint32_t result_first, results;

    /* The thread's. */
    struct watched *watched; /* by id */
    uint32_t n;
    uint64_t change_index; /* of the rules that they are of */
    struct seen {
        uint32_t node;
        sluice_v1_RuleFigures figures;
    } seen[CLUSTER_MEMBERS_MAX];
    sluice_v1_RuleCounts counts;  /* of all rules, at the last sample */
    uint64_t mark_index, mark_ns; /* the other region is to have this index since then */
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
    struct cluster_rules rules;
};

/* --- figures ---------------------------------------------------------------------------------- */

/* A node that has started again has counted from 0. */
static void count_node(struct alarm_figures *to, const sluice_v1_RuleFigures *last,
                       const sluice_v1_RuleFigures *now)
{
    static const sluice_v1_RuleFigures zero;
    const sluice_v1_RuleFigures *was = last->run == now->run ? last : &zero;

    alarm_count(to, METRIC_EVENTS, (double)(now->events - was->events));
    alarm_count(to, METRIC_ERRORS, (double)(now->errors - was->errors));
    alarm_count(to, METRIC_DUPLICATES, (double)(now->duplicates - was->duplicates));
    alarm_count(to, METRIC_DROPS, (double)(now->drops - was->drops));
    for (unsigned i = 0; i <= LATENCY_BOUNDS; i++)
        to->latency.n[i] += now->latency[i] - was->latency[i];
    to->latency.sum_ns += now->latency_sum_ns - was->latency_sum_ns;
}

/* The first figures of a node only show where it stands. */
static void sample_members(struct watcher *w, struct alarm_figures *ret)
{
    const int n = cluster_members(w->config->cluster, ANSWER_NS, w->member, w->reply);
    struct seen seen[CLUSTER_MEMBERS_MAX] = { 0 };
    unsigned down = 0;

    for (int i = 0; i < n; i++) {
        const sluice_v1_NodeStatus *s = &w->reply[i].status;

        seen[i].node = w->member[i].node;
        for (unsigned k = 0; k < CLUSTER_MEMBERS_MAX; k++) {
            if (w->seen[k].node == seen[i].node)
                seen[i] = w->seen[k];
        }
        down += !w->reply[i].has_status;
        if (w->reply[i].has_status && s->disk_bytes > 0)
            alarm_count(ret, METRIC_DISK_PERCENT,
                        100 - 100 * (double)s->disk_free_bytes / (double)s->disk_bytes);
        if (!w->reply[i].has_status || !w->reply[i].has_figures)
            continue;
        if (seen[i].figures.run != 0)
            count_node(ret, &seen[i].figures, &w->reply[i].figures);
        seen[i].figures = w->reply[i].figures;
    }
    if (n <= 0)
        return;
    memcpy(w->seen, seen, sizeof seen);
    alarm_count(ret, METRIC_NODES_DOWN, down);
}

static void sample_region(struct watcher *w, struct alarm_figures *ret)
{
    const struct cluster_common *common = cluster_common(w->config->link);
    const uint64_t index = atomic_load(&common->region_index), now_ns = clock_monotonic_ns();

    if (index >= w->mark_index) {
        w->mark_index = cluster_commit_index(w->config->cluster);
        w->mark_ns = now_ns;
    }
    if (index != 0 || atomic_load(&common->region_lost_ns) != 0) /* there are two regions */
        alarm_count(ret, METRIC_REGION_LAG, (double)(now_ns - w->mark_ns) / NS_PER_MS);
}

/* The sums get smaller when a rule is deleted. */
static double growth(uint64_t was, uint64_t now) { return now > was ? (double)(now - was) : 0; }

static void sample_rules(struct watcher *w, struct alarm_figures *ret)
{
    const uint64_t now_ns = clock_unix_ns();
    struct rules_sums sums;

    rules_add_up(&w->rules, &sums);
    alarm_count(ret, METRIC_RULE_FAILURES, growth(w->counts.failures, sums.counts.failures));
    alarm_count(ret, METRIC_RULE_FAILED, growth(w->counts.failed, sums.counts.failed));
    alarm_count(ret, METRIC_DEAD_LETTERS, (double)sums.letters);
    alarm_count(ret, METRIC_RULE_LAG,
                sums.waiting_ns != 0 ? growth(sums.waiting_ns, now_ns) / NS_PER_MS : 0);
    w->counts = sums.counts;
}

/* --- alarms ----------------------------------------------------------------------------------- */

/* A definition that cannot be read is its runner's to report. */
static int watch(struct watched *ret, const struct cluster_rules *rules,
                 const sluice_v1_RuleState *rule, uint64_t now_ns)
{
    struct rule_definition d;
    struct text_fault fault;
    int e =
        rule_definition_parse(&d, rules_definition(rules, rule), rule->definition_bytes, &fault);

    *ret = (struct watched){ .alarm = d.alarm, .state = rule->alarm };
    ret->state.rule = rule->id;
    ret->state.changed = rule->changed;
    ret->ends_ns = now_ns + d.alarm.period_ms * NS_PER_MS;
    e = e == 0 && !d.is_alarm ? -EINVAL : e;
    rule_definition_fini(&d);
    return e;
}

/* Keeps the periods of the alarms that have not changed. */
static void follow_rules(struct watcher *w, uint64_t now_ns)
{
    struct watched *all = calloc(w->rules.n + 1, sizeof *all);
    bool whole = true;
    uint32_t n = 0;

    if (all == NULL)
        return;
    for (uint32_t i = 0, old = 0; i < w->rules.n; i++) {
        const sluice_v1_RuleState *rule = &w->rules.rule[i];
        int e = 0;

        if (!rule->is_alarm || !rule->enabled)
            continue;
        while (old < w->n && w->watched[old].state.rule < rule->id)
            old++;
        if (old < w->n && w->watched[old].state.changed == rule->changed)
            all[n] = w->watched[old];
        else
            e = watch(&all[n], &w->rules, rule, now_ns);
        n += e == 0;
        whole = whole && e != -ENOMEM;
    }
    free(w->watched);
    w->watched = all;
    w->n = n;
    w->change_index = whole ? w->rules.table.change_index : 0;
}

/* With the lock. */
static void end_period(struct watcher *w, struct watched *a, uint64_t now_ns)
{
    const sluice_v1_RuleAlarm before = a->state;

    if (w->results == WATCHER_RESULTS_MAX)
        return;
    alarm_decide(&a->alarm, &a->period, &a->state);
    a->state.time_ns = clock_unix_ns();
    a->period = (struct alarm_figures){ 0 };
    a->ends_ns = now_ns + a->alarm.period_ms * NS_PER_MS;
    if (a->state.state == before.state && a->written_ns != 0 &&
        now_ns - a->written_ns < REFRESH_NS &&
        (a->state.streak == before.streak || before.streak >= a->alarm.times))
        return;
    a->written_ns = now_ns;
    w->result[(w->result_first + w->results++) % WATCHER_RESULTS_MAX] = a->state;
    bus_call(w->config->signal);
}

static void watcher_main(void *arg)
{
    struct watcher *w = arg;
    bool goes_on = true;

    while (goes_on && bus_copy_rules(w->config->cluster, w->config->store, &w->rules) == 0) {
        const uint64_t now_ns = clock_monotonic_ns();
        struct alarm_figures sample = { 0 };

        sample_members(w, &sample);
        sample_region(w, &sample);
        sample_rules(w, &sample);
        pthread_mutex_lock(&w->thread.lock);
        for (uint32_t i = 0; i < w->n; i++) {
            alarm_add(&w->watched[i].period, &sample);
            if (now_ns + SAMPLE_NS / 2 >= w->watched[i].ends_ns)
                end_period(w, &w->watched[i], now_ns);
        }
        if (w->change_index != w->rules.table.change_index)
            follow_rules(w, now_ns);
        pthread_mutex_unlock(&w->thread.lock);
        goes_on = thread_sleep_until(&w->thread, now_ns + SAMPLE_NS);
    }
}

static void watcher_free(struct watcher *w)
{
    free(w->watched);
    free(w);
}

int watcher_start(struct watcher **ret, const struct bus_config *config)
{
    struct watcher *w = calloc(1, sizeof *w);
    int e;

    if (w == NULL)
        return -ENOMEM;
    w->config = config;
    e = thread_start(&w->thread, "sluice-alarms", watcher_main, w);
    if (e == 0)
        *ret = w;
    else
        watcher_free(w);
    return e;
}

void watcher_stop(struct watcher *w)
{
    if (w == NULL)
        return;
    thread_stop(&w->thread, NULL);
    watcher_free(w);
}

bool watcher_has_results(struct watcher *w)
{
    bool has;

    if (w == NULL)
        return false;
    pthread_mutex_lock(&w->thread.lock);
    has = w->results > 0;
    pthread_mutex_unlock(&w->thread.lock);
    return has;
}

bool watcher_take(struct watcher *w, sluice_v1_RuleAlarm *ret)
{
    if (!watcher_has_results(w))
        return false;
    pthread_mutex_lock(&w->thread.lock);
    *ret = w->result[w->result_first];
    w->result_first = (w->result_first + 1) % WATCHER_RESULTS_MAX;
    w->results--;
    pthread_mutex_unlock(&w->thread.lock);
    return true;
}
