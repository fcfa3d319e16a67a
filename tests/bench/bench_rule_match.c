/*
 * bench_rule_match.c - the time to find the rules that want a stored event: rule_match_ns_N.
 *
 * The events are trades, quotes and order books of 200 symbols, of which a few have most of them.
 * The rules are a mix of the usual kinds for these symbols. The time to find an event's fields is
 * in each figure. rule_match_speedup_N is the time of a loop over the same patterns, divided by
 * ours. The sets of five have one kind each. In 100_of_symbols each rule names a symbol, and
 * pattern_set_may_match() is asked first. CPU time, and the median of ROUNDS passes.
 * SLUICE_BENCH_EVENTS says how many events a pass has.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/hash.h"
#include "pattern/pattern_set.h"
#include "tests/lib/edit.h"
#include "tests/lib/lane.h"
#include "tests/lib/trades.h"

#define SAMPLES   16384u /* too many for the processor to learn their branches */
#define ROUNDS    9u
#define RULES_MAX 1000u

static struct trades trades;
static struct sample_random luck = { 7 };
static uint8_t payload[SAMPLES * 512];
static uint32_t offset[SAMPLES + 1];
static struct {
    uint32_t type, symbol_hash;
} desc[SAMPLES]; /* as a block has them */
static bool sifts;

static struct pattern *pattern[RULES_MAX];
static uint32_t patterns;

static unsigned below(unsigned n) { return (unsigned)sample_below(&luck, n); }

/* --- events ----------------------------------------------------------------------------------- */

static uint32_t detail_make(struct edit *d, const struct sample_trade *t, unsigned type)
{
    static struct edit level;

    d->bytes = 0;
    if (type == 1) {
        edit_signed(d, 1, t->price);
        edit_number(d, 2, TRADES_SCALE);
        edit_number(d, 3, below(100) == 0 ? 100 * below(500) : t->size);
        edit_text(d, 5, below(3) == 0 ? "XNYS" : "XNAS");
        edit_number(d, 7, trades.next);
        edit_number(d, 9, 1 + below(2));
        edit_text(d, 10, "USD");
    } else if (type == 2) {
        edit_signed(d, 1, t->price - 100);
        edit_number(d, 2, t->size);
        edit_signed(d, 3, t->price + 100);
        edit_number(d, 4, 100 * (1 + below(9)));
        edit_number(d, 5, TRADES_SCALE);
        edit_text(d, 7, "ARCX");
        edit_text(d, 8, "BATS");
        edit_number(d, 10, trades.next);
        edit_text(d, 11, "USD");
    } else {
        for (unsigned i = 0; i < 10; i++) {
            level.bytes = 0;
            edit_signed(&level, 1, t->price + (i < 5 ? -100 : 100) * (int)(1 + i % 5));
            edit_number(&level, 2, 100 * (1 + below(9)));
            edit_message(d, 1 + i / 5, &level);
        }
        edit_number(d, 3, TRADES_SCALE);
        edit_text(d, 5, "XNYS");
    }
    return 5 + type;
}

/* Of 16, 7 are trades, 7 quotes and 2 books. One in four has an attribute. */
static void events_make(void)
{
    static struct edit e, inner;

    trades_init(&trades, SAMPLES);
    for (uint32_t i = 0; i < SAMPLES; i++) {
        unsigned type = 1 + below(16) / 7;
        struct sample_trade t;
        char desk[16];

        trades_next(&trades, &t);
        e.bytes = 0;
        edit_number(&e, 1, type);
        edit_text(&e, 2, t.source);
        edit_text(&e, 3, t.id);
        edit_fixed64(&e, 4, t.time_ns);
        edit_text(&e, 5, t.symbol);
        edit_message(&e, detail_make(&inner, &t, type), &inner);
        if (below(4) == 0) {
            snprintf(desk, sizeof desk, "desk-%u", below(100));
            inner.bytes = 0;
            edit_text(&inner, 1, "desk");
            edit_text(&inner, 2, desk);
            edit_message(&e, 10, &inner);
        }
        assert(e.bytes <= sizeof payload / SAMPLES);
        memcpy(payload + offset[i], e.data, e.bytes);
        desc[i].type = type;
        desc[i].symbol_hash = hash_symbol(t.symbol, strlen(t.symbol));
        offset[i + 1] = offset[i] + (uint32_t)e.bytes;
    }
}

/* --- rules ------------------------------------------------------------------------------------ */

static void add(const char *text)
{
    struct text_fault fault;

    if (pattern_compile(&pattern[patterns++], text, strlen(text), PATTERN_OF_EVENTS, &fault) < 0) {
        fprintf(stderr, "%s: %s\n", text, fault.sentence);
        abort();
    }
}

