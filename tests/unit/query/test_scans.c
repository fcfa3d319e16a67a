/*
 * test_scans.c - scans of stripes give the answers that indexes give. Each seeded log is asked the
 * same seeded questions without any stripe, with stripes in index files, and packed and archived.
 * Only the first answers come in one piece, and from whole events.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/job/budget.h"
#include "base/job/pool.h"
#include "base/protobuf/wire_copy.h"
#include "proto/event.pb.h"
#include "query/answer/answer.h"
#include "query/bars/overlaps.h"
#include "query/bars/standing.h"
#include "query/engine/filter.h"
#include "query/engine/symbols.h"
#include "query/index/make.h"
#include "query/index/stripes.h"
#include "query/market/market.h"
#include "table/export/export.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/query_model.h"

#define QUESTIONS 60u
#define STEP_NS   (20 * NS_PER_MS)
#define PICK(...)                                                                                  \
    ((const char *[]){                                                                             \
        __VA_ARGS__ })[below(sizeof((const char *[]){ __VA_ARGS__ }) / sizeof(char *))]

struct style {
    unsigned events, symbols, segments;
    unsigned odd_one_in; /* 0: all events are plain, and all quotes ordinary */
    unsigned files;      /* that are loaded one after the other, and cover the same time */
    bool has_own_quotes; /* they have another source than the trades */
};

static struct sample_random luck;
static uint64_t vector_rows;

static uint64_t below(uint64_t limit) { return sample_below(&luck, limit); }
static bool is_odd(const struct style *s) { return s->odd_one_in > 0 && below(s->odd_one_in) == 0; }

/* --- the log ---------------------------------------------------------------------------------- */

static uint8_t *put_text(uint8_t *to, unsigned field, const char *text)
{
    return wire_copy_bytes(to, field, (const uint8_t *)text, strlen(text));
}

static uint8_t *put_trade(uint8_t *to, const struct style *s, unsigned symbol)
{
    static unsigned ids[64];
    char id[16], earlier[16];

    snprintf(earlier, sizeof earlier, "%u", ids[symbol] - (unsigned)below(20));
    snprintf(id, sizeof id, "%u", ++ids[symbol]);
    to = wire_put_number(to, sluice_v1_Trade_price_tag, 2 * (1000 + below(30)));
    to = wire_put_number(to, sluice_v1_Trade_price_scale_tag, 1 + below(2));
    to = wire_put_number(to, sluice_v1_Trade_size_tag, below(12));
    to = wire_put_number(to, sluice_v1_Trade_size_scale_tag, symbol % 3);
    to = put_text(to, sluice_v1_Trade_venue_tag,
                  symbol % 4 == 0 ? PICK("XNAS", "XNYS", "") : "XNAS");
    to = put_text(to, sluice_v1_Trade_conditions_tag,
                  symbol % 5 == 0 ? PICK("", "@", "I", "Z") : "");
    to = wire_put_number(to, sluice_v1_Trade_sequence_tag, symbol % 2 * below(9));
    to = put_text(to, sluice_v1_Trade_trade_id_tag, symbol % 3 != 1 ? id : "");
    to = put_text(to, sluice_v1_Trade_currency_tag, symbol % 2 ? "USD" : "");
    return is_odd(s) ? put_text(to, sluice_v1_Trade_cancels_tag + (unsigned)below(2), earlier) : to;
}

static uint8_t *put_quote(uint8_t *to, const struct style *s, unsigned symbol)
{
    const bool has_bid = !is_odd(s);

    to = wire_put_number(to, sluice_v1_Quote_bid_price_tag, has_bid * 2 * (990 + below(10)));
    to = wire_put_number(to, sluice_v1_Quote_bid_size_tag, has_bid * below(500));
    to = wire_put_number(to, sluice_v1_Quote_ask_price_tag, 2 * (1001 + below(10)));
    to = wire_put_number(to, sluice_v1_Quote_ask_size_tag, below(500));
    to = wire_put_number(to, sluice_v1_Quote_price_scale_tag, 1 + below(2));
    to = put_text(to, sluice_v1_Quote_bid_venue_tag, PICK("Q", "N", ""));
    to = wire_put_number(to, sluice_v1_Quote_sequence_tag, symbol % 2 * below(9));
    return put_text(to, sluice_v1_Quote_currency_tag, is_odd(s) ? "EUR" : "");
}

