/*
 * job.c - the runner of job.h and pause.h.
 *
 * All jobs sleep on one futex, each with a bit of its own and the bits of its events. So the
 * cluster thread wakes them without a lock that a thread of the lowest priority might hold.
 */
#include "base/job/job.h"

#include <linux/futex.h>
#include <string.h>
#include <sys/param.h>
#include <sys/syscall.h>

#include "base/format_rest.h"
#include "base/job/pause.h"
#include "base/report.h"
#include "base/thread/step_back.h"

/* Half of the usual size, since vm.overcommit_memory=2 counts all of each stack. */
#define STACK_BYTES (4u << 20)

#define EVENTS       4u
#define RELAPSES     5u               /* so many failures with little between them are a circle */
#define CIRCLE_STEPS 8u               /* so many good steps in a row are more than little */
#define REPORT_NS    (600 * NS_PER_S) /* between two warnings about one failure */

static_assert(JOB_ON_RANGES == 1 << (EVENTS - 1), "each event has a counter");

/* `armed` has the events that a step may have missed, so only the first one of each is counted. */
static alignas(64) _Atomic unsigned armed;
static alignas(64) _Atomic uint32_t bell, told[EVENTS];

static pthread_mutex_t list_lock = PTHREAD_MUTEX_INITIALIZER;
static struct job *list;
static unsigned started;
static const struct job_gate *gate;

static alignas(64) _Atomic uint64_t given_bytes, signed_index;
static alignas(64) _Atomic uint64_t pause_until_ns;
static _Atomic uint32_t pausing_bits; /* of the jobs that have ever paused */
static _Atomic bool is_demanded;
static thread_local struct job *own_job; /* NULL on other threads, and in the simulator */

static void run(struct job *j);

/* --- the system as the driver ----------------------------------------------------------------- */

static uint64_t system_now_ns(const struct job *j) { return clock_monotonic_ns(); }
static uint64_t system_unix_ns(const struct job *j) { return clock_unix_ns(); }
static uint32_t system_random(const struct job *j) { return arc4random(); }
static void system_join(struct job *j) { thread_join(&j->thread); }

/* Where the system refuses a priority, the job is as well without. */
static void take_own_priority(const struct job *j)
{
    if (j->kind->priority == JOB_LOW)
        step_back_a_little();
    else if (j->kind->priority == JOB_IDLE)
        step_back();
}

static void system_main(void *arg)
{
    struct job *j = arg;

    pthread_mutex_lock(&list_lock);
    j->thread_id = gettid();
    if (j->hurry_ns == 0)
        take_own_priority(j);
    pthread_mutex_unlock(&list_lock);
    own_job = j;
    run(j);
}

static int system_start(struct job *j, void (*unused)(struct job *j))
{
    char name[16];

    snprintf(name, sizeof name, "sluice-%s", j->kind->name);
    j->thread.stack_bytes = STACK_BYTES;
    return thread_start(&j->thread, name, system_main, j);
}

static void system_wait(struct job *j, const _Atomic uint32_t *word, uint32_t seen, uint32_t bits,
                        uint64_t until_ns)
{
    const struct timespec until = clock_timespec(until_ns);

    (void)syscall(SYS_futex, word, FUTEX_WAIT_BITSET_PRIVATE, seen,
                  until_ns == THREAD_FOREVER ? NULL : &until, NULL, bits);
}

static void system_ring(const _Atomic uint32_t *word, uint32_t bits)
{
    (void)syscall(SYS_futex, word, FUTEX_WAKE_BITSET_PRIVATE, INT32_MAX, NULL, NULL, bits);
}

static const struct job_driver *driver = &(const struct job_driver){
    system_now_ns, system_unix_ns, system_random, system_start,
    system_join,   system_wait,    system_ring,
};

void jobs_drive(const struct job_driver *d)
{
    assert(list == NULL);
    driver = d;
}

void jobs_set_gate(const struct job_gate *g)
{
    assert(list == NULL);
    gate = g;
}

