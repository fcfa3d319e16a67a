/*
 * proofs.c - in some runs, each node has the daemon's Merkle tree, signer and publisher, and
 * retention waits for them. Their files lie in the real directory. Checked after the faults:
 *
 *   - every member has a checkpoint of all events, and no problem
 *   - each checkpoint in a member's list has good signatures, and the root of the committed events
 *   - each member proves random events against its newest checkpoint, and the proofs verify
 *
 * A checkpoint that both regions have signed is never withdrawn. If a failover cuts one, the nodes
 * that have it must raise the alarm and sign no more, and that is the only problem allowed.
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <string.h>

#include "archive/access.h"
#include "base/alloc.h"
#include "audit/sign/signer.h"
#include "audit/tree/proof.h"
#include "audit/tree/signed_entry.h"
#include "audit/tree/signed_list.h"
#include "audit/tree/tree_private.h"

#define NOTES_MAX 1024u
#define PROOFS    6u /* on each member */

static struct prover {
    struct committed *committed;
    struct tree *tree;
    struct signer *signer;
    char dir[80];
    bool is_on;
} provers[NODES + 1];

/* Of all epochs. */
static struct merkle_hash *leaves;
static size_t leaves_n, leaves_room;

void proofs_note(struct committed_entry *e, const struct log_record *r, const void *payload)
{
    struct block_view v;

    e->leaf = leaves_n;
    if (!sim.signs || r->type != LOG_EVENTS || block_view(&v, payload, r->payload_bytes) < 0)
        return;
    if (!ALLOC_GROW(leaves, leaves_room, leaves_n + v.header->events))
        violation("no memory");
    for (uint32_t i = 0; i < v.header->events; i++)
        leaves[leaves_n++] =
            merkle_leaf(&(struct ingestion_id){ r->term >> CLUSTER_EPOCH_SHIFT, r->index, i },
                        v.payload + v.desc[i].offset, v.desc[i].bytes);
}

/* --- the nodes -------------------------------------------------------------------------------- */

static bool is_on(void *arg)
{
    struct sim_node *n = arg;
    struct prover *p = &provers[number_of(n)];
    struct cluster_tiers t;

    p->is_on = p->is_on || (cluster_tiers(n->c, &t) == 0 && t.open);
    return p->is_on;
}

static int fetch(void *arg, struct job *j, const char *name, struct buffer *ret)
{
    return signer_fetch(provers[number_of(arg)].signer, j, name, ret);
}

static int trusts(void *arg, uint64_t from, uint64_t last)
{
    return signer_trusts(provers[number_of(arg)].signer, from, last);
}

static bool beginning(void *arg, struct frontier *ret)
{
    sluice_v1_Begins b;

    return cluster_beginning(((struct sim_node *)arg)->c, &b) == 0 &&
           frontier_decode(ret, b.frontier.bytes, b.frontier.size) == 0;
}

/* A key that the signer makes would not follow from the seed. */
static void write_key(const char *path, unsigned node)
{
    uint8_t der[48] = "\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    FILE *f = fopen(path, "w");
    char text[80];

    der[sizeof der - 1] = (uint8_t)node;
    sodium_bin2base64(text, sizeof text, der, sizeof der, sodium_base64_VARIANT_ORIGINAL);
    if (f == NULL ||
        fprintf(f, "-----BEGIN %1$s-----\n%2$s\n-----END %1$s-----\n", "PRIVATE KEY", text) < 0 ||
        fclose(f) != 0)
        violation("cannot write %s", path);
}