static void add_event(struct event_log *l, const struct style *s, unsigned n, uint64_t time_ns)
{
    const unsigned symbol = (unsigned)below(1 + below(s->symbols));
    const unsigned type = is_odd(s) ? 64 : 1 + (below(3) != 0);
    uint8_t event[512], detail[256], *to = event, *end = detail;
    char text[16];

    to = wire_put_number(to, sluice_v1_Event_type_tag, type);
    to = put_text(to, sluice_v1_Event_source_tag,
                  is_odd(s)                        ? "other"
                  : type == 2 && s->has_own_quotes ? "quotes"
                                                   : "feed");
    snprintf(text, sizeof text, "%u", n);
    to = put_text(to, sluice_v1_Event_id_tag, text);
    to = wire_put_fixed64(to, sluice_v1_Event_timestamp_ns_tag, time_ns);
    snprintf(text, sizeof text, "S%u", symbol);
    to = put_text(to, sluice_v1_Event_symbol_tag, text);
    end = type == 1   ? put_trade(end, s, symbol)
          : type == 2 ? put_quote(end, s, symbol)
                      : put_text(end, 2, "body");
    to = wire_copy_bytes(to, type == 64 ? sluice_v1_Event_custom_tag : 5 + type, detail,
                         (size_t)(end - detail));
    if (is_odd(s))
        to = put_text(to, sluice_v1_Event_attributes_tag, "\x0a\x01k\x12\x01v");
    if (is_odd(s)) /* the producer's own field, or one with a padded varint */
        to = below(2) ? mempcpy(to, "\xa0\x06\x07", 3) : mempcpy(to, "\xa0\x06\x87\0", 4);
    (void)archive_rig_add(l, event, (size_t)(to - event));
}

static void write_log(struct rig *r, const struct style *s)
{
    struct event_log l;

    event_log_open(&l, r->h->dir, 16u << 20);
    for (unsigned n = 1; n <= s->events; n++) {
        const uint64_t step = n % (s->events / s->files) * s->files / 3; /* so times are shared */

        add_event(&l, s, n, START + (step + (below(50) == 0 ? below(300) : 0)) * STEP_NS);
        if (below(300) == 0)
            event_log_flush(&l);
        if (n % (s->events / s->segments) == 0 && n + 500 < s->events)
            event_log_seal(&l);
    }
    event_log_close(&l);
    r->h->fd = open(r->h->dir, O_RDONLY | O_DIRECTORY);
    assert_int_equal(sealed_list_read(&r->h->list, r->h->fd), 0);
}

/* --- the questions ---------------------------------------------------------------------------- */

struct question {
    sluice_v1_QueryRequest request;
    const char *columns;
    bool is_arrow;
    struct watch_list watch;
    struct expiry expiry;
    struct withdrawn *withdrawn;
};

static void choose_answer(struct question *q)
{
    sluice_v1_QueryRequest *r = &q->request;
    const uint64_t kind = below(10);

    r->types_count = kind < 6 && below(4) != 0;
    r->types[0] = kind < 4 && below(3) == 0 ? 2 : 1;
    if (kind < 6) {
        r->market = kind < 4 ? 0 : sluice_v1_QueryRequest_Market_WITH_QUOTE;
        r->quote_age_ms_max = kind == 5 ? 1 + below(900) : 0;
        r->newest_first = below(5) == 0;
        r->as_sent = below(6) == 0;
        r->limit = below(5) == 0 ? 1 + below(30000) : 0;
        q->columns = kind < 4
                         ? PICK(NULL, "time,symbol,price,size", "id,bidPrice,tradeId,source,venue",
                                "price,risk,ingestionId,receiveTime", "rawBase64,attributes")
                         : PICK("id,price,bidPrice,askSize,bidVenue,quoteTime", "symbol,askPrice");
        q->is_arrow = below(3) == 0;
        if (q->is_arrow)
            q->columns = PICK(NULL, NULL, "price,risk,log_position,session");
    } else if (kind < 9) {
        r->what = sluice_v1_QueryRequest_What_BARS;
        r->bar_seconds = below(2) ? 1 + (uint32_t)below(9) : 0;
        r->bar_minutes = r->bar_seconds == 0;
        r->bar_price = kind == 8 ? (sluice_v1_QueryRequest_Price)(1 + below(4)) : 0;
        r->bar_vwap = kind == 7;
        strcpy(r->bar_conditions, kind == 8 ? "" : PICK("none", "utp"));
        r->sources_count = below(8) != 0; /* else the sources may be refused as rivals */
        strcpy(r->sources[0], "feed");
    } else {
        r->what = sluice_v1_QueryRequest_What_COUNT + (sluice_v1_QueryRequest_What)below(5);
        strcpy(r->pattern, "{\"size\":[{\"exists\":true}]}");
    }
}

