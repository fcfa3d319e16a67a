/*
 * pipeline_latest.c - the job that saves the last trade and quote of each symbol, and the states of
 * books (query/market/saved.h). It has parts of its own, so that no query waits for it.
 *
 * Errors:  only a failed write is the job's. Other jobs report why the log cannot be read.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/job/budget.h"
#include "base/report.h"
#include "daemon/state/operate.h"
#include "query/market/book_saver.h"
#include "query/market/latest_file.h"

#define LOOK_NS      (3 * NS_PER_S)
#define SLICE_NS     (60 * NS_PER_S) /* of a long search, after which its progress is saved */
#define AGAIN_NS_MAX (600 * NS_PER_S)
/* Nobody has asked yet, so a step begins with so few downloads. The savers add to them. */
#define LATEST_FRAMES 64u
#define BOOK_FRAMES   8u

struct saving {
    struct latest_saver saver;
    struct book_saver books;
    uint64_t again_ns;  /* the next pause, while the log cannot be read */
    uint64_t search_ns; /* a search has failed, and the next one waits until then */
    unsigned frames_left;
    _Atomic bool stop; /* ends the search that is under way */
};

static int note_progress(void *job, const struct event_out *event)
{
    job_progress(job);
    return 1;
}

static void on_cold(void *arg)
{
    struct saving *s = arg;

    if (s->frames_left > 0 && --s->frames_left == 0)
        s->stop = true;
}

/* In this order, the job's own stop is never missed: see pipeline_latest_stop(). */
static void allow_frames(struct pipeline *p, unsigned frames)
{
    p->saving->frames_left = frames;
    p->saving->stop = false;
    if (job_stops(&p->latest))
        p->saving->stop = true;
}

/* There is no room to write them again, but pruned events must not stay. */
static int remove_outdated(struct saving *s, uint64_t first)
{
    const int dir = parts_dir(s->saver.parts);

    if (s->saver.index_min < first && saved_remove(dir, LATEST_NAME) == 0)
        s->saver.last = 0;
    if (s->books.index_min < first)
        (void)saved_remove(dir, BOOKS_NAME);
    return -EAGAIN;
}

static int save(struct pipeline *p, const struct query *q)
{
    /* The job reserves nothing, but gives way like a query when memory runs out. */
    static const struct reservation as_query = { .user = BUDGET_QUERIES };
    struct saving *s = p->saving;
    int e = -EAGAIN;

    budget_enter(&as_query);
    allow_frames(p, LATEST_FRAMES);
    if (job_now_ns(&p->latest) >= s->search_ns)
        e = latest_file_save(&s->saver, q);
    if (s->saver.has_given_up && !p->latest_has_given_up)
        report_warn("latest_not_saved", LATEST_GIVEN_UP);
    p->latest_has_given_up = s->saver.has_given_up;
    if (e == -EREMOTEIO) {
        s->search_ns = job_now_ns(&p->latest) + (s->stop ? AGAIN_NS_MAX : s->again_ns);
        e = -EAGAIN;
    }
    allow_frames(p, BOOK_FRAMES);
    return e == 0 || e == -EAGAIN ? book_saver_run(&s->books, q) ?: e : e;
}

static int step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    struct saving *s = p->saving;
    struct expiry expiry;
    struct query q = { .to_ns = UINT64_MAX,
                       .history = cluster_history(p->cluster),
                       .expiry = &expiry,
                       .deadline_ns = job_now_ns(j) + SLICE_NS,
                       .stop = &s->stop,
                       .on_cold = on_cold,
                       .on_cold_arg = s };
    struct cluster_status status;
    int e;

    q.last = cluster_commit_index(p->cluster);
    store_expiry(p->store, &expiry);
    cluster_status(p->cluster, &status);
    e = q.last == 0 ? -EAGAIN : status.disk_full ? remove_outdated(s, expiry.first) : save(p, &q);
    e = e == -ECANCELED ? -EAGAIN : e;
    s->again_ns = e == -EAGAIN ? MIN(MAX(s->again_ns * 3 / 2, LOOK_NS), AGAIN_NS_MAX) : 0;
    if (e == -EAGAIN)
        job_due(j, job_now_ns(j) + s->again_ns);
    if (e == BUDGET_SHORT)
        return job_fail(j, e, BUDGET_FAILURE);
    return e == -EAGAIN ? 0 : e < 0 ? job_fail(j, e, "%s", strerror(-e)) : e;
}

int pipeline_latest_start(struct pipeline *p)
{
    static const struct job_kind kind = {
        .name = "latest",
        .report = "latest_not_saved",
        .failure = "the state of the market cannot be saved",
        .priority = JOB_IDLE,
        .events = JOB_ON_LOG,
        .pace_ns = LOOK_NS,
        .retry_ns_min = LOOK_NS,
        .retry_ns_max = 60 * NS_PER_S,
        .step = step,
        .pauses = true,
    };
    int e;

    p->saving = calloc(1, sizeof *p->saving);
    if (p->saving == NULL)
        return -ENOMEM;
    e = parts_open(&p->saving->saver.parts, p->log_dir, false);
    p->saving->saver.frames = &p->saving->frames_left;
    p->saving->books = (struct book_saver){ p->saving->saver.parts, note_progress,
                                            .arg = &p->latest, .frames = &p->saving->frames_left };
    if (e == 0) {
        parts_borrow(p->saving->saver.parts, p->parts);
        (void)saved_remove(parts_dir(p->saving->saver.parts), SAVED_TEMPORARY);
    }
    return e ?: job_start(&p->latest, &kind, p);
}

void pipeline_latest_stop(struct pipeline *p)
{
    if (p->saving == NULL)
        return;
    p->latest.thread.stop = true;
    p->saving->stop = true;
    job_stop(&p->latest);
    parts_close(p->saving->saver.parts);
    names_fini(&p->saving->books.symbols);
    free(p->saving);
    p->saving = NULL;
}
