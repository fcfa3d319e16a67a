/*
 * runner.c - see runner.h.
 *
 * A node has one seat for 16 descriptors of RLIMIT_NOFILE, and at most 4,096. A Kafka target takes
 * four. The last sixteenth of the descriptors is kept for rules, so producers cannot use it.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/format_rest.h"
#include "base/report.h"
#include "base/thread/thread.h"
#include "base/utf8.h"
#include "deliver/lane.h"
#include "store/rules/unfinished.h"

#define KAFKA_SEATS 4u /* librdkafka has a thread and three descriptors for each broker */

static_assert(RULE_CONCURRENCY_MAX <= 64, "a bit for each lane");
static_assert(RULE_CONCURRENCY_MAX * sizeof(uint64_t) == sizeof((sluice_v1_RuleState *)0)->lanes,
              "a place for each lane");
static_assert(TARGET_ERROR_BYTES == sizeof((sluice_v1_RuleStep *)0)->error &&
                  TARGET_ERROR_BYTES == sizeof((sluice_v1_RuleHealth *)0)->error,
              "rule.options");

/* --- lanes and their threads ------------------------------------------------------------------ */

/* Three lanes are for redrives, for the digest of failures, and for executions. */
static uint32_t lanes_of(const struct runner *r) { return r->definition.concurrency + 3; }

static struct lane *lane_of(struct runner *r, uint32_t i)
{
    if (i < r->definition.concurrency)
        return &r->lane[i];
    i -= r->definition.concurrency;
    return i == 0 ? &r->redrive.lane : i == 1 ? &r->digest.lane : &r->executor;
}

void runner_note(struct runner *r, const char *error)
{
    snprintf(r->health.error, sizeof r->health.error, "%s", error);
    utf8_end_whole(r->health.error);
    r->health.error_ns = clock_unix_ns();
}

void runner_add_steps(struct runner *r, struct step *first)
{
    for (struct step *s = first; s != NULL; s = s->next) {
        *r->steps_end = s;
        r->steps_end = &s->next;
        r->steps_n++;
    }
    if (first != NULL && r->steps_n >= RUNNER_STEPS_MAX / 2)
        bus_call(r->host->config->signal);
}

void runner_unqueue(struct runner *r, size_t bytes)
{
    const size_t before = atomic_fetch_sub(&r->queued_bytes, bytes);

    if (before >= RUNNER_QUEUE_BYTES && before - bytes < RUNNER_QUEUE_BYTES)
        wake_up(r->host->scanner);
}

void lane_append(struct lane *l, struct item *it)
{
    it->next = NULL;
    *(l->first != NULL ? &l->last->next : &l->first) = it;
    l->last = it;
    l->waiting++;
}

static uint32_t seats_of(const struct rule_definition *d)
{
    uint32_t n = d->flow.machine != NULL;

    for (unsigned role = 0; role < TARGET_ROLES; role++) {
        if (d->target[role].is_there)
            n += d->target[role].spec.kind == TARGET_KAFKA ? KAFKA_SEATS : 1;
    }
    return n;
}

/* A flow needs its executor beside a lane, so the executor is like a first thread, and does not
 * count as one. */
static bool take_seats(struct runner *r, const struct lane *l)
{
    struct seats *s = r->host->seats;
    const bool is_first = l == &r->executor || r->threads == (r->executor.state == LANE_RUNS);
    const uint32_t max = is_first ? s->max : s->max / 4;
    uint32_t taken = atomic_load(&s->taken);

    do {
        if (taken + r->lane_seats > max)
            return false;
    } while (!atomic_compare_exchange_weak(&s->taken, &taken, taken + r->lane_seats));
    r->threads++;
    return true;
}

void runner_free_seats(struct runner *r)
{
    assert(r->threads > 0);
    r->threads--;
    atomic_fetch_sub(&r->host->seats->taken, r->lane_seats);
}

static void yield_seats(struct runner *r)
{
    for (uint32_t i = 0; i < r->definition.concurrency && !r->yields; i++) {
        if (r->lane[i].first == NULL)
            pthread_cond_signal(&r->lane[i].work);
    }
    r->yields = true;
}

