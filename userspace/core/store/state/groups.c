/*
 * groups.c - see groups.h.
 */
#include "store/state/groups.h"

#include <assert.h>
#include <string.h>

#include "store/state/share_rollback.h"

#define KIND(name) sluice_v1_PositionChange_Kind_##name

static_assert(POSITIONS_SHARES_MAX <= 64, "a set of shares is one word");

static bool is_in_use(const sluice_v1_NamedPosition *at)
{
    return at->holder[0] != '\0' || at->wanted_by != 0;
}

static bool hold_has_expired(const sluice_v1_NamedPosition *at, uint64_t time_ns)
{
    return at->holder[0] != '\0' && !position_is_held(at, time_ns);
}

static bool want_has_expired(const sluice_v1_NamedPosition *at, uint64_t time_ns)
{
    return at->wanted_by != 0 && at->wanted_ns + POSITIONS_HOLD_NS <= time_ns;
}

bool group_is_in_use(const sluice_v1_NamedPosition *first)
{
    for (uint32_t k = 0; k < first->shares; k++) {
        if (is_in_use(&first[k]))
            return true;
    }
    return false;
}

bool group_has_other_pattern(const sluice_v1_NamedPosition *first, uint64_t digest)
{
    for (const sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (share_is_of_group(at) && at->pattern_digest != digest && is_in_use(at))
            return true;
    }
    return false;
}

bool group_has_expired(const sluice_v1_NamedPosition *first, uint64_t time_ns)
{
    for (uint32_t k = 0; k < first->shares; k++) {
        if (hold_has_expired(&first[k], time_ns) || want_has_expired(&first[k], time_ns))
            return true;
    }
    return false;
}

static void end_hold(sluice_v1_NamedPosition *at) { memset(at->holder, 0, sizeof at->holder); }
static void end_want(sluice_v1_NamedPosition *at) { at->wanted_by = at->wanted_ns = 0; }

void group_forget_report(sluice_v1_NamedPosition *at)
{
    at->has_reported = false;
    at->reported = (sluice_v1_ExpiryReport){ 0 };
}

void group_forget(sluice_v1_NamedPosition *at)
{
    end_want(at);
    at->pattern_digest = at->term = at->generation = 0;
    share_rollback_end(at);
    group_forget_report(at);
}

static bool is_of_connection(const sluice_v1_NamedPosition *at, const sluice_v1_PositionChange *c)
{
    return share_member(at) == c->session && strcmp(at->holder, c->holder) == 0;
}

/* A new epoch ends the share's generation. A new leader of the same epoch restarts the hold's time,
 * because no member could renew its holds without a leader. */
static void enter_term(sluice_v1_NamedPosition *at, const struct log_record *r)
{
    if (share_rollback_is_due(at, r->term >> CLUSTER_EPOCH_SHIFT)) {
        end_hold(at);
        end_want(at);
        at->generation = 0;
    } else if (at->holder[0] != '\0') {
        at->renewed_ns = r->time_ns;
    }
    share_rollback_note_use(at, r);
}

void group_age(sluice_v1_NamedPosition *first, const struct log_record *r,
               const sluice_v1_PositionChange *c)
{
    for (sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (share_is_of_group(at) && at->term != r->term)
            enter_term(at, r);
        else if (c->keeps_rollbacks)
            share_rollback_note_use(at, r);
        if (is_of_connection(at, c))
            at->renewed_ns = r->time_ns;
        if (hold_has_expired(at, r->time_ns))
            end_hold(at);
        if (want_has_expired(at, r->time_ns))
            end_want(at);
    }
}

/* A commit counts until the share is granted again, even if the hold has ended. It also shows that
 * the member has handled its assignment, and so any rollback that the assignment has announced. */
static void commit(sluice_v1_NamedPosition *at, const struct log_record *r,
                   const sluice_v1_PositionChange *c)
{
    if (c->generation == 0 || c->index == 0 || at->session != c->session ||
        at->generation != c->generation)
        return;
    if ((c->catching_up & share_bit(at->share)) == 0)
        share_rollback_end(at);
    if (c->has_reported) {
        at->has_reported = true;
        at->reported = c->reported;
    }
    if (position_is_before(at, c->index, c->slot))
        position_move(at, r, c);
}

/* A share that is new to the group may need a rollback if the log has had a failover. That failover
 * may have removed an earlier beginning of the group, whose results still exist. No holder is told
 * until a member confirms this. */
static void adopt(sluice_v1_NamedPosition *at, const struct log_record *r,
                  const sluice_v1_PositionChange *c)
{
    if (!share_is_of_group(at)) {
        at->term = r->term;
        at->rollback = r->term >> CLUSTER_EPOCH_SHIFT > 1;
    }
    at->pattern_digest = c->pattern_digest;
}

/* Notes where a share stands before the group first reads it. */
static void note_beginning(sluice_v1_NamedPosition *at, const struct log_record *r)
{
    if (at->began_epoch != 0 || share_is_of_group(at) || at->failed_over)
        return;
    at->began_epoch = r->term >> CLUSTER_EPOCH_SHIFT;
    at->began_index = at->index;
    at->began_slot = at->slot;
}

/* The latest want of a share wins. A member that wants its own share cancels another's want. */
static void want(sluice_v1_NamedPosition *at, const struct log_record *r,
                 const sluice_v1_PositionChange *c)
{
    const bool is_wanted = c->kind != KIND(LEAVE) && (c->wanted & share_bit(at->share)) != 0;

    if (is_wanted && share_member(at) != c->session) {
        adopt(at, r, c);
        at->wanted_by = c->session;
        at->wanted_ns = r->time_ns;
    } else if (is_wanted || at->wanted_by == c->session) {
        end_want(at);
    }
}

static void join(sluice_v1_NamedPosition *at, const struct log_record *r,
                 const sluice_v1_PositionChange *c)
{
    const bool is_own = share_member(at) == c->session;

    if (!is_own && (at->holder[0] != '\0' || at->wanted_by != c->session))
        return;
    at->renewed_ns = r->time_ns;
    if (is_own && at->wanted_by != 0) {
        end_hold(at);
        return;
    }
    end_want(at);
    at->generation = r->index;
    position_hold(at, r, c);
}

void group_apply(sluice_v1_NamedPosition *first, const struct log_record *r,
                 const sluice_v1_PositionChange *c)
{
    assert(first->shares == c->shares && c->session != 0 && c->pattern_digest != 0);
    for (sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (share_is_fixed(at))
            continue;
        if (c->keeps_rollbacks)
            note_beginning(at, r);
        commit(at, r, c);
        want(at, r, c);
        if (share_rollback_note_results(at, r, c)) {
            end_hold(at);
            at->generation = 0;
        }
        if (c->kind == KIND(JOIN))
            join(at, r, c);
        else if (c->kind == KIND(LEAVE) && is_of_connection(at, c))
            end_hold(at);
        assert(at->wanted_by == 0 || at->wanted_by != share_member(at));
    }
}
