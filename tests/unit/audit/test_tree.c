/*
 * test_tree.c - the Merkle tree against the recursive definitions of RFC 9162, a node's tree over a
 * log in memory, and the files of proofs.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/job/pool.h"
#include "cluster/cluster.h"
#include "audit/tree/proof.h"
#include "audit/tree/tree.h"
#include "tests/lib/event_log.h"
#include "tests/lib/pack_rig.h"

#define LEAVES_MAX 8192u
#define SMALL      70u

static struct {
    char dir[64], why[TREE_WHY_BYTES];
    struct chain chain;
    uint64_t history, epoch, first, reads;
    struct frontier beginning;
    struct tree *tree;
    uint64_t archived, lost_first, lost_last, archive_reads, trusted_last;
    struct {
        char name[SPAN_NAME_BYTES];
        struct buffer bytes;
    } span[4];
    struct merkle_hash leaf[LEAVES_MAX];
    struct ingestion_id at[LEAVES_MAX];
    uint64_t leaves;
} t;

/* --- the definitions -------------------------------------------------------------------------- */

static uint64_t split(uint64_t n)
{
    uint64_t k = 1;

    while (2 * k < n)
        k *= 2;
    return k;
}

static struct merkle_hash mth(uint64_t from, uint64_t n)
{
    struct merkle_hash half[2], h = { 0 };

    if (n == 1)
        return t.leaf[from];
    half[0] = mth(from, split(n));
    half[1] = mth(from + split(n), n - split(n));
    sha256(h.bytes, "\1", 1, half, sizeof half);
    return h;
}

static void audit_path(uint64_t m, uint64_t from, uint64_t n, struct merkle_path *p)
{
    const uint64_t k = split(n);

    if (n == 1)
        return;
    audit_path(m < k ? m : m - k, m < k ? from : from + k, m < k ? k : n - k, p);
    p->hash[p->hashes++] = m < k ? mth(from + k, n - k) : mth(from, k);
}

static void subproof(uint64_t m, uint64_t from, uint64_t n, bool is_known, struct merkle_path *p)
{
    const uint64_t k = split(n);

    if (m < n && m <= k)
        subproof(m, from, k, is_known, p);
    else if (m < n)
        subproof(m - k, from + k, n - k, false, p);
    if (m < n || !is_known)
        p->hash[p->hashes++] = m == n ? mth(from, n) : m <= k ? mth(from + k, n - k) : mth(from, k);
}

static void assert_path(const struct merkle_path *a, const struct merkle_path *b)
{
    assert_int_equal(a->hashes, b->hashes);
    assert_int_equal(memcmp(a->hash, b->hash, a->hashes * sizeof *a->hash), 0);
}

/* --- the log ---------------------------------------------------------------------------------- */

static int log_get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    if (index > t.chain.n || index < t.first)
        return index > t.chain.n ? -EAGAIN : -ENOENT;
    if (index >= t.lost_first && index <= t.lost_last)
        return -EREMOTEIO;
    t.reads++;
    t.archive_reads += index <= t.archived;
    *ret = t.chain.at[index - 1].record;
    *ret_payload = t.chain.at[index - 1].payload;
    return 0;
}

static void log_expiry(void *arg, struct expiry *ret)
{
    *ret = (struct expiry){ .first = t.first };
}
static uint64_t log_first(void *arg) { return t.first; }
static uint64_t log_last(void *arg) { return t.chain.n; }
static uint64_t log_archived(void *arg) { return t.archived; }
static uint64_t log_history(void *arg) { return t.history; }

static const struct record_source source = { .get = log_get,
                                             .expiry = log_expiry,
                                             .first = log_first,
                                             .last = log_last,
                                             .archived = log_archived,
                                             .history = log_history };

static void add_other(uint32_t type, const void *payload, size_t bytes)
{
    t.chain.term = t.epoch << CLUSTER_EPOCH_SHIFT | 1;
    chain_add(&t.chain, type, payload, (uint32_t)bytes);
}

