/*
 * proof.c - writes, reads and verifies the two kinds of proof file.
 */
#include "audit/tree/proof.h"

#include <endian.h>
#include <errno.h>
#include <string.h>

#include "base/text.h"

#define INCLUSION   "c2sp.org/tlog-proof@v1\n"
#define CONSISTENCY "sluice/consistency-proof@v1\n"
#define HASH_LINE   45u
#define LEAF_MAX    (MERKLE_LEAF_HEAD + UINT16_MAX)

static_assert(LEAF_MAX / 3 * 4 + MERKLE_PATH_MAX * HASH_LINE + 2 * NOTE_BYTES_MAX + 256 <=
                  PROOF_BYTES_MAX,
              "any proof fits");
static_assert(MERKLE_LEAF_HEAD % 3 == 0, "head and event are encoded one after the other");

const char *proof_finding_name(enum proof_finding finding)
{
    static const char *const name[] = { "valid", "cut", "altered", "other cluster", "unknown key" };

    return name[finding];
}

char *proof_put_hashes(char *ret, const struct merkle_hash *hash, unsigned hashes)
{
    for (unsigned i = 0; i < hashes; i++) {
        ret += text_base64_put(ret, hash[i].bytes, SHA256_BYTES);
        *ret++ = '\n';
    }
    return ret;
}