/* runner_tend() tries again, and the next attempt ends the failing. */
static void note_no_thread(struct runner *r, const char *error)
{
    if (!r->failing[ROLE_TARGET] || strcmp(error, r->health.error) != 0)
        runner_note(r, error);
    r->failing[ROLE_TARGET] = true;
}

static void wait_for_seats(struct runner *r)
{
    static struct report_limit limit;

    report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "rules_take_turns",
                 "deliveries of the rule %s wait for others, because too many targets are in use: "
                 "the node has %u seats for them (RLIMIT_NOFILE / %u, at most %u)",
                 r->rule.name, r->host->seats->max, RUNNER_SEAT_FILES, RUNNER_SEATS_MAX);
    yield_seats(r);
    if (r->threads > 0)
        return;
    atomic_store(&r->host->seats->wanted_ns, clock_monotonic_ns() + NS_PER_S);
    note_no_thread(r, "other rules use all connections that the leader may open for targets");
}

void lane_start(struct lane *l, thread_fn run)
{
    if (l->state == LANE_RUNS || atomic_load(&l->runner->stop))
        return;
    thread_join(&l->thread);
    l->state = LANE_IDLE;
    if (!take_seats(l->runner, l)) {
        wait_for_seats(l->runner);
        return;
    }
    l->thread.stack_bytes = TARGET_STACK_BYTES;
    l->state =
        thread_start(&l->thread, l == &l->runner->executor ? "sluice-flow" : "sluice-deliver", run,
                     l) == 0
            ? LANE_RUNS
            : LANE_IDLE;
    if (l->state == LANE_IDLE) {
        runner_free_seats(l->runner);
        note_no_thread(l->runner, "the system gives the node no more threads");
    }
}

/* --- opening and closing ---------------------------------------------------------------------- */

/* Every execution would fail at once and become a dead letter, so the rule waits for a leader that
 * has its functions. */
static void check_functions(struct runner *r)
{
    char why[TARGET_ERROR_BYTES];
    const char *state;

    r->is_broken = rule_functions_check(&r->definition, &r->host->config->config->rules, &state,
                                        why) == -ENOENT;
    if (r->is_broken)
        runner_complain(r, true, "the leader cannot run the flow: %s", why);
}

static uint32_t inherited_places(const struct runner *r)
{
    return r->rule.lists_unfinished ? 0 : r->rule.lanes_count;
}

/* Each group lies within one that the last runner has left a place for, whatever its concurrency
 * was. If possible, all lanes get the same number of groups. */
static uint32_t count_groups(const struct runner *r)
{
    const uint32_t had = inherited_places(r) ?: 1, lanes = r->definition.concurrency ?: 1;
    const uint32_t most = RULE_CONCURRENCY_MAX - RULE_CONCURRENCY_MAX % had;
    uint32_t n = most;

    while (n % lanes != 0)
        n -= had;
    return n > 0 ? n : most;
}

int runner_open(struct runner **ret, const struct runner_host *host,
                const sluice_v1_RuleState *rule, const char *definition)
{
    struct rule_definition d;
    struct text_fault fault;
    int e = rule_definition_parse(&d, definition, rule->definition_bytes, &fault);
    struct runner *r;

    if (e < 0)
        rule_definition_fini(&d);
    r = e != -ENOMEM ? calloc(1, sizeof *r + d.concurrency * sizeof r->lane[0]) : NULL;
    if (r == NULL || (d.flow.machine != NULL && executions_open(r) < 0)) {
        free(r);
        rule_definition_fini(&d);
        return -ENOMEM;
    }
    r->host = host;
    r->rule = *rule;
    unfinished_take_lanes(&r->rule);
    r->listed_end = unfinished_end(&r->rule);
    r->definition = d;
    r->is_broken = e < 0 || !host->config->config->rules.enabled;
    r->lane_seats = seats_of(&d);
    r->groups = count_groups(r);
    r->scanned = rule->place;
    r->scanned_ns = rule->health.waiting_ns;
    r->health = rule->health;
    r->steps_end = &r->steps;
    pthread_mutex_init(&r->lock, NULL);
    for (uint32_t i = 0; i < lanes_of(r); i++)
        lane_of(r, i)->runner = r;
    r->redrive.lane.redrives = true;
    if (e < 0) /* a later release has written it */
        runner_complain(r, true, "the leader cannot read the rule: %s", fault.sentence);
    else if (r->is_broken)
        runner_complain(r, true,
                        "the leader runs no rules: its configuration has rules.enabled: false");
    else
        check_functions(r);
    *ret = r;
    return 0;
}

