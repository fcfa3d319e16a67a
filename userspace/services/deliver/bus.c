/*
 * bus.c - see bus.h. The thread looks whether this node leads, keeps a runner for each enabled
 * rule, and has their reports written.
 *
 * A runner never changes. When its rule does, it is stopped, its last report is written, and a new
 * one begins at the place in the log. So a change, a restart and a new leader all take one way.
 */
#include "deliver/bus.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/job/job.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "base/thread/thread.h"
#include "deliver/append.h"
#include "deliver/flow/calls.h"
#include "deliver/lost_letters.h"
#include "deliver/recorder.h"
#include "deliver/scanner.h"
#include "deliver/watcher.h"
#include "net/fault.h"
#include "query/follow/committed.h"

#define LOOK_MS     100               /* between two turns, while the rules have work */
#define FIGURES_NS  (300 * NS_PER_MS) /* between two samples, while there are alarms */
#define RECORD_NS   NS_PER_S          /* between two reports */
#define PLACES_NS   (10 * NS_PER_S)   /* between two places of a rule that delivers nothing */
#define COMMIT_NS   (2 * NS_PER_S)
#define RUNNERS_MAX (2 * CLUSTER_RULES_MAX) /* those of deleted rules may still be ending */

struct bus {
    struct bus_config config;
    struct thread thread;
    uint64_t stop_ns; /* monotonic: with stop, a busy log is asked again until then */
    struct appender appender;
    struct wake scanner_wake;
    struct seats seats;
    struct connection_budget connections;
    struct runner_host host;
    uint64_t run, figures_ns;      /* 0: the node's status has no figures */
    sluice_v1_RuleFigures figures; /* those in the status */
    struct job news;
    bool gets_news;     /* that job runs */
    bool has_work;      /* at the end of the last turn */
    uint64_t active_ns; /* monotonic: a later report has all that has happened */

    /* While this node leads. */
    uint64_t term;           /* 0: it does not */
    uint64_t earlier_rule;   /* the rules up to this id may have run in another term */
    uint64_t earlier_change; /* the last change of a rule when the term began */
    bool disk_is_full;
    struct scanner *scanner;
    bool scans;
    struct watcher *watcher;
    struct runner *runner[RUNNERS_MAX];
    uint32_t runners;
    uint64_t recorded_ns, places_ns; /* monotonic */
    struct recorder recorder;
    struct lost_letters lost_letters;
    struct cluster_rules *rules;
};

/* --- the cluster ------------------------------------------------------------------------------ */

struct copying {
    const struct store *store;
    struct cluster_rules *ret;
};

static void copy_run(void *arg)
{
    const struct copying *c = arg;

    rules_copy(c->ret, store_rules(c->store));
}

int bus_copy_rules(struct cluster *cluster, const struct store *store, struct cluster_rules *ret)
{
    struct copying c = { store, ret };

    return cluster_call(cluster, copy_run, &c);
}

static int64_t ask(struct cluster *cluster, const sluice_v1_NodeRequest *request, bool here,
                   uint64_t timeout_ns, char sentence[LOG_ERROR_BYTES])
{
    sluice_v1_NodeReply reply;
    int e = here ? cluster_ask_node(cluster, 0, request, timeout_ns, &reply)
                 : cluster_ask(cluster, request, timeout_ns, &reply);

    if (e == 0)
        e = cluster_wait(cluster, reply.index, timeout_ns);
    snprintf(sentence, LOG_ERROR_BYTES, "%s",
             reply.sentence[0] != '\0' ? reply.sentence : strerror(-e));
    return e < 0 ? e : (int64_t)reply.index;
}

static int64_t commit(struct cluster *cluster, const struct rule_entry *entry, bool here,
                      uint64_t timeout_ns, char sentence[LOG_ERROR_BYTES])
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_rules_tag };

    request.body.rules.size = (pb_size_t)entry->bytes;
    memcpy(request.body.rules.bytes, entry->data, entry->bytes);
    return ask(cluster, &request, here, timeout_ns, sentence);
}

