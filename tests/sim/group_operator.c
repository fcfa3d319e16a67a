/*
 * group_operator.c - the entries that an operator writes for the group, and those of a second group
 * (groups.h).
 */
#include "tests/sim/groups.h"

#include <string.h>
#include <sys/param.h>

#define KIND(name) sluice_v1_PositionChange_Kind_##name

void group_operator_change(struct sim_node *n, sluice_v1_PositionChange_Kind kind)
{
    static sluice_v1_PositionChange change[POSITIONS_SHARES_MAX + 1];
    const sluice_v1_NamedPosition *first = positions_find(store_positions(n->store), GROUP_NAME);
    const uint64_t last = cluster_commit_index(n->c);
    const struct history *h = history_of(n, n->c->state.term);
    size_t changes = 0;

    if (first == NULL || last == 0)
        return;
    for (const sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (at->holder[0] == '\0' || (kind == KIND(RELEASE) && !sim.healing && chance(60)))
            continue;
        change[changes] = (sluice_v1_PositionChange){ .kind = KIND(RELEASE),
                                                      .name = GROUP_NAME,
                                                      .share = at->share,
                                                      .shares = at->shares,
                                                      .session = at->session,
                                                      .epoch = at->epoch,
                                                      .index = at->index,
                                                      .slot = at->slot };
        memcpy(change[changes++].holder, at->holder, sizeof at->holder);
    }
    if (kind == KIND(REMOVE))
        change[changes++] = (sluice_v1_PositionChange){ .kind = kind, .name = GROUP_NAME };
    if (kind == KIND(SEEK)) {
        const uint64_t index = between(1, last);

        change[changes++] =
            (sluice_v1_PositionChange){ .kind = KIND(SEEK),
                                        .name = GROUP_NAME,
                                        .epoch = h->entry[index].term >> CLUSTER_EPOCH_SHIFT,
                                        .index = index,
                                        .slot = chance(50) ? 0 : POSITION_RECORD_END };
    }
    if (changes > 0)
        groups_send(n, change, changes);
}

void group_operator_skip(struct sim_node *n)
{
    const sluice_v1_NamedPosition *first = positions_find(store_positions(n->store), GROUP_NAME);
    const struct history *h = history_of(n, n->c->state.term);
    const uint64_t last = cluster_commit_index(n->c);

    if (first == NULL || last == 0)
        return;
    const struct ingestion_id event =
        reader_checks_last_event(h, between(MIN(first->index + 1, last), last));
    const sluice_v1_PositionChange skip = { .kind = KIND(SKIP),
                                            .name = GROUP_NAME,
                                            .share = h->entry[event.index].share[event.slot],
                                            .shares = first->shares,
                                            .epoch = event.epoch,
                                            .index = event.index,
                                            .slot = event.slot };

    if (event.index != 0)
        groups_send(n, &skip, 1);
}

void group_operator_copy(struct sim_node *n)
{
    static sluice_v1_PositionChange change[2 * POSITIONS_SHARES_MAX];
    static sluice_v1_NamedPosition source[POSITIONS_SHARES_MAX];
    const sluice_v1_PositionChange like = { .name = GROUP_NAME,
                                            .session = 1,
                                            .keeps_rollbacks = true };
    const uint64_t last = cluster_commit_index(n->c);

    if (last == 0 || positions_find(store_positions(n->store), GROUP_NAME) != NULL)
        return;
    const struct ingestion_id at =
        reader_checks_last_event(history_of(n, n->c->state.term), between(1, last));

    for (uint32_t k = 0; k < group_options.shares; k++)
        source[k] = (sluice_v1_NamedPosition){
            .shares = group_options.shares, .epoch = at.epoch, .index = at.index, .slot = at.slot
        };
    groups_send(n, change, positions_copy(source, &like, change));
}

void group_operator_run_other(struct sim_node *n)
{
    sluice_v1_PositionChange change[2] = { { .kind = KIND(JOIN),
                                             .name = GROUP_OTHER_NAME,
                                             .shares = 1,
                                             .session = 1,
                                             .holder = "other",
                                             .wanted = 1,
                                             .pattern_digest = 1 } };

    change[1] = change[0];
    change[1].kind = KIND(LEAVE);
    groups_send(n, change, 2);
}