size_t proof_put(char ret[PROOF_BYTES_MAX], const struct proof *p)
{
    char *at = stpcpy(ret, p->is_consistency ? CONSISTENCY : INCLUSION "extra ");
    uint8_t head[MERKLE_LEAF_HEAD];

    if (!p->is_consistency) {
        merkle_leaf_head(head, &p->at);
        at += text_base64_put(at, head, sizeof head);
        at += text_base64_put(at, p->event, p->event_bytes);
        at = stpcpy(text_uint64_put(stpcpy(at, "\nindex "), p->leaf), "\n");
    }
    at = stpcpy(proof_put_hashes(at, p->path.hash, p->path.hashes), "\n");
    if (p->is_consistency)
        at = stpcpy(at + note_put(at, &p->old), "\n");
    return (size_t)(at - ret) + note_put(at, &p->note);
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Takes only the one way to write these bytes, so that no altered text reads as the original. */
static ssize_t get_base64(const char *text, size_t length, uint8_t *ret, size_t bytes_max)
{
    const ssize_t n = text_base64(text, length, ret, bytes_max);
    char again[4];

    if (n < 0 || text_base64_bytes((size_t)n) != length)
        return -EINVAL;
    for (size_t i = 0; i < (size_t)n; i += 3) {
        text_base64_put(again, ret + i, (size_t)n - i < 3 ? (size_t)n - i : 3);
        if (memcmp(again, text + i / 3 * 4, sizeof again) != 0)
            return -EINVAL;
    }
    return n;
}

const char *proof_get_hash(struct merkle_hash *ret, const char *at, const char *end)
{
    return end - at >= HASH_LINE && at[HASH_LINE - 1] == '\n' &&
                   get_base64(at, HASH_LINE - 1, ret->bytes, SHA256_BYTES) == SHA256_BYTES
               ? at + HASH_LINE
               : NULL;
}

/* These return what follows, or NULL. The text ends with a line's end. */
static const char *skip(const char *at, const char *end, const char *word)
{
    const size_t n = strlen(word);

    return at != NULL && (size_t)(end - at) >= n && memcmp(at, word, n) == 0 ? at + n : NULL;
}

static const char *get_leaf(struct proof *p, const char *at, const char *end)
{
    const size_t head_length = text_base64_bytes(MERKLE_LEAF_HEAD);
    const char *line_end = at != NULL ? memchr(at, '\n', (size_t)(end - at)) : NULL;
    uint8_t head[MERKLE_LEAF_HEAD];
    uint64_t place[2];
    uint32_t slot;
    ssize_t n;

    if (line_end == NULL || (size_t)(line_end - at) < head_length ||
        get_base64(at, head_length, head, sizeof head) != sizeof head ||
        head[0] != MERKLE_LEAF_VERSION)
        return NULL;
    at += head_length;
    n = get_base64(at, (size_t)(line_end - at), p->event, sizeof p->event);
    if (n < 0)
        return NULL;
    memcpy(place, head + 1, sizeof place);
    memcpy(&slot, head + 1 + sizeof place, sizeof slot);
    p->at = (struct ingestion_id){ be64toh(place[0]), be64toh(place[1]), be32toh(slot) };
    p->event_bytes = (size_t)n;
    at = skip(line_end, end, "\nindex ");
    return skip(at != NULL ? text_number(at, &p->leaf) : NULL, end, "\n");
}

static const char *after_empty_line(const char *at, const char *end)
{
    at = at != NULL ? memmem(at, (size_t)(end - at), "\n\n", 2) : NULL;
    return at != NULL ? at + 2 : NULL;
}

static enum proof_finding say(char *why, enum proof_finding finding, const char *sentence)
{
    snprintf(why, NOTE_WHY_BYTES, "%s", sentence);
    return finding;
}

static bool may_begin(const char *text, size_t bytes, const char *line)
{
    return memcmp(text, line, bytes < strlen(line) ? bytes : strlen(line)) == 0;
}

enum proof_finding proof_parse(struct proof *ret, const char *text, size_t bytes,
                               const struct note_keys *keys, char why[NOTE_WHY_BYTES])
{
    const char *const end = text + bytes, *at, *last, *signatures, *wrong = NULL;

    ret->is_consistency = !may_begin(text, bytes, INCLUSION);
    if (ret->is_consistency && !may_begin(text, bytes, CONSISTENCY))
        return say(why, PROOF_ALTERED, "it does not begin like a proof");
    last = after_empty_line(text, end);
    if (ret->is_consistency)
        last = after_empty_line(after_empty_line(last, end), end);
    signatures = after_empty_line(last, end);
    if (signatures == NULL || signatures == end || end[-1] != '\n')
        return say(why, PROOF_CUT, "it ends before the checkpoint's signatures do");
    at = text + strlen(ret->is_consistency ? CONSISTENCY : INCLUSION);
    if (!ret->is_consistency && (at = get_leaf(ret, skip(at, end, "extra "), end)) == NULL)
        return say(why, PROOF_ALTERED, "its event or its index cannot be read");
    for (ret->path.hashes = 0; at != NULL && at < end && *at != '\n'; ret->path.hashes++)
        at = ret->path.hashes < MERKLE_PATH_MAX
                 ? proof_get_hash(&ret->path.hash[ret->path.hashes], at, end)
                 : NULL;
    if (at == NULL)
        return say(why, PROOF_ALTERED, "its path is no list of hashes");
    if (ret->is_consistency)
        wrong = note_parse_for(&ret->old, at + 1, (size_t)(last - at - 2), keys);
    wrong = wrong ?: note_parse_for(&ret->note, last, (size_t)(end - last), keys);
    return wrong != NULL ? say(why, PROOF_ALTERED, wrong) : PROOF_VALID;
}

/* --- verifying -------------------------------------------------------------------------------- */

bool proof_fits(const struct proof *p)
{
    const struct merkle_hash root = proof_root_of(&p->note);
    const struct merkle_hash from =
        p->is_consistency ? proof_root_of(&p->old) : merkle_leaf(&p->at, p->event, p->event_bytes);

    return p->is_consistency
               ? merkle_check_consistency(&p->path, p->old.size, &from, p->note.size, &root)
               : merkle_check_inclusion(&p->path, p->leaf, &from, p->note.size, &root);
}

enum proof_finding proof_verify_note(const struct note *n, const struct note_keys *keys,
                                     unsigned *ret_regions, char why[NOTE_WHY_BYTES])
{
    const int e = note_verify(n, keys->at, keys->n, why);

    if (e < 0)
        return e == -EXDEV ? PROOF_OTHER_CLUSTER : e == -ENOKEY ? PROOF_UNKNOWN_KEY : PROOF_ALTERED;
    *ret_regions = (unsigned)e;
    return PROOF_VALID;
}

enum proof_finding proof_verify(const struct proof *p, const struct note_keys *keys,
                                unsigned *ret_regions, char why[NOTE_WHY_BYTES])
{
    unsigned regions = 0, old_regions = NOTE_SIGNERS_MAX;
    enum proof_finding f = proof_verify_note(&p->note, keys, &regions, why);

    if (f == PROOF_VALID && p->is_consistency)
        f = proof_verify_note(&p->old, keys, &old_regions, why);
    if (f != PROOF_VALID)
        return f;
    if (!proof_fits(p))
        return say(why, PROOF_ALTERED,
                   p->is_consistency
                       ? "the path does not lead from the old checkpoint to the new one"
                       : "the event, its place or its path is not what the checkpoint has signed");
    *ret_regions = regions < old_regions ? regions : old_regions;
    return PROOF_VALID;
}