static void add(unsigned records, unsigned events)
{
    t.chain.term = t.epoch << CLUSTER_EPOCH_SHIFT | 1;
    for (unsigned i = 0; i < records * events; i++) {
        const struct event_log_event e = { 1, "feed", "id", "A", 1 + t.leaves, .size = 1 };
        const struct ingestion_id at = { t.epoch, t.chain.n + 1, i % events };
        uint8_t event[512], head[22] = { 0, 1, [9] = (uint8_t)at.epoch };
        const size_t bytes = event_log_encode(event, &e);

        head[16] = (uint8_t)(at.index >> 8), head[17] = (uint8_t)at.index;
        head[20] = (uint8_t)(at.slot >> 8), head[21] = (uint8_t)at.slot;
        sha256(t.leaf[t.leaves].bytes, head, sizeof head, event, bytes);
        t.at[t.leaves++] = at;
        chain_add_event(&t.chain, event, bytes, 1);
        if (at.slot == events - 1)
            chain_flush(&t.chain);
    }
}

static void fail_over(uint64_t kept)
{
    while (t.chain.n > kept)
        free((void *)t.chain.at[--t.chain.n].payload);
    while (t.leaves > 0 && t.at[t.leaves - 1].index > kept)
        t.leaves--;
    t.history++;
    t.epoch++;
    add_other(LOG_SEAL, "", 0);
}

/* --- the tree --------------------------------------------------------------------------------- */

static bool is_on(void *arg) { return true; }

static bool frontier_of(const struct log_record *r, const void *payload, struct frontier *ret)
{
    return r->type == LOG_SIGNED && frontier_decode(ret, payload, r->payload_bytes) == 0;
}

static bool beginning(void *arg, struct frontier *ret)
{
    *ret = t.beginning;
    return ret->first != 0;
}

static int fetch(void *arg, struct job *j, const char *name, struct buffer *ret)
{
    const struct byte_sink to = byte_sink_memory(ret);

    for (unsigned i = 0; i < 4; i++) {
        if (strcmp(t.span[i].name, name) == 0)
            return to.write(to.arg, t.span[i].bytes.data, t.span[i].bytes.bytes, 0);
    }
    return -ENOENT;
}

static int trusts(void *arg, uint64_t from, uint64_t last)
{
    t.trusted_last = last;
    return 0;
}

static const char *path_of(const char *name)
{
    static char path[128];

    snprintf(path, sizeof path, "%s/%s", t.dir, name);
    return path;
}

static void restart(void)
{
    const struct tree_config config = { t.dir,     NULL, is_on, frontier_of,
                                        beginning, NULL, fetch, trusts };

    tree_close(t.tree);
    assert_int_equal(tree_open(&t.tree, &config, &source), 0);
}

static void delete_files(void)
{
    unlink(path_of("base"));
    unlink(path_of("tiles"));
    unlink(path_of("edges"));
}

static struct frontier catch_up(void)
{
    const struct merkle_hash wanted = mth(0, t.leaves);
    struct merkle_hash root;
    struct frontier f;

    while (tree_do_work(t.tree)) {
    }
    assert_int_equal(tree_now(t.tree, &f), 0);
    root = frontier_root(&f);
    assert_true(f.first == 1 && f.index == t.chain.n && f.size == t.leaves);
    assert_true(merkle_same(&root, &wanted));
    return f;
}

static void assert_proves(uint64_t leaf, uint64_t size)
{
    struct merkle_path got, wanted = { 0 };
    uint64_t found;

    assert_int_equal(tree_find(t.tree, &source, &t.at[leaf], &found, t.why), 0);
    assert_int_equal(found, leaf);
    assert_int_equal(tree_prove_inclusion(t.tree, &source, leaf, size, &got, t.why), 0);
    audit_path(leaf, 0, size, &wanted);
    assert_path(&got, &wanted);
    wanted.hashes = 0;
    assert_int_equal(tree_prove_consistency(t.tree, &source, leaf, size, &got, t.why), 0);
    if (leaf > 0)
        subproof(leaf, 0, size, true, &wanted);
    assert_path(&got, &wanted);
}

