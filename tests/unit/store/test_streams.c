/*
 * test_streams.c - the reports of collectors: against a plain model, and at the limits.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/snapshot/checkpoint.h"
#include "proto/event.pb.h"
#include "net/watch_list.h"
#include "store/gaps/list.h"
#include "store/gaps/streams.h"
#include "tests/lib/gaps_check.h"

#define NUMBERS 200u

static struct cluster_gaps g;
static struct gaps_entry entry;
static sluice_v1_FeedReport report;
static uint64_t now_ns;

static int set_up(void **state)
{
    cluster_gaps_clear(&g);
    report = (sluice_v1_FeedReport){ .source = "x", .has_state = true };
    now_ns = 1000 * NS_PER_S;
    return 0;
}

static void apply(size_t bytes)
{
    const struct log_record r = { .type = LOG_GAPS,
                                  .time_ns = now_ns,
                                  .payload_bytes = (uint32_t)bytes };

    gaps_apply(&g, NULL, &r, &entry);
}

/* As a node does it. Returns whether that took an entry. */
static bool commit(void)
{
    const bool has_news = streams_keep_news(&g, &report, now_ns);

    if (has_news)
        apply(streams_entry(&report, 0, &entry));
    report.ranges_count = 0;
    return has_news;
}

static bool cover(const char *stream, sluice_v1_FeedRange range)
{
    strcpy(range.stream, stream);
    report.ranges[report.ranges_count++] = range;
    return commit();
}

#define COVER(stream, a, ...)                                                                      \
    cover(stream, (sluice_v1_FeedRange){ .first = a, .last = __VA_ARGS__ })

static void batch(const char *producer, uint64_t number)
{
    entry.head = (struct gaps_head){ GAPS_VERSION, GAPS_RECEIVED, 0, "" };
    entry.range[0] = (struct block_range){ number, number, .received_ns = now_ns };
    strcpy(entry.range[0].producer, producer);
    apply(gaps_entry_bytes(1));
}

/* Lets the time pass, and opens what is due. Returns how many gaps are open. */
static uint32_t pass(uint64_t ns)
{
    now_ns += ns;
    entry.head = (struct gaps_head){ GAPS_VERSION, GAPS_OPEN, 0, "" };
    for (uint32_t n; (n = gaps_due(&g, now_ns, entry.range)) > 0;)
        apply(gaps_entry_bytes(n));
    gaps_check(&g);
    return gaps_during(&g, 0, 0);
}

static void random_history(unsigned seed)
{
    const bool is_time = seed % 2 == 0;
    const uint64_t scale = is_time ? 1 : 1ull << 33, base = is_time ? 5000 : 0;
    unsigned low = NUMBERS, high = 0;
    bool has[NUMBERS] = { false };

    for (unsigned step = 0; step < 60; step++) {
        const unsigned first = (unsigned)rand_r(&seed) % (NUMBERS - 8),
                       last = first + (unsigned)rand_r(&seed) % 8;
        const int kind = rand_r(&seed) % 5;
        uint64_t received = 0;

        COVER("x/a", base + first * scale, base + (last + 1) * scale - 1, .is_time = is_time,
              .only_closes = kind == 0, .is_missing = kind == 1,
              .from_ns = (uint64_t)rand_r(&seed) << 20);
        pass(NS_PER_S);
        low = kind != 0 ? MIN(low, first) : low;
        high = kind != 0 ? MAX(high, last) : high;
        assert_int_equal(g.runs, low <= high);
        for (unsigned n = 0; n < NUMBERS; n++) {
            const bool is_inside = low <= n && n <= high;

            has[n] |= is_inside && kind != 1 && first <= n && n <= last;
            received += has[n] * scale;
            assert_int_equal(missing_has(&g, 1, base + n * scale, base + n * scale),
                             is_inside && !has[n]);
        }
        assert_true(g.runs == 0 || g.run[0].received == received);
        for (const sluice_v1_Gap *gap = g.gap; is_time && gap < g.gap + g.n; gap++)
            assert_true(gap->from_ns == gap->first * NS_PER_MS &&
                        gap->to_ns == (gap->last + 1) * NS_PER_MS);
    }
    assert_true(g.counts.received == 0 && g.counts.recovered == 0 &&
                g.counts.streams_untracked == 0);
}

