/*
 * apply_threads.c - the two threads of the dedupe index: one writes and merges its files, and the
 * other looks up late events. Events wait for both, so they are not jobs.
 */
#include <poll.h>
#include <string.h>

#include "base/job/burst.h"
#include "base/job/pause.h"
#include "base/thread/step_back.h"
#include "store/dedupe/manifest.h"
#include "store/state/apply_private.h"
#include "store/state/share.h"

#define STORE_RETRY_MS 200  /* after a full disk, and after the last work */
#define STORE_IDLE_MS  6400 /* a thread that finds no work doubles its rest up to this */
/* Writing a run takes a core for a tenth of a second or longer, and the rings in front of the
 * workers hold fewer events than come in that time. So the other threads go first, but only as far
 * as runs do not fall behind. */
#define STORE_NICE     5
#define STORE_QUIET_NS (200 * NS_PER_MS) /* without a new event: merges then need no rest */
#define CACHES_KEEP_NS (2 * NS_PER_S)    /* after the last look-up */

/* What the store thread remembers about its merges. */
struct merges {
    struct share share;
    uint64_t merged_runs;             /* the number of runs when nothing was last left to merge */
    uint64_t unwritten, unwritten_ns; /* the events in no file yet, and since when it is so many */
};

int store_do_work(struct store *s)
{
    int e;

    pthread_rwlock_rdlock(&s->lock);
    e = atomic_load(&s->opened) ? dedupe_do_work(s->dedupe) : 0;
    pthread_rwlock_unlock(&s->lock);
    return e;
}

int store_look_up(struct store *s)
{
    int e;

    pthread_rwlock_rdlock(&s->lock);
    e = atomic_load(&s->opened) ? dedupe_look_up(s->dedupe) : 0;
    pthread_rwlock_unlock(&s->lock);
    return e;
}

/* Returns as dedupe_merge(), or 0 while merges pause in a burst. */
static int merge_unless_paused(struct dedupe *d, struct merges *m)
{
    struct dedupe_stats stats;
    int e;

    dedupe_stats(d, &stats);
    if (jobs_are_paused(clock_monotonic_ns()) &&
        burst_spares_merges(stats.runs, m->merged_runs, MANIFEST_RUNS_MAX,
                            stats.lookups_waiting + stats.lookups_per_s > 0))
        return 0;
    e = dedupe_merge(d);
    if (e == 0)
        m->merged_runs = stats.runs;
    return e;
}

/* Merges rest after each step to leave the disk to the receipts. They do not if they are behind, or
 * if no events come. */
static bool merges_may_rest(struct dedupe *d, struct merges *m, uint64_t now_ns)
{
    struct dedupe_stats stats;

    dedupe_stats(d, &stats);
    if (stats.events_in_memory != m->unwritten) {
        m->unwritten = stats.events_in_memory;
        m->unwritten_ns = now_ns;
    }
    return now_ns - m->unwritten_ns < STORE_QUIET_NS && !dedupe_merges_are_behind(d);
}

/* New events wait for writes, but not for merges. So writes go first. */
static int store_turn(struct store *s, struct merges *m)
{
    uint64_t begun_ns = clock_monotonic_ns();
    int e = 0;

    pthread_rwlock_rdlock(&s->lock);
    if (atomic_load(&s->opened)) {
        e = dedupe_write(s->dedupe);
        if (e == 0 && !share_rests(&m->share, begun_ns)) {
            const bool may_rest = merges_may_rest(s->dedupe, m, begun_ns);

            e = merge_unless_paused(s->dedupe, m);
            if (e > 0 && may_rest)
                share_took(&m->share, begun_ns, clock_monotonic_ns());
        }
    }
    pthread_rwlock_unlock(&s->lock);
    return e;
}

static void fail(struct store *s, int error)
{
    char sentence[256];

    snprintf(sentence, sizeof sentence, "dedupe index: %s", strerror(-error));
    s->config.failed(s->config.arg, sentence);
}

/* Sleeps unless there is work, which may have come before others could see this thread sleep. */
static void rest(struct store *s, const struct thread *t, struct wake *wake,
                 bool (*has_work)(struct dedupe *d), int timeout_ms)
{
    struct pollfd p = { .fd = wake->fd, .events = POLLIN };
    bool work;

    wake_prepare(wake);
    pthread_rwlock_rdlock(&s->lock);
    work = atomic_load(&s->opened) && has_work != NULL && has_work(s->dedupe);
    pthread_rwlock_unlock(&s->lock);
    if (!work && !thread_stops(t))
        poll(&p, 1, timeout_ms);
    wake_done(wake);
    wake_drain(wake);
}

static int next_rest_ms(int last_ms, bool is_idle)
{
    return !is_idle ? STORE_RETRY_MS : last_ms < STORE_IDLE_MS ? 2 * last_ms : last_ms;
}

static void store_main(void *arg)
{
    struct store *s = arg;
    struct merges merges = { 0 };
    int rest_ms = STORE_RETRY_MS;

    step_back_to(STORE_NICE);
    while (!thread_stops(&s->thread)) {
        int e = store_turn(s, &merges);
        uint64_t now_ns = clock_monotonic_ns();
        const bool rests = share_rests(&merges.share, now_ns);

        if (e < 0 && e != -ENOSPC) {
            fail(s, e);
            return;
        }
        if (e > 0 || rest_ms == STORE_RETRY_MS)
            wake_up(&s->look_up_wake); /* there may be another filter to read */
        rest_ms = next_rest_ms(rest_ms, e == 0 && !jobs_are_paused(now_ns));
        if (e > 0 && !rests)
            continue;
        rest(s, &s->thread, &s->wake, e < 0 ? NULL : dedupe_is_due,
             rests ? (int)((merges.share.rests_until_ns - now_ns) / NS_PER_MS) + 1 : rest_ms);
    }
}

static void free_caches(struct store *s)
{
    pthread_rwlock_rdlock(&s->lock);
    archived_rest(s->archived);
    if (s->archived != NULL)
        dedupe_lend(s->dedupe, archived_joint_bytes(s->archived));
    pthread_rwlock_unlock(&s->lock);
}

static void look_up_main(void *arg)
{
    struct store *s = arg;
    int rest_ms = STORE_RETRY_MS;
    uint64_t worked_ns = 0;

    while (!thread_stops(&s->look_up_thread)) {
        int e = store_look_up(s);

        if (e < 0) {
            fail(s, e);
            return;
        }
        rest_ms = next_rest_ms(rest_ms, e == 0);
        if (e != 0)
            worked_ns = clock_monotonic_ns();
        else if (clock_monotonic_ns() > worked_ns + CACHES_KEEP_NS)
            free_caches(s);
        if (e == DEDUPE_ANSWERED && s->config.looked_up != NULL)
            s->config.looked_up(s->config.arg);
        if (e == DEDUPE_WAITS)
            rest(s, &s->look_up_thread, &s->look_up_wake, NULL, DEDUPE_WAIT_MS);
        if (e == 0)
            rest(s, &s->look_up_thread, &s->look_up_wake, dedupe_is_asked, rest_ms);
    }
}

int store_start(struct store *s)
{
    int e = thread_start(&s->thread, "sluice-store", store_main, s);

    return e < 0 ? e : thread_start(&s->look_up_thread, "sluice-lookup", look_up_main, s);
}

void store_stop(struct store *s)
{
    if (s == NULL)
        return;
    thread_stop(&s->thread, &s->wake);
    thread_stop(&s->look_up_thread, &s->look_up_wake);
}