uint64_t job_now_ns(const struct job *j) { return driver->now_ns(j); }
uint64_t job_unix_ns(const struct job *j) { return driver->unix_ns(j); }
uint32_t job_random(const struct job *j) { return driver->random(j); }

/* --- positions and hurry ---------------------------------------------------------------------- */

void job_reach(struct job *j, uint64_t history, uint64_t index)
{
    pthread_mutex_lock(&list_lock);
    j->status.position = (struct job_position){ true, history, index };
    pthread_mutex_unlock(&list_lock);
}

void job_describe(struct job *j, const char *text)
{
    pthread_mutex_lock(&list_lock);
    if (j->status.state == JOB_RESTS) /* otherwise the text is the reason for that state */
        snprintf(j->status.text, sizeof j->status.text, "%s", text);
    pthread_mutex_unlock(&list_lock);
}

void jobs_hurry(const char *name)
{
    pthread_mutex_lock(&list_lock);
    for (struct job *j = list; j != NULL; j = j->next) {
        if (strcmp(j->kind->name, name) != 0)
            continue;
        if (j->hurry_ns == 0 && j->thread_id != 0 && j->kind->priority != JOB_NORMAL)
            step_forward(j->thread_id);
        j->hurry_ns = job_now_ns(j) + JOB_HURRY_NS;
        if (j->kind->pauses)
            jobs_demand();
        if (j->failures_in_row == 0)
            job_wake(j);
    }
    pthread_mutex_unlock(&list_lock);
}

bool job_is_hurried(const struct job *j) { return j->hurry_ns != 0 && job_now_ns(j) < j->hurry_ns; }

/* On the job's thread: takes its own priority again, once the time of the hurry is over. */
static void end_hurry(struct job *j, uint64_t now_ns)
{
    pthread_mutex_lock(&list_lock);
    if (now_ns >= j->hurry_ns) {
        j->hurry_ns = 0;
        take_own_priority(j);
    }
    pthread_mutex_unlock(&list_lock);
}

/* --- waking and sleeping ---------------------------------------------------------------------- */

static void ring(uint32_t bits)
{
    bell++;
    driver->ring(&bell, bits);
}

void job_wake(struct job *j)
{
    const uint32_t bit = atomic_exchange(&j->is_woken, true) ? 0 : j->bit;

    if (bit != 0)
        ring(bit);
}

void jobs_tell(unsigned events)
{
    assert(events < 1u << EVENTS);
    atomic_thread_fence(memory_order_seq_cst);
    if ((armed & events) == 0)
        return;
    events &= atomic_fetch_and(&armed, ~events);
    for (unsigned i = 0; i < EVENTS; i++)
        told[i] += events >> i & 1;
    if (events != 0)
        ring(events);
}

static uint32_t count_told(unsigned events)
{
    uint32_t n = 0;

    for (unsigned i = 0; i < EVENTS; i++)
        n += events >> i & 1 ? told[i] : 0;
    return n;
}

/* Sleeps until the step is due. An event after `seen` makes it due at paced_ns. */
static void rest(struct job *j, unsigned events, uint32_t seen, uint64_t paced_ns)
{
    for (;;) {
        const uint32_t rung = bell;

        if (events != 0 && count_told(events) != seen) {
            job_due(j, paced_ns);
            events = 0;
        }
        if (job_stops(j) || j->is_woken || job_now_ns(j) >= j->due_ns)
            return;
        driver->wait(j, &bell, rung, j->bit | events, j->due_ns);
    }
}

bool job_sleep_until(struct job *j, uint64_t at_ns)
{
    j->progress_ns = 0;
    for (uint32_t rung = bell; !job_stops(j) && job_now_ns(j) < at_ns; rung = bell)
        driver->wait(j, &bell, rung, j->bit, at_ns);
    job_progress(j);
    return !job_stops(j);
}

void job_due(struct job *j, uint64_t at_ns) { j->due_ns = MIN(j->due_ns, at_ns); }

void job_progress(struct job *j)
{
    const uint64_t now_ns = job_now_ns(j);

    j->progress_ns = MAX(now_ns, 1);
    if (j->hurry_ns != 0 && now_ns >= j->hurry_ns && thread_is_self(&j->thread))
        end_hurry(j, now_ns);
}

