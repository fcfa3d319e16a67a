/*
 * indexer.c - see indexer.h.
 */
#include "query/index/indexer.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/file.h"
#include "base/job/budget.h"
#include "base/job/job.h"
#include "base/job/pool.h"
#include "base/report.h"
#include "query/index/handover.h"
#include "query/index/index_loan.h"
#include "query/index/journal.h"
#include "query/index/make.h"
#include "query/index/state.h"

#define LOOK_NS NS_PER_S
#define BUSY_NS                                                                                    \
    (100 * NS_PER_MS) /* between two looks under load, while the cache has the records */
#define AWAIT_NS                                                                                   \
    (7 * NS_PER_S) /* that another job waits for an index, beyond the wait for a copy */
#define IDLE_NS     (5 * NS_PER_S) /* others may remove an index, without a change of the log */
#define AGAIN_NS    (60 * NS_PER_S)
#define JOURNAL_NS  (10 * NS_PER_S) /* after it could not be written */
#define RENEW_NS    (5 * NS_PER_S)  /* between two looks, so that new segments get their turn */
#define KEEP_NS     (3 * NS_PER_S)  /* of its memory: under load, the next segment is soon full */
#define FINISH_NS   (5 * NS_PER_S)  /* that a stop spends on missing indexes, at most */
#define CLAIM_NS    (10 * NS_PER_S) /* that it waits for a claim which does not move */
#define LOOK_SHARE  50u             /* a look takes at most this part of the time */
#define SPARE_BYTES (1u << 30)      /* with less on the disk, a pack needs the room more */

/* The indexer of this process, for other jobs. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed; /* there is a new index, or no indexer any more */
    struct indexer *_Atomic indexer;
} running = { PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, NULL };
static pthread_mutex_t writing = PTHREAD_MUTEX_INITIALIZER; /* an index has one temporary name */

/* A segment that was looked at. */
struct seen {
    struct sealed_segment segment;
    bool is_good;    /* its index */
    uint64_t origin; /* of the scores in that index (format.h) */
    uint64_t tried;  /* the origin with which it was to be renewed last */
};

/* Risk scores need the order of the log, so the job reads one segment after the other. Meanwhile
 * the pool writes the index of the one before. */
struct backlog {
    struct pool_queue queue;
    int dir;
    struct draft {
        struct seen *of;
        uint64_t origin;
        struct index *index; /* NULL once it is written */
        int failed;
    } slot[2];
};

struct indexer {
    int dir;
    struct seen *seen; /* in the order of the log */
    size_t seen_n;
    struct index_maker maker;
    struct index_loan loan;
    uint64_t worked_ns;                 /* when a step last had work */
    uint64_t claim, claim_ns;           /* the last claim that it waited for, and since when */
    bool awaits_offer;                  /* this step has stopped at a claimed segment */
    struct seen journaled;              /* the last segment when the journal was written */
    int journal_error;                  /* of the last attempt */
    uint64_t journal_ns;                /* the next one is not made before then */
    _Atomic uint64_t segments, without; /* for indexer_count() */
    _Atomic uint64_t good_until;        /* the job has checked the indexes up to this record */
    _Atomic uint64_t renewed_from;      /* the last pack's origin when nothing was left to renew */
    bool has_finished;                  /* indexer_finish(); with job.thread.lock */
    struct job job;
};

static bool is_same(const struct sealed_segment *a, const struct sealed_segment *b)
{
    return a->epoch == b->epoch && a->first == b->first && a->next_epoch == b->next_epoch &&
           a->next == b->next && a->tier == b->tier;
}

/* Of the archived segments, only the last one matters, and those that still have an index. */
static struct sealed_list without_archived(struct sealed_list list)
{
    while (list.n > 1 && list.at[1].tier >= SEALED_COLD && !list.at[0].has_index) {
        list.at++;
        list.n--;
    }
    return list;
}