int64_t bus_commit(struct cluster *cluster, const struct rule_entry *entry, uint64_t timeout_ns,
                   char sentence[LOG_ERROR_BYTES])
{
    return commit(cluster, entry, false, timeout_ns, sentence);
}

static int64_t catch_up(struct cluster *cluster, bool here, uint64_t timeout_ns,
                        char sentence[LOG_ERROR_BYTES])
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_barrier_tag };

    return ask(cluster, &request, here, timeout_ns, sentence);
}

int64_t bus_catch_up(struct cluster *cluster, uint64_t timeout_ns, char sentence[LOG_ERROR_BYTES])
{
    return catch_up(cluster, false, timeout_ns, sentence);
}

static void refresh(struct bus *b)
{
    if (atomic_exchange(&b->config.signal->changed, false))
        (void)bus_copy_rules(b->config.cluster, b->config.store, b->rules);
}

/* The term in which this node leads, or 0. */
static uint64_t leading_term(struct bus *b, uint64_t *ret_epoch)
{
    struct cluster_status status;

    cluster_status(b->config.cluster, &status);
    *ret_epoch = status.epoch;
    b->disk_is_full = status.disk_full;
    return status.state == CLUSTER_LEADER && status.leader == status.node ? status.term : 0;
}

static void stop_if_changed(struct bus *b, struct runner *runner)
{
    const sluice_v1_RuleState *was = runner_rule(runner);
    const sluice_v1_RuleState *is = rules_find_id(b->rules, was->id);

    if (is == NULL || is->changed != was->changed || runner_redrives_dropped(runner, b->rules))
        runner_stop(runner);
}

/* For the recorder. Progress is never passed on to another leader, whose own it would get into the
 * way of. */
static bool on_commit(void *arg, const struct rule_entry *entry)
{
    static struct report_limit limit;
    struct bus *b = arg;
    char sentence[LOG_ERROR_BYTES];
    const int64_t index = commit(b->config.cluster, entry, true, COMMIT_NS, sentence);
    const uint64_t change_index = b->rules->table.change_index;
    uint64_t epoch;

    refresh(b);
    if (b->rules->table.change_index != change_index) /* this turn has passed the runners */
        bus_call(b->config.signal);
    if (index > 0)
        return false;
    if (thread_stops(&b->thread) && (index != -EAGAIN || clock_monotonic_ns() >= b->stop_ns))
        return false;
    if (leading_term(b, &epoch) != b->term)
        return false;
    for (uint32_t i = 0; i < b->runners; i++) /* the disk may stay full for long */
        stop_if_changed(b, b->runner[i]);
    if (index != -EAGAIN)
        report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "rules_not_recorded",
                     "the progress of the rules cannot be written now: %s", sentence);
    (void)poll(NULL, 0, index == -EAGAIN ? 5 : LOOK_MS);
    return true;
}

/* --- the runners ------------------------------------------------------------------------------ */

/* Says in the node's log how a rule has changed since its last progress. */
static void tell_news(const struct bus *b, const sluice_v1_RuleProgress *p)
{
    static struct report_limit fails, recovers, gives_up;
    const sluice_v1_RuleState *was = rules_find_id(b->rules, p->rule);

    if (was == NULL)
        return;
    if (p->health.failing &&
        (!was->health.failing || (p->health.breaker != 0 && was->health.breaker == 0)))
        report_every(&fails, NS_PER_S, REPORT_WARN, "rule_fails", "%s: %s: %s", was->name,
                     rule_health_name(&p->health), p->health.error);
    if (!p->health.failing && was->health.failing && p->counts.delivered > 0)
        report_every(&recovers, NS_PER_S, REPORT_INFO, "rule_recovers", "%s delivers again",
                     was->name);
    if (p->counts.failed > 0)
        report_every(&gives_up, 60 * NS_PER_S, REPORT_WARN, "rule_gives_up",
                     "%s has given up %" PRIu64 " events: %s", was->name, p->counts.failed,
                     p->health.error);
}