void proofs_start(struct sim_node *n)
{
    struct prover *p = &provers[number_of(n)];
    struct config *config = &n->config;
    struct record_source log;

    if (!sim.signs)
        return;
    snprintf(p->dir, sizeof p->dir, "%s/tree", n->dir);
    if (chance(10))
        remove_dir(p->dir);
    snprintf(config->audit.key_file, sizeof config->audit.key_file, "%s/key", n->dir);
    write_key(config->audit.key_file, number_of(n));
    config->audit.sign_interval_s = 1;
    if (committed_open(&p->committed, n->c, n->store, n->log_dir) < 0)
        violation("no memory");
    log = committed_source(p->committed, NULL, NULL);
    if (tree_open(&p->tree,
                  &(struct tree_config){ .dir = p->dir,
                                         .arg = n,
                                         .is_on = is_on,
                                         .frontier_of = signed_entry_frontier,
                                         .beginning = beginning,
                                         .consumers = n->consumers,
                                         .fetch = fetch,
                                         .trusts = trusts },
                  &log) < 0 ||
        signer_start(&p->signer, &(struct signer_config){ .config = config,
                                                          .log_dir = n->log_dir,
                                                          .cluster = n->c,
                                                          .store = n->store,
                                                          .tree = p->tree,
                                                          .consumers = n->consumers,
                                                          .is_on = is_on,
                                                          .arg = n,
                                                          .common = &n->link[0].common,
                                                          .access = n->access }) < 0 ||
        tree_start(p->tree) < 0)
        violation("node %u cannot start its tree", number_of(n));
    n->tree = p->tree;
}

void proofs_stop(struct sim_node *n)
{
    struct prover *p = &provers[number_of(n)];

    tree_stop(p->tree);
    signer_close(p->signer);
    tree_close(p->tree);
    committed_close(p->committed);
    *p = (struct prover){ 0 };
}

bool proofs_note_beginning(struct sim_node *n, sluice_v1_Begins *b)
{
    uint8_t bytes[FRONTIER_BYTES_MAX];
    struct committed *committed;
    struct record_source log;
    struct frontier f;
    int e;

    if (!sim.signs)
        return true;
    if (committed_open(&committed, n->c, n->store, n->log_dir) < 0)
        violation("no memory");
    log = committed_source(committed, NULL, NULL);
    e = tree_reach(provers[number_of(n)].tree, &log, b->index - 1, &f);
    committed_close(committed);
    if (e < 0)
        return false;
    b->frontier.size = (pb_size_t)frontier_encode(&f, bytes);
    memcpy(b->frontier.bytes, bytes, b->frontier.size);
    return true;
}

/* The last record that retention was to remove, and whose pack kept the tree from reaching it. */
static uint64_t unreached;

WRAP(tree_reach);
int __wrap_tree_reach(struct tree *t, const struct record_source *log, uint64_t index,
                      struct frontier *ret)
{
    const int e = __real_tree_reach(t, log, index, ret);

    unreached = e == -EREMOTEIO && tiers_error_is_of_pack() ? index : unreached;
    return e;
}

/* --- the end ---------------------------------------------------------------------------------- */

static bool is_forked(unsigned node)
{
    sluice_v1_SignedStatus s;

    return sim.declared.kept != 0 && signer_status(provers[node].signer, &s) &&
           s.differs_at > sim.declared.kept && s.differs_at == s.index && s.signatures == 2;
}

const char *proofs_lag(struct sim_node *n, const char **ret_problem)
{
    static sluice_v1_SignedStatus s;

    machine_enter(n);
    if (!signer_status(provers[number_of(n)].signer, &s))
        return NULL;
    if (provers[number_of(n)].tree->hole != 0)
        return "the tree has skipped records, and has not read them since";
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (is_forked(i) && (i == number_of(n) || s.differs_at == 0) &&
            (s.problem[0] != '\0' || sim.node[i].led))
            return NULL;
    }
    if (s.problem[0] != '\0')
        return *ret_problem = s.problem;
    return s.size != n->c->engine->events ? "no checkpoint has all events" : NULL;
}

/* Moves the tree of the committed events on to that entry. */
static void model_advance(struct frontier *f, uint64_t index)
{
    for (; f->index < index; f->index++) {
        const struct committed_entry *e = &sim.newest->entry[f->index + 1];

        for (uint32_t i = 0; i < e->events; i++)
            frontier_append(f, 0, leaves[e->leaf + i]);
    }
}

