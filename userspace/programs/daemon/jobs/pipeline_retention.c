/*
 * pipeline_retention.c - the job that removes what the log does not keep any more. It never
 * sleeps for what it waits for (docs/operate/retention.md).
 *
 * Every node makes a plan about once a minute, for its status. Only the leader carries it out: it
 * proposes where the log begins, and all nodes free their disks. A follower without room for that
 * entry asks the others what they have removed.
 */
#include <inttypes.h>
#include <sys/stat.h>

#include "base/job/pause.h"
#include "base/report.h"
#include "cluster/disk/pack_file.h"
#include "daemon/state/operate.h"

#define REPORT_NS (3600 * NS_PER_S)

/* Of the jobs that pause in a burst, retention waits only for the tree. */
static bool tree_lacks_records(struct pipeline *p, uint64_t before)
{
    struct frontier f;

    return tree_now(p->tree, &f) == 0 && f.index + 1 < before;
}

/* Returns where the log may begin now, and names what keeps it from the plan's beginning. */
static uint64_t find_first(struct pipeline *p, struct retention_turn *t, uint64_t now_ns,
                           char ret_names[RETENTION_NAMES_BYTES])
{
    char path[sizeof p->log_dir + sizeof PACK_TEMPORARY];
    struct plan_facts members = { .disks = 0 };
    struct stat st;

    snprintf(path, sizeof path, "%s/" PACK_TEMPORARY, p->log_dir);
    t->packing.bytes = stat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
    if (waits_for_packer(&p->waits, &t->packing, now_ns)) {
        strcpy(ret_names, "packer");
        return t->first;
    }
    (void)log_holds_allow(&p->consumers, t->plan.first, ret_names, RETENTION_NAMES_BYTES);
    if (t->plan.first > t->first && jobs_are_paused(now_ns) && tree_lacks_records(p, t->plan.first))
        jobs_demand();
    return waits_pass_holds(&p->waits, &t->plan,
                            t->cluster.disk_full || (t->plan.unheld_first < t->plan.first &&
                                                     retention_ask_disks(p, &members)),
                            now_ns);
}

static int carry_out(struct pipeline *p, const struct retention_turn *t, uint64_t first,
                     struct job *j)
{
    sluice_v1_Begins b = { .index = first > t->first ? first : 0, .clock_ns = t->plan.clock_ns };
    const char *reason = b.index != 0 ? plan_reason_name(t->plan.reason) : "the time is right";
    char sentence[LOG_ERROR_BYTES] = "", names[RETENTION_NAMES_BYTES];
    int64_t result;

    assert(t->cluster.state == CLUSTER_LEADER && first <= t->plan.first);
    if (b.index == 0 && b.clock_ns == 0)
        return 0;
    snprintf(b.actor, sizeof b.actor, "node %" PRIu32, p->config->node.id);
    snprintf(b.reason, sizeof b.reason, "%s", reason);
    (void)log_holds_allow(&p->consumers, b.index, names, sizeof names);
    result = retention_propose(p, t->cluster.epoch, &b, names[0] != '\0', sentence);
    if (result < 0)
        return job_fail(j, result == -EAGAIN ? -EBUSY : (int)result, "%s",
                        sentence[0] != '\0' ? sentence : strerror((int)-result));
    if (b.index == 0)
        return 0;
    p->waits.unpacked_bytes_min = 0;
    report_info("retention", "the log begins at index %" PRIu64 " now (%s)", first, reason);
    if (names[0] != '\0')
        report_warn("retention_overtakes",
                    "for want of room, the records before index %" PRIu64
                    " are removed before these have read them: %s",
                    first, names);
    return 0;
}

static void show_wait(struct pipeline *p, const char *names, struct job *j)
{
    pthread_mutex_lock(&p->retention_lock);
    if (p->retention_waits_for[0] == '\0')
        p->retention_waits_ns = job_unix_ns(j);
    snprintf(p->retention_waits_for, sizeof p->retention_waits_for, "%s", names);
    pthread_mutex_unlock(&p->retention_lock);
}

