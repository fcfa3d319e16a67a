/*
 * bench_dedupe.c - what the dedupe index costs with 1 million, 100 million and, if
 * SLUICE_BENCH_BILLION is set, 1 billion events in it (that takes 45 GB and some minutes).
 *
 * The files are made directly, as the index would have made them. Then new events come as in live
 * traffic, in batches of 512 with the other two threads beside, and are sent again; late ones are
 * looked up in the files. The cost of an event is processor time of the admitting thread, so that
 * other load on the machine does not count. It spins while it waits for room, so that does.
 *
 * While live events come, merges rest as in a node; what is left of them is done before late events
 * are looked up. dedupe_merge_share_* is the part of that time in which a merge had the disk or a
 * processor, and dedupe_merge_processor_* that in which it had a processor.
 *
 * With names as arguments (1m, 50m, 100m, 1000m), only these sizes.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "store/dedupe/dedupe.h"
#include "store/dedupe/manifest.h"
#include "store/dedupe/run.h"
#include "store/state/share.h"

#define BATCH        512u
#define MILLION      1000000ull
#define LIVE         (30 * MILLION / BATCH * BATCH)
#define LATE         (200000 / BATCH * BATCH)
#define FINDS        20000u
#define MEMORY_BYTES (256ull << 20)
#define IDLE_US      200u
#define BEGIN_NS     (20000 * 86400 * NS_PER_S)
#define EVENT_NS     2000u /* between two of them: half a million a second */
#define RUN_EVENTS   1000u /* of one index of the log, in what is made */

struct bench {
    struct dedupe *d;
    uint64_t stored; /* events in the files that were made */
    uint64_t index;
    _Atomic bool stop, settles; /* settles: merges need not rest any more */
    _Atomic bool settled;
    uint64_t merge_ns, merge_cpu_ns; /* while they rested */
};

static uint64_t mix(uint64_t x)
{
    x += 0x9e3779b97f4a7c15ull;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9ull;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebull;
    return x ^ (x >> 31);
}

static uint64_t cpu_ns(void) { return clock_read(CLOCK_THREAD_CPUTIME_ID); }

static double seconds_since(uint64_t ns) { return (double)(clock_monotonic_ns() - ns) / 1e9; }

/* --- the files ----------------------------------------------------------------------------------
 */

/* Event k of the n in a run, in the order of their keys; `before` are in older runs. */
static struct entry stored_event(uint64_t before, uint64_t n, uint64_t k)
{
    uint64_t step = UINT64_MAX / n, at = before + mix(k) % n; /* when it came */

    return (struct entry){ .key = { k * step + mix(before + k) % step, mix(before ^ k << 32) },
                           .place = entry_place(1 + at / RUN_EVENTS, (uint16_t)(at % RUN_EVENTS)),
                           .content = k,
                           .timestamp_ns = BEGIN_NS + at * EVENT_NS };
}

static void make_run(int dirfd, uint64_t seq, uint64_t before, uint64_t n, struct manifest *m)
{
    static struct run_writer w;
    static struct run r;
    struct run_info info = { .seq = seq,
                             .from = before / RUN_EVENTS,
                             .to = (before + n) / RUN_EVENTS };
    int e = run_writer_start(&w, &r, dirfd, n, &info);

    for (uint64_t k = 0; k < n && e == 0; k++) {
        struct entry x = stored_event(before, n, k);

        e = run_writer_add(&w, &x);
    }
    if (e == 0)
        e = run_writer_finish(&w);
    if (e < 0) {
        fprintf(stderr, "bench_dedupe: %s\n", strerror(-e));
        exit(1);
    }
    m->run[m->count++] = (struct manifest_run){ seq, info.from, info.to, r.info.header_crc, 0 };
    run_close(&r);
}

/* The largest first, as merging leaves them. */
static uint64_t next_run(uint64_t left)
{
    uint64_t n = 64 * MILLION;

    while (n > MILLION && n > left)
        n /= 4;
    return n < left ? n : left;
}

static void make_files(const char *dir, uint64_t events)
{
    static struct manifest m;
    int dirfd = open(dir, O_RDONLY | O_DIRECTORY);
    uint64_t seq = 1;

    m.count = 0;
    for (uint64_t made = 0, n; made < events; made += n) {
        n = next_run(events - made);
        make_run(dirfd, seq++, made, n, &m);
    }
    m.seq_next = seq;
    if (manifest_write(dirfd, &m) < 0)
        exit(1);
    close(dirfd);
}

