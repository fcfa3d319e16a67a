/*
 * note.h - a signed checkpoint as text, and the keys that sign and verify it.
 *
 * The text is a checkpoint (c2sp.org/tlog-checkpoint) in a signed note (c2sp.org/signed-note):
 *
 *   sluice/CLUSTER                        the origin; CLUSTER is the id in hexadecimal
 *   SIZE                                  the events in the tree
 *   ROOT                                  in base64
 *   record EPOCH INDEX TIME               the tree has the events up to this record
 *
 *   — NAME SIGNATURE                      base64 of the key's id and an Ed25519 signature
 *
 * A node's key is named sluice/CLUSTER/region-R/node-N. A public key is written as
 * NAME+ID+BASE64, which golang.org/x/mod/sumdb/note reads.
 *
 * Thread:  any.
 */
#ifndef SLUICE_AUDIT_TREE_NOTE_H
#define SLUICE_AUDIT_TREE_NOTE_H

#include <stddef.h>
#include <stdint.h>

#define NOTE_BYTES_MAX       1024u /* as note_put() writes it */
#define NOTE_NAME_BYTES      72u
#define NOTE_KEY_TEXT_BYTES  128u
#define NOTE_KEY_BYTES       32u
#define NOTE_SIGNATURE_BYTES 64u
#define NOTE_SIGNERS_MAX     2u
#define NOTE_KEYS_MAX        1024u
#define NOTE_WHY_BYTES       256u

struct note_signature {
    uint16_t node; /* 0: there is none */
    uint8_t region, zero;
    uint8_t key_id[4];
    uint8_t bytes[NOTE_SIGNATURE_BYTES];
};

struct note {
    uint8_t cluster_id[16];
    uint64_t size;
    uint8_t root[32];
    uint64_t epoch, index, time_ns;             /* of the last record that it covers */
    struct note_signature by[NOTE_SIGNERS_MAX]; /* the leader's, then the other region's */
};
static_assert(sizeof(struct note) == 224, "stored");

struct note_key {
    uint8_t cluster_id[16];
    uint8_t bytes[NOTE_KEY_BYTES];
    uint16_t node;
    uint8_t region, zero[5];
};
static_assert(sizeof(struct note_key) == 56, "stored");

/* The keys that a verifier trusts. Zeroed, it is empty. */
struct note_keys {
    size_t n;
    struct note_key at[NOTE_KEYS_MAX];
};

static inline unsigned note_signers(const struct note *n)
{
    return (unsigned)(n->by[0].node != 0) + (unsigned)(n->by[1].node != 0);
}

/* Do both have the same text, whoever has signed it? */
bool note_is_same(const struct note *a, const struct note *b);

/* Writes the note with its signatures and a NUL, and returns its length. */
size_t note_put(char ret[NOTE_BYTES_MAX], const struct note *n);
/* Reads exactly one note, of any length. Signatures whose names are not of the cluster's nodes are
 * skipped. Nothing is verified. Returns NULL, or a sentence. */
const char *note_parse(struct note *ret, const char *text, size_t bytes);
/* The same for a verifier. No signature by another key than these spoils the note. */
const char *note_parse_for(struct note *ret, const char *text, size_t bytes,
                           const struct note_keys *keys);

/* Every signature by one of the keys must be right, and there must be one. Returns the number of
 * regions that have signed with these keys; a key that both use counts once. Otherwise it writes a
 * sentence, and returns -EXDEV (all keys are of other clusters), -ENOKEY or -EBADMSG. */
int note_verify(const struct note *n, const struct note_key *keys, size_t keys_n,
                char why[NOTE_WHY_BYTES]);

/* `secret` is the seed of RFC 8032. Both return 0 or -ENOMEM. */
int note_public_key(uint8_t ret[NOTE_KEY_BYTES], const uint8_t secret[NOTE_KEY_BYTES]);
int note_sign(struct note_signature *ret, const struct note *n, const struct note_key *key,
              const uint8_t secret[NOTE_KEY_BYTES]);

void note_key_put(char ret[NOTE_KEY_TEXT_BYTES], const struct note_key *key);
/* Adds the keys of a text, one on each line. Empty lines and those that begin with # are skipped.
 * Returns NULL, or a sentence. */
const char *note_keys_parse(struct note_keys *keys, const char *text, size_t bytes);
/* The same for an argument of --key, which is a key or the name of a file with keys. */
const char *note_keys_load(struct note_keys *keys, const char *argument);

#endif