/* Updates the list of known segments. New and changed ones have to be looked at. */
static int remember(struct indexer *x, const struct sealed_list *list)
{
    struct seen *seen = calloc(list->n + 1, sizeof *seen);
    size_t k = 0;

    if (seen == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < list->n; i++) {
        const struct sealed_segment *s = &list->at[i];

        while (k < x->seen_n && x->seen[k].segment.first < s->first)
            k++;
        seen[i] = (struct seen){ .segment = *s };
        if (k < x->seen_n && is_same(&x->seen[k].segment, s))
            seen[i] = x->seen[k];
        seen[i].segment = *s;
        /* An index was removed because the segment has changed, or has to be, as it is packed. */
        if (s->has_index != (s->tier == SEALED_PLAIN))
            seen[i].is_good = false;
    }
    free(x->seen);
    x->seen = seen;
    x->seen_n = list->n;
    return 0;
}

/* The pack has a summary in place of the index. Its origin matters only to what follows it. */
static void look_at_packed(struct indexer *x, struct seen *s)
{
    char name[SEALED_NAME_BYTES];

    sealed_index_name(s->segment.epoch, s->segment.first, name);
    if (s->segment.has_index)
        (void)file_remove(x->dir, name);
    if (s + 1 == x->seen + x->seen_n || s[1].segment.tier == SEALED_PLAIN)
        s->origin = state_index_origin(x->dir, &s->segment);
    s->is_good = true;
}

static const char *explain(int e)
{
    if (e == BUDGET_SHORT)
        return BUDGET_FAILURE;
    return e == -EILSEQ ? "the log is damaged there, or is being changed" : strerror(-e);
}

static int note_index(struct indexer *x, struct seen *s, uint64_t origin, int e)
{
    s->origin = e == 0 ? origin : 0;
    s->is_good = s->segment.has_index = e == 0;
    pthread_mutex_lock(&running.lock);
    pthread_cond_broadcast(&running.changed);
    pthread_mutex_unlock(&running.lock);
    if (e == 0)
        return 0;
    return job_fail(&x->job, e,
                    "the segment that begins with index %llu has no index yet, so queries have to "
                    "read all of it: %s",
                    (unsigned long long)s->segment.first, explain(e));
}

static int write_index(int dir, const struct seen *s, const struct index *index)
{
    pthread_mutex_lock(&writing);
    const int e = index_write(dir, &s->segment, index);

    pthread_mutex_unlock(&writing);
    return e;
}

static void end_draft(void *arg, unsigned slot)
{
    struct backlog *b = arg;
    struct draft *d = &b->slot[slot];

    d->failed = d->failed ?: write_index(b->dir, d->of, d->index);
    index_close(d->index);
    d->index = NULL;
}

/* With the lock of `running`. Does its indexer take steps, or will it after a burst? */
static bool is_at_work(void)
{
    struct job_status status;

    if (running.indexer == NULL || job_stops(&running.indexer->job))
        return false;
    job_status(&running.indexer->job, &status);
    return status.state == JOB_RESTS || status.state == JOB_WORKS || status.state == JOB_PAUSES;
}

bool indexer_await(int dir, const struct sealed_segment *s)
{
    uint64_t until_ns;
    char name[SEALED_NAME_BYTES];
    struct pack_range range;
    bool exists = false;

    /* With little memory, the indexer would wait for the caller's reservation. */
    if (running.indexer == NULL || budget_is_tight() || sealed_range(dir, s, &range) != -ENODATA)
        return false;
    until_ns = clock_monotonic_ns() + index_loan_wait_ns(dir, s) + AWAIT_NS;
    sealed_index_name(s->epoch, s->first, name);
    pthread_mutex_lock(&running.lock);
    for (uint64_t now_ns = 0; !exists && now_ns < until_ns && is_at_work();
         now_ns = clock_monotonic_ns()) {
        job_wake(&running.indexer->job);
        (void)thread_wait(&running.changed, &running.lock, clock_monotonic_ns() + BUSY_NS);
        exists = file_exists(dir, name);
    }
    pthread_mutex_unlock(&running.lock);
    return exists;
}

