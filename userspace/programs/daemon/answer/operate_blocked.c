/*
 * operate_blocked.c - see operate_blocked.h.
 */
#include "daemon/answer/operate_blocked.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/text_fault.h"
#include "cluster/pulse.h"
#include "net/fault.h"
#include "serve/cluster/state.h"
#include "serve/problem.h"

#define POLL_US 50000u

void pipeline_recent_status(struct pipeline *p, struct cluster_status *ret)
{
    const bool was_impatient = cluster_set_impatient(true);

    cluster_status(p->cluster, ret);
    cluster_set_impatient(was_impatient);
}

int pipeline_await_unblocked(struct pipeline *p, char error[ADMIN_ERROR_BYTES])
{
    const bool was_impatient = cluster_set_impatient(true);
    const uint64_t until_ns = was_impatient ? 0 : clock_monotonic_ns() + PULSE_STALLED_NS;
    struct cluster_status c;

    cluster_status(p->cluster, &c);
    while (c.is_blocked && clock_monotonic_ns() < until_ns) {
        usleep(POLL_US);
        cluster_status(p->cluster, &c);
    }
    cluster_set_impatient(was_impatient);
    return c.is_blocked ? text_fail(error, ADMIN_ERROR_BYTES, -EAGAIN, "%s", c.unready) : 0;
}

/* Only the cluster thread can ask the other members, so the response has the status of none, and
 * lists no problems about them. */
bool pipeline_answer_blocked(struct pipeline *p, sluice_v1_ClusterStatusResponse *ret)
{
    sluice_v1_NodeStatus *self = &ret->self;
    struct cluster_status c;

    cluster_status(p->cluster, &c);
    if (!c.is_blocked)
        return false;
    memset(ret, 0, sizeof *ret);
    ret->has_self = ret->has_problems = true;
    self->node = c.node;
    self->region = c.region;
    self->term = c.term;
    self->epoch = c.epoch;
    memcpy(self->cluster_id, c.cluster_id, sizeof self->cluster_id);
    snprintf(self->note, sizeof self->note, "%s", c.unready);
    self->note_kind = FAULT_KIND(NO_PROGRESS);
    ret->members_count = self->members_count =
        (pb_size_t)cluster_known_members(p->cluster, self->members);
    for (pb_size_t i = 0; i < ret->members_count; i++) {
        sluice_v1_ClusterMember *m = &ret->members[i];

        m->has_member = true;
        m->member = self->members[i];
        snprintf(m->sentence, sizeof m->sentence, "not asked, because node %u is blocked", c.node);
    }
    problem_of_node(&(struct problem_sink){ &ret->problems }, PROBLEM_LOG_STALLED, c.node,
                    "%s; it cannot ask other members for their status", c.unready);
    /* An operator who is about to kill the node must see what that would lose. */
    self->has_needs = true;
    pipeline_waiting_datagrams(p, &self->needs);
    cluster_judge_restart(self, &(struct problem_sink){ &ret->problems });
    return true;
}
