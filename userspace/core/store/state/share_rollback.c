/*
 * share_rollback.c - see share_rollback.h.
 */
#include "store/state/share_rollback.h"

#include <assert.h>
#include <string.h>

#include "store/state/stuck.h"

static uint64_t epoch_of(const struct log_record *r) { return r->term >> CLUSTER_EPOCH_SHIFT; }

uint64_t share_rollback_epoch(const sluice_v1_NamedPosition *first, uint32_t shares)
{
    uint64_t earliest = 0;

    for (const sluice_v1_NamedPosition *at = first; at < first + shares; at++) {
        const uint64_t epoch = at->rollback_epoch ?: at->epoch ?: 1;

        if (at->failed_over && (earliest == 0 || epoch < earliest))
            earliest = epoch;
    }
    return earliest;
}

void share_rollback_await(sluice_v1_NamedPosition *at, uint64_t epoch)
{
    if (!at->failed_over)
        at->rollback_epoch = epoch;
    at->rollback = at->failed_over = true;
}

void share_rollback_end(sluice_v1_NamedPosition *at)
{
    at->rollback = at->failed_over = false;
    at->rollback_epoch = 0;
}

/* Release 0.8 has stored no term for a fixed consumer, so its position's epoch stands in. */
void share_rollback_note_use(sluice_v1_NamedPosition *at, const struct log_record *r)
{
    const uint64_t used = at->term != 0 ? at->term >> CLUSTER_EPOCH_SHIFT : at->epoch ?: 1;

    if (used < epoch_of(r))
        share_rollback_await(at, used);
    at->term = r->term;
}

/* A copy awaits its source's rollback. It is also a new name, whose beginning rule 4 needs. */
static void inherit(sluice_v1_NamedPosition *at, const struct log_record *r,
                    const sluice_v1_PositionChange *c)
{
    at->began_epoch = epoch_of(r);
    at->began_index = c->index;
    at->began_slot = c->slot;
    if (c->results_epoch != epoch_of(r))
        share_rollback_await(at, c->results_epoch);
}

/* A consumer gets no position of the present epoch before it has been told. */
void share_rollback_note_move(sluice_v1_NamedPosition *at, const struct log_record *r,
                              const sluice_v1_PositionChange *c)
{
    assert(c->keeps_rollbacks);
    if (c->results_epoch != 0) {
        inherit(at, r, c);
        return;
    }
    if (c->told_epoch != epoch_of(r) && (c->index == 0 || c->epoch != epoch_of(r)))
        return;
    share_rollback_end(at);
    at->term = r->term;
}

static bool began_too_late(const sluice_v1_NamedPosition *at, const sluice_v1_PositionChange *c)
{
    return c->has_resume && at->began_epoch > c->results_epoch &&
           (c->resume.index < at->began_index ||
            (c->resume.index == at->began_index && c->resume.slot < at->began_slot));
}

/* A share that goes back is undone from there, without catching up: a program that skips the
 * events up to its own stored position would otherwise never fill the hole. */
bool share_rollback_note_results(sluice_v1_NamedPosition *at, const struct log_record *r,
                                 const sluice_v1_PositionChange *c)
{
    if (began_too_late(at, c)) {
        at->epoch = c->resume.epoch;
        at->index = at->began_index = c->resume.index;
        at->slot = at->began_slot = c->resume.slot;
        at->moved_ns = r->time_ns;
        stuck_note_move(at);
        share_rollback_end(at);
        share_rollback_await(at, SHARE_ROLLBACK_AT_POSITION);
        return true;
    }
    if (c->results_epoch == 0 || !at->rollback || at->failed_over)
        return false;
    share_rollback_await(at, c->results_epoch);
    return true;
}

/* A rollback that is pending stays as it is, unless it would undo too little. */
static void go_back(sluice_v1_NamedPosition *at, const struct log_record *r,
                    const sluice_v1_PositionChange *c)
{
    if (at->index > c->index || (at->index == c->index && at->slot > c->slot))
        position_move(at, r, c);
    if (at->began_index > c->index || (at->began_index == c->index && at->began_slot > c->slot)) {
        at->began_index = c->index;
        at->began_slot = c->slot;
    }
    if (at->rollback_epoch > c->results_epoch && at->rollback_epoch != SHARE_ROLLBACK_AT_POSITION)
        share_rollback_end(at);
    share_rollback_await(at, c->results_epoch);
}

/* Each node of the lost region reports the same grants, and only the first report counts. */
void share_rollback_repeat(sluice_v1_NamedPosition *first, const struct log_record *r,
                           const sluice_v1_PositionChange *c)
{
    if (c->lost_grant_ns <= first->lost_grant_ns)
        return;
    for (sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        at->lost_grant_ns = c->lost_grant_ns;
        at->session = at->generation = 0;
        memset(at->holder, 0, sizeof at->holder);
        /* A share that has not been used since the failover gets its rollback by rule 1. */
        if (at->term >> CLUSTER_EPOCH_SHIFT > c->results_epoch)
            go_back(at, r, c);
    }
}

/* The consumer keeps its session and its position when it connects again. So the change may be one
 * of its earlier connection, or acknowledge the position that it has brought. */
bool share_rollback_overtakes(const sluice_v1_NamedPosition *at, const struct log_record *r,
                              const sluice_v1_PositionChange *c)
{
    return at->lost_grant_ns != 0 && at->failed_over &&
           (strcmp(at->holder, c->holder) != 0 ||
            (c->epoch == epoch_of(r) && c->told_epoch != epoch_of(r)));
}