void indexer_offer(int dir, const struct sealed_segment *s, const struct index *x)
{
    char name[SEALED_NAME_BYTES];
    struct pack_range range;
    struct statvfs v;

    if (running.indexer == NULL || sealed_range(dir, s, &range) != -ENODATA ||
        fstatvfs(dir, &v) < 0 || (uint64_t)v.f_bavail * v.f_frsize < SPARE_BYTES ||
        pthread_mutex_trylock(&writing) != 0)
        return;
    sealed_index_name(s->epoch, s->first, name);
    if (!file_exists(dir, name))
        (void)index_write(dir, s, x);
    pthread_mutex_unlock(&writing);
}

static int take_draft(struct indexer *x, struct backlog *b)
{
    const struct draft *d = b->queue.tasks > 0 ? &b->slot[pool_take(&b->queue)] : NULL;

    return d != NULL ? note_index(x, d->of, d->origin, d->failed) : 0;
}

static bool lacks_index(const struct indexer *x, const struct seen *s)
{
    return s < x->seen + x->seen_n && s->segment.tier == SEALED_PLAIN && !s->segment.has_index;
}

/* One that was offered since the list may have begun its scores later than this job has. */
static bool has_good_index(struct indexer *x, struct seen *s)
{
    const struct risk *own = x->maker.risk;
    struct index *index;

    if (index_open_valid(&index, x->dir, &s->segment) < 0)
        return false;
    if (s->segment.has_index || own == NULL || risk_next(own) != s->segment.first ||
        risk_origin(own) >= index->header.risk_origin)
        (void)note_index(x, s, index->header.risk_origin, 0);
    index_close(index);
    return s->is_good;
}

static void free_build(struct indexer *x)
{
    index_build_close(x->maker.build);
    x->maker.build = NULL;
}

/* Saves an index that was made elsewhere, and is in memory. */
static int save_image(struct indexer *x, struct seen *s, const struct index *index)
{
    return note_index(x, s, index->header.risk_origin, write_index(x->dir, s, index));
}

/* Saves the borrowed index of s. It is ignored if it is from before a truncation, or if its scores
 * do not continue those of the previous segment. */
static int save_offered(struct indexer *x, struct seen *s, const struct index *offered)
{
    const struct index_header *h = &offered->header;
    uint8_t digest[SHA256_BYTES];

    if (sealed_digest(x->dir, &s->segment, digest) < 0 ||
        memcmp(digest, h->digest, sizeof digest) != 0 ||
        h->risk_origin > (s > x->seen ? s[-1].origin ?: 1 : 1))
        return 0;
    return save_image(x, s, offered);
}

/* Uses the work of the queries. Afterwards s has an index, or the step has to wait for one
 * (x->awaits_offer), or the job has to build it. */
static int take_offer(struct indexer *x, struct backlog *b, struct seen *s)
{
    const uint64_t claim = handover_claimed(); /* first, since it moves on after an offer */
    const struct index *offered = handover_borrow(&s->segment);
    int e = 0;

    if (offered != NULL) {
        e = take_draft(x, b) ?: save_offered(x, s, offered);
        handover_return(e == 0);
        free_build(x); /* the queries need that memory for the next segment */
    } else if (claim != 0 && claim <= s->segment.first) {
        if (claim != x->claim)
            x->claim_ns = job_now_ns(&x->job);
        x->claim = claim;
        x->awaits_offer = job_now_ns(&x->job) < x->claim_ns + CLAIM_NS;
    }
    return e;
}

struct copy_target {
    struct indexer *indexer;
    struct backlog *backlog;
    struct seen *of;
};