/* --- the pause -------------------------------------------------------------------------------- */

void jobs_give(uint64_t bytes) { given_bytes += bytes; }
uint64_t jobs_given_bytes(void) { return given_bytes; }
void jobs_give_signed(uint64_t index) { signed_index = index; }
uint64_t jobs_signed_index(void) { return signed_index; }
void jobs_demand(void) { is_demanded = true; }
bool jobs_take_demand(void) { return atomic_exchange(&is_demanded, false); }
bool jobs_are_paused(uint64_t now_ns) { return now_ns < pause_until_ns; }

static _Atomic uint64_t index_pass_ns, pace_until_ns, slowed_until_ns, slowed_count;
static _Atomic uint32_t paced_per_s;

void jobs_set_index_pass_ns(uint64_t begun_ns) { index_pass_ns = begun_ns; }
uint64_t jobs_index_pass_ns(void) { return index_pass_ns; }

void jobs_pace_until(uint64_t until_ns, uint32_t events_per_s)
{
    paced_per_s = events_per_s;
    pace_until_ns = until_ns;
}

uint32_t jobs_paced_per_s(uint64_t now_ns) { return now_ns < pace_until_ns ? paced_per_s : 0; }

void jobs_note_slowed(uint64_t now_ns)
{
    slowed_until_ns = now_ns + 5 * NS_PER_S;
    slowed_count++;
}

uint64_t jobs_slowed_count(void) { return slowed_count; }
bool jobs_slow_producers(uint64_t now_ns) { return now_ns < slowed_until_ns; }

static uint64_t backlog_of(const struct job *j)
{
    const uint64_t done = j->done_bytes, given = given_bytes;

    assert(done <= given);
    return given - done;
}

uint64_t jobs_backlog_bytes(void)
{
    uint64_t most = 0;

    pthread_mutex_lock(&list_lock);
    for (const struct job *j = list; j != NULL; j = j->next) {
        const uint64_t bytes = j->has_caught_up ? backlog_of(j) : JOBS_BACKLOG_UNKNOWN;

        if (j->kind->pauses)
            most = MAX(most, bytes);
    }
    pthread_mutex_unlock(&list_lock);
    return most;
}

uint64_t jobs_pacing_bytes(void)
{
    uint64_t most = 0;

    pthread_mutex_lock(&list_lock);
    for (const struct job *j = list; j != NULL; j = j->next) {
        if (j->kind->paces && j->has_caught_up && j->status.state == JOB_RESTS &&
            j->kept_back == NULL)
            most = MAX(most, backlog_of(j));
    }
    pthread_mutex_unlock(&list_lock);
    return most;
}

void jobs_pause_until(uint64_t until_ns)
{
    const uint64_t before_ns = atomic_exchange(&pause_until_ns, until_ns);

    if (until_ns < before_ns && pausing_bits != 0)
        ring(pausing_bits);
}

static void sit_out_pause(struct job *j)
{
    if (!j->kind->pauses || pause_until_ns == 0)
        return;
    pausing_bits |= j->bit;
    for (;;) {
        const uint32_t rung = bell;
        const uint64_t until_ns = pause_until_ns, now_ns = job_now_ns(j);

        if (job_stops(j) || now_ns >= until_ns)
            break;
        if (j->paused_ns == 0)
            j->paused_ns = now_ns;
        driver->wait(j, &bell, rung, j->bit, until_ns);
    }
    j->paused_ns = 0;
}

void job_beat(void)
{
    if (own_job != NULL)
        atomic_fetch_add_explicit(&own_job->beats, 1, memory_order_relaxed);
}

void job_pause_point(void)
{
    if (own_job != NULL)
        sit_out_pause(own_job);
}

/* --- steps ------------------------------------------------------------------------------------ */

int job_fail(struct job *j, int e, const char *format, ...)
{
    assert(e < 0);
    FORMAT_REST(j->why, sizeof j->why, format);
    return e;
}

