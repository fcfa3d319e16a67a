/*
 * lane.c - delivers the events of one lane, batch by batch:
 *
 *   target --done--> on_success --done--> delivered
 *      |                 |
 *      +---- given up ---+--> on_failure --> dead letter
 *
 * Each target is tried as its retry and its breaker allow. While a breaker is open, the events wait
 * and use up no attempts. The same holds while the target's library is missing, and in an outage
 * unless the rule states its `attempts`. The events that a target has confirmed go on at once, even
 * if the attempt has failed. Only the others are sent again, and their attempts are counted anew.
 * Meanwhile, later events may pass them (overtake.c).
 *
 * If the target is a flow, the lane gets events whose executions have ended, and does the rest.
 *
 * Thread:  the lane's.
 */
#include "deliver/lane.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/wire/peer_frame.h"

#define OUTCOME(name) sluice_v1_RuleStep_Outcome_##name
#define IDLE_NS       (60 * NS_PER_S) /* then the thread ends, and closes its connections */
#define AGAIN_NS      NS_PER_S        /* after there was no memory, or no library */

/* --- attempts --------------------------------------------------------------------------------- */

static uint32_t rate_of(const struct lane *l) { return l->redrives ? l->runner->redrive.rate : 0; }

size_t lane_batch(const struct lane *l)
{
    const struct rule_definition *d = &l->runner->definition;
    uint32_t n = d->target[ROLE_TARGET].spec.batch;

    n = d->rate != 0 && d->rate < n ? d->rate : n;
    return rate_of(l) != 0 && rate_of(l) < n ? rate_of(l) : n;
}

uint64_t lane_pace(uint64_t *next_ns, uint32_t rate, size_t n, uint64_t now_ns)
{
    /* A sleep ends late, and the next ones make up for that. */
    const uint64_t at_ns = *next_ns + 10 * NS_PER_MS > now_ns ? *next_ns : now_ns;

    if (rate == 0)
        return 0;
    *next_ns = at_ns + n * NS_PER_S / rate;
    return at_ns;
}

bool lane_rest_until(struct lane *l, uint64_t until_ns)
{
    while (!atomic_load(&l->runner->stop) && clock_monotonic_ns() < until_ns)
        (void)thread_wait(&l->runner->changed, &l->runner->lock, until_ns);
    return !atomic_load(&l->runner->stop);
}

/* With the lock. */
static void note_error(struct runner *r, enum target_role role, const char *why)
{
    char error[TARGET_ERROR_BYTES + 16];

    snprintf(error, sizeof error, "%s%s%s", role != ROLE_TARGET ? rule_role_names[role] : "",
             role != ROLE_TARGET ? ": " : "", why);
    runner_note(r, error);
}

/* A missing library is no fault of the events, so it costs them no attempt. The next attempt ends
 * the failing. Returns false if the runner is stopped. */
static bool wait_for_library(struct lane *l, enum target_role role)
{
    struct runner *r = l->runner;
    char error[TARGET_ERROR_BYTES], noted[TARGET_ERROR_BYTES] = "";
    bool goes_on = true;

    while (goes_on && target_load(r->definition.target[role].spec.kind, error) < 0) {
        pthread_mutex_lock(&r->lock);
        if (strcmp(error, noted) != 0) /* each note is written to the log */
            note_error(r, role, error);
        strcpy(noted, error);
        r->failing[role] = true;
        goes_on = lane_rest_until(l, clock_monotonic_ns() + AGAIN_NS);
        pthread_mutex_unlock(&r->lock);
    }
    return goes_on;
}

/* Waits for that time, for the rates, and for the breaker. Returns false if the runner is
 * stopped. */
static bool wait_for_turn(struct lane *l, enum target_role role, size_t n, uint64_t from_ns,
                          bool *ret_probe)
{
    struct runner *r = l->runner;
    uint64_t until_ns;
    bool goes_on;

    pthread_mutex_lock(&r->lock);
    goes_on = lane_rest_until(l, from_ns);
    while (goes_on &&
           (until_ns = breaker_ask(&r->breaker[role], clock_monotonic_ns(), ret_probe)) != 0) {
        (void)thread_wait(&r->changed, &r->lock, until_ns);
        goes_on = !atomic_load(&r->stop);
    }
    if (goes_on && role == ROLE_TARGET)
        goes_on =
            lane_rest_until(l,
                            lane_pace(&r->redrive.pace_ns, rate_of(l), n, clock_monotonic_ns())) &&
            lane_rest_until(l, lane_pace(&r->pace_ns, r->definition.rate, n, clock_monotonic_ns()));
    pthread_mutex_unlock(&r->lock);
    return goes_on;
}

