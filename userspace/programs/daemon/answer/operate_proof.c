/*
 * operate_proof.c - answers requests for proofs, and tells retention how the tree was where the log
 * is to begin. No proof leaves the node unless it fits its checkpoint.
 *
 * Thread:  any but workers and the cluster thread.
 */
#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "base/job/pause.h"
#include "base/protobuf/wire.h"
#include "daemon/state/operate.h"
#include "audit/tree/proof.h"
#include "audit/tree/signed_list.h"
#include "store/dedupe/archived.h"

#define TEXT_TAG       1  /* of ProofResponse */
#define SECOND_LOOKS   40 /* for the other region's signature, which follows the leader's */
#define SECOND_LOOK_MS 50

static_assert(TREE_WHY_BYTES <= ADMIN_ERROR_BYTES, "passed on");

struct making {
    struct proof proof;
    char text[PROOF_BYTES_MAX];
};

bool pipeline_note_frontier(struct pipeline *p, const struct record_source *log,
                            sluice_v1_Begins *b)
{
    uint8_t bytes[FRONTIER_BYTES_MAX];
    struct frontier f;
    struct note newest;
    const bool is_on = pipeline_wants_tree(p) != SETTINGS_PACKS_OFF;
    const bool has = is_on && tree_reach(p->tree, log, b->index - 1, &f) == 0;
    const size_t n = has ? frontier_encode(&f, bytes) : 0;

    b->frontier.size = n <= sizeof b->frontier.bytes ? (pb_size_t)n : 0;
    memcpy(b->frontier.bytes, bytes, b->frontier.size);
    /* The tree also goes on if it is past these records, or from a checkpoint that is. */
    return has || !is_on || (tree_now(p->tree, &f) == 0 && f.index + 1 >= b->index) ||
           signed_newest(p->config->data.dir, &newest) == -ENOENT ||
           (tree_find_stated(p->tree, log, UINT64_MAX, &f) != 0 && f.index + 1 >= b->index);
}

static int read_event(const struct record_source *log, const sluice_v1_GetRequest *r,
                      struct proof *ret, char error[ADMIN_ERROR_BYTES])
{
    const bool has_place = r->ingestion_id[0] != '\0';
    struct ingestion_id at = { 0 };
    const struct tiers_hole *hole;
    struct log_record record;
    struct event_out event;
    struct expiry expiry;
    const void *payload;
    int e;

    if (has_place ? ingestion_id_parse(&at, r->ingestion_id) < 0
                  : r->source[0] == '\0' || r->id.size == 0)
        return refuse(error, -EINVAL, "give an ingestion id, or a source and an id");
    (void)archived_take_hole();
    e = has_place ? 0 : log->find_archived(log->arg, r->source, r->id.bytes, r->id.size, &at);
    if (e == -ENOENT && (hole = archived_take_hole()) != NULL)
        return refuse(error, e,
                      "there is no such event, but it may have been in the records %" PRIu64
                      " to %" PRIu64 ", which are lost",
                      hole->first, hole->last);
    e = e ?: log->get(log->arg, at.index, &record, &payload);
    e = e ?: event_out_find(&event, &record, payload, at.slot);
    log->expiry(log->arg, &expiry);
    if (e == -ENOENT || e == -EAGAIN ||
        (e == 0 &&
         ((has_place && event.epoch != at.epoch) ||
          !expiry_sees_event(&expiry, at.index, record.time_ns, event.event, event.event_bytes))))
        return refuse(error, -ENOENT, "there is no such event");
    if (e < 0)
        return refuse(error, e, "the event cannot be read: %s", tiers_strerror(e));
    ret->at = (struct ingestion_id){ event.epoch, at.index, at.slot };
    ret->event_bytes = event.event_bytes;
    memcpy(ret->event, event.event, event.event_bytes);
    return 0;
}

/* The newest checkpoint that covers the record and has both signatures, or else the newest. */
static int find_checkpoint(struct pipeline *p, uint64_t index, struct note *ret)
{
    const char *dir = p->config->data.dir;
    struct note before;

    for (unsigned looks = 0;; looks++) {
        const uint64_t both_index = signer_both_index(p->signer);
        const int e = signed_newest(dir, ret);

        if (e < 0 || ret->index < index)
            return e ?: -ENOENT;
        if (note_signers(ret) < NOTE_SIGNERS_MAX && both_index >= index)
            return signed_covering(dir, both_index, ret);
        if (note_signers(ret) == NOTE_SIGNERS_MAX || looks == SECOND_LOOKS ||
            signed_before(dir, ret->index, &before) < 0 || note_signers(&before) < NOTE_SIGNERS_MAX)
            return 0;
        if (before.index >= index) {
            *ret = before;
            return 0;
        }
        (void)poll(NULL, 0, SECOND_LOOK_MS);
    }
}