void runner_inherit(struct runner *r, uint64_t index)
{
    r->inherited = index;
    r->inherited_ns = clock_monotonic_ns();
}

void runner_keep_failing(struct runner *r)
{
    const sluice_v1_RuleHealth *was = &r->rule.health;

    r->failing[ROLE_TARGET] = was->failing && !was->leader_fails;
}

void runner_stop(struct runner *r)
{
    pthread_mutex_lock(&r->lock);
    atomic_store(&r->stop, true);
    pthread_cond_broadcast(&r->changed);
    for (uint32_t i = 0; i < r->definition.concurrency; i++)
        pthread_cond_signal(&r->lane[i].work);
    if (r->executions != NULL)
        wake_up(&r->executions->wake);
    pthread_mutex_unlock(&r->lock);
}

bool runner_has_ended(struct runner *r)
{
    bool ended = atomic_load(&r->stop);

    if (!ended)
        return false;
    runner_stop(r); /* a lane that has stopped the runner has not told the others */
    pthread_mutex_lock(&r->lock);
    for (uint32_t i = 0; i < lanes_of(r); i++)
        ended = ended && lane_of(r, i)->state != LANE_RUNS;
    pthread_mutex_unlock(&r->lock);
    return ended;
}

void runner_join(struct runner *r)
{
    runner_stop(r);
    for (uint32_t i = 0; i < lanes_of(r); i++) {
        struct lane *l = lane_of(r, i);
        bool has_thread;

        pthread_mutex_lock(&r->lock);
        has_thread = l->state != LANE_IDLE;
        pthread_mutex_unlock(&r->lock);
        if (has_thread)
            thread_join(&l->thread);
        l->state = LANE_IDLE;
    }
}

void runner_close(struct runner *r)
{
    if (r == NULL)
        return;
    runner_join(r);
    for (uint32_t i = 0; i < lanes_of(r); i++) {
        struct lane *l = lane_of(r, i);

        for (struct item *it = l->first, *next; it != NULL; it = next) {
            next = it->next;
            if (it->execution == NULL)
                item_free(it);
        }
    }
    executions_close(r->executions);
    steps_free(r->steps);
    pthread_mutex_destroy(&r->lock);
    rule_definition_fini(&r->definition);
    free(r);
}

void steps_free(struct step *first)
{
    for (struct step *next; first != NULL; first = next) {
        next = first->next;
        free(first->history);
        free(first);
    }
}

const struct rule_definition *runner_definition(const struct runner *r)
{
    return r->is_broken ? NULL : &r->definition;
}

const sluice_v1_RuleState *runner_rule(const struct runner *r) { return &r->rule; }

/* --- events ----------------------------------------------------------------------------------- */

struct item *item_make(const struct event_out *event, struct key128 key, uint32_t symbol_hash)
{
    struct item *it = malloc(sizeof *it + event_out_bytes(event));

    if (it == NULL)
        return NULL;
    *it = (struct item){ .place = place_make(event->index, event->slot),
                         .time_ns = event->time_ns,
                         .record_ns = event->record_ns,
                         .key = key,
                         .symbol_hash = symbol_hash,
                         .bytes = (uint32_t)event_out_bytes(event),
                         .enrichment_bytes = event->enrichment_bytes };
    event_out_write(event, it->data);
    return it;
}

void item_free(struct item *it)
{
    if (it != NULL)
        execution_free(it->execution);
    free(it);
}

bool runner_has_room(const struct runner *r)
{
    return atomic_load(&r->queued_bytes) < RUNNER_QUEUE_BYTES && !r->is_broken &&
           !atomic_load_explicit(&r->stop, memory_order_relaxed);
}

void runner_give_begin(struct runner *r)
{
    r->given_ns = clock_monotonic_ns();
    r->given_lanes = 0;
    pthread_mutex_lock(&r->lock);
}