/* Is the attempt's failure one that uses none of `attempts`? With the lock. */
static bool is_outage(const struct runner *r, enum target_role role, const struct item *first,
                      const struct target_outcome *o)
{
    const bool others_pass = role == ROLE_TARGET && first->is_suspect &&
                             first->last_successes != r->evidence[role].successes;

    if (o->result != TARGET_FAILED || !r->definition.target[role].retry.waits_out_outages)
        return false;
    return o->blame == BLAME_OUTAGE || (o->blame == BLAME_SILENCE && !others_pass);
}

/* Returns whether the breaker is to overlook the attempt's failure. With the lock. */
static bool weigh_attempt(struct runner *r, const struct ending *end, struct item *const *item,
                          size_t n, bool progress, const struct target_outcome *o)
{
    const struct rule_target *t = &r->definition.target[end->role];
    struct evidence *v = &r->evidence[end->role];
    const bool failed = o->result == TARGET_FAILED, is_extra = end->turn != TURN_REGULAR;
    /* A failure_rate asks to spare a target that fails only now and then. With stated
     * `attempts`, silence needs no test. */
    const bool is_selective = failed && o->is_selective && t->breaker.share == 0 &&
                              (o->blame != BLAME_SILENCE || t->retry.waits_out_outages);

    assert(!is_selective || !progress);
    v->is_out = is_outage(r, end->role, item[0], o);
    for (size_t i = 0; i < n && is_selective && end->role == ROLE_TARGET; i++) {
        item[i]->successes = item[i]->is_suspect ? item[i]->successes : v->successes;
        item[i]->last_successes = v->successes;
        item[i]->is_suspect = true;
    }
    v->successes += progress;
    v->misses = progress ? 0 : v->misses + (failed && is_extra);
    v->is_down = failed && !is_selective;
    return is_extra ? failed
                    : is_selective && end->role == ROLE_TARGET && overtake_blames(r, item[0]);
}

static void tell_attempt(struct lane *l, struct ending *end, struct item *const *item, size_t n,
                         bool probe, size_t delivered, const struct target_outcome *o)
{
    struct runner *r = l->runner;
    const enum target_role role = end->role;
    const bool failed = o->result == TARGET_FAILED, progress = delivered > 0;
    const uint64_t now_ns = clock_monotonic_ns();

    pthread_mutex_lock(&r->lock);
    if (!weigh_attempt(r, end, item, n, progress, o) || probe)
        breaker_tell(&r->breaker[role], &r->definition.target[role].breaker, now_ns, probe,
                     failed && !progress, o->retry_after_ms);
    else
        breaker_hold(&r->breaker[role], now_ns, o->retry_after_ms);
    if (failed && r->breaker[role].until_ns > now_ns)
        r->resumes_ns = clock_unix_ns() + (r->breaker[role].until_ns - now_ns);
    end->met_outage = r->evidence[role].is_out;
    r->failing[role] = o->result != TARGET_DONE;
    r->counts.failures += failed || delivered < n; /* also if the target has refused events */
    if (o->result != TARGET_DONE)
        note_error(r, role, o->error);
    if (probe)
        pthread_cond_broadcast(&r->changed);
    pthread_mutex_unlock(&r->lock);
}

static void describe(struct lane *l, enum target_role role, struct item *const *item, size_t n)
{
    const struct runner *r = l->runner;
    const uint8_t *hash_key = cluster_hash_key(r->host->config->cluster);

    for (size_t i = 0; i < n; i++) {
        const struct item *it = item[i];
        const char *output =
            role == ROLE_ON_SUCCESS && it->execution != NULL ? it->execution->output : NULL;

        l->event[i] = (struct delivery_event){
            .data = it->data,
            .bytes = it->bytes,
            .enrichment_bytes = it->enrichment_bytes,
            .key = rule_event_key(hash_key, r->rule.name, role, it->key, it->time_ns),
            .result = output,
            .result_bytes = output != NULL ? (uint32_t)strlen(output) : 0,
        };
    }
}

