/*
 * budget.c - see budget.h. One lock guards the reservations. Measurements need no lock.
 */
#include "base/job/budget.h"

#include <malloc.h>
#include <sys/param.h>

#include "base/job/job.h"
#include "base/job/pause.h"

#define POLL_NS        (50 * NS_PER_MS) /* nothing signals a stop, or that the base has shrunk */
#define TRIM_NS        (200 * NS_PER_MS)
#define MEASURE_MS_MAX 100u
#define GROWTH_PER_MS  (32u << 20) /* no process touches new memory faster */
#define READER_PARTS   16u         /* readers may always reserve one such part of the limit */
#define JOB_FREE_PARTS 16u         /* jobs fail when only one such part of the limit is free */

static struct budget_config config;
static _Atomic uint64_t limit_bytes; /* the current one; `config` has that of the start */
static _Atomic uint64_t measured_bytes, measure_ns, trim_ns, short_ns, refusals[BUDGET_USERS];
static _Atomic bool has_shortage;
static thread_local const struct reservation *entered;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static struct reservation *waiting; /* the oldest first */
static struct budget_use use[BUDGET_USERS];
static uint64_t base_bytes, jobs_bytes, readers_bytes;

void budget_start(const struct budget_config *c)
{
    assert(jobs_bytes + readers_bytes == 0 && (c->limit_bytes == 0 || c->measure != NULL));
    config = *c;
    limit_bytes = c->limit_bytes;
    measure_ns = 0;
}

static bool is_on(void) { return limit_bytes > 0; }
static bool is_reader(enum budget_user user) { return user >= BUDGET_QUERIES; }
static uint64_t usable(void) { return budget_usable(limit_bytes); }

bool budget_is_tight(void) { return config.is_tight; }
uint64_t budget_index_bytes(void) { return config.index_bytes; }
void budget_enter(const struct reservation *r) { entered = r; }
const struct reservation *budget_entered(void) { return entered; }
bool budget_take_shortage(void) { return atomic_exchange(&has_shortage, false); }

const char *budget_user_name(enum budget_user user)
{
    static const char *const names[BUDGET_USERS] = { "index", "archive", "table", "queries",
                                                     "downloads" };

    assert(user < BUDGET_USERS);
    return names[user];
}

/* --- measured memory -------------------------------------------------------------------------- */

static uint64_t measure_now(void)
{
    const uint64_t bytes = config.measure(), bytes_max = usable();
    const uint64_t safe_ms = (bytes_max - MIN(bytes, bytes_max)) / GROWTH_PER_MS;

    measured_bytes = bytes;
    measure_ns = clock_monotonic_ns() + MIN(MAX(safe_ms, 1), MEASURE_MS_MAX) * NS_PER_MS;
    return bytes;
}

static uint64_t measure_lately(void)
{
    return clock_monotonic_ns() < measure_ns ? measured_bytes : measure_now();
}

/* Returns malloc's free memory to the kernel, so that no task fails because of it. */
static void trim(void)
{
    const uint64_t now_ns = clock_monotonic_ns();
    uint64_t due_ns = trim_ns;

    if (now_ns >= due_ns && atomic_compare_exchange_strong(&trim_ns, &due_ns, now_ns + TRIM_NS))
        (void)malloc_trim(0);
}

static void note_shortage(void)
{
    if (!atomic_exchange(&has_shortage, true))
        jobs_hurry("burst");
}

void budget_set_limit(uint64_t bytes)
{
    assert(is_on() && bytes > 0);
    pthread_mutex_lock(&lock);
    limit_bytes = bytes;
    pthread_mutex_unlock(&lock);
    if (measure_now() > usable()) {
        trim();
        note_shortage();
    }
}

void budget_count_refusal(enum budget_user user)
{
    assert(user < BUDGET_USERS);
    refusals[user]++;
    short_ns = clock_monotonic_ns();
}

bool budget_is_spent(uint64_t more_bytes)
{
    return is_on() && measure_lately() + more_bytes > usable();
}

int budget_check(uint64_t more_bytes)
{
    const enum budget_user user = entered != NULL ? entered->user : BUDGET_INDEX;
    const uint64_t limit = limit_bytes;
    const uint64_t bytes_max = is_reader(user) ? usable() : limit - limit / JOB_FREE_PARTS;

    if (!is_on() || measure_lately() + more_bytes <= bytes_max)
        return 0;
    trim();
    if (measure_now() + more_bytes <= bytes_max)
        return 0;
    if (!is_reader(user)) /* a reader may retry, so it is counted when it is refused */
        budget_count_refusal(user);
    note_shortage();
    return BUDGET_SHORT;
}

/* --- reservations, with the lock -------------------------------------------------------------- */

/* Updates the base from a measurement, and returns the budget. */
static uint64_t update_budget(uint64_t used)
{
    base_bytes = MIN(MAX(base_bytes, used - MIN(jobs_bytes + readers_bytes, used)), used);
    return usable() - MIN(base_bytes, usable());
}

