/*
 * group_entries.c - checks the changes that a roster prepares against its connections, and the
 * effect of each committed entry against its changes. Keeps the group's state at every entry.
 */
#include "tests/sim/groups.h"

#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define KIND(name) sluice_v1_PositionChange_Kind_##name

/* The group's changes in one entry. */
struct changes {
    sluice_v1_PositionChange at[ROSTER_CHANGES_MAX];
    size_t n;
    bool has_other; /* the entry is one of the other group */
};

/* An entry with a skip, or with a generation of the other group. */
struct mark {
    uint64_t index, term;
    uint64_t skip; /* as skip_of(); 0 for a generation */
    struct mark *older;
};

static struct mark *marks;

static void add_mark(const struct log_record *r, uint64_t skip)
{
    struct mark *m = malloc(sizeof *m);

    if (m == NULL)
        violation("no memory");
    *m = (struct mark){ r->index, r->term, skip, marks };
    marks = m;
}

static uint64_t find_mark(const struct history *h, uint64_t last, uint64_t skip)
{
    for (const struct mark *m = marks; m != NULL; m = m->older) {
        if (m->skip == skip && m->index <= last && h->entry[m->index].term == m->term)
            return m->index;
    }
    return 0;
}

uint64_t group_other_generation(const struct history *h, uint64_t last)
{
    return find_mark(h, last, 0);
}

bool group_was_skipped(const struct history *h, const struct ingestion_id *id)
{
    return find_mark(h, h->committed, skip_of(id->index, id->slot)) != 0;
}

bool group_wants(const struct committed_entry *e, uint32_t slot, bool trades_only)
{
    return !trades_only || (e->quotes >> slot & 1) == 0;
}

uint64_t group_first_in_doubt(const struct history *h, uint64_t epoch)
{
    uint64_t i = 1;

    while (i <= h->committed && h->entry[i].term >> CLUSTER_EPOCH_SHIFT <= epoch)
        i++;
    return h->entry[i].uncertain ?: i;
}

bool group_log_continues(const struct history *h, const struct history *earlier)
{
    while (h != NULL && h != earlier)
        h = h->parent;
    return h != NULL;
}

static struct ingestion_id place_of(const sluice_v1_PositionChange *c)
{
    return (struct ingestion_id){ c->epoch, c->index, c->slot };
}

/* --- changes that a roster prepares ----------------------------------------------------------- */

/* A running member begins a group that a failover has removed where the two logs part. */
static void check_beginning(const struct group_connection *c, const struct ingestion_id *place)
{
    const struct assignment *a = c->commit.assignment;

    if (a != NULL && !group_options.was_deleted && a->log != c->log &&
        c->log->entry[c->log->committed].group == NULL && place->index >= a->generation &&
        place->index >= cluster_first_index(c->node->c))
        violation("connection %u begins the group again at " ID ", and skips events", c->number,
                  ID_OF(place));
}

/* Rule 5. */
static void check_other_generation(const struct group_connection *c)
{
    const struct group_state *state = c->log->entry[cluster_commit_index(c->node->c)].group;
    bool may_have_lost = state == NULL;

    for (uint32_t k = 0; state != NULL && k < group_options.shares; k++)
        may_have_lost |= state->share[k].rollback_epoch != 0 ||
                         state->share[k].term >> CLUSTER_EPOCH_SHIFT < c->log->epoch;
    if (may_have_lost)
        violation("connection %u passes for up to date with another group's generation", c->number);
}

