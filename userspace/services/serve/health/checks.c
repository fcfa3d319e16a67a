/*
 * checks.c - decides which states of a node, a rule or a subscription are problems.
 *
 * The state of rules and subscriptions comes from the log, so followers find their problems, too.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/output/bytes_text.h"
#include "net/fault.h"
#include "serve/cluster/state.h"
#include "serve/health/state_json.h"
#include "store/gaps/streams.h"
#include "store/state/groups.h"

#define BEHIND_S       10u  /* of a node or a region */
#define BEHIND_ENTRIES 100u /* fewer may be on their way, after a quiet time of any length */
#define STALLED_S      60u  /* of a rule or a subscription */
#define FLOW_STALLED_S 600u /* an execution may take five minutes by default */
#define UNREAD_S       60u  /* a group replaces even a vanished member sooner */
#define NOTICE_S       86400u
#define UNTRACKED_S    3600u
#define DISK_FULL_S    (6u * 3600u)
#define DISK_PACE_NS                                                                               \
    (900 * NS_PER_S) /* a node that has run for less knows only the pace of a burst */
#define REFUSED_MIN     100
#define REFUSED_PERCENT 1

static uint64_t age_s(uint64_t then_ns, uint64_t now_ns)
{
    return then_ns != 0 && now_ns > then_ns ? (now_ns - then_ns) / NS_PER_S : 0;
}

static const char *plural(uint64_t n) { return n == 1 ? "" : "s"; }

/* Returns the place of a node's problem in the list, or the list's length. */
static pb_size_t find(const sluice_v1_ProblemList *l, const char *code, uint32_t node)
{
    char subject[16];
    pb_size_t at = 0;

    snprintf(subject, sizeof subject, "%" PRIu32, node);
    while (at < l->problems_count && (strcmp(l->problems[at].code, code) != 0 ||
                                      strcmp(l->problems[at].subject, subject) != 0))
        at++;
    return at;
}

static bool has(const struct problem_sink *to, const char *code, uint32_t node)
{
    return find(to->list, code, node) < to->list->problems_count;
}

static void check_lags(const struct problem_sink *to, const sluice_v1_ClusterStatusResponse *c)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(c);
    struct cluster_region regions[CLUSTER_REGIONS];

    for (pb_size_t i = 0; i < c->members_count; i++) {
        const sluice_v1_NodeStatus *n = &c->members[i].status;
        const struct cluster_lag lag = cluster_lag_of(n, c->members[i].has_status ? leader : NULL);

        if (lag.entries > BEHIND_ENTRIES && lag.seconds > BEHIND_S &&
            !has(to, "node_behind", n->node))
            problem_of_node(to, PROBLEM_NODE_BEHIND, n->node,
                            "node %" PRIu32 " is %.0f s behind the leader", n->node, lag.seconds);
    }
    cluster_regions(c, regions);
    for (unsigned i = 0; i < CLUSTER_REGIONS && leader != NULL; i++) {
        const struct cluster_loss loss = cluster_loss_of(&regions[i], leader);

        if (loss.entries > BEHIND_ENTRIES && loss.seconds > BEHIND_S)
            problem_say(to, PROBLEM_REGION_BEHIND, "",
                        "region %u is behind: a failover to it would lose the events of %.0f s",
                        i + 1, loss.seconds);
    }
}

/* The other region may answer, and still not confirm. A graver cause has its own problem. */
static void check_degraded(const struct problem_sink *to, const sluice_v1_NodeFacts *facts)
{
    if (facts->degrades && !problems_reach(to->list, sluice_v1_Problem_Severity_CRITICAL))
        problem_say(to, PROBLEM_DEGRADED, "",
                    "the other region does not confirm the log in time: receipts say DEGRADED, and "
                    "a failover would lose their events");
}

static void check_disk(const struct problem_sink *to, const sluice_v1_StatusResponse *s,
                       uint64_t reserve_bytes)
{
    const uint64_t full_s = s->archive.disk_full_s;
    char a[BYTES_TEXT_BYTES], b[BYTES_TEXT_BYTES];

    if (s->disk_full || s->commit_index == 0 || has(to, "disk_low", s->node))
        return;
    if (s->disk_free_bytes / 2 < reserve_bytes)
        problem_of_node(to, PROBLEM_DISK_LOW, s->node,
                        "node %" PRIu32 ": its disk has %s free, and events are refused below %s",
                        s->node, bytes_text(a, s->disk_free_bytes), bytes_text(b, reserve_bytes));
    else if (full_s != 0 && full_s < DISK_FULL_S && s->uptime_ns >= DISK_PACE_NS)
        problem_of_node(to, PROBLEM_DISK_LOW, s->node,
                        "node %" PRIu32 ": its disk is full in %" PRIu64 " min, at its recent pace",
                        s->node, full_s / 60);
}

