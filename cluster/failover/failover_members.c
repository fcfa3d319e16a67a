/*
 * failover_members.c - the members with which a region goes on after a failover: without the nodes
 * that were declared dead, and with the new ones that take their place.
 */
#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/raft/consensus.h"
#include "cluster/failover/failover.h"

#define CHANGE_ENTRIES_MAX 1024u /* so far back a change is looked for */

bool failover_meets_change(struct cluster *c)
{
    const uint64_t last = log_last_index(c->log);
    const uint64_t from = MAX(log_first_index(c->log), last - MIN(last, CHANGE_ENTRIES_MAX));
    sluice_v1_Audit begun = { .command = "" }, a;
    const void *payload;
    bool may_meet = from > 1; /* one may have begun earlier */

    assert(c->fenced);
    for (uint64_t i = from; i <= last; i++) {
        if (entry_read(c, i, &payload) < 0)
            return true;

        pb_istream_t in = pb_istream_from_buffer(payload, c->read_record.payload_bytes);

        if (c->read_record.type != LOG_AUDIT ||
            !pb_decode_ex(&in, sluice_v1_Audit_fields, &a, PB_DECODE_NULLTERMINATED))
            continue;
        if (a.result[0] == '\0')
            begun = a;
        if (strcmp(a.command, begun.command) == 0)
            may_meet = a.result[0] == '\0';
    }
    return may_meet;
}

bool failover_is_dead(const struct failover_request *r, uint16_t node)
{
    for (unsigned i = 0; i < r->dead_n; i++) {
        if (r->dead[i] == node)
            return true;
    }
    return false;
}

int failover_members(const struct failover_request *r, struct member *m, unsigned n)
{
    unsigned to = 0;

    assert(n <= CLUSTER_MEMBERS_MAX && r->dead_n <= FAILOVER_DEAD_MAX);
    for (unsigned i = 0; i < n; i++) {
        if (failover_is_dead(r, m[i].node))
            continue;
        m[to] = m[i];
        m[to++].role = m[i].region == r->region ? MEMBER_VOTER : MEMBER_STANDBY;
    }
    if (to + r->fresh_n > CLUSTER_MEMBERS_MAX)
        return -E2BIG;
    for (unsigned i = 0; i < r->fresh_n; i++) {
        m[to] = r->fresh[i];
        m[to++].role = MEMBER_VOTER;
    }
    return (int)to;
}

unsigned failover_voters_needed(const struct failover_request *r, const struct member *m,
                                unsigned n)
{
    unsigned voters = 0, own = 0, needed;

    for (unsigned i = 0; i < n; i++) {
        voters += m[i].role == MEMBER_VOTER;
        own += m[i].role == MEMBER_VOTER && m[i].region == r->region;
    }
    needed = voters - voters / 2; /* without so many, the other voters are no majority */
    return r->dead_n == 0 && !r->force && own >= needed ? needed : 0;
}

const char *failover_check(const struct cluster *c, const struct failover_request *r,
                           const struct member *now, unsigned n)
{
    uint8_t bytes[CLUSTER_CONFIGURATION_BYTES_MAX];
    struct member m[CLUSTER_MEMBERS_MAX];
    unsigned voters = 0;
    int members;

    if (r->dead_n == 0 && r->fresh_n > 0)
        return "new nodes take the place of dead ones: name the dead ones, or add new nodes later, "
               "when the region is the active one";
    memcpy(m, now, n * sizeof *m);
    for (unsigned i = 0; i < r->dead_n; i++) {
        const struct member *d = members_find(m, n, r->dead[i]);

        if (r->dead[i] == c->config.node)
            return "the node that you ask cannot be declared dead";
        if (d == NULL || d->region != r->region)
            return "a node that is declared dead must be a member of the region that is to go on";
    }
    for (unsigned i = 0; i < r->fresh_n; i++) {
        if (r->fresh[i].region != r->region)
            return "the configuration of a new node names another region";
        if (members_find(m, n, r->fresh[i].node) != NULL)
            return "a new node has the number of a member";
    }
    members = failover_members(r, m, n);
    if (members < 0)
        return "that would be more members than a cluster can have";
    for (int i = 0; i < members; i++)
        voters += m[i].role == MEMBER_VOTER;
    if (r->dead_n > 0 && voters < CLUSTER_VOTERS_MIN)
        return "without the dead the region has fewer than three nodes: name a waiting node for "
               "each, as NODE=HOST:PORT";
    for (int i = members - (int)r->fresh_n; i < members; i++) {
        for (int k = 0; k < i; k++) {
            if (m[i].port == m[k].port && strcmp(m[i].host, m[k].host) == 0)
                return "a new node has the address of another";
        }
    }
    return members_encode(m, (unsigned)members, bytes, sizeof bytes) < 0
               ? "a new node has the number or the data directory of another"
               : NULL;
}

bool failover_is_done(const struct failover_request *r, struct member *m, unsigned n)
{
    for (unsigned i = 0; i < r->dead_n; i++) {
        if (members_find(m, n, r->dead[i]) != NULL)
            return false;
    }
    for (unsigned i = 0; i < r->fresh_n; i++) {
        const struct member *is = members_find(m, n, r->fresh[i].node);

        if (is == NULL || is->role != MEMBER_VOTER ||
            memcmp(is->directory_id, r->fresh[i].directory_id, sizeof is->directory_id) != 0)
            return false;
    }
    return r->dead_n > 0 && r->fresh_n > 0;
}