/* Has an earlier runner dealt with it? */
static bool is_done(const struct runner *r, uint64_t place, uint32_t symbol_hash)
{
    const uint32_t had = inherited_places(r);

    return (had > 0 && place < r->rule.lanes[symbol_hash % had]) ||
           (place < r->listed_end && unfinished_shows_done(&r->rule, place, &symbol_hash));
}

bool runner_give(struct runner *r, const struct event_out *event, struct key128 key,
                 uint32_t symbol_hash)
{
    const struct target_spec *spec = &r->definition.target[ROLE_TARGET].spec;
    const uint32_t i = symbol_hash % r->groups % r->definition.concurrency;
    struct lane *l = &r->lane[i];
    struct item *it;

    if (is_done(r, place_make(event->index, event->slot), symbol_hash))
        return true;
    /* Half of the queue is for the digest that is being sent. */
    if (spec->digest && l->waiting > 0 &&
        (l->more > 0 || l->waiting >= lane_batch(l) || r->queued_bytes > RUNNER_QUEUE_BYTES / 2)) {
        l->more_place = l->more++ == 0 ? place_make(event->index, event->slot) : l->more_place;
        return true;
    }
    it = item_make(event, key, symbol_hash);
    if (it == NULL || (r->executions != NULL && !executions_give(r, it))) {
        item_free(it);
        return false;
    }
    it->queued_ns = r->given_ns;
    atomic_fetch_add_explicit(&r->queued_bytes, sizeof *it + it->bytes, memory_order_relaxed);
    if (r->executions != NULL)
        return true;
    lane_append(l, it);
    r->given_lanes |= 1ull << i;
    return true;
}

void runner_give_end(struct runner *r)
{
    for (uint64_t lanes = r->given_lanes; lanes != 0; lanes &= lanes - 1)
        lane_start(&r->lane[__builtin_ctzll(lanes)], lane_main);
    if (r->executions != NULL)
        executions_tend(r);
    pthread_mutex_unlock(&r->lock);
    /* With a full queue, no lane's batch gets any larger. */
    if (r->queued_bytes >= RUNNER_QUEUE_BYTES)
        r->given_lanes = UINT64_MAX >> (64 - r->definition.concurrency);
    for (uint64_t lanes = r->given_lanes; lanes != 0; lanes &= lanes - 1)
        pthread_cond_signal(&r->lane[__builtin_ctzll(lanes)].work);
}

void runner_scanned(struct runner *r, uint64_t place, uint64_t time_ns)
{
    atomic_store_explicit(&r->scanned_ns, time_ns, memory_order_relaxed);
    atomic_store_explicit(&r->scanned, place, memory_order_release);
}

uint64_t runner_next(const struct runner *r) { return atomic_load(&r->scanned); }

/* --- reports ---------------------------------------------------------------------------------- */

void runner_complain(struct runner *r, bool failing, const char *format, ...)
{
    char error[TARGET_ERROR_BYTES];

    FORMAT_REST(error, sizeof error, format);
    pthread_mutex_lock(&r->lock);
    if (error[0] != '\0' && (strcmp(error, r->health.error) != 0 || !r->failing[TARGET_ROLES]))
        runner_note(r, error);
    r->failing[TARGET_ROLES] = failing;
    pthread_mutex_unlock(&r->lock);
}

void runner_skipped(struct runner *r)
{
    pthread_mutex_lock(&r->lock);
    r->counts.skips++;
    pthread_mutex_unlock(&r->lock);
}

void runner_passed_backfill(struct runner *r, uint32_t events)
{
    pthread_mutex_lock(&r->lock);
    r->counts.backfilled += events;
    pthread_mutex_unlock(&r->lock);
}

/* A lane that waits for its target holds the rule's place back. The others' places keep the next
 * runner from repeating all that they have delivered since. */