static void the_gaps_are_what_nobody_has_covered(void **state)
{
    for (unsigned seed = 0; seed < 200; seed++) {
        set_up(state);
        random_history(seed);
    }
}

static void a_loss_is_one_gap_unless_another_collector_follows(void **state)
{
    for (uint64_t n = 2; n < 20; n++) {
        COVER("x/a", n, n, .is_missing = true);
        COVER("x/a", n - 2, n - 2);
        assert_int_equal(pass(NS_PER_S), 0);
    }
    assert_false(COVER("x/a", 0, 17));
    assert_false(COVER("x/a", 20, 30, .only_closes = true));
    assert_false(COVER("x/b", 1, 2, .only_closes = true));
    assert_int_equal(pass(STREAMS_WAIT_NS), 1);
    assert_true(g.gap[0].first == 18 && g.gap[0].last == 19 && g.counts.opened == 1);
}

static void a_producer_of_the_same_name_stays_apart(void **state)
{
    sluice_v1_GapsStatus s;

    batch("x/a", 1);
    COVER("x/a", 2, 2);
    COVER("x/a", 5, 5);
    batch("x/a", 4);
    assert_int_equal(pass(1), 1);
    assert_int_equal(pass(STREAMS_WAIT_NS), 2);
    gaps_status(&g, now_ns, &s);
    assert_true(s.producers == 1 && s.missing == 2 && s.stream_gaps == 1);
    assert_true(g.gap[1].first == 3 && g.gap[1].last == 4);
}

static void answers_take_turns(void **state)
{
    static sluice_v1_FeedAnswer answer;
    uint64_t sum = 0;

    for (uint64_t n = 0; n <= 200; n += 2) {
        COVER("x/a", n, n);
        COVER("xy/a", n, n);
        COVER("x/t", n, n, .is_time = true);
    }
    pass(STREAMS_WAIT_NS);
    for (uint64_t turn = 7; turn < 9; turn++) {
        streams_gaps(&g, "x", turn, &answer);
        for (pb_size_t i = 0; i < answer.gaps_count; i++)
            sum += answer.gaps[i].first;
    }
    assert_int_equal(sum, 100 * 100);
}

static void what_is_not_tracked_is_named(void **state)
{
    char name[16];

    for (unsigned i = 0; i <= CLUSTER_NARROW_STREAMS_MAX; i++) {
        snprintf(name, sizeof name, "x/%04u", i);
        COVER(name, 1, 1);
    }
    assert_string_equal(g.counts.untracked_name, name);
    for (unsigned i = 0; i <= CLUSTER_RUNS_MAX; i++) {
        snprintf(name, sizeof name, "y%04u", i);
        batch(name, 1);
    }
    assert_true(g.counts.streams == CLUSTER_NARROW_STREAMS_MAX && g.counts.evicted == 1);
    for (uint64_t n = 1; n < NUMBERS; n += 2)
        COVER("x/0000", n, n);
    for (unsigned i = 0; i < CLUSTER_RUNS_MAX; i++)
        batch(g.run[g.runs - 1 - i].producer, 2);
    batch("z", 1); /* the gaps of streams do not keep it out */
    assert_true(g.counts.evicted == 2 && g.counts.untracked == 0);
    COVER("x/0000", 3, NUMBERS);
    pass(STREAMS_IDLE_NS + 1);
    COVER("x/new", 1, 1);
    assert_string_equal(g.counts.untracked_name, "x/0001");
    COVER("x/new", 1, 1, .is_time = true);
    COVER("x/new", 2, 1);
    assert_int_equal(g.counts.streams_untracked, 4);
    streams_forget(&g, "x/0000");
    streams_forget(&g, "x/new");
    assert_true(pass(1) == 1 && g.counts.streams == CLUSTER_NARROW_STREAMS_MAX - 1);
}

