/*
 * positions.c - named subscriptions: programs hold, move and release them, operators move and
 * remove them, all through the present leader. Checks the positions at every entry.
 *
 * Some requests come from a node of an older epoch, whose log has other entries at these places.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <pb_encode.h>
#include <stdio.h>
#include <string.h>

#include "store/state/share_rollback.h"

#define NAMES       6u
#define SESSIONS    3u
#define CHANGES_MAX 4u
#define BACK_MAX    40u /* the most entries that a program is behind */

static const uint32_t kinds[] = { /* in percent, one after the other */
                                  [sluice_v1_PositionChange_Kind_HOLD] = 35,
                                  [sluice_v1_PositionChange_Kind_MOVE] = 82,
                                  [sluice_v1_PositionChange_Kind_RELEASE] = 90,
                                  [sluice_v1_PositionChange_Kind_SEEK] = 96,
                                  [sluice_v1_PositionChange_Kind_REMOVE] = 100
};

static void draw_change(const struct history *h, uint32_t name, sluice_v1_PositionChange *ret)
{
    uint64_t what = draw(100), back = between(0, BACK_MAX);

    *ret = (sluice_v1_PositionChange){ .kind = sluice_v1_PositionChange_Kind_HOLD };
    while (what >= kinds[ret->kind])
        ret->kind++;
    snprintf(ret->name, sizeof ret->name, "name-%u", name);
    ret->shares = chance(95) ? 1 + name % 3 : 2;
    ret->share = (uint32_t)draw(ret->shares);
    ret->session = 1 + draw(SESSIONS);
    snprintf(ret->holder, sizeof ret->holder, "program %u", (unsigned)ret->session);
    if (h->committed > back) {
        ret->index = h->committed - back;
        ret->epoch = h->entry[ret->index].term >> CLUSTER_EPOCH_SHIFT;
        ret->slot = (uint32_t)draw(3);
    }
}

void positions_send(struct sim_node *n)
{
    sluice_v1_PositionChange change[CHANGES_MAX];
    uint8_t bytes[CHANGES_MAX * POSITIONS_ROOM_MIN];
    size_t changes = between(1, CHANGES_MAX), n_bytes;
    uint32_t name = (uint32_t)draw(NAMES);
    const struct history *h;
    struct proposal *p;

    if (n->c == NULL || n->c->lead != LEAD_READY)
        return;
    h = history_of(n, n->c->state.term);
    while (chance(20) && h->parent != NULL)
        h = h->parent;
    for (uint32_t i = 0; i < changes; i++)
        draw_change(h, (name + i) % NAMES, &change[i]);
    n_bytes = positions_encode(h->epoch, change, &changes, bytes, sizeof bytes);
    p = proposal_new(LOG_POSITIONS, bytes, n_bytes);
    if (propose_entry(n->c, p) < 0) {
        proposal_free(p); /* no room now */
        return;
    }
    n->turn_ns = sim.now_ns;
}

/* --- what is checked ------------------------------------------------------------------------- */

static void digest_of(const struct positions *p, uint8_t ret[SHA256_BYTES])
{
    uint8_t bytes[sluice_v1_NamedPosition_size];

    memset(ret, 0, SHA256_BYTES);
    for (uint32_t i = 0; i < p->n; i++) {
        pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);

        if (!pb_encode(&out, sluice_v1_NamedPosition_fields, &p->at[i]))
            violation("position %u cannot be written: %s", i, PB_GET_ERROR(&out));
        sha256(ret, ret, SHA256_BYTES, bytes, out.bytes_written);
    }
}

static bool is_before(const sluice_v1_NamedPosition *a, const sluice_v1_NamedPosition *b)
{
    return a->index < b->index || (a->index == b->index && a->slot < b->slot);
}

/* Finds the earliest share of a name; NULL: there is no such name. */
static const sluice_v1_NamedPosition *earliest(const struct positions *p, const char *name)
{
    const sluice_v1_NamedPosition *first = positions_find(p, name), *ret = first;

    for (uint32_t i = 1; first != NULL && i < first->shares; i++)
        ret = is_before(&first[i], ret) ? &first[i] : ret;
    return ret;
}

/* An operator has moved it, and no program has read it since. */
static bool was_moved(const struct positions *p, const char *name)
{
    const sluice_v1_NamedPosition *first = positions_find(p, name);

    for (uint32_t i = 0; i < first->shares; i++) {
        if (first[i].session != 0)
            return false;
    }
    return true;
}

/* The events of a name may only be given again if an operator has moved it, or after a failover
 * (group_entries.c checks that case). */
static void check_moves(const struct positions *before, const struct positions *now, uint64_t index)
{
    for (uint32_t i = 0; i < now->n; i += now->at[i].shares) {
        const char *name = now->at[i].name;
        const sluice_v1_NamedPosition *was = earliest(before, name), *is = earliest(now, name);

        if (was != NULL && is_before(is, was) && !was_moved(now, name) &&
            is->rollback_epoch != SHARE_ROLLBACK_AT_POSITION)
            violation("entry %" PRIu64 " moves %s back from %" PRIu64 " slot %u to %" PRIu64
                      " slot %u",
                      index, name, was->index, was->slot, is->index, is->slot);
    }
}

void positions_check(struct sim_node *n, struct history *h, uint64_t index)
{
    const struct positions *p = store_positions(n->store);
    struct committed_entry *e = &h->entry[index];
    static struct positions before; /* of the last entry that no node had applied before, */
    static struct history *of;      /* and whose */
    static uint64_t at;
    uint8_t digest[SHA256_BYTES];

    digest_of(p, digest);
    for (uint32_t i = 0; i < p->n; i++) {
        const sluice_v1_NamedPosition *q = &p->at[i];

        /* Such a position may be the one in front of the first record, with that one's epoch. */
        if (strncmp(q->name, READER_NAME, strlen(READER_NAME)) == 0 &&
            q->index < retention_at(h, index))
            continue;
        if (q->index >= index ||
            (q->index != 0 && (!h->entry[q->index].known ||
                               h->entry[q->index].term >> CLUSTER_EPOCH_SHIFT != q->epoch)))
            violation("node %u has %s behind %" PRIu64 "-%" PRIu64 " at entry %" PRIu64
                      ", which is not committed in this log",
                      number_of(n), q->name, q->epoch, q->index, index);
    }
    if (e->has_positions) {
        if (memcmp(e->positions, digest, sizeof digest) != 0)
            violation("node %u has other positions at entry %" PRIu64 " than another one",
                      number_of(n), index);
        return;
    }
    e->has_positions = true;
    memcpy(e->positions, digest, sizeof digest);
    if (of == h && at < index)
        check_moves(&before, p, index);
    before.n = p->n;
    memcpy(before.at, p->at, p->n * sizeof *p->at);
    of = h;
    at = index;
    sim.positions++;
}
