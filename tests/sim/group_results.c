/*
 * group_results.c - the database that the members of a group share. They write it by the recipe
 * for exactly-once results in docs/reference/group-protocol.md.
 *
 * Checked at every assignment and in the end: a share's results are the events of the log up to the
 * share's position, apart from the events that were reported as missed. Checked at every rollback:
 * it deletes no result of an event that the log has surely kept.
 */
#include "tests/sim/groups.h"

#include <string.h>
#include <sys/param.h>

/* The results of one share from one entry, with a bit for each event. */
struct results {
    uint64_t term;
    uint32_t stored, missed;
};

struct share_row {
    const struct assignment *assignment; /* stands for the row's generation */
    struct ingestion_id position;

    /* The checks' knowledge. */
    const struct group_state *undone; /* at the last rollback */
    uint64_t epoch;                   /* no results of earlier epochs await a rollback */
    struct ingestion_id floor;        /* the latest share_state.floor of its assignments */
    bool was_told;
    uint64_t beyond_repair; /* results up to this entry may be wrong */
    uint64_t checked, last; /* the entries to compare next, and with the last result */
    struct results of[INDEX_MAX];
};

static struct share_row rows[POSITIONS_SHARES_MAX];

static void check_entry(const struct history *h, const struct share_state *s, uint32_t share,
                        uint64_t index)
{
    const struct committed_entry *e = &h->entry[index];
    const struct results *r = &rows[share].of[index];
    const struct ingestion_id *floor =
        position_is_after(&s->floor, &rows[share].floor) ? &s->floor : &rows[share].floor;
    uint32_t own = 0, wanted = 0;

    for (uint32_t slot = 0; slot < e->events; slot++) {
        own |= (uint32_t)(e->share[slot] == share) << slot;
        wanted |= own & (uint32_t)group_wants(e, slot, group_options.trades_only) << slot;
    }
    if (index > floor->index && r->stored != 0 && (r->term != e->term || (r->stored & ~own)))
        violation("share %u keeps results of entry %" PRIu64 " that the log does not have", share,
                  index);
    if (wanted & slots_to(&s->at, index) & ~slots_to(floor, index) & ~r->stored & ~r->missed)
        violation("share %u is at " ID ", and lacks results of entry %" PRIu64, share,
                  ID_OF(&s->at), index);
}

static void check_share(const struct history *h, const struct group_state *state, uint32_t share)
{
    const struct share_state *s = &state->share[share];
    struct share_row *row = &rows[share];

    for (uint64_t i = MAX(row->checked, row->beyond_repair + 1); i <= s->at.index; i++)
        check_entry(h, s, share, i);
    row->checked = s->at.index;
}

/* The limits that docs/design/groups.md lists: a competing failover, and a new group whose first
 * members do not know of the earlier results. A failover may also have removed a seek. */
static bool is_beyond_repair(const struct share_row *row, const struct assignment *a,
                             uint32_t share)
{
    return row->assignment != NULL &&
           (!group_log_continues(a->log, row->assignment->log) ||
            row->epoch < a->granted->share[share].knows_epoch ||
            (row->undone != NULL &&
             a->log->entry[row->undone->seek_index].term != row->undone->seek_term));
}

static void delete_after(struct share_row *row, const struct ingestion_id *to)
{
    for (uint64_t i = to->index; i <= row->last; i++) {
        row->of[i].stored &= slots_to(to, i);
        row->of[i].missed &= slots_to(to, i);
    }
    row->beyond_repair = MIN(row->beyond_repair, to->index);
    row->checked = MIN(row->checked, to->index);
    row->position = *to;
    if (position_is_after(&row->floor, to))
        row->floor = *to;
}

/* Rule 2. */
static void check_undone(const struct assignment *a, uint32_t share)
{
    const struct share_state *s = &a->granted->share[share];
    const uint64_t in_doubt = group_first_in_doubt(a->log, s->rollback_epoch);

    if (s->rollback_epoch == SHARE_ROLLBACK_AT_POSITION)
        return;
    for (uint64_t i = s->at.index; i < in_doubt; i++) {
        if ((rows[share].of[i].stored & ~slots_to(&s->at, i)) == 0)
            continue;
        if (!a->may_undo_kept)
            violation("a rollback deletes share %u's results of entry %" PRIu64
                      ", which the log has not lost",
                      share, i);
        groups_reach(GROUP_PATH_NEVER_COMMITS);
    }
}