static void feeds_are_limited_and_survive_a_checkpoint(void **state)
{
    static struct cluster_checkpoint k, again;
    static uint8_t bytes[CHECKPOINT_BYTES_MAX];
    size_t n;

    for (unsigned i = 0; i < CLUSTER_FEEDS_MAX + 2; i++) {
        snprintf(report.state.name, sizeof report.state.name, "%u", i);
        report.state.has_ended = i == 5;
        assert_true(commit());
    }
    assert_false(commit());
    strcpy(report.state.name, "0");
    assert_false(commit());
    COVER("x/t", 1, 2, .is_time = true, .is_missing = true);
    k.message = (sluice_v1_Checkpoint){ .has_genesis = true,
                                        .events_by_type_count = BLOCK_TYPES,
                                        .configuration.size = 1 };
    g.is_wide = true;
    g.removed_ns = 7;
    gaps_copy(&k.gaps, &g);
    assert_int_equal(checkpoint_encode(&k, bytes, &n), 0);
    assert_int_equal(checkpoint_decode(bytes, n, &again), 0);
    gaps_check(&again.gaps);
    assert_true(again.gaps.is_wide && again.gaps.removed_ns == 7);
    assert_string_equal(again.gaps.feed[5].state.name, "64");
    assert_string_equal(again.gaps.counts.untracked_name, "65");
    assert_int_equal(again.gaps.gap[0].unit, sluice_v1_GapUnit_MILLISECONDS);
}

static uint32_t book_gaps(const char *source, const char *symbol, uint64_t from_ms, uint64_t to_ms)
{
    return gaps_count(&g, &(struct gaps_question){ from_ms * NS_PER_MS, to_ms * NS_PER_MS,
                                                   .symbol = symbol, .source = source });
}

/* Each of 20 outages leaves a gap in 100 books. */
static void no_accepted_gap_of_a_book_is_forgotten(void **state)
{
    char stream[32], symbol[8];

    for (unsigned i = 0; i < 100; i++) {
        snprintf(stream, sizeof stream, "x/S%u/books", i);
        for (uint64_t ms = 1000; ms <= 21000; ms += 1000)
            COVER(stream, ms + 10, ms + 999, .is_time = true);
    }
    assert_int_equal(pass(STREAMS_WAIT_NS), 2000);
    entry.head = (struct gaps_head){ GAPS_VERSION, GAPS_ACCEPT, 0, "ada" };
    entry.range[0] = (struct block_range){ .last = UINT64_MAX };
    apply(gaps_entry_bytes(1));
    assert_int_equal(pass(0), 0);
    for (unsigned i = 0; i < 100; i++) {
        snprintf(symbol, sizeof symbol, "S%u", i);
        for (uint64_t ms = 2000; ms <= 21000; ms += 1000) {
            assert_int_not_equal(book_gaps("x", symbol, ms - 100, ms + 100), 0);
            assert_int_equal(book_gaps("x", symbol, ms + 100, ms + 900), 0);
            assert_int_equal(book_gaps("y", symbol, ms - 100, ms + 100), 0);
        }
    }
}

static bool is_doubted(uint64_t later_ns)
{
    return gaps_count(&g, &(struct gaps_question){ 10 * NS_PER_MS, UINT64_MAX, "A", "x",
                                                   .now_ns = now_ns + later_ns }) > 0;
}

/* The collector repeats a range at each pace that reports can have, and is then killed. */
static void a_quiet_book_is_doubted_only_after_a_kill(void **state)
{
    static const char *const streams[] = { "x/A/books", "x/itch/sessions" };

    for (unsigned i = 0; i < 2; i++) {
        for (uint64_t pause_ms = 900; pause_ms <= 2500; pause_ms += 100) {
            set_up(state);
            strcpy(report.state.name, "x");
            for (unsigned n = 0; n < 10; n++) {
                now_ns += pause_ms * NS_PER_MS;
                (void)COVER(streams[i], 10, 20, .is_time = true);
                assert_false(is_doubted(pause_ms * NS_PER_MS + 2 * NS_PER_S));
            }
            assert_true(is_doubted(5 * NS_PER_S + 1));
        }
    }
    /* Another feed of the source does not speak for this book. */
    set_up(state);
    strcpy(report.state.name, "x");
    COVER("x/A/books", 10, 20, .is_time = true);
    now_ns += 6 * NS_PER_S;
    COVER("x/B/books", 10, 20, .is_time = true);
    assert_true(is_doubted(0));
}