static void tell_lanes(const struct runner *r, uint64_t scanned, sluice_v1_RuleProgress *ret)
{
    const uint32_t lanes = r->definition.concurrency ?: 1, had = inherited_places(r);
    /* A digest's queue lacks the events that it has only counted. */
    const bool has_queues = !r->is_broken && !r->definition.target[ROLE_TARGET].spec.digest;
    const uint64_t end = has_queues ? scanned : ret->place;
    bool by_groups = r->passed > ret->place || r->groups % lanes != 0;
    uint32_t n;

    for (uint32_t i = 0; i < had && lanes % had != 0; i++)
        by_groups |= r->rule.lanes[i] > ret->place;
    n = by_groups ? r->groups : lanes;
    for (uint32_t i = 0; i < n && n > 1; i++) {
        const struct item *first = has_queues ? r->lane[i % lanes].first : NULL;

        while (first != NULL && first->symbol_hash % n != i)
            first = first->next;
        ret->lanes[i] = first != NULL && first->place < end ? first->place : end;
        if (had > 0 && n % had == 0 && r->rule.lanes[i % had] > ret->lanes[i])
            ret->lanes[i] = r->rule.lanes[i % had];
        if (ret->lanes[i] > ret->place)
            ret->lanes_count = (pb_size_t)n;
    }
}

/* The scanner has given all events before `scanned`, so those that no lane has are done. */
static void tell_place(struct runner *r, sluice_v1_RuleProgress *ret)
{
    const uint64_t scanned = atomic_load(&r->scanned);

    ret->place = scanned;
    ret->health.waiting_ns = atomic_load(&r->scanned_ns);
    if (r->executions != NULL) {
        executions_tell_place(r, scanned, ret);
        return;
    }
    for (uint32_t i = 0; i < r->definition.concurrency; i++) {
        struct lane *l = &r->lane[i];

        if (l->first == NULL)
            continue;
        if (l->first->place < ret->place)
            ret->place = l->first->place;
        if (ret->health.waiting_ns == 0 || l->first->record_ns < ret->health.waiting_ns)
            ret->health.waiting_ns = l->first->record_ns;
    }
    if (r->back_to != 0 && r->back_to < ret->place)
        ret->place = r->back_to;
    tell_lanes(r, scanned, ret);
    if (ret->place < r->listed_end) { /* the target was a flow, which has finished later events */
        ret->unfinished.size = r->rule.unfinished.size;
        memcpy(ret->unfinished.bytes, r->rule.unfinished.bytes, ret->unfinished.size);
    }
}

static void tell_health(const struct runner *r, sluice_v1_RuleHealth *ret)
{
    *ret = r->health;
    ret->breaker = sluice_v1_RuleHealth_Breaker_CLOSED;
    ret->failing = ret->leader_fails = r->failing[TARGET_ROLES];
    ret->resumes_ns = r->resumes_ns > clock_unix_ns() ? r->resumes_ns : 0;
    for (unsigned role = 0; role < TARGET_ROLES; role++) {
        /* A compensation is not tried again until another event fails. */
        const bool counts =
            role != ROLE_ON_FAILURE || r->queued_bytes > 0 || r->evidence[role].is_out;

        ret->failing |= r->failing[role] && counts;
        if (ret->breaker == sluice_v1_RuleHealth_Breaker_CLOSED && counts)
            ret->breaker = r->breaker[role].state;
    }
}

static bool redrive_has_ended(const struct runner *r)
{
    return r->redrive.rows > 0 && r->redrive.lane.state != LANE_RUNS;
}

static bool is_dead(const struct step *s)
{
    return s->message.outcome == sluice_v1_RuleStep_Outcome_DEAD;
}

static void take_steps(struct runner *r, bool with_letters, struct step **ret)
{
    struct step *s = r->steps;

    r->steps_end = &r->steps;
    r->steps_n = 0;
    for (; s != NULL; s = s->next) {
        if (with_letters || !is_dead(s)) {
            *ret = s;
            ret = &s->next;
        } else {
            *r->steps_end = s;
            r->steps_end = &s->next;
            r->steps_n++;
        }
    }
    *ret = *r->steps_end = NULL;
}