void job_fail_in_part(struct job *j, const char *why)
{
    (void)job_fail(j, -EIO, "%s", why);
    j->fails_in_part = true;
}

/* A failure ends only with a step that succeeds, since one that waits has shown nothing. */
static void note_result(struct job *j, int e, uint64_t now_ns)
{
    const struct job_kind *k = j->kind;
    struct job_status *s = &j->status;
    const bool fails = e < 0 && e != -EAGAIN, has_failed = j->failures_in_row > 0;
    const char *what = fails ? k->failure : NULL;

    pthread_mutex_lock(&list_lock);
    if (e == 0 || (e > 0 && s->state != JOB_RESTS))
        s->text[0] = '\0';
    s->steps++;
    s->failures += fails && !(j->fails_in_part && has_failed);
    if (!has_failed && (fails || s->state != JOB_WAITS))
        j->since_ns = now_ns;
    j->failures_in_row = e >= 0 ? 0 : j->failures_in_row + fails;
    s->state = e >= 0                                      ? JOB_RESTS
               : j->failures_in_row + j->fails_in_part > 1 ? JOB_FAILS
                                                           : JOB_WAITS;
    if (e < 0 && (fails || !has_failed))
        snprintf(s->text, sizeof s->text, "%s%s%.*s", what ?: "", what != NULL ? ": " : "",
                 (int)(sizeof s->text - 3 - strlen(what ?: "")),
                 j->why[0] != '\0' || !fails ? j->why : strerror(-e));
    j->progress_ns = 0;
    pthread_mutex_unlock(&list_lock);
    if (fails && (!has_failed || now_ns >= j->reported_ns + REPORT_NS)) {
        report_warn(k->report, "%s", s->text);
        j->reported_ns = now_ns;
    } else if (has_failed && e >= 0) {
        report_info("job_recovered", "the job %s works again", k->name);
    }
}

struct circle {
    unsigned failures, steps; /* the good steps since the last failure */
};

/* A job that keeps failing between steps with more to do has not recovered, unless it says that it
 * makes progress. Returns whether this is such a step. */
static bool goes_in_circles(struct circle *c, int e, bool has_progressed)
{
    assert(c->failures <= RELAPSES && c->steps < CIRCLE_STEPS);
    if (e < 0 && e != -EAGAIN)
        *c = (struct circle){ MIN(c->failures + 1, RELAPSES), 0 };
    else if (e == 0 || (e > 0 && (has_progressed || ++c->steps >= CIRCLE_STEPS)))
        *c = (struct circle){ 0 };
    return e > 0 && c->failures == RELAPSES;
}

static void run(struct job *j)
{
    const struct job_kind *k = j->kind;
    struct circle circle = { 0 };

    for (;;) {
        uint64_t now_ns, began_ns, began_bytes;
        uint32_t seen;
        bool circles;
        int e;

        sit_out_pause(j);
        if (gate != NULL)
            gate->begin(j);
        if (job_stops(j))
            break;
        seen = count_told(k->events);
        armed |= k->events;
        j->is_woken = false;
        j->due_ns = THREAD_FOREVER;
        j->why[0] = '\0';
        j->fails_in_part = false;
        job_progress(j);
        began_ns = j->progress_ns;
        began_bytes = given_bytes;
        e = k->step(j->arg, j);
        if (job_stops(j))
            break;
        if (e == 0) {
            j->done_bytes = began_bytes;
            j->has_caught_up = true;
        }
        now_ns = job_now_ns(j);
        circles = goes_in_circles(&circle, e, j->progress_ns != began_ns);
        note_result(j, j->fails_in_part ? -EIO : circles ? -EAGAIN : e, now_ns);
        j->retry_ns = e >= 0 ? 0 : MIN(MAX(2 * j->retry_ns, k->retry_ns_min), k->retry_ns_max);
        if (e < 0 && e != -EAGAIN)
            j->due_ns = THREAD_FOREVER;
        if (e != 0)
            job_due(j, now_ns + j->retry_ns);
        if (gate != NULL)
            gate->end(j);
        rest(j, e >= 0 || e == -EAGAIN ? k->events : 0, seen, now_ns + k->pace_ns);
    }
    if (gate != NULL)
        gate->end(j);
}