static void choose_hidden(struct question *q, uint64_t records, uint64_t width_ns)
{
    struct withdrawal w = { .first = 1 + below(records / 2), .number = 1, .source = "feed" };
    sluice_v1_Setting setting;

    if (below(6) == 0)
        q->expiry.since_ns_max = q->expiry.since_ns[1 + below(2)] =
            model_record_ns(1 + below(records / 2));
    if (below(6) == 0)
        q->request.as_of_index = records / 2 + below(records / 2);
    if (below(5) != 0)
        return;
    w.last = w.first + below(records / 2);
    w.scope = (struct withdrawal_scope){ .from_ns = below(2) * (START + below(width_ns)),
                                         .by_symbol = below(2) };
    strcpy(w.scope.symbol, w.scope.by_symbol ? "S0" : "");
    assert_true(withdrawal_to_setting(&w, &setting));
    assert_int_equal(withdrawn_replace(&q->withdrawn, &setting, UINT64_MAX), 0);
    q->expiry.withdrawn = q->withdrawn;
}

static void choose(struct question *q, const struct style *s, uint64_t records)
{
    const uint64_t width_ns = s->events / 3 * STEP_NS, symbols = below(6);
    sluice_v1_QueryRequest *r = &q->request;
    char name[16];

    *q = (struct question){ .columns = NULL };
    choose_answer(q);
    r->from_ns = below(3) == 0 ? START + below(width_ns / 2) : 0;
    r->to_ns = below(3) == 0 ? START + width_ns / 2 + below(width_ns / 2) : 0;
    for (unsigned i = 0; i < (symbols == 0 ? 1 : symbols == 1 ? 3 : symbols == 2 ? 40 : 0); i++) {
        snprintf(name, sizeof name, "S%u", symbols == 0 ? (unsigned)below(3) : 2 * i);
        assert_int_equal(watch_list_add(&q->watch, name, strlen(name)), 0);
    }
    watch_list_end(&q->watch, r);
    if (below(2) == 0)
        strcpy(
            r->pattern,
            PICK(
                "{\"size\":[{\"numeric\":[\">=\",5]}]}",
                "{\"venue\":[\"XNYS\"],\"price\":[{\"numeric\":[\"<\",50]}]}",
                "{\"$or\":[{\"symbol\":[{\"prefix\":\"S1\"}]},{\"bidSize\":[{\"numeric\":[\"<"
                "\",99]}]}]}",
                "{\"price\":[{\"numeric\":[\">\",10.1,\"<=\",101.25]},10.05,102]}",
                "{\"price\":[{\"anything-but\":[101,10.2]}],\"size\":[0.05,{\"numeric\":[\">\",1]}]"
                "}",
                "{\"bidPrice\":[{\"exists\":false},{\"numeric\":[\"<\",9.95]}],\"sequence\":[3,4]}",
                "{\"type\":[\"quote\"],\"askPrice\":[{\"numeric\":[\">\",-1e40,\"<\",100.5]}]}",
                "{\"risk\":[{\"numeric\":[\">\",1]}]}", "{\"id\":[{\"suffix\":\"7\"}]}",
                "{\"attributes\":{\"k\":[{\"exists\":false}]},\"source\":[\"feed\"]}"));
    choose_hidden(q, records, width_ns);
}

/* --- the answers ------------------------------------------------------------------------------ */

struct asking {
    struct export *export;
    struct sample_random luck;
    bool is_sliced;
};

static int ends_slice(struct asking *a, uint64_t rows)
{
    return a->is_sliced && sample_below(&a->luck, 5000) < rows;
}

static int on_event(void *arg, const struct event_out *event)
{
    return export_event(((struct asking *)arg)->export, event, NULL) ?: ends_slice(arg, 1);
}

static int on_vectors(void *arg, const struct event_vectors *events)
{
    vector_rows += events->rows;
    return export_vectors(((struct asking *)arg)->export, events) ?: ends_slice(arg, events->rows);
}

static int on_count(void *arg, const sluice_v1_QueryCount *count)
{
    return export_count(((struct asking *)arg)->export, count, NULL);
}

