/*
 * merkle.c - hashes leaves and nodes, keeps frontiers, and makes and checks both kinds of proof.
 */
#include "audit/tree/merkle.h"

#include <endian.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/crypto/sha256_many.h"
#include "cluster/cluster.h"

#define BIT(level) (UINT64_C(1) << (level))

bool merkle_same(const struct merkle_hash *a, const struct merkle_hash *b)
{
    return memcmp(a, b, sizeof *a) == 0;
}

void merkle_leaf_head(uint8_t ret[MERKLE_LEAF_HEAD], const struct ingestion_id *at)
{
    const uint64_t place[2] = { htobe64(at->epoch), htobe64(at->index) };
    const uint32_t slot = htobe32(at->slot);

    ret[0] = MERKLE_LEAF_VERSION;
    memcpy(ret + 1, place, sizeof place);
    memcpy(ret + 1 + sizeof place, &slot, sizeof slot);
}

struct merkle_hash merkle_leaf(const struct ingestion_id *at, const void *event, size_t bytes)
{
    uint8_t head[1 + MERKLE_LEAF_HEAD] = { 0 };
    struct merkle_hash h = { 0 };

    merkle_leaf_head(head + 1, at);
    sha256(h.bytes, head, sizeof head, event, bytes);
    return h;
}

void merkle_leaves(const struct ingestion_id *first, const struct block_view *v, unsigned n,
                   struct merkle_hash *ret)
{
    uint8_t head[MERKLE_RUN_MAX][1 + MERKLE_LEAF_HEAD];
    struct sha256_text text[MERKLE_RUN_MAX];
    struct ingestion_id at = *first;

    assert(n > 0 && n <= MERKLE_RUN_MAX && at.slot + n <= v->header->events);
    for (unsigned i = 0; i < n; i++, at.slot++) {
        const struct block_desc *d = &v->desc[at.slot];

        head[i][0] = 0;
        merkle_leaf_head(head[i] + 1, &at);
        text[i] = (struct sha256_text){ head[i], v->payload + d->offset, sizeof head[i], d->bytes };
    }
    sha256_many(sha256_best(), text, n, ret);
}

struct merkle_hash merkle_node(const struct merkle_hash *left, const struct merkle_hash *right)
{
    uint8_t text[1 + 2 * SHA256_BYTES] = { 1 };
    struct merkle_hash h = { 0 };

    memcpy(text + 1, left, SHA256_BYTES);
    memcpy(text + 1 + SHA256_BYTES, right, SHA256_BYTES);
    sha256(h.bytes, text, sizeof text, NULL, 0);
    return h;
}

void merkle_nodes(const struct merkle_hash *below, unsigned n, struct merkle_hash *ret)
{
    struct sha256_text text[MERKLE_RUN_MAX / 2];

    for (unsigned run; n > 0; n -= run, below += 2 * run, ret += run) {
        run = MIN(n, MERKLE_RUN_MAX / 2);
        for (unsigned i = 0; i < run; i++)
            text[i] = (struct sha256_text){ "\1", &below[2 * i], 1, 2 * sizeof *below };
        sha256_many(sha256_best(), text, run, ret);
    }
}

static struct merkle_hash empty_root(void)
{
    struct merkle_hash h = { 0 };

    sha256(h.bytes, "", 0, NULL, 0);
    return h;
}

/* --- frontiers -------------------------------------------------------------------------------- */

void frontier_init(struct frontier *ret, uint64_t first)
{
    assert(first > 0);
    *ret = (struct frontier){ .first = first, .index = first - 1 };
}

void frontier_append(struct frontier *f, unsigned level, struct merkle_hash hash)
{
    const uint64_t leaves = BIT(level);

    assert(f->size % leaves == 0 && f->size + leaves < BIT(MERKLE_LEVELS));
    for (; f->size & BIT(level); level++)
        hash = merkle_node(&f->hash[level], &hash);
    f->hash[level] = hash;
    f->size += leaves;
}