/* --- the list --------------------------------------------------------------------------------- */

static struct job **place_of(const struct job *j)
{
    struct job **at = &list;

    while (*at != NULL && *at != j)
        at = &(*at)->next;
    return at;
}

/* Returns whether it was in the list. */
static bool unlist(struct job *j)
{
    struct job **at;
    bool was_listed;

    pthread_mutex_lock(&list_lock);
    at = place_of(j);
    was_listed = *at != NULL;
    if (was_listed)
        *at = j->next;
    pthread_mutex_unlock(&list_lock);
    return was_listed;
}

int job_start(struct job *j, const struct job_kind *kind, void *arg)
{
    int e;

    assert(strlen(kind->name) <= 8 && kind->report != NULL && kind->events < 1u << EVENTS);
    assert(!(kind->pauses || kind->paces) || (kind->events & JOB_ON_LOG));
    assert(kind->retry_ns_min > 0 && kind->retry_ns_min <= kind->retry_ns_max);
    assert(kind->failure == NULL || strlen(kind->failure) < JOB_TEXT_BYTES / 2);
    pthread_mutex_lock(&list_lock);
    assert(*place_of(j) == NULL);
    j->kind = kind;
    j->arg = arg;
    j->next = NULL;
    j->bit = 1u << (EVENTS + started++ % (32 - EVENTS));
    j->thread.stop = false;
    j->status = (struct job_status){ kind, .state = JOB_RESTS };
    j->retry_ns = j->failures_in_row = 0;
    *place_of(j) = j;
    pthread_mutex_unlock(&list_lock);
    e = driver->start(j, run);
    if (e < 0)
        (void)unlist(j);
    return e;
}

void job_stop(struct job *j)
{
    if (!unlist(j))
        return;
    j->thread.stop = true;
    ring(j->bit);
    driver->join(j);
    j->hurry_ns = 0;
    j->thread_id = 0;
}

/* With the lock. */
static void fill_status(const struct job *j, struct job_status *ret)
{
    const uint64_t progress_ns = j->progress_ns, paused_ns = j->paused_ns, now_ns = job_now_ns(j);
    const uint64_t patience_ns = j->kind->patience_ns ?: JOB_PATIENCE_NS;
    const char *kept_back = j->kept_back;

    *ret = j->status;
    if (kept_back != NULL && ret->state != JOB_FAILS) {
        ret->state = JOB_WAITS;
        snprintf(ret->text, sizeof ret->text, "%s", kept_back);
        return;
    }
    if (paused_ns != 0 && ret->state != JOB_FAILS) {
        ret->state = JOB_PAUSES;
        ret->for_ns = now_ns - paused_ns;
        ret->backlog_bytes = backlog_of(j);
        snprintf(ret->text, sizeof ret->text,
                 "receipts go first in a burst; its backlog is %llu MiB",
                 (unsigned long long)(ret->backlog_bytes >> 20));
        return;
    }
    if (ret->state != JOB_RESTS) {
        ret->for_ns = now_ns - j->since_ns;
    } else if (progress_ns != 0) {
        ret->state = JOB_WORKS;
        ret->for_ns = now_ns - progress_ns;
    }
    if (ret->state != JOB_FAILS && ret->for_ns > patience_ns)
        ret->state = JOB_STALLS;
}

void job_status(struct job *j, struct job_status *ret)
{
    *ret = (struct job_status){ .state = JOB_RESTS };
    pthread_mutex_lock(&list_lock);
    if (*place_of(j) != NULL)
        fill_status(j, ret);
    pthread_mutex_unlock(&list_lock);
}

void jobs_each(void (*fn)(void *arg, const struct job_status *s), void *arg)
{
    struct job_status s;

    pthread_mutex_lock(&list_lock);
    for (const struct job *j = list; j != NULL; j = j->next) {
        fill_status(j, &s);
        fn(arg, &s);
    }
    pthread_mutex_unlock(&list_lock);
}