/* Invariants 1 to 3. */
void group_entries_check_prepared(const sluice_v1_PositionChange *change)
{
    struct group_connection *c = groups_connection(change->holder);
    const struct assignment *a = c->commit.assignment;
    const struct ingestion_id place = place_of(change);
    const bool is_of_assignment =
        a != NULL && a->log == c->log && a->generation == change->generation;

    if (c->has_other_generation && c->renewed_ns == 0)
        check_other_generation(c);
    if (change->results_epoch != c->results_epoch &&
        (change->results_epoch != 0 || c->renewed_ns == 0))
        violation("connection %u hides or invents results of an earlier epoch", c->number);
    if (change->kind == KIND(JOIN) && c->assignment != NULL)
        violation("connection %u hands its shares over while its program reads", c->number);
    if (change->kind == KIND(LEAVE) && (c->stream != NULL || c->is_expected_back))
        violation("connection %u gives up its shares, but its member has not left", c->number);
    if (change->generation != 0 && place.index != 0 &&
        (!is_of_assignment || position_is_after(&place, &c->commit.at)))
        violation("connection %u commits " ID ", which is no commit of generation %" PRIu64,
                  c->number, ID_OF(&place), change->generation);
    /* A node that has reloaded its log takes no commit, and the member brings it to the next. */
    if (is_of_assignment && position_is_after(&c->commit.at, &place) &&
        c->history == cluster_history(c->node->c))
        violation("connection %u drops the commit " ID, c->number, ID_OF(&c->commit.at));
    if (positions_find(store_positions(c->node->store), GROUP_NAME) == NULL) {
        c->has_made_name = true;
        check_beginning(c, &place);
    } else if (c->renewed_ns == 0 && a != NULL && a->log == c->log) {
        if (!is_of_assignment)
            violation("connection %u drops the commit that its member has brought", c->number);
        groups_reach(GROUP_PATH_COMMIT_BROUGHT);
    }
}

/* --- committed entries ------------------------------------------------------------------------ */

static bool is_of_member(const sluice_v1_PositionChange *c)
{
    return c->kind == KIND(WANT) || c->kind == KIND(JOIN) || c->kind == KIND(LEAVE);
}

/* Invariant 2, and rules 1 and 3: works out the share's position and its rollback. */
static void expect_commit(struct share_state *s, uint32_t share, const struct log_record *r,
                          const sluice_v1_PositionChange *c)
{
    const struct ingestion_id place = place_of(c);

    if (s->term >> CLUSTER_EPOCH_SHIFT != r->term >> CLUSTER_EPOCH_SHIFT) {
        s->generation = s->connection = 0;
        s->rollback_epoch = s->rollback_epoch ?: s->term >> CLUSTER_EPOCH_SHIFT;
        s->is_new = false;
    }
    if (s->began_epoch == 0 && s->rollback_epoch == 0 && !s->is_used) {
        s->began_epoch = r->term >> CLUSTER_EPOCH_SHIFT;
        s->began = s->at;
    }
    s->is_used = true;
    if (s->term != r->term)
        s->renewed_ns = r->time_ns;
    s->term = r->term;
    if (c->session != s->session || c->generation != s->generation || c->generation == 0 ||
        c->index == 0)
        return;
    if ((c->catching_up & share_bit(share)) == 0) {
        s->rollback_epoch = 0;
        s->is_new = false;
    }
    if (position_is_after(&place, &s->at))
        s->at = place;
}

/* Rule 4. */
static void expect_back(struct share_state *s, const sluice_v1_PositionChange *c)
{
    const struct ingestion_id resume = { c->resume.epoch, c->resume.index, c->resume.slot };

    if (!c->has_resume || s->began_epoch <= c->results_epoch ||
        !position_is_after(&s->began, &resume))
        return;
    groups_reach(GROUP_PATH_WENT_BACK);
    s->at = s->floor = s->began = resume;
    s->rollback_epoch = SHARE_ROLLBACK_AT_POSITION;
    s->knows_epoch = c->results_epoch;
    s->generation = s->connection = 0;
    s->is_new = false;
}

/* Rule 4. Only a share that the group has adopted can be confirmed. */
static void expect_confirmed(struct share_state *s, const sluice_v1_NamedPosition *is,
                             const sluice_v1_PositionChange *c)
{
    if (!s->is_new || c->results_epoch == 0 || is->rollback_epoch != c->results_epoch)
        return;
    groups_reach(GROUP_PATH_CONFIRMED);
    s->rollback_epoch = s->knows_epoch = c->results_epoch;
    s->generation = s->connection = 0;
    s->is_new = false;
}

/* A release repeats the position that the operator's node had, and so can cancel a seek back. */
static void expect_release(struct share_state *s, const sluice_v1_PositionChange *c)
{
    const struct ingestion_id place = place_of(c);

    if (s->connection == 0 || s->session != c->session || !position_is_after(&place, &s->at))
        return;
    s->at = place;
    if (position_is_after(&place, &s->floor))
        s->floor = place;
}