static void assert_proves_from(uint64_t first)
{
    catch_up();
    for (uint64_t leaf = first; leaf < t.leaves; leaf += leaf % 256 < 255 ? 255 - leaf % 256 : 1) {
        assert_proves(leaf, t.leaves);
        assert_proves(leaf, leaf + 1 + (t.leaves - leaf - 1) / 2);
    }
}

static int begin(void **state)
{
    memset(&t, 0, sizeof t);
    t.epoch = t.first = 1;
    assert_non_null(mkdtemp(strcpy(t.dir, "/tmp/sluice-tree-XXXXXX")));
    add_other(LOG_SEAL, "", 0);
    restart();
    return 0;
}

static int end(void **state)
{
    tree_close(t.tree);
    chain_fini(&t.chain);
    for (unsigned i = 0; i < 4; i++)
        free(t.span[i].bytes.data);
    delete_files();
    return rmdir(t.dir);
}

/* --- tests ------------------------------------------------------------------------------------ */

static int get_defined(void *arg, unsigned level, uint64_t number, struct merkle_hash *ret)
{
    *ret = mth(number << level, UINT64_C(1) << level);
    return 0;
}

static bool checks(bool is_inclusion, const struct merkle_path *p, uint64_t m,
                   const struct merkle_hash *from, uint64_t n, const struct merkle_hash *root)
{
    return (is_inclusion ? merkle_check_inclusion : merkle_check_consistency)(p, m, from, n, root);
}

static void assert_only_this_checks(bool is_inclusion, struct merkle_path p, uint64_t m, uint64_t n)
{
    const struct merkle_hash from = is_inclusion ? t.leaf[m] : mth(0, m), root = mth(0, n);

    assert_true(checks(is_inclusion, &p, m, &from, n, &root));
    assert_false(checks(is_inclusion, &p, m + 1, &from, n, &root));
    assert_false(checks(is_inclusion, &p, m, &t.leaf[SMALL], n, &root));
    assert_false(checks(is_inclusion, &p, m, &from, n, &t.leaf[SMALL]));
    for (unsigned i = 0; i < p.hashes; i++) {
        p.hash[i].bytes[i] ^= 1;
        assert_false(checks(is_inclusion, &p, m, &from, n, &root));
        p.hash[i].bytes[i] ^= 1;
    }
    p.hash[p.hashes++] = root;
    assert_false(checks(is_inclusion, &p, m, &from, n, &root));
    p.hashes -= p.hashes > 1 ? 2 : 0;
    assert_false(checks(is_inclusion, &p, m, &from, n, &root));
}

static void all_small_trees_are_as_the_rfc_defines_them(void **state)
{
    const struct merkle_source s = { NULL, get_defined };
    struct frontier f;

    add(SMALL + 1, 1);
    frontier_init(&f, 2);
    for (uint64_t n = 1; n <= SMALL; n++) {
        const struct merkle_hash wanted_root = mth(0, n);
        struct merkle_hash root;

        assert_int_equal(frontier_advance(&f, &t.chain.at[n].record, t.chain.at[n].payload), 0);
        root = frontier_root(&f);
        assert_true(merkle_same(&root, &wanted_root));
        for (uint64_t m = 0; m < n; m++) {
            struct merkle_path got, inclusion = { 0 }, consistency = { 0 };

            audit_path(m, 0, n, &inclusion);
            assert_int_equal(merkle_prove_inclusion(&s, m, n, &got), 0);
            assert_path(&got, &inclusion);
            assert_only_this_checks(true, got, m, n);
            subproof(m + 1, 0, n, true, &consistency);
            assert_int_equal(merkle_prove_consistency(&s, m + 1, n, &got), 0);
            assert_path(&got, &consistency);
            assert_only_this_checks(false, got, m + 1, n);
        }
    }
}

