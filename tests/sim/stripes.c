/*
 * stripes.c - the packs of most runs have stripes, however small their segments are. In some runs,
 * the cluster begins with a member of the previous release, and the operator finishes the upgrade
 * later. Now and then, a stripe's writer alters a record, so that only the hash chain can tell.
 * In half of the runs, each segment's first stripe is offered as by an index, and some do not fit.
 *
 * Checked (docs/design/columns.md):
 *   K2  no pack with an altered record takes the place of its segments
 */
#include "tests/sim/copies.h"

#include <inttypes.h>

#include "cluster/columns/stripe_writer.h"
#include "cluster/node/node_call.h"
#include "cluster/peers/peer.h"
#include "store/dedupe/joint.h"
#include "tests/sim/stripes.h"

#define TINY_EVENTS 20u /* in runs whose packs have frames of both kinds */

static bool is_finish_asked;
static const struct pack_job *writing[NODES + 1];
static bool has_altered[NODES + 1]; /* in the pack that it has written last */

/* The seeds of other features need a finished upgrade. */
static bool begins_unfinished(void)
{
    return sim.packs && sim.seed % 3 == 0 && (sim.seed < 5000000 || copies_are_in(sim.seed));
}

static bool is_unfinished(void) { return begins_unfinished() && !is_finish_asked; }

WRAP(peers_absent_or_older);
uint16_t __wrap_peers_absent_or_older(const struct peers *p)
{
    return is_unfinished() ? 1 : __real_peers_absent_or_older(p);
}

void stripes_step(struct sim_node *n)
{
    const sluice_v1_NodeRequest finish = { .which_body = sluice_v1_NodeRequest_finish_tag };
    struct cluster *c = n->c;

    if (!begins_unfinished() || sim.now_ns < FAULTS_NS / 2 || sim.healing || c->log == NULL ||
        !c->raft_open || !consensus_leads(c) || cluster_writes(c, PEER_VERSION_MAX))
        return;
    trace("the operator finishes the upgrade at node %u", number_of(n));
    is_finish_asked = true;
    node_do(&(struct node_caller){ .c = c, .remote.member = true }, &finish);
    n->turn_ns = sim.now_ns;
}

WRAP(stripe_keys_find);
int __wrap_stripe_keys_find(struct sealed_kept *kept, const struct sealed_pack *p,
                            const struct pack_stripe *g, const struct dedupe_question *q,
                            struct neighbours *n, struct damage *d, struct entry *ret)
{
    const int found = __real_stripe_keys_find(kept, p, g, q, n, d, ret);

    if (found == 1 && n != NULL)
        reach(RARE_DUPLICATE_IN_STRIPE);
    return found;
}

/* A search takes no time here, so it would never pay for the joint filter. */
WRAP(joint_extend);
void __wrap_joint_extend(struct joint *j, struct timeline *t, const struct dedupe_question *q,
                         uint64_t lost_ns)
{
    __real_joint_extend(j, t, q, NS_PER_S);
}

WRAP(pack_writer_use_stripes);
void __wrap_pack_writer_use_stripes(struct pack_writer *w, uint32_t events_min)
{
    __real_pack_writer_use_stripes(w, sim.seed % 5 == 0 ? TINY_EVENTS : 0);
}

WRAP(stripe_writer_add);
int __wrap_stripe_writer_add(struct stripe_writer *w, const struct log_record *r,
                             const void *payload, const uint8_t *hash_key)
{
    const unsigned node = number_of(sim.current);
    const struct pack_job *j = writing[node];
    static alignas(8) uint8_t altered[BLOCK_PAYLOAD_MAX];

    if (j == NULL || r->index != j->request.last - 1 || r->type != LOG_EVENTS ||
        j->request.origin != PACK_FROM_FRAMES || sim.healing || !chance(10))
        return __real_stripe_writer_add(w, r, payload, hash_key);
    trace("node %u alters entry %" PRIu64 " in a stripe", node, r->index);
    reach(RARE_STRIPE_ALTERED);
    has_altered[node] = true;
    memcpy(altered, payload, r->payload_bytes);
    ((struct block_header *)altered)->node ^= 1;
    return __real_stripe_writer_add(w, r, altered, hash_key);
}

int stripes_offer(void *arg, int dir, const struct sealed_segment *s, uint32_t number,
                  struct buffer *to, struct stripe_extent *ret)
{
    struct stripe_writer *w = NULL;
    struct sealed_walk walk;
    struct log_record r;
    const void *payload;
    uint64_t offset;
    int e;

    if (number > 0 || sim.seed % 2 == 0)
        return -ENOENT;
    e = sealed_walk_open(&walk, dir, s, false) ?: stripe_writer_open(&w);
    while (e == 0 && !stripe_writer_is_full(w) &&
           (e = sealed_walk_next(&walk, &r, &payload, &offset)) == 1) {
        r.time_ns += s->first % 7 == 0 && r.index == s->next - 1;
        e = stripe_writer_add(w, &r, payload, NULL);
    }
    e = e ?: stripe_writer_end(w, to, ret);
    sealed_walk_close(&walk);
    stripe_writer_close(w);
    return e;
}

void stripes_note_writing(const struct pack_job *j)
{
    const unsigned node = number_of(sim.current);

    writing[node] = j;
    has_altered[node] &= j == NULL;
}

void stripes_check_commit(const struct sim_node *n, const struct pack_job *j)
{
    if (has_altered[number_of(n)])
        violation("K2: node %u gives up its segments up to entry %" PRIu64 " for an altered stripe",
                  number_of(n), j->request.last);
}
