/*
 * bench_tree.c - what the Merkle tree costs a node that is offered 500,000 events a second over
 * TCP, and the proofs of a tree with 100 million leaves.
 *
 *   tree_ingest_ratio       durable events a second, with the tree over without, for each pair
 *   tree_ingest_p99_ratio   the same for the time until a receipt
 *   tree_ns_per_event       the processor time of the tree's thread, until it has all events
 *   tree_lanes_ratio        the time for a tile's leaves and nodes in lanes, over one by one
 *   tree_bytes_per_event    on disk
 *   tree_proof_ms           a whole run of `sluice audit prove` among those 2 million events
 *   tree_large_proof_ms     the part that grows with the tree: finding a leaf and reading its path,
 *                           with none of the tiles' file in the page cache
 *   tree_large_proof_bytes  the file, with an event of 128 bytes and two signatures
 *
 * The large tree is made of invented tiles, since a log of that size takes minutes to write.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/file.h"
#include "query/follow/position.h"
#include "audit/tree/proof.h"
#include "audit/tree/tiles.h"
#include "tests/lib/lane.h"
#include "tests/lib/measure.h"
#include "tests/lib/median.h"

#define BATCH        200u
#define EVENT_BYTES  128u
#define FRAMES_PER_S (500000u / BATCH)
#define FRAMES       (4 * FRAMES_PER_S)
#define EVENTS       (FRAMES * BATCH)
#define LARGE        100000000u
#define PROOFS       21u

struct result {
    double per_s, p99_ns, ns, bytes, proof_ms;
};

static struct daemon sluiced;

static void check(bool holds, const char *what)
{
    if (!holds) {
        fprintf(stderr, "bench_tree: %s\n", what);
        exit(1);
    }
}

static const char *in_data(char ret[400], const char *name)
{
    snprintf(ret, 400, "%s/%s", sluiced.data, name);
    return ret;
}

static double prove_ms(uint64_t index)
{
    char id[POSITION_TEXT_BYTES], socket[400];
    uint64_t begun_ns;

    position_text(id, &(struct ingestion_id){ 1, index, 0 });
    begun_ns = clock_monotonic_ns();
    daemon_call((const char *[]){ "sluice", "audit", "prove", id, "--socket",
                                  in_data(socket, "admin.sock"), NULL });
    return (double)(clock_monotonic_ns() - begun_ns) / NS_PER_MS;
}

static void look_at_tree(struct result *r)
{
    static struct daemon_thread thread[DAEMON_THREADS_MAX];
    char path[400];
    struct tiles tiles = { .dir = -1, .fd = -1 };
    struct ingestion_id last;
    struct merkle_hash hash;
    double ms[PROOFS];
    struct stat st;

    for (unsigned looks = 0; tiles.end < EVENTS / TILE_LEAVES; looks++) {
        tiles_close(&tiles);
        check(looks < 600 && tiles_open(&tiles, in_data(path, "tree")) == 0, "there is no tree");
        usleep(100000);
    }
    for (unsigned i = 0, n = daemon_threads(&sluiced, thread); i < n; i++) {
        if (strcmp(thread[i].name, "sluice-tree") == 0)
            r->ns = (double)thread[i].cpu_ns / EVENTS;
    }
    check(fstat(tiles.fd, &st) == 0, "no file");
    r->bytes = (double)st.st_blocks * 512 / EVENTS;
    for (unsigned i = 0; i < PROOFS; i++) {
        check(tiles_get(&tiles, TILE_LEVEL, tiles.end / PROOFS * i, &hash, &last) == 0, "no tile");
        ms[i] = prove_ms(last.index);
    }
    r->proof_ms = median(ms, PROOFS);
    tiles_close(&tiles);
}

static struct result run(bool has_tree)
{
    static uint64_t ns[FRAMES];
    struct result r = { 0 };
    char socket[400];
    struct lane *l;
    uint64_t begun_ns;

    daemon_make(&sluiced);
    daemon_configure(&sluiced, "audit: {sign_interval_s: 1}\njobs: {threads: 1}\n");
    daemon_start(&sluiced);
    daemon_call((const char *[]){ "sluice", "config", "set", "audit.tree", has_tree ? "on" : "off",
                                  "--socket", in_data(socket, "admin.sock"), NULL });
    l = lane_open(&(struct lane_kind){ .event_bytes = EVENT_BYTES, .batch = BATCH, .window = 256 },
                  &sluiced, 1, 0);
    begun_ns = lane_run_paced(l, FRAMES_PER_S, FRAMES, ns);
    r.per_s = (double)EVENTS * NS_PER_S / (double)(clock_monotonic_ns() - begun_ns);
    r.p99_ns = lane_quantile(ns, FRAMES, 0.99);
    if (has_tree)
        look_at_tree(&r);
    lane_close(l);
    daemon_close(&sluiced);
    return r;
}

/* --- the large tree --------------------------------------------------------------------------- */

static int get_hash(void *tiles, unsigned level, uint64_t number, struct merkle_hash *ret)
{
    *ret = (struct merkle_hash){ 0 };
    return level >= TILE_LEVEL ? tiles_get(tiles, level, number, ret, NULL) : 0;
}

