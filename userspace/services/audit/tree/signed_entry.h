/*
 * signed_entry.h - an entry of the type LOG_SIGNED: a signed checkpoint, or a node's public key.
 *
 *   0         4                8             232                      344
 *   | version | frontier bytes | struct note | struct note_key, twice | frontier (merkle.h) |
 *
 * A checkpoint comes with the keys of its signatures, in their order. It is in the log once with
 * the leader's signature, and once more with both. An entry that only announces a key has zeros for
 * the note, and no frontier. If it repeats a key, the note has the time of the first announcement.
 *
 * Thread:  any.
 */
#ifndef SLUICE_AUDIT_TREE_SIGNED_ENTRY_H
#define SLUICE_AUDIT_TREE_SIGNED_ENTRY_H

#include "audit/tree/merkle.h"
#include "audit/tree/note.h"

#define SIGNED_ENTRY_VERSION 1u

struct signed_entry {
    uint32_t version, frontier_bytes;
    struct note note;
    struct note_key key[NOTE_SIGNERS_MAX];
    uint8_t frontier[FRONTIER_BYTES_MAX];
};
static_assert(offsetof(struct signed_entry, frontier) == 344, "stored");

static inline size_t signed_entry_bytes(const struct signed_entry *e)
{
    return offsetof(struct signed_entry, frontier) + e->frontier_bytes;
}

/* Is it such a record, and do its signatures fit its keys? */
bool signed_entry_read(struct signed_entry *ret, const struct log_record *r, const void *payload);
/* As tree_config.frontier_of. */
bool signed_entry_frontier(const struct log_record *r, const void *payload, struct frontier *ret);
/* Has this tree the size and the root that were signed? */
bool signed_fits(const struct note *n, const struct frontier *f);

#endif
