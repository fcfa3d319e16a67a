/*
 * setup.c - finds problems in how the members are set up: certificates that end or do not fit
 * together, configurations that differ, and clones.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/date.h"
#include "serve/cluster/datagrams.h"
#include "serve/cluster/state.h"

#define CERTIFICATE_DAYS_NOTE 30
#define CERTIFICATE_DAYS_MIN  14

/* The node itself needs only its chain, so the end of another CA is never more than a note. */
static void judge_end(uint32_t node, const char *ca, bool in_chain, int64_t left_s,
                      const struct problem_sink *to)
{
    const int64_t days = left_s / DAY_S;
    const enum problem_kind kind = !in_chain || days >= CERTIFICATE_DAYS_MIN
                                       ? PROBLEM_CERTIFICATE_DUE
                                   : left_s > 0 ? PROBLEM_CERTIFICATE_ENDING
                                                : PROBLEM_CERTIFICATE_EXPIRED;
    char what[128] = "its certificate";

    if (ca[0] != '\0')
        snprintf(what, sizeof what, "the CA '%s'%s", ca,
                 in_chain ? " of its certificate" : ", which its clients may need,");
    if (left_s <= 0)
        problem_of_node(to, kind, node, "node %" PRIu32 ": %s has expired", node, what);
    else if (days < CERTIFICATE_DAYS_NOTE)
        problem_of_node(to, kind, node, "node %" PRIu32 ": %s ends in %" PRId64 " days", node, what,
                        days);
}

static bool may_trust(const sluice_v1_Authorities *own, const sluice_v1_Authorities *other)
{
    for (pb_size_t i = 0; i < own->trusted_count; i++) {
        for (pb_size_t k = 0; k < other->chain_count; k++) {
            if (own->trusted[i] == other->chain[k])
                return true;
        }
    }
    return own->trusted_count == 0 || other->chain_count == 0;
}

/* Open connections hide a step that was left out in a change of the CA, until one of them ends. */
static void judge_trust(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                        const struct problem_sink *to)
{
    for (pb_size_t i = 0; i < s->members_count; i++) {
        if (may_trust(&n->cas, &s->members[i].status.cas))
            continue;
        problem_of_node(to, PROBLEM_CA_NOT_TRUSTED, n->node,
                        "node %" PRIu32 " does not trust the CA of node %" PRIu32
                        ", so they cannot connect again: add that CA to its tls.ca",
                        n->node, s->members[i].member.node);
        return;
    }
}

static const char *environment_of(const sluice_v1_NodeStatus *n) { return n->shared.environment; }
static const char *archive_of(const sluice_v1_NodeStatus *n) { return n->shared.archive_url; }

/* Compares n's value with the one that most members have. */
static void judge_key(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                      const char *key, const char *(*value)(const sluice_v1_NodeStatus *),
                      const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *usual = n;
    unsigned most = 0;

    for (pb_size_t i = 0; n->has_shared && i < s->members_count; i++) {
        const sluice_v1_NodeStatus *one = &s->members[i].status;
        unsigned same = 0;

        for (pb_size_t k = 0; one->has_shared && k < s->members_count; k++)
            same += s->members[k].status.has_shared &&
                    strcmp(value(one), value(&s->members[k].status)) == 0;
        if (same > most) {
            most = same;
            usual = one;
        }
    }
    if (strcmp(value(n), value(usual)) != 0)
        problem_of_node(to, PROBLEM_CONFIG_DIFFERS, n->node,
                        "node %" PRIu32 " has the %s '%.180s', and node %" PRIu32
                        " has '%.180s': correct it, or finish changing it on all nodes",
                        n->node, key, value(n), usual->node, value(usual));
}

void cluster_judge_setup(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                         int64_t now_s, const struct problem_sink *to)
{
    if (n->certificate_until_s != 0)
        judge_end(n->node, n->cas.ending, true, n->certificate_until_s - now_s, to);
    if (n->cas.other_until_s != 0)
        judge_end(n->node, n->cas.other, false, n->cas.other_until_s - now_s, to);
    judge_trust(s, n, to);
    cluster_judge_access(s, n, now_s, to);
    judge_key(s, n, "environment", environment_of, to);
    judge_key(s, n, "archive.url", archive_of, to);
}

/* All other members see a clone, and one witness is enough. */
void cluster_judge_clone(const sluice_v1_ClusterStatusResponse *s, uint32_t node,
                         const struct problem_sink *to)
{
    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_NodeStatus *witness = &s->members[i].status;

        for (pb_size_t k = 0; k < witness->clones_count; k++) {
            if (witness->clones[k].node != node)
                continue;
            problem_of_node(to, PROBLEM_NODE_CLONED, node,
                            "node %" PRIu32 " runs twice, and connects to node %" PRIu32
                            " from %s: its data directory was copied, so stop the copy",
                            node, witness->node, witness->clones[k].addresses);
            return;
        }
    }
}

void cluster_judge_restart(const sluice_v1_NodeStatus *n, const struct problem_sink *to)
{
    datagrams_judge(n, to);
    if (n->needs.cannot_start) /* Kubernetes' restart.sh searches the sentence's beginning */
        problem_of_node(to, PROBLEM_CANNOT_START, n->node,
                        "node %" PRIu32 " would not start with its present configuration, tokens, "
                        "identities or keys: %s",
                        n->node,
                        n->needs.restart[0] != '\0'
                            ? n->needs.restart
                            : "one of these files is missing, wrong or empty");
    if (n->needs.restart[0] != '\0')
        problem_of_node(to, PROBLEM_RESTART, n->node, "node %" PRIu32 ": a restart is pending: %s",
                        n->node, n->needs.restart);
}
