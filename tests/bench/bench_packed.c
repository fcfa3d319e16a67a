/*
 * bench_packed.c - what archived events cost a node, and queries and dedupe over packs.
 *
 * The logs have a segment for every five minutes, or for every 64 MiB. The bucket is in memory, and
 * all times are processor times. "First" means that nothing is in the cache of unpacked data. The
 * ticks are those of tests/lib/ticks.h: real ones, 20,000 generated ones a second ("busy"), and a
 * day of 5 million ("quiet").
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "store/dedupe/archived.h"
#include "query/index/format/fields.h"
#include "query/index/make.h"
#include "query/bars/bars.h"
#include "store/unpacked.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/median.h"
#include "tests/lib/pack_rig.h"
#include "tests/lib/sample.h"
#include "tests/lib/ticks.h"

#define QUIET_EVENTS   5000000u
#define SEGMENT_NS     (300 * NS_PER_S)
#define SEGMENT_EVENTS 350000u
#define PACK_SEGMENTS  12u
#define ASKED          61u
#define LATE           20000u

struct rig {
    const char *name;
    struct ticks ticks;
    struct entry *entry;
    char dir[FIXTURE_DIR_BYTES];
    struct parts *parts;
    struct sample_random luck;
};

static void must(int e)
{
    if (e >= 0)
        return;
    fprintf(stderr, "bench_packed: %s\n", tiers_strerror(e));
    exit(1);
}

static double now_ms(void) { return (double)clock_read(CLOCK_THREAD_CPUTIME_ID) / NS_PER_MS; }

static void empty_cache(void)
{
    unpacked_set_limit(0);
    unpacked_set_limit(UNPACKED_BYTES_DEFAULT);
}

static void write_log(struct rig *r, uint64_t segment_bytes)
{
    struct event_log l;
    size_t bytes, begun = 0;

    r->entry = malloc(r->ticks.n * sizeof *r->entry);
    fixture_dir_make(r->dir);
    event_log_open(&l, r->dir, segment_bytes);
    for (size_t i = 0; i < r->ticks.n; i++) {
        const uint8_t *event = ticks_at(&r->ticks, i, &bytes);

        r->entry[i] = archive_rig_add(&l, event, bytes);
        if (r->entry[i].timestamp_ns < r->entry[begun].timestamp_ns + SEGMENT_NS &&
            i - begun < SEGMENT_EVENTS && i + 1 < r->ticks.n)
            continue;
        event_log_seal(&l);
        begun = i;
    }
    event_log_seal(&l); /* the last segment stays */
    event_log_add(&l, &(struct event_log_event){
                          .type = 2, .source = "end", .id = "x", .symbol = "", .time_ns = 1 });
    event_log_close(&l);
}

/* Returns the bytes that stay on the node. */
static uint64_t pack_log(struct rig *r, enum sealed_tier to)
{
    struct index_maker maker = { 0 };
    struct sealed_list list;
    uint64_t bytes = 0;

    must(parts_open(&r->parts, r->dir, true));
    must(sealed_list_read(&list, parts_dir(r->parts)));
    for (size_t i = 0; i < list.n; i++)
        must(index_save(parts_dir(r->parts), &list.at[i], &maker));
    index_maker_rest(&maker);
    for (size_t i = 0; i < list.n; i += PACK_SEGMENTS)
        bytes += archive_rig_pack(
            r->dir, list.at[i].first,
            list.at[(i + PACK_SEGMENTS < list.n ? i + PACK_SEGMENTS : list.n) - 1].next - 1, to);
    sealed_list_fini(&list);
    return bytes;
}

/* For the symbol of any of the first ticks, from that one on. So busy symbols are asked more. */
static struct query any_query(struct rig *r)
{
    struct query q = { .symbols = 1, .to_ns = UINT64_MAX, .last = UINT64_MAX };
    size_t i = sample_below(&r->luck, r->ticks.n / 4), bytes;
    const uint8_t *event = ticks_at(&r->ticks, i, &bytes);
    struct index_fields f;

    index_fields_read(&f, event, (uint32_t)bytes);
    memcpy(q.symbol[0].text, f.symbol, f.symbol_bytes);
    q.from_ns = r->entry[i].timestamp_ns;
    return q;
}

static int on_event(void *arg, const struct event_out *event) { return 0; }

