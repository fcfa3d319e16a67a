/*
 * operate_wait.c - answers one look of `sluice wait`: which goals have not reached a record, and
 * which jobs are late (docs/operate/jobs.md#wait-for-the-jobs).
 *
 * The node remembers nothing of a wait. The client asks again and again, so it has no thread while
 * it waits, and it outlasts a restart of the node or a new leader. Each look hurries the late jobs
 * of this node, and tells the leader, which alone seals, signs and writes the table.
 *
 * Thread:  an operation's. A look waits for the leader for ASK_NS at most, and may read the table.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/utf8.h"
#include "daemon/state/operate.h"

#define ASK_NS     NS_PER_S
#define GOAL(name) sluice_v1_WaitRequest_Goal_##name
#define GOALS      (_sluice_v1_WaitRequest_Goal_MAX + 1)

struct look {
    struct pipeline *p;
    struct cluster_status node;
    uint64_t history, index;
    bool hurries;
    sluice_v1_WaitRequest_Goal goal; /* that is being looked at */
    sluice_v1_HurryRequest for_leader;
    sluice_v1_WaitResponse *answer;
    sluice_v1_NodeReply reply;
};

/* --- late jobs -------------------------------------------------------------------------------- */

struct job_search {
    const char *name;
    struct job_status found; /* without a kind: the job has not started */
};

static void match_job(void *arg, const struct job_status *s)
{
    struct job_search *search = arg;

    if (strcmp(s->kind->name, search->name) == 0)
        search->found = *s;
}

static struct job_status find_job(const char *name)
{
    struct job_search search = { .name = name };

    jobs_each(match_job, &search);
    return search.found;
}

/* A position from before a failover may be that of records which the log no longer has. */
static uint64_t position_of(const struct look *l, const char *name)
{
    const struct job_position at = find_job(name).position;

    return at.is_known && at.history == l->history ? at.index : 0;
}

/* Notes that a job is late, or with the name "" the node itself. `why` is for a job that gives no
 * reason of its own. */
static void add_late(struct look *l, const char *name, uint64_t position, const char *why)
{
    const struct job_status status = find_job(name);
    sluice_v1_WaitResponse *a = l->answer;
    sluice_v1_WaitLate *late = &a->late[a->late_count];
    sluice_v1_JobStatus *job = &late->job;

    assert(a->late_count < sizeof a->late / sizeof *a->late);
    a->late_count++;
    *late = (sluice_v1_WaitLate){ .goal = l->goal, .has_job = true };
    if (status.kind != NULL)
        pipeline_put_job(&status, job);
    else
        snprintf(job->state, sizeof job->state, "waiting");
    snprintf(job->name, sizeof job->name, "%s", name);
    job->has_index = true;
    job->index = position;
    if (job->text[0] == '\0')
        snprintf(job->text, sizeof job->text, "%.*s", (int)sizeof job->text - 1, why);
    utf8_make_plain(job->text);
    if (l->hurries)
        jobs_hurry(name);
}

static void look_at_job(struct look *l, const char *name)
{
    const uint64_t position = position_of(l, name);

    if (position < l->index)
        add_late(l, name, position, "");
}

/* --- the goals -------------------------------------------------------------------------------- */

static void look_at_indexed(struct look *l)
{
    uint64_t first = 0;
    const int e = indexer_find_lack(l->p->indexer, l->index, &first);

    if (e < 0)
        add_late(l, "index", 0, "the log's files cannot be listed");
    else if (first != 0)
        add_late(l, "index", first - 1, "a sealed segment has no index yet, or an outdated one");
}

static const char *explain_archive(const struct look *l, const sluice_v1_ArchiveStatus *s)
{
    struct cluster_tiers tiers = { 0 };

    if (s->problem[0] != '\0')
        return s->problem;
    if (s->unverified_packs > 0)
        return "a pack is uploaded, and waits for another node to verify it";
    if (cluster_tiers(l->p->cluster, &tiers) == 0 && tiers.settled < l->index)
        return "the record's segment is still open, or the other region lacks its end";
    return "the leader has not uploaded the record's segment yet";
}

static void look_at_archived(struct look *l)
{
    sluice_v1_ArchiveStatus s = sluice_v1_ArchiveStatus_init_zero;
    uint64_t position;

    archiver_status(l->p->archiver, 0, &s);
    position = s.missing_index == 0 ? MIN(s.safe_index, position_of(l, "archive")) : 0;
    if (position >= l->index)
        return;
    add_late(l, "archive", position, explain_archive(l, &s));
    l->for_leader.archived = l->index;
}

