/*
 * signed_entry.c - see signed_entry.h.
 */
#include "audit/tree/signed_entry.h"

#include <string.h>

bool signed_entry_read(struct signed_entry *ret, const struct log_record *r, const void *payload)
{
    char why[NOTE_WHY_BYTES];
    unsigned signers;

    if (r->type != LOG_SIGNED || r->payload_bytes < offsetof(struct signed_entry, frontier))
        return false;
    memcpy(ret, payload, r->payload_bytes < sizeof *ret ? r->payload_bytes : sizeof *ret);
    if (ret->version != SIGNED_ENTRY_VERSION || ret->frontier_bytes > sizeof ret->frontier ||
        signed_entry_bytes(ret) > r->payload_bytes || ret->key[0].node == 0)
        return false;
    signers = note_signers(&ret->note);
    /* A leader signs in its own epoch. A node of release 0.3 may have carried its checkpoint
     * through a failover, which has cut the events. */
    if (signers == 1 && ret->note.epoch != r->term >> CLUSTER_EPOCH_SHIFT)
        return false;
    return signers == 0 || (ret->note.by[0].node != 0 && ret->note.index < r->index &&
                            note_verify(&ret->note, ret->key, signers, why) == (int)signers);
}

bool signed_fits(const struct note *n, const struct frontier *f)
{
    const struct merkle_hash root = frontier_root(f);

    return f->size == n->size && memcmp(root.bytes, n->root, sizeof n->root) == 0;
}

bool signed_entry_frontier(const struct log_record *r, const void *payload, struct frontier *ret)
{
    struct signed_entry e;

    return signed_entry_read(&e, r, payload) && note_signers(&e.note) > 0 &&
           frontier_decode(ret, e.frontier, e.frontier_bytes) == 0 && ret->index == e.note.index &&
           signed_fits(&e.note, ret);
}