/* Returns the length of the text. */
static ssize_t prove_event(struct pipeline *p, const struct record_source *log,
                           const sluice_v1_GetRequest *r, struct making *m,
                           char error[ADMIN_ERROR_BYTES])
{
    struct proof *f = &m->proof;
    int e = read_event(log, r, f, error);

    if (e < 0)
        return e;
    e = find_checkpoint(p, f->at.index, &f->note);
    if (e == -ENOENT)
        return refuse(error, -EAGAIN, "no signed checkpoint covers the event yet");
    if (e < 0)
        return refuse(error, e, "the checkpoints cannot be read: %s", strerror(-e));
    e = tree_find(p->tree, log, &f->at, &f->leaf, error);
    if (e == 0 && f->leaf < f->note.size)
        e = tree_prove_inclusion(p->tree, log, f->leaf, f->note.size, &f->path, error);
    if (e < 0)
        return e == -ENOENT ? -ENODATA : e;
    if (!proof_fits(f))
        return refuse(error, -EUCLEAN,
                      "the events of this node up to record %" PRIu64 " are not those that were "
                      "signed: run `sluice audit verify`",
                      f->note.index);
    return (ssize_t)proof_put(m->text, f);
}

static ssize_t prove_sizes(struct pipeline *p, const struct record_source *log,
                           const sluice_v1_ProofRequest *r, struct making *m,
                           char error[ADMIN_ERROR_BYTES])
{
    struct merkle_path *path = &m->proof.path;
    struct merkle_hash root[2];
    struct frontier now;
    int e;

    if (r->old_size > r->size)
        return refuse(error, -EINVAL, "the old size is above the new one");
    if (tree_now(p->tree, &now) == 0 && now.size < r->size && now.index >= log->last(log->arg))
        return refuse(error, -ERANGE, "the log of this node has only %" PRIu64 " events", now.size);
    e = tree_root(p->tree, log, r->old_size, &root[0], error);
    e = e ?: tree_root(p->tree, log, r->size, &root[1], error);
    e = e ?: tree_prove_consistency(p->tree, log, r->old_size, r->size, path, error);
    if (e < 0)
        return e == -ENOENT ? -ENODATA : e;
    return proof_put_hashes(proof_put_hashes(m->text, root, 2), path->hash, path->hashes) - m->text;
}

static int prove(struct pipeline *p, const sluice_v1_ProofRequest *request,
                 struct admin_rule_answer *ret, char error[ADMIN_ERROR_BYTES])
{
    struct committed *committed = NULL;
    struct making *m;
    ssize_t n;

    if (pipeline_wants_tree(p) == SETTINGS_PACKS_OFF)
        return refuse(error, -ENOTSUP,
                      "the cluster keeps no tree: run `sluice config set audit.tree on`");
    jobs_demand();
    m = calloc(1, sizeof *m);
    n = m != NULL ? committed_open(&committed, p->cluster, p->store, p->log_dir) : -ENOMEM;
    if (n == 0) {
        const struct record_source log = committed_source(committed, pipeline_type_names, p);

        n = request->has_event ? prove_event(p, &log, &request->event, m, error)
                               : prove_sizes(p, &log, request, m, error);
    }
    if (n >= 0) {
        uint8_t *at = wire_put_varint(ret->data, TEXT_TAG << 3 | PB_WT_STRING);

        at = mempcpy(wire_put_varint(at, (uint64_t)n), m->text, (size_t)n);
        ret->bytes = (size_t)(at - ret->data);
    }
    committed_close(committed);
    free(m);
    return n < 0 ? (int)n : 0;
}

/* A follower may give a receipt before it has applied the event, so it catches up first. */
int pipeline_proof(struct pipeline *p, const sluice_v1_ProofRequest *request,
                   const struct admin_asker *asker, struct admin_rule_answer *ret,
                   char error[ADMIN_ERROR_BYTES])
{
    const int e = prove(p, request, ret, error);
    char why[ADMIN_ERROR_BYTES];
    struct cluster_status c;

    cluster_status(p->cluster, &c);
    if (e != -ENOENT || c.state == CLUSTER_LEADER)
        return e;
    if (pipeline_barrier(p, why) < 0)
        return refuse(error, -ENODATA, "this node does not have the event, but it may lag: %.160s",
                      why);
    error[0] = '\0';
    return prove(p, request, ret, error);
}
