/*
 * bench_admit.c - the cluster thread and the store thread alone, with 1, 2, 8 and 32 workers.
 *
 * The cluster, its log on the disk and the dedupe index are the real ones, with a daemon's default
 * sizes. The workers are threads that only fill and seal blocks. Times are processor times, those
 * in the kernel included, and are taken once the index's table is full. For each number N:
 *
 *   admit_ns_per_event_N       the cluster thread, in full blocks of events of 128 bytes
 *   admit_store_ns_per_event_N the store thread, and the kernel's threads that write the log
 *   admit_wakeups_per_block_N  how often the cluster thread slept
 *   admit_lines_per_block_N    cache lines in the workers' links that the cluster thread touches
 *                              for one block, and admit_lines_written_per_block_N (x86-64 only)
 *
 * and the ratios of the first and the fourth, 32 workers over one. The lines are counted, not
 * estimated: the cluster thread reaches the links through a second mapping, in which every access
 * traps. With numbers as arguments, only these are measured.
 */
#include <ftw.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "store/state/apply.h"

#define EVENT_BYTES    128u
#define BLOCK_EVENTS   1400u
#define BLOCKS         32u /* of all workers together */
#define WARM_BLOCKS    2400u
#define TIMED_BLOCKS   3200u
#define COUNTED_BLOCKS 256u
#define LINE_BYTES     64u
#define LINKS_BYTES    (BLOCKS * sizeof(struct cluster_link))

struct sender {
    pthread_t thread;
    struct cluster_link *link;
    struct block *block;
    unsigned blocks, wanted;
    uint64_t random, cpu_ns;
};

struct usage {
    uint64_t cpu_ns, sleeps;
};

static struct cluster *cluster;
static struct sender sender[BLOCKS];
static char *trapped; /* the links, as the cluster thread sees them */

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    fprintf(stderr, "bench_admit: %s\n", what);
    exit(1);
}

static void on_failed(void *arg, const char *sentence) { check(false, sentence); }
static void on_settings(void *arg, const struct settings *s) {}

/* --- the workers ------------------------------------------------------------------------------ */

static uint64_t next_random(struct sender *s)
{
    uint64_t x = s->random += 0x9e3779b97f4a7c15ull;

    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9ull;
    x = (x ^ x >> 27) * 0x94d049bb133111ebull;
    return x ^ x >> 31;
}

static void submit(struct sender *s, struct block *b)
{
    block_reset(b);
    b->receive_time_ns = clock_unix_ns();
    for (; b->events < BLOCK_EVENTS; b->events++, b->bytes += EVENT_BYTES) {
        struct block_desc *d = &b->desc[b->events];

        *d = (struct block_desc){
            .timestamp_ns = b->receive_time_ns, .offset = b->bytes, .bytes = EVENT_BYTES, .type = 1
        };
        d->key.lo = next_random(s);
        d->key.hi = b->content[b->events] = next_random(s);
        b->request_of[b->events] = REQUEST_NONE;
        b->verdict[b->events] = VERDICT_COMMITTED;
    }
    b->by_type[1] = BLOCK_EVENTS;
    block_seal(b, 1, 1);
    check(cluster_link_submit(s->link, b), "a ring is full");
    cluster_wake(cluster);
}

static struct block *await(struct sender *s)
{
    struct pollfd p = { .fd = s->link->wake.fd, .events = POLLIN };
    struct block *b;

    while ((b = ring_pop(&s->link->answer)) == NULL) {
        wake_prepare(&s->link->wake);
        if (ring_empty(&s->link->answer))
            poll(&p, 1, -1);
        wake_done(&s->link->wake);
        wake_drain(&s->link->wake);
    }
    check(b->accepted == BLOCK_EVENTS, "a block was not accepted whole");
    return b;
}

static void *sender_main(void *arg)
{
    struct sender *s = arg;

    for (unsigned i = 0; i < s->wanted; i++)
        submit(s, i < s->blocks ? &s->block[i] : await(s));
    for (unsigned i = 0; i < s->blocks; i++)
        await(s);
    s->cpu_ns = clock_read(CLOCK_THREAD_CPUTIME_ID);
    return NULL;
}