static void a_restart_reads_only_the_last_tile_again(void **state)
{
    struct stat st;

    add(3, 700);
    add_other(LOG_SEAL, "", 0);
    add(60, 7);
    assert_proves_from(0);
    restart();
    t.reads = 0;
    catch_up();
    assert_in_range(t.reads, 1, 40);
    add(1, 40); /* a tile ends with this record */
    catch_up();
    restart();
    assert_proves_from(0);
    assert_int_equal(stat(path_of("tiles"), &st), 0);
    assert_in_range(st.st_size, 1, t.leaves / 2);
}

static void a_failover_cuts_the_tree_also_of_a_node_that_was_down(void **state)
{
    struct frontier f;

    add(30, 100);
    catch_up();
    fail_over(12);
    assert_int_equal(tree_now(t.tree, &f), -EAGAIN);
    assert_proves_from(0);
    add(20, 100);
    catch_up();
    restart();
    fail_over(3);
    add(35, 100);
    assert_proves_from(0);
}

static void damaged_rows_are_made_again(void **state)
{
    struct merkle_path path;
    int fd;

    add(21, 100);
    catch_up();
    fd = open(path_of("tiles"), O_WRONLY);
    assert_int_equal(pwrite(fd, "rot", 3, 48), 3);
    assert_int_equal(tree_prove_inclusion(t.tree, &source, 0, t.leaves, &path, t.why), -EAGAIN);
    assert_proves_from(0);
    assert_int_equal(pwrite(fd, "rot", 3, 14 * 48), 3); /* the root of all eight tiles */
    restart();
    assert_proves_from(0);
    assert_int_equal(ftruncate(fd, 200), 0);
    restart();
    assert_proves_from(0);
    close(fd);
}

static void an_edit_of_the_log_is_located(void **state)
{
    struct merkle_path path;
    struct frontier f;

    add(10, 100);
    catch_up();
    ((uint8_t *)t.chain.at[4].payload)[sizeof(struct block_header) + 3] ^= 1;
    assert_int_equal(tree_prove_inclusion(t.tree, &source, 300, t.leaves, &path, t.why), -EUCLEAN);
    assert_non_null(strstr(t.why, "records 4 to 7"));
    assert_int_equal(tree_reach(t.tree, &source, 5, &f), -EUCLEAN);
}

static void the_oldest_events_keep_their_proofs_after_retention(void **state)
{
    struct merkle_path path;

    add(30, 100);
    catch_up();
    assert_int_equal(tree_at(t.tree, &source, 14, &t.beginning, t.why), 0);
    assert_int_equal(t.beginning.size, 1300);
    t.first = 15;
    add_other(LOG_SEAL, "", 0);
    assert_proves_from(1300);
    assert_int_equal(tree_prove_consistency(t.tree, &source, 1299, 3000, &path, t.why), -ENOENT);
    restart();
    assert_proves_from(1300);
    delete_files();
    restart();
    t.beginning.first = 0; /* a new node learns it late */
    assert_false(tree_do_work(t.tree));
    t.beginning.first = 1;
    add_other(LOG_BEGINS, "", 0);
    assert_proves_from(1300);
}

static int refuse_writes(enum file_op op, int fd) { return -ENOSPC; }

static void a_tree_that_could_not_write_during_retention_goes_on(void **state)
{
    add(3, 100);
    catch_up();
    file_fault = refuse_writes;
    for (uint64_t first = 12; first < 30; first += 10) {
        struct frontier f;

        add(10, 100);
        assert_false(tree_do_work(t.tree));
        assert_int_equal(tree_reach(t.tree, &source, first - 1, &f), 0);
        t.beginning = f;
        t.first = first;
    }
    file_fault = NULL;
    assert_proves_from(2000);
}

static void state_frontier(const struct frontier *f)
{
    uint8_t bytes[FRONTIER_BYTES_MAX];

    add_other(LOG_SIGNED, bytes, frontier_encode(f, bytes));
}

static void prune_all(void)
{
    t.beginning = catch_up();
    t.first = t.chain.n + 1;
    add_other(LOG_BEGINS, "", 0);
}