/* Goes up level by level, because the nodes of one level do not depend on each other. */
void frontier_append_leaves(struct frontier *f, const struct merkle_hash *leaf, unsigned n)
{
    struct merkle_hash rows[2][1 + MERKLE_RUN_MAX];
    const uint64_t size = f->size;

    assert(n <= MERKLE_RUN_MAX && size + n < BIT(MERKLE_LEVELS));
    memcpy(rows[0] + 1, leaf, n * sizeof *leaf);
    f->size += n;
    for (unsigned level = 0; n > 0; level++) {
        struct merkle_hash *row = rows[level % 2] + 1;

        if (size & BIT(level)) {
            *--row = f->hash[level];
            n++;
        }
        if (n % 2 == 1)
            f->hash[level] = row[n - 1];
        n /= 2;
        merkle_nodes(row, n, rows[(level + 1) % 2] + 1);
    }
}

int frontier_advance(struct frontier *f, const struct log_record *record, const void *payload)
{
    struct ingestion_id at = { record->term >> CLUSTER_EPOCH_SHIFT, record->index, 0 };
    struct block_view v;

    if (record->index != f->index + 1)
        return -EINVAL;
    if (record->type == LOG_EVENTS) {
        if (block_view(&v, payload, record->payload_bytes) < 0)
            return -EBADMSG;
        for (; at.slot < v.header->events; at.slot += MERKLE_RUN_MAX) {
            const unsigned n = MIN(v.header->events - at.slot, MERKLE_RUN_MAX);
            struct merkle_hash leaf[MERKLE_RUN_MAX];

            merkle_leaves(&at, &v, n, leaf);
            frontier_append_leaves(f, leaf, n);
        }
    }
    f->index++;
    return 0;
}

struct merkle_hash frontier_root(const struct frontier *f)
{
    struct merkle_hash root;

    if (f->size == 0)
        return empty_root();
    root = f->hash[__builtin_ctzll(f->size)];
    for (uint64_t bits = f->size & (f->size - 1); bits != 0; bits &= bits - 1)
        root = merkle_node(&f->hash[__builtin_ctzll(bits)], &root);
    return root;
}

size_t frontier_encode(const struct frontier *f, uint8_t ret[FRONTIER_BYTES_MAX])
{
    const uint64_t head[3] = { htobe64(f->first), htobe64(f->index), htobe64(f->size) };
    size_t bytes = sizeof head;

    memcpy(ret, head, sizeof head);
    for (uint64_t bits = f->size; bits != 0; bits &= bits - 1, bytes += SHA256_BYTES)
        memcpy(ret + bytes, &f->hash[__builtin_ctzll(bits)], SHA256_BYTES);
    return bytes;
}

int frontier_decode(struct frontier *ret, const void *data, size_t bytes)
{
    const uint8_t *p = data;
    uint64_t head[3];
    struct frontier f;

    if (bytes < sizeof head)
        return -EBADMSG;
    memcpy(head, p, sizeof head);
    f = (struct frontier){ .first = be64toh(head[0]),
                           .index = be64toh(head[1]),
                           .size = be64toh(head[2]) };
    if (f.first == 0 || f.index < f.first - 1 || f.index >= BIT(48) ||
        f.size >= BIT(MERKLE_LEVELS - 1) ||
        bytes != sizeof head + (size_t)__builtin_popcountll(f.size) * SHA256_BYTES)
        return -EBADMSG;
    p += sizeof head;
    for (uint64_t bits = f.size; bits != 0; bits &= bits - 1, p += SHA256_BYTES)
        memcpy(&f.hash[__builtin_ctzll(bits)], p, SHA256_BYTES);
    *ret = f;
    return 0;
}

/* --- making proofs ---------------------------------------------------------------------------- */

/* The frontier of the leaves from `from` on, which is a multiple of each of its subtrees. */
static int get_range(const struct merkle_source *s, uint64_t from, uint64_t size,
                     struct frontier *ret)
{
    int e = 0;

    assert(size < BIT(MERKLE_LEVELS));
    ret->size = size;
    for (uint64_t bits = size; e == 0 && bits != 0; bits &= bits - 1) {
        const unsigned level = (unsigned)__builtin_ctzll(bits);

        e = s->get(s->arg, level, ((from + bits) >> level) - 1, &ret->hash[level]);
    }
    return e;
}