static double large_proof_ms(struct tiles *t, uint64_t tile, struct merkle_path *ret)
{
    const struct merkle_source source = { t, get_hash };
    struct ingestion_id last;
    struct merkle_hash hash;
    uint64_t begun_ns, low = 0;

    check(posix_fadvise(t->fd, 0, 0, POSIX_FADV_DONTNEED) == 0, "the page cache stays");
    begun_ns = clock_monotonic_ns();
    for (uint64_t high = t->end; low < high;) {
        check(tiles_get(t, TILE_LEVEL, (low + high) / 2, &hash, &last) == 0, "no tile");
        if (last.index <= tile)
            low = (low + high) / 2 + 1;
        else
            high = (low + high) / 2;
    }
    check(merkle_prove_inclusion(&source, low * TILE_LEAVES, LARGE, ret) == 0, "no path");
    return (double)(clock_monotonic_ns() - begun_ns) / NS_PER_MS;
}

static void measure_large(void)
{
    static char text[PROOF_BYTES_MAX];
    static struct proof p = {
        .leaf = LARGE / 2,
        .event_bytes = EVENT_BYTES,
        .note = { .size = LARGE,
                  .epoch = 1,
                  .index = LARGE / BATCH,
                  .by = { { .node = 1, .region = 1 }, { .node = 4, .region = 2 } } },
    };
    struct frontier f;
    struct tiles t;
    double ms[PROOFS];

    daemon_make(&sluiced);
    frontier_init(&f, 1);
    check(tiles_open(&t, sluiced.dir) == 0 && tiles_begin(&t, &f, 0) == 0, "no files");
    while (t.end < LARGE / TILE_LEAVES) {
        f.size = (t.end + 1) * TILE_LEAVES - 1;
        check(tiles_add(&t, &f, 0, f.hash[0], &(struct ingestion_id){ 1, t.end + 1, 0 }) == 0,
              "full");
    }
    check(file_sync(t.fd) == 0, "no sync");
    for (unsigned i = 0; i < PROOFS; i++)
        ms[i] = large_proof_ms(&t, t.end / 2 / PROOFS * i, &p.path);
    p.note.time_ns = clock_unix_ns();
    printf("bench tree_large_proof_ms %.1f ms\n", median(ms, PROOFS));
    printf("bench tree_large_proof_bytes %zu bytes\n", proof_put(text, &p));
    tiles_close(&t);
    daemon_close(&sluiced);
}

/* --- the hashes alone ------------------------------------------------------------------------- */

static double lanes_ratio(void)
{
    static uint8_t events[TILE_LEAVES][EVENT_BYTES];
    static struct block_desc desc[TILE_LEAVES];
    const struct block_view v = { .header = &(struct block_header){ .events = TILE_LEAVES },
                                  .desc = desc,
                                  .payload = events[0] };
    struct merkle_hash leaf[TILE_LEAVES], root[2];
    struct frontier f[2];
    double ratio[1001];

    for (unsigned i = 0; i < TILE_LEAVES; i++)
        desc[i] = (struct block_desc){ .offset = i * EVENT_BYTES, .bytes = EVENT_BYTES };
    frontier_init(&f[0], 1);
    frontier_init(&f[1], 1);
    for (unsigned i = 0; i < 1001; i++) {
        struct ingestion_id at = { 1, i + 1, 0 };
        const uint64_t begun_ns = clock_monotonic_ns();
        uint64_t middle_ns;

        merkle_leaves(&at, &v, TILE_LEAVES, leaf);
        frontier_append_leaves(&f[0], leaf, TILE_LEAVES);
        middle_ns = clock_monotonic_ns();
        for (; at.slot < TILE_LEAVES; at.slot++)
            frontier_append(&f[1], 0, merkle_leaf(&at, events[at.slot], EVENT_BYTES));
        ratio[i] = (double)(middle_ns - begun_ns) / (double)(clock_monotonic_ns() - middle_ns);
    }
    root[0] = frontier_root(&f[0]);
    root[1] = frontier_root(&f[1]);
    check(merkle_same(&root[0], &root[1]), "the lanes give another root");
    return median(ratio, 1001);
}

int main(void)
{
    struct result r[2];

    printf("bench tree_lanes_ratio %.2f ratio\n", lanes_ratio());
    daemon_close_at_exit(&sluiced);
    for (unsigned i = 0; i < measure_pairs(); i++) {
        r[i % 2] = run(i % 2); /* neither always follows the other */
        r[!(i % 2)] = run(!(i % 2));
        printf("bench tree_ingest_events_per_s %.0f events/s\n", r[1].per_s);
        printf("bench tree_ingest_ratio %.3f ratio\n", r[1].per_s / r[0].per_s);
        printf("bench tree_ingest_p99_ratio %.2f ratio\n", r[1].p99_ns / r[0].p99_ns);
        printf("bench tree_ns_per_event %.0f ns\n", r[1].ns);
        printf("bench tree_bytes_per_event %.2f bytes\n", r[1].bytes);
        printf("bench tree_proof_ms %.1f ms\n", r[1].proof_ms);
    }
    measure_large();
    return 0;
}