static void check_archive_and_table(const struct problem_sink *to,
                                    const sluice_v1_StatusResponse *s,
                                    const sluice_v1_NodeFacts *facts,
                                    const struct problem_limits *limits, uint64_t now_ns)
{
    const sluice_v1_ArchiveStatus *a = &s->archive;
    const sluice_v1_TableStatus *t = &s->table;
    const uint64_t archived_s = age_s(a->safe_ns ?: s->retention.held_ns, now_ns);

    if (a->is_contested)
        problem_say(to, PROBLEM_ARCHIVE_CONTESTED, "",
                    "another history of this cluster removes packs whose events have left this "
                    "node's disk: stop the other one now, unless this node is a copy or a failover "
                    "has left it behind");
    if (a->problem[0] != '\0')
        problem_say(to, PROBLEM_ARCHIVE_FAILING, "", "the archive: %s", a->problem);
    else if (a->is_listed && s->events - a->unsafe_events < limits->events_due &&
             archived_s > limits->archive_s)
        problem_say(to, PROBLEM_ARCHIVE_BEHIND, "",
                    "the bucket has nothing of the last %" PRIu64 " min, and lacks %" PRIu64
                    " event%s",
                    archived_s / 60, a->unsafe_events, plural(a->unsafe_events));
    if (facts->table_is_stopped)
        problem_say(to, PROBLEM_TABLE_STOPPED, "", "%s", t->problem);
    else if (t->problem[0] != '\0')
        problem_say(to, PROBLEM_TABLE_FAILING, "", "the table: %s", t->problem);
    else if (t->is_loaded && t->behind_entries > 0 && t->behind_ns / NS_PER_S > limits->table_s)
        problem_say(to, PROBLEM_TABLE_BEHIND, "", "the table is %llu min behind the log",
                    t->behind_ns / NS_PER_S / 60);
    if (t->rounding[0] != '\0')
        problem_say(to, PROBLEM_TABLE_ROUNDED, "", "%s", t->rounding);
    if (a->keeps_pruned)
        problem_say(to, PROBLEM_PRUNED_REMAIN, "",
                    "the bucket keeps pruned events until a lock or a delay ends");
    if (t->old_versions[0] != '\0')
        problem_say(to, PROBLEM_PRUNED_REMAIN, "", "the table: %s", t->old_versions);
}

static void check_notes(const struct problem_sink *to, const struct status_list *list,
                        uint32_t node)
{
    for (size_t i = 0; i < list->notes_count; i++) {
        const sluice_v1_FaultKind kind = list->notes[i].kind;

        if (kind == FAULT_KIND(PROOFS))
            problem_say(to, PROBLEM_PROOFS, "", "%s", list->notes[i].text);
        else if (kind == FAULT_KIND(MEMORY_SHORT))
            problem_say(to, PROBLEM_MEMORY_SHORT, "", "%s", list->notes[i].text);
        else if (kind == FAULT_KIND(LATEST_UNSAVED))
            problem_say(to, PROBLEM_LATEST_UNSAVED, "", "%s", list->notes[i].text);
        else if (kind != FAULT_KIND(DISK_FULL) || !has(to, "disk_full", node))
            problem_say(to, PROBLEM_NOTE, "", "%s", list->notes[i].text);
    }
}

/* A part with a code of its own may have said more about the same failure already. */
static void check_job(const struct problem_sink *to, const sluice_v1_JobStatus *j)
{
    const enum problem_kind known = problem_kind_of(j->problem);
    const enum problem_kind kind = known < PROBLEM_KINDS ? known : PROBLEM_JOB_FAILING;

    if (j->problem[0] == '\0')
        return;
    for (pb_size_t i = 0; i < to->list->problems_count; i++) {
        const sluice_v1_Problem *p = &to->list->problems[i];

        if (strcmp(p->code, j->problem) == 0 && p->subject[0] == '\0')
            return;
    }
    if (strcmp(j->state, "stalled") == 0)
        problem_say(to, kind, j->name, "the job %s has made no progress for %llu min%s%s", j->name,
                    j->for_ns / NS_PER_S / 60, j->text[0] != '\0' ? ": " : "", j->text);
    else
        problem_say(to, kind, j->name, "the job %s fails: %s", j->name, j->text);
}