static void undo(const struct assignment *a, uint32_t share)
{
    const struct ingestion_id *to = &a->granted->share[share].at;
    struct share_row *row = &rows[share];

    if (position_is_after(&row->position, to))
        groups_reach(GROUP_PATH_UNDONE);
    check_undone(a, share);
    delete_after(row, to);
    row->epoch = a->log->epoch;
    row->undone = a->granted;
}

static void take_over(const struct assignment *a, const sluice_v1_GrantedShare *g)
{
    const struct share_state *s = &a->granted->share[g->share];
    struct share_row *row = &rows[g->share];

    if (is_beyond_repair(row, a, g->share)) {
        groups_reach(GROUP_PATH_REBUILT);
        delete_after(row, &s->at);
        row->beyond_repair = s->at.index;
        row->epoch = a->log->epoch;
        row->undone = NULL;
    }
    if (row->assignment == NULL || row->assignment->log != a->log)
        row->checked = 0;
    row->epoch = row->epoch ?: a->log->epoch;
    if (position_is_after(&s->floor, &row->floor))
        row->floor = s->floor;
    if (g->rollback)
        undo(a, g->share);
    row->assignment = a;
    check_share(a->log, a->granted, g->share);
}

const struct assignment *group_results_last_generation(void)
{
    const struct assignment *last = NULL;

    for (const struct share_row *row = rows; row < rows + group_options.shares; row++) {
        if (row->assignment != NULL && (last == NULL || strcmp(row->assignment->message.generation,
                                                               last->message.generation) > 0))
            last = row->assignment;
    }
    return last;
}

bool group_results_was_told(uint32_t share) { return rows[share].was_told; }

bool group_results_assign(const struct assignment *a)
{
    const sluice_v1_Assignment *m = &a->message;

    for (const sluice_v1_GrantedShare *g = m->granted; g < m->granted + m->granted_count; g++) {
        const struct assignment *stored = rows[g->share].assignment;

        if (stored == NULL || strcmp(stored->message.generation, m->generation) <= 0)
            continue;
        groups_reach(GROUP_PATH_OUTDATED);
        return false;
    }
    for (const sluice_v1_GrantedShare *g = m->granted; g < m->granted + m->granted_count; g++)
        take_over(a, g);
    return true;
}

bool group_results_store(const struct group_frame *f)
{
    bool is_current = true;

    for (uint32_t k = 0; f->reports_range && k < group_options.shares; k++)
        rows[k].was_told |= (f->assignment->mask & share_bit(k)) != 0;
    for (size_t i = 0; i < f->events; i++) {
        const struct ingestion_id *id = &f->event[i].id;
        const struct committed_entry *e = &f->assignment->log->entry[id->index];
        struct share_row *row = &rows[e->share[id->slot]];

        row->last = MAX(row->last, id->index);
        if (row->assignment != f->assignment) {
            is_current = is_current && f->event[i].is_missed;
        } else if (f->event[i].is_missed) {
            row->of[id->index].missed |= 1u << id->slot;
        } else if (position_is_after(id, &row->position)) {
            row->of[id->index].stored |= 1u << id->slot;
            row->of[id->index].term = e->term;
            row->position = *id;
        }
    }
    return is_current;
}

void group_results_check_end(const struct group_state *state)
{
    unsigned stored = 0, missed = 0;

    for (uint32_t k = 0; k < group_options.shares; k++) {
        const struct share_row *row = &rows[k];

        for (uint64_t i = row->beyond_repair + 1; i <= MAX(row->last, sim.newest->committed); i++) {
            check_entry(sim.newest, &state->share[k], k, i);
            stored += (unsigned)__builtin_popcount(row->of[i].stored);
            missed += (unsigned)__builtin_popcount(row->of[i].missed & ~row->of[i].stored);
        }
    }
    trace("the group has stored %u events, and was told to have missed %u", stored, missed);
}
