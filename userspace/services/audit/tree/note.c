/*
 * note.c - see note.h.
 *
 * Each value has one spelling. The parsers read the values, write them again, and compare, so the
 * text that is verified is always the text that was given.
 */
#include "audit/tree/note.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "base/text.h"

#define ORIGIN         "sluice/"
#define ORIGIN_BYTES   (sizeof ORIGIN - 1 + 32)
#define DASH           "\xe2\x80\x94 "
#define ED25519        1 /* the type of a key */
#define TEXT_BYTES     256u
#define LINE_BYTES     192u
#define PIECE_BYTES    96u /* of a signature, which is decoded piece by piece; a node's has one */
#define KEYS_BYTES_MAX (1u << 20)

static char *put_origin(char *at, const uint8_t cluster_id[16])
{
    at = stpcpy(at, ORIGIN);
    return at + text_hex_put(at, cluster_id, 16);
}

static char *put_name(char *at, const uint8_t cluster_id[16], unsigned region, unsigned node)
{
    at = put_origin(at, cluster_id);
    return at + snprintf(at, NOTE_NAME_BYTES - ORIGIN_BYTES, "/region-%u/node-%u", region, node);
}

/* The part that is signed. */
static size_t put_text(char ret[TEXT_BYTES], const struct note *n)
{
    char time[TEXT_TIME_BYTES_MAX], root[48] = "", origin[NOTE_NAME_BYTES] = "";

    put_origin(origin, n->cluster_id);
    text_base64_put(root, n->root, sizeof n->root);
    text_time_put(time, n->time_ns);
    return (size_t)snprintf(ret, TEXT_BYTES,
                            "%s\n%" PRIu64 "\n%s\nrecord %" PRIu64 " %" PRIu64 " %s\n", origin,
                            n->size, root, n->epoch, n->index, time);
}

static char *put_signature(char *at, const struct note *n, const struct note_signature *s)
{
    uint8_t both[sizeof s->key_id + sizeof s->bytes];

    memcpy(mempcpy(both, s->key_id, sizeof s->key_id), s->bytes, sizeof s->bytes);
    at = stpcpy(put_name(stpcpy(at, DASH), n->cluster_id, s->region, s->node), " ");
    return stpcpy(at + text_base64_put(at, both, sizeof both), "\n");
}

size_t note_put(char ret[NOTE_BYTES_MAX], const struct note *n)
{
    char *at = stpcpy(ret + put_text(ret, n), "\n");

    for (unsigned i = 0; i < note_signers(n); i++)
        at = put_signature(at, n, &n->by[i]);
    return (size_t)(at - ret);
}

bool note_is_same(const struct note *a, const struct note *b)
{
    return memcmp(a, b, offsetof(struct note, by)) == 0;
}

/* --- parsers ---------------------------------------------------------------------------------- */

/* These take a terminated text or NULL, and return what follows, or NULL. */
static const char *skip(const char *at, const char *word)
{
    return at != NULL && strncmp(at, word, strlen(word)) == 0 ? at + strlen(word) : NULL;
}

static const char *get_number(const char *at, uint64_t *ret)
{
    return at != NULL ? text_number(at, ret) : NULL;
}

static const char *get_base64(const char *at, uint8_t *ret, size_t bytes)
{
    const size_t n = at != NULL ? strcspn(at, "\n") : 0;

    return n > 0 && text_base64(at, n, ret, bytes) == (ssize_t)bytes ? at + n : NULL;
}

static const char *get_origin(const char *at, uint8_t ret[16])
{
    at = skip(at, ORIGIN);
    return at != NULL && strnlen(at, 32) == 32 && text_hex(at, 32, ret, 16) == 16 ? at + 32 : NULL;
}

static const char *get_name(const char *at, struct note_key *ret)
{
    uint64_t region = 0, node = 0;

    at = get_number(skip(get_origin(at, ret->cluster_id), "/region-"), &region);
    at = get_number(skip(at, "/node-"), &node);
    ret->region = (uint8_t)region;
    ret->node = (uint16_t)node;
    return region >= 1 && region <= 2 && node >= 1 && node <= UINT16_MAX ? at : NULL;
}

