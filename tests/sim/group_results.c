/*
 * group_results.c - the database that the members of a group share. They write it by the recipe
 * for exactly-once results in docs/reference/group-protocol.md.
 *
 * Checked at every assignment and in the end: a share's results are the events of the log up to the
 * share's position, apart from the events that were reported as missed.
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
    uint64_t beyond_repair;           /* results up to this entry may be wrong */
    uint64_t checked, last;           /* the entries to compare next, and with the last result */
    struct results of[INDEX_MAX];
};

static struct share_row rows[POSITIONS_SHARES_MAX];

static void check_entry(const struct history *h, const struct share_state *s, uint32_t share,
                        uint64_t index)
{
    const struct committed_entry *e = &h->entry[index];
    const struct results *r = &rows[share].of[index];
    uint32_t wanted = 0;

    for (uint32_t slot = 0; slot < e->events; slot++)
        wanted |= (uint32_t)(e->share[slot] == share && group_wants(e, slot)) << slot;
    if (index > s->floor.index && r->stored != 0 && (r->term != e->term || (r->stored & ~wanted)))
        violation("share %u keeps results of entry %" PRIu64 " that the log does not have", share,
                  index);
    if (wanted & slots_to(&s->at, index) & ~slots_to(&s->floor, index) & ~r->stored & ~r->missed)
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

/* A competing failover and a lost seek are limits that docs/design/groups.md lists. */
static bool is_beyond_repair(const struct share_row *row, const struct history *h)
{
    return (row->assignment != NULL && !group_log_continues(h, row->assignment->log)) ||
           (row->undone != NULL &&
            h->entry[row->undone->seek_index].term != row->undone->seek_term);
}

static void undo(const struct assignment *a, uint32_t share)
{
    const struct ingestion_id *to = &a->granted->share[share].at;
    struct share_row *row = &rows[share];

    if (position_is_after(&row->position, to))
        groups_reach(GROUP_PATH_UNDONE);
    for (uint64_t i = to->index; i <= row->last; i++) {
        row->of[i].stored &= slots_to(to, i);
        row->of[i].missed &= slots_to(to, i);
    }
    row->beyond_repair =
        is_beyond_repair(row, a->log) ? to->index : MIN(row->beyond_repair, to->index);
    row->checked = row->assignment != NULL && row->assignment->log == a->log
                       ? MIN(row->checked, to->index)
                       : 0;
    row->position = *to;
    row->undone = a->granted;
}

bool group_results_assign(const struct assignment *a)
{
    const sluice_v1_Assignment *m = &a->message;

    for (const sluice_v1_GrantedShare *g = m->granted; g < m->granted + m->granted_count; g++) {
        const struct assignment *stored = rows[g->share].assignment;

        if (stored == NULL || strcmp(stored->message.generation, m->generation) <= 0)
            continue;
#ifdef PLANT_GROUP_LATE_ROLLBACK
        if (g->rollback)
            undo(a, g->share);
#endif
        groups_reach(GROUP_PATH_OUTDATED);
        return false;
    }
    for (const sluice_v1_GrantedShare *g = m->granted; g < m->granted + m->granted_count; g++) {
        if (g->rollback)
            undo(a, g->share);
        rows[g->share].assignment = a;
        check_share(a->log, a->granted, g->share);
    }
    return true;
}

bool group_results_store(const struct group_frame *f)
{
    bool is_current = true;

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