static uint32_t warns(const sluice_v1_QueryRequest *query)
{
    const struct gaps_question q = gaps_question_of(query, NULL);

    return gaps_count(&g, &q);
}

#define WARNS(...)        warns(&(sluice_v1_QueryRequest){ __VA_ARGS__ })
#define ONLY(list, value) .list##_count = 1, .list = { value }

static void a_watch_list_is_warned_of_its_own_symbols(void **state)
{
    const sluice_v1_QueryRequest query = { 0 };
    struct watch_list watch = { 0 };
    const struct gaps_question q = gaps_question_of(&query, &watch);

    COVER("x/A/trades", 10, 20, .is_time = true);
    COVER("x/A/trades", 30, 40, .is_time = true);
    assert_int_equal(pass(STREAMS_WAIT_NS), 1);
    assert_int_equal(watch_list_take(&watch, "symbols", "AA,B"), 0);
    watch_list_sort(&watch);
    assert_int_equal(gaps_count(&g, &q), 0);
    assert_int_equal(watch_list_take(&watch, "symbols", "A"), 0);
    watch_list_sort(&watch);
    assert_int_equal(gaps_count(&g, &q), 1);
    watch_list_fini(&watch);
}

static void decide(const char *stream, uint8_t flags)
{
    entry.head = (struct gaps_head){ GAPS_VERSION, GAPS_ACCEPT, 0, "ada" };
    entry.range[0] = (struct block_range){ .last = UINT64_MAX, .flags = flags };
    strcpy(entry.range[0].producer, stream);
    apply(gaps_entry_bytes(1));
}

/* The list of closed gaps has room for only a part of them. */
static void no_accepted_gap_of_trades_is_forgotten_or_doubts_a_book(void **state)
{
    char stream[32];

    for (unsigned i = 0; i < 100; i++) {
        snprintf(stream, sizeof stream, "x/S%u/trades", i);
        for (uint64_t ms = 1000; ms <= 21000; ms += 1000)
            COVER(stream, ms + 10, ms + 999, .is_time = true);
    }
    assert_int_equal(pass(STREAMS_WAIT_NS), 2000);
    decide("", 0);
    for (unsigned i = 0; i < 100; i++) {
        for (uint64_t ms = 2000; ms <= 21000; ms += 1000) {
            sluice_v1_QueryRequest query = { ONLY(sources, "x"), .symbols_count = 1,
                                             .from_ns = ms * NS_PER_MS,
                                             .to_ns = (ms + 5) * NS_PER_MS };

            snprintf(query.symbols[0], sizeof query.symbols[0], "S%u", i);
            assert_int_not_equal(warns(&query), 0);
        }
    }
    assert_false(WARNS(ONLY(sources, "y")));
    assert_int_equal(book_gaps("x", "S1", 0, 30000), 0);
    for (uint32_t i = 0; i < g.closed_n; i++)
        decide(g.closed[i].producer, RANGE_DISMISS);
    assert_false(WARNS(ONLY(sources, "x")));
}

static void lose_only(const char *stream)
{
    cluster_gaps_clear(&g);
    COVER(stream, 10, 20, .is_time = true, .is_missing = true);
    assert_int_equal(pass(STREAMS_WAIT_NS), 1);
}