static int on_bar(void *arg, const struct bar_out *bar, uint32_t n)
{
    return export_bars(((struct asking *)arg)->export, bar, n);
}

/* The few trades of the source "other" are in doubt on most days. */
static int prefer_feed(void *arg, struct settings_bars *ret)
{
    return settings_bars_take(ret, SETTINGS_PREFER_KEY, "feed") ? 0 : -EINVAL;
}

/* Appends the answer as CSV or Arrow, or the reason for its refusal. */
static void ask(struct parts *p, struct question *q, bool uses_all_ways, struct buffer *out)
{
    const struct export_options options = { q->is_arrow ? EXPORT_ARROW : EXPORT_TEXT, ROWS_CSV,
                                            q->columns, .has_decimals = q->is_arrow,
                                            .decimals = 1 /* so some rows need `raw` */ };
    struct asking a = { .luck = { 7 }, .is_sliced = uses_all_ways };
    sluice_v1_QueryRequest *r = &q->request;
    struct standing standing = { 0 };
    struct market *market = NULL;
    struct overlaps *overlaps = NULL;
    struct scans *scans = NULL;
    const struct answer_from from = { p,
                                      UINT64_MAX,
                                      &q->expiry,
                                      .market = &market,
                                      .bars_setting = { .read = prefer_feed },
                                      .standing = &standing,
                                      .overlaps = &overlaps,
                                      .scans = &scans,
                                      .watch = &q->watch };
    struct answer_sink sink = { &a, on_event, on_count, .bar = on_bar };
    struct query_result result = { .cut = true };
    char error[ANSWER_ERROR_BYTES];

    assert_int_equal(export_open(&a.export, &options, r, out, error), 0);
    if (!uses_all_ways && r->types_count == 0 && r->what != sluice_v1_QueryRequest_What_BARS &&
        r->market == 0) { /* all types of the log, so that a pattern does not choose them */
        memcpy(r->types, (const uint32_t[]){ 1, 2, 64 }, 3 * sizeof *r->types);
        r->types_count = 3;
    }
    sink.fields = uses_all_ways ? export_fields(a.export) : 0;
    sink.vectors = uses_all_ways && export_takes_vectors(a.export) ? on_vectors : NULL;
    while (result.cut) {
        const int e = query_answer(&from, r, &sink, &result, error);

        if (e < 0) {
            assert_int_equal(e, -EINVAL);
            buffer_print(out, "%.12s", error); /* it may name any of several faults */
            break;
        }
        r->after_index = result.last.index;
        r->after_slot = result.last.slot;
        if (r->limit > 0 && (r->limit -= result.events) == 0)
            break;
    }
    assert_int_equal(export_end(a.export, true), 0);
    export_close(a.export);
    standing_fini(&standing);
    overlaps_free(overlaps);
    market_free(market);
    scans_close(scans);
}

static void expect_same(const struct buffer *was, const struct buffer *is, unsigned question)
{
    size_t at = 0, line = 0;

    for (; at < was->bytes && at < is->bytes && was->at[at] == is->at[at]; at++)
        line = was->at[at] == '\n' ? at + 1 : line;
    if (at < was->bytes || at < is->bytes)
        fail_msg("question %u differs at byte %zu:\n%.*s\nand now:\n%.*s", question, at,
                 (int)MIN(was->bytes - line, 300), was->at + line, (int)MIN(is->bytes - line, 300),
                 is->at + line);
}

/* The first call fills `known`, and later ones compare. */
static void ask_all(struct rig *r, const struct style *s, struct buffer known[QUESTIONS],
                    bool is_first)
{
    const uint64_t records = r->h->list.tail.first;
    size_t bytes = 0;

    parts_close(r->parts);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
    for (unsigned i = 0; i < QUESTIONS; i++) {
        struct buffer out = { 0 };
        struct question q;

        luck.state = s->events + i;
        choose(&q, s, records);
        ask(r->parts, &q, !is_first, is_first ? &known[i] : &out);
        if (!is_first)
            expect_same(&known[i], &out, i);
        bytes += known[i].bytes;
        buffer_fini(&out);
        watch_list_fini(&q.watch);
        free(q.withdrawn);
    }
    assert_true(bytes > 50 * (size_t)s->events);
}