static void look_at_signed(struct look *l)
{
    sluice_v1_SignedStatus s = sluice_v1_SignedStatus_init_zero;
    uint64_t position;

    (void)signer_status(l->p->signer, &s);
    position = s.differs_at == 0 ? position_of(l, "signer") : 0;
    if (position >= l->index)
        return;
    look_at_job(l, "tree");
    add_late(l, "signer", position,
             s.problem[0] != '\0' ? s.problem : "the leader has not signed these events yet");
    l->for_leader.signed_index = l->index;
}

static void look_at_trail(struct look *l) { look_at_job(l, "audit"); }

/* Reads the table as an engine would, so the answer is the same at every node. The table's position
 * is that of its last event, so records without events do not count as missing. */
static void look_at_table(struct look *l)
{
    const sluice_v1_TableRequest request = { .kind = sluice_v1_TableRequest_Kind_STATUS };
    sluice_v1_TableResponse *r = calloc(1, sizeof *r);
    char why[BUCKET_WHY_BYTES] = "no memory";
    const int e = r != NULL ? table_answer(l->p->table, &request, r, why) : -ENOMEM;
    const sluice_v1_TableStatus *s = e == 0 ? &r->status : NULL;

    if (s == NULL || !s->is_loaded || s->problem[0] != '\0' ||
        (s->index < l->index && s->behind_entries > 0)) {
        add_late(l, "table", s != NULL ? s->index : 0,
                 s == NULL               ? why
                 : s->problem[0] != '\0' ? s->problem
                                         : "its writer has not committed these events yet");
        l->for_leader.table = l->index;
    }
    free(r);
}

/* The jobs that `sluice log prune` would overtake. A hold names the first record that it needs.
 * After a failover it means nothing until the job has a position in the new history. A job moves
 * its hold before its position, so they are read in the other order. */
static void look_at_consumed(struct look *l)
{
    const struct consumers *all = &l->p->consumers;

    for (unsigned i = 0; i < all->holds; i++) {
        const struct log_hold *h = &all->hold[i];
        const char *job = strcmp(h->name, "trail") == 0          ? "audit"
                          : strcmp(h->name, "trail upload") == 0 ? "audit-up"
                                                                 : h->name;
        const struct job_position at = find_job(job).position;
        const bool is_stale = at.is_known && at.history != l->history;
        const uint64_t needed = h->index;

        if (h->rests || needed == LOG_HOLD_NONE || (needed > l->index && !is_stale))
            continue;
        add_late(l, job, needed > 0 && !is_stale ? needed - 1 : 0,
                 is_stale ? "it has not checked its place since the log has changed" : "");
        if (strcmp(job, "table") == 0)
            l->for_leader.table = l->index;
    }
}

/* All goals need the record to be applied, so look() checks that one itself. */
static void (*const look_at[GOALS])(struct look *l) = {
    [GOAL(INDEXED)] = look_at_indexed, [GOAL(ARCHIVED)] = look_at_archived,
    [GOAL(SIGNED)] = look_at_signed,   [GOAL(TRAIL)] = look_at_trail,
    [GOAL(TABLE)] = look_at_table,     [GOAL(CONSUMED)] = look_at_consumed,
};

/* --- one look --------------------------------------------------------------------------------- */

static bool wants(uint32_t goals, sluice_v1_WaitRequest_Goal goal) { return goals >> goal & 1; }

/* Refuses the goals that this node can never reach. */
static int check_goals(struct pipeline *p, uint32_t goals, char error[ADMIN_ERROR_BYTES])
{
    const char *why = NULL;

    if (goals >> GOALS != 0)
        return refuse(error, -EINVAL, "this node does not know all of these goals");
    if (wants(goals, GOAL(ARCHIVED)) && p->archiver == NULL)
        why = "this node archives nothing: set archive.url";
    else if (wants(goals, GOAL(TABLE)) && p->table == NULL)
        why = "this node has no table: set table.url";
    else if (wants(goals, GOAL(SIGNED)) && p->signer == NULL)
        why = "this node signs nothing: audit.sign_interval_s is 0";
    else if (wants(goals, GOAL(SIGNED)) && pipeline_wants_tree(p) == SETTINGS_PACKS_OFF)
        why = "the cluster keeps no tree to sign: run `sluice config set audit.tree on`";
    return why != NULL ? refuse(error, -ENOTSUP, "%s", why) : 0;
}