/* Returns the processor time of the workers. */
static uint64_t send_blocks(unsigned workers, unsigned blocks)
{
    uint64_t cpu_ns = 0;

    for (unsigned i = 0; i < workers; i++) {
        sender[i].wanted = blocks / workers;
        check(pthread_create(&sender[i].thread, NULL, sender_main, &sender[i]) == 0, "no thread");
    }
    for (unsigned i = 0; i < workers; i++) {
        pthread_join(sender[i].thread, NULL);
        cpu_ns += sender[i].cpu_ns;
    }
    return cpu_ns;
}

/* --- the figures ------------------------------------------------------------------------------ */

static void read_usage(void *arg)
{
    struct rusage r;

    getrusage(RUSAGE_THREAD, &r);
    *(struct usage *)arg =
        (struct usage){ clock_read(CLOCK_THREAD_CPUTIME_ID), (uint64_t)r.ru_nvcsw };
}

static double measure_time(unsigned workers)
{
    const double events = (double)TIMED_BLOCKS * BLOCK_EVENTS;
    struct usage before, after;
    uint64_t rest_ns, own_ns;

    send_blocks(workers, WARM_BLOCKS);
    cluster_call(cluster, read_usage, &before);
    rest_ns = clock_read(CLOCK_PROCESS_CPUTIME_ID);
    rest_ns += send_blocks(workers, TIMED_BLOCKS);
    cluster_call(cluster, read_usage, &after);
    own_ns = after.cpu_ns - before.cpu_ns;
    rest_ns = clock_read(CLOCK_PROCESS_CPUTIME_ID) - rest_ns - own_ns;
    printf("bench admit_ns_per_event_%u %.1f ns\n", workers, (double)own_ns / events);
    printf("bench admit_store_ns_per_event_%u %.1f ns\n", workers, (double)rest_ns / events);
    printf("bench admit_wakeups_per_block_%u %.2f count\n", workers,
           (double)(after.sleeps - before.sleeps) / TIMED_BLOCKS);
    return (double)own_ns / events;
}

#ifdef __x86_64__
#define TRAP_FLAG   0x100 /* of EFLAGS: one more instruction, and then SIGTRAP */
#define FAULT_WRITE 2     /* of a page fault's error code */

enum { LINE_TOUCHED = 1, LINE_WRITTEN = 2 };
static _Atomic uint8_t line[LINKS_BYTES / LINE_BYTES];

static void on_trap(int signal, siginfo_t *info, void *context)
{
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    const uintptr_t at = (uintptr_t)info->si_addr - (uintptr_t)trapped;

    if (signal == SIGSEGV && at >= LINKS_BYTES)
        abort();
    if (signal == SIGSEGV)
        line[at / LINE_BYTES] |= LINE_TOUCHED | (registers[REG_ERR] & FAULT_WRITE);
    mprotect(trapped, LINKS_BYTES, signal == SIGSEGV ? PROT_READ | PROT_WRITE : PROT_NONE);
    registers[REG_EFL] ^= TRAP_FLAG;
}

static void protect(void *arg) { mprotect(trapped, LINKS_BYTES, *(int *)arg); }

/* One block at a time, from each worker in turn. */
static double count_lines(unsigned workers)
{
    const struct sigaction action = { .sa_sigaction = on_trap, .sa_flags = SA_SIGINFO };
    unsigned touched = 0, written = 0;
    struct usage usage;

    sigaction(SIGSEGV, &action, NULL);
    sigaction(SIGTRAP, &action, NULL);
    cluster_call(cluster, protect, &(int){ PROT_NONE });
    for (unsigned i = 0; i < COUNTED_BLOCKS; i++) {
        submit(&sender[i % workers], sender[i % workers].block);
        await(&sender[i % workers]);
        cluster_call(cluster, read_usage, &usage); /* its turn has ended then */
        for (size_t k = 0; k < sizeof line; k++) {
            const uint8_t how = atomic_exchange(&line[k], 0);

            touched += (how & LINE_TOUCHED) != 0;
            written += (how & LINE_WRITTEN) != 0;
        }
    }
    cluster_call(cluster, protect, &(int){ PROT_READ | PROT_WRITE });
    printf("bench admit_lines_per_block_%u %.1f count\n", workers,
           (double)touched / COUNTED_BLOCKS);
    printf("bench admit_lines_written_per_block_%u %.1f count\n", workers,
           (double)written / COUNTED_BLOCKS);
    return touched;
}
#else
static double count_lines(unsigned workers) { return 0; }
#endif

