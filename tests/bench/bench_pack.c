/*
 * bench_pack.c - the size of packs, and the processor time to write and to read them in memory.
 *
 * The ticks are generated, and real ones if SLUICE_TICKS names a file (tests/lib/ticks.h). They are
 * put into blocks as a node does it: one in each at 500 a second, seven on average at 20,000 a
 * second, and full blocks in bulk. Times of arrival and of records are random to the nanosecond.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "tests/lib/median.h"
#include "tests/lib/pack_rig.h"
#include "tests/lib/sample.h"
#include "tests/lib/ticks.h"

#define EVENTS 262000u
#define ROUNDS 5u

struct pace {
    const char *name;
    uint64_t step_ns;
    unsigned per_block;
};

static char error[PACK_ERROR_BYTES];

static void must(int e)
{
    if (e >= 0)
        return;
    fprintf(stderr, "bench_pack: %s\n", error);
    exit(1);
}

static void make_log(struct chain *c, const struct ticks *t, const struct pace *pace)
{
    struct sample_random luck = { 2 };
    uint64_t now_ns = SAMPLE_TIME_NS;

    *c = (struct chain){ .term = 1 << 20, .uses_stripes = true };
    for (size_t i = 0; i < t->n; i++) {
        size_t bytes;
        const uint8_t *event = ticks_at(t, i, &bytes);

        now_ns += sample_below(&luck, 2 * pace->step_ns);
        chain_add_event(c, event, bytes, now_ns);
        c->time_ns = now_ns + 20000 + sample_below(&luck, 200000);
        if (sample_below(&luck, pace->per_block) == 0 || i + 1 == t->n)
            chain_flush(c);
        if (c->offset >= 64u << 20)
            chain_add(c, LOG_SEAL, "", 0);
    }
}

static void measure(const char *name, const struct ticks *t, const struct pace *pace,
                    struct keyring *ring)
{
    double pack[ROUNDS], unpack[ROUNDS], bytes = 0, events = (double)t->n;
    struct chain c;

    make_log(&c, t, pace);
    for (unsigned i = 0; i < ROUNDS; i++) {
        uint64_t begun = clock_read(CLOCK_THREAD_CPUTIME_ID);
        struct buffer b = chain_pack(&c, 1, c.n, ring);
        uint64_t packed = clock_read(CLOCK_THREAD_CPUTIME_ID);
        const struct byte_source from = byte_source_memory(b.data, b.bytes, name);
        struct pack *p;

        must(pack_open(&p, &from, ring, error));
        must(pack_verify(p, &from, error));
        unpack[i] = events * NS_PER_S / (double)(clock_read(CLOCK_THREAD_CPUTIME_ID) - packed);
        pack[i] = events * NS_PER_S / (double)(packed - begun);
        bytes = (double)b.bytes / events;
        pack_close(p);
        free(b.data);
    }
    chain_fini(&c);
    printf("bench pack_bytes_%s_%s %.1f bytes\n", name, pace->name, bytes);
    printf("bench pack_per_s_%s_%s %.0f events/s\n", name, pace->name, median(pack, ROUNDS));
    printf("bench unpack_per_s_%s_%s %.0f events/s\n", name, pace->name, median(unpack, ROUNDS));
}

static void measure_all(const char *name, struct ticks *t, struct keyring *ring)
{
    static const struct pace paces[] = { { "500", NS_PER_S / 500, 1 },
                                         { "20000", NS_PER_S / 20000, 7 },
                                         { "bulk", 1000, 100000 } };

    for (unsigned i = 0; t->n > 0 && i < sizeof paces / sizeof *paces; i++)
        measure(name, t, &paces[i], NULL);
    if (t->n > 0)
        measure(name, t, &(struct pace){ "20000_encrypted", paces[1].step_ns, 7 }, ring);
    ticks_fini(t);
}

int main(void)
{
    struct keyring *ring;
    struct ticks t;

    must(keyring_open(&ring, NULL, "printf 'bench %064d' 1", error));
    ticks_read(&t);
    measure_all("real", &t, ring);
    ticks_generate(&t, EVENTS, NS_PER_S / 20000);
    measure_all("generated", &t, ring);
    keyring_close(ring);
    return 0;
}