static bool is_whole_cluster(struct look *l)
{
    sluice_v1_NodeStatus *self = &l->reply.status;
    struct cluster_tiers tiers = { 0 };

    return cluster_tiers(l->p->cluster, &tiers) == 0 && tiers.leads &&
           cluster_self(l->p->cluster, self, NULL) == 0 && self->members_count == 1;
}

/* Finds the last record that the cluster has committed, or notes why it cannot. A node that leads
 * others may have been deposed, so it needs a barrier, too. The barrier's own record is the one
 * after all that was there when it was asked for. */
static void find_present(struct look *l)
{
    static const sluice_v1_NodeRequest barrier = { .which_body =
                                                       sluice_v1_NodeRequest_barrier_tag };
    struct cluster *c = l->p->cluster;
    char why[JOB_TEXT_BYTES];
    int e;

    if (is_whole_cluster(l)) {
        l->index = cluster_commit_index(c);
        assert(l->index > 0);
        return;
    }
    e = cluster_ask_in(c, l->node.epoch, &barrier, ASK_NS, &l->reply);
    if (e == 0) {
        l->index = MAX(l->reply.index, 2) - 1;
        return;
    }
    snprintf(why, sizeof why,
             "only the leader knows what is committed, and it cannot be asked: %.300s",
             l->reply.sentence[0] != '\0' ? l->reply.sentence : strerror(-e));
    add_late(l, "", l->node.applied_index, why);
}

/* A leader that is away keeps its intervals. Each look asks again. */
static void hurry_leader(struct look *l)
{
    const sluice_v1_HurryRequest *h = &l->for_leader;
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_hurry_tag,
                                            .body.hurry = *h };

    if (l->hurries && l->node.leader != 0 && (h->archived | h->signed_index | h->table) != 0)
        (void)cluster_ask_node(l->p->cluster, l->node.leader, &request, ASK_NS, &l->reply);
}

static bool is_member(const struct cluster_status *node)
{
    return node->state == CLUSTER_LEADER || node->state == CLUSTER_FOLLOWER;
}

static void look(struct look *l, uint32_t goals)
{
    uint64_t applied;

    if (l->index == 0)
        find_present(l);
    applied = cluster_commit_index(l->p->cluster);
    if (l->index == 0)
        return;
    if (applied < l->index) {
        add_late(l, "", applied,
                 l->node.leader == 0 ? "the cluster has no leader now"
                 : l->node.disk_full ? "the disk is full"
                                     : "the record is not committed, or has not arrived here yet");
        return;
    }
    for (l->goal = GOAL(APPLIED) + 1; l->goal < GOALS; l->goal++) {
        if (wants(goals, l->goal))
            look_at[l->goal](l);
    }
    l->goal = GOAL(APPLIED);
    hurry_leader(l);
}

int pipeline_wait(struct pipeline *p, const sluice_v1_WaitRequest *request,
                  const struct admin_asker *asker, sluice_v1_WaitResponse *ret,
                  char error[ADMIN_ERROR_BYTES])
{
    const int e = check_goals(p, request->goals, error);
    struct look *l = e == 0 ? calloc(1, sizeof *l) : NULL;
    struct cluster_status after;

    if (l == NULL)
        return e ?: refuse(error, -ENOMEM, "no memory");
    l->p = p;
    l->answer = ret;
    l->index = request->index;
    l->hurries = request->hurry && asker->may_hurry;
    l->history = cluster_history(p->cluster);
    cluster_status(p->cluster, &l->node);
    if (is_member(&l->node))
        look(l, request->goals);
    cluster_status(p->cluster, &after);
    ret->node = after.node;
    /* All that the look has seen must be of one log. */
    if (is_member(&l->node) && is_member(&after) && after.epoch == l->node.epoch &&
        cluster_history(p->cluster) == l->history) {
        memcpy(ret->cluster_id, after.cluster_id, sizeof ret->cluster_id);
        ret->epoch = after.epoch;
        ret->index = l->index;
    } else {
        ret->late_count = 0;
        add_late(l, "", after.applied_index,
                 after.note[0] != '\0' ? after.note : "the node takes no part in a cluster now");
    }
    free(l);
    return 0;
}