static const char *get_text(const char *text, struct note *n)
{
    const char *at = get_number(skip(get_origin(text, n->cluster_id), "\n"), &n->size);
    char again[TEXT_BYTES];

    at = get_base64(skip(at, "\n"), n->root, sizeof n->root);
    at = get_number(skip(at, "\nrecord "), &n->epoch);
    at = skip(get_number(skip(at, " "), &n->index), " ");
    if (at == NULL || text_time(at, strcspn(at, "\n"), &n->time_ns) < 0)
        return NULL;
    put_text(again, n);
    return skip(skip(text, again), "\n");
}

/* Has the line a name without spaces, and then a key's id and a signature in base64? Returns the
 * bytes of these two, or 0. ret gets the first ones. */
static size_t get_signature(const char *line, uint8_t ret[PIECE_BYTES])
{
    const char *name = skip(line, DASH);
    const size_t n = name != NULL ? strcspn(name, " +\n") : 0;
    const char *at = n > 0 ? skip(name + n, " ") : NULL;
    const size_t length = at != NULL ? strcspn(at, "\n") : 0, step = text_base64_bytes(PIECE_BYTES);
    uint8_t later[PIECE_BYTES] = { 0 };
    size_t bytes = 0;

    for (size_t i = 0; i < length; i += step) {
        const bool is_last = length - i <= step;
        const ssize_t got =
            text_base64(at + i, is_last ? length - i : step, i == 0 ? ret : later, PIECE_BYTES);

        if (got < 0 || (!is_last && got != PIECE_BYTES))
            return 0;
        bytes += (size_t)got;
    }
    return bytes > 4 ? bytes : 0;
}

static bool is_key_of(const struct note_key *key, const struct note_signature *s);

/* Without keys, every signature in the name of a node counts. */
static bool is_unknown(const struct note_keys *keys, const struct note *n,
                       const struct note_signature *s)
{
    for (size_t i = 0; keys != NULL && i < keys->n; i++) {
        if (memcmp(keys->at[i].cluster_id, n->cluster_id, sizeof n->cluster_id) == 0 &&
            is_key_of(&keys->at[i], s))
            return false;
    }
    return keys != NULL;
}

/* Returns NULL, or a sentence. A signature by an unknown key is kept while there is room, so that
 * a message can name its node. */
static const char *add_signature(struct note *n, const char *line, const struct note_keys *keys)
{
    struct note_signature s = { 0 };
    uint8_t both[PIECE_BYTES] = { 0 };
    struct note_key key;
    char again[LINE_BYTES];
    const char *at = skip(get_name(skip(line, DASH), &key), " ");
    unsigned place = note_signers(n);
    bool is_other;

    if (get_signature(line, both) == 0)
        return "a line after the text of the signed checkpoint is no signature";
    if (at == NULL || memcmp(key.cluster_id, n->cluster_id, sizeof key.cluster_id) != 0)
        return NULL;
    s.node = key.node;
    s.region = key.region;
    memcpy(s.key_id, both, sizeof s.key_id);
    memcpy(s.bytes, both + sizeof s.key_id, sizeof s.bytes);
    put_signature(again, n, &s);
    is_other = is_unknown(keys, n, &s);
    if (skip(line, again) == NULL)
        return is_other ? NULL : "a signature of the signed checkpoint is malformed";
    if (is_other && (place == NOTE_SIGNERS_MAX || n->by[0].node == s.node))
        return NULL;
    for (unsigned i = place; !is_other && i-- > 0;) {
        if ((place == NOTE_SIGNERS_MAX || n->by[i].node == s.node) &&
            is_unknown(keys, n, &n->by[i]))
            place = i;
    }
    if (place == NOTE_SIGNERS_MAX)
        return "the signed checkpoint has signatures of more than two nodes";
    if (n->by[!place].node == s.node)
        return "the signed checkpoint has two signatures of one node";
    n->by[place] = s;
    return NULL;
}

