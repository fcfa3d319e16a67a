/*
 * witnesses.c - see witnesses.h.
 */
#include "serve/cluster/witnesses.h"

#include <assert.h>
#include <inttypes.h>

static_assert(pb_arraysize(sluice_v1_Homes, kinds) == HOME_KINDS, "node.options");

/* Gives no place for a member that is silent, or has not checked yet. */
static sluice_v1_Home home_of(const sluice_v1_ClusterMember *m, enum home_kind kind)
{
    if (!m->has_status || !m->status.has_homes || m->status.homes.kinds_count <= kind)
        return (sluice_v1_Home){ 0 };
    return m->status.homes.kinds[kind];
}

bool witnesses_suffice(const sluice_v1_ClusterStatusResponse *s, uint32_t node, enum home_kind kind,
                       uint64_t place)
{
    unsigned others = 0, witnesses = 0;

    assert(kind < HOME_KINDS);
    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];
        const sluice_v1_Home home = home_of(m, kind);

        if (!m->member.voter || m->member.node == node)
            continue;
        others++;
        witnesses += home.has_passed && home.place == place;
    }
    return witnesses > others / 2;
}

static bool can_be_cleared(const sluice_v1_ClusterStatusResponse *s,
                           const sluice_v1_ClusterMember *m)
{
    for (enum home_kind kind = 0; kind < HOME_KINDS; kind++) {
        const sluice_v1_Home home = home_of(m, kind);

        if (home.place != 0 && !home.has_passed &&
            witnesses_suffice(s, m->member.node, kind, home.place))
            return true;
    }
    return false;
}

static bool is_voter(const sluice_v1_ClusterStatusResponse *s, uint32_t node)
{
    for (pb_size_t i = 0; i < s->members_count; i++) {
        if (s->members[i].member.node == node)
            return s->members[i].member.voter;
    }
    return false;
}

/* A member without enough witnesses causes no wait, because waiting would not help it. */
void witnesses_add_waits(const sluice_v1_ClusterStatusResponse *s, uint32_t stopped, json_t *waits)
{
    if (stopped != 0 && !is_voter(s, stopped))
        return;
    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];
        const char *reason = NULL;

        if (m->member.node == stopped || !m->has_status || !m->status.has_homes)
            continue;
        if (m->member.voter && m->status.homes.kinds_count == 0)
            reason = "has not checked yet whether its data directory has moved";
        else if (can_be_cleared(s, m))
            reason = "has moved, and still needs the other voters to confirm that it is no copy";
        if (reason != NULL)
            json_array_append_new(waits,
                                  json_sprintf("node %" PRIu32 " %s", m->member.node, reason));
    }
}