static bool may_end_hold(const struct share_state *s, uint32_t share,
                         const sluice_v1_PositionChange *c)
{
    if (c->kind == KIND(JOIN))
        return c->session == s->session;
    return (c->kind == KIND(LEAVE) || (c->kind == KIND(RELEASE) && c->share == share)) &&
           groups_connection(c->holder)->number == s->connection;
}

static struct share_state new_share(const struct ingestion_id *at, const struct ingestion_id *floor,
                                    const struct log_record *r)
{
    const uint64_t epoch = r->term >> CLUSTER_EPOCH_SHIFT;

    return (struct share_state){
        .at = *at, .floor = *floor, .knows_epoch = epoch, .term = r->term, .is_new = epoch > 1
    };
}

/* Takes a share from its state before the entry to the one that the node has now. */
static void follow_share(struct share_state *s, const sluice_v1_NamedPosition *is,
                         const struct log_record *r, const struct changes *all)
{
    const struct ingestion_id at = { is->epoch, is->index, is->slot };
    const unsigned holder = (unsigned)atoi(is->holder);
    bool may_end = false, is_renewed = false;

    for (const sluice_v1_PositionChange *c = all->at; c < all->at + all->n; c++) {
        may_end |= may_end_hold(s, is->share, c);
        if (c->kind == KIND(RELEASE) && c->share == is->share)
            expect_release(s, c);
        if (!is_of_member(c))
            continue;
        expect_commit(s, is->share, r, c);
        if (!group_has_other_pattern(is - is->share, c->pattern_digest))
            expect_back(s, c);
        expect_confirmed(s, is, c);
        is_renewed |= groups_connection(c->holder)->number == holder;
        /* A later commit in this entry may have come after the grant. */
        if (c->kind == KIND(JOIN) && is->generation == r->index && position_is_same(&s->at, &at) &&
            s->rollback_epoch == is->rollback_epoch)
            s->generation = 0;
    }
    if (!position_is_same(&s->at, &at))
        violation("entry %" PRIu64 " leaves share %u at " ID ", but its commits lead to " ID,
                  r->index, is->share, ID_OF(&at), ID_OF(&s->at));
    if (s->connection != 0 && !may_end &&
        (holder != s->connection || is->generation != s->generation)) {
        if (r->time_ns < s->renewed_ns + POSITIONS_HOLD_NS)
            violation("entry %" PRIu64 " takes share %u from connection %u too early", r->index,
                      is->share, s->connection);
        groups_reach(GROUP_PATH_HOLD_EXPIRED);
    }
    if (is->generation == r->index)
        s->generation = r->index;
    if (is_renewed)
        s->renewed_ns = r->time_ns;
    s->session = is->session;
    s->connection = holder;
    s->is_wanted = is->wanted_by != 0;
    for (pb_size_t i = 0; i < GROUP_SKIPS_MAX; i++)
        s->skips[i] = i < is->skips_count ? skip_of(is->skips[i].index, is->skips[i].slot) : 0;
}

/* A seek has no effect while a share is held. */
static void follow_seek(struct group_state *state, const sluice_v1_NamedPosition *first,
                        const struct log_record *r, const struct ingestion_id *to)
{
    for (uint32_t k = 0; k < first->shares; k++) {
        if (first[k].holder[0] != '\0')
            return;
    }
    for (struct share_state *s = state->share; s < state->share + first->shares; s++) {
        if (position_is_after(to, &s->at) && position_is_after(to, &s->floor))
            s->floor = *to;
        s->at = *to;
        s->session = s->generation = s->began.index = s->began.slot = 0;
    }
    state->seek_index = r->index;
    state->seek_term = r->term;
    groups_reach(GROUP_PATH_SEEK);
}

/* Rule 6. */
static void expect_repeated(struct group_state *state, const sluice_v1_PositionChange *c)
{
    const struct ingestion_id parting = place_of(c);

    if (c->lost_grant_ns <= state->lost_grant_ns)
        return;
    state->lost_grant_ns = c->lost_grant_ns;
    for (struct share_state *s = state->share; s < state->share + group_options.shares; s++) {
        s->session = s->generation = s->connection = 0;
        if (s->term >> CLUSTER_EPOCH_SHIFT <= c->results_epoch)
            continue;
        s->at = position_is_after(&s->at, &parting) ? parting : s->at;
        s->began = position_is_after(&s->began, &parting) ? parting : s->began;
        if (s->rollback_epoch != SHARE_ROLLBACK_AT_POSITION)
            s->rollback_epoch = MIN(s->rollback_epoch ?: UINT64_MAX, c->results_epoch);
        s->is_new = false;
    }
}

