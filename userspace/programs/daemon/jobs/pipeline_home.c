/*
 * pipeline_home.c - the job that lets a moved member use its archive and its table again. It checks
 * the data directory (archive/home.h), puts the verdicts into the node's status, and asks for
 * witnesses while the directory is doubtful. It is a job of its own so that it works without a
 * bucket, and it rests once the directory has passed.
 *
 * Thread:  the job's. The cluster thread reads p->homes, so the job changes that on that thread.
 * Memory:  the members' replies, for the time of one question.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/report.h"
#include "base/text_fault.h"
#include "daemon/state/pipeline_internal.h"
#include "serve/cluster/witnesses.h"

/* A moved node asks often at first, because a rolling restart soon stops a witness. A staging copy
 * never gets witnesses, so it must not keep that pace. */
#define EAGER_FOR_NS   (120 * NS_PER_S)
#define EAGER_EVERY_NS (100 * NS_PER_MS)
#define EVERY_NS       (2 * NS_PER_S)
#define ANSWER_NS      (2 * NS_PER_S) /* includes the witness's call back */

struct home_step {
    struct pipeline *p;
    sluice_v1_Homes homes;
    bool is_pending; /* for the archive or the table */
    int error; /* the last one; a failure of the archive's file does not hold up the table's */
    char why[BUCKET_WHY_BYTES];
};

struct answers {
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
    sluice_v1_ClusterStatusResponse cluster;
};

bool pipeline_home_is_shared(const struct config *config)
{
    return config->peer.listen.port != 0 &&
           (config->archive.bucket.url[0] != '\0' || config->table.url[0] != '\0');
}

/* On the cluster thread. */
static void publish(void *arg)
{
    const struct home_step *s = arg;

    s->p->homes = s->homes;
}

static bool is_doubtful(const sluice_v1_Home *home)
{
    return home->place != 0 && !home->has_passed;
}

static void check(struct home_step *s, enum home_kind kind, uint64_t place)
{
    const int verdict = home_judge(s->p->config->data.dir, kind, place, s->why);

    s->is_pending |= verdict == HOME_PENDING;
    if (verdict < 0)
        s->error = verdict;
    else if (verdict != HOME_BARRED)
        s->homes.kinds[kind] =
            (sluice_v1_Home){ .place = place, .has_passed = verdict == HOME_PASSED };
}

static void clear(struct home_step *s, enum home_kind kind)
{
    struct pipeline *p = s->p;
    const int verdict = home_clear(p->config->data.dir, kind, s->homes.kinds[kind].place, s->why);

    if (verdict < 0)
        s->error = verdict;
    if (verdict != HOME_PASSED)
        return;
    s->homes.kinds[kind].has_passed = true;
    (void)cluster_call(p->cluster, publish, s);
    report_info(
        "move_confirmed",
        "the other voters confirm that this node has moved and is no copy: it uses the %s again",
        home_kind_name(kind));
    job_wake(&p->keeper[KEEPER_RUNS]);
    if (kind == HOME_ARCHIVE)
        archiver_wake(p->archiver);
    else
        table_wake(p->table);
}

/* Asks all members, and clears each doubtful place that has enough witnesses. */
static void ask_witnesses(struct home_step *s)
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_witness_tag,
                                            .body.witness.process = s->homes.process };
    struct answers *a = calloc(1, sizeof *a);
    int n;

    if (a == NULL) {
        s->error = text_fail(s->why, sizeof s->why, -ENOMEM, "out of memory");
        return;
    }
    n = cluster_ask_all(s->p->cluster, &request, ANSWER_NS, a->member, a->reply);
    for (int i = 0; i < n; i++) {
        sluice_v1_ClusterMember *m = &a->cluster.members[a->cluster.members_count++];

        m->member = a->member[i];
        m->has_status = a->reply[i].has_status;
        m->status = a->reply[i].status;
    }
    for (enum home_kind kind = 0; kind < HOME_KINDS; kind++) {
        const sluice_v1_Home *home = &s->homes.kinds[kind];

        if (is_doubtful(home) &&
            witnesses_suffice(&a->cluster, s->p->config->node.id, kind, home->place))
            clear(s, kind);
    }
    free(a);
}

/* Missing witnesses are no failure here, because the archive and the table list that problem. */
int pipeline_home_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    struct home_step s = { p, .homes = { .process = p->homes.process, .kinds_count = HOME_KINDS } };

    if (p->workers_started == 0) /* the cluster's id is unknown; the keeper wakes the job later */
        return 0;
    while (s.homes.process == 0)
        s.homes.process = (uint64_t)job_random(j) << 32 | job_random(j);
    if (p->archiver != NULL)
        check(&s, HOME_ARCHIVE, archiver_place(p->archiver));
    if (p->table != NULL)
        check(&s, HOME_TABLE, table_place(p->table));
    (void)cluster_call(p->cluster, publish, &s);
    if (is_doubtful(&s.homes.kinds[HOME_ARCHIVE]) || is_doubtful(&s.homes.kinds[HOME_TABLE])) {
        const bool is_eager = job_now_ns(j) < p->started_ns + EAGER_FOR_NS;

        /* The bucket gets the first try, because the original can revoke only such a move. */
        if (!s.is_pending || p->runs.has_tried)
            ask_witnesses(&s);
        job_due(j, job_now_ns(j) + (is_eager ? EAGER_EVERY_NS : EVERY_NS));
    }
    return s.error < 0 ? job_fail(j, s.error, "%s", s.why) : 0;
}
