/*
 * access.c - finds problems in whom the members let in: identities that differ, and clients that a
 * date will lock out.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/date.h"
#include "net/auth/removals.h"
#include "serve/cluster/state.h"

#define EDITORS_BYTES 160u

static bool holds_edit(const sluice_v1_NodeStatus *n)
{
    return n->access.held_edit != sluice_v1_HeldEdit_HELD_EDIT_NONE;
}

/* Returns the member with the identities that most have, of those that have missed no removal. */
static const sluice_v1_NodeStatus *usual_member(const sluice_v1_ClusterStatusResponse *s,
                                                const sluice_v1_NodeStatus *usual)
{
    unsigned most = 0;

    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_NodeStatus *one = &s->members[i].status;
        unsigned same = 0;

        if (!one->has_access || one->access.is_outdated || holds_edit(one))
            continue;
        for (pb_size_t k = 0; k < s->members_count; k++)
            same += s->members[k].status.has_access &&
                    s->members[k].status.access.identities == one->access.identities;
        if (same > most) {
            most = same;
            usual = one;
        }
    }
    return usual;
}

/* Lists the members from whose files the removals can have come that n has missed. Those are
 * outdated themselves only if several nodes were edited differently. */
static void list_editors(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                         bool are_outdated, char ret[EDITORS_BYTES])
{
    size_t used = 0;

    ret[0] = '\0';
    for (pb_size_t i = 0; i < s->members_count && used < EDITORS_BYTES; i++) {
        const sluice_v1_NodeStatus *one = &s->members[i].status;

        if (one->has_access && one->access.is_outdated == are_outdated && !holds_edit(one) &&
            one->access.identities != n->access.identities)
            used += (size_t)snprintf(ret + used, EDITORS_BYTES - used, "%snode %" PRIu32,
                                     used > 0 ? ", " : "", one->node);
    }
}

static void tell_outdated(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                          const struct problem_sink *to)
{
    char editors[EDITORS_BYTES];

    list_editors(s, n, false, editors);
    if (editors[0] == '\0')
        list_editors(s, n, true, editors);
    problem_of_node(to, PROBLEM_IDENTITIES_DIFFER, n->node,
                    "node %" PRIu32 " still has tokens or identities that another node has "
                    "removed, and refuses them: give it the current files%s%s",
                    n->node, editors[0] != '\0' ? ", or undo the edit on " : "", editors);
}

static void judge_identities(const sluice_v1_ClusterStatusResponse *s,
                             const sluice_v1_NodeStatus *n, const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *usual = usual_member(s, n);

    if (holds_edit(n))
        problem_of_node(to, PROBLEM_IDENTITIES_DIFFER, n->node,
                        "node %" PRIu32 ": an edit of its tokens or identities is held back, "
                        "because it %s. Only this node refuses what the edit removes: restore its "
                        "files, or give the same files to most voters",
                        n->node, removals_reason_text(n->access.held_edit));
    else if (n->access.is_outdated)
        tell_outdated(s, n, to);
    else if (n->access.identities != usual->access.identities)
        problem_of_node(to, PROBLEM_IDENTITIES_DIFFER, n->node,
                        "node %" PRIu32 " has other identities or tokens than node %" PRIu32
                        ": give all nodes the same auth.identities_file and ingest.tcp.tokens_file",
                        n->node, usual->node);
}

static void judge_client(uint32_t node, const sluice_v1_ClientEnd *c, int64_t now_s,
                         const struct problem_sink *to)
{
    const enum problem_kind kind =
        c->is_urgent ? PROBLEM_CLIENT_CERTIFICATE : PROBLEM_CERTIFICATE_DUE;

    if (c->until_s <= now_s)
        problem_of_node(to, kind, node,
                        "node %" PRIu32 ": the certificate of its client %s has expired", node,
                        c->name);
    else
        problem_of_node(to, kind, node,
                        "node %" PRIu32 ": the certificate of its client %s ends in %" PRId64
                        " days",
                        node, c->name, (c->until_s - now_s) / DAY_S);
}

static void judge_issuer(uint32_t node, int64_t left_s, const struct problem_sink *to)
{
    if (left_s > 0)
        problem_of_node(to, PROBLEM_ISSUER_FAILING, node,
                        "node %" PRIu32 " cannot renew the keys of auth.jwt, and refuses all JSON "
                        "Web Tokens in %" PRId64 " min: its log says why",
                        node, left_s / 60);
    else
        problem_of_node(to, PROBLEM_ISSUER_FAILING, node,
                        "node %" PRIu32 " cannot get the keys of auth.jwt, and refuses all JSON "
                        "Web Tokens: its log says why",
                        node);
}

void cluster_judge_access(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                          int64_t now_s, const struct problem_sink *to)
{
    if (!n->has_access)
        return;
    judge_identities(s, n, to);
    for (pb_size_t i = 0; i < n->access.clients_count; i++)
        judge_client(n->node, &n->access.clients[i], now_s, to);
    if (n->access.keys_until_s != 0)
        judge_issuer(n->node, n->access.keys_until_s - now_s, to);
}