/* --- the threads --------------------------------------------------------------------------------
 */

static int merge(struct bench *b, struct share *share)
{
    uint64_t begun_ns = clock_monotonic_ns(), begun_cpu_ns = cpu_ns();
    int r;

    if (share_rests(share, begun_ns) && !dedupe_merges_are_behind(b->d))
        return 0;
    r = dedupe_merge(b->d);
    if (r > 0) {
        b->merge_ns += clock_monotonic_ns() - begun_ns;
        b->merge_cpu_ns += cpu_ns() - begun_cpu_ns;
        share_took(share, begun_ns, clock_monotonic_ns());
    }
    return r;
}

/* As the node's thread does (store_turn()). */
static void *work(void *arg)
{
    struct bench *b = arg;
    struct share share = { 0 };

    while (!atomic_load_explicit(&b->stop, memory_order_relaxed)) {
        bool settles = atomic_load(&b->settles);
        int r = dedupe_write(b->d);

        if (r == 0)
            r = settles ? dedupe_merge(b->d) : merge(b, &share);
        assert(r >= 0);
        if (r == 0 && settles)
            atomic_store(&b->settled, true);
        if (r == 0)
            usleep(IDLE_US);
    }
    return NULL;
}

static void *look_up(void *arg)
{
    struct bench *b = arg;

    while (!atomic_load_explicit(&b->stop, memory_order_relaxed)) {
        int r = dedupe_look_up(b->d);

        assert(r >= 0);
        if (r == 0)
            usleep(IDLE_US / 10);
    }
    return NULL;
}

/* --- what is measured ---------------------------------------------------------------------------
 */

static struct entry live_event(const struct bench *b, uint64_t i)
{
    uint64_t at = b->stored + i;

    return (struct entry){ .key = { mix(at), mix(~at) },
                           .content = at,
                           .timestamp_ns = BEGIN_NS + at * EVENT_NS };
}

/* One that is in the oldest run. */
static struct entry late_event(const struct bench *b, uint64_t i)
{
    uint64_t n = next_run(b->stored);

    return stored_event(0, n, mix(i) % n);
}

static int decide(struct bench *b, const struct dedupe_events *events, uint8_t *verdict)
{
    struct dedupe_place first[BATCH];
    int r;

    while ((r = dedupe_ready(b->d, BATCH)) == -EAGAIN)
        sched_yield();
    assert(r == 0);
    while ((r = dedupe_admit(b->d, events, b->index + 1, b, verdict, first)) == -EINPROGRESS)
        while (dedupe_looked_up(b->d) == NULL)
            sched_yield();
    return r;
}

/* ns an event, of those from `first` on. */
static double admit(struct bench *b, struct entry (*event)(const struct bench *b, uint64_t i),
                    uint64_t first, uint64_t events, uint8_t expect)
{
    struct entry e[BATCH];
    uint64_t content[BATCH], spent = 0;
    uint8_t verdict[BATCH];
    struct dedupe_events v = { &e[0].key, &e[0].timestamp_ns, sizeof e[0], content, BATCH, NULL };

    for (uint64_t i = first; i < first + events; i += BATCH) {
        uint64_t start;
        int r;

        for (unsigned j = 0; j < BATCH; j++) {
            e[j] = event(b, i + j);
            content[j] = e[j].content;
        }
        start = cpu_ns();
        r = decide(b, &v, verdict);
        spent += cpu_ns() - start;
        assert(r == (expect == DEDUPE_NEW ? (int)BATCH : 0));
        for (unsigned j = 0; j < BATCH; j++)
            assert(verdict[j] == expect);
        b->index += r > 0;
        dedupe_commit(b->d, b->index);
    }
    return (double)spent / (double)events;
}

/* us for an event by source and id alone, as `sluice get` does. */
static double find(struct bench *b)
{
    uint64_t begun_ns = clock_monotonic_ns(), time_ns;
    struct dedupe_place p;

    for (uint64_t i = 0; i < FINDS; i++) {
        struct entry e = late_event(b, i);

        (void)dedupe_find_recent(b->d, e.key, &p, &time_ns);
        if (dedupe_find(b->d, e.key, &p, &time_ns) != 1 || p.index != entry_index(&e))
            abort();
    }
    return seconds_since(begun_ns) * 1e6 / FINDS;
}