void runner_report(struct runner *r, uint32_t letter_room, struct report *ret)
{
    sluice_v1_RuleProgress *p = &ret->progress;
    uint32_t letters = 0;

    *ret = (struct report){
        .progress = { .rule = r->rule.id, .placed = r->rule.placed, .has_health = true }
    };
    pthread_mutex_lock(&r->lock);
    for (const struct step *s = r->steps; s != NULL; s = s->next)
        letters += is_dead(s) ? s->message.places_count : 0;
    r->lacks_room = letters > letter_room;
    tell_health(r, &p->health);
    tell_place(r, p);
    if (r->steps_n >= RUNNER_STEPS_MAX)
        pthread_cond_broadcast(&r->changed);
    take_steps(r, !r->lacks_room, &ret->steps);
    if (r->lacks_room) {
        p->place = 0;
        p->health.failing = true;
        p->health.error_ns = r->steps->message.ended_ns;
        snprintf(p->health.error, sizeof p->health.error,
                 "there is no room for more dead letters, so the rule waits: redrive or drop some");
    }
    p->counts = r->counts;
    r->counts = (sluice_v1_RuleCounts){ 0 };
    ret->letters_n = r->redrive.results;
    memcpy(ret->letters, r->redrive.result, r->redrive.results * sizeof ret->letters[0]);
    r->redrive.results = 0;
    if (redrive_has_ended(r))
        r->redrive.rows = 0;
    pthread_mutex_unlock(&r->lock);
}

bool runner_tend(struct runner *r)
{
    bool urgent;

    pthread_mutex_lock(&r->lock);
    r->yields = false;
    if (clock_monotonic_ns() < atomic_load(&r->host->seats->wanted_ns))
        yield_seats(r);
    for (uint32_t i = 0; i < r->definition.concurrency; i++) {
        if (r->lane[i].first != NULL)
            lane_start(&r->lane[i], lane_main);
    }
    if (r->digest.lane.first != NULL)
        lane_start(&r->digest.lane, digest_main);
    if (r->executions != NULL)
        executions_tend(r);
    urgent = (r->steps_n >= RUNNER_STEPS_MAX / 2 && !r->lacks_room) ||
             (redrive_has_ended(r) && r->redrive.results > 0);
    pthread_mutex_unlock(&r->lock);
    return urgent;
}

bool runner_is_idle(struct runner *r)
{
    bool is_idle;

    pthread_mutex_lock(&r->lock);
    is_idle = !r->stop && r->queued_bytes == 0 && r->steps == NULL && r->redrive.rows == 0 &&
              r->digest.lane.state != LANE_RUNS && r->resumes_ns <= clock_unix_ns() &&
              (r->executions == NULL || TAILQ_EMPTY(&r->executions->unfinished));
    /* The breakers of a flow's functions can also change without an execution. */
    if (r->executor.state == LANE_RUNS && r->failing[ROLE_TARGET])
        is_idle = false;
    for (uint32_t i = 0; i < lanes_of(r); i++)
        is_idle = is_idle && lane_of(r, i)->first == NULL;
    pthread_mutex_unlock(&r->lock);
    return is_idle;
}

void runner_redrive(struct runner *r, const sluice_v1_RuleLetterRow *row, unsigned n, uint32_t rate)
{
    assert(n > 0 && n <= RUNNER_REDRIVE_ROWS);
    pthread_mutex_lock(&r->lock);
    if (r->redrive.rows == 0 && !r->is_broken) {
        memcpy(r->redrive.row, row, n * sizeof *row);
        for (unsigned i = 0; i < n; i++)
            r->redrive.left[i] = row[i].redrive;
        r->redrive.rows = n;
        r->redrive.rate = rate;
        lane_start(&r->redrive.lane, redrive_main);
    }
    pthread_mutex_unlock(&r->lock);
}

bool runner_redrives_dropped(struct runner *r, const struct cluster_rules *rules)
{
    uint64_t dropped = 0;

    pthread_mutex_lock(&r->lock);
    for (unsigned i = 0; i < r->redrive.rows && r->redrive.lane.state == LANE_RUNS; i++) {
        const sluice_v1_RuleLetterRow *was = &r->redrive.row[i];
        const uint32_t k = rules_row_from(rules, was->rule, was->first);
        const bool is_there =
            k < rules->rows && rules->row[k].rule == was->rule && rules->row[k].first == was->first;

        dropped |= r->redrive.left[i] & ~(is_there ? rules->row[k].open : 0);
    }
    pthread_mutex_unlock(&r->lock);
    return dropped != 0;
}