/* The node's own sentence about a fault replaces the one that sends operators to it. */
static void drop_own(sluice_v1_ProblemList *l, const char *code, uint32_t node)
{
    const pb_size_t at = find(l, code, node);

    if (at < l->problems_count)
        memmove(&l->problems[at], &l->problems[at + 1],
                (size_t)(--l->problems_count - at) * sizeof *l->problems);
}

static void check_collectors(const struct problem_sink *to, const sluice_v1_StatusResponse *s,
                             uint64_t now_ns)
{
    const sluice_v1_GapCounts *c = &s->gaps.counts;

    for (const sluice_v1_CollectedFeed *f = s->feeds; f < s->feeds + s->feeds_count; f++) {
        const enum feed_condition condition = streams_condition(f, now_ns);
        const sluice_v1_FeedState *is = &f->state;

        if (condition == FEED_UNHEARD)
            problem_say(to, PROBLEM_COLLECTOR_UNHEARD, "",
                        "the collector %s has not reported on the feed %s for %" PRIu64 " min",
                        is->collector, is->name, age_s(f->heard_ns, now_ns) / 60);
        else if (condition == FEED_DISCONNECTED)
            problem_say(to, PROBLEM_FEED_DISCONNECTED, "",
                        "the feed %s of the collector %s is not connected", is->name,
                        is->collector);
        else if (condition == FEED_SILENT)
            problem_say(to, PROBLEM_FEED_SILENT, "",
                        "the feed %s of the collector %s has been silent for %" PRIu64 " s",
                        is->name, is->collector, is->silent_ms / 1000);
        if (condition != FEED_UNHEARD && streams_failing(f) > 0)
            problem_say(to, PROBLEM_STREAM_FAILING, "",
                        "the feed %s of the collector %s has %" PRIu32 " failing stream%s: %s",
                        is->name, is->collector, is->failing_streams, plural(is->failing_streams),
                        is->failure);
        if (condition != FEED_ENDED && is->notice_ns != 0 &&
            age_s(is->notice_ns, now_ns) < NOTICE_S)
            problem_say(to, PROBLEM_FEED_NOTICE, "",
                        "the feed %s of the collector %s has a notice: %s", is->name, is->collector,
                        is->notice);
    }
    if (c->untracked_ns != 0 && age_s(c->untracked_ns, now_ns) < UNTRACKED_S)
        problem_say(
            to, PROBLEM_STREAM_UNTRACKED, "",
            "not all streams and feeds are tracked, so losses may go unnoticed: the last was %s",
            c->untracked_name);
}

/* Leaves permanent gaps out, because nobody can do anything about them. */
static void check_gaps(const struct problem_sink *to, const sluice_v1_GapsStatus *s)
{
    const uint32_t gaps = s->gaps - s->permanent_gaps;

    if (s->stream_gaps > s->permanent_gaps)
        problem_say(to, PROBLEM_GAPS, "",
                    "%" PRIu32 " open gap%s, with %" PRIu32 " in the streams of collectors", gaps,
                    plural(gaps), s->stream_gaps - s->permanent_gaps);
    else if (gaps > 0)
        problem_say(to, PROBLEM_GAPS, "",
                    "%" PRIu32 " open gap%s, with %" PRIu64 " missing batch%s", gaps, plural(gaps),
                    s->missing, s->missing == 1 ? "" : "es");
}