static int save_copy(void *arg, const struct index *copy)
{
    const struct copy_target *t = arg;

    return take_draft(t->indexer, t->backlog) ?: save_image(t->indexer, t->of, copy);
}

/* The origin of the scores in front of s; 0: it is not known. A draft in the queue is always that
 * of the previous segment. */
static uint64_t previous_origin(const struct indexer *x, const struct backlog *b,
                                const struct seen *s)
{
    if (s == x->seen)
        return s->segment.first == 1 ? 1 : 0;
    return b->queue.tasks > 0 ? risk_origin(x->maker.risk) : s[-1].origin;
}

/* Leaves a draft in the queue only if the next segment needs one, too. There is one at most, so the
 * files appear in the order of the log. */
static int make_draft(struct indexer *x, struct backlog *b, struct seen *s)
{
    const unsigned slot = pool_slot(&b->queue);
    struct draft *d = &b->slot[slot];
    int e;

    d->of = s;
    d->failed = index_make(x->dir, &s->segment, &x->maker, &d->index);
    d->origin = d->failed == 0 ? risk_origin(x->maker.risk) : 0;
    if ((e = take_draft(x, b)) < 0)
        return e;
    if (d->failed == 0 && b->queue.slots > 1 && lacks_index(x, s + 1)) {
        pool_give(&b->queue);
        return 0;
    }
    end_draft(b, slot);
    return note_index(x, s, d->origin, d->failed);
}

static void reserve(struct indexer *x, struct reservation *ret)
{
    budget_take(ret, BUDGET_INDEX, budget_index_bytes(), &x->job.thread.stop);
}

static void release(struct indexer *x, struct reservation *memory)
{
    if (budget_is_tight())
        free_build(x);
    budget_release(memory);
}

static int look_at(struct indexer *x, struct backlog *b, struct seen *s)
{
    struct reservation memory;
    int e;

    if (has_good_index(x, s))
        return take_draft(x, b);
    e = take_offer(x, b, s);
    if (e < 0 || s->is_good || x->awaits_offer)
        return e ?: take_draft(x, b);
    e = index_loan_take(&x->loan, &s->segment, previous_origin(x, b, s), save_copy,
                        &(struct copy_target){ x, b, s });
    if (e <= 0)
        return e;
    reserve(x, &memory);
    /* While this job has waited, the archive may have made the index. */
    e = budget_is_tight() && has_good_index(x, s) ? 0 : make_draft(x, b, s);
    release(x, &memory);
    return e;
}

/* Brings the journal to the end of the last sealed segment. Returns whether there was work. */
static bool keep_journal(struct indexer *x)
{
    const struct seen *last = &x->seen[x->seen_n - 1];
    struct seen *done = &x->journaled;
    uint8_t digest[SHA256_BYTES];
    int e;

    if ((is_same(&done->segment, &last->segment) && done->origin == last->origin) ||
        job_now_ns(&x->job) < x->journal_ns)
        return false;
    e = sealed_digest(x->dir, &last->segment, digest);
    if (e == 0)
        e = state_reach(&x->maker.risk, x->dir, last->segment.next, digest, &x->job.thread.stop);
    if (e == 0)
        e = journal_save(x->dir, x->maker.risk, digest);
    if (e == -EEXIST) { /* the next index begins with that better state */
        index_maker_rest(&x->maker);
        e = 0;
    }
    x->journal_error = e == -ENOENT ? 0 : e; /* retention or the packer has taken the segment */
    x->journal_ns = x->journal_error < 0 ? job_now_ns(&x->job) + JOURNAL_NS : 0;
    if (e < 0)
        return false;
    *done = *last;
    return true;
}

/* The origin that the scores of segment i could have. It is 0 if there is no better one than what
 * its index has now, which holds for the first segment that retention has left. */
static uint64_t origin_before(const struct indexer *x, size_t i)
{
    if (i == 0)
        return x->seen[0].segment.first == 1 ? 1 : 0;
    return x->seen[i - 1].origin != 0 ? x->seen[i - 1].origin : x->seen[i].segment.first;
}

