/*
 * bench_merge.c [SCALE [RUNS]] - what the files of the dedupe index cost for each event in a long
 * run, and what late events cost meanwhile.
 *
 * The table, the largest run and the memory for filters are SCALE times smaller than by default, so
 * that RUNS flushes take seconds. One thread does all work, and leaves none for later. Times are
 * its processor time, so other load on the machine does not count. "Merges" include the passes that
 * look for repeated ids.
 *
 * After each flush, two batches are looked up. The late events are duplicates from anywhere in the
 * log, and each is searched in the run of its time. The retries are new, and are searched in all
 * runs, which is the worst case.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "store/dedupe/dedupe.h"

#define BATCH        512u
#define MEMORY_BYTES (256ull << 20)
#define TABLE_KEYS   2800000u
#define RUN_KEYS     (128ull << 20)
#define BEGIN_NS     (20000 * 86400 * NS_PER_S)
#define EVENT_NS     2000u /* between two of them: half a million a second */

struct bench {
    struct dedupe *d;
    uint64_t index, events, retries, flushes;
    uint64_t flush_ns, merge_ns, step_ns_max, late_ns, retry_ns, retry_ns_max;
    uint64_t runs_sum, runs_max, memory_bytes_max;
};

struct event {
    struct key128 key;
    uint64_t timestamp_ns;
    uint8_t flags;
};

static uint64_t mix(uint64_t x)
{
    x += 0x9e3779b97f4a7c15ull;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9ull;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebull;
    return x ^ (x >> 31);
}

static uint64_t cpu_ns(void) { return clock_read(CLOCK_THREAD_CPUTIME_ID); }

static struct event event_of(uint64_t id, uint64_t at, uint8_t flags)
{
    return (struct event){ { mix(id), mix(~id) }, BEGIN_NS + at * EVENT_NS, flags };
}

/* Admits a batch, of which `expected` events must be new. Returns the time that it took. */
static uint64_t admit(struct bench *b, const struct event e[BATCH], int expected)
{
    static const uint64_t content[BATCH];
    const struct dedupe_events v = {
        &e->key, &e->timestamp_ns, sizeof *e, content, BATCH, &e->flags
    };
    const uint64_t begun_ns = cpu_ns();
    struct dedupe_place first[BATCH];
    uint8_t verdict[BATCH];
    int r = dedupe_ready(b->d, BATCH);

    assert(r == 0);
    while ((r = dedupe_admit(b->d, &v, b->index + 1, b, verdict, first)) == -EINPROGRESS)
        while (dedupe_looked_up(b->d) == NULL)
            if (dedupe_look_up(b->d) < 0)
                abort();
    assert(r == expected);
    b->index += r > 0;
    dedupe_commit(b->d, b->index);
    return cpu_ns() - begun_ns;
}

static void flush_and_merge(struct bench *b)
{
    uint64_t begun_ns = cpu_ns();
    int r;

    while ((r = dedupe_write(b->d)) > 0)
        continue;
    assert(r == 0);
    b->flush_ns += cpu_ns() - begun_ns;
    b->flushes++;
    do {
        uint64_t step_ns;

        begun_ns = cpu_ns();
        r = dedupe_merge(b->d);
        step_ns = cpu_ns() - begun_ns;
        b->merge_ns += step_ns;
        b->step_ns_max = MAX(b->step_ns_max, step_ns);
    } while (r > 0);
    assert(r == 0);
}

static void look_up(struct bench *b)
{
    struct event late[BATCH], retry[BATCH];
    struct dedupe_stats s;
    uint64_t retry_ns;

    while (dedupe_look_up(b->d) > 0) /* reads filters */
        continue;
    for (unsigned i = 0; i < BATCH; i++) {
        const uint64_t id = mix(b->events + i) % b->events;

        late[i] = event_of(id, id, 0);
        retry[i] = event_of(1ull << 60 | b->retries++, b->events, DEDUPE_RETRY);
    }
    b->late_ns += admit(b, late, 0);
    retry_ns = admit(b, retry, BATCH);
    b->retry_ns += retry_ns;
    b->retry_ns_max = MAX(b->retry_ns_max, retry_ns);
    dedupe_stats(b->d, &s);
    b->runs_sum += s.runs;
    b->runs_max = MAX(b->runs_max, s.runs);
    b->memory_bytes_max = MAX(b->memory_bytes_max, s.memory_bytes);
}

static void print(const char *name, uint64_t sum, uint64_t n, const char *unit)
{
    printf("bench merge_%s %.1f %s\n", name, (double)sum / (double)n, unit);
}

static void print_all(const struct bench *b)
{
    struct dedupe_stats s;

    dedupe_stats(b->d, &s);
    print("bytes_per_event", s.written_bytes - s.written_first_bytes, s.events, "bytes");
    print("ns_per_event", b->merge_ns, s.events, "ns");
    print("flush_bytes_per_event", s.written_first_bytes, s.events, "bytes");
    print("flush_ns_per_event", b->flush_ns, s.events, "ns");
    print("longest_step_ms", b->step_ns_max, NS_PER_MS, "ms");
    print("runs_mean", b->runs_sum, b->flushes, "runs");
    print("runs_max", b->runs_max, 1, "runs");
    print("memory_mb_max", b->memory_bytes_max, 1000000, "MB");
    print("late_ns_per_event", b->late_ns, b->retries, "ns");
    print("retry_ns_per_event", b->retry_ns, b->retries, "ns");
    print("retry_ns_per_event_max", b->retry_ns_max, BATCH, "ns");
}

int main(int argc, char **argv)
{
    const uint64_t scale = argc > 1 ? strtoull(argv[1], NULL, 10) : 16;
    const uint64_t runs = argc > 2 ? strtoull(argv[2], NULL, 10) : 520;
    char dir[256], command[300];
    struct dedupe_config c = { .dir = dir, .memory_bytes_max = MEMORY_BYTES };
    struct bench b = { 0 };
    uint64_t covered;

    assert(scale > 0 && runs > 0);
    c.table_keys_max = TABLE_KEYS / scale;
    c.run_keys_max = RUN_KEYS / scale;
    c.filter_bytes_max = MEMORY_BYTES / 2 / scale + (2 << 20); /* open runs do not shrink */
    snprintf(dir, sizeof dir, "%s/bench-merge-XXXXXX", getenv("TMPDIR") ?: "/tmp");
    if (mkdtemp(dir) == NULL || dedupe_open(&b.d, &c, &covered) < 0)
        abort();
    while (b.flushes < runs) {
        struct event e[BATCH];

        for (unsigned i = 0; i < BATCH; i++, b.events++)
            e[i] = event_of(b.events, b.events, 0);
        (void)admit(&b, e, BATCH);
        if (dedupe_is_due(b.d)) {
            flush_and_merge(&b);
            look_up(&b);
        }
    }
    print_all(&b);
    dedupe_close(b.d);
    snprintf(command, sizeof command, "rm -r '%s'", dir);
    return system(command) != 0;
}