void problems_check_node(const struct problem_sink *to, const sluice_v1_StatusResponse *s,
                         const struct status_list *list,
                         const sluice_v1_ClusterStatusResponse *cluster,
                         const struct problem_limits *limits, uint64_t now_ns)
{
    if (s->error[0] != '\0')
        problem_of_node(to, PROBLEM_NODE_FAILED, s->node, "%s", s->error);
    if (cluster->members_count > 0)
        cluster_find_problems(cluster, (int64_t)(now_ns / NS_PER_S), to);
    else
        cluster_judge_restart(&cluster->self, to);
    /* The members' answers do not show that this node is cut off from their leader. */
    if (s->refuses[0] != '\0' &&
        (cluster->members_count == 0 ||
         (s->behind_ms > 0 && !problems_reach(to->list, sluice_v1_Problem_Severity_CRITICAL))))
        problem_say(to, PROBLEM_REFUSING, "", "%s", s->refuses);
    if (strcmp(cluster->refuses, PROBLEM_PAUSED_TEXT) == 0 && cluster_leader(cluster) != NULL)
        problem_advise(to, PROBLEM_REFUSING, "sluice cluster resume");
    drop_own(to->list, "node_archive", s->node);
    drop_own(to->list, "node_job", s->node);
    check_lags(to, cluster);
    check_degraded(to, &list->facts);
    check_disk(to, s, limits->reserve_bytes);
    check_archive_and_table(to, s, &list->facts, limits, now_ns);
    check_collectors(to, s, now_ns);
    check_gaps(to, &s->gaps);
    for (pb_size_t i = 0; i < s->lines_count; i++) {
        const sluice_v1_FeedLine *l = &s->lines[i];

        if (l->problem[0] != '\0')
            problem_say(to, PROBLEM_FEED_DOWN, "", "line %s of the feed %s: %s", l->line, l->feed,
                        l->problem);
    }
    if (s->retention.clock[0] != '\0')
        problem_of_node(to, PROBLEM_CLOCK, s->node, "%s", s->retention.clock);
    if (list->facts.retention_is_lifted)
        problem_say(
            to, PROBLEM_RETENTION_LIFTED, "",
            "the restore has lifted the limits of retention, so that it deletes no restored "
            "event: set them again, or keep all events by setting each of them to 0");
    check_notes(to, list, s->node);
    for (size_t i = 0; i < list->jobs_count; i++)
        check_job(to, &list->jobs[i]);
}

void problems_check_rule(const struct problem_sink *to, const sluice_v1_RuleState *r,
                         uint64_t letters, uint64_t now_ns)
{
    const bool is_flow = r->lists_unfinished || r->counts.executions_started > 0;
    const char *what = r->is_alarm ? "alarm" : is_flow ? "flow" : "rule";
    const uint64_t behind_s = age_s(r->health.waiting_ns, now_ns);

    if (letters > 0)
        problem_say(to, PROBLEM_DEAD_LETTERS, r->name, "the %s %s has %" PRIu64 " dead letter%s",
                    what, r->name, letters, plural(letters));
    if (r->restored)
        problem_say(to, PROBLEM_RULE_PAUSED, r->name,
                    "the %s %s is paused since a restore; `sluice rule enable %s` resumes it", what,
                    r->name, r->name);
    if (!r->enabled)
        return;
    if (r->alarm.state == sluice_v1_RuleAlarm_State_ALARM)
        problem_say(to, PROBLEM_ALARM, r->name, "the alarm %s is raised: %s", r->name,
                    r->alarm.summary);
    if (r->health.failing || r->health.breaker != sluice_v1_RuleHealth_Breaker_CLOSED)
        problem_say(to, PROBLEM_RULE_FAILING, r->name, "the %s %s is failing: %s", what, r->name,
                    r->health.error);
    else if (behind_s > (is_flow ? FLOW_STALLED_S : STALLED_S))
        problem_say(to, PROBLEM_RULE_BEHIND, r->name, "the %s %s is %" PRIu64 " s behind", what,
                    r->name, behind_s);
}

bool problems_is_still(struct shares s, uint64_t now_ns)
{
    for (uint32_t k = 0; k < s.n; k++) {
        if (age_s(s.at[k].position.moved_ns, now_ns) > STALLED_S)
            return true;
    }
    return false;
}

static bool is_stalled(const sluice_v1_SubscriptionEntry *e, uint64_t now_ns)
{
    return e->lag_events != 0 && e->lag_events != UINT64_MAX && e->lag_ns / NS_PER_S > STALLED_S &&
           age_s(e->position.moved_ns, now_ns) > STALLED_S;
}