static int on_bar(void *arg, const struct bar_out *bar, uint32_t n) { return 0; }

static double ask(struct rig *r, struct query *q, bool bars)
{
    static const sluice_v1_QueryRequest minutes;
    const double begun = now_ms();
    struct query_result result;
    char error[BARS_ERROR_BYTES];

    q->from_ns = bars ? 0 : q->from_ns;
    must(bars ? bars_answer(r->parts, q, &(struct bars_wanted){ &minutes, .each = on_bar }, &result,
                            error)
              : query_events(r->parts, q, false, 1000, (struct query_place){ 0 }, on_event, NULL,
                             &result));
    return now_ms() - begun;
}

static void measure_query(struct rig *r, const char *what, bool bars)
{
    double first[ASKED], again[ASKED];

    for (unsigned i = 0; i < ASKED; i++) {
        struct query q = any_query(r);

        empty_cache();
        first[i] = ask(r, &q, bars);
        again[i] = ask(r, &q, bars);
    }
    printf("bench packed_%s_first_ms_p50_%s %.2f ms\n", what, r->name, median(first, ASKED));
    printf("bench packed_%s_again_ms_p50_%s %.2f ms\n", what, r->name, median(again, ASKED));
}

/* Nanoseconds for an event of the first hour: a late new one, or one that is sent again. The
 * archive has the first `events`. */
static double dedupe_ns(struct rig *r, size_t events, bool is_new)
{
    struct archived *a;
    struct entry found;
    double ms[9];

    must(archived_open(&a, r->dir, PACK_RIG_KEY, true));
    for (unsigned round = 0; round < 9; round++) {
        const double begun = now_ms();

        for (size_t i = 0; i < LATE; i++) {
            const struct entry *e = &r->entry[i * 10];
            const struct dedupe_question q = { { e->key.lo, e->key.hi + is_new },
                                               e->timestamp_ns,
                                               e->timestamp_ns,
                                               1,
                                               entry_index(&r->entry[events - 1]),
                                               1 };

            must(archived_find(a, &q, &found) == !is_new ? 0 : -EILSEQ);
        }
        ms[round] = now_ms() - begun;
    }
    archived_close(a);
    return median(ms, 9) * NS_PER_MS / LATE;
}

static void measure_dedupe(struct rig *r, const char *what, bool is_new)
{
    double tenth = dedupe_ns(r, r->ticks.n / 10, is_new), all = dedupe_ns(r, r->ticks.n, is_new);

    printf("bench archived_dedupe_%s_ns %.0f ns\n", what, all);
    printf("bench archived_dedupe_%s_ten_times_ratio %.2f ratio\n", what, all / tenth);
}

static void finish(struct rig *r)
{
    parts_close(r->parts);
    fixture_dir_remove(r->dir);
    free(r->entry);
}

static void measure(struct rig *r, uint64_t segment_bytes, bool is_day)
{
    if (r->ticks.n == 0)
        return;
    archive_rig_begin();
    if (!is_day) {
        write_log(r, segment_bytes);
        pack_log(r, SEALED_PACKED);
        measure_query(r, "symbol_1000", false);
        finish(r);
    }
    write_log(r, segment_bytes);
    printf("bench archived_node_bytes_%s %.2f bytes\n", r->name,
           (double)pack_log(r, SEALED_COLD) / (double)r->ticks.n);
    if (is_day) {
        struct query q = any_query(r);

        ask(r, &q, true); /* finds the state of the risk score for the open end */
        archive_rig.downloads = 0;
        measure_query(r, "bars", true);
        must(archive_rig.downloads == 0 ? 0 : -EREMOTEIO);
        measure_dedupe(r, "new", true);
        measure_dedupe(r, "duplicate", false);
    }
    finish(r);
    ticks_fini(&r->ticks);
    archive_rig_end();
}

int main(void)
{
    struct rig r = { .name = "real" };

    ticks_read(&r.ticks);
    measure(&r, 64u << 20, false);
    r.name = "busy";
    ticks_generate(&r.ticks, 2 * SEGMENT_EVENTS, NS_PER_S / 20000);
    measure(&r, 64u << 20, false);
    r.name = "quiet";
    ticks_generate(&r.ticks, QUIET_EVENTS, 86400 * NS_PER_S / QUIET_EVENTS);
    measure(&r, 3u << 20, true);
    return 0;
}
