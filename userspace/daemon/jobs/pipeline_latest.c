/*
 * pipeline_latest.c - the job that saves the last trade and quote of each symbol, and the states of
 * books (store/market/saved.h). It has parts of its own, so that no query waits for it.
 *
 * Errors:  only a failed write is the job's. Other jobs report why the log cannot be read.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "daemon/state/operate.h"
#include "store/market/book_saver.h"
#include "store/market/latest_file.h"

#define LOOK_NS      (3 * NS_PER_S)
#define SLICE_NS     (60 * NS_PER_S) /* of a long search, after which its progress is saved */
#define AGAIN_NS_MAX (600 * NS_PER_S)

struct saving {
    struct latest_saver saver;
    struct book_saver books;
    uint64_t again_ns; /* the next pause, while the log cannot be read */
};

static int note_progress(void *job, const struct event_out *event)
{
    job_progress(job);
    return 1;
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
                       .stop = &j->thread.stop };
    struct cluster_status status;
    int e;

    q.last = cluster_commit_index(p->cluster);
    store_expiry(p->store, &expiry);
    cluster_status(p->cluster, &status);
    e = q.last == 0 || status.disk_full ? -EAGAIN : latest_file_save(&s->saver, &q);
    if (q.last > 0 && !status.disk_full && (e == 0 || e == -EAGAIN))
        e = book_saver_run(&s->books, &q) ?: e;
    s->again_ns = e == -EAGAIN ? MIN(MAX(s->again_ns * 3 / 2, LOOK_NS), AGAIN_NS_MAX) : 0;
    if (e == -EAGAIN)
        job_due(j, job_now_ns(j) + s->again_ns);
    if (e == -EAGAIN || e == -ECANCELED)
        return 0;
    return e < 0 ? job_fail(j, e, "%s", strerror(-e)) : e;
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
    };
    int e;

    p->saving = calloc(1, sizeof *p->saving);
    if (p->saving == NULL)
        return -ENOMEM;
    e = parts_open(&p->saving->saver.parts, p->log_dir, false);
    p->saving->books =
        (struct book_saver){ p->saving->saver.parts, note_progress, .arg = &p->latest };
    return e ?: job_start(&p->latest, &kind, p);
}

void pipeline_latest_stop(struct pipeline *p)
{
    job_stop(&p->latest);
    if (p->saving == NULL)
        return;
    parts_close(p->saving->saver.parts);
    names_fini(&p->saving->books.symbols);
    free(p->saving);
    p->saving = NULL;
}