/* Replaces a good index if one with better scores can be made. Otherwise it stays in use.
 * Returns false if memory was short, so that the attempt has to be repeated. */
static bool renew(struct indexer *x, struct seen *s)
{
    static struct report_limit limit;
    struct reservation memory;
    uint8_t digest[SHA256_BYTES];
    int e = state_digest_before(x->dir, &s->segment, digest);

    if (e == 0)
        e = state_reach(&x->maker.risk, x->dir, s->segment.first, digest, &x->job.thread.stop);
    if (e == 0 && s->origin != 0 && risk_origin(x->maker.risk) >= s->origin)
        return true;
    reserve(x, &memory);
    pthread_mutex_lock(&writing);
    e = e ?: index_save(x->dir, &s->segment, &x->maker);
    pthread_mutex_unlock(&writing);
    release(x, &memory);
    if (e == 0)
        s->origin = risk_origin(x->maker.risk);
    else if (e != -ECANCELED && e != -ENOENT && !budget_is_shortage(e))
        report_every(&limit, AGAIN_NS, REPORT_WARN, "index_not_renewed",
                     "the segment that begins with index %llu keeps its old risk scores until the "
                     "next start: %s",
                     (unsigned long long)s->segment.first, explain(e));
    return !budget_is_shortage(e);
}

/* For a while, renews indexes of version 2, and those whose scores began later than their
 * predecessor's. Returns whether there was work. */
static bool renew_some(struct indexer *x)
{
    uint64_t until = job_now_ns(&x->job) + RENEW_NS, packed_origin = 0;
    bool worked = false;

    for (size_t i = 0; i < x->seen_n && !job_stops(&x->job); i++) {
        struct seen *s = &x->seen[i];
        uint64_t origin = origin_before(x, i);

        if (s->segment.tier != SEALED_PLAIN)
            packed_origin = s->origin;
        if (s->segment.tier != SEALED_PLAIN || origin == 0 || origin == s->tried ||
            (s->origin != 0 && s->origin <= origin))
            continue;
        if (!renew(x, s)) {
            job_fail_in_part(&x->job, BUDGET_FAILURE);
            return worked;
        }
        s->tried = origin;
        worked = true;
        if (job_now_ns(&x->job) >= until)
            return true;
    }
    x->renewed_from = packed_origin;
    return worked;
}

static void count(struct indexer *x)
{
    uint64_t local = 0, without = 0, good_until = 0;
    bool all_are_good = true;

    for (size_t i = 0; i < x->seen_n; i++) {
        all_are_good &= x->seen[i].is_good;
        good_until = all_are_good ? x->seen[i].segment.next - 1 : good_until;
        local += x->seen[i].segment.tier < SEALED_COLD;
        without += !x->seen[i].segment.has_index && x->seen[i].segment.tier == SEALED_PLAIN;
    }
    atomic_store(&x->segments, local);
    atomic_store(&x->without, without);
    x->good_until = good_until;
    handover_decline(good_until);
    job_reach(&x->job, 0, good_until);
}

/* A new node may make indexes before it has the archive's stubs, and the job renews their scores
 * afterwards. Returns the first record of the last such segment up to `index`, or 0. */
static uint64_t find_unrenewed(const struct indexer *x, const struct sealed_list *list,
                               uint64_t index)
{
    const struct sealed_segment *packed = NULL, *last = NULL;
    uint64_t origin;

    for (size_t i = 0; i < list->n && list->at[i].first <= index; i++) {
        last = &list->at[i];
        if (last->tier != SEALED_PLAIN)
            packed = last;
    }
    if (packed == NULL || packed == last)
        return 0;
    origin = state_index_origin(x->dir, packed);
    if (origin == 0 || origin == x->renewed_from || state_index_origin(x->dir, last) <= origin)
        return 0;
    return last->first;
}