static void tell_alarm(const struct bus *b, const sluice_v1_RuleAlarm *a)
{
    const sluice_v1_RuleState *rule = rules_find_id(b->rules, a->rule);

    if (rule != NULL && a->tells)
        (a->state == sluice_v1_RuleAlarm_State_OK ? report_info : report_warn)(
            "alarm", "%s: %s: %s", rule->name, alarm_state_name(a->state), a->summary);
}

static int record(struct bus *b, bool all)
{
    struct recorder *r = &b->recorder;
    const uint64_t now_ns = clock_monotonic_ns();
    sluice_v1_RuleAlarm alarm;
    struct report report;

    all = all || now_ns - b->places_ns >= PLACES_NS;
    b->recorded_ns = now_ns;
    b->places_ns = all ? now_ns : b->places_ns;
    recorder_begin(r);
    lost_letters_close(&b->lost_letters, r, &b->config);
    for (uint32_t i = 0; i < b->runners; i++) {
        runner_report(b->runner[i], recorder_letter_room(r, runner_rule(b->runner[i])->id),
                      &report);
        tell_news(b, &report.progress);
        recorder_report(r, &report, all);
    }
    while (watcher_take(b->watcher, &alarm)) {
        tell_alarm(b, &alarm);
        recorder_alarm(r, &alarm);
    }
    return recorder_end(r);
}

static void pause_scanner(struct bus *b)
{
    if (b->scans)
        scanner_stop(b->scanner);
    b->scans = false;
}

/* Has the reports written when that is due, and closes the runners whose last one that was.
 *
 * On a full disk, the room for reports is limited (cluster/raft/yield.c). So that it lasts, a rule
 * with many steps waits for the next regular report. */
static int tend_runners(struct bus *b)
{
    bool ended[RUNNERS_MAX] = { false }, any_ended = false;
    bool due =
        clock_monotonic_ns() - b->recorded_ns >= RECORD_NS || watcher_has_results(b->watcher);
    uint32_t n = 0;
    int e;

    for (uint32_t i = 0; i < b->runners; i++) {
        stop_if_changed(b, b->runner[i]);
        ended[i] = runner_has_ended(b->runner[i]);
        any_ended |= ended[i];
        due |= runner_tend(b->runner[i]) && !b->disk_is_full;
    }
    if (any_ended)
        pause_scanner(b);
    e = due || any_ended ? record(b, any_ended) : 0;
    for (uint32_t i = 0; i < b->runners; i++) {
        if (ended[i])
            runner_close(b->runner[i]);
        else
            b->runner[n++] = b->runner[i];
    }
    b->runners = n;
    return e;
}

/* Returns whether e is 0. If it is not, the next turn tries again. */
static bool has_started(int e, const char *what)
{
    static struct report_limit limit;

    if (e < 0)
        report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "rules_not_started",
                     "%s cannot be started now: %s", what, strerror(-e));
    return e == 0;
}

static void start_scanner(struct bus *b)
{
    const int e = scanner_start(b->scanner, b->runner, b->runners);

    b->scans = has_started(e, "the rules");
    for (uint32_t i = 0; i < b->runners && e < 0; i++) {
        if (runner_definition(b->runner[i]) != NULL)
            runner_complain(b->runner[i], true, "the leader cannot begin to match events: %s",
                            strerror(-e));
    }
}

static void open_runners(struct bus *b)
{
    bool runs[CLUSTER_RULES_MAX] = { false };
    const char *definition = b->rules->text;

    for (uint32_t i = 0; i < b->runners; i++) {
        const sluice_v1_RuleState *rule = rules_find_id(b->rules, runner_rule(b->runner[i])->id);

        if (rule != NULL)
            runs[rule - b->rules->rule] = true;
    }
    for (uint32_t i = 0; i < b->rules->n; definition += b->rules->rule[i++].definition_bytes) {
        const sluice_v1_RuleState *rule = &b->rules->rule[i];

        if (runs[i] || !rule->enabled || b->runners == RUNNERS_MAX)
            continue;
        pause_scanner(b);
        if (!has_started(runner_open(&b->runner[b->runners], &b->host, rule, definition),
                         rule->name))
            continue;
        if (rule->changed != rule->id || rule->id <= b->earlier_rule)
            runner_inherit(b->runner[b->runners], cluster_commit_index(b->config.cluster));
        if (rule->changed <= b->earlier_change)
            runner_keep_failing(b->runner[b->runners]);
        b->runners++;
    }
    if (!b->scans && b->runners > 0)
        start_scanner(b);
}