static void print_sizes(struct bench *b, const char *name)
{
    struct dedupe_stats s;

    dedupe_stats(b->d, &s);
    printf("bench dedupe_memory_mb_%s %.0f MB\n", name, (double)s.memory_bytes / 1e6);
    printf("bench dedupe_disk_mb_per_million_%s %.1f MB\n", name,
           (double)s.disk_bytes / (double)(s.events - s.events_in_memory));
    printf("bench dedupe_write_amplification_%s %.2f x\n", name,
           (double)s.written_bytes / (double)s.written_first_bytes);
}

static void measure(const char *dir, uint64_t events, const char *name)
{
    struct dedupe_config c = { .dir = dir, .memory_bytes_max = MEMORY_BYTES };
    struct bench b = { .stored = events, .index = events / RUN_EVENTS };
    pthread_t thread[2];
    uint64_t covered, begun_ns;
    char command[300];
    double took_s;

    make_files(dir, events);
    c.log_last_index = b.index;
    begun_ns = clock_monotonic_ns();
    if (dedupe_open(&b.d, &c, &covered) < 0 || covered != b.index)
        abort();
    printf("bench dedupe_open_ms_%s %.0f ms\n", name, seconds_since(begun_ns) * 1e3);
    while (dedupe_look_up(b.d) > 0) { /* filters */
    }
    if (pthread_create(&thread[0], NULL, work, &b) != 0 ||
        pthread_create(&thread[1], NULL, look_up, &b) != 0)
        abort();
    begun_ns = clock_monotonic_ns();
    printf("bench dedupe_ns_per_event_%s %.1f ns\n", name,
           admit(&b, live_event, 0, LIVE, DEDUPE_NEW));
    took_s = seconds_since(begun_ns);
    atomic_store(&b.settles, true);
    while (!atomic_load(&b.settled))
        usleep(IDLE_US);
    printf("bench dedupe_merge_share_%s %.1f %%\n", name, (double)b.merge_ns / 1e7 / took_s);
    printf("bench dedupe_merge_processor_%s %.1f %%\n", name,
           (double)b.merge_cpu_ns / 1e7 / took_s);
    printf("bench dedupe_ns_per_event_duplicate_%s %.1f ns\n", name,
           admit(&b, live_event, LIVE - MILLION / BATCH * BATCH, MILLION / BATCH * BATCH,
                 DEDUPE_DUPLICATE));
    begun_ns = clock_monotonic_ns();
    (void)admit(&b, late_event, 0, LATE, DEDUPE_DUPLICATE);
    printf("bench dedupe_lookups_per_s_%s %.0f events/s\n", name, LATE / seconds_since(begun_ns));
    printf("bench dedupe_find_us_%s %.1f us\n", name, find(&b));
    fflush(stdout);
    atomic_store(&b.stop, true);
    pthread_join(thread[0], NULL);
    pthread_join(thread[1], NULL);
    print_sizes(&b, name);
    dedupe_close(b.d);
    snprintf(command, sizeof command, "rm -f '%s'/*", dir);
    if (system(command) != 0)
        abort();
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        uint64_t millions;
    } size[] = { { "1m", 1 }, { "50m", 50 }, { "100m", 100 }, { "1000m", 1000 } };
    const char *tmp = getenv("TMPDIR");
    char dir[256];

    snprintf(dir, sizeof dir, "%s/bench-dedupe-XXXXXX", tmp != NULL ? tmp : "/tmp");
    if (mkdtemp(dir) == NULL) {
        perror("bench_dedupe");
        return 1;
    }
    for (unsigned i = 0; i < sizeof size / sizeof size[0]; i++) {
        bool wanted = argc == 1 && (size[i].millions < 1000 || getenv("SLUICE_BENCH_BILLION"));

        for (int a = 1; a < argc; a++)
            wanted |= strcmp(argv[a], size[i].name) == 0;
        if (wanted)
            measure(dir, size[i].millions * MILLION, size[i].name);
    }
    return rmdir(dir) == 0 ? 0 : 1;
}