int merkle_frontier(const struct merkle_source *s, uint64_t size, struct frontier *ret)
{
    return get_range(s, 0, size, ret);
}

static int put_range(const struct merkle_source *s, uint64_t from, uint64_t to,
                     struct merkle_path *path)
{
    struct frontier f;
    const int e = get_range(s, from, to - from, &f);

    assert(path->hashes < MERKLE_PATH_MAX);
    if (e == 0)
        path->hash[path->hashes++] = frontier_root(&f);
    return e;
}

/* Puts the siblings on the way from a full subtree up to the root. */
static int put_siblings(const struct merkle_source *s, unsigned level, uint64_t number,
                        uint64_t size, struct merkle_path *path)
{
    int e = 0;

    for (; e == 0 && BIT(level) < size; level++, number >>= 1) {
        const uint64_t from = (number ^ 1) << level;

        if (from < size)
            e = put_range(s, from, size - from < BIT(level) ? size : from + BIT(level), path);
    }
    return e;
}

int merkle_prove_inclusion(const struct merkle_source *s, uint64_t leaf, uint64_t size,
                           struct merkle_path *ret)
{
    assert(leaf < size);
    ret->hashes = 0;
    return put_siblings(s, 0, leaf, size, ret);
}

/* The proof is the old tree's last full subtree, unless that is all of it, and the path of that. */
int merkle_prove_consistency(const struct merkle_source *s, uint64_t old_size, uint64_t size,
                             struct merkle_path *ret)
{
    unsigned level;
    int e = 0;

    assert(old_size <= size);
    ret->hashes = 0;
    if (old_size == 0 || old_size == size)
        return 0;
    level = (unsigned)__builtin_ctzll(old_size);
    if (old_size != BIT(level))
        e = put_range(s, old_size - BIT(level), old_size, ret);
    return e ?: put_siblings(s, level, (old_size >> level) - 1, size, ret);
}

/* --- checking proofs -------------------------------------------------------------------------- */

/* Goes up from a full subtree with the path's hashes from `used` on. Both hashes begin as the
 * subtree's. *all becomes the root, and *left the root of the tree that ends with the subtree. */
static bool climb(const struct merkle_path *path, unsigned used, unsigned level, uint64_t number,
                  uint64_t size, struct merkle_hash *left, struct merkle_hash *all)
{
    for (; BIT(level) < size; level++, number >>= 1) {
        if ((number ^ 1) << level >= size)
            continue;
        if (used == path->hashes)
            return false;
        if (number & 1) {
            *left = merkle_node(&path->hash[used], left);
            *all = merkle_node(&path->hash[used], all);
        } else {
            *all = merkle_node(all, &path->hash[used]);
        }
        used++;
    }
    return used == path->hashes;
}

bool merkle_check_inclusion(const struct merkle_path *path, uint64_t leaf,
                            const struct merkle_hash *leaf_hash, uint64_t size,
                            const struct merkle_hash *root)
{
    struct merkle_hash left = *leaf_hash, all = left;

    return leaf < size && size < BIT(MERKLE_LEVELS) && climb(path, 0, 0, leaf, size, &left, &all) &&
           merkle_same(&all, root);
}

bool merkle_check_consistency(const struct merkle_path *path, uint64_t old_size,
                              const struct merkle_hash *old_root, uint64_t size,
                              const struct merkle_hash *root)
{
    struct merkle_hash left = empty_root(), all;
    unsigned level, used;

    if (old_size > size || size >= BIT(MERKLE_LEVELS))
        return false;
    if (old_size == 0 && !merkle_same(old_root, &left))
        return false;
    if (old_size == 0 || old_size == size)
        return path->hashes == 0 && (old_size < size || merkle_same(old_root, root));
    if (path->hashes == 0)
        return false;
    level = (unsigned)__builtin_ctzll(old_size);
    used = old_size != BIT(level);
    left = all = used ? path->hash[0] : *old_root;
    return climb(path, used, level, (old_size >> level) - 1, size, &left, &all) &&
           merkle_same(&left, old_root) && merkle_same(&all, root);
}