/* A runner that was stopped, or a leader that has died, may have left a request behind. */
static bool may_be_under_way(const struct runner *r, enum target_role role, const struct item *it)
{
    return place_index(it->place) <= r->inherited &&
           clock_monotonic_ns() - r->inherited_ns <
               r->definition.target[role].retry.timeout_ms * NS_PER_MS;
}

/* Makes one attempt, no sooner than from_ns, and copies its marks to the items. Returns the number
 * of events that it has delivered, or a negative errno. */
static int try_target(struct lane *l, struct delivery *d, struct item *const *item,
                      uint64_t from_ns, struct ending *end, struct target_outcome *ret)
{
    struct runner *r = l->runner;
    const struct bus_config *config = r->host->config;
    int delivered = 0, e;
    bool probe;

    if (item[0]->is_suspect && end->role == ROLE_TARGET && end->turn == TURN_REGULAR &&
        !l->redrives && (e = overtake(l, item[0], from_ns)) < 0)
        return e;
    if (!wait_for_library(l, end->role) || !wait_for_turn(l, end->role, d->n, from_ns, &probe))
        return -ECANCELED;
    end->begun_ns = end->begun_ns == 0 ? clock_unix_ns() : end->begun_ns;
    describe(l, end->role, item, d->n);
    end->attempts += end->turn != TURN_LAST; /* a part keeps the number of its batch */
    d->attempt = end->attempts;
    d->type_name = r->definition.is_alarm ? alarm_type_name : config->type_names(config->arg);
    target_send(l->target[end->role], d, ret);
    if (ret->result == TARGET_FAILED && atomic_load(&r->stop))
        return -ECANCELED;
    for (size_t i = 0; i < d->n; i++) {
        item[i]->refused = d->event[i].refused;
        item[i]->delivered = d->event[i].delivered;
        delivered += item[i]->delivered;
    }
    tell_attempt(l, end, item, d->n, probe, (size_t)delivered, ret);
    if (ret->result != TARGET_DONE)
        memcpy(end->error, ret->error, sizeof end->error);
    end->ended_ns = clock_unix_ns();
    return delivered;
}

/* --- steps ------------------------------------------------------------------------------------ */

/* Events that rules make keep the time and the symbol, so a sample has all steps of an event. */
bool item_is_sampled(const struct item *it, uint32_t one_of)
{
    return one_of != 0 &&
           ((it->time_ns ^ it->symbol_hash) * 0x9e3779b97f4a7c15u >> 32) % one_of == 0;
}

struct step *step_make(const struct runner *r, const struct ending *end,
                       sluice_v1_RuleStep_Outcome outcome, bool redriven)
{
    struct step *s = calloc(1, sizeof *s);

    if (s == NULL)
        return NULL;
    s->message = (sluice_v1_RuleStep){ .rule = r->rule.id,
                                       .role = end->role,
                                       .outcome = outcome,
                                       .redriven = redriven,
                                       .begun_ns = end->begun_ns,
                                       .ended_ns = end->ended_ns,
                                       .attempts = end->attempts };
    memcpy(s->message.name, r->rule.name, sizeof s->message.name);
    memcpy(s->message.error, end->error, sizeof s->message.error);
    return s;
}

static void keep_step(struct lane *l, struct step *s)
{
    *l->steps_end = s;
    l->steps_end = &s->next;
}

static int add_steps(struct lane *l, const struct ending *end, sluice_v1_RuleStep_Outcome outcome,
                     struct item *const *item, size_t n)
{
    const struct runner *r = l->runner;
    const bool all = outcome != OUTCOME(DELIVERED) || end->attempts > 1 || l->redrives ||
                     end->role == ROLE_ON_FAILURE;
    sluice_v1_RuleStep *m = NULL;

    for (size_t i = 0; i < n; i++) {
        if (!all && !item_is_sampled(item[i], r->definition.trace))
            continue;
        if (m == NULL || m->places_count == sizeof m->places / sizeof *m->places) {
            struct step *s = step_make(r, end, outcome, l->redrives);

            if (s == NULL)
                return -ENOMEM;
            keep_step(l, s);
            m = &s->message;
        }
        m->places[m->places_count++] = item[i]->place;
    }
    return 0;
}