const char *note_parse_for(struct note *ret, const char *text, size_t bytes,
                           const struct note_keys *keys)
{
    const char *at, *wrong;
    struct note n = { 0 };
    char *copy;

    if (bytes == 0 || text[bytes - 1] != '\n' || memchr(text, '\0', bytes) != NULL)
        return "the signed checkpoint is cut off, or is not text";
    copy = strndup(text, bytes);
    if (copy == NULL)
        return "there is no memory for the signed checkpoint";
    at = get_text(copy, &n);
    wrong = at == NULL ? "the text is not a signed checkpoint of Sluice" : NULL;
    for (; wrong == NULL && *at != '\0'; at = strchr(at, '\n') + 1)
        wrong = add_signature(&n, at, keys);
    free(copy);
    if (wrong == NULL && note_signers(&n) == 0)
        wrong = "no node of its cluster has signed the checkpoint";
    if (wrong == NULL)
        *ret = n;
    return wrong;
}

const char *note_parse(struct note *ret, const char *text, size_t bytes)
{
    return note_parse_for(ret, text, bytes, NULL);
}

/* --- keys ------------------------------------------------------------------------------------- */

static void key_id(uint8_t ret[4], const struct note_key *key)
{
    char text[NOTE_NAME_BYTES + 2 + NOTE_KEY_BYTES];
    char *at = put_name(text, key->cluster_id, key->region, key->node);
    uint8_t digest[SHA256_DIGEST_LENGTH];

    *at++ = '\n';
    *at++ = ED25519;
    at = mempcpy(at, key->bytes, sizeof key->bytes);
    SHA256((const uint8_t *)text, (size_t)(at - text), digest);
    memcpy(ret, digest, 4);
}

void note_key_put(char ret[NOTE_KEY_TEXT_BYTES], const struct note_key *key)
{
    uint8_t id[4], typed[1 + NOTE_KEY_BYTES] = { ED25519 };
    char *at = stpcpy(put_name(ret, key->cluster_id, key->region, key->node), "+");

    key_id(id, key);
    memcpy(typed + 1, key->bytes, sizeof key->bytes);
    at = stpcpy(at + text_hex_put(at, id, sizeof id), "+");
    at[text_base64_put(at, typed, sizeof typed)] = '\0';
}

static bool get_key(struct note_key *ret, const char *line, size_t bytes)
{
    char copy[NOTE_KEY_TEXT_BYTES], again[NOTE_KEY_TEXT_BYTES];
    uint8_t typed[1 + NOTE_KEY_BYTES];
    const char *at;

    if (bytes >= sizeof copy)
        return false;
    *(char *)mempcpy(copy, line, bytes) = '\0';
    at = skip(get_name(copy, ret), "+");
    if (at == NULL || get_base64(skip(strchr(at, '+'), "+"), typed, sizeof typed) == NULL)
        return false;
    memcpy(ret->bytes, typed + 1, sizeof ret->bytes);
    note_key_put(again, ret);
    return strlen(again) == bytes && strcmp(again, copy) == 0;
}

const char *note_keys_parse(struct note_keys *keys, const char *text, size_t bytes)
{
    for (size_t at = 0, end; at < bytes; at = end + 1) {
        struct note_key key = { 0 };
        size_t n;

        for (end = at; end < bytes && text[end] != '\n';)
            end++;
        n = end - at - (end > at && text[end - 1] == '\r');
        if (n == 0 || text[at] == '#')
            continue;
        if (!get_key(&key, text + at, n))
            return "a line is not a public key as `sluice audit keys` prints it";
        if (keys->n == NOTE_KEYS_MAX)
            return "there are more than 1024 keys";
        keys->at[keys->n++] = key;
    }
    return NULL;
}

const char *note_keys_load(struct note_keys *keys, const char *argument)
{
    const char *wrong;
    char *text;
    ssize_t n;

    if (skip(argument, ORIGIN) != NULL && strchr(argument, '+') != NULL)
        return note_keys_parse(keys, argument, strlen(argument));
    text = malloc(KEYS_BYTES_MAX);
    n = text != NULL ? file_load(AT_FDCWD, argument, text, KEYS_BYTES_MAX) : -ENOMEM;
    wrong = n < 0                 ? strerror((int)-n)
            : n == KEYS_BYTES_MAX ? "the file is too long for a list of keys"
                                  : note_keys_parse(keys, text, (size_t)n);
    free(text);
    return wrong;
}

