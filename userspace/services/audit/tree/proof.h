/*
 * proof.h - a proof as a text file, which can be verified with public keys alone.
 *
 * That an event is in the log (c2sp.org/tlog-proof):     That a checkpoint extends another one:
 *
 *   c2sp.org/tlog-proof@v1                                 sluice/consistency-proof@v1
 *   extra LEAF            base64; see merkle.h             HASH
 *   index NUMBER          of the leaf                      ...
 *   HASH                  base64, from the leaf up
 *   ...                                                    the old checkpoint
 *
 *   the checkpoint (note.h)                                the new checkpoint
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_AUDIT_TREE_PROOF_H
#define SLUICE_AUDIT_TREE_PROOF_H

#include "audit/tree/merkle.h"
#include "audit/tree/note.h"

#define PROOF_BYTES_MAX (112u * 1024u) /* as proof_put() writes it */

struct proof {
    bool is_consistency;
    struct merkle_path path;
    struct note old, note; /* old: of a consistency proof */

    /* Of an inclusion proof. */
    uint64_t leaf;
    struct ingestion_id at;
    size_t event_bytes;
    uint8_t event[UINT16_MAX];
};

enum proof_finding {
    PROOF_VALID,
    PROOF_CUT,
    PROOF_ALTERED,
    PROOF_OTHER_CLUSTER,
    PROOF_UNKNOWN_KEY
};

/* "valid", "cut" and so on. */
const char *proof_finding_name(enum proof_finding finding);

/* Returns the length. The text is terminated. */
size_t proof_put(char ret[PROOF_BYTES_MAX], const struct proof *p);
/* Verifies nothing, so PROOF_VALID is only about the form. keys may be NULL: note_parse_for(). */
enum proof_finding proof_parse(struct proof *ret, const char *text, size_t bytes,
                               const struct note_keys *keys, char why[NOTE_WHY_BYTES]);
/* Does the path lead to the checkpoint's root? */
bool proof_fits(const struct proof *p);
/* Verifies the signatures and the path. *ret_regions have signed each checkpoint. */
enum proof_finding proof_verify(const struct proof *p, const struct note_keys *keys,
                                unsigned *ret_regions, char why[NOTE_WHY_BYTES]);
/* The same for a checkpoint alone. */
enum proof_finding proof_verify_note(const struct note *n, const struct note_keys *keys,
                                     unsigned *ret_regions, char why[NOTE_WHY_BYTES]);

/* A line for each hash. Returns the end. */
char *proof_put_hashes(char *ret, const struct merkle_hash *hash, unsigned hashes);
/* Reads one such line. Returns what follows it, or NULL. */
const char *proof_get_hash(struct merkle_hash *ret, const char *at, const char *end);

static inline struct merkle_hash proof_root_of(const struct note *n)
{
    struct merkle_hash root;

    __builtin_memcpy(&root, n->root, sizeof root);
    return root;
}

#endif