/* With a rate, a runner gets few letters, so another rate takes effect soon. */
static void give_redrives(struct bus *b)
{
    for (uint32_t i = 0; i < b->runners && b->rules->rows > 0; i++) {
        const sluice_v1_RuleState *rule = rules_find_id(b->rules, runner_rule(b->runner[i])->id);
        sluice_v1_RuleLetterRow row[RUNNER_REDRIVE_ROWS];
        unsigned n = 0;

        if (rule == NULL)
            continue;
        for (uint32_t k = rules_row_from(b->rules, rule->id, 0);
             k < b->rules->rows && b->rules->row[k].rule == rule->id && n < RUNNER_REDRIVE_ROWS &&
             (rule->redrive_rate == 0 || n * RULES_ROW_LETTERS < rule->redrive_rate);
             k++) {
            if (b->rules->row[k].redrive != 0)
                row[n++] = b->rules->row[k];
        }
        if (n > 0)
            runner_redrive(b->runner[i], row, n, rule->redrive_rate);
    }
}

/* --- leading ---------------------------------------------------------------------------------- */

/* The id of the last rule that was made before this term; 0: there is none. */
static uint64_t last_rule_before(const struct bus *b, uint64_t term)
{
    struct committed *log = NULL;
    struct log_record record;
    const void *payload;
    uint32_t n = b->rules->n;

    if (committed_open(&log, b->config.cluster, b->config.store, b->config.log_dir) == 0) {
        while (n > 0 && committed_get(log, b->rules->rule[n - 1].id, &record, &payload) == 0 &&
               record.term == term)
            n--;
    }
    committed_close(log);
    return n > 0 ? b->rules->rule[n - 1].id : 0;
}

static void begin_lead(struct bus *b, uint64_t term, uint64_t epoch)
{
    char sentence[LOG_ERROR_BYTES];

    if (catch_up(b->config.cluster, true, COMMIT_NS, sentence) < 0 ||
        !has_started(scanner_open(&b->scanner, &b->config, &b->scanner_wake), "the rules"))
        return;
    refresh(b);
    b->term = term;
    b->earlier_rule = last_rule_before(b, term);
    b->earlier_change = b->rules->table.change_index;
    b->recorder.epoch = epoch;
    b->lost_letters = (struct lost_letters){ 0 };
    b->recorded_ns = b->places_ns = clock_monotonic_ns();
}

/* records: the runners' last reports may be written. */
static void end_lead(struct bus *b, bool records)
{
    if (b->term == 0)
        return;
    for (uint32_t i = 0; i < b->runners; i++)
        runner_stop(b->runner[i]);
    scanner_close(b->scanner);
    for (uint32_t i = 0; i < b->runners; i++)
        runner_join(b->runner[i]);
    if (records)
        (void)record(b, true);
    while (b->runners > 0)
        runner_close(b->runner[--b->runners]);
    watcher_stop(b->watcher);
    b->watcher = NULL;
    b->scanner = NULL;
    b->scans = false;
    b->term = 0;
}

static bool has_alarms(const struct cluster_rules *rules)
{
    for (uint32_t i = 0; i < rules->n; i++) {
        if (rules->rule[i].is_alarm && rules->rule[i].enabled)
            return true;
    }
    return false;
}

static bool lacks_watcher(const struct bus *b)
{
    return b->watcher == NULL && has_alarms(b->rules) && b->config.config->rules.enabled;
}

static void lead(struct bus *b)
{
    if (tend_runners(b) < 0) {
        end_lead(b, false);
        return;
    }
    open_runners(b);
    give_redrives(b);
    if (lacks_watcher(b))
        (void)has_started(watcher_start(&b->watcher, &b->config), "the alarms");
    if (b->watcher != NULL && !has_alarms(b->rules)) {
        watcher_stop(b->watcher);
        b->watcher = NULL;
    }
}