int indexer_find_lack(const struct indexer *x, uint64_t index, uint64_t *ret_first)
{
    const uint64_t good_until = x->good_until;
    struct sealed_list list;
    const int e = sealed_list_read_brief(&list, x->dir);
    uint64_t first = 0;

    for (size_t i = 0; e == 0 && first == 0 && i < list.n && list.at[i].first <= index; i++) {
        const struct sealed_segment *s = &list.at[i];

        if (s->tier == SEALED_PLAIN && (!s->has_index || s->next - 1 > good_until))
            first = s->first;
    }
    if (e == 0 && first == 0)
        first = find_unrenewed(x, &list, index);
    sealed_list_fini(&list);
    if (e == 0)
        *ret_first = first;
    return e;
}

struct indexer_counts indexer_count(const struct indexer *x)
{
    if (x == NULL)
        return (struct indexer_counts){ 0 };
    return (struct indexer_counts){ x->segments, x->without, x->loan.copied, x->loan.maker };
}

static int list_segments(struct indexer *x)
{
    struct sealed_list list;
    int e = sealed_list_read_brief(&list, x->dir);

    if (e == 0) {
        const struct sealed_list rest = without_archived(list);

        e = remember(x, &rest);
    }
    sealed_list_fini(&list);
    return e < 0 ? job_fail(&x->job, e, "the log cannot be listed: %s", strerror(-e)) : 0;
}

static size_t count_lacking(const struct indexer *x)
{
    size_t n = 0;

    for (size_t i = 0; i < x->seen_n; i++)
        n += lacks_index(x, &x->seen[i]);
    return n;
}

/* Each index needs the state at the end of the one before it. Returns 1 if there was work. */
static int make_missing(struct indexer *x)
{
    struct backlog b = { .dir = x->dir };
    int e = 0, worked = 0;

    pool_queue_init(&b.queue, budget_is_tight() ? 1 : 2, end_draft, &b);
    x->awaits_offer = false;
    for (struct seen *s = x->seen; e == 0 && !x->awaits_offer && s < x->seen + x->seen_n; s++) {
        if (s->is_good)
            continue;
        if (job_stops(&x->job))
            e = -ECANCELED;
        else if (s->segment.tier == SEALED_PLAIN)
            e = look_at(x, &b, s);
        else
            look_at_packed(x, s);
        job_progress(&x->job);
        worked = 1;
    }
    assert(e < 0 || b.queue.tasks == 0);
    pool_cancel(&b.queue);
    index_close(b.slot[0].index);
    index_close(b.slot[1].index);
    return e ?: worked;
}

/* Returns whether there was work. A journal that cannot be written delays no index. */
static bool keep_scores(struct indexer *x)
{
    char why[JOB_TEXT_BYTES];
    bool worked = keep_journal(x);

    if (renew_some(x)) {
        (void)keep_journal(x);
        worked = true;
    }
    if (x->journal_error < 0) {
        snprintf(why, sizeof why,
                 "the state of the risk score was not saved, so it has to be computed from the "
                 "log: %s",
                 explain(x->journal_error));
        job_fail_in_part(&x->job, why);
    }
    return worked;
}

static int step(void *arg, struct job *j)
{
    struct indexer *x = arg;
    const uint64_t start_ns = job_now_ns(j);
    const int listed = list_segments(x);
    const uint64_t took_ns = job_now_ns(j) - start_ns;
    int e = listed ?: make_missing(x);
    bool is_busy;

    /* More segments may have been sealed during a long step, such as one with a pause. */
    if (e > 0 && !x->awaits_offer)
        job_due(j, start_ns + BUSY_NS);
    count(x);
    if (e >= 0 && x->seen_n > 0 && !x->awaits_offer)
        e |= keep_scores(x);
    x->worked_ns = e > 0 ? job_now_ns(j) : x->worked_ns;
    is_busy = job_now_ns(j) < x->worked_ns + KEEP_NS;
    if (e < 0 || !is_busy)
        index_maker_rest(&x->maker);
    if (took_ns * LOOK_SHARE > LOOK_NS)
        (void)job_sleep_until(j, job_now_ns(j) + took_ns * LOOK_SHARE - LOOK_NS);
    job_due(j, job_now_ns(j) + (is_busy ? MAX(BUSY_NS, took_ns * LOOK_SHARE) : IDLE_NS));
    return e < 0 ? e : 0;
}

