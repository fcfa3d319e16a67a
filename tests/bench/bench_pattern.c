/*
 * bench_pattern.c - the time to hold one pattern against one stored event: pattern_ns_KIND.
 *
 * Of each kind there are five patterns, of which some take many events and some few. The events
 * are trades, quotes and order books as they stand in the log, with their enrichment; the time to
 * find their fields is in the figure. CPU time, and the median of ROUNDS passes.
 * SLUICE_BENCH_EVENTS says how many events a pass has.
 */
#include <assert.h>
#include <pb_encode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "pattern/pattern.h"
#include "proto/event.pb.h"
#include "tests/lib/median.h"
#include "tests/lib/sample.h"

#define SAMPLES  1024u
#define ROUNDS   9u
#define PATTERNS 5u

static const struct {
    const char *name;
    const char *pattern[PATTERNS];
} kinds[] = {
    { "exact",
      { "{\"symbol\": [\"AAPL\"]}", "{\"type\": [\"trade\"], \"symbol\": [\"AAPL\", \"MSFT\"]}",
        "{\"type\": [\"trade\", \"quote\"], \"currency\": [\"USD\"]}",
        "{\"source\": [\"feed-nyc-1\"], \"venue\": [\"XNAS\"], \"aggressor\": [\"buy\"]}",
        "{\"symbol\": [\"SPY\"], \"session\": [\"regular\"], \"node\": [1]}" } },
    { "prefix",
      { "{\"symbol\": [{\"prefix\": \"A\"}]}", "{\"source\": [{\"prefix\": \"feed-nyc\"}]}",
        "{\"symbol\": [{\"prefix\": {\"equals-ignore-case\": \"ms\"}}]}",
        "{\"id\": [{\"prefix\": \"1-0000\"}], \"type\": [\"trade\"]}",
        "{\"timestamp\": [{\"prefix\": \"2026-03-03T14:3\"}]}" } },
    { "numeric",
      { "{\"price\": [{\"numeric\": [\">\", 188.5]}]}",
        "{\"price\": [{\"numeric\": [\">=\", 187.5, \"<\", 188]}]}",
        "{\"size\": [{\"numeric\": [\">\", 400]}], \"symbol\": [\"AAPL\"]}",
        "{\"latencyMs\": [{\"numeric\": [\">\", 0.5]}]}",
        "{\"bidPrice\": [{\"numeric\": [\"<\", 188.000000000000000001]}]}" } },
    { "anything_but",
      { "{\"symbol\": [{\"anything-but\": \"AAPL\"}]}",
        "{\"symbol\": [{\"anything-but\": [\"AAPL\", \"MSFT\", \"SPY\"]}]}",
        "{\"source\": [{\"anything-but\": {\"prefix\": \"test-\"}}]}",
        "{\"price\": [{\"anything-but\": [187.5, 188]}]}",
        "{\"symbol\": [{\"anything-but\": {\"equals-ignore-case\": \"spy\"}}]}" } },
    { "wildcard",
      { "{\"symbol\": [{\"wildcard\": \"*A*\"}]}", "{\"source\": [{\"wildcard\": \"feed-*-1\"}]}",
        "{\"id\": [{\"wildcard\": \"*-0*7\"}]}", "{\"source\": [{\"wildcard\": \"*nyc*\"}]}",
        "{\"symbol\": [{\"anything-but\": {\"wildcard\": \"*.B\"}}]}" } },
};

static struct {
    uint32_t bytes;
    uint8_t data[4096];
} events[SAMPLES];

static void events_make(void)
{
    for (uint32_t i = 0; i < SAMPLES; i++) {
        const struct sample s = { .type = 1 + i % 16 / 7,
                                  .n = i }; /* 7 trades, 7 quotes, 2 books */
        size_t n = sample_event(events[i].data, sizeof events[i].data - 128, &s);
        pb_ostream_t out = pb_ostream_from_buffer(events[i].data + n, 128);
        sluice_v1_Enrichment e = { .receive_time_ns = SAMPLE_TIME_NS + i * 1000 + i * 997,
                                   .node = 1,
                                   .region = 1,
                                   .session = sluice_v1_Session_REGULAR,
                                   .record_time_ns = SAMPLE_TIME_NS + i * 3000 };

        snprintf(e.ingestion_id, sizeof e.ingestion_id, "1-%u-7", i);
        if (!pb_encode_tag(&out, PB_WT_STRING, sluice_v1_Event_enrichment_tag) ||
            !pb_encode_submessage(&out, sluice_v1_Enrichment_fields, &e))
            abort();
        events[i].bytes = (uint32_t)(n + out.bytes_written);
    }
}

static uint64_t pass(struct pattern *const *pattern, size_t n)
{
    static struct event_view view;
    uint64_t matched = 0;

    for (size_t i = 0; i < n; i++) {
        for (uint32_t p = 0; p < PATTERNS; p++) {
            int rc = event_view_init(&view, events[i % SAMPLES].data, events[i % SAMPLES].bytes,
                                     NULL, 0, NULL);

            if (rc == 0)
                rc = pattern_match_event(pattern[p], &view);
            if (rc < 0)
                abort();
            matched += (uint64_t)rc;
        }
    }
    return matched;
}

static void measure(size_t kind, size_t n)
{
    struct pattern *pattern[PATTERNS];
    struct text_fault fault;
    double ns[ROUNDS];
    uint64_t start;

    for (uint32_t p = 0; p < PATTERNS; p++) {
        const char *text = kinds[kind].pattern[p];

        if (pattern_compile(&pattern[p], text, strlen(text), PATTERN_OF_EVENTS, &fault) < 0) {
            fprintf(stderr, "%s: %s\n", text, fault.sentence);
            abort();
        }
    }
    fprintf(stderr, "%s: %.0f %% of the events match\n", kinds[kind].name,
            100.0 * (double)pass(pattern, SAMPLES) / SAMPLES / PATTERNS);
    for (size_t i = 0; i < ROUNDS; i++) {
        start = clock_read(CLOCK_THREAD_CPUTIME_ID);
        pass(pattern, n);
        ns[i] = (double)(clock_read(CLOCK_THREAD_CPUTIME_ID) - start) / (double)(n * PATTERNS);
    }
    printf("bench pattern_ns_%s %.1f ns\n", kinds[kind].name, median(ns, ROUNDS));
    for (uint32_t p = 0; p < PATTERNS; p++)
        pattern_free(pattern[p]);
}

int main(void)
{
    const char *events_given = getenv("SLUICE_BENCH_EVENTS");
    size_t n = events_given != NULL ? strtoul(events_given, NULL, 10) : 100000;

    events_make();
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        measure(i, n);
    return 0;
}