static void a_gap_warns_only_the_queries_that_may_read_its_stream(void **state)
{
    lose_only("x/A/B/quotes");
    assert_true(WARNS(ONLY(sources, "x"), ONLY(symbols, "A/B")));
    assert_true(WARNS(ONLY(sources, "x/A"), ONLY(symbols, "B")));
    assert_false(WARNS(ONLY(sources, "x"), ONLY(symbols, "B")));
    assert_false(WARNS(ONLY(symbols, "A")));
    assert_false(WARNS(ONLY(sources, "x/A/B")));
    assert_false(WARNS(ONLY(types, sluice_v1_EventType_TRADE)));
    assert_true(WARNS(ONLY(types, sluice_v1_EventType_TRADE),
                      .market = sluice_v1_QueryRequest_Market_WITH_QUOTE));
    assert_false(WARNS(.what = sluice_v1_QueryRequest_What_BARS));
    assert_true(WARNS(.what = sluice_v1_QueryRequest_What_BARS_WITH_OPTIONS,
                      .bar_price = sluice_v1_QueryRequest_Price_MID));
    assert_true(WARNS(.market = sluice_v1_QueryRequest_Market_LATEST));
    assert_false(WARNS(.market = sluice_v1_QueryRequest_Market_LATEST, .as_of_ns = 1));
    lose_only("x/A/mark_prices");
    assert_true(WARNS(ONLY(types, sluice_v1_EventType_OTHER), ONLY(other_types, "mark_price")));
    assert_false(WARNS(ONLY(types, sluice_v1_EventType_OTHER), ONLY(other_types, "funding")));
    assert_false(WARNS(.market = sluice_v1_QueryRequest_Market_LATEST));
    assert_false(gaps_count(&g, &(struct gaps_question){ .symbol = "A", .source = "x" }));
    lose_only("x/SESSION1");
    assert_true(WARNS(ONLY(sources, "x"), ONLY(symbols, "Z")));
    assert_false(WARNS(ONLY(sources, "y")));
    lose_only("x/trades/0@5");
    assert_true(WARNS(ONLY(sources, "y"), ONLY(symbols, "Z")));
}

static uint32_t permanent_after(uint64_t seconds)
{
    sluice_v1_GapsStatus s;

    pass(seconds * NS_PER_S);
    gaps_status(&g, now_ns, &s);
    return s.permanent_gaps;
}

static void a_gap_of_times_becomes_permanent_when_it_stops_growing(void **state)
{
    const uint64_t ms = now_ns / NS_PER_MS;

    COVER("x/A/trades", 1, 2, .is_missing = true);
    COVER("x/itch/sessions", 1, 2, .is_time = true, .is_missing = true);
    COVER("x/A/quotes", ms - 9, ms, .is_time = true, .is_missing = true);
    assert_int_equal(permanent_after(29), 0);
    COVER("x/A/quotes", ms, ms + 29000, .is_time = true, .is_missing = true);
    assert_int_equal(permanent_after(29), 0);
    assert_int_equal(permanent_after(1), 1);
    assert_int_equal(WARNS(ONLY(symbols, "A")), 3);
    COVER("x/A/quotes", ms - 9, ms + 29000, .is_time = true);
    assert_int_equal(permanent_after(0), 0);
}

static void a_gap_of_numbers_becomes_permanent_if_it_cannot_be_fetched(void **state)
{
    COVER("x/A/trades", 1, 2, .is_missing = true);
    COVER("x/B/trades", 1, 2, .is_missing = true);
    report.has_final_gaps = true;
    COVER("x/B/trades", 3, 3);
    COVER("x/B/trades", 9, 9);
    assert_int_equal(permanent_after(29), 0);
    assert_int_equal(permanent_after(1), 2);
    assert_int_equal(WARNS(ONLY(symbols, "B")), 2);
    COVER("x/B/trades", 1, 9);
    assert_int_equal(permanent_after(0), 0);
}

/* A consumer has acknowledged message 9 at an unknown time, and another one reads from 1 on. */
static void a_gap_below_a_missing_number_has_the_times_of_its_events(void **state)
{
    for (unsigned variant = 0; variant < 4; variant++) {
        const bool is_filled = variant & 1, is_missing = variant & 2;

        set_up(state);
        COVER("x/T@1", 9, 9, .is_missing = true, .from_ns = 1, .to_ns = 900);
        if (is_filled)
            COVER("x/T@1", 9, 9, .from_ns = 800, .to_ns = 800);
        COVER("x/T@1", 1, 1, .is_missing = is_missing, .from_ns = 100, .to_ns = 100);
        assert_int_equal(g.gap[0].last, 8);
        assert_int_equal(g.gap[0].from_ns, 100);
        assert_int_equal(g.gap[0].to_ns, 900);
    }
}