/* --- one node --------------------------------------------------------------------------------- */

static void on_looked_up(void *arg) { cluster_wake(cluster); }

static struct store *start(const char *dir, unsigned workers)
{
    static char dedupe[320];
    const struct store_config store_config = { .dir = dedupe,
                                               .dedupe_memory_bytes_max = 256 << 20,
                                               .on_settings = on_settings,
                                               .looked_up = on_looked_up,
                                               .failed = on_failed };
    const struct cluster_config config = {
        .dir = dir,
        .node = 1,
        .region = 1,
        .segment_age_ns_max = 300 * NS_PER_S,
        .log = { .segment_bytes = 64 << 20, .writes_max = 32, .mark_idle_ms = 10 },
        .link = (struct cluster_link *)(void *)trapped,
        .links = workers,
    };
    char error[LOG_ERROR_BYTES] = "";
    struct cluster_app app;
    struct store *store;

    snprintf(dedupe, sizeof dedupe, "%s/dedupe", dir);
    check(store_init(&store, &store_config) == 0, "no store");
    store_app(store, &app);
    app.failed = on_failed;
    check(cluster_start(&cluster, &config, &app, error) == 0, error);
    check(store_start(store) == 0, "no threads for the store");
    return store;
}

static int remove_one(const char *path, const struct stat *s, int type, struct FTW *walk)
{
    return remove(path);
}

static void measure(unsigned workers, struct cluster_link *link, struct block *block,
                    double *ret_ns, double *ret_lines)
{
    const char *parent = getenv("SLUICE_BENCH_DIR");
    struct store *store;
    char dir[300];

    check(workers > 0 && BLOCKS % workers == 0, "the number of workers must divide 32");
    snprintf(dir, sizeof dir, "%s/bench_admit-XXXXXX", parent != NULL ? parent : "/tmp");
    check(mkdtemp(dir) != NULL, dir);
    for (unsigned i = 0; i < BLOCKS; i++)
        block[i].worker = i / (BLOCKS / workers);
    for (unsigned i = 0; i < workers; i++)
        sender[i] = (struct sender){ .link = &link[i],
                                     .block = &block[i * (BLOCKS / workers)],
                                     .blocks = BLOCKS / workers,
                                     .random = (uint64_t)i << 48 };
    store = start(dir, workers);
    *ret_ns = measure_time(workers);
    *ret_lines = count_lines(workers);
    cluster_halt(cluster);
    store_stop(store);
    cluster_stop(cluster);
    store_fini(store);
    nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

int main(int argc, char **argv)
{
    static const unsigned usual[] = { 1, 2, 8, 32 };
    struct block *block = alloc_large(BLOCKS * sizeof *block);
    struct cluster_link *link =
        mmap(NULL, LINKS_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    uint8_t *buffers = alloc_large(BLOCKS * BLOCK_BUFFER_BYTES);
    double ns[4], lines[4];

    setvbuf(stdout, NULL, _IOLBF, 0);
    trapped = mremap(link, 0, LINKS_BYTES, MREMAP_MAYMOVE); /* the same pages once more */
    check(block != NULL && buffers != NULL && link != MAP_FAILED && trapped != MAP_FAILED,
          "no memory");
    for (unsigned i = 0; i < BLOCKS; i++) {
        block_init_in(&block[i], 0, buffers + i * BLOCK_BUFFER_BYTES);
        link[i].number = i;
        check(ring_init(&link[i].submit, BLOCKS) == 0 && ring_init(&link[i].answer, BLOCKS) == 0 &&
                  wake_open(&link[i].wake) == 0,
              "no memory");
    }
    for (int i = 1; i < argc; i++)
        measure((unsigned)atoi(argv[i]), link, block, ns, lines);
    if (argc > 1)
        return 0;
    for (unsigned i = 0; i < 4; i++)
        measure(usual[i], link, block, &ns[i], &lines[i]);
    printf("bench admit_time_ratio_32_to_1 %.2f ratio\n", ns[3] / ns[0]);
    if (lines[0] > 0)
        printf("bench admit_lines_ratio_32_to_1 %.2f ratio\n", lines[3] / lines[0]);
    return 0;
}