static void expect_all_forms_agree(struct rig *r, const struct style *s)
{
    const struct sealed_list *list = &r->h->list;
    struct buffer known[QUESTIONS] = { { .bytes = 0 } };

    luck.state = s->events;
    write_log(r, s);
    ask_all(r, s, known, true);
    for (size_t i = 0; i < list->n; i++)
        assert_int_equal(index_save(r->h->fd, &list->at[i], NULL), 0);
    vector_rows = 0;
    ask_all(r, s, known, false);
    assert_true(vector_rows > s->events / 4 || s->files > 1); /* the rows of files take turns */
    archive_rig.uses_stripes = true;
    archive_rig_pack(r->h->dir, 1, list->at[0].next - 1, SEALED_COLD);
    archive_rig_pack(r->h->dir, list->at[1].first, list->at[list->n - 1].next - 1, SEALED_PACKED);
    assert_true(archive_rig.offered >= list->n);
    vector_rows = 0;
    archive_rig.is_slow = s->files > 1; /* so tasks find nothing in the cache of the bucket */
    pool_start(3);
    ask_all(r, s, known, false);
    pool_stop();
    assert_true(vector_rows > s->events / 4 || s->files > 1); /* the rows of files take turns */
    for (unsigned i = 0; i < QUESTIONS; i++)
        buffer_fini(&known[i]);
}

static void test_an_ordinary_feed(void **state)
{
    expect_all_forms_agree(*state, &(struct style){ 20000, 50, 5, .files = 1 });
}

static void test_segments_with_several_stripes_and_a_few_odd_events(void **state)
{
    expect_all_forms_agree(*state, &(struct style){ 75000, 9, 3, 3000, 1, true });
}

static void test_many_cancels_corrections_sources_and_odd_events(void **state)
{
    expect_all_forms_agree(*state, &(struct style){ 12000, 20, 4, 25, .files = 2 });
}

static void test_more_files_of_one_time_than_scans_stay_open(void **state)
{
    expect_all_forms_agree(*state, &(struct style){ 18000, 40, 12, 500, .files = 9 });
}

/* Those stripes have more events than a tight node keeps, so it scans them several times. */
static void test_many_files_of_one_time_with_little_memory(void **state)
{
    budget_start(&(struct budget_config){ .is_tight = true });
    expect_all_forms_agree(*state, &(struct style){ 70000, 12, 8, 2000, .files = 7 });
    budget_start(&(struct budget_config){ .is_tight = false });
}

static void test_a_pack_takes_the_stripes_of_an_index_up_to_a_damaged_one(void **state)
{
    const struct style style = { 80000, 9, 2, .files = 1 };
    struct buffer known[QUESTIONS] = { { .bytes = 0 } };
    struct index_cache cache = { .number = 0 };
    struct rig *r = *state;
    const struct sealed_segment *s;
    char name[SEALED_NAME_BYTES];
    struct index_stripe second;
    struct index *x;
    uint64_t page;
    int file;

    write_log(r, &style);
    ask_all(r, &style, known, true);
    s = &r->h->list.at[0];
    assert_int_equal(index_save(r->h->fd, s, NULL) ?: index_open_valid(&x, r->h->fd, s), 0);
    assert_int_equal(index_get_stripe(x, &cache, 1, &second), 0);
    page = x->header.section[SECTION_STRIPES].page + second.offset / INDEX_ROOM + 2;
    index_close(x);
    sealed_index_name(s->epoch, s->first, name);
    file = openat(r->h->fd, name, O_WRONLY);
    assert_int_equal(file_write(file, "rotten", 6, page * INDEX_PAGE_BYTES), 0);
    close(file);

    archive_rig.uses_stripes = true;
    archive_rig_pack(r->h->dir, 1, s->next - 1, SEALED_PACKED);
    assert_int_equal(archive_rig.offered, 1);
    assert_false(file_exists(r->h->fd, name));
    ask_all(r, &style, known, false);
    for (unsigned i = 0; i < QUESTIONS; i++)
        buffer_fini(&known[i]);
}

/* --- patterns on numbers ---------------------------------------------------------------------- */