/* --- signatures ------------------------------------------------------------------------------- */

int note_public_key(uint8_t ret[NOTE_KEY_BYTES], const uint8_t secret[NOTE_KEY_BYTES])
{
    EVP_PKEY *k = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, secret, NOTE_KEY_BYTES);
    size_t bytes = NOTE_KEY_BYTES;
    const bool ok = k != NULL && EVP_PKEY_get_raw_public_key(k, ret, &bytes) == 1;

    EVP_PKEY_free(k);
    return ok ? 0 : -ENOMEM;
}

int note_sign(struct note_signature *ret, const struct note *n, const struct note_key *key,
              const uint8_t secret[NOTE_KEY_BYTES])
{
    EVP_PKEY *k = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, secret, NOTE_KEY_BYTES);
    EVP_MD_CTX *c = EVP_MD_CTX_new();
    struct note_signature s = { .node = key->node, .region = key->region };
    char text[TEXT_BYTES];
    size_t bytes = sizeof s.bytes;
    const bool ok = k != NULL && c != NULL && EVP_DigestSignInit(c, NULL, NULL, NULL, k) == 1 &&
                    EVP_DigestSign(c, s.bytes, &bytes, (uint8_t *)text, put_text(text, n)) == 1;

    EVP_MD_CTX_free(c);
    EVP_PKEY_free(k);
    if (!ok)
        return -ENOMEM;
    key_id(s.key_id, key);
    *ret = s;
    return 0;
}

static bool is_right(const struct note *n, const struct note_signature *s,
                     const struct note_key *key)
{
    EVP_PKEY *k = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key->bytes, NOTE_KEY_BYTES);
    EVP_MD_CTX *c = EVP_MD_CTX_new();
    char text[TEXT_BYTES];
    const bool ok =
        k != NULL && c != NULL && EVP_DigestVerifyInit(c, NULL, NULL, NULL, k) == 1 &&
        EVP_DigestVerify(c, s->bytes, sizeof s->bytes, (uint8_t *)text, put_text(text, n)) == 1;

    EVP_MD_CTX_free(c);
    EVP_PKEY_free(k);
    return ok;
}

static bool is_key_of(const struct note_key *key, const struct note_signature *s)
{
    uint8_t id[sizeof s->key_id];

    if (key->node != s->node || key->region != s->region)
        return false;
    key_id(id, key);
    return memcmp(id, s->key_id, sizeof id) == 0;
}

int note_verify(const struct note *n, const struct note_key *keys, size_t keys_n,
                char why[NOTE_WHY_BYTES])
{
    char origin[NOTE_NAME_BYTES] = "";
    bool knows_cluster = keys_n == 0;
    const struct note_key *by[NOTE_SIGNERS_MAX] = { 0 };

    for (size_t k = 0; k < keys_n; k++) {
        if (memcmp(keys[k].cluster_id, n->cluster_id, sizeof n->cluster_id) != 0)
            continue;
        knows_cluster = true;
        for (unsigned i = 0; i < note_signers(n); i++) {
            if (!is_key_of(&keys[k], &n->by[i]))
                continue;
            if (!is_right(n, &n->by[i], &keys[k])) {
                snprintf(why, NOTE_WHY_BYTES,
                         "the signature of node %u does not match: the checkpoint was altered",
                         n->by[i].node);
                return -EBADMSG;
            }
            by[i] = &keys[k];
        }
    }
    if (by[0] != NULL && by[1] != NULL && by[0]->region != by[1]->region &&
        memcmp(by[0]->bytes, by[1]->bytes, NOTE_KEY_BYTES) != 0)
        return 2;
    if (by[0] != NULL || by[1] != NULL)
        return 1;
    put_origin(origin, n->cluster_id);
    if (knows_cluster)
        snprintf(why, NOTE_WHY_BYTES, "node %u has signed the checkpoint with an unknown key",
                 n->by[0].node);
    else
        snprintf(why, NOTE_WHY_BYTES, "the checkpoint is of another cluster than the keys: %s",
                 origin);
    return knows_cluster ? -ENOKEY : -EXDEV;
}