static bool fits(const struct reservation *r)
{
    const uint64_t used = config.is_tight ? measure_now() : measure_lately();
    const uint64_t budget = update_budget(used);

    if (!is_reader(r->user))
        return jobs_bytes + readers_bytes + r->bytes <= budget;
    if (MAX(jobs_bytes, config.job_bytes) + readers_bytes + r->bytes <= budget)
        return true;
    return used + r->bytes <= usable() &&
           (use[r->user].tasks == 0 || readers_bytes + r->bytes <= limit_bytes / READER_PARTS);
}

/* All jobs share one queue, and each kind of reader has its own. */
static bool is_next(const struct reservation *r)
{
    for (const struct reservation *w = waiting; w != NULL && w != r; w = w->next) {
        if (is_reader(r->user) ? w->user == r->user : !is_reader(w->user))
            return false;
    }
    return true;
}

static void grant(struct reservation *r)
{
    assert(!r->is_held && r->user < BUDGET_USERS);
    *(is_reader(r->user) ? &readers_bytes : &jobs_bytes) += r->bytes;
    use[r->user].bytes += r->bytes;
    use[r->user].tasks++;
    r->is_held = true;
}

static void give_back(struct reservation *r, uint64_t bytes)
{
    assert(use[r->user].tasks > 0 && use[r->user].bytes >= r->bytes && r->bytes >= bytes);
    *(is_reader(r->user) ? &readers_bytes : &jobs_bytes) -= bytes;
    use[r->user].bytes -= bytes;
    r->bytes -= bytes;
    pthread_cond_broadcast(&changed);
}

static struct reservation **place_of(const struct reservation *r)
{
    struct reservation **at = &waiting;

    while (*at != r)
        at = &(*at)->next;
    return at;
}

/* Does a task that does not fit stop waiting? A job always waits for an index build, which is the
 * largest task and ends by itself. */
static bool ends_wait(const struct reservation *r, uint64_t now_ns)
{
    if (r->stop != NULL && *r->stop)
        return true;
    if (is_reader(r->user))
        return now_ns >= r->until_ns;
    return use[BUDGET_INDEX].tasks == 0 &&
           (now_ns >= r->until_ns || (jobs_bytes == 0 && is_next(r)));
}

/* Returns whether r fits in the end. */
static bool wait_for_turn(struct reservation *r)
{
    bool has_room;

    r->next = NULL;
    *place_of(NULL) = r;
    use[r->user].waiting++;
    for (;;) {
        const uint64_t now_ns = clock_monotonic_ns();

        has_room = is_next(r) && fits(r);
        if (has_room || ends_wait(r, now_ns))
            break;
        jobs_demand(); /* a paused job would keep its reservation */
        (void)thread_wait(&changed, &lock, now_ns + POLL_NS);
    }
    use[r->user].waiting--;
    *place_of(r) = r->next;
    pthread_cond_broadcast(&changed);
    return has_room;
}

/* --- reservations ----------------------------------------------------------------------------- */

bool budget_try(struct reservation *r)
{
    if (!is_on())
        return true;
    pthread_mutex_lock(&lock);
    if (is_next(r) && fits(r))
        grant(r);
    pthread_mutex_unlock(&lock);
    if (!r->is_held)
        trim();
    return r->is_held;
}

int budget_wait(struct reservation *r)
{
    assert(is_reader(r->user));
    if (budget_try(r))
        return 0;
    if (budget_is_spent(r->bytes))
        note_shortage();
    pthread_mutex_lock(&lock);
    if (wait_for_turn(r))
        grant(r);
    pthread_mutex_unlock(&lock);
    return r->is_held ? 0 : BUDGET_SHORT;
}

void budget_take(struct reservation *r, enum budget_user user, uint64_t bytes,
                 const _Atomic bool *stop)
{
    bool has_room;

    assert(!is_reader(user) && (entered == NULL || entered->user != BUDGET_INDEX));
    *r = (struct reservation){ .user = user, .bytes = bytes, .stop = stop };
    if (!is_on())
        return;
    if (entered == NULL) {
        r->until_ns = clock_monotonic_ns() + BUDGET_JOB_WAIT_NS;
        entered = r;
    }
    if (budget_try(r))
        return;
    pthread_mutex_lock(&lock);
    has_room = wait_for_turn(r);
    grant(r);
    pthread_mutex_unlock(&lock);
    if (!has_room)
        note_shortage();
}

void budget_shrink(struct reservation *r, uint64_t bytes)
{
    if (!r->is_held || bytes >= r->bytes)
        return;
    pthread_mutex_lock(&lock);
    give_back(r, r->bytes - bytes);
    pthread_mutex_unlock(&lock);
}

void budget_release(struct reservation *r)
{
    if (entered == r)
        entered = NULL;
    if (!r->is_held)
        return;
    pthread_mutex_lock(&lock);
    give_back(r, r->bytes);
    use[r->user].tasks--;
    r->is_held = false;
    pthread_mutex_unlock(&lock);
}

void budget_status(struct budget_status *ret)
{
    *ret = (struct budget_status){ .limit_bytes = limit_bytes, .short_ns = short_ns };
    if (!is_on())
        return;
    pthread_mutex_lock(&lock);
    ret->used_bytes = measure_now();
    ret->bytes = update_budget(ret->used_bytes);
    for (unsigned i = 0; i < BUDGET_USERS; i++) {
        ret->use[i] = use[i];
        ret->use[i].refusals = refusals[i];
    }
    pthread_mutex_unlock(&lock);
}