static const struct group_state *follow(const struct group_state *was,
                                        const sluice_v1_NamedPosition *first,
                                        const struct log_record *r, const struct changes *all)
{
    const sluice_v1_PositionChange *last = &all->at[all->n - 1];
    const struct ingestion_id begin = { first->epoch, first->index, first->slot };
    const struct ingestion_id place = place_of(last);
    const size_t bytes = sizeof *was + first->shares * sizeof was->share[0];
    struct group_state *state = calloc(1, bytes);

    if (state == NULL)
        violation("no memory");
    if (was != NULL)
        memcpy(state, was, bytes);
    for (uint32_t k = 0; was == NULL && k < first->shares; k++)
        state->share[k] = new_share(&begin, &begin, r);
    if (all->at[0].kind == KIND(HOLD)) {
        groups_reach(GROUP_PATH_COPIED);
        return state;
    }
    if (last->kind == KIND(SKIP))
        add_mark(r, skip_of(last->index, last->slot));
    if (last->kind == KIND(ROLL_BACK))
        expect_repeated(state, last);
    if (last->kind == KIND(SEEK))
        follow_seek(state, first, r, &place);
    for (uint32_t k = 0; k < first->shares; k++)
        follow_share(&state->share[k], &first[k], r, all);
    return state;
}

static bool decode_change(pb_istream_t *in, const pb_field_t *field, void **arg)
{
    struct changes *all = *arg;

    if (!pb_decode(in, sluice_v1_PositionChange_fields, &all->at[all->n]))
        return false;
    all->has_other |= strcmp(all->at[all->n].name, GROUP_OTHER_NAME) == 0;
    all->n += strcmp(all->at[all->n].name, GROUP_NAME) == 0;
    return true;
}

void group_entries_note(const struct sim_node *n, struct history *h, const struct log_record *r,
                        const void *payload)
{
    static struct changes all;
    const sluice_v1_NamedPosition *first = positions_find(store_positions(n->store), GROUP_NAME);
    sluice_v1_PositionChanges message = { .changes = { .funcs.decode = decode_change,
                                                       .arg = &all } };
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    struct committed_entry *e = &h->entry[r->index];
    sluice_v1_Audit audit = { 0 };
    struct block_view v;

    e->group = h->entry[r->index - 1].group;
    if (r->type == LOG_EVENTS && block_view(&v, payload, r->payload_bytes) == 0) {
        for (uint32_t slot = 0; slot < e->events; slot++)
            e->share[slot] = (uint8_t)(v.desc[slot].symbol_hash % group_options.shares);
    }
    if (r->type == LOG_AUDIT &&
        pb_decode_ex(&in, sluice_v1_Audit_fields, &audit, PB_DECODE_NULLTERMINATED))
        e->uncertain = audit.uncertain;
    if (first == NULL && e->group != NULL) {
        groups_reach(GROUP_PATH_DELETED);
        e->group = NULL;
    }
    if (r->type != LOG_POSITIONS)
        return;
    all.n = 0;
    all.has_other = false;
    if (!pb_decode_ex(&in, sluice_v1_PositionChanges_fields, &message, PB_DECODE_NULLTERMINATED))
        violation("entry %" PRIu64 " cannot be read", r->index);
    for (const sluice_v1_PositionChange *c = all.at; c < all.at + all.n; c++)
        trace("entry %" PRIu64 " at %" PRIu64 " s, connection %s: kind %d, generation %" PRIu64
              ", " ID ", wants %" PRIx64,
              r->index, (uint64_t)((r->time_ns - sim.bootstrap.time_ns) / NS_PER_S), c->holder,
              c->kind, c->generation, ID_OF(c), c->wanted);
    if (all.has_other)
        add_mark(r, 0);
    if (all.n > 0 && first != NULL && message.epoch == r->term >> CLUSTER_EPOCH_SHIFT)
        e->group = follow(e->group, first, r, &all);
}