static bool are_same(const sluice_v1_RuleFigures *a, const sluice_v1_RuleFigures *b)
{
    return a->run == b->run && a->events == b->events && a->errors == b->errors &&
           a->duplicates == b->duplicates && a->drops == b->drops &&
           a->latency_sum_ns == b->latency_sum_ns &&
           memcmp(a->latency, b->latency, sizeof a->latency) == 0;
}

/* Figures that are not kept up to date are taken out of the status. */
static void tell_figures(struct bus *b)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const bool wanted = has_alarms(b->rules);
    sluice_v1_RuleFigures figures = sluice_v1_RuleFigures_init_zero;

    if (wanted ? b->figures_ns != 0 && now_ns - b->figures_ns < FIGURES_NS : b->figures_ns == 0)
        return;
    if (wanted) {
        b->config.figures(b->config.arg, &figures);
        figures.run = b->run;
    }
    b->figures_ns = wanted ? now_ns : 0;
    if (are_same(&figures, &b->figures))
        return;
    b->figures = figures;
    (void)cluster_set_figures(b->config.cluster, &figures);
}

/* --- turns ------------------------------------------------------------------------------------ */

static int news_step(void *signal, struct job *j)
{
    bus_call(signal);
    return 0;
}

/* Runs the job that calls this thread after each change of the log or of the node's role. A node
 * without rules needs none. */
static void follow_news(struct bus *b)
{
    static const struct job_kind kind = {
        .name = "news",
        .report = "rules_not_called",
        .events = JOB_ON_LOG,
        .pace_ns = LOOK_MS * NS_PER_MS,
        .retry_ns_min = NS_PER_S,
        .retry_ns_max = NS_PER_S,
        .step = news_step,
    };

    if (b->rules->n == 0) {
        job_stop(&b->news);
        b->gets_news = false;
    } else if (!b->gets_news) {
        b->gets_news = job_start(&b->news, &kind, b->config.signal) == 0;
    }
}

/* Is there work that goes on without a call, or a start that has to be tried again? The scanner is
 * asked before the runners, since it is the one that gives them work. */
static bool has_work(struct bus *b, uint64_t term)
{
    uint32_t enabled = 0;

    if (term != b->term || (b->rules->n > 0 && !b->gets_news))
        return true;
    if (b->term == 0)
        return false;
    for (uint32_t i = 0; i < b->rules->n; i++)
        enabled += b->rules->rule[i].enabled;
    if (enabled != b->runners || lacks_watcher(b) ||
        (b->runners > 0 && !scanner_is_idle(b->scanner)))
        return true;
    for (uint32_t i = 0; i < b->runners; i++) {
        if (!runner_is_idle(b->runner[i]))
            return true;
    }
    return false;
}

/* When the next report is due if nothing happens any more. */
static uint64_t report_due_ns(const struct bus *b)
{
    const uint64_t next_ns = b->recorded_ns + RECORD_NS;

    if (b->term == 0)
        return THREAD_FOREVER;
    if (b->recorded_ns <= b->active_ns ||
        b->lost_letters.first_index != cluster_first_index(b->config.cluster) ||
        b->lost_letters.progress_index != b->rules->table.progress_index)
        return next_ns;
    return b->places_ns <= b->active_ns ? MAX(next_ns, b->places_ns + PLACES_NS) : THREAD_FOREVER;
}

/* Returns when the next turn is due without a call. */
static uint64_t take_turn(struct bus *b)
{
    const bool is_called = atomic_exchange(&b->config.signal->called, false);
    const bool had_work = b->has_work;
    uint64_t term, epoch = 0;

    refresh(b);
    follow_news(b);
    tell_figures(b);
    term = b->rules->n > 0 ? leading_term(b, &epoch) : 0;
    if (term != b->term)
        end_lead(b, false);
    if (term != b->term)
        begin_lead(b, term, epoch);
    if (b->term != 0)
        lead(b);
    if (is_called && b->scans)
        scanner_tell(b->scanner);
    b->has_work = has_work(b, term);
    if (is_called || had_work || b->has_work)
        b->active_ns = clock_monotonic_ns();
    return b->has_work ? b->active_ns + LOOK_MS * NS_PER_MS : report_due_ns(b);
}