/* --- a delivery ------------------------------------------------------------------------------- */

static int send_all(struct lane *l, enum target_role role, struct item **item, size_t n,
                    uint64_t more, const struct cause *cause);

static int compensate(struct lane *l, const struct ending *end, struct item **item, size_t n)
{
    const struct target_spec *spec = &l->runner->definition.target[ROLE_ON_FAILURE].spec;
    struct cause cause = { .attempts = end->attempts };
    size_t listed;

    memcpy(cause.error, end->error, sizeof cause.error);
    if (!spec->digest)
        return send_all(l, ROLE_ON_FAILURE, item, n, 0, &cause);
    if (digest_take(l->runner, item, n, &cause))
        return 0;
    listed = n < spec->batch ? n : spec->batch;
    return lane_mail(l, item, listed, n - listed, &cause);
}

/* A letter whose redrive fails stays the letter that it is, and is not compensated again. */
static int give_up(struct lane *l, const struct ending *end, struct item **item, size_t n)
{
    const struct rule_definition *d = &l->runner->definition;
    int e = 0;

    for (size_t i = 0; i < n; i++)
        item[i]->failed = true;
    if (l->redrives)
        return 0;
    l->counts.failed += n;
    if (d->target[ROLE_ON_FAILURE].is_there)
        e = compensate(l, end, item, n);
    return e == 0 && d->dead_letters ? add_steps(l, end, OUTCOME(DEAD), item, n) : e;
}

static int succeed(struct lane *l, enum target_role role, struct item **item, size_t n)
{
    if (role == ROLE_TARGET && l->runner->definition.target[ROLE_ON_SUCCESS].is_there)
        return send_all(l, ROLE_ON_SUCCESS, item, n, 0, NULL);
    *(l->redrives ? &l->counts.redriven : &l->counts.delivered) += n;
    return 0;
}

static void finish(struct lane *l, struct item *const *item, size_t n)
{
    for (size_t i = 0; i < n; i++)
        item[i]->is_finished = true;
    l->finished += n;
}

static int go_on(struct lane *l, const struct ending *end, struct item **item, size_t n)
{
    int e = add_steps(l, end, end->failed ? OUTCOME(FAILED) : OUTCOME(DELIVERED), item, n);

    if (e < 0)
        return e;
    if (end->role == ROLE_ON_FAILURE)
        l->counts.compensated += end->failed ? 0 : n;
    else if (end->failed)
        e = give_up(l, end, item, n);
    else
        e = succeed(l, end->role, item, n);
    if (end->role == ROLE_TARGET)
        finish(l, item, n);
    return e;
}

/* Moves the events that have the marks of item[model] to the front, and keeps the order among them
 * and among the others. Returns their number. */
static size_t gather_alike(struct item **item, size_t n, size_t model)
{
    const struct item *like = item[model];
    size_t alike = 0;

    for (size_t i = model; i < n; i++) {
        struct item *it = item[i];

        if (it->refused != like->refused || it->delivered != like->delivered)
            continue;
        memmove(item + alike + 1, item + alike, (i - alike) * sizeof *item);
        item[alike++] = it;
    }
    return alike;
}

/* Goes on with the events that the last attempt has marked, and moves them to the front. Returns
 * their number, or a negative errno. */
static int pass_on_marked(struct lane *l, const struct ending *end, struct item **item, size_t n)
{
    size_t passed = 0;

    for (size_t i = 0; i < n; i++) {
        struct ending theirs;
        size_t alike;
        int e;

        if (i < passed || (item[i]->refused == NULL && !item[i]->delivered))
            continue;
        theirs = *end;
        alike = gather_alike(item + passed, n - passed, i - passed);
        if (item[passed]->refused != NULL) {
            theirs.failed = true;
            snprintf(theirs.error, sizeof theirs.error, "%s", item[passed]->refused);
            pthread_mutex_lock(&l->runner->lock);
            runner_note(l->runner, theirs.error);
            l->runner->failing[end->role] |= alike == n;
            pthread_mutex_unlock(&l->runner->lock);
        }
        e = go_on(l, &theirs, item + passed, alike);
        if (e < 0)
            return e;
        passed += alike;
    }
    return (int)passed;
}

