/*
 * index_loan.c - see index_loan.h.
 */
#include "query/index/index_loan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/job/budget.h"
#include "base/job/pause.h"
#include "base/report.h"
#include "cluster/node/file_loan.h"

#define POLL_NS          (20 * NS_PER_MS)
#define WAIT_NS          (3 * NS_PER_S) /* per WAIT_BYTES of a segment, apart from pauses */
#define WAIT_BYTES       (64u << 20)
#define WINDOW           4u             /* pieces; the maker is in the same region */
#define COPY_NS          (3 * NS_PER_S) /* for any copy, and a second for each COPY_BYTES_PER_S */
#define COPY_BYTES_PER_S (8u << 20)
#define RETRY_NS         (60 * NS_PER_S)
#define REPORT_NS        (600 * NS_PER_S)

static bool sleep_briefly(struct job *j) { return job_sleep_until(j, job_now_ns(j) + POLL_NS); }

uint64_t index_loan_wait_ns(int dir, const struct sealed_segment *s)
{
    const int64_t bytes = sealed_bytes(dir, s);

    return WAIT_NS * (uint64_t)MAX(bytes / WAIT_BYTES, 1);
}

/* Waits until the maker has the index. -EAGAIN: the job is hurried, or stops. */
static int await_index(struct index_loan *l, struct file_loan *f, uint64_t wait_ns)
{
    for (uint64_t waited_ns = 0;;) {
        const uint64_t asked_ns = job_now_ns(l->job);
        const int e = file_loan_open(f);

        if (e != -EAGAIN && e != -EBUSY)
            return e;
        if (job_is_hurried(l->job) || !sleep_briefly(l->job))
            return -EAGAIN;
        waited_ns += job_now_ns(l->job) - asked_ns;
        if (waited_ns >= wait_ns)
            return -ETIME;
        job_progress(l->job);
        job_pause_point();
    }
}

static int copy_file(struct index_loan *l, struct file_loan *f, struct index **ret)
{
    const uint64_t until_ns =
        job_now_ns(l->job) + COPY_NS + f->stamp.bytes / COPY_BYTES_PER_S * NS_PER_S;
    uint8_t *image;
    int e;

    if (f->stamp.bytes < INDEX_PAGE_BYTES)
        return -EILSEQ;
    if ((e = budget_check(f->stamp.bytes)) < 0)
        return e;
    if ((image = malloc(f->stamp.bytes)) == NULL)
        return -ENOMEM;
    do {
        e = job_stops(l->job)               ? -EAGAIN
            : job_now_ns(l->job) > until_ns ? -ETIME
                                            : file_loan_next(f, image + f->request.offset);
    } while (e > 0 || (e == -EBUSY && sleep_briefly(l->job)));
    file_loan_close(f);
    if (e == 0)
        return index_take(ret, image, f->stamp.bytes);
    free(image);
    return e;
}

/* I1 and I2 of the design. index_take() has checked the pages. -EXDEV: the copy is of other
 * records. -ERANGE: its scores begin elsewhere. */
static int check_copy(int dir, const struct sealed_segment *s, uint64_t origin,
                      const struct index *copy)
{
    const struct index_header *h = &copy->header;
    uint8_t digest[SHA256_BYTES], *state = NULL;
    size_t bytes;
    int e = sealed_digest(dir, s, digest);

    if (e < 0)
        return -EAGAIN; /* this node's log is changing, which is not the maker's fault */
    if (h->version != INDEX_VERSION)
        return -EOPNOTSUPP;
    if (h->epoch != s->epoch || h->first != s->first || h->next != s->next)
        return -EXDEV;
    if (memcmp(digest, h->digest, sizeof digest) != 0)
        return -EXDEV;
    if (h->risk_origin == origin)
        return 0;
    e = h->risk_origin < origin ? index_get_state(copy, &state, &bytes) : -ERANGE;
    free(state);
    return e < 0 ? -ERANGE : 0;
}

static const char *explain(int e)
{
    return e == -ETIME || e == -ETIMEDOUT ? "it is too slow"
           : e == -EOPNOTSUPP             ? "the nodes run different releases"
           : e == -EILSEQ                 ? "its index is damaged"
           : e == -EXDEV                  ? "its index is of other records"
           : e == -ERANGE                 ? "its risk scores begin at another record"
                                          : strerror(-e);
}

/* Leaves the maker alone for a while, unless the error concerns only this segment or this node. */
static void note_failure(struct index_loan *l, uint16_t maker, int e)
{
    static struct report_limit limit;

    if (e == -EAGAIN || e == -ENOENT || e == -ESTALE || e == -ESHUTDOWN || budget_is_shortage(e))
        return;
    l->failed_maker = maker;
    l->retry_ns = job_now_ns(l->job) + RETRY_NS;
    report_every(&limit, REPORT_NS, e == -EILSEQ ? REPORT_WARN : REPORT_INFO, "index_not_copied",
                 "this node builds its own indexes for a minute, instead of copying those of node "
                 "%u: %s",
                 maker, explain(e));
}

int index_loan_take(struct index_loan *l, const struct sealed_segment *s, uint64_t origin,
                    int (*save)(void *arg, const struct index *copy), void *arg)
{
    struct file_loan f = { l->cluster, .window_max = WINDOW,
                           .request = { sluice_v1_FileRequest_Kind_INDEX, s->epoch,
                                        .first = s->first } };
    struct reservation memory = { 0 };
    struct index *copy = NULL;
    uint16_t self = 0;
    int e, result = 1;

    if (l->cluster == NULL)
        return 1;
    f.node = cluster_first_follower(l->cluster, &self);
    if (f.node == self || origin == 0 ||
        (f.node == l->failed_maker && job_now_ns(l->job) < l->retry_ns)) {
        l->maker = self;
        return 1;
    }
    e = await_index(l, &f, index_loan_wait_ns(l->dir, s));
    if (e == 0)
        budget_take(&memory, BUDGET_INDEX, f.stamp.bytes, &l->job->thread.stop);
    e = e ?: copy_file(l, &f, &copy);
    e = e ?: check_copy(l->dir, s, origin, copy);
    if (e == 0)
        result = save(arg, copy);
    else
        note_failure(l, f.node, e);
    index_close(copy);
    budget_release(&memory);
    l->maker = e == 0 ? f.node : self;
    l->copied += result == 0;
    return result;
}