static void assert_compares(const uint64_t *size, unsigned sizes)
{
    catch_up();
    for (unsigned i = 0; i < sizes; i++) {
        const struct merkle_hash wanted_root = mth(0, size[i]);
        struct merkle_hash root;

        assert_int_equal(tree_root(t.tree, &source, size[i], &root, t.why), 0);
        assert_true(merkle_same(&root, &wanted_root));
        for (unsigned k = i + 1; k < sizes; k++) {
            struct merkle_path got, wanted = { 0 };

            assert_int_equal(tree_prove_consistency(t.tree, &source, size[i], size[k], &got, t.why),
                             0);
            subproof(size[i], 0, size[k], true, &wanted);
            assert_path(&got, &wanted);
        }
    }
}

/* Prunes fall inside tiles and on their ends. Some checkpoints come after their tile is full. */
static void all_checkpoints_stay_comparable_after_retention(void **state)
{
    static const unsigned events[] = { 1, 2, 60, 193, 1, 700, 3, 5, 59, 300, 17, 1, 1, 512, 9 };
    uint64_t size[sizeof events / sizeof *events];

    for (unsigned i = 0; i < sizeof events / sizeof *events; i++) {
        struct frontier f;

        add(1, events[i]);
        f = catch_up();
        size[i] = f.size;
        if (i == 10)
            add(1, 400);
        state_frontier(&f);
        if (i % 4 == 2)
            add(1, i == 2 ? 0 : 7);
        if (i % 4 >= 2)
            prune_all();
        if (i % 4 == 2)
            catch_up();
        if (i % 3 == 0)
            restart(); /* also before it has seen the prune */
        assert_compares(size, i + 1);
    }
}

static void a_node_without_the_beginning_goes_on_from_a_checkpoint(void **state)
{
    struct frontier f;
    uint64_t leaf;

    add(13, 100);
    f = catch_up();
    add(4, 100);
    state_frontier(&f);
    add(4, 100);
    t.first = 9;
    delete_files();
    restart();
    assert_proves_from(1300);
    assert_int_equal(tree_find(t.tree, &source, &t.at[1299], &leaf, t.why), -ENOENT);
}

/* Or the other region would sign whatever the leader states. */
static void no_stated_frontier_replaces_what_a_node_has_computed(void **state)
{
    struct frontier f, forged;

    add(13, 100);
    forged = f = catch_up();
    forged.first = 2;
    forged.hash[10].bytes[0] ^= 1;
    state_frontier(&forged);
    catch_up();

    state_frontier(&f);
    catch_up();
    restart();
    catch_up();
    t.first = 15;
    t.beginning = forged;
    add(4, 100);
    state_frontier(&forged);
    catch_up();

    t.beginning.first = 1;
    add_other(LOG_BEGINS, "", 0);
    catch_up();
    assert_proves(1600, t.leaves);
}

static void a_new_tree_is_computed_from_the_own_log(void **state)
{
    struct merkle_hash root, wanted;
    struct frontier f;

    add(13, 100);
    f = catch_up();
    state_frontier(&f);
    add(3, 100);
    f = catch_up();
    f.first = t.first = 16;
    state_frontier(&f);
    while (tree_do_work(t.tree)) {
    }
    assert_int_equal(tree_root(t.tree, &source, 300, &root, t.why), 0);
    wanted = mth(1300, 300);
    assert_true(merkle_same(&root, &wanted));
}

/* Rounds of ten records and a checkpoint, with a span after each. Then all is archived. */
static void fill_bucket(unsigned events, uint64_t ret_size[4])
{
    for (unsigned i = 0, first = 0; i < 4; i++) {
        struct frontier f;

        add(10, events);
        f = catch_up();
        state_frontier(&f);
        catch_up();
        ret_size[i] = f.size;
        if (f.size / 256 > first) {
            assert_int_equal(tree_span_name(t.tree, f.size / 256, t.span[i].name), 0);
            assert_int_equal(tree_span(t.tree, first, f.size / 256, &t.span[i].bytes), 0);
        }
        first = (unsigned)(f.size / 256);
    }
    t.archived = t.chain.n;
}

static void become_new_node(void)
{
    delete_files();
    restart();
    t.archive_reads = t.trusted_last = 0;
}