static bool may_try_parts(struct runner *r, enum target_role role)
{
    bool may;

    pthread_mutex_lock(&r->lock);
    may = overtake_is_worth_trying(r, role) && r->definition.target[role].retry.attempts > 1 &&
          r->breaker[role].state == sluice_v1_RuleHealth_Breaker_CLOSED;
    pthread_mutex_unlock(&r->lock);
    return may;
}

static int send_batch(struct lane *l, struct ending end, struct item **item, size_t n,
                      uint64_t more, const struct cause *cause);

/* One bad event must not take the others of its batch with it. */
static int send_halves(struct lane *l, struct ending end, struct item **item, size_t n,
                       const struct cause *cause)
{
    int e;

    if (end.turn != TURN_LAST)
        end = (struct ending){ .role = end.role, .turn = end.turn };
    e = send_batch(l, end, item, n / 2, 0, cause);
    if (e != 0)
        return e;
    end.failed = end.turn == TURN_LAST && !may_try_parts(l->runner, end.role);
    return end.failed ? go_on(l, &end, item + n / 2, n - n / 2)
                      : send_batch(l, end, item + n / 2, n - n / 2, 0, cause);
}

/* Draws the pause behind so many failures. It stays short in an outage, whose end is not known. */
static uint64_t next_attempt_ns(struct lane *l, const struct ending *end, uint32_t failures)
{
    const struct retry *retry = &l->runner->definition.target[end->role].retry;
    const uint32_t outage_ms = MAX(RETRY_OUTAGE_MS_MAX, retry->interval_ms);
    uint32_t ms;

    l->random = l->random * 1664525u + 1013904223u;
    ms = retry_delay_ms(retry, MAX(failures, 1), l->random);
    return clock_monotonic_ns() + (end->met_outage ? MIN(ms, outage_ms) : ms) * NS_PER_MS;
}

/* Returns 0, a negative errno, or 1 if an early attempt has left events for their turn. */
static int send_batch(struct lane *l, struct ending end, struct item **item, size_t n,
                      uint64_t more, const struct cause *cause)
{
    struct runner *r = l->runner;
    const enum target_role role = end.role;
    const struct rule_target *target = &r->definition.target[role];
    struct delivery d = { .event = l->event,
                          .n = n,
                          .more = more,
                          .error = cause != NULL ? cause->error : NULL,
                          .attempts = cause != NULL ? cause->attempts : 0,
                          .timeout_ns = target->retry.timeout_ms * NS_PER_MS,
                          .unanswered = may_be_under_way(r, role, item[0]),
                          .placed = r->rule.placed,
                          .hash_key = cluster_hash_key(r->host->config->cluster),
                          .stop = &r->stop };
    struct target_outcome o;
    uint64_t from_ns = 0;
    uint32_t used = 0,
             waited = 0; /* since an event was delivered: attempts, and those in outages */

    if (role == ROLE_TARGET && end.turn == TURN_REGULAR) {
        end.attempts = item[0]->early_batch != 0;
        d.unanswered |= item[0]->unanswered;
    }
    do {
        const int delivered = try_target(l, &d, item, from_ns, &end, &o);
        const int passed = delivered < 0 ? delivered : pass_on_marked(l, &end, item, d.n);

        if (passed < 0)
            return passed;
        item += passed;
        d.n -= (size_t)passed;
        if (d.n == 0)
            return 0;
        used = delivered > 0 ? 0 : used + !end.met_outage;
        waited = delivered > 0 ? 0 : waited + end.met_outage;
        from_ns = next_attempt_ns(l, &end, end.met_outage ? waited : used);
    } while (o.result == TARGET_FAILED &&
             (end.turn == TURN_REGULAR ? used < target->retry.attempts
                                       : end.turn == TURN_LAST && end.met_outage));
    if (o.result == TARGET_REFUSED && d.n > 1 && !target->spec.digest)
        return send_halves(l, end, item, d.n, cause);
    if (o.result == TARGET_FAILED && end.turn == TURN_EARLY) {
        for (size_t i = 0; i < d.n; i++) {
            item[i]->early_batch = item[0]->place;
            item[i]->unanswered = d.unanswered;
        }
        return 1;
    }
    end.turn = TURN_LAST;
    /* Parts have other keys, by which a receiver would not know what it has processed. */
    if (o.is_selective && !d.unanswered && d.n > 1 && may_try_parts(r, role))
        return send_halves(l, end, item, d.n, cause);
    end.failed = true;
    return go_on(l, &end, item, d.n);
}