/* Each symbol fills several chunks. S0 has one scale, S1 has three, and S2 has extreme numbers. */
static void write_numbers(struct rig *r)
{
    struct event_log l;

    event_log_open(&l, r->h->dir, 16u << 20);
    for (unsigned n = 1; n <= 9000; n++) {
        const unsigned symbol = n % 3;
        const uint64_t far = symbol == 2 ? -below(2) << below(64) : 0;
        uint8_t event[256], trade[64], *to = event, *end = trade;
        char text[16];

        end = wire_put_number(end, sluice_v1_Trade_price_tag, below(2200) ^ far);
        end = wire_put_number(end, sluice_v1_Trade_price_scale_tag, 2 - below(1 + 2 * symbol % 4));
        end = wire_put_number(end, sluice_v1_Trade_size_tag, below(110) ^ far);
        end = wire_put_number(end, sluice_v1_Trade_size_scale_tag, below(1 + 2 * symbol * symbol));
        to = wire_put_number(to, sluice_v1_Event_type_tag, sluice_v1_EventType_TRADE);
        to = put_text(to, sluice_v1_Event_source_tag, "feed");
        snprintf(text, sizeof text, "%u", n);
        to = put_text(to, sluice_v1_Event_id_tag, text);
        to = wire_put_fixed64(to, sluice_v1_Event_timestamp_ns_tag, START + n * STEP_NS);
        snprintf(text, sizeof text, "S%u", symbol);
        to = put_text(to, sluice_v1_Event_symbol_tag, text);
        to = wire_copy_bytes(to, sluice_v1_Event_trade_tag, trade, (size_t)(end - trade));
        (void)archive_rig_add(&l, event, (size_t)(to - event));
    }
    event_log_close(&l);
}

/* A scan does not know this function, so the query asks it for each event. */
static int matches_event(void *matcher, const struct event_out *event)
{
    return matcher_matches(matcher, event);
}

static int add_event_to(void *events, const struct event_out *event)
{
    buffer_put(events, event->event, event->event_bytes);
    return 0;
}

static const char *any_limit(void)
{
    return PICK("0", "1", "-1", "0.995", "1.07", "9.5", "-9.5", "10", "100", "107", "-1000", "1e40",
                "-1e40", "9223372036854775807", "18446744073709551615", "1e-19");
}

static void test_a_scan_keeps_the_numbers_that_the_pattern_matches_one_by_one(void **state)
{
    struct rig *r = *state;
    unsigned selective = 0;

    luck.state = 1;
    write_numbers(r);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
    for (unsigned i = 0; i < 150; i++) {
        struct query q = { .from_ns = below(2) * (START + below(3000) * STEP_NS),
                           .to_ns = UINT64_MAX,
                           .last = UINT64_MAX,
                           .symbols = below(2) };
        char pattern[200], error[MATCHER_ERROR_BYTES];
        struct buffer events[2] = { { .bytes = 0 } };
        struct matcher matcher = { 0 };
        struct query_result result;

        strcpy(q.symbol->text, PICK("S0", "S1", "S2"));
        snprintf(pattern, sizeof pattern, "{\"%s\":[{\"numeric\":[\"%s\",%s]}%s]%s}",
                 PICK("price", "size"), PICK("<", "<=", "=", ">=", ">"), any_limit(),
                 PICK("", "", ",5", ",{\"exists\":false}"),
                 PICK("", "", "", ",\"sequence\":[{\"exists\":false}]"));
        assert_int_equal(matcher_init(&matcher, pattern, error), 0);
        q.match_arg = &matcher;
        for (unsigned k = 0; k < 2; k++) {
            q.match = k == 0 ? matches_event : matcher_matches;
            assert_int_equal(query_events(r->parts, &q, false, 0, (struct query_place){ 0 },
                                          add_event_to, &events[k], &result),
                             0);
        }
        if (events[0].bytes != events[1].bytes ||
            (events[0].bytes > 0 && memcmp(events[0].data, events[1].data, events[0].bytes) != 0))
            fail_msg("a scan gives other events for %s", pattern);
        selective += result.events > 0 && result.events < 500;
        buffer_fini(&events[0]);
        buffer_fini(&events[1]);
        matcher_fini(&matcher);
    }
    assert_true(selective >= 15);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, model_begin, model_end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_scan_keeps_the_numbers_that_the_pattern_matches_one_by_one),
        TEST(test_an_ordinary_feed),
        TEST(test_segments_with_several_stripes_and_a_few_odd_events),
        TEST(test_many_cancels_corrections_sources_and_odd_events),
        TEST(test_more_files_of_one_time_than_scans_stay_open),
        TEST(test_many_files_of_one_time_with_little_memory),
        TEST(test_a_pack_takes_the_stripes_of_an_index_up_to_a_damaged_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