static void failures_and_notices_are_news(void **state)
{
    strcpy(report.state.name, "x");
    assert_true(commit());
    report.state.failing_streams = 1;
    assert_true(commit());
    strcpy(report.state.failure, "another");
    assert_true(commit());
    report.state.notice_ns = 1;
    assert_true(commit());
    assert_false(commit());
}

/* --- full tables ------------------------------------------------------------------------------ */

static void make_room_by(enum gaps_kind kind, uint64_t removed_ns)
{
    entry.head = (struct gaps_head){ GAPS_VERSION, kind, 0, "" };
    entry.range[0] = (struct block_range){ .latest_ns = removed_ns };
    apply(gaps_entry_bytes(kind == GAPS_EXPIRE));
    gaps_check(&g);
}

static void cover_now(const char *stream)
{
    COVER(stream, now_ns / NS_PER_MS, now_ns / NS_PER_MS, .is_time = true);
}

static void cover_books(unsigned n)
{
    char name[32];

    for (unsigned i = 0; i < n; i++) {
        snprintf(name, sizeof name, "x/%05u/books", i);
        cover_now(name);
    }
}

static bool is_untracked(const char *source, const char *symbol, uint64_t snapshot_ns)
{
    bool is = false;

    (void)gaps_count(&g, &(struct gaps_question){ snapshot_ns, UINT64_MAX, symbol, source,
                                                  .is_untracked = &is });
    return is;
}

static void expect_only_x_a_untracked(uint64_t snapshot_ns)
{
    pass(STREAMS_WAIT_NS);
    assert_true(is_untracked("x", "A", snapshot_ns));
    assert_false(is_untracked("x", "00001", snapshot_ns));
    assert_int_equal(book_gaps("x", "00001", 0, 0), 0);
    assert_false(is_untracked("file", "A", snapshot_ns));
    assert_true(WARNS(ONLY(sources, "x")));
    assert_false(WARNS(ONLY(sources, "file")));
}

static void a_stream_without_room_is_never_complete(void **state)
{
    for (unsigned is_wide = 0; is_wide < 2; is_wide++) {
        set_up(state);
        const uint64_t snapshot_ns = now_ns;

        strcpy(report.state.name, "x");
        if (is_wide)
            make_room_by(GAPS_WIDEN, 0);
        cover_books(cluster_streams_limit(&g));
        assert_false(is_untracked("x", "A", snapshot_ns));
        cover_now("x/A/books");
        expect_only_x_a_untracked(snapshot_ns);
        make_room_by(GAPS_WIDEN, 0);
        expect_only_x_a_untracked(snapshot_ns);
        /* Once the stream has room, its next snapshot ends the doubt. */
        pass(STREAMS_IDLE_NS);
        cover_now("x/A/books");
        assert_false(is_untracked("x", "A", now_ns));
        assert_false(WARNS(.from_ns = now_ns));
        expect_only_x_a_untracked(snapshot_ns);
    }
}

static void a_displaced_book_stays_doubtful(void **state)
{
    const uint64_t snapshot_ns = now_ns;

    make_room_by(GAPS_WIDEN, 0);
    cover_now("y/z/OLD/books");
    pass(1);
    cover_books(CLUSTER_STREAMS_MAX - 1);
    pass(STREAMS_IDLE_NS + 1);
    cover_now("x/A/books");
    assert_true(is_untracked("y/z", "OLD", snapshot_ns));
    assert_false(is_untracked("y/z", "LOADED", now_ns));
    assert_int_equal(pass(STREAMS_WAIT_NS), 0);
}

static void markers_never_run_out(void **state)
{
    char name[32];

    make_room_by(GAPS_WIDEN, 0);
    cover_books(CLUSTER_STREAMS_MAX);
    for (unsigned i = 0; i <= 300; i++) {
        snprintf(name, sizeof name, "y%u/A/books", i);
        cover_now(name);
    }
    pass(STREAMS_WAIT_NS);
    assert_true(is_untracked("y300", "A", now_ns));
    assert_true(WARNS(ONLY(sources, "y300")));
}