static int send_all(struct lane *l, enum target_role role, struct item **item, size_t n,
                    uint64_t more, const struct cause *cause)
{
    const size_t batch = l->runner->definition.target[role].spec.batch;
    int e = 0;

    for (size_t at = 0; at < n && e == 0; at += batch)
        e = send_batch(l, (struct ending){ .role = role }, item + at,
                       n - at < batch ? n - at : batch, more, cause);
    return e;
}

int lane_deliver_early(struct lane *l, struct item **item, size_t n)
{
    return send_batch(l, (struct ending){ .role = ROLE_TARGET, .turn = TURN_EARLY }, item, n, 0,
                      NULL);
}

int lane_mail(struct lane *l, struct item **item, size_t n, uint64_t more,
              const struct cause *cause)
{
    const uint64_t before = l->counts.compensated;
    int e = send_batch(l, (struct ending){ .role = ROLE_ON_FAILURE }, item, n, more, cause);

    l->counts.compensated += l->counts.compensated > before ? more : 0;
    return e;
}

static void forget_delivery(struct lane *l)
{
    l->steps = NULL;
    l->steps_end = &l->steps;
    l->counts = (sluice_v1_RuleCounts){ 0 };
}

static int redrive_executions(struct lane *l, struct item **item, size_t n)
{
    struct runner *r = l->runner;
    int e = -ECANCELED;

    pthread_mutex_lock(&r->lock);
    if (lane_rest_until(l, lane_pace(&r->redrive.pace_ns, rate_of(l), n, clock_monotonic_ns())))
        e = executions_redrive(r, item, n);
    pthread_mutex_unlock(&r->lock);
    return e;
}

/* Those that have succeeded go to on_success together. */
static int end_executions(struct lane *l, struct item **item, size_t n)
{
    int e = l->redrives ? redrive_executions(l, item, n) : 0;
    size_t succeeded = 0;

    for (size_t i = 0; i < n && e == 0; i++) {
        struct item *it = item[i];
        struct execution *x = it->execution;

        if (x->step != NULL)
            keep_step(l, x->step);
        x->step = NULL;
        if (x->end.failed) {
            e = give_up(l, &x->end, &it, 1);
        } else {
            item[i] = item[succeeded];
            item[succeeded++] = it;
        }
    }
    finish(l, item, n);
    return e == 0 ? succeed(l, ROLE_TARGET, item, succeeded) : e;
}

int lane_deliver(struct lane *l, struct item **item, size_t n, uint64_t more)
{
    int e = l->runner->executions != NULL ? end_executions(l, item, n)
                                          : send_all(l, ROLE_TARGET, item, n, more, NULL);

    if (e < 0) {
        steps_free(l->steps);
        forget_delivery(l);
    }
    return e;
}

void lane_settle(struct lane *l)
{
    struct runner *r = l->runner;

    runner_add_steps(r, l->steps);
    rule_counts_add(&r->counts, &l->counts);
    forget_delivery(l);
}

/* --- the thread ------------------------------------------------------------------------------- */

int lane_begin(struct lane *l)
{
    struct runner *r = l->runner;
    uint32_t batch = 0;
    int e = 0;

    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), BUS_NICE);
    forget_delivery(l);
    l->random = (uint32_t)clock_monotonic_ns();
    for (unsigned role = 0; role < TARGET_ROLES && e == 0; role++) {
        const struct rule_target *t = &r->definition.target[role];

        batch = t->spec.batch > batch ? t->spec.batch : batch;
        if (t->is_there)
            e = target_open(&l->target[role], &t->spec, r->rule.name, role, &r->host->targets);
    }
    l->event = calloc(batch, sizeof *l->event);
    return l->event != NULL ? e : -ENOMEM;
}