static const struct job_kind index_job = {
    "index",
    "index_not_made",
    .priority = JOB_LOW,
    .events = JOB_ON_LOG,
    .pace_ns = LOOK_NS,
    .retry_ns_min = LOOK_NS,
    .retry_ns_max = AGAIN_NS,
    .step = step,
    .pauses = true,
    .paces = true,
};

/* After a crash, an index or its draft would outlive its segment, with copies of its events. */
static void remove_left_over(const char *path)
{
    DIR *d = opendir(path);

    for (const struct dirent *f; d != NULL && (f = readdir(d)) != NULL;) {
        const char *end = strchrnul(f->d_name, '.');
        char segment[sizeof f->d_name + 4];

        snprintf(segment, sizeof segment, "%.*s.seg", (int)(end - f->d_name), f->d_name);
        if (strcmp(end, ".idx.tmp") == 0 ||
            (strcmp(end, ".idx") == 0 && !file_exists(dirfd(d), segment)))
            (void)file_remove(dirfd(d), f->d_name);
    }
    if (d != NULL)
        closedir(d);
}

int indexer_start(struct indexer **ret, const char *dir, struct cluster *cluster)
{
    struct indexer *x = calloc(1, sizeof *x);
    int e;

    if (x == NULL)
        return -ENOMEM;
    x->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    x->maker.stop = &x->job.thread.stop;
    if (x->dir < 0) {
        e = -errno;
        free(x);
        return e;
    }
    x->loan = (struct index_loan){ cluster, &x->job, .dir = x->dir };
    remove_left_over(dir);
    e = job_start(&x->job, &index_job, x);
    if (e < 0) {
        close(x->dir);
        free(x);
        return e;
    }
    running.indexer = x;
    *ret = x;
    return 0;
}

static void finish(void *arg)
{
    struct indexer *x = arg;
    struct thread *t = &x->job.thread;

    pool_work_alone();
    handover_claim(0); /* the queries have ended */
    x->loan.cluster = NULL;
    if (list_segments(x) == 0 && count_lacking(x) > 0)
        (void)make_missing(x);
    pthread_mutex_lock(&t->lock);
    x->has_finished = true;
    pthread_cond_broadcast(&t->changed);
    pthread_mutex_unlock(&t->lock);
}

/* A new thread has the normal priority, which the job's own may be unable to get back. */
void indexer_finish(struct indexer *x)
{
    const uint64_t until_ns = clock_monotonic_ns() + FINISH_NS;
    struct thread *t;

    if (x == NULL)
        return;
    job_stop(&x->job);
    t = &x->job.thread;
    if (thread_start(t, "sluice-index", finish, x) < 0)
        return;
    pthread_mutex_lock(&t->lock);
    for (bool has_time = true; has_time && !x->has_finished;)
        has_time = thread_wait(&t->changed, &t->lock, until_ns);
    pthread_mutex_unlock(&t->lock);
    thread_stop(t, NULL);
}

void indexer_stop(struct indexer *x)
{
    if (x == NULL)
        return;
    pthread_mutex_lock(&running.lock);
    if (running.indexer == x)
        running.indexer = NULL;
    pthread_cond_broadcast(&running.changed);
    pthread_mutex_unlock(&running.lock);
    job_stop(&x->job);
    close(x->dir);
    index_maker_rest(&x->maker);
    free(x->seen);
    free(x);
}