static void streams_and_gaps_of_removed_events_give_way(void **state)
{
    const uint64_t ms = now_ns / NS_PER_MS;

    make_room_by(GAPS_WIDEN, 0);
    for (unsigned round = 0; round < 4; round++) {
        cover_books(round < 3 ? CLUSTER_STREAMS_MAX : 300);
        now_ns += 2 * NS_PER_MS;
    }
    assert_true(g.counts.joined >= 300 && g.n + g.counts.joined == CLUSTER_GAPS_MAX + 300);
    for (uint64_t id = 1; id <= CLUSTER_STREAMS_MAX; id++)
        assert_true(missing_has(&g, id, ms + 1, ms + 1) && missing_has(&g, id, ms + 3, ms + 3));
    for (uint32_t i = 0; i < g.n; i++)
        g.gap[i].is_open = true;
    make_room_by(GAPS_EXPIRE, now_ns);
    cover_now("x/A/books");
    assert_true(g.n == 0 && g.counts.streams_untracked == 0);
    cover_now("x/00001/books"); /* it has kept its place, so its outage is a gap */
    assert_int_equal(pass(STREAMS_WAIT_NS), 1);
}

static void gaps_among_kept_events_stay(void **state)
{
    const uint64_t ms = now_ns / NS_PER_MS, removed_ns = now_ns + 5 * NS_PER_S;

    batch("old", 1);
    batch("old", 3);
    COVER("x/growing", ms, ms, .is_time = true, .is_missing = true);
    pass(10 * NS_PER_S);
    batch("old", 5);
    COVER("x/growing", ms, ms + 10000, .is_time = true, .is_missing = true);
    COVER("x/replayed", 1, 2, .is_time = true, .is_missing = true);
    assert_int_equal(pass(STREAMS_WAIT_NS), 4);
    make_room_by(GAPS_EXPIRE, removed_ns);
    assert_true(g.n == 3 && g.gap[0].first == 4 && g.counts.accepted == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(the_gaps_are_what_nobody_has_covered, set_up),
        cmocka_unit_test_setup(a_loss_is_one_gap_unless_another_collector_follows, set_up),
        cmocka_unit_test_setup(a_producer_of_the_same_name_stays_apart, set_up),
        cmocka_unit_test_setup(a_gap_warns_only_the_queries_that_may_read_its_stream, set_up),
        cmocka_unit_test_setup(a_gap_of_times_becomes_permanent_when_it_stops_growing, set_up),
        cmocka_unit_test_setup(a_gap_of_numbers_becomes_permanent_if_it_cannot_be_fetched, set_up),
        cmocka_unit_test_setup(a_gap_below_a_missing_number_has_the_times_of_its_events, set_up),
        cmocka_unit_test_setup(failures_and_notices_are_news, set_up),
        cmocka_unit_test_setup(answers_take_turns, set_up),
        cmocka_unit_test_setup(no_accepted_gap_of_a_book_is_forgotten, set_up),
        cmocka_unit_test_setup(a_watch_list_is_warned_of_its_own_symbols, set_up),
        cmocka_unit_test_setup(no_accepted_gap_of_trades_is_forgotten_or_doubts_a_book, set_up),
        cmocka_unit_test_setup(a_quiet_book_is_doubted_only_after_a_kill, set_up),
        cmocka_unit_test_setup(what_is_not_tracked_is_named, set_up),
        cmocka_unit_test_setup(feeds_are_limited_and_survive_a_checkpoint, set_up),
        cmocka_unit_test_setup(a_stream_without_room_is_never_complete, set_up),
        cmocka_unit_test_setup(a_displaced_book_stays_doubtful, set_up),
        cmocka_unit_test_setup(markers_never_run_out, set_up),
        cmocka_unit_test_setup(streams_and_gaps_of_removed_events_give_way, set_up),
        cmocka_unit_test_setup(gaps_among_kept_events_stay, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