static void a_new_node_takes_the_tiles_of_a_checkpoint_from_the_bucket(void **state)
{
    uint64_t size[4];

    fill_bucket(150, size);
    become_new_node();
    catch_up();
    assert_in_range(t.archive_reads, 1, 6);
    assert_int_equal(t.trusted_last, t.chain.n - 1);
    assert_proves_from(0);

    assert_int_equal(tree_at(t.tree, &source, 40, &t.beginning, t.why), 0);
    t.first = 41;
    become_new_node();
    assert_compares(size, 4);
    assert_proves_from(t.beginning.size);
}

static void no_altered_span_enters_the_tree(void **state)
{
    uint64_t size[4];
    struct buffer *b = &t.span[1].bytes;

    fill_bucket(30, size);
    for (size_t i = 8; i < b->bytes; i += 29) {
        uint32_t crc;

        b->data[i] ^= 1;
        crc = crc32c(0, b->data + 8, b->bytes - 8);
        memcpy(b->data + 4, &crc, sizeof crc);
        become_new_node();
        catch_up();
        t.lost_first = 1;
        t.lost_last = t.chain.n;
        for (unsigned k = 0; k < 3; k++) {
            const struct merkle_hash wanted = mth(0, size[k]);
            struct merkle_hash root;

            assert_true(tree_root(t.tree, &source, size[k], &root, t.why) < 0 ||
                        merkle_same(&root, &wanted));
        }
        t.lost_last = 0;
        b->data[i] ^= 1;
    }
}

/* The second round is lost: in full tiles, in the open one, and without spans. */
static void a_lost_pack_costs_only_old_proofs(void **state)
{
    const unsigned events = *(unsigned *)*state;
    uint64_t size[4], leaf;

    fill_bucket(events, size);
    for (unsigned i = 0; i < 4 && events == 100; i++)
        t.span[i].name[0] = '\0';
    t.lost_first = 13;
    t.lost_last = events == 10 ? 23 : 22; /* also with the record of its checkpoint */
    become_new_node();
    while (tree_do_work(t.tree)) { /* it waits for a second failure */
    }
    assert_proves_from(size[1]);
    assert_proves(size[1], size[3]);
    assert_true(tree_find(t.tree, &source, &t.at[size[0] + 5], &leaf, t.why) < 0);
    if (events == 10)
        assert_proves(size[0] - 1, size[3]);
    add(3, 100);
    assert_proves_from(size[1]);
    t.lost_last = 0;
    restart();
    assert_proves_from(0);
}

static struct note_keys keys;

static void sign(struct note *n, uint64_t size)
{
    static const uint8_t secret[NOTE_KEY_BYTES] = { 7 };
    const struct merkle_hash root = mth(0, size);

    *n = (struct note){ .cluster_id = { 1 }, .size = size, .epoch = 1, .index = 2, .time_ns = 1 };
    memcpy(n->root, &root, sizeof root);
    keys.n = 1;
    keys.at[0] = (struct note_key){ .cluster_id = { 1 }, .node = 1, .region = 1 };
    assert_int_equal(note_public_key(keys.at[0].bytes, secret), 0);
    assert_int_equal(note_sign(&n->by[0], n, &keys.at[0], secret), 0);
}

static enum proof_finding check(const char *text, size_t bytes)
{
    static struct proof p;
    char *exact = malloc(bytes ?: 1);
    unsigned regions;
    const enum proof_finding f = proof_parse(&p, memcpy(exact, text, bytes), bytes, NULL, t.why);

    free(exact);
    return f ?: proof_verify(&p, &keys, &regions, t.why);
}