void lane_end(struct lane *l)
{
    struct runner *r = l->runner;

    for (unsigned role = 0; role < TARGET_ROLES; role++) {
        target_close(l->target[role]);
        l->target[role] = NULL;
    }
    free(l->event);
    pthread_mutex_lock(&r->lock);
    l->state = LANE_ENDED;
    runner_free_seats(r);
    pthread_mutex_unlock(&r->lock);
    bus_call(r->host->config->signal);
}

/* Waits until a batch is due. With the lock. Returns false if the thread is to end. */
static bool wait_for_batch(struct lane *l)
{
    struct runner *r = l->runner;
    const struct target_spec *spec = &r->definition.target[ROLE_TARGET].spec;
    const uint64_t idle_ns = clock_monotonic_ns() + IDLE_NS;

    while (!atomic_load(&r->stop) && !(r->yields && l->first == NULL)) {
        const uint64_t until_ns =
            l->first != NULL ? l->first->queued_ns + spec->wait_ms * NS_PER_MS : idle_ns;
        const bool full = !spec->digest && l->first != NULL &&
                          (l->waiting >= lane_batch(l) || r->queued_bytes >= RUNNER_QUEUE_BYTES);

        if (r->steps_n >= RUNNER_STEPS_MAX && l->first != NULL)
            (void)thread_wait(&r->changed, &r->lock, THREAD_FOREVER);
        else if (full || clock_monotonic_ns() >= until_ns)
            return l->first != NULL;
        else
            (void)thread_wait(&l->work, &r->lock, until_ns);
    }
    return false;
}

void lane_remove_finished(struct lane *l)
{
    struct runner *r = l->runner;
    struct item **link = &l->first, *before = NULL;
    size_t bytes = 0;

    lane_settle(l);
    while (l->finished > 0) {
        struct item *it = *link;

        if (!it->is_finished) {
            before = it;
            link = &it->next;
            continue;
        }
        *link = it->next;
        l->last = it->next != NULL ? l->last : before;
        l->finished--;
        bytes += sizeof *it + it->bytes;
        if (r->executions != NULL)
            executions_finish(r, it->execution);
        else
            item_free(it);
    }
    if (r->executions != NULL)
        executions_tend(r);
    else
        runner_unqueue(r, bytes);
}

/* A batch that was tried early keeps its members, and so its key. No other event of their groups
 * waits before them. Returns the number of events. */
static size_t take_batch(struct lane *l, struct item **ret)
{
    const uint64_t early_batch = l->first->early_batch;
    size_t n = 0;

    for (struct item *it = l->first; it != NULL && n < lane_batch(l); it = it->next) {
        if (it->early_batch == early_batch) {
            it->is_taken = true;
            ret[n++] = it;
        } else if (early_batch == 0) {
            break;
        }
    }
    return n;
}

/* Delivers one batch. With the lock, which is free meanwhile. */
static int deliver_next(struct lane *l, struct item **item)
{
    struct runner *r = l->runner;
    const uint64_t more = l->more, more_place = l->more_place;
    const size_t n = take_batch(l, item);
    int e;

    l->waiting -= (uint32_t)n;
    l->more = 0;
    pthread_mutex_unlock(&r->lock);
    e = lane_deliver(l, item, n, more);
    pthread_mutex_lock(&r->lock);
    if (e < 0)
        return e;
    if (more > 0 && item[0]->failed) { /* those that were only counted are matched again */
        r->back_to = more_place;
        atomic_store(&r->stop, true);
    } else {
        l->counts.delivered += more;
    }
    lane_remove_finished(l);
    return 0;
}

void lane_begin_again(struct lane *l, const char *why)
{
    runner_note(l->runner, why);
    (void)lane_rest_until(l, clock_monotonic_ns() + AGAIN_NS);
    atomic_store(&l->runner->stop, true);
}

void lane_main(void *lane)
{
    struct lane *l = lane;
    struct runner *r = l->runner;
    struct item **item = calloc(lane_batch(l), sizeof(struct item *));
    int e = lane_begin(l) == 0 && item != NULL ? 0 : -ENOMEM;

    pthread_mutex_lock(&r->lock);
    while (e == 0 && wait_for_batch(l))
        e = deliver_next(l, item);
    if (e == -ENOMEM)
        lane_begin_again(l, "the node has no memory for a delivery");
    pthread_mutex_unlock(&r->lock);
    free(item);
    lane_end(l); /* for events that come meanwhile, runner_tend() starts another thread */
}