/* The leaves of that pack are gone with it, and the rest of their tile may need them. */
static bool is_beside_lost_leaves(const struct ingestion_id *at, uint64_t first)
{
    uint64_t lost = 0, leaf = at->slot;

    for (uint64_t i = 1; i < at->index; i++) {
        leaf += sim.newest->entry[i].events;
        lost += i <= unreached ? sim.newest->entry[i].events : 0;
    }
    return unreached < first && leaf - leaf % TILE_LEAVES < lost;
}

static void check_proof(struct sim_node *n, const struct record_source *log,
                        const struct note *note, const struct note_keys *keys)
{
    static struct proof made, read;
    static char text[PROOF_BYTES_MAX];
    const uint64_t first = cluster_first_index(n->c);
    const uint64_t index = first <= note->index ? between(first, note->index) : 0;
    const struct committed_entry *e = &sim.newest->entry[index];
    struct tree *tree = provers[number_of(n)].tree;
    char why[TREE_WHY_BYTES] = "";
    struct log_record record;
    struct event_out event;
    const void *payload;
    unsigned regions;
    int r;

    if (e->events == 0)
        return;
    made.note = *note;
    made.at =
        (struct ingestion_id){ e->term >> CLUSTER_EPOCH_SHIFT, index, (uint32_t)draw(e->events) };
    r = log->get(log->arg, index, &record, &payload)
            ?: event_out_find(&event, &record, payload, made.at.slot)
            ?: tree_find(tree, log, &made.at, &made.leaf, why)
            ?: tree_prove_inclusion(tree, log, made.leaf, note->size, &made.path, why);
    if (r == -ENOENT && is_beside_lost_leaves(&made.at, first))
        return;
    if (r < 0)
        violation("node %u cannot prove an event of entry %" PRIu64 ": %s (%s)", number_of(n),
                  index, why, strerror(-r));
    if (log->get(log->arg, index, &record, &payload) < 0 ||
        event_out_find(&event, &record, payload, made.at.slot) < 0)
        violation("node %u cannot read entry %" PRIu64 " again", number_of(n), index);
    memcpy(made.event, event.event, made.event_bytes = event.event_bytes);
    if (proof_parse(&read, text, proof_put(text, &made), keys, why) != PROOF_VALID ||
        proof_verify(&read, keys, &regions, why) != PROOF_VALID)
        violation("node %u gives a wrong proof for entry %" PRIu64 ": %s", number_of(n), index,
                  why);
    reach(regions == 2 ? RARE_PROOF_OF_TWO : RARE_PROOF);
}

void proofs_check_end(struct sim_node *n)
{
    static struct note notes[NOTES_MAX];
    static struct signed_key listed[NOTE_KEYS_MAX];
    static struct note_keys keys;
    const ssize_t count = sim.signs ? signed_last(n->dir, notes, NOTES_MAX) : 0;
    const ssize_t keys_n = sim.signs ? signed_keys(n->dir, listed, NOTE_KEYS_MAX) : 0;
    char why[NOTE_WHY_BYTES];
    struct committed *committed;
    struct record_source log;
    struct frontier model;

    if (!sim.signs || is_forked(number_of(n)))
        return;
    machine_enter(n);
    if (count <= 0 || keys_n <= 0)
        violation("node %u has no checkpoints or no keys", number_of(n));
    for (keys.n = 0; keys.n < (size_t)keys_n; keys.n++)
        keys.at[keys.n] = listed[keys.n].key;
    frontier_init(&model, 1);
    for (const struct note *note = notes; note < notes + count; note++) {
        model_advance(&model, note->index);
        if (model.index != note->index || !signed_fits(note, &model))
            violation("node %u lists a checkpoint at entry %" PRIu64 " that is not of the log",
                      number_of(n), note->index);
        if (note_verify(note, keys.at, keys.n, why) < 0)
            violation("node %u: the checkpoint at entry %" PRIu64 ": %s", number_of(n), note->index,
                      why);
    }
    if (committed_open(&committed, n->c, n->store, n->log_dir) < 0)
        violation("no memory");
    log = committed_source(committed, NULL, NULL);
    for (unsigned i = 0; i < PROOFS; i++)
        check_proof(n, &log, &notes[count - 1], &keys);
    committed_close(committed);
}