static void no_cut_or_altered_file_is_valid(void **state)
{
    static char text[PROOF_BYTES_MAX];
    static struct proof p;

    add(1, 5);
    for (unsigned kind = 0; kind < 2; kind++) {
        size_t bytes;

        p = (struct proof){ kind, .leaf = 3, .at = t.at[3], .event_bytes = 4, .event = "four" };
        t.leaf[3] = merkle_leaf(&p.at, p.event, p.event_bytes);
        sign(&p.old, 3);
        sign(&p.note, 5);
        if (p.is_consistency)
            subproof(3, 0, 5, true, &p.path);
        else
            audit_path(3, 0, 5, &p.path);
        bytes = proof_put(text, &p);
        assert_int_equal(check(text, bytes), PROOF_VALID);
        for (size_t i = 0; i < bytes; i++) {
            assert_int_equal(check(text, i), PROOF_CUT);
            text[i] ^= 1;
            assert_int_not_equal(check(text, bytes), PROOF_VALID);
            text[i] ^= 1;
        }
        keys.at[0].bytes[0] ^= 1;
        assert_int_equal(check(text, bytes), PROOF_UNKNOWN_KEY);
        keys.at[0].cluster_id[0]++;
        assert_int_equal(check(text, bytes), PROOF_OTHER_CLUSTER);
    }
}

static void one_key_is_one_region_whatever_its_names(void **state)
{
    static const uint8_t secret[2][NOTE_KEY_BYTES] = { { 7 }, { 8 } };
    struct note n;

    add(1, 5);
    sign(&n, 5);
    for (int i = 0; i < 2; i++) {
        keys.at[1] = (struct note_key){ .cluster_id = { 1 }, .node = 4, .region = 2 };
        assert_int_equal(note_public_key(keys.at[1].bytes, secret[i]), 0);
        assert_int_equal(note_sign(&n.by[1], &n, &keys.at[1], secret[i]), 0);
        assert_int_equal(note_verify(&n, keys.at, 2, t.why), 1 + i);
    }
}

static void only_signatures_of_witnesses_may_follow_a_note(void **state)
{
    static const char *const more[] = { "— witness.example AAAAAAAA\n",
                                        "— approved by the bank\n",
                                        "— \n",
                                        "—  AAAAAAAA\n",
                                        "— a+b AAAAAAAA\n",
                                        "— a AAAA\n" };
    char text[NOTE_BYTES_MAX];
    struct note n;
    size_t bytes;

    add(1, 5);
    sign(&n, 5);
    bytes = note_put(text, &n);
    for (size_t i = 0; i < sizeof more / sizeof *more; i++) {
        strcpy(text + bytes, more[i]);
        assert_int_equal(note_parse(&n, text, strlen(text)) == NULL, i == 0);
    }
    n.by[1] = n.by[0];
    assert_non_null(note_parse(&n, text, note_put(text, &n)));
}

#define TEST(name)    cmocka_unit_test_setup_teardown(name, begin, end)
#define WITH(name, n) cmocka_unit_test_prestate_setup_teardown(name, begin, end, &(unsigned){ n })

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(all_small_trees_are_as_the_rfc_defines_them),
        TEST(a_restart_reads_only_the_last_tile_again),
        TEST(a_failover_cuts_the_tree_also_of_a_node_that_was_down),
        TEST(damaged_rows_are_made_again),
        TEST(an_edit_of_the_log_is_located),
        TEST(the_oldest_events_keep_their_proofs_after_retention),
        TEST(a_tree_that_could_not_write_during_retention_goes_on),
        TEST(all_checkpoints_stay_comparable_after_retention),
        TEST(a_node_without_the_beginning_goes_on_from_a_checkpoint),
        TEST(no_stated_frontier_replaces_what_a_node_has_computed),
        TEST(a_new_tree_is_computed_from_the_own_log),
        TEST(a_new_node_takes_the_tiles_of_a_checkpoint_from_the_bucket),
        TEST(no_altered_span_enters_the_tree),
        WITH(a_lost_pack_costs_only_old_proofs, 10),
        WITH(a_lost_pack_costs_only_old_proofs, 3),
        WITH(a_lost_pack_costs_only_old_proofs, 100),
        TEST(no_cut_or_altered_file_is_valid),
        TEST(one_key_is_one_region_whatever_its_names),
        TEST(only_signatures_of_witnesses_may_follow_a_note),
    };

    pool_start(2);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