/* Both regions had agreed to that prune. Without it, a member would hide events that others show.
 * It waits for the jobs, like the age of events. */
static void add_cut_prune(struct pipeline *p, struct retention_turn *t)
{
    const uint64_t first = t->cluster.epoch > 1 ? retention_ask_unpruned(p, t->cluster.epoch) : 0;
    char names[RETENTION_NAMES_BYTES];
    sluice_v1_Begins agreed;

    /* This node may be such a member itself. */
    if (first != 0 && cluster_beginning(p->cluster, &agreed) == 0 &&
        (agreed.index ?: 1) < t->first) {
        if (t->plan.first <= t->first)
            t->plan.reason = PLAN_REPEATED;
        t->first = agreed.index ?: 1;
    }
    if (first <= t->plan.first)
        return;
    t->plan.first = first;
    t->plan.reason = PLAN_REPEATED;
    if (log_holds_allow(&p->consumers, first, names, sizeof names) == first)
        t->plan.unheld_first = first;
}

static int take_turn(struct pipeline *p, struct job *j)
{
    static struct report_limit leaps;
    char names[RETENTION_NAMES_BYTES] = "", error[ADMIN_ERROR_BYTES];
    struct retention_turn t;
    uint64_t first;
    int e = retention_plan(p, &t);

    if (e == -EAGAIN) /* segments have just gone, or were packed */
        return e;
    if (e < 0 || t.cluster.state != CLUSTER_LEADER) {
        p->waits = (struct retention_waits){ 0 };
        show_wait(p, "", j);
        return e < 0 ? job_fail(j, e, "its segments cannot be read: %s", strerror(-e)) : 0;
    }
    if (t.plan.clock_leaps)
        report_every(&leaps, REPORT_NS, REPORT_WARN, "clock_leaps",
                     "the time of the log has leapt by more than a day, so events do not expire: "
                     "see `sluice status`");
    if (retention_wants_record(p, &t) && pipeline_barrier(p, error) == 0)
        return 1;
    add_cut_prune(p, &t);
    first = find_first(p, &t, job_now_ns(j), names);
    e = carry_out(p, &t, first, j);
    show_wait(p, first < t.plan.first ? names : "", j);
    if (e < 0 || first == t.plan.first)
        return e;
    return first > t.first ? 1 : job_fail(j, -EAGAIN, "retention waits for: %s", names);
}

static int retention_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    struct cluster_status c;
    uint64_t settings;
    int e;

    pthread_mutex_lock(&p->policy_lock);
    settings = p->policy->number;
    pthread_mutex_unlock(&p->policy_lock);
    cluster_status(p->cluster, &c);
    if (c.state != CLUSTER_LEADER) {
        if (c.disk_full)
            (void)cluster_follow_removals(p->cluster, RETENTION_MEMBERS_NS);
        job_due(j, job_now_ns(j) + FULL_DISK_S * NS_PER_S);
    }
    if (c.first_index == 0 || cluster_commit_index(p->cluster) == 0) {
        show_wait(p, "", j);
        job_due(j, job_now_ns(j) + NS_PER_S);
        return 0;
    }
    if (c.state == CLUSTER_LEADER)
        pipeline_gaps_expire(p, c.epoch, job_now_ns(j));
    if (job_now_ns(j) >= p->retain_ns || settings != p->retained_settings) {
        p->retain_ns = 0;
        if ((e = take_turn(p, j)) != 0)
            return e;
        p->retain_ns = job_now_ns(j) + RETENTION_S * NS_PER_S;
        p->retained_settings = settings;
    }
    job_due(j, p->retain_ns);
    return 0;
}

int pipeline_retention_start(struct pipeline *p)
{
    static const struct job_kind kind = {
        .name = "retain",
        .report = "retention_failed",
        .failure = "the log keeps events that the settings do not keep",
        .events = JOB_ON_SETTINGS | JOB_ON_CONSUMER,
        .pace_ns = NS_PER_S / 2,
        .retry_ns_min = NS_PER_S,
        .retry_ns_max = 2 * NS_PER_S,
        .step = retention_step,
    };

    return job_start(&p->retain, &kind, p);
}