static void check_fixed_share(const struct problem_sink *to, const sluice_v1_SubscriptionEntry *e,
                              uint64_t now_ns)
{
    const sluice_v1_NamedPosition *at = &e->position;
    char share[48] = "";

    if (!is_stalled(e, now_ns))
        return;
    if (at->shares > 1)
        snprintf(share, sizeof share, " (share %" PRIu32 "/%" PRIu32 ")", at->share, at->shares);
    problem_say(to, PROBLEM_SUBSCRIPTION_STALLED, at->name,
                "the subscription %s%s has not moved for %" PRIu64 " min, and is %" PRIu64
                " event%s behind: %s",
                at->name, share, age_s(at->moved_ns, now_ns) / 60, e->lag_events,
                plural(e->lag_events),
                e->held ? "its program acknowledges nothing" : "no program reads it");
}

/* The seconds since a consumer last held or wanted the share. A wanted share is part of a
 * rebalance. A share that nobody has ever held counts from when it got its position. */
static uint64_t unread_s(const sluice_v1_NamedPosition *at, uint64_t known_ns)
{
    const uint64_t held_ns = at->renewed_ns ?: at->moved_ns;

    return age_s(MAX(held_ns, at->wanted_ns), known_ns);
}

static void check_stuck(const struct problem_sink *to, struct shares s)
{
    char list[300] = "", text[SHARES_TEXT_BYTES], position[64];
    bool has_more = false;
    uint32_t failures;

    for (uint32_t k = 0; k < s.n; k++) {
        const uint64_t set = shares_stuck_with(s, k, &failures);
        const size_t used = strlen(list);

        if (set != 0 && (size_t)snprintf(list + used, sizeof list - used, "%s%s after %s",
                                         used > 0 ? "; " : "", shares_text(text, set),
                                         subscription_position_text(&s.at[k].position, position)) >=
                            sizeof list - used) {
            list[used] = '\0';
            has_more = true;
        }
    }
    if (list[0] != '\0')
        problem_say(to, PROBLEM_GROUP_STUCK, s.at->position.name,
                    "the consumer group %s is stuck, because one member after another fails: %s%s",
                    s.at->position.name, list, has_more ? "; and more" : "");
}

/* Lists each kind of problem once for the whole group. known_ns: this node has applied the log up
 * to that time. Later renewals may not have reached the node, or may be waiting for a leader. */
static void check_group(const struct problem_sink *to, struct shares s, uint64_t known_ns)
{
    const char *name = s.at->position.name;
    uint64_t unread = 0, stalled = 0, shortest_unread_s = UINT64_MAX, moved_ns = 0, events = 0;
    char text[SHARES_TEXT_BYTES];

    for (uint32_t k = 0; k < s.n; k++) {
        const sluice_v1_SubscriptionEntry *e = &s.at[k];
        const uint64_t for_s = unread_s(&e->position, known_ns);

        if (for_s > UNREAD_S) {
            unread |= share_bit(k);
            shortest_unread_s = MIN(shortest_unread_s, for_s);
        } else if (is_stalled(e, known_ns)) {
            stalled |= share_bit(k);
            moved_ns = MAX(moved_ns, e->position.moved_ns);
            events = MAX(events, e->lag_events);
        }
    }
    check_stuck(to, s);
    if (unread != 0)
        problem_say(to, PROBLEM_GROUP_UNREAD, name,
                    "nobody has read %s of the consumer group %s for %" PRIu64 " min",
                    shares_text(text, unread), name, shortest_unread_s / 60);
    if (stalled != 0)
        problem_say(to, PROBLEM_SUBSCRIPTION_STALLED, name,
                    "the consumer group %s has committed nothing in %s for %" PRIu64
                    " min, and is up to %" PRIu64 " event%s behind",
                    name, shares_text(text, stalled), age_s(moved_ns, known_ns) / 60, events,
                    plural(events));
}

void problems_check_subscription(const struct problem_sink *to, struct shares s, uint64_t now_ns,
                                 uint64_t node_lag_ns)
{
    if (shares_are_group(s)) {
        check_group(to, s, now_ns - MIN(node_lag_ns, now_ns));
        return;
    }
    for (uint32_t k = 0; k < s.n; k++)
        check_fixed_share(to, &s.at[k], now_ns);
}

void problems_check_refusals(const struct problem_sink *to, double refused, double taken)
{
    if (refused >= REFUSED_MIN && refused * 100 >= (refused + taken) * REFUSED_PERCENT)
        problem_say(to, PROBLEM_REFUSALS, "",
                    "this node has refused about %.0f events, datagrams or senders in the last "
                    "minute, %.0f %% of all",
                    refused, refused * 100 / (refused + taken));
}