/* Sleeps until a call or that time, and keeps the figures for alarms fresh meanwhile. */
static void rest(struct bus *b, uint64_t due_ns)
{
    struct bus_signal *signal = b->config.signal;
    struct pollfd fd = { .fd = signal->wake.fd, .events = POLLIN };

    for (;;) {
        const uint64_t now_ns = clock_monotonic_ns();
        const uint64_t until_ns =
            b->figures_ns != 0 ? MIN(due_ns, b->figures_ns + FIGURES_NS) : due_ns;
        const struct timespec left = clock_timespec(until_ns - MIN(now_ns, until_ns));

        wake_prepare(&signal->wake);
        if (signal->changed || signal->called || thread_stops(&b->thread) || now_ns >= due_ns)
            break;
        (void)ppoll(&fd, 1, until_ns != THREAD_FOREVER ? &left : NULL, NULL);
        wake_done(&signal->wake);
        wake_drain(&signal->wake);
        tell_figures(b);
    }
    wake_done(&signal->wake);
}

static void bus_main(void *arg)
{
    struct bus *b = arg;

    while (!thread_stops(&b->thread))
        rest(b, take_turn(b));
    job_stop(&b->news);
    end_lead(b, true);
}

/* --- start and stop --------------------------------------------------------------------------- */

static int on_type_number(void *arg, const char *name)
{
    const struct bus *b = arg;

    return b->config.type_number(b->config.arg, name);
}

static int on_append(void *arg, struct delivery *d, char error[TARGET_ERROR_BYTES])
{
    return appender_commit(&((struct bus *)arg)->appender, d, error);
}

static uint32_t count_seats(void)
{
    struct rlimit files;

    if (getrlimit(RLIMIT_NOFILE, &files) < 0 ||
        files.rlim_cur / RUNNER_SEAT_FILES > RUNNER_SEATS_MAX)
        return RUNNER_SEATS_MAX;
    return (uint32_t)(files.rlim_cur / RUNNER_SEAT_FILES);
}

int bus_start(struct bus **ret, const struct bus_config *config)
{
    struct bus *b = ALLOC_ALIGNED(struct bus);
    int e;

    if (b == NULL || (b->rules = calloc(1, sizeof *b->rules)) == NULL) {
        free(b);
        return -ENOMEM;
    }
    b->config = *config;
    appender_init(&b->appender, &b->config);
    b->host = (struct runner_host){ .config = &b->config,
                                    .targets = { .config = &config->config->rules,
                                                 .arg = b,
                                                 .type_number = on_type_number,
                                                 .append = on_append },
                                    .scanner = &b->scanner_wake,
                                    .seats = &b->seats,
                                    .connections = &b->connections };
    b->seats.max = b->connections.max = count_seats();
    b->recorder.commit = on_commit;
    b->recorder.arg = b;
    b->recorder.rules = b->rules;
    randombytes_buf(&b->recorder.token, sizeof b->recorder.token);
    b->run = b->recorder.token | 1;
    atomic_store(&config->signal->changed, true);
    e = wake_open(&b->scanner_wake);
    if (e == 0)
        e = thread_start(&b->thread, "sluice-rules", bus_main, b);
    if (e == 0)
        *ret = b;
    else
        bus_close(b);
    return e;
}

void bus_stop(struct bus *b)
{
    if (b == NULL || !b->thread.started)
        return;
    b->stop_ns = clock_monotonic_ns() + COMMIT_NS;
    thread_stop(&b->thread, &b->config.signal->wake);
}

void bus_close(struct bus *b)
{
    if (b == NULL)
        return;
    assert(!b->thread.started);
    appender_fini(&b->appender);
    wake_close(&b->scanner_wake);
    free(b->rules);
    free(b);
}