/* Every symbol is traded at about 100 + its number. */
static void mixed_add(unsigned kind)
{
    unsigned n = below(TRADES_SYMBOLS);
    const char *symbol = trades.symbol[n], *other = trades.symbol[below(TRADES_SYMBOLS)];
    char text[512];

#define RULE(...) snprintf(text, sizeof text, __VA_ARGS__)
    if (kind < 2)
        RULE("{\"symbol\": [\"%s\"]}", symbol);
    else if (kind < 5)
        RULE("{\"type\": [\"trade\"], \"symbol\": [\"%s\"], \"price\": [{\"numeric\": [\"%s\", "
             "%u.%02u]}]}",
             symbol, kind == 2 ? "<" : ">", kind == 2 ? 96 + n + below(5) : 99 + n + below(5),
             below(100));
    else if (kind == 5)
        RULE("{\"type\": [\"quote\"], \"symbol\": [{\"prefix\": \"%.2s\"}]}", symbol);
    else if (kind == 6)
        RULE("{\"type\": [\"trade\"], \"size\": [{\"numeric\": [\">\", %u]}]}",
             5000 + below(95000));
    else if (kind == 7)
        RULE("{\"attributes\": {\"desk\": [\"desk-%u\"]}}", below(100));
    else if (kind == 8)
        RULE("{\"symbol\": [\"%s\", \"%s\"], \"$or\": [{\"size\": [{\"numeric\": [\">\", 900]}]}, "
             "{\"bidSize\": [{\"numeric\": [\">\", 900]}]}]}",
             symbol, other);
    else
        RULE("{\"symbol\": [\"%s\"], \"venue\": [{\"anything-but\": \"XNAS\"}]}", symbol);
    add(text);
}

static const struct {
    const char *name, *before, *value[5], *behind;
} fives[] = {
    { "exact", "{\"symbol\": [\"", { "AAA", "CAC", "HAA", "BBG", "ZZZ" }, "\"]}" },
    { "prefix", "{\"symbol\": [{\"prefix\": \"", { "A", "CA", "HAA", "BB", "ZZ" }, "\"}]}" },
    { "numeric",
      "{\"price\": [{\"numeric\": [",
      { "\">\", 250", "\"<\", 100.5", "\">=\", 101, \"<\", 103.25", "\"=\", 187.5",
        "\">\", 120, \"<=\", 140" },
      "]}]}" },
};

/* --- measuring -------------------------------------------------------------------------------- */

/* By the set, or without one by a loop. Returns the matches. */
static uint64_t pass(struct pattern_set *set, size_t n)
{
    static struct event_view view;
    static uint32_t found[RULES_MAX];
    uint64_t matched = 0;

    for (size_t i = 0; i < n; i++) {
        const uint32_t *at = &offset[i % SAMPLES];
        int rc;

        if (sifts && set != NULL &&
            !pattern_set_may_match(set, desc[i % SAMPLES].type, desc[i % SAMPLES].symbol_hash))
            continue;
        rc = event_view_init(&view, payload + at[0], at[1] - at[0], NULL, 0, NULL);
        if (rc == 0 && set != NULL)
            rc = pattern_set_match(set, &view, found);
        for (uint32_t p = 0; set == NULL && rc >= 0 && p < patterns; p++)
            rc += pattern_match_event(pattern[p], &view);
        if (rc < 0)
            abort();
        matched += (uint64_t)rc;
    }
    return matched;
}

static double median_ns(struct pattern_set *set, size_t n)
{
    uint64_t ns[ROUNDS];

    for (size_t i = 0; i < ROUNDS; i++) {
        uint64_t start = clock_read(CLOCK_THREAD_CPUTIME_ID);

        pass(set, n);
        ns[i] = clock_read(CLOCK_THREAD_CPUTIME_ID) - start;
    }
    return lane_quantile(ns, ROUNDS, 0.5) / (double)n;
}

/* Measures the patterns that were added, and frees them. */
static void measure(const char *name, size_t n)
{
    uint64_t start = clock_read(CLOCK_THREAD_CPUTIME_ID), made_ns, matched;
    struct pattern_set *set;
    double ns;

    if (pattern_set_make(&set, (const struct pattern *const *)pattern, patterns) < 0)
        abort();
    made_ns = clock_read(CLOCK_THREAD_CPUTIME_ID) - start;
    matched = pass(set, SAMPLES / 8);
    if (matched != pass(NULL, SAMPLES / 8))
        abort();
    fprintf(stderr, "%s: made in %.2f ms; an event matches %.2f rules\n", name,
            (double)made_ns / 1e6, (double)matched / (SAMPLES / 8));
    ns = median_ns(set, n);
    printf("bench rule_match_ns_%s %.1f ns\n", name, ns);
    if (patterns == 5)
        printf("bench rule_match_events_per_s_%s %.0f events/s\n", name, 1e9 / ns);
    else
        printf("bench rule_match_speedup_%s %.1f ratio\n", name,
               median_ns(NULL, 1 + n / patterns) / ns);
    pattern_set_free(set);
    while (patterns > 0)
        pattern_free(pattern[--patterns]);
}

int main(void)
{
    const char *events_given = getenv("SLUICE_BENCH_EVENTS");
    size_t n = events_given != NULL ? strtoul(events_given, NULL, 10) : 200000;
    char text[256];

    events_make();
    for (unsigned rules = 10; rules <= RULES_MAX; rules *= 10) {
        for (unsigned i = 0; i < rules; i++)
            mixed_add(i % 10);
        snprintf(text, sizeof text, "%u", rules);
        measure(text, n);
    }
    sifts = true;
    for (unsigned i = 0; i < 100; i++)
        mixed_add(i % 5);
    measure("100_of_symbols", n);
    sifts = false;
    for (size_t k = 0; k < sizeof fives / sizeof *fives; k++) {
        for (size_t i = 0; i < 5; i++) {
            snprintf(text, sizeof text, "%s%s%s", fives[k].before, fives[k].value[i],
                     fives[k].behind);
            add(text);
        }
        measure(fives[k].name, n);
    }
    return 0;
}
